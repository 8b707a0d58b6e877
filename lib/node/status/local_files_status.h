// What a node keeps beside its databases, for `litefs status`: DATA/local (fuse.other-files: local).
//
// Goes through the whole tree, so not on the loop's thread. Thread rule: any thread.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "env/file.h"
#include "json/fields.h"

namespace litefs {

inline constexpr size_t kLocalNamesMax = 1000;

struct LocalFilesStatus {
  uint64_t files = 0;  // of every type but directories
  uint64_t size_bytes = 0;
  std::vector<std::string> names;  // the first kLocalNamesMax
};

void describe(fields::Is<LocalFilesStatus> auto& local, auto field) {
  field("files", local.files);
  field("size_bytes", local.size_bytes);
  field("names", local.names);
}

// What cannot be read, or vanishes meanwhile, is left out.
LocalFilesStatus count_local_files(FileSystem& files, const std::string& data_dir);

}  // namespace litefs
