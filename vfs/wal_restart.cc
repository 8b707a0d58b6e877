#include "vfs/wal_restart.h"

#include <algorithm>
#include <memory>
#include <thread>
#include <utility>

#include "litefs/litefs.h"
#include "vfs/file.h"

namespace litefs {
namespace {

using Microseconds = std::chrono::microseconds;

// Just below the size from which SQLite tries a checkpoint after each commit, in vain here.
constexpr uint32_t kRestartFrames = 900;
// The other transactions take about as long as this one has. One that takes much longer is not waited for.
constexpr int kWaitsForOthers = 3;
constexpr Microseconds kPatienceMin{20'000}, kPatienceMax{1'000'000};
constexpr Microseconds kLockLookEvery{100};
// Beside such a transaction, writers are held back for at most this share of the time.
constexpr int kPausePerFailure = 20;

uint32_t index_word(const volatile void* index, int number) {
  return static_cast<const volatile uint32_t*>(index)[number];
}
uint32_t frames_of(const volatile void* index) { return index_word(index, 4); }
uint32_t backfilled_of(const volatile void* index) { return index_word(index, 24); }

int wait_for_lock(void* patience, int /*tries*/) {
  Microseconds& left = *static_cast<Microseconds*>(patience);
  const auto began = std::chrono::steady_clock::now();
  if (!wait_in_queue(static_cast<int>(kPatienceMin.count()))) std::this_thread::sleep_for(kLockLookEvery);
  left -= std::chrono::duration_cast<Microseconds>(std::chrono::steady_clock::now() - began);
  return left.count() > 0 ? 1 : 0;
}

// False: it has held writers back in vain. Another connection's checkpoint ends it at once.
bool checkpoint(Binding& binding, const std::string& database, Microseconds patience) {
  sqlite3* db = nullptr;
  const int opened = sqlite3_open_v2((binding.root() + "/" + database).c_str(), &db,
                                     SQLITE_OPEN_READWRITE | SQLITE_OPEN_PRIVATECACHE, binding.vfs_name().c_str());
  const std::unique_ptr<sqlite3, int (*)(sqlite3*)> closed(db, sqlite3_close);
  // SQLite opens the WAL at the first read.
  if (opened != SQLITE_OK || sqlite3_exec(db, "PRAGMA user_version", nullptr, nullptr, nullptr) != SQLITE_OK)
    return false;
  sqlite3_busy_handler(db, wait_for_lock, &patience);
  const int code = sqlite3_wal_checkpoint_v2(db, "main", SQLITE_CHECKPOINT_RESTART, nullptr, nullptr);
  return code == SQLITE_OK || (code == SQLITE_BUSY && patience.count() > 0);
}

}  // namespace

bool is_all_backfilled(const volatile void* index) { return backfilled_of(index) >= frames_of(index); }

void WalRestart::write_unlocked(volatile void* index) {
  own_frames_ = frames_of(index);
  has_met_writer_ = WriterQueue(index).is_reserved();
}

void WalRestart::wait_ended(volatile void* index) {
  if (own_frames_ != 0 && frames_of(index) != own_frames_) has_met_writer_ = true;
}

void WalRestart::run_if_due(volatile void* index, Binding& binding, const std::string& database) noexcept try {
  // A program whose writers never meet may have no busy timeout.
  if (std::exchange(own_frames_, 0) == 0 || !has_met_writer_ || binding.is_guest()) return;
  if (frames_of(index) < kRestartFrames || is_all_backfilled(index)) return;
  int role = LITEFS_ROLE_STARTING;
  if (litefs_role(&binding.handle(), &role) != LITEFS_OK || role != LITEFS_ROLE_PRIMARY) return;
  if (!binding.begin_wal_restart(database)) return;
  const auto took = std::chrono::duration_cast<Microseconds>(std::chrono::steady_clock::now() - began_);
  const Microseconds patience = std::min(kPatienceMin + kWaitsForOthers * took, kPatienceMax);
  const bool is_done = checkpoint(binding, database, patience);
  binding.end_wal_restart(database, is_done ? Microseconds(0) : kPausePerFailure * patience);
} catch (const std::exception&) {
  binding.end_wal_restart(database, Microseconds(0));
}

}  // namespace litefs
