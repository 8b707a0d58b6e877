// Paths below a directory in which other users may make names. A symbolic link there must not lead this process, which
// may be root, to a file that those users could not reach themselves.
//
// Each directory on the way is opened by itself, so a link that appears meanwhile is not followed either. A link to a
// directory is followed only if root or this process's user has made it. A link as the last name is never followed.
//
// Thread rule: any thread; a Beneath is a plain value.
#pragma once

#include <sys/types.h>

#include <functional>
#include <memory>
#include <string>

#include "env/descriptor.h"
#include "env/file.h"

namespace litefs {

// Whether this is root, or the user that this process runs as.
bool is_trusted_user(uint32_t uid);

// The last name of a path, and the directory that has it: the two arguments of openat() and its kin.
class Beneath {
 public:
  // `path` is relative to the descriptor `top`. Its first `trusted_bytes` are resolved as usual: all of them, or up to
  // a slash.
  Beneath(int top, const std::string& path, size_t trusted_bytes = 0);

  // False: errno says why. It is ELOOP for a link on the way, and ENOENT for "..".
  bool ok() const { return directory_ != -1; }
  int directory() const { return directory_; }
  const char* name() const { return name_.c_str(); }

 private:
  int directory_;
  Descriptor opened_;
  std::string name_;
};

// As openat(), mkdirat(), unlinkat() and renameat(). A path without a slash costs no further system call.
int open_beneath(int top, const std::string& path, int flags, mode_t mode = 0);
int mkdir_beneath(int top, const std::string& path, mode_t mode);
int unlink_beneath(int top, const std::string& path, int flags = 0);
int rename_beneath(int top, const std::string& from, const std::string& to);

// A data directory that root uses. While another user may write or replace it, the rules above hold for all in it.
struct GuardedDataDir {
  std::string path{};        // empty: there is none
  std::string real_path{};   // differs if `path` was a link at the start, which is not read again
  bool links_to_db = false;  // DATA/db may be the node's link to the application's directory

  static GuardedDataDir of(const std::string& data_dir, bool links_to_db);
  // Refuses another user's link in the place of the data directory, unless it leads to that user's own directory, or
  // to the one that a node has used for the databases in `chosen_dir` (empty: in DATA/db).
  Status check_link(const std::string& chosen_dir) const;
  bool guards(const std::string& file) const;
  // `file` is one that it guards.
  Beneath place_of(const std::string& file) const;
};

// A directory that a FileSystem shares with other users. It is filled in before a second thread uses the FileSystem.
struct SharedDirectory {
  std::string path;  // without a slash at its end; empty: there is none
  // Is asked about each file that has been opened there. An error refuses the open. Null: nothing is asked.
  std::function<Status(FileSystem& files, const std::string& path, const FileInfo& file)> admit{};
  GuardedDataDir data_dir{};
  // Is asked about each path there that has a slash, relative to `path`. True: no such file exists, and none can be
  // made.
  std::function<bool(const std::string& name)> hides{};
};

// As posix_file_system(), but whatever opens or changes something below `shared` follows the rules above, and takes
// only regular files and directories. A refusal is kBusy, as it ends when somebody removes the name. set_owner() keeps
// a directory's sticky bit there. `shared` outlives the result.
std::unique_ptr<FileSystem> posix_file_system(Histogram* syncs, const SharedDirectory& shared);

}  // namespace litefs
