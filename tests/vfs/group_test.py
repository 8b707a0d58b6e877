"""durability.at: group, and the queue of writers."""

import json
import os
import select
import signal
import subprocess
import sys
from pathlib import Path

from support.case import Case, main
from support.cluster import QUORUM, patient, primary_of, start_all
from support.node import CREATE, EXTENSION, ROWS, WAL, Node, insert, state_of, until

GROUP = {"replicas": 1, "at": "group", "timeout": "1h"}
# Runs each line [CONNECTION, SQL] on that connection's thread, and answers [CONNECTION, rows or an error's name].
# "FLOOD" inserts rows until "HALT" or an error, and answers with those that were confirmed, and the error.
APPLICATION = """
import itertools, json, os, queue, sqlite3, sys, threading
loader = sqlite3.connect(":memory:")
loader.enable_load_extension(True)
loader.load_extension(sys.argv[1])
loader.execute("SELECT litefs_role()")
queues, rows, halts = {}, itertools.count(1000), threading.Event()
def flood(db):
    confirmed = []
    try:
        while not halts.is_set():
            db.execute("INSERT INTO t VALUES(?)", (row := next(rows),))
            confirmed.append(row)
    except sqlite3.Error as error:
        return confirmed, error.sqlite_errorname
    return confirmed, None
def serve(name, statements):
    db = sqlite3.connect("file:app.db?vfs=litefs", uri=True, timeout=3600, isolation_level=None)
    for sql in iter(statements.get, None):
        try:
            answer = flood(db) if sql == "FLOOD" else db.execute(sql).fetchall()
        except sqlite3.Error as error:
            answer = error.sqlite_errorname if error.sqlite_errorname != "SQLITE_ERROR" else str(error)
        with printing:
            print(json.dumps([name, answer]), flush=True)
printing = threading.Lock()
for name, sql in map(json.loads, sys.stdin):
    if sql == "HALT":
        halts.set()
        continue
    if name not in queues:
        queues[name] = queue.Queue()
        threading.Thread(target=serve, args=(name, queues[name]), daemon=True).start()
    queues[name].put(sql)
"""
PIPES = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "bufsize": 0}


class Application:
    def __init__(self, process):
        self.process, self.answers = process, {}

    def begin(self, name, sql):
        self.process.stdin.write(json.dumps([name, sql]).encode() + b"\n")

    def answer(self, name):
        while name not in self.answers:
            self.answers.update([json.loads(self.process.stdout.readline())])
        return self.answers.pop(name)

    def run(self, name, *statements):
        return [self.begin(name, sql) or self.answer(name) for sql in statements][-1]

    def has_answered(self):
        return bool(self.answers or select.select([self.process.stdout], [], [], 0)[0])


class Host(Node):
    """A node in the process of its application."""

    def command(self, flags):
        self.environment["LITEFS_CONFIG"] = str(self.config_file)
        return [sys.executable, "-c", APPLICATION, EXTENSION]

    def start(self, wait=True):
        super().start(wait, **PIPES)
        self.application = Application(self.process)
        return self

    def end(self, ending=None):
        with self.process:
            return super().end(ending)

    def stop(self):
        self.kill()


