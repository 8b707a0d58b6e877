#include "tools/daemon/hidden_secrets.h"

#include <sys/prctl.h>
#include <unistd.h>

#include <algorithm>
#include <cstring>
#include <functional>

#include "config/backup_keys.h"
#include "tls/secret.h"

namespace litefs {
namespace {

std::map<std::string, std::string> withdraw_variables(
    const std::function<bool(const std::string& name, const std::string& value)>& is_hidden) {
  std::map<std::string, std::string> withdrawn;
  char** kept = environ;
  for (char** entry = environ; entry && *entry; ++entry) {
    const std::string text = *entry;
    const std::string name = text.substr(0, text.find('='));
    const std::string value = text.substr(std::min(name.size() + 1, text.size()));
    if (!is_hidden(name, value)) {
      *kept++ = *entry;
      continue;
    }
    withdrawn.emplace(name, value);
    explicit_bzero(*entry, text.size());  // /proc/PID/environ shows the memory that the process began with
  }
  if (kept) *kept = nullptr;
  return withdrawn;
}

}  // namespace

std::map<std::string, std::string> withdraw_secret_variables(const std::vector<std::string>& secrets) {
  return withdraw_variables([&](const std::string& name, const std::string& value) {
    const auto is_in_it = [&](const std::string& secret) { return value.find(secret) != std::string::npos; };
    return name == kSecretVariable || name == kBackupKeyVariable ||
           std::any_of(secrets.begin(), secrets.end(), is_in_it);
  });
}

std::map<std::string, std::string> withdraw_store_credentials(const S3Options& s3) {
  if (!s3.hides_credentials || !s3.profile.empty()) return {};
  std::map<std::string, std::string> withdrawn = withdraw_variables(
      [&](const std::string&, const std::string& value) { return !value.empty() && value == s3.secret_access_key; });
  // Beside another key in the configuration, AWS's variables are the application's own.
  if (!s3.secret_access_key.empty() && !withdrawn.contains("AWS_SECRET_ACCESS_KEY")) return withdrawn;
  withdrawn.merge(withdraw_variables([](const std::string& name, const std::string&) {
    return name == "AWS_ACCESS_KEY_ID" || name == "AWS_SECRET_ACCESS_KEY" || name == "AWS_SESSION_TOKEN";
  }));
  return withdrawn;
}

bool has_secrets(const Options& options) {
  return options.security.is_on() || !options.backup.keys.empty() || !options.backup.key_file.empty() ||
         options.backup.s3.hides_credentials;
}

void forbid_core_dumps() { prctl(PR_SET_DUMPABLE, 0); }

}  // namespace litefs
