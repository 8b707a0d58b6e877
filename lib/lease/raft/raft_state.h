// What the members of a raft cluster agree on, and its bytes in files and messages.
//
// The state is small, so each entry of the log is the whole state, and the last committed entry is the snapshot.
// Numbers are varints and names of 64 bits are little-endian; a string is its length, then its bytes.
//
//   entries  count, then for each: term, state
//   state    cluster (64), seed (64), generation (64), epoch, next id, count of members, members,
//            count of removals, for each its token (64) and request (64),
//            a byte: 0 for the note of the entry before; or 1, the note's cluster id (64) and its text
//   member   id, token (64), peer, a byte: 1 is a voter, 2 is meant to be one
//   peer     node id (64), hostname, URL
//
// Thread rule: plain values. What is shared is constant.
#pragma once

#include "lease/lease.h"

namespace litefs {

inline constexpr size_t kRaftMembersMax = 128;
inline constexpr size_t kRaftRemovalsMax = 32;
inline constexpr size_t kRaftEntriesMax = 4096;
inline constexpr size_t kRaftTextBytesMax = 1024;

struct RaftMember {
  uint64_t id = 0;     // never given twice in a cluster
  uint64_t token = 0;  // of the member's file; 0: a first voter that no leader has seen yet
  LeasePeer peer{};    // without a URL: another node has taken its place, and the leader is about to remove it
  bool is_voter = false;
  bool wants_vote = false;  // the leader makes it a voter once it has the log

  bool operator==(const RaftMember&) const = default;
};

// A node that a person has removed, and that therefore does not come back by itself.
struct RaftRemoval {
  uint64_t token = 0;
  uint64_t request = 0;
};

struct RaftState {
  uint64_t cluster = 0;     // drawn by the first leader. The cluster is "founded" once that is committed
  uint64_t seed = 0;        // a hash of the first voters' URLs, by which they know each other until then
  uint64_t generation = 0;  // rises with each recovery
  Epoch epoch{};
  uint64_t next_id = 1;
  std::vector<RaftMember> members{};  // by rising id
  std::vector<RaftRemoval> removals{};
  std::shared_ptr<const LeaseNote> note = std::make_shared<const LeaseNote>();

  // Each answers null where there is no such member.
  const RaftMember* with_id(uint64_t id) const;
  const RaftMember* with_token(uint64_t token) const;
  const RaftMember* with_url(const std::string& url) const;
  size_t voters() const;
  bool has_removed(uint64_t token) const;
};

struct RaftEntry {
  uint64_t term = 0;
  std::shared_ptr<const RaftState> state{};
};

// All that a node keeps on its disk.
struct RaftImage {
  // Above 1, as libraft takes entry 1 for a configuration that it may send.
  static constexpr uint64_t kFirstIndex = 2;

  uint64_t token = 0;  // drawn with the file: a node that has lost its file is another one. 0: there is no file
  uint64_t id = 0;     // 0: of no cluster
  uint64_t term = 1;
  uint64_t vote = 0;
  int64_t promise_ms = 0;  // no promise that the node has made to a leader is longer
  uint64_t first_index = kFirstIndex;
  std::vector<RaftEntry> log{{1, std::make_shared<const RaftState>()}};  // never empty; the first is committed
};

void write_raft_peer(ByteWriter& out, const LeasePeer& peer);
void write_raft_entries(ByteWriter& out, const std::vector<RaftEntry>& entries);

// The readers answer kCorrupt for what no node writes.
Result<LeasePeer> read_raft_peer(ByteReader& in);
Result<std::vector<RaftEntry>> read_raft_entries(ByteReader& in);
// Reads a varint that is small enough for sums of a few not to overflow.
Result<uint64_t> read_raft_number(ByteReader& in);

}  // namespace litefs
