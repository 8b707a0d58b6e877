// What applications may ask of a node, whether it runs in one of them or is `litefs serve`.
//
// Threads that wait for a database or a position sleep here: those of this process, and those that answer other
// processes (ipc_server.h). Their waits can be cancelled (cancellation.h). Thread rule: any thread.
#pragma once

#include <chrono>
#include <string>

#include "base/mutex.h"
#include "node/node.h"

namespace litefs {

class EmbeddedNode;

// The node's role just before a commit (OutputGate::Stamp).
struct CommitMark {
  uint64_t terms = 0;
  bool is_primary = false;
  uint64_t owner_generation = 0;  // NodeOwner's; the node itself does not look at it
};

class NodeCalls {
 public:
  // How long an open waits for a replica's database that is still on its way.
  static constexpr std::chrono::milliseconds kReadableMax{10'000};

  virtual ~NodeCalls() = default;

  Node& node() { return *node_; }
  // Null: the node is not told of calls on files.
  virtual EmbeddedNode* embedded() { return nullptr; }
  virtual Status delete_database(const std::string& name) = 0;

  // From here on every wait ends with kCancelled.
  void cancel_waits();
  // Waits until the node has a role, and applications may begin. kTimedOut says what it waits for.
  Status wait_ready(std::chrono::milliseconds timeout);
  // Waits until a replica's database is shown (first_sync.h). kNotFound: the node is ready and has no database of this
  // name; kBusy: the database was not shown in time; kIo: it is stopped.
  Status wait_readable(const std::string& name, std::chrono::milliseconds timeout);
  // As wait_readable(), for an open. With replica-writes: forward, the primary creates a database that is missing.
  Status open_on_replica(const std::string& name, bool create);
  // `drains`: a primary first captures what has been committed.
  Result<Position> position(const std::string& name, bool drains);
  // Waits until the database has been at `wanted`. Epoch 0: the TXID alone counts; checksum 0: it is not compared.
  // kTimedOut, kDiverged; kIo: the database is stopped.
  Status wait_position(const std::string& name, const Position& wanted, std::chrono::milliseconds timeout);
  // As BackupControl::sync(); an empty name means all databases. kUnsupported: no backup is configured.
  Status sync_backup(const std::string& name, std::chrono::milliseconds timeout);
  CommitMark mark_commit(const std::string& name);
  // Waits until what the database has committed since the mark has reached its durability level, as a response of the
  // proxy would (node/output_gate.h). After an error the commit may last or not.
  Status confirm_commit(const std::string& name, const CommitMark& mark, std::chrono::milliseconds timeout);

 protected:
  static Error no_database(const std::string& name);
  // On a primary: takes in what has been committed. A database that does not exist is no error.
  virtual Status capture(const std::string& name) = 0;
  // Has all waits look again.
  void note_change();

  Node* node_ = nullptr;

 private:
  Result<uint64_t> changes();
  bool wait_change(uint64_t seen, std::chrono::steady_clock::time_point until);

  Mutex mutex_;
  CondVar changed_ GUARDED_BY(mutex_);
  uint64_t changes_ GUARDED_BY(mutex_) = 0;
  bool cancelled_ GUARDED_BY(mutex_) = false;
};

}  // namespace litefs
