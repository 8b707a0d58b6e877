// What a node asks of the keeper of the application's files (tools/daemon/files_service.h).
//
// Thread rule: any thread. Those that wait are not for the loop's.
#pragma once

#include <cstdint>
#include <functional>
#include <string>

#include "base/log.h"
#include "base/result.h"
#include "base/types.h"

namespace litefs {

struct FilesStatus;
struct Options;

// Of the changes that programs have made to a replica's files, and that do not last (files/stray_changes.h).
struct StrayCounts {
  uint64_t routine = 0;
  uint64_t vital = 0;
};

class FilesControl {
 public:
  struct Wait {
    int64_t timeout_ms = 5000;     // without any progress: large files take as long as they need
    bool is_for_response = false;  // then only the application's own changes matter, and not an import of the archive
    std::function<bool()> is_cancelled = [] { return false; };
    bool scans = false;  // also for changes that have raised no event
  };

  virtual ~FilesControl() = default;
  // Before the node opens its databases: commits the files that have changed since its stop to the archive's file, as
  // any program may write a stopped node's database. If none has changed, the archive is only read.
  virtual Status store_offline_changes(const Options& options, const Log& log,
                                       const std::function<bool()>& is_cancelled) = 0;
  // Waits until every file that was written, renamed, linked or removed by now is committed to the archive. On a
  // replica it fails if there are such files that it keeps for its next term. A file that cannot be stored fails it
  // too, unless it is for a response: that goes by refusals().
  virtual Status wait_stored(const Wait& wait) = 0;
  // Whether a response has nothing to wait for in wait_stored(). Does not wait.
  virtual bool is_stored() = 0;
  // Rises with each change that cannot be stored. A response is safe only if this has not risen since its request.
  virtual uint64_t refusals() = 0;
  virtual StrayCounts strays() = 0;
  // Whether strays() has every change so far. Does not wait.
  virtual bool are_strays_counted() = 0;
  // Waits until it has those up to now, but not for files that are being placed. False: the keeper does not answer.
  virtual bool wait_strays_counted() = 0;
  // Waits until the directories have all that the archive has now.
  virtual Status wait_placed(const Wait& wait) = 0;
  // kBusy, with the reason: the directories lack files of the archive, so no application may begin.
  virtual Status check_placed() = 0;
  // Whether the keeper has failed to write a file that the archive has.
  virtual bool is_unfit() = 0;
  // Up to here the archive's content is in the directories.
  virtual Position placed_position() = 0;
  // How much longer than usual the replicas and the backup may need, as they are still getting large files.
  virtual int64_t allowance_ms() = 0;
  // kExists: the archive may have bytes of this database, from a time when that was an ordinary file.
  virtual Status check_never_stored(const std::string& database, const Wait& wait) = 0;
  virtual FilesStatus status() = 0;
  // From here on each wait fails.
  virtual void stop() = 0;
};

}  // namespace litefs
