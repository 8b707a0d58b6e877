#include "node/scrubber.h"

#include <algorithm>

namespace litefs {
namespace {

constexpr int64_t kScrubTickMs = 1000;
constexpr uint64_t kScrubTickBytes = 4U << 20;
// What a database counts for at least, so that a tick looks at few small ones.
constexpr uint64_t kScrubDatabaseBytesMin = 64U << 10;
// A node that is restarted more often than data.verify-interval has its passes, too.
constexpr int64_t kFirstPassMs = 600'000;
constexpr int64_t kLookAtAllMs = 60'000;

}  // namespace

Scrubber::Scrubber(const PrimaryRepair::Context& context, Store& store, DatabaseCatalog& catalog,
                   const RoleMachine& roles, PeerServer& server, Pulse& pulse, int64_t interval_ms)
    : context_(context),
      store_(store),
      catalog_(catalog),
      roles_(roles),
      interval_ms_(interval_ms),
      timer_(pulse.timer([this] { tick(); })),
      next_pass_ms_(context.threads.loop.now_ms() + std::min(kFirstPassMs, interval_ms)),
      page_server_(
          std::make_unique<PageServer>(context.threads.loop, PrimaryRepair::page_finder(context, store, catalog))) {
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
  if (context_.phase.is_stopping) return;
  repair_damaged();
  if (interval_ms_ == 0 || is_working_ || !context_.phase.is_ready) return;
  if (left_.empty() && !verifier_) {
    if (context_.threads.loop.now_ms() < next_pass_ms_) return;
    next_pass_ms_ = context_.threads.loop.now_ms() + interval_ms_;
    left_ = store_.all();
  }
  is_working_ = true;
  context_.threads.workers.post([this] {
    work();
    is_working_ = false;
  });
}

// On a replica only with a primary at hand: the database is kept from applications until it has been compared.
void Scrubber::repair_damaged() {
  if (primary_repair_ && primary_repair_->is_done()) primary_repair_.reset();
  const bool is_replica = roles_.role() == NodeRole::kReplica;
  if (is_replica ? !roles_.reaches_primary() : roles_.role() != NodeRole::kPrimary) return;
  const int64_t now_ms = context_.threads.loop.now_ms();
  std::map<std::string, Repair> repairs;
  for (const std::shared_ptr<Database>& database : is_replica ? store_.open_ones() : primary_candidates()) {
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
      catalog_.compare_with_primary(info.name, Error(ErrorCode::kDiverged, info.damage));
    } else if (!primary_repair_) {
      primary_repair_ = std::make_unique<PrimaryRepair>(context_, database);
    } else {
      continue;
    }
    repair.again_ms = now_ms + (is_replica ? repair.replica_pause : repair.primary_pause).next().count();
  }
  repairs_ = std::move(repairs);
}

// A primary's database may rest while it is damaged, as after a start. All may be many, and are looked at seldom.
std::vector<std::shared_ptr<Database>> Scrubber::primary_candidates() {
  if (context_.threads.loop.now_ms() >= next_look_at_all_ms_) {
    next_look_at_all_ms_ = context_.threads.loop.now_ms() + kLookAtAllMs;
    return store_.all();
  }
  std::vector<std::shared_ptr<Database>> databases = store_.open_ones();
  for (const auto& [name, repair] : repairs_) {
    const std::shared_ptr<Database> database = store_.find(name);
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
      verifier_.emplace(catalog_, std::move(database));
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
  context_.log.warning("a database is not verified").kv("database", database.name()).error(checked.error());
  return true;
}

}  // namespace litefs
