"""What applications do to files, and what the replicas then have."""

import contextlib
import mmap
import os
import shutil
import signal
import sqlite3
import subprocess
import threading

from support.case import main
from support.cluster import primary_of
from support.file_tree import tree_of
from support.files import ARCHIVE, FilesCase, files_of, keeper_of, lost_files
from support.node import CREATE, WAL, insert, new_port, request, until
from support.sandbox import NOBODY, command

MEGABYTE = 1 << 20


def run(script, directory):
    subprocess.run(["sh", "-ec", script], cwd=directory, check=True)


class Operations(FilesCase):
    def assert_copied(self, primary, replica, script):
        run(script, primary.files)
        self.sync(primary)
        self.until_alike(primary, replica)
        self.assertEqual(lost_files(replica), {})

    def test_each_kind_of_change(self):
        for self.way in "serve", "mount":
            primary, replica = self.nodes()
            for script in (
                "mkdir -p a/b/c empty; echo 1 > a/b/c/one; echo 2 > two; : > nothing; ln -s a/b link",
                "ln -s /nowhere far",
                "echo more >> two; chmod 751 two; chmod 700 a/b; touch -d 1960-01-01 nothing",
                "mv a z; mv two z/two; ln z/two twin",
                "echo both >> twin",
                "rm -r z/b; echo file > z/b; rm nothing; mkdir nothing; echo in > nothing/in; rm link; mkdir link",
                "mv z ../outside; mv ../outside back; mkfifo pipe",
                "head -c 3000000 /dev/urandom > large; cp -p large copy; truncate -s 9M sparse",
                r"printf x > \"$(printf 'a\377\n b')\"; printf y > -rf; printf z > ...".replace(r'\"', '"'),
                "rm -r ./*",
            ):
                self.assert_copied(primary, replica, script)

    def test_a_sync_covers_what_was_closed_before_it(self):
        primary, replica = self.nodes()
        for number in range(30):
            (primary.files / f"d{number}").mkdir()
            (primary.files / f"d{number}/new").write_text("x")
            (primary.files / f"d{number}/new").rename(primary.files / f"d{number}/file")
            self.sync(primary)
            self.assertIn(f"d{number}/file", self.stored(primary))
        primary.kill()
        self.succeeds(replica, "promote", "--force")
        self.assertEqual(tree_of(self.until_ready(replica).files), tree_of(primary.files))

    def test_an_open_file_keeps_its_version_until_it_has_stayed_open_for_long(self):
        primary, replica = self.nodes()
        self.put([primary], "config", b"whole")
        with open(primary.files / "config", "wb", buffering=0) as file:
            file.write(b"ha")
            self.put([primary], "other", b"1")
            until(lambda: self.content(replica, "other"))
            self.assertTrue(self.content(replica, "config") == b"whole" or until(lambda: files_of(primary)["open"]))
            until(lambda: self.content(replica, "config") == b"ha")
            until(lambda: files_of(primary)["open"] == [str(primary.files / "config")])
            self.assertIn("stays open", primary.litefs("doctor").stdout)
            file.write(b"lf")
        until(lambda: self.content(replica, "config") == b"half" and not files_of(primary)["open"])

    def test_a_large_file_is_stored_while_it_grows_and_only_once(self):
        primary, replica = self.nodes()
        self.put([primary], "first", b"1")

        def archive_bytes():
            return next(one["size_bytes"] for one in primary.status()["databases"] if one["name"] == ARCHIVE)

        with open(primary.files / "large", "wb", buffering=0) as file:
            file.write(os.urandom(20 * MEGABYTE))
            until(lambda: archive_bytes() > 16 * MEGABYTE)
            file.write(os.urandom(MEGABYTE + 1))
        self.assert_copied(primary, replica, "cp large copy; mkdir d; mv large d; mv d e")
        self.assertLess(archive_bytes(), 23 * MEGABYTE)
        self.assert_copied(primary, replica, "rm -r copy e")
        self.assert_copied(primary, replica, "head -c 20M /dev/urandom > next")
        self.assertLess(archive_bytes(), 23 * MEGABYTE)

    def test_writes_without_an_event_are_found(self):
        primary, replica = self.nodes()
        self.put([primary], "linked", b"old")
        self.put([primary], "mapped", b"old")
        os.link(primary.files / "linked", self.top / "elsewhere")
        (self.top / "elsewhere").write_bytes(b"new")
        with open(primary.files / "mapped", "r+b") as file, mmap.mmap(file.fileno(), 0) as mapping:
            mapping[:] = b"new"
            until(lambda: (self.content(replica, "linked"), self.content(replica, "mapped")) == (b"new", b"new"))

    def test_a_sync_covers_a_truncation_by_path_and_each_name_of_a_file(self):
        nodes = primary, _ = self.nodes()
        self.put(nodes, "cut", b"long")
        self.put(nodes, "first", b"old")
        self.sync(primary)
        os.truncate(primary.files / "cut", 1)
        os.link(primary.files / "first", primary.files / "second")
        (primary.files / "second").write_bytes(b"newer")
        self.sync(primary)
        with contextlib.closing(sqlite3.connect(primary.data / "db" / ARCHIVE)) as archive:
            sizes = archive.execute("SELECT size FROM entry WHERE size ORDER BY path").fetchall()
        self.assertEqual(sizes, [(1,), (5,), (5,)])

    def test_exclusions_and_several_directories(self):
        nodes = primary, replica = self.nodes(start=False, exclude=["cache", "**/*.tmp"])
        for node in nodes:
            node.config["files"]["dir"] = [str(node.files), str(node.directory / "keys")]
        self.started(nodes)
        run("mkdir cache d r.git; echo > cache/a; echo > d/a.tmp; echo > d/a; echo > r.git/HEAD.lock", primary.files)
        run("echo k > keys/k", primary.directory)
        self.sync(primary)
        until((replica.files / "cache").is_dir)
        run("echo own > cache/own", replica.files)
        self.assertEqual(self.stored(primary), ["cache/", "d/", "d/a", "r.git/", "@keys/", "@keys/k"])
        until((replica.directory / "keys/k").exists)
        self.assertEqual(self.content(replica, "cache/own"), b"own\n")
        primary.stop()
        primary.config["files"]["dir"].reverse()
        primary.start()
        until(lambda: "another place" in files_of(primary).get("error", ""))
        self.assertEqual(os.listdir(primary.files / "cache"), ["a"])

    def test_owners_are_kept_and_setuid_is_not(self):
        nodes = primary, replica = self.nodes(start=False)
        os.chown(primary.files, 1234, 1234)
        os.chown(replica.files, 4321, 4321)
        self.started(nodes)
        self.assert_copied(primary, replica, "touch own other; chown 1234:1234 own; chown 77 other; chmod 4755 other")
        self.assertEqual((replica.files / "own").stat()[4:6], (4321, 4321))
        other = (replica.files / "other").stat()
        self.assertEqual((other.st_uid, other.st_mode), (77, 0o100755))

    def test_a_user_other_than_root_fills_read_only_directories(self):
        nodes = primary, replica = self.nodes(start=False)
        self.top.chmod(0o755)
        self.top.parent.chmod(0o755)
        command("chown", "-R", NOBODY, replica.directory)
        shutil.copy(replica.program, self.top)
        replica.serve_user, replica.program = NOBODY, self.top / os.path.basename(replica.program)
        self.started(nodes)
        self.assert_copied(primary, replica, "mkdir -p a/b; echo > a/b/c; chmod -R a-w a")
        self.assert_copied(primary, replica, "echo new > a/b/c; echo > a/d")
        self.assert_copied(primary, replica, "rm -r a")

    def test_a_sync_covers_each_line_of_a_log(self):
        primary, replica = self.nodes()
        for line in range(20):
            with open(primary.files / "app.log", "w" if line == 15 else "a") as log:
                log.write(f"{line}\n" * (5_000_000 if line == 15 else 100_000))
            self.sync(primary)
            self.succeeds(primary, "files", "restore", "--force", "app.log", self.top / "copy")
            self.assertTrue((self.top / "copy").read_bytes() == self.content(primary, "app.log"))
        self.until_alike(primary, replica)

    def test_a_stop_finds_a_write_through_a_link_elsewhere(self):
        primary, _ = self.nodes()
        self.put([primary], "linked", b"old")
        os.link(primary.files / "linked", self.top / "elsewhere")
        (self.top / "elsewhere").write_bytes(b"new")
        primary.stop()
        self.succeeds(primary, "files", "restore", "linked", self.top / "copy")
        self.assertEqual((self.top / "copy").read_bytes(), b"new")

    def test_a_read_only_mount_is_left_alone_and_a_link_that_leads_out_is_named(self):
        nodes = primary, replica = self.nodes(start=False)
        for node in nodes:
            run(f"mkdir -p settings app/conf; echo {node.name} > settings/app.ini; mount -o bind,ro settings app/conf",
                node.directory)
            self.addCleanup(command, "umount", "-l", node.files / "conf")
        (primary.files / "media").symlink_to(primary.directory / "settings")
        self.sync(self.started(nodes)[0])
        self.until_alike(primary, replica, skips=lambda path: path.startswith(b"conf"))
        self.assertEqual(self.content(self.until_ready(replica), "conf/app.ini"), b"node1\n")
        primary.until_logged("the files behind a link are not replicated")

    def test_every_state_of_a_busy_repository_is_sound(self):
        primary, replica = self.nodes()
        git = "git -c user.name=x -c user.email=x@example.invalid -c gc.auto=0"
        run(f"{git} init -q --bare r.git; {git} init -q -b main {self.top}/work", primary.files)
        self.sync(primary)
        pushes = threading.Thread(target=run, args=(f"""for i in $(seq 40); do head -c 3000 /dev/urandom > f$i
            {git} add .; {git} commit -qm $i; {git} push -q {primary.files}/r.git main
            [ $((i % 10)) != 0 ] || {git} -C {primary.files}/r.git gc -q; done""", self.top / "work"))
        pushes.start()
        while pushes.is_alive():
            shutil.rmtree(self.top / "state", ignore_errors=True)
            self.succeeds(primary, "files", "restore", "r.git", self.top / "state")
            command("git", "-C", self.top / "state", "fsck", "--connectivity-only")
        self.assert_copied(primary, replica, "")


