// Which liblitefs this is. Thread rule: any thread.
#pragma once

#include <string>

#include "repl/wire_version.h"

namespace litefs {

// The commit that this was built from, abbreviated. Empty if the source was no git checkout.
const char* build_commit();

wire::Software this_software();

// "0.2.0 (1a2b3c4)", or the release alone if the commit is not known.
std::string software_text(const wire::Software& software);

}  // namespace litefs
