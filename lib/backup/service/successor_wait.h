// For a node that stops while the backup is another node's to write: reads the store, as a restore would, until it
// has this node's commits. Thread rule: any thread that may block.
#pragma once

#include "backup/format/catalog.h"
#include "backup/store/backup_environment.h"
#include "backup/store/object_store.h"

namespace litefs {

struct SuccessorWait {
  struct Commit {
    std::string name;
    Position position;
    bool is_deleted = false;  // the database, by now
  };
  std::vector<Commit> commits;
  RunId successor = 0;   // 0: no node has taken over from this one
  bool is_peer = false;  // the successor has replicated from this node, so it may still upload the commits
  Runtime::TimePoint deadline;
};

// Cancels the store at the end.
Status wait_for_successor(const BackupEnvironment& environment, ObjectStore& store,
                          const std::vector<std::string>& keys, const SuccessorWait& wait);

}  // namespace litefs
