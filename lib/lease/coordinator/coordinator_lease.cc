// The lease over a Coordinator. One request is under way at a time, besides the watch:
//
// 1. Read the keys: at the start, after each write and each failure, at a hint of the watch, and twice in a TTL.
// 2. Acquire, when CoordinatorView says that the lease is free: begin a session, then take the lock and write the
//    record with a new epoch. A crash from here on leaves a record that other nodes wait out.
// 3. Renew: keep the session, then write the record. A note goes with the next write.
// 4. Release: drop the lock, and name the successor in the record.
//
// A store charges for each request, and most for writes. So a holder that is alone becomes *quiet*: its record says
// that the TTL counts only from another node's call, and it renews by reading that nobody has called. A read that
// misses a call began before that call's end, so the lease that it wins is over before the caller's wait.
//
// A write without an answer may arrive at any later time. It does no harm: the next write has changed the version that
// it depends on, or else fails itself and is made again.
#include <algorithm>
#include <utility>

#include "base/backoff.h"
#include "lease/coordinator/coordinator.h"
#include "lease/coordinator/coordinator_view.h"

namespace litefs {
namespace {

class CoordinatorLease final : public Lease {
 public:
  CoordinatorLease(const LeaseEnvironment& environment, const LeaseOptions& options,
                   std::unique_ptr<Coordinator> coordinator)
      : environment_(environment),
        ttl_ms_(options.coordinator.ttl_ms),
        pause_max_ms_(std::max(std::min(options.reconnect_delay_ms, ttl_ms_ / 10), kPauseMinMs)),
        head_start_ms_(options.is_in_bucket() ? ttl_ms_ / 2 + pause_max_ms_ : 0),
        quiet_ms_(options.bucket.may_be_quiet ? std::min(kQuietTtls * ttl_ms_, kCoordinatorTtlMaxMs) : 0),
        coordinator_(std::move(coordinator)),
        view_(environment.self, environment.random.nonzero_u64(), options.coordinator, options.is_in_bucket()),
        timer_(environment.loop.timer([this] { step(); })) {}

  void start(LeaseListener& listener) override {
    listener_ = &listener;
    wake();
  }

  void set_candidate(bool is_candidate) override {
    is_candidate_ = is_candidate;
    wake();
  }

  void prefer(const std::vector<NodeId>& nodes) override {
    view_.set_comes_second(!nodes.empty() && std::ranges::count(nodes, environment_.self.node) == 0);
    wake();
  }

  void store(const LeaseNote& note, LeaseDone done) override {
    if (!holds()) return finish(done, Error(ErrorCode::kReadOnly, "this node does not hold the lease"));
    if (tenure_->note) return finish(done, Error(ErrorCode::kBusy, "another note is being stored"));
    if (note.text.size() > kLeaseNoteBytesMax) return finish(done, Error(ErrorCode::kInvalid, "the note is too long"));
    tenure_->note = note;
    tenure_->on_stored = std::move(done);
    wake();
  }

  void release(const std::optional<LeasePeer>& successor, LeaseDone done) override {
    if (!tenure_) return finish(done, {});
    if (holds()) begin_release(successor ? successor->node : NodeId{});
    tenure_->on_released.push_back(std::move(done));
    wake();
  }

  void request(bool asks) override {
    is_requesting_ = asks;
    if (asks) coordinator_->hurry();
    wake();
  }

  void hurry() override { coordinator_->hurry(); }

  std::string will() override { return holds() ? view_.will() : ""; }

  void execute_will(const std::string& will, const LeaseDone& done) override {
    coordinator_->read([this, will, done](Result<CoordinatorEntries> entries) {
      const Status read = entries ? view_.update(entries.value(), now_ms()) : entries.error();
      const std::optional<CoordinatorChange> release = read ? view_.release_for(will) : std::nullopt;
      release ? coordinator_->commit(*release, done) : done(read);
    });
  }

  void overstay(int64_t until_ms) override {
    if (holds()) tenure_->overstays_until_ms = until_ms;
  }

  int64_t silent_ms() override { return now_ms() - failing_since_ms_.value_or(asked_at_ms_.value_or(now_ms())); }

  bool is_away() override { return failing_since_ms_ && silent_ms() >= std::min(kAwayAfterMs, ttl_ms_ / 3); }

  bool has_been_read() override { return view_.was_read(); }

  bool is_holder_waking() override { return is_candidate_ && failure_.empty() && view_.is_holder_waking(now_ms()); }

  int64_t renewed_by_other_ms() override { return is_anothers() ? view_.written_ms() : 0; }

