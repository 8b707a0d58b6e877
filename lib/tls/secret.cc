#include "tls/secret.h"

#include <algorithm>
#include <cctype>
#include <cstdlib>
#include <set>
#include <sstream>

#include "tls/replica_credential.h"

namespace litefs {
namespace {

constexpr size_t kSecretCharsMin = 32;
constexpr size_t kSecretCharsMax = 256;
constexpr size_t kSecretFileBytesMax = 4096;
// 32 random hex digits have 24 on average, and fewer than this once in ten thousand times.
constexpr size_t kSurprisesMin = 15;
constexpr const char* kHowToMakeSecret = "; 'litefs secret new' makes one";

// Counts the characters that neither go on with a run ("aaa", "abc") nor repeat an earlier pair.
size_t count_surprises(const std::string& secret) {
  std::set<std::string> pairs;
  for (size_t i = 1; i < secret.size(); ++i) {
    if (std::abs(secret[i] - secret[i - 1]) > 1) pairs.insert(secret.substr(i - 1, 2));
  }
  return pairs.size();
}

bool has_common_word(std::string secret) {
  for (char& c : secret) c = static_cast<char>(std::tolower(static_cast<unsigned char>(c)));
  constexpr std::array kWords = {"secret", "password", "change", "example", "litefs", "qwerty", "asdfgh"};
  return std::any_of(kWords.begin(), kWords.end(), [&](const char* word) { return secret.contains(word); });
}

Status check_secret(const std::string& secret) {
  const auto refused = [](const std::string& why) { return Error(ErrorCode::kInvalid, why + kHowToMakeSecret); };
  if (std::any_of(secret.begin(), secret.end(), [](char c) { return c <= ' ' || c > '~'; })) {
    return refused("the secret has characters that are not printable ASCII");
  }
  // Mistakes of pasting, for which a new secret is no cure.
  if (secret.find_first_of("\"'") != std::string::npos || secret.starts_with(kSecretVariable)) {
    return Error(ErrorCode::kInvalid, "the secret has quotes or a variable's name around it; give the secret alone");
  }
  if (secret.starts_with("lfs1.")) return Error(ErrorCode::kInvalid, "this is a token, not the cluster's secret");
  if (is_replica_credential(secret)) {
    TRY(ReplicaCredential::parse(secret));
    return {};
  }
  if (secret.size() < kSecretCharsMin) return refused("the secret is too weak: it needs 32 random characters");
  if (secret.size() > kSecretCharsMax) return refused("the secret has more than 256 characters");
  if (count_surprises(secret) < kSurprisesMin || has_common_word(secret)) {
    return refused("the secret is too weak: it has words, runs or repetitions");
  }
  return {};
}

}  // namespace

std::string new_secret(Random& random) {
  Digest bits;
  random.fill(bits);
  return hex_text(bits);
}

Result<std::vector<std::string>> parse_secrets(const std::string& text) {
  constexpr std::string_view kByteOrderMark = "\xef\xbb\xbf";
  std::string spaced = text.substr(text.starts_with(kByteOrderMark) ? kByteOrderMark.size() : 0);
  for (size_t at = 0; at < spaced.size();) {
    const size_t end = std::min(spaced.find('\n', at), spaced.size());
    if (spaced.compare(at, 2, "# ") == 0) spaced.replace(at, end - at, end - at, ' ');
    at = end + 1;
  }
  std::replace(spaced.begin(), spaced.end(), ',', ' ');
  std::istringstream words(spaced);
  std::vector<std::string> secrets;
  for (std::string secret; words >> secret;) {
    TRY(check_secret(secret));
    if (std::find(secrets.begin(), secrets.end(), secret) == secrets.end()) secrets.push_back(secret);
    if (secrets.size() > kSecretsMax) return Error(ErrorCode::kInvalid, "there are more than two secrets");
  }
  if (secrets.empty()) return Error(ErrorCode::kInvalid, std::string("the secret is empty") + kHowToMakeSecret);
  if (is_replica_credential(secrets.front()) != is_replica_credential(secrets.back()))
    return Error(ErrorCode::kInvalid, "a secret and a read replica's credential exclude each other");
  return secrets;
}

Result<std::vector<std::string>> read_secrets(FileSystem& files, const SecurityOptions& options) {
  if (options.secret_file.empty()) return options.secrets;
  const Result<Bytes> bytes = files.read_all(options.secret_file, kSecretFileBytesMax);
  if (!bytes.ok()) return bytes.error().with_context("security.secret-file");
  Result<std::vector<std::string>> secrets = parse_secrets(std::string(bytes.value().begin(), bytes.value().end()));
  if (!secrets.ok()) return secrets.error().with_context("security.secret-file " + options.secret_file);
  return secrets;
}

Digest derive_key(const std::string& secret, std::string_view purpose) {
  const Digest extracted = hmac_sha256(as_bytes("litefs secret 1"), as_bytes(secret));
  return hmac_sha256(extracted, as_bytes(std::string(purpose) + '\x01'));
}

}  // namespace litefs
