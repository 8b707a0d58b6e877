"""Boots each kernel of LITEFS_KERNELS once, and runs inside/cluster_cases.py there. Arguments are unittest's."""

import os
import sys
import tempfile
import time
from pathlib import Path

import suite
from support import debian_kernel
from support.guest import Guest

USERS = ("root", "ordinary", "namespace")


def share_of_users():
    """One kind of user in LITEFS_TEST_SHARE and at least one, chosen by LITEFS_TEST_SEED."""
    share = min(max(1, int(os.environ.get("LITEFS_TEST_SHARE", 1))), len(USERS))
    return USERS[int(os.environ.get("LITEFS_TEST_SEED", time.time())) % share::share]


def passes_on(version, kernel, files):
    command = suite.python("cluster_cases.py", version, ",".join(share_of_users()), *sys.argv[1:])
    with tempfile.TemporaryDirectory(prefix="litefs-") as work:
        with Guest(kernel, command, files, [Path(work, "disk")]) as guest:
            return guest.pass_on() == 0


def main():
    files = suite.guest_files()
    kernels = {version: suite.kernel_or_skip(version) for version in suite.versions()}
    failed = [version for version, kernel in kernels.items() if not passes_on(version, kernel, files)]
    rounds_left_out = len(debian_kernel.SUITES) * len(USERS) - len(kernels) * len(share_of_users())
    cases = (suite.HERE / "inside/cluster_cases.py").read_text().count("    def test_")
    print(f"left out: {rounds_left_out * cases} cases")
    for version in failed:
        print(f"FAILED on Linux {version}")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
