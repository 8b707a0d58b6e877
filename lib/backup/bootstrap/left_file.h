// Compares a database's file with the state in which this node has left it, and reports the facts that
// node/authority/found_file.h asks for. It reads no page after an ordinary stop or crash.
//
// A file's birth time serves as its identity: it tells whether this is still the file that the node has had open.
//
// Thread rule: the process has the data directory's lock, and no node runs.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "backup/bootstrap/local_data.h"
#include "backup/bootstrap/restore_note.h"
#include "db/state/control.h"
#include "node/authority/found_file.h"
#include "node/core/node_environment.h"

namespace litefs {

// What is known of the node's last run.
struct LastRun {
  bool was_stopped = false;      // in order
  bool has_led = false;          // and the node knows of no later primary
  bool is_put_back = false;      // the node's own files are a copy that lies in its original's place
  bool has_plain_files = false;  // the run that begins is one of `litefs serve`
  std::string chosen_directory;  // serve.dir of that run; empty: the databases are in data.dir
};

struct LeftFile {
  std::string name;
  ControlState control;
  Position position;             // the last one that the node has
  int64_t committed_ms = 0;      // of that position; 0: not known
  std::vector<Position> logged;  // all that the change log has
  FileContent content;
  FoundFile found;  // without what only the cluster, the backup and the owner can tell
  int64_t birth_ms = 0;
  bool is_other_file = false;
  bool is_damaged = false;
  bool lacks_pages = false;   // or its header: the database's start would wait for them in vain, or record the damage
  bool has_lost_wal = false;  // the WAL with a killed primary's last commits is gone, with or without a checkpoint
  bool may_be_unpacked = false;  // its directory was made anew in its old parent
  bool has_frames = false;
  bool has_stale_wal = false;          // the frames are the node's, and the former file had them all
  std::optional<RestoreNote> restore;  // that has written the file since the node's last commit
};

// The databases whose files have been touched since the node has noted them. It needs no lock, and opens none of them.
Result<std::vector<std::string>> find_touched_files(FileSystem& files, const Options& options, bool wants_all);
// Nothing: the file is as the node has left it, or the recovery from a crash explains it.
Result<std::optional<LeftFile>> examine_left_file(const NodeEnvironment& environment, const DatabasePaths& paths,
                                                  const LastRun& run);

}  // namespace litefs
