// A node's role as its status tells it. It is apart from status.h, which changes often and which few files need.
#pragma once

namespace litefs {

enum class NodeRole { kStarting, kPrimary, kReplica, kCatchingUp, kSteppingDown };

const char* node_role_name(NodeRole role);

}  // namespace litefs
