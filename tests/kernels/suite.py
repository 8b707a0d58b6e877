"""What the suites share: the kernels to boot, and the files that a guest gets. LITEFS_BIN names the program."""

import os
import sys
from pathlib import Path

import debian_kernel
import guest

HERE = Path(__file__).resolve().parent
SKIPPED = 77


def versions():
    return os.environ.get("LITEFS_KERNELS", " ".join(debian_kernel.SUITES)).split()


def kernel_or_skip(version):
    try:
        return guest.prepare(version)
    except debian_kernel.Unavailable as reason:
        print(f"skipped: cannot boot a guest: {reason}")
        sys.exit(SKIPPED)


def guest_files():
    """The program and the scripts of `inside`, as they are now: a later build does not disturb a test."""
    program = Path(os.environ.get("LITEFS_BIN", HERE.parents[1] / "build/fuse/litefs"))
    scripts = {f"/opt/{script.name}": script.read_bytes() for script in (HERE / "inside").glob("*.py")}
    return {"/opt/litefs": program.read_bytes(), **scripts}


def python(script, *arguments):
    """The command that runs a script of `inside`."""
    return ["python3", "-S", "-B", f"/opt/{script}", *arguments]
