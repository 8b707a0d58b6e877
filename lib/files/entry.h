// One file, directory or link of the application, as the archive has it, and the archive's paths.
//
// A path begins with the key of its directory: "." for the first one of files.dir, and "@NAME" for a further one whose
// last name is NAME. So nodes may keep the directories in different places. The rest is bytes, with slashes.
//
// Thread rule: plain values.
#pragma once

#include <algorithm>
#include <cstdint>
#include <string>

namespace litefs {

inline constexpr const char* kFirstRoot = ".";
inline constexpr size_t kChunkBytes = size_t{256} << 10;
// What follows the last whole chunk of a growing file is *split* into pieces, so that an append stores little.
inline constexpr size_t kPieceBytes = size_t{8} << 10;
inline constexpr size_t kChunkHashBytes = 32;
inline constexpr size_t kEntryPathBytesMax = 4000;
inline constexpr uint64_t kEntryBytesMax = 100'000'000'000;
inline constexpr uint64_t kEntriesMax = 2'000'000;

struct FileEntry {
  enum class Kind { kFile = 1, kDirectory = 2, kLink = 3 };
  // The owner or the group is that of the top directory, whose number may differ between machines.
  static constexpr int64_t kAsRoot = -1;

  Kind kind = Kind::kFile;
  uint32_t mode = 0;
  int64_t uid = kAsRoot;
  int64_t gid = kAsRoot;
  int64_t mtime_ns = 0;     // of a file
  uint64_t size_bytes = 0;  // likewise
  // A file's: the SHA-256 of each chunk. A link's: its target. A top directory's: where it lies below the databases.
  std::string content{};
  std::string attributes{};  // attributes.h

  bool operator==(const FileEntry&) const = default;
};

inline size_t count_chunks(const std::string& hashes) { return hashes.size() / kChunkHashBytes; }
// Empty beyond the last.
inline std::string hash_at(const std::string& hashes, size_t number) {
  return hashes.substr(std::min(number * kChunkHashBytes, hashes.size()), kChunkHashBytes);
}
inline bool has_split_tail(const std::string& hashes, uint64_t size_bytes) {
  return count_chunks(hashes) > (size_bytes + kChunkBytes - 1) / kChunkBytes;
}

inline std::string root_key_of(const std::string& path) { return path.substr(0, path.find('/')); }
inline bool is_root_path(const std::string& path) { return !path.contains('/'); }
inline std::string parent_path_of(const std::string& path) { return path.substr(0, path.rfind('/')); }

// Whether `path` is `top`, or lies below it.
inline bool is_at_or_below(const std::string& path, const std::string& top) {
  return path.starts_with(top) && (path.size() == top.size() || path[top.size()] == '/');
}

// The elements of a sorted container that lie below `path`. '0' follows '/'.
template <class Sorted>
auto range_below(Sorted& sorted, const std::string& path) {
  return std::pair(sorted.lower_bound(path + "/"), sorted.lower_bound(path + "0"));
}

}  // namespace litefs
