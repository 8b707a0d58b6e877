// A name in one of the application's directories, and what can be read there.
//
// Names come from strangers. Each directory on the way is opened by itself, and no symbolic link is followed, whoever
// has made it. That is stricter than env/beneath.h, as the application runs as the node's own user.
//
// Thread rule: plain values that own a descriptor.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "base/bytes.h"
#include "env/descriptor.h"
#include "files/entry.h"

namespace litefs {

// What stat() tells of a name.
struct FileStamp {
  uint64_t device = 0;
  uint64_t inode = 0;
  uint64_t size_bytes = 0;
  int64_t mtime_ns = 0;
  int64_t ctime_ns = 0;
  uint32_t mode = 0;  // with the type
  uint32_t uid = 0;
  uint32_t gid = 0;
  uint32_t links = 0;

  bool operator==(const FileStamp&) const = default;
  // Nothing: a socket, a pipe, a device, or a single file that is mounted here. The archive has none of these.
  std::optional<FileEntry::Kind> kind() const;
  bool is_directory() const { return kind() == FileEntry::Kind::kDirectory; }
  bool is_same_inode(const FileStamp& other) const { return inode == other.inode && device == other.device; }
  // Whether nothing that the archive keeps has changed. A directory's names do not count.
  bool is_unchanged(const FileStamp& before) const;
};

class Place {
 public:
  // `path` is relative to the directory `top`; empty: that directory itself. kNotFound: a name on the way is missing,
  // or is no directory. kInvalid: the path would leave `top`. `shown` names the place in errors.
  static Result<Place> find(int top, const std::string& path, std::string shown, bool makes_parents = false);

  int directory() const { return directory_.get(); }
  const char* name() const { return name_.c_str(); }
  const std::string& shown() const { return shown_; }
  Result<Place> child(const std::string& name) const;
  // Of errno, for what was attempted here.
  Error error(const char* verb) const;

  // Nothing: there is no such name.
  Result<std::optional<FileStamp>> stamp() const;
  // For reading. kNotFound: it is not of this kind any more.
  Result<Descriptor> open(FileEntry::Kind kind) const;
  Result<std::vector<std::string>> list() const;
  Result<std::string> read_link() const;
  // Gives the chunks between two offsets to `take`. It stops early at the file's end.
  Status read_chunks(int file, uint64_t begin, uint64_t end, const std::function<Status(ByteView)>& take) const;

 private:
  Place(Descriptor directory, std::string name, std::string shown)
      : directory_(std::move(directory)), name_(std::move(name)), shown_(std::move(shown)) {}

  Descriptor directory_;
  std::string name_;
  std::string shown_;
};

Result<std::optional<FileStamp>> stamp_at(int directory, const char* name, const std::string& shown);
bool is_lack_of_rights(const Error& error);
// The clock from which the kernel takes files' times. No later change of a file gets an earlier time.
int64_t file_clock_ns();
int64_t steady_ms();

}  // namespace litefs
