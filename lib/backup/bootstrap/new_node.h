// Makes a node that has no history of any database a node of the backup's cluster, unless other nodes have data.
// new_node.cc has the steps.
//
// Thread rule: the thread that makes the node.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "backup/bootstrap/bootstrap.h"
#include "backup/bootstrap/staging.h"
#include "node/authority/evidence.h"
#include "node/core/node_file.h"

namespace litefs {

struct BootstrapParts {
  const NodeEnvironment& env;
  const Options& options;
  const BootstrapSettings& settings;
  NodeFile& node;
  Staging& staging;
};

// `files` names the SQLite files in DATA/db. The staging has begun.
Status start_new_node(const BootstrapParts& parts, const std::vector<std::string>& files);

// `summary`: nothing if the store has answered, and has no backup.
BackupEvidence evidence_of(const std::optional<BackupSummary>& summary);

}  // namespace litefs
