// Owner, mode and times of a real file, as a SETATTR wants them, and what they allow. Thread rule: any thread.
#pragma once

#include <sys/stat.h>

struct fuse_ctx;

namespace litefs {

// `which` has the bits of FUSE_SET_ATTR_* but for the size. The descriptor may be one of O_PATH. 0 or an errno.
int set_attributes(int file, const struct stat& wanted, int which);

// The mode that a database's file gets. The node opens it for reading and writing whatever the application does, so a
// node that is not root keeps the owner's bits for that.
mode_t database_file_mode(mode_t wanted);

// Whether the caller of a request owns the file, and so could change its mode, or may write it. A request does not
// carry further groups and capabilities; /proc tells them. A caller that cannot be seen there counts as a member of
// every group, as its right to write could not be proved otherwise.
bool owns_or_may_write(const fuse_ctx& caller, const struct stat& file);

}  // namespace litefs
