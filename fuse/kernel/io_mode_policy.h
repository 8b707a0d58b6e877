// Chooses how the kernel reads and writes a file of the mount: passed through, cached or direct (IoMode).
//
// The first open of a file chooses the mode, which holds until the last close. A single open may be intercepted
// whatever the mode. A policy only decides: its caller opens the file, registers it and answers the kernel.
//
// Thread rule: any thread. A policy has no state, and takes no lock.
#pragma once

#include <memory>

#include "fuse/kernel/node_table.h"
#include "sqlite/file_name.h"

namespace litefs {

class IoModePolicy {
 public:
  virtual ~IoModePolicy() = default;

  // A database's file or one of its companions, which nobody has open.
  struct FirstOpen {
    FileKind kind = FileKind::kDatabase;
    int fd = -1;                   // of the real file
    bool begun_by_sqlite = false;  // a database that SQLite makes, or finds empty
    bool may_be_unseen = false;    // a new -journal whose writes the hooks need not see
  };
  virtual IoMode mode_of_database_file(const FirstOpen& open) const = 0;

  // An ordinary file, which nobody has open. `undecided`: its first write must be seen, as that may make it a database.
  virtual IoMode mode_of_ordinary_file(bool undecided) const = 0;
};

// Whether one open of a database whose writes are unseen must be intercepted all the same. `flags` are those of
// open(2).
bool writes_past_sqlite(const BackingFile& file, FileKind kind, int flags);

// The policy for a kernel that passes files through.
//
// NAME: passed through when its header says WAL at the first open, or when SQLite finds it empty, else cached; a
// program that writes past SQLite what others pass through has it direct. -wal, -shm: passed through.
// -journal, super-journals: direct, as SQLite writes it once from front to end and reads it only to roll back: a cache
// would copy every page once more, and split a refused write into pieces. A journal that an application makes is passed
// through where the hooks expect its end to be an UNLINK, as SQLite writes three times a page: of a transaction of 200
// pages they are three quarters of the requests. Elsewhere it is not: zeros in the header (PERSIST, EXCLUSIVE; the mode
// may change in mid-transaction) must be seen before they take effect.
std::unique_ptr<IoModePolicy> passthrough_policy();

// The policy for a mount without passthrough.
//
// NAME: cached, and unhooked where the other policy passes it through, so that both mounts accept the same
// transactions. Ordinary files: cached. -shm: cached, as only such a file can be mapped. -wal and journals: direct, so
// that a frame arrives in one piece, the node can write the real file, and no connection reads it once the node is
// gone.
std::unique_ptr<IoModePolicy> cached_policy();

}  // namespace litefs
