// The changes of membership that a person has asked this node for. Each is put to the leader of the moment again and
// again, until it is done, refused, or out of time. Thread rule: one thread at a time.
#pragma once

#include "lease/raft/raft_context.h"

namespace litefs {

class RaftRequests final : public Membership {
 public:
  static constexpr size_t kRequestsMax = 16;  // more are kBusy
  static constexpr int64_t kRequestMs = kChangeMaxMs * 3 / 4;
  // The majority that was lost may have given out epochs that the survivor has not heard of.
  static constexpr uint64_t kEpochsSkippedByRecovery = 1000;

  explicit RaftRequests(RaftContext& context) : context_(context), core_(context.core) {}

  std::vector<Member> members() override;
  bool lacks_majority() const override;
  void init(LeaseDone done) override;
  void join(const std::string& url, uint64_t cluster_id, bool is_voter, LeaseDone done) override;
  void add(const std::string& url, bool is_voter, LeaseDone done) override;
  void remove(const std::string& url, LeaseDone done) override;
  void recover(LeaseDone done) override;

  // Goes on with each request; called at each tick.
  void tick();
  void receive_answer(const RaftMessage& answer);

 private:
  enum class Step { kAsk, kRecover, kLead };

  struct Request {
    Step step = Step::kAsk;
    RaftMessage message{};
    std::string first_url{};  // of a join
    LeaseDone done{};
    int64_t deadline_ms = 0;  // set by the first tick
    std::string obstacle = "no leader answers";
    std::optional<Status> outcome{};
  };

  void begin(Request request);
  void ask(const Request& request);
  void recover_when_sure(Request& request);
  void begin_alone(RaftState state, uint64_t id);

  RaftContext& context_;
  RaftCore& core_;
  std::vector<Request> requests_;
};

}  // namespace litefs
