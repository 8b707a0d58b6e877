#include "raft_simulation.h"

#include <algorithm>

#include "lease/raft/raft_waivers.h"

namespace litefs::test {

RaftSimulation::Node::Node(RaftSimulation& in, size_t number)
    : world(in),
      index(number),
      self{NodeId{number + 1}, "n" + std::to_string(number), "http://n" + std::to_string(number) + ":1"},
      disk(in.random_()),
      clock_percent(96 + in.below(9)),
      clock_offset_ms(in.below(1'000'000)) {}

void RaftSimulation::Node::lease_acquired(const LeaseState& state, int64_t deadline_ms) {
  world.require(!holds, "a holder acquires");
  for (Node& other : world.nodes) {
    world.require(&other == this || other.until_ms <= other.boottime_ms(), "leases overlap");
  }
  world.require(state.epoch > world.last_epoch_ && state.epoch > heard, "a decision is lost: an epoch");
  const uint64_t note = state.note.text.empty() ? 0 : std::stoull(state.note.text);
  world.require(note >= world.note_stored_, "a decision is lost: a note");
  world.note_stored_ = note;
  world.last_epoch_ = heard = state.epoch;
  ++world.acquisitions;
  seen = state;
  holds = true;
  until_ms = deadline_ms;
}

void RaftSimulation::Node::lease_renewed(int64_t deadline_ms) {
  world.require(holds && boottime_ms() < until_ms && seen.epoch == world.last_epoch_, "a lease is renewed too late");
  until_ms = deadline_ms;
}

void RaftSimulation::Node::lease_lost(const Error&) {
  world.require(std::exchange(holds, false), "a lease is lost that was not held");
  world.require(world.now_ms_ <= std::max(true_ms(until_ms), paused_until_ms), "a loss is told too late");
}

void RaftSimulation::Node::lease_observed(const LeaseState& state) {
  world.require(!holds, "a holder observes");
  seen = state;
  heard = std::max(heard, state.epoch);
}

RaftSimulation::RaftSimulation(uint64_t seed, size_t count, RaftBug bug) : random_(seed), bug_(bug) {
  while (nodes.size() < count) nodes.emplace_back(*this, nodes.size());
  for (Node& node : nodes) node.options = {.peers = urls(), .election_timeout_ms = 500};
}

void RaftSimulation::fill(MutableByteView out) {
  LITEFS_CHECK(out.size() == 8);
  store_le64(out.data(), random_());
}

std::vector<std::string> RaftSimulation::urls() const {
  std::vector<std::string> urls;
  for (const Node& node : nodes) urls.push_back(node.self.url);
  return urls;
}

void RaftSimulation::start(Node& node) {
  if (node.raft) return;
  // The application of the last run has ended by then.
  node.until_ms = std::min(node.until_ms, node.boottime_ms() + RaftWaivers::kEarlierRunEndsMs);
  node.file = std::make_unique<RaftFile>(node.disk, "data");
  const Result<RaftImage> image = node.file->read();
  require(image.ok(), "a node does not start");
  node.raft =
      std::make_unique<RaftNode>(RaftNode::Setup{node, *this, Log(nullptr), node.self, node.options}, image.value());
  set_candidate(node, node.is_candidate);
}

void RaftSimulation::start_all() {
  for (Node& node : nodes) start(node);
}

void RaftSimulation::kill(Node& node) {
  node.raft.reset();
  node.inbox.clear();
  node.writing.reset();
  node.holds = node.disk.has_died = false;
  node.paused_until_ms = 0;
  node.seen = {};
  // Epochs have to rise by raft's own memory.
  node.heard = {};
  if (below(2)) node.disk.cut_power();
}

void RaftSimulation::kill_with_witness(Node& node, int64_t pause_ms) {
  const std::vector<RaftPacket> will = node.raft ? node.raft->will() : std::vector<RaftPacket>();
  kill(node);
  if (!will.empty()) node.until_ms = 0;
  for (const RaftPacket& packet : will) {
    send(node, packet);
    pass(pause_ms);
  }
}

void RaftSimulation::wipe(Node& node) {
  kill(node);
  node.disk.wipe();
  node.self.node.value += nodes.size();
}

void RaftSimulation::pause(Node& node, int64_t ms) {
  if (!node.runs()) return;
  node.paused_until_ms = now_ms_ + ms;
  if (bug_ == RaftBug::kClockStopsInPause && node.holds) node.clock_offset_ms -= ms * node.clock_percent / 100;
}

void RaftSimulation::set_candidate(Node& node, bool is_candidate) {
  node.is_candidate = is_candidate;
  if (node.raft) node.raft->set_candidate(is_candidate);
  node.wake_ms = now_ms_;
}

void RaftSimulation::store(Node& node, LeaseDone done) {
  const uint64_t note = ++notes_tried_;
  node.raft->store({7, std::to_string(note)}, [this, note, done](const Status& status) {
    if (status.ok()) note_stored_ = std::max(note_stored_, note);
    if (done) done(status);
  });
  node.wake_ms = now_ms_;
}

void RaftSimulation::release(Node& node, const Node* successor) {
  node.holds = false;
  node.until_ms = 0;
  node.raft->release(successor ? std::optional(successor->self) : std::nullopt, nullptr);
  node.wake_ms = now_ms_;
}

// Runs the node whose turn it is, unless that is after `end_ms`.
bool RaftSimulation::step(int64_t end_ms) {
  Node* next = nullptr;
  for (Node& node : nodes) {
    if (!node.raft) continue;
    int64_t due_ms = node.writing ? std::min(node.wake_ms, node.written_ms) : node.wake_ms;
    if (!node.inbox.empty()) due_ms = std::min(due_ms, node.inbox.begin()->first);
    due_ms = std::max(due_ms, node.paused_until_ms);
    if (due_ms > end_ms) continue;
    end_ms = due_ms;
    next = &node;
  }
  now_ms_ = std::max(now_ms_, end_ms);
  if (next) advance(*next);
  return next != nullptr;
}

void RaftSimulation::advance(Node& node) {
  if (node.writing && node.written_ms <= now_ms_) {
    node.disk.skips_syncs = bug_ == RaftBug::kNoSync && acquisitions > 0;
    const Status status = node.file->write(*std::exchange(node.writing, std::nullopt));
    deaths_in_writes += node.disk.has_died;
    if (node.disk.has_died) return kill(node);
    node.raft->written(status);
  }
  // One turn of a loop brings some of what has arrived.
  while (!node.inbox.empty() && node.inbox.begin()->first <= now_ms_ && below(8) != 0) {
    require(node.raft->receive(node.inbox.extract(node.inbox.begin()).mapped()).ok(), "a message is refused");
  }
  node.wake_ms = node.true_ms(node.raft->advance(node.heard));
  require(node.wake_ms > now_ms_, "a node does not sleep");
  for (RaftPacket& packet : node.raft->take_packets()) send(node, std::move(packet));
  if (std::optional<RaftImage> image = node.raft->take_write()) {
    node.writing = std::move(image);
    node.written_ms = now_ms_ + 1 + below(node.write_ms_max);
  }
  check_log(node);
  while (const std::optional<RaftCall> call = node.raft->take_call()) call->run(node);
  require(!node.holds || node.boottime_ms() < node.until_ms, "a loss is not told");
}

void RaftSimulation::send(const Node& from, RaftPacket packet) {
  ++packets;
  const auto to = std::find_if(nodes.begin(), nodes.end(), [&](Node& node) { return node.self.url == packet.url; });
  if (to == nodes.end() || !to->raft || (to->cut_from >> from.index & 1) || below(100) < loss_percent) return;
  if (bug_ == RaftBug::kVotersIgnorePromises) {
    RaftMessage message = decode_raft_message(packet.bytes).value();
    if (message.type == RaftType::kAskVote) message.yes = true;
    packet.bytes = encode_raft_message(message);
  }
  if (below(100) < late_percent) to->inbox.emplace(now_ms_ + below(3000), packet.bytes);
  to->inbox.emplace(now_ms_ + 1 + below(delay_ms_max), std::move(packet.bytes));
}

void RaftSimulation::check_log(Node& node) {
  const RaftCore& core = node.raft->core();
  const uint64_t generation = core.committed().generation, index = core.commit_index();
  require(core.image().log.size() < 100, "a log grows");
  if (core.leads()) {
    const size_t first = leaders_.try_emplace({generation, core.image().term}, node.index).first->second;
    require(first == node.index, "a decision is lost: two leaders have one term");
  }
  if (std::exchange(node.checked_index, index) == index || core.committed().cluster == 0) return;
  Bytes entry;
  ByteWriter out(entry);
  write_raft_entries(out, {core.entry(index)});
  const auto known = committed_.try_emplace({generation, index}, entry).first;
  require(known->second == entry, "a decision is lost: a committed entry has changed");
}

void RaftSimulation::require(bool condition, const char* violation) const {
  if (condition) return;
  std::ostringstream text;
  text << violation << ", at " << now_ms_ << " ms";
  for (const Node& node : nodes) {
    text << "\n" << node.self.url;
    if (!node.raft) continue;
    const RaftCore& core = node.raft->core();
    text << " id " << core.image().id << " term " << core.image().term << (core.leads() ? " leads" : "") << " commit "
         << core.commit_index() << " of " << core.last_index() << " members";
    for (const RaftMember& member : core.latest().members) {
      text << " " << member.id << (member.is_voter ? "v" : "") << (member.token == 0 ? "?" : "");
    }
    text << ": " << node.raft->trouble();
  }
  throw RaftViolation(text.str());
}

void RaftSimulation::pass(int64_t ms) {
  const int64_t end_ms = now_ms_ + ms;
  while (step(end_ms)) {
  }
}

void RaftSimulation::until(const std::string& what, const std::function<bool()>& condition) {
  const int64_t end_ms = now_ms_ + 60'000;
  const std::string violation = "waited in vain until " + what;
  while (!condition()) require(step(end_ms), violation.c_str());
}

Status RaftSimulation::await(const std::function<void(LeaseDone)>& call) {
  std::optional<Status> outcome;
  call([&](const Status& status) { outcome = status; });
  until("a call ends", [&] { return outcome.has_value(); });
  return *outcome;
}

RaftSimulation::Node* RaftSimulation::holder_now() {
  for (Node& node : nodes) {
    if (node.holds && node.runs()) return &node;
  }
  return nullptr;
}

RaftSimulation::Node& RaftSimulation::holder() {
  until("a node holds the lease", [&] { return holder_now() != nullptr; });
  return *holder_now();
}

RaftSimulation::Node& RaftSimulation::agreed_holder(size_t voters) {
  until("all agree", [&] {
    const Node* holder = holder_now();
    if (!holder || !holder->raft->core().is_settled()) return false;
    const RaftState& state = holder->raft->core().committed();
    return state.voters() == voters && !state.with_url("") && std::all_of(nodes.begin(), nodes.end(), [&](Node& node) {
             if (!node.raft) return true;
             const RaftMember* member = state.with_url(node.self.url);
             return member && member->peer == node.self && node.seen.holder == holder->self &&
                    node.raft->core().committed().members == state.members;
           });
  });
  return *holder_now();
}

}  // namespace litefs::test
