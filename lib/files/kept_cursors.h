// The cursors of `litefs changes` among the application's files. A cursor says what a receiver has got. A restore does
// not take the receiver back, so it must not move or remove the cursor.
//
// A file is a cursor if it has a position and nothing else, and an empty PATH.lock lies beside it in either archive.
// The command makes that lock before it first reads the cursor. Thread rule: one thread that may block.
#pragma once

#include <string>
#include <vector>

#include "files/archive.h"

namespace litefs {

// Gives the cursors of `present` to the closed archive at `path`, as one more round. Answers a sentence for each cursor
// that the restore would have changed, or still changes because `present` lacks it. That archive also learns which
// paths `present` has had, for Archive::trace_of().
Result<std::vector<std::string>> keep_cursors_of(Archive& present, const std::string& path);

}  // namespace litefs
