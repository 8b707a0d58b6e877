#include "files/kept_cursors.h"

#include "env/clock.h"
#include "files/past_archive.h"
#include "operations/changes/cursor_file.h"

namespace litefs {
namespace {

using following::CursorFile;

Result<bool> has_position(Archive& archive, const std::optional<FileEntry>& entry) {
  if (!entry || entry->kind != FileEntry::Kind::kFile || entry->size_bytes > CursorFile::kBytesMax) return false;
  std::string text;
  TRY(archive.read_file(*entry, [&](ByteView chunk) {
    text.append(chunk.begin(), chunk.end());
    return Status();
  }));
  return !CursorFile::position_in(text).empty();
}

class CursorKeeper {
 public:
  CursorKeeper(Archive& present, Archive& restored) : present_(present), restored_(restored) {}

  Result<std::vector<std::string>> run() {
    std::set<std::string> locked;
    const auto note_lock = [&](const std::string& path, const FileEntry& entry) {
      if (entry.kind == FileEntry::Kind::kFile && entry.size_bytes == 0 && path.ends_with(CursorFile::kLockSuffix))
        locked.insert(path.substr(0, path.rfind('.')));
      return Status();
    };
    TRY(present_.each("", note_lock));
    TRY(restored_.each("", note_lock));
    const ArchiveRound head = round_ = TRY(restored_.head());
    ++round_.number;
    round_.stamp = system_random()->nonzero_u64();
    round_.began_ms = system_clock()->wall_ms();
    TRY(restored_.write(head, [&]() -> Status {
      for (const std::string& path : locked) TRY(keep(path));
      for (const std::string& hash : released_) TRY(restored_.drop_if_unused(hash));
      TRY(keep_paths());
      return has_changed_ ? restored_.add_round(round_) : Status();
    }));
    return said_;
  }

 private:
  // The change logs and the backup still have the files that the restore takes back, and an erasure must know of them.
  Status keep_paths() {
    const std::set<std::string> known = TRY(restored_.changed_since(-1));
    for (const std::string& path : TRY(present_.changed_since(-1))) {
      if (!known.contains(path)) TRY(restored_.add_former_path(path));
    }
    return {};
  }

  Status keep(const std::string& path) {
    const std::optional<FileEntry> now = TRY(present_.find(path)), then = TRY(restored_.find(path));
    const bool stays = TRY(has_position(present_, now)) && TRY(make_room(path, FileEntry::Kind::kFile));
    if (stays) {
      TRY(copy(path));
      TRY(copy(path + CursorFile::kLockSuffix));
    }
    if (stays ? now == then : !TRY(has_position(restored_, then))) return {};
    said_.push_back(path.substr(path.starts_with("./") ? 2 : 0) + " is a cursor of 'litefs changes', and " +
                    (stays ? "stays as it is" : "goes back too, so its receiver can get changes again"));
    return {};
  }

  // Adds the directories above the path. False: something of another kind is in the way, or the top directory is
  // missing. The nodes leave such a directory as it is, but would empty one that the archive has.
  Result<bool> make_room(const std::string& path, FileEntry::Kind kind) {
    if (const std::optional<FileEntry> found = TRY(restored_.find(path))) return found->kind == kind;
    if (is_root_path(path) || !TRY(make_room(parent_path_of(path), FileEntry::Kind::kDirectory))) return false;
    TRY(copy(path));
    return true;
  }

  Status copy(const std::string& path) {
    const std::optional<FileEntry> entry = TRY(present_.find(path));
    if (!entry || entry == TRY(restored_.find(path))) return {};
    has_changed_ = true;
    const auto add = [&](ByteView chunk) -> Status {
      TRY(restored_.add_chunk(chunk_hash(chunk), chunk));
      return {};
    };
    if (entry->kind == FileEntry::Kind::kFile) TRY(present_.read_file(*entry, add));
    return restored_.put(path, entry, round_, released_);
  }

  Archive& present_;
  Archive& restored_;
  ArchiveRound round_;
  bool has_changed_ = false;
  std::set<std::string> released_;
  std::vector<std::string> said_;
};

}  // namespace

Result<std::vector<std::string>> keep_cursors_of(Archive& present, const std::string& path) {
  TRY(present.begin_reading());
  Result<std::vector<std::string>> said = CursorKeeper(present, *TRY(Archive::open_for_writing(path))).run();
  TRY(leave_wal_mode(path));
  return said;
}

}  // namespace litefs