  std::string trouble() override {
    if (!failure_.empty() || tenure_) return failure_;
    if (!view_.was_read()) return "the coordinator has not answered yet";
    if (view_.is_foreign()) return "another program holds the lease's key, LiteFS perhaps";
    if (view_.state().holder) return coordinator_->why_not_asked(view_.state().epoch);
    if (!wants_lease()) return "nobody holds the lease, and this node is no candidate";
    return now_ms() < free_at_ms() ? "nobody holds the lease; this node waits until no other can count on it" : "";
  }

 private:
  static constexpr int64_t kPauseMinMs = 10;
  static constexpr int64_t kReleaseMaxMs = 3000;
  static constexpr int64_t kAwayAfterMs = 2000;
  // The loop's timers stand still while the machine is suspended, so the clock is looked at this often.
  static constexpr int64_t kSleepMaxMs = 500;
  // In TTLs: how long a quiet record lasts, how often another node calls, and how long a call keeps the holder awake.
  // Only the first tells a successor that a dead holder's lease is over, and each renewal of the record is a write.
  static constexpr int64_t kQuietTtls = 3;
  static constexpr int64_t kCallEveryTtls = 2;
  static constexpr int64_t kAwakeTtls = 4;

  // From an acquisition to the loss, or to the end of the release.
  struct Tenure {
    Epoch epoch{};
    int64_t until_ms = 0;             // the lease's deadline, then the release's
    std::optional<LeaseNote> note{};  // to be stored
    LeaseDone on_stored{};
    std::optional<NodeId> successor{};  // set by the release; 0: any candidate
    std::vector<LeaseDone> on_released{};
    int64_t overstays_until_ms = 0;
    bool watches = true;  // for requests
    int64_t awake_until_ms = 0;
    int64_t quiet_until_ms = 0;  // of the stored record, if nobody has called since

    int64_t end_ms() const { return successor ? until_ms : std::max(until_ms, overstays_until_ms); }
  };

  int64_t now_ms() const { return environment_.clock.boottime_ms(); }
  bool holds() const { return tenure_ && !tenure_->successor; }
  bool is_anothers() const { return view_.state().holder && view_.state().holder->node != environment_.self.node; }
  bool wants_lease() const { return is_candidate_ || view_.is_released_to_self(); }

  int64_t free_at_ms() const {
    // An epoch of another lease does not show that this one has had a holder.
    const Epoch heard = listener_->highest_epoch();
    return std::max(view_.free_at_ms(heard > environment_.granted_elsewhere ? heard : Epoch()),
                    is_anothers() ? stands_back_until_ms_ : 0);
  }

  void wake() {
    if (listener_) timer_->start(0);
  }

  // Whether the time has come. If not, step() runs again then.
  bool is_due(int64_t at_ms) {
    if (now_ms() >= at_ms) return true;
    step_at_ms_ = std::min(step_at_ms_, at_ms);
    return false;
  }

  void step() {
    step_at_ms_ = now_ms() + kSleepMaxMs;
    if (tenure_ && is_due(tenure_->end_ms())) {
      const Error why(ErrorCode::kTimedOut, failure_.empty() ? "no answer has come" : failure_);
      return end_tenure(why.with_context(holds() ? "the lease was not renewed in time" : "the lease was not released"));
    }
    if (is_view_current_ && is_due(watch_at_ms_)) watch();
    const bool asks = is_requesting_ && !tenure_ && view_.state().holder && now_ms() < free_at_ms();
    coordinator_->ask_holder(asks ? view_.state().epoch : Epoch());
    if (!asked_at_ms_ && is_due(retry_at_ms_)) send_next();
    timer_->start(step_at_ms_ - now_ms());
  }

  void send_next() {
    if (!is_view_current_) return read();
    if (tenure_) {
      const int64_t left_ms = tenure_->quiet_until_ms != 0 ? ttl_ms_ - quiet_look_ms(ttl_ms_) : ttl_ms_ * 2 / 3;
      if (holds() && is_due(tenure_->until_ms - left_ms)) return renew();
      if (tenure_->successor || tenure_->note) return write(std::nullopt);
    } else {
      if (wants_lease() && is_due(free_at_ms())) return acquire();
      const bool stays_near = is_anothers() && quiet_ms_ != 0 && !is_requesting_;
      if (is_candidate_ && (view_.awaits_call() || (stays_near && is_due(call_at_ms_)))) return call_holder();
      if (is_due(read_at_ms_)) read();
    }
    recovered();
  }

