#include "db/files/file_place.h"

#include <memory>
#include <string>

#include "env/birth_time.h"

namespace litefs {

void FilePlace::note_found() {
  note();
  // A note that stays only makes the next start look at the file's content.
  if (files_.info(paths_.missing()).ok()) static_cast<void>(files_.remove(paths_.missing()).ok());
}

std::optional<FilePlace::Identity> FilePlace::find() const {
  // The dot follows a symbolic link.
  const Result<std::unique_ptr<File>> root = files_.open_if_there(paths_.root() + "/.", OpenMode::kReadOnly);
  if (!root.ok()) return std::nullopt;
  if (!root.value()) return Identity();
  // A program that takes the node's own files away is moving its whole directory, and deletes no database.
  if (const Result<FileInfo> own = files_.info(directory_of(paths_.meta())); !own.ok())
    return own.error().code() == ErrorCode::kNotFound ? std::optional(Identity()) : std::nullopt;
  const Result<FileInfo> info = root.value()->info();
  if (!info.ok()) return std::nullopt;
  // overlayfs makes a directory anew at the first write below it, and keeps only its number.
  const int64_t birth_ns = is_on_overlay(*root.value()) ? 0 : birth_time_ns(*root.value());
  Identity found{info.value().inode, birth_ns, info.value().device};
  // A time of birth that could not be read, then or now, does not show another directory.
  if (noted_ && noted_->root_inode == found.root_inode && (noted_->root_birth_ns == 0 || birth_ns == 0))
    found.root_birth_ns = noted_->root_birth_ns;
  for (std::string path = directory_of(paths_.database()); path.size() > paths_.root().size();
       path = directory_of(path)) {
    if (const Result<FileInfo> directory = files_.info(path + "/."); directory.ok()) {
      found.device = directory.value().device;
      break;
    }
  }
  return found;
}

}  // namespace litefs
