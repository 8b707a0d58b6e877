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
  Result<std::string> read();
  // A power cut leaves the former position or this one.
  Status store(const std::string& position);

  // The lock does not reach another container, whose sender moves a replicated copy of this file. After this call,
  // check_unmoved() fails with kCancelled from such a move until the next read().
  void heed_others() { heeds_others_ = true; }
  Status check_unmoved();
  bool was_moved() const { return was_moved_; }

 private:
  Result<std::string> position() const;

  const std::string path_;
  const std::unique_ptr<FileSystem> files_ = posix_file_system();
  Descriptor lock_;
  std::string last_read_;
  std::string last_stored_;  // since that read
  bool heeds_others_ = false;
  bool was_moved_ = false;
};

}  // namespace litefs::following
