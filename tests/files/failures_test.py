"""The failures of docs/develop/files.md, each by itself."""

import contextlib
import itertools
import os
import shutil
import signal
import sqlite3
import subprocess
import sys
from pathlib import Path

from support.case import main
from support.cluster import patient, primary_of, write
from support.file_tree import tree_of
from support.files import ARCHIVE, FilesCase, files_of, keeper_of, lost_files
from support.node import CREATE, EXTENSION, HOLD, LITEFS, WAL, Node, insert, new_port, request, until
from support.proxied import Browser, later, listens
from support.sandbox import NOBODY, command, without_capabilities


class Starts(FilesCase):
    def filled(self):
        nodes = self.nodes()
        (nodes[0].files / "d").mkdir()
        for name in "a", "b", "d/c":
            self.put(nodes, name, name.encode())
        self.until_alike(*nodes)
        return nodes

    def restart(self, node, change):
        node.stop()
        change()
        self.until_ready(node.start())

    def test_a_missing_or_wiped_directory_is_filled(self):
        primary, replica = self.filled()
        expected = tree_of(primary.files)
        for node in primary, replica:
            for script in "rm -r ../app", "rm -r ./* .litefs-dir", "rm -r ./*", "rm -r d ../data/files":
                self.restart(node, lambda: subprocess.run(script, shell=True, cwd=node.files, check=True))
                self.assertEqual(tree_of(node.files), expected, script)
            self.assertEqual(lost_files(node), {})

    def test_a_database_becomes_an_excluded_file_only_after_its_deletion(self):
        primary, replica = nodes = self.started([self.back_up(node) for node in self.nodes(start=False, shares=True)])
        copy = self.top / "copy.db"
        command("sqlite3", "-cmd", ".timeout 600000", primary.files / "app.db", CREATE, insert(1), insert(2))
        self.sync(primary)
        until(lambda: "app.db" in replica.names() and replica.position("app.db") == primary.position("app.db"))

        def stop_and_exclude():
            for node in nodes:
                node.stop()
                node.configure(serve={"exclude": ["*.db"]}).write_config()
            return nodes

        for node in stop_and_exclude():
            done = self.command("serve", "-config", node.config_file)
            self.assertIn("leaves out the database 'app.db'", done.stderr)
            self.assertNotEqual(done.returncode, 0)
            node.configure(serve={"exclude": []})
        self.started(nodes)
        self.succeeds(primary, "export", "app.db", copy)
        self.succeeds(primary, "delete", "app.db")
        until(lambda: not any((node.files / "app.db").exists() for node in nodes))
        self.started(stop_and_exclude())
        copy.rename(primary.files / "app.db")
        for row in 3, 4:
            command("sqlite3", primary.files / "app.db", "PRAGMA journal_mode=TRUNCATE", insert(row))
            self.sync(primary)
            self.until_alike(*nodes)
            self.started(stop_and_exclude())
        self.succeeds(primary, "backup", "sync")
        self.succeeds(primary, "restore", "-all", out := self.top / "out")
        self.assertEqual([self.rows_in(folder / "app.db") for folder in (primary.files, out)], [[1, 2, 3, 4]] * 2)

    def test_a_volume_below_that_is_not_mounted_is_no_deletion(self):
        primary, replica = nodes = self.nodes(start=False)
        (primary.files / "volume").mkdir()
        command("mount", "-t", "tmpfs", "none", primary.files / "volume")
        self.started(nodes)
        self.put(nodes, "other", b"1")
        self.put(nodes, "volume/file", b"kept")
        until(lambda: subprocess.run(["umount", primary.files / "volume"], capture_output=True).returncode == 0)
        until(lambda: self.content(primary, "volume/file") == b"kept")
        self.restart(primary, lambda: command("mount", "-t", "tmpfs", "none", primary.files / "volume"))
        self.sync(primary)
        command("umount", "-l", primary.files / "volume")
        self.assertEqual(self.content(replica, "volume/file"), b"kept")

    def test_changes_while_the_node_is_down_count_only_on_the_primary(self):
        primary, replica = self.filled()

        def edit(node):
            (node.files / "a").write_text(f"by {node.name}")
            (node.files / "b").unlink()
            (node.files / "new").write_text(node.name)

        self.restart(replica, lambda: edit(replica))
        self.assertEqual(tree_of(replica.files), tree_of(primary.files))
        self.assertEqual(lost_files(replica), {"a": b"by node1", "new": b"node1"})
        self.restart(primary, lambda: edit(primary))
        self.assertEqual((self.content(primary, "a"), self.content(primary, "b")), (b"by node0", None))
        self.until_alike(primary, replica)

    def test_a_migration_on_a_stopped_cluster_reaches_another_winner_of_the_election(self) -> None:
        self.migrate_while_stopped(shares=True)

    def test_a_migration_on_a_stopped_cluster_of_mounts_does_too(self) -> None:
        self.way = "mount"
        self.migrate_while_stopped(shares=False)

    def migrate_while_stopped(self, shares: bool) -> None:
        nodes = self.started(patient(self.nodes(3, "raft", start=False, shares=shares), "2s"))
        write(nodes, "app.db", WAL, CREATE, insert(1))
        for name in "removed", "version":
            last = self.put(nodes, name, b"1")
        winner, third = (node for node in nodes if node is not last)
        for node in winner, third, last:
            node.stop()
        command("sqlite3", last.data / "db/app.db", insert(2))
        command("sh", "-ec", f"cd {last.files}; printf 2 | tee version new; rm removed")
        # The winner needs this node's vote, as the third one stays away.
        last.configure(lease={"candidate": False}).start(wait=False)
        self.until_ready(winner.start())
        self.assertIs(primary_of(nodes), winner)
        for node in winner, self.until_ready(last):
            self.assertEqual([self.content(node, name) for name in ("version", "new", "removed")], [b"2", b"2", None])
            self.assertEqual((self.rows_in(node.mount / "app.db"), node.lost()), ([1, 2], []))
        self.assertEqual(lost_files(last), {})

    def test_a_replica_that_was_away_keeps_no_earlier_version(self):
        primary, replica = self.filled()
        # A file that was placed in the instant of a stop may as well have been changed after it, and would be kept.
        self.restart(replica, lambda: None)
        self.restart(replica, lambda: self.put_unconfirmed(primary))
        self.until_alike(primary, replica)
        self.assertEqual(lost_files(replica), {})

    def put_unconfirmed(self, primary):
        (primary.files / "a").write_text("changed")
        shutil.rmtree(primary.files / "d")
        until(lambda: self.stored(primary) == ["a", "b"])

    def test_files_that_no_replica_got_are_kept_after_a_failover(self):
        primary, replica = self.filled()
        replica.stop()
        self.put_unconfirmed(primary)
        primary.kill()
        replica.start(wait=False)
        until(lambda: replica.litefs("promote", "--force").returncode == 0)
        self.until_ready(primary.start())
        self.until_alike(replica, primary)
        self.assertEqual((self.content(primary, "d/c"), lost_files(primary)), (b"d/c", {"a": b"changed"}))

    def test_a_primary_that_could_not_write_a_file_at_its_start_becomes_ready_unasked(self):
        primary, replica = self.filled()
        for node in replica, primary:
            node.stop()
        for name in "d/c", ".litefs-dir":
            (primary.files / name).unlink()
        command("mount", "-t", "tmpfs", "-o", "nr_inodes=1", "none", primary.files / "d")
        self.addCleanup(command, "umount", "-l", primary.files / "d")
        primary.start(wait=False)
        until(lambda: "No space" in (files_of(primary).get("error") or ""))
        command("mount", "-o", "remount,nr_inodes=100", primary.files / "d")
        self.until_ready(primary)
        self.assertEqual(self.content(primary, "d/c"), b"d/c")

    def test_a_former_primary_keeps_no_lock_of_git(self):
        primary, replica = nodes = self.nodes()
        (primary.files / "code.git/refs").mkdir(parents=True)
        self.put(nodes, "code.git/HEAD", b"1")
        for is_killed in True, False:
            locks = [primary.files / name for name in ("code.git/index.lock", "code.git/refs/main.lock")]
            for lock in locks:
                lock.touch()
            if is_killed:
                primary.kill()
            until(lambda node=replica, flags=["--force"] * is_killed: node.litefs("promote", *flags).returncode == 0)
            if is_killed:
                primary.start()
            until(lambda locks=locks: not any(map(Path.exists, locks)))
            primary, replica = self.until_ready(replica), self.until_ready(primary)

    def test_a_power_cut_that_has_emptied_and_taken_files(self):
        primary, replica = self.filled()
        expected = tree_of(primary.files)
        for node in replica, primary:
            node.kill()
            for name, content in ("a", b""), ("b", b"\0"):
                before = (node.files / name).stat()
                (node.files / name).write_bytes(content)
                os.utime(node.files / name, ns=(before.st_atime_ns, before.st_mtime_ns))
            (node.files / "d/c").unlink()
            (self.top / "boot").write_text("00000000-0000-4000-8000-000000000001\n")
            node.prefix = ["unshare", "-m", "sh", "-c",
                           f'mount --bind {self.top}/boot /proc/sys/kernel/random/boot_id && exec "$@"', "-"]
            self.until_ready(node.start())
            self.assertEqual((tree_of(node.files), lost_files(node)), (expected, {"a": b"", "b": b"\0"}))

    def test_a_first_start_goes_on_without_a_file_that_is_too_large(self) -> None:
        nodes = patient(self.nodes(3, "raft", start=False, max_size="1MB"))
        for node in nodes:
            command("sh", "-ec", f"cd {node.files}; truncate -s 2M large; touch -d 2020-01-01 small")
        primary = primary_of(self.started(nodes))
        self.assertEqual(self.stored(primary), ["small"])
        until(lambda: "files.max-size" in (files_of(primary)["error"] or ""))

    def test_a_node_inside_an_application_refuses_the_key(self):
        node = self.with_files(self.node())
        node.write_config()
        done = subprocess.run([sys.executable, "-c", HOLD, EXTENSION, "-config", node.config_file], capture_output=True)
        self.assertIn(b"files.dir needs 'litefs serve'", done.stderr)


