// Makes `format` and its copy, and stores them again if one is lost. Without them no other object can be opened.
// Thread rule: any thread that may block.
#pragma once

#include "backup/format/format_object.h"
#include "backup/store/backup_environment.h"
#include "backup/store/object_store.h"

namespace litefs {

// Reads `format`, or begins a backup. kDiverged: the backup is another cluster's.
Result<BackupFormat> establish_format(const BackupEnvironment& environment, ObjectStore& store,
                                      const std::vector<std::string>& keys, uint64_t cluster);

// Stores `format` again as that of `cluster`, if it is another one's. Only for a backup without databases.
Status give_to_cluster(const BackupEnvironment& environment, ObjectStore& store, const std::vector<std::string>& keys,
                       BackupFormat format, uint64_t cluster);

class FormatKeeper {
 public:
  // `format` has a wrapped key for each of `keys`. The store outlives the keeper.
  FormatKeeper(Log log, ObjectStore& store, BackupFormat format, std::vector<std::string> keys)
      : log_(std::move(log)), store_(store), format_(std::move(format)), keys_(std::move(keys)) {}

  // Stores both objects if `format` is missing, is damaged or lacks a key. kDiverged: it is another backup's.
  Status repair() const;
  // The same, and stores the copy in any case, so that no rule that expires old objects takes both.
  Status renew() const;

 private:
  Status put(const char* key) const;

  const Log log_;
  ObjectStore& store_;
  const BackupFormat format_;
  const std::vector<std::string> keys_;
};

}  // namespace litefs
