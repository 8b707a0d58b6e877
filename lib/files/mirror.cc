#include "files/mirror.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <cerrno>
#include <cstdio>

#include "files/attributes.h"
#include "sqlite/file_name.h"
#include "sqlite/header.h"

namespace litefs {
namespace {

// What this user needs of a mode to read a file or a directory of its own.
uint32_t rights_to_read(bool is_directory) { return geteuid() == 0 ? 0 : S_IRUSR | (is_directory ? S_IXUSR : 0); }

// False: the mode stays as it is.
bool let_owner_read(const Place& place, const FileStamp& stamp) {
  const uint32_t mode = stamp.mode | rights_to_read(stamp.is_directory());
  return stamp.kind() && mode != stamp.mode &&
         fchmodat(place.directory(), place.name(), mode & ALLPERMS, AT_SYMLINK_NOFOLLOW) == 0;
}

}  // namespace

Status Mirror::take(Archive& archive, std::set<std::string>& paths, int64_t own_from_ns) {
  own_from_ns_ = own_from_ns;
  Status all;
  std::vector<std::string> removed;
  for (auto at = paths.begin(); at != paths.end();) {
    const std::optional<FileEntry> entry = TRY(archive.find(*at));
    const bool is_left_out = parts_.tree.is_left_out(*at, !entry || entry->kind == FileEntry::Kind::kDirectory);
    const Status placed = entry && !is_left_out ? make_alike(archive, *at, entry, paths) : Status();
    if (!entry && !is_left_out && !is_root_path(*at)) removed.push_back(*at);
    if (all.ok()) all = placed;
    at = placed.ok() ? paths.erase(at) : std::next(at);
    show_progress();
  }
  for (; !removed.empty(); removed.pop_back()) {
    const Status gone = make_alike(archive, removed.back(), std::nullopt, paths);
    if (!gone.ok()) paths.insert(removed.back());
    if (all.ok()) all = gone;
    show_progress();
  }
  return all;
}

void Mirror::show_progress() const {
  parts_.queue.add_progress();
  if (strays_.is_look_asked()) look_();
}

Status Mirror::make_alike(Archive& archive, const std::string& path, const std::optional<FileEntry>& entry,
                          std::set<std::string>& paths) {
  const auto attempt = [&] { return entry ? place(archive, path, *entry, paths) : remove(path); };
  // The event of a removal may still be unread.
  if (parts_.known.contains(path)) strays_.notice(path);
  Status made = attempt();
  if (!made.ok() && opens_way(path, made.error())) made = attempt();
  if (made.ok()) strays_.note_undone(path);
  return excuse_foreign(path, entry, made);
}

bool Mirror::opens_way(const std::string& path, const Error& why) const {
  bool has_changed = false;
  for (size_t end = path.find('/'); is_lack_of_rights(why) && end != std::string::npos;) {
    end = path.find('/', end + 1);
    const Result<Place> place = parts_.tree.place(path.substr(0, end));
    const Result<std::optional<FileStamp>> stamp = place.ok() ? place.value().stamp() : place.error();
    if (!stamp.ok() || !stamp.value()) break;
    has_changed = let_owner_read(place.value(), *stamp.value()) || has_changed;
  }
  return has_changed;
}

void Mirror::remove_git_locks() {
  const auto exists = [this](const std::string& path) { return parts_.known.contains(path); };
  for (const auto& [path, known] : parts_.known) {
    if (!known.stamp.is_directory() || !is_git_lock(path + "/HEAD.lock", exists)) continue;
    // A checkout may be named so too.
    if (!exists(path.substr(0, (path + "/").rfind(".git/")) + ".git/HEAD")) continue;
    const auto remove_all = [&, &directory = path]() -> Status {
      const Place place = TRY(parts_.tree.place(directory));
      const std::string start = directory + "/";
      for (const std::string& name : TRY(place.list())) {
        if (is_git_lock(start + name, exists)) unlinkat(TRY(place.child(name)).directory(), name.c_str(), 0);
      }
      return {};
    };
    static_cast<void>(remove_all().ok());  // Git names a lock that stays
    parts_.queue.add_progress();
  }
}

// Root's jobs run on every machine, and make directories that the node's user cannot write. What the application has
// written on the primary must be here all the same.
Status Mirror::excuse_foreign(const std::string& path, const std::optional<FileEntry>& entry, const Status& outcome) {
  if (path == foreign_path_) foreign_trouble_.clear();
  if (outcome.ok() || !is_lack_of_rights(outcome.error()) || geteuid() == 0) return outcome;
  const bool is_roots =
      entry && (entry->uid == FileEntry::kAsRoot ? parts_.tree.root_of(path)->stamp.uid : entry->uid) == 0;
  if (entry ? !is_roots : !parts_.tree.is_foreign(path)) return outcome;
  foreign_path_ = path;
  foreign_trouble_ = outcome.error().message();
  return {};
}

// Removing one name of a file changes the ctime of its others.
bool Mirror::is_replaceable(const std::string& path, const FileStamp& stamp) const {
  const auto known = parts_.known.find(path);
  if (known == parts_.known.end()) return false;
  FileStamp before = known->second.stamp;
  if (std::exchange(before.links, stamp.links) != stamp.links) before.ctime_ns = stamp.ctime_ns;
  return stamp == before;
}

bool Mirror::is_own_change(const std::string& path, const FileStamp& stamp) const {
  return stamp.kind() == FileEntry::Kind::kFile && stamp.ctime_ns >= own_from_ns_ && !is_replaceable(path, stamp);
}

// Without a place, the version is still in the backup's earlier states.
Status Mirror::keep_rival(Archive& archive, const std::string& path, const FileEntry& entry) {
  const std::optional<Place> copy = conflicts_.make_place(path, entry.size_bytes);
  return copy ? write_entry(archive, entry, *copy, placing(path), [] { return false; }) : Status();
}

Status Mirror::put_aside(const std::string& path, const Place& place, const FileStamp& stamp) {
  if (is_own_change(path, stamp)) {
    const std::optional<Place> copy = conflicts_.make_place(path, stamp.size_bytes);
    if (copy && renameat(place.directory(), place.name(), copy->directory(), copy->name()) == 0) return {};
  }
  return lost_.keep(path, place, stamp);
}

bool Mirror::stays(const std::string& path, const FileStamp& stamp, int64_t rival_mtime_ns) {
  if (!is_own_change(path, stamp) || stamp.mtime_ns <= rival_mtime_ns) return false;
  parts_.changes.owe(path, {.must_read = true});
  return true;
}

// A file may have been stored before it became a database.
Result<bool> Mirror::is_databases(Archive& archive, const std::string& path, const FileEntry& entry) const {
  if (!parts_.tree.is_reserved(path)) return false;
  if (parts_.tree.use_of(path) == FileTree::Use::kDatabase) return true;
  if (entry.kind != FileEntry::Kind::kFile || FileName::parse(path).kind != FileKind::kDatabase) return false;
  bool has_header = false;
  const Status read = archive.read_file(entry, [&](ByteView chunk) -> Status {
    has_header = has_sqlite_header(chunk);
    return Error(ErrorCode::kCancelled, "the first chunk is enough");
  });
  if (!read.ok() && read.error().code() != ErrorCode::kCancelled) return read.error();
  return has_header;
}

Result<bool> Mirror::has_content(const std::string& path, const Place& place, const FileStamp& stamp,
                                 const FileEntry& entry) {
  if (stamp.kind() != entry.kind) return false;
  if (entry.kind == FileEntry::Kind::kLink) return TRY(place.read_link()) == entry.content;
  if (stamp.size_bytes != entry.size_bytes) return false;
  if (is_replaceable(path, stamp)) return parts_.known.at(path).has_content_of(entry);
  const Result<Descriptor> file = place.open(FileEntry::Kind::kFile);
  std::string hashes;
  const auto add = [&](ByteView chunk) {
    hashes += hashes_of_chunk(chunk, has_split_tail(entry.content, entry.size_bytes));
    show_progress();
    return Status();
  };
  return file.ok() && place.read_chunks(file.value().get(), 0, stamp.size_bytes, add).ok() && hashes == entry.content;
}

Status Mirror::place(Archive& archive, const std::string& path, const FileEntry& entry, std::set<std::string>& paths) {
  if (is_root_path(path)) return place_root(archive, path, entry);
  if (entry.kind == FileEntry::Kind::kDirectory) return place_directory(archive, path, entry, paths);
  if (TRY(is_databases(archive, path, entry))) return {};
  const Place place = TRY(parts_.tree.place(path, true));
  const FileStamp& root = parts_.tree.root_of(path)->stamp;
  const std::optional<FileStamp> found = TRY(place.stamp());
  if (found && found->mode == 0) return {};  // a file is mounted there
  const bool is_right = found && TRY(has_content(path, place, *found, entry));
  if (!is_right && found && stays(path, *found, entry.mtime_ns)) return keep_rival(archive, path, entry);
  FileEntry attributes = entry_of(found.value_or(FileStamp()), root);
  attributes.content = entry.content;
  if (is_right && archive.has_attributes() && entry.kind == FileEntry::Kind::kFile) {
    const Result<Descriptor> file = place.open(entry.kind);
    if (file.ok()) attributes.attributes = TRY(read_extended_attributes(file.value().get(), place));
  }
  // Another name of the file may need other attributes, or lie outside of the directory.
  const auto is_mended = [&] {
    const Result<Descriptor> file = place.open(FileEntry::Kind::kFile);
    return found->links == 1 && file.ok() && set_attributes(archive, file.value().get(), entry, place, root).ok();
  };
  if (is_right ? attributes != entry && !is_mended() : !patch(archive, path, place, entry)) {
    const auto make_room = [&]() -> Result<bool> {
      const std::optional<FileStamp> now = TRY(place.stamp());
      if (now && !now->is_directory() && ((is_right && now == found) || is_replaceable(path, *now))) return true;
      TRY(clear(path, place));
      return false;
    };
    TRY(write_entry(archive, entry, place, placing(path), make_room));
  }
  note_placed(path, TRY(place.stamp()).value_or(FileStamp()), entry, found && !is_right);
  return {};
}

Placing Mirror::placing(const std::string& path) const {
  const auto progress = [this] {
    show_progress();
    return Status();
  };
  return {parts_.tree.root_of(path)->stamp, parts_.tree.temporary_name(), progress};
}

void Mirror::note_placed(const std::string& path, const FileStamp& stamp, const FileEntry& entry, bool has_changed) {
  constexpr size_t kPatchableMax = 256;
  parts_.known[path] = KnownFile::of(stamp, entry);
  if (!has_changed || entry.size_bytes <= kChunkBytes) return;
  if (patchable_.size() == kPatchableMax) patchable_.clear();
  patchable_[path] = entry;
}

// False: the file has to be written anew. The kernel grants a write lease only to a file's sole user, and has other
// opens wait until its close.
bool Mirror::patch(Archive& archive, const std::string& path, const Place& place, const FileEntry& entry) {
  const auto former = patchable_.extract(path);
  // Where this machine's changes count, half a patch would count too after a crash.
  if (!former || entry.kind != FileEntry::Kind::kFile || own_from_ns_ != INT64_MAX) return false;
  const Descriptor file(openat(place.directory(), place.name(), O_RDWR | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC));
  if (!file.valid() || fcntl(file.get(), F_SETLEASE, F_WRLCK) != 0) return false;
  const auto stamp = [&] {
    const Result<std::optional<FileStamp>> found = stamp_at(file.get(), "", place.shown());
    return found.ok() ? found.value().value_or(FileStamp()) : FileStamp();
  };
  if (stamp().links != 1 || !is_replaceable(path, stamp()) || !parts_.known.at(path).has_content_of(former.mapped()))
    return false;
  Placing how = placing(path);
  how.progress = [&] {
    parts_.known[path] = {stamp()};  // else a look would take the patch for a stray change
    show_progress();
    return Status();
  };
  const bool is_patched = patch_file(archive, file.get(), former.mapped(), entry, place, how).ok();
  parts_.known[path] = {stamp()};  // half a patch has nothing worth keeping
  return is_patched;
}

Status Mirror::place_directory(Archive& archive, const std::string& path, const FileEntry& entry,
                               std::set<std::string>& paths) {
  const Place place = TRY(parts_.tree.place(path, true));
  if (const std::optional<FileStamp> found = TRY(place.stamp()); !found || !found->is_directory()) {
    TRY(clear(path, place));
    const WritableDirectory writable(place.directory());
    if (mkdirat(place.directory(), place.name(), S_IRWXU) != 0) return place.error("create the directory");
    TRY(archive.each(path, [&](const std::string& below, const FileEntry& /*entry*/) {
      paths.insert(below);
      return Status();
    }));
  }
  FileEntry wanted = entry;
  wanted.mode |= rights_to_read(true);
  TRY(set_attributes(archive, TRY(place.open(entry.kind)).get(), wanted, place, parts_.tree.root_of(path)->stamp));
  parts_.known[path] = KnownFile::of(TRY(place.stamp()).value_or(FileStamp()), entry);
  return {};
}

// A top directory keeps an owner that it has been given here. It may be a volume whose mode is not ours to set.
Status Mirror::place_root(Archive& archive, const std::string& path, const FileEntry& entry) {
  const Place place = TRY(parts_.tree.place(path));
  const FileStamp& root = parts_.tree.root_of(path)->stamp;
  FileEntry wanted{FileEntry::Kind::kDirectory, entry.mode | S_IRWXU};
  wanted.attributes = entry.attributes;
  if (root.uid == 0) std::tie(wanted.uid, wanted.gid) = std::pair(entry.uid, entry.gid);
  static_cast<void>(set_attributes(archive, place.directory(), wanted, place, root).ok());
  TRY(parts_.tree.open());
  parts_.known[path] = KnownFile::of(root, entry);
  return {};
}

Status Mirror::remove(const std::string& path) {
  const std::optional<FileStamp> found = TRY(parts_.tree.stamp(path));
  if (found && !found->is_directory()) {
    if (parts_.tree.is_left_out(path, false)) return {};
    const FileTree::Use use = parts_.tree.use_of(path);
    // A stored file with its stored WAL looks like a new database, but nothing has written it here.
    const bool is_nodes =
        use == FileTree::Use::kDatabase || (use == FileTree::Use::kNewDatabase && !is_replaceable(path, *found));
    if (!is_nodes && !stays(path, *found, INT64_MIN)) TRY(clear(path, TRY(parts_.tree.place(path))));
  } else if (found) {
    const Place place = TRY(parts_.tree.place(path));
    const WritableDirectory writable(place.directory());
    // It may have databases, or what is excluded.
    if (unlinkat(place.directory(), place.name(), AT_REMOVEDIR) != 0 && errno != ENOTEMPTY && errno != EBUSY)
      return place.error("remove");
  }
  parts_.known.erase(path);
  return {};
}

Status Mirror::clear(const std::string& path, const Place& place) {
  strays_.notice(path);
  const std::optional<FileStamp> found = TRY(place.stamp());
  if (!found) return {};
  if (parts_.tree.use_of(path) == FileTree::Use::kDatabase)
    return Error(ErrorCode::kBusy, place.shown() + " has just become a database");
  let_owner_read(place, *found);
  const WritableDirectory writable(place.directory());
  if (found->is_directory()) {
    const std::string start = path + "/";
    for (const std::string& name : TRY(place.list())) TRY(clear(start + name, TRY(place.child(name))));
  }
  if (found->kind() && !found->is_directory() && !is_replaceable(path, *found)) {
    TRY(put_aside(path, place, *found));
  } else if (unlinkat(place.directory(), place.name(), found->is_directory() ? AT_REMOVEDIR : 0) != 0) {
    return place.error("remove");
  }
  parts_.known.erase(path);
  return {};
}

}  // namespace litefs
