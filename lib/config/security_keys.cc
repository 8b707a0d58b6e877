#include "config/security_keys.h"

#include <algorithm>
#include <cstdlib>

#include "config/value_reader.h"
#include "config/values.h"
#include "tls/secret.h"

namespace litefs {

Status SecurityParsers::secrets(const KeyValue& value, std::vector<std::string>& field) {
  const std::string joined = TRY(value.joined_by_commas());
  field = TRY(value.located(parse_secrets(joined)));
  return {};
}

Status SecurityParsers::file(const KeyValue& value, std::string& field) {
  const std::string path = TRY(value.text());
  if (path.empty()) return value.wrong("is empty; it names a file");
  if (path.starts_with("-----")) return value.wrong("must name a file, not hold its content");
  // Each message about the file would repeat its name.
  if (path.find_first_of("./") == std::string::npos && parse_secrets(path).ok()) {
    return value.wrong("must name a file, but this looks like a secret; that belongs in security.secret");
  }
  field = value.reader.absolute(path);
  return {};
}

Status SecurityParsers::host_names(const KeyValue& value, std::vector<std::string>& field) {
  constexpr size_t kNamesMax = 64, kNameCharsMax = 253;
  constexpr const char* kChars = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_*:";
  const std::vector<std::string> names = TRY(value.texts());
  if (names.empty() || names.size() > kNamesMax) return value.wrong("needs 1 to 64 names");
  for (const std::string& name : names) {
    const bool has_port = std::count(name.begin(), name.end(), ':') == 1;
    if (name.empty() || name.size() > kNameCharsMax || name.find_first_not_of(kChars) != std::string::npos ||
        has_port) {
      return value.wrong("'" + name + "' is no host name or IP address; write several as [a, b], without ports");
    }
  }
  field = names;
  return {};
}

void finish_security_keys(ValueReader& reader, SecurityOptions& security) {
  const auto has = [&](const std::string& key) { return reader.has(key); };
  const auto wrong = [&](const std::string& key, const std::string& why) { reader.refuse_once(key, why); };
  // Elsewhere an absent value leaves the default. Here that would open the node, if a variable is empty by mistake.
  for (const char* key : {"security.secret", "security.secret-file", "security.ca-file", "security.cert-file",
                          "security.key-file", "security.peer-names"}) {
    if (has(key) && !reader.has_value(key)) wrong(key, "is empty, or its variable is");
  }
  if (const std::string& insecure = reader.context().insecure; !insecure.empty() && !has("security.insecure")) {
    const Result<bool> is_on = insecure == "1" || insecure == "0" ? Result(insecure == "1") : parse_bool(insecure);
    if (!is_on.ok())
      wrong("security.insecure", std::string("from ") + kInsecureVariable + ": " + is_on.error().message());
    security.is_insecure = is_on.ok() && is_on.value();
  }
  if (has("security.secret") && has("security.secret-file")) wrong("security.secret-file", "excludes security.secret");
  const bool has_certificates = has("security.ca-file") || has("security.cert-file") || has("security.key-file");
  for (const char* key : {"security.ca-file", "security.cert-file", "security.key-file"}) {
    if (has_certificates && !has(key)) wrong(key, "is missing; certificates need ca-file, cert-file and key-file");
  }
  if (has("security.peer-names") && !has_certificates) wrong("security.peer-names", "is only for certificates");
  if (has("security.names") && has_certificates) wrong("security.names", "has no effect on a certificate of your own");
  if (has("security.secret") || has("security.secret-file")) return;
  const Status taken = take_secret_variable(reader.context().secret, security);
  if (!taken.ok()) return wrong("security.secret", taken.error().message());
  if (security.is_on() || has_certificates || !reader.knows_variables()) return;
  if (security.accepts_plain) wrong("security.accept-plain", "needs a secret or certificates");
  for (const char* key : {"lease.advertise-url", "lease.raft.peers", "replication.source"}) {
    if (reader.has_value(key) && reader.values().at(key).contains("https://")) {
      wrong("security.secret",
            "is missing; " + std::string(key) + " has https://, and TLS needs a secret or certificates");
    }
  }
}

std::optional<std::string> secret_in_environment() {
  const char* value = std::getenv(kSecretVariable);  // NOLINT(concurrency-mt-unsafe): as for the file's variables
  return value ? std::optional<std::string>(value) : std::nullopt;
}

Status take_secret_variable(const std::optional<std::string>& value, SecurityOptions& security) {
  if (!value || security.has_secret()) return {};
  const Result<std::vector<std::string>> secrets = parse_secrets(*value);
  if (!secrets.ok()) return secrets.error().with_context(std::string("from ") + kSecretVariable);
  security.secrets = secrets.value();
  return {};
}

}  // namespace litefs
