"""Earlier states without a restore: `at=` in the extension, and the mount's folder `.at`."""

import contextlib
import datetime
import errno
import json
import os
import signal
import socket
import sqlite3
import subprocess
import sys
import time
from pathlib import Path

from support.backed_up import begin_without_backup, sync
from support.case import Case, main
from support.node import EXTENSION, until
from support.sandbox import NOBODY, without_capabilities

ROWS = "SELECT x FROM t ORDER BY x"
LARGE = ("CREATE TABLE t(id INTEGER PRIMARY KEY, x)",
         "WITH n(i) AS (VALUES (1) UNION ALL SELECT i + 1 FROM n WHERE i < 8000) "
         "INSERT INTO t SELECT i, randomblob(4000) FROM n")

# Runs each line [URI, statement] on a connection that stays open. Without a statement it closes the connection.
APPLICATION = """
import json, sqlite3, sys
loader = sqlite3.connect(":memory:")
loader.enable_load_extension(True)
loader.load_extension(sys.argv[1])
connections = {}
for line in sys.stdin:
    uri, statement = json.loads(line)
    try:
        if uri not in connections:
            connections[uri] = sqlite3.connect(uri, uri=True, isolation_level=None)
        answer = connections[uri].execute(statement).fetchall() if statement else connections.pop(uri).close()
    except sqlite3.Error as error:
        answer = f"{error.sqlite_errorname}: {loader.execute('SELECT litefs_message()').fetchone()[0]}"
    print(json.dumps(answer), flush=True)
"""


def moment():
    """A time after all that has been captured, and before all that follows."""
    time.sleep(0.003)
    now = datetime.datetime.now(datetime.timezone.utc)
    time.sleep(0.003)
    return now


def text_of(when):
    return when.isoformat(timespec="milliseconds")


def read_bytes_of(process):
    return int(Path(f"/proc/{process.pid}/io").read_text().split()[1])


def waits_for_mount(process):
    return "request_wait_answer" in Path(f"/proc/{process.pid}/wchan").read_text()


