#include "lease/raft/raft_state.h"

#include <algorithm>

namespace litefs {
namespace {

Error raft_state_error(const char* what) { return Error(ErrorCode::kCorrupt, std::string("raft's log has ") + what); }

void write_raft_state(ByteWriter& out, const RaftState& state, const RaftState* before) {
  for (uint64_t name : {state.cluster, state.seed, state.generation}) out.le64(name);
  out.varint(state.epoch.value);
  out.varint(state.next_id);
  out.varint(state.members.size());
  for (const RaftMember& member : state.members) {
    out.varint(member.id);
    out.le64(member.token);
    write_raft_peer(out, member.peer);
    out.u8(static_cast<uint8_t>(member.is_voter | member.wants_vote << 1));
  }
  out.varint(state.removals.size());
  for (const RaftRemoval& removal : state.removals) {
    out.le64(removal.token);
    out.le64(removal.request);
  }
  const bool has_own_note = !before || *before->note != *state.note;
  out.u8(has_own_note);
  if (!has_own_note) return;
  out.le64(state.note->cluster_id);
  out.string(state.note->text);
}

Result<RaftState> read_raft_state(ByteReader& in, const RaftState* before) {
  RaftState state{.note = before ? before->note : nullptr};
  for (uint64_t* name : {&state.cluster, &state.seed, &state.generation}) *name = TRY(in.le64());
  state.epoch.value = TRY(in.varint());
  state.next_id = TRY(read_raft_number(in));
  const uint64_t members = TRY(in.varint());
  if (members > kRaftMembersMax) return raft_state_error("too many members");
  state.members.resize(members);
  uint64_t last_id = 0;
  for (RaftMember& member : state.members) {
    member.id = TRY(in.varint());
    if (member.id <= last_id || member.id >= state.next_id) return raft_state_error("members out of order");
    last_id = member.id;
    member.token = TRY(in.le64());
    member.peer = TRY(read_raft_peer(in));
    const uint8_t flags = TRY(in.u8());
    member.is_voter = flags & 1;
    member.wants_vote = flags & 2;
  }
  if (members != 0 && state.voters() == 0) return raft_state_error("members without a voter");
  const uint64_t removals = TRY(in.varint());
  if (removals > kRaftRemovalsMax) return raft_state_error("too many removals");
  state.removals.resize(removals);
  for (RaftRemoval& removal : state.removals) {
    removal.token = TRY(in.le64());
    removal.request = TRY(in.le64());
  }
  if (TRY(in.u8()) != 0) {
    LeaseNote note;
    note.cluster_id = TRY(in.le64());
    note.text = TRY(in.string(kLeaseNoteBytesMax));
    state.note = std::make_shared<const LeaseNote>(std::move(note));
  }
  if (!state.note) return raft_state_error("a first entry without a note");
  return state;
}

template <class Matches>
const RaftMember* find_raft_member(const std::vector<RaftMember>& members, Matches matches) {
  const auto found = std::find_if(members.begin(), members.end(), matches);
  return found == members.end() ? nullptr : &*found;
}

}  // namespace

const RaftMember* RaftState::with_id(uint64_t id) const {
  return find_raft_member(members, [&](const RaftMember& member) { return member.id == id; });
}

const RaftMember* RaftState::with_token(uint64_t token) const {
  return find_raft_member(members, [&](const RaftMember& member) { return member.token == token; });
}

const RaftMember* RaftState::with_url(const std::string& url) const {
  return find_raft_member(members, [&](const RaftMember& member) { return member.peer.url == url; });
}

size_t RaftState::voters() const {
  return std::count_if(members.begin(), members.end(), [](const RaftMember& member) { return member.is_voter; });
}

bool RaftState::has_removed(uint64_t token) const {
  return std::any_of(removals.begin(), removals.end(), [&](const RaftRemoval& gone) { return gone.token == token; });
}

void write_raft_peer(ByteWriter& out, const LeasePeer& peer) {
  out.le64(peer.node.value);
  out.string(peer.hostname);
  out.string(peer.url);
}

void write_raft_entries(ByteWriter& out, const std::vector<RaftEntry>& entries) {
  out.varint(entries.size());
  const RaftState* before = nullptr;
  for (const RaftEntry& entry : entries) {
    out.varint(entry.term);
    write_raft_state(out, *entry.state, before);
    before = entry.state.get();
  }
}

Result<LeasePeer> read_raft_peer(ByteReader& in) {
  LeasePeer peer;
  peer.node.value = TRY(in.le64());
  peer.hostname = TRY(in.string(kRaftTextBytesMax));
  peer.url = TRY(in.string(kRaftTextBytesMax));
  return peer;
}

Result<std::vector<RaftEntry>> read_raft_entries(ByteReader& in) {
  const uint64_t count = TRY(in.varint());
  if (count > kRaftEntriesMax) return raft_state_error("too many entries");
  std::vector<RaftEntry> entries;
  while (entries.size() < count) {
    const uint64_t term = TRY(read_raft_number(in));
    if (term < (entries.empty() ? 1 : entries.back().term)) return raft_state_error("terms out of order");
    RaftState state = TRY(read_raft_state(in, entries.empty() ? nullptr : entries.back().state.get()));
    entries.push_back({term, std::make_shared<const RaftState>(std::move(state))});
  }
  return entries;
}

Result<uint64_t> read_raft_number(ByteReader& in) {
  const uint64_t number = TRY(in.varint());
  if (number >> 60 != 0) return raft_state_error("a number that is too large");
  return number;
}

}  // namespace litefs
