// Mounts and unmounts for a user without CAP_SYS_ADMIN, by running libfuse's set-user-id program fusermount3.
// Errors are kUnavailable, and have what the program said. Thread rule: a thread that has the process's own
// descriptors.
#pragma once

#include <string>

#include "base/result.h"
#include "env/descriptor.h"

namespace litefs {

// Mounts on the directory `path`, and answers the mount's device. `options` as for mount(8).
Result<Descriptor> fusermount(const std::string& path, const std::string& options);
// `detaches`: also if the mount is busy. The connection goes on until its device is closed.
Status fuserunmount(const std::string& path, bool detaches);

}  // namespace litefs
