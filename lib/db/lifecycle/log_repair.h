// Opens the node's own files of a database, and mends them where they are lost or damaged (log_repair.cc). It lives for
// one start. Thread rule: under the capture mutex.
#pragma once

#include <optional>
#include <string>

#include "db/apply/applier.h"

namespace litefs {

class LogRepair {
 public:
  LogRepair(CommittedState& state, OpenFiles& files, Applier& applier)
      : state_(state), env_(state.env), paths_(state.paths), files_(files), applier_(applier) {}

  // Control file, page sums and log. What is lost of control is taken from the log.
  Status open_own_files() REQUIRES(capture_mutex);
  Status open_log(std::optional<LogEnd> known_end) REQUIRES(capture_mutex);
  // After recovery: a log that neither ends at the position of the files nor leads on from it is another history's, or
  // lacks its end. Nothing could be appended to it.
  Status log_meets_files() REQUIRES(capture_mutex);
  // On a replica, where the files are gone or are no database: what there is goes to lost/ as it is, and the database
  // begins with nothing, so that the primary sends a copy. The directory is named by `content`, if that is known.
  Status salvage(const std::string& why, Checksum content = {}) REQUIRES(capture_mutex);

  // Brings page sums and control up to the log's end: a SIGKILL may have come between the log and them. False: the log
  // does not know control's position, so the content must decide.
  Result<bool> sums_follow_log() REQUIRES(capture_mutex);
  // The planned transaction has been published: enters its records' sums. False: the log does not have them.
  Result<bool> follow_planned() REQUIRES(capture_mutex);
  // Enters the page hashes of one record.
  Status sums_take(RecordReader& reader) REQUIRES(capture_mutex);

 private:
  Status quarantine_log(const std::string& why) REQUIRES(capture_mutex);
  Status rebuild_control() REQUIRES(capture_mutex);
  Status control_from_log() REQUIRES(capture_mutex);
  Result<bool> was_new_at_boot() REQUIRES(capture_mutex);
  Status take_id_from_log() REQUIRES(capture_mutex);

  CommittedState& state_;
  const DatabaseEnvironment& env_;
  const DatabasePaths& paths_;
  OpenFiles& files_;
  Applier& applier_;
};

}  // namespace litefs
