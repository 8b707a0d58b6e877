"""What can go wrong between a replica's writer, its node and the primary."""

import fcntl
import os
import random
import signal
import socket
import struct
import subprocess

from forwarding import BANK, PATIENT_QUORUM, Failure, ForwardCase
from support.case import main
from support.cluster import make_primary, primary_of, start_all
from support.node import CREATE, ROWS, WAL, insert, until

KILLS = int(os.environ.get("LITEFS_KILLS", "30"))
# As lib/preload/protocol.h has them.
BEGIN_REQUEST, BORROW_ANSWER = struct.pack("IIQ24x", 1, 4, 0), struct.pack("Q", 2)
SECOND_HEADERS_CHANGE_COUNTER, WRITE_LOCK_BYTE = 56, 120  # in a wal-index
AT_RESPONSE = {"replicas": 1, "at": "response", "timeout": "10m"}
BLOBS = "CREATE TABLE IF NOT EXISTS blobs(x)"


def blobs(count):
    return (f"WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < {count}) "
            "INSERT INTO blobs SELECT randomblob(3000) FROM n")


def unread_bytes(node):
    """The most that one of its peers has sent it, and that it has not read."""
    listing = subprocess.check_output(["ss", "-Htn", "state", "established", f"sport = :{node.port}"], text=True)
    return max((int(line.split()[0]) for line in listing.splitlines()), default=0)


def has_unread_request(writer):
    """Whether the writer has sent its node something that the node has not read."""
    listing = subprocess.check_output(["ss", "-Hxp"], text=True)
    return any(f"pid={writer.process.pid}," in line and line.split()[3] != "0" for line in listing.splitlines())


def is_write_lock_exclusive(node):
    with open(node.data / "db/app.db-shm", "rb") as index:
        holder = fcntl.fcntl(index, fcntl.F_GETLK, struct.pack("hhqqi4x", fcntl.F_RDLCK, 0, WRITE_LOCK_BYTE, 1, 0))
    return struct.unpack_from("h", holder) == (fcntl.F_WRLCK,)


def is_checkpointed(node):
    frames, backfilled = struct.unpack_from("16xI76xI", (node.data / "db/app.db-shm").read_bytes())
    return frames == backfilled


