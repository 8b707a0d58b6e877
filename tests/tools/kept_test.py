"""`litefs kept`, with each kind of copy as a real node makes it."""

import contextlib
import json
import os
import shlex
import shutil
import signal
import subprocess
import threading
import time

from support import openapi, sandbox
from support.case import Case, main
from support.files import FilesCase, lost_files
from support.node import CREATE, WAL, insert, until
from support.secured import new_secret

# Large enough for a lost state that shares pages with its database.
LARGE = "CREATE TABLE large AS SELECT zeroblob(5000000) AS data"


def kept(node, *words):
    return json.loads(node.output("kept", "list", "-json", *words))["kept"]


def undo_words(said):
    return shlex.split(said.splitlines()[-1])[1:]


class KeptCase(Case):
    way = "serve"

    def exported(self, node, copy, *flags):
        path = self.top / f"export{len(os.listdir(self.top))}"
        self.succeeds(node, "kept", "export", *flags, copy["id"], path)
        self.assertEqual(list(self.top.glob(f"{path.name}-*")) + list(self.top.glob(".litefs*")), [])
        return path

    def refuses(self, node, why, *words, code=1):
        done = node.litefs("kept", *words)
        self.assertIn(why, done.stderr)
        self.assertEqual((done.returncode, done.stdout), (code, ""))

    def deleted(self, node, name="app.db", *statements):
        """Returns the copy of a database that had the row 1."""
        node.write(name, *statements, CREATE, insert(1))
        self.succeeds(node, "position", name)
        self.succeeds(node, "delete", name)
        return until(lambda: kept(node, name))[0]


