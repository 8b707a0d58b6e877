// The deletion of a database on a primary: a drop record, then the files (removal.cc).
//
// Thread rule: any thread; the capture mutex is taken where REQUIRES does not ask for it.
#pragma once

#include <optional>

#include "db/apply/last_state.h"
#include "db/capture/journal_capture.h"
#include "db/lifecycle/log_repair.h"

namespace litefs {

class Removal {
 public:
  Removal(CommittedState& state, OpenFiles& files, TransactionRecorder& recorder, JournalCapture& journal,
          Applier& applier)
      : state_(state),
        env_(state.env),
        paths_(state.paths),
        files_(files),
        recorder_(recorder),
        journal_(journal),
        applier_(applier) {}

  // The application deletes the database: a drop record, then the files' own removal is the caller's. After
  // Keep::kMove the database's own file may be gone already.
  Status drop(Keep keep = Keep::kNothing);
  Status drop_locked(Keep keep) REQUIRES(capture_mutex);
  // Deletes a stopped database: whatever its files hold, the drop record follows what its log has. Afterwards the
  // database is ready to be made anew. kIo: not even its log can be opened; the message says what to remove.
  Status drop_stopped(Keep keep = Keep::kNothing);
  void removed();  // its file is gone
  // Deletes a database that no process has open, and removes its files. For front ends that remove none.
  Status remove_closed();
  // On any node: removes all content of a deleted database from its change log and its other files in DATA/meta. Its
  // position stays, so the name's history can go on. kExists: it is not deleted, or a file has its name.
  Status erase_history();
  Status check_deleted();

  // An application may have unlinked the database's file past its front end, which sees no unlink: that is a deletion,
  // as soon as nobody has the file open any more, or the name is wanted for another. Answers whether it was so.
  // `seen_ns`: when the file was there for the last time, in ns since 1970; what lies beside it and is younger may have
  // come with the next database, and stays. None: it is wanted now, and nothing has come yet.
  // If the file has gone with its directory, the database is stopped instead.
  Result<bool> take_unlinked(std::optional<int64_t> seen_ns) REQUIRES(capture_mutex);
  // Whether this is a primary's database that is not stopped, and that has a file to lose.
  bool has_content() REQUIRES(capture_mutex);
  // Stops a database whose file has gone without a deletion (missing_file.h). Answers true.
  Result<bool> stop_missing() REQUIRES(capture_mutex);
  // Keeps the last state of a file that has lost its name. The node's descriptor is the last way to the content.
  void keep_unlinked() REQUIRES(capture_mutex);

 private:
  Status drop_stopped_locked() REQUIRES(capture_mutex);
  Status check_deleted_locked() REQUIRES(capture_mutex);
  Status erase_log() REQUIRES(capture_mutex);
  Status plan_removal() REQUIRES(capture_mutex);
  void forget_files() REQUIRES(capture_mutex);
  void end_removal() REQUIRES(capture_mutex);
  void free_name() REQUIRES(capture_mutex);
  Result<bool> is_unlinked_and_open() REQUIRES(capture_mutex);

  CommittedState& state_;
  const DatabaseEnvironment& env_;
  const DatabasePaths& paths_;
  OpenFiles& files_;
  TransactionRecorder& recorder_;
  JournalCapture& journal_;
  Applier& applier_;
};

}  // namespace litefs