  // A holder writes thrice in a TTL, so a watch that is silent for a whole one is replaced.
  void watch() {
    watch_at_ms_ = now_ms() + ttl_ms_;
    const auto on_hint = [this] {
      read_at_ms_ = now_ms();
      watch_at_ms_ = now_ms() + ttl_ms_;
      wake();
    };
    coordinator_->watch(on_hint, [this, again_at_ms = now_ms() + pause_max_ms_] {
      watch_at_ms_ = again_at_ms;
      wake();
    });
  }

  void read() {
    asked_at_ms_ = now_ms();
    read_at_ms_ = now_ms() + ttl_ms_ / 2;
    coordinator_->read([this](Result<CoordinatorEntries> entries) {
      // The holder could not renew either. It may have gone on, so it gets the first try when the store is back.
      if (!entries && is_away()) stands_back_until_ms_ = now_ms() + head_start_ms_;
      if (!answered(entries ? view_.update(entries.value(), now_ms()) : entries.error())) return;
      is_view_current_ = true;
      if (tenure_) {
        if (view_.is_held_by_self(tenure_->epoch)) return;
        if (!holds()) return end_tenure({});
        recovered();
        end_tenure(Error(ErrorCode::kUnavailable, "the coordinator no longer has this node's lock"));
      }
      if (told_ == view_.state()) return;
      told_ = view_.state();
      listener_->lease_observed(told_);
    });
  }

  void call_holder() {
    asked_at_ms_ = now_ms();
    call_at_ms_ = now_ms() + kCallEveryTtls * ttl_ms_;
    coordinator_->call_holder([this](const Status& called) {
      if (answered(called)) view_.called(now_ms());
    });
  }

  void acquire() {
    asked_at_ms_ = now_ms();
    coordinator_->begin_session([this, until_ms = now_ms() + ttl_ms_](const Status& begun) {
      if (!answered(begun) || !wants_lease() || now_ms() < free_at_ms()) return;
      const Epoch epoch = view_.next_epoch(listener_->highest_epoch());
      commit(view_.take(epoch), [this, epoch, until_ms] { begin_tenure(epoch, until_ms); });
    });
  }

  void begin_tenure(Epoch epoch, int64_t until_ms) {
    view_.committed(epoch, std::nullopt);
    // This acquisition is of no use. The next read finds it, and leads to another.
    if (now_ms() >= until_ms || epoch <= listener_->highest_epoch()) return;
    tenure_ = Tenure{.epoch = epoch, .until_ms = until_ms};
    if (!wants_lease()) return begin_release(NodeId{});
    watch_requests();
    told_ = {environment_.self, epoch, view_.state().note, environment_.self.node, view_.state().trace};
    listener_->lease_acquired(told_, until_ms);
  }

  void watch_requests() {
    coordinator_->watch_requests(tenure_->epoch,
                                 [this](const LeasePeer& by) { return listener_->lease_requested(by); });
  }

  void renew_if_alone() {
    coordinator_->look_for_calls([this, until_ms = now_ms() + ttl_ms_](const Result<bool>& is_called) {
      if (!answered(is_called ? Status() : is_called.error()) || !holds()) return;
      if (is_called.value()) tenure_->awake_until_ms = now_ms() + kAwakeTtls * ttl_ms_;
      const bool is_awake = now_ms() < tenure_->awake_until_ms;
      if (is_awake || until_ms > tenure_->quiet_until_ms) return write(until_ms, is_awake ? 0 : quiet_ms_);
      recovered();
      extend(until_ms);
    });
  }

  void extend(int64_t until_ms) {
    if (!holds() || now_ms() >= tenure_->end_ms()) return;
    tenure_->until_ms = until_ms;
    listener_->lease_renewed(until_ms);
  }

  void renew() {
    asked_at_ms_ = now_ms();
    if (quiet_ms_ != 0) return renew_if_alone();
    coordinator_->keep_session([this, until_ms = now_ms() + ttl_ms_](const Status& kept) {
      if (answered(kept) && tenure_) write(until_ms);
    });
  }

  // Writes the record, with the note and the release that wait. `until_ms` is the deadline that this wins.
  void write(std::optional<int64_t> until_ms, int64_t quiet_ms = 0) {
    tenure_->quiet_until_ms = 0;
    if (quiet_ms == 0 && !std::exchange(tenure_->watches, true)) watch_requests();
    const CoordinatorChange change = view_.write(tenure_->epoch, tenure_->note, tenure_->successor, quiet_ms);
    commit(change, [this, until_ms, quiet_ms, sent_ms = now_ms(), sent = *tenure_] {
      view_.committed(sent.epoch, sent.note);
      if (!tenure_) return;
      if (sent.note) {
        tenure_->note.reset();
        finish(std::exchange(tenure_->on_stored, nullptr), {});
      }
      if (sent.successor) return end_tenure({});
      if (quiet_ms != 0) {
        tenure_->quiet_until_ms = sent_ms + quiet_ms;
        tenure_->watches = false;
        coordinator_->watch_requests(Epoch(), nullptr);
      }
      if (until_ms) extend(*until_ms);
    });
  }