class Databases(KeptCase):
    def diverged(self, **sections):
        """A replica that alone had the row -1, and its primary with the rows 1 and 2."""
        old, new = self.pair(**sections)
        old.write("app.db", LARGE)
        self.assert_same([old, new])
        new.stop()
        old.write("app.db", insert(-1))
        old.stop()
        new.start(wait=False)
        until(lambda: new.litefs("promote", "-force").returncode == 0)
        new.write("app.db", insert(2))
        old.start(wait=False)
        until(old.is_ready)
        old.until_rows([1, 2])
        return old, new

    def test_a_lost_state_in_an_unpacked_data_directory_stays_whole(self):
        old, _ = self.diverged()
        old.kill()  # a stop would save the pages that the state shares
        node, app, unpacked = self.node(), self.top / "app", (old.data / "db").rename(self.top / "unpacked")
        (old.data / "db").write_text(str(app))
        old.data.rename(unpacked / ".app.db-litefs")
        node.data = app / ".app.db-litefs"
        node.configure(data={"dir": str(node.data)})
        node.command = lambda _: [node.program, "replicate", str(app / "app.db"), f"file://{self.top}/store"]
        node.start().until_logged("INFO primary")
        node.until_logged("backing up")
        self.succeeds(node, "backup", "sync", "-timeout", "1h", "-data", node.data)
        node.freeze()
        app.rename(self.top / "before")
        unpacked.rename(app)
        node.process.send_signal(signal.SIGCONT)
        until(lambda: node.logged("INFO primary") == 2)
        node.stop()
        for path in app.glob("app.db*"):
            path.unlink()
        copy, = kept(node)
        self.assertRegex(copy["path"], r"/former/1/.*\.pages$")
        self.assertEqual(sorted(self.rows_in(self.exported(node, copy))), [-1, 1])

    def test_a_replica_restores_its_lost_state_through_the_primary_and_removes_it(self):
        began_ms = time.time() * 1000
        old, new = self.diverged(security={"secret": new_secret()})
        (copy,), (state,) = kept(old), old.lost()
        openapi.check_schema("KeptCopy", copy)
        self.assertEqual([copy[key] for key in ("kind", "name", "why", "size_bytes")],
                         ["lost", "app.db", state["why"], state["bytes"]])
        self.assertGreater(copy["kept_at_ms"], began_ms)
        self.assertRegex(old.output("kept"), rf"\n{copy['id']} +lost +app.db +20\S+Z +\S+ MB ")
        self.assertEqual(self.rows_in(self.exported(old, state)), [-1, 1])
        for flags in (), ("-url", old.url):
            said = old.output("kept", "restore", *flags, copy["id"])
            old.until_rows([-1, 1])
            self.succeeds(old, *undo_words(said))
            old.until_rows([1, 2])
        self.assertEqual(len(json.loads(old.output("list", "-json"))["databases"][0]["lost"]), 1)
        self.succeeds(old, "kept", "remove", copy["id"])
        new.write("app.db", "UPDATE large SET data = randomblob(100000)")
        self.assert_same([old, new])
        self.assertEqual(os.listdir(old.data / "meta/app.db/lost"), [])
        self.assertEqual(json.loads(old.output("list", "-json"))["databases"][0]["lost"], [])
        self.assertNotIn("litefs kept", old.litefs("doctor").stdout)
        self.assertFalse(old.logged("cannot save pages"))

    def test_salvaged_files_stay_while_a_lost_state_may_need_their_pages(self):
        old, _ = self.diverged()
        if old.lost()[0]["image"]:
            self.skipTest("this file system shares blocks, so the state is whole")
        old.stop()
        with open(old.data / "db/app.db", "r+b") as file:
            file.write(b"no header" * 12)
        (old.data / "db/app.db-wal").unlink(missing_ok=True)
        old.start().until_logged("its files are put aside")
        # The change log is kept apart from the file.
        file, = (old.data / "meta/app.db/lost").glob("files-*/app.db")
        salvaged, = (copy for copy in kept(old) if copy["path"] == str(file.parent))
        self.assertEqual((self.exported(old, salvaged) / "app.db").read_bytes()[:9], b"no header")
        self.refuses(old, "may need pages", "remove", salvaged["id"])
        self.succeeds(old, "kept", "remove", *(copy["id"] for copy in kept(old)))
        self.assertEqual(kept(old), [])

    def test_a_restore_keeps_the_present_state_with_each_front_end(self):
        for way, mode in ("serve", "WAL"), ("mount", "WAL"), ("mount", "PERSIST"), ("vfs", "WAL"):
            with self.subTest(way=way, mode=mode):
                node, mode = self.node().use(way).start(), f"PRAGMA journal_mode={mode}"
                copy = self.deleted(node, "app.db", mode)
                self.assertNotIn("state before", node.output("kept", "restore", copy["id"]))
                node.write("app.db", mode, insert(2))
                said = node.output("kept", "restore", copy["id"])
                node.until_rows([1])
                self.succeeds(node, *undo_words(said))
                node.until_rows([1, 2])
                self.succeeds(node, "kept", "restore", copy["id"], "old/app.db")
                node.until_rows([1], "old/app.db")

    def test_each_import_keeps_the_state_that_it_replaces(self):
        for way, mode in ("serve", "WAL"), ("mount", "DELETE"), ("vfs", "WAL"):
            with self.subTest(way=way):
                node = self.node().use(way).start()
                node.write("app.db", f"PRAGMA journal_mode={mode}", CREATE, insert(1))
                self.succeeds(node, "import", self.plain_file(CREATE, insert(2)), "app.db")
                body = self.plain_file(CREATE, insert(3)).read_bytes()
                self.assertEqual(node.request("/import?name=app.db", "POST", body).status, 200)
                copies = kept(node)
                self.assertEqual([self.rows_in(self.exported(node, copy)) for copy in copies], [[1], [2]])
                self.succeeds(node, "kept", "restore", copies[0]["id"])
                node.until_rows([1])

    def test_an_import_removes_what_earlier_ones_without_keep_have_kept_for_a_day(self):
        node = self.node().start()
        for name, row, *flags in ("app.db", 1), ("app.db", 2), ("app.db", 3, "-keep"), ("b.db", 4), ("b.db", 5):
            self.succeeds(node, "import", *flags, self.plain_file(CREATE, insert(row)), name)
        for manifest in (node.data / "replaced").glob("*.manifest"):
            os.utime(manifest, (time.time() - 86_401,) * 2)
        self.succeeds(node, "import", self.plain_file(CREATE), "app.db")
        self.assertEqual(sorted(self.rows_in(self.exported(node, copy)) for copy in kept(node)), [[2], [3], [4]])

    def test_frequent_imports_keep_the_first_state_and_the_last_three(self):
        node = self.node().start()
        for row in range(7):
            self.succeeds(node, "import", self.plain_file(CREATE, insert(row)), "app.db")
        self.assertEqual(sorted(self.rows_in(self.exported(node, copy)) for copy in kept(node)), [[0], [3], [4], [5]])

    def test_a_database_that_cannot_be_opened_is_replaced_and_kept_as_it_is(self):
        node = self.node().start()
        copy = self.deleted(node)
        node.write("app.db", CREATE, insert(2))
        self.succeeds(node, "position", "app.db")
        node.stop()
        damaged = b"no header" + (node.mount / "app.db").read_bytes()[9:]
        (node.mount / "app.db").write_bytes(damaged)
        (node.mount / "app.db-wal").unlink(missing_ok=True)
        said = node.start().output("kept", "restore", "-url", node.url, copy["id"])
        node.until_rows([1])
        self.assertEqual(self.exported(node, {"id": undo_words(said)[-1]}).read_bytes(), damaged)

    def test_no_commit_falls_between_the_kept_state_and_the_restore(self):
        node = self.node().start()
        copy, written, ends = self.deleted(node), [], threading.Event()
        connection = self.connection(node, WAL, CREATE, LARGE)

        def write():
            while not ends.wait(0.002):
                connection.execute(insert(len(written) + 2))
                written.append(len(written) + 2)

        writer = threading.Thread(target=write)
        writer.start()
        until(lambda: written)
        done = node.litefs("kept", "restore", "-wait", "10m", copy["id"])
        ends.set()
        writer.join()
        self.assertEqual(done.returncode, 0, done.stderr)
        before = self.rows_in(self.exported(node, {"id": undo_words(done.stdout)[-1]}))
        after = [row for row, in connection.execute("SELECT x FROM t WHERE x > 1 ORDER BY x")]
        self.assertEqual(before + after, written)

    def test_without_room_for_the_present_state_nothing_is_restored(self):
        node = self.node()
        node.data.mkdir()
        sandbox.command("mount", "-t", "tmpfs", "-o", "size=32m,mode=755", "disk", node.data)
        copy = self.deleted(node.start())
        node.write("app.db", CREATE, insert(2), LARGE)
        self.succeeds(node, "position", "app.db")
        node.stop()
        node.start()
        (node.data / "ballast").write_bytes(bytes(shutil.disk_usage(node.data).free - 4_000_000))
        self.refuses(node, "cannot be kept", "restore", copy["id"])
        self.assertEqual((node.sql("app.db", "SELECT x FROM t"), os.listdir(node.data / "replaced")), ([(2,)], []))

    def test_an_import_that_lacks_room_removes_only_expired_copies(self):
        node = self.node()
        node.data.mkdir()
        sandbox.command("mount", "-t", "tmpfs", "-o", "size=32m,mode=755", "disk", node.data)
        node.start()
        for row in range(5):
            self.succeeds(node, "import", self.plain_file(CREATE, insert(row)), "app.db")
        (node.data / "ballast").write_bytes(bytes(shutil.disk_usage(node.data).free - 2_000_000))
        self.assertIn("litefs kept remove", node.litefs("import", self.plain_file(CREATE), "app.db").stderr)
        self.assertEqual(len(kept(node)), 4)
        for manifest in (node.data / "replaced").glob("*.manifest"):
            os.utime(manifest, (time.time() - 86_401,) * 2)
        node.litefs("import", self.plain_file(CREATE), "app.db")
        self.assertEqual(kept(node), [])

    def test_a_removed_copy_no_longer_counts_against_the_size_limit(self):
        node = self.node(data={"deleted-retention-size": "12MB"}).use("mount").start()
        first, second = (self.deleted(node, name, LARGE) for name in ("a.db", "b.db"))
        self.succeeds(node, "kept", "remove", second["id"])
        later = [self.deleted(node, "c.db", LARGE), self.deleted(node, "d.db")]
        self.assertEqual(kept(node), [first, *later])

    def test_a_rejected_file_is_exported_as_it_is_and_not_restored(self):
        node = self.node().use("mount").start()
        cut = self.plain_file(CREATE, LARGE).read_bytes()[:20000]
        with contextlib.suppress(OSError), open(node.mount / "50% Z.db", "wb", buffering=0) as file:
            file.write(cut)
            node.kill()
        node.start()
        copy, = until(lambda: kept(node))
        self.assertEqual([copy[key] for key in ("kind", "name", "size_bytes")], ["rejected", "50% Z.db", len(cut)])
        self.assertEqual(self.exported(node, copy, "-url", node.url).read_bytes(), cut)
        self.refuses(node, f"copy-{copy['id']}", "restore", copy["id"])
        self.succeeds(node, "kept", "remove", "-url", node.url, copy["id"])
        self.assertEqual((node.status()["rejected"], node.names()), ([], []))

    def test_wrong_input_changes_nothing_and_no_node_needs_to_run(self):
        node = self.node().start()
        copy = self.deleted(node)
        self.refuses(node, "../x", "restore", copy["id"], "../x")
        node.stop()
        for wrong in "", "../node", copy["id"][:4]:
            self.refuses(node, "keeps no copy", "remove", copy["id"], wrong)
        self.refuses(node, "exists", "export", copy["id"], node.config_file)
        self.refuses(node, "no node runs", "restore", copy["id"])
        self.refuses(node, "no node's data directory", "list", "-data", self.top)
        self.refuses(node, "did you mean 'remove'", "remvoe", code=2)
        self.assertEqual((kept(node, "app*"), kept(node, "other")), ([copy], []))
        next((node.data / "deleted").glob("*.manifest")).write_text("damaged")
        self.assertTrue(kept(node)[0]["unreadable"])
        self.assertEqual(self.rows_in(self.exported(node, copy)), [1])
        self.succeeds(node, "kept", "remove", copy["id"])
        self.assertEqual(os.listdir(node.data / "deleted"), [])


class Files(KeptCase, FilesCase):
    def test_the_applications_files_go_back_and_those_in_the_way_are_kept(self):
        first, second = nodes = self.nodes(start=False)
        for node in nodes:
            (node.files / "up").mkdir()
            (node.files / "up/a b").write_text(node.name)
        (second.files / "link").symlink_to("up/a b")
        self.started(nodes)
        self.until_alike(first, second)
        copies = kept(second)
        self.assertEqual({copy["kind"] for copy in copies}, {"files"})
        for copy in copies:
            subprocess.run(["diff", "-r", "--no-dereference", copy["path"], self.exported(second, copy)], check=True)
            self.refuses(second, "is a directory", "export", "-url", second.url, copy["id"], self.top / "remote")
            self.refuses(second, "not the primary", "restore", copy["id"])
        until(lambda: second.litefs("promote").returncode == 0)
        self.until_ready(second)
        for copy in copies:
            self.succeeds(second, "kept", "restore", copy["id"])
            self.succeeds(second, "kept", "remove", copy["id"])
        self.until_alike(second, first)
        self.assertEqual((first.files / "link").read_text(), second.name)
        self.assertEqual(lost_files(second), {"up/a b": first.name.encode()})


main()
