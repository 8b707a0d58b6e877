"""Bytes of a database's file change as on a bad disk: `litefs verify`, exports, the background pass, and repair."""

import contextlib
import json
import os
import random
import shutil
import socket
import sqlite3
import subprocess
import threading
import uuid

from stale_checkpoint import HAS_BUG, Checkpointer
from support import sandbox
from support.case import Case, main
from support.node import until

PAGE = 4096
BOOT_ID = "/proc/sys/kernel/random/boot_id"
FILL = ("CREATE TABLE t(id INTEGER PRIMARY KEY, v)",
        "WITH c(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM c WHERE i < 1200) "
        "INSERT INTO t(v) SELECT randomblob(900) FROM c",
        "UPDATE t SET v = randomblob(900)")  # so that a new replica gets a copy, not the log into its WAL
ROWS = "SELECT * FROM t"


def flip(path, *offsets):
    """The file's time stays."""
    before = path.stat()
    with open(path, "r+b", buffering=0) as file:
        for offset in offsets:
            os.pwrite(file.fileno(), bytes([os.pread(file.fileno(), 1, offset)[0] ^ 0x40]), offset)
    os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))


def flip_pages(node, *pages):
    flip(node.data / "db/app.db", *[page * PAGE - 10 for page in pages])


def overwrite_pages(node, *pages):
    """As dd does: the file gets a new time."""
    flip_pages(node, *pages)
    os.utime(node.data / "db/app.db")


@contextlib.contextmanager
def another_boot(directory):
    (directory / "boot_id").write_text(f"{uuid.uuid4()}\n")
    sandbox.command("mount", "--bind", directory / "boot_id", BOOT_ID)
    try:
        yield
    finally:
        sandbox.command("umount", "--lazy", BOOT_ID)


def verify(node):
    """What is said of the one database."""
    result = node.litefs("verify", "--json")
    report = json.loads(result.stdout)
    assert result.returncode == (0 if report["ok"] else 1), result
    return report["databases"][0]


def detail(node):
    return node.status()["databases"][0]["detail"]


def damaged_databases(node):
    lines = node.request("/metrics").text.splitlines()
    return [int(line.split()[1]) for line in lines if line.startswith("litefs_damaged_databases ")][0]


