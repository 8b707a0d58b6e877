#!/usr/bin/python3
"""Runs a command as root under one of Debian's kernels, in qemu, and passes on its output and exit code.

The exit code is 125 if the guest itself fails.
"""

import argparse
import sys
from pathlib import Path

from support import debian_kernel
from support.debian_kernel import Unavailable
from support.guest import Guest, GuestFailed, prepare
from support.node import GUEST_LIMIT_S


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--disk", type=Path, action="append", default=[], metavar="IMAGE",
                        help="an ext4 image, made if it is missing. The first is on /mnt/0, the second on /mnt/1")
    parser.add_argument("--copy", type=Path, action="append", default=[], metavar="FILE",
                        help="a file that the guest gets in /opt")
    parser.add_argument("--limit", type=float, default=GUEST_LIMIT_S, metavar="SECONDS", help="the guest's time limit")
    parser.add_argument("kernel", choices=debian_kernel.SUITES)
    parser.add_argument("command", nargs=argparse.REMAINDER)
    arguments = parser.parse_args()
    if not arguments.command:
        parser.error("the command is missing")
    try:
        files = {f"/opt/{path.name}": path.read_bytes() for path in arguments.copy}
        with Guest(prepare(arguments.kernel), arguments.command, files, arguments.disk, arguments.limit) as guest:
            return guest.pass_on()
    except (Unavailable, GuestFailed, OSError) as error:
        print(f"{parser.prog}: {error}", file=sys.stderr)
        return 125


if __name__ == "__main__":
    sys.exit(main())
