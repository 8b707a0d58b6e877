"""An application that follows a sequence of habits. Usage: application.py DATABASE SPARE_DIRECTORY

Each line of its input is a step, and is answered with a line of JSON: the rows, or the name of SQLite's error. A step
that begins with "!" does not wait for a lock.
"""

import contextlib
import json
import os
import shutil
import sqlite3
import subprocess
import sys
import tarfile
import tempfile
import time
from pathlib import Path

import file_habits

PATIENCE_MS = 20_000
DATABASE, SPARE = map(Path, sys.argv[1:])
connections = {}
on_files = file_habits.Steps(SPARE)
patience_ms = PATIENCE_MS


def connect(path):
    return sqlite3.connect(path, isolation_level=None, timeout=patience_ms / 1000)


def connection(number):
    if number not in connections:
        connections[number] = connect(DATABASE)
    connections[number].execute(f"PRAGMA busy_timeout={patience_ms}")
    return connections[number]


def alone(path, *statements):
    with contextlib.closing(connect(path)) as database:
        return [database.execute(statement).fetchall() for statement in statements][-1]


def content(path):
    return alone(path, "SELECT count(*), total(x), total(length(y)) FROM t") + alone(path, "PRAGMA integrity_check")


def spare(name):
    (SPARE / name).unlink(missing_ok=True)
    return SPARE / name


def close_all():
    """Afterwards plain SQLite has no WAL, even if a process has died before."""
    while connections:
        connections.popitem()[1].close()
    alone(DATABASE, "SELECT count(*) FROM t")


def sql(number, *words):
    return connection(number).execute(" ".join(words)).fetchall()


def close(number):
    if number in connections:
        connections.pop(number).close()


def checkpoint(number, mode):
    return sql(number, f"PRAGMA wal_checkpoint({mode})")[0][0]  # the counts of frames are no program's business


def vacuum_into(number):
    connection(number).execute("VACUUM INTO ?", [str(spare("vacuumed.db"))])
    return content(SPARE / "vacuumed.db")


def attach(number, row):
    connection(number).execute("ATTACH ? AS other", [str(DATABASE.with_name("other.db"))])
    try:
        sql(number, "CREATE TABLE IF NOT EXISTS other.u(x)")
        sql(number, f"INSERT INTO other.u SELECT count(*) + {row} FROM t")
        return sql(number, "SELECT total(x) FROM other.u")
    finally:
        if not connection(number).in_transaction:
            sql(number, "DETACH other")


def child(row):
    words = ["sqlite3", DATABASE, f".timeout {patience_ms}", f"INSERT INTO t VALUES({row}, NULL)"]
    return "SQLITE_BUSY" if subprocess.run(words, capture_output=True).returncode else None


def exclusive(row):
    close_all()
    alone(DATABASE, "PRAGMA locking_mode=EXCLUSIVE", f"INSERT INTO t VALUES({row}, NULL)")


def journal_mode(mode, row=0):
    close_all()
    return alone(DATABASE, f"PRAGMA journal_mode={mode}", f"INSERT INTO t VALUES({row}, NULL)")


def back_to_wal():
    alone(DATABASE, "PRAGMA journal_mode=WAL")


def until_wal():
    while alone(DATABASE, "SELECT count(*) FROM t", "PRAGMA journal_mode") != [("wal",)]:
        time.sleep(0.01)


def back_up():
    with contextlib.closing(connect(DATABASE)) as source, contextlib.closing(connect(spare("saved.db"))) as target:
        source.backup(target)
    return content(SPARE / "saved.db")


def restore():
    close_all()
    with contextlib.closing(connect(SPARE / "saved.db")) as source, contextlib.closing(connect(DATABASE)) as target:
        source.backup(target)


def copy_out():
    close_all()
    return content(shutil.copyfile(DATABASE, spare("saved.db")))


def copy_back():
    close_all()
    shutil.copyfile(SPARE / "saved.db", DATABASE)


def tar():
    close_all()
    with tarfile.open(spare("all.tar"), "w") as archive:
        archive.add(DATABASE, "unpacked.db")
    spare("unpacked.db")
    with tarfile.open(SPARE / "all.tar") as archive:
        archive.extractall(SPARE)
    return content(SPARE / "unpacked.db")


def rebuild(row):
    close_all()
    alone(DATABASE, f"VACUUM INTO '{spare('rebuilt.db')}'")
    alone(SPARE / "rebuilt.db", "PRAGMA journal_mode=WAL", f"INSERT INTO t VALUES({row}, NULL)")
    os.rename(SPARE / "rebuilt.db", DATABASE)


def compact(row):
    """Unlike rebuild(), it commits just before and just after, and the copy has its pages in other places."""
    close_all()
    alone(DATABASE, *["INSERT INTO t VALUES(0, zeroblob(1500))"] * 12, "PRAGMA wal_checkpoint(TRUNCATE)")
    alone(DATABASE, "DELETE FROM t WHERE rowid IN (SELECT rowid FROM t WHERE x = 0 LIMIT 7)",
          f"VACUUM INTO '{spare('compact.db')}'")
    os.rename(SPARE / "compact.db", DATABASE)
    alone(DATABASE, "PRAGMA journal_mode=WAL", f"INSERT INTO t VALUES({row}, zeroblob(9000))")


def rename_and_back():
    close_all()
    os.rename(DATABASE, spare("moved.db"))
    found = content(SPARE / "moved.db")
    os.rename(SPARE / "moved.db", DATABASE)
    return found


def start_anew(row):
    close_all()
    DATABASE.unlink()
    alone(DATABASE, "PRAGMA journal_mode=WAL", "CREATE TABLE t(x, y)", f"INSERT INTO t VALUES({row}, NULL)")


def archive_directory():
    """Opens each entry that is no directory. Another program's files may come and go meanwhile."""
    close_all()
    for path in DATABASE.parent.rglob("*"):
        if path.is_symlink() or not path.is_dir():
            with contextlib.suppress(FileNotFoundError):
                path.open("rb").close()


def replace_directory():
    close_all()
    DATABASE.parent.rename(tempfile.mkdtemp(dir=SPARE))
    DATABASE.parent.mkdir()
    shutil.copyfile(SPARE / "saved.db", DATABASE)


def empty_directory():
    close_all()
    away = Path(tempfile.mkdtemp(dir=SPARE))
    for path in sorted(DATABASE.parent.iterdir()):
        with contextlib.suppress(FileNotFoundError):
            path.rename(away / path.name)
    shutil.copyfile(SPARE / "saved.db", DATABASE)


def look():
    close_all()
    return content(DATABASE)


for line in sys.stdin:
    patience_ms = 0 if line.startswith("!") else PATIENCE_MS
    name, *arguments = line.lstrip("!").split()
    try:
        if hasattr(on_files, name):
            with contextlib.chdir(DATABASE.parent):
                outcome = getattr(on_files, name)(*arguments)
        else:
            outcome = globals()[name](*arguments)
    except sqlite3.Error as error:
        outcome = error.sqlite_errorname
    except OSError as error:
        outcome = error.strerror
    print(json.dumps(outcome), flush=True)
