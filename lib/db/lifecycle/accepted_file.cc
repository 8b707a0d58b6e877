#include "db/lifecycle/accepted_file.h"

#include <algorithm>
#include <memory>
#include <string>

#include "env/birth_time.h"

namespace litefs {
namespace {

constexpr const char* kAcceptedName = "/accepted";
constexpr size_t kAcceptedBytesMax = 256;

// A new file often gets the inode number of one that was just removed.
Result<std::string> acceptance_of(File& file, const Position& follows) {
  return position_text(follows) + " " + hex16(TRY(file.info()).inode) + " " + std::to_string(birth_time_ns(file)) +
         "\n";
}

}  // namespace

Status note_accepted_file(FileSystem& files, const DatabasePaths& paths, const Position& follows) {
  // On overlayfs, the first open for writing gives a file another identity.
  const std::unique_ptr<File> file = TRY(files.open(paths.database(), OpenMode::kReadWrite));
  const std::string text = TRY(acceptance_of(*file, follows));
  TRY(file->sync());
  TRY(files.sync_directory(directory_of(paths.database())));
  return files.write_atomically(paths.meta() + kAcceptedName, as_bytes(text));
}

Result<bool> is_accepted_file(FileSystem& files, const DatabasePaths& paths, File& file, const Position& follows) {
  const std::string path = paths.meta() + kAcceptedName;
  if (!TRY(files.exists(path))) return false;
  const Bytes noted = TRY(files.read_all(path, kAcceptedBytesMax));
  const std::string text = TRY(acceptance_of(file, follows));
  return std::ranges::equal(noted, as_bytes(text));
}

}  // namespace litefs
