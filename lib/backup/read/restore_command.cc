#include "backup/read/restore_command.h"

#include "base/text.h"

namespace litefs {

std::string restore_command(const Options& options, const std::string& name, const Position& position) {
  // `litefs replicate` has no configuration file by which the command would find the node.
  const std::string node = options.program.serve.dir.empty() ? "" : "-data " + shell_word(options.data_dir) + " ";
  return "litefs restore -into-cluster " + node + "-txid " + position_text(position) + " " + shell_word(name);
}

void tell_outdated(const Log& log, const Options& options, const std::string& name, const Position& position) {
  log.warning("a file has an earlier state of the backup, and gets the newest")
      .kv("database", name)
      .kv("to_go_back", restore_command(options, name, position));
}

}  // namespace litefs