  void commit(const CoordinatorChange& change, const std::function<void()>& on_success) {
    asked_at_ms_ = now_ms();
    is_view_current_ = false;
    coordinator_->commit(change, [this, on_success](const Status& status) {
      if (!answered(status)) return;
      recovered();
      on_success();
    });
  }

  void begin_release(NodeId successor) {
    tenure_->successor = successor;
    tenure_->until_ms = now_ms() + kReleaseMaxMs;
  }

  // `outcome` is that of the release, or why the lease is lost.
  void end_tenure(const Status& outcome) {
    const Tenure ended = std::move(*tenure_);
    tenure_.reset();
    coordinator_->watch_requests(Epoch(), nullptr);
    is_view_current_ = false;
    wake();
    finish(ended.on_stored, Error(ErrorCode::kUnavailable, "the lease has ended before the note was stored"));
    for (const LeaseDone& done : ended.on_released) finish(done, outcome);
    if (!ended.successor) listener_->lease_lost(outcome.error());
  }

  // Ends a request, and answers whether it has succeeded.
  bool answered(const Status& status) {
    const std::optional<int64_t> asked_at_ms = std::exchange(asked_at_ms_, std::nullopt);
    wake();
    if (status) return true;
    const ErrorCode code = status.error().code();
    const bool is_verdict = code == ErrorCode::kBusy || code == ErrorCode::kCorrupt || code == ErrorCode::kUnsupported;
    if (is_verdict || !failing_since_ms_) failing_since_ms_ = is_verdict ? std::nullopt : asked_at_ms;
    // One refusal is a race that another candidate has won.
    if (code != ErrorCode::kBusy || pause_.last().count() > 0) {
      if (failure_.empty()) environment_.log.warning("the lease's coordinator fails").error(status.error());
      failure_ = status.error().message();
    }
    // The watch may be on the server that has failed.
    if (code != ErrorCode::kBusy) watch_at_ms_ = 0;
    is_view_current_ = false;
    retry_at_ms_ = now_ms() + pause_.last().count();  // the first retry is at once
    pause_.next();
    return false;
  }

  // Called when nothing is left to try again. A read that succeeds is not enough: writes alone may be refused.
  void recovered() {
    if (!failure_.empty()) environment_.log.info("the lease's coordinator works again");
    failure_.clear();
    failing_since_ms_.reset();
    pause_.reset();
  }

  // Calls `done` in a later turn.
  void finish(const LeaseDone& done, const Status& status) {
    if (!done) return;
    environment_.loop.post([alive = std::weak_ptr<Timer>(timer_), done, status] {
      if (!alive.expired()) done(status);
    });
  }

  const LeaseEnvironment environment_;
  const int64_t ttl_ms_;
  const int64_t pause_max_ms_;
  const int64_t head_start_ms_;  // of the holder, after an outage
  const int64_t quiet_ms_;       // 0: this node is never quiet
  const std::unique_ptr<Coordinator> coordinator_;
  CoordinatorView view_;
  const std::shared_ptr<Timer> timer_;  // shared with nobody: what is posted sees by it whether the lease lives
  LeaseListener* listener_ = nullptr;
  LeaseState told_;
  std::optional<Tenure> tenure_;
  bool is_candidate_ = false;
  bool is_requesting_ = false;
  bool is_view_current_ = false;             // read since the last write or failure
  std::optional<int64_t> asked_at_ms_;       // of the request that is under way
  std::optional<int64_t> failing_since_ms_;  // when the first of the failed requests was sent
  int64_t stands_back_until_ms_ = 0;
  int64_t step_at_ms_ = 0;
  int64_t read_at_ms_ = 0;
  int64_t call_at_ms_ = 0;
  int64_t watch_at_ms_ = 0;
  int64_t retry_at_ms_ = 0;
  Backoff pause_{Backoff::Pause(kPauseMinMs), Backoff::Pause(pause_max_ms_)};
  std::string failure_;
};

}  // namespace

std::unique_ptr<Lease> coordinator_lease(const LeaseEnvironment& environment, const LeaseOptions& options,
                                         std::unique_ptr<Coordinator> coordinator) {
  return std::make_unique<CoordinatorLease>(environment, options, std::move(coordinator));
}

}  // namespace litefs
