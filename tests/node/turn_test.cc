// The table of a replica's turn, and the rules that share the write lock between nodes.
#include <chrono>
#include <map>
#include <vector>

#include "node/forward/fairness.h"
#include "node/forward/turn_state.h"
#include "test.h"

namespace litefs {
namespace {

using Turn = TurnState;

// The events that lead to a phase, and all events that it allows, each with the next phase.
struct TurnPhase {
  TurnState::Phase phase;
  std::vector<TurnState::Event> path;
  std::map<TurnState::Event, TurnState::Phase> next;

  TurnState reach() const {
    TurnState state;
    for (const TurnState::Event event : path) state.on(event);
    return state;
  }
};

std::vector<TurnPhase> turn_phases() {
  return {
      {Turn::kIdle, {}, {{Turn::kWant, Turn::kWanted}}},
      {Turn::kWanted, {Turn::kWant}, {{Turn::kGrant, Turn::kGranted}, {Turn::kEnd, Turn::kIdle}}},
      {Turn::kGranted, {Turn::kWant, Turn::kGrant}, {{Turn::kLend, Turn::kLent}, {Turn::kEnd, Turn::kIdle}}},
      {Turn::kLent,
       {Turn::kWant, Turn::kGrant, Turn::kLend},
       {{Turn::kPropose, Turn::kProposed}, {Turn::kReclaim, Turn::kGranted}, {Turn::kEnd, Turn::kEndedLent}}},
      {Turn::kProposed,
       {Turn::kWant, Turn::kGrant, Turn::kLend, Turn::kPropose},
       {{Turn::kConfirm, Turn::kConfirmed}, {Turn::kEnd, Turn::kEndedProposed}}},
      {Turn::kConfirmed,
       {Turn::kWant, Turn::kGrant, Turn::kLend, Turn::kPropose, Turn::kConfirm},
       {{Turn::kAccept, Turn::kLent}, {Turn::kEnd, Turn::kEndedConfirmed}}},
      {Turn::kEndedLent, {Turn::kWant, Turn::kGrant, Turn::kLend, Turn::kEnd}, {{Turn::kReclaim, Turn::kIdle}}},
      {Turn::kEndedProposed,
       {Turn::kWant, Turn::kGrant, Turn::kLend, Turn::kPropose, Turn::kEnd},
       {{Turn::kConfirm, Turn::kEndedConfirmed}, {Turn::kFail, Turn::kEndedLent}}},
      {Turn::kEndedConfirmed,
       {Turn::kWant, Turn::kGrant, Turn::kLend, Turn::kPropose, Turn::kConfirm, Turn::kEnd},
       {{Turn::kAccept, Turn::kEndedLent}, {Turn::kFail, Turn::kEndedLent}}},
  };
}

TEST_CASE("each phase of a turn allows its own events, and no others") {
  for (const TurnPhase& from : turn_phases()) {
    for (int number = Turn::kWant; number <= Turn::kEnd; ++number) {
      CAPTURE(from.phase);
      CAPTURE(number);
      const auto event = static_cast<TurnState::Event>(number);
      TurnState state = from.reach();
      REQUIRE(state.is(from.phase));
      REQUIRE(state.allows(event) == from.next.contains(event));
      if (!state.allows(event)) continue;
      state.on(event);
      CHECK(state.is(from.next.at(event)));
    }
  }
}

// The forwarder asks these questions before it raises the events, which would abort if they were not allowed.
TEST_CASE("what a turn says of itself agrees with the events that it allows") {
  for (const TurnPhase& from : turn_phases()) {
    CAPTURE(from.phase);
    TurnState state = from.reach();
    CHECK(state.has_turn() == state.allows(Turn::kEnd));
    CHECK(state.is_lent() == state.allows(Turn::kReclaim));
    CHECK(state.awaits_answer() == state.allows(Turn::kConfirm));
    CHECK(state.awaits_record() == state.allows(Turn::kAccept));
    if (state.has_turn()) state.on(Turn::kEnd);
    CHECK(state.is_committing() == state.allows(Turn::kFail));
  }
}

Runtime::TimePoint turn_time(int ms) { return Runtime::TimePoint() + std::chrono::milliseconds(ms); }

TEST_CASE("a recalled turn is used once before it yields") {
  ReplicaFairness fairness;
  fairness.granted(turn_time(0));
  fairness.recalled();
  CHECK_FALSE(fairness.yields());
  fairness.lent(7, false, true, turn_time(1));
  CHECK(fairness.yields());
  fairness.committed(turn_time(5));
  CHECK(fairness.yields());
  CHECK_FALSE(fairness.is_idle(turn_time(6)));
  CHECK(fairness.is_idle(turn_time(7)));
  fairness.granted(turn_time(10));
  fairness.committed(turn_time(11));
  CHECK_FALSE(fairness.yields());
}

TEST_CASE("a turn is reserved for a writer that must begin anew, and longer if it has missed that once") {
  ReplicaFairness fairness;
  fairness.granted(turn_time(0));
  fairness.recalled();
  fairness.lent(7, true, true, turn_time(0));
  fairness.expire_reservation(turn_time(19));
  CHECK(fairness.admits(7));
  CHECK_FALSE(fairness.admits(8));
  CHECK_FALSE(fairness.yields());
  fairness.expire_reservation(turn_time(20));
  CHECK(fairness.admits(8));
  CHECK(fairness.yields());

  fairness.granted(turn_time(100));
  fairness.lent(7, true, true, turn_time(100));
  fairness.expire_reservation(turn_time(219));
  CHECK_FALSE(fairness.admits(8));
  fairness.committed(turn_time(219));
  CHECK(fairness.admits(8));
}

TEST_CASE("the primary's writers get a time slice if they wait, and a long pause if they may be asleep") {
  PrimaryFairness fairness;
  fairness.lock_taken(turn_time(1000));
  CHECK_FALSE(fairness.is_pause_due(turn_time(1010)));
  fairness.lock_given_back(false, turn_time(1010));
  CHECK(fairness.free_until() == turn_time(1010));
  for (const bool writers_wait : {true, false}) {
    fairness.lock_taken(turn_time(1050));
    fairness.wanted_here();
    CHECK(fairness.is_pause_due(turn_time(1050)));
    fairness.lock_given_back(writers_wait, turn_time(1050));
    CHECK(fairness.free_until() == turn_time(writers_wait ? 1070 : 1160));
  }
  // Short gaps between turns do not count as a pause.
  CHECK_FALSE(fairness.is_pause_due(turn_time(2999)));
  CHECK(fairness.is_pause_due(turn_time(3000)));
  fairness.lock_given_back(false, turn_time(3000));
  CHECK(fairness.free_until() == turn_time(3110));
  fairness.lock_taken(turn_time(3110));
  CHECK_FALSE(fairness.is_pause_due(turn_time(3110)));
}

}  // namespace
}  // namespace litefs
