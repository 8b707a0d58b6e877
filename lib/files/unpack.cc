#include "files/unpack.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <cerrno>
#include <vector>

#include "base/text_table.h"
#include "base/types.h"
#include "env/clock.h"
#include "env/file.h"
#include "files/attributes.h"
#include "files/placing.h"
#include "sqlite/file_name.h"

namespace litefs {
namespace {

class Unpacker {
 public:
  Unpacker(Archive& archive, const Unpacking& how) : archive_(archive), how_(how) {}

  // `name` is the place of `path` in `directory`; empty: the directory itself.
  Status run(const std::string& path, const std::string& directory, const std::string& name) {
    TRY(posix_file_system()->make_directories(directory));
    const Descriptor top(open(directory.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    if (!top.valid()) return errno_error(errno, "open the directory " + directory);
    const FileEntry root = TRY(archive_.find(root_key_of(path))).value_or(FileEntry());
    placing_.root = {.uid = static_cast<uint32_t>(root.uid), .gid = static_cast<uint32_t>(root.gid)};
    const auto as_database = [&](const std::string& below) {
      const std::string database = root.content + below.substr(root_key_of(below).size());
      return database.starts_with('/') ? database.substr(1) : database;
    };
    // A file may have been stored with its journal before it became a database.
    const auto is_database = [&](const std::string& below) {
      return how_.is_database(FileName::parse(as_database(below)).database);
    };
    const auto has_database = [&](const std::string& directory) {
      const auto [first, end] = range_below(restored, as_database(directory));
      return first != end;
    };
    const auto find = [&](const std::string& below, bool makes_parents) {
      const std::string rest = name + below.substr(path.size() + (name.empty() && below != path ? 1 : 0));
      return Place::find(top.get(), rest, directory + "/" + rest, makes_parents);
    };
    TRY(archive_.each(path, [&](const std::string& below, const FileEntry& entry) -> Status {
      const Result<Place> place = find(below, false);
      if (!place.ok()) return place.error().code() == ErrorCode::kNotFound ? Status() : place.error();
      const std::optional<FileStamp> found = TRY(place.value().stamp());
      const bool is_directory = entry.kind == FileEntry::Kind::kDirectory;
      if (entry.kind == FileEntry::Kind::kLink && has_database(below)) return {};
      if (!found || is_database(below) || (found->is_directory() ? is_directory : how_.replaces && !is_directory))
        return {};
      const bool may_force = !found->is_directory() && !is_directory;
      return Error(ErrorCode::kExists, place.value().shown() + " exists" + (may_force ? "; -force replaces it" : ""));
    }));
    TRY(archive_.each(path, [&](const std::string& below, const FileEntry& entry) -> Status {
      return is_database(below) ? Status() : write(TRY(find(below, true)), entry, has_database(below));
    }));
    for (const auto& [database, attributes] : TRY(archive_.database_attributes())) {
      if (!is_at_or_below(database, path) || !restored.contains(as_database(database))) continue;
      const Result<Place> place = find(database, false);
      const Result<Descriptor> file = place.ok() ? place.value().open(FileEntry::Kind::kFile) : place.error();
      if (file.ok()) TRY(write_extended_attributes(file.value().get(), place.value(), attributes, false));
    }
    return syncfs(top.get()) == 0 ? Status() : errno_error(errno, "sync " + directory);
  }

  std::set<std::string> restored;  // the databases that have just come into the directory
  Unpacked unpacked;

 private:
  Status write(const Place& place, const FileEntry& entry, bool has_database) {
    TRY(how_.progress());
    if (entry.kind == FileEntry::Kind::kLink && has_database) {
      unpacked.warnings.push_back(printable(place.shown()) + " was a link to " + printable(entry.content) +
                                  ", and is a folder now, because the backup has databases below that name");
      return {};
    }
    if (entry.kind != FileEntry::Kind::kDirectory) {
      TRY(write_entry(archive_, entry, place, placing_, [this]() -> Result<bool> { return how_.replaces; }));
      ++unpacked.files;
      unpacked.size_bytes += entry.size_bytes;
      return {};
    }
    const WritableDirectory writable(place.directory());
    // One that exists may be anything of the user's, and keeps its owner and mode, unless it was made for a database.
    if (mkdirat(place.directory(), place.name(), S_IRWXU) != 0 && (errno != EEXIST || !has_database))
      return errno == EEXIST ? Status() : place.error("create");
    return set_attributes(archive_, TRY(place.open(entry.kind)).get(), entry, place, placing_.root);
  }

  Archive& archive_;
  const Unpacking& how_;
  Placing placing_{{}, ".litefs-" + hex16(system_random()->u64()) + ".tmp", how_.progress};
};

}  // namespace

Result<Unpacked> unpack(Archive& archive, const std::string& path, const std::string& target, const Unpacking& how) {
  Unpacker unpacker(archive, how);
  TRY(unpacker.run(path, directory_of(target), target.substr(target.rfind('/') + 1)));
  return unpacker.unpacked;
}

Result<Unpacked> unpack_all(Archive& archive, const std::string& directory, const std::set<std::string>& databases,
                            const Unpacking& how) {
  std::vector<std::pair<std::string, std::string>> roots;
  TRY(archive.each("", [&](const std::string& path, const FileEntry& entry) {
    if (is_root_path(path)) roots.emplace_back(path, entry.content);
    return Status();
  }));
  Unpacking beside = how;
  beside.is_database = [&](const std::string& name) { return databases.contains(name); };
  Unpacker unpacker(archive, beside);
  unpacker.restored = databases;
  for (const auto& [key, place] : roots) TRY(unpacker.run(key, directory, place));
  return unpacker.unpacked;
}

}  // namespace litefs
