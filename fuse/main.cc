// The program `litefs` with the mount.
#include "fuse/mount_checks.h"
#include "fuse/mount_front_end.h"
#include "tools/cli/cli.h"

namespace litefs {
namespace {

Result<int> run_mounted_node(RunningConfig& config, Signals& signals) {
  return run_daemon(config, signals, mount_front_end(config.options(), config.log()));
}

}  // namespace
}  // namespace litefs

int main(int argc, char** argv) {
  return litefs::run_cli(argc, argv,
                         {.run = litefs::run_mounted_node,
                          .examine_machine = litefs::examine_mounting,
                          .examine_mount_point = litefs::examine_mount_point});
}
