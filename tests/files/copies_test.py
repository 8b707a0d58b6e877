"""What applications do to files, and what the replicas then have."""

import collections
import contextlib
import ctypes
import mmap
import os
import random
import shutil
import signal
import sqlite3
import struct
import subprocess
import threading
import time

from support.case import main
from support.cluster import primary_of
from support.file_tree import tree_of
from support.files import ARCHIVE, FilesCase, files_of, keeper_of, lost_files
from support.node import CREATE, WAL, Node, insert, new_port, request, until
from support.sandbox import NOBODY, command

MEGABYTE = 1 << 20
CHUNK = 256 << 10
# The ACL of `chmod 600; setfacl -m u:33:rw`: a version, and then each entry's tag, rights and id.
ONE_MORE_USER = struct.pack("<I" + "HHi" * 5, 2, 1, 6, -1, 2, 6, 33, 4, 0, -1, 16, 6, -1, 32, 0, -1)


def run(script, directory):
    subprocess.run(["sh", "-ec", script], cwd=directory, check=True)


def kernel_knows_as_synced(file):
    """By cachestat(2). A file in memory is never synced."""
    whole_file, pages = (ctypes.c_uint64 * 2)(), (ctypes.c_uint64 * 5)()
    is_in_memory = command("stat", "-fc", "%T", file.name).strip() in ("tmpfs", "ramfs")
    return not is_in_memory and ctypes.CDLL(None).syscall(451, file.fileno(), whole_file, pages, 0) == 0 and pages[0]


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

    def restored(self, node, name):
        self.succeeds(node, "files", "restore", "--force", name, self.top / "copy")
        return (self.top / "copy").read_bytes()

    def test_a_sync_covers_each_write_to_an_open_file(self):
        primary, replica = self.nodes()
        dice = random.Random(1)
        with open(primary.files / "store", "w+b", buffering=0) as file:
            for turn in range(30):
                size = os.fstat(file.fileno()).st_size
                count, offset = dice.choice([1, 8192, 20_000, CHUNK, 600_000]), dice.randrange(size + 1)
                dice.choice([
                    lambda: os.pwrite(file.fileno(), dice.randbytes(count), size),
                    lambda: os.pwrite(file.fileno(), dice.randbytes(count), offset),
                    lambda: os.pwrite(file.fileno(), bytes(2 * CHUNK), offset // CHUNK * CHUNK),
                    lambda: os.pwrite(file.fileno(), os.pread(file.fileno(), 2 * CHUNK, CHUNK), 0),
                    lambda: shutil.copy(file.name, primary.files / "twin") and os.pwrite(file.fileno(), b"new", turn),
                    lambda: file.truncate(offset),
                ])()
                self.sync(primary)
                self.assertTrue(self.restored(primary, "store") == self.content(primary, "store"), turn)
                self.until_alike(primary, replica)
        self.assertEqual(lost_files(replica), {})
        with contextlib.closing(sqlite3.connect(primary.data / "db" / ARCHIVE)) as archive:
            used = b"".join(hashes for hashes, in archive.execute("SELECT content FROM entry WHERE kind = 1"))
            self.assertEqual(dict(archive.execute("SELECT hash, uses FROM chunk")),
                             collections.Counter(used[at:at + 32] for at in range(0, len(used), 32)))

    def test_an_open_log_is_copied_late_and_named(self):
        primary, replica = self.nodes()
        with open(primary.files / "app.log", "ab", buffering=0) as file:
            file.write(b"one\n")
            until(lambda: file.write(b"\n") and files_of(primary)["open"] == [file.name])
            self.assertIn("stays open", primary.litefs("doctor").stdout)
            file.write(b"two\n")
            self.until_alike(primary, replica)
        until(lambda: not files_of(primary)["open"])

    def test_a_sync_covers_a_file_that_is_named_as_a_log_if_its_writer_syncs_it(self):
        primary, _ = self.nodes()
        with open(primary.files / "orders.log", "ab", buffering=0) as file:
            began = time.monotonic()
            while time.monotonic() < began + 2:  # longer than an unsynced file takes to count as a log
                file.write(b"order\n"), os.fsync(file.fileno())
                if not kernel_knows_as_synced(file):
                    self.skipTest("the kernel does not tell whether this file is synced")
                self.sync(primary)
                self.assertEqual(self.restored(primary, "orders.log"), self.content(primary, "orders.log"))

    def test_a_log_whose_writer_is_known_to_sync_is_covered_between_its_syncs(self):
        primary, _ = self.nodes()
        with open(primary.files / "orders.log", "ab", buffering=0) as file:
            for _ in range(10):
                file.write(b"order\n"), os.fsync(file.fileno())
                if not kernel_knows_as_synced(file):
                    self.skipTest("the kernel does not tell whether this file is synced")
                self.sync(primary)
            began = time.monotonic()
            while time.monotonic() < began + 3:  # longer than an unsynced file takes to count as a log
                file.write(b"order\n")
                self.sync(primary)
                self.assertEqual(self.restored(primary, "orders.log"), self.content(primary, "orders.log"))

    def test_the_status_warns_of_a_late_log_whose_syncs_cannot_be_seen(self):
        node = self.with_files(self.node())
        command("mount", "-t", "tmpfs", "none", node.files)
        self.addCleanup(command, "umount", "-l", node.files)
        self.until_ready(node.start())
        with open(node.files / "orders.log", "ab", buffering=0) as file:
            until(lambda: file.write(b"order\n") and files_of(node)["open"])
            self.assertIn(f'files.exclude: ["{file.name}"]', files_of(node)["warning"])

    def test_a_backup_sync_that_fails_for_a_file_has_uploaded_the_databases(self):
        node = self.until_ready(self.with_files(self.backed_up_node(interval="1h"), max_size="1MB").start())
        node.sql("app.db", WAL, CREATE, insert(1))
        self.succeeds(node, "backup", "sync")
        (node.files / "large").write_bytes(os.urandom(2_000_000))
        node.sql("app.db", insert(2))
        self.assertIn("large is not stored", node.litefs("backup", "sync").stderr)
        self.assertEqual(self.rows_in(self.restore("app.db")), [1, 2])
        (node.files / "large").unlink()

    def test_only_gits_own_lock_files_are_left_out(self):
        primary, _ = self.nodes()
        run("mkdir -p x.git/.git x.git/info r.git/refs; cd x.git; touch Cargo.lock info/yarn.lock .git/index.lock;"
            "cd ../r.git; touch HEAD.lock HEAD packed-refs.lock refs/main.lock", primary.files)
        self.sync(primary)
        self.assertEqual([path for path in self.stored(primary) if path.endswith(".lock")],
                         ["x.git/Cargo.lock", "x.git/info/yarn.lock"])

    def test_a_small_write_to_a_large_file_stores_little(self):
        nodes = primary, replica = self.nodes()

        def log_bytes():
            return next(one["log_bytes"] for one in primary.status()["databases"] if one["name"] == ARCHIVE)

        self.put(nodes, "large", os.urandom(4 * CHUNK - 20_000))
        with open(primary.files / "large", "r+b", buffering=0) as file:
            for whence in os.SEEK_END, os.SEEK_SET:
                sizes = []
                for _ in range(6):
                    file.seek(0, whence), file.write(os.urandom(100))
                    self.sync(primary)
                    sizes.append(log_bytes())
                self.assertLess(sizes[-1] - sizes[0], CHUNK)
        self.until_alike(primary, replica)

    def test_a_stop_finds_a_change_in_the_middle_of_a_file_that_seemed_appended_to(self):
        nodes = primary, _ = self.nodes()
        self.put(nodes, "table", b"line\n" * 1_999_999)
        run("echo line >> table", primary.files)
        self.sync(primary)
        os.kill(keeper := keeper_of(primary), signal.SIGSTOP)
        with open(primary.files / "table", "r+b") as file:
            for offset in 5_000_000, 10_000_000:
                os.pwrite(file.fileno(), b"news\n", offset)
        os.kill(keeper, signal.SIGCONT)
        self.sync(primary)
        primary.stop()
        self.assertTrue(self.restored(primary, "table") == self.content(primary, "table"))

    def test_a_sync_covers_a_burst_and_a_rename_of_a_file_that_goes_on_growing(self):
        primary, _ = self.nodes()
        with open(primary.files / "journal", "ab", buffering=0) as file:
            writer = subprocess.Popen(["sh", "-c", "while sleep 0.005; do echo line; done"], stdout=file)
            self.addCleanup(writer.wait)
            self.addCleanup(writer.kill)
            file.write(burst := os.urandom(10 * MEGABYTE))
        for name in "journal", "renamed":
            (primary.files / "journal").rename(primary.files / name)
            self.sync(primary)
            self.assertTrue(burst in self.restored(primary, name))

    def test_acls_and_attributes_are_kept(self):
        def attributes(top):
            with contextlib.suppress(OSError):
                return [{name: os.getxattr(top / path, name) for name in os.listxattr(top / path)}
                        for path in ("d", "d/key", "d/plain")]

        primary, replica = self.nodes()
        run("mkdir d; touch d/key d/plain", primary.files)
        os.setxattr(primary.files / "d", "system.posix_acl_default", ONE_MORE_USER)
        os.setxattr(primary.files / "d/key", "system.posix_acl_access", ONE_MORE_USER)
        os.setxattr(primary.files / "d/key", "user.type", b"\0\xff")
        until(lambda: attributes(replica.files) == attributes(primary.files))
        os.removexattr(primary.files / "d/key", "user.type")
        until(lambda: attributes(replica.files) == attributes(primary.files))
        self.succeeds(primary, "files", "restore", "d", self.top / "d")
        self.assertEqual(attributes(self.top), attributes(primary.files))

    def test_a_database_keeps_its_acl_and_attributes_on_a_replica_and_on_a_new_disk(self):
        def attributes(node):
            with contextlib.suppress(OSError):
                return {name: os.getxattr(node.files / "app.db", name) for name in os.listxattr(node.files / "app.db")}

        primary, replica = self.nodes(shares=True)
        self.put([primary], "upload", b"1")
        primary.sql("app.db", WAL, CREATE, insert(1))
        os.setxattr(primary.files / "app.db", "system.posix_acl_access", ONE_MORE_USER)
        os.setxattr(primary.files / "app.db", "user.type", b"orders")
        wanted = attributes(primary)
        until(lambda: attributes(replica) == wanted)
        replica.stop()
        for directory in replica.data, replica.files:
            shutil.rmtree(directory)
        replica.start()
        until(lambda: attributes(replica) == wanted)
        os.removexattr(primary.files / "app.db", "system.posix_acl_access")
        until(lambda: attributes(replica) == {"user.type": b"orders"})

    def test_the_applications_directory_has_no_archive_unless_it_has_had_one(self):
        primary, replica = nodes = self.nodes(shares=True)
        self.put([primary], "upload", b"1")
        self.until_alike(primary, replica)
        # A replica marks its directory after it has placed the files.
        until(lambda: [sorted(os.listdir(node.files)) for node in nodes] == [[".litefs-dir", "upload"]] * 2)
        replica.stop()
        for path in (replica.data / "archive").iterdir():  # to where release 0.4.0 has put it
            path.rename(replica.files / path.name)
        (replica.data / "archive").rmdir()
        self.until_ready(replica.start())
        self.put([primary], "next", b"2")
        until(lambda: self.content(replica, "next") == b"2")
        self.assertEqual([(replica.files / ARCHIVE).exists(), (replica.data / "archive").exists()], [True, False])

    def test_a_file_system_without_acls_gives_the_group_no_more_rights(self):
        nodes = primary, replica = self.nodes(start=False)
        command("mount", "-t", "ramfs", "none", replica.files)
        self.addCleanup(command, "umount", "-l", replica.files)
        (primary.files / "key").write_text("secret")
        os.setxattr(primary.files / "key", "system.posix_acl_access", ONE_MORE_USER)
        self.started(nodes)
        until(lambda: self.content(replica, "key"))
        self.assertEqual((replica.files / "key").stat().st_mode & 0o777, 0o600)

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

    def assert_synced(self, node: Node, *names: str) -> None:
        self.sync(node)
        self.assertEqual([self.restored(node, name) for name in names], [self.content(node, name) for name in names])

    def test_a_sync_covers_writes_through_a_name_that_is_gone_or_never_was(self) -> None:
        primary, _ = self.nodes()
        (folder := primary.files / "d").mkdir()
        first_names = [folder / "first", self.top / "outside"]
        files = [os.open(path, os.O_CREAT | os.O_WRONLY) for path in first_names]
        files.append(os.open(folder, os.O_TMPFILE | os.O_WRONLY))
        for number, file in enumerate(files):
            self.addCleanup(os.close, file)
            os.link(f"/proc/self/fd/{file}", folder / str(number), src_dir_fd=file)  # so Python follows the link
        for path in first_names:
            path.unlink()
        for name in "d", "d", "moved":
            folder = folder.rename(primary.files / name)
            self.sync(primary)
            for file in files:
                os.write(file, b"more")
            self.assert_synced(primary, *(f"{name}/{number}" for number in range(len(files))))

    def test_a_sync_covers_writes_through_other_links_also_after_a_restart(self) -> None:
        primary, _ = self.nodes()
        run("echo > ../outside; ln ../outside linked; echo > a; ln a b; ln a c", primary.files)
        self.sync(primary)
        for gone in "ab":
            run(f"echo more >> ../outside; echo more >> {gone}; rm {gone}", primary.files)
            self.assert_synced(primary, "linked", "c")
            primary.stop()
            self.sync(self.until_ready(primary.start()))

    def test_a_sync_covers_writes_through_a_link_that_a_stored_file_gets_outside(self):
        primary, replica = self.nodes()

        def write_through_new_links(node):
            for _ in range(3):
                self.sync(node)
                run("ln file ../outside; echo more >> ../outside; rm ../outside", node.files)
                self.assert_synced(node, "file")

        run("echo > file", primary.files)
        write_through_new_links(primary)
        primary.stop()
        write_through_new_links(self.until_ready(primary.start()))
        self.until_alike(primary, replica)
        primary.kill()
        self.succeeds(replica, "promote", "--force")
        self.until_ready(primary.start())
        write_through_new_links(replica)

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

    def test_a_sync_covers_one_that_was_copied_in_with_blank_companions(self):
        nodes = primary, replica = self.nodes(shares=True)
        for mode, suffixes in ("TRUNCATE", ["-journal"]), ("WAL", ["-wal", "-shm"]):
            (folder := self.top / mode).mkdir()
            command("sqlite3", folder / "db", f"PRAGMA journal_mode={mode}", CREATE)
            os.utime(folder / "db", (0, 0))
            for suffix in suffixes:
                (folder / f"db{suffix}").unlink(missing_ok=True)
                (folder / f"db{suffix}").touch()
            folder.rename(primary.files / mode)
            self.sync(primary)
            self.assertNotIn(name := f"{mode}/db", primary.names())
            with self.connect(primary, name) as db:
                db.executescript(f"PRAGMA journal_mode={mode}; {insert(1)}")
                self.sync(primary)
                self.assertIn(name, primary.names())
            until(lambda: name in replica.names() and replica.position(name) == primary.position(name))
            self.assertEqual([self.rows_in(node.files / name) for node in nodes], [[1], [1]])

    def test_subversion_goes_on_after_interrupted_transactions_and_a_failover(self):
        nodes = primary, replica = self.nodes(shares=True)
        svn = f"svn --config-dir {self.top}/svn"
        commit = f"date +%N > work/file; {svn} add -q --force work; {svn} commit -q -m text work"
        run(f"svnadmin create repo; {svn} checkout -q file://$PWD/repo work; {commit}", primary.files)
        for name in "repo/db/rep-cache.db", "work/.svn/wc.db":
            # The first statement removes the journal. The second spills pages, and leaves a hot one.
            subprocess.run(["sqlite3", primary.files / name, "VACUUM", "PRAGMA cache_size=10", "BEGIN",
                            "CREATE TABLE large AS SELECT randomblob(500000)", ".system kill -9 $PPID"])
            self.assertGreater((primary.files / f"{name}-journal").stat().st_size, 0)
        self.sync(primary)
        self.until_alike(primary, replica)
        self.assertEqual([node.names() for node in nodes], [[ARCHIVE], [ARCHIVE]])
        primary.kill()
        self.succeeds(replica, "promote", "--force")
        self.until_ready(primary.start())
        for copy in "first", "second":
            run(f"{svn} relocate file://$PWD/repo work; {commit}; svnadmin -q hotcopy repo ../{copy}", replica.files)
            self.sync(replica)
        run("svnadmin -q verify repo; test $(svnlook youngest repo) = 3", replica.files)
        self.assertEqual(replica.names(), [ARCHIVE])

    def test_a_file_becomes_a_database_when_sqlite_writes_it(self):
        nodes = primary, replica = self.nodes(shares=True)
        self.put(nodes, "seed", self.plain_file(CREATE, insert(1)).read_bytes())
        self.until_alike(primary, replica)
        with self.connect(primary, "seed") as db:
            db.execute(insert(2))
        self.sync(primary)
        until(lambda: "seed" in replica.names() and self.rows_in(replica.files / "seed") == [1, 2])
        self.succeeds(primary, "files", "restore", ".", self.top / "out")
        self.assertFalse((self.top / "out/seed").exists())  # its stored copy is out of date
        for node in nodes:
            node.stop()
        self.started(nodes)
        self.sync(primary)
        self.assertEqual(self.stored(primary), [])
        self.assertEqual((self.rows_in(replica.files / "seed"), lost_files(replica)), ([1, 2], {}))

    def test_uploads_that_are_there_at_the_first_start_keep_their_bytes(self):
        nodes = primary, replica = self.nodes(shares=True, start=False)
        (primary.files / "attachments").mkdir()
        shutil.copy(upload := self.plain_file(CREATE), primary.files / "attachments/report.db")
        self.until_alike(*self.started(nodes))
        self.assertEqual(self.content(replica, "attachments/report.db"), upload.read_bytes())

    def test_a_folder_with_a_database_is_renamed(self):
        primary, replica = self.nodes(shares=True)
        folder = primary.files / "0"
        folder.mkdir()
        for row in range(1, 9):
            folder = folder.rename(primary.files / str(row))
            with self.connect(primary, f"{row}/site.db") as db:
                db.executescript(f"{WAL}; {CREATE}; {insert(-row)}")
                until(lambda row=row: replica.names() == [ARCHIVE, f"{row}/site.db"])
                db.execute(insert(row))
        replica.until_rows([*range(-8, 0), *range(1, 9)], "8/site.db")

    def test_a_link_keeps_the_former_name_of_a_folder_with_a_database(self) -> None:
        nodes = primary, replica = self.started([self.back_up(node) for node in self.nodes(shares=True, start=False)])
        (primary.files / "old").mkdir()
        primary.sql("old/site.db", WAL, CREATE, insert(1))
        self.put(nodes, "old/logo", b"1")
        run("mv old new; ln -s new old", primary.files)
        until(lambda: [node.names() for node in nodes] == [[ARCHIVE, "new/site.db"]] * 2)
        until((replica.files / "old").is_symlink)
        primary.sql("old/site.db", insert(2))
        replica.until_rows([1, 2], "new/site.db")
        for node in nodes:
            node.stop()
        self.started(nodes)
        self.succeeds(primary, "backup", "sync")
        self.succeeds(primary, "restore", "-all", out := self.top / "out")
        for top in primary.files, replica.files, out:
            self.assertEqual((os.readlink(top / "old"), (top / "old/logo").read_text()), ("new", "1"))
            self.assertEqual(self.rows_in(top / "old/site.db"), [1, 2])

    def test_a_node_starts_after_such_a_link_was_made_while_it_was_stopped(self) -> None:
        node = self.until_ready(self.with_files(self.backed_up_node(), shares=True).start())
        (node.files / "old").mkdir()
        node.sql("old/site.db", WAL, CREATE, insert(1))
        self.succeeds(node, "backup", "sync")
        node.stop()
        run("mv old new; ln -s new old", node.files)
        self.until_ready(node.start()).sql("old/site.db", insert(2))
        self.succeeds(node, "backup", "sync")
        self.succeeds(node, "restore", "-all", out := self.top / "out")
        self.assertEqual([self.rows_in(out / name / "site.db") for name in ("old", "new")], [[1, 2]] * 2)

    def test_a_database_behind_a_link_to_another_disk_is_restored_with_all_files(self) -> None:
        node = self.until_ready(self.with_files(self.backed_up_node(), shares=True).start())
        (node.files / "tenant").mkdir()
        node.sql("tenant/site.db", WAL, CREATE, insert(1))
        self.succeeds(node, "backup", "sync")
        node.stop()
        run(f"mv tenant {self.top}; ln -s {self.top}/tenant .; printf 1 > upload", node.files)
        self.until_ready(node.start()).sql("tenant/site.db", insert(2))
        self.succeeds(node, "backup", "sync")
        done = node.litefs("restore", "-all", out := self.top / "out")
        self.assertEqual((done.returncode, "tenant was a link" in done.stderr), (0, True), done.stderr)
        self.assertEqual((self.rows_in(out / "tenant/site.db"), (out / "upload").read_text()), ([1, 2], "1"))

    def test_an_export_keeps_its_bytes_until_the_application_goes_on_using_it(self) -> None:
        nodes = primary, replica = self.nodes(shares=True, start=False)
        rollback, wal = self.plain_file(CREATE, insert(1)), self.plain_file(WAL, CREATE, insert(1))
        made = {"first": (rollback, "VACUUM INTO '{}'"), "vacuumed": (wal, "VACUUM INTO '{}'"),
                "rollback": (rollback, ".backup {}"), "wal": (wal, ".backup {}")}
        for name, (source, statement) in made.items():
            for directory in self.top, primary.files:
                command("sqlite3", source, statement.format(directory / name))
            if name == "first":
                self.started([self.back_up(node) for node in nodes])
        self.succeeds(primary, "backup", "sync")
        self.succeeds(primary, "restore", "-all", out := self.top / "out")
        self.until_alike(primary, replica)
        self.assertEqual(primary.names(), [ARCHIVE])
        for name in made:
            self.assertEqual(len({(top / name).read_bytes() for top in (self.top, primary.files, out)}), 1, name)
        for name, mode in ("vacuumed", "DELETE"), ("rollback", "TRUNCATE"), ("wal", "WAL"):
            with self.connect(primary, name) as db:
                db.executescript(f"PRAGMA journal_mode={mode}; {insert(2)}")
                self.sync(primary)
                self.assertIn(name, primary.names())
            until(lambda name=name: replica.position(name) == primary.position(name))
            self.assertEqual(self.rows_in(replica.files / name), [1, 2])

    def test_a_synchronous_commit_that_makes_an_export_waits_for_its_file(self) -> None:
        nodes = primary, replica = self.nodes(shares=True, start=False)
        self.started([node.configure(durability={"at": "commit"}) for node in nodes])
        os.kill(keeper := keeper_of(primary), signal.SIGSTOP)
        export = primary.spawn([primary.program, "run", "-data", primary.data, "--", "sqlite3",
                                self.plain_file(CREATE, insert(1)), f"VACUUM INTO '{primary.files}/export'"])
        until(lambda: self.content(primary, "export"))
        with self.assertRaises(subprocess.TimeoutExpired):
            export.wait(1)
        os.kill(keeper, signal.SIGCONT)
        self.assertEqual(export.wait(), 0)
        content = self.content(primary, "export")
        primary.kill()
        until(lambda: self.content(replica, "export") == content)

    def test_a_database_in_roots_directory_keeps_its_owner(self):
        primary, replica = self.nodes(shares=True)
        shutil.copy(self.plain_file(CREATE), primary.files / "site.db")
        os.chown(primary.files / "site.db", 33, 34)
        with self.connect(primary, "site.db") as db:
            db.execute(insert(1))
        until(lambda: replica.position("site.db") and (replica.files / "site.db").exists())
        until(lambda: (replica.files / "site.db").stat()[4:6] == (33, 34))

    def test_a_replica_leaves_the_nodes_scratch_files_alone(self):
        nodes = _, replica = self.nodes(shares=True)
        self.until_alike(self.put(nodes, "first", b"1"), replica)
        run("echo > .litefs-0123456789abcdef-shm; echo > stray", replica.files)
        self.assertEqual(until(lambda: lost_files(replica)), {"stray": b"\n"})
        self.assertIn(".litefs-notes", self.stored(self.put(nodes, ".litefs-notes", b"the application's")))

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
            db.executescript(f"{WAL}; {CREATE}")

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
        until(lambda: replica.litefs("promote").returncode == 0)  # a handoff gives up if the file takes long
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
