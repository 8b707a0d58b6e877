"""Nodes of `litefs serve` for unittest, on top of tests/web/fixture.py.

main() gives up root inside the sandbox, so the nodes, the applications and the cases have no capabilities.

The cases are applications themselves. Closing any descriptor of a file drops the process's locks on it, so a case must
not read a database's files while it has a connection open.
"""

import contextlib
import json
import os
import sqlite3
import sys
import urllib.parse
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path += [str(HERE.parent / folder) for folder in ("operations", "proxy", "web")]
import fixture  # noqa: E402
from fixture import LIMIT_S, LITEFS, sandbox, until  # noqa: E402
from operated import make_primary, primary_of, start_all, state_of, write  # noqa: E402
from proxied import FULL, until_logged  # noqa: E402

__all__ = ["FULL", "HERE", "LIMIT_S", "LITEFS", "WAL", "CREATE", "ROWS", "Node", "ServeCase", "insert", "main",
           "make_primary", "primary_of", "sandbox", "start_all", "state_of", "until", "until_logged", "write"]

WAL = "PRAGMA journal_mode=WAL"
CREATE = "CREATE TABLE IF NOT EXISTS t(x PRIMARY KEY)"
ROWS = "SELECT x FROM t ORDER BY x"
# Set once root is given up: the directory for the cases.
DIRECTORY_VARIABLE = "LITEFS_TEST_SERVE_DIRECTORY"


def insert(value):
    return f"INSERT OR IGNORE INTO t VALUES({value!r})"


class Node(fixture.Node):
    """`mount` is the directory in which applications open the databases."""

    def __init__(self, top, name):
        super().__init__(top, name)
        self.mount_point, self.mount = self.mount, self.data / "db"
        self.command = [LITEFS, "serve"]

    def position(self, database):
        return state_of(self, database).get("position")

    def read(self, database, query):
        """The query's rows; None while the database or its table is not there. Creates nothing."""
        uri = f"file:{urllib.parse.quote(str(self.mount / database))}?mode=rw"
        try:
            with contextlib.closing(sqlite3.connect(uri, uri=True, timeout=LIMIT_S)) as connection:
                return connection.execute(query).fetchall()
        except sqlite3.OperationalError as error:
            if error.sqlite_errorname != "SQLITE_CANTOPEN" and "no such table" not in str(error):
                raise

    def until_rows(self, values, database="app.db"):
        until(lambda: self.read(database, ROWS) == [(value,) for value in values])

    def text(self, name):
        """None if there is no such file."""
        with contextlib.suppress(FileNotFoundError):
            return (self.mount / name).read_text()

    def names(self):
        return sorted(database["name"] for database in self.status().get("databases", []))

    def lost(self):
        return json.loads(sandbox.command(LITEFS, "lost", "--json", "-data", self.data))["lost"]


class ServeCase(fixture.Case):
    node_class = Node

    def pair(self, **sections):
        """A primary and a replica, which both have app.db in WAL mode with the row 1."""
        primary, replica = self.cluster(2, **sections)
        primary.sql("app.db", WAL, CREATE, insert(1))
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
        with contextlib.closing(sqlite3.connect(path)) as connection:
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


def start_again_without_root(directory):
    user = sandbox.ordinary_user(LITEFS)
    os.chown(directory, user, user)
    words = [*sandbox.without_capabilities(user), sys.executable, "-u", os.path.abspath(sys.argv[0]), *sys.argv[1:]]
    os.chdir(directory)
    os.execvpe(words[0], words, {**os.environ, DIRECTORY_VARIABLE: directory, "HOME": directory, "LITEFS_BIN": LITEFS})


def main():
    if DIRECTORY_VARIABLE not in os.environ:
        sys.exit(sandbox.run(start_again_without_root, needs_fuse=False))
    assert "CapEff:\t0000000000000000" in Path("/proc/self/status").read_text()
    sys.exit(fixture.run_cases(os.environ[DIRECTORY_VARIABLE]))
