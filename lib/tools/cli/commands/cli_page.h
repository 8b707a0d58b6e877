// `litefs page`: prints a link that opens a node's status page.
//
// With TLS the link carries a short-lived token of the role `status` in its fragment. A browser sends no fragment to
// any server, so no log of a proxy gets the token. Thread rule: the main thread.
#pragma once

#include "tools/cli/cli_call.h"

namespace litefs {

Result<int> page_command(CliCall& call);

}  // namespace litefs
