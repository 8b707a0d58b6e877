#include "fuse/cli_mount.h"

#include "env/clock.h"
#include "fuse/cli_config.h"
#include "fuse/cli_log.h"
#include "litefs/litefs.h"

namespace litefs {
namespace {

Result<int> run_mount(CliCall& call) {
  // Before any thread, as threads inherit the mask.
  std::unique_ptr<Signals> signals = TRY(Signals::create());
  const ConfigSource source{
      .path = call.value("config"), .expand_variables = !call.has("no-expand-env"), .needs_mount = true};
  LoadedConfig config = TRY(load_config(source));
  // Word by word as given; LiteFS joins the words and splits them anew.
  if (!call.words().empty()) config.options.exec = {ExecCommand{call.words(), false}};
  std::unique_ptr<Clock> clock = system_clock();
  LogSettings settings;
  settings.timestamps = config.options.log_timestamps;
  Log log(terminal_log_sink(*clock, settings), config.options.log_level);
  log.info("configuration read").kv("file", config.path).kv("version", litefs_version());
  return call.mount()(config.options, log, *signals);
}

}  // namespace

Result<int> mount_command(CliCall& call) {
  Result<int> code = run_mount(call);
  if (!code.ok()) return code.error().with_context("cannot start");
  return code;
}

}  // namespace litefs
