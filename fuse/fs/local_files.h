// The ordinary files and directories that applications keep beside their databases, on this node alone
// (`fuse.other-files: local`).
//
// They lie under their own names in a tree of their own, data.dir/local, so that neither litefs nor whoever looks at
// data.dir can take one for a database. The mount shows this tree and that of the databases as one:
//   - a directory is there where either tree has it;
//   - a name is a database's where data.dir/db has the file, and so are its -journal, -wal and -shm. An ordinary file
//     of such a name stays, hidden until the database is gone.
//
// Paths are relative to the mount. No symbolic link of an application is followed on the way to a file, whatever it
// replaces meanwhile: this process may do more than the application. Functions answer 0 or an errno; ESTALE where the
// directory of a path has gone, upon which the kernel looks the path up again.
//
// Thread rule: any thread.
#pragma once

#include <sys/stat.h>
#include <sys/types.h>

#include <string>
#include <utility>
#include <vector>

#include "env/descriptor.h"

namespace litefs {

class LocalFiles {
 public:
  // Open directories: data.dir/db, which outlives this, and data.dir/local.
  LocalFiles(int databases, Descriptor files) : databases_(databases), files_(std::move(files)) {}

  // Of a new file: its type, permissions, and whose it is.
  struct Creation {
    mode_t mode = 0;
    uid_t uid = 0;
    gid_t gid = 0;
  };

  bool is_database(const std::string& path) const;
  // Whether there are a -journal, -wal or -shm of a database that is not there: who has a deleted one open makes them.
  bool has_orphans(const std::string& path) const;
  // A directory, or an ordinary file of any type; ENOENT for a database's. Directories have no identity but their path:
  // their device and inode are 0.
  int stat(const std::string& path, struct stat* info) const;
  // As stat(), where the path is known to be an ordinary file's.
  int stat_file(const std::string& path, struct stat* info) const { return stat_in(files_.get(), path, info); }
  // Names and types (S_IFMT of the mode, 0: unknown) of the ordinary files and the directories in one. ESTALE: it is
  // none of these.
  int list(const std::string& directory, std::vector<std::pair<std::string, mode_t>>* names) const;

  // A regular file, FIFO or socket.
  int make_file(const std::string& path, const Creation& creation, struct stat* info);
  int make_symlink(const std::string& path, const std::string& target, const Creation& creation, struct stat* info);
  int make_directory(const std::string& path, const Creation& creation, struct stat* info);
  int link(const std::string& from, const std::string& to, struct stat* info);
  // `info`: the file as it was before.
  int unlink(const std::string& path, struct stat* info);
  int remove_directory(const std::string& path);
  // Both names are no database's. A directory that holds databases is not renamed: EPERM.
  int rename(const std::string& from, const std::string& to, unsigned flags);

  int open(const std::string& path, int flags, Descriptor* file) const;
  int read_link(const std::string& path, std::string* target) const;
  // Mode, owner and times of a directory, in both trees, by the bits of FUSE_SET_ATTR_*.
  int change_directory(const std::string& path, const struct stat& wanted, int which);
  int sync_directory(const std::string& path) const;

  // Makes the directories on the way to a database's file in data.dir/db.
  int make_way_for_database(const std::string& path);
  // Moves an ordinary file to where databases are; to a name that is free there.
  int give_to_databases(const std::string& from, const std::string& to);
  // Moves a database's file here, to a name that is free. It is there after a power cut, too.
  int take_from_databases(const std::string& from, const std::string& to);

 private:
  int open_parent(int tree, const std::string& path, Descriptor* parent) const;
  int stat_in(int tree, const std::string& path, struct stat* info) const;
  int open_in(int tree, const std::string& path, int flags, Descriptor* file) const;
  // Makes the directories on the way to `path` as the other tree has them.
  int make_way(int tree, int other_tree, const std::string& path);
  // The part of a directory's renaming that concerns the databases' tree; `renamed`: there was something to rename.
  int rename_directory_of_databases(const std::string& from, const std::string& to, bool* renamed);
  // Makes it the creator's; what cannot be so is removed again.
  int give_to_creator(const Descriptor& parent, const std::string& path, const Creation& creation, struct stat* info);

  int databases_;
  Descriptor files_;
};

}  // namespace litefs
