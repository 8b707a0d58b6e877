"""Applications that write on replicas, with each front end."""

import fcntl
import os
import shutil
import signal
import sqlite3
import struct
import time

from forwarding import BANK, FORWARD, PATIENT_QUORUM, ForwardCase
from support.case import main
from support.cluster import make_primary, primary_of
from support.node import CREATE, ROWS, WAL, insert, until

WAYS = "serve", "mount", "vfs"
CREATIONS = int(os.environ.get("LITEFS_CREATIONS", "3"))
PATIENT = "PRAGMA busy_timeout=3600000"  # longer than a case may take
CHECKPOINTS = {"FULL": 1, "RESTART": 2, "TRUNCATE": 3}
HALT_BYTE = struct.pack("hhqqi", fcntl.F_WRLCK, os.SEEK_SET, 72, 1, 0)


class EachFrontEnd(ForwardCase):
    def test_each_writes_to_each_and_reads_its_own_write(self):
        for way in WAYS:
            with self.subTest(primary=way):
                nodes = self.nodes(way, *WAYS)
                for row, node in enumerate(nodes * 2, 2):
                    self.assertEqual(self.writer(node).sql(insert(row), ROWS), [[x] for x in range(1, row + 1)])
                self.assert_sound(nodes, list(range(1, 10)))
                self.assertEqual([self.counts(node)["commits"] for node in nodes], [0, 2, 2, 2])
                self.assertIn("litefs_forward_taken_total 6", nodes[0].request("/metrics").text)

    def test_a_mount_without_passthrough(self):
        nodes = self.nodes("mount", "mount", fuse={"passthrough": "off"})
        for row, node in enumerate(nodes * 2, 2):
            self.writer(node).sql(insert(row))
        self.assert_sound(nodes, [1, 2, 3, 4, 5])

    def test_three_nodes_create_and_migrate_a_database_at_once(self):
        for way in WAYS:
            with self.subTest(way=way):
                nodes = self.nodes(way, way, way)
                for number, starting in enumerate([nodes[1:], nodes] * CREATIONS):
                    name = f"{number}.db"
                    writers = [self.writer(node, name) for node in starting]
                    for writer in writers:
                        writer.call("progress")  # it has started
                    for row, writer in enumerate(writers):
                        writer.send("sql", WAL, "BEGIN IMMEDIATE", CREATE, insert(row), "COMMIT")
                    for writer in writers:
                        writer.answer()
                        writer.kill()
                    self.assert_sound(nodes, list(range(len(writers))), name)

    def test_the_primarys_applications_go_on_with_a_database_that_a_replica_creates_and_writes(self):
        for way in WAYS:
            with self.subTest(way=way):
                primary, replica = nodes = self.nodes(way, way)
                early, migration = self.writer(primary, "new.db"), self.writer(replica, "new.db")
                self.assertEqual(early.sql("SELECT * FROM sqlite_master"), [])
                migration.sql(CREATE, "BEGIN IMMEDIATE", insert(1))
                late = self.writer(primary, "new.db")
                self.assertEqual(late.sql(ROWS), [])
                migration.sql("COMMIT")
                early.sql(insert(2))
                late.sql(insert(3))
                self.assert_sound(nodes, [1, 2, 3], "new.db")

    def test_six_writers_get_no_error_and_no_node_starves(self, ways=("serve",) * 3):
        nodes = self.nodes(*ways, durability={"replicas": 1, "timeout": "10m"})
        self.assertEqual(self.transfers(nodes, lambda: None), [])

    def test_six_writers_on_three_front_ends(self):
        self.test_six_writers_get_no_error_and_no_node_starves(WAYS)

    def test_transfers_through_handoffs_and_kills(self):
        nodes = self.nodes("serve", "serve", "serve", lease="raft", durability=PATIENT_QUORUM)

        def faults():
            make_primary(next(node for node in nodes if node is not primary_of(nodes)))
            for node in primary_of(nodes), nodes[1], nodes[2]:
                node.kill()
                node.start()
        self.transfers(nodes, faults)

    def until_progress(self, nodes, writers):
        """The primary's two writers count as one: they compete by SQLite's busy handler, which may starve either."""
        primary = primary_of(nodes)
        before = [writer.call("progress") for writer in writers]
        for number, node in enumerate(nodes):
            count = sum if node is primary else min
            until(lambda: count(writers[i].call("progress") - before[i] for i in (number, number + len(nodes))) > 20)

    def transfers(self, nodes, faults):
        self.writer(nodes[1]).sql(*BANK)
        until(lambda: all(node.read("app.db", "SELECT count(*) FROM accounts") == [(10,)] for node in nodes))
        writers = [self.writer(node) for node in nodes * 2]
        for number, writer in enumerate(writers):
            writer.call("start", f"w{number}")
        for _ in range(2):
            self.until_progress(nodes, writers)
            faults()
        for writer in writers:
            writer.send("stop")
        made, errors = (sum(lists, []) for lists in zip(*(writer.answer() for writer in writers)))
        until(lambda: len({node.position("app.db") for node in nodes}) == 1)
        self.assert_same(nodes)
        keys = [key for key, in nodes[0].sql("app.db", "SELECT key FROM transfers")]
        self.assertEqual((set(made) - set(keys), len(keys)), (set(), len(set(keys))))
        self.assertEqual(nodes[0].sql("app.db", "SELECT sum(balance) FROM accounts"), [(1000,)])
        self.assertNotIn("AssertionError()", errors)
        return errors


