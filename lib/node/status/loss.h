// Says what a set-up can lose, for `status`, `doctor` and the page. Thread rule: pure functions.
#pragma once

#include <string>

#include "config/options.h"

namespace litefs {

// One sentence that begins with "This set-up". It describes the weakest durability that any database has.
std::string what_can_be_lost(const Options& options);

}  // namespace litefs