class Running(FilesCase):
    def assert_sync_fails(self, node, cause):
        done = node.litefs("sync")
        self.assertNotEqual(done.returncode, 0)
        self.assertIn(cause, done.stderr)
        self.assertIn(cause, until(lambda: files_of(node)["error"]))
        doctor = node.litefs("doctor")
        self.assertTrue(doctor.returncode != 0 and cause in " ".join(doctor.stdout.split()), doctor.stdout)
        self.assertIn("litefs_files_ok 0", node.request("/metrics").text)

    def test_what_is_written_on_a_replica_is_put_aside(self):
        primary, replica = nodes = self.nodes()
        (primary.files / "d").mkdir()
        for name in "a", "d/b":
            self.put(nodes, name, b"right")
        self.until_alike(primary, replica)
        # The directory is filled elsewhere, as the node would remove it while it is empty.
        subprocess.run("echo wrong > a; mv d e; mkdir ../own; echo own > ../own/x; mv ../own .", shell=True,
                       cwd=replica.files, check=True)
        self.until_alike(primary, replica)
        self.assertEqual(lost_files(replica), {"a": b"wrong\n", "e/b": b"right", "own/x": b"own\n"})
        self.assertIn("own/x", replica.output("lost"))

    def test_the_keeper_dies(self):
        primary, replica = nodes = self.nodes()
        for name in "gone", "stays":
            self.put(nodes, name, b"1")
        for node in nodes:
            os.kill(keeper_of(node), signal.SIGKILL)
        (primary.files / "gone").unlink()
        self.put(nodes, "new", b"2")
        self.assertEqual(self.stored(primary), ["new", "stays"])
        self.until_alike(primary, replica)

    def test_inotify_overflows(self):
        primary, replica = nodes = self.nodes()
        for name in "gone", "changed":
            self.put(nodes, name, b"1")
        os.kill(keeper_of(primary), signal.SIGSTOP)
        for number in range(int(Path("/proc/sys/fs/inotify/max_queued_events").read_text())):
            (primary.files / ("gone", "changed")[number % 2]).chmod(0o600)
        (primary.files / "gone").unlink()
        (primary.files / "changed").write_text("2")
        (primary.files / "new").mkdir()
        (primary.files / "new/file").touch()
        waiting = later(self.sync, primary)
        os.kill(keeper_of(primary), signal.SIGCONT)
        waiting.result()
        self.assertEqual(self.stored(primary), ["changed", "new/", "new/file"])
        self.until_alike(primary, replica)

    def test_a_linked_file_is_still_watched_after_an_overflow(self) -> None:
        primary, _ = self.nodes()
        command("sh", "-ec", f"cd {primary.files}; touch a b ../outside; ln ../outside linked")
        self.sync(primary)
        os.kill(keeper_of(primary), signal.SIGSTOP)
        for number in range(int(Path("/proc/sys/fs/inotify/max_queued_events").read_text()) + 1):
            (primary.files / "ab"[number % 2]).chmod(0o600)
        (outside := primary.directory / "outside").open("a").close()
        os.kill(keeper_of(primary), signal.SIGCONT)
        self.sync(primary)
        outside.write_text("new")
        self.sync(primary)
        self.succeeds(primary, "files", "restore", "linked", self.top / "copy")
        self.assertEqual((self.top / "copy").read_text(), "new")

    def test_max_size_is_passed(self):
        primary, replica = nodes = self.nodes(max_size="1MB")
        self.put(nodes, "a", bytes(600_000))
        # It arrives whole, as the first part of a file that is being written would fit.
        (self.top / "b").write_bytes(bytes(600_000))
        (self.top / "b").rename(primary.files / "b")
        self.assert_sync_fails(primary, "files.max-size")
        self.assertEqual(self.stored(primary), ["a"])
        (primary.files / "a").unlink()
        until(lambda: primary.litefs("sync").returncode == 0)
        self.assertEqual(self.stored(primary), ["b"])

    def test_a_path_is_too_long(self):
        primary, _ = self.nodes()
        command("sh", "-c", f"cd {primary.files}; mkdir -p {'/'.join(['n' * 250] * 16)}")
        self.assert_sync_fails(primary, "over 4000 bytes")
        command("sh", "-c", f"cd {primary.files}; rm -r n*")
        self.sync(primary)

    def test_a_file_cannot_be_read(self):
        primary, replica = nodes = self.nodes(start=False)
        primary.serve_user = 0  # without capabilities
        self.started(nodes)
        self.put(nodes, "secret", b"1")
        os.chown(primary.files / "secret", NOBODY, NOBODY)
        (primary.files / "secret").chmod(0o600)
        self.assert_sync_fails(primary, "secret: Permission denied")
        self.assertEqual(self.stored(primary), ["secret"])
        os.chown(primary.files / "secret", 0, 0)
        self.sync(primary)

    def test_there_are_too_few_watches(self):
        primary, replica = nodes = self.nodes(start=False)
        primary.prefix = ["unshare", "-Ur", "sh", "-c", 'echo 20 > /proc/sys/user/max_inotify_watches; exec "$@"', "-"]
        self.started(nodes)
        self.put(nodes, "a", b"1")
        for number in range(30):
            (primary.files / f"d{number}").mkdir()
        self.sync(primary)
        for number in range(30):
            (primary.files / f"d{number}/file").touch()
        self.sync(primary)
        self.assertEqual(len(self.stored(primary)), 61)
        subprocess.run("mkdir $(seq 300)", shell=True, cwd=primary.files, check=True)
        until(lambda: "fs.inotify.max_user_watches" in files_of(primary)["error"])

    def test_more_new_files_than_watches_and_queued_events_are_stored(self):
        primary = self.nodes(start=False)[0]
        primary.prefix = ["unshare", "-Ur", "sh", "-c", 'echo 99 > /proc/sys/user/max_inotify_watches; exec "$@"', "-"]
        count = int(Path("/proc/sys/fs/inotify/max_queued_events").read_text()) + 100
        self.until_ready(primary.start())
        command("sh", "-ec", f"cd {primary.files}; mkdir ../new; seq -f ../new/%g {count} | xargs touch; mv ../new .")
        until(lambda: files_of(primary)["count"] >= count)

    def test_linked_files_leave_watches_for_directories_and_are_scanned(self) -> None:
        primary, replica = nodes = self.nodes(start=False)
        primary.prefix = ["unshare", "-Ur", "sh", "-c", 'echo 20 > /proc/sys/user/max_inotify_watches; exec "$@"', "-"]
        self.started(nodes)
        for script in ("mkdir ../store; cd ../store; touch $(seq 250); ln * ../app", "mkdir $(seq -f d%g 10)",
                       "echo new | tee ../store/*"):
            command("sh", "-ec", f"cd {primary.files}; {script}")
            self.sync(primary)
        self.succeeds(primary, "files", "restore", ".", self.top / "copy")
        self.assertEqual(tree_of(self.top / "copy"), tree_of(primary.files))
        self.assertIn("hard links to 245 files", files_of(primary)["warning"])

    def test_roots_files_fail_no_sync_and_no_promotion(self):
        primary, replica = nodes = self.nodes(start=False)
        for directory in self.top, self.top.parent:
            directory.chmod(0o755)
        program = shutil.copy(primary.program, self.top)
        for node in nodes:
            command("chown", "-R", NOBODY, node.directory)
            node.serve_user, node.program = NOBODY, program
        self.until_alike(self.put(self.started(nodes), "first", b"1"), replica)
        for node in replica, primary:
            subprocess.run(f"mkdir dumps; echo {node.name} > dumps/last; mv dumps app; umask 77; echo > app/key.bak",
                           shell=True, cwd=node.directory, check=True)
        self.sync(primary)
        self.assertIn("key.bak: Permission denied", files_of(primary)["warning"])

        def is_promoted():
            """A handoff has a time limit, which a busy machine may pass."""
            done = replica.litefs("promote")
            self.assertNotRegex(done.stderr, "key.bak|dumps|Permission denied")
            return done.returncode == 0

        until(is_promoted)
        self.sync(self.until_ready(replica))

    def test_the_disk_of_the_archive_is_full(self):
        primary, replica = nodes = self.nodes(start=False)
        primary.data.mkdir()
        command("mount", "-t", "tmpfs", "-o", "size=60m", "none", primary.data)
        self.addCleanup(command, "umount", "-l", primary.data)
        self.started(nodes)
        self.put(nodes, "a", b"1")
        (primary.files / "large").write_bytes(os.urandom(70 << 20))
        self.assertNotEqual(primary.litefs("sync", "-timeout", "5s").returncode, 0)
        until(lambda: files_of(primary)["error"])
        command("mount", "-o", "remount,size=600m", primary.data)
        until(lambda: primary.litefs("sync").returncode == 0)
        self.until_alike(primary, replica)

    def test_a_replica_that_cannot_write_gives_way(self):
        nodes = self.nodes(3, "raft", start=False)
        small = nodes[2]
        command("mount", "-t", "tmpfs", "-o", "size=1m", "none", small.files)
        self.addCleanup(command, "umount", "-l", small.files)
        self.started(nodes)
        until(lambda: primary_of(nodes) is not small or small.litefs("handoff") is None)
        primary = self.put(nodes[:2], "large", os.urandom(2 << 20))
        until(lambda: "No space left" in small.request("/readyz").text)
        primary.kill()
        self.assertIsNot(primary_of(nodes), small)
        command("mount", "-o", "remount,size=9m", small.files)
        self.assertEqual(tree_of(self.until_ready(small).files), tree_of(primary.files))

    def test_the_application_removes_its_directory_and_makes_it_anew(self):
        primary, replica = nodes = self.nodes()
        for script in "rm -r app", "mv app old":
            self.put(nodes, "before", b"1")
            subprocess.run(f"{script}; mkdir app; echo > app/after", shell=True, cwd=primary.directory, check=True)
            self.sync(primary)
            self.assertEqual(self.stored(primary), ["after"])
            self.until_alike(primary, replica)

    def test_a_read_with_a_cookie_waits_for_the_file(self):
        primary, replica = nodes = self.nodes(start=False)
        for node in nodes:
            node.proxy_port, node.app_port = new_port(), new_port()
            node.configure(proxy={"addr": f":{node.proxy_port}", "target": f"127.0.0.1:{node.app_port}",
                                  "db": "app.db"})
        self.started(nodes)
        for node in nodes:
            app = node.spawn([sys.executable, Path(__file__).with_name("app.py"), node.files, str(node.app_port)])
            self.addCleanup(app.wait)
            self.addCleanup(app.kill)
            until(lambda node=node: listens(node.app_port))
        browser = Browser()
        os.kill(keeper := keeper_of(replica), signal.SIGSTOP)
        self.assertEqual(browser.ask(replica, "/page", "POST", b"text").status, 200)
        self.assertEqual(browser.ask(replica, "/page").text, "text")
        os.kill(keeper, signal.SIGCONT)


