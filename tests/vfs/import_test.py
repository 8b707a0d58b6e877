"""Imports into a node that runs inside an application (import_application.py). No mount is needed.

LITEFS_BIN names the program, LITEFS_EXTENSION the extension and LITEFS_LIBRARY the shared library.
"""

import contextlib
import http.client
import json
import os
import sqlite3
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

from support.node import LITEFS, embedded_node, until
from support.runner import run_unittest
from support.sandbox import NOBODY

ROWS = "SELECT count(*), min(v) FROM t"


def litefs(*words):
    return subprocess.run([LITEFS, *words], capture_output=True, text=True)


class Application:
    def __init__(self, node, way, uid):
        self.data, self.status = node.data, node.status
        words = [sys.executable, Path(__file__).with_name("import_application.py"), way, node.config_file]
        if uid:
            os.chown(node.directory, uid, -1)
            words.append(str(uid))
        self.process = node.spawn(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=None, text=True)
        assert self.process.stdout.readline() == "ready\n"
        self.address = self.status()["addr"]

    def end(self):
        if self.process.returncode is None:
            self.process.communicate()
            assert self.process.returncode == 0

    def ask(self, *request):
        print(json.dumps(request), file=self.process.stdin, flush=True)
        return json.loads(self.process.stdout.readline())

    def begin_upload(self, name, body):
        connection = http.client.HTTPConnection(self.address)
        connection.request("POST", "/import?name=" + name, body)
        return connection

    def upload(self, name, body):
        return answer_of(self.begin_upload(name, body))

    def has_open(self, pattern):
        """Counts its descriptors of the files that match, below the data directory."""
        count = 0
        for descriptor in Path(f"/proc/{self.process.pid}/fd").iterdir():
            with contextlib.suppress(FileNotFoundError):
                count += descriptor.readlink().match(f"{self.data}/{pattern}")
        return count


def answer_of(connection):
    """Returns the status, and the position or the message."""
    with contextlib.closing(connection):
        response = connection.getresponse()
        return response.status, response.getheader("Litefs-Position") or response.read().decode()


