// How a writer with the library gets WAL_WRITE on a primary that refuses other writers (sqlite/write_bar.h).
//
// The node holds WAL_WRITE shared, so SQLite's own request for it fails. This writer takes it shared too, and keeps out
// its like by an exclusive lock on kWriteTurnByte. A replica holds WAL_WRITE shared as well, so the writer goes on only
// while the node shows its bar. Thread rule: SQLite lets one thread of a process at a time ask for WAL_WRITE.
#pragma once

#include "preload/protocol.h"
#include "preload/system.h"

namespace litefs {

inline bool is_write_lock(const struct flock& lock) { return lock.l_start == kWriteLockByte && lock.l_len == 1; }

inline bool has_write_bar(int shm) { return is_locked_by_node(shm, kWriteBarFirstByte, kWriteBarBytes); }

// Gives back WAL_WRITE in either form.
inline bool end_write_turn(int shm) {
  static_assert(kWriteTurnByte + 1 == kWriteLockByte);
  return set_lock(shm, F_SETLK, F_UNLCK, kWriteTurnByte, 2);
}

// False: another writer has the lock, or the node has no bar any more.
inline bool take_write_turn(int shm) {
  if (!set_lock(shm, F_SETLK, F_WRLCK, kWriteTurnByte, 1)) return false;
  if (set_lock(shm, F_SETLK, F_RDLCK, kWriteLockByte, 1) && has_write_bar(shm)) return true;
  end_write_turn(shm);
  return false;
}

}  // namespace litefs
