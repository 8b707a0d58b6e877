"""COMMIT waits by default. Commits that may run ahead stop while an earlier commit is overdue."""

import fcntl
import os
import signal
import sqlite3
import subprocess
import sys
import time

from support import sandbox
from support.case import Case, main
from support.cluster import patient, primary_of, start_all
from support.node import CREATE, EXTENSION, LOAD, ROWS, WAL, insert, new_port, state_of, until
from writer import WRITER, Writer

NORMAL, FULL = "PRAGMA synchronous=NORMAL", "PRAGMA synchronous=FULL"
# Far longer than a commit may stay unacknowledged before any round trip is known. A slow machine only makes it longer.
OVERDUE_S = 0.5
WRITE_LOCK, FIRST_READ_LOCK, READ_LOCKS = 120, 124, 4  # bytes of the -shm
# Has neither the library nor a busy timeout. Commits until its input ends or a commit fails, and prints which it was.
TIGHT_LOOP = """
import select, sqlite3, sys
db = sqlite3.connect(sys.argv[1], isolation_level=None, timeout=0)
db.execute("PRAGMA synchronous=OFF")
try:
    while not select.select([sys.stdin], [], [], 0)[0]:
        db.execute("UPDATE t SET x = x + 1")
    print("ended")
except sqlite3.Error as error:
    print(error.sqlite_errorname)
"""


def unused_proxy():
    return {"addr": f"127.0.0.1:{new_port()}", "target": f"127.0.0.1:{new_port()}", "db": "app.db"}


def is_locked(node, first_byte, size, kind=fcntl.LOCK_EX):
    with open(node.mount / "app.db-shm", "r+b") as index:
        try:
            fcntl.lockf(index, kind | fcntl.LOCK_NB, size, first_byte)
        except BlockingIOError:
            return True
    return False


def has_read_locks(node):
    return is_locked(node, FIRST_READ_LOCK, READ_LOCKS, fcntl.LOCK_SH)


def txid_of(node):
    return int(state_of(node, "app.db")["position"].partition("/")[0], 16)


class VfsWriter(Writer):
    """An application that joins the embedded node of another process."""

    def __init__(self, case, node, database):
        program, uri = LOAD + "del sys.argv[1:4]\n" + WRITER, f"file:{database}&vfs=litefs"
        words = [sys.executable, "-c", program, EXTENSION, "-config", node.config_file, uri, "3600"]
        self.process = subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, bufsize=1,
                                        stderr=subprocess.DEVNULL)
        case.addCleanup(self.kill)


class RunAhead:
    """Subclasses have start(timeout), which returns the primary, and interrupt() and resume() for the second copy."""

    def writer(self, timeout, synchronous, parameters="psow=1"):
        """Its connection has committed the row 1, which is acknowledged."""
        self.primary = self.start(timeout)
        writer = (VfsWriter if self.way == "vfs" else Writer)(self, self.primary, f"app.db?{parameters}")
        until(lambda: writer.run(WAL, CREATE, insert(1)) == [])
        self.assertEqual(writer.run(synchronous), [])
        return writer

    def test_a_commit_that_is_fsynced_waits(self, parameters="psow=1"):
        writer = self.writer("1h", FULL, parameters)
        self.interrupt()
        writer.begin(insert(2))
        self.assert_no_answer(writer)
        self.resume()
        self.assertEqual(writer.answer(), [])

    def test_a_commit_waits_although_sqlite_writes_on_after_its_fsync(self):
        self.test_a_commit_that_is_fsynced_waits("psow=0")

    def test_a_commit_that_is_not_fsynced_runs_ahead_and_the_next_waits_while_it_is_overdue(self):
        writer = self.writer("1h", NORMAL)
        self.interrupt()
        self.assertEqual(writer.run(insert(2)), [])
        time.sleep(OVERDUE_S)
        writer.begin(insert(3))
        self.assert_no_answer(writer)
        self.resume()
        self.assertEqual(writer.answer(), [])
        self.assertEqual(writer.run(ROWS), [[1], [2], [3]])

    def test_after_the_timeout_the_next_commit_fails_and_has_not_happened(self):
        writer = self.writer("300ms", NORMAL)
        self.interrupt()
        self.assertEqual(writer.run(insert(2)), [])
        time.sleep(OVERDUE_S)
        self.assertRegex(str(writer.run(insert(3))), "SQLITE_IOERR")
        self.resume()
        until(lambda: writer.run(insert(4)) == [])
        self.assertEqual(writer.run(ROWS), [[1], [2], [4]])

    def assert_no_answer(self, writer):
        time.sleep(OVERDUE_S)
        os.set_blocking(writer.process.stdout.fileno(), False)
        self.assertEqual(writer.process.stdout.readline(), "")
        os.set_blocking(writer.process.stdout.fileno(), True)


