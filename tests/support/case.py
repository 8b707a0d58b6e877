"""Real nodes for unittest, inside a sandbox: each port is free, and nothing is left behind.

    class Story(Case):
        way = "serve"

        def test_a_replica_follows(self):
            primary, replica = self.cluster(2)
            primary.sql("app.db", "CREATE TABLE t(x)")
            replica.reach(primary, "app.db")

    main()

Each case has a time limit (runner.py). Arguments are unittest's: `-k WORD` runs some cases.

The cases are applications themselves. Closing any descriptor of a file drops the process's locks on it, so a case must
not read a database's files while it has a connection open.
"""

import contextlib
import os
import resource
import signal
import sqlite3
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

from support import leases, sandbox
from support.cluster import Cluster, start_all
from support.node import CREATE, LIMIT_S, LITEFS, ROWS, WAL, Node, insert, until, watched
from support.runner import run_unittest, show_logs

FULL = os.environ.get("LITEFS_TEST_FULL") == "1"
# Set once root is given up: the directory for the cases.
DIRECTORY_VARIABLE = "LITEFS_TEST_SERVE_DIRECTORY"


class Case(unittest.TestCase):
    """`top` is a directory of the case's own. Nodes that run at its end must stop in order."""

    maxDiff = None
    node_class, way, program, serve_user = Node, "mount", LITEFS, None  # of the nodes that are made

    def run(self, result=None):
        self.top = Path(tempfile.mkdtemp())
        watched.clear()
        faults = len(result.failures) + len(result.errors)
        super().run(result)
        if len(result.failures) + len(result.errors) > faults:
            show_logs()

    def node(self, **sections):
        """A static primary that is not started yet."""
        node = self.node_class(self.top, f"node{len(watched)}", self.way).configure(**sections)
        node.program, node.serve_user = self.program, self.serve_user
        watched.append(node)
        self.addCleanup(lambda: node.process and node.stop())
        return node

    def cluster(self, count, lease="static", start=True, **sections):
        if lease in ("etcd", "consul"):
            self.start_coordinator(lease)
        nodes = Cluster([self.node(**sections) for _ in range(count)], lease)
        return start_all(nodes) if start else nodes

    def start_coordinator(self, lease):
        if not leases.server_program(lease):
            self.skipTest(f"{lease} is not installed")
        server = leases.start_server(lease, Path(tempfile.mkdtemp()))
        self.addCleanup(server.wait)
        self.addCleanup(server.kill)

    def pair(self, **sections):
        """A primary and a replica, which both have app.db in WAL mode with the row 1."""
        primary, replica = self.cluster(2, **sections)
        primary.write("app.db", WAL, CREATE, insert(1))
        replica.until_rows([1])
        return primary, replica

    def connection(self, node, *statements, database="app.db"):
        """Stays open until the case ends."""
        connection = self.enterContext(contextlib.closing(node.connect(database)))
        for statement in statements:
            connection.execute(statement).fetchall()
        return connection

    def plain_file(self, *statements):
        """A new, closed database that is in no node's directory."""
        path = self.top / f"plain{len(os.listdir(self.top))}.db"
        with contextlib.closing(sqlite3.connect(path, isolation_level=None)) as connection:
            for statement in statements:
                connection.execute(statement).fetchall()
        return path

    def rows_in(self, path):
        with contextlib.closing(sqlite3.connect(path, timeout=LIMIT_S)) as connection:
            return [value for value, in connection.execute(ROWS)]

    def lost_rows(self, node):
        """The rows of each lost state."""
        states = []
        for state in node.lost():
            copy = self.top / f"lost{len(os.listdir(self.top))}.db"
            self.succeeds(node, "lost", "export", state["database"], state["id"], copy)
            states.append(self.rows_in(copy))
        return states

    def succeeds(self, node, *words):
        done = node.litefs(*words)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return done.stdout

    def slow_down(self, node, calls, *filters):
        """From now on, each of these system calls of the node takes 200 ms more. `filters` are strace's."""
        words = ["strace", "-f", "-o", os.devnull, f"--trace={calls}", f"--inject={calls}:delay_enter=200ms", *filters]
        strace = subprocess.Popen([*words, "-p", str(node.process.pid)], stderr=subprocess.PIPE)
        self.addCleanup(strace.communicate)
        self.addCleanup(strace.terminate)
        self.assertIn(b"attached", strace.stderr.readline())

    def assert_write_fails(self, connection):
        connection.execute("PRAGMA busy_timeout=20")
        with self.assertRaises(sqlite3.OperationalError) as refusal:
            connection.execute(insert(-1))
        self.assertRegex(refusal.exception.sqlite_errorname, "SQLITE_BUSY|SQLITE_READONLY")
        connection.execute(f"PRAGMA busy_timeout={LIMIT_S * 1000}")

    def assert_overwritten(self, node, position):
        """The first verification after a write to the file itself fails, so this comes before assert_same()."""
        done = node.litefs("verify")
        self.assertIn(f"its file was changed past the node after {position}", done.stdout)
        self.assertEqual(done.returncode, 1)

    def assert_same(self, nodes, database="app.db"):
        """Waits until the nodes have the same content at the same position, and checks each node's pages."""
        def contents():
            for node in nodes:
                with contextlib.closing(node.connect(database)) as connection:
                    connection.execute("BEGIN")
                    yield node.position(database), "\n".join(connection.iterdump())

        until(lambda: all(node.position(database) for node in nodes) and len(set(contents())) == 1)
        for node in nodes:
            self.assertEqual(node.sql(database, "PRAGMA integrity_check"), [("ok",)], node.name)
            self.succeeds(node, "verify", database)


class ServeCase(Case):
    way = "serve"


def run_cases(directory, limit_s=LIMIT_S):
    tempfile.tempdir = directory
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (max(soft, 4096), max(hard, 4096)))
    signal.signal(signal.SIGHUP, signal.SIG_DFL)  # under nohup nodes would inherit that it is ignored
    return run_unittest(limit_s)


def main():
    sys.exit(sandbox.run(run_cases))


def start_again_without_root(directory):
    user = sandbox.ordinary_user(LITEFS)
    os.chown(directory, user, user)
    words = [*sandbox.without_capabilities(user), sys.executable, "-u", os.path.abspath(sys.argv[0]), *sys.argv[1:]]
    os.chdir(directory)
    os.execvpe(words[0], words, {**os.environ, DIRECTORY_VARIABLE: directory, "HOME": directory, "LITEFS_BIN": LITEFS})


def main_without_root():
    """Gives up root inside the sandbox, so the nodes, the applications and the cases have no capabilities."""
    if DIRECTORY_VARIABLE not in os.environ:
        sys.exit(sandbox.run(start_again_without_root, needs_fuse=False))
    assert "CapEff:\t0000000000000000" in Path("/proc/self/status").read_text()
    sys.exit(run_cases(os.environ[DIRECTORY_VARIABLE]))
