"""SQLite files among uploads that the node cannot take in, or that are read-only. The nodes run as nobody."""

import contextlib
import os
import shutil
import sqlite3
import sys
from pathlib import Path

from support.case import main
from support.files import ARCHIVE, FilesCase, files_of, lost_files
from support.node import CREATE, LITEFS, WAL, Node, insert, new_port, request, until
from support.proxied import listens
from support.sandbox import NOBODY, command, without_capabilities

FILL = "INSERT INTO t SELECT randomblob(900) FROM generate_series(1, 300)"


class SqliteFiles(FilesCase):
    """The first node has a proxy, and an application that runs each posted script."""

    def setUp(self) -> None:
        super().setUp()
        self.primary, self.replica = self.both = self.nodes(start=False, shares=True)
        for directory in self.top, self.top.parent:
            directory.chmod(0o755)
        program, shell = (shutil.copy(path, self.top) for path in (LITEFS, Path(__file__).with_name("shell.py")))
        # Beside the application's directory: a database in each mode, and one whose writer has crashed.
        outside = self.primary.directory
        command("sqlite3", outside / "plain", CREATE, FILL)
        command("sqlite3", outside / "wal", WAL, CREATE, FILL)
        command("sqlite3", shutil.copy(outside / "wal", outside / "crashed"), ".dbconfig no_ckpt_on_close on",
                "INSERT INTO t VALUES(1)")
        for node in self.both:
            command("chown", "-R", f"{NOBODY}:{NOBODY}", node.directory)
            node.serve_user, node.program = NOBODY, program
        self.port, target = new_port(), new_port()
        self.primary.configure(proxy={"addr": f":{self.port}", "target": f"127.0.0.1:{target}", "standby": True})
        app = self.primary.spawn([*without_capabilities(NOBODY), sys.executable, shell, str(target)],
                                 cwd=self.primary.files)
        self.addCleanup(app.wait)
        self.addCleanup(app.kill)
        until(lambda: listens(target))
        self.started(self.both)

    def post(self, script: str) -> None:
        self.assertEqual(request(self.port, "/", "POST", script).status, 200, script)

    def assert_stored(self, *names: str) -> None:
        """The last response has covered these files, and the node has taken none for a database."""
        self.primary.freeze()
        for name in names:
            until(lambda name=name: self.content(self.replica, name) == self.content(self.primary, name))
        self.primary.kill()
        self.started_again(self.primary)
        self.sync(self.primary)
        self.assertEqual([node.names() for node in self.both], [[ARCHIVE], [ARCHIVE]])
        self.assertFalse(files_of(self.primary)["error"])

    def started_again(self, node: Node) -> None:
        self.until_ready(node.start())
        until(lambda: request(self.port, "/", "POST", "true").status == 200)

    def hand_over(self, to: Node) -> None:
        until(lambda: to.litefs("promote").returncode == 0)
        for node in self.both:
            self.until_ready(node)
        self.sync(to)

    def test_one_with_a_name_that_no_database_can_have_stays_a_file(self) -> None:
        deep = "/".join(["d" * 100] * 3)
        self.post(f"mkdir -p {deep}; cp ../crashed* {deep}")
        self.post(f"sqlite3 'a\nb' '{CREATE}'")
        self.assert_stored(f"{deep}/crashed", f"{deep}/crashed-wal", "a\nb")

    def test_a_read_only_one_stays_a_file(self) -> None:
        self.post("install -m 444 ../wal ref; sqlite3 -readonly ref 'SELECT count(*) FROM t'")
        self.assert_stored("ref")
        self.hand_over(self.replica)

    def test_a_copy_that_is_made_read_only_at_once_is_stored(self) -> None:
        for name, statement in ("a", "VACUUM INTO 'a'"), ("b", ".backup b"):
            self.post(f'sqlite3 ../wal "{statement}"; chmod 400 {name}')
        self.primary.kill()
        self.succeeds(self.replica, "promote", "--force")
        self.until_ready(self.replica)
        self.assertEqual([len(self.rows_in(self.replica.files / name)) for name in "ab"], [300, 300])

    def test_another_users_journal_leaves_a_replica_on_which_the_nodes_user_owns_it(self) -> None:
        with contextlib.closing(sqlite3.connect(self.primary.files / "roots", isolation_level=None)) as db:
            db.executescript(f"{CREATE}; BEGIN; {insert(1)}")
            self.post("true")
            until(lambda: self.content(self.replica, "roots-journal"))
            db.execute("COMMIT")
        self.post("true")
        until(lambda: self.content(self.replica, "roots-journal") is None)
        until(lambda: "made on a replica" not in self.replica.litefs("status").stdout)
        self.hand_over(self.replica)
        self.assertEqual([node.names() for node in self.both], [[ARCHIVE], [ARCHIVE]])
        self.assertEqual(self.rows_in(self.replica.files / "roots"), [1])

    def test_another_users_stays_a_file(self) -> None:
        command("sqlite3", self.primary.files / "roots", CREATE, FILL)
        self.post("true")
        self.assert_stored("roots")

    def test_another_users_wal_leaves_a_replica_on_which_the_nodes_user_owns_it(self) -> None:
        with contextlib.closing(sqlite3.connect(self.primary.files / "roots", isolation_level=None)) as db:
            db.executescript(f"{WAL}; {CREATE}; {insert(1)}")
            self.post("true")
            until(lambda: self.content(self.replica, "roots-wal") == (self.primary.files / "roots-wal").read_bytes())
            db.execute(insert(2))
        self.post("true")
        until(lambda: self.content(self.replica, "roots-wal") is None)
        self.primary.kill()
        self.succeeds(self.replica, "promote", "--force")
        self.assertNotIn("roots", self.until_ready(self.replica).names())
        self.assertEqual(self.rows_in(self.replica.files / "roots"), [1, 2])

    def test_another_users_open_one_stays_a_file_after_a_handoff(self) -> None:
        with contextlib.closing(sqlite3.connect(self.primary.files / "roots", isolation_level=None)) as db:
            db.executescript(f"{WAL}; {CREATE}; {insert(1)}")
            self.post("true")
            self.hand_over(self.replica)
        self.assertEqual([node.names() for node in self.both], [[ARCHIVE], [ARCHIVE]])

    def test_a_read_only_copy_takes_the_name_of_a_former_database(self) -> None:
        self.post(f"sqlite3 copy '{CREATE}'")
        self.post("rm copy*")
        until(lambda: "copy" not in self.primary.names())
        self.post("install -m 400 ../plain copy")
        self.hand_over(self.replica)
        self.assertEqual(len(self.rows_in(self.replica.files / "copy")), 300)

    def test_a_damaged_upload_beside_a_wal_stays_a_file(self) -> None:
        self.post("head -c 100000 ../crashed > cut; cp ../crashed-wal cut-wal")
        self.post("(head -c 16 ../wal; head -c 4080 /dev/urandom) > garbled; cp ../crashed-wal garbled-wal")
        self.assert_stored("cut", "cut-wal", "garbled", "garbled-wal")
        self.hand_over(self.replica)

    def test_one_becomes_a_database_when_its_obstacle_is_gone(self) -> None:
        self.post("head -c 100000 ../crashed > cut; cp ../crashed-wal cut-wal")
        self.post("install -m 444 ../crashed locked; cp ../crashed-wal locked-wal")
        self.post("tail -c +100001 ../crashed >> cut; chmod 644 locked")
        self.post("for name in cut locked; do sqlite3 $name 'DELETE FROM t WHERE rowid > 2'; done")
        self.assertEqual(self.primary.names(), [ARCHIVE, "cut", "locked"])
        for name in "cut", "locked":
            self.replica.reach(self.primary, name)
            self.assertEqual(len(self.rows_in(self.replica.files / name)), 2)

    def test_an_upload_beside_its_wal_keeps_its_bytes_until_sqlite_opens_it(self) -> None:
        self.post("mkdir up; cp ../crashed* up")
        self.assert_stored("up/crashed", "up/crashed-wal")
        self.hand_over(self.replica)
        self.hand_over(self.primary)
        self.assertEqual([node.names() for node in self.both], [[ARCHIVE], [ARCHIVE]])
        self.post("cmp ../crashed up/crashed && cmp ../crashed-wal up/crashed-wal")
        with contextlib.closing(sqlite3.connect(self.primary.files / "up/crashed", isolation_level=None)) as db:
            db.execute("SELECT count(*) FROM t")
            until(lambda: "up/crashed" in self.primary.names())
            db.execute("DELETE FROM t WHERE rowid BETWEEN 2 AND 300")
            until(lambda: request(self.port, "/", "POST", "true").status == 200)
            self.replica.reach(self.primary, "up/crashed")
        self.primary.kill()
        self.succeeds(self.replica, "promote", "--force")
        self.assertEqual(len(self.rows_in(self.until_ready(self.replica).files / "up/crashed")), 2)

    def test_another_users_file_under_a_databases_name_leaves_later_responses_alone(self) -> None:
        self.post(f"for name in app other; do sqlite3 $name '{WAL}' '{CREATE}'; done")
        command("sh", "-c", f"cd {self.primary.files}; head -c 100000 ../wal > new; mv new other")
        until(lambda: "other: " in self.primary.litefs("status").stdout)
        until(lambda: request(self.port, "/", "POST", "sqlite3 app 'REPLACE INTO t VALUES(1)'").status == 200)

    def test_an_upload_beside_an_empty_journal_keeps_its_bytes(self) -> None:
        self.post(": > History-journal; cp ../plain History; : > w-wal; cp ../wal w")
        self.post("sqlite3 -readonly History 'SELECT count(*) FROM t'; cp ../plain History")
        self.post("cmp History ../plain")
        self.assert_stored("History", "w")

    def test_a_database_that_is_made_read_only_outlives_changes_of_role(self) -> None:
        def assert_kept() -> None:
            for node in self.both:
                until(lambda node=node: os.stat(node.files / "copy").st_mode & 0o777 == 0o400)
                self.assertEqual(node.position("copy"), position)
                self.assertEqual((node.lost(), lost_files(node)), ([], {}))

        self.post("sqlite3 ../plain '.backup copy'; sqlite3 copy 'PRAGMA user_version = 1'")
        until(lambda: (position := self.primary.position("copy")) and self.replica.position("copy") == position)
        position = self.primary.position("copy")
        self.post("chmod 400 copy")
        self.hand_over(self.replica)
        assert_kept()
        self.replica.kill()
        self.succeeds(self.primary, "promote", "--force")
        self.until_ready(self.replica.start())
        assert_kept()
        for node in self.both:
            node.stop()
        self.started(self.both)
        assert_kept()
        self.replica.stop()
        command("sh", "-c", f"rm -r {self.replica.data} {self.replica.files}/copy*")
        self.until_ready(self.replica.start()).reach(self.primary, "copy")
        until(lambda: request(self.port, "/", "POST", "true").status == 200)
        self.post("chmod 600 copy; sqlite3 copy 'DELETE FROM t WHERE rowid > 1'")
        until(lambda: len(self.rows_in(self.replica.files / "copy")) == 1)


main()
