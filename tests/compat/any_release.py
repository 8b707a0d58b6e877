"""Nodes whose `program` may be a release's."""

import subprocess
import sys

from support.case import Case, main
from support.node import Node


class ReleaseNode(Node):
    _databases = None

    def use_default_data_dir(self, databases):
        """`databases` is the directory that the section `serve` names."""
        del self.config["data"]["dir"]
        self._databases, self.data = databases, databases / ".litefs"
        return self

    @property
    def mount(self):
        return self._databases or super().mount

    def litefs(self, *words):
        return super().litefs(*words, stdin=subprocess.DEVNULL)

    def is_ready(self):
        """The status of an old release does not say what the node waits for."""
        return self.status().get("role") in ("primary", "replica") and self.litefs("status").returncode == 0


class ReleaseCase(Case):
    node_class = ReleaseNode


def run_script(program, *steps):
    """Runs each step(case) in the sandbox, on a Case of its own whose nodes have `program`, and ends the process."""
    methods = {f"test_{number}": step for number, step in enumerate(steps)}
    sys.modules["__main__"].Script = type("Script", (ReleaseCase,), {"program": program, **methods})
    del sys.argv[1:]
    main()