class Import(unittest.TestCase):
    def setUp(self):
        self.top = Path(self.enterContext(tempfile.TemporaryDirectory())).resolve()

    def start(self, way, name="primary", primary=None, uid=None, **more):
        application = Application(embedded_node(self.top, name, primary, **more), way, uid)
        self.addCleanup(application.end)
        return application

    def file(self, value, mode="delete"):
        """A database of 300 rows that have this value."""
        path = self.top / f"{value}.sqlite"
        with contextlib.closing(sqlite3.connect(path)) as database:
            database.executescript(f"""PRAGMA journal_mode={mode}; CREATE TABLE t(v, filler);
                WITH RECURSIVE n(i) AS (SELECT 1 UNION SELECT i + 1 FROM n LIMIT 300)
                INSERT INTO t SELECT '{value}', randomblob(5000) FROM n""")
        return path

    def command(self, *words):
        """Returns the position that `litefs import` reports."""
        done = litefs("import", "--json", *words)
        self.assertEqual(done.returncode, 0, done.stderr)
        return json.loads(done.stdout)["databases"][0]["position"]

    def check_replicated(self, way, mode):
        primary = self.start(way)
        replica = self.start(way, "replica", primary)
        status, position = primary.upload("app.db", self.file("new", mode).read_bytes())
        self.assertEqual(status, 200, position)
        self.assertEqual(primary.ask("app.db", "PRAGMA journal_mode"), [[mode]])
        # From here on the application has the database open.
        for value, where in ("url", ("-url", "http://" + primary.address)), ("data", ("-data", primary.data)):
            before, position = position, self.command(*where, self.file(value), "app.db")
            self.assertEqual(int(position[:16], 16), int(before[:16], 16) + 1)
            self.assertEqual(primary.ask("app.db", ROWS), [[300, value]])
            until(lambda: replica.ask("app.db", ROWS) == [[300, value]])
        self.assertEqual(replica.ask("app.db", "PRAGMA integrity_check"), [["ok"]])
        self.assertEqual(replica.upload("app.db", b"")[0], 503)
        refused = litefs("import", "-data", replica.data, self.top / "new.sqlite", "app.db")
        self.assertIn("import on the primary", refused.stderr)

    def test_the_extension_in_wal_mode(self):
        self.check_replicated("extension", "wal")

    def test_the_library_in_a_rollback_mode(self):
        self.check_replicated("library", "delete")

    def test_a_check_computes_no_huge_value_in_the_application(self):
        path = self.top / "huge.sqlite"
        with contextlib.closing(sqlite3.connect(path)) as database:
            database.executescript("""CREATE TABLE t(n); INSERT INTO t VALUES(0); CREATE INDEX i ON t(n * 0);
                PRAGMA writable_schema=ON; UPDATE sqlite_schema SET sql =
                'CREATE INDEX i ON t(0 * length(hex(zeroblob(30000000 + n))))' WHERE name = 'i'""")
        status, text = self.start("extension").upload("app.db", path.read_bytes())
        self.assertEqual(status, 400, text)
        self.assertIn("needs more memory", text)

    def test_a_bad_request_changes_nothing(self):
        node, image = self.start("extension"), self.file("good").read_bytes()
        self.assertEqual(node.upload("app.db", image)[0], 200)
        before = node.status()["databases"][0]["position"]
        for body in (b"", b"hello" * 1000, image[:-4096], image[:-1], image[:100], image[:47] + b"\x09" + image[48:],
                     image[:4096] + bytes(len(image) - 4096)):
            status, text = node.upload("app.db", body)
            self.assertEqual((status, text[:10]), (400, "the upload"), text)
            (self.top / "bad").write_bytes(body)
            self.assertEqual(litefs("import", "-data", node.data, self.top / "bad", "app.db").returncode, 1)
        (node.data / "db/folder").mkdir()
        for name in "none/a.db", "app.db/a.db", "folder":
            status, text = node.upload(name, image)
            self.assertEqual(status, 400, text)
            self.assertIn("directory", text)
        self.assertEqual([database["position"] for database in node.status()["databases"]], [before])

    def test_the_application_keeps_its_lock_and_ends_while_an_import_waits_for_it(self):
        node, other = self.start("extension"), self.file("other")
        self.command("-data", node.data, self.file("first"), "app.db")
        self.assertEqual(node.ask("app.db", "BEGIN IMMEDIATE"), [])
        upload = node.begin_upload("app.db", other.read_bytes())
        until(lambda: node.has_open("transfer/*") == 2)  # the node's, and SQLite's
        refused = litefs("import", "-data", node.data, "-wait", "100ms", other, "app.db")
        self.assertRegex(refused.stderr, f"is in use by .*{node.process.pid}")
        node.end()
        upload.close()
        self.assertEqual(self.start("extension").ask("app.db", ROWS), [[300, "first"]])

    def test_the_library_closes_while_an_import_waits_for_another_process(self):
        owner = self.start("library")
        client = self.start("extension")
        self.command("-data", owner.data, self.file("first"), "app.db")
        self.assertEqual(client.ask("app.db", "BEGIN IMMEDIATE"), [])
        descriptors = owner.has_open("db/app.db")
        upload = owner.begin_upload("app.db", self.file("other").read_bytes())
        until(lambda: owner.has_open("db/app.db") > descriptors)
        self.assertEqual(owner.ask(), 0)
        upload.close()
        self.assertEqual(client.ask("app.db", "COMMIT"), [])
        self.assertEqual(client.ask("app.db", ROWS), [[300, "first"]])
        # The client runs the node now, and takes imports.
        until(lambda: litefs("status", "-data", client.data).returncode == 0)
        client.address = client.status()["addr"]
        until(lambda: client.upload("app.db", (self.top / "other.sqlite").read_bytes())[0] == 200)
        self.assertEqual(client.ask("app.db", ROWS), [[300, "other"]])

    def test_the_command_does_not_take_the_node_over(self):
        node = self.start("extension")
        command = subprocess.Popen([LITEFS, "import", "-data", node.data, "-", "app.db"], stdin=subprocess.PIPE,
                                   stdout=subprocess.PIPE)
        until((node.data / "import/copy").exists)  # it is a client, and reads its input
        node.end()
        successor = self.start("extension")
        command.communicate(self.file("late").read_bytes())
        self.assertEqual(command.returncode, 0)
        self.assertEqual(successor.status()["hostname"], "primary")
        self.assertEqual(successor.ask("app.db", ROWS), [[300, "late"]])

    def test_without_the_vfs_only_the_command_imports(self):
        node, file = self.start("unregistered"), self.file("good")
        status, text = node.upload("app.db", file.read_bytes())
        self.assertEqual(status, 501)
        self.assertIn("has not registered the VFS", text)
        position = self.command("-data", node.data, file, "app.db")
        self.assertEqual([database["position"] for database in node.status()["databases"]], [position])

    def test_the_keys_of_a_daemon_have_no_effect(self):
        first = self.start("extension")
        taken = {"addr": first.address, "target": "127.0.0.1:8080", "db": "app.db"}
        second = self.start("extension", "second", proxy=taken, exec=f"touch {self.top}/ran")
        self.assertEqual(second.ask("app.db", "CREATE TABLE t(v)"), [])
        second.end()
        self.assertFalse((self.top / "ran").exists())

    @unittest.skipUnless(os.geteuid() == 0, "it needs root")
    def test_the_application_can_write_what_root_has_imported(self):
        os.chown(self.top, NOBODY, -1)
        node = self.start("library", uid=NOBODY)
        for mode in "wal", "delete":
            self.command("-data", node.data, self.file(mode, mode), mode)
            self.assertEqual(node.ask(mode, "DELETE FROM t"), [])
        self.assertEqual({path.lstat().st_uid for path in Path(node.data).rglob("*")}, {NOBODY})

    @unittest.skipUnless(os.geteuid() == 0, "it needs root")
    def test_root_follows_no_link_of_the_application_s_user(self):
        os.chown(self.top, NOBODY, -1)
        node = self.start("library", uid=NOBODY)
        (self.top / "roots").mkdir()
        (self.top / "roots/copy").write_text("root's")
        (Path(node.data) / "import").symlink_to(self.top / "roots")
        self.command("-data", node.data, self.file("new", "wal"), "app.db")
        self.assertEqual([path.read_text() for path in (self.top / "roots").iterdir()], ["root's"])


sys.exit(run_unittest())
