#include "preload/wal_writes.h"

#include <atomic>
#include <utility>

#include "preload/commit_audit.h"
#include "preload/commit_frame_watch.h"
#include "preload/descriptor_table.h"
#include "preload/hooks.h"
#include "preload/node_leave.h"
#include "preload/node_link.h"

namespace litefs {
namespace {

using ByteSpan = std::span<const uint8_t>;

constexpr size_t kHeaderBytes = FramePlace::kHeaderBytes;
constexpr off_t kFirstFrameAt = FramePlace::kFirstOffsetBytes;

// All zero: the descriptor is not known to be a WAL's.
struct FollowedWal {
  int pid;
  FileId id;  // nothing before the first write
  NodeLeave leave;
  int64_t ahead_until_ms;  // until then its commits run ahead without asking
  CommitFrameWatch frames;
  uint64_t commit_end_bytes;  // of the last commit frame, until the next write
};

constinit DescriptorTable<FollowedWal> followed_wals;
std::atomic<bool> has_waited{false};
// By the node's last answer. So the process's first commit waits.
std::atomic<bool> may_run_ahead{false};

// ---- which descriptors are followed ----

bool is_in_frame_at(off_t offset, size_t within, size_t page_size) {
  const off_t from_first = offset - kFirstFrameAt - static_cast<off_t>(within);
  return from_first >= 0 && static_cast<size_t>(from_first) % (kHeaderBytes + page_size) == 0;
}

// For a WAL whose open() the hooks have not seen: whether this may be a frame's page, or a commit frame's header.
bool looks_like_frame(int fd, ByteSpan data, std::optional<off_t> offset) {
  if (offset && is_page_size(data.size())) return is_in_frame_at(*offset, kHeaderBytes, data.size());
  if (data.size() != kHeaderBytes) return false;
  if (load_in_order<uint32_t>(&data[CommitFrame::kDatabaseSizeAt], std::endian::big) == 0) return false;
  const off_t at = offset ? *offset : syscall(SYS_lseek, fd, 0L, SEEK_CUR);
  for (size_t page_size = 512; is_page_size(page_size); page_size *= 2) {
    if (is_in_frame_at(at, 0, page_size)) return true;
  }
  return false;
}

// Only a WAL may take a descriptor's entry, because a child of vfork() that writes another file shares the entry with
// its parent. The node empties the WAL of a database that was replaced, also under a writer, so the name counts too.
bool is_wal(int fd) {
  constexpr std::array<uint8_t, 3> kMagic = {0x37, 0x7f, 0x06};
  std::array<uint8_t, kMagic.size()> first{};
  if (!has_sqlite_flags(syscall(SYS_fcntl, fd, F_GETFL))) return false;
  syscall(SYS_pread64, fd, first.data(), first.size(), 0L);
  return first == kMagic || (first == decltype(first){} && look_up(fd, "-wal", nullptr) == Served::kYes);
}

// The descriptor may have been closed or replaced unseen. Then its entry is cleared.
bool is_still_open(int fd, FollowedWal& wal) {
  if (wal.id.inode == 0) {
    wal.id = regular_file_id(fd);
    if (wal.id.inode != 0) return true;
  } else if (has_file_open(fd, wal.id, wal.leave)) {
    return true;
  }
  wal = {};
  return false;
}

void pass_unread(FollowedWal& wal, int64_t now_ms) {
  wal.frames.note_missed_write();
  if (wal.leave.free_until_ms != INT64_MAX) note_free_write(now_ms);
}

// The descriptor's entry, if it is a WAL's whose commits have to ask now.
FollowedWal* find_asking_wal(int fd, ByteSpan data, std::optional<off_t> offset) {
  FollowedWal* wal = followed_wals.find(fd);
  const bool is_known = wal && wal->pid != 0;
  if (const int64_t now_ms = is_known ? boottime_ms() : 0; is_known && is_free(wal->leave, now_ms)) {
    pass_unread(*wal, now_ms);
    return nullptr;
  }
  if (!is_known || wal->pid != this_pid()) {
    wal = looks_like_frame(fd, data, offset) && is_wal(fd) ? followed_wals.make(fd) : nullptr;
    if (!wal) return nullptr;
    *wal = {};
    wal->pid = this_pid();
    wal->frames.note_missed_write();
  }
  // A pwrite() to a served file is spared the check until it completes a commit frame.
  if ((!offset || wal->leave.served != Served::kYes) && !is_still_open(fd, *wal)) return nullptr;
  if (must_ask(fd, "-wal", &wal->leave)) return wal;
  if (wal->leave.served == Served::kOtherFile) {
    *wal = {};
  } else {
    pass_unread(*wal, boottime_ms());
  }
  return nullptr;
}

// ---- writing ----

bool fail_with(int error) {
  errno = error;
  return false;
}

bool put(int fd, ByteSpan data, uint64_t offset_bytes) {
  for (size_t done = 0; done < data.size();) {
    const long written = next_pwrite(fd, &data[done], data.size() - done, static_cast<off_t>(offset_bytes + done));
    if (written == 0) return fail_with(ENOSPC);
    if (written < 0 && errno != EINTR) return false;
    if (written > 0) done += static_cast<size_t>(written);
  }
  return true;
}

bool spoil_frame(int fd, uint64_t frame_at) {
  constexpr std::array<uint8_t, kHeaderBytes> kZeros{};
  return put(fd, kZeros, frame_at);
}

// Step 1, for the write that completes the commit frame at `frame_at`.
bool put_without_header(int fd, ByteSpan data, uint64_t offset_bytes, uint64_t frame_at) {
  const uint64_t page_at = frame_at + kHeaderBytes, end_bytes = offset_bytes + data.size();
  const bool has_whole_header = offset_bytes <= frame_at && end_bytes >= page_at;
  if (!has_whole_header && !spoil_frame(fd, frame_at)) return false;
  if (offset_bytes < frame_at && !put(fd, data.first(frame_at - offset_bytes), offset_bytes)) return false;
  const uint64_t from = std::max(offset_bytes, page_at);
  return from >= end_bytes || put(fd, data.subspan(from - offset_bytes), from);
}

void note_passed(FollowedWal& wal, const CommitFrame& frame) {
  wal.frames.note_passed(frame);
  wal.commit_end_bytes = frame.place.offset_bytes + wal.frames.frame_bytes();
}

// Another connection may have begun a WAL with another page size. The page size is assumed to be the same if this
// write starts the frame after our last commit, with its header or its page (docs/internals/sqlite-assumptions.md).
void note_write(FollowedWal& wal, uint64_t offset_bytes) {
  const uint64_t end_bytes = std::exchange(wal.commit_end_bytes, 0);
  if (end_bytes != 0 && offset_bytes != end_bytes && offset_bytes != end_bytes + kHeaderBytes)
    wal.frames.reread_format();
}

// Steps 2 and 3. `frame` is on the caller's stack, whatever other threads do to the descriptor's entry.
bool commit(int fd, FollowedWal& wal, const CommitFrame& frame) {
  CommitRequest request{.offset_bytes = frame.place.offset_bytes};
  std::ranges::copy(frame.header, request.header);
  // A header without a checksum commits nothing. After the answer it could undo the checksum that a replica's node
  // writes as it publishes the frame.
  if (!frame.has_checksum() && !put(fd, frame.header, request.offset_bytes)) return false;
  const CommitAnswer answer = ask(fd, "-wal", wal.leave, request);
  note_checked_frame(fd, frame.place, wal.frames.frame_bytes(), answer.free_until_ms);
  if (answer.is_accepted == 0) return fail_with(EIO);
  may_run_ahead = answer.is_accepted == CommitAnswer::kMayRunAhead;
  if (answer.free_until_ms == 0 && !(may_run_ahead && commit_ahead())) has_waited = true;
  if (frame.has_checksum() && !put(fd, frame.header, request.offset_bytes)) return false;
  note_passed(wal, frame);
  return true;
}

enum class Ahead { kRuns, kWaits, kRefused };

Ahead ask_to_run_ahead(int fd, FollowedWal& wal, const CommitFrame& frame) {
  if (!may_run_ahead || !commit_ahead()) return Ahead::kWaits;
  if (!is_free({.served = wal.leave.served, .is_linked = false, .free_until_ms = wal.ahead_until_ms}, boottime_ms())) {
    CommitRequest request{.kind = CommitRequest::Kind::kAhead, .offset_bytes = frame.place.offset_bytes};
    std::ranges::copy(frame.header, request.header);
    const CommitAnswer answer = ask_node(fd, "-wal", request);
    wal.ahead_until_ms = answer.is_accepted == 1 ? answer.free_until_ms : 0;
    if (answer.is_accepted == CommitAnswer::kMustWait) return Ahead::kWaits;
    if (answer.is_accepted == 0) {
      may_run_ahead = false;  // the node may have been replaced by a release that does not know the request
      return Ahead::kRefused;
    }
  }
  return Ahead::kRuns;
}

// For the write that completes a commit frame.
bool put_commit(int fd, FollowedWal& wal, const CommitFrame& frame, ByteSpan data, uint64_t offset_bytes) {
  const uint64_t frame_at = frame.place.offset_bytes;
  const Ahead ahead = ask_to_run_ahead(fd, wal, frame);
  if (ahead == Ahead::kWaits) return put_without_header(fd, data, offset_bytes, frame_at) && commit(fd, wal, frame);
  if (ahead == Ahead::kRefused) return spoil_frame(fd, frame_at) && fail_with(EIO);
  if (!put(fd, data, offset_bytes)) return false;
  // SQLite may repeat the frame to fill a sector. The node has to hear of the first.
  if (CommitAhead& last = *commit_ahead(); last.offset_bytes == 0 || last.wal_fd != fd) last = {fd, frame_at};
  note_checked_frame(fd, frame.place, wal.frames.frame_bytes(), 0);
  note_passed(wal, frame);
  return true;
}

bool put_frames(int fd, FollowedWal& wal, ByteSpan data, uint64_t offset_bytes) {
  const auto read = [&](uint64_t at, std::span<uint8_t> out) {
    while (syscall(SYS_pread64, fd, out.data(), out.size(), at) < 0 && errno == EINTR) continue;
  };
  while (!data.empty()) {
    note_write(wal, offset_bytes);
    const std::optional<CommitFrameWatch::Step> step = wal.frames.take(offset_bytes, data, read);
    if ((step && !step->commit) || !is_still_open(fd, wal)) return put(fd, data, offset_bytes);
    if (!step) {
      explain_refusal(fd, "the WAL has no header of a known version");
      return fail_with(EIO);
    }
    if (!put_commit(fd, wal, *step->commit, data.first(step->size), offset_bytes)) return false;
    data = data.subspan(step->size);
    offset_bytes += step->size;
  }
  return true;
}

}  // namespace

// SQLite opens a WAL with these flags since 3.31. A program that copies such a file has others.
void note_opened_file(int fd, const char* path, int flags) {
  const bool is_sqlites_wal = (flags & (O_NOFOLLOW | O_TRUNC | O_EXCL)) == O_NOFOLLOW && has_suffix(path, "-wal");
  FollowedWal* const wal = is_sqlites_wal ? followed_wals.make(fd) : followed_wals.find(fd);
  if (!wal || (!is_sqlites_wal && wal->pid == 0)) return;
  // A child of fork() must not use its parent's leave for another file. A child of vfork() shares the entry.
  wal->leave.free_until_ms = wal->ahead_until_ms = 0;
  const int pid = this_pid();
  if (is_sqlites_wal || wal->pid == pid) *wal = {};
  if (is_sqlites_wal) wal->pid = pid;
}

bool is_asking_wal(int fd) {
  const KeptErrno kept;
  return find_asking_wal(fd, {}, std::nullopt) != nullptr;
}

std::optional<ssize_t> write_wal(int fd, const void* data, size_t size, std::optional<off_t> offset) {
  if (!data || offset.value_or(0) < 0) return std::nullopt;
  const int before = errno;
  const ByteSpan bytes(static_cast<const uint8_t*>(data), size);
  FollowedWal* const wal = find_asking_wal(fd, bytes, offset);
  errno = before;
  if (!wal) return std::nullopt;
  const off_t at = offset ? *offset : syscall(SYS_lseek, fd, 0L, SEEK_CUR);
  if (at < 0) return -1;
  if (!put_frames(fd, *wal, bytes, static_cast<uint64_t>(at))) {
    wal->frames.note_failure();
    return -1;
  }
  if (!offset) syscall(SYS_lseek, fd, at + static_cast<off_t>(size), SEEK_SET);
  errno = before;
  return static_cast<ssize_t>(size);
}

// The header is read again, as SQLite may have added its checksum.
bool may_sync(int fd) {
  CommitAhead* const ahead = commit_ahead();
  if (!ahead || ahead->offset_bytes == 0 || ahead->wal_fd != fd) return true;
  const int before = errno;
  CommitRequest request{.offset_bytes = std::exchange(ahead->offset_bytes, 0)};
  const bool has_header = syscall(SYS_pread64, fd, request.header, kHeaderBytes, request.offset_bytes) == kHeaderBytes;
  if (!has_header || ask_node(fd, "-wal", request).is_accepted == 0) {
    spoil_frame(fd, request.offset_bytes);
    return fail_with(EIO);
  }
  has_waited = true;
  errno = before;
  return true;
}

bool has_held_commit() { return has_waited; }

}  // namespace litefs
