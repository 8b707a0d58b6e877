"""The nodes of tests/web/fixture.py, each with a program of its own: today's, or a release's."""

import os
import subprocess
import sys

from releases import TOP

sys.path += [str(TOP / "tests" / folder) for folder in ("operations", "security", "web")]
import fixture  # noqa: E402
import secured  # noqa: E402
from fixture import LITEFS, main, primary_of, sandbox, start_all, until  # noqa: E402
from operated import state_of  # noqa: E402

__all__ = ["LITEFS", "Case", "Node", "main", "primary_of", "run_script", "sandbox", "start_all", "until"]


class Node(secured.Node):
    """`program` may be changed between two starts."""

    def __init__(self, top, name, program):
        super().__init__(top, name)
        self.program, self.way = program, "mount"

    def use_serve(self):
        self.way, self.mount = "serve", self.data / "db"
        return self

    def position(self, database):
        return super().position(database) if self.way == "mount" else state_of(self, database).get("position")

    def start(self, wait=True):
        self.write_config()
        with open(self.log, "ab") as log:
            self.process = subprocess.Popen([self.program, self.way, "-config", self.config_file], stdout=log,
                                            stderr=log, stdin=subprocess.DEVNULL, env=os.environ | self.environment)
        if wait:
            until(self.is_ready)
        return self

    def litefs(self, *words):
        return subprocess.run([self.program, *words], capture_output=True, text=True, stdin=subprocess.DEVNULL,
                              env=os.environ | self.environment, cwd=self.directory)

    def is_ready(self):
        status = self.status()
        return status.get("role") in ("primary", "replica") and self.litefs("status").returncode == 0


class Case(fixture.Case):
    program = LITEFS  # of the nodes that are made

    def node(self, **sections):
        node = Node(self.top, f"node{len(fixture._nodes)}", self.program).configure(**sections)
        fixture._nodes.append(node)
        self.addCleanup(lambda: node.process and node.stop())
        return node


def run_script(program, *steps):
    """Runs each step(case) in the sandbox, on a Case of its own whose nodes have `program`, and ends the process."""
    methods = {f"test_{number}": step for number, step in enumerate(steps)}
    sys.modules["__main__"].Script = type("Script", (Case,), {"program": program, **methods})
    del sys.argv[1:]
    main()
