// Whether applications can rely on a node. /readyz, `litefs wait`, the metric, the proxy's health check and `exec` all
// ask here.
//
// Thread rule: any thread; nothing here waits for a disk or for the loop.
#pragma once

#include "base/result.h"

namespace litefs {

class Node;

// kBusy, with the reason: the node is starting or was displaced, or cannot serve one of its databases.
Status check_ready(Node& node);

// kBusy, with the reason: an application that began now could read a wrong state without an error, or write what the
// node will set aside. That concerns plain files alone, as the other front ends refuse to open such a database.
Status check_files_are_safe(Node& node);

}  // namespace litefs
