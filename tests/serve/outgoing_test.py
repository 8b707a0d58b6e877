"""While a node removes or replaces a database's file, a reader gets the last state, the next one, or an error that does
not mean damage."""

import contextlib
import fcntl
import json
import os
import signal
import sqlite3
import subprocess
import sys
from pathlib import Path

from support.case import Case, main
from support.node import EXTENSION, LOAD, ROWS, WAL, insert, state_of, until

ROUNDS = 10
PENDING, SHARED = (1, 0x40000000), (510, 0x40000002)  # the length and the start of a reader's two locks on the file
FILLER = "SELECT count(*), sum(length(x)) FROM filler"
OPEN = """
import json, select, sqlite3, sys
def connect(timeout):
    db = sqlite3.connect(sys.argv[-1], uri=True, isolation_level=None, timeout=timeout)
    db.execute("PRAGMA foreign_keys=ON")  # reads nothing
    return db
def answer(step):
    try:
        return step()
    except sqlite3.Error as error:
        return error.sqlite_errorname
"""
# Answers each line with the statement's rows, or with the name of its error.
READER = OPEN + """
db = connect(0)
for line in sys.stdin:
    print(json.dumps(answer(lambda: db.execute(line).fetchall())), flush=True)
"""
# Opens, checks and closes the database until a line comes. Then it prints all different answers.
RACER = OPEN + """
def check():
    db = connect(0.1)
    try:
        return db.execute("PRAGMA quick_check").fetchone()[0]
    finally:
        db.close()
answers = {answer(check)}
print("[]", flush=True)
while not select.select([sys.stdin], [], [], 0)[0]:
    answers.add(answer(check))
print(json.dumps(list(answers)), flush=True)
"""


def content(row, page_size=4096):
    """Each `row` has its tables on other pages, so that a mix of two files shows."""
    return [f"PRAGMA page_size={page_size}", WAL, "BEGIN", *(f"CREATE TABLE before{n}(x)" for n in range(row % 4)),
            "CREATE TABLE filler(x)", f"INSERT INTO filler VALUES(zeroblob({row * 20000}))",
            f"CREATE TABLE t AS SELECT {row} AS x", "COMMIT"]


class Reader:
    """A process of its own, as the connections of one process share their locks and their wal-index."""

    def __init__(self, case, node, program=READER):
        words = [sys.executable, "-c", program, f"file:{node.mount}/app.db?mode=rw"]
        if node.way == "vfs":
            words[2:] = [LOAD + program, EXTENSION, "-config", node.config_file, "file:app.db?vfs=litefs&mode=rw"]
        if case.preloads:
            words[:0] = [node.program, "run", "-config", node.config_file, "--"]
        self.process = case.enterContext(
            subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, bufsize=1))
        self.run("SELECT 1") if program == READER else self.process.stdout.readline()

    def run(self, *statements):
        return [print(statement, file=self.process.stdin) or json.loads(self.process.stdout.readline())
                for statement in statements][-1]

    def close(self):
        self.process.stdin.close()
        self.process.wait()


