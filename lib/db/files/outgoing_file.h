// Keeps connections from reading a database's file without its WAL, while the node removes or replaces both.
//
// The file alone holds an earlier state, or none at all after a partial checkpoint. A poisoned wal-index stops only the
// connections that have mapped it. One that has opened the file and has read nothing yet opens the WAL by its name, at
// any later time, and gets an empty one or the next database's.
//
// It lives for one removal or replacement. Thread rule: under the capture mutex.
#pragma once

#include <memory>

#include "db/files/open_files.h"

namespace litefs {

class OutgoingFile {
 public:
  // For as long as this lives, a connection that begins to read finds the file locked. It does nothing unless the node
  // is the writer of the file that has the database's name, and applications open that file themselves.
  OutgoingFile(CommittedState& state, OpenFiles& files) REQUIRES(capture_mutex);

  // Moves all of the WAL into the file. False: the file needs spoil(), as a reader is in the way, for example.
  bool complete() REQUIRES(capture_mutex);
  // Has SQLite refuse the file from now on. Transactions that have begun go on. Control must have the plan of the
  // removal or replacement. A file that has another name too is left as it is.
  Status spoil() REQUIRES(capture_mutex);

 private:
  CommittedState& state_;
  OpenFiles& files_;
  std::unique_ptr<File> file_;
};

}  // namespace litefs
