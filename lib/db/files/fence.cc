#include "db/files/fence.h"

#include <sys/stat.h>

#include "db/files/companion_owners.h"

namespace litefs {

Status Fence::close(bool as_replica) {
  CaptureLock lock(state_.mutex);
  TRY(state_.status.not_stopped());
  if (closed_ || state_.life.is_open()) return {};
  if (Status cleared = clear_companions(env_, paths_); !cleared.ok()) {
    if (cleared.error().code() == ErrorCode::kBusy) state_.life.on(Life::kBlock, cleared.error().message());
    return cleared;
  }
  Result<std::unique_ptr<File>> shm = env_.files.open(paths_.shm(), OpenMode::kReadWrite);
  if (shm.ok()) {
    // A process that still maps this index cannot start another statement. A writer in the middle of one may publish
    // over it, which is why the whole fence is tried again until nobody is left.
    TRY(poison_for_fence(*shm.value(), files_.tail, *env_.runtime));
    // The next start may have forgotten that mount.
    if (env_.dead_mounts && env_.dead_mounts->may_hide_writers()) TRY(note_unseen_writers(*shm.value()));
  } else if (shm.error().code() != ErrorCode::kNotFound) {
    return shm.error();
  }
  // Where nobody can be seen there, the lease tells of those who cannot.
  const bool only_reads = as_replica && env_.dead_mounts && env_.dead_mounts->were_read_only() &&
                          !env_.dead_mounts->had_outsiders() && !env_.dead_mounts->users().empty();
  if (const Status kept_out = keep_out(shm.ok() ? shm.value().get() : nullptr, only_reads); !kept_out.ok()) {
    if (kept_out.error().code() == ErrorCode::kBusy) state_.life.on(Life::kBlock, kept_out.error().message());
    return kept_out;
  }
  if (shm.ok()) {
    TRY(env_.files.remove(paths_.shm()));
    env_.observer.file_removed(paths_.name() + "-shm");
  }
  closed_ = true;
  state_.life.on(Life::kPrepare);
  return {};
}

Status Fence::keep_out(File* shm, bool only_reads) {
  // The poison does not reach the cache of a mount without passthrough.
  if (env_.dead_mounts) {
    const std::vector<ProcessName> readers =
        env_.dead_mounts->invalidate_cached(paths_.name() + "-shm", kWalIndexValidityBytes);
    if (!readers.empty()) return Error(ErrorCode::kBusy, held_by(readers, "").message() + ", and must be closed there");
  }
  const Status free = only_reads ? check_readers(shm) : check_users();
  if (free.ok() || free.error().code() != ErrorCode::kBusy || !cut_off_ || !cut_off_->is_due()) return free;
  files_.close();  // the files may get other inodes
  return cut_off_->run(shm, files_.tail);
}

// kBusy: somebody may have the files open.
Status Fence::check_users() {
  for (const std::string& path : {paths_.database(), paths_.wal(), paths_.journal()}) {
    Result<FileInfo> info = env_.files.info(path);
    if (info.ok() ? !S_ISREG(info.value().mode) : info.error().code() == ErrorCode::kNotFound) continue;
    const std::unique_ptr<File> file = TRY(env_.files.open_if_there(path, OpenMode::kReadOnly));
    if (!file) continue;
    Status free = file->check_no_writers();
    if (free.ok()) continue;
    if (free.error().code() == ErrorCode::kUnsupported) {
      env_.log.warning("cannot tell whether old processes still write this database").error(free.error());
      continue;
    }
    // The kernel closes the files of a killed node's mount some time after its end.
    return held_by(left_over(), free.error().message() + ", or had until it was killed a moment ago");
  }
  const std::vector<ProcessName> holders = left_over();
  return holders.empty() ? Status() : held_by(holders, "");
}

// The connections of before could write no database, and cannot begin another statement: kBusy while one is in the
// midst of a read, or builds the index anew, which undoes the poison. (The kernel keeps all files of a mount open for
// writing as long as anybody has one open there. So a lease tells nothing here.)
Status Fence::check_readers(File* shm) {
  const std::unique_ptr<File> file = TRY(env_.files.open_if_there(paths_.database(), OpenMode::kReadOnly));
  // A program that uses the real file, past the mount.
  if (file && TRY(file->is_locked(kPendingByte, kAllLockBytes))) return check_users();
  const std::vector<ProcessName> readers =
      env_.dead_mounts->all_lockers(paths_.name() + "-shm", kShmLockBase, kDmsByte - 1);
  if (!readers.empty()) return held_by(readers, "");
  if (shm && TRY(poison_for_fence(*shm, files_.tail, *env_.runtime)))
    return held_by(left_over(), "its index has just been built anew");
  return {};
}

Result<bool> Fence::is_open_elsewhere() {
  std::unique_ptr<File> shm = TRY(env_.files.open_if_there(paths_.shm(), OpenMode::kReadOnly));
  if (shm && TRY(shm->is_locked(kDmsByte, 1))) return true;
  for (const std::string& path : {paths_.database(), paths_.wal(), paths_.journal()}) {
    std::unique_ptr<File> file = TRY(env_.files.open_if_there(path, OpenMode::kReadOnly));
    if (file && !file->check_no_writers().ok()) return true;
  }
  return false;
}

std::vector<ProcessName> Fence::left_over() {
  if (!env_.dead_mounts) return {};
  const std::string& name = paths_.name();
  return env_.dead_mounts->holders({name, name + "-wal", name + "-shm", name + "-journal"});
}

Error Fence::held_by(const std::vector<ProcessName>& holders, const std::string& otherwise) {
  std::string why = "open since before this start in " + process_list_text(holders);
  if (holders.empty()) {
    why = otherwise;
    const std::vector<ProcessName> users = env_.dead_mounts ? env_.dead_mounts->users() : std::vector<ProcessName>();
    if (!users.empty()) why += ", or the mount of before is kept by " + process_list_text(users);
  }
  return Error(ErrorCode::kBusy, why);
}

}  // namespace litefs