class BehindProxy(RunAhead, Case):
    way = "serve"

    def start(self, timeout):
        nodes = self.cluster(2, start=False, durability={"replicas": 1, "at": "response", "timeout": timeout})
        for node in nodes:
            node.configure(proxy=unused_proxy()).derives_durability = True
        primary, self.replica = start_all(nodes)
        return primary

    def interrupt(self):
        self.replica.freeze()

    def resume(self):
        self.replica.process.send_signal(signal.SIGCONT)


class LargeCommitBehindProxy(Case):
    way = "serve"
    start, writer = BehindProxy.start, RunAhead.writer

    def node(self, **sections):
        """Near the WAL's limit a checkpoint takes the read locks too."""
        return super().node(**sections).configure(serve={"max-wal-size": "1GB"})

    def test_an_overdue_commit_of_a_program_with_the_library_locks_no_reader_out(self):
        writer = self.writer("1h", NORMAL)
        self.replica.freeze()
        self.assertEqual(writer.run("PRAGMA wal_autocheckpoint=0", "INSERT INTO t VALUES (randomblob(30000000))"), [])
        until(lambda: txid_of(self.primary) > 2)
        time.sleep(OVERDUE_S)
        self.assertFalse(has_read_locks(self.primary))
        self.assertEqual(self.primary.sql("app.db", "SELECT count(*) FROM t"), [(2,)])


class BehindProxyOnMount(BehindProxy):
    way = "mount"


class SingleNodeOnTmpfs(RunAhead, Case):
    way = "serve"

    def start(self, timeout):
        self.store = self.top / "store"
        node = self.node(backup={"url": f"file://{self.store}/app"}, durability={"timeout": timeout})
        for directory in self.store, node.data:
            directory.mkdir()
        sandbox.command("mount", "-t", "tmpfs", "disk", self.store)
        self.mount_volume(node.data)
        node.derives_durability = True
        self.addCleanup(self.resume)
        return node.start()

    def mount_volume(self, directory):
        sandbox.command("mount", "-t", "tmpfs", "disk", directory)

    def interrupt(self):
        until(lambda: subprocess.run(["mount", "-o", "remount,ro", self.store], capture_output=True).returncode == 0)

    def resume(self):
        sandbox.command("mount", "-o", "remount,rw", self.store)

    def test_the_backup_has_each_commit_that_has_returned(self):
        writer = self.writer("1h", FULL)
        self.assertEqual(writer.run(*map(insert, range(2, 10))), [])
        writer.kill()
        self.primary.kill()
        self.succeeds(self.primary, "restore", "-from", f"file://{self.store}/app", "app.db", self.top / "restored.db")
        self.assertEqual(self.rows_in(self.top / "restored.db"), list(range(1, 10)))


class SingleNodeInEmptyDir(SingleNodeOnTmpfs):
    def mount_volume(self, directory):
        volume = self.top / "pods/1/volumes/kubernetes.io~empty-dir/data"
        volume.mkdir(parents=True)
        sandbox.command("mount", "--bind", volume, directory)


