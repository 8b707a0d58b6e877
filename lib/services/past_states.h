// Earlier states of a node's databases, read from its backup on demand: what the VFS's `at=` and the mount's `.at`
// share.
//
// The store gets no request while nobody asks. Those who have the same state open share one PastDatabase. No state may
// outlive the environment.
//
// Thread rule: point_of() and cancel() by any thread; the rest by any thread that may block, many at once.
#pragma once

#include <chrono>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "backup/read/backup_reader.h"

namespace litefs {

class PastStates {
 public:
  static constexpr size_t kOpenMax = 64;

  virtual ~PastStates() = default;

  // Reads a time (base/time_parse.h), or "txid:" and a TXID or position in hex, which may have a colon for its slash.
  // kInvalid: it is none of these, or lies in the future.
  virtual Result<RestorePoint> point_of(const std::string& text) = 0;
  // As BackupReader::open(). On a primary the state is exact: what the store lacks is uploaded first, or the open
  // fails. kUnsupported: no backup is configured. kBusy: kOpenMax other states are open.
  virtual Result<std::shared_ptr<PastDatabase>> open(const std::string& name, const RestorePoint& point) = 0;
  // The databases that have a state at this point, sorted.
  virtual Result<std::vector<std::string>> names(const RestorePoint& point) = 0;
  // Ends the calls and reads under way, and refuses further ones: kCancelled.
  virtual void cancel() = 0;
};

// Has the node upload a database's commits, or those of all if the name is empty, as BackupControl::sync() does.
using UploadCommits = std::function<Status(const std::string& name, std::chrono::milliseconds timeout,
                                           const std::function<bool()>& is_cancelled)>;

std::unique_ptr<PastStates> past_states(const BackupEnvironment& environment, const BackupOptions& options,
                                        UploadCommits upload);

// A point as point_of() reads it, without a slash, and the same whenever it is read.
std::string point_text(const RestorePoint& point);

}  // namespace litefs
