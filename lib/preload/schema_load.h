// How many read transactions SQLite takes to load a database's schema: one, and more for the tables of ANALYZE.
//
// Thread rule: any thread.
#pragma once

namespace litefs {

inline constexpr unsigned kSchemaTransactionsMax = 4;

// By the database file alone, which may be behind its WAL.
unsigned count_schema_transactions(int fd);

}  // namespace litefs
