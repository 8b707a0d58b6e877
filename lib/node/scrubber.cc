#include "node/scrubber.h"

#include <algorithm>

#include "node/node.h"

namespace litefs {
namespace {

constexpr int64_t kScrubTickMs = 1000;
constexpr uint64_t kScrubTickBytes = 4U << 20;
// What a database counts for at least, so that a tick looks at few small ones.
constexpr uint64_t kScrubDatabaseBytesMin = 64U << 10;
// A node that is restarted more often than data.verify-interval has its passes, too.
constexpr int64_t kFirstPassMs = 600'000;
constexpr int64_t kRepairPauseMinMs = 60'000;
constexpr int64_t kRepairPauseMaxMs = 3'600'000;

}  // namespace

Scrubber::Scrubber(Node& node, const NodeThreads& threads)
    : node_(node),
      threads_(threads),
      timer_(threads.loop.timer([this] { tick(); })),
      next_pass_ms_(threads.loop.now_ms() + std::min(kFirstPassMs, node.options().verify_interval_ms)) {
  timer_->start(kScrubTickMs, kScrubTickMs);
}

void Scrubber::tick() {
  if (node_.is_stopping()) return;
  repair_damaged();
  const int64_t interval_ms = node_.options().verify_interval_ms;
  if (interval_ms == 0 || is_working_ || !node_.is_ready()) return;
  if (left_.empty() && !verifier_) {
    if (threads_.loop.now_ms() < next_pass_ms_) return;
    next_pass_ms_ = threads_.loop.now_ms() + interval_ms;
    left_ = node_.store().all();
  }
  is_working_ = true;
  threads_.workers.post([this] {
    work();
    is_working_ = false;
  });
}

// Only with a primary at hand: the database is kept from applications until it has been compared.
void Scrubber::repair_damaged() {
  if (node_.role() != NodeRole::kReplica || !node_.reaches_primary()) return;
  const int64_t now_ms = threads_.loop.now_ms();
  std::map<std::string, Repair> repairs;
  for (const std::shared_ptr<Database>& database : node_.store().open_ones()) {
    const DatabaseInfo info = database->info();
    if (info.damage.empty() || !database->is_replica()) continue;
    Repair& repair = repairs[info.name] = repairs_[info.name];
    if (info.state != DatabaseState::kReady || now_ms < repair.again_ms) continue;
    repair.pause_ms = std::clamp(2 * repair.pause_ms, kRepairPauseMinMs, kRepairPauseMaxMs);
    repair.again_ms = now_ms + repair.pause_ms;
    node_.compare_with_primary(info.name, Error(ErrorCode::kDiverged, info.damage));
  }
  repairs_ = std::move(repairs);
}

void Scrubber::work() {
  for (tick_bytes_ = 0; tick_bytes_ < kScrubTickBytes;) {
    if (!verifier_) {
      if (left_.empty()) return;
      std::shared_ptr<Database> database = std::move(left_.back());
      left_.pop_back();
      if (!database->exists() || database->state() == DatabaseState::kStopped) continue;
      verifier_.emplace(node_, std::move(database));
    }
    if (!step()) return;
    verifier_.reset();
  }
}

bool Scrubber::step() {
  const PageVerifier& pages = verifier_->pages();
  Database& database = verifier_->database();
  const uint64_t before_bytes = pages.checked_bytes();
  const Status checked = verifier_->step(kScrubTickBytes - tick_bytes_);
  tick_bytes_ += std::clamp(pages.checked_bytes() - before_bytes, kScrubDatabaseBytesMin, kScrubTickBytes);
  if (pages.is_done()) return true;
  if (pages.damage().count != 0) {
    // The end of the pass may be hours away. A replica's repair reads all pages itself.
    if (database.info().damage.empty()) database.pages().set_damage(pages.damage().text());
    if (database.is_replica()) return true;
  }
  if (checked.ok() || checked.error().code() == ErrorCode::kBusy) return false;
  node_.environment().log.warning("a database is not verified").kv("database", database.name()).error(checked.error());
  return true;
}

}  // namespace litefs
