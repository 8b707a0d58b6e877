#include "auth/token.h"

#include <algorithm>

#include "base/text.h"
#include "tls/credentials.h"
#include "tls/replica_credential.h"
#include "tls/secret.h"

namespace litefs {
namespace {

constexpr std::string_view kTokenVersion = "lfs1";
constexpr std::array kAccessRoleNames = {"anyone", "metrics", "status", "read", "admin"};
constexpr size_t kTokenParts = 7;
constexpr size_t kTokenNameCharsMax = 40;
constexpr int64_t kTokenExpiryMaxSeconds = 253'402'300'799;  // the end of 9999

bool is_token_name(std::string_view name) {
  constexpr const char* kChars = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_@";
  return name.size() <= kTokenNameCharsMax && name.find_first_not_of(kChars) == std::string_view::npos;
}

std::string proof_of(std::string_view claims, const std::string& secret) {
  return hex_text(hmac_sha256(derive_key(secret, "tokens"), as_bytes(claims)));
}

std::string random_hex(Random& random, size_t size_bytes) {
  Bytes bytes(size_bytes);
  random.fill(bytes);
  return hex_text(bytes);
}

std::vector<std::string_view> split_at_dots(std::string_view text) {
  std::vector<std::string_view> parts;
  for (size_t dot = text.find('.'); dot != std::string_view::npos; dot = text.find('.')) {
    parts.push_back(text.substr(0, dot));
    text.remove_prefix(dot + 1);
  }
  parts.push_back(text);
  return parts;
}

}  // namespace

const char* access_role_name(AccessRole role) { return kAccessRoleNames.at(static_cast<size_t>(role)); }

Result<AccessRole> parse_access_role(const std::string& name) {
  const auto* found = std::find(kAccessRoleNames.begin() + 1, kAccessRoleNames.end(), name);
  if (found == kAccessRoleNames.end())
    return Error(ErrorCode::kInvalid, "a token's role is metrics, status, read or admin");
  return static_cast<AccessRole>(found - kAccessRoleNames.begin());
}

AccessRole highest_role_by(const std::string& secret) {
  return is_replica_credential(secret) ? AccessRole::kRead : AccessRole::kAdmin;
}

Result<Token> Token::make(const TokenRequest& request, const std::string& secret, bool names_authority,
                          Random& random) {
  if (!is_token_name(request.name)) {
    return Error(ErrorCode::kInvalid, "a token's name has up to 40 letters, digits, '-', '_' and '@'");
  }
  if (request.role > highest_role_by(secret))
    return Error(ErrorCode::kInvalid, "a read replica's credential makes no token with the role admin");
  const std::string authority = names_authority ? hex_text(TRY(litefs::authority_key(secret))) : "";
  const std::string claims = std::string(kTokenVersion) + "." + access_role_name(request.role) + "." + request.name +
                             "." + random_hex(random, kIdBytes) + "." +
                             std::to_string((request.expires_ms + 999) / 1000) + "." + authority;
  return parse(claims + "." + (secret.empty() ? random_hex(random, sizeof(Digest)) : proof_of(claims, secret)));
}

Result<Token> Token::parse(std::string_view text) {
  Error malformed(ErrorCode::kInvalid, "this is no token, or only a part of one; 'litefs token new' makes one");
  if (text.size() > kTextBytesMax) return malformed;
  const std::vector<std::string_view> parts = split_at_dots(text);
  if (parts.size() != kTokenParts || parts[0] != kTokenVersion) return malformed;
  const Result<AccessRole> role = parse_access_role(std::string(parts[1]));
  int64_t expires_s = -1;
  const bool has_expiry = read_number(parts[4], 10, expires_s);
  const std::optional<Bytes> authority = parse_hex(parts[5]), proof = parse_hex(parts[6]);
  if (!role.ok() || !is_token_name(parts[2]) || !is_id(parts[3]) || !has_expiry || expires_s < 0 ||
      expires_s > kTokenExpiryMaxSeconds || !authority || !proof || proof->size() != sizeof(Digest)) {
    return malformed;
  }
  return Token{role.value(), std::string(parts[2]), std::string(parts[3]), expires_s * 1000,
               *authority,   std::string(text)};
}

bool Token::is_id(std::string_view text) { return text.size() == 2 * kIdBytes && parse_hex(text); }

bool Token::is_signed_by(const std::vector<std::string>& secrets) const {
  const size_t dot = text.rfind('.');
  const std::string_view claims = std::string_view(text).substr(0, dot), proof = std::string_view(text).substr(dot + 1);
  return std::any_of(secrets.begin(), secrets.end(), [&](const std::string& secret) {
    return role <= highest_role_by(secret) &&
           equal_in_constant_time(as_bytes(proof_of(claims, secret)), as_bytes(proof));
  });
}

std::string Token::hash() const { return hex_text(sha256(as_bytes(text))); }

std::string Token::holder() const { return "token " + id + (name.empty() ? "" : " (" + name + ")"); }

}  // namespace litefs
