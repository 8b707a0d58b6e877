// Searches the machine's local disks, a few directories at a time, for files that the application's users have made
// since it started. Nothing else tells of the files of a Go program, a static one, or one that calls fopen().
//
// A file shows its owner, and not its writer. So it counts only if no other process of those users has written to a
// disk since before it was made. That is known only if this process sees all others, or has a container's own root.
// Other containers may share its volumes, so it enters only those that have a files.dir.
//
// Thread rule: one thread.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <set>
#include <string>
#include <vector>

#include "config/files_options.h"

namespace litefs {

struct NewFile {
  std::string path;  // without links
  int64_t written_ns = 0;
};

class NewFileScan {
 public:
  using Skips = std::function<bool(const std::string& directory)>;
  // `options` outlives this object.
  NewFileScan(const FilesOptions& options, Skips skips);

  // To be called often, as a process that has come and gone between two calls is missed.
  void watch_writers();
  // Each pass over the disks answers the same files again.
  std::vector<NewFile> step();

 private:
  void visit(const std::string& directory, std::vector<NewFile>& found);
  bool may_enter_volume(const std::string& directory) const;

  const FilesOptions& options_;
  const Skips skips_;
  const bool sees_all_processes_;
  const bool sees_all_writers_;
  std::set<uint32_t> users_;
  // By file_clock_ns(): between these times only the application has written as those users.
  int64_t since_ns_;
  int64_t until_ns_ = 0;
  uint64_t strangers_bytes_ = 0;
  std::deque<std::string> pending_;
};

}  // namespace litefs
