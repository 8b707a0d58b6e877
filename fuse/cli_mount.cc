#include "fuse/cli_mount.h"

#include "fuse/running_config.h"

namespace litefs {
namespace {

Result<int> run_mount(CliCall& call) {
  // Before any thread, as threads inherit the mask.
  std::unique_ptr<Signals> signals = TRY(Signals::create());
  const ConfigSource source{
      .path = call.value("config"), .expand_variables = !call.has("no-expand-env"), .needs_mount = true};
  const std::unique_ptr<RunningConfig> config = TRY(RunningConfig::load(source, call.words()));
  const Result<int> code = call.mount()(*config, *signals);
  if (code.ok() || config->options().program.exit_on_error) return code;
  // So that an operator can log in to a machine which ends with this process.
  config->log().error("cannot start; waiting for a signal, as exit-on-error is false").error(code.error());
  while (!signals->wait(std::nullopt).stops()) {
  }
  return code;
}

}  // namespace

Result<int> mount_command(CliCall& call) {
  Result<int> code = run_mount(call);
  if (!code.ok()) return code.error().with_context("cannot start");
  return code;
}

}  // namespace litefs
