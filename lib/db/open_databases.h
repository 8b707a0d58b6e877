// The databases of a node that hold files open. Those that nobody uses give them back (db/lifecycle/file_sharing.h): so
// a node can have more databases than files open, and what it does for all that are open takes no longer for those that
// rest.
//
// There are as many as were used last, up to a number that set_limits() gives. Beyond it there are those that were
// needed again soon after they had been made to rest, so that the ones that get a commit now and then are not closed
// and opened again each time; and where descriptors are short only those that are in use. So to make or to read
// thousands of databases, each once, keeps none of them open.
//
// Where very many rest, the last ones stay open only for some seconds, as each would add to the time of a failover.
//
// Thread rule: any thread. The mutex is a leaf.
#pragma once

#include <atomic>
#include <list>
#include <memory>
#include <string>
#include <unordered_map>
#include <vector>

#include "db/database.h"

namespace litefs {

class OpenDatabases {
 public:
  // How many stay open though nobody uses them, where the limit of open files allows for it.
  static constexpr size_t kMax = 200;
  // And how many for kUnusedNs, of those that came back within that time. Each has some mappings, of which a process
  // may have 65,530 (vm.max_map_count).
  static constexpr size_t kRecentMax = 5000;
  // What one of them holds at most.
  static constexpr size_t kFilesEach = 10;
  static constexpr int64_t kUnusedNs = 30'000'000'000;
  // With more that rest, a database stays open for kBrieflyNs after its last use.
  static constexpr size_t kManyResting = 1000;
  static constexpr int64_t kBrieflyNs = 2'000'000'000;

  explicit OpenDatabases(Clock& clock) : clock_(clock) {}

  // So many may stay open though nobody uses them: for as long as there are no more, and for kUnusedNs.
  void set_limits(size_t max, size_t recent_max) {
    max_ = max;
    recent_max_ = recent_max;
  }
  // The database holds files open, or does so no more. Called with its capture mutex held, but for a new one.
  void opened(std::shared_ptr<Database> database);
  void closed(const std::string& name);
  std::vector<std::shared_ptr<Database>> all();
  // Lets databases rest where there are too many open. No database's mutex is held. A call looks at so many of them at
  // most: a few for who waits for it, so that where all are in use it costs no more.
  void make_room(size_t looks_max = 4);
  bool are_too_many();

 private:
  struct Open {
    std::shared_ptr<Database> database;
    int64_t used_ns;  // as was seen at a look
    bool came_back;
    bool was_found_unused = false;
  };
  struct Look {
    std::shared_ptr<Database> database;  // null: there is room
    bool is_unused = false;
  };
  // At the one that was looked at least recently, which is the last from now on.
  Look next();
  bool has_surplus() const REQUIRES(mutex_);

  Clock& clock_;
  std::atomic<size_t> max_{kMax};
  std::atomic<size_t> recent_max_{kMax};
  Mutex mutex_;
  std::list<Open> queue_ GUARDED_BY(mutex_);
  std::unordered_map<std::string, std::list<Open>::iterator> places_ GUARDED_BY(mutex_);
  // When those that rest were last found unused. A database lives as long as its store.
  std::unordered_map<const Database*, int64_t> unused_ns_ GUARDED_BY(mutex_);
};

}  // namespace litefs