class Group(Case):
    node_class, way = Host, "vfs"

    def begin(self, journal=WAL, **durability):
        primary, replica = self.cluster(2, durability={**GROUP, **durability})
        self.assertEqual(primary.application.run("first", journal, CREATE, insert(1)), [])
        return primary, replica

    def second_process(self, node):
        process = self.enterContext(node.spawn(node.command([]), **PIPES))
        self.addCleanup(process.kill)
        return Application(process)

    def test_commits_wait_together_and_so_does_a_reader_who_asks(self):
        primary, replica = self.begin()
        rows = [1]
        for application in primary.application, self.second_process(primary):
            replica.freeze()
            for name in "abc":
                rows.append(len(rows) + 1)
                application.begin(name, insert(rows[-1]))
            until(lambda it=application: len(it.run("reader", ROWS)) == len(rows))
            application.begin("reader", "SELECT litefs_confirm()")
            self.assertEqual(application.run("other", "SELECT 1"), [[1]])
            self.assertFalse(application.has_answered())
            replica.process.send_signal(signal.SIGCONT)
            self.assertEqual([application.answer(name) for name in (*"abc", "reader")], [[], [], [], [[1]]])
        until(lambda: sorted(replica.application.run("reader", ROWS)) == [[row] for row in rows])

    def test_a_commit_and_a_read_that_no_replica_has_fail(self):
        primary, replica = self.cluster(2, durability={**GROUP, "timeout": "50ms"})
        application = primary.application
        application.run("first", "PRAGMA litefs_durability='timeout=1h'", WAL, CREATE)
        replica.kill()
        self.assertEqual(application.run("writer", insert(1)), "SQLITE_IOERR_FSYNC")
        self.assertEqual(application.run("reader", ROWS), [[1]])
        self.assertIn("may not last", application.run("reader", "SELECT litefs_confirm()"))
        self.assertIn("no schema", application.run("reader", "SELECT litefs_confirm('temp')"))

    def test_a_confirmation_covers_attached_databases_and_needs_no_read(self):
        primary, replica = self.begin()
        application, attach = primary.application, "ATTACH 'file:tenant.db?vfs=litefs' AS tenant"
        self.assertEqual(application.run("fresh", "SELECT litefs_confirm()"), [[1]])
        application.run("writer", attach, "PRAGMA tenant.journal_mode=WAL", "CREATE TABLE tenant.u(x)")
        application.run("reader", attach)
        replica.freeze()
        application.begin("writer", "INSERT INTO u VALUES(1)")
        until(lambda: application.run("reader", "SELECT * FROM t, u"))
        self.assertEqual(application.run("reader", "SELECT litefs_confirm('main')"), [[1]])
        application.begin("reader", "SELECT litefs_confirm()")
        self.assertEqual(application.run("fresh", ROWS, "SELECT litefs_confirm()"), [[1]])
        self.assertFalse(application.has_answered())
        replica.process.send_signal(signal.SIGCONT)
        self.assertEqual([application.answer("writer"), application.answer("reader")], [[], [[1]]])

    def test_a_commit_with_a_super_journal_fails_too(self):
        for at in "group", "response":
            rules = [{"match": "other*", "level": "async"}]
            primary, replica = self.cluster(2, durability={**GROUP, "at": at, "timeout": "50ms", "databases": rules})
            application = primary.application
            application.run("first", "PRAGMA litefs_durability='timeout=1h'", WAL, CREATE)
            replica.kill()
            others = [f"ATTACH 'other{number}.db' AS other{number}" for number in (1, 2)]
            writes = [insert(1), "CREATE TABLE other1.t(x)", "CREATE TABLE other2.t(x)"]
            self.assertEqual(application.run("writer", *others, "BEGIN", *writes), [])
            self.assertIn("SQLITE_IOERR", application.run("writer", "COMMIT"))

    def test_a_connection_that_keeps_its_lock_waits_before_it_commits(self):
        primary, replica = self.begin("PRAGMA journal_mode=DELETE")
        replica.freeze()
        before = state_of(primary, "app.db")
        primary.application.begin("writer", insert(2))
        until(lambda: state_of(primary, "app.db")["log_bytes"] > before["log_bytes"])
        self.assertEqual(state_of(primary, "app.db")["position"], before["position"])
        self.assertFalse(primary.application.has_answered())
        replica.process.send_signal(signal.SIGCONT)
        self.assertEqual(primary.application.answer("writer"), [])

    def test_plain_files_and_a_mount_wait_as_at_the_commit(self):
        self.node_class = Node
        for self.way in "serve", "mount":
            primary, replica = self.pair(durability=GROUP)
            reader = self.connection(primary, ROWS)
            replica.freeze()
            before = state_of(primary, "app.db")["log_bytes"]
            writer = self.enterContext(subprocess.Popen(
                [primary.program, "run", "--", "sqlite3", "-cmd", ".timeout 3600000", primary.mount / "app.db",
                 insert(2)], cwd=primary.directory))
            self.addCleanup(writer.kill)
            until(lambda it=primary, least=before: state_of(it, "app.db")["log_bytes"] > least)
            self.assertEqual((writer.poll(), reader.execute(ROWS).fetchall()), (None, [(1,)]))
            replica.process.send_signal(signal.SIGCONT)
            self.assertEqual(writer.wait(), 0)

    def flood(self, application, until_true):
        """Returns the confirmed rows of eight writers, and their errors."""
        for name in range(8):
            application.run(name, "PRAGMA synchronous=OFF")
        for name in range(8):
            application.begin(name, "FLOOD")
        until(until_true)
        application.begin(None, "HALT")
        confirmed, errors = zip(*map(application.answer, range(8)))
        return {row for rows in confirmed for row in rows}, set(errors)

    def test_the_wal_restarts_among_writers_that_never_pause(self):
        primary, replica = self.begin()
        wal, salts = os.open(primary.mount / "app.db-wal", os.O_RDONLY), set()
        self.addCleanup(os.close, wal)
        confirmed, errors = self.flood(primary.application, lambda: salts.add(os.pread(wal, 8, 16)) or len(salts) > 3)
        self.assertEqual(errors, {None})
        until(lambda: {row for row, in replica.application.run("reader", ROWS)} == {1, *confirmed})

    def test_a_handoff_leaves_no_commit_in_doubt(self):
        durability = {**QUORUM, "at": "group", "timeout": "1h"}
        nodes = start_all(patient(self.cluster(3, "raft", False, durability=durability)))
        former = primary_of(nodes)
        former.application.run("first", WAL, CREATE)

        def hand_off():
            return len(former.application.run("reader", ROWS)) > 50 and former.litefs("handoff").returncode == 0

        confirmed, errors = self.flood(former.application, hand_off)
        self.assertLessEqual(errors, {None, "SQLITE_READONLY"})
        self.assertEqual({row for row, in primary_of(nodes).application.run("reader", ROWS)}, confirmed)
        self.assertIn("only the primary", former.application.run("reader", "SELECT litefs_confirm()"))

    def test_a_writer_waits_in_the_queue_and_within_its_busy_timeout(self):
        primary, _ = self.begin(at="commit")
        application, second = primary.application, self.second_process(primary)
        application.run("first", "BEGIN IMMEDIATE")
        self.assertEqual(second.run("hasty", "PRAGMA busy_timeout=30", insert(-1)), "SQLITE_BUSY")
        second.begin("patient", insert(2))
        until(lambda: waits_in_index(second.process.pid))
        application.run("first", "COMMIT")
        self.assertEqual(second.answer("patient"), [])


def waits_in_index(pid):
    """Whether a thread is in a system call whose first argument is the futex of a wal-index."""
    maps = Path(f"/proc/{pid}/maps").read_text().splitlines()
    futexes = {hex(int(line.split("-")[0], 16) + 120) for line in maps if line.endswith("-shm")}
    return any(futexes & set(call.read_text().split()[1:2]) for call in Path(f"/proc/{pid}/task").glob("*/syscall"))


if __name__ == "__main__":
    main()
