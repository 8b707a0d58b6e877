// Whether the wal-index (-shm) of a database is in use, on a primary. What is committed in the WAL is told by the index
// where there is one, and by the chain of frame checksums where there is none (WalCapture).
//
// Thread rule: any thread; the capture mutex is taken where REQUIRES does not ask for it.
#pragma once

#include <atomic>

#include "db/files/open_files.h"

namespace litefs {

class WalIndexUse {
 public:
  WalIndexUse(CommittedState& state, OpenFiles& files)
      : state_(state), env_(state.env), paths_(state.paths), files_(files) {}

  // An application uses -shm (SQLite opens -wal first). From here until closed() the index counts as in use, unless
  // note_unused() comes between.
  Status used();
  // Nobody has -shm open any more. Never waits: where a capture is going on, this has its effect at the next poll
  // (apply_close()).
  void closed() NO_THREAD_SAFETY_ANALYSIS;
  // As closed(), but always leaves the effect to the next poll, so a thread with its own descriptor table may call it.
  // Ignored if -shm was opened again since opens() answered `opens`.
  void note_closed(uint64_t opens) { closed_at_opens_ = opens; }
  void apply_close() REQUIRES(capture_mutex);
  // As note_closed(), but at once: it waits for a capture. For a caller that has found no lock on the index.
  void unused(uint64_t opens);
  // What used() is for a front end that sees the requests. An application has opened -shm: what it holds is no index
  // yet, but may look like one, left by killed processes. The application is about to truncate it, as SQLite does where
  // nobody else uses it: from begins() on it is one. (Truncates it, so that nothing old is read before the
  // application's own call.)
  // opened() never waits for a capture.
  Status opened() NO_THREAD_SAFETY_ANALYSIS;
  Status begins(uint64_t size_bytes);

  // Whether an index may be in use, and how often -shm was opened until now: for a caller that finds out, before -wal
  // is opened, that no process has the index locked any more (kDmsByte). Never waits, so that threads that must not may
  // call it.
  bool may_be_in_use() const { return may_be_in_use_; }
  uint64_t opens() const { return opens_; }
  void note_unused(uint64_t opens) { unused_at_opens_ = opens; }

  // An application has opened -wal, after the tail has been refreshed.
  void wal_opened() REQUIRES(capture_mutex);
  // At a start while other processes go on using the files.
  Status find_user() REQUIRES(capture_mutex);
  // Where the node was the WAL's writer until now, and others may be using the index.
  void succeed() REQUIRES(capture_mutex);

 private:
  void set_in_use(bool in_use) REQUIRES(capture_mutex);
  void end_use() REQUIRES(capture_mutex);
  Status repair_checksums() REQUIRES(capture_mutex);

  CommittedState& state_;
  const DatabaseEnvironment& env_;
  const DatabasePaths& paths_;
  OpenFiles& files_;
  std::atomic<bool> may_be_in_use_{false};
  std::atomic<uint64_t> opens_{0};
  std::atomic<uint64_t> unused_at_opens_{UINT64_MAX};  // note_unused(), until -wal is opened
  std::atomic<uint64_t> closed_at_opens_{UINT64_MAX};  // closed(), until it has had its effect
};

}  // namespace litefs
