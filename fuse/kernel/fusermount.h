// Mounts and unmounts for a user without CAP_SYS_ADMIN, by running libfuse's set-user-id program fusermount3.
// Errors are kUnavailable, and have what the program said. Thread rule: a thread that has the process's own
// descriptors.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "base/log.h"
#include "base/result.h"
#include "env/descriptor.h"

namespace litefs {

// Mounts on the directory `path`, and answers the mount's device. `options` as for mount(8).
Result<Descriptor> fusermount(const std::string& path, const std::string& options);
// `detaches`: also if the mount is busy. The connection goes on until its device is closed.
Status fuserunmount(const std::string& path, bool detaches);

// Keeps applications from making databases in the bare directory while fusermount3 replaces a dead mount.
//
// That program cannot mount on a dead mount, so for some milliseconds the directory beneath is open to all. SQLite
// would make an empty database there, and the next mount would hide what it commits. So each name that applications use
// has a *placeholder* beneath the mount: a symbolic link to itself, which nobody can open. A kill leaves them; a stop
// removes them. A database that is first opened in those milliseconds has none.
//
// Thread rule: any thread. No call makes a request of the mount.
class Placeholders {
 public:
  // Before the directory is mounted on.
  static Result<std::unique_ptr<Placeholders>> open(const std::string& path);
  static bool is_one(int directory, const std::string& name);

  // `name` is a path in the mount; its first part gets the placeholder. A failure is ignored.
  void add(const std::string& name) const;
  void remove_all() const;
  // Logs an error if the directory holds a regular file.
  void report_others(const Log& log) const;

 private:
  explicit Placeholders(Descriptor directory) : directory_(std::move(directory)) {}
  std::vector<std::string> names() const;

  Descriptor directory_;
};

}  // namespace litefs
