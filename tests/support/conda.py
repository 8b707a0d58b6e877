"""Interpreters that .ci/setup installs from conda-forge."""

import os
from pathlib import Path

from support import sandbox
from support.node import TOP


def conda_runtime(name, variable):
    """conda-forge's build of an interpreter, for which the one on PATH cannot stand in. Skips the test without it."""
    program = Path(os.environ.get(variable) or TOP / "build" / f"conda-{name}" / "bin" / name)
    if not program.exists():
        sandbox.skip(f"conda-forge's {name} is not installed: name it in {variable}; see .ci/setup")
    return str(program.absolute())
