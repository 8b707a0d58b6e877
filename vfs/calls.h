// The operations of the C interface, for the Python and Node.js packages, which can reach the extension only by SQL.
//
// 1. The package gives litefs_control_call() a JSON object: "op" names the operation, "timeout_ms" may limit it, and
//    the other members are its arguments. A member that is null or absent has its default.
// 2. The function starts a thread, and answers the descriptor of a socket (vfs/call_channel.h).
// 3. The thread sends a line for each result, and then one with the outcome (vfs/call_records.h).
//
// Operations write files, so only the packages' own connections may ask for them. A package marks such a connection by
// defining the function litefs_control() on it, which no SQL statement can do.
// This protocol is no public interface: a package comes with the extension of its release.
// Thread rule: SQLite's, for the connection.
#pragma once

#include <string_view>

#include "base/result.h"

struct sqlite3;

namespace litefs {

Status check_control_connection(sqlite3* db);
// Steps 1 and 2.
Result<int> start_call(sqlite3* db, std::string_view request);

}  // namespace litefs