class Turns(ForwardCase):
    def test_a_transaction_that_has_read_what_another_node_has_changed_is_busy(self):
        primary, replica = self.nodes("serve", "serve")
        stale = self.writer(replica)
        stale.sql("BEGIN", ROWS)
        self.writer(primary).sql(insert(2))
        self.assert_fails(stale, "SQLITE_BUSY", insert(3))
        self.assertEqual(stale.sql("ROLLBACK", insert(3), ROWS), [[1], [2], [3]])

    def test_a_long_transaction_keeps_its_turn_while_others_wait(self):
        nodes = self.nodes("serve", "serve", "serve")
        migration = self.writer(nodes[1])
        migration.sql("BEGIN IMMEDIATE", insert(2))
        for node in nodes:
            self.assert_fails(self.writer(node), "SQLITE_BUSY", "PRAGMA busy_timeout=2000", insert(-1))
        migration.sql("COMMIT")
        self.assert_sound(nodes, [1, 2])
        self.assertFalse(nodes[0].logged("hold the write lock"))

    def test_the_primary_warns_of_turns_that_take_much_of_the_time(self):
        primary, replica = self.nodes("serve", "serve")
        writer = self.writer(replica)
        while not primary.logged("writes on replicas hold the write lock"):
            writer.sql("BEGIN IMMEDIATE", "UPDATE t SET x = x + 1")
            time.sleep(0.8)  # as the round trips of a far replica take
            writer.sql("COMMIT")
            time.sleep(1.2)  # the primary's task for the database ends
        self.assertRegex(primary.log.read_text(), "hold the write lock.*app.db.*proxy.always-forward")

    def test_a_mount_can_read_its_wal_index_after_each_promotion(self):
        nodes = self.nodes("mount", "mount")
        for node in nodes * 50:  # a handoff ends as a turn does, and needs no pause
            make_primary(node)
        self.assertEqual([node.logged("cannot check the WAL's checksums") for node in nodes], [0, 0])

    def test_a_frozen_replica_loses_its_turn(self):
        primary, replica = nodes = self.nodes("serve", "serve")
        stalled = self.writer(replica)
        stalled.sql("BEGIN IMMEDIATE", insert(2))
        replica.freeze()
        self.writer(primary).sql(insert(3))
        replica.process.send_signal(signal.SIGCONT)
        self.assert_fails(stalled, "SQLITE_IOERR", "COMMIT")
        self.assert_sound(nodes, [1, 3])

    def test_the_primary_may_forbid_a_node_to_write(self):
        primary, allowed, other = self.nodes("serve", "serve", "vfs")
        primary.stop()
        primary.configure(replication={"writers": [allowed.name]}).start()
        self.writer(allowed).sql(insert(2))
        other.until_rows([1, 2])  # an attempt before it has connected again would be a conflict
        self.assert_fails(self.writer(other), "SQLITE_READONLY", insert(3))
        other.until_logged(f"replication.writers on the primary does not name '{other.name}'")
        self.assertEqual([self.counts(other)[name] for name in ("conflicts", "refused")], [0, 1])

    def test_the_levels_that_wait_at_the_response_hold_a_forwarded_commit(self):
        primary, replica = self.nodes("serve", "serve", backup={"url": self.url, "interval": "1h"},
                                      durability={"level": "backup", "timeout": "10m"})
        self.writer(replica).sql(insert(2))
        self.writer(replica, "new.db").sql(CREATE, insert(3))
        for node in primary, replica:
            node.kill()
            shutil.rmtree(node.data)
        self.assertEqual([self.rows_in(self.restore(name)) for name in ("app.db", "new.db")], [[1, 2], [3]])

    def test_keys_that_exclude_forwarding_are_named(self):
        node = self.node(**FORWARD, lease={"candidate": False}, replication={"source": "http://127.0.0.1:1"})
        node.write_config()
        self.assertIn("needs a connection to the primary itself", node.litefs("config", "check").stdout)


