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
constexpr int64_t kLookAtAllMs = 60'000;
constexpr int64_t kRepairPauseMinMs = 60'000;
constexpr int64_t kPrimaryRepairPauseMinMs = 2000;
constexpr int64_t kPrimaryRepairPauseMaxMs = 600'000;
constexpr int64_t kRepairPauseMaxMs = 3'600'000;

}  // namespace

Scrubber::Scrubber(Node& node, const NodeThreads& threads, PeerServer& server)
    : node_(node),
      threads_(threads),
      timer_(threads.loop.timer([this] { tick(); })),
      next_pass_ms_(threads.loop.now_ms() + std::min(kFirstPassMs, node.options().verify_interval_ms)),
      page_server_(std::make_unique<PageServer>(threads.loop, PrimaryRepair::page_finder(node, threads))) {
  timer_->start(kScrubTickMs, kScrubTickMs);
  server.share_port(kPagesPreface, [this](std::unique_ptr<Stream> stream, ByteView received) {
    if (page_server_) page_server_->accept(std::move(stream), received);
  });
}

void Scrubber::stop() {
  timer_.reset();
  primary_repair_.reset();
  page_server_.reset();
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

// On a replica only with a primary at hand: the database is kept from applications until it has been compared.
void Scrubber::repair_damaged() {
  if (primary_repair_ && primary_repair_->is_done()) primary_repair_.reset();
  const bool is_replica = node_.role() == NodeRole::kReplica;
  if (is_replica ? !node_.reaches_primary() : node_.role() != NodeRole::kPrimary) return;
  const int64_t now_ms = threads_.loop.now_ms();
  std::map<std::string, Repair> repairs;
  for (const std::shared_ptr<Database>& database : is_replica ? node_.store().open_ones() : primary_candidates()) {
    const DatabaseInfo info = database->info();
    if (info.damage.empty() || database->is_replica() != is_replica) continue;
    Repair& repair = repairs.emplace(info.name, repairs_[info.name]).first->second;
    // A repair may have succeeded, and other damage been found, since the last tick.
    const bool is_new = repair.times_damaged != info.times_damaged || (!is_replica && repair.damage != info.damage);
    if (is_new || repair.is_replica != is_replica) {
      repair = {.damage = info.damage, .times_damaged = info.times_damaged, .is_replica = is_replica};
    }
    if (info.state != DatabaseState::kReady || now_ms < repair.again_ms) continue;
    if (is_replica) {
      repair.pause_ms = std::clamp(2 * repair.pause_ms, kRepairPauseMinMs, kRepairPauseMaxMs);
      node_.catalog().compare_with_primary(info.name, Error(ErrorCode::kDiverged, info.damage));
    } else if (!primary_repair_) {
      repair.pause_ms = std::clamp(2 * repair.pause_ms, kPrimaryRepairPauseMinMs, kPrimaryRepairPauseMaxMs);
      primary_repair_ = std::make_unique<PrimaryRepair>(node_, threads_, database);
    } else {
      continue;
    }
    repair.again_ms = now_ms + repair.pause_ms;
  }
  repairs_ = std::move(repairs);
}

// A primary's database may rest while it is damaged, as after a start. All may be many, and are looked at seldom.
std::vector<std::shared_ptr<Database>> Scrubber::primary_candidates() {
  if (threads_.loop.now_ms() >= next_look_at_all_ms_) {
    next_look_at_all_ms_ = threads_.loop.now_ms() + kLookAtAllMs;
    return node_.store().all();
  }
  std::vector<std::shared_ptr<Database>> databases = node_.store().open_ones();
  for (const auto& [name, repair] : repairs_) {
    const std::shared_ptr<Database> database = node_.store().find(name);
    if (database && database->is_resting()) databases.push_back(database);
  }
  return databases;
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
  const uint64_t damaged_before = pages.damage().count;
  const Status checked = verifier_->step(kScrubTickBytes - tick_bytes_);
  tick_bytes_ += std::clamp(pages.checked_bytes() - before_bytes, kScrubDatabaseBytesMin, kScrubTickBytes);
  if (pages.is_done()) return true;
  if (pages.damage().count != damaged_before) {
    // The end of the pass may be hours away. A replica's repair reads all pages itself.
    const std::string known = database.info().damage;
    database.pages().set_damage(known.empty() ? pages.damage().text() : known);
    if (database.is_replica()) return true;
  }
  if (checked.ok() || checked.error().code() == ErrorCode::kBusy) return false;
  node_.environment().log.warning("a database is not verified").kv("database", database.name()).error(checked.error());
  return true;
}

}  // namespace litefs
