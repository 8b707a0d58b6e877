#include "serve/database/orphaned_wal.h"

#include <algorithm>
#include <chrono>
#include <filesystem>
#include <set>

#include "db/files/open_files.h"
#include "db/files/outgoing_file.h"
#include "db/state/last_loss.h"
#include "db/state/rejected_files.h"
#include "env/birth_time.h"
#include "env/process.h"
#include "serve/database/mixed_file.h"

namespace litefs {
namespace {

// For a connection that only has a look at the file under its new name.
constexpr int kAloneTries = 50;
constexpr std::chrono::milliseconds kAlonePause{1};
// For the checkpoint of a last close, or a transaction.
constexpr int kSuccessorTries = 2000;

constexpr const char* kMovedText =
    "a database was moved and used before the node had checkpointed it, so it lacks its last commits; their WAL is "
    "kept aside";
constexpr const char* kReplacedText =
    "a database was replaced and used before the node had checkpointed it, so the new file may lack its first commit; "
    "the WAL is kept aside";

}  // namespace

void OrphanedWal::dispose(const std::function<void()>& release_locks, LastState* last) {
  if (has_moved_with_file()) return release_locks();
  Status noted = hold_successor();
  const Result<bool> orphaned = is_orphaned();
  if (last && orphaned.ok() && (!progress_ || progress_->frames_left() != 0)) {
    last->add_wal(files_.wal, orphaned.value() ? progress_->header.anchor() : state_.current().anchor);
  }
  release_locks();
  Status disposed = orphaned.ok() ? Status() : orphaned.error();
  if (orphaned.ok()) disposed = orphaned.value() ? empty_wal() : checkpoint_if_index_is_removed();
  write_lock_.reset();
  if (noted.ok()) noted = note_if_mixed(orphaned.ok() && orphaned.value() && disposed.ok());
  if (!noted.ok()) {
    env_.log.error("cannot tell whether a new file has met the former one's WAL")
        .kv("database", paths_.name())
        .error(noted.error());
  }
  if (disposed.ok()) return;
  env_.log.error("the WAL of a changed file is left as it is").kv("database", paths_.name()).error(disposed.error());
}

// As when their directory is renamed. Connections go on with all three under the new name, and so does the node.
bool OrphanedWal::has_moved_with_file() {
  const auto has_left = [this](File& file, const std::string& path) {
    const Result<FileInfo> held = file.info(), named = env_.files.info(path);
    return held.ok() &&
           (named.ok() ? !named.value().is_same_file(held.value()) : named.error().code() == ErrorCode::kNotFound);
  };
  if (!files_.database || !has_left(files_.wal, paths_.wal()) || !has_left(files_.shm, paths_.shm())) return false;
  // By their last names alone, as the directory may be renamed again meanwhile.
  const auto name_of = [](File& file) {
    return std::filesystem::path(path_of_descriptor(file.fd())).filename().string();
  };
  return has_left(*files_.database, paths_.database()) && name_of(files_.wal) == name_of(*files_.database) + "-wal";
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
  const int64_t written_ns = TRY(files_.wal.info()).mtime_ns;
  const int64_t replaced_ns = TRY(env_.files.info(paths_.database())).ctime_ns;
  // Within one tick of the kernel's clock the times do not tell.
  may_drop_commit_ = written_ns == replaced_ns && is_successor_used_;
  if (written_ns > replaced_ns) return false;
  // A program without the library may have come after the close that the node has finished.
  return !files_.was_closed || TRY(is_older_than_replacement());
}

// Whether the WAL's last write is known to have come before the other file got the name.
Result<bool> OrphanedWal::is_older_than_replacement() {
  return files_.database && TRY(files_.wal.info()).mtime_ns < TRY(files_.database->info()).ctime_ns;
}

// The node has no lock on that file yet. So a connection's close would be the last one, which copies the WAL into the
// file whatever locks the wal-index has.
Status OrphanedWal::hold_successor() {
  if (TRY(find_file_change(env_.files, paths_.database(), files_.as_left)) != FileChange::kReplaced) return {};
  successor_ = TRY(env_.files.open_if_there(paths_.database(), OpenMode::kReadOnly));
  if (!successor_) return {};
  for (int tries = 0; tries < kSuccessorTries; ++tries) {
    const FileInfo wal = TRY(files_.wal.info());
    if (wal.links == 0 || wal.size_bytes == 0) break;
    if (successor_->try_lock(kSharedFirst, kSharedSize, LockKind::kShared).ok()) break;
    env_.runtime->sleep_for(kAlonePause);
  }
  is_successor_used_ = TRY(successor_->is_locked(kSharedFirst, kSharedSize));
  progress_ = TRY(read_wal_progress(files_.shm));
  has_former_frames_ = progress_ && TRY(has_frames_of_former());
  return has_former_frames_ && TRY(files_.shm.has_name()) ? lock_writers() : Status();
}

// A commit would undo the index's poison, and succeed in a WAL that is about to go. The lock is shared, as the pin may
// have a bar (sqlite/write_bar.h).
Status OrphanedWal::lock_writers() {
  write_lock_ = TRY(env_.files.open_if_there(paths_.shm(), OpenMode::kReadOnly));
  for (int tries = 0; write_lock_ && tries < kSuccessorTries; ++tries) {
    const bool is_locked = write_lock_->try_lock(kWalWriteLock, 1, LockKind::kShared).ok();
    is_successor_used_ = is_successor_used_ || TRY(successor_->is_locked(kSharedFirst, kSharedSize));
    has_writer_ = !is_locked && is_successor_used_;
    if (!has_writer_) break;
    env_.runtime->sleep_for(kAlonePause);
  }
  return {};
}

Status OrphanedWal::note_if_mixed(bool is_emptied) {
  if (!successor_ && change_ == FileChange::kReplaced)
    successor_ = TRY(env_.files.open_if_there(paths_.database(), OpenMode::kReadOnly));
  if (!successor_ || !progress_ || progress_->header.max_frame == 0) return {};
  // A checkpoint that has not copied these frames into the former file has copied them into the new one.
  if (has_former_frames_ && (!is_emptied || has_writer_ || may_drop_commit_ || progress_->frames_left() == 0))
    return note_mixing(state_, *successor_, Mixing::kCertain);
  if (!has_former_frames_ && progress_->header.anchor() == state_.current().anchor) return {};
  return note_mixing(state_, *successor_, Mixing::kPossible);
}

// By the time of the WAL's last write. After the former file's removal that may be for a third one, which has had the
// name in between, and whose last close has removed the WAL.
Result<bool> OrphanedWal::was_written_for_former() {
  const FileInfo wal = TRY(files_.wal.info());
  const int64_t born_ns = birth_time_ns(*successor_);
  if (wal.mtime_ns >= born_ns) return false;
  const int64_t removed_ns = files_.database ? TRY(files_.database->info()).ctime_ns : INT64_MAX;
  // Within one tick of the kernel's clock the times do not tell.
  return wal.mtime_ns == removed_ns ? wal.links != 0 || wal.ctime_ns > born_ns : wal.mtime_ns < removed_ns;
}

// Whether the WAL is known to have frames that were written for the former file, and that this file lacks.
Result<bool> OrphanedWal::has_frames_of_former() {
  uint8_t bytes[kWalHeaderBytes];
  const std::optional<WalHeader> header = TRY(WalHeader::parse(ByteView(bytes, TRY(files_.wal.read_at(0, bytes)))));
  if (!header || header->salts != progress_->header.salts) return false;
  const ControlPoint& captured = state_.current();
  // Only captured frames get into the former file.
  if (progress_->header.anchor() != captured.anchor && TRY(was_written_for_former())) return true;
  if (!files_.database || header->salts != captured.anchor.salts) return false;
  Bytes frame(header->frame_bytes()), page(header->page_size);
  std::set<Pgno> seen;
  for (uint32_t number = captured.anchor.frame; number != 0; --number) {
    TRY(files_.wal.read_exactly(header->frame_offset(number), frame));
    const Pgno pgno = load_be32(frame.data());
    if (pgno == 0 || pgno > captured.size_pages || !seen.insert(pgno).second) continue;
    const size_t count = TRY(files_.database->read_at(uint64_t{pgno - 1} * page.size(), page));
    if (!std::ranges::equal(ByteView(page).first(count), ByteView(frame).last(page.size()))) return true;
  }
  return false;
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
    TRY(keep_aside(kMovedText, path_of_descriptor(files_.database->fd())));
  }
  if (!is_named) return {};
  if (may_drop_commit_ && !needs_frames) TRY(keep_aside(kReplacedText, paths_.database()));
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

Status OrphanedWal::keep_aside(const char* why, const std::string& path) {
  note_past_loss(env_, paths_.name());
  TRY(make_rejected_directory(env_.files, env_.data_dir));
  const RejectedName name{env_.data_dir, paths_.name() + "-wal", env_.clock.wall_ms()};
  const std::string kept = TRY(keep_rejected_content(env_.files, name, files_.wal));
  env_.log.error(why).kv("database", paths_.name()).kv("now", path).kv("kept", kept);
  return {};
}

}  // namespace litefs