class OnMount(Case):
    way, preloads, sections = "mount", False, {}

    def setUp(self):
        self.primary, self.replica = self.pair(**self.sections)
        self.replica.retried_errors = ("unsupported file format", "locking protocol")  # during a replacement
        self.primary.write("app.db", "CREATE TABLE filler AS WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n "
                           "WHERE i < 200) SELECT zeroblob(1000) AS x FROM n", insert(2))
        self.replica.until_rows([1, 2])

    def hold_readers(self):
        """One has read nothing, one is idle, and one is in a transaction that keeps the last row in the WAL."""
        self.late, self.idle, self.busy = (Reader(self, self.replica) for _ in range(3))
        self.assertEqual(self.idle.run(ROWS), [[1], [2]])
        self.assertEqual(self.busy.run("PRAGMA cache_size=1", "BEGIN", ROWS), [[1], [2]])
        self.primary.write("app.db", insert(3))
        self.replica.until_rows([1, 2, 3])

    def assert_harmless(self, answer):
        self.assertRegex(str(answer), "^SQLITE_(BUSY|CANTOPEN|ERROR|IOERR|PROTOCOL|READONLY)")
        self.assertNotEqual(answer, "SQLITE_IOERR_CORRUPTFS")

    def assert_readers_fail(self, *readers):
        self.assertEqual(self.busy.run(FILLER), [[200, 200000]])
        self.busy.run("COMMIT")
        for reader in readers or (self.late, self.idle, self.busy):
            for statement in FILLER, ROWS, FILLER:
                self.assert_harmless(reader.run(statement))
            reader.close()

    def delete(self):
        deletions = self.replica.logged("deleted by its primary")
        self.succeeds(self.primary, "delete", "app.db")
        until(lambda: self.replica.logged("deleted by its primary") > deletions)

    def make_anew(self, row):
        self.delete()
        self.primary.write("app.db", *content(row))

    def replace(self, row):
        """With another page size, which takes another file."""
        self.succeeds(self.primary, "import", "-name", "app.db", self.plain_file(*content(row, 1024 << row % 2)))

    def go_on(self, row):
        """Leaves the first page in the next file's WAL."""
        self.replica.until_rows([row])
        self.primary.write("app.db", "CREATE TABLE later(x)", f"INSERT INTO t VALUES({row + 1})")
        self.replica.until_rows([row, row + 1])

    def assert_next_is_sound(self, row):
        self.primary.write("app.db", f"INSERT INTO t VALUES({row + 2})")
        self.replica.until_rows([row, row + 1, row + 2])
        self.assertEqual(Reader(self, self.replica).run("PRAGMA integrity_check"), [["ok"]])

    def test_a_deletion(self):
        self.hold_readers()
        self.delete()
        with contextlib.suppress(OSError):
            (self.replica.mount / "app.db").touch()  # SQLite opens no WAL beside a name that is gone
        kept, = (self.replica.data / "deleted").glob("*.db")
        self.assertEqual(self.rows_in(kept), [1, 2, 3])
        self.assert_readers_fail()

    def test_a_database_that_is_made_anew(self):
        self.hold_readers()
        self.make_anew(5)
        self.go_on(5)
        self.assert_readers_fail()
        self.assert_next_is_sound(5)

    def test_a_database_that_is_made_anew_with_no_reader_in_a_transaction(self):
        late = Reader(self, self.replica)
        self.make_anew(5)
        self.go_on(5)
        self.assert_harmless(late.run(FILLER))
        late.close()
        self.assert_next_is_sound(5)

    def test_a_replacement(self):
        self.hold_readers()
        self.replace(5)
        self.go_on(5)
        self.assert_readers_fail()
        self.assert_next_is_sound(5)

    def test_readers_that_race_with_deletions_and_replacements(self):
        self.race(2)

    def race(self, readers):
        racers = [Reader(self, self.replica, RACER) for _ in range(readers)]
        for row in range(10, 10 + 2 * ROUNDS, 2):
            self.make_anew(row) if row % 4 else self.replace(row)
            self.go_on(row)
        for racer in racers:
            for answer in set(racer.run("")) - {"ok"}:
                self.assert_harmless(answer)

    def restart_without(self, node, *capabilities):
        node.stop()
        node.prefix = ["setpriv", "--bounding-set=" + ",".join(f"-{name}" for name in capabilities)]
        return node.start()

    def lose_file(self):
        (self.primary.data / "db/app.db").unlink()

    def test_the_deletion_of_a_stopped_database_ends_its_connections(self):
        self.replica.stop()
        old = Reader(self, self.restart_without(self.primary, "sys_ptrace"))
        self.assertEqual(old.run("PRAGMA busy_timeout=3600000", "PRAGMA synchronous=OFF", insert(3)), [])
        self.lose_file()
        until(lambda: state_of(self.primary, "app.db").get("state") == "stopped")
        self.succeeds(self.primary, "delete", "app.db")
        self.assert_harmless(old.run(insert(4)))