class Transactions(ForwardCase):
    def test_one_that_spills_and_rolls_back_to_a_savepoint_is_proposed_once(self):
        for way in "serve", "vfs":
            nodes = self.nodes("serve", way)
            self.writer(nodes[1]).sql("PRAGMA cache_size=5", "BEGIN", BLOBS, blobs(200), "SAVEPOINT s", blobs(300),
                                      "UPDATE blobs SET x = randomblob(3000)", "ROLLBACK TO s", insert(2),
                                      "UPDATE blobs SET x = randomblob(3000)", "COMMIT")
            self.assert_sound(nodes, [1, 2])
            self.assertEqual(self.counts(nodes[0])["taken"], 1)

    def test_padding_passes(self):
        for way in "serve", "vfs":
            nodes = self.nodes("serve", way)
            self.writer(nodes[1], query="psow=0").sql("PRAGMA synchronous=FULL", *map(insert, range(2, 9)))
            self.assert_sound(nodes, list(range(1, 9)))

    def test_padding_that_a_sync_cuts_anywhere_damages_no_page_on_a_mount(self):
        nodes = self.nodes("mount", "mount", durability={"replicas": 1, "timeout": "10m"})
        for node in nodes:
            name = node.name + ".db"
            nodes[0].sql(name, "PRAGMA page_size=512", WAL, CREATE, "CREATE TABLE texts(x)")
            nodes[1].reach(nodes[0], name)
            writer, dice = self.writer(node, name, query="psow=0"), random.Random(1)
            texts = ["x" * dice.choice((30, 300, 2500)) for _ in range(300)]
            writer.sql("PRAGMA synchronous=FULL", "PRAGMA wal_autocheckpoint=0",
                       *(f"INSERT INTO texts VALUES('{text}')" for text in texts))
            writer.call("close")
            nodes[1].reach(nodes[0], name)
            for each in nodes:
                self.assertEqual(each.sql(name, "PRAGMA integrity_check"), [("ok",)])
                self.assertTrue(each.sql(name, "SELECT x FROM texts") == [(text,) for text in texts])

    def test_vacuum_and_checkpoints_of_the_application_leave_the_copies_equal(self):
        nodes = self.nodes("serve", "serve")
        writer = self.writer(nodes[1])
        for row, mode in enumerate(("PASSIVE", "RESTART", "TRUNCATE"), 2):
            writer.sql("PRAGMA busy_timeout=600000", BLOBS, blobs(50), "DELETE FROM blobs", "VACUUM", insert(row),
                       "PRAGMA busy_timeout=1", f"PRAGMA wal_checkpoint({mode})")
        self.assert_sound(nodes, [1, 2, 3, 4])

    def test_one_that_changes_nothing_makes_no_record(self):
        nodes = self.nodes("serve", "serve")
        before = nodes[0].position("app.db")
        self.writer(nodes[1]).sql("PRAGMA user_version=0", "BEGIN IMMEDIATE", "COMMIT")
        self.assertEqual(nodes[0].position("app.db"), before)
        self.writer(nodes[1]).sql(insert(2))
        self.assert_sound(nodes, [1, 2])

    def test_the_wal_stays_bounded_under_a_writer_that_never_pauses(self):
        for way in "serve", "mount", "vfs":
            nodes = self.nodes("serve", way)
            self.writer(nodes[1]).sql("PRAGMA synchronous=OFF", BLOBS, blobs(250),
                                      *["UPDATE blobs SET x = zeroblob(2990) || randomblob(10)"] * 75)
            self.assertLess((nodes[1].data / "db/app.db-wal").stat().st_size, 40 << 20, way)
            self.assert_sound(nodes)

    def test_a_lone_writer_that_reads_first_has_no_conflict_after_a_checkpoint(self):
        for way in "serve", "mount", "vfs":
            nodes = self.nodes("serve", way)
            writer = self.writer(nodes[1])
            for statement in BLOBS, blobs(1500), insert(2):
                until(lambda: is_checkpointed(nodes[1]))
                writer.sql("BEGIN", ROWS, statement, "COMMIT")
            self.assert_sound(nodes, [1, 2])

    def test_threads_of_one_process_write(self):
        nodes = self.nodes("serve", "serve")
        writer = self.writer(nodes[1])
        writer.sql(*BANK)
        writer.call("start", "a", "b", "c")
        until(lambda: writer.call("progress") > 100)
        made, errors = writer.call("stop")
        self.assertEqual((nodes[0].sql("app.db", "SELECT count(*) FROM transfers"), errors), ([(len(made),)], []))

    def test_of_two_that_deadlock_on_attached_databases_one_is_busy(self):
        nodes = self.nodes("serve", "serve", "serve")
        self.writer(nodes[0], "other.db").sql(WAL, CREATE, insert(1))
        writers = [self.writer(node) for node in nodes[1:]]
        for node, writer, schema in zip(nodes[1:], writers, ("main", "other")):
            node.until_rows([1], "other.db")
            writer.sql(f"ATTACH '{node.mount}/other.db' AS other", "BEGIN", f"INSERT INTO {schema}.t VALUES(2)")
        self.assert_fails(writers[0], "SQLITE_BUSY", "PRAGMA busy_timeout=100", "INSERT INTO other.t VALUES(3)")
        writers[0].sql("ROLLBACK")
        writers[1].sql("INSERT INTO main.t VALUES(3)", "COMMIT")
        self.assert_sound(nodes, [1, 3])


