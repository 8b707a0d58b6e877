"""store.py KIND write|check DIRECTORY: real stores that survive a crash, under steady writes.

`write` commits until it is killed, and after each commit puts its number into the file DIRECTORY/../../acked. `check`
fails if the store is not sound, and else prints the number of its last commit. STORE_KEYS sets the size."""

import itertools
import os
import random
import subprocess
import sys
from pathlib import Path

import lmdb
import plyvel

KEYS = int(os.environ.get("STORE_KEYS", 2000))


def transfer(get, put, number):
    """Moves an amount between two accounts, so that the sum of all stays 0."""
    amounts = zip(random.sample(range(KEYS), 2), (number, -number), strict=True)
    for key, amount in amounts if number else [(key, 0) for key in range(KEYS)]:
        before = int((get(b"%07d" % key) or b"0")[:20])
        put(b"%07d" % key, b"%20d" % (before + amount) + os.urandom(480))
    put(b"last", b"%d" % number)


def checked(rows):
    last = int(rows.pop(b"last", -1))
    assert len(rows) == (KEYS if last >= 0 else 0) and sum(int(value[:20]) for value in rows.values()) == 0
    return last


class Lmdb:
    def __init__(self, directory, **options):
        self.store = lmdb.open(directory, map_size=KEYS * 2000, **options)

    def commit(self, number):
        with self.store.begin(write=True) as transaction:
            transfer(transaction.get, transaction.put, number)

    def check(self):
        with self.store.begin() as transaction:
            return checked(dict(transaction.cursor()))


class LevelDb:
    def __init__(self, directory):
        self.store = plyvel.DB(directory, create_if_missing=True, paranoid_checks=True, write_buffer_size=100_000)

    def commit(self, number):
        with self.store.write_batch(sync=True) as batch:
            transfer(self.store.get, batch.put, number)

    def check(self):
        return checked(dict(self.store.iterator(verify_checksums=True)))


class Git:
    def __init__(self, directory):
        self.directory = Path(directory)
        self.directory.mkdir(exist_ok=True)
        self.git("init", "-q")

    def git(self, *words):
        settings = ["-c", "user.name=x", "-c", "user.email=x@example.invalid", "-c", "gc.auto=0"]
        return subprocess.check_output(["git", "-C", self.directory, *settings, *words], text=True)

    def commit(self, number):
        (self.directory / f"file{number % 10}").write_bytes(os.urandom(1000))
        self.git("add", ".")
        self.git("commit", "-qm", str(number))
        if number % 20 == 19:
            self.git("repack", "-adq")

    def check(self):
        self.git("fsck", "--full", "--no-dangling")
        return int(self.git("log", "-1", "--all", "--format=%s") or -1)


kind, task, path = sys.argv[1:]
store = {"lmdb": Lmdb, "mapped": lambda path: Lmdb(path, writemap=True), "leveldb": LevelDb, "git": Git}[kind](path)
last = store.check()
if task == "check":
    print(last)
else:
    (Path(path).parents[1] / "found").write_text(f"{last}\n")
    acked = os.open(Path(path).parents[1] / "acked", os.O_WRONLY | os.O_CREAT | os.O_APPEND)
    for number in itertools.count(last + 1):
        store.commit(number)
        os.write(acked, b"%d\n" % number)
