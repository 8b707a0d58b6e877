#include "files/archiver_watch.h"

#include <algorithm>

namespace litefs {
namespace {

constexpr int64_t kPackedWithinMs = 3'600'000;
// The files are in the result twice, so it has this part of their size unless they compress very well.
constexpr uint64_t kPackedPartMin = 4;

bool is_named_as_archive(const std::string& path) {
  constexpr const char* kEndings[] = {".tar", ".tgz", ".gz", ".bz2", ".xz", ".zst", ".zip", ".7z"};
  return std::ranges::any_of(kEndings, [&](const char* ending) { return path.ends_with(ending); });
}

}  // namespace

void ArchiverWatch::note_stored(const std::string& path, uint64_t size_bytes, const ArchiveRound& before) {
  const std::optional<int64_t> read_ms = parts_.changes.marker_read_ms();
  if (is_named_as_archive(path) && read_ms && steady_ms() - *read_ms < kPackedWithinMs &&
      size_bytes > std::max<uint64_t>(kChunkBytes, before.size_bytes / kPackedPartMin))
    path_ = path;
}

std::string ArchiverWatch::warning() const {
  if (!parts_.known.contains(path_)) return "";
  const std::string parent = parent_path_of(path_);
  return "a program has read the node's own files, and " + parts_.tree.shown(path_) +
         " may have a copy of them, which grows each time. Let that program leave out .litefs*, or set "
         "files.exclude: [\"" +
         literal_pattern(parts_.tree.shown(is_root_path(parent) ? path_ : parent)) + "\"]";
}

}  // namespace litefs
