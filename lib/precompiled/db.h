// What most units of lib/db include. A developer's build compiles it once for them.
#pragma once

#include "db/apply/snapshot_load.h"
#include "db/capture/journal_capture.h"
#include "db/capture/wal_capture.h"
#include "db/files/outgoing_file.h"
#include "precompiled/base.h"
