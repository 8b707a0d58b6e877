#include "lease/lease_thread.h"

#include <utility>

namespace litefs {
namespace {

// A guard needs a moment after the deadline to end its application.
constexpr int64_t kGiveUpAfterDeadlineMs = 500;
constexpr size_t kStreamsOnTheirWayMax = 160;

}  // namespace

LeaseThread::LeaseThread(const LeaseEnvironment& environment, int64_t stuck_ms)
    : node_loop_(environment.loop),
      clock_(environment.clock),
      log_(environment.log),
      stuck_looks_(stuck_ms / kLookMs),
      loop_(environment.runtime.make_loop(environment.log)),
      looker_(loop_->timer([this] { look(); })) {}

Result<std::unique_ptr<LeaseThread>> LeaseThread::open(const LeaseEnvironment& environment, const MakeBackend& make,
                                                       int64_t stuck_ms) {
  std::unique_ptr<LeaseThread> lease(new LeaseThread(environment, stuck_ms));
  EventLoop& loop = *lease->loop_;
  lease->backend_ = TRY(make({environment.runtime, loop, environment.files, environment.clock, environment.random,
                              environment.log, environment.data_dir, environment.self}));
  lease->view_ = lease->backend_view();
  lease->thread_ = environment.runtime.start_thread("lease-loop", [&loop] { loop.run(); });
  return lease;
}

void LeaseThread::stop() {
  if (!thread_) return;
  loop_->stop();
  thread_.reset();
}

// ---- the node's loop ----

void LeaseThread::start(LeaseListener& listener) {
  listener_ = &listener;
  loop_->post([this] {
    backend_->start(*this);
    looker_->start(kLookMs, kLookMs);
  });
}

void LeaseThread::set_candidate(bool is_candidate) {
  loop_->post([this, is_candidate] {
    wants_lease_ = is_candidate;
    update_candidacy();
  });
}

void LeaseThread::prefer(const std::vector<NodeId>& nodes) {
  loop_->post([this, nodes] { backend_->prefer(nodes); });
}

void LeaseThread::store(const LeaseNote& note, LeaseDone done) {
  loop_->post([this, note, tenure = known_, done = on_node(std::move(done))] {
    if (!tenure || tenure != held_) return done(Error(ErrorCode::kReadOnly, "this node does not hold the lease"));
    backend_->store(note, done);
  });
}

void LeaseThread::release(const std::optional<LeasePeer>& successor, LeaseDone done) {
  if (known_) known_->is_known = false;
  loop_->post([this, successor, tenure = std::exchange(known_, nullptr), done = on_node(std::move(done))] {
    if (held_ && tenure != held_) return done({});
    held_.reset();
    backend_->release(successor, done);
  });
}

void LeaseThread::request(bool asks) {
  loop_->post([this, asks] { backend_->request(asks); });
}

void LeaseThread::hurry() {
  loop_->post([this] { backend_->hurry(); });
}

void LeaseThread::overstay(int64_t until_ms) {
  loop_->post([this, until_ms, tenure = known_] {
    if (!tenure || tenure != held_) return;
    held_->overstays_until_ms = until_ms;
    backend_->overstay(until_ms);
  });
}

void LeaseThread::accept(std::unique_ptr<Stream> stream, ByteView received) {
  if (streams_on_their_way_ >= kStreamsOnTheirWayMax) return;
  ++streams_on_their_way_;
  // `received` may belong to the stream.
  Bytes first(received.begin(), received.end());
  loop_->post([this, first = std::move(first), socket = std::make_shared<DetachedStream>(stream->detach())] {
    --streams_on_their_way_;
    std::unique_ptr<Stream> moved = loop_->adopt(std::move(*socket));
    // A reload of the node's security may have come between.
    if (moved && moved->identity().is_node) backend_->accept(std::move(moved), first);
  });
}

void LeaseThread::init(LeaseDone done) {
  loop_->post([this, done = on_node(std::move(done))] { backend_->membership()->init(done); });
}

void LeaseThread::join(const std::string& url, uint64_t cluster_id, bool is_voter, LeaseDone done) {
  loop_->post(
      [=, this, done = on_node(std::move(done))] { backend_->membership()->join(url, cluster_id, is_voter, done); });
}

void LeaseThread::add(const std::string& url, bool is_voter, LeaseDone done) {
  loop_->post([=, this, done = on_node(std::move(done))] { backend_->membership()->add(url, is_voter, done); });
}

void LeaseThread::remove(const std::string& url, LeaseDone done) {
  loop_->post([=, this, done = on_node(std::move(done))] { backend_->membership()->remove(url, done); });
}

void LeaseThread::recover(LeaseDone done) {
  loop_->post([this, done = on_node(std::move(done))] { backend_->membership()->recover(done); });
}

LeaseDone LeaseThread::on_node(LeaseDone done) {
  return [this, done = std::move(done)](const Status& status) {
    if (done) tell_node([done, status] { done(status); });
  };
}

// ---- the lease's thread ----

void LeaseThread::lease_acquired(const LeaseState& state, int64_t until_ms) {
  held_ = std::make_shared<Tenure>();
  held_->until_ms = until_ms;
  handoff_ = Handoff::kNotAsked;
  tell_node([this, state, tenure = held_] {
    known_ = tenure;
    listener_->lease_acquired(state, tenure->until_ms);
    tenure->is_known = known_ == tenure;
  });
}

void LeaseThread::lease_renewed(int64_t until_ms) {
  if (!held_ || is_stuck() || clock_.boottime_ms() >= held_->end_ms()) return;
  held_->until_ms = until_ms;
  if (held_->is_known) listener_->lease_renewed(until_ms);
}

void LeaseThread::lease_lost(const Error& why) {
  if (!held_) return;
  tell_node([this, why, tenure = std::exchange(held_, nullptr)] {
    if (known_ != tenure) return;
    known_.reset();
    listener_->lease_lost(why);
  });
}

void LeaseThread::lease_observed(const LeaseState& state) {
  tell_node([this, state] { listener_->lease_observed(state); });
}

bool LeaseThread::lease_requested(const LeasePeer& by) {
  if (handoff_ == Handoff::kAsked) return false;
  if (std::exchange(handoff_, Handoff::kNotAsked) == Handoff::kAccepted) return true;
  handoff_ = Handoff::kAsked;
  tell_node([this, by, tenure = held_] {
    const bool accepts = known_ && known_ == tenure && listener_->lease_requested(by);
    loop_->post([this, tenure, accepts] {
      if (tenure == held_) handoff_ = accepts ? Handoff::kAccepted : Handoff::kNotAsked;
    });
  });
  return false;
}

LeaseThread::View LeaseThread::backend_view() {
  View view{.will = backend_->will(),
            .trouble = backend_->trouble(),
            .silent_ms = backend_->silent_ms(),
            .is_away = backend_->is_away(),
            .has_been_read = backend_->has_been_read(),
            .is_holder_waking = backend_->is_holder_waking(),
            .renewed_by_other_ms = backend_->renewed_by_other_ms()};
  if (Membership* const of_backend = backend_->membership()) {
    view.has_membership = true;
    view.lacks_majority = of_backend->lacks_majority();
    view.members = of_backend->members();
  }
  return view;
}

void LeaseThread::tell_node(std::function<void()> call) {
  node_loop_.post([this, alive = std::weak_ptr(alive_), view = backend_view(), call = std::move(call)] {
    if (alive.expired()) return;
    view_ = view;
    call();
  });
}

// Looks are counted, not timed, so that a pause of the whole process is not taken for a stuck loop.
void LeaseThread::look() {
  if (has_node_answered_.exchange(false)) {
    unanswered_looks_ = 0;
    tell_node([this] { has_node_answered_ = true; });
  } else if (++unanswered_looks_ == stuck_looks_) {
    log_.error("this node's main loop stands still, so the node leaves the lease to others");
  }
  update_candidacy();
  if (!held_ || clock_.boottime_ms() - kGiveUpAfterDeadlineMs < held_->end_ms()) return;
  lease_lost(Error(ErrorCode::kTimedOut, "its main loop has stood still until the lease ran out"));
  backend_->release(std::nullopt, [](const Status&) {});
}

void LeaseThread::update_candidacy() {
  const bool is_candidate = wants_lease_ && !is_stuck();
  if (std::exchange(is_candidate_, is_candidate) != is_candidate) backend_->set_candidate(is_candidate);
}

}  // namespace litefs
