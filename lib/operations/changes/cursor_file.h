// The file in which `litefs changes` keeps the position up to which it has delivered. It has one line, as
// `litefs position` prints it. Thread rule: one thread.
#pragma once

#include "env/descriptor.h"
#include "env/file.h"

namespace litefs::following {

class CursorFile {
 public:
  static constexpr size_t kBytesMax = 4096;
  static constexpr const char* kLockSuffix = ".lock";

  // Of a file's content. Empty: it is no cursor's.
  static std::string position_in(const std::string& content);

  explicit CursorFile(std::string path) : path_(std::move(path)) {}

  // Locks PATH.lock, because two commands with one cursor would move it past each other's events.
  Status lock();
  // kNotFound: there is no file. kCorrupt: it has no position.
  Result<std::string> read() const;
  // A power cut leaves the former position or this one.
  Status store(const std::string& position) const;

 private:
  const std::string path_;
  const std::unique_ptr<FileSystem> files_ = posix_file_system();
  Descriptor lock_;
};

}  // namespace litefs::following
