"""Three nodes of `litefs serve` inside a chroot, with raft and TLS, as `litefs init` sets them up.

The applications are this process, which opens the databases from outside.
"""

import contextlib
import json
import os
import signal
import sqlite3
import subprocess
import time

from debian_root import find_tool

LIMIT_S = int(os.environ.get("LITEFS_TEST_LIMIT_S", 1500))
PORTS = (20202, 20203, 20204)


class Cluster:
    """Lasts for a `with` block. `home` is a new directory in the root. `hosts` are the nodes' names in their URLs."""

    def __init__(self, root, program, user, home, hosts=("127.0.0.1",) * 3):
        self._root, self._home = root, home
        self._words = [find_tool("chroot"), f"--userspec={user}:{user}", "--groups=", root, program]
        self._deadline = time.monotonic() + LIMIT_S
        self._processes = {}
        self._outside(home).mkdir()
        os.chown(self._outside(home), user, user)
        self.litefs(None, "init", "-serve", "-dir", home, *(f"localhost:{port}" for port in PORTS), check=True)
        self.nodes = ["node1", "node2", "node3"]
        for node in self.nodes:
            config = self.path(node, "litefs.yml")
            text = config.read_text().replace("  raft:\n", "  raft:\n    election-timeout: 2s\n")
            for host, port in zip(hosts, PORTS):
                text = text.replace(f"http://127.0.0.1:{port}", f"http://{host}:{port}")
            config.write_text(text)

    def __enter__(self):
        return self

    def __exit__(self, failure, *_):
        for node in list(self._processes):
            self.end(node, signal.SIGKILL)
        for node in self.nodes if failure else ():
            print(f"---- {node}\n{self.path(node, 'log').read_text(errors='replace')[-6000:]}")

    def _outside(self, path):
        return self._root / path.lstrip("/")

    def path(self, node, name):
        return self._outside(f"{self._home}/{node}/{name}")

    def _command(self, node, command, *words):
        return [*self._words, command, *(["-config", f"{self._home}/{node}/litefs.yml"] if node else []), *words]

    def litefs(self, node, *words, check=False):
        done = subprocess.run(self._command(node, *words), env={}, capture_output=True, text=True)
        assert done.returncode == 0 or not check, f"{words}: {done.stdout}{done.stderr}"
        return done

    def start(self, *nodes):
        for node in nodes:
            with open(self.path(node, "log"), "ab") as log:
                self._processes[node] = subprocess.Popen(self._command(node, "serve"), env={}, stdin=subprocess.DEVNULL,
                                                         stdout=log, stderr=log)

    def end(self, node, ending):
        process = self._processes.pop(node)
        process.send_signal(ending)
        return process.wait()

    def until(self, look):
        while not (found := look()):
            assert time.monotonic() < self._deadline, "the time is over"
            for node, process in self._processes.items():
                assert process.poll() is None, f"{node} has ended unasked"
            time.sleep(0.1)
        return found

    def status(self, node):
        return json.loads(self.litefs(node, "status", "--json").stdout or "{}")

    def primary(self):
        return self.until(lambda: next((n for n in self._processes if self.status(n).get("role") == "primary"), None))

    def sql(self, node, statement, may_create=False):
        """Returns the rows, or None if SQLite refuses. Like an application, it leaves files of the node's user."""
        database, owner = self.path(node, "litefs-data/db/app.db"), self.path(node, "litefs.yml").stat()
        if not database.exists():
            if not may_create:
                return None
            database.touch()
            os.chown(database, owner.st_uid, owner.st_gid)
        with contextlib.suppress(sqlite3.OperationalError):
            with contextlib.closing(sqlite3.connect(f"file:{database}?mode=rw", uri=True, isolation_level=None)) as db:
                return db.execute(statement).fetchall()
        return None

    def replicate(self, row):
        """Ends when each running node has the row. An election can lose a commit, so it writes until then."""
        def is_everywhere():
            primary = self.primary()
            self.sql(primary, "CREATE TABLE IF NOT EXISTS t(x PRIMARY KEY)", may_create=True)
            self.sql(primary, f"INSERT OR IGNORE INTO t VALUES ({row})")
            return all(self.sql(node, f"SELECT x FROM t WHERE x = {row}") for node in self._processes)
        self.until(is_everywhere)

    def check_failover(self):
        """The nodes replicate, go on after the primary is killed, and take it back. Leaves them stopped."""
        self.start(*self.nodes)
        self.replicate(1)
        first = self.primary()
        assert self.status(first)["security"]["tls"] == "secret"
        self.end(first, signal.SIGKILL)
        self.replicate(2)
        self.start(first)
        self.replicate(3)
        for node in self.nodes:
            self.until(lambda: self.sql(node, "SELECT x FROM t ORDER BY x") == [(1,), (2,), (3,)])
        for node in self.nodes:
            assert self.end(node, signal.SIGTERM) == 0
