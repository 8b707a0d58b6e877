// What the node's own room and those that call its parts include. A developer's build compiles it once.
#pragma once

#include "base/json_writer.h"
#include "db/capture/page_reader.h"
#include "db/state/history.h"
#include "node/core/backup_control.h"
#include "node/database_catalog.h"
#include "node/failover/role_machine.h"
#include "node/status/situation.h"
#include "precompiled/node.h"
