#include "operations/client/node_login.h"

#include <unistd.h>

#include <cstdlib>

#include "auth/token.h"
#include "config/security_keys.h"
#include "tls/secret.h"

namespace litefs {
namespace {

constexpr size_t kAuthorityFileBytesMax = 1u << 20;
// Long enough for the node's clock to be off, and for a command that follows events.
constexpr int64_t kOwnTokenMs = 24LL * 3600 * 1000;

std::string or_variable(const std::string& given, const char* name) {
  const char* value = std::getenv(name);  // NOLINT(concurrency-mt-unsafe): a command does not change its environment
  return given.empty() && value ? value : given;
}

// What comes along when a token is pasted.
std::string without_wrapping(std::string token) {
  std::erase_if(token, [](char c) { return std::string_view(" \t\r\n\"'").contains(c); });
  constexpr std::string_view kScheme = "Bearer";
  return token.starts_with(kScheme) ? token.substr(kScheme.size()) : token;
}

}  // namespace

Result<NodeLogin> NodeLogin::find(const LoginSources& sources) {
  const std::unique_ptr<FileSystem> files = posix_file_system();
  SecurityOptions security = sources.security;
  NodeLogin login;
  ClientTrust trust;
  if (const std::string token(without_wrapping(or_variable(sources.token, kTokenVariable))); !token.empty()) {
    trust.authority_key = TRY(Token::parse(token)).authority_key;
    login.tokens = {token};
  } else {
    TRY(take_secret_variable(secret_in_environment(), security));
    // A user who may not read the secret learns from the node that a token is needed.
    if (const Result<std::vector<std::string>> secrets = read_secrets(*files, security); secrets.ok())
      trust.secrets = secrets.value();
    login.may_be_plain = security.accepts_plain && !sources.wants_tls;
  }
  for (const std::string& secret : trust.secrets) {
    const TokenRequest request{highest_role_by(secret), "command-of-uid-" + std::to_string(geteuid()),
                               system_clock()->wall_ms() + kOwnTokenMs};
    login.is_restricted = request.role != AccessRole::kAdmin;
    login.tokens.push_back(TRY(Token::make(request, secret, false, *system_random())).text);
  }
  if (login.is_restricted && sources.trusts_as_replica) {
    login.tls = TRY(Credentials::for_node(security, {.secrets = trust.secrets}, {}, system_clock()->wall_ms()));
    return login;
  }
  std::string ca_file = or_variable(sources.ca_file, kAuthorityVariable);
  if (login.tokens.empty() && ca_file.empty() && !sources.wants_tls) return login;
  if (ca_file.empty() && trust.authority_key.empty()) ca_file = security.ca_file;
  if (!ca_file.empty()) {
    trust.authorities = TRY(files->read_all(ca_file, kAuthorityFileBytesMax));
    if (trust.authorities.empty()) return Error(ErrorCode::kInvalid, ca_file + " is empty");
  }
  login.tls = TRY(Credentials::for_client(trust));
  return login;
}

}  // namespace litefs
