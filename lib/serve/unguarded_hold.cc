#include "serve/unguarded_hold.h"

#include <algorithm>
#include <utility>

#include "db/database.h"
#include "serve/database/plain_sharing.h"

namespace litefs {
namespace {

// SQLite gives up after ten seconds without a read lock, and by then tries only every 300 ms. So during a very long
// transfer, the waiting transactions are let through from time to time.
constexpr std::chrono::milliseconds kDelayMax{8000};
constexpr std::chrono::milliseconds kDelayGap{500};
constexpr std::chrono::milliseconds kRefusalMax{15'000};

}  // namespace

void UnguardedHold::set(const std::shared_ptr<Database>& database, WriterHold wanted) {
  Held& held = held_[database->name()];
  if (wanted != WriterHold::kRefuse && std::exchange(held.is_barred, false))
    PlainSharing::of(*database).checkpointer().lower_bar();
  if (wanted == WriterHold::kNone) {
    held_.erase(database->name());
    return;
  }
  const Runtime::TimePoint now = node_.environment().runtime.now();
  if (wanted == WriterHold::kRefuse) {
    if (!std::exchange(held.is_barred, true)) held.ends = now + kRefusalMax;
    // A delayed writer may already have the write lock. The read locks then stay until SQLite has failed its commit.
    if (PlainSharing::of(*database).checkpointer().raise_bar()) return held.read_locks.reset();
  }
  if (const Status delayed = delay(*database, held, now); !delayed.ok())
    node_.environment().log.debug("cannot delay the writers").kv("database", database->name()).error(delayed.error());
}

Status UnguardedHold::delay(Database& database, Held& held, Runtime::TimePoint now) {
  if (held.read_locks && now >= held.ends) {
    held.read_locks.reset();
    held.gap_until = now + kDelayGap;
  }
  if (now < held.gap_until) return {};
  if (!held.read_locks) {
    held.read_locks.emplace(TRY(node_.environment().files.open(database.paths().shm(), OpenMode::kReadWrite)));
    held.ends = std::max(held.ends, now + kDelayMax);
  }
  return held.read_locks->tighten();
}

}  // namespace litefs