class AmongDatabases(FilesCase):
    def connect(self, node, name):
        return contextlib.closing(sqlite3.connect(node.files / name, timeout=600, isolation_level=None))

    def test_an_uploaded_database_keeps_its_bytes_and_a_written_one_is_replicated(self):
        nodes = primary, replica = self.nodes(shares=True)
        upload = self.plain_file(CREATE, insert(7)).read_bytes()
        (primary.files / "up").mkdir()
        for name, content in ("a.db", upload), ("b", os.urandom(1024)), ("b-wal", b"no WAL"), ("c-journal", b""):
            self.put(nodes, f"up/{name}", content)
        (primary.files / "up/a.db-journal").mkdir()
        with self.connect(primary, "up/own") as db:
            db.execute(CREATE), db.execute(insert(1))
        self.sync(primary)
        for node in nodes:
            node.stop()
        self.started(nodes)
        self.assertEqual(replica.names(), [ARCHIVE, "up/own"])
        self.assertEqual(self.stored(primary),
                         ["up/", "up/a.db", "up/a.db-journal/", "up/b", "up/b-wal", "up/c-journal"])
        self.assertEqual([self.content(node, "up/a.db") for node in nodes], [upload, upload])
        self.assertEqual(self.rows_in(replica.files / "up/own"), [1])

    def test_a_file_becomes_a_database_when_sqlite_writes_it(self):
        nodes = primary, replica = self.nodes(shares=True)
        self.put(nodes, "seed", self.plain_file(CREATE, insert(1)).read_bytes())
        self.until_alike(primary, replica)
        with self.connect(primary, "seed") as db:
            db.execute(insert(2))
        self.sync(primary)
        until(lambda: "seed" in replica.names() and self.rows_in(replica.files / "seed") == [1, 2])
        for node in nodes:
            node.stop()
        self.started(nodes)
        self.sync(primary)
        self.assertEqual(self.stored(primary), [])
        self.assertEqual((self.rows_in(replica.files / "seed"), lost_files(replica)), ([1, 2], {}))

    def test_a_response_after_a_commit_does_not_need_the_keeper(self):
        nodes = self.nodes(shares=True, start=False)
        primary, port, target = nodes[0], new_port(), new_port()
        primary.configure(proxy={"addr": f":{port}", "target": f"127.0.0.1:{target}", "standby": True})
        self.started(nodes)
        server = primary.spawn(["python3", "-m", "http.server", "-b", "127.0.0.1", str(target)], cwd=primary.files)
        self.addCleanup(server.wait)
        self.addCleanup(server.kill)
        self.put(nodes, "page", b"1")
        with self.connect(primary, "app.db") as db:
            db.execute(WAL), db.execute(CREATE)

            def is_answered_alone():
                db.execute("INSERT INTO t VALUES(random())")
                request(port, "/page")
                os.kill(keeper := keeper_of(primary), signal.SIGSTOP)
                db.execute("INSERT INTO t VALUES(random())")
                asked = threading.Thread(target=request, args=(port, "/page"))
                asked.start()
                asked.join(2)
                is_answered = not asked.is_alive()
                os.kill(keeper, signal.SIGCONT)
                return asked.join() or is_answered
            until(is_answered_alone)


