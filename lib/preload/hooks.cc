#include "preload/hooks.h"

#include <atomic>
#include <cstdarg>
#include <utility>

#include "preload/commit_audit.h"
#include "preload/descriptor_table.h"
#include "preload/exclusive_lock.h"
#include "preload/file_paths.h"
#include "preload/node_leave.h"
#include "preload/node_link.h"
#include "preload/node_place.h"
#include "preload/system.h"
#include "preload/wal_writes.h"
#include "preload/warning.h"
#include "preload/write_turn.h"

namespace litefs {
namespace {

constexpr off_t kReservedByte = kPendingLockByte + 1;

// The locks of a wal-index. SQLite gives them back before it closes the file, so they need no check of the file's id.
struct IndexLocks {
  bool is_writing;  // the process has WAL_WRITE, in any form
  bool has_turn;    // write_turn.h
  bool was_barred;  // when the process last got WAL_WRITE
  bool has_loan;    // a checkpoint has borrowed WAL_WRITE
};

// What is known of a descriptor. All zero: nothing.
struct HookedFile : NodeLeave {
  FileId id;
  int pid;
  IndexLocks locks;
  int64_t reads_free_until_ms;
  bool is_exclusive;    // a database, whose transaction has to be replicated at its end
  bool is_written;      // since then
  bool is_new;          // it was empty then
  bool is_locked;       // a database, whose EXCLUSIVE lock the hooks have seen, whether or not its commits wait
  bool is_marked;       // a database, which has O_NONBLOCK to show the node that its locks are hooked
  bool has_pages;       // a database, which has been seen not to be empty
  off_t committed_end;  // a new database: where the pages of its first commit end so far. 0: that has not begun
  CommitAudit audit;    // a wal-index
};

constinit DescriptorTable<HookedFile> hooked_files;
// The process has opened a database for writing. A wal-index is opened so even by a connection with mode=ro.
std::atomic<bool> may_write{false};
// How many descriptors have IndexLocks::is_writing. Too high a count only keeps reads from asking.
std::atomic<int> writing_files{0};
constinit SqliteWarning unknown_locks(
    "SQLite takes open file description locks, so its commits wait but are not verified afterwards: upgrade litefs");

int fail(int error) {
  errno = error;
  return -1;
}

bool is_zero(const uint8_t* bytes, size_t size) {
  while (size > 0 && bytes[size - 1] == 0) --size;
  return size == 0;
}

// What this process knows of the file that `fd` has open now. Null: it is no regular file, or there is no memory.
HookedFile* current(int fd) {
  const FileId id = regular_file_id(fd);
  HookedFile* const file = id.inode != 0 ? hooked_files.make(fd) : nullptr;
  if (const int pid = this_pid(); file && (file->pid != pid || file->id != id)) {
    const IndexLocks locks = file->locks;
    *file = {};
    file->id = id;
    file->pid = pid;
    file->locks = locks;
  }
  return file;
}

bool is_current(int fd, const HookedFile& file) { return file.pid == this_pid() && has_file_open(fd, file.id, file); }

bool is_accepted(int fd, HookedFile& file, CommitRequest::Kind kind) {
  return ask(fd, "", file, {.kind = kind}).is_accepted != 0;
}

// ---- a database without a WAL ----

// The process has just got the EXCLUSIVE lock.
int keep_exclusive(int fd) {
  HookedFile* const file = current(fd);
  if (file) file->is_locked = true;
  if (!must_ask(fd, "", file)) return 0;
  if (file && is_accepted(fd, *file, CommitRequest::Kind::kLocked)) {
    file->is_exclusive = file->free_until_ms == 0;
    file->is_new = is_empty_file(fd);
    file->committed_end = 0;
    return 0;
  }
  set_lock(fd, F_SETLK, F_RDLCK, kSharedLockFirstByte, kSharedLockBytes);
  return fail(EAGAIN);
}

// SQLite has just exchanged EXCLUSIVE for SHARED. It reports an error of that as the commit's.
int replicate_file(int fd, HookedFile& file) {
  file.is_exclusive = false;
  // A new database has also been written if a system call without a hook has filled it.
  if (!file.is_written && (!file.is_new || is_empty_file(fd))) return 0;
  file.is_written = false;
  set_lock(fd, F_SETLK, F_UNLCK, 0, 0);
  const bool is_replicated = is_accepted(fd, file, CommitRequest::Kind::kWritten);
  while (!set_lock(fd, F_SETLKW, F_RDLCK, kSharedLockFirstByte, kSharedLockBytes)) {
    if (errno != EINTR) return -1;
  }
  return is_replicated ? 0 : fail(EIO);
}

int after_lock(int fd, const struct flock& lock) {
  const bool is_shared_range = lock.l_start == kSharedLockFirstByte && lock.l_len == kSharedLockBytes;
  if (is_shared_range && lock.l_type == F_WRLCK) return keep_exclusive(fd);
  HookedFile* const file = hooked_files.find(fd);
  if (!file || !file->is_exclusive || !is_current(fd, *file)) return 0;
  if (is_shared_range && lock.l_type == F_RDLCK) return replicate_file(fd, *file);
  if (lock.l_type == F_UNLCK && lock.l_len == 0) file->is_exclusive = file->is_written = false;
  return 0;
}

// Whether this is page 1 of a database in a rollback mode, as a commit writes it: with a change counter.
bool is_committed_first_page(const void* data, size_t size, off_t offset) {
  constexpr char kMagic[] = "SQLite format 3";
  constexpr size_t kWriteVersionAt = 18, kChangeCounterAt = 24;
  const auto* const page = static_cast<const uint8_t*>(data);
  return offset == 0 && is_page_size(size) && page && memcmp(page, kMagic, sizeof kMagic) == 0 &&
         page[kWriteVersionAt] == 1 && !is_zero(page + kChangeCounterAt, 4);
}

// A commit writes its pages in ascending order. So a step back is the next transaction, of a connection that has kept
// its lock. The node can never take such a database in. False: the write is refused.
bool note_exclusive_write(int fd, HookedFile& file, const void* data, size_t size, off_t offset) {
  if (offset < file.committed_end) {
    file.committed_end = INT64_MAX;
    explain_refusal(fd, "the connection never gives up its lock, as with locking_mode=EXCLUSIVE");
    return false;
  }
  if (file.committed_end != 0 || (file.is_new && is_committed_first_page(data, size, offset)))
    file.committed_end = offset + static_cast<off_t>(size);
  file.is_written = true;
  return true;
}

// A connection without POSIX locks shows neither the beginning nor the end of its transaction. Programs that copy a
// database write such a page too, but not by pwrite() to a file that is opened as SQLite opens one.
bool commits_without_locks(int fd) {
  const KeptErrno kept;
  const long flags = syscall(SYS_fcntl, fd, F_GETFL);
  if (!has_sqlite_flags(flags) || (flags & O_NOFOLLOW) == 0) return false;
  HookedFile* const file = current(fd);
  if ((file && file->is_locked) || !must_ask(fd, "", file)) return false;
  if (file && is_accepted(fd, *file, CommitRequest::Kind::kLocked) && file->free_until_ms != 0) return false;
  explain_refusal(fd, "the connection takes no file locks, as with nolock=1");
  return true;
}

// ---- the beginning of a transaction ----

// Only a process that has found the file's node passes the bar, because only its commit will ask.
long try_write_lock(int fd, HookedFile& file, struct flock* lock) {
  if (next_fcntl(fd, F_SETLK, lock) == 0) {
    file.locks.was_barred = false;
    return 0;
  }
  const int error = errno;
  if (!has_write_bar(fd)) return fail(error);
  if (file.served != Served::kYes && look_up(fd, "-shm", &file) != Served::kYes) return fail(error);
  if (!take_write_turn(fd)) return fail(error);
  file.locks.has_turn = true;
  if (!std::exchange(file.locks.was_barred, true)) suspend_leaves();
  return 0;
}

long ask_for_write_lock(int fd, HookedFile& file, struct flock* lock) {
  const CommitAnswer answer = ask(fd, "-shm", file, {.kind = CommitRequest::Kind::kBegin});
  if (answer.is_accepted == 0) return fail(EAGAIN);
  if (answer.is_accepted != CommitAnswer::kBorrow) return try_write_lock(fd, file, lock);
  suspend_leaves();
  return 0;
}

// A checkpoint that is not PASSIVE would wait in vain for a replica's node.
long take_lock_without_reading(int fd, HookedFile& file, struct flock* lock) {
  if (try_write_lock(fd, file, lock) == 0) return 0;
  const int error = errno;
  if (!has_checkpoint_lock(fd) || !is_locked_by_node(fd, kWriteLockByte, 1) || has_write_bar(fd)) return fail(error);
  if (look_up(fd, "-shm", nullptr) != Served::kYes) return fail(error);
  const CommitAnswer answer = ask_node(fd, "-shm", {.kind = CommitRequest::Kind::kCheckpoint});
  file.locks.has_loan = answer.is_accepted == CommitAnswer::kBorrow;
  return file.locks.has_loan ? 0 : fail(error);
}

// Until the node has its lock back it refuses writers, and a transaction that has read would not try again.
long end_checkpoint_loan(int fd, struct flock* unlock) {
  constexpr int kLooksMax = 1000;
  constexpr timespec kLookEvery{.tv_sec = 0, .tv_nsec = 500'000};
  if (next_fcntl(fd, F_SETLK, unlock) != 0) return -1;
  for (int looks = 0; looks < kLooksMax && is_locked_by_node(fd, kWriteLockByte, 1); ++looks) {
    struct flock holder = *unlock;
    holder.l_type = F_RDLCK;
    if (syscall(SYS_fcntl, fd, F_GETLK, &holder) != 0 || holder.l_type != F_UNLCK) break;
    syscall(SYS_nanosleep, &kLookEvery, nullptr);
  }
  return 0;
}

long take_write_lock(int fd, HookedFile& file, struct flock* lock) {
  // A checkpoint takes WAL_WRITE too, and so does a reader that mends a torn header. They have no read lock, but
  // another connection of the process may.
  if (!has_read_lock(fd) || has_checkpoint_lock(fd)) return take_lock_without_reading(fd, file, lock);
  // Without a node, and on a mount, nobody keeps the lock. So a writer that waits for its node asks before it tries.
  if (must_ask(fd, "-shm", &file) && file.is_linked) return ask_for_write_lock(fd, file, lock);
  if (try_write_lock(fd, file, lock) == 0) return 0;
  const int error = errno;
  if (!is_locked_by_node(fd, kWriteLockByte, 1) || has_write_bar(fd)) return fail(error);
  if (file.served == Served::kYes) file.free_until_ms = 0;
  if (must_ask(fd, "-shm", &file)) return ask_for_write_lock(fd, file, lock);
  return tell_node_of_writer(fd) ? try_write_lock(fd, file, lock) : fail(error);
}

// False: the node takes no writes.
bool may_create(int fd, HookedFile& file) {
  const bool may = is_accepted(fd, file, CommitRequest::Kind::kBegin);
  // The commit itself asks again, unless the file is none of the node's.
  if (file.free_until_ms != INT64_MAX) file.free_until_ms = 0;
  return may;
}

// Before the lock with which a transaction begins to read or to write. False: SQLite is to start anew.
bool prepare_database_lock(int fd, bool reads) {
  HookedFile* const file = current(fd);
  if (!file) return true;
  const bool is_first = !std::exchange(file->is_marked, true);
  if (is_first) syscall(SYS_fcntl, fd, F_SETFL, syscall(SYS_fcntl, fd, F_GETFL) | O_NONBLOCK);
  if (is_first) join_journal_choice(fd);
  if (is_first && reads_ask_until_ms() != 0 && (syscall(SYS_fcntl, fd, F_GETFL) & O_ACCMODE) == O_RDWR)
    may_write = true;
  file->has_pages = file->has_pages || !is_empty_file(fd);
  if (file->has_pages || (syscall(SYS_fcntl, fd, F_GETFL) & O_ACCMODE) == O_RDONLY) return true;
  const bool asks = must_ask(fd, "", file);
  if (file->served == Served::kYes) share_new_database(fd);
  if (!asks) return true;
  if (reads) {
    // VACUUM INTO attaches its file, and then refuses one that is not empty.
    if (!is_first || !has_any_index()) may_create(fd, *file);
    return true;
  }
  set_lock(fd, F_SETLK, F_UNLCK, kSharedLockFirstByte, kSharedLockBytes);
  const bool may = may_create(fd, *file);
  return set_lock(fd, F_SETLK, F_RDLCK, kSharedLockFirstByte, kSharedLockBytes) && may && is_empty_file(fd);
}

// Before a read lock of a wal-index. SQLite begins anew if the node has applied commits by the time it has the lock.
void prepare_wal_read(int fd) {
  // A handoff waits for the process's writers, and one of them may be this thread, in any database.
  if (!may_write || writing_files != 0) return;
  const int64_t now_ms = boottime_ms();
  HookedFile* const file = now_ms < reads_ask_until_ms() ? current(fd) : nullptr;
  if (file && now_ms >= file->reads_free_until_ms) file->reads_free_until_ms = ask_before_read(fd);
}

long unlock_write_lock(int fd, HookedFile& file, int command, struct flock* unlock) {
  if (std::exchange(file.locks.has_turn, false)) return end_write_turn(fd) ? 0 : -1;
  if (std::exchange(file.locks.has_loan, false)) return end_checkpoint_loan(fd, unlock);
  return next_fcntl(fd, command, unlock);
}

long give_write_lock_back(int fd, HookedFile& file, int command, struct flock* unlock) {
  if (std::exchange(file.locks.is_writing, false)) --writing_files;
  if (CommitAhead* const ahead = commit_ahead()) *ahead = {};
  const bool is_unchecked = file.audit.finds_unchecked_commit(fd);
  const long unlocked = unlock_write_lock(fd, file, command, unlock);
  if (is_unchecked) file.audit.settle(fd);
  return unlocked;
}

// The node may hold WAL_WRITE for good, so a SQLite with blocking locks must not wait for it in the kernel.
long set_write_lock(int fd, int command, struct flock* lock) {
  if (HookedFile* const known = lock->l_type == F_UNLCK ? hooked_files.find(fd) : nullptr)
    return give_write_lock_back(fd, *known, command, lock);
  HookedFile* const file = lock->l_type == F_WRLCK ? current(fd) : nullptr;
  if (!file) return next_fcntl(fd, command, lock);
  if (has_unchecked_commit() && has_read_lock(fd) && must_ask(fd, "-shm", file)) return fail(EIO);
  const long taken = take_write_lock(fd, *file, lock);
  if (taken != 0) return command == F_SETLKW && file->served != Served::kYes ? next_fcntl(fd, command, lock) : taken;
  note_write_lock(fd);
  if (!std::exchange(file->locks.is_writing, true)) ++writing_files;
  if (file->served == Served::kYes && has_read_lock(fd)) file->audit.begin(fd);
  return 0;
}

long set_hooked_lock(int fd, int command, struct flock* lock) {
  if (is_write_lock(*lock)) return set_write_lock(fd, command, lock);
  const bool is_read_mark = lock->l_start >= kFirstReadLockByte && lock->l_start < kFirstReadLockByte + kReadLocks;
  if (is_read_mark && lock->l_type == F_RDLCK) prepare_wal_read(fd);
  const bool reads = lock->l_start == kPendingLockByte && lock->l_type == F_RDLCK;
  const bool writes = lock->l_start == kReservedByte && lock->l_type == F_WRLCK;
  if (lock->l_len == 1 && (reads || writes) && !prepare_database_lock(fd, reads)) return fail(EAGAIN);
  if (next_fcntl(fd, command, lock) != 0 && !take_lock_from_node(fd, *lock)) return -1;
  note_lock(fd, *lock);
  return after_lock(fd, *lock);
}

// ---- writes ----

// The database, if this write belongs to a transaction without a WAL that the hooks follow.
HookedFile* in_transaction(int fd) {
  HookedFile* const file = hooked_files.find(fd);
  if (!file || !file->is_exclusive) return nullptr;
  const KeptErrno kept;
  return is_current(fd, *file) ? file : nullptr;
}

template <class Write>
ssize_t write_in_transaction(int fd, HookedFile& file, const void* data, size_t size, off_t offset,
                             const Write& write) {
  const off_t committed_end = file.committed_end;
  if (!note_exclusive_write(fd, file, data, size, offset)) return fail(EIO);
  const ssize_t written = write();
  if (written != static_cast<ssize_t>(size)) file.committed_end = committed_end;  // SQLite may write it again
  return written;
}

// Makes a vectored write part by part. `write(data, size, done)` gets the number of bytes that precede its part.
template <class Write>
ssize_t write_parts(const iovec* parts, int count, const Write& write) {
  ssize_t done = 0;
  for (const iovec& part : std::span(parts, static_cast<size_t>(count))) {
    const ssize_t written = write(part.iov_base, part.iov_len, done);
    // Also after other parts: a short count would make the caller write a refused commit's last part again.
    if (written < 0) return written;
    done += written;
    if (static_cast<size_t>(written) != part.iov_len) break;
  }
  return done;
}

bool follows_parts(int fd, const iovec* parts, int count) {
  return parts && count > 0 && (in_transaction(fd) || is_asking_wal(fd));
}

// The process may use its connection at once, so the node has to know first (serve/database/overwritten_file.h). The
// close drops the process's locks on the file, as that of the program's own descriptor will.
__attribute__((noinline)) void tell_node_of_emptying(const char* path) {
  if (PathText index;
      !has_any_index() || syscall(SYS_faccessat, AT_FDCWD, index.add(path).add("-shm").text(), F_OK) != 0)
    return;
  const auto fd = static_cast<int>(syscall(SYS_openat, AT_FDCWD, path, O_RDWR | O_CLOEXEC | O_NONBLOCK));
  if (fd < 0) return;
  tell_node_of_close(fd);
  syscall(SYS_close, fd);
}

}  // namespace

ssize_t hooked_pwrite(int fd, const void* data, size_t size, off_t offset) {
  if (HookedFile* file = in_transaction(fd))
    return write_in_transaction(fd, *file, data, size, offset, [&] { return next_pwrite(fd, data, size, offset); });
  if (is_committed_first_page(data, size, offset) && commits_without_locks(fd)) return fail(EIO);
  const std::optional<ssize_t> written = write_wal(fd, data, size, offset);
  return written ? *written : next_pwrite(fd, data, size, offset);
}

// Some builds of SQLite seek before each write.
ssize_t hooked_write(int fd, const void* data, size_t size) {
  if (HookedFile* file = in_transaction(fd)) {
    const off_t offset = syscall(SYS_lseek, fd, 0L, SEEK_CUR);
    return write_in_transaction(fd, *file, data, size, offset, [&] { return next_write(fd, data, size); });
  }
  const std::optional<ssize_t> written = write_wal(fd, data, size, std::nullopt);
  return written ? *written : next_write(fd, data, size);
}

ssize_t hooked_pwritev(int fd, const iovec* parts, int count, off_t offset) {
  if (!follows_parts(fd, parts, count)) return next_pwritev(fd, parts, count, offset);
  return write_parts(parts, count, [&](const void* data, size_t size, ssize_t done) {
    return hooked_pwrite(fd, data, size, offset + done);
  });
}

ssize_t hooked_writev(int fd, const iovec* parts, int count) {
  if (!follows_parts(fd, parts, count)) return next_writev(fd, parts, count);
  return write_parts(parts, count,
                     [&](const void* data, size_t size, ssize_t) { return hooked_write(fd, data, size); });
}

int hooked_fcntl(int fd, int command, ...) {  // NOLINT(cert-dcl50-cpp): the C library's signature
  va_list arguments;
  va_start(arguments, command);
  auto* const lock = va_arg(arguments, struct flock*);  // or a number, or nothing
  va_end(arguments);
  if (command == F_GETLK && lock && is_node_hidden(fd, *lock)) {
    lock->l_type = F_UNLCK;
    return 0;
  }
  const bool is_of_description = command == F_OFD_SETLK || command == F_OFD_SETLKW;
  if (is_of_description && lock && is_write_lock(*lock) && has_held_commit()) unknown_locks.give();
  if ((command != F_SETLK && command != F_SETLKW) || !lock) return static_cast<int>(next_fcntl(fd, command, lock));
  const int before = errno;
  if (set_hooked_lock(fd, command, lock) != 0) return -1;
  errno = before;
  return 0;
}

// Only a database in WAL mode is opened for this, because the close drops the process's locks on it.
bool may_replace(int directory, const char* path) {
  const KeptErrno kept;
  if (PathText index; !path || syscall(SYS_faccessat, directory, index.add(path).add("-shm").text(), F_OK) != 0)
    return true;
  constexpr int kFlags = O_RDWR | O_CLOEXEC | O_NOFOLLOW;
  auto fd = static_cast<int>(syscall(SYS_openat, directory, path, kFlags | O_NONBLOCK));
  // The node blocks opens while it checkpoints after another program's close.
  if (fd < 0 && errno == EAGAIN) fd = static_cast<int>(syscall(SYS_openat, directory, path, kFlags));
  if (fd < 0) return true;
  const bool has_node = is_locked_by_node(fd, kSharedLockFirstByte, 1);
  const bool asks = has_node && look_up(fd, "", nullptr) == Served::kYes;
  const CommitRequest request{.kind = CommitRequest::Kind::kLocked, .offset_bytes = CommitRequest::kReplaces};
  const bool may = !asks || ask_node(fd, "", request).is_accepted != 0;
  // Frames that the node has just fetched must not be laid over the other file.
  if (has_node && may) tell_node_of_close(fd);
  syscall(SYS_close, fd);
  return may;
}

// The close of a descriptor by O_PATH leaves the process its locks.
__attribute__((noinline)) static void prepare_removal_of_database(int directory, const char* path) {
  PathText database;
  if (!cut_suffix(database.add(path), "-shm")) cut_suffix(database, "-wal");
  const auto fd = static_cast<int>(syscall(SYS_openat, directory, database.text(), O_PATH | O_CLOEXEC | O_NOFOLLOW));
  if (fd < 0) return;
  tell_node_of_removal(fd);
  syscall(SYS_close, fd);
}

// `rm -r` may take the companions first. A signal's handler may remove a file on a small stack, so the look takes
// little.
void prepare_removal(int directory, const char* path) {
  const KeptErrno kept;
  constexpr char kIndex[] = "-shm";
  char index[256];
  const size_t size = path ? strlen(path) : 0;
  if (size == 0) return;
  if (size + sizeof kIndex <= sizeof index && !is_companion_name(path)) {
    memcpy(index, path, size);  // NOLINT(bugprone-not-null-terminated-result): the next line ends it
    memcpy(index + size, kIndex, sizeof kIndex);
    if (syscall(SYS_faccessat, directory, index, F_OK) != 0) return;
  }
  prepare_removal_of_database(directory, path);
}

// A new file may have both the descriptor and the inode of one that was closed and removed.
int hooked_open(const char* path, int flags, int mode) {
  const auto fd = static_cast<int>(next_open(path, flags, mode));
  const KeptErrno kept;
  if (fd >= 0 && (flags & O_TRUNC) != 0) tell_node_of_emptying(path);
  if (fd >= 0) forget_joining(fd);
  if (fd < 0 || !has_sqlite_flags(flags)) return fd;
  if (HookedFile* file = hooked_files.find(fd); file && file->pid == this_pid()) *file = {};
  note_opened_file(fd, path, flags);
  note_opened_path(fd, path);
  return fd;
}

}  // namespace litefs
