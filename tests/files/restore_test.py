"""The files in the backup."""

import contextlib
import json
import os
import re
import shutil
import signal
import sqlite3
import time
from datetime import datetime, timezone

from support.backed_up import sync
from support.case import main
from support.file_tree import tree_of
from support.files import ARCHIVE, FilesCase, files_of, keeper_of, lost_files
from support.node import CREATE, WAL, insert, new_port, until
from support.sandbox import command


def now():
    """A moment that no commit shares."""
    time.sleep(0.02)
    moment = datetime.now(timezone.utc).isoformat(timespec="milliseconds")
    time.sleep(0.02)
    return moment


class Restores(FilesCase):
    def history(self, nodes=None, **keys):
        """A node whose files have had two states. Returns it, a moment of the first, and that state."""
        node = (nodes or [self.with_files(self.backed_up_node(restore_if_empty=True), **keys).start()])[0]
        (node.files / "up").mkdir()
        for name in "up/a", "up/b", "key":
            (node.files / name).write_bytes(os.urandom(300_000))
        (node.files / "link").symlink_to("up/a")
        sync(node)
        first, moment = tree_of(node.files), now()
        shutil.rmtree(node.files / "up")
        (node.files / "later").write_text("2")
        sync(node)
        return node, moment, first

    def test_a_start_that_finds_many_files_removed_gives_the_way_back(self):
        node, _, _ = self.history()
        for number in range(10):
            (node.files / f"upload{number}").write_text("1")
        node.stop()
        expected = tree_of(node.files)
        for path in node.files.glob("upload*"):
            path.unlink()
        sync(node.start())
        words = until(lambda: files_of(node)["warning"]).split(": litefs ")[1].split()
        self.succeeds(node, *words[:-1], self.top / "back")
        self.assertEqual(tree_of(self.top / "back"), expected)

    def test_the_change_log_gives_way_on_a_small_disk(self):
        node = self.with_files(self.backed_up_node())
        node.data.mkdir()
        command("mount", "-t", "tmpfs", "-o", "size=170m", "none", node.data)
        self.addCleanup(command, "umount", "-l", node.data)
        self.addCleanup(node.start().kill)
        for number in range(12):
            (node.files / f"upload{number}").write_bytes(os.urandom(4 << 20))
            sync(node)
        until(lambda: node.status()["databases"][0]["log_bytes"] < 40 << 20)

    def test_one_file_and_a_directory_at_a_moment(self):
        node, moment, first = self.history()

        def listed(*words):
            return [one["path"] for one in json.loads(node.output("files", "list", "--json", *words))["files"]]

        self.assertEqual(listed(), ["key", "later", "link"])
        self.assertEqual(listed("-time", moment, "up/"), ["up", "up/a", "up/b"])
        self.assertEqual(listed(str(node.files / "key")), ["key"])
        self.assertIn("no file 'up'", node.litefs("files", "list", "up").stderr)
        self.succeeds(node, "files", "restore", "-time", moment, ".", self.top / "out")
        self.assertEqual(tree_of(self.top / "out"), first)
        (self.top / "out/up/a").write_text("mine")
        words = ("files", "restore", "-from", self.url, "-time", moment, "up/a", self.top / "out/up")
        self.assertIn("-force replaces it", self.command(*words).stderr)
        self.assertEqual((self.top / "out/up/a").read_text(), "mine")
        self.assertEqual(self.command(*words, "--force").returncode, 0)
        self.assertEqual(tree_of(self.top / "out"), first)

    def test_a_moment_has_the_round_that_was_under_way(self):
        node, _, _ = self.history()
        os.kill(keeper_of(node), signal.SIGSTOP)
        (node.files / "upload").write_text("1")
        moment = now()
        os.kill(keeper_of(node), signal.SIGCONT)
        sync(node)
        (node.files / "upload").write_text("2")
        sync(node)
        self.succeeds(node, "files", "restore", "-time", moment, "upload", self.top / "upload")
        self.assertEqual((self.top / "upload").read_text(), "1")

    def test_a_moment_has_the_file_that_was_removed_right_after_it(self):
        node, _, _ = self.history()
        for number in range(8):
            (node.files / "upload").write_text(str(number))
            sync(node)
            moment = time.time_ns() // 1_000_000
            while time.time_ns() // 1_000_000 == moment:
                pass
            (node.files / "upload").unlink()
            sync(node)
            self.succeeds(node, "files", "restore", "-force", "-time", str(moment), "upload", self.top / "upload")
            self.assertEqual((self.top / "upload").read_text(), str(number))

    def test_a_new_database_gives_no_later_move_to_a_moment(self):
        node, _, _ = self.history(shares=True)
        (node.files / "tenant").mkdir()
        (node.files / "tenant/app.db").touch()
        (node.files / "tenant/logo").write_text("1")
        until(lambda: "logo" in node.litefs("files", "list", "tenant").stdout)  # a sync would copy the empty file
        with contextlib.closing(sqlite3.connect(node.files / "tenant/app.db", isolation_level=None)) as db:
            db.executescript(f"{WAL}; {CREATE}")
        until(lambda: node.position("tenant/app.db"))
        moment = now()
        (node.files / "tenant").rename(node.files / "moved")
        sync(node)
        self.succeeds(node, "files", "restore", "-time", moment, "tenant/logo", self.top / "logo")
        self.assertEqual((self.top / "logo").read_text(), "1")

    def test_all_into_a_directory(self):
        node, moment, first = self.history(shares=True)
        with contextlib.closing(sqlite3.connect(node.files / "app.db", isolation_level=None)) as db:
            db.executescript(f"{WAL}; {CREATE}; {insert(1)}")
        sync(node)
        self.assertIn("and 4 files", node.output("restore", "-all", "-time", moment, self.top / "then"))
        self.assertEqual(tree_of(self.top / "then"), first)
        self.assertIn("app.db is a database", node.litefs("files", "restore", ".", self.top / "files").stderr)
        self.succeeds(node, "restore", "-all", self.top / "now")
        self.assertEqual((self.rows_in(self.top / "now/app.db"), (self.top / "now/later").read_text()), ([1], "2"))

    def test_all_into_the_emptied_directory_of_a_stopped_node(self):
        node = self.with_files(self.backed_up_node(), shares=True).start()
        node.sql("app.db", WAL, CREATE, insert(1))
        os.setxattr(node.files / "app.db", "user.type", b"orders")
        _, moment, _ = self.history([node])
        node.sql("app.db", insert(2))
        node.stop()
        for path in node.files.iterdir():
            shutil.rmtree(path) if path.is_dir() and not path.is_symlink() else path.unlink()
        self.succeeds(node, "restore", "-time", moment, "-all", node.files)
        self.assertEqual(os.getxattr(node.files / "app.db", "user.type"), b"orders")
        self.until_ready(node.start())
        sync(node)
        self.assertEqual(self.rows_in(node.files / "app.db"), [1])
        self.assertEqual([(node.files / name).exists() for name in ("up/a", "later", ARCHIVE)], [True, False, False])
        self.assertRegex(node.output("kept", "list"), rf"salvaged.*{ARCHIVE}")

    def test_a_sync_covers_the_removal_and_the_renaming_of_databases(self):
        node = self.with_files(self.backed_up_node(), shares=True).start()
        for name in "removed.db", "old.db":
            node.sql(name, CREATE, insert(1))
        sync(node)
        for name in "removed.db", "old.db":
            until(lambda name=name: not (node.files / f"{name}-wal").exists()
                  or (node.files / f"{name}-wal").stat().st_size == 0)
        (node.files / "removed.db").unlink()
        (node.files / "old.db").rename(node.files / "new.db")
        sync(node)
        node.kill()
        self.succeeds(node, "restore", "-all", self.top / "back")
        self.assertEqual([path.name for path in (self.top / "back").glob("*.db")], ["new.db"])
        self.assertEqual(self.rows_in(self.top / "back/new.db"), [1])

    def test_into_the_cluster_and_back(self):
        primary, replica = nodes = self.started([self.back_up(node) for node in self.nodes(start=False)])
        _, moment, first = self.history(nodes)
        second = tree_of(primary.files)
        said = primary.output("restore", "-into-cluster", "-all", "-time", moment)
        self.assertEqual(tree_of(primary.files), first)
        self.until_alike(primary, replica)
        self.assertEqual(lost_files(primary), {"later": b"2"})
        self.succeeds(primary, *said.splitlines()[-1].split()[1:])
        self.assertEqual(tree_of(primary.files), second)
        self.until_alike(primary, replica)

    def test_files_that_find_no_room_are_restored_and_have_their_way_back(self):
        node, moment, _ = self.history()
        (node.files / "up").mkdir()
        command("mount", "-t", "tmpfs", "-o", "size=64k", "none", node.files / "up")
        self.addCleanup(command, "umount", "-l", node.files / "up")
        self.addCleanup(node.kill)
        sync(node)
        done = node.litefs("restore", "-into-cluster", "-all", "-time", moment, "-wait", "10s")
        self.assertEqual((done.returncode, "is not restored" in done.stderr), (1, False), done.stderr)
        self.assertIn("No space left", done.stderr)
        self.assertRegex(done.stdout, f"to undo this:\n  litefs restore .* {ARCHIVE}\n")

    def with_standby(self):
        nodes = [self.back_up(node) for node in self.nodes(start=False, shares=True)]
        nodes[1].configure(proxy={"addr": f":{new_port()}", "target": f"127.0.0.1:{new_port()}", "standby": True})
        return self.started(nodes)

    def assert_tells_only_of_its_own_change(self, standby):
        def undone():
            return [event["what"].split()[3] for event in standby.status()["timeline"] if event["kind"] == "undone"]

        # A log is not told of. Once the keeper has reported it, it has reported all that came before.
        (standby.files / "own.log").write_text("1")
        until(lambda: "own.log" in files_of(standby)["warning"])
        self.assertEqual(undone(), [])
        (standby.files / "own").write_text("1")
        self.assertEqual(until(undone), [str(standby.files / "own")])

    def test_a_restore_is_no_change_on_a_standby(self):
        primary, standby = nodes = self.with_standby()
        _, moment, _ = self.history(nodes)
        (primary.files / "key").write_text("newer")
        (primary.files / "folder").mkdir()
        os.link(primary.files / "later", primary.files / "folder/later")
        self.until_alike(primary, standby)
        self.succeeds(primary, "restore", "-into-cluster", "-all", "-time", moment)
        self.until_alike(primary, standby)
        self.assert_tells_only_of_its_own_change(standby)

    def test_the_folder_of_a_new_database_is_no_change_on_a_standby(self):
        primary, standby = nodes = self.with_standby()
        self.history(nodes)
        self.until_alike(primary, standby)
        os.kill(keeper_of(primary), signal.SIGSTOP)  # so the database reaches the standby before its folder
        self.addCleanup(os.kill, keeper_of(primary), signal.SIGCONT)
        (primary.files / "tenant").mkdir()
        command("sqlite3", "-cmd", ".timeout 300000", primary.files / "tenant/app.db", WAL, CREATE)
        until(lambda: "tenant/app.db" in standby.names())
        standby.reach(primary, "tenant/app.db")
        self.assert_tells_only_of_its_own_change(standby)

    def test_a_new_machine_has_its_files_before_its_application(self):
        node, _, _ = self.history()
        expected = tree_of(node.files)
        node.kill()
        for directory in node.data, node.files:
            shutil.rmtree(directory)
        node.configure(exec=f"cp -a {node.files} {self.top}/seen").start(wait=False)
        self.assertEqual(node.end(), 0)
        self.assertEqual(tree_of(self.top / "seen"), expected)

    def test_format_1_is_read(self):
        node = self.with_files(self.node())
        (node.data / "db").mkdir(parents=True)
        with contextlib.closing(sqlite3.connect(node.data / "db" / ARCHIVE)) as db:
            db.executescript(FORMAT_1)
        self.until_ready(node.start())
        self.assertEqual(tree_of(node.files), {b"a": ("file", 0o640, 10**9, ABC), b"l": ("link", b"a")})
        node.stop()
        with contextlib.closing(sqlite3.connect(node.data / "db" / ARCHIVE)) as db:
            db.execute("PRAGMA user_version = 2")
        node.start()
        until(lambda: "of a later release" in node.request("/readyz").text)
        node.kill()


