#include "files/comparison.h"

#include "files/attributes.h"
#include "files/placing.h"
#include "sqlite/file_name.h"

namespace litefs {
namespace {

class Comparison {
 public:
  Comparison(const KeeperParts& parts, Archive& archive, const ComparisonTerms& terms, std::set<std::string>& to_place)
      : parts_(parts), archive_(archive), terms_(terms), to_place_(to_place) {}

  Result<uint64_t> run(const std::string& root) {
    root_ = parts_.tree.root_of(root)->stamp;
    TRY(look_at(root, root_, 0));
    for (std::vector<std::string> directories{root}; !directories.empty();) {
      const std::string directory = std::move(directories.back());
      directories.pop_back();
      Status listed = look_into(directory, directories);
      if (listed.ok()) continue;
      if (listed.error().system_error() == 0) return listed.error();
      // Whoever handles the change meets the trouble again, and tells of it.
      unlisted_.insert(directory);
      parts_.changes.owe(directory, {.is_deep = true});
    }
    TRY(archive_.each(root, [this](const std::string& path, const FileEntry& entry) {
      if (!parts_.known.contains(path) && !differing_.contains(path)) decide_missing(path, entry);
      parts_.queue.add_progress();
      return Status();
    }));
    return removed_;
  }

 private:
  bool has_archive_changed(const std::string& path) const { return !terms_.changed || terms_.changed->contains(path); }

  Status look_into(const std::string& path, std::vector<std::string>& directories) {
    const Place place = TRY(parts_.tree.place(path));
    TRY(parts_.changes.watch(path, place));
    const Descriptor directory = TRY(place.open(FileEntry::Kind::kDirectory));
    const uint64_t volume = TRY(place.stamp()).value_or(root_).device;
    const std::string start = path + "/";
    for (const std::string& name : TRY(place.list())) {
      const std::string child = start + name;
      if (name == parts_.tree.temporary_name()) unlinkat(directory.get(), name.c_str(), 0);
      if (parts_.tree.is_left_out(child)) continue;
      const auto look = [&] { return stamp_at(directory.get(), name.c_str(), parts_.tree.shown(child)); };
      std::optional<FileStamp> stamp = TRY(look());
      if (stamp && stamp->kind() == FileEntry::Kind::kFile &&
          (stamp->links > 1 || parts_.changes.file_watches().has_room())) {
        parts_.changes.file_watches().renew(child);
        stamp = TRY(look());  // it may have been written before its watch began
      }
      if (!stamp || !stamp->kind()) continue;
      if (stamp->is_directory() && parts_.tree.leave_out_if_read_only(child)) continue;
      if (stamp->kind() == FileEntry::Kind::kLink) parts_.tree.note_link(child);
      TRY(look_at(child, *stamp, volume));
      if (stamp->is_directory() && child.size() <= kEntryPathBytesMax && !parts_.tree.is_hollow(child))
        directories.push_back(child);
      parts_.queue.add_progress();
    }
    return {};
  }

  // Release 0.4.0 has stored none, so even a file that has not changed may have news.
  std::string attributes_of(const std::string& path, const FileStamp& stamp, const FileEntry& entry, bool is_checked) {
    const bool is_known =
        archive_.has_attributes() ? is_checked && !has_archive_changed(path) : !terms_.own_changes_count;
    if (is_known || stamp.kind() != entry.kind || entry.kind == FileEntry::Kind::kLink) return entry.attributes;
    const auto read = [&]() -> Result<std::string> {
      const Place place = TRY(parts_.tree.place(path));
      return read_extended_attributes(TRY(place.open(entry.kind)).get(), place);
    };
    const Result<std::string> found = read();
    return found.ok() ? found.value() : entry.attributes;
  }

