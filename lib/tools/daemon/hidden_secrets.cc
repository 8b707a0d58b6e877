#include "tools/daemon/hidden_secrets.h"

#include <sys/prctl.h>
#include <unistd.h>

#include <algorithm>
#include <cstring>

#include "config/backup_keys.h"
#include "tls/secret.h"

namespace litefs {

std::map<std::string, std::string> withdraw_secret_variables(const std::vector<std::string>& secrets) {
  std::map<std::string, std::string> withdrawn;
  char** kept = environ;
  for (char** entry = environ; entry && *entry; ++entry) {
    const std::string text = *entry;
    const std::string name = text.substr(0, text.find('='));
    const auto is_in_it = [&](const std::string& secret) { return text.find(secret) != std::string::npos; };
    if (name != kSecretVariable && name != kBackupKeyVariable &&
        std::none_of(secrets.begin(), secrets.end(), is_in_it)) {
      *kept++ = *entry;
      continue;
    }
    withdrawn.emplace(name, text.substr(std::min(name.size() + 1, text.size())));
    explicit_bzero(*entry, text.size());  // /proc/PID/environ shows the memory that the process began with
  }
  if (kept) *kept = nullptr;
  return withdrawn;
}

bool has_secrets(const Options& options) {
  return options.security.is_on() || !options.backup.keys.empty() || !options.backup.key_file.empty();
}

void forbid_core_dumps() { prctl(PR_SET_DUMPABLE, 0); }

}  // namespace litefs
