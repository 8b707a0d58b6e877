// `litefs backup verify`: looks for missing objects, and restores the newest state of each database without writing it.
//
// If the node uploads to the same store, its positions are read first and it is asked to upload. The store must then
// have each of those positions, with the same checksum. Thread rule: one thread.
#pragma once

#include <string>
#include <vector>

#include "backup/read/backup_reader.h"
#include "operations/backup/node_backup.h"

namespace litefs {

struct BackupVerifyRequest {
  BackupOptions backup{};
  std::string name{};  // empty: all databases
  bool reads_all = false;
  bool asks_node = false;
  std::chrono::milliseconds sync_time_max = kBackupSyncTimeDefault;
};

struct VerifiedBackupDatabase {
  std::string name{};
  std::optional<PastDatabase::Info> state{};  // that has been restored
  bool is_compared = false;                   // the store has the node's state
  std::string note{};
  std::string error{};
};

struct BackupVerdict {
  std::vector<std::string> damage;  // a sentence for each object
  std::vector<VerifiedBackupDatabase> databases;
  std::string reported;      // what came of telling the node of damage; empty: it was not tried
  std::string not_compared;  // why the node was left out, if there is one

  bool is_ok() const;
  std::string text() const;
  std::string json() const;
};

// An error means that the backup could not be judged.
Result<BackupVerdict> verify_backup(FileSystem& files, const BackupVerifyRequest& request, OperationContext& context);

}  // namespace litefs
