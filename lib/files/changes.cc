#include "files/changes.h"

#include <algorithm>
#include <cerrno>

#include "env/file.h"
#include "sqlite/file_name.h"

namespace litefs {
namespace {

using Kind = TreeEvent::Kind;

constexpr int64_t kTroubleRetryMinMs = 1000;
constexpr int64_t kTroubleRetryMaxMs = 60'000;

}  // namespace

void Need::add(const Need& other) {
  is_owed = is_owed || other.is_owed;
  must_read = must_read || other.must_read;
  is_deep = is_deep || other.is_deep;
  is_awaited = is_awaited || other.is_awaited;
  is_unwatched = is_unwatched || other.is_unwatched;
  is_thorough = is_thorough || other.is_thorough;
}

// ---- watches ----

Status Changes::watch(const std::string& path, const Place& place) {
  const Descriptor opened = TRY(place.open(FileEntry::Kind::kDirectory));
  const std::string link = "/proc/self/fd/" + std::to_string(opened.get());
  Status added = watch_.add_directory(link, path, is_root_path(path));
  if (!added.ok() && added.error().code() == ErrorCode::kNoSpace && file_watches_.evict_oldest())
    added = watch_.add_directory(link, path, is_root_path(path));
  if (!added.ok() && added.error().code() != ErrorCode::kNoSpace)
    return Error(ErrorCode::kUnavailable,
                 errno_error(added.error().system_error(), "watch " + place.shown()).message());
  added.ok() ? void(unwatched_.erase(path)) : void(unwatched_.insert(path));
  removed_roots_.erase(path);
  return {};
}

void Changes::watch_marker(const FileTree::Root& root) {
  if (is_marker_watched_) return;
  const std::string marker = "/proc/self/fd/" + std::to_string(root.opened.get()) + "/" + kMarkerName;
  is_marker_watched_ = watch_.add_file(marker, kMarkerName, TreeWatch::Use::kRead).ok();
}

void Changes::unwatch_marker() {
  watch_.remove_file(kMarkerName);
  is_marker_watched_ = false;
}

// Those that are still there try again for a watch.
void Changes::owe_unwatched_directories() {
  for (const std::string& path : std::exchange(unwatched_, {})) owe(path, {.is_deep = true});
}

Result<std::vector<std::string>> Changes::look_into(const std::string& path, const Need& need,
                                                    const KnownFiles& known) {
  if (tree_.is_hollow(path)) return std::vector<std::string>();
  const Place place = TRY(tree_.place(path));
  TRY(watch(path, place));
  const Descriptor directory = TRY(place.open(FileEntry::Kind::kDirectory));
  std::vector<std::string> names = TRY(place.list()), owed;
  std::ranges::sort(names);
  const std::string start = path + "/";
  for (const std::string& name : names) {
    std::string child = start + name;
    const auto found = known.find(child);
    if (found == known.end() ? tree_.is_left_out(child) : !need.is_deep) continue;
    queue_.add_progress();
    const std::optional<FileStamp> stamp = TRY(stamp_at(directory.get(), name.c_str(), tree_.shown(child)));
    const bool is_directory = stamp && stamp->is_directory();
    const bool is_same = found != known.end() && stamp == found->second.stamp && !found->second.is_recent;
    if (is_same && !is_directory && !tree_.is_left_out(child)) continue;
    const auto changed = changes_.find(child);
    if (changed != changes_.end() && changed->second.is_open) continue;
    owe(child, {.must_read = true,
                .is_deep = is_directory,
                .is_awaited = need.is_awaited,
                .is_unwatched = !is_directory && unwatched_.contains(path)});
    owed.push_back(std::move(child));
  }
  for (auto [at, end] = range_below(known, path); at != end; ++at) {
    const std::string_view name = std::string_view(at->first).substr(start.size());
    if (name.contains('/') || std::binary_search(names.begin(), names.end(), name)) continue;
    owe(at->first, {.is_awaited = need.is_awaited});
    owed.push_back(at->first);
  }
  return owed;
}

// ---- events ----

void Changes::read_events() {
  const int64_t began_ns = file_clock_ns();
  queue_.drain([this](const inotify_event& raw) {
    // Half of a rename is no noise, as the other half may be of a name that is kept.
    bool is_noise = raw.len != 0 && (raw.mask & IN_MOVE) == 0;
    watch_.take(raw, [&](const TreeEvent& event) { is_noise = take_event(event) && is_noise; });
    for (const std::string& path : file_watches_.take(raw))
      take_event({raw.mask & IN_MODIFY ? Kind::kWritten : Kind::kClosed, path});
    return is_noise;
  });
  watch_.end_batch([this](const TreeEvent& event) {
    if (!take_event(event)) queue_.forget_noise();
  });
  drained_ns_ = began_ns;
}

bool Changes::take_event(const TreeEvent& event) {
  switch (event.kind) {
    case Kind::kLostTrack: take_loss_of_track(); break;
    case Kind::kUnmounted: has_unmount_ = true; break;
    case Kind::kFileUsed: marker_read_ms_ = steady_ms(); [[fallthrough]];
    case Kind::kFileGone: is_marker_watched_ = false; break;
    case Kind::kTopGone:
      take_departure(event.path, true);
      removed_roots_.insert(event.path);
      break;
    default: return take_event_of_name(event);
  }
  return false;
}

void Changes::take_loss_of_track() {
  // A close may have been dropped.
  for (auto& [path, change] : changes_) {
    spoil(change);
    if (std::exchange(change.is_open, false)) change.need.add({.must_read = true});
    change.is_late = change.is_refused = false;
  }
  retry_troubles();
  for (const FileTree::Root& root : tree_.roots()) owe(root.key, {.is_deep = true});
}

// Also notes what the event tells of a database.
bool Changes::is_nodes_business(const TreeEvent& event) {
  const std::string& path = event.path;
  if (tree_.is_left_out(path, event.is_directory)) return true;
  if (event.is_directory) return false;
  const bool is_of_content =
      event.kind == Kind::kWritten || event.kind == Kind::kClosed || event.kind == Kind::kAttributes;
  const FileKind kind = FileName::parse(path).kind;
  const bool is_main = kind == FileKind::kDatabase, is_reserved = tree_.is_reserved(path);
  if ((is_of_content || !is_main) && is_reserved && tree_.use_of(path) == FileTree::Use::kDatabase) {
    if (is_main && event.kind == Kind::kAttributes) touch_database(path);
    return true;
  }
  if (is_main && !is_of_content && is_reserved) touch_database(path);
  if ((kind == FileKind::kJournal || kind == FileKind::kWal) && event.kind == Kind::kRemoved) tree_.note_journal(path);
  return false;
}

bool Changes::take_event_of_name(const TreeEvent& event) {
  const std::string& path = event.path;
  const bool is_own = !is_nodes_business(event);
  if (event.kind == Kind::kMoved && !is_nodes_business({Kind::kLeft, event.from, event.is_directory})) {
    is_own ? take_move(event) : take_departure(event.from, event.is_directory);
    return false;
  }
  if (!is_own) return event.kind != Kind::kAttributes || !touched_databases_.contains(path);
  if (event.kind == Kind::kWritten) return event.is_directory || take_write(path);
  if (event.kind == Kind::kLeft) {
    take_departure(path, event.is_directory);
    return false;
  }
  Change& change = change_of(path);
  change.is_refused = false;
  if (event.kind == Kind::kAttributes) {
    if (!change.is_late) owe(path, {});
    return false;
  }
  change.is_open = change.is_late = false;
  if (event.kind != Kind::kClosed) logs_.erase(path);
  if (event.kind == Kind::kRemoved) file_watches_.forget(path);
  owe(path, {.must_read = true, .is_deep = event.is_directory});
  return false;
}

bool Changes::take_write(const std::string& path) {
  Change& change = change_of(path);
  if (change.is_open) return true;
  if (!change.is_tolerant) spoil(change);
  change.is_open = true;
  change.is_held = false;
  change.is_late = is_log(path);
  if (change.is_late) {
    change.due_ms = steady_ms() + kLateCopyMs;
  } else {
    change.is_refused = false;
    change.retry_ms = 0;
  }
  change.need.add({.is_owed = !change.is_late, .must_read = true});
  return false;
}

// A name has been renamed to a place that is not kept.
void Changes::take_departure(const std::string& path, bool is_directory) {
  change_of(path).is_open = false;
  logs_.erase(path);
  file_watches_.forget(path);
  owe(path, {.must_read = true, .is_deep = is_directory});
}

void Changes::take_move(const TreeEvent& event) {
  const std::string &from = event.from, &to = event.path;
  const auto moved = [&](const std::string& path) { return to + path.substr(from.size()); };
  std::vector<std::string> paths;
  if (changes_.contains(from)) paths.push_back(from);
  if (paths.empty() || event.is_directory) moves_.push_back({from, to});
  if (event.is_directory) {
    for (auto [at, end] = range_below(changes_, to); at != end; ++at) spoil(at->second);
    for (auto [at, end] = range_below(changes_, from); at != end; ++at) paths.push_back(at->first);
  }
  change_of(to).is_open = change_of(to).is_late = change_of(to).is_refused = false;
  for (const std::string& path : {from, to}) logs_.erase(path);
  file_watches_.move(from, to);
  for (const std::string& path : paths) {
    Change source = std::move(changes_.extract(path).mapped());
    spoil(source);
    Change& target = change_of(moved(path));
    target.need.add(source.need);
    target.is_open = source.is_open;
    target.need.add({.is_thorough = true});  // its old name is about to leave the archive
    target.since_file_ns = std::min(target.since_file_ns, source.since_file_ns);
  }
  const bool is_awaited = change_of(to).need.is_awaited;
  owe(to, {.is_deep = event.is_directory});
  owe(from, {.must_read = true, .is_deep = event.is_directory, .is_awaited = is_awaited});
}

// ---- the work ----

Change& Changes::change_of(const std::string& path) {
  const auto [at, is_new] = changes_.try_emplace(path);
  if (is_new) at->second = {.since_ms = steady_ms(), .since_file_ns = drained_ns_};
  return at->second;
}

void Changes::reset(int64_t since_file_ns) {
  read_events();
  changes_.clear();
  moves_.clear();
  queue_.forget_noise();
  drained_ns_ = since_file_ns;
}

void Changes::owe(const std::string& path, const Need& need) {
  Change& change = change_of(path);
  change.need.add(need);
  change.is_held = change.is_skipped = false;
  change.retry_ms = 0;
}

void Changes::owe_unwatched(const std::set<std::string>& files) {
  for (const std::string& path : files) owe(path, {.must_read = true, .is_unwatched = true});
}

void Changes::owe_open() {
  for (auto& [path, change] : changes_) {
    change.need.add({.is_thorough = true});
    change.is_late = change.is_open;
  }
}

void Changes::retry_troubles() {
  for (auto& [path, change] : changes_) change.retry_ms = 0;
}

void Changes::begin_round() {
  is_in_round_ = true;
  for (auto& [path, change] : changes_) {
    change.is_skipped = false;
    if (steady_ms() >= change.retry_ms) change.retry_ms = 0;
    change.need.is_owed = change.need.is_owed || is_ready(change, steady_ms());
    change.need.is_awaited = change.need.is_owed && change.retry_ms == 0;
  }
}

void Changes::spoil(Change& change) {
  if (change.taken) change.need.add(*change.taken);
  change.taken.reset();
  change.is_tolerant = false;
}

bool Changes::is_ready(const Change& change, int64_t now_ms) const {
  if (change.taken || now_ms < change.retry_ms || (change.is_skipped && is_in_round_)) return false;
  if (change.is_late) return change.need.is_owed || now_ms >= change.due_ms;
  return change.need.is_owed && (!change.is_open || is_in_round_ || now_ms >= change.since_ms + close_wait_ms_);
}

std::vector<std::string> Changes::due(bool with_held) const {
  const int64_t now_ms = steady_ms();
  std::vector<std::string> paths;
  for (const auto& [path, change] : changes_) {
    if ((with_held || !change.is_held) && is_ready(change, now_ms)) paths.push_back(path);
  }
  return paths;
}

bool Changes::is_due(const std::string& path) const {
  const auto found = changes_.find(path);
  return found != changes_.end() && is_ready(found->second, steady_ms());
}

Change Changes::take(const std::string& path) {
  Change& change = changes_.at(path);
  change.need.is_owed = true;
  Change before = change;
  // The next write must be heard of.
  if (change.is_open) queue_.forget_noise();
  change.taken = std::exchange(change.need, {.is_owed = false});
  change.is_open = change.is_late = change.is_held = false;
  return before;
}

bool Changes::finish(const std::string& path) {
  const auto found = changes_.find(path);
  if (found == changes_.end() || !found->second.taken) return false;
  Change& change = found->second;
  if (!change.need.is_owed && !change.is_open) {
    changes_.erase(found);
    return true;
  }
  change.taken.reset();
  change.is_tolerant = change.is_refused = change.is_foreign = false;
  change.trouble.clear();
  change.since_ms = steady_ms();
  return true;
}

void Changes::give_back(const std::string& path) {
  if (const auto found = changes_.find(path); found != changes_.end()) spoil(found->second);
}

void Changes::skip(const std::string& path) {
  Change& change = changes_.at(path);
  spoil(change);
  change.need.is_awaited = false;
  change.is_open = change.is_skipped = true;
  change.since_ms = steady_ms();
}

void Changes::hold(const std::string& path) {
  give_back(path);
  changes_.at(path).is_held = true;
}

void Changes::put_off(const std::string& path, int64_t for_ms) {
  Change& change = changes_.at(path);
  spoil(change);
  change.need = {.is_owed = false, .must_read = true, .is_unwatched = change.need.is_unwatched};
  change.is_open = change.is_late = true;
  change.due_ms = change.due_ms > steady_ms() ? change.due_ms : steady_ms() + for_ms;
}

void Changes::fail(const std::string& path, const Error& why) {
  give_back(path);
  Change& change = changes_.at(path);
  change.need.is_awaited = false;
  change.trouble = why.message();
  change.is_foreign = is_lack_of_rights(why) && tree_.is_foreign(path);
  change.retry_ms = steady_ms() + std::clamp(steady_ms() - change.since_ms, kTroubleRetryMinMs, kTroubleRetryMaxMs);
  if (!std::exchange(change.is_refused, true) && !change.is_foreign) queue_.add_refusal();
}

int64_t Changes::done_until_ns() const {
  int64_t until_ns = drained_ns_;
  for (const auto& [path, change] : changes_) until_ns = std::min(until_ns, change.since_file_ns);
  return until_ns;
}

}  // namespace litefs
