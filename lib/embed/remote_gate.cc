#include "embed/remote_gate.h"

#include "sqlite/journal.h"

namespace litefs {

Result<Bytes> RemoteGate::ask(IpcMessage message) {
  const IpcRequest request{std::move(message), synced_.exchange(false)};
  Result<Bytes> answer = client_->call(request);
  if (!answer.ok() && request.synced) synced_ = true;
  return answer;
}

Status RemoteGate::tell(IpcMessage message) {
  TRY(ask(std::move(message)));
  return {};
}

Result<bool> RemoteGate::ask_to_do(IpcMessage message) {
  const Bytes done = TRY(ask(std::move(message)));
  return !done.empty() && done[0] != 0;
}

Status RemoteGate::may_write() {
  if (client_->role() != NodeRole::kPrimary) return begin_forwarded();
  return client_->check_running(name_);
}

Status RemoteGate::begin_forwarded() { return tell(ipc::BeginWrite{file(FileKind::kDatabase)}); }

Error RemoteGate::read_only() {
  if (client_->role() == NodeRole::kSteppingDown) return Error(ErrorCode::kBusy, "writes pause: this node steps down");
  const std::string hostname = client_->primary_hostname();
  return Error(ErrorCode::kReadOnly,
               "this node is a replica; the primary is " + (hostname.empty() ? "not known" : hostname));
}

Status RemoteGate::open(bool create) {
  return tell(ipc::OpenDatabase{.file = file(FileKind::kDatabase), .create = create});
}

// ---- the WAL and its index ----

Status RemoteGate::wal_opened() { return tell(ipc::WalOpened{file(FileKind::kWal)}); }

Status RemoteGate::index_mapped() { return tell(ipc::IndexMapped{file(FileKind::kShm)}); }

Status RemoteGate::index_unmapped() {
  if (*index_users_ > 0) return {};
  return tell(ipc::IndexUnmapped{file(FileKind::kShm)});
}

Status RemoteGate::before_index_unlink() { return tell(ipc::BeforeIndexUnlink{file(FileKind::kShm)}); }

// ---- changing ----

Status RemoteGate::before_playback() { return tell(ipc::BeforePlayback{file(FileKind::kJournal)}); }

Status RemoteGate::before_commit(const CommitCall& call) {
  return tell(ipc::BeforeCommit{call.file.text(), call.frame_offset, call.durability ? call.durability->words() : "",
                                call.runs_ahead});
}

Result<bool> RemoteGate::before_write(FileKind kind, uint64_t offset_bytes, ByteView data) {
  if (kind == FileKind::kJournal) return before_journal_write(offset_bytes, data);
  // Asked once for each checkpoint, which moves nothing that was committed after it had begun.
  if (kind != FileKind::kDatabase || !checkpoint_asks_) return false;
  TRY(tell(ipc::BeforeCheckpoint{file(FileKind::kDatabase)}));
  checkpoint_asks_ = false;
  return false;
}

// The owner is not asked when a journal begins: it finds the journal at the transaction's end. It must know of a
// journal that takes the place of another one that was not final, of an end by zeroes, and of the super-journal's name.
// Where commits wait it may have to refuse any, as an earlier one is in doubt.
Result<bool> RemoteGate::before_journal_write(uint64_t offset_bytes, ByteView data) {
  bool tells = ends_super_name(offset_bytes, data);
  if (tells) names_super_ = true;
  const bool header = offset_bytes == 0 && !data.empty();
  if (header && data.size() >= kJournalHeaderBytes) {
    tells = tells || !journal_is_begun(data) || asks_commits() || TRY(journal_is_hot(files_, journal_path_));
  }
  bool done = false;
  if (tells) {
    done = TRY(ask_to_do(ipc::WriteJournal{.file = file(FileKind::kJournal),
                                           .offset_bytes = offset_bytes,
                                           .data = std::string(data.begin(), data.end())}));
  }
  if (header) journal_active_ = journal_is_hot(data);
  return done;
}

Result<bool> RemoteGate::before_resize(FileKind kind, uint64_t size_bytes) {
  switch (kind) {
    case FileKind::kDatabase: TRY(tell(ipc::ResizeDatabase{.file = file(kind), .size_bytes = size_bytes})); break;
    case FileKind::kWal: TRY(tell(ipc::ResizeWal{.file = file(kind), .size_bytes = size_bytes})); break;
    case FileKind::kJournal: {
      if (size_bytes != 0) break;
      const bool done = TRY(ask_to_do(ipc::TruncateJournal{file(kind)}));
      journal_active_ = false;
      return done;
    }
    case FileKind::kShm:
    case FileKind::kSuperJournal: break;
  }
  return false;
}

Result<bool> RemoteGate::before_sync(FileKind kind) {
  if (!is_primary()) {
    TRY(tell(ipc::BeforeCheckpoint{file(FileKind::kDatabase)}));
    return false;
  }
  if (kind == FileKind::kSuperJournal) return false;
  if (kind != FileKind::kJournal) synced_ = true;  // as CaptureGate::before_sync() has it
  // Without a wal-index the owner follows what is in the WAL, and must know which part of it a sync has made durable.
  if (kind == FileKind::kWal && *index_users_ == 0) {
    return ask_to_do(ipc::SyncWal{file(kind)});
  }
  // The owner is asked where a checkpoint syncs the database (WAL mode), and where the transaction has databases
  // outside of the data directory. Else the transaction's end tells it.
  if (kind == FileKind::kDatabase && (!journal_active_ || names_super_.exchange(false)))
    TRY(tell(ipc::SyncDatabase{file(kind)}));
  return false;
}

Result<bool> RemoteGate::before_unlink(const FileName& file, bool sync) {
  const bool done = TRY(ask_to_do(ipc::Unlink{.file = file.text(), .syncs_directory = sync}));
  if (file.kind == FileKind::kJournal) journal_active_ = false;
  return done;
}

// An owner that does not hear of a WAL's removal notices it when the next WAL is opened.
void RemoteGate::unlinked(FileKind kind) {
  if (kind == FileKind::kWal) static_cast<void>(tell(ipc::WalUnlinked{file(kind)}).ok());
}

}  // namespace litefs
