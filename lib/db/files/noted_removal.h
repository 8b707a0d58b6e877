// That a program has removed the plain file of a running replica. The replica makes the file anew. A node that gets the
// lease for writes then repeats the removal (serve/writer_watch.h).
//
// Thread rule: the owner serialises, but any thread may call exists().
#pragma once

#include <atomic>
#include <optional>
#include <utility>

#include "base/types.h"
#include "db/files/file_place.h"

namespace litefs {

class NotedRemoval {
 public:
  // At each look, as commits may arrive before the node gets round to the file.
  void see_file(bool is_there, const Position& now) {
    missing_since_ = is_there ? std::nullopt : std::optional(missing_since_.value_or(now));
  }
  // Before the node makes the file anew. A file that has left with its directory was not removed.
  void note(const Position& now, const FilePlace& place) {
    const Position since = std::exchange(missing_since_, std::nullopt).value_or(now);
    if (exists_ || !place.is_noted() || place.is_lost()) return;
    noted_.emplace(since, place);
    exists_ = true;
  }
  // Before the node puts its own copy in place.
  void note_copy(const FileInfo& copy) { copy_ = copy; }
  // A program has put a file under the name, so it wants a database there.
  void forget() { exists_ = false; }

  bool exists() const { return exists_; }
  // The position at the removal, once. Nothing: the file is not the node's copy, or the directory has gone since.
  std::optional<Position> take(const Result<FileInfo>& there) {
    if (!exists_.exchange(false) || noted_->second.is_lost()) return std::nullopt;
    if (there.ok() && !there.value().is_same_file(copy_)) return std::nullopt;
    return noted_->first;
  }

 private:
  std::optional<Position> missing_since_;
  std::optional<std::pair<Position, FilePlace>> noted_;
  FileInfo copy_;
  std::atomic<bool> exists_{false};
};

}  // namespace litefs
