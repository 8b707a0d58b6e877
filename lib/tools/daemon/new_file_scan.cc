#include "tools/daemon/new_file_scan.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>
#include <filesystem>
#include <utility>

#include "config/options.h"
#include "env/birth_time.h"
#include "env/pid_namespace.h"
#include "env/process.h"
#include "files/file_tree.h"
#include "tools/daemon/process_tree.h"

namespace litefs {
namespace {

constexpr int kDirectoriesPerStep = 100;
constexpr size_t kPendingDirectoriesMax = 100'000;
constexpr int kFilesPerDirectoryMax = 2000;

bool has_overlay_root() {
  const Result<std::unique_ptr<File>> root = posix_file_system()->open("/", OpenMode::kReadOnly);
  return root.ok() && is_on_overlay(*root.value());
}

bool is_for_programs(const std::filesystem::path& directory) {
  constexpr const char* kPlaces[] = {"/boot", "/nix", "/snap", "/usr/include", "/usr/lib", "/usr/share"};
  return std::ranges::count(kPlaces, directory.native()) != 0 || directory.filename() == "node_modules";
}

// Asks no server: that of a network's volume, or of the node's own mount, may never answer.
bool read_cached_status(const char* path, struct statx& status) {
  return statx(AT_FDCWD, path, AT_SYMLINK_NOFOLLOW | AT_NO_AUTOMOUNT | AT_STATX_DONT_SYNC, STATX_BASIC_STATS,
               &status) == 0;
}

int64_t modified_ns(const struct statx& status) {
  return status.stx_mtime.tv_sec * 1'000'000'000 + status.stx_mtime.tv_nsec;
}

// A files.dir, a data directory or a backup. Their content tells, as they may have further paths.
bool is_kept_by_a_node(const std::string& directory) {
  const auto has = [&](const char* name) {
    struct statx status = {};
    return read_cached_status((directory + "/" + name).c_str(), status);
  };
  return has(kMarkerName) || (has("meta") && has("lock")) || has("format");
}

}  // namespace

NewFileScan::NewFileScan(const FilesOptions& options, Skips skips)
    : options_(options),
      skips_(std::move(skips)),
      sees_all_processes_(is_in_first_pid_namespace("/proc/self") == true),
      sees_all_writers_(sees_all_processes_ || has_overlay_root()),
      since_ns_(file_clock_ns()) {}

void NewFileScan::watch_writers() {
  if (!sees_all_writers_) return;
  until_ns_ = file_clock_ns();
  const std::vector<ListedProcess> own = descendants();
  users_.clear();
  for (const ListedProcess& process : own) {
    if (const std::optional<uint32_t> user = process.user(); user && !process.runs_this_program()) users_.insert(*user);
  }
  bool is_known = !users_.empty();
  uint64_t all_bytes = 0;
  for (const ListedProcess& process : is_known ? programs_besides(own) : std::vector<ListedProcess>()) {
    if (const std::optional<uint32_t> user = process.user(); !user || !users_.contains(*user)) continue;
    const std::optional<uint64_t> bytes = process.written_bytes();
    is_known = is_known && bytes.has_value();
    all_bytes += bytes.value_or(0);
  }
  if (std::exchange(strangers_bytes_, all_bytes) != all_bytes || !is_known) since_ns_ = file_clock_ns();
}

std::vector<NewFile> NewFileScan::step() {
  std::vector<NewFile> found;
  if (since_ns_ >= until_ns_) return found;
  if (pending_.empty()) pending_.emplace_back("/");
  for (int count = 0; count < kDirectoriesPerStep && !pending_.empty(); ++count) {
    visit(pending_.front(), found);
    pending_.pop_front();
  }
  return found;
}

bool NewFileScan::may_enter_volume(const std::string& directory) const {
  const auto lies_there = [&](const FilesOptions::Directory& each) { return is_inside(each.path, directory); };
  return sees_all_processes_ || std::ranges::any_of(options_.directories, lies_there);
}

void NewFileScan::visit(const std::string& directory, std::vector<NewFile>& found) {
  namespace fs = std::filesystem;
  struct statx parent = {}, child = {};
  if (is_for_programs(directory) || skips_(directory) || is_kept_by_a_node(directory) ||
      !read_cached_status(directory.c_str(), parent))
    return;
  int files_left = modified_ns(parent) > since_ns_ ? kFilesPerDirectoryMax : 0;
  std::error_code error, gone;
  for (fs::directory_iterator at(directory, error), end; !error && at != end; at.increment(error)) {
    if (at->is_symlink(gone)) continue;
    const bool is_directory = at->is_directory(gone);
    if (is_directory ? pending_.size() >= kPendingDirectoriesMax : files_left == 0) continue;
    if (!read_cached_status(at->path().c_str(), child)) continue;
    if (is_directory) {
      const bool is_same_disk =
          child.stx_dev_major == parent.stx_dev_major && child.stx_dev_minor == parent.stx_dev_minor;
      // File systems without a block device have the major number 0.
      if (is_same_disk || (child.stx_dev_major != 0 && may_enter_volume(at->path()))) pending_.push_back(at->path());
      continue;
    }
    --files_left;
    if (users_.contains(child.stx_uid) && modified_ns(child) > since_ns_ && modified_ns(child) < until_ns_)
      found.push_back({at->path(), modified_ns(child)});
  }
}

}  // namespace litefs
