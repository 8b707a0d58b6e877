// What `litefs restore DB_PATH` leaves beside a file, for the node that starts on it. If the backup has not moved
// since, that node takes the file as a commit on top of it, whatever a migration has made of the file meanwhile.
//
// DIR/.NAME-restored is one line: "litefs-restored 1", then the epoch, TXID and checksum of the backup's newest state
// in hex, then 1 if an earlier state was restored, else 0. Thread rule: plain values.
#pragma once

#include <optional>
#include <string>

#include "env/file.h"

namespace litefs {

struct RestoreNote {
  Position newest;
  bool is_earlier = false;

  // `database` is the file's path. Nothing: there is no note, or it cannot be read.
  static std::optional<RestoreNote> read(FileSystem& files, const std::string& database);
  Status write(FileSystem& files, const std::string& database) const;
  // A note that stays counts only until the backup's next commit.
  static void remove(FileSystem& files, const std::string& database);
};

}  // namespace litefs
