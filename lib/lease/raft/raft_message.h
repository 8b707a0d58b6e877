// What the nodes of a raft cluster say to each other. Any message may be lost, late, or come twice.
//
// All types have one layout, in the notation of raft_state.h. A field that a type does not use is zero.
//
//   a byte of the type
//   a byte of flags, from bit 0: the sender's is_candidate, can_write, seeks, wants_vote; yes, is_trial
//   64 bits each: the sender's cluster, seed, generation, token; to_token, request, value
//   numbers: the sender's id, term, commit; to_id, term, index, index_term, other_index, sent_ms
//   the sender's peer, text, entries
//   XXH3 (64) of all before
//
// Thread rule: plain values.
#pragma once

#include "lease/raft/raft_state.h"

namespace litefs {

inline constexpr size_t kRaftMessageBytesMax = 2u << 20;

enum class RaftType : uint8_t {
  // Of raft itself, each with its `term`.
  kAppend,    // `entries` follow `index` of `index_term`; `other_index` is committed
  kAppended,  // the sender has the log up to `index`; or it has refused what follows `other_index`
  kSnapshot,  // the one entry is committed at `index`
  kAskVote,   // the log ends at `index` of `index_term`; `is_trial`: a pre-vote; `yes`: the leader has stepped down
  kVote,      // `yes`: granted; `is_trial` as asked
  // Of the lease, each with the leader's `term`.
  kProbe,     // `sent_ms` by the leader's clock; `value`: the epoch in which the leader holds the lease, or 0
  kPromise,   // the sender has got the probe of `sent_ms`, and elects nobody for `value` ms
  kTakeOver,  // the leader has stepped down for the receiver; `yes`: it has released the lease to it by name
  // Of membership.
  kHello,    // asks for kHere; `value`: the token that the sender claims (raft_claims.h), or 0;
             // `request`: the question whether the receiver waives the sender's promises (raft_waivers.h), or 0
  kHere,     // `text`: the leader's URL, if known; `yes`: the receiver has been removed; `value` as in kHello;
             // `is_trial`: no leader can be elected unless the receiver goes on as the member that it claims;
             // `request`: the sender answers that question with yes, and `index` is a hash of its voters
  kWelcome,  // the receiver begins anew as a member, with the one entry at `index`, in `term`
  kJoin,     // `request` to add the sender, whose URL is `text`; `yes`: as a voter; `value`: the note's cluster id
  kAdd,      // `request` to add the URL `text`; `yes`: as a voter
  kRemove,   // `request` to remove the URL `text`
  kAnswer,   // to `request`. `yes`: done at `index`; else the ErrorCode `value` and `text`, kBusy for "not yet"
};

// What each message says of its sender.
struct RaftSender {
  uint64_t cluster = 0;  // these three of its committed state
  uint64_t seed = 0;
  uint64_t generation = 0;
  uint64_t token = 0;
  uint64_t id = 0;
  uint64_t term = 0;
  uint64_t commit = 0;
  LeasePeer peer{};
  bool is_candidate = false;
  bool can_write = false;   // its last write has not failed
  bool seeks = false;       // its configuration names peers
  bool wants_vote = false;  // and itself among them
  uint64_t claims = 0;      // not in the bytes: the `value` of a kHello or kHere
};

struct RaftMessage {
  RaftType type = RaftType::kHello;
  RaftSender from{};
  uint64_t to_id = 0;  // the member that is meant, as a URL may have become another node's
  uint64_t to_token = 0;
  uint64_t term = 0;
  uint64_t index = 0;
  uint64_t index_term = 0;
  uint64_t other_index = 0;
  uint64_t sent_ms = 0;
  uint64_t request = 0;
  uint64_t value = 0;
  bool yes = false;
  bool is_trial = false;
  std::string text{};
  std::vector<RaftEntry> entries{};
};

Bytes encode_raft_message(const RaftMessage& message);
// kCorrupt: no node sends these bytes.
Result<RaftMessage> decode_raft_message(ByteView bytes);

}  // namespace litefs
