// Names such as "file:app.db?vfs=litefs" for a SQLite that takes no URIs, as that of better-sqlite3.
//
// Such a SQLite hands the whole text to its default VFS. So the default becomes a second VFS, which passes those names
// to the VFS "litefs" with their parameters. Every other name leads to the file that it led to before. Of a URI's
// parameters only `vfs` and `at` are possible: the others are for SQLite itself, which has not seen them.
// There is one in a process, as SQLite has one list of VFSs. Thread rule: any thread.
#pragma once

#include "base/result.h"

namespace litefs {

// Does nothing the second time. The VFS "litefs" is registered, and has had a node. One caller at a time.
Status accept_uri_names();

}  // namespace litefs
