// What the flags of open(2) say of the program that opens a file. Thread rule: pure functions.
#pragma once

#include <fcntl.h>

namespace litefs {

inline bool writes(int flags) { return (flags & O_ACCMODE) != O_RDONLY; }
inline bool only_writes(int flags) { return (flags & O_ACCMODE) == O_WRONLY; }

// As SQLite makes a database's file; others seldom ask for all three without O_TRUNC or O_EXCL.
inline bool opens_as_sqlite(int flags) {
  constexpr int kAsked = O_ACCMODE | O_NOFOLLOW | O_TRUNC | O_EXCL | O_APPEND;
  return (flags & kAsked) == (O_RDWR | O_NOFOLLOW);
}

}  // namespace litefs
