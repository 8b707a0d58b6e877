// What most units of the node and of the rooms above it include. A developer's build compiles it once for them.
// An edit of any header that this one reaches recompiles all those rooms, so node.h and database.h stay out.
#pragma once

#include "backup/read/backup_reader.h"
#include "config/lease_options.h"
#include "db/state/committed_state.h"
#include "node/core/front_end.h"
#include "node/core/node_environment.h"
#include "node/core/watchers.h"
#include "precompiled/base.h"
#include "repl/wire.h"
#include "tls/security.h"