class Verify(Case):
    def pair(self, mode="wal", **sections):
        """All pages are in the databases' files, and these are open."""
        primary, replica = self.cluster(2, start=False, **sections)
        primary.start().sql("app.db", f"PRAGMA journal_mode={mode}", *FILL)
        replica.start().reach(primary, "app.db")
        self.rows = primary.sql("app.db", ROWS)
        self.assertEqual(replica.sql("app.db", ROWS), self.rows)
        return primary, replica

    def check_repaired(self, replica, primary):
        until(lambda: "copy from the primary complete" in replica.log.read_text().rpartition("is damaged")[2])
        replica.reach(primary, "app.db")
        self.assertTrue(verify(replica)["ok"])
        self.assertEqual(replica.sql("app.db", ROWS), self.rows)
        self.assertEqual((detail(replica), damaged_databases(replica)), ("", 0))

    def test_sound_databases_pass_and_wrong_names_are_refused(self):
        node = self.node().start()
        self.assertEqual(node.litefs("verify").stdout, "there are no databases\n")
        for name in "b.db", "a.db":
            node.sql(name, "CREATE TABLE t(x)")
        node.stop()
        result = node.start().litefs("verify")  # they rest
        self.assertEqual(result.returncode, 0, result)
        self.assertRegex(result.stdout, rf"^a.db: ok, .* at {node.position('a.db')}\nb.db: ok, .*\n$")
        self.assertRegex(node.litefs("verify", "b.db").stdout, r"^b.db: ok, .*\n$")
        result = node.litefs("verify", "c.db")
        self.assertEqual((result.returncode, result.stderr), (1, "litefs: there is no database 'c.db'\n"))
        self.assertEqual(node.litefs("verify", "a.db", "b.db").returncode, 2)

    def test_each_of_100_flipped_bytes_is_found_and_a_replica_repairs_itself(self):
        primary, replica = self.pair()
        seed = int(os.environ.get("LITEFS_TEST_SEED", random.randrange(2**32)))
        print("seed", seed)
        offsets = random.Random(seed).sample(range(100, (replica.data / "db/app.db").stat().st_size), 100)
        flip(replica.data / "db/app.db", *offsets)
        self.assertEqual(verify(replica)["damaged_pages"], sorted({offset // PAGE + 1 for offset in offsets}))
        self.check_repaired(replica, primary)

    def test_an_export_names_the_page_and_an_open_connection_gets_the_repair(self):
        primary, replica = self.pair()
        flip_pages(replica, 30)
        with contextlib.closing(replica.connect("app.db")) as connection:
            self.assertNotEqual(connection.execute(ROWS).fetchall(), self.rows)
            result = replica.litefs("export", "app.db", "copy.db")
            self.assertEqual(result.returncode, 1)
            self.assertIn("page 30 of app.db does not match its checksum", result.stderr)
            self.check_repaired(replica, primary)
            self.assertEqual(connection.execute(ROWS).fetchall(), self.rows)

    def test_the_background_pass_finds_it_unasked(self):
        primary, replica = self.pair(data={"verify-interval": "1s"})
        flip_pages(replica, 30)
        until(lambda: "page 30 does not match" in replica.log.read_text())
        self.check_repaired(replica, primary)

    def test_a_replica_without_a_primary_says_so_and_is_repaired_later(self):
        primary, replica = self.pair()
        primary.stop()
        flip_pages(replica, 30)
        self.assertEqual(verify(replica)["damaged_pages"], [30])
        self.assertEqual((detail(replica), damaged_databases(replica)),
                         ("damaged: page 30 does not match its checksum", 1))
        self.check_repaired(replica, primary.start())

    def test_damaged_checksums_are_found(self):
        primary, replica = self.pair()
        flip(replica.data / "meta/app.db/sums", 29 * 8)
        self.assertIn("do not give the position's checksum", verify(replica)["damage"])
        self.check_repaired(replica, primary)

    def promoted(self, mode="wal"):
        """A primary whose change log has none of the pages, and its replica."""
        former, primary = self.pair(mode)
        self.assertEqual(primary.litefs("promote").returncode, 0)
        primary.sql("app.db", f"PRAGMA journal_mode={mode}", "CREATE TABLE u(x)")
        former.reach(primary, "app.db")
        return primary, former

    def check_primary_repaired(self, primary, position):
        until(lambda: "damaged pages are repaired" in primary.log.read_text() and not detail(primary))
        self.assertTrue(verify(primary)["ok"])
        self.assertEqual(primary.sql("app.db", ROWS), self.rows)
        self.assertEqual((damaged_databases(primary), primary.position("app.db")), (0, position))
        self.assertFalse((primary.data / "meta/app.db/damaged").exists())

    def test_a_primary_repairs_itself_from_its_log_under_an_open_connection(self):
        for mode in "wal", "delete":
            node = self.node().start()
            node.sql("app.db", f"PRAGMA journal_mode={mode}", *FILL, "UPDATE t SET v = 1 WHERE id % 4 = 0")
            self.rows, position = node.sql("app.db", ROWS), node.position("app.db")
            node.stop()  # the kernel's cache of the mount has the right pages
            flip_pages(node, *range(30, 300))  # more than one batch
            flip(node.data / "db/app.db", 500)
            with contextlib.closing(node.start().connect("app.db")) as connection:
                self.assertNotEqual(connection.execute(ROWS).fetchall(), self.rows)
                self.assertEqual(verify(node)["damaged_page_count"], 271)
                self.check_primary_repaired(node, position)
                self.assertEqual(connection.execute(ROWS).fetchall(), self.rows)
                connection.execute("CREATE TABLE u(x)")
            self.assertNotIn("become a transaction", node.log.read_text())

    def test_a_checkpointed_frame_does_not_hide_damage_in_the_file(self):
        node = self.node().use("serve").start()
        node.sql("app.db", "PRAGMA journal_mode=wal", *FILL)
        until(lambda: node.position("app.db"))
        with contextlib.closing(node.connect("app.db")) as connection:
            before = node.position("app.db")
            connection.execute("CREATE TABLE u AS SELECT 1")
            until(lambda: node.position("app.db") != before)
            page, = connection.execute("SELECT rootpage FROM sqlite_schema WHERE name = 'u'").fetchone()
            until(lambda: len(set(connection.execute("PRAGMA wal_checkpoint(PASSIVE)").fetchone()[1:])) == 1)
            node.stop()
            flip_pages(node, page)
            self.assertEqual(verify(node.start())["damaged_page_count"], 1)

    def test_a_primary_names_its_pages_spreads_nothing_and_gets_them_from_a_replica_that_returns(self):
        for mode in "wal", "delete":
            primary, replica = self.promoted(mode)
            position = primary.position("app.db")
            replica.stop()
            flip_pages(primary, 30, 31, 77)
            self.assertIn("page 30 of app.db does not match", primary.litefs("export", "app.db", "copy.db").stderr)
            self.assertIn("page 30 of app.db does not match", primary.request("/export?name=app.db").text)
            result = primary.litefs("verify", "app.db")
            self.assertEqual(result.returncode, 1)
            until(lambda: "cannot be repaired now" in primary.log.read_text())
            for text in result.stdout, detail(primary), primary.log.read_text():
                self.assertIn("pages 30, 31, 77 do not match their checksums", text)
            self.assertEqual(damaged_databases(primary), 1)
            primary.stop()
            os.utime(primary.data / "db/app.db")  # so the start compares all pages
            primary.start()
            replica.start()
            self.check_primary_repaired(primary, position)

    def test_a_new_time_of_the_file_is_no_commit_if_nobody_has_had_it_open_for_writing(self):
        primary, replica = self.pair()
        position = primary.position("app.db")
        flip_pages(primary, 20)  # by its repair the node has looked at the file since the last connection closed
        self.assertEqual(verify(primary)["damaged_pages"], [20])
        self.wait_for_repairs(primary, 1)
        (primary.mount / "app.db").read_bytes()
        overwrite_pages(primary, 30, 61)
        self.assertEqual(verify(primary)["damaged_pages"], [30, 61])
        self.wait_for_repairs(primary, 2)
        self.check_primary_repaired(primary, position)
        self.assertEqual(replica.sql("app.db", ROWS), self.rows)

    def wait_for_repairs(self, primary, times):
        """Opens no connection."""
        until(lambda: primary.log.read_text().count("damaged pages are repaired") == times and not detail(primary))

    def check_outside_change_is_said(self, node, position):
        said = f"app.db: its file was changed past the node after {position}, and the difference became a transaction"
        for code in 1, 0:
            result = node.litefs("verify")
            self.assertEqual(result.returncode, code, result)
            self.assertIn(said, result.stdout)
            self.assertEqual("app.db: ok" in result.stdout, code == 0)
        self.assertEqual(verify(node)["changed_outside_after"], position)
        self.assertNotEqual(node.position("app.db"), position)

    def test_a_change_that_may_be_a_commit_becomes_a_transaction_and_verify_says_so(self):
        node = self.node().start()
        node.sql("app.db", "PRAGMA journal_mode=wal", *FILL)
        with contextlib.closing(node.connect("app.db")) as connection:
            connection.execute(ROWS).fetchall()
            connection.executescript("CREATE TABLE u(x); PRAGMA wal_checkpoint(TRUNCATE)")
            position = node.position("app.db")
            self.assertEqual(verify(node)["changed_outside_after"], "")
            overwrite_pages(node, 30)
            self.check_outside_change_is_said(node, position)
        position = node.position("app.db")
        node.stop()
        node.start()  # it rests, and its real file is not locked
        overwrite_pages(node, 40)
        self.check_outside_change_is_said(node, position)

    def test_a_replica_gives_no_wrong_page_and_survives_wrong_questions(self):
        primary, replica = self.promoted()
        for question in b"\xff\xff\xff\xff", b"\x02\0\0\0ab", b"\x0d\0\0\0" + bytes(8) + b"\x01a\xff\xff\x7f":
            with socket.create_connection(("127.0.0.1", replica.port)) as connection:
                connection.sendall(b"\xf1pages1\n" + question)
                self.assertEqual(connection.recv(1), b"")
        flip_pages(replica, 30)
        flip_pages(primary, 30, 31)
        self.assertEqual(verify(primary)["damaged_pages"], [30, 31])
        until(lambda: detail(primary) == "damaged: page 30 does not match its checksum")

    def test_a_new_replica_gets_its_copy_once_the_primary_has_repaired_itself(self):
        primary, replica = self.cluster(2, start=False)
        primary.start().sql("app.db", *FILL)
        rows = primary.sql("app.db", ROWS)
        flip_pages(primary, 30)
        replica.start(wait=False)
        until(lambda: "page 30 of app.db does not match" in replica.log.read_text())
        replica.reach(primary, "app.db")
        self.assertEqual(replica.sql("app.db", ROWS), rows)

    def test_a_checkpoint_that_races_with_a_restart_of_the_wal_loses_nothing(self):
        primary, replica = self.pair()
        for count, synchronous in enumerate(["NORMAL", "OFF"], 1):
            with contextlib.closing(primary.connect("app.db")) as writer, \
                    contextlib.closing(Checkpointer(primary.mount / "app.db", synchronous)) as checkpointer:
                writer.executescript("UPDATE t SET v = randomblob(900); PRAGMA wal_checkpoint")
                code = checkpointer.checkpoint_around(
                    lambda: writer.execute("UPDATE t SET v = randomblob(900) WHERE id = 1"))
                self.assertEqual(code != 0, HAS_BUG and synchronous != "OFF")
                until(lambda: primary.log.read_text().count("raced with a restart") == count * HAS_BUG)
                writer.execute("UPDATE t SET v = randomblob(900) WHERE id < 100")
                rows = writer.execute(ROWS).fetchall()
                self.assertEqual(primary.sql("app.db", ROWS), rows)
            replica.reach(primary, "app.db")
            for node in primary, replica:
                self.assertEqual(node.sql("app.db", ROWS), rows)
                self.assertTrue(verify(node)["ok"])

    def test_writers_raise_no_alarm(self):
        for mode in "wal", "delete":
            primary, replica = self.pair(mode, data={"verify-interval": "1s"})
            rounds = []

            def write():
                with contextlib.closing(primary.connect("app.db")) as connection:
                    connection.executescript(f"PRAGMA journal_mode={mode}; PRAGMA cache_size=5")
                    for _ in range(3):
                        connection.executescript(
                            "BEGIN; UPDATE t SET v = randomblob(800); ROLLBACK; UPDATE t SET v = randomblob(900);"
                            "PRAGMA wal_checkpoint(TRUNCATE); DELETE FROM t WHERE id % 7 = 0; VACUUM")
                        rounds.append(True)

            writer = threading.Thread(target=write)
            writer.start()
            while writer.is_alive():
                for node in primary, replica:
                    self.assertEqual(verify(node)["damage"], "", mode)
            self.assertEqual(len(rounds), 3)
            replica.reach(primary, "app.db")
            for node in primary, replica:
                self.assertTrue(verify(node)["ok"])
                self.assertNotIn("is damaged", node.log.read_text())

    def test_a_long_transaction_is_no_damage(self):
        node = self.node().start()
        node.sql("app.db", *FILL)
        for mode in "delete", "wal":
            with contextlib.closing(node.connect("app.db")) as connection:
                connection.executescript(f"PRAGMA journal_mode={mode}; PRAGMA cache_size=5")
                connection.execute("BEGIN")
                connection.execute("UPDATE t SET v = randomblob(900)")
                found = []
                verifier = threading.Thread(target=lambda: found.append(verify(node)))
                verifier.start()
                verifier.join(1.5)  # longer than a page may take to settle
                connection.execute("COMMIT")
                verifier.join()
                self.assertEqual(found[0]["damage"], "", mode)


class DamageInTransactions(Case):
    """Replicas keep the state before a transaction that may have damaged pages."""

    def pair(self, way="mount", mode="wal"):
        primary, replica = self.cluster(2, start=False)
        primary.use(way).start().sql("app.db", f"PRAGMA journal_mode={mode}", *FILL)
        primary.sql("app.db", "PRAGMA wal_checkpoint(TRUNCATE)")
        self.rows = primary.sql("app.db", ROWS)
        replica.use("serve").start()
        until(lambda: replica.read("app.db", ROWS) == self.rows)
        return primary, replica

    def check_way_back(self, primary, replica):
        state, = until(replica.lost)
        self.assertIn("'litefs kept restore' here", state["why"])
        until(lambda: replica.read("app.db", ROWS) != self.rows)
        before = self.top / f"{replica.name}.db"
        self.succeeds(replica, "lost", "export", "app.db", state["id"], before)
        self.succeeds(primary, "import", before, "app.db")
        until(lambda: replica.read("app.db", ROWS) == self.rows)

    def test_a_commit_changes_a_damaged_page(self):
        for mode in "wal", "delete":
            primary, replica = self.pair(mode=mode)
            primary.stop()  # the kernel's cache of the mount has the right pages
            flip_pages(primary, 30)
            primary.start().sql("app.db", "UPDATE t SET v = randomblob(900) WHERE id < 200")
            self.check_way_back(primary, replica)

    def test_a_file_is_overwritten_beside_a_running_node(self):
        primary, replica = self.pair("serve")
        overwrite_pages(primary, 30)
        self.check_way_back(primary, replica)

    def test_destroyed_pages_are_repaired_and_no_transaction(self):
        for way, is_stopped, filler in ("serve", False, 0), ("serve", True, 255), ("mount", True, 0):
            primary, replica = self.pair(way)
            position = primary.position("app.db")
            until(lambda: way == "mount" or (primary.mount / "app.db-wal").stat().st_size == 0)
            if is_stopped:
                primary.stop()
            with open(primary.data / "db/app.db", "r+b") as file:
                os.pwrite(file.fileno(), bytes([filler]) * 3 * PAGE, 29 * PAGE)
            (primary.start() if is_stopped else primary).until_logged("damaged pages are repaired")
            for node in primary, replica:
                self.assertEqual((node.position("app.db"), node.sql("app.db", ROWS)), (position, self.rows))

    def test_a_commit_that_only_zeroes_an_overflow_page_is_no_damage(self):
        primary, replica = self.pair("serve")
        primary.sql("app.db", "CREATE TABLE u AS SELECT CAST(zeroblob(20000) || 'x' AS BLOB) AS v")
        primary.stop()
        primary.sql("app.db", "UPDATE u SET v = zeroblob(20001)")
        primary.start()
        until(lambda: replica.read("app.db", "SELECT v FROM u") == [(bytes(20001),)])

    def test_a_power_cut_leaves_a_damaged_page(self):
        for way in "mount", "serve":
            primary, replica = self.pair(way)
            with contextlib.closing(primary.connect("app.db")) as connection:
                connection.executescript("CREATE TABLE u(x); BEGIN; SELECT * FROM u")
                primary.sql("app.db", "INSERT INTO u VALUES(1)")  # no checkpoint can pass the reader
                until(lambda: replica.read("app.db", "SELECT * FROM u") == [(1,)])
                primary.kill()
                subprocess.run(["cp", "-a", primary.data / "db", primary.directory / "cut"], check=True)
            shutil.rmtree(primary.data / "db")
            (primary.directory / "cut").rename(primary.data / "db")
            flip_pages(primary, 30)
            for file in (primary.data / "db").iterdir():
                os.utime(file, (1, 1))  # before the boot
            with another_boot(self.top):
                primary.start()
            self.check_way_back(primary, replica)

    def test_sound_transactions_keep_nothing(self):
        primary, replica = self.pair(mode="delete")
        work = ["PRAGMA cache_size=5", "DELETE FROM t WHERE id % 5 = 0", "BEGIN", "UPDATE t SET v = randomblob(2000)",
                "ROLLBACK", "UPDATE t SET v = randomblob(900)", "VACUUM", "INSERT INTO t(v) VALUES(randomblob(50000))"]
        for mode in "delete", "truncate", "persist", "wal":
            for locking in "normal", "exclusive":
                primary.sql("app.db", f"PRAGMA journal_mode={mode}", f"PRAGMA locking_mode={locking}",
                            "PRAGMA synchronous=OFF", *work, *work)
        rows = primary.sql("app.db", ROWS)
        until(lambda: replica.read("app.db", ROWS) == rows)
        self.assertEqual((replica.lost(), list(replica.data.glob("deleted/*"))), ([], []))

    def test_a_change_that_may_be_a_commit_is_kept_without_an_alarm(self):
        for way in "mount", "serve":
            primary, replica = self.pair(way)
            primary.stop()
            overwrite_pages(primary, 30)
            primary.start()
            until(lambda: replica.read("app.db", ROWS) != self.rows)
            state, = json.loads(self.succeeds(replica, "deleted", "--json"))["deleted"]
            with contextlib.closing(sqlite3.connect(state["image"])) as kept:
                self.assertEqual((kept.execute(ROWS).fetchall(), replica.lost()), (self.rows, []))


main()
