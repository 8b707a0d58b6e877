// The gate to a database whose node runs in this process.
//
// It keeps no replicated state: only whether a writer of this process holds WAL_WRITE, and how much it has written. One
// gate may serve all open files of a database, or a single call. Thread rule: any thread. Nothing is called under
// mutex_.
#pragma once

#include <atomic>
#include <memory>
#include <string>

#include "base/mutex.h"
#include "embed/embedded_node.h"
#include "embed/role_gate.h"
#include "node/primary/tail_poller.h"

namespace litefs {

class LocalGate final : public OwnerGate {
 public:
  // Whose connections the gate serves. Those of this process tell of each commit; the files of clients are watched.
  enum class For { kThisProcess, kClient };
  LocalGate(EmbeddedNode& node, std::string name, For who) : node_(node), name_(std::move(name)), who_(who) {}

  bool is_primary() override;
  bool asks_commits() override;
  Error read_only() override;
  Status begin_forwarded() override { return begin_forwarded_for(0); }
  Status begin_forwarded_for(int process);
  Status commit_forwarded(const CommitCall& call) override { return forward(call, nullptr); }
  Status forward(const CommitCall& call, std::function<Status()> check_writer);
  Status may_write() override;
  Status open(bool create) override;
  Status opened_before() override { return open(false); }
  Status wal_opened() override;
  Status index_mapped() override;
  Status index_unmapped() override;
  Status before_index_unlink() override;
  void checkpoint_begins() override { checkpoint_ = Checkpoint::kBegun; }
  void checkpoint_ended() override { checkpoint_ = Checkpoint::kNone; }
  Status before_playback() override;
  Status before_commit(const CommitCall& call) override;
  Result<bool> before_write(FileKind kind, uint64_t offset_bytes, ByteView data) override;
  Result<bool> before_resize(FileKind kind, uint64_t size_bytes) override;
  Result<bool> before_unlink(const FileName& file, bool sync) override;
  void resized(FileKind kind, uint64_t size_bytes) override;
  void unlinked(FileKind kind) override;
  Result<bool> before_sync(FileKind kind) override;
  void synced(FileKind kind, const Status& synced) override;
  void write_locked(bool restarts_wal) override;
  void write_unlocked() override;
  void commit_frame_written() override;

  // before_commit(), with CommitPoint::check_writer.
  Status commit(const CommitCall& call, std::function<Status()> check_writer);
  // kNotFound: the node has no database of this name.
  Result<std::shared_ptr<Database>> database();

 private:
  Status may_open_on_primary(bool create);
  Status ask_before_unlink(const FileName& file, bool sync);
  std::shared_ptr<CommitSignal> signal();
  void notify_commit(const std::shared_ptr<Database>& database);
  void count_spilled(size_t bytes);

  EmbeddedNode& node_;
  const std::string name_;
  const For who_;
  std::atomic<Database*> opened_{nullptr};  // database_, for what each call asks
  std::atomic<bool> write_locked_{false};
  std::atomic<uint64_t> spilled_bytes_{0};  // written to -wal by that writer
  // SQLite's locks keep it to one connection. It moves nothing that was committed after it had begun: so the database
  // is asked before the first page that it writes, and not before each.
  enum class Checkpoint { kNone, kBegun, kDrained };
  std::atomic<Checkpoint> checkpoint_{Checkpoint::kNone};

  Mutex mutex_;
  std::shared_ptr<Database> database_ GUARDED_BY(mutex_);
  std::shared_ptr<CommitSignal> signal_ GUARDED_BY(mutex_);
};

}  // namespace litefs