class DormantDatabases(FilesCase):
    """Nothing has opened the tenants' files since the nodes' start, so the archive has them."""

    NAMES = ("tenants/wal.db", "tenants/plain.db", "gone/removed.db")

    def begin(self, below=""):
        """Returns the primary, and a moment before each tenant's first write. `below` is serve.dir in files.dir."""
        self.both = [self.back_up(node) for node in self.nodes(start=False)]
        for node in self.both:
            node.databases = node.files / below
            node.databases.mkdir(exist_ok=True)
            node.configure(serve={"dir": str(node.databases)})
        primary = self.started(self.both)[0]
        for name in self.NAMES:
            (primary.databases / name).parent.mkdir(exist_ok=True)
            mode = "PRAGMA journal_mode=DELETE" if "plain" in name else WAL
            shutil.copy(self.plain_file(mode, CREATE, insert(1), insert(2)), primary.databases / name)
        sync(primary)
        self.assertEqual(primary.names(), [ARCHIVE])
        moment = now()
        for name in (*self.NAMES, "tenants/new.db"):
            command("sqlite3", "-cmd", ".timeout 300000", primary.databases / name, CREATE, "DELETE FROM t WHERE x = 2")
            until(lambda name=name: name in primary.names())
        sync(primary)
        self.succeeds(primary, "delete", "gone/removed.db")
        sync(primary)
        return primary, moment

    def until_rows(self, names, rows):
        for node in self.both:
            for name in names:
                node.reach(self.both[0], name)
                self.assertEqual(self.rows_in(node.databases / name), rows)

    def test_all_go_back_in_the_cluster_and_forward_again(self):
        primary, moment = self.begin()
        shutil.rmtree(primary.databases / "gone")
        said = primary.output("restore", "-time", moment, "-all", "-into-cluster")
        self.assertEqual(re.findall("left out (.*):", said), ["tenants/new.db"])
        self.until_rows(self.NAMES, [1, 2])
        for line in said.split("to undo this:\n")[1].splitlines():
            self.succeeds(primary, *line.split()[1:])
        self.until_rows(self.NAMES[:2], [1])

    def test_all_go_back_if_the_databases_lie_below_the_files(self):
        primary, moment = self.begin("databases")
        for way in ("-url", primary.url), ("-data", primary.data):
            done = self.command("restore", *way, "-time", moment, "-all", "-into-cluster")
            self.assertEqual(done.returncode, 1, done.stderr)
            self.assertRegex(done.stderr, "tenants/wal.db is not restored.*-config")
            self.assertEqual(re.findall("left out (.*):", done.stdout), ["tenants/new.db"])
        done = self.command("restore", "-from", self.url, "-time", moment, "-all", self.top / "all")
        self.assertEqual((done.returncode, re.findall("left out (.*):", done.stdout)), (0, ["tenants/new.db"]))
        self.succeeds(primary, "restore", "-time", moment, "-all", "-into-cluster")
        self.until_rows(self.NAMES, [1, 2])

    def test_one_is_restored_by_its_name_and_undo_says_how(self):
        primary, moment = self.begin()
        for name in self.NAMES:
            self.assertEqual(self.rows_in(self.restore(name, "-time", moment)), [1, 2])
        self.assertIn("did not exist", self.try_restore("tenants/new.db", "-time", moment)[0].stderr)
        self.assertEqual(self.try_restore("gone/removed.db")[0].returncode, 1)
        self.assertNotIn("left out tenants/wal", primary.output("restore", "-time", moment, "-all", self.top / "all"))
        self.assertEqual((self.top / "all/tenants/wal.db").read_bytes()[18], 2)  # still in WAL mode
        advice = primary.litefs("undo", "tenants/wal.db", "1").stderr
        self.succeeds(primary, *advice.split(": litefs ")[1].split())
        self.until_rows(["tenants/wal.db"], [1, 2])
        self.until_rows(["tenants/plain.db"], [1])

    def test_an_erased_one_does_not_come_back(self):
        primary, moment = self.begin()
        until(lambda: primary.litefs("erase", "-force", "-skip", ARCHIVE, "gone/removed.db").returncode == 0)
        self.assertEqual(self.try_restore("gone/removed.db", "-time", moment)[0].returncode, 1)

    def test_one_has_the_commits_of_its_stored_wal(self):
        node = self.with_files(self.backed_up_node(), shares=True).start()
        crashed = self.plain_file(WAL, CREATE, insert(1))
        command("sqlite3", crashed, ".dbconfig no_ckpt_on_close on", insert(2))
        # A read-only file is not taken for a database, although it has a WAL.
        for suffix in "", "-wal":
            command("install", "-m", "444", f"{crashed}{suffix}", node.files / f"a.db{suffix}")
        sync(node)
        self.assertEqual(node.names(), [ARCHIVE])
        self.assertEqual(self.rows_in(self.restore("a.db")), [1, 2])

    def alone(self, *statements):
        """Returns a node that has stored the private file tenants/a.db, the file's path, and a moment after that."""
        node = self.until_ready(self.with_files(self.backed_up_node(), shares=True).start())
        path = node.files / "tenants/a.db"
        command("install", "-D", "-m", "600", self.plain_file(CREATE, insert(1), *statements), path)
        sync(node)
        return node, path, now()

    def test_one_that_is_still_a_file_is_replaced_only_by_force(self):
        node, path, moment = self.alone()
        shutil.copytree(self.store, self.top / "other")
        path.write_bytes(present := self.plain_file(CREATE, insert(2)).read_bytes())
        words = ("restore", "-time", moment, "-into-cluster", "tenants/a.db")
        for store in (), ("-from", f"file://{self.top}/other"):
            for way in (), ("-url", node.url):
                self.assertIn("could not be undone", node.litefs(*words, *store, *way).stderr)
                self.assertEqual(path.read_bytes(), present)
        self.assertNotIn("litefs delete", node.output(*words, "-force"))
        self.assertEqual(self.rows_in(path), [1])

    def test_one_that_was_removed_needs_no_force_from_another_machine(self):
        node, path, moment = self.alone()
        path.unlink()
        said = node.output("restore", "-url", node.url, "-time", moment, "-into-cluster", "tenants/a.db")
        self.assertIn("litefs delete", said)
        self.assertEqual(self.rows_in(path), [1])

    def test_a_large_one_goes_back_although_its_backup_begins_with_a_snapshot(self):
        node, path, moment = self.alone("CREATE TABLE large AS SELECT zeroblob(20000000)")
        command("sqlite3", "-cmd", ".timeout 300000", path, "DELETE FROM t")
        until(lambda: "tenants/a.db" in node.names())
        sync(node)
        done, restored = self.try_restore("tenants/a.db", "-time", moment)
        self.assertIn("has its writes only from", done.stderr)
        self.assertEqual(self.rows_in(restored), [1])
        self.succeeds(node, "restore", "-time", moment, "-all", self.top / "all")
        self.assertEqual(self.rows_in(self.top / "all/tenants/a.db"), [1])
        self.assertEqual(self.try_restore("tenants/a.db", "-time", "1h ago")[0].returncode, 1)
        self.succeeds(node, *node.litefs("undo", "tenants/a.db", "1").stderr.split(": litefs ")[1].split())
        self.assertEqual(self.rows_in(path), [1])

    def test_one_that_was_removed_comes_back_with_its_owner_and_mode(self):
        node, path, _ = self.alone()
        os.chown(path, 1234, -1)
        sync(node)
        moment, before = now(), path.stat()
        path.unlink()
        self.succeeds(node, "restore", "-time", moment, "-into-cluster", "tenants/a.db")
        after = path.stat()
        self.assertEqual((after.st_mode, after.st_uid, after.st_gid), (before.st_mode, 1234, before.st_gid))

    def test_a_torn_one_is_copied_into_a_directory_like_any_file(self):
        node, path, _ = self.alone()
        whole = path.read_bytes()
        path.write_bytes(whole[:4200])
        sync(node)
        moment = now()
        path.write_bytes(whole)
        command("sqlite3", "-cmd", ".timeout 300000", path, "DELETE FROM t")
        until(lambda: "tenants/a.db" in node.names())
        sync(node)
        self.succeeds(node, "restore", "-time", moment, "-all", self.top / "all")
        self.assertEqual((self.top / "all/tenants/a.db").read_bytes(), whole[:4200])