class WithoutPassthrough(OnMount):
    sections = {"fuse": {"passthrough": "off"}}


class PlainFiles(OnMount):
    way = "serve"

    def replace(self, row):
        self.plain_file(*content(row, 1024 << row % 2)).replace(self.primary.mount / "app.db")

    def lose_file(self):
        self.primary.stop()
        super().lose_file()
        self.primary.start()

    def test_a_kill_right_after_the_next_file_has_got_the_name(self):
        self.hold_readers()
        self.late.close()
        path = self.replica.mount / "app.db"
        former = path.stat().st_ino
        self.replace(5)
        until(lambda: path.stat().st_ino != former)
        self.replica.kill()
        self.replica.start()
        self.go_on(5)
        self.assert_readers_fail(self.idle, self.busy)
        self.assert_next_is_sound(5)

    def test_a_deletion_waits_for_a_reader_between_its_lock_and_the_wal(self):
        for count, (lock, has_idle) in enumerate([(None, True), (SHARED, True), (SHARED, False), (PENDING, True)]):
            if has_idle:
                Reader(self, self.replica).run("PRAGMA busy_timeout=3600000", ROWS)
            with open(self.replica.mount / "app.db", "rb") as file:
                if lock:
                    fcntl.lockf(file, fcntl.LOCK_SH, *lock)
                self.make_anew(5 + count)
            self.replica.until_rows([5 + count])
            self.assertEqual(self.replica.logged("keeps a database's former file locked"), count)

    def test_a_removed_wal_that_a_reader_makes_anew(self):
        reader = self.connection(self.replica)
        self.replica.freeze()
        for suffix in "-wal", "-shm":
            (self.replica.mount / f"app.db{suffix}").unlink()
        with contextlib.suppress(sqlite3.DatabaseError):  # the file lacks what was in the WAL
            reader.execute(ROWS).fetchall()
        self.replica.process.send_signal(signal.SIGCONT)
        self.primary.write("app.db", insert(3))
        self.replica.until_logged("both are made anew")
        self.assertRaises(sqlite3.OperationalError, reader.execute, ROWS)
        reader.close()
        self.replica.until_rows([1, 2, 3])

    def test_a_removed_index_that_a_reader_makes_anew(self):
        self.replica.freeze()
        (self.replica.mount / "app.db-shm").unlink()
        self.connection(self.replica, ROWS).close()
        self.replica.process.send_signal(signal.SIGCONT)
        self.primary.write("app.db", insert(3))
        self.replica.until_rows([1, 2, 3])

    def test_a_former_file_is_refused_after_the_node_has_ended(self):
        late = Reader(self, self.replica)
        self.replace(5)
        self.replica.until_rows([5])
        self.replica.stop()
        self.assert_harmless(late.run(FILLER))

    def test_a_reader_of_the_primary_keeps_its_wal_when_a_program_replaces_the_file(self):
        first, reader = Reader(self, self.primary), Reader(self, self.primary)
        first.run("BEGIN", ROWS)  # prevents the checkpoint
        self.primary.write("app.db", "UPDATE filler SET x = randomblob(1000)")
        reader.run("PRAGMA cache_size=1", "BEGIN", ROWS)
        self.replace(5)
        self.replica.until_rows([5])
        self.connection(self.primary, "INSERT INTO filler VALUES(randomblob(1000000))", insert(6))
        self.assertEqual(reader.run(FILLER), [[200, 200000]])
        self.replica.until_rows([5, 6])

    def test_a_deletion_on_the_primary_past_a_connection_that_the_node_may_not_look_at(self):
        late, busy = Reader(self, self.restart_without(self.primary, "sys_ptrace")), Reader(self, self.primary)
        busy.run("PRAGMA cache_size=1", "BEGIN", ROWS)
        self.make_anew(5)
        self.connection(self.primary, "CREATE TABLE later(x)", insert(6))
        self.assertEqual(busy.run(FILLER), [[200, 200000]])
        self.assert_harmless(late.run(FILLER))
        self.assert_next_is_sound(5)

    def test_a_deletion_waits_for_a_writer_that_the_node_may_not_look_at(self):
        writer = Reader(self, self.restart_without(self.primary, "sys_ptrace"))
        self.assertEqual(writer.run("PRAGMA busy_timeout=3600000", "BEGIN", insert(3)), [])
        self.assertIn("a connection is writing 'app.db'", self.primary.litefs("delete", "app.db").stderr)
        self.assertEqual(writer.run("COMMIT"), [])
        self.replica.until_rows([1, 2, 3])
        self.delete()
        self.assert_harmless(writer.run(insert(4)))

    def without_leases(self, *capabilities):
        """The primary neither owns the file, nor sees who has it open."""
        os.chown(self.primary.mount / "app.db", 1234, 1234)
        return self.restart_without(self.primary, "lease", "sys_ptrace", *capabilities)

    def assert_late_reader_fails(self, node):
        late = Reader(self, node)
        self.make_anew(5)
        self.connection(node, "CREATE TABLE later(x)", insert(6))
        self.assert_harmless(late.run(FILLER))
        self.assert_next_is_sound(5)

    def test_without_leases_a_closed_file_is_kept_without_a_copy(self):
        inode = (self.without_leases("setuid").mount / "app.db").stat().st_ino
        self.delete()
        kept, = (self.primary.data / "deleted").glob("*.db")
        self.assertEqual((kept.stat().st_ino, self.rows_in(kept)), (inode, [1, 2]))

    def test_without_leases_a_former_file_that_is_not_kept_stays_locked(self):
        self.primary.configure(data={"deleted-retention": "0s"})
        self.assert_late_reader_fails(self.without_leases("setuid"))

    def test_without_leases_root_in_a_container_still_finds_that_a_file_is_open(self):
        self.assert_late_reader_fails(self.without_leases())

    def test_the_node_lets_go_of_a_former_file_when_it_is_closed(self):
        def holds_it():
            with contextlib.suppress(FileNotFoundError):
                return any(os.readlink(link).endswith("app.db (deleted)")
                           for link in Path(f"/proc/{self.replica.process.pid}/fd").iterdir())
            return True
        late = Reader(self, self.replica)
        self.replace(5)
        self.replica.until_rows([5])
        late.close()
        until(lambda: not holds_it())


