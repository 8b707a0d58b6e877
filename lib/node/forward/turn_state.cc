#include "node/forward/turn_state.h"

#include "base/check.h"

namespace litefs {
namespace {

struct TurnTransition {
  TurnState::Event event;
  unsigned from;  // a set of phases
  TurnState::Phase to;
};

constexpr TurnTransition kTurnTransitions[] = {
    {TurnState::kWant, TurnState::kIdle, TurnState::kWanted},
    {TurnState::kGrant, TurnState::kWanted, TurnState::kGranted},
    {TurnState::kLend, TurnState::kGranted, TurnState::kLent},
    {TurnState::kPropose, TurnState::kLent, TurnState::kProposed},
    {TurnState::kConfirm, TurnState::kProposed, TurnState::kConfirmed},
    {TurnState::kAccept, TurnState::kConfirmed, TurnState::kLent},
    {TurnState::kReclaim, TurnState::kLent, TurnState::kGranted},

    {TurnState::kEnd, TurnState::kWanted | TurnState::kGranted, TurnState::kIdle},
    {TurnState::kEnd, TurnState::kLent, TurnState::kEndedLent},
    {TurnState::kEnd, TurnState::kProposed, TurnState::kEndedProposed},
    {TurnState::kEnd, TurnState::kConfirmed, TurnState::kEndedConfirmed},

    // The answer to a proposal may come after the turn's end, even from the next primary.
    {TurnState::kConfirm, TurnState::kEndedProposed, TurnState::kEndedConfirmed},
    {TurnState::kAccept, TurnState::kEndedConfirmed, TurnState::kEndedLent},
    {TurnState::kFail, TurnState::kEndedProposed | TurnState::kEndedConfirmed, TurnState::kEndedLent},
    {TurnState::kReclaim, TurnState::kEndedLent, TurnState::kIdle},
};

const TurnTransition* find_turn_transition(TurnState::Phase phase, TurnState::Event event) {
  for (const TurnTransition& row : kTurnTransitions) {
    if (row.event == event && (row.from & phase)) return &row;
  }
  return nullptr;
}

}  // namespace

bool TurnState::allows(Event event) const { return find_turn_transition(phase_, event) != nullptr; }

void TurnState::on(Event event) {
  const TurnTransition* row = find_turn_transition(phase_, event);
  if (!row) check_failed(__FILE__, __LINE__, "allows(event)", check_values(int{event}, int{phase_}));
  phase_ = row->to;
}

}  // namespace litefs
