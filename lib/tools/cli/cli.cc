#include "tools/cli/cli.h"

#include <unistd.h>

#include <algorithm>
#include <iostream>
#include <string>
#include <vector>

#include "files/keeper_process.h"
#include "operations/kept/job.h"
#include "operations/program/import_lock.h"
#include "tools/cli/cli_call.h"
#include "tools/cli/cli_help.h"
#include "tools/cli/store_choice.h"
#include "tools/client/terminal.h"
#include "tools/daemon/application_tracer.h"
#include "tools/daemon/guard.h"
#include "tools/daemon/job_process.h"
#include "tools/daemon/node_application.h"
#include "tools/daemon/witness_process.h"

namespace litefs {
namespace {

int run_guard_of_node(const std::vector<std::string>& words, std::ostream& err) {
  const Result<GuardSettings> settings = read_guard_words(words);
  const Result<int> code = settings.ok() ? run_guard(settings.value()) : settings.error();
  if (!code.ok()) err << "litefs: " << code.error().message() << std::endl;
  return code.ok() ? code.value() : kExitFailure;
}

int run_keeper_of_node(std::ostream& err) {
  take_turns_at_write_bar();
  NodeApplication application;
  const Status ended = run_keeper(application);
  if (!ended.ok()) err << "litefs: " << ended.error().message() << std::endl;
  return ended.ok() ? 0 : kExitFailure;
}

int run_job_of_node(const CliStreams& streams) {
  return serve_job([&](const std::string& data_dir, const OperationJob& job) {
    NodeClient node(data_dir);
    return run_in_command(streams, node,
                          [&](FileSystem& files, CommandContext& context) { return run_job(files, job, context); });
  });
}

Result<int> run_for_each_store(const CliCommand& command, CliCall& call) {
  const std::vector<std::string> stores = TRY(stores_of_call(call, command.name));
  if (stores.size() == 1) call.set_store_dir(stores.front());
  if (stores.size() < 2) return command.run(call);
  int worst = 0;
  for (const std::string& data_dir : stores) {
    call.set_store_dir(data_dir);
    const Result<int> code = command.run(call);
    if (!code.ok() && call.is_wrong()) return code.error();
    if (!code.ok()) call.err() << "litefs: " << data_dir << ": " << code.error().message() << std::endl;
    worst = std::max(worst, code.ok() ? code.value() : kExitFailure);
  }
  return worst;
}

int run_command_line(int argc, const char* const* argv, const CliStreams& streams, const MountSupport& mount) {
  if (argc < 2) {
    streams.err << overview_help();
    return kExitUsage;
  }
  std::string name = argv[1];
  if (name == kGuardWord) return run_guard_of_node({argv + 2, argv + argc}, streams.err);
  if (name == kKeeperWord) return run_keeper_of_node(streams.err);
  if (name == kTracedWord && argc > 2) return run_when_traced(argv + 2, streams.err);
  if (name == kJobWord) return run_job_of_node(streams);
  if (name == kWitnessWord) return run_witness_of_node(streams.err);
  // The usual ways to ask, which are flags elsewhere.
  if (name == "-h" || name == "-help" || name == "--help") name = "help";
  if (name == "-version" || name == "--version") name = "version";
  const Result<CliCommand> command = find_cli_command(name);
  if (!command.ok()) {
    streams.err << "litefs: " << command.error().message() << "\n\n" << overview_help() << std::flush;
    return kExitUsage;
  }
  CliCall call(streams, mount);
  const Status parsed = call.parse(command.value(), std::vector<std::string>(argv + 2, argv + argc));
  if (call.has("help")) {
    streams.out << command_help(command.value()) << std::flush;
    return 0;
  }
  const Result<int> code = parsed.ok() ? run_for_each_store(command.value(), call) : Result<int>(parsed.error());
  streams.out << std::flush;
  if (code.ok()) return code.value();
  const bool may_be_verb = parsed.ok() && call.needs_help() && !call.words().empty();
  const std::string suggestion = may_be_verb ? command.value().suggest_verb(call.words()[0]) : "";
  streams.err << "litefs: " << code.error().message() << suggestion << std::endl;
  if (!call.is_wrong()) return kExitFailure;
  if (call.needs_help()) streams.err << "\n" << command_help(command.value()) << std::flush;
  return kExitUsage;
}

}  // namespace

int run_cli(int argc, const char* const* argv, const CliStreams& streams, const MountSupport& mount) {
  EscapingStream out(streams.out), err(streams.err);
  // A program that reads the output gets names as they are.
  const CliStreams escaping{isatty(streams.out_fd) == 1 ? out : streams.out,
                            err,
                            streams.err_is_terminal,
                            streams.out_takes_colour,
                            streams.in_fd,
                            streams.out_fd};
  return run_command_line(argc, argv, escaping, mount);
}

int run_cli(int argc, const char* const* argv, const MountSupport& mount) {
  return run_cli(argc, argv, CliStreams{std::cout, std::cerr, isatty(2) == 1, takes_colour(1)}, mount);
}

}  // namespace litefs
