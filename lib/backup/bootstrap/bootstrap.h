// Brings a data directory and its backup together, before a node that may become the primary is made on it.
//
//   the directory has                       with backup.restore-if-empty        without
//   nothing                                 all is restored (new_node.h)        a new cluster, if there is no backup
//   only files that the backup has too      the backup is continued             the same
//   a file that has changed                 node/authority/found_file.h decides the same
//   other files, or another cluster's data  the node does not start             the uploader is refused
//   a database whose file is gone           it is put back (missing_files.h)    it stays missing
//
// After a restore the directory is as a replica's that has stopped in order: it has the backup's cluster id, and each
// database has its id and position. No content is replaced that the backup lacks, and a store that gives no answer
// is never taken for an empty one.
//
// Thread rule: the thread that makes the node.
#pragma once

#include <chrono>
#include <functional>
#include <memory>
#include <string>

#include "config/options.h"
#include "node/core/node_environment.h"

namespace litefs {

struct BackupChain;

struct BootstrapSettings {
  // How long a predecessor that was killed may keep the data directory and the port.
  std::chrono::milliseconds predecessor_max{0};
  // Asked many times a second, on the caller's thread, until it says true. Null: nothing cancels.
  std::function<bool()> is_cancelled{};
  // Is given what a restore has read of the backup. Null: nobody wants it.
  std::function<void(std::shared_ptr<const BackupChain>)> fetched{};
  // The application runs already, and has made the files that are there.
  bool is_beside_application = false;
  // The epoch in which this process was the primary, until the application took its data directory away; or 0.
  Epoch displaced_from{};
};

// To be called at each start, whatever the options say: it also completes a restore that was cut off. Waits for as long
// as the store or the lease's coordinator cannot be reached. kBusy: another process has the data directory or the port.
// kCancelled. After any error the node must not start.
Status bootstrap(const NodeEnvironment& environment, const Options& options, const BootstrapSettings& settings);

// Answers the options to go on with: those given, or with the static lease if lease.bucket.required allows that and the
// store cannot hold a lease. Before bootstrap(). Errors as there.
Result<Options> with_possible_lease(const NodeEnvironment& environment, const Options& options,
                                    const BootstrapSettings& settings);

// Whether a process that has the data directory's lock is still in bootstrap(). Any thread.
bool is_restoring(FileSystem& files, const std::string& data_dir);

}  // namespace litefs