  // `volume` is the device of the directory that has the name.
  Status look_at(const std::string& path, const FileStamp& stamp, uint64_t volume) {
    const std::optional<FileEntry> entry = TRY(archive_.find(path));
    const bool is_file = stamp.kind() == FileEntry::Kind::kFile;
    const bool is_checked = stamp.ctime_ns < terms_.done_until_ns && !terms_.has_power_cut;
    FileEntry found = entry_of(stamp, root_);
    if (entry) found.content = entry->content;
    if (entry) found.attributes = attributes_of(path, stamp, *entry, is_checked);
    // Only root can give files their owners.
    if (entry && is_checked) std::tie(found.uid, found.gid) = std::pair(entry->uid, entry->gid);
    const bool is_same = entry == found && (stamp.is_directory() || (is_checked && !has_archive_changed(path)));
    if (is_file && !is_same && parts_.tree.is_reserved(path) && parts_.tree.use_of(path) == FileTree::Use::kDatabase) {
      differing_.insert(path);
      if (FileName::parse(path).kind == FileKind::kDatabase) parts_.changes.touch_database(path);
      if (entry && terms_.own_changes_count) parts_.changes.owe(path, {.is_deep = true});
      return {};
    }
    if (!is_root_path(path)) used_volumes_.insert(volume);
    if (is_same) {
      parts_.known[path] = KnownFile::of(stamp, found);
      return {};
    }
    differing_.insert(path);
    // An image may give a new version of a file any time.
    const bool is_cut = terms_.has_power_cut && entry && is_file &&
                        (stamp.size_bytes == 0 || (!terms_.brought && stamp.mtime_ns <= entry->mtime_ns));
    const bool is_new = terms_.new_files_count && !entry && !(terms_.changed && has_archive_changed(path));
    const bool is_chosen =
        is_file && !is_cut && terms_.brought && TRY(terms_.brought->judge(archive_, path, stamp, entry));
    if (is_new || is_chosen || (terms_.own_changes_count && !has_archive_changed(path) && !is_cut)) {
      parts_.changes.owe(path, {.must_read = true});
      return {};
    }
    if (is_checked && terms_.changed && has_archive_changed(path)) parts_.known[path] = {stamp};
    to_place_.insert(path);
    return {};
  }

  void decide_missing(const std::string& path, const FileEntry& entry) {
    if (parts_.tree.is_read_only(path)) return;
    const bool counts = terms_.own_changes_count && !has_archive_changed(path);
    if (parts_.tree.is_left_out(path, entry.kind == FileEntry::Kind::kDirectory))
      return counts ? parts_.changes.owe(path, {}) : void();
    std::optional<FileStamp> above;
    for (std::string parent = path; !is_root_path(parent);) {
      parent = parent_path_of(parent);
      // What cannot be read is unknown.
      if (unlisted_.contains(parent) && counts) return;
      const Result<std::optional<FileStamp>> stamp = above ? above : parts_.tree.stamp(parent);
      if (stamp.ok()) above = stamp.value();
    }
    // A volume with nothing in it is new, or has been wiped by an `rm -r *` that has left the marker.
    const bool is_removed = above && (terms_.is_made_anew || used_volumes_.contains(above->device)) &&
                            above->ctime_ns >= terms_.done_until_ns && !terms_.has_power_cut;
    if (counts && is_removed && entry.kind == FileEntry::Kind::kFile) ++removed_;
    if (counts && is_removed) return parts_.changes.owe(path, {});
    to_place_.insert(path);
  }

  const KeeperParts& parts_;
  Archive& archive_;
  const ComparisonTerms& terms_;
  std::set<std::string>& to_place_;
  FileStamp root_;
  uint64_t removed_ = 0;
  std::set<std::string> differing_;
  std::set<std::string> unlisted_;
  std::set<uint64_t> used_volumes_;
};

}  // namespace

Result<uint64_t> compare_with_archive(const KeeperParts& parts, Archive& archive, const std::string& root,
                                      const ComparisonTerms& terms, std::set<std::string>& to_place) {
  return Comparison(parts, archive, terms, to_place).run(root);
}

}  // namespace litefs