class Checkpoints(ForwardCase):
    def test_an_embedded_replica_reports_a_checkpoint_busy_without_its_timeout(self):
        primary, replica = nodes = self.nodes("vfs", "vfs")
        writer = self.writer(replica)
        for name, mode in CHECKPOINTS.items():
            for before in ROWS, insert(2 * mode):
                self.assertEqual(writer.sql(PATIENT, before, f"PRAGMA wal_checkpoint({name})")[0][0], 1)
            for before in ROWS, insert(2 * mode + 1):
                self.assertEqual(writer.call("checkpoint", f"{PATIENT}; {before}", mode), sqlite3.SQLITE_BUSY)
        until(lambda: writer.sql("PRAGMA wal_checkpoint(PASSIVE)")[0][0] == 0)
        on_primary = self.writer(primary)
        on_primary.sql(insert(8))
        until(lambda: on_primary.sql("PRAGMA wal_checkpoint(TRUNCATE)") == [[0, 0, 0]])
        self.assert_sound(nodes, list(range(1, 9)))

    def test_others_write_while_a_checkpoint_of_an_embedded_replica_is_in_its_busy_handler(self):
        primary, replica = nodes = self.nodes("vfs", "vfs")
        housekeeper = self.writer(replica)
        script = f"{PATIENT}; DELETE FROM t WHERE x = 2; {insert(2)}"
        # While the node itself checkpoints, SQLite calls no handler.
        until(lambda: housekeeper.call("checkpoint", script, CHECKPOINTS["TRUNCATE"], True) == "paused")
        self.writer(primary).sql(PATIENT, insert(3))
        self.writer(replica).sql(PATIENT, insert(4))
        self.assertEqual(housekeeper.call("go on"), sqlite3.SQLITE_BUSY)
        self.assert_sound(nodes, [1, 2, 3, 4])


class Halt(ForwardCase):
    def test_the_lock_file_lets_programs_without_the_library_write(self):
        primary, replica = nodes = self.nodes("mount", "mount")
        writer = self.writer(replica, run=None)
        self.assert_fails(writer, "SQLITE_IOERR", insert(-1))
        with open(replica.mount / "app.db-lock", "r+b") as lock:
            fcntl.fcntl(lock, fcntl.F_OFD_SETLKW, HALT_BYTE)
            self.assertEqual(writer.sql(insert(2), insert(3), ROWS), [[1], [2], [3]])
            self.assert_busy(self.writer(primary, run=None))
        self.writer(primary).sql(insert(4))
        self.assert_sound(nodes, [1, 2, 3, 4])

    def test_run_holds_it_as_long_as_its_command(self):
        for way in "serve", "mount":
            with self.subTest(way=way):
                primary, replica = nodes = self.nodes(way, way)
                writer = self.writer(replica, run=["-with-halt-lock-on", replica.mount / "app.db"])
                writer.sql(insert(2))
                self.assert_busy(self.writer(primary))
                writer.sql(insert(3))
                writer.kill()
                self.writer(primary).sql(insert(4))
                self.assert_sound(nodes, [1, 2, 3, 4])

    def test_a_process_that_the_command_leaves_behind_does_not_hold_it(self):
        for way in "serve", "mount":
            with self.subTest(way=way):
                primary, replica = nodes = self.nodes(way, way)
                left = self.succeeds(replica, "run", "-with-halt-lock-on", replica.mount / "app.db", "--",
                                     "sh", "-c", "sleep 3600 > /dev/null 2>&1 & echo $!")
                self.addCleanup(os.kill, int(left), signal.SIGKILL)
                self.writer(primary).sql(insert(2))
                self.assert_sound(nodes, [1, 2])

    def test_a_command_that_has_lost_it_cannot_write(self):
        for way in "serve", "mount":
            with self.subTest(way=way):
                primary, replica = nodes = self.nodes(way, way)
                writer = self.writer(replica, run=["-with-halt-lock-on", replica.mount / "app.db"])
                writer.sql(insert(2))
                primary.stop()
                primary.start()
                replica.until_logged("the HALT lock is lost")
                self.writer(primary).sql(insert(3))
                replica.until_rows([1, 2, 3])
                self.assert_fails(writer, "SQLITE_BUSY", "PRAGMA busy_timeout=300", insert(-1))
                replica.until_logged("its HALT lock is lost")
                if way == "mount":
                    writer.kill()
                self.writer(replica).sql(insert(4))
                self.assert_sound(nodes, [1, 2, 3, 4])


main()