class Preloaded(PlainFiles):
    preloads, sections = True, {"serve": {"preload": True}}

    def test_a_deletion_waits_for_a_writer_behind_the_write_bar(self):
        self.primary.configure(durability={"replicas": 1, "timeout": "1h", "unguarded-writers": "refuse"})
        self.test_a_deletion_waits_for_a_writer_that_the_node_may_not_look_at()


class Vfs(OnMount):
    def cluster(self, count, **sections):
        primary, replica = super().cluster(count, start=False, **sections)
        return primary.start(), replica.use("vfs").start()

    test_a_removed_wal_that_a_reader_makes_anew = PlainFiles.test_a_removed_wal_that_a_reader_makes_anew

    def test_a_last_close_leaves_the_next_wal_alone(self):
        """The node pauses whenever it opens or removes one of the files, so that closes fall between its steps."""
        self.replica.stop()
        paths = [f"--trace-path={self.replica.mount}/app.db{suffix}" for suffix in ("", "-wal", "-shm")]
        self.replica.prefix = ["strace", "-D", "-f", "--seccomp-bpf", "-o", os.devnull, "--trace=/^(open|unlink)",
                               "--inject=/^(open|unlink):delay_enter=25ms", *paths]
        self.replica.start()
        self.race(1)
        self.assertEqual(self.replica.logged("-shm was removed"), 0)


main()
