"""What the tests of the wheel and of the npm package share. All that they run is outside the checkout."""

import os
import re
import secrets
import subprocess
import sys
import tempfile
import textwrap
import unittest
from pathlib import Path

from support.node import LIMIT_S, TOP, embedded_node

from support.runner import run_unittest
ENVIRONMENT = {name: value for name, value in os.environ.items()
               if not name.startswith(("LITEFS_", "PYTHON", "NODE_PATH"))}
ENVIRONMENT["LITEFS_SECRET"] = secrets.token_hex(32)


def run(*words, cwd, fails=False, **environment):
    """Returns all that the program has printed."""
    done = subprocess.run(list(map(str, words)), cwd=cwd, env=ENVIRONMENT | environment, text=True,
                          stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    assert (done.returncode != 0) == fails, f"{words} has ended with {done.returncode}:\n{done.stdout}"
    return done.stdout


def new_directory(add_cleanup):
    scratch = tempfile.TemporaryDirectory(prefix="litefs-package-")
    add_cleanup(scratch.cleanup)
    return Path(scratch.name).resolve()


def copy_manual(page, program):
    """Writes the first program of a manual page, and its configuration beside it."""
    blocks = re.findall(r"(?:^    .*\n\n?)+", (TOP / page).read_text(), re.MULTILINE)
    _, config, text = map(textwrap.dedent, blocks[:3])
    program.with_name("litefs.yml").write_text(config)
    program.write_text(text)


class Case(unittest.TestCase):
    def setUp(self):
        self.top = new_directory(self.addCleanup)
        self.primary = embedded_node(self.top, "first")

    def start(self, *words, cwd, pass_fds=(), **environment):
        """A program with pipes, which is told to end with the case."""
        process = subprocess.Popen(list(map(str, words)), cwd=cwd, env=ENVIRONMENT | environment, text=True,
                                   stdin=subprocess.PIPE, stdout=subprocess.PIPE, pass_fds=pass_fds)
        self.addCleanup(process.__exit__, None, None, None)
        self.addCleanup(process.terminate)
        return process


def main():
    sys.exit(run_unittest(2 * LIMIT_S))
