// Files that users have put among the databases and that did not become one: DATA/rejected/NAME-TIME.
//
// `mv` deletes its source after the copy, so this file may be the only one left. So the node moves it here, without a
// copy (which works on a full disk, too), shows it in its status, and never deletes it. NAME is
// escaped as under DATA/meta; TIME is when it was moved, in UTC. Thread rule: any thread.
#pragma once

#include <string>
#include <vector>

#include "env/file.h"

namespace litefs {

struct RejectedFile {
  std::string path;
  uint64_t size_bytes = 0;
};

// So that keep_rejected_file() needs no room for it. Idempotent.
Status make_rejected_directory(FileSystem& files, const std::string& data_dir);
struct RejectedName {
  std::string data_dir;
  std::string name;  // by which it was put in
  int64_t wall_ms = 0;
};
// Moves the file at `path`; answers where it is now.
Result<std::string> keep_rejected_file(FileSystem& files, const RejectedName& name, const std::string& path);
// Keeps a copy of a file that processes have open, and empties that file. Needs room for the copy.
Result<std::string> keep_rejected_content(FileSystem& files, const RejectedName& name, File& file);
// Sorted by path; empty where nothing was ever rejected, or the directory cannot be read.
std::vector<RejectedFile> list_rejected_files(FileSystem& files, const std::string& data_dir);

}  // namespace litefs
