// Takes what a database's files hold as its next state, without a copy of the pages in the change log. The log begins
// anew behind that state, so replicas and the backup take a snapshot.
//
// Thread rule: under the capture mutex.
#pragma once

#include <cstdint>

#include "db/capture/on_disk.h"

namespace litefs {

// Whether a record of so many bytes of pages leaves the applications as much room again.
bool has_room_in_log(const CommittedState& state, uint64_t size_bytes);
// Whether a record of these pages would not fit, or would only be the second copy of a large, new database.
bool is_better_unlogged(CommittedState& state, const ChangedPages& pages) REQUIRES(capture_mutex);
// Moves the position by two TXIDs.
Status take_unlogged(CommittedState& state, TransactionRecorder& recorder, const OnDisk& disk) REQUIRES(capture_mutex);

}  // namespace litefs
