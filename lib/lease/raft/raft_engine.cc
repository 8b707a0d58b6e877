#include "lease/raft/raft_engine.h"

// raft.h of 0.22.1 asserts the sizes of structs that it defines inside sizeof, which C++ does not allow.
#pragma push_macro("static_assert")
#ifdef __clang__
#pragma clang diagnostic push
#pragma clang diagnostic ignored "-Wkeyword-macro"
#endif
#define static_assert(...) extern int raft_sizes_are_checked_in_c
#ifdef __clang__
#pragma clang diagnostic pop
#endif
extern "C" {
#include <raft.h>
}
#pragma pop_macro("static_assert")

namespace litefs {
namespace {

// Braces would clear only the first member of a union.
template <class T>
T raft_zeroed() {
  T value;
  std::memset(&value, 0, sizeof value);
  return value;
}

raft_event raft_event_of(raft_event_type type) {
  auto event = raft_zeroed<raft_event>();
  event.type = type;
  return event;
}

// The event that gets a configuration frees it. The addresses only have to differ.
raft_configuration raft_configuration_of(const std::vector<RaftMember>& members) {
  raft_configuration configuration;
  raft_configuration_init(&configuration);
  for (const RaftMember& member : members) {
    const int role = member.is_voter ? RAFT_VOTER : RAFT_STANDBY;
    CHECK(raft_configuration_add(&configuration, member.id, std::to_string(member.id).c_str(), role) == 0);
  }
  return configuration;
}

// A follower answers every leader and candidate; they know whether it counts. With a second voter in its configuration
// libraft does not elect itself.
raft_configuration raft_follower_configuration(uint64_t id) {
  return raft_configuration_of({{.id = id, .is_voter = true}, {.id = id + 1, .is_voter = true}});
}

std::vector<raft_entry> raft_entries_of(std::span<const RaftEntry> entries, void* batch) {
  std::vector<raft_entry> terms;
  for (const RaftEntry& entry : entries) terms.push_back({entry.term, RAFT_COMMAND, {nullptr, 0}, batch});
  return terms;
}

RaftMessage raft_message_from(const raft_message& in) {
  RaftMessage out{.to_id = in.server_id};
  switch (in.type) {
    case RAFT_APPEND_ENTRIES:
      out.type = RaftType::kAppend;
      out.term = in.append_entries.term;
      out.index = in.append_entries.prev_log_index;
      out.index_term = in.append_entries.prev_log_term;
      out.other_index = in.append_entries.leader_commit;
      out.value = in.append_entries.n_entries;
      break;
    case RAFT_APPEND_ENTRIES_RESULT:
      out.type = RaftType::kAppended;
      out.term = in.append_entries_result.term;
      out.index = in.append_entries_result.last_log_index;
      out.other_index = in.append_entries_result.rejected;
      break;
    case RAFT_INSTALL_SNAPSHOT:
      out.type = RaftType::kSnapshot;
      out.term = in.install_snapshot.term;
      out.index = in.install_snapshot.last_index;
      break;
    case RAFT_REQUEST_VOTE:
      out.type = RaftType::kAskVote;
      out.term = in.request_vote.term;
      out.index = in.request_vote.last_log_index;
      out.index_term = in.request_vote.last_log_term;
      out.is_trial = in.request_vote.pre_vote;
      break;
    default:
      CHECK_EQ(in.type, RAFT_REQUEST_VOTE_RESULT);
      out.type = RaftType::kVote;
      out.term = in.request_vote_result.term;
      out.yes = in.request_vote_result.vote_granted;
      out.is_trial = in.request_vote_result.pre_vote;
  }
  return out;
}

}  // namespace

RaftEngine::RaftEngine(const RaftImage& image, Start start) : raft_(std::make_unique<raft>()) {
  CHECK(raft_init(raft_.get(), nullptr, nullptr, image.id, "") == 0);
  raft_set_pre_vote(raft_.get(), start == Start::kStand);
  raft_set_heartbeat_timeout(raft_.get(), 0);
  raft_set_install_snapshot_timeout(raft_.get(), 0);
  raft_snapshot_metadata snapshot{image.first_index, image.log[0].term, {}, image.first_index};
  snapshot.configuration = start == Start::kFollow ? raft_follower_configuration(image.id)
                                                   : raft_configuration_of(image.log.back().state->members);
  std::vector<raft_entry> entries = raft_entries_of(std::span(image.log).subspan(1), nullptr);
  raft_event event = raft_event_of(RAFT_START);
  event.start = {
      image.term, image.vote, &snapshot, image.first_index + 1, entries.data(), static_cast<unsigned>(entries.size())};
  CHECK(step(event));
  if (start == Start::kFollow || is_leader()) return;
  time_ms_ = raft_timeout(raft_.get());
  event = raft_event_of(RAFT_TIMEOUT);
  CHECK(step(event));
}

RaftEngine::~RaftEngine() { raft_close(raft_.get(), nullptr); }

bool RaftEngine::is_leader() const { return raft_state(raft_.get()) == RAFT_LEADER; }
bool RaftEngine::is_candidate() const { return raft_state(raft_.get()) == RAFT_CANDIDATE; }
uint64_t RaftEngine::term() const { return raft_current_term(raft_.get()); }
uint64_t RaftEngine::vote() const { return raft_voted_for(raft_.get()); }
uint64_t RaftEngine::commit_index() const { return raft_commit_index(raft_.get()); }

uint64_t RaftEngine::match_index(uint64_t id) const {
  raft_index index = 0;
  return raft_match_index(raft_.get(), id, &index) == 0 ? index : 0;
}

void RaftEngine::receive(const RaftMessage& in) {
  constexpr unsigned char kVersionWithPreVote = 2;
  auto out = raft_zeroed<raft_message>();
  out.server_id = in.from.id;
  out.server_address = "";
  std::vector<raft_entry> entries;
  switch (in.type) {
    case RaftType::kAppend:
      // libraft frees the batch, unless it hands entries back to be persisted.
      if (!in.entries.empty()) entries = raft_entries_of(in.entries, raft_malloc(1));
      out.type = RAFT_APPEND_ENTRIES;
      out.append_entries = {
          0, in.term, in.index, in.index_term, in.other_index, entries.data(), static_cast<unsigned>(entries.size())};
      break;
    case RaftType::kAppended:
      out.type = RAFT_APPEND_ENTRIES_RESULT;
      out.append_entries_result = {0, in.term, in.other_index, in.index, 0, 0};
      break;
    case RaftType::kSnapshot:
      out.type = RAFT_INSTALL_SNAPSHOT;
      out.install_snapshot = {0,        in.term, in.index, in.entries[0].term, raft_follower_configuration(in.to_id),
                              in.index, {}};
      break;
    case RaftType::kAskVote:
      // With "disrupt_leader": the caller has seen to it that no promise to a leader stands against the vote.
      out.type = RAFT_REQUEST_VOTE;
      out.request_vote = {kVersionWithPreVote, in.term, in.from.id, in.index, in.index_term, true, in.is_trial};
      break;
    default:
      // libraft reads a candidate's fields for a vote, whatever its state is.
      CHECK(in.type == RaftType::kVote && is_candidate());
      out.type = RAFT_REQUEST_VOTE_RESULT;
      out.request_vote_result = {kVersionWithPreVote, in.term, in.yes, in.is_trial, 0, 0};
  }
  raft_event event = raft_event_of(RAFT_RECEIVE);
  event.receive.message = &out;
  step(event);
}

void RaftEngine::submit(const RaftState* changed) {
  raft_entry entry{term(), changed ? RAFT_CHANGE : RAFT_COMMAND, {nullptr, 0}, nullptr};
  if (changed) {
    raft_configuration configuration = raft_configuration_of(changed->members);
    CHECK(raft_configuration_encode(&configuration, &entry.buf) == 0);
    raft_configuration_close(&configuration);
  }
  entry.batch = changed ? entry.buf.base : raft_malloc(1);
  raft_event event = raft_event_of(RAFT_SUBMIT);
  event.submit = {&entry, 1};
  CHECK(step(event));
}

void RaftEngine::replicate() {
  raft_event event = raft_event_of(RAFT_TIMEOUT);
  CHECK(step(event));
}

void RaftEngine::persisted(uint64_t index) {
  raft_event event = raft_event_of(RAFT_PERSISTED_ENTRIES);
  event.persisted_entries.index = index;
  CHECK(step(event));
}

void RaftEngine::committed_members(uint64_t index, const RaftState& state) {
  raft_event event = raft_event_of(RAFT_CONFIGURATION);
  event.configuration = {index, raft_configuration_of(state.members)};
  CHECK(step(event));
}

void RaftEngine::compact(uint64_t index) {
  raft_event event = raft_event_of(RAFT_SNAPSHOT);
  event.snapshot.metadata.index = index;
  CHECK(step(event));
}

bool RaftEngine::step(raft_event& event) {
  event.time = time_ms_;
  auto update = raft_zeroed<raft_update>();
  if (raft_step(raft_.get(), &event, &update) != 0) return false;
  for (unsigned i = 0; i < update.messages.n; ++i) {
    output_.messages.push_back(raft_message_from(update.messages.batch[i]));
  }
  if (update.flags & (RAFT_UPDATE_ENTRIES)) {
    output_.append_index = update.entries.index;
    raft_free(update.entries.batch[0].batch);
  }
  if (update.flags & (RAFT_UPDATE_SNAPSHOT)) {
    output_.installs_snapshot = true;
    raft_event installed = raft_event_of(RAFT_PERSISTED_SNAPSHOT);
    installed.persisted_snapshot = {update.snapshot.metadata, 0, true};
    CHECK(step(installed));
  }
  return true;
}

}  // namespace litefs
