"""A plain SQLite application: workload.py DATABASE PROGRESS-FILE SEED write NUMBER | read

It runs until its standard input ends, and exits with 1 at any error of SQLite or any state that was never committed.
The progress file has the count of a writer's acknowledged commits, or of all commits that a reader has seen.

Each commit raises its writer's counter, adds that number to the writer's sum, and moves money between accounts. What is
rolled back leaves the accounts out of balance.
"""

import hashlib
import os
import random
import select
import sqlite3
import sys

ACCOUNTS = 50
BLOBS = 40
BUSY_MS = 1_000_000
SCHEMA = ("CREATE TABLE account(id INTEGER PRIMARY KEY, balance)",
          "CREATE TABLE writer(id INTEGER PRIMARY KEY, commits, sum)",
          "CREATE TABLE blob(id INTEGER PRIMARY KEY, data, digest)",
          f"INSERT INTO account WITH RECURSIVE n(i) AS (SELECT 0 UNION SELECT i + 1 FROM n LIMIT {ACCOUNTS}) "
          "SELECT i, 0 FROM n")


def progress_in(path):
    with open(path, "rb") as file:
        return int.from_bytes(file.read(), "little")


def digest(data):
    return hashlib.sha1(data).digest()


class Application:
    def __init__(self, database, progress_file, seed):
        self.database, self.dice = database, random.Random(seed)
        self.progress, self.progress_fd = progress_in(progress_file), os.open(progress_file, os.O_WRONLY)
        self.db = None

    def run(self, step, pause_max_s):
        while not select.select([sys.stdin], [], [], self.dice.uniform(0, pause_max_s))[0]:
            if not self.db:
                self.db = sqlite3.connect(self.database, timeout=BUSY_MS / 1000, isolation_level=None)
                self.sql(f"PRAGMA synchronous={self.dice.choice(['OFF', 'NORMAL', 'NORMAL', 'FULL'])}")
                self.sql(f"PRAGMA cache_size={self.dice.choice([5, 2000])}")
                self.sql(f"PRAGMA wal_autocheckpoint={self.dice.choice([0, 10, 1000])}")
                self.sql(f"PRAGMA mmap_size={self.dice.choice([0, 1 << 26])}")
            step()
            if self.dice.random() < 0.1:
                self.db.close()
                self.db = None

    def sql(self, statement, *values):
        return self.db.execute(statement, values).fetchall()

    def note(self, progress):
        assert progress >= self.progress, f"{progress} commits after {self.progress}"
        self.progress = progress
        os.pwrite(self.progress_fd, progress.to_bytes(8, "little"), 0)

    def read(self):
        self.sql("BEGIN")
        assert self.sql("SELECT count(*), sum(balance) FROM account") == [(ACCOUNTS, 0)]
        assert self.sql("SELECT * FROM writer WHERE sum != commits * (commits + 1) / 2") == []
        for data, stored in self.sql("SELECT data, digest FROM blob WHERE id % 8 = ?", self.dice.randrange(8)):
            assert digest(data) == stored
        if self.dice.random() < 0.1:
            assert self.sql("PRAGMA integrity_check") == [("ok",)]
        [(commits,)] = self.sql("SELECT ifnull(sum(commits), 0) FROM writer")
        self.sql("COMMIT")
        self.note(commits)


class Writer(Application):
    def __init__(self, database, progress_file, seed, number):
        super().__init__(database, progress_file, seed)
        self.number = number

    def change_blob(self):
        data = self.dice.randbytes(self.dice.choice([10, 300, 5000, 40_000]))
        self.sql("REPLACE INTO blob VALUES(?, ?, ?)", self.dice.randrange(BLOBS), data, digest(data))

    def unbalance(self):
        self.sql("UPDATE account SET balance = balance + 1")
        self.change_blob()

    def undo_a_part(self):
        self.sql("SAVEPOINT part")
        self.unbalance()
        self.sql("ROLLBACK TO part")
        self.sql("RELEASE part")

    def change_schema(self):
        self.sql(self.dice.choice(["CREATE INDEX IF NOT EXISTS by_digest ON blob(digest)",
                                   "DROP INDEX IF EXISTS by_digest", "DROP TABLE IF EXISTS copy",
                                   "CREATE TABLE IF NOT EXISTS copy AS SELECT * FROM blob LIMIT 5"]))

    def remove_blobs(self):
        self.sql("DELETE FROM blob WHERE id % 4 = ?", self.dice.randrange(4))

    def commit(self):
        self.sql("BEGIN IMMEDIATE")
        self.sql("INSERT OR IGNORE INTO writer VALUES(?, 0, 0)", self.number)
        [(commits,)] = self.sql("UPDATE writer SET commits = commits + 1, sum = sum + commits + 1 WHERE id = ? "
                                "RETURNING commits", self.number)
        assert commits > self.progress, f"commit {self.progress} is lost"
        self.sql("UPDATE account SET balance = balance - ? WHERE id = ?", commits, self.dice.randrange(ACCOUNTS))
        for change in self.dice.choices([self.change_blob, self.undo_a_part, self.change_schema, self.remove_blobs],
                                        [12, 4, 2, 1], k=self.dice.randrange(3)):
            change()
        self.sql("UPDATE account SET balance = balance + ? WHERE id = ?", commits, self.dice.randrange(ACCOUNTS))
        self.sql("COMMIT")
        self.note(commits)

    def roll_back(self):
        self.sql("BEGIN IMMEDIATE")
        self.unbalance()
        self.sql("ROLLBACK")

    def checkpoint(self):
        self.sql("PRAGMA busy_timeout=2")  # the node keeps a checkpoint waiting, and that keeps other writers waiting
        try:
            self.sql(f"PRAGMA wal_checkpoint({self.dice.choice(['PASSIVE', 'FULL', 'RESTART', 'TRUNCATE'])})")
        except sqlite3.OperationalError as error:
            assert error.sqlite_errorname.startswith("SQLITE_BUSY"), error
        self.sql(f"PRAGMA busy_timeout={BUSY_MS}")

    def write(self):
        self.dice.choices([self.commit, self.roll_back, self.checkpoint, lambda: self.sql("VACUUM")],
                          [85, 8, 6, 1])[0]()


def main(database, progress_file, seed, job, number=None):
    if job == "write":
        writer = Writer(database, progress_file, seed, int(number))
        writer.run(writer.write, 0.01)
    else:
        reader = Application(database, progress_file, seed)
        reader.run(reader.read, 0.02)


if __name__ == "__main__":
    main(*sys.argv[1:])
