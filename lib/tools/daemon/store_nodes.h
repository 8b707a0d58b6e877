// Chooses the nodes for a list of Litestream's that names several stores. Each store gets a node of its own.
//
// Release 0.3.0 has backed all of such a list up in the first store. Where the disk or that store shows this, one node
// goes on so, because a container of that release may still be writing there.
//
// One list may serve several machines that each have only some of its files. As with Litestream, a node then waits for
// its file, and nothing is restored. Missing databases are restored if that is asked for, or if no file is there and
// every store has a backup. A file that is made anew beside its backup is a conflict (node/authority/found_file.h).
//
// Thread rule: the main thread.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "base/log.h"
#include "config/options.h"

namespace litefs {

struct StoreList {
  const Options& together;  // all databases in the first store
  const std::vector<Options>& of_stores;
};

// Whether a node has run with these options on this disk, or one of its files is there.
bool is_on_this_disk(const Options& node);
// As far as the disk alone tells.
bool is_kept_together_here(const StoreList& list);
// Asks the first store if the disk does not tell, and fails if that does not answer soon.
Result<bool> is_kept_together(const StoreList& list);

// An environment variable, NAME=VALUE, that describes the nodes which still wait for their files. With it a command of
// the application knows without the configuration that such a file has come.
std::string waiting_nodes_variable(const std::vector<Options>& nodes);
// Those nodes, from this process's environment, with the options that is_on_this_disk() needs.
std::vector<Options> waiting_nodes_of_environment();

struct PlannedNode {
  Options options;
  bool awaits_file = false;
};
// Waits while a store that it has to ask cannot be reached.
Result<std::vector<PlannedNode>> plan_nodes(const StoreList& list, const Log& log,
                                            const std::function<bool()>& is_cancelled);

}  // namespace litefs
