// Takes a replica's transactions into the log of the primary, whose database acts as a replica's during that replica's
// turn (repl/wire_turn.h). Nothing in a proposal is trusted.
//
// A record is logged and sent as one that waits, and is applied by IncomingRecords::apply() once it counts.
// Thread rule: any thread. Takes the capture mutex.
#pragma once

#include "db/apply/incoming_records.h"

namespace litefs {

class Proposals {
 public:
  Proposals(CommittedState& state, OpenFiles& files, Applier& applier)
      : state_(state), files_(files), applier_(applier) {}

  // The record that this node makes of a proposal. An error: it does not build on what is here.
  Result<Bytes> record_of(ByteView proposal, Epoch epoch, uint64_t turn);
  // The transaction that follows `base`. An error: there is none, or the log cannot tell.
  struct Successor {
    Position position;
    uint64_t turn = 0;  // as RecordHeader has it
  };
  Result<Successor> successor_of(const Position& base);
  // The record that creates an empty database.
  Result<Bytes> creation(Epoch epoch);

 private:
  RecordHeader next_header(Epoch epoch) REQUIRES(capture_mutex);

  CommittedState& state_;
  OpenFiles& files_;
  Applier& applier_;
};

}  // namespace litefs
