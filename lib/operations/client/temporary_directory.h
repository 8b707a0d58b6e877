// A directory in $TMPDIR, or /tmp, that no other user may look into or put a file in. It is removed with all that it
// holds. Thread rule: one thread.
#pragma once

#include <cerrno>
#include <cstdlib>
#include <filesystem>
#include <string>

#include "env/file.h"

namespace litefs {

class TemporaryDirectory {
 public:
  TemporaryDirectory() = default;
  ~TemporaryDirectory() { remove(); }
  TemporaryDirectory(const TemporaryDirectory&) = delete;
  TemporaryDirectory& operator=(const TemporaryDirectory&) = delete;

  // Answers its path.
  Result<std::string> make(const std::string& purpose) {
    const char* named = std::getenv("TMPDIR");
    return make_at(std::string(named && *named ? named : "/tmp") + "/litefs-" + purpose);
  }

  // Makes it elsewhere: its path begins with `prefix`.
  Result<std::string> make_at(const std::string& prefix) {
    std::string path = prefix + "-XXXXXX";
    if (!mkdtemp(path.data())) return errno_error(errno, "make " + path);
    return path_ = path;
  }

  void remove() {
    std::error_code ignored;
    if (!path_.empty()) std::filesystem::remove_all(path_, ignored);
    path_.clear();
  }

 private:
  std::string path_;
};

}  // namespace litefs
