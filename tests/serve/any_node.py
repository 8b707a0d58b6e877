"""A node that runs as a mount, inside a Python program with the extension, or as `litefs serve`."""

import os
import subprocess
import sys

from served import LITEFS, ROWS, Node, sandbox, until

# Its arguments are EXTENSION -config FILE. It runs the node, or joins the process that does.
LOAD = """
import os, signal, sqlite3, sys
os.environ.update(LITEFS_CONFIG=sys.argv[3], LITEFS_LOG="stderr")
signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGTERM})
loader = sqlite3.connect(":memory:")
loader.enable_load_extension(True)
loader.load_extension(sys.argv[1])
"""
HOLD = LOAD + "signal.sigwait({signal.SIGTERM})"
RUN = LOAD + """
db = sqlite3.connect(f"file:{sys.argv[4]}?vfs=litefs", uri=True, isolation_level=None, timeout=1000)
print([db.execute(statement).fetchall() for statement in sys.argv[5:]][-1])
db.close()
"""


class AnyNode(Node):
    def use(self, way):
        """Takes effect at the next start."""
        self.way = way
        self.mount = self.mount_point if way == "mount" else self.data / "db"
        self.command = {"mount": [LITEFS, "mount"], "vfs": [sys.executable, "-c", HOLD, os.environ["LITEFS_EXTENSION"]],
                        "serve": [*sandbox.without_capabilities(0), LITEFS, "serve"]}[way]
        return self

    def through_vfs(self, database, statements):
        return subprocess.run([sys.executable, "-c", RUN, os.environ["LITEFS_EXTENSION"], "-config", self.config_file,
                               database, *statements], capture_output=True, text=True)

    def write(self, database, *statements):
        if self.way != "vfs":
            self.sql(database, *statements)
        else:
            done = self.through_vfs(database, statements)
            assert done.returncode == 0, done.stderr

    def until_rows(self, values, database="app.db"):
        if self.way != "vfs":
            super().until_rows(values, database)
        else:
            until(lambda: self.through_vfs(database, [ROWS]).stdout == f"{[(value,) for value in values]}\n")
