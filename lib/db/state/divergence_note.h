// The last real position of a diverged database. The database's own position has epoch 0 then, and does not tell how
// much of the cluster's history its files hold.
//
// DATA/meta/NAME/diverged has six little-endian u64: TXID and checksum of the diverged state; epoch, TXID and checksum
// of the last real position; and 1 if the files continue that position. The note counts only while the database is in
// the state that it names, so it is never removed.
//
// Thread rule: plain values; the owner serialises the file.
#pragma once

#include <optional>
#include <string>

#include "base/types.h"
#include "env/file.h"

namespace litefs {

struct DivergenceNote {
  Position state;
  Position last_real;
  bool has_commits = false;  // the files are `last_real` and stray writes: neither damaged, nor another database

  // Nothing if the file is missing or cannot be read: then nobody relies on what the database holds.
  static std::optional<DivergenceNote> read(FileSystem& files, const std::string& path);
  Status write(FileSystem& files, const std::string& path) const;
};

}  // namespace litefs
