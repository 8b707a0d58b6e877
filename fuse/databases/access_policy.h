// What a request of the mount may do to a database, given the node's role and the database's state and durability.
//
// The checks log what they refuse. Thread rule: any thread; it has no state. Only commit_journal() waits.
#pragma once

#include <memory>

#include "db/database.h"
#include "fuse/databases/refusal_log.h"
#include "node/node.h"

namespace litefs {

class AccessPolicy {
 public:
  AccessPolicy(Node& node, RefusalLog& refusals) : node_(node), refusals_(refusals) {}

  // For what makes, removes or replaces a database.
  Status check_primary(const FileName& file);
  // For the steps of a transaction, which may have begun before the node stepped down.
  Status check_captured(const FileName& file, Database& database);
  // The database of a request that changes a file of it, or why it may not.
  std::shared_ptr<Database> started(const FileName& file, Status* why);
  // The file's database, where this node captures it; else null.
  std::shared_ptr<Database> captured(const FileName& file);
  // Before a rollback journal is made final.
  Status commit_journal(const FileName& journal, const std::shared_ptr<Database>& database);

  bool replica_is_read_only() const;
  bool is_async(const FileName& file) const;
  // Whether the writes of a -wal are to be requests, so that a commit can be held or refused.
  bool wants_guard(const FileName& wal, Database& database);

 private:
  ReplicaOpen replica_open() const;

  Node& node_;
  RefusalLog& refusals_;
};

}  // namespace litefs
