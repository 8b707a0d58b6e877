"""Boots each kernel of LITEFS_KERNELS once, and runs inside/cluster_cases.py there. Arguments are unittest's."""

import sys
import tempfile
from pathlib import Path

import suite
from guest import Guest


def passes_on(version, kernel, files):
    command = suite.python("cluster_cases.py", version, *sys.argv[1:])
    with tempfile.TemporaryDirectory(prefix="litefs-") as work:
        with Guest(kernel, command, files, [Path(work, "disk")]) as guest:
            return guest.pass_on() == 0


def main():
    files = suite.guest_files()
    kernels = {version: suite.kernel_or_skip(version) for version in suite.versions()}
    failed = [version for version, kernel in kernels.items() if not passes_on(version, kernel, files)]
    for version in failed:
        print(f"FAILED on Linux {version}")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
