// A database whose file is missing has not been deleted. Only a removal that the running primary sees, in the directory
// that it knows, is a deletion (removal.h). In every other case this class decides:
//
// - A primary stops the database. It keeps its position, so the file can be put back, and nothing is replicated.
// - A replica puts aside what is left (LogRepair::salvage()), and takes the database from another node. If it becomes
//   the primary before that, it stops the database too.
// - Another file under the name counts as missing too, unless it holds one of the database's states, or the node's
//   start has accepted it as a write (accepted_file.h).
//
// DATA/meta/NAME/missing is there until the database is back or deleted. It holds the checksum that the database had,
// as 16 hex digits. The time of DATA/meta/NAME itself is not before the birth of the file that the node knows.
//
// It has no state of its own. Thread rule: under the capture mutex.
#pragma once

#include <string>

#include "db/capture/on_disk.h"

namespace litefs {

class MissingFile {
 public:
  MissingFile(CommittedState& state, OpenFiles& files)
      : state_(state), env_(state.env), paths_(state.paths), files_(files) {}

  // Whether the name has no file, or an empty one.
  bool is_gone() const;
  // Whether the node has put the database's remains aside, and no other node has sent it since.
  bool is_awaited() REQUIRES(capture_mutex);
  // Before a start changes anything in the database's own directory, whose time is_stand_in() needs.
  void begin_start();
  // At a start that finds a file: whether that file was made in the database's place. If not, the database is not
  // missing any more. `was_watched`: a running primary has seen the file come.
  Result<bool> is_stand_in(const OnDisk& disk, bool was_watched) REQUIRES(capture_mutex);
  // That of the file which is_stand_in() has refused. Zero: it has not been read.
  Checksum stand_in_checksum() const { return stand_in_checksum_; }
  // Whether the file is a write that has yet to be recorded, even if the database has had that content before.
  Result<bool> is_accepted() REQUIRES(capture_mutex);
  // kNotFound, with what has happened to the file.
  Error error() const;
  // Leaves the note for later starts, if there is room.
  void note() REQUIRES(capture_mutex);
  // On a primary: stops the database, and lets go of its files. Answers error() with the ways out.
  Error stop() REQUIRES(capture_mutex);

 private:
  Result<bool> was_made_anew(const OnDisk& disk) REQUIRES(capture_mutex);
  Result<bool> has_known_content(const OnDisk& disk) REQUIRES(capture_mutex);
  Result<bool> has_had(Checksum checksum) REQUIRES(capture_mutex);

  CommittedState& state_;
  const DatabaseEnvironment& env_;
  const DatabasePaths& paths_;
  OpenFiles& files_;
  int64_t meta_mtime_ns_ = 0;
  Checksum stand_in_checksum_;
};

}  // namespace litefs
