#include "serve/starting_application.h"

#include <algorithm>

#include "config/primary_alone.h"
#include "node/failover/role_requests.h"

namespace litefs {
namespace {

// From when the holder can have noticed the request. It may be dead, or in a long transaction. The application then
// reads what this node has.
constexpr int64_t kLeaseWaitMaxMs = 5000;
// The other container's writers wait for so long, and for two handoffs. That is less than a usual busy timeout.
constexpr int64_t kMigrationMs = 2000;
// A job that only reads delays those writers at most so often.
constexpr int kRequestsWithoutWriteMax = 4;

}  // namespace

bool StartingApplication::needs_lease(Node& node) {
  const Options& options = node.options();
  // A handoff would stop an application that runs on the primary alone.
  return options.lease.promotes_on_write && options.candidate && !options.takes_peers && !options.exec.empty() &&
         !runs_on_primary_alone(options) && node.is_ready() && !node.is_primary();
}

StartingApplication::Read StartingApplication::before_read() {
  const bool is_primary = node_.is_primary();
  {
    MutexLock lock(mutex_);
    const int64_t until_ms = std::max(waits_until_ms_, node_.requests().holder_waking_ms() + kLeaseWaitMaxMs);
    if (waits_until_ms_ != 0 && now_ms() >= until_ms) has_given_up_ = true;
    if (has_given_up_) return Read::kAsksNoMore;
    if (waits_until_ms_ != 0) return Read::kWaits;
    if (is_primary) return Read::kGoesOn;
    has_given_up_ = ++requests_since_write_ > kRequestsWithoutWriteMax;
    if (has_given_up_) return Read::kAsksNoMore;
    waits_until_ms_ = now_ms() + kLeaseWaitMaxMs;
  }
  node_.requests().promote_for_write([this](const Status& promoted) { answered(promoted); });
  return Read::kWaits;
}

void StartingApplication::answered(const Status& promoted) {
  MutexLock lock(mutex_);
  waits_until_ms_ = 0;
  if (!promoted.ok()) has_given_up_ = true;
  // An application that has written may be serving requests beside the other one, so the two take short turns.
  if (!has_given_up_ && !has_written_) keeps_until_ms_ = now_ms() + kMigrationMs;
}

void StartingApplication::note_write() {
  MutexLock lock(mutex_);
  has_written_ = true;
  requests_since_write_ = 0;
}

bool StartingApplication::keeps_lease() {
  MutexLock lock(mutex_);
  return now_ms() < keeps_until_ms_;
}

}  // namespace litefs
