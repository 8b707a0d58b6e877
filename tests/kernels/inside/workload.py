"""A sequence of transactions in which the number of commits determines a database's whole content."""

import random
import sqlite3
import zlib

ROWS_MAX = 400
BUSY_S = 600


def changes_of(number):
    """Returns {row: new body, or None to delete it}. The file grows at first, and pages are freed and reused."""
    dice = random.Random(number)
    count = 30 if dice.random() < 0.04 else dice.randint(1, 3)
    return {dice.randrange(min(3 * number, ROWS_MAX)): dice.randbytes(dice.randint(1, 7000)) if dice.random() < 0.85
            else None for _ in range(count)}


def checksum_of(rows):
    checksum = 0
    for row, body in rows:
        checksum = zlib.crc32(b"%d:%s" % (row, body), checksum)
    return checksum


def state_after(commits):
    """What state_of() must return for a database with that many commits."""
    rows = {}
    for number in range(1, commits + 1):
        rows.update(changes_of(number))
    return {"commits": commits, "checksum": checksum_of(sorted(row for row in rows.items() if row[1])),
            "integrity": "ok"}


def connect(path, create=False, busy_s=BUSY_S):
    return sqlite3.connect(f"file:{path}?mode={'rwc' if create else 'rw'}", uri=True, timeout=busy_s,
                           isolation_level=None, check_same_thread=False)


def open_writer(path, journal_mode, synchronous="full"):
    connection = connect(path, create=True)
    connection.execute(f"PRAGMA synchronous={synchronous}")
    assert connection.execute(f"PRAGMA journal_mode={journal_mode}").fetchall() == [(journal_mode,)]
    connection.execute("PRAGMA wal_autocheckpoint=60")
    return connection


def commits_of(connection):
    return connection.execute("PRAGMA user_version").fetchall()[0][0]


def commit_next(connection):
    """Returns the transaction's number once SQLite has acknowledged it."""
    with connection:
        connection.execute("BEGIN IMMEDIATE")
        number = commits_of(connection) + 1
        if number == 1:
            connection.execute("CREATE TABLE t(id INTEGER PRIMARY KEY, body BLOB)")
        for row, body in changes_of(number).items():
            if body:
                connection.execute("REPLACE INTO t VALUES(?, ?)", (row, body))
            else:
                connection.execute("DELETE FROM t WHERE id = ?", (row,))
        connection.execute(f"PRAGMA user_version={number}")
    return number


def state_of(connection):
    with connection:
        connection.execute("BEGIN")
        commits = commits_of(connection)
        rows = connection.execute("SELECT id, body FROM t ORDER BY id") if commits else []
        return {"commits": commits, "checksum": checksum_of(rows),
                "integrity": "; ".join(line for line, in connection.execute("PRAGMA integrity_check"))}
