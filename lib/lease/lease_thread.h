// Runs a lease on a thread and a loop of its own, so that no work of the node's loop delays a renewal or a vote.
//
// The node's loop uses it as any other lease, with these differences:
//
// - LeaseListener::highest_epoch() and lease_renewed() are called on the lease's thread, and must not wait or call the
//   lease. Renewals come only after lease_acquired() has returned. One may still be under way during release().
// - What it answers at once, such as trouble() and the members, is as of the last call of the listener or of a
//   callback, or of the last kLookMs.
// - A node whose loop has stood still for `stuck_ms` cannot do a primary's work. It stops competing, and is told of no
//   more renewals. When its last deadline has passed, the lease is released for it, and it gets lease_lost().
//
// A new connection for the lease still comes through the node's loop, which owns the port. A function that is added to
// Lease must be passed on here.
//
// Thread rule: the node's loop, unless a function says otherwise.
#pragma once

#include <algorithm>
#include <atomic>

#include "lease/lease.h"

namespace litefs {

class LeaseThread final : public Lease, private Membership, private LeaseListener {
 public:
  static constexpr int64_t kLookMs = 100;
  static constexpr int64_t kStuckMs = 8000;

  using MakeBackend = std::function<Result<std::unique_ptr<Lease>>(const LeaseEnvironment&)>;

  // `environment` has the node's loop, and `make` gets the lease's. Before the node's loop runs.
  static Result<std::unique_ptr<LeaseThread>> open(const LeaseEnvironment& environment, const MakeBackend& make,
                                                   int64_t stuck_ms = kStuckMs);
  ~LeaseThread() override { stop(); }
  // Ends the thread, and releases nothing. By the owner, when the node's loop does not run any more.
  void stop();

  void start(LeaseListener& listener) override;
  void set_candidate(bool is_candidate) override;
  void prefer(const std::vector<NodeId>& nodes) override;
  void store(const LeaseNote& note, LeaseDone done) override;
  void release(const std::optional<LeasePeer>& successor, LeaseDone done) override;
  void request(bool asks) override;
  void hurry() override;
  void overstay(int64_t until_ms) override;
  int64_t silent_ms() override { return view_.silent_ms; }
  bool is_away() override { return view_.is_away; }
  std::string will() override { return view_.will; }
  std::string trouble() override { return view_.trouble; }
  bool has_been_read() override { return view_.has_been_read; }
  bool is_holder_waking() override { return view_.is_holder_waking; }
  int64_t renewed_by_other_ms() override { return view_.renewed_by_other_ms; }
  Membership* membership() override { return view_.has_membership ? this : nullptr; }
  void accept(std::unique_ptr<Stream> stream, ByteView received) override;

 private:
  // One acquisition. The node's calls name the one that it knows of, so that a late call cannot act on a later one.
  struct Tenure {
    std::atomic<int64_t> until_ms{0};   // the last deadline that the node may rely on
    std::atomic<bool> is_known{false};  // the node has been told of it, and has not released it
    int64_t overstays_until_ms = 0;     // of the lease's thread

    int64_t end_ms() const { return std::max<int64_t>(until_ms, overstays_until_ms); }
  };
  // What the backend answers to the node's questions.
  struct View {
    std::string will{};
    std::string trouble{};
    int64_t silent_ms = 0;
    bool is_away = false;
    bool has_been_read = false;
    bool is_holder_waking = false;
    int64_t renewed_by_other_ms = 0;
    bool has_membership = false;
    bool lacks_majority = false;
    std::vector<Member> members{};
  };
  // The backend's question whether the node hands off, which the node answers in a later turn.
  enum class Handoff { kNotAsked, kAsked, kAccepted };

  LeaseThread(const LeaseEnvironment& environment, int64_t stuck_ms);

  // Membership
  std::vector<Member> members() override { return view_.members; }
  bool lacks_majority() const override { return view_.lacks_majority; }
  void init(LeaseDone done) override;
  void join(const std::string& url, uint64_t cluster_id, bool is_voter, LeaseDone done) override;
  void add(const std::string& url, bool is_voter, LeaseDone done) override;
  void remove(const std::string& url, LeaseDone done) override;
  void recover(LeaseDone done) override;

  // Makes a callback for the backend that calls `done` on the node's loop. Any thread.
  LeaseDone on_node(LeaseDone done);

  // The rest is for the lease's thread.
  Epoch highest_epoch() override { return listener_->highest_epoch(); }
  void lease_acquired(const LeaseState& state, int64_t until_ms) override;
  void lease_renewed(int64_t until_ms) override;
  void lease_lost(const Error& why) override;
  void lease_observed(const LeaseState& state) override;
  bool lease_requested(const LeasePeer& by) override;

  View backend_view();
  // Runs `call` on the node's loop, with the view of this moment.
  void tell_node(std::function<void()> call);
  void look();
  bool is_stuck() const { return unanswered_looks_ >= stuck_looks_; }
  void update_candidacy();

  EventLoop& node_loop_;
  Clock& clock_;
  const Log log_;
  const int64_t stuck_looks_;
  const std::shared_ptr<char> alive_ = std::make_shared<char>();  // what is posted to the node's loop watches it
  const std::unique_ptr<EventLoop> loop_;
  LeaseListener* listener_ = nullptr;
  std::atomic<bool> has_node_answered_{true};
  std::atomic<size_t> streams_on_their_way_{0};

  // Of the node's loop.
  View view_;
  std::shared_ptr<Tenure> known_;

  // Of the lease's thread.
  std::unique_ptr<Lease> backend_;
  std::unique_ptr<Timer> looker_;
  std::shared_ptr<Tenure> held_;
  int64_t unanswered_looks_ = 0;
  bool wants_lease_ = false;
  bool is_candidate_ = false;
  Handoff handoff_ = Handoff::kNotAsked;

  std::unique_ptr<Thread> thread_;
};

}  // namespace litefs
