#include "db/plain/orphaned_wal.h"

#include <chrono>

#include "db/files/open_files.h"
#include "db/files/outgoing_file.h"
#include "db/state/last_loss.h"
#include "db/state/rejected_files.h"
#include "env/process.h"

namespace litefs {
namespace {

// For a connection that only has a look at the file under its new name.
constexpr int kAloneTries = 50;
constexpr std::chrono::milliseconds kAlonePause{1};

}  // namespace

void OrphanedWal::dispose(const std::function<void()>& release_locks, LastState* last) {
  const Result<bool> orphaned = is_orphaned();
  if (last && orphaned.ok() && (!progress_ || progress_->frames_left() != 0)) {
    last->add_wal(files_.wal, orphaned.value() ? progress_->header.anchor() : state_.current().anchor);
  }
  release_locks();
  Status disposed = orphaned.ok() ? Status() : orphaned.error();
  if (orphaned.ok()) disposed = orphaned.value() ? empty_wal() : checkpoint_if_index_is_removed();
  if (disposed.ok()) return;
  env_.log.error("the WAL of a changed file is left as it is").kv("database", paths_.name()).error(disposed.error());
}

Result<bool> OrphanedWal::is_orphaned() {
  // Before the look at the name: if no file has it then, all these frames are the old file's.
  progress_ = TRY(read_wal_progress(files_.shm));
  change_ = TRY(find_file_change(env_.files, paths_.database(), files_.as_left));
  if (!progress_ || progress_->header.max_frame == 0) return false;
  if (change_ == FileChange::kWritten && progress_->frames_left() != 0 && !files_.was_closed) {
    // OverwrittenFile has found no sign of a copy, as after `touch` or damage. A similar copy looks the same.
    env_.log
        .error(
            "the file was written while its WAL had commits, which are now laid over it; if you have copied a "
            "database over it, copy it again, or use 'litefs import'")
        .kv("database", paths_.name());
  }
  if (change_ == FileChange::kWritten) return false;
  if (!TRY(files_.wal.has_name())) return true;
  // Connections with another index may be using the WAL.
  if (change_ == FileChange::kNone || !TRY(files_.shm.has_name())) return false;
  if (change_ == FileChange::kRemoved || progress_->header.anchor() == state_.current().anchor) return true;
  // Otherwise a connection has written to it for the new file.
  return !files_.was_closed && TRY(files_.wal.info()).mtime_ns <= TRY(env_.files.info(paths_.database())).ctime_ns;
}

Status OrphanedWal::empty_wal() {
  const bool is_named = TRY(files_.wal.has_name());
  // Connections that open meanwhile wait, and then recover the index.
  const bool is_alone = is_named && files_.shm.try_lock(kDmsByte, 1, LockKind::kExclusive).ok();
  if (is_named && !is_alone) TRY(poison_wal_index(files_.shm, *env_.runtime));
  const bool needs_frames = progress_->frames_left() != 0 && files_.database && TRY(files_.database->has_name());
  if (needs_frames && !TRY(copy_into_file())) {
    // Connections go on with a WAL that has lost its name, and the last one checkpoints it.
    if (change_ == FileChange::kNone && TRY(files_.shm.is_locked(kDmsByte, 1))) return {};
    TRY(keep_aside());
  }
  if (!is_named) return {};
  if (!is_alone && TRY(files_.shm.is_locked(kShmLockBase, kDmsByte - kShmLockBase))) return leave_to_transactions();
  TRY(files_.wal.truncate(0));
  return is_alone ? files_.shm.try_lock(kDmsByte, 1, LockKind::kNone) : env_.files.remove_if_there(paths_.shm());
}

// They would read the next file's frames in an emptied WAL, or write over them. So the WAL loses its name instead.
Status OrphanedWal::leave_to_transactions() {
  // Only a recovery reads the header.
  constexpr uint8_t kNoHeader[kWalHeaderBytes] = {};
  TRY(files_.wal.write_at(0, kNoHeader));
  if (TRY(files_.wal.has_name())) TRY(env_.files.remove_if_there(paths_.wal()));
  // A connection to the next file that has just opened this WAL is to find the poison.
  if (change_ != FileChange::kRemoved) env_.runtime->sleep_for(std::chrono::milliseconds(OutgoingFile::kAttachMaxMs));
  return env_.files.remove_if_there(paths_.shm());
}

// `rm app.db*` may take the WAL next, and then the file, while the node has neither open.
Status OrphanedWal::checkpoint_if_index_is_removed() {
  if (!progress_ || progress_->frames_left() == 0 || change_ != FileChange::kNone || !files_.database) return {};
  if (!TRY(files_.shm.has_name()) && !TRY(files_.shm.is_locked(kDmsByte, 1))) TRY(copy_into_file());
  return {};
}

// False: a connection uses the file without these commits, or has written to it.
Result<bool> OrphanedWal::copy_into_file() {
  File& database = *files_.database;
  for (int tries = 1; !database.try_lock(kPendingByte, kAllLockBytes, LockKind::kExclusive).ok(); ++tries) {
    if (tries == kAloneTries) return false;
    env_.runtime->sleep_for(kAlonePause);
  }
  const std::string path = path_of_descriptor(database.fd());
  const Result<FileInfo> own_wal = env_.files.info(path + "-wal");
  if (own_wal.ok() && own_wal.value().size_bytes != 0 && !own_wal.value().is_same_file(TRY(files_.wal.info()))) {
    return false;
  }
  if (TRY(find_file_change(env_.files, path, files_.as_left)) != FileChange::kNone) return false;
  uint8_t bytes[kWalHeaderBytes];
  const std::optional<WalHeader> header = TRY(WalHeader::parse(ByteView(bytes, TRY(files_.wal.read_at(0, bytes)))));
  if (!header || header->salts != progress_->header.salts) return false;
  Bytes frame(header->frame_bytes());
  // From the first frame: a partial checkpoint passes over pages that have a newer one.
  for (uint32_t number = 1; number <= progress_->header.max_frame; ++number) {
    TRY(files_.wal.read_exactly(header->frame_offset(number), frame));
    const Pgno pgno = load_be32(frame.data());
    if (pgno == 0 || pgno > progress_->header.size_pages) continue;
    TRY(database.write_at(uint64_t{pgno - 1} * header->page_size, ByteView(frame).last(header->page_size)));
  }
  TRY(database.truncate(uint64_t{progress_->header.size_pages} * header->page_size));
  TRY(database.sync());
  return true;
}

Status OrphanedWal::keep_aside() {
  note_past_loss(env_, paths_.name());
  TRY(make_rejected_directory(env_.files, env_.data_dir));
  const RejectedName name{env_.data_dir, paths_.name() + "-wal", env_.clock.wall_ms()};
  const std::string kept = TRY(keep_rejected_content(env_.files, name, files_.wal));
  env_.log
      .error(
          "a database was moved and used before the node had checkpointed it, so it lacks its last commits; their "
          "WAL is kept aside")
      .kv("database", paths_.name())
      .kv("now", path_of_descriptor(files_.database->fd()))
      .kv("kept", kept);
  return {};
}

}  // namespace litefs
