// One call of a command: its words and flags, read by the command's entry in the table (cli_table.h), and what all
// commands do with them.
//
// Flags have one dash or two; a value follows as the next word or after "=". Thread rule: the main thread.
#pragma once

#include <chrono>
#include <functional>
#include <map>
#include <string>
#include <vector>

#include "env/file.h"
#include "tools/cli/cli.h"
#include "tools/cli/cli_table.h"
#include "tools/cli/command_context.h"

namespace litefs {

class CliCall {
 public:
  CliCall(const CliStreams& streams, const MountSupport& mount) : streams_(streams), mount_(mount) {}

  // Reads what follows the command's name. Every command has the flag "help", at which the reading ends.
  Status parse(const CliCommand& command, const std::vector<std::string>& args);

  const std::vector<std::string>& words() const { return words_; }
  // How many of them stand behind "--".
  size_t words_behind_dashes() const { return words_behind_dashes_; }
  // Flags are named without their dashes.
  bool has(const std::string& flag) const { return flags_.contains(flag); }
  // The last one that is given; empty where there is none.
  std::string value(const std::string& flag) const { return has(flag) ? flags_.at(flag).back() : ""; }
  std::vector<std::string> values(const std::string& flag) const;
  Result<std::chrono::milliseconds> duration(const std::string& flag, std::chrono::milliseconds otherwise);
  // A decimal number from 1.
  Result<uint64_t> count(const std::string& flag, uint64_t otherwise);
  // Of a word that is TXID or TXID/CHECKSUM.
  Result<TxId> txid_of(const std::string& word);

  // Makes the error for a command line that is wrong. It is shown with the command's help.
  Error wrong(const std::string& what);
  // The same if only a value is wrong. That error is shown alone.
  Error wrong_value(const std::string& what);
  bool is_wrong() const { return is_wrong_; }
  bool needs_help() const { return needs_help_; }
  // wrong() where more than one of the flags is given.
  Status exclude(const std::vector<std::string>& flags);

  const CliStreams& streams() const { return streams_; }
  std::ostream& out() const { return streams_.out; }
  std::ostream& err() const { return streams_.err; }
  const MountSupport& mount() const { return mount_; }

  // Of a configuration with a node for each store: the data directory of the one that the command is for now.
  const std::string& store_dir() const { return store_dir_; }
  void set_store_dir(const std::string& data_dir) { store_dir_ = data_dir; }
  // The absolute data directory that -data names, or else the configuration.
  Result<std::string> data_dir();
  // The node that -url or -data names, or else the configuration. Without any, a command that takes -url guesses.
  Result<NodeClient> node();
  // -token and -ca, and the secret or the authority of the configuration, if there is one.
  LoginSources login() const;
  // Whether this error of load_config() says that no file was named, and none was found.
  bool lacks_configuration(const Error& error) const;

  // Writes whole lines to the output, in colour where that is wanted.
  void show(const std::string& text) const;
  // Says what has been done: the line, or with --json an object.
  void show_done(std::ostream& shown, const std::string& line, const std::vector<Transferred>& databases = {}) const;

  // Runs work that takes its time and is to end in order at a signal. Shows the line that it answers on `shown`.
  using Work = std::function<Result<std::string>(FileSystem& files, CommandContext& context)>;
  Result<int> work(std::ostream& shown, const Work& work);

 private:
  // Reads the flag args[*at], and steps over its value.
  Status parse_flag(const CliCommand& command, const std::vector<std::string>& args, size_t* at);
  Result<NodeClient> find_node();

  const CliStreams& streams_;
  const MountSupport& mount_;
  std::vector<std::string> words_;
  std::map<std::string, std::vector<std::string>> flags_;
  std::string store_dir_;
  size_t words_behind_dashes_ = 0;
  bool takes_url_ = false;
  bool is_wrong_ = false;
  bool needs_help_ = false;
};

}  // namespace litefs
