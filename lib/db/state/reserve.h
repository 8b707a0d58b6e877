// A little room on the data directory's disk that is given up where it is full, for what must be written even then: to
// start, to hand off, and to delete a database, which makes room. Format: DATA/reserve, whose content means nothing.
// Thread rule: any thread; two at once may find no room where one would.
#pragma once

#include <functional>
#include <string>

#include "env/file.h"

namespace litefs {

class Reserve {
 public:
  // `holds_a_wal`: it is large enough to log what SQLite commits into a WAL that needs no new space.
  Reserve(FileSystem& files, const std::string& data_dir, bool holds_a_wal = false)
      : files_(files), path_(data_dir + "/reserve"), holds_a_wal_(holds_a_wal) {}

  // Takes the room, where there is some and it is not taken yet.
  void fill();
  // Leaves the room free until fill().
  Status release();
  // Does something, and where there is no room for it, again with the reserve's. Without `refill` that room stays free
  // until fill(): for a start, which has more to write.
  Status lend(const std::function<Status()>& write, bool refill = true);

 private:
  FileSystem& files_;
  const std::string path_;
  const bool holds_a_wal_;
};

}  // namespace litefs
