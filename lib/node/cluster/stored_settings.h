// DATA/settings: the lease, the cluster and the durability with which the directory's node was last started.
//
// A process that names none of the three is a *guest*. A guest joins the running node with the stored durability. It
// starts a node only if its own defaults equal the stored settings. Any other process joins a running node only if its
// settings equal the stored ones, and replaces them when it starts the node.
//
// An elected lease changes only on a stopped cluster. For example, a node that restarts with etcd does not start while
// one of its former voters still runs raft, as each lease would elect its own primary.
//
// Secrets are not stored, so a guest cannot run the node of a cluster.
//
// FORMAT: text, one "key value" a line, replaced atomically. Releases up to 0.5.0 ignore the file.
//
//   litefs-settings  1
//   lease            raft, etcd, consul, bucket, static-primary or static-replica
//   cluster          cluster.id as 16 hex digits, a slash, and the percent-encoded key in etcd or Consul
//   durability       as in node/authority/voter_durability.h
//
// Thread rule: any thread that may wait for a disk.
#pragma once

#include <optional>
#include <string>

#include "config/options.h"
#include "env/file.h"
#include "node/core/node_environment.h"
#include "node/core/node_file.h"

namespace litefs {

// Identifies an elected lease by its type and its key in etcd or Consul. 0: the lease is static.
uint64_t lease_digest(const Options& options);

// For a process that has locked the directory, before it changes anything there. kInvalid: the node would have other
// settings than the stored ones, and the options do not ask for that. The message says what to name.
Status check_settings_for_start(const NodeEnvironment& environment, const Options& options, NodeFile& node);
// After a start has been accepted. A guest leaves stored settings as they are.
Status store_settings(FileSystem& files, const Options& options);

// Gives a guest the stored durability, so that its commits wait as those of the running node do.
Status take_stored_durability(FileSystem& files, Options& options);
// kInvalid: the running node has other settings.
Status check_settings_for_join(FileSystem& files, const Options& options);

// Whether the directory was last started as a static primary (true) or replica (false). Nothing: neither is stored.
Result<std::optional<bool>> stored_static_role(FileSystem& files, const std::string& data_dir);

}  // namespace litefs
