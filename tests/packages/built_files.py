"""The files that `.ci/package` has made, in LITEFS_DIST or else in build/dist."""

import os
import sys
from pathlib import Path

DIST = Path(os.environ.get("LITEFS_DIST") or Path(__file__).resolve().parents[2] / "build/dist").resolve()
MACHINE = os.uname().machine
ARCH = {"x86_64": "amd64", "aarch64": "arm64"}.get(MACHINE, MACHINE)
SKIPPED = 77


def built(pattern):
    """The newest file of that name. Without one the suite ends as skipped, so call it before the cases run."""
    found = list(DIST.glob(pattern))
    if not found:
        print(f"skipped: {DIST} has no {pattern}; 'bash .ci/package' makes it")
        sys.exit(SKIPPED)
    return max(found, key=os.path.getmtime)


def image_archive():
    return built(f"litefs-*-linux-{ARCH}.oci.tar")
