"""An application that has the preloaded library."""

import contextlib
import json
import subprocess
import sys

# Answers each line with the statement's rows, or with the name of its error.
WRITER = """
import json, sqlite3, sys
db = sqlite3.connect(sys.argv[1], isolation_level=None, timeout=float(sys.argv[2]), uri=True)
for line in sys.stdin:
    try:
        print(json.dumps(db.execute(line).fetchall()), flush=True)
    except sqlite3.Error as error:
        print(json.dumps(error.sqlite_errorname), flush=True)
"""


class Writer:
    """An application that `litefs run` has started, and that outlives its node."""

    def __init__(self, case, node, database="app.db", busy_s=3600):
        words = [node.program, "run", "--", sys.executable, "-c", WRITER, f"file:{node.mount}/{database}", str(busy_s)]
        self.process = subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, bufsize=1,
                                        cwd=node.directory)
        case.addCleanup(self.kill)

    def kill(self):
        self.process.kill()
        self.process.wait()
        with contextlib.suppress(BrokenPipeError):
            self.process.stdin.close()
        self.process.stdout.close()

    def begin(self, statement):
        print(statement, file=self.process.stdin)

    def answer(self):
        return json.loads(self.process.stdout.readline())

    def run(self, *statements):
        return [self.begin(statement) or self.answer() for statement in statements][-1]