class Writers(ForwardCase):
    def test_one_without_the_library_is_always_refused(self):
        nodes = self.nodes("serve", "serve")
        writer, stranger = self.writer(nodes[1]), self.writer(nodes[1], run=None)
        writer.sql(*BANK)
        writer.call("start", "a")
        while writer.call("progress") < 200:
            self.assert_fails(stranger, "SQLITE_BUSY", "PRAGMA busy_timeout=0", insert(-1))
        self.assertEqual(writer.call("stop")[1], [])
        self.assert_sound(nodes, [1])

    def test_kills_leave_the_copies_equal(self):
        nodes = self.nodes("serve", "serve")
        self.writer(nodes[1]).sql(*BANK)
        for number in range(KILLS):
            writer = self.writer(nodes[1])
            writer.call("start", f"w{number}")
            least = random.randint(1, 20)
            until(lambda: writer.call("progress") >= least)
            writer.kill()
        self.assert_sound(nodes)
        self.assertEqual(nodes[1].sql("app.db", "SELECT sum(balance) FROM accounts"), [(1000,)])

    def test_the_child_of_a_dead_one_keeps_nothing(self):
        nodes = self.nodes("serve", "serve")
        writer = self.writer(nodes[1])
        writer.sql("BEGIN IMMEDIATE", insert(-1))
        self.addCleanup(os.kill, writer.call("fork"), signal.SIGKILL)
        writer.kill()
        self.writer(nodes[1]).sql(insert(2))
        self.assert_sound(nodes, [1, 2])

    def test_a_stalled_one_is_refused_though_another_has_made_the_same_change(self):
        nodes = self.nodes("serve", "serve", "serve", replication={"turn-timeout": "1s"})
        stalled, other = self.writer(nodes[1]), self.writer(nodes[0])
        stalled.sql("BEGIN IMMEDIATE", insert(2))
        other.sql(insert(2))
        self.assert_fails(stalled, "SQLITE_IOERR", "COMMIT")
        self.assertEqual(self.counts(nodes[1])["refused"], 1)
        self.assert_sound(nodes, [1, 2])

    def test_one_that_has_read_and_is_too_late_for_the_lent_lock_gets_it_again(self):
        def misses_loan():
            """False: the node has refused the writer, as the primary's turn has not come in time."""
            before = self.counts(replica)
            writer.sql("BEGIN", ROWS)
            replica.freeze()
            writer.send("sql", insert(2), "COMMIT")
            until(lambda: has_unread_request(writer))
            writer.process.send_signal(signal.SIGSTOP)
            os.waitid(os.P_PID, writer.process.pid, os.WSTOPPED)
            replica.process.send_signal(signal.SIGCONT)
            until(lambda: any(self.counts(replica)[name] > before[name] for name in ("waits", "conflicts")))
            until(lambda: is_write_lock_exclusive(replica))
            writer.process.send_signal(signal.SIGCONT)
            try:
                writer.answer()
            except Failure as failure:
                self.assertGreater(self.counts(replica)["conflicts"], before["conflicts"], failure)
                writer.sql("ROLLBACK")
                return False
            return True

        for way in "serve", "vfs":
            with self.subTest(way):
                _, replica = nodes = self.nodes("serve", way)
                writer = self.writer(replica)
                until(misses_loan)
                self.assert_sound(nodes, [1, 2])

    def test_one_that_may_only_read_gets_no_turn(self):
        _, replica = self.nodes("serve", "serve")

        def answer_to_begin(mode):
            with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as link:
                link.connect(str(replica.mount / ".commit.sock"))
                with open(replica.mount / "app.db-shm", mode) as index:
                    socket.send_fds(link, [BEGIN_REQUEST + b"app.db"], [index.fileno()])
                return link.recv(8)
        self.assert_fails(self.writer(replica, query="mode=ro"), "SQLITE_READONLY", insert(2))
        self.assertEqual(answer_to_begin("rb"), b"")
        self.assertEqual(self.counts(replica)["waits"], 0)
        until(lambda: answer_to_begin("r+b") == BORROW_ANSWER)

    def test_a_commit_whose_sync_fails_is_applied(self):
        for way in "serve", "vfs":
            nodes = self.nodes("serve", way)
            writer = self.writer(nodes[1])
            writer.sql("PRAGMA synchronous=FULL", insert(2))
            writer.call("fail_syncs")
            self.assert_fails(writer, "SQLITE_IOERR_FSYNC", insert(3))
            self.assert_sound(nodes, [1, 2, 3])

    def test_a_reader_gets_past_a_torn_header_without_the_primary(self):
        primary, replica = nodes = self.nodes("serve", "serve")
        writer, reader = self.writer(replica), self.writer(replica)
        reader.sql(ROWS)
        writer.sql("BEGIN IMMEDIATE", insert(-1))
        primary.freeze()
        with open(replica.mount / "app.db-shm", "r+b") as index:
            os.pwrite(index.fileno(), b"torn", SECOND_HEADERS_CHANGE_COUNTER)
        writer.kill()
        self.assertEqual(reader.sql(ROWS), [[1]])
        primary.process.send_signal(signal.SIGCONT)
        reader.sql(insert(2))
        self.assert_sound(nodes, [1, 2])

    def test_one_whose_commit_gets_past_the_node_is_found_out(self):
        nodes = self.nodes("serve", "vfs")
        writer, stranger = self.writer(nodes[1]), self.connection(nodes[1], "PRAGMA busy_timeout=0")

        def gets_in():
            writer.sql("BEGIN IMMEDIATE", "COMMIT")
            try:
                return stranger.execute(insert(-1))
            except stranger.OperationalError:
                return None
        until(gets_in)
        nodes[1].until_rows([1])
        self.assertEqual(self.lost_rows(nodes[1]), [[-1, 1]])


