// Tells a backup's directory whose disk is not mounted from one that is empty.
//
// A mount is expected where /etc/fstab has one above the directory, and where the node last found one when it stored an
// object. For the latter DATA/backup-mount has two lines: the directory, and the mount point. A mount point is a
// directory on another device than its parent, so a bind mount within one file system is not seen.
//
// Thread rule: any thread that may block.
#pragma once

#include <string>

#include "env/file.h"

namespace litefs {

class ExpectedMount {
 public:
  struct Paths {
    std::string directory;
    std::string note;  // empty: only /etc/fstab counts
  };
  ExpectedMount(FileSystem& files, Paths paths);

  // kUnavailable, with advice: an expected mount is not there.
  Status check() const;
  // Writes the note. A failure only leaves a later check() without this evidence.
  void note() const;

 private:
  std::string text_of(const std::string& path) const;
  bool is_mount_point(const std::string& path) const;
  Error not_mounted(const std::string& point, const std::string& advice) const;

  FileSystem& files_;
  const Paths paths_;
};

}  // namespace litefs
