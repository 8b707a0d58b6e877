#include "files/database_attributes.h"

#include <cerrno>
#include <utility>

#include "env/birth_time.h"
#include "files/attributes.h"

namespace litefs {

Result<Descriptor> DatabaseAttributes::open_database(const std::string& path, const Place& place) const {
  if (parts_.tree.use_of(path) == FileTree::Use::kOrdinary) return errno_error(ENOENT, "read " + place.shown());
  return place.open(FileEntry::Kind::kFile);
}

Status DatabaseAttributes::read(Archive& archive) {
  const std::map<std::string, std::string> before = std::exchange(stored_, TRY(archive.database_attributes()));
  for (const auto& [path, attributes] : before) {
    if (!stored_.contains(path)) to_place_.insert(path);
  }
  for (const auto& [path, attributes] : stored_) {
    if (!before.contains(path) || before.at(path) != attributes) to_place_.insert(path);
  }
  return {};
}

void DatabaseAttributes::place() {
  for (const std::string& path : parts_.changes.take_touched_databases()) {
    if (stored_.contains(path)) to_place_.insert(path);
  }
  restored_from_ns_ = INT64_MAX;
  write_all(std::exchange(to_place_, {}));
}

void DatabaseAttributes::write_all(const std::set<std::string>& paths) {
  if (paths.empty()) return;
  for (const std::string& path : paths) {
    const auto write = [&]() -> Status {
      const Place place = TRY(parts_.tree.place(path));
      const auto wanted = stored_.find(path);
      return write_extended_attributes(TRY(open_database(path, place)).get(), place,
                                       wanted == stored_.end() ? "" : wanted->second, true);
    };
    if (!parts_.tree.is_left_out(path, false)) static_cast<void>(write().ok());
  }
  // Else a file that refuses them would be tried without end, as each try raises an event.
  parts_.changes.read_events();
  for (const std::string& path : parts_.changes.take_touched_databases()) {
    if (!paths.contains(path)) parts_.changes.touch_database(path);
  }
}

bool DatabaseAttributes::find_news() {
  const int64_t restored_from_ns = std::exchange(restored_from_ns_, INT64_MAX);
  std::set<std::string> restored;
  for (const std::string& path : parts_.changes.take_touched_databases()) {
    const auto stored = stored_.find(path);
    const auto read = [&]() -> Result<std::string> {
      const Place place = TRY(parts_.tree.place(path));
      const Descriptor file = TRY(open_database(path, place));
      std::string found = TRY(read_extended_attributes(file.get(), place));
      const int64_t birth_ns = birth_time_ns(file.get());
      const bool is_restored = birth_ns != 0 && birth_ns >= restored_from_ns;
      if (!found.empty() || stored == stored_.end() || !is_restored) return found;
      restored.insert(path);
      return stored->second;
    };
    const Result<std::string> found = read();
    if (!found.ok() && found.error().code() != ErrorCode::kNotFound) continue;
    const std::string attributes = found.ok() ? found.value() : "";
    const bool is_same = attributes == (stored == stored_.end() ? "" : stored->second);
    is_same ? void(news_.erase(path)) : void(news_[path] = attributes);
  }
  write_all(restored);
  return !news_.empty();
}

Status DatabaseAttributes::store(Archive& archive, const ArchiveRound& head) {
  TRY(archive.write(head, [&]() -> Status {
    for (const auto& [path, attributes] : news_) TRY(archive.put_database_attributes(path, attributes));
    return {};
  }));
  for (const auto& [path, attributes] : std::exchange(news_, {}))
    attributes.empty() ? void(stored_.erase(path)) : void(stored_[path] = attributes);
  return {};
}

}  // namespace litefs
