// What front ends and commands do to a node's databases as wholes: make, wake, empty and delete them.
//
// Thread rule: any thread that may do disk I/O, unless a function says otherwise.
#pragma once

#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "node/failover/role_parts.h"

namespace litefs {

class DatabaseRelay;
class DatabaseStarter;
class Housekeeper;
class RoleMachine;

// Marks the error of an import whose database cannot be opened. The import then deletes the database, and goes on.
Error as_broken_database(const Error& error);

class DatabaseCatalog {
 public:
  DatabaseCatalog(const NodePhase& phase, RoleParts parts, RoleMachine& roles, DatabaseStarter& starter,
                  Housekeeper& housekeeper, DatabaseRelay& relay)
      : phase_(phase),
        parts_(std::move(parts)),
        roles_(roles),
        starter_(starter),
        housekeeper_(housekeeper),
        relay_(relay) {}

  // Any thread may call these three.
  bool takes_writes() const { return parts_.databases.is_primary() && parts_.gate.has_lease(); }
  // What a writer is told where the node takes none: kReadOnly.
  Error read_only();
  // Whether an application of this node may replace the database now.
  Status may_import(const std::string& name);

  // TXID/CHECKSUM, once all that is committed in the database has been captured.
  Result<std::string> captured_position(const std::string& name);
  // kNoSpace: `litefs undelete` could not bring the database back, though deleted states are to be kept.
  Status check_keepable(const std::string& name);
  // For `litefs delete`. Answers the path in the mount that the command has to unlink; empty: all is done.
  Result<std::string> delete_named(const std::string& name);
  // A database that an application makes on a primary, ready for its first write.
  Result<std::shared_ptr<Database>> create_database(const std::string& name);
  // Keeps replicas from having it created for a moment. False: one has its turn, so create_database() would fail.
  bool reserve_creation(const std::string& name);
  // For an application that is about to open a database, where this may take the front end's locks, or compare all of
  // a large file: on a worker, and on one for all who wait for the same database. `done` is called once.
  void wake_database(const std::shared_ptr<Database>& database, std::function<void(const Status&)> done);
  // FileSharing::follow_file() of a file, which on a primary may be a new database's.
  Status follow_file(const std::string& name, bool is_patient);
  // Records a database's deletion, before the front end removes its file. Works on a full disk: it is how room is made.
  Status delete_database(Database& database);
  // Records that a database has become empty; its file stays.
  Status empty_database(Database& database);
  // Records the deletion of a database that no process has open, and removes its files. For nodes whose front end
  // removes none.
  Status delete_closed(Database& database);
  // Records the deletion of a database whose file an application has removed past the node, if it has: the name is
  // wanted for a new one.
  Status free_name(Database& database);
  // Whether every database that is here can be read, waiting until it is so or the deadline has passed.
  bool wait_readable(std::chrono::milliseconds deadline);
  // For the loop's thread: what a replica has of this database is no state of the primary's any more.
  void compare_with_primary(const std::string& name, const Error& why);

 private:
  Error not_the_primary(const std::string& what);
  bool is_broken(Database& database) const;

  const NodePhase& phase_;
  const RoleParts parts_;
  RoleMachine& roles_;
  DatabaseStarter& starter_;
  Housekeeper& housekeeper_;
  DatabaseRelay& relay_;
  Mutex mutex_;
  // Who waits for a database that is being woken, by its name.
  std::map<std::string, std::vector<std::function<void(const Status&)>>> waking_ GUARDED_BY(mutex_);
};

}  // namespace litefs