class Application:
    """A process that has loaded the extension with a node's configuration."""

    def __init__(self, case, node):
        node.write_config()
        environment = {**os.environ, "LITEFS_CONFIG": str(node.config_file), "LITEFS_LOG": str(node.log)}
        self.process = subprocess.Popen([sys.executable, "-c", APPLICATION, EXTENSION], env=environment, text=True,
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        case.addCleanup(self.end)
        self.run(":memory:", "SELECT 1")

    def end(self):
        if self.process.returncode is None:
            self.process.communicate()
            assert self.process.returncode == 0, self.process.returncode

    def run(self, uri, statement):
        """Returns the rows, or SQLite's code and the VFS's message."""
        print(json.dumps([uri, statement]), file=self.process.stdin, flush=True)
        return json.loads(self.process.stdout.readline())

    def write(self, *statements, database="app.db"):
        """Returns the position after them."""
        for statement in (*statements, "SELECT litefs_position()"):
            rows = self.run(f"file:{database}?vfs=litefs", statement)
            assert isinstance(rows, list), rows
        return rows[0][0]

    def past(self, at, statement=ROWS, database="app.db"):
        uri = f"file:{database}?vfs=litefs&at={at}"
        answer = self.run(uri, statement)
        if not str(answer).startswith("SQLITE_CANTOPEN"):
            self.run(uri, None)
        return answer


class PastCase(Case):
    def backup(self, **keys):
        # With this interval only a reader of the past makes the primary upload.
        return {"url": f"file://{self.top}/store", "interval": "1h", "stop-timeout": "10m", **keys}

    def damage_store(self):
        for path in (self.top / "store").rglob("*"):
            if path.is_file() and path.stat().st_size > 1 << 20:
                size = path.stat().st_size
                with open(path, "r+b") as file:
                    for offset in range(size // 20, size - size // 20, 100_000):
                        file.seek(offset)
                        file.write(b"damaged!")


class ThroughTheExtension(PastCase):
    def test_deleted_rows_come_back_in_the_owner_and_in_a_client(self):
        node = self.node(backup=self.backup())
        owner, client = Application(self, node), Application(self, node)
        owner.write("PRAGMA journal_mode=wal", "CREATE TABLE t(x UNIQUE)")
        for rows, application in enumerate((owner, client), 1):
            application.write(f"INSERT INTO t VALUES ({rows})")
            before = moment()
            application.write("DELETE FROM t", f"ATTACH 'file:app.db?vfs=litefs&at={text_of(before)}' AS old",
                              "BEGIN IMMEDIATE", "INSERT INTO t SELECT * FROM old.t", "COMMIT")
            self.assertEqual(application.run("file:app.db?vfs=litefs", ROWS), [[1], [2]][:rows])
            self.assertRegex(application.run("file:app.db?vfs=litefs", "DELETE FROM old.t"), "^SQLITE_READONLY")

    def test_each_way_to_name_a_state(self):
        application = Application(self, self.node(backup=self.backup()))
        position = application.write("CREATE TABLE t(x)", "INSERT INTO t VALUES (1)")
        before = moment()
        application.write("INSERT INTO t VALUES (2)")
        east = text_of(before.astimezone(datetime.timezone(datetime.timedelta(hours=2))))
        for at in (east, east.replace("T", "+"), east.replace("T", " "), east.replace("+", "%2B"),
                   east.replace("+", " "), east.replace("T", "%20"), text_of(before).replace("+00:00", "+UTC"),
                   f"txid:{position}", f"txid:{position[:16]}", f"txid:{int(position[:16], 16):x}"):
            self.assertEqual(application.past(at), [[1]], at)
        for at in ("now", "0s+ago", "0s ago", "0s%20ago"):
            self.assertEqual(application.past(at), [[1], [2]], at)

    def test_the_live_database_is_not_touched(self):
        node = self.node(backup=self.backup())
        application, live = Application(self, node), "file:app.db?vfs=litefs&cache=shared"
        position = application.write("CREATE TABLE t(x)", "INSERT INTO t VALUES (1)")
        self.assertEqual(application.past(f"txid:{position}"), [[1]])
        for statement in ("BEGIN EXCLUSIVE", "INSERT INTO t VALUES (2)"):
            self.assertEqual(application.run(live, statement), [])
        files = sorted(os.listdir(node.data / "db"))
        self.assertIn("app.db-journal", files)
        self.assertEqual(application.past(f"txid:{position}&cache=shared"), [[1]])
        self.assertRegex(application.past(f"txid:{position}", "INSERT INTO t VALUES (3)"), "^SQLITE_READONLY")
        self.assertEqual(sorted(os.listdir(node.data / "db")), files)
        self.assertEqual(application.run(live, "COMMIT"), [])

    def test_a_deleted_database_on_a_replica(self):
        nodes = self.cluster(2, start=False, backup=self.backup(interval="10ms"))
        primary, replica = (Application(self, node) for node in nodes)
        position = primary.write("CREATE TABLE t(x)", "INSERT INTO t VALUES (1)")
        until(lambda: replica.past(f"txid:{position}") == [[1]])
        before = moment()
        primary.run("file:app.db?vfs=litefs", None)
        self.assertEqual(primary.run(":memory:", "SELECT litefs_delete('app.db')"), [[1]])
        until(lambda: "SQLITE_CANTOPEN" in replica.past("now"))
        self.assertEqual(replica.past(text_of(before)), [[1]])
        self.assertFalse((nodes[0].data / "db/app.db").exists())

    def test_errors_name_their_cause(self):
        self.assertRegex(Application(self, self.node()).past("now"), "^SQLITE_CANTOPEN.*backup.url is not set")
        application = Application(self, self.node(backup=self.backup()))
        application.write("CREATE TABLE t(x)")
        for at, cause in (("teatime", "teatime"), ("", "time"), ("2200-01-01", "future"), ("txid:x", "not TXID"),
                          ("1d+ago", "app.db.* 20"), ("txid:ffff", "app.db")):
            self.assertRegex(application.past(at), f"^SQLITE_CANTOPEN: [^ ]*: .*{cause}")
        self.assertRegex(application.past("now", database="other.db"), "^SQLITE_CANTOPEN: [^ ]*: .*other.db")
        self.assertRegex(application.past("now", database="../app.db"), "^SQLITE_CANTOPEN.*does not lie in")

    def test_open_states_are_limited_and_shared(self):
        application = Application(self, self.node(backup=self.backup()))
        application.write("PRAGMA synchronous=off", "PRAGMA journal_mode=wal", "CREATE TABLE t(x)")
        uris = [f"file:app.db?vfs=litefs&at=txid:{application.write('INSERT INTO t VALUES (1)')}" for _ in range(65)]
        counts = [application.run(uri, "SELECT count(*) FROM t") for uri in uris]
        self.assertEqual(counts[:64], [[[rows]] for rows in range(1, 65)])
        self.assertRegex(counts[64], "^SQLITE_BUSY.*64 earlier states")
        self.assertEqual(application.run(uris[0] + "&mode=ro", ROWS), [[1]])
        application.run(uris[1], None)
        self.assertEqual(application.run(uris[64], "SELECT count(*) FROM t"), [[65]])

    def test_a_query_fetches_what_it_reads_and_finds_damage(self):
        node = self.node(backup=self.backup())
        (node.data / "db").mkdir(parents=True)
        with contextlib.closing(sqlite3.connect(node.data / "db/app.db", isolation_level=None)) as connection:
            for statement in LARGE:
                connection.execute(statement)
        owner, client = Application(self, node), Application(self, node)
        until(lambda: owner.past("now", "SELECT 1 FROM t LIMIT 1") == [[1]])
        before = read_bytes_of(client.process)
        # The connection stays open, because each open has the primary replace damaged objects.
        uri = "file:app.db?vfs=litefs&at=now"
        self.assertEqual(client.run(uri, "SELECT length(hex(x)) FROM t WHERE id = 5000"), [[8000]])
        self.assertLess(read_bytes_of(client.process) - before, 5 << 20)
        self.damage_store()
        self.assertRegex(client.run(uri, "SELECT sum(length(x)) FROM t"), "^SQLITE_IOERR_READ.*data/")


class OnTheMount(PastCase):
    def started(self, **sections):
        node = self.node(backup=self.backup()).configure(**sections).start()
        node.sql("app.db", "PRAGMA journal_mode=wal", "CREATE TABLE t(x UNIQUE)", "INSERT INTO t VALUES (1)")
        return node

    def after(self, node, database="app.db"):
        """The directory of a moment after this database's last commit."""
        node.position(database)
        return f".at/{text_of(moment())}"

    def shell(self, *words, prefix=(), **options):
        done = subprocess.run([*prefix, *words], text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, **options)
        return done.stdout.strip()

    def test_deleted_rows_come_back_with_and_without_passthrough(self):
        for passthrough in ("auto", "off"):
            node = self.started(fuse={"passthrough": passthrough}, backup={"url": f"file://{self.top}/{passthrough}"})
            before, position = self.after(node), node.position("app.db")
            node.sql("app.db", "DELETE FROM t")
            self.assertEqual(node.sql("app.db", f"ATTACH '{node.mount}/{before}/app.db' AS old",
                                      "INSERT INTO t SELECT x + 1 FROM old.t", ROWS), [(2,)])
            for txid in (position[:16], position.replace("/", ":")):
                self.assertEqual(node.sql(f".at/txid:{txid}/app.db", "PRAGMA mmap_size=1000000", ROWS), [(1,)])
            self.assertEqual(self.shell("cp", node.mount / before / "app.db", self.top / "copy.db"), "")
            self.assertEqual(self.shell("sqlite3", self.top / "copy.db", "PRAGMA integrity_check", ROWS), "ok\n1")

    def test_a_moment_lists_its_databases(self):
        primary, replica = self.cluster(2, backup=self.backup(interval="10ms"))
        (primary.mount / "a/b").mkdir(parents=True)
        for name in ("app.db", "a/b/gone.db"):
            primary.sql(name, "CREATE TABLE t(x)", "INSERT INTO t VALUES (1)")
        before = self.after(primary)
        sync(primary)  # a backup that begins after a deletion leaves the database out
        (primary.mount / "a/b/gone.db").unlink()
        primary.sql("new.db", "CREATE TABLE t(x)")
        later = self.after(primary, "new.db")
        for node in (primary, replica):
            self.assertEqual(sorted(os.listdir(node.mount / later)), ["app.db", "new.db"])
            self.assertEqual(self.shell("find", ".", cwd=node.mount / before).split(),
                             [".", "./a", "./a/b", "./a/b/gone.db", "./app.db"])
            self.assertEqual(node.sql(f"{before}/a/b/gone.db", ROWS), [(1,)])
            self.assertNotIn(".at", os.listdir(node.mount))
            self.assertEqual(os.listdir(node.mount / ".at"), [])
        for name in (f"{before}/new.db", f"{later}/a", f"{before}/app.db-wal", f"{before}/app.db-journal",
                     f"{before}/app.db-shm", ".at/1d ago/app.db", ".at/teatime", ".at/2200-01-01"):
            self.assertRaises(FileNotFoundError, os.stat, primary.mount / name)
        self.assertIn("lies in the future", primary.log.read_text())

    def test_an_open_file_keeps_its_state_while_its_time_moves(self):
        node = self.started()
        node.position("app.db")
        path = node.mount / ".at/now/app.db"
        with contextlib.closing(node.connect(path)) as old, open(path, "rb") as file:
            content = file.read()
            node.sql("app.db", "UPDATE t SET x = 2")
            node.position("app.db")
            script = f"sqlite3 app.db '{ROWS}'; sqlite3 app.db '{ROWS}'"
            self.assertEqual(self.shell("sh", "-c", script, cwd=node.mount / ".at/now"), "2\n2")
            until(lambda: node.sql(".at/now/app.db", ROWS) == [(2,)])
            self.assertEqual(old.execute(ROWS).fetchall(), [(1,)])
            self.assertEqual(os.pread(file.fileno(), len(content) + 1, 0), content)

    def test_nothing_can_be_changed(self):
        node = self.started(fuse={"other-files": "local"})
        top, past = node.mount, node.mount / self.after(node)
        file = past / "app.db"
        (top / "directory").mkdir()
        for change, *arguments in ((open, file, "r+b"), (open, past / "new.db", "wb"), (os.truncate, file, 0),
                                   (os.chmod, file, 0o600), (os.unlink, file), (os.rename, file, top / "moved.db"),
                                   (os.rename, top / "app.db", past / "app.db"), (os.link, file, top / "link"),
                                   (os.symlink, "x", past / "link"), (os.mkfifo, past / "fifo"), (os.mkdir, past / "a"),
                                   (os.rmdir, past), (os.rmdir, top / ".at"), (os.rename, top / ".at", top / "b"),
                                   (os.rename, top / "directory", top / ".at")):
            with self.assertRaises(OSError, msg=change) as refused:
                change(*arguments)
            self.assertEqual(refused.exception.errno, errno.EROFS, change)
        self.assertRaises(FileExistsError, os.mkdir, top / ".at")
        self.assertRaisesRegex(sqlite3.OperationalError, "readonly", node.sql, file, "DELETE FROM t")

    def test_a_real_directory_or_database_keeps_the_name(self):
        node = self.node().start()
        self.assertFalse((node.mount / ".at").exists())
        (node.mount / ".at").mkdir()
        node.sql(".at/app.db", "CREATE TABLE t(x)")
        node.stop()
        node.configure(backup=self.backup()).start()
        self.assertEqual(node.sql(".at/app.db", "INSERT INTO t VALUES (1)", ROWS), [(1,)])
        self.assertEqual(self.shell("rm", node.mount / ".at/app.db") + self.shell("rmdir", node.mount / ".at"), "")
        self.assertEqual(os.listdir(node.mount / ".at/now"), [])
        node.stop()
        node.configure(backup={"url": f"file://{self.top}/another"})
        with contextlib.closing(sqlite3.connect(node.data / "db/.at")) as connection:
            connection.execute("CREATE TABLE t(x)")
        self.assertEqual(node.start().sql(".at", "INSERT INTO t VALUES (2)", ROWS), [(2,)])

    def test_a_user_reads_only_what_both_permissions_allow(self):
        for directory in (self.top, self.top.parent):
            directory.chmod(0o755)
        node = self.started(fuse={"allow-other": True})
        live, stranger = node.mount / "app.db", without_capabilities(NOBODY)

        def read(directory):
            return self.shell("head", "-c6", node.mount / directory / "app.db", prefix=stranger)

        public = self.after(node)
        self.assertEqual(read(public), "SQLite")
        live.chmod(0o600)
        self.assertIn("Permission denied", read(public))
        node.sql("app.db", "INSERT INTO t VALUES (2)")
        private = self.after(node)
        self.assertIn("Permission denied", read(private))
        live.unlink()
        self.assertIn("Permission denied", read(private))
        self.assertEqual(self.shell("sqlite3", live, "CREATE TABLE mine(x)", prefix=stranger), "")
        self.assertEqual(read(self.after(node)), "SQLite")
        self.assertIn("Permission denied", read(private))

    def test_a_silent_store_holds_up_neither_commits_nor_signals_nor_the_stop(self):
        silent = self.enterContext(socket.create_server(("127.0.0.1", 0), backlog=128))
        endpoint = f"http://127.0.0.1:{silent.getsockname()[1]}"
        node = self.node(backup={"url": "s3://bucket/prefix", "endpoint": endpoint, "region": "here",
                                 "access-key-id": "a", "secret-access-key": "b", "stop-timeout": "10ms"})
        begin_without_backup(node).start()
        # More than the mount has threads.
        readers = [subprocess.Popen(["cat", node.mount / f".at/{seconds}s ago/app.db"], stderr=subprocess.DEVNULL)
                   for seconds in range(40)]
        until(lambda: all(waits_for_mount(reader) or reader.poll() is not None for reader in readers))
        self.assertRaisesRegex(OSError, "Read-only", os.rename, node.mount / ".at/1h ago/app.db", node.mount / "b.db")
        self.assertEqual(node.sql("rollback.db", "CREATE TABLE t(x)", "INSERT INTO t VALUES (1)", ROWS), [(1,)])
        waiting = [reader for reader in readers if reader.poll() is None]
        self.assertGreater(len(waiting), 1)
        waiting[-1].send_signal(signal.SIGTERM)
        self.assertEqual(waiting[-1].wait(), -signal.SIGTERM)
        self.assertIsNone(waiting[-2].poll())
        node.end(signal.SIGTERM)
        self.assertNotIn(0, [reader.wait() for reader in readers])
        self.assertIn("unmounted", node.log.read_text())


main()