class Leases(FilesCase):
    def outlives_failovers(self, lease, **keys):
        nodes = self.nodes(3, lease, **keys)
        for turn in range(4):
            primary = self.put(nodes, f"file{turn}", os.urandom(1000))
            self.put(nodes, "changing", b"%d" % turn)
            expected = tree_of(primary.files)
            primary.kill() if turn % 2 else primary.stop()
            self.assertEqual(tree_of(primary_of(nodes).files), expected)
            primary.start(wait=False)
            self.until_ready(primary)
        self.until_alike(primary_of(nodes), *nodes)

    def test_raft(self):
        self.outlives_failovers("raft", shares=True)

    def test_raft_with_mounts(self):
        self.way = "mount"
        self.outlives_failovers("raft")

    def test_etcd(self):
        self.outlives_failovers("etcd")

    def test_nodes_that_bring_the_same_files_begin_a_cluster(self):
        nodes = self.nodes(3, "raft", start=False)
        run("mkdir d; head -c 1M /dev/urandom > d/file", nodes[0].files)
        for node in nodes[1:]:
            command("cp", "-a", nodes[0].files, node.directory)
        self.started(nodes)
        self.until_alike(self.put(nodes, "new", b"1"), *nodes)
        self.assertEqual([(node.lost(), lost_files(node)) for node in nodes], [([], {})] * 3)

    def test_a_handoff_takes_the_last_file_along(self):
        primary, replica = self.nodes()
        (primary.files / "last").write_bytes(os.urandom(5 * MEGABYTE))
        self.succeeds(replica, "promote")
        self.assertEqual(tree_of(self.until_ready(replica).files), tree_of(primary.files))
        self.put([replica], "last", b"changed")
        self.until_alike(replica, primary)
        self.assertEqual(lost_files(primary), {})

    def test_commits_that_wait_and_refuse_other_writers(self):
        nodes = self.nodes(3, "raft", start=False)
        for node in nodes:
            node.configure(durability={"at": "commit", "unguarded-writers": "refuse"})
        self.started(nodes)
        for content in b"1", b"2":
            self.until_alike(self.put(nodes, "file", content), *nodes)
        self.assertEqual(primary_of(nodes).status()["lease"]["unguarded_writers"], [])
        self.assertIn("the last files", primary_of(nodes).status()["lease"]["can_lose"])


main()
