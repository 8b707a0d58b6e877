// What an application's calls on the files of a database mean on a primary, and what is captured before they take
// effect. The mount and the VFS ask here. Whether the WAL or a rollback journal holds the transaction is decided here,
// too.
//
//   call    database                   -wal               -shm         -journal
//   write   in WAL: drain. Else: note                                  zeros at offset 0: the transaction ends
//           the pages, or refuse
//   resize  drain                      drain              a new index  to 0: the transaction ends
//   sync    in WAL: drain              its result counts               this transaction is synced
//   unlink  (db/lifecycle/removal.h)             drain              drain        the transaction ends
//
// The WAL's sync and the database's resize are also where a stale checkpoint is refused (db/files/backfill_check.h).
//
// An error is the call's answer. docs/internals/fuse.md section 2 has the reasons.
//
// Thread rule: any thread. Takes the capture mutex.
#pragma once

#include <sys/types.h>

#include "db/capture/foreign_writes.h"
#include "sqlite/file_name.h"

namespace litefs {

class CaptureGate {
 public:
  CaptureGate(CommittedState& state, OpenFiles& files, WalIndexUse& index, SuperJournal& super, JournalCapture& journal,
              WalCapture& wal, ForeignWrites& foreign)
      : state_(state),
        env_(state.env),
        paths_(state.paths),
        files_(files),
        index_(index),
        super_(super),
        journal_(journal),
        wal_(wal),
        foreign_(foreign) {}

  Status before_write(FileKind kind, uint64_t offset_bytes, ByteView data);
  Status before_resize(FileKind kind, uint64_t size_bytes);
  void resized(FileKind kind, uint64_t size_bytes);
  Status before_sync(FileKind kind);
  void synced(FileKind kind, const Status& synced);
  // `sync`: when the record of a transaction that ends so reaches the device.
  Status before_unlink(FileKind kind, SyncLog sync = SyncLog::kNow);
  void unlinked(FileKind kind);
  // A connection has the database locked, and is about to play back a dead writer's journal. The journal is gone
  // afterwards where its transaction counts as committed.
  Status before_playback();

  // ---- the same by themselves ----

  // Before a write of the journal, which may make it final. A write of the database without one is refused.
  Status before_journal_write(uint64_t offset_bytes, ByteView data);
  // The rollback journal's transaction is about to be final: records what it changed. An error refuses the commit; a
  // transaction that has been rolled back is never refused.
  Status finalize_transaction(SyncLog sync = SyncLog::kNow);

  // Before an application's write or truncation of the database file itself. kReadOnly: no journal protects it.
  Status before_database_write(uint64_t offset_bytes, ByteView data);
  // The same for all writes of a checkpoint in another process.
  Status before_client_checkpoint();
  Status before_database_resize(uint64_t size_bytes);
  Status before_database_sync();

  // -wal is about to be unlinked. kBusy while it holds committed pages that are not in the database file: only SQLite's
  // own last close removes it safely.
  Status before_wal_unlink();
  // -wal and -shm have been unlinked (after a drain). Told late, when others are followed already, it means nothing.
  void wal_unlinked();

  // Whether that process has the database locked, as one that ends a transaction does.
  Result<bool> is_written_by(pid_t process);
  // What is written when an application commits, for inotify: the WAL, or a database whose writes are unseen. -1: none.
  int watched_descriptor();

 private:
  Status before_wal_sync();
  bool file_has_all() REQUIRES(capture_mutex);
  void before_wal_emptied();
  void note_at_rest() REQUIRES(capture_mutex);

  CommittedState& state_;
  const DatabaseEnvironment& env_;
  const DatabasePaths& paths_;
  OpenFiles& files_;
  WalIndexUse& index_;
  SuperJournal& super_;
  JournalCapture& journal_;
  WalCapture& wal_;
  ForeignWrites& foreign_;
  std::optional<Position> synced_ GUARDED_BY(capture_mutex);  // of the last checkpoint that syncs the file
  bool is_cut_at_rest_ GUARDED_BY(capture_mutex) = false;     // the truncation under way takes no captured page
};

}  // namespace litefs
