// The wal-index of a WAL without frames, with the database's size in it.
//
// SQLite leaves such a one when it restarts a WAL. One that it recovers from an empty WAL has size 0: then each read
// transaction asks for the file's size, which is a request on a mount (docs/internals/fuse.md section 1).
// Thread rule: plain functions.
#pragma once

#include "base/types.h"
#include "env/file.h"
#include "sqlite/wal_index.h"

namespace litefs {

// What unixLockSharedMemory truncates -shm to where nobody else uses it: too short for a header, so that whoever meets
// it knows that it was on purpose. Old versions truncate it to nothing.
constexpr uint64_t kTruncatedShmBytes = 3;

// Makes the index in a -shm that is shorter than a header. Nobody else uses it, or begins to: its user has DMS
// exclusively.
Status make_empty_wal_index(File& shm, uint32_t page_size, Pgno size_pages);

// Makes the index of a WAL all of which has been moved into the database say which size that has now, and that it has
// changed: connections read its pages anew. The caller holds DMS, WAL_WRITE and WAL_CKPT.
Status renew_wal_index(File& shm, WalIndexHeader header, uint32_t page_size, Pgno size_pages);

}  // namespace litefs
