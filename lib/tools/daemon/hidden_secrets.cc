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

bool has_any_secret(const std::string& value, const std::vector<std::string>& secrets) {
  const auto is_in_it = [&](const std::string& secret) { return value.contains(secret); };
  return std::any_of(secrets.begin(), secrets.end(), is_in_it);
}

std::map<std::string, std::string> withdraw_named(std::initializer_list<const char*> names) {
  return withdraw_variables([&](const std::string& name, const std::string&) {
    return std::find(names.begin(), names.end(), name) != names.end();
  });
}

std::map<std::string, std::string> withdraw_s3_credentials(const S3Options& s3) {
  std::map<std::string, std::string> withdrawn =
      withdraw_named({"LITESTREAM_ACCESS_KEY_ID", "LITESTREAM_SECRET_ACCESS_KEY"});
  if (!s3.profile.empty()) return withdrawn;
  withdrawn.merge(withdraw_variables(
      [&](const std::string&, const std::string& value) { return !value.empty() && value == s3.secret_access_key; }));
  // Beside another key in the configuration, AWS's variables are the application's own.
  if (!s3.secret_access_key.empty() && !withdrawn.contains("AWS_SECRET_ACCESS_KEY")) return withdrawn;
  withdrawn.merge(withdraw_named({"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"}));
  return withdrawn;
}

std::map<std::string, std::string> withdraw_azure_credentials(const AzureOptions& azure) {
  std::map<std::string, std::string> withdrawn =
      withdraw_named({"LITESTREAM_AZURE_ACCOUNT_KEY", "LITESTREAM_AZURE_SAS_TOKEN"});
  std::vector<std::string> secrets = {azure.account_key, azure.sas_token};
  for (const auto& [name, value] : withdrawn) secrets.push_back(value.substr(value.starts_with('?') ? 1 : 0));
  std::erase(secrets, "");
  // Beside a key that is meant for the backup, Azure's variables are the application's own, unless they have that key.
  withdrawn.merge(secrets.empty()
                      ? withdraw_named({"AZURE_STORAGE_KEY", "AZURE_STORAGE_ACCOUNT_KEY", "AZURE_STORAGE_SAS_TOKEN",
                                        "AZURE_STORAGE_CONNECTION_STRING", "AZURE_CLIENT_SECRET"})
                      : withdraw_variables([&](const std::string&, const std::string& value) {
                          return has_any_secret(value, secrets);
                        }));
  return withdrawn;
}

}  // namespace

std::map<std::string, std::string> withdraw_secret_variables(const std::vector<std::string>& secrets) {
  return withdraw_variables([&](const std::string& name, const std::string& value) {
    return name == kSecretVariable || name == kBackupKeyVariable || has_any_secret(value, secrets);
  });
}

std::map<std::string, std::string> withdraw_store_credentials(const BackupOptions& backup) {
  if (!backup.s3.hides_credentials) return {};
  const StoreKind kind = store_kind_of(backup.url);
  if (kind == StoreKind::kGoogle) return withdraw_named({"GOOGLE_APPLICATION_CREDENTIALS"});
  return kind == StoreKind::kAzure ? withdraw_azure_credentials(backup.azure) : withdraw_s3_credentials(backup.s3);
}

bool has_secrets(const Options& options) {
  return options.security.is_on() || !options.backup.keys.empty() || !options.backup.key_file.empty() ||
         options.backup.s3.hides_credentials;
}

void forbid_core_dumps() { prctl(PR_SET_DUMPABLE, 0); }

}  // namespace litefs