class Cursors(FilesCase):
    def setUp(self):
        super().setUp()
        nodes = [self.back_up(node).configure(changes={"databases": ["app.db"]}) for node in self.nodes(start=False)]
        self.primary, self.replica = self.started(nodes)
        self.primary.sql("app.db", WAL, CREATE)
        self.cursor = self.primary.files / "feed/mail"
        (self.primary.files / "upload").write_text("1")
        sync(self.primary)

    def deliver(self, *values):
        """Inserts the values, and returns those whose insertion the feed then gives."""
        for value in values:
            self.primary.sql("app.db", insert(value))
        lines = self.primary.output("changes", "app.db", "-no-follow", "-cursor", self.cursor).splitlines()
        sync(self.primary)
        return [event["after"]["x"] for event in map(json.loads, lines) if event["op"] == "insert"]

    def make_cursor(self):
        self.cursor.parent.mkdir()
        self.cursor.write_text(self.primary.output("position", "app.db") + "\n")

    def restore_all(self, moment, *flags):
        done = self.primary.litefs("restore", "-time", moment, "-all", "-into-cluster", *flags)
        self.assertEqual(done.returncode, 0, done.stderr)
        self.until_alike(self.primary, self.replica)
        return done

    def test_one_is_not_rewound_by_a_restore_or_by_its_undoing(self):
        self.make_cursor()
        self.assertEqual(self.deliver(1), [1])
        # Neither a position without a lock, nor a lock beside something else, makes a cursor.
        others = {"noted": self.cursor.read_text(), "job": "1", "job.lock": ""}
        for name, text in others.items():
            (self.primary.files / name).write_text(text)
        sync(self.primary)
        moment = now()
        self.assertEqual(self.deliver(2, 3), [2, 3])
        (self.primary.files / "noted").write_text(self.cursor.read_text())
        (self.primary.files / "job").write_text("2")
        done = self.restore_all(moment)
        self.assertEqual(re.findall("warning: (.*) is a cursor.*stays", done.stderr), ["feed/mail"])
        self.assertEqual({name: (self.primary.files / name).read_text() for name in others}, others)
        self.assertEqual(self.deliver(4), [4])
        position = self.cursor.read_text()
        self.succeeds(self.primary, *re.search(f"litefs (restore .*{ARCHIVE})\n", done.stdout)[1].split())
        self.assertEqual([self.cursor.read_text(), (self.primary.files / "job").read_text()], [position, "2"])

    def test_one_that_is_newer_than_the_moment_stays_with_its_lock(self):
        moment = now()
        self.make_cursor()
        for value, flags in (1, ()), (2, ("-url", self.primary.url)):
            self.assertEqual(self.deliver(value), [value])
            (self.primary.files / "upload").write_text("2")
            lock = os.stat(f"{self.cursor}.lock").st_ino
            self.assertIn("stays as it is", self.restore_all(moment, *flags).stderr)
            self.assertEqual(os.stat(f"{self.cursor}.lock").st_ino, lock)
            self.assertEqual(self.content(self.replica, "upload"), b"1")
        self.assertEqual(self.deliver(3), [3])

    def test_one_that_was_removed_comes_back_with_a_warning(self):
        self.make_cursor()
        self.deliver(1)
        moment, position = now(), self.cursor.read_text()
        shutil.rmtree(self.cursor.parent)
        self.assertIn("can get changes again", self.restore_all(moment).stderr)
        self.assertEqual(self.cursor.read_text(), position)

    def test_one_in_a_top_directory_that_is_newer_than_the_moment_does_not_empty_it(self):
        moment, node = now(), self.primary
        node.stop()
        second = node.directory / "second"
        second.mkdir()
        files = {"key": "1", "mail": "0000000000000001/da012e7f495e7f00\n", "mail.lock": ""}
        for name, text in files.items():
            (second / name).write_text(text)
        self.until_ready(node.configure(files={"dir": [str(node.files), str(second)]}).start())
        (node.files / "upload").write_text("2")
        self.succeeds(node, "restore", "-time", moment, "-all", "-into-cluster")
        sync(node)
        self.assertEqual(self.content(node, "upload"), b"1")
        self.assertEqual({path.name: path.read_text() for path in second.glob("[!.]*")}, files)