class FilesThatCannotBeCopied(FilesCase):
    """The nodes run as nobody. The first has a proxy, and an application that runs each posted script."""

    def setUp(self) -> None:
        super().setUp()
        self.primary, self.replica = nodes = self.nodes(start=False, max_size="1MB")
        for directory in self.top, self.top.parent:
            directory.chmod(0o755)
        program, shell = (shutil.copy(path, self.top) for path in (LITEFS, Path(__file__).with_name("shell.py")))
        for node in nodes:
            command("chown", "-R", NOBODY, node.directory)
            node.serve_user, node.program = NOBODY, program
        self.port, target = new_port(), new_port()
        self.primary.configure(proxy={"addr": f":{self.port}", "target": f"127.0.0.1:{target}", "standby": True})
        app = self.primary.spawn([*without_capabilities(NOBODY), sys.executable, shell, str(target)],
                                 cwd=self.primary.files)
        self.addCleanup(app.wait)
        self.addCleanup(app.kill)
        until(lambda: listens(target))
        self.both = nodes

    def post(self, script: str) -> int:
        return request(self.port, "/", "POST", script).status

    def assert_goes_on(self, cause: str) -> None:
        """Responses are confirmed, and nothing else says that all is safe."""
        self.assertEqual([self.post(script) for script in ("true", "echo >> other", "true")], [200] * 3)
        self.assertIn(cause, self.primary.litefs("sync").stderr)
        self.assertIn(cause, files_of(self.primary)["error"])
        self.assertIn("can lose the files", self.primary.status()["lease"]["can_lose"])
        until(lambda: self.content(self.replica, "other") == self.content(self.primary, "other"))

    def hand_over(self, to: Node) -> None:
        until(lambda: to.litefs("promote").returncode == 0)
        for node in self.both:
            self.until_ready(node)
        self.sync(to)

    def test_only_the_response_that_has_made_one_fails(self) -> None:
        self.started(self.both)
        for script, cause, remedy in (
            ("mkdir ../d; echo > ../d/f; chmod 644 ../d; mv ../d d", "Permission denied", "chmod 755 d"),
            ("umask 777; echo > f", "Permission denied", "chmod 644 f"),
            (f"mkdir -p {'/'.join(['n' * 250] * 16)}", "over 4000 bytes", "rm -r n*"),
            ("mkdir store; truncate -s 2M store/large", "files.max-size", "rm store/large"),
        ):
            self.assertEqual(self.post(script), 502, script)
            self.assert_goes_on(cause)
            self.assertEqual(self.post(remedy), 200, remedy)
            self.sync(self.primary)
            self.assertFalse(files_of(self.primary)["error"])
        self.until_alike(*self.both)

    def test_a_response_that_only_waits_for_the_replica_by_then_succeeds(self) -> None:
        self.started(self.both)
        self.assertEqual(self.post("mkdir store; echo > first"), 200)
        names = (f"small{number}" for number in itertools.count())

        def attempt() -> bool:
            """The large file may come before the response has left the application, which rightly fails it."""
            self.replica.freeze()
            waiting = later(self.post, f"echo > {(name := next(names))}")
            until(lambda: name in self.stored(self.primary))
            (self.primary.files / "store/large").write_bytes(bytes(2 << 20))
            until(lambda: files_of(self.primary)["error"])
            self.replica.process.send_signal(signal.SIGCONT)
            is_confirmed = waiting.result() == 200
            (self.primary.files / "store/large").unlink()
            self.sync(self.primary)
            return is_confirmed

        until(attempt)

    def test_the_status_warns_before_the_limit(self) -> None:
        self.started(self.both)
        self.assertEqual(self.post("truncate -s 970K large"), 200)
        until(lambda: "files.max-size" in files_of(self.primary)["warning"])
        self.assertEqual(self.post("rm large"), 200)
        until(lambda: not files_of(self.primary)["warning"])

    def test_each_further_change_of_one_fails_its_response(self) -> None:
        self.started(self.both)
        self.assertEqual(self.post("mkdir store; echo > store/small"), 200)
        for script in ("truncate -s 2M store/large", "echo >> store/large", "mv store/large store/moved",
                       "echo >> store/small; echo >> store/moved", "ln store/moved ../link; echo >> store/moved",
                       "echo >> ../link", "mv store/moved store/small", "mv store shelf"):
            self.assertEqual(self.post(script), 502, script)
            self.assert_goes_on("files.max-size")

    def test_changes_beside_one_are_confirmed_and_stored(self) -> None:
        self.started(self.both)
        self.assertEqual(self.post("echo 1 | tee changed replaced renamed old"), 200)
        self.assertEqual(self.post("truncate -s 2M large"), 502)
        for script in ("echo 2 >> changed", "echo 3 > new; mv new replaced", "echo 4 > stored", "mv stored renamed",
                       "echo 5 > next; rm old"):
            self.assertEqual(self.post(script), 200, script)
        self.primary.kill()
        self.succeeds(self.replica, "promote", "--force")
        self.until_ready(self.replica)
        names = "changed", "replaced", "renamed", "next", "old"
        self.assertEqual([self.content(self.replica, name) for name in names],
                         [b"1\n2\n", b"3\n", b"4\n", b"5\n", None])

    def test_a_write_in_a_directory_with_too_long_a_path_fails_its_response(self) -> None:
        self.started(self.both)
        deep = "/".join(["n" * 250] * 16)
        self.assertEqual([self.post(script) for script in (f"mkdir -p {deep}", f"echo > {deep}/f")], [502, 502])

    def test_they_hold_up_no_start_and_no_handoff_and_are_kept(self) -> None:
        self.started(self.both)
        self.assertEqual(self.post("mkdir shut closed; echo 1 | tee shut/a closed/a stored"), 200)
        # The new content is never readable in the directory, as the node might copy it just then.
        self.assertEqual(self.post("mkdir -p ../new/in; echo 2 > ../new/in/a; chmod 644 shut;"
                                   "chmod 200 closed stored ../new/in ../new; echo 3 > stored; mv ../new new"), 502)
        for node in self.both:
            node.stop()
        self.started(self.both)
        self.primary.litefs("sync")  # a response could be under way when the start meets these files
        self.assert_goes_on("Permission denied")
        self.hand_over(self.replica)
        self.primary.until_logged("steps down without having read all files")
        until(lambda: lost_files(self.primary) == {"new/in/a": b"2\n", "stored": b"3\n"})
        self.hand_over(self.primary)
        self.assertEqual(self.post("cat shut/a closed/a stored"), 200)

    def test_a_new_replica_fills_a_directory_that_its_owner_cannot_enter(self) -> None:
        self.started(self.both)
        for script in "mkdir shut; echo 1 > shut/a", "chmod 644 shut":
            self.assertEqual(self.post(script), 200)
        self.replica.stop()
        shutil.rmtree(self.replica.files)
        self.assertEqual(self.content(self.until_ready(self.replica.start()), "shut/a"), b"1\n")


