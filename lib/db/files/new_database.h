// Whether the node can take in a file that lies among uploads. The node and the keeper of the files both decide by
// this, so that one of them stores the file (docs/internals/files.md).
//
// Thread rule: any thread that may do disk I/O.
#pragma once

#include <string>

#include "env/file.h"

namespace litefs {

enum class Obstacle {
  kNone,     // also if there is no file, it cannot be examined, or it does not begin as a database does
  kName,     // no database can have it
  kRights,   // the file is read-only, or the node could not write it or its companions
  kContent,  // the header is damaged, or pages are missing. A later write may mend that
};

// `path` leads to the file that would be the database `name`.
Obstacle obstacle_to_adoption(FileSystem& files, const std::string& path, const std::string& name);

// Whether SQLite has written this file in a single transaction, as VACUUM INTO and the backup API make a copy. Such a
// file keeps its bytes until a program goes on using it. False for a file that has nothing but one empty table or a
// journal mode, which is how applications begin a database, and for one that cannot be examined.
bool is_written_once(FileSystem& files, const std::string& path);

// Whether this -wal or -journal shows that SQLite uses its file. A WAL that no connection has open may be an upload,
// which a checkpoint would change. It counts only at a node's first start, when it is usually the application's.
bool shows_use_by_sqlite(FileSystem& files, const std::string& companion, bool is_first_start = false);

// Whether a file may have been this database, or its WAL or journal. `path` is relative to a directory of files.dir.
// The databases may have lain above or below that directory, so either name may be the end of the other.
bool may_be_file_of(const std::string& database, const std::string& path);

}  // namespace litefs
