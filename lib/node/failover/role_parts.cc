#include "node/failover/role_parts.h"

#include <future>

#include "node/cluster/other_nodes.h"

namespace litefs {

void LoopAccess::run(const std::function<void()>& job) {
  const auto done = std::make_shared<std::promise<void>>();
  std::future<void> end = done->get_future();
  loop_.post([&job, done] {
    job();
    done->set_value();
  });
  end.wait();
}

bool LoopAccess::wait(int64_t max_ms, const std::function<bool()>& holds) {
  const auto until = runtime_.now() + std::chrono::milliseconds(max_ms);
  for (;;) {
    pulse_.wake();  // the role's tick notifies
    const bool is_last = runtime_.now() >= until;
    uint64_t seen = 0;
    bool held = false;
    run([&] {
      {
        MutexLock lock(mutex_);
        seen = notifications_;
      }
      held = holds();
    });
    if (held || is_last) return held;
    MutexLock lock(mutex_);
    while (notifications_ == seen && runtime_.wait_until(notified_, mutex_, until)) continue;
  }
}

void LoopAccess::notify() {
  MutexLock lock(mutex_);
  ++notifications_;
  notified_.notify_all();
}

Positions RoleParts::positions() const {
  Positions positions;
  const bool is_demoted = databases.epoch().value == 0;
  for (const PrimaryDatabase& database : primary.databases()) {
    // A diverged state is in lost/, and no successor will ever get it.
    const std::shared_ptr<Database> here =
        is_demoted && database.position.epoch.value == 0 ? store.find(database.name) : nullptr;
    const std::optional<DivergenceNote> diverged = here ? here->info().diverged : std::nullopt;
    Position position = diverged && diverged->state != kUnknownPosition ? diverged->last_real : database.position;
    if (here && database.readable && position == kUnknownPosition) position = Position();
    positions.emplace_hint(positions.end(), database.name, position);
  }
  return positions;
}

Evidence RoleParts::own_evidence(Occasion occasion, const std::string& url) const {
  Evidence evidence{occasion, options, own_witness(node, url), node.restored_epoch() != Epoch()};
  for (const PrimaryDatabase& database : primary.databases()) database.add_to_survey(evidence.self.databases);
  evidence.self.holdings = holdings_of(evidence.self.databases);
  evidence.disk.overtaken_by = node.overtaken_by();
  return evidence;
}

bool RoleParts::may_join(uint64_t cluster_id) const {
  return node.cluster() == cluster_id || node.cluster() == 0 || primary.databases().empty();
}

Status RoleParts::join(uint64_t cluster_id, Epoch epoch, NodeId of) const {
  return reserve.lend([&]() -> Status {
    TRY(node.set_cluster(cluster_id));
    return node.raise_epoch(epoch, of);
  });
}

Status RoleParts::note_repair() const {
  return reserve.lend([this] { return node.drop_stamp(); });
}

void RoleParts::wait_applied(ReplicaRole& replica) const {
  std::vector<std::shared_ptr<Strand>> strands;
  access.run([&] { strands = replica.strands(); });
  for (const std::shared_ptr<Strand>& strand : strands) {
    if (strand->pending() != 0) strand->wait_idle();
  }
}

}  // namespace litefs