ABC = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"
FORMAT_1 = f"""
CREATE TABLE entry(path BLOB PRIMARY KEY, kind INT, mode INT, uid INT, gid INT, mtime_ns INT, size INT, round INT,
                   content BLOB) WITHOUT ROWID;
CREATE INDEX entry_by_round ON entry(round);
CREATE TABLE chunk(hash BLOB PRIMARY KEY, content INT, uses INT) WITHOUT ROWID;
CREATE TABLE content(id INTEGER PRIMARY KEY, bytes BLOB);
CREATE TABLE round(number INTEGER PRIMARY KEY, stamp INT, writer INT, began_ms INT, is_exact INT, count INT, size INT);
CREATE TABLE removed(round INT, path BLOB, PRIMARY KEY(round, path)) WITHOUT ROWID;
INSERT INTO entry VALUES(x'2e', 2, 493, 0, 0, 0, 0, 1, x''), (x'2e2f61', 1, 416, -1, -1, 1000000000, 3, 1, x'{ABC}'),
                        (x'2e2f6c', 3, 0, -1, -1, 0, 0, 1, x'61');
INSERT INTO chunk VALUES(x'{ABC}', 1, 1);
INSERT INTO content VALUES(1, x'616263');
INSERT INTO round VALUES(1, 5, 6, 0, 1, 2, 3);
PRAGMA user_version = 1;
"""

main()
