// What a database needs of the node that has it, and whom it tells of what happens. Thread rule: plain values; the
// observer is called from any thread.
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "base/log.h"
#include "base/metrics.h"
#include "changelog/change_log.h"
#include "changelog/commit_batch.h"
#include "db/state/sharing.h"
#include "env/clock.h"
#include "env/dead_mounts.h"
#include "env/file.h"
#include "env/process.h"
#include "env/runtime.h"
#include "sqlite/locks.h"

namespace litefs {

class DeletedStates;
class RetiredFiles;

// A state that a database has come to.
struct TransactionInfo {
  Position position;
  uint32_t page_size = 0;
  Pgno size_pages = 0;         // 0: the database is deleted, or empty
  int64_t wall_ms = 0;         // of the capture on the primary; where that is not at hand, of the move here
  bool is_behind_gap = false;  // it is not the next one after the state before, as after a snapshot

  static TransactionInfo of(const RecordHeader& header, const Position& after) {
    return {after, header.page_size, header.size_after, header.wall_ms, header.txid_first != header.txid_last};
  }
};

// Is told what happens to a database. Some calls come with the capture mutex held: implementations only note and wake.
class DatabaseObserver {
 public:
  virtual ~DatabaseObserver() = default;
  // The log has got records, in order, or more of it is committed (capture mutex held).
  virtual void committed(const std::string& name, CommitBatch batch) = 0;
  // Whether a replica's database is to call that, too.
  virtual bool has_followers() { return false; }
  // An open transaction may have written many frames (db/capture/spill_reader.h).
  virtual void spilled(const std::string&) {}
  // State or detail changed.
  virtual void changed(const std::string& name) = 0;
  // The position was set, by these transactions; none where it is the same (capture mutex held).
  virtual void moved(const std::string&, std::span<const TransactionInfo>) {}
  // A lost state has been written (lost_state.h).
  virtual void state_kept() {}
  // DatabaseInfo::permissions changed. Those of a new file are told before its first commit.
  virtual void permissions_changed(const std::string&) {}
  // The node changed files behind the kernel's back, or found that somebody has. file_resized waits until the kernel
  // knows, with a deadline: whoever opens the file from then on gets its pages of now. The others only post.
  virtual Status file_resized(const std::string& file_name) = 0;
  // As file_resized, where only owner or mode have changed: cached pages stay.
  virtual Status attributes_changed(const std::string& file_name) { return file_resized(file_name); }
  // The node has written pages of a database. Waits, with a deadline, until those who have the file open read them.
  virtual Status file_written(const std::string&) { return {}; }
  // Takes a real -shm, and answers the wal-index that applications see: a mount may keep that in a cache of its own.
  // Does not wait. `is_locked`: the caller holds DMS and WAL_WRITE, and a write that timed out could land after their
  // release. So the file's writes have no deadline.
  virtual std::unique_ptr<File> shared_index(std::unique_ptr<File> real, bool /*is_locked*/) { return real; }
  virtual void file_created(const std::string& file_name) = 0;
  virtual void file_removed(const std::string& file_name) = 0;
};

// Hands out the node's locks on a database's files, as its applications take theirs.
class LockProvider {
 public:
  virtual ~LockProvider() = default;
  virtual Result<std::unique_ptr<LockClient>> open(const std::string& name) = 0;
};

struct DatabaseEnvironment {
  FileSystem& files;
  Clock& clock;
  Random& random;
  Log log;
  std::string data_dir;
  NodeId node;
  DatabaseObserver& observer;
  LockProvider& lock_provider;
  // Where processes may have files open since before the node's start, and the locks of now are not theirs; null:
  // nowhere.
  DeadMounts* dead_mounts = nullptr;
  // Whether other processes may be using the databases, so that what appears is started as they go on
  // (embed/takeover.h); null: never.
  std::function<bool()> has_clients{};
  // Runs a job in a moment, on a thread that may do disk I/O; null: nothing is put off.
  std::function<void(std::function<void()>)> run_later{};
  // Where the transaction of the database of this name has been committed with others by a super-journal elsewhere:
  // records it in all of them as one. Null, or where it fails: each records its own.
  std::function<void(const std::string& name)> capture_with_others{};
  // Is told, with the capture mutex held, whether the database of this name holds files open. Null: nobody asks.
  std::function<void(const std::string& name, bool open)> holds_files{};
  // Called with no mutex held before a database opens files: lets others rest. Null: they never do.
  std::function<void()> make_room{};
  Sharing sharing{};
  // Whether applications can make files in DATA/db themselves, also while no node runs.
  struct {
    bool now = false;
    bool until_this_start = false;  // `litefs serve` has run here last
  } shares_directory{};
  // Keeps the last states of deleted databases (db/kept/deleted_states.h). Null: none are kept.
  std::shared_ptr<DeletedStates> deleted{};
  // Keeps the former files that connections still have open (db/files/retired_files.h). Null: they are let go at once.
  std::shared_ptr<RetiredFiles> retired{};
  // Keeps earlier releases from the directory, before a lost state that shares pages is complete. May be null.
  std::function<Status()> raise_lost_format{};
  // The node can open files whatever their mode.
  bool is_root = true;
  // A primary keeps each log, up to its bound, until the backup has said what it needs of it (History::kBackupHold).
  bool has_backup = false;
  uint64_t segment_bytes = 16u << 20;
  NodeMetrics* metrics = nullptr;  // null: nothing is measured
  Runtime* runtime = &system_runtime();
};

}  // namespace litefs