class Strangers(FilesCase):
    def test_no_link_on_a_replica_is_followed(self):
        primary, replica = self.nodes()
        outside = self.top / "outside"
        outside.mkdir()
        (outside / "file").write_text("mine")
        (primary.files / "d").symlink_to(outside)
        (primary.files / "f").symlink_to(outside / "file")
        self.sync(primary)
        self.assertEqual(len(primary.output("files", "list").splitlines()), 3)
        self.until_alike(primary, replica)
        subprocess.run("rm d f; mkdir d; echo x > d/file; echo y > f", shell=True, cwd=primary.files, check=True)
        self.until_alike(primary, replica)
        self.assertEqual([(path.name, path.read_text()) for path in outside.iterdir()], [("file", "mine")])

    def test_an_archive_whose_paths_leave_the_directory(self):
        primary, replica = nodes = self.nodes()
        (primary.files / "link").symlink_to(self.top)
        self.put(nodes, "a", b"1")
        for number, path in enumerate((b"./../escaped", b"./link/escaped", b".//" + bytes(self.top) + b"/escaped")):
            copy = self.top / f"archive{number}"
            self.succeeds(primary, "export", ARCHIVE, copy)
            with contextlib.closing(sqlite3.connect(copy)) as db, db:
                db.execute("DELETE FROM entry WHERE instr(path, CAST('escaped' AS BLOB))")
                db.execute("INSERT INTO entry SELECT ?, kind, mode, uid, gid, mtime_ns, size, round, content "
                           "FROM entry WHERE path = CAST('./a' AS BLOB)", [path])
                db.execute("UPDATE round SET stamp = random()")
            primary.litefs("import", copy, ARCHIVE)
            until(lambda: "escaped" in replica.request("/readyz").text)
            self.assertIn("escaped", primary.litefs("files", "restore", ".", self.top / f"out{number}").stderr)
        self.assertEqual(list(self.top.glob("escaped")) + list(self.top.glob("*/escaped")), [])
        for node in nodes:
            node.kill()


main()
