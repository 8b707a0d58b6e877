// `litefs lost`: the states that a node kept before they were overwritten (db/apply/lost_state.h).
// `litefs deleted`: those of databases that were deleted (db/apply/deleted_states.h).
// Thread rule: the main thread.
#pragma once

#include <string>

#include "db/apply/lost_state.h"
#include "tools/cli/cli_call.h"

namespace litefs {

// A paragraph for each state, in the order given; says so when there is none.
std::string lost_as_text(const LostStates& lost);
// {"lost": [{database, database_id, id, kept_at_ms, why, position, epoch, diverged_at, diverged_epoch, transactions,
// page_size, pages, bytes, image}]}; null for what is not known. diverged_at is the earliest that it can be, and
// transactions the most.
std::string lost_as_json(const LostStates& lost);

Result<int> lost_command(CliCall& call);
Result<int> deleted_command(CliCall& call);

}  // namespace litefs
