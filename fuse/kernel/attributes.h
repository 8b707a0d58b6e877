// Owner, mode and times of a real file, as a SETATTR wants them. Thread rule: a pure function.
#pragma once

#include <sys/stat.h>

namespace litefs {

// `which` has the bits of FUSE_SET_ATTR_* but for the size. The descriptor may be one of O_PATH. 0 or an errno.
int set_attributes(int file, const struct stat& wanted, int which);

// The mode that a database's file gets. The node opens it for reading and writing whatever the application does, so a
// node that is not root keeps the owner's bits for that.
mode_t database_file_mode(mode_t wanted);

}  // namespace litefs
