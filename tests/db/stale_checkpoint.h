// Provokes the WAL-reset bug of SQLite before 3.51.3 (db/files/backfill_check.h). Thread rule: one thread.
#pragma once

#include <sqlite3.h>

#include <functional>
#include <utility>

#include "test.h"

namespace litefs::test {

// Answers the result of a passive checkpoint that calls `meanwhile` just after it has read the wal-index's header.
// SQLite calls xUnfetch there, if another connection has committed since this one last read.
inline int checkpoint_around(sqlite3* connection, std::function<void()> meanwhile) {
  struct PausingMethods {
    sqlite3_io_methods methods;
    std::function<void()>* pause;
  };
  sqlite3_file* file = nullptr;
  REQUIRE(sqlite3_file_control(connection, "main", SQLITE_FCNTL_FILE_POINTER, &file) == SQLITE_OK);
  PausingMethods pausing{*file->pMethods, &meanwhile};
  pausing.methods.iVersion = 3;
  pausing.methods.xUnfetch = [](sqlite3_file* paused, sqlite3_int64 /*offset*/, void* /*page*/) {
    std::function<void()>& pause = *reinterpret_cast<const PausingMethods*>(paused->pMethods)->pause;
    if (pause) std::exchange(pause, nullptr)();
    return SQLITE_OK;
  };
  const sqlite3_io_methods* before = std::exchange(file->pMethods, &pausing.methods);
  const int code = sqlite3_wal_checkpoint_v2(connection, "main", SQLITE_CHECKPOINT_PASSIVE, nullptr, nullptr);
  file->pMethods = before;
  REQUIRE(!meanwhile);
  return code;
}

}  // namespace litefs::test
