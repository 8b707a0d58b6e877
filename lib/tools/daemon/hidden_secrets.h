// Keeps a node's secrets from other processes: from its children, from /proc and from core dumps.
// Thread rule: the main thread; variables are withdrawn before any other is started.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "config/options.h"

namespace litefs {

// Removes LITEFS_SECRET, LITEFS_BACKUP_KEY and each variable that contains one of `secrets` from this process's
// environment, and wipes its text. Returns them by name.
std::map<std::string, std::string> withdraw_secret_variables(const std::vector<std::string>& secrets);
// With backup.hide-credentials, does the same with the variables that hold the store's key.
std::map<std::string, std::string> withdraw_store_credentials(const BackupOptions& backup);

// Whether a node with these options holds a key, for TLS or for its backup.
bool has_secrets(const Options& options);

// From here on the process writes no core dump, and only root can read its memory. A program that it executes is not
// affected.
void forbid_core_dumps();

}  // namespace litefs
