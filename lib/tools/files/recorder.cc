#include "tools/files/recorder.h"

#include <algorithm>

#include "base/unit_text.h"
#include "env/clock.h"
#include "tools/files/placing.h"

namespace litefs {
namespace {

constexpr uint64_t kTransactionBytesMax = uint64_t{8} << 20;
constexpr int64_t kExactWithinMs = 250;
constexpr int kLatePassesMax = 3;
// A directory that is renamed again and again spoils every copy.
constexpr int kPassesMax = 1000;
constexpr int64_t kLookAheadEveryMs = 50;
// A large file that stays open is copied more rarely, as each copy reads all of it.
constexpr uint64_t kOpenBytesPerMs = 5000;
constexpr uint64_t kRereadBytesMax = uint64_t{16} << 20;
constexpr int64_t kLateShownMs = 60'000;
constexpr size_t kLateShownMax = 10;

// How many chunks a file that has grown still shares with its stored version, without reading them all. Else each line
// of a large log would cost each response the time to read it. Only a log is trusted to change at its end alone.
Result<size_t> chunks_before_growth(const Place& place, int file, const FileEntry& old) {
  const size_t count = old.size_bytes / kChunkBytes;
  const std::string& path = place.shown();
  if (count <= 2 || !(path.ends_with(".log") || parent_path_of(path).ends_with("/log"))) return size_t{0};
  for (const size_t number : {size_t{0}, count - 1}) {
    std::string hash;
    TRY(place.read_chunks(file, number * kChunkBytes, (number + 1) * kChunkBytes, [&](ByteView chunk) {
      hash = chunk_hash(chunk);
      return Status();
    }));
    if (old.content.size() < count * kChunkHashBytes ||
        hash != old.content.substr(number * kChunkHashBytes, kChunkHashBytes))
      return size_t{0};
  }
  return count;
}

}  // namespace

// ---- a round ----

Status Recorder::run_round(Archive& archive, ArchiveRound& head) {
  Changes& changes = parts_.changes;
  Round round{archive, head};
  Status done = fill(round);
  if (done.ok()) done = commit(round, head);
  archive.end();
  if (done.ok()) return {};
  for (const Copy& copy : round.copies) changes.give_back(copy.path);
  for (const auto& [path, entry] : round.staged) {
    parts_.known.erase(path);
    changes.owe(path,
                {.is_certain = true, .must_read = true, .is_deep = entry && entry->kind != FileEntry::Kind::kFile});
  }
  ahead_.clear();
  has_looked_for_unused_ = false;
  return done;
}

Status Recorder::fill(Round& round) {
  Changes& changes = parts_.changes;
  const auto is_awaited = [](const auto& change) { return change.second.need.is_awaited; };
  round.began_ns = file_clock_ns();
  TRY(accept_copies(round));
  changes.await_owed();
  int64_t late_from_ms = INT64_MAX;
  for (int passes = 0, late_passes = 0; passes < kPassesMax; round.is_first_pass = false) {
    const bool is_late = steady_ms() >= late_from_ms;
    const bool has_awaited = std::ranges::any_of(changes.all(), is_awaited);
    late_passes = is_late && !has_awaited ? late_passes + 1 : 0;
    if (late_passes > (steady_ms() - kExactWithinMs > late_from_ms ? 1 : kLatePassesMax)) break;
    const bool has_worked = TRY(pass(round, is_late));
    if (!has_worked && !has_awaited) break;
    has_worked ? void(++passes) : changes.await_events();
    changes.read_events();
    TRY(accept_copies(round));
    late_from_ms = std::min(late_from_ms, steady_ms() + kExactWithinMs);
  }
  return {};
}

// False: no path was due.
Result<bool> Recorder::pass(Round& round, bool is_late) {
  std::vector<std::string> paths = parts_.changes.due(true);
  bool has_worked = false;
  for (size_t next = 0; next < paths.size(); ++next) {
    const std::string path = paths[next];
    if (!parts_.changes.is_due(path) || (is_late && !TRY(is_wanted_late(round, path)))) continue;
    has_worked = true;
    Result<std::optional<Copy>> copied = copy(round, path, paths);
    parts_.queue.add_progress();
    if (!round.archive_outcome.ok()) {
      parts_.changes.give_back(path);
      return round.archive_outcome.error();
    }
    if (copied.ok()) {
      if (copied.value()) round.copies.push_back(std::move(*copied.value()));
    } else if (copied.error().code() == ErrorCode::kNotFound ||
               (copied.error().code() == ErrorCode::kNoSpace && round.is_first_pass)) {
      // The name has changed meanwhile, or the removals of this pass may make room.
      parts_.changes.give_back(path);
    } else {
      parts_.changes.fail(path, copied.error().message());
    }
  }
  return has_worked;
}

Result<bool> Recorder::is_wanted_late(Round& round, const std::string& path) {
  if (parts_.changes.all().at(path).need.is_awaited) return true;
  const std::optional<FileEntry> stored = TRY(view(round, path));
  if (!stored || stored->kind != FileEntry::Kind::kDirectory) return !stored;
  const Result<std::optional<FileStamp>> stamp = parts_.tree.stamp(path);
  return stamp.ok() && stamp.value() && stamp.value()->is_directory();
}

Status Recorder::accept_copies(Round& round) {
  for (const Copy& copy : round.copies) {
    const bool is_file = copy.entry && copy.entry->kind == FileEntry::Kind::kFile;
    if (!parts_.changes.finish(copy.path)) {
      if (is_file) ahead_[copy.path] = copy.entry->content;
      continue;
    }
    if (copy.is_news) TRY(stage(round, copy.path, copy.entry));
    copy.entry ? void(parts_.known[copy.path] = copy.known) : void(parts_.known.erase(copy.path));
  }
  round.copies.clear();
  owe_other_names(round);
  for (const Changes::Move& move : parts_.changes.take_moves()) TRY(stage_move(round, move));
  round.growth_bytes = round.growth_count = 0;
  for (const auto& [path, entry] : round.staged) {
    if (bytes_max_ == 0 && round.head.count + round.staged.size() < kEntriesMax / 2) break;
    const std::optional<FileEntry> old = TRY(round.archive.find(path));
    round.growth_bytes += static_cast<int64_t>((entry ? entry->size_bytes : 0) - (old ? old->size_bytes : 0));
    round.growth_count += int{entry.has_value()} - int{old.has_value()};
  }
  return {};
}

uint64_t Recorder::stamp_of_content(const Round& round) {
  std::string hash = std::to_string(round.head.stamp);
  for (const auto& [path, entry] : round.staged)
    hash =
        chunk_hash(as_bytes(hash.append(path).append(entry ? entry->content + std::to_string(entry->mtime_ns) : "")));
  return load_le64(as_bytes(chunk_hash(as_bytes(hash))).data()) | 1U;
}

Status Recorder::commit(Round& round, ArchiveRound& head) {
  Archive& archive = round.archive;
  const auto is_owed = [](const auto& change) { return change.second.need.is_owed; };
  ArchiveRound next = head;
  next.number = head.number + 1;
  next.stamp = system_random()->nonzero_u64();
  next.writer = writer_;
  next.began_ms = round.began_ns / 1'000'000;
  next.is_exact = std::ranges::none_of(parts_.changes.all(), is_owed);
  bool has_changed = false;
  for (const auto& [path, entry] : round.staged) {
    if (!has_changed && TRY(archive.find(path)) == entry) continue;
    has_changed = true;
    TRY(archive.begin_writing(head));
    TRY(archive.put(path, entry, next, maybe_unused_));
    parts_.queue.add_progress();
  }
  if (writer_ == 0) std::tie(next.stamp, next.began_ms) = std::pair(stamp_of_content(round), 0);
  if (has_changed) TRY(archive.add_round(next));
  if (!std::exchange(has_looked_for_unused_, true)) maybe_unused_.merge(TRY(archive.unused_chunks()));
  std::erase_if(ahead_, [this](const auto& file) { return !parts_.changes.all().contains(file.first); });
  std::set<std::string> kept;
  for (const auto& [path, hashes] : ahead_) {
    for (size_t at = 0; at < hashes.size(); at += kChunkHashBytes)
      kept.insert(maybe_unused_.extract(hashes.substr(at, kChunkHashBytes)));
  }
  for (const std::string& hash : std::exchange(maybe_unused_, std::move(kept))) {
    TRY(archive.begin_writing(head));
    TRY(archive.drop_if_unused(hash));
    parts_.queue.add_progress();
  }
  TRY(archive.commit());
  if (has_changed) head = next;
  return {};
}

// ---- the archive as the round will leave it ----

Result<std::optional<FileEntry>> Recorder::view(Round& round, const std::string& path) {
  const auto staged = round.staged.find(path);
  Result<std::optional<FileEntry>> found = staged != round.staged.end() ? staged->second : round.archive.find(path);
  if (!found.ok()) round.archive_outcome = found.error();
  return found;
}

Result<std::map<std::string, FileEntry>> Recorder::view_tree(Round& round, const std::string& path) {
  std::map<std::string, FileEntry> entries;
  const std::optional<FileEntry> top = TRY(view(round, path));
  if (top && top->kind == FileEntry::Kind::kDirectory) {
    TRY(round.archive.each(path, [&](const std::string& below, const FileEntry& entry) {
      entries[below] = entry;
      return Status();
    }));
    for (auto [at, end] = range_below(round.staged, path); at != end; ++at) {
      const auto& [below, entry] = *at;
      entry ? void(entries[below] = *entry) : void(entries.erase(below));
    }
  }
  if (top) entries[path] = *top;
  return entries;
}

Status Recorder::stage(Round& round, const std::string& path, const std::optional<FileEntry>& entry) {
  if (!entry || entry->kind != FileEntry::Kind::kDirectory) {
    for (const auto& [below, old] : TRY(view_tree(round, path))) {
      round.staged[below].reset();
      parts_.known.erase(below);
    }
  }
  if (entry) round.staged[path] = entry;
  return {};
}

Status Recorder::stage_move(Round& round, const Changes::Move& move) {
  const std::map<std::string, FileEntry> entries = TRY(view_tree(round, move.from));
  if (entries.empty()) return {};
  TRY(stage(round, move.to, std::nullopt));
  for (const auto& [path, entry] : entries) {
    const std::string to = move.to + path.substr(move.from.size());
    round.staged[path].reset();
    round.staged[to] = entry;
    auto known = parts_.known.extract(path);
    if (known) parts_.known[to] = known.mapped();
  }
  return {};
}

// ---- one path ----

Result<std::optional<Recorder::Copy>> Recorder::copy(Round& round, const std::string& path,
                                                     std::vector<std::string>& more) {
  FileTree& tree = parts_.tree;
  const Change change = parts_.changes.take(path);
  const std::optional<FileStamp> stamp = tree.is_left_out(path) ? std::nullopt : TRY(tree.stamp(path));
  // A name that has come with its directory has an earlier ctime than its change.
  const int64_t changed_ns = stamp ? std::max(stamp->ctime_ns, change.since_file_ns) : INT64_MAX;
  round.began_ns = std::min(round.began_ns, changed_ns);
  // A top directory that has gone is missing, and not emptied.
  if (!stamp) return std::optional(Copy{.path = path, .is_news = !is_root_path(path)});
  if (stamp->kind() == FileEntry::Kind::kFile) return copy_file(round, path, change, *stamp);
  const std::optional<FileEntry> old = TRY(view(round, path));
  TRY(check_limits(round, path, *stamp, old));
  const FileTree::Root& root = *tree.root_of(path);
  FileEntry entry = entry_of(*stamp, root.stamp);
  if (stamp->is_directory()) {
    const std::vector<std::string> names =
        TRY(parts_.changes.look_into(path, change.taken.value_or(Need()), parts_.known));
    more.insert(more.end(), names.begin(), names.end());
    if (is_root_path(path)) entry.content = tree.restore_place(root);
  } else {
    entry.content = TRY(TRY(tree.place(path)).read_link());
    tree.note_link(path);
  }
  round.growth_count += old ? 0 : 1;
  return std::optional(Copy{path, entry, KnownFile::of(*stamp, entry)});
}

Result<std::optional<Recorder::Copy>> Recorder::copy_file(Round& round, const std::string& path, const Change& change,
                                                          const FileStamp& stamp) {
  const Need need = change.taken.value_or(Need());
  const FileTree::Use use = parts_.tree.use_of(path);
  // An earlier copy stays until the next start, by which time the database itself has been replicated.
  if (use == FileTree::Use::kDatabase) return std::optional(Copy{.path = path, .is_news = need.is_deep});
  if (use == FileTree::Use::kNewDatabase || (use == FileTree::Use::kUnsure && !change.is_forced)) {
    parts_.changes.put_off(path, Changes::kOpenCopyMs);
    return std::optional<Copy>();
  }
  if (puts_off(path, change, stamp)) return std::optional<Copy>();
  const std::optional<FileEntry> old = TRY(view(round, path));
  TRY(check_limits(round, path, stamp, old));
  const int64_t began_ns = file_clock_ns();
  const Place place = TRY(parts_.tree.place(path));
  const Descriptor file = TRY(place.open(FileEntry::Kind::kFile));
  const FileStamp opened = TRY(stamp_at(file.get(), "", place.shown())).value_or(stamp);
  FileEntry entry = entry_of(opened, parts_.tree.root_of(path)->stamp);
  const auto known = parts_.known.find(path);
  const bool is_in_place = known != parts_.known.end() && known->second.stamp.is_same_inode(opened);
  if (!need.must_read && old && is_in_place && known->second.has_content_of(*old) &&
      known->second.stamp.size_bytes == opened.size_bytes && known->second.stamp.mtime_ns == opened.mtime_ns) {
    entry.content = old->content;
  } else {
    const bool has_grown = old && is_in_place && old->size_bytes < opened.size_bytes;
    const size_t kept = has_grown ? TRY(chunks_before_growth(place, file.get(), *old)) : 0;
    if (kept != 0) entry.content = old->content.substr(0, kept * kChunkHashBytes);
    entry.size_bytes = kept * kChunkBytes;
    TRY(place.read_chunks(file.get(), entry.size_bytes, opened.size_bytes, [&](ByteView chunk) {
      entry.size_bytes += chunk.size();
      return store_chunk(round, chunk, entry.content);
    }));
  }
  if (opened.links > 1 && old != entry) round.linked[{opened.device, opened.inode}] = {opened, need.is_awaited};
  change.is_forced ? void(late_ms_[path] = steady_ms()) : void(late_ms_.erase(path));
  round.growth_bytes += static_cast<int64_t>(entry.size_bytes - (old ? old->size_bytes : 0));
  round.growth_count += old ? 0 : 1;
  Copy copy{path, entry, KnownFile::of(opened, entry)};
  copy.known.is_recent = opened.ctime_ns >= began_ns && opened.size_bytes <= kRereadBytesMax;
  return std::optional(std::move(copy));
}

bool Recorder::puts_off(const std::string& path, const Change& change, const FileStamp& stamp) {
  const int64_t left_ms =
      change.since_ms + Changes::kOpenCopyMs + static_cast<int64_t>(stamp.size_bytes / kOpenBytesPerMs) - steady_ms();
  if (left_ms <= 0 || (change.taken && change.taken->is_owed)) return false;
  late_ms_[path] = steady_ms();
  parts_.changes.put_off(path, left_ms);
  return true;
}

Status Recorder::check_limits(const Round& round, const std::string& path, const FileStamp& stamp,
                              const std::optional<FileEntry>& old) const {
  const auto refuse = [&](const std::string& why) {
    constexpr size_t kShownBytesMax = 300;
    return Error(ErrorCode::kNoSpace, parts_.tree.shown(path).substr(0, kShownBytesMax) + " is not stored: " + why);
  };
  const uint64_t size_bytes = stamp.kind() == FileEntry::Kind::kFile ? stamp.size_bytes : 0;
  const uint64_t old_bytes = old ? old->size_bytes : 0;
  if (path.size() > kEntryPathBytesMax)
    return refuse("its path has over " + std::to_string(kEntryPathBytesMax) + " bytes");
  if (size_bytes > kEntryBytesMax) return refuse("it has over 100 GB");
  if (!old && round.head.count + static_cast<uint64_t>(round.growth_count) >= kEntriesMax)
    return refuse("there are " + std::to_string(kEntriesMax) + " files already");
  const uint64_t total_bytes =
      round.head.size_bytes + static_cast<uint64_t>(round.growth_bytes) + size_bytes - old_bytes;
  if (bytes_max_ == 0 || size_bytes <= old_bytes || total_bytes <= bytes_max_) return {};
  return refuse("the files would pass files.max-size, " + size_text(bytes_max_));
}

Status Recorder::store_chunk(Round& round, ByteView chunk, std::string& hashes) {
  const std::string hash = chunk_hash(chunk);
  hashes += hash;
  const auto store = [&]() -> Status {
    TRY(round.archive.begin_writing(round.head));
    const size_t stored_bytes = TRY(round.archive.add_chunk(hash, chunk)) ? chunk.size() : 0;
    if (stored_bytes != 0) maybe_unused_.insert(hash);
    parts_.queue.add_progress(stored_bytes);
    round.uncommitted_bytes += stored_bytes;
    if (round.uncommitted_bytes + kChunkBytes <= kTransactionBytesMax) return {};
    round.uncommitted_bytes = 0;
    return round.archive.commit();
  };
  return round.archive_outcome = store();
}

// A write raises an event only for the name by which the file was opened.
void Recorder::owe_other_names(Round& round) {
  const auto linked = std::exchange(round.linked, {});
  if (linked.empty()) return;
  for (const auto& [path, known] : parts_.known) {
    const auto found = linked.find({known.stamp.device, known.stamp.inode});
    if (found == linked.end()) continue;
    const auto& [stamp, is_awaited] = found->second;
    if (known.stamp != stamp) parts_.changes.owe(path, {.must_read = true, .is_awaited = is_awaited});
  }
}

// ---- open files ----

bool Recorder::may_store_ahead() {
  if (steady_ms() < next_look_ahead_ms_) return false;
  for (const auto& [path, change] : parts_.changes.all()) {
    if (!change.is_open || !change.trouble.empty()) continue;
    const Result<std::optional<FileStamp>> stamp = parts_.tree.stamp(path);
    const auto ahead = ahead_.find(path);
    const auto known = parts_.known.find(path);
    if (ahead == ahead_.end() && known != parts_.known.end() && known->second.stamp.size_bytes > kTransactionBytesMax)
      continue;  // most of it is stored
    const uint64_t done_bytes = ahead == ahead_.end() ? 0 : ahead->second.size() / kChunkHashBytes * kChunkBytes;
    if (!stamp.ok() || !stamp.value() || stamp.value()->size_bytes < done_bytes + kTransactionBytesMax / 2) continue;
    if (parts_.tree.use_of(path) != FileTree::Use::kOrdinary) continue;
    ahead_path_ = path;
    return true;
  }
  next_look_ahead_ms_ = steady_ms() + kLookAheadEveryMs;
  return false;
}

Status Recorder::store_ahead(Archive& archive, const ArchiveRound& head) {
  Round round{archive, head};
  const std::string& path = ahead_path_;
  const auto store = [&]() -> Status {
    const Place place = TRY(parts_.tree.place(path));
    const Descriptor file = TRY(place.open(FileEntry::Kind::kFile));
    const FileStamp stamp = TRY(stamp_at(file.get(), "", place.shown())).value_or(FileStamp());
    TRY(check_limits(round, path, stamp, TRY(view(round, path))));
    std::string& hashes = ahead_[path];
    const uint64_t begin = hashes.size() / kChunkHashBytes * kChunkBytes;
    const uint64_t end = std::clamp(stamp.size_bytes / kChunkBytes * kChunkBytes, begin, begin + kTransactionBytesMax);
    return place.read_chunks(file.get(), begin, end, [&](ByteView chunk) { return store_chunk(round, chunk, hashes); });
  };
  // The file's own trouble is told when it is due.
  if (!store().ok()) next_look_ahead_ms_ = steady_ms() + Changes::kOpenCopyMs;
  if (round.archive_outcome.ok()) round.archive_outcome = archive.commit();
  archive.end();
  return round.archive_outcome;
}

std::vector<std::string> Recorder::late_files() {
  const int64_t now_ms = steady_ms();
  std::erase_if(late_ms_, [&](const auto& file) {
    return now_ms - file.second > kLateShownMs && !parts_.changes.all().contains(file.first);
  });
  std::vector<std::string> paths;
  for (auto at = late_ms_.begin(); at != late_ms_.end() && paths.size() < kLateShownMax; ++at)
    paths.push_back(parts_.tree.shown(at->first));
  return paths;
}

}  // namespace litefs
