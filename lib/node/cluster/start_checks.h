// The checks by which a node refuses its data directory or its lease, for programs that ask before a start.
//
// They run the code that a start runs. They change nothing and take no lock, so a node may be running on the directory.
// They do not open the databases: a damaged one stops itself, not the node.
//
// Thread rule: any thread that may wait for a disk.
#pragma once

#include <string>

#include "config/options.h"
#include "env/file.h"
#include "node/core/node_environment.h"

namespace litefs {

// Checks that a node can keep its files at this path. It need not exist. kInvalid: it is no directory, or too long.
// kExists: it is a data directory of LiteFS.
Status check_data_path(FileSystem& files, const std::string& data_dir);
// Makes that check, and one that the front end and the directory fit the keys that only `litefs serve` can honour.
Status check_data_path(FileSystem& files, const Options& options);

// Makes that check, and reads the files that a start reads before its databases. kUnsupported: they are of a later
// release. kCorrupt: one is damaged. kReadOnly: this user may not read them.
Status check_data_directory(FileSystem& files, Clock& clock, const std::string& data_dir);

// Makes the configured lease from its options and its files, without starting it.
Status check_lease(const NodeEnvironment& environment, const Options& options);

// Takes what a predecessor holds until its last thread has ended. Nothing tells when that is, so it is tried again.
template <class Take>
auto take_from_predecessor(Runtime& runtime, std::chrono::milliseconds time_max, Take take) -> decltype(take()) {
  constexpr std::chrono::milliseconds kPause{20};
  for (const auto until = runtime.now() + time_max;; runtime.sleep_for(kPause)) {
    auto taken = take();
    if (taken.ok() || taken.error().code() != ErrorCode::kBusy || runtime.now() >= until) return taken;
  }
}

}  // namespace litefs
