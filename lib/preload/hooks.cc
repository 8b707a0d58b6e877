#include "preload/hooks.h"

#include <atomic>
#include <cerrno>
#include <cstdarg>
#include <cstring>

#include "preload/node_link.h"
#include "preload/system.h"

namespace litefs {
namespace {

constexpr size_t kHeaderBytes = sizeof CommitRequest::header;
constexpr size_t kSaltsAt = 8;  // after the page's number and the database's size
constexpr off_t kPendingByte = 0x40000000;
constexpr off_t kReservedByte = kPendingByte + 1;
constexpr off_t kSharedFirst = kPendingByte + 2;
constexpr off_t kSharedSize = 510;
constexpr off_t kFirstReadLockByte = 123;
constexpr off_t kReadLocks = 5;
// For so long a file in no node's directory is left alone.
constexpr int64_t kUnservedMs = 1000;
// Longer than a primary lets commits go on without asking.
constexpr int64_t kAfterLoanMs = 2000;

// Until then all commits ask: the process has written on a replica, which may have been the primary a moment ago.
std::atomic<int64_t> asks_until_ms{0};

HookedFile* known(int fd) {
  HookedFile* const file = fd >= 0 && fd < kHookedFilesMax ? &hooked_files()[fd] : nullptr;
  return file && file->inode != 0 ? file : nullptr;
}

int fail(int error) {
  errno = error;
  return -1;
}

bool is_zero(const uint8_t* bytes, size_t size) {
  while (size > 0 && bytes[size - 1] == 0) --size;
  return size == 0;
}

// Null: the file's commits need not ask now.
HookedFile* must_ask(int fd, const char* suffix) {
  const int64_t now_ms = boottime_ms();
  if (const HookedFile* file = known(fd); file && now_ms < file->free_until_ms) {
    if (!file->is_served || now_ms >= asks_until_ms) return nullptr;
  }
  const uint64_t inode = inode_of(fd);
  if (inode == 0 || fd >= kHookedFilesMax) return nullptr;
  HookedFile& file = hooked_files()[fd];
  if (file.inode != inode && file.inode != 0) file = {};
  // A file that was served stays so, also if its directory is removed.
  const Served served = file.is_served ? Served::kYes : find_node(fd, suffix);
  if (served == Served::kOtherFile) return nullptr;
  file.inode = inode;
  file.is_served = served == Served::kYes;
  file.free_until_ms = file.is_served ? 0 : now_ms + kUnservedMs;
  return file.is_served ? &file : nullptr;
}

bool is_accepted(int fd, const char* suffix, const CommitRequest& request) {
  const CommitAnswer answer = ask_node(fd, suffix, request);
  hooked_files()[fd].free_until_ms = answer.free_until_ms;
  return answer.is_accepted != 0;
}

// ---- a WAL ----

bool may_be_commit_header(const void* data, size_t size) {
  return size == kHeaderBytes && data && !is_zero(static_cast<const uint8_t*>(data) + 4, 4);
}

// False: the header is to be written as usual.
bool withhold(int fd, const void* header, off_t offset) {
  HookedFile* const file = must_ask(fd, "-wal");
  if (!file) return false;
  const bool is_rewrite = file->awaits_checksum && offset == file->header_offset &&
                          memcmp(header, file->header, kSaltsAt) == 0 &&
                          memcmp(header, file->header, kHeaderBytes) != 0;
  file->awaits_checksum = false;
  if (is_rewrite) return false;
  memcpy(file->header, header, kHeaderBytes);
  file->header_offset = offset;
  file->is_withholding = true;
  return true;
}

// After the write that has followed a withheld header.
ssize_t commit(int fd, HookedFile& file, off_t offset, size_t size, ssize_t written) {
  if (written < 0 && errno == EINTR) return written;
  file.is_withholding = false;
  if (written < 0) return written;
  if (static_cast<size_t>(written) != size) return fail(ENOSPC);
  if (offset != file.header_offset + static_cast<off_t>(kHeaderBytes)) return fail(EIO);
  CommitRequest request;
  request.offset_bytes = static_cast<uint64_t>(file.header_offset);
  memcpy(request.header, file.header, kHeaderBytes);
  if (!is_accepted(fd, "-wal", request)) return fail(EIO);
  file.awaits_checksum = is_zero(file.header + kSaltsAt, kHeaderBytes - kSaltsAt);
  const long put = syscall(SYS_pwrite64, fd, file.header, kHeaderBytes, file.header_offset);
  return put == kHeaderBytes ? written : fail(EIO);
}

// ---- a database without a WAL ----

// The process has just got the EXCLUSIVE lock.
int keep_exclusive(int fd) {
  HookedFile* const file = must_ask(fd, "");
  if (!file) return 0;
  CommitRequest request;
  request.kind = CommitRequest::Kind::kLocked;
  if (is_accepted(fd, "", request)) {
    file->is_exclusive = file->free_until_ms == 0;
    return 0;
  }
  set_lock(fd, F_SETLK, F_RDLCK, kSharedFirst, kSharedSize);
  return fail(EAGAIN);
}

// SQLite has just exchanged EXCLUSIVE for SHARED. It reports an error of that as the commit's.
int replicate_file(int fd, HookedFile& file) {
  file.is_exclusive = false;
  if (!file.is_written) return 0;
  file.is_written = false;
  set_lock(fd, F_SETLK, F_UNLCK, 0, 0);
  CommitRequest request;
  request.kind = CommitRequest::Kind::kWritten;
  const bool is_replicated = is_accepted(fd, "", request);
  while (!set_lock(fd, F_SETLKW, F_RDLCK, kSharedFirst, kSharedSize)) {
    if (errno != EINTR) return -1;
  }
  return is_replicated ? 0 : fail(EIO);
}

int after_lock(int fd, const struct flock& lock) {
  const bool is_shared_range = lock.l_start == kSharedFirst && lock.l_len == kSharedSize;
  if (is_shared_range && lock.l_type == F_WRLCK) return keep_exclusive(fd);
  HookedFile* const file = known(fd);
  if (!file || !file->is_exclusive) return 0;
  if (is_shared_range && lock.l_type == F_RDLCK) return replicate_file(fd, *file);
  if (lock.l_type == F_UNLCK && lock.l_len == 0) file->is_exclusive = file->is_written = false;
  return 0;
}

// ---- the beginning of a transaction ----

// The node's locks belong to an open file description, and so to no process.
bool has_node_write_lock(int fd) {
  struct flock holder {};
  holder.l_type = F_WRLCK;
  holder.l_start = kWriteLockByte;
  holder.l_len = 1;
  return syscall(SYS_fcntl, fd, F_GETLK, &holder) == 0 && holder.l_type != F_UNLCK && holder.l_pid == -1;
}

long ask_for_write_lock(int fd, struct flock* lock) {
  CommitRequest request;
  request.kind = CommitRequest::Kind::kBegin;
  const CommitAnswer answer = ask_node(fd, "-shm", request);
  hooked_files()[fd].free_until_ms = answer.free_until_ms;
  if (answer.is_accepted == 0) return fail(EAGAIN);
  if (answer.is_accepted != CommitAnswer::kBorrow) return next_fcntl(fd, F_SETLK, lock);
  asks_until_ms = boottime_ms() + kAfterLoanMs;
  return 0;
}

// Without a node, and on a mount, nobody keeps the lock. So a writer that knows its node asks before it tries.
long take_write_lock(int fd, struct flock* lock) {
  if (has_data_dir() && must_ask(fd, "-shm")) return ask_for_write_lock(fd, lock);
  if (next_fcntl(fd, F_SETLK, lock) == 0) return 0;
  const int error = errno;
  if (!has_node_write_lock(fd)) return fail(error);
  if (hooked_files()[fd].is_served) hooked_files()[fd].free_until_ms = 0;
  return must_ask(fd, "-shm") ? ask_for_write_lock(fd, lock) : fail(error);
}

// False: the node takes no writes.
bool may_create(int fd) {
  CommitRequest request;
  request.kind = CommitRequest::Kind::kBegin;
  const bool may = is_accepted(fd, "", request);
  // The commit itself asks again, unless the file is none of the node's.
  if (hooked_files()[fd].free_until_ms != INT64_MAX) hooked_files()[fd].free_until_ms = 0;
  return may;
}

// False: SQLite is to start anew.
bool prepare_lock_of_empty_file(int fd, const struct flock& lock) {
  const bool reads = lock.l_start == kPendingByte && lock.l_type == F_RDLCK;
  if (!reads && (lock.l_start != kReservedByte || lock.l_type != F_WRLCK)) return true;
  hooked_files()[fd].has_pages = !is_empty_file(fd);
  if (hooked_files()[fd].has_pages || (syscall(SYS_fcntl, fd, F_GETFL) & O_ACCMODE) == O_RDONLY) return true;
  if (!must_ask(fd, "")) return true;
  if (reads) {
    may_create(fd);
    return true;
  }
  set_lock(fd, F_SETLK, F_UNLCK, kSharedFirst, kSharedSize);
  const bool may = may_create(fd);
  return set_lock(fd, F_SETLK, F_RDLCK, kSharedFirst, kSharedSize) && may && is_empty_file(fd);
}

long set_hooked_lock(int fd, struct flock* lock) {
  HookedFile& file = hooked_files()[fd];
  if (lock->l_start == kPendingByte && !file.is_marked) {
    file.is_marked = true;
    syscall(SYS_fcntl, fd, F_SETFL, syscall(SYS_fcntl, fd, F_GETFL) | O_NONBLOCK);
  }
  if (!file.has_pages && lock->l_len == 1 && !prepare_lock_of_empty_file(fd, *lock)) return fail(EAGAIN);
  // A reader takes WAL_WRITE too, to mend a torn header. It has no read lock then.
  if (lock->l_start == kWriteLockByte && lock->l_len == 1 && lock->l_type == F_WRLCK && file.read_locks != 0)
    return take_write_lock(fd, lock);
  const long result = next_fcntl(fd, F_SETLK, lock);
  const off_t slot = lock->l_start - kFirstReadLockByte;
  if (result == 0 && lock->l_len == 1 && slot >= 0 && slot < kReadLocks) {
    const unsigned bit = 1u << slot;
    file.read_locks = static_cast<uint8_t>(lock->l_type == F_RDLCK ? file.read_locks | bit : file.read_locks & ~bit);
  }
  return result;
}

// Notes a write. Answers the file if the write ends a commit.
HookedFile* note_write(int fd) {
  HookedFile* const file = known(fd);
  if (file && file->is_exclusive) file->is_written = true;
  return file && file->is_withholding ? file : nullptr;
}

}  // namespace

ssize_t hooked_pwrite(int fd, const void* data, size_t size, off_t offset) {
  if (HookedFile* file = note_write(fd)) return commit(fd, *file, offset, size, next_pwrite(fd, data, size, offset));
  if (may_be_commit_header(data, size) && withhold(fd, data, offset)) return kHeaderBytes;
  return next_pwrite(fd, data, size, offset);
}

// Some builds of SQLite seek before each write.
ssize_t hooked_write(int fd, const void* data, size_t size) {
  HookedFile* const file = note_write(fd);
  if (!file && !may_be_commit_header(data, size)) return next_write(fd, data, size);
  const int before = errno;
  const off_t offset = syscall(SYS_lseek, fd, 0L, SEEK_CUR);
  if (file) return commit(fd, *file, offset, size, next_write(fd, data, size));
  const bool is_withheld = offset > 0 && withhold(fd, data, offset);
  errno = before;
  if (!is_withheld) return next_write(fd, data, size);
  syscall(SYS_lseek, fd, kHeaderBytes, SEEK_CUR);
  return kHeaderBytes;
}

int hooked_fcntl(int fd, int command, ...) {  // NOLINT(cert-dcl50-cpp): the C library's signature
  va_list arguments;
  va_start(arguments, command);
  auto* const lock = va_arg(arguments, struct flock*);  // or a number, or nothing
  va_end(arguments);
  const bool is_hooked = command == F_SETLK && lock && fd >= 0 && fd < kHookedFilesMax;
  const auto result = static_cast<int>(is_hooked ? set_hooked_lock(fd, lock) : next_fcntl(fd, command, lock));
  return result == 0 && (command == F_SETLK || command == F_SETLKW) ? after_lock(fd, *lock) : result;
}

int hooked_close(int fd) {
  HookedFile* const file = fd >= 0 && fd < kHookedFilesMax ? &hooked_files()[fd] : nullptr;
  if (file && (file->inode != 0 || file->is_marked || file->read_locks != 0)) *file = {};
  return static_cast<int>(next_close(fd));
}

}  // namespace litefs
