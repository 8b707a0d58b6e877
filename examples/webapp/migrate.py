#!/usr/bin/env python3
"""Applies each file of migrations/ that the database in DATABASE lacks, in order, and each in one transaction.

Exit codes: 0 the database has all of them, 1 one has failed, 75 they are still to do (--check, or a locked database).
"""
import argparse
import os
import re
import sqlite3
import sys
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

MIGRATIONS = Path(__file__).absolute().with_name("migrations")
STILL_TO_DO = 75


def connect(database: Path, mode: str) -> "closing[sqlite3.Connection]":
    return closing(sqlite3.connect(f"{database.as_uri()}?mode={mode}", uri=True, timeout=5, isolation_level=None))


def applied(db: sqlite3.Connection) -> set[str]:
    if not db.execute("SELECT 1 FROM sqlite_master WHERE name = 'migrations'").fetchall():
        return set()
    return {name for name, in db.execute("SELECT name FROM migrations")}


def pending(database: Path) -> list[Path]:
    """Only reads, so it works on a replica. Migrations that only a newer version knows are no error."""
    files = sorted(MIGRATIONS.glob("*.sql"))
    for file in files:
        if not re.match(r"\d{4}_", file.name):
            sys.exit(f"migrate: the name {file.name} must begin with four digits and '_'")
    if not database.exists():
        return files
    with connect(database, "rw") as db:
        done = applied(db)
    return [file for file in files if file.name not in done]


def statements(script: str) -> Iterator[str]:
    """Python's executescript() cannot be used: it first commits the open transaction."""
    statement = ""
    for piece in script.split(";"):
        statement += piece + ";"
        if sqlite3.complete_statement(statement):
            yield statement
            statement = ""
    yield statement


def forbid_commit(action: int, *_: object) -> int:
    return sqlite3.SQLITE_DENY if action == sqlite3.SQLITE_TRANSACTION else sqlite3.SQLITE_OK


def apply(database: Path, file: Path) -> None:
    """After an error the connection closes, which rolls back."""
    with connect(database, "rwc") as db:
        db.execute("PRAGMA journal_mode = WAL").fetchall()
        db.execute("BEGIN IMMEDIATE")
        if file.name in applied(db):  # by another node, since pending()
            return
        db.execute("CREATE TABLE IF NOT EXISTS migrations(name TEXT PRIMARY KEY, time TEXT DEFAULT CURRENT_TIMESTAMP)")
        db.execute("INSERT INTO migrations(name) VALUES(?)", (file.name,))
        db.set_authorizer(forbid_commit)
        for statement in statements(file.read_text(encoding="utf-8")):
            db.execute(statement).fetchall()
        db.set_authorizer(lambda *_: sqlite3.SQLITE_OK)
        db.execute("COMMIT")
    print(f"migrate: applied {file.name}", flush=True)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--check", action="store_true", help="change nothing")
    only_check = parser.parse_args().check
    if not os.environ.get("DATABASE"):
        sys.exit("migrate: set DATABASE to the path of the database")
    subject = database = Path(os.environ["DATABASE"]).absolute()
    try:
        files = pending(database)
        if only_check:
            return STILL_TO_DO if files else 0
        for subject in files:
            apply(database, subject)
    except sqlite3.Error as error:
        if str(error) == "database is locked":
            print(f"migrate: {database} is locked. Is this node the primary?", file=sys.stderr)
            return STILL_TO_DO
        cause = "a migration must not have BEGIN, COMMIT or ROLLBACK" if str(error) == "not authorized" else error
        sys.exit(f"migrate: {subject.name}: {cause}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
