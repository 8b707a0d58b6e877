// What `litefs doctor` and `litefs config check` find out about the mount. Thread rule: the main thread.
#pragma once

#include <string>

#include "tools/cli/commands/doctor.h"

namespace litefs {

// For a machine that cannot mount.
inline constexpr const char* kServeAdvice = "'litefs serve' needs no mount and no privilege";

// For a mount without passthrough that other containers can use.
inline constexpr const char* kOldRowsRisk =
    "if the node's container is killed, applications in other containers go on reading old rows";
inline constexpr const char* kOldRowsAdvice =
    "use 'litefs serve', or share the process namespace, or restart them with the node's container";

// The kernel, the capabilities, FUSE and the mount point. If no node runs, it tries what a start would do.
void examine_mounting(Examination& exam);
// What a start checks of `fuse.dir`, or whether the running node's mount is there.
void examine_mount_point(Examination& exam, const std::string& directory);

}  // namespace litefs
