// The replication protocol (wire.h), continued: how a replica writes. Since version 3.
//
//   13 TURN both ways
//        u8 step, str database, u64 the turn's id, pos, str text, then bytes up to the frame's end
//
// A *turn* is the primary holding a database's write lock for one replica, which chooses the id. A *proposal* is a
// transaction of that replica's as a change record. The primary takes it only at exactly the position that it builds
// on, so a lost turn costs a refusal and never data. Turns end with their connection.
//
//   step          by  meaning
//   0 wanted      r   It asks for a turn.
//   1 wanted new  r   The same. If the database does not exist, the primary creates it first.
//   2 kept        r   It still needs its turn. Twice a second.
//   3 piece       r   `bytes` are a part of a proposal.
//   4 proposed    r   `bytes` are the last part. The answer is step 9, 10 or 11.
//   5 returned    r   It gives the turn back, or wants it no longer.
//   6 granted     p   The database stands at `pos`.
//   7 recalled    p   Others wait: return it after the open transaction.
//   8 ended       p   The turn is over, or will not come; `text` says why.
//   9 committed   p   The transaction is at `pos`, with the cluster's durability. Its record comes as any other.
//  10 refused     p   It has not happened, and never will.
//  11 unknown     p   It may still take effect.
//  12 forbidden   p   As step 8, and it is no use to ask again.
//  13 asked       r   The connection has ended before the answer to its proposal at `pos`. This may be another primary,
//                     which looks for the turn's id in the next record. The answer is step 9, 10 or 11, or 8 for
//                     "later".
//
// Thread rule: plain values, any thread.
#pragma once

#include "repl/wire.h"

namespace litefs::wire {

inline constexpr size_t kTurnPieceMax = 256u << 10;
// Both nodes hold a proposal in memory.
inline constexpr size_t kProposalBytesMax = 256u << 20;

struct Turn {
  enum class Step : uint8_t {
    kWanted,
    kWantedNew,
    kKept,
    kPiece,
    kProposed,
    kReturned,
    kGranted,
    kRecalled,
    kEnded,
    kCommitted,
    kRefused,
    kUnknown,
    kForbidden,
    kAsked,
  };
  Step step = Step::kWanted;
  std::string database{};
  uint64_t id = 0;
  Position position{};
  std::string text{};
  Bytes bytes{};

  bool waits_for_lock() const { return step == Step::kWanted || step == Step::kWantedNew || step == Step::kAsked; }
  void append_to(Bytes& out) const;
  static Result<Turn> parse(ByteView payload);
};

}  // namespace litefs::wire
