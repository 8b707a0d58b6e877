// The replication protocol (wire.h), continued: what nodes say where commits wait, and where the primary changes.
//
// FRAMES
//
//   81 COMMIT (+) p→r
//        v stream id, v commit TXID, v TXID through which the replica is to sync its log and say so by an ACK (0:
//        none). Sent between records, where no LOG frame has told the same.
//   82 HANDOFF (+) both ways
//        u8 step (0 = the replica wants to be the primary, 1 = it may not, 2 = a static lease is its own now), str why
//   83 SYNCED (+) r→p
//        nothing, or u64 the new stamp of its disk. The replica has all that the primary named in DATABASES_HELD, and
//        no other history. It says so again for each new stamp.
//
// A SURVEY is a HELLO of kind 4, by a candidate for the epoch that it names. A node of the same cluster *promises* that
// epoch, unless it has seen a higher one, or this one of another node: it stores the epoch, leaves its primary or stops
// being it, and takes no record of a lower epoch from then on. Every node answers with WELCOME and DATABASES_HELD, and
// closes. It has promised where `seen` and `seen of` are the candidate's. Positions are those of the logs; database id
// zero says that the database cannot be read now. Epoch 0 asks for no promise. A database that has stray writes on top
// of its last real position is named twice in a row: at that position with id zero, and then as it is.
// One whose file is gone may be named three times: as it is, at the end of its former log, and as it is again.
//
// A RESUMPTION is a HELLO of kind 7, by a last primary that wants to go on in the epoch that it names, without its
// lease (node/authority/outage.h). A node stores that it was asked, promises nothing, and answers as to a survey.
//
// A FETCH is a HELLO of kind 5, by the candidate whom the node has promised. The course is that of replication, with
// the node in the primary's place, for the databases that the candidate names in DATABASES_HELD and no others.
//
// A replica that FEEDS another one (HELLO's flag 2) answers with its primary's node id, epoch and host name. It does so
// only while it follows that primary and has sent SYNCED. So replicas that name each other in a loop all stay refused.
//
// Thread rule: plain values, any thread.
#pragma once

#include "repl/wire.h"

namespace litefs::wire {

struct Commit {
  uint32_t stream_id = 0;
  TxId commit;
  TxId sync;

  void append_to(Bytes& out) const;
  static Result<Commit> parse(ByteView payload);
};

struct Handoff {
  enum class Step : uint8_t { kWanted = 0, kRefused = 1, kGranted = 2 };
  // The text of a refusal after which it is worth asking again.
  static constexpr const char* kLater = "another handoff is under way, or the first commands of exec run";
  Step step = Step::kWanted;
  std::string text{};

  void append_to(Bytes& out) const;
  static Result<Handoff> parse(ByteView payload);
  Error refusal() const;
};

struct Synced {
  uint64_t stamp = 0;

  void append_to(Bytes& out) const;
  static Result<Synced> parse(ByteView payload);
};

}  // namespace litefs::wire
