#include "files/stray_changes.h"

namespace litefs {
namespace {

// With more paths, all are forgotten.
constexpr size_t kSeenStraysMax = 10'000;
constexpr uint64_t kRoutineAfterTimes = 3;
constexpr int64_t kRoutineWarningMs = 600'000;

// A session is rewritten as often as a cache, and may lie among caches. But a log-out must not be undone.
bool is_routine_change(const std::string& path, uint64_t times) {
  if (path.contains("sess")) return false;
  return times >= kRoutineAfterTimes || path.contains("cache");
}

}  // namespace

void StrayChanges::notice(const std::string& path) {
  FileTree& tree = parts_.tree;
  if (duty_ == Duty::kNone || is_root_path(path) || tree.is_left_out(path)) return;
  const Result<std::optional<FileStamp>> found = tree.stamp(path);
  if (!found.ok()) return;
  const std::optional<FileStamp>& stamp = found.value();
  const auto known = parts_.known.find(path);
  if (known == parts_.known.end() ? !stamp : stamp && stamp->is_unchanged(known->second.stamp)) return;
  if (const auto excused = excused_.find(path); stamp && excused != excused_.end()) {
    FileStamp before = excused->second;
    // Removing one name of a file changes the ctime of its others.
    if (std::exchange(before.links, stamp->links) != stamp->links) before.ctime_ns = stamp->ctime_ns;
    if (stamp->is_unchanged(before)) return;
  }
  // The node removes a database's file, or begins it, without any header to tell by.
  if (tree.use_of(path) != FileTree::Use::kOrdinary || ((!stamp || stamp->size_bytes == 0) && tree.is_reserved(path)))
    return;
  if (seen_.size() == kSeenStraysMax && !seen_.contains(path)) seen_.clear();
  Seen& seen = seen_[path];
  const bool is_same = stamp && seen.stamp ? stamp->is_unchanged(*seen.stamp) : stamp == seen.stamp;
  if (is_same && !seen.is_undone) return;
  seen.stamp = stamp;
  seen.is_undone = false;
  count(path, seen);
}

void StrayChanges::count(const std::string& path, Seen& seen) {
  const bool is_log = is_named_as_log(path);
  const bool is_routine = seen.stamp && is_routine_change(path, seen.times);
  if (!is_log) parts_.queue.add_stray(/*is_vital=*/!is_routine);
  if (duty_ >= Duty::kLearn && seen.stamp) ++seen.times;
  if (duty_ < Duty::kTell) return;
  last_ = parts_.tree.shown(path);
  // The node makes a database's folder before the archive has it. The files in any other new folder are told of.
  if (seen.stamp && seen.stamp->is_directory() && !parts_.known.contains(path)) return;
  if (!is_log && !is_routine) vital_ = {last_, steady_ms() + kRoutineWarningMs};
  if ((!is_log && !is_routine) || (steady_ms() < warns_until_ms_ && last_ != routine_)) return;
  routine_ = last_;
  warns_until_ms_ = steady_ms() + kRoutineWarningMs;
}

void StrayChanges::excuse(const std::set<std::string>& paths, int64_t began_ns) {
  excused_.clear();
  for (const std::string& path : paths) {
    const Result<std::optional<FileStamp>> found = parts_.tree.stamp(path);
    if (found.ok() && found.value() && found.value()->ctime_ns <= began_ns) excused_[path] = *found.value();
    parts_.queue.add_progress();
  }
}

void StrayChanges::note_undone(const std::string& path) {
  excused_.erase(path);
  if (const auto seen = seen_.find(path); seen != seen_.end()) seen->second.is_undone = true;
}

bool StrayChanges::notice_changes() {
  if (duty_ == Duty::kNone) return false;
  bool hears_all = true;
  for (const auto& [path, change] : parts_.changes.all()) {
    if (!change.is_held) notice(path);
    // Further writes to an open file are noise.
    if (change.is_open && !is_named_as_log(path)) hears_all = false;
  }
  return hears_all;
}

void StrayChanges::end_look() {
  parts_.queue.set_strays_counted(notice_changes());
  parts_.queue.answer_look(look_);
}

std::string StrayChanges::recent() const {
  return duty_ >= Duty::kTell && steady_ms() < vital_.second ? vital_.first : "";
}

std::string StrayChanges::warning() const {
  if (duty_ < Duty::kTell || steady_ms() >= warns_until_ms_) return "";
  return "changes to " + routine_ + " do not last on this replica. For a log or a cache, set files.exclude: [\"" +
         literal_pattern(routine_) + "\"], or name its folder; else list the paths that write it in " +
         "proxy.always-forward";
}

}  // namespace litefs
