// The program `litefs` without the mount. It has all commands for a node that runs inside an application.
#include "tools/cli/cli.h"

int main(int argc, char** argv) { return litefs::run_cli(argc, argv, litefs::MountSupport()); }
