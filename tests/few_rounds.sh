# shellcheck shell=bash
# Sourced by the scripts that run tests: the long suites run few rounds. A variable that is set already keeps its value.
# The seed decides which rounds run. docs/internals/testing.md describes the variables.
export LITEFS_TEST_SHARE=${LITEFS_TEST_SHARE:-15}
export LITEFS_KILLS=${LITEFS_KILLS:-1}
export LITEFS_TORTURE_SECONDS=${LITEFS_TORTURE_SECONDS:-2}
export LITEFS_TEST_SECONDS=${LITEFS_TEST_SECONDS:-1}
export LITEFS_FAILOVER_ROUNDS=${LITEFS_FAILOVER_ROUNDS:-3}
export LITEFS_APPLICATION_FAULTS=${LITEFS_APPLICATION_FAULTS:-4}
export LITEFS_DEPLOYS=${LITEFS_DEPLOYS:-3}
export LITEFS_KERNELS=${LITEFS_KERNELS:-6.1}
export LITEFS_POWER_CUTS=${LITEFS_POWER_CUTS:-1}
export LITEFS_BACKUP_ROUNDS=${LITEFS_BACKUP_ROUNDS:-3}
