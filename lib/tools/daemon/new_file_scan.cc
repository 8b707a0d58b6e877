#include "tools/daemon/new_file_scan.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>
#include <filesystem>
#include <utility>

#include "env/birth_time.h"
#include "env/process.h"
#include "files/place.h"

namespace litefs {
namespace {

constexpr int kDirectoriesPerStep = 100;
constexpr size_t kPendingDirectoriesMax = 100'000;
constexpr int kFilesPerDirectoryMax = 2000;
constexpr const char* kFirstPidNamespaceName = "pid:[4026531836]";

bool sees_all_writers() {
  const Result<std::unique_ptr<File>> root = posix_file_system()->open("/", OpenMode::kReadOnly);
  return pid_namespace() == kFirstPidNamespaceName || (root.ok() && is_on_overlay(*root.value()));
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

// File systems without a block device have the major number 0.
bool is_on_same_or_local_disk(const struct statx& child, const struct statx& parent) {
  return child.stx_dev_major != 0 || (parent.stx_dev_major == 0 && child.stx_dev_minor == parent.stx_dev_minor);
}

}  // namespace

NewFileScan::NewFileScan(Skips skips)
    : skips_(std::move(skips)), sees_all_writers_(sees_all_writers()), since_ns_(file_clock_ns()) {}

void NewFileScan::watch_writers(const std::vector<ListedProcess>& processes) {
  if (!sees_all_writers_) return;
  users_.clear();
  for (const ListedProcess& process : processes) {
    if (const std::optional<uint32_t> user = process.user(); user && !process.runs_this_program()) users_.insert(*user);
  }
  const int64_t began_ns = file_clock_ns();
  uint64_t bytes = 0;
  for (const ListedProcess& process : users_.empty() ? std::vector<ListedProcess>() : programs_besides(processes)) {
    if (const std::optional<uint32_t> user = process.user(); user && users_.contains(*user))
      bytes += process.written_bytes();
  }
  if (std::exchange(strangers_bytes_, bytes) != bytes || users_.empty()) since_ns_ = file_clock_ns();
  until_ns_ = began_ns;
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

void NewFileScan::visit(const std::string& directory, std::vector<NewFile>& found) {
  namespace fs = std::filesystem;
  struct statx parent = {}, child = {};
  if (is_for_programs(directory) || skips_(directory) || !read_cached_status(directory.c_str(), parent)) return;
  int files_left = modified_ns(parent) > since_ns_ ? kFilesPerDirectoryMax : 0;
  std::error_code error, gone;
  for (fs::directory_iterator at(directory, error), end; !error && at != end; at.increment(error)) {
    if (at->is_symlink(gone)) continue;
    const bool is_directory = at->is_directory(gone);
    if (is_directory ? pending_.size() >= kPendingDirectoriesMax : files_left == 0) continue;
    if (!read_cached_status(at->path().c_str(), child)) continue;
    if (is_directory) {
      if (is_on_same_or_local_disk(child, parent)) pending_.push_back(at->path());
      continue;
    }
    --files_left;
    if (users_.contains(child.stx_uid) && modified_ns(child) > since_ns_ && modified_ns(child) < until_ns_)
      found.push_back({at->path(), modified_ns(child)});
  }
}

}  // namespace litefs
