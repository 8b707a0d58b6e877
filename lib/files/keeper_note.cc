#include "files/keeper_note.h"

#include <fcntl.h>
#include <sys/file.h>

#include <cerrno>
#include <climits>
#include <cstddef>

#include "changelog/page_codec.h"
#include "env/clock.h"
#include "env/file.h"

namespace litefs {
namespace {

struct StoredNote {
  KeeperNote::Content content;
  uint64_t hash = 0;
  KeeperNote::Writers writers{};
  uint64_t writers_hash = 0;
};

template <class Part>
uint64_t hash_of_note(const Part& part) {
  return page_hash(0, ByteView(reinterpret_cast<const uint8_t*>(&part), sizeof part)).value;
}

std::string marker_start(uint64_t id) { return "litefs " + hex16(id) + " "; }

}  // namespace

Result<KeeperNote> KeeperNote::open(const std::string& data_dir) {
  const std::string path = data_dir + "/files";
  Descriptor file(::open(path.c_str(), O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0644));
  if (!file.valid() || flock(file.get(), LOCK_EX) != 0) return errno_error(errno, "open " + path);
  StoredNote stored;
  const ssize_t size = pread(file.get(), &stored, sizeof stored, 0);
  if (size < 0) return errno_error(errno, "read " + path);
  KeeperNote note(std::move(file), path);
  note.boot_ = page_hash(0, as_bytes(system_clock()->boot_id())).value | 1U;
  const bool is_valid =
      static_cast<size_t>(size) >= offsetof(StoredNote, writers) && stored.hash == hash_of_note(stored.content);
  if (is_valid && stored.writers_hash == hash_of_note(stored.writers)) note.writers_ = stored.writers;
  note.content_ =
      is_valid && stored.content.version == 1 ? stored.content : Content{.id = system_random()->nonzero_u64()};
  if (note.content_.boot != 0) return note;
  note.content_.boot = note.boot_;
  TRY(note.store(true));
  return note;
}

Status KeeperNote::store(bool syncs) const {
  const StoredNote stored{content_, hash_of_note(content_), writers_, hash_of_note(writers_)};
  errno = ENOSPC;  // the cause of a short write
  if (pwrite(file_.get(), &stored, sizeof stored, 0) == sizeof stored && (!syncs || fdatasync(file_.get()) == 0))
    return {};
  return errno_error(errno, "write " + path_);
}

Status KeeperNote::set(const Content& content) {
  const Content before = std::exchange(content_, content);
  if (before == content) return {};
  Status stored = store(before.boot != content.boot || before.has_led != content.has_led);
  if (!stored.ok()) content_ = before;
  return stored;
}

Status KeeperNote::begin_refetch() {
  if (writers_.former == 0) writers_.former = writer();
  writers_.present = system_random()->nonzero_u64();
  return store(true);
}

Status KeeperNote::end_refetch() { return std::exchange(writers_.former, 0) != 0 ? store(true) : Status(); }

Result<bool> KeeperNote::is_marked(const FileTree::Root& root) const {
  const Result<Descriptor> file =
      TRY(Place::find(root.opened.get(), kMarkerName, root.path + "/" + kMarkerName)).open(FileEntry::Kind::kFile);
  if (!file.ok() && file.error().code() == ErrorCode::kNotFound) return false;
  if (!file.ok()) return file.error();
  std::string text(PATH_MAX, '\0');
  const ssize_t size = read(file.value().get(), text.data(), text.size());
  if (size < 0) return errno_error(errno, "read " + root.path + "/" + kMarkerName);
  text.resize(static_cast<size_t>(size));
  const std::string start = marker_start(content_.id);
  if (!text.starts_with(start) || !text.ends_with('\n')) return false;
  if (text == start + root.key + "\n") return true;
  return Error(ErrorCode::kInvalid, root.path +
                                        " has had another place or name in files.dir; keep the first directory first, "
                                        "and the last names of the others");
}

Status KeeperNote::mark(const FileTree::Root& root) const {
  const std::string text = marker_start(content_.id) + root.key + "\n";
  // It may be a link to another file.
  unlinkat(root.opened.get(), kMarkerName, 0);
  const Descriptor file(openat(root.opened.get(), kMarkerName, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0644));
  if (file.valid()) errno = ENOSPC;  // the cause of a short write
  // Without its marker after a power cut, the directory would count as a new container's.
  if (file.valid() && write(file.get(), text.data(), text.size()) == std::ssize(text) && fsync(file.get()) == 0 &&
      fsync(root.opened.get()) == 0)
    return {};
  return errno_error(errno, "write " + root.path + "/" + kMarkerName);
}

}  // namespace litefs
