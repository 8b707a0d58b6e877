// With lease.promote: on-write, asks for the lease on behalf of programs that cannot: static ones, those written in Go,
// and those that were started without the preloaded library.
//
// The kernel keeps no trace of a lock that it has refused. But a writer that waits for a replica's lock begins its
// transaction anew at least ten times a second, and the read marks show that. So the node asks when transactions keep
// beginning, unless it can see that none of their programs is such a writer. Steady reads look the same, so each
// request that leads to no commit makes the next one wait longer. It also asks once for each new database.
//
// A replica makes a removed file anew. So the node asks for that too, and then deletes the database, unless it has had
// a commit meanwhile.
//
// Thread rule: by the thread that made the node.
#pragma once

#include <memory>
#include <set>
#include <string>
#include <vector>

#include "env/process.h"
#include "node/core/front_end.h"
#include "node/node.h"

namespace litefs {

class WriterWatch {
 public:
  WriterWatch(Node& node, FrontEnd& front_end) : node_(node), front_end_(front_end) {}
  ~WriterWatch() { stop(); }
  WriterWatch(const WriterWatch&) = delete;
  WriterWatch& operator=(const WriterWatch&) = delete;

  void start();
  void stop();

 private:
  void run();
  void look_as_replica();
  void look_for_users();
  // The name of one that has had a transaction since the last call; empty: none has.
  std::string find_busy_database();
  void look_for_new_databases(bool may_ask);
  void repeat_removals();
  Status repeat_removal(Database& database, const Status& promoted);
  bool has_commit_of(Epoch epoch);
  void ask(const std::string& database);

  Node& node_;
  FrontEnd& front_end_;
  // These are the thread's own.
  std::string root_;  // of the databases, without symbolic links
  DatabaseUsers users_;
  Runtime::TimePoint next_look_for_users_;
  std::set<std::string> new_databases_;
  int busy_looks_ = 0;
  int idle_looks_ = 0;
  int busy_looks_needed_ = 0;

  Mutex mutex_;  // a leaf
  CondVar stopped_;
  bool is_stopping_ GUARDED_BY(mutex_) = false;
  std::unique_ptr<Thread> thread_;
};

}  // namespace litefs
