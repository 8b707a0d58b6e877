#include "node/forward/forwarding.h"

#include "node/failover/role_machine.h"

namespace litefs {

Forwarding::Forwarding(const RoleParts& parts, RoleMachine& roles)
    : parts_(parts),
      roles_(roles),
      keepers_context_{parts, [&roles] { roles.reconcile_soon(); }, share_},
      forwarders_context_{.parts = parts,
                          .send =
                              [this](std::vector<wire::Turn> frames) {
                                parts_.threads.loop.post([this, frames = std::move(frames)] { send(frames); });
                              },
                          .compare_with_primary =
                              [this](const std::string& name, const Error& why) {
                                parts_.threads.loop.post([this, name, why] {
                                  if (roles_.replica()) roles_.replica()->files_changed(name, why);
                                });
                              }} {}

void Forwarding::stop() {
  is_stopping_ = true;
  forwarders_.stop();
  keepers_.stop();
}

void Forwarding::begin(const std::string& name, const Borrower& borrower) {
  if (const Status valid = check_database_name(name); !valid.ok()) return borrower.done(valid);
  if (!parts_.options.filter.takes(name))
    return borrower.done(Error(ErrorCode::kReadOnly, "lease.databases leaves '" + name + "' out on this node"));
  if (!forwarders_.post(name, true, [borrower](Forwarder& forwarder) { forwarder.begin(borrower); }))
    borrower.done(Error(ErrorCode::kBusy, "the node stops, or writes too many databases at once"));
}

void Forwarding::commit(const std::string& name, const CommitPoint& point, const Done& done) {
  if (!forwarders_.post(name, false, [point, done](Forwarder& forwarder) { forwarder.commit(point, done); }))
    done(Error(ErrorCode::kReadOnly, "the commit is refused: this replica has no turn to write"));
}

void Forwarding::wait_for_lock(const std::string& name, const Done& done) {
  if (!keepers_.post(name, false, [done](TurnKeeper& keeper) { keeper.wait_for_lock(done); })) done({});
}

Status Forwarding::begin(const std::string& name, Borrower::Kind kind, int process) {
  return await_status([&](Done done) { begin(name, {.kind = kind, .process = process, .done = std::move(done)}); });
}

Status Forwarding::commit(const std::string& name, const CommitPoint& point) {
  return await_status([&](const Done& done) { commit(name, point, done); });
}

void Forwarding::wait_for_lock(const std::string& name) {
  static_cast<void>(await_status([&](const Done& done) { wait_for_lock(name, done); }).ok());
}

Status Forwarding::check_writer(const NodeIdentity& replica, const std::string& name) const {
  const ReplicaWrites& writes = parts_.options.replica_writes;
  if (!writes.forwards) return Error(ErrorCode::kReadOnly, "the primary does not have 'replica-writes: forward'");
  if (!writes.writers.takes(replica.hostname))
    return Error(ErrorCode::kReadOnly, "replication.writers on the primary does not name '" + replica.hostname + "'");
  if (!parts_.options.program.serve.choice.takes(name))
    return Error(ErrorCode::kReadOnly, "serve.databases on the primary leaves it out");
  return check_database_name(name);
}

void Forwarding::heard_from_replica(const NodeIdentity& replica, wire::Turn said) {
  using Step = wire::Turn::Step;
  const Step step = said.step;
  const bool asks = said.waits_for_lock();
  wire::Turn answer{.step = asks ? Step::kEnded : Step::kRefused, .database = said.database, .id = said.id};
  const Status may = asks ? check_writer(replica, said.database) : Status();
  auto hear = [node = replica.node, said = std::move(said)](TurnKeeper& keeper) { keeper.heard(node, said); };
  if (may.ok() && keepers_.post(answer.database, asks, std::move(hear))) return;
  answer.text = !may.ok() ? may.error().message()
                : asks    ? "the primary stops, or has too many turns"
                          : "the turn has ended";
  if (!may.ok()) answer.step = Step::kForbidden;
  if (asks || step == Step::kProposed) parts_.server.tell_turn(replica.node, answer);
}

void Forwarding::send(const std::vector<wire::Turn>& frames) {
  using Step = wire::Turn::Step;
  const Status sent =
      roles_.replica() ? roles_.replica()->tell(frames) : Error(ErrorCode::kBusy, "the node is starting");
  if (sent.ok()) return;
  const wire::Turn& last = frames.back();
  const ErrorCode code = sent.error().code();
  Step step = code == ErrorCode::kReadOnly ? Step::kForbidden : Step::kEnded;
  if (last.step == Step::kProposed) step = Step::kRefused;
  if (last.step == Step::kAsked && code == ErrorCode::kCancelled) step = Step::kUnknown;
  heard_from_primary({.step = step, .database = last.database, .id = last.id, .text = sent.error().message()});
}

void Forwarding::heard_from_primary(const wire::Turn& said) {
  forwarders_.post(said.database, false, [said](Forwarder& forwarder) { forwarder.heard(said); });
}

bool Forwarding::forwards() const {
  return parts_.options.replica_writes.forwards && roles_.role() == NodeRole::kReplica;
}

}  // namespace litefs