class Nodes(ForwardCase):
    def waiting_commit(self, way="serve", timeout="10m"):
        """A commit on a replica that the primary has logged, and that waits for a frozen replica."""
        nodes = self.nodes("serve", way, "serve", durability={"replicas": 2, "timeout": timeout})
        writer = self.writer(nodes[1])
        writer.sql("BEGIN IMMEDIATE", insert(2))
        nodes[2].freeze()
        before = nodes[1].output("log", "list", "app.db")
        writer.send("sql", "COMMIT")
        until(lambda: nodes[1].output("log", "list", "app.db") != before)
        return nodes, writer

    def test_nobody_sees_a_commit_that_waits(self):
        nodes, writer = self.waiting_commit()
        self.assertEqual([node.read("app.db", ROWS) for node in nodes], [[(1,)]] * 3)
        nodes[2].process.send_signal(signal.SIGCONT)
        writer.answer()
        self.assert_sound(nodes, [1, 2])

    def test_a_commit_whose_writer_has_died_is_applied(self):
        nodes, writer = self.waiting_commit()
        writer.kill()
        nodes[2].process.send_signal(signal.SIGCONT)
        self.assert_sound(nodes, [1, 2])

    def test_the_next_writer_on_the_primary_waits_for_the_commit_of_one_that_has_died(self):
        for way in "serve", "vfs":
            primary, replica = nodes = self.nodes(way, "serve", durability={"replicas": 1, "timeout": "10m"})
            dying, heir = self.writer(primary), self.writer(primary)
            heir.sql(insert(2))
            replica.freeze()
            before = primary.output("log", "list", "app.db")
            dying.send("sql", insert(3))
            until(lambda: primary.output("log", "list", "app.db") != before)
            dying.kill()
            self.assert_busy(heir)
            heir.send("sql", "PRAGMA busy_timeout=600000", insert(4))
            replica.process.send_signal(signal.SIGCONT)
            heir.answer()
            self.assert_sound(nodes, [1, 2, 3, 4])

    def test_recovery_finds_no_commit_after_node_and_writer_have_died(self):
        for way in "serve", "vfs":
            nodes, writer = self.waiting_commit(way)
            writer.process.send_signal(signal.SIGSTOP)
            nodes[1].kill()
            writer.kill()
            self.assertEqual(self.rows_in(nodes[1].data / "db/app.db"), [1])
            nodes[2].process.send_signal(signal.SIGCONT)
            nodes[1].start()
            self.assert_sound(nodes, [1, 2])

    def test_an_unknown_outcome_is_told_from_a_refusal(self):
        nodes, writer = self.waiting_commit("vfs", timeout="3s")
        nodes[0].kill()
        with self.assertRaisesRegex(Failure, "SQLITE_IOERR_FSYNC"):
            writer.answer()
        nodes[2].kill()
        nodes[0].configure(lease={"replica-wait": 0}).start()
        nodes[1].until_rows([1, 2])
        self.assert_fails(writer, "SQLITE_IOERR_WRITE", insert(3))
        self.assertEqual([self.counts(nodes[1])[name] for name in ("unknown", "refused")], [1, 1])

    def test_a_commit_that_the_lost_primary_had_taken_succeeds_with_the_next(self):
        for way in "serve", "mount", "vfs":
            nodes, writer = self.waiting_commit(way)
            nodes[0].kill()
            nodes[2].process.send_signal(signal.SIGCONT)
            nodes[0].start()
            writer.answer()
            self.assert_sound(nodes, [1, 2])

    def test_one_that_it_had_not_is_refused_though_the_same_change_has_its_place(self):
        primary, replica, _ = nodes = self.nodes("serve", "serve", "serve",
                                                 durability={"replicas": 1, "timeout": "10m"})
        change = f"CREATE TABLE other AS SELECT x'{os.urandom(20000).hex()}'"
        writer = self.writer(replica)
        writer.sql("BEGIN IMMEDIATE", change)
        primary.freeze()
        writer.send("sql", "COMMIT")
        until(lambda: unread_bytes(primary) > 20000)
        replica.freeze()
        primary.kill()
        self.writer(primary.configure(lease={"replica-wait": 0}).start()).sql(change)
        replica.process.send_signal(signal.SIGCONT)
        with self.assertRaisesRegex(Failure, "SQLITE_IOERR_WRITE"):
            writer.answer()
        replica.until_logged("has not happened: another transaction has taken its place")
        self.assert_sound(nodes)

    def test_a_commit_that_waits_does_not_hold_up_its_nodes_promotion(self):
        nodes, writer = self.waiting_commit()
        nodes[0].kill()
        nodes[2].process.send_signal(signal.SIGCONT)
        until(lambda: nodes[1].litefs("promote", "--force").returncode == 0)
        with self.assertRaisesRegex(Failure, "SQLITE_IOERR"):
            writer.answer()
        nodes[1].until_rows([1, 2])

    def test_a_last_close_just_before_a_turn_is_not_taken_for_another_programs_write(self):
        primary, replica = nodes = self.nodes("serve", "serve", durability=AT_RESPONSE)
        local, far = self.writer(primary), self.writer(replica)
        for row in range(2, 402, 2):
            local.send("sql", insert(row))
            local.send("close")
            far.sql(insert(row + 1))
            for _ in range(2):
                local.answer()
        self.assert_sound(nodes, list(range(1, 402)))
        self.assertFalse(primary.logged("hashing the whole database"))

    def test_a_database_is_not_evicted_during_a_turn(self):
        primary, replica = nodes = self.nodes("serve", "serve")
        for node in nodes:
            node.stop()
            node.prefix = ["prlimit", "--nofile=256"]
        writer = self.writer(start_all(nodes)[1])
        writer.sql("BEGIN IMMEDIATE", insert(2))
        for number in range(100):
            primary.sql(f"{number}.db", "PRAGMA synchronous=OFF", WAL, CREATE, insert(1))
            replica.until_rows([1], f"{number}.db")
        self.assert_busy(self.writer(primary, run=None))
        writer.sql("COMMIT")
        self.assert_sound(nodes, [1, 2])

    def test_while_its_node_is_down_a_writer_reads_and_cannot_commit(self):
        nodes = self.nodes("serve", "serve")
        writer = self.writer(nodes[1])
        writer.sql("BEGIN IMMEDIATE", insert(-1))
        nodes[1].kill()
        nodes[1].start(wait=False)  # during the loan
        self.assert_fails(writer, "SQLITE_IOERR", "COMMIT")
        until(nodes[1].is_ready)
        nodes[1].kill()
        self.assertEqual(writer.sql(ROWS), [[1]])
        self.assert_fails(writer, "SQLITE_IOERR", insert(-1))
        nodes[1].start()
        writer.sql(insert(2))
        self.assert_sound(nodes, [1, 2])

    def test_a_handoff_waits_for_the_open_transaction(self):
        nodes = self.nodes("serve", "serve", "serve", lease="raft", durability=PATIENT_QUORUM)
        writers = [self.writer(node) for node in nodes]
        for row, successor in enumerate(nodes[1:] + nodes[:1], 2):
            for writer in writers:
                writer.sql(insert(row))
            make_primary(successor)
        self.assert_sound(nodes, [1, 2, 3, 4])
        replica = next(node for node in nodes if node is not primary_of(nodes))
        writer = writers[nodes.index(replica)]
        writer.sql("BEGIN IMMEDIATE", insert(5))
        self.assertIn("a replica has its turn", replica.litefs("promote").stderr)
        writer.sql("COMMIT")
        self.assert_sound(nodes, [1, 2, 3, 4, 5])

    def test_a_commit_during_a_handoff_succeeds_where_responses_wait(self):
        self.commit_during_handoff(durability=AT_RESPONSE)

    def test_a_commit_during_a_handoff_succeeds_at_the_level_backup(self):
        self.commit_during_handoff(backup={"url": self.url}, durability={"level": "backup", "timeout": "10m"})

    def commit_during_handoff(self, **sections):
        primary, replica, successor = nodes = self.nodes("serve", "serve", "serve", **sections)
        writer = self.writer(replica)
        writer.sql("BEGIN IMMEDIATE", insert(2))
        handoff = successor.spawn([successor.program, "promote", "-config", successor.config_file])
        until(lambda: primary.status()["role"] != "primary" or handoff.poll() is not None)
        writer.sql("COMMIT")
        handoff.wait()
        self.assert_sound(nodes, [1, 2])


main()
