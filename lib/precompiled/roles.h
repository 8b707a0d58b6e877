// What many units of the node's own room include. A developer's build compiles it once for them.
#pragma once

#include "db/capture/page_reader.h"
#include "db/state/history.h"
#include "node/database_catalog.h"
#include "node/failover/role_machine.h"
#include "node/status/situation.h"
#include "precompiled/node.h"
