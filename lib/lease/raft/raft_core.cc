#include "lease/raft/raft_core.h"

#include <algorithm>

namespace litefs {

void RaftCore::reset(RaftImage image) {
  image_ = std::move(image);
  commit_index_ = image_.first_index;
  needed_version_ = ++version_;
  held_.clear();
  engine_.reset();
  if (image_.id != 0) start_engine(RaftEngine::Start::kFollow);
}

void RaftCore::set_promise_ms(int64_t promise_ms) {
  if (std::exchange(image_.promise_ms, promise_ms) != promise_ms) ++version_;
}

void RaftCore::start_engine(RaftEngine::Start start) {
  // The new engine takes a former leader's last entries for durable, too.
  if (stored_index_ != last_index()) needed_version_ = version_;
  drop_entries_before(commit_index_);
  stored_index_ = last_index();
  members_index_ = 0;
  started_as_ = start;
  engine_.emplace(image_, start);
  take_output();
}

void RaftCore::follow(uint64_t term) {
  if (term > image_.term) {
    image_.term = term;
    image_.vote = 0;
    needed_version_ = ++version_;
  } else if (started_as_ == RaftEngine::Start::kFollow) {
    return;
  }
  start_engine(RaftEngine::Start::kFollow);
}

void RaftCore::stand(bool is_taking_over) {
  // libraft would let a single voter lead in its old term, in which it may have sent entries that its disk has lost.
  if (latest().voters() == 1) {
    follow(image_.term + 1);
    image_.vote = image_.id;
  }
  start_engine(is_taking_over ? RaftEngine::Start::kStandWithoutTrial : RaftEngine::Start::kStand);
  commit();
}

void RaftCore::receive(RaftMessage message) {
  if (message.term < image_.term) return;
  switch (message.type) {
    case RaftType::kAppended:
      // A refusal that an acknowledgement has overtaken would set libraft's next index below its match index.
      if (!engine_->is_leader() || message.term != image_.term) return;
      if (message.index >= engine_->match_index(message.from.id)) break;
      if (message.other_index != 0) send_whole_log(message.from.id);
      return;
    case RaftType::kVote:
      if (!engine_->is_candidate() || message.term != image_.term + message.is_trial) return;
      break;
    case RaftType::kAskVote:
      if (!message.is_trial && message.term > image_.term) follow(message.term);
      break;
    default:
      follow(message.term);
      if (!fit_to_log(message)) return;
  }
  engine_->receive(message);
  take_output(&message);
  commit();
}

// Cuts off what this node has committed and dropped: libraft would refuse it, though every leader has the same.
// Answers whether the rest may go into the log.
bool RaftCore::fit_to_log(RaftMessage& message) const {
  std::vector<RaftEntry>& entries = message.entries;
  if (message.type == RaftType::kSnapshot && message.index <= image_.first_index) return true;
  if (message.index < image_.first_index) {
    const uint64_t known = std::min<uint64_t>(entries.size(), image_.first_index - message.index);
    entries.erase(entries.begin(), entries.begin() + static_cast<ptrdiff_t>(known));
    message.index = image_.first_index;
    message.index_term = image_.log[0].term;
  }
  return std::all_of(entries.begin(), entries.end(), [&](const RaftEntry& each) {
    return each.term >= image_.log[0].term && each.state->with_id(image_.id);
  });
}

void RaftCore::submit(RaftState state) {
  const bool keeps_members =
      std::equal(state.members.begin(), state.members.end(), latest().members.begin(), latest().members.end(),
                 [](const RaftMember& a, const RaftMember& b) { return a.id == b.id && a.is_voter == b.is_voter; });
  CHECK(keeps_members ? leads() : is_settled());
  image_.log.push_back({image_.term, std::make_shared<const RaftState>(std::move(state))});
  if (!keeps_members) {
    members_index_ = last_index();
    // Were the entry to outlive this leader only on the node whose vote it takes, that node would neither stand nor
    // vote for a shorter log, and of two voters none could be elected any more.
    members_version_ = ++version_;
  }
  engine_->submit(keeps_members ? nullptr : &latest());
  take_output();
}

void RaftCore::replicate() {
  engine_->replicate();
  take_output();
}

void RaftCore::take_output(const RaftMessage* received) {
  RaftEngine::Output output = engine_->take_output();
  if (engine_->term() != image_.term || engine_->vote() != image_.vote) {
    image_.term = engine_->term();
    image_.vote = engine_->vote();
    needed_version_ = ++version_;
  }
  if (output.installs_snapshot) {
    image_.log = received->entries;
    image_.first_index = commit_index_ = stored_index_ = received->index;
    needed_version_ = ++version_;
  } else if (output.append_index != 0 && engine_->is_leader()) {
    // A new leader's barrier, which libraft appends by itself, repeats the state.
    if (output.append_index > last_index()) image_.log.push_back({image_.term, image_.log.back().state});
    ++version_;
  } else if (output.append_index != 0) {
    const auto fresh = std::span(received->entries).subspan(output.append_index - received->index - 1);
    image_.log.resize(output.append_index - image_.first_index);
    image_.log.insert(image_.log.end(), fresh.begin(), fresh.end());
    needed_version_ = ++version_;
    stored_index_ = last_index();
    engine_->persisted(stored_index_);
    take_output(received);
  }
  for (RaftMessage& message : output.messages) {
    // An answer goes to the node that has asked, which this node's log may not have yet.
    if (message.type == RaftType::kAppended || message.type == RaftType::kVote) message.to_token = received->from.token;
    hold(std::move(message));
  }
}

void RaftCore::hold(RaftMessage message) {
  if (message.type == RaftType::kAskVote) message.yes = started_as_ == RaftEngine::Start::kStandWithoutTrial;
  if (message.type == RaftType::kSnapshot) message.entries.push_back(entry(message.index));
  const uint64_t count = std::exchange(message.value, 0);
  for (uint64_t n = 1; n <= count; ++n) message.entries.push_back(entry(message.index + n));
  if (held_.size() == kHeldMessagesMax) held_.pop_front();
  // A refusal promises nothing, and gets a node whose disk fails what it lacks.
  if (message.type == RaftType::kAppended && message.other_index != 0) {
    held_.push_front({0, std::move(message)});
  } else {
    held_.push_back({std::max(needed_version_, members_version_), std::move(message)});
  }
}

// libraft never sends again what a member has acknowledged. One whose disk was put back to a snapshot lacks some of it.
void RaftCore::send_whole_log(uint64_t id) {
  hold({.type = RaftType::kSnapshot, .to_id = id, .term = image_.term, .index = commit_index_});
  hold({.type = RaftType::kAppend,
        .to_id = id,
        .term = image_.term,
        .index = commit_index_,
        .index_term = entry(commit_index_).term,
        .other_index = commit_index_,
        .value = last_index() - commit_index_});
}

void RaftCore::commit() {
  if (engine_->commit_index() > commit_index_) {
    // That the cluster is founded has to outlast a restart. Other commits a node hears of again.
    if (committed().cluster == 0) ++version_;
    commit_index_ = engine_->commit_index();
    if (members_index_ != 0 && members_index_ <= commit_index_) {
      engine_->committed_members(std::exchange(members_index_, 0), committed());
    }
    if (engine_->is_leader()) replicate();
  }
  const uint64_t first_index = std::min(commit_index_, stored_index_);
  if (first_index <= image_.first_index) return;
  engine_->compact(first_index);
  drop_entries_before(first_index);
}

void RaftCore::drop_entries_before(uint64_t index) {
  image_.log.erase(image_.log.begin(), image_.log.begin() + static_cast<ptrdiff_t>(index - image_.first_index));
  image_.first_index = index;
}

std::optional<RaftMessage> RaftCore::take_message() {
  if (held_.empty() || held_.front().version > durable_version_) return std::nullopt;
  RaftMessage message = std::move(held_.front().message);
  held_.pop_front();
  return message;
}

std::optional<RaftImage> RaftCore::begin_write() {
  if (durable_version_ == version_) return std::nullopt;
  writing_version_ = version_;
  writing_index_ = last_index();
  return image_;
}

void RaftCore::write_succeeded() {
  durable_version_ = writing_version_;
  if (!leads() || writing_index_ <= stored_index_) return;
  stored_index_ = writing_index_;
  engine_->persisted(stored_index_);
  take_output();
  commit();
}

}  // namespace litefs
