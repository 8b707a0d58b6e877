#include "files/conflict_copies.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>

#include "base/time_text.h"
#include "env/clock.h"
#include "files/copier.h"

namespace litefs {
namespace {

// In one run of the keeper.
constexpr uint64_t kConflictCopiesMax = 1000;
constexpr uint64_t kConflictBytesMax = uint64_t{256} << 20;

}  // namespace

std::optional<Place> ConflictCopies::make_place(const std::string& path, uint64_t size_bytes) {
  const FileTree::Root& root = *tree_.root_of(path);
  const std::string top = root.key + "/" + kConflictsName;
  last_ms_ = std::max(system_clock()->wall_ms(), last_ms_ + 1);
  const std::string copy = top + "/" + time_as_file_name(last_ms_) + path.substr(root.key.size());
  if (is_named_as_log(path) || is_at_or_below(path, top) || copy.size() > kEntryPathBytesMax ||
      count_ == kConflictCopiesMax || size_bytes_ + size_bytes > kConflictBytesMax)
    return std::nullopt;
  // The files may be private, and their own directories' modes do not come along.
  if (mkdirat(root.opened.get(), kConflictsName, S_IRWXU) == 0 && geteuid() == 0) {
    [[maybe_unused]] const int given =
        fchownat(root.opened.get(), kConflictsName, root.stamp.uid, root.stamp.gid, AT_SYMLINK_NOFOLLOW);
  }
  Result<Place> place = tree_.place(copy, true);
  if (!place.ok()) return std::nullopt;
  ++count_;
  size_bytes_ += size_bytes;
  return std::move(place).value();
}

std::string conflicts_warning(FileTree& tree, const KnownFiles& known) {
  for (const FileTree::Root& root : tree.roots()) {
    const std::string top = root.key + "/" + kConflictsName;
    const auto [first, end] = range_below(known, top);
    if (first == end) continue;
    return "two containers have changed the same files, and the versions that gave way are in " + tree.shown(top) +
           ". Take what you need, and remove that directory";
  }
  return "";
}

}  // namespace litefs
