#include "files/placing.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>

#include "files/attributes.h"

namespace litefs {
namespace {

// A program that runs as its owner must not come out of an archive.
uint32_t safe_mode(FileEntry::Kind kind, uint32_t mode) {
  if (kind == FileEntry::Kind::kLink) return 0;
  return mode & (ACCESSPERMS | (kind == FileEntry::Kind::kDirectory ? S_ISGID | S_ISVTX : 0));
}

// Only root may give files away, and another user only to a group of its own. The file is whole without that.
void try_owner(int directory, const char* name, const FileEntry& entry, const FileStamp& root) {
  const auto uid = static_cast<uid_t>(entry.uid == FileEntry::kAsRoot ? root.uid : entry.uid);
  const auto gid = static_cast<gid_t>(entry.gid == FileEntry::kAsRoot ? root.gid : entry.gid);
  for (const uid_t owner : {uid, static_cast<uid_t>(-1)}) {
    if (fchownat(directory, name, owner, gid, AT_SYMLINK_NOFOLLOW | AT_EMPTY_PATH) == 0) return;
  }
}

Status write_all_at(int file, ByteView bytes, off_t offset, const Place& place) {
  for (size_t done = 0; done < bytes.size();) {
    const ssize_t count = pwrite(file, bytes.data() + done, bytes.size() - done, offset + static_cast<off_t>(done));
    if (count < 0) return place.error("write");
    done += static_cast<size_t>(count);
  }
  return {};
}

uint64_t offset_of_chunk(const FileEntry& entry, size_t number) {
  const uint64_t whole = std::min<uint64_t>(number, entry.size_bytes / kChunkBytes);
  return number == count_chunks(entry.content) ? entry.size_bytes
                                               : whole * kChunkBytes + (number - whole) * kPieceBytes;
}

Status write_temporary_file(Archive& archive, const FileEntry& entry, const Place& place, const Placing& how) {
  const Descriptor file(openat(place.directory(), how.temporary_name.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC,
                               S_IRUSR | S_IWUSR));
  if (!file.valid()) return place.error("write");
  off_t offset = 0;
  const auto write_chunk = [&](ByteView chunk) -> Status {
    // A sparse file stays so.
    const bool is_hole = chunk.size() == kChunkBytes && std::ranges::all_of(chunk, [](uint8_t c) { return c == 0; });
    if (!is_hole) TRY(write_all_at(file.get(), chunk, offset, place));
    offset += std::ssize(chunk);
    if (is_hole && ftruncate(file.get(), offset) != 0) return place.error("write");
    return how.progress();
  };
  const Status written = archive.read_file(entry, write_chunk);
  if (written.ok()) return set_attributes(archive, file.get(), entry, place, how.root);
  return written.error().code() == ErrorCode::kCorrupt ? written.error().with_context(place.shown()) : written;
}

Status write_temporary_link(const FileEntry& entry, const Place& place, const Placing& how) {
  if (symlinkat(entry.content.c_str(), place.directory(), how.temporary_name.c_str()) != 0) return place.error("link");
  try_owner(place.directory(), how.temporary_name.c_str(), entry, how.root);
  return {};
}

Status rename_temporary(const Place& place, const char* temporary, bool replaces) {
  const int directory = place.directory();
  if (renameat2(directory, temporary, directory, place.name(), replaces ? 0 : RENAME_NOREPLACE) == 0) return {};
  if (errno != EINVAL && errno != ENOSYS) return place.error("write");
  // This file system knows no flags.
  errno = EEXIST;
  const bool may_rename = replaces || !TRY(place.stamp());
  return may_rename && renameat(directory, temporary, directory, place.name()) == 0 ? Status() : place.error("write");
}

}  // namespace

FileEntry entry_of(const FileStamp& stamp, const FileStamp& root) {
  const FileEntry::Kind kind = stamp.kind().value_or(FileEntry::Kind::kFile);
  const bool is_file = kind == FileEntry::Kind::kFile, is_root = stamp.is_same_inode(root);
  return {.kind = kind,
          .mode = safe_mode(kind, stamp.mode),
          .uid = stamp.uid == root.uid && !is_root ? FileEntry::kAsRoot : stamp.uid,
          .gid = stamp.gid == root.gid && !is_root ? FileEntry::kAsRoot : stamp.gid,
          .mtime_ns = is_file ? stamp.mtime_ns : 0,
          .size_bytes = is_file ? stamp.size_bytes : 0};
}

Status set_attributes(const Archive& archive, int file, const FileEntry& entry, const Place& place,
                      const FileStamp& root) {
  constexpr int64_t kNsInSecond = 1'000'000'000;
  const int64_t rest_ns = (entry.mtime_ns % kNsInSecond + kNsInSecond) % kNsInSecond;
  const timespec times[] = {{0, UTIME_NOW}, {(entry.mtime_ns - rest_ns) / kNsInSecond, rest_ns}};
  if (entry.kind == FileEntry::Kind::kFile && futimens(file, times) != 0) return place.error("set the time of");
  struct stat info = {};
  const uint32_t mode = safe_mode(entry.kind, entry.mode);
  const bool has_mode = fstat(file, &info) == 0 && (info.st_mode & ALLPERMS) == mode;
  if (!has_mode && fchmod(file, mode) != 0) return place.error("set the mode of");
  // A top directory may be a volume with rights of its own.
  const bool is_top = std::string_view(place.name()) == ".";
  TRY(write_extended_attributes(file, place, entry.attributes, archive.has_attributes() && !is_top));
  try_owner(file, "", entry, root);
  return {};
}

Status write_entry(Archive& archive, const FileEntry& entry, const Place& place, const Placing& how,
                   const std::function<Result<bool>()>& make_room) {
  const WritableDirectory writable(place.directory());
  const char* const temporary = how.temporary_name.c_str();
  const auto write = [&]() -> Status {
    const bool is_link = entry.kind == FileEntry::Kind::kLink;
    TRY(is_link ? write_temporary_link(entry, place, how) : write_temporary_file(archive, entry, place, how));
    return rename_temporary(place, temporary, TRY(make_room()));
  };
  unlinkat(place.directory(), temporary, 0);  // a crash may have left it
  Status written = write();
  if (!written.ok()) unlinkat(place.directory(), temporary, 0);
  return written;
}

Status patch_file(Archive& archive, int file, const FileEntry& former, const FileEntry& entry, const Place& place,
                  const Placing& how) {
  for (size_t number = 0; number < count_chunks(entry.content); ++number) {
    const std::string hash = hash_at(entry.content, number);
    const uint64_t offset = offset_of_chunk(entry, number);
    if (hash == hash_at(former.content, number) && offset == offset_of_chunk(former, number)) continue;
    TRY(archive.read_chunk(hash, [&](ByteView chunk) -> Status {
      if (offset + chunk.size() != offset_of_chunk(entry, number + 1))
        return Error(ErrorCode::kCorrupt, "the archive has parts of unusual sizes for " + place.shown());
      return write_all_at(file, chunk, static_cast<off_t>(offset), place);
    }));
    TRY(how.progress());
  }
  if (ftruncate(file, static_cast<off_t>(entry.size_bytes)) != 0) return place.error("write");
  return set_attributes(archive, file, entry, place, how.root);
}

WritableDirectory::WritableDirectory(int directory) : directory_(directory) {
  struct stat info = {};
  if (fstat(directory, &info) != 0 || (info.st_mode & S_IWUSR) != 0 || geteuid() == 0) return;
  if (fchmod(directory, info.st_mode | S_IWUSR) == 0) mode_ = info.st_mode;
}

WritableDirectory::~WritableDirectory() {
  if (mode_) fchmod(directory_, *mode_);
}

}  // namespace litefs