class LoneVoterOnTmpfs(Case):
    way = "serve"

    def test_the_backup_has_each_commit_that_has_returned(self):
        for lease in "raft", "etcd":
            url = f"file://{self.top}/{lease}"
            node, = self.cluster(1, lease, start=False, backup={"url": url, "interval": "1h"})
            node.data.mkdir()
            sandbox.command("mount", "-t", "tmpfs", "disk", node.data)
            node.derives_durability = True
            writer = Writer(self, node.start())
            until(lambda: writer.run(WAL, CREATE, NORMAL, insert(1)) == [])
            until(lambda: writer.run(insert(2)) == [])
            node.kill()
            self.succeeds(node, "restore", "-from", url, "app.db", self.top / f"{lease}.db")
            self.assertEqual(self.rows_in(self.top / f"{lease}.db"), [1, 2])


class SingleMountOnTmpfs(SingleNodeOnTmpfs):
    way = "mount"


class SingleEmbeddedNodeOnTmpfs(SingleNodeOnTmpfs):
    way = "vfs"


class WithoutTheLibrary(Case):
    way = "serve"
    start, interrupt, resume = BehindProxy.start, BehindProxy.interrupt, BehindProxy.resume

    def begin_loop(self, timeout):
        primary = self.start(timeout)
        primary.sql("app.db", WAL, CREATE, insert(1))
        self.replica.until_rows([1])
        return primary

    def loop_on(self, primary):
        loop = self.enterContext(subprocess.Popen([sys.executable, "-c", TIGHT_LOOP, primary.mount / "app.db"],
                                                  stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
        self.addCleanup(loop.kill)
        return loop

    def until_writes_stop(self, primary):
        def stands_still():
            before = txid_of(primary)
            time.sleep(OVERDUE_S)
            return txid_of(primary) == before > 1 and before
        return until(stands_still)

    def test_a_slow_replica_stops_the_writer_without_an_error(self):
        for has_long_reader in False, True:
            with self.subTest(has_long_reader=has_long_reader):
                primary = self.begin_loop("1h")
                if has_long_reader:
                    self.connection(primary, insert(-1), "BEGIN", ROWS)
                self.interrupt()
                began_at, loop = txid_of(primary), self.loop_on(primary)
                until(lambda: txid_of(primary) > began_at + 1)
                stopped_at = self.until_writes_stop(primary)
                self.resume()
                until(lambda: loop.poll() is not None or txid_of(primary) > stopped_at + 10)
                self.assertEqual(loop.communicate()[0], "ended\n")
                self.assertEqual(primary.status()["lease"]["unguarded_writers"], [])

    def test_after_the_timeout_the_writer_is_refused_and_readers_go_on(self):
        primary = self.begin_loop("300ms")
        self.interrupt()
        self.assertIn(self.loop_on(primary).stdout.readline(), ("SQLITE_BUSY\n", "SQLITE_PROTOCOL\n"))
        self.assertEqual(len(primary.sql("app.db", ROWS)), 1)
        self.resume()
        primary.sql("app.db", insert(-1))
        self.assert_same([primary, self.replica])


class DelayedWriter(Case):
    way = "serve"
    start, begin_loop = BehindProxy.start, WithoutTheLibrary.begin_loop

    def test_a_writer_that_waits_with_the_write_lock_fails_after_the_timeout(self):
        """After a full checkpoint SQLite takes the write lock first, and waits for a read lock in its commit."""
        primary = self.begin_loop("3s")
        self.replica.freeze()
        primary.sql("app.db", insert(2))
        until(lambda: has_read_locks(primary) or is_locked(primary, WRITE_LOCK, 1))
        with self.assertRaisesRegex(sqlite3.OperationalError, "locking protocol|database is locked"):
            primary.sql("app.db", "PRAGMA busy_timeout=0", "PRAGMA wal_checkpoint", insert(3))


class ClusterWithoutProxy(Case):
    way = "serve"

    def test_by_default_every_commit_waits_and_a_program_without_the_library_cannot_write(self):
        nodes = patient(self.cluster(3, "raft", start=False))
        for node in nodes:
            node.derives_durability = True
        primary = primary_of(start_all(nodes))
        writer = Writer(self, primary)
        until(lambda: writer.run(WAL, CREATE, NORMAL, insert(1)) == [])
        self.assert_write_fails(self.connection(primary))
        for node in set(nodes) - {primary}:
            node.freeze()
        self.assertRegex(str(writer.run(insert(2))), "SQLITE_(IOERR|BUSY)")


main()
