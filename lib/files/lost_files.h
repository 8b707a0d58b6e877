// Keeps the files that only this node had, before the archive's take their place.
//
// They move to DATA/lost-files/TIME, under their own paths. Nothing removes them. Thread rule: one thread.
#pragma once

#include <cstdint>
#include <string>

#include "files/place.h"

namespace litefs {

class LostFiles {
 public:
  explicit LostFiles(const std::string& data_dir);

  // Takes a file or a link away from its place. `path` is the archive's.
  Status keep(const std::string& path, const Place& place, const FileStamp& stamp);
  uint64_t count() const { return count_; }
  // Where the last one has gone.
  const std::string& last() const { return last_; }
  // For the status, until the owner has removed the last one. Empty: there is none.
  std::string warning() const;

 private:
  Result<Place> free_place(const std::string& path);

  const std::string top_;
  std::string batch_;
  int64_t batch_ms_ = 0;
  uint64_t count_ = 0;
  std::string last_;
};

}  // namespace litefs
