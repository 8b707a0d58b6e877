// Keeps the version that loses if two containers of a deploy have both changed a file.
//
// It goes to .litefs-conflicts/TIME in the file's top directory, under its own path. There it is an ordinary file, so
// it reaches the backup and outlasts its container. Only the owner removes it.
//
// Thread rule: one thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "files/file_tree.h"

namespace litefs {

class ConflictCopies {
 public:
  explicit ConflictCopies(const FileTree& tree) : tree_(tree) {}

  // A free place for a version of `path`. Nothing: none can be made, the file is a log, or there have been too many
  // copies, as when both containers keep writing one store.
  std::optional<Place> make_place(const std::string& path, uint64_t size_bytes);

 private:
  const FileTree& tree_;
  int64_t last_ms_ = 0;
  uint64_t count_ = 0;
  uint64_t size_bytes_ = 0;
};

// For the status. Empty: no directory has such copies.
std::string conflicts_warning(FileTree& tree, const KnownFiles& known);

}  // namespace litefs
