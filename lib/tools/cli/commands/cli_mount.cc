#include "tools/cli/commands/cli_mount.h"

#include "config/values.h"
#include "tools/daemon/exec.h"
#include "tools/daemon/running_config.h"
#include "tools/daemon/serve_front_end.h"

namespace litefs {
namespace {

// LiteFS joins the words behind "--" and splits them anew, so its users may give a whole command line as one word.
// Only the first word is split here: arguments keep their spaces, and so does the name of a program that exists.
Result<std::vector<std::string>> application_words(CliCall& call) {
  const std::vector<std::string>& given = call.words();
  if (given.empty() || given[0].find_first_of(" \t\n") == std::string::npos || names_program(given[0])) return given;
  const Result<std::vector<std::string>> split = split_words(given[0]);
  if (!split.ok()) return call.wrong("the command after '--': " + split.error().message());
  if (split.value().empty()) return call.wrong("no command after '--'");
  std::vector<std::string> words = split.value();
  words.insert(words.end(), given.begin() + 1, given.end());
  return words;
}

Result<int> run_node(CliCall& call, bool serves) {
  if (!serves && !call.mount().exists()) {
    return Error(ErrorCode::kUnsupported, std::string(kNoMount) + "; 'litefs serve' needs none");
  }
  const std::vector<std::string> command = TRY(application_words(call));
  const MountFlags flags{.command = command,
                         .debug = call.has("debug"),
                         .fuse_debug = call.has("fuse.debug"),
                         .tracing = call.has("tracing")};
  // Before any thread, as threads inherit the mask.
  std::unique_ptr<Signals> signals = TRY(Signals::create());
  const ConfigSource source{.path = call.value("config"),
                            .expand_variables = !call.has("no-expand-env"),
                            .needs_mount = true,
                            .serves = serves};
  const std::unique_ptr<RunningConfig> config = TRY(RunningConfig::load(source, flags));
  const Result<int> code =
      serves ? run_daemon(*config, *signals, serve_front_end()) : call.mount().run(*config, *signals);
  if (code.ok() || config->options().program.exit_on_error) return code;
  // So that an operator can log in to a machine which ends with this process.
  config->log().error("cannot start; waiting for a signal, as exit-on-error is false").error(code.error());
  while (!signals->wait(std::nullopt).stops()) {
  }
  return code;
}

}  // namespace

Result<int> mount_command(CliCall& call) {
  Result<int> code = run_node(call, false);
  if (!code.ok()) return code.error().with_context("cannot start");
  return code;
}

Result<int> serve_command(CliCall& call) {
  Result<int> code = run_node(call, true);
  if (!code.ok()) return code.error().with_context("cannot start");
  return code;
}

}  // namespace litefs
