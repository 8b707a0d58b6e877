// The node as a user of its own mount: one thread that opens files through it and takes locks on
// them.
//
// Why apart: a thread that waits for a request on our own mount cannot be killed until it is
// answered. When the process is killed, the kernel answers everything as soon as the device is
// closed, which happens when the last thread of its descriptor table has ended. So this thread has
// a table of its own (unshare(CLONE_FILES)) that holds standard input, output and error and what it
// opens itself, never the device; and nobody else touches the mount. Its descriptors mean nothing
// elsewhere: a lock client's locks are taken here, call by call.
//
// Opening a file waits for the directory's lock in the kernel, as anybody's open of a path does, and so for the
// handlers of LOOKUP, CREATE, UNLINK and their like. A caller may hold nothing that these handlers wait for. On a
// replica they take no database's mutex, so the node may call with it held. On a primary they take it, so the node may
// not. Every call has a deadline all the same, after which it answers kTimedOut while the thread may still be waiting.
//
// Thread rule: any thread but those that serve the mount (their answer is what this thread waits
// for). They may call what says so.
#pragma once

#include <sys/types.h>

#include <chrono>
#include <functional>
#include <memory>
#include <string>

#include "base/result.h"
#include "fuse/kernel/quiet_thread.h"
#include "sqlite/locks.h"

namespace litefs {

inline constexpr std::chrono::milliseconds kClientCallMax{10'000};
inline constexpr size_t kClientJobsMax = 1024;
// Serving threads that wait in keep_out() at a time, so that others are left to serve what it asks the mount for.
inline constexpr size_t kKeepingOutMax = 16;

class PageCache;

class MountClient {
 public:
  // The thread is there when this returns. `mount_dir` need not be mounted yet.
  static Result<std::unique_ptr<MountClient>> start(const std::string& mount_dir,
                                                    std::chrono::milliseconds call_max = kClientCallMax);
  // Stops, waiting as long as a call may take.
  ~MountClient();
  MountClient(const MountClient&) = delete;
  MountClient& operator=(const MountClient&) = delete;

  // By which the mount recognises this thread's requests.
  pid_t thread_id() const { return thread_id_; }

  // The locks of database `name`, through the mount. Opens NAME, and for the first lock on it NAME-shm;
  // the latter is made, with the database's owner and mode as SQLite does it, when it is missing.
  // kNotFound: no such database. The lock client's files are closed, and its locks with them, when it is
  // destroyed. `cache`: of a mount without passthrough, else null.
  Result<std::unique_ptr<LockClient>> lock_client(const std::string& name, std::shared_ptr<PageCache> cache = nullptr);

  // Asks, without waiting for it, whether any process has the wal-index of database `name` open: whether its DMS byte
  // is locked (sqlite/locks.h). `done` is called once, on this client's thread or at once, and does not wait.
  // It must use no descriptor of another thread.
  void ask_index_in_use(const std::string& name, std::function<void(const Result<bool>&)> done);

  // Everybody is kept out of a database as long as this is there, and then until the kernel has taken in the answer to
  // a request for the database's size that is being served now.
  class KeptOut;
  // Locks database `name`, in a rollback mode, against all its applications. For a thread that serves a change of its
  // size, or a write, too: it holds no mutex. `node`: which file it is. Waits a moment for readers to end, while no
  // others begin. kBusy: a transaction goes on.
  Result<std::unique_ptr<KeptOut>> keep_out(const std::string& name, uint64_t node);

  // Asks whoever serves `path` for its attributes, past all caches. The errno, 0 for success, and
  // the device it is on.
  struct Answer {
    int error = 0;
    dev_t device = 0;
  };
  Result<Answer> probe(const std::string& path, std::chrono::milliseconds time_max);

  // Closes all files and ends the thread; later calls answer kCancelled. False: it is still waiting
  // for the mount at the deadline. May be called again, and then waits again.
  bool stop(Deadline deadline);

 private:
  struct State;
  class Locks;

  MountClient() = default;
  static void run(State& state);
  Status close_when_read(const std::string& name, uint64_t node);
  static Result<bool> close_to_all(State& state, const std::string& name, uint64_t node);
  static void open_to_all(State& state, uint64_t node);

  std::shared_ptr<State> state_;
  std::unique_ptr<QuietThread> thread_;
  pid_t thread_id_ = 0;
};

class MountClient::KeptOut {
 public:
  KeptOut(std::shared_ptr<State> state, uint64_t node) : state_(std::move(state)), node_(node) {}
  ~KeptOut();
  KeptOut(const KeptOut&) = delete;
  KeptOut& operator=(const KeptOut&) = delete;

 private:
  std::shared_ptr<State> state_;
  uint64_t node_;
};

}  // namespace litefs
