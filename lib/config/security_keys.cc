#include "config/security_keys.h"

#include <algorithm>
#include <cstdlib>

#include "tls/secret.h"

namespace litefs {

Status SecurityKeys::set_secret(const std::string& key, const YamlNode& value) {
  const std::vector<std::string> items = TRY(reader_.texts(key, value));
  std::string joined;
  for (const std::string& item : items) joined += item + ",";
  const Result<std::vector<std::string>> secrets = parse_secrets(joined);
  if (!secrets.ok()) return reader_.at(value.line, key, secrets.error().message());
  security_.secrets = secrets.value();
  return {};
}

template <std::string SecurityOptions::*field>
Status SecurityKeys::set_file(const std::string& key, const YamlNode& value) {
  const std::string path = TRY(reader_.text(key, value));
  if (path.empty()) return reader_.at(value.line, key, "is empty; it names a file");
  if (path.starts_with("-----")) return reader_.at(value.line, key, "must name a file, not hold its content");
  // Each message about the file would repeat its name.
  if (path.find_first_of("./") == std::string::npos && parse_secrets(path).ok()) {
    return reader_.at(value.line, key,
                      "must name a file, but this looks like a secret; that belongs in security.secret");
  }
  security_.*field = reader_.absolute(path);
  return {};
}

template <std::vector<std::string> SecurityOptions::*field>
Status SecurityKeys::set_names(const std::string& key, const YamlNode& value) {
  constexpr size_t kNamesMax = 64, kNameCharsMax = 253;
  constexpr const char* kChars = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_*:";
  const std::vector<std::string> names = TRY(reader_.texts(key, value));
  if (names.empty() || names.size() > kNamesMax) return reader_.at(value.line, key, "needs 1 to 64 names");
  for (const std::string& name : names) {
    const bool has_port = std::count(name.begin(), name.end(), ':') == 1;
    if (name.empty() || name.size() > kNameCharsMax || name.find_first_not_of(kChars) != std::string::npos ||
        has_port) {
      return reader_.at(value.line, key,
                        "'" + name + "' is no host name or IP address; write several as [a, b], without ports");
    }
  }
  security_.*field = names;
  return {};
}

template <bool SecurityOptions::*field>
Status SecurityKeys::set_switch(const std::string& key, const YamlNode& value) {
  security_.*field = TRY(reader_.parsed(key, value, parse_bool));
  return {};
}

const std::vector<SecurityKeys::Key>& SecurityKeys::keys() {
  static const std::vector<Key> kKeys = {
      {"security.secret", &SecurityKeys::set_secret},
      {"security.secret-file", &SecurityKeys::set_file<&SecurityOptions::secret_file>},
      {"security.names", &SecurityKeys::set_names<&SecurityOptions::names>},
      {"security.ca-file", &SecurityKeys::set_file<&SecurityOptions::ca_file>},
      {"security.cert-file", &SecurityKeys::set_file<&SecurityOptions::cert_file>},
      {"security.key-file", &SecurityKeys::set_file<&SecurityOptions::key_file>},
      {"security.peer-names", &SecurityKeys::set_names<&SecurityOptions::peer_names>},
      {"security.accept-plain", &SecurityKeys::set_switch<&SecurityOptions::accepts_plain>},
      {"security.insecure", &SecurityKeys::set_switch<&SecurityOptions::is_insecure>},
  };
  return kKeys;
}

void SecurityKeys::wrong(const std::string& key, const std::string& why) {
  const int line = reader_.line_of(key);
  if (!reader_.is_wrong(key)) reader_.report(reader_.at(line != 0 ? line : reader_.line_of("security"), key, why));
}

void SecurityKeys::finish(const std::map<std::string, std::string>& values) {
  const auto has = [&](const std::string& key) { return reader_.line_of(key) != 0; };
  // Elsewhere an absent value leaves the default. Here that would open the node, if a variable is empty by mistake.
  for (const char* key : {"security.secret", "security.secret-file", "security.ca-file", "security.cert-file",
                          "security.key-file", "security.peer-names"}) {
    if (has(key) && !values.contains(key)) wrong(key, "is empty, or its variable is");
  }
  if (const std::string& insecure = reader_.context().insecure; !insecure.empty() && !has("security.insecure")) {
    const Result<bool> is_on = insecure == "1" || insecure == "0" ? Result(insecure == "1") : parse_bool(insecure);
    if (!is_on.ok())
      wrong("security.insecure", std::string("from ") + kInsecureVariable + ": " + is_on.error().message());
    security_.is_insecure = is_on.ok() && is_on.value();
  }
  if (has("security.secret") && has("security.secret-file")) wrong("security.secret-file", "excludes security.secret");
  const bool has_certificates = has("security.ca-file") || has("security.cert-file") || has("security.key-file");
  for (const char* key : {"security.ca-file", "security.cert-file", "security.key-file"}) {
    if (has_certificates && !has(key)) wrong(key, "is missing; certificates need ca-file, cert-file and key-file");
  }
  if (has("security.peer-names") && !has_certificates) wrong("security.peer-names", "is only for certificates");
  if (has("security.names") && has_certificates) wrong("security.names", "has no effect on a certificate of your own");
  if (has("security.secret") || has("security.secret-file")) return;
  const Status taken = take_secret_variable(reader_.context().secret, security_);
  if (!taken.ok()) return wrong("security.secret", taken.error().message());
  if (security_.is_on() || has_certificates || !reader_.knows_variables()) return;
  if (security_.accepts_plain) wrong("security.accept-plain", "needs a secret or certificates");
  for (const char* key : {"lease.advertise-url", "lease.raft.peers", "replication.source"}) {
    if (values.contains(key) && values.at(key).contains("https://")) {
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
