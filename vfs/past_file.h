// An earlier state of a database, which the URI parameter `at` names, as a file of the VFS "litefs".
//
// The file is immutable, so SQLite takes no lock for it and looks for no journal and no WAL. Its path,
// DATA/at/POINT/NAME, is on no disk. It differs from the live database's, as SQLite's shared cache tells databases
// apart by their paths.
//
// Thread rule: SQLite's: one thread at a time for each file.
#pragma once

#include <memory>
#include <string>

#include "sql/sqlite_api.h"
#include "vfs/binding.h"

namespace litefs {

// `name` as SQLite has a main database's, with its URI parameters behind it.
bool names_past(const char* name);

// For xFullPathname. A relative time becomes a fixed one here.
Result<Binding::DatabasePath> past_path(const Binding& binding, const char* name);

// For xOpen, with what past_path() has answered.
int open_past(std::shared_ptr<Binding> binding, const char* path, sqlite3_file* file, int flags, int* out_flags);

}  // namespace litefs
