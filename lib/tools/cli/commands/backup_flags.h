// The flags by which commands name a backup and a moment in it. Thread rule: the main thread.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/time_parse.h"
#include "tools/cli/cli_call.h"
#include "tools/daemon/cli_config.h"

namespace litefs {

bool names_a_node(const CliCall& call);
// Those of the flags that are given, as a command line that works in any directory.
std::string repeated_flags(const CliCall& call, const std::vector<std::string>& flags);
Result<LoadedConfig> config_of_call(const CliCall& call);
// The archive's path of the configuration's serve.dir, if that lies below a files.dir. Else empty.
// Nothing: there is no configuration, or it may be another node's.
std::optional<std::string> databases_path_in_archive(const CliCall& call);
// With -from, -endpoint and their kin.
Result<BackupOptions> with_store_flags(CliCall& call, BackupOptions backup);
// By those flags, the node that is named, or the configuration. kNotFound: none has a store.
Result<BackupOptions> chosen_store(CliCall& call);

// Of -time or -timestamp. Nothing: neither is given.
std::string time_text(const CliCall& call);
Result<std::optional<ParsedTime>> chosen_time(CliCall& call);

// Runs work that is to end in order at a signal. Unlike CliCall::work(), it looks for no node.
template <class Value>
Result<Value> until_signal(CliCall& call, NodeClient node,
                           const std::function<Result<Value>(FileSystem&, CommandContext&)>& work) {
  const std::unique_ptr<Signals> signals = TRY(Signals::create());
  const std::unique_ptr<FileSystem> files = posix_file_system();
  CommandContext context(call.streams(), *signals, node);
  context.find_databases_path = [&call] { return databases_path_in_archive(call); };
  Result<Value> value = work(*files, context);
  signals->release();
  return value;
}

}  // namespace litefs
