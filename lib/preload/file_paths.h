// The paths of a process's open files, also where it has no /proc or has called chroot().
//
// A *real* path is the one that the process would have used before its chroot(). The state exists once in a process, as
// its root directory does. Thread rule: any thread, also after fork(); change_root() not beside another chroot().
#pragma once

#include "preload/system.h"

namespace litefs {

// Sets `path` to the file's real path. False: it is not known.
bool find_real_path(int fd, PathText& path);
// Sets `real` to the real path of a directory, without symbolic links if /proc tells. "/" becomes the empty path.
void find_real_directory(const char* directory, PathText& real);
// The path by which the process gets to a real path now. Null: it lies outside the process's root.
const char* reachable_path(const char* real);
// "/proc/thread-self/fd/N", or the like, by which a directory with a long path can be named.
void name_descriptor(int fd, PathText& link);

// SQLite creates a database that only its owner may write, but the node and the applications may be different users.
// This lets the group write the new file if the directory is shared: setgid, writable by the group, and not sticky.
// That group can replace the file in any case.
void share_new_database(int fd);

// The process has just opened `path`. That is noted if /proc would not tell it later.
void note_opened_path(int fd, const char* path);
// Calls `next_chroot`, and first notes the paths of the open files.
int change_root(const char* directory, long (*next_chroot)(const char*));

}  // namespace litefs
