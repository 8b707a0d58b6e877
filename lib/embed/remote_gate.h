// The gate to a database whose node another process owns.
//
// It asks the owner only where the owner must know or decide. The owner finds by itself what stands in the files:
// commits in the WAL, the pages that a journal names. A sync is reported with the next request. Thread rule: any
// thread; SQLite's locks keep the calls on a journal, and those of a checkpoint, to one thread.
#pragma once

#include <atomic>
#include <memory>
#include <string>

#include "embed/ipc_client.h"
#include "embed/role_gate.h"
#include "env/file.h"

namespace litefs {

class RemoteGate final : public OwnerGate {
 public:
  // `root`: DATA/db. `index_users`: how many connections of this process have -shm mapped; some since before this
  // owner.
  RemoteGate(std::shared_ptr<IpcClient> client, FileSystem& files, const std::string& root, const std::string& name,
             std::shared_ptr<const std::atomic<int>> index_users)
      : client_(std::move(client)),
        files_(files),
        name_(name),
        journal_path_(root + "/" + FileName{name, FileKind::kJournal}.text()),
        index_users_(std::move(index_users)) {}

  bool is_primary() override { return client_->may_capture(); }
  bool asks_commits() override { return client_->asks_commits(); }
  Error read_only() override;
  Status begin_forwarded() override;
  Status commit_forwarded(const CommitCall& call) override { return before_commit(call); }
  Status may_write() override;
  Status open(bool create) override;
  Status opened_before() override { return open(false); }
  Status wal_opened() override;
  Status index_mapped() override;
  Status index_unmapped() override;
  Status before_index_unlink() override;
  void checkpoint_begins() override {
    checkpoint_asks_ = true;
    journal_active_ = false;  // where its end was refused, another process has played the journal back
  }
  void checkpoint_ended() override {}
  Status before_playback() override;
  Status before_commit(const CommitCall& call) override;
  Result<bool> before_write(FileKind kind, uint64_t offset_bytes, ByteView data) override;
  Result<bool> before_resize(FileKind kind, uint64_t size_bytes) override;
  Result<bool> before_unlink(const FileName& file, bool sync) override;
  void resized(FileKind, uint64_t) override {}
  void unlinked(FileKind kind) override;
  Result<bool> before_sync(FileKind kind) override;
  void synced(FileKind, const Status&) override {}
  void write_locked(bool) override {}
  void write_unlocked() override {}
  void commit_frame_written() override {}

 private:
  std::string file(FileKind kind) const { return FileName{name_, kind}.text(); }
  Result<Bytes> ask(IpcMessage message);
  Status tell(IpcMessage message);
  // Answers whether the owner has done it.
  Result<bool> ask_to_do(IpcMessage message);
  Result<bool> before_journal_write(uint64_t offset_bytes, ByteView data);

  const std::shared_ptr<IpcClient> client_;
  FileSystem& files_;
  const std::string name_;
  const std::string journal_path_;
  const std::shared_ptr<const std::atomic<int>> index_users_;
  // The first two begin as true: a new owner knows nothing of what the one before was told.
  std::atomic<bool> synced_{true};           // a file was synced since the last request
  std::atomic<bool> checkpoint_asks_{true};  // a checkpoint has begun, and the owner has not been asked
  std::atomic<bool> journal_active_{false};  // this process has begun a journal
  std::atomic<bool> names_super_{false};     // that journal names a super-journal
};

}  // namespace litefs
