// A replica's turn at one database (repl/wire_turn.h) as a state machine: what is safe, whatever the time is.
//
// The table in turn_state.cc keeps these rules. An event that it does not allow is a bug, and aborts.
// - The write lock is lent only in a granted turn, to one application at a time, and not taken back during a commit.
// - One commit at a time is proposed, and only in a granted turn. It succeeds only if the primary has confirmed it.
// - A commit that fails ends its turn. The next turn is wanted only when the lock is back.
//
// Thread rule: a plain value.
#pragma once

#include <cstdint>

namespace litefs {

class TurnState {
 public:
  enum Phase : uint16_t {
    kIdle = 1,
    kWanted = 2,
    kGranted = 4,
    kLent = 8,        // an application may have the write lock
    kProposed = 16,   // its commit waits for the primary's answer
    kConfirmed = 32,  // its commit waits for the primary's record to reach this node's log
    // The same three after the turn's end.
    kEndedLent = 64,
    kEndedProposed = 128,
    kEndedConfirmed = 256,
  };
  enum Event : uint8_t { kWant, kGrant, kLend, kReclaim, kPropose, kConfirm, kAccept, kFail, kEnd };

  bool allows(Event event) const;
  void on(Event event);

  // `phases` is a set.
  bool is(unsigned phases) const { return (phase_ & phases) != 0; }
  bool has_turn() const { return is(kWanted | kGranted | kLent | kProposed | kConfirmed); }
  // Whether the lock is lent, and no commit waits.
  bool is_lent() const { return is(kLent | kEndedLent); }
  bool awaits_answer() const { return is(kProposed | kEndedProposed); }
  bool awaits_record() const { return is(kConfirmed | kEndedConfirmed); }
  bool is_committing() const { return awaits_answer() || awaits_record(); }

 private:
  Phase phase_ = kIdle;
};

}  // namespace litefs
