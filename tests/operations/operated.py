"""Helpers for stories in which nodes restart and change their roles."""

import contextlib
import sqlite3
import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "web"))
from fixture import Case, main, primary_of, sandbox, start_all, until  # noqa: E402

__all__ = ["Case", "main", "primary_of", "sandbox", "start_all", "until", "state_of", "write", "make_primary", "QUORUM"]

QUORUM = {"level": "quorum"}


def state_of(node, name):
    """The database's entry in the node's status; empty if there is none."""
    return next((database for database in node.status().get("databases", []) if database["name"] == name), {})


def write(nodes, database, *statements):
    """Runs statements that may be repeated on whichever node takes them, and returns that node."""
    def attempt():
        primary = primary_of(nodes)
        try:
            primary.sql(database, "PRAGMA busy_timeout=200", *statements)
        except sqlite3.OperationalError:
            return None
        return primary
    return until(attempt)


def make_primary(node):
    until(lambda: node.litefs("promote").returncode == 0 and node.status().get("role") == "primary")


def start_with_old_file(nodes):
    """The first node has old.db, with the row 1, from before its first start."""
    (nodes[0].data / "db").mkdir(parents=True)
    with contextlib.closing(sqlite3.connect(nodes[0].data / "db/old.db")) as connection:
        connection.executescript("CREATE TABLE t(x); INSERT INTO t VALUES(1)")
    return start_all(nodes)


def rows_after_failover_with_old_file(nodes):
    """The next primary changes the row to 2."""
    start_with_old_file(nodes)
    until(lambda: all(state_of(node, "old.db").get("epoch") for node in nodes))
    primary_of(nodes).kill()
    return write(nodes, "old.db", "UPDATE t SET x = 2").sql("old.db", "SELECT x FROM t")
