// `litefs delete`: a database is deleted on the running primary, and so on every node.
//
// A node in applications does it itself. Where there is a mount this program unlinks the database there, as rm would,
// after it has looked who has it open; but for a database whose file is gone, which the kernel would not let it unlink.
// Thread rule: one thread.
#pragma once

#include <string>

#include "env/file.h"
#include "operations/context.h"

namespace litefs {

// Fails if the node could not keep the database's last state, so that `litefs undelete` would not bring it back.
Status check_keepable(const std::string& name, OperationContext& context);
// The line that says what has been done. kBusy: somebody has it open, and is named.
Result<std::string> delete_database(FileSystem& files, const std::string& name, OperationContext& context);
// The same, unless check_keepable() fails without `force`. It then waits for the durability level.
Result<std::string> delete_confirmed(FileSystem& files, const std::string& name, bool force, OperationContext& context);

}  // namespace litefs
