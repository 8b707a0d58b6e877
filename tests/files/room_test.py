"""Files on disks that have little room for their copies."""

import filecmp
import os
import shutil
import signal
import sys
from pathlib import Path

from support.backed_up import sync
from support.case import main
from support.cluster import primary_of
from support.files import ARCHIVE, FilesCase, files_of, keeper_of
from support.node import CREATE, WAL, Node, insert, new_port, request, until
from support.proxied import listens
from support.sandbox import command

MB = 1 << 20


def resize(node: Node, megabytes: int) -> None:
    command("mount", "-o", f"remount,size={megabytes}m", node.data)


def free_mb(node: Node) -> int:
    return shutil.disk_usage(node.data).free // MB


def settled_mb(node: Node) -> int:
    """The size of the archive and its change log. 0 while the disk holds more, as a WAL that is being truncated."""
    files = [node.data / "db" / ARCHIVE, *node.data.glob(f"meta/{ARCHIVE}/log/*")]
    try:
        kept = sum(file.stat().st_size for file in files)
    except FileNotFoundError:
        return 0
    return -(-kept // MB) if shutil.disk_usage(node.data).used < kept + MB else 0


class RoomCase(FilesCase):
    def give_disk(self, node: Node, megabytes: int) -> None:
        """For data.dir. The files lie elsewhere."""
        node.data.mkdir()
        command("mount", "-t", "tmpfs", "-o", f"size={megabytes}m", "none", node.data)
        self.addCleanup(command, "umount", "-l", node.data)

    def upload(self, node: Node, name: str, content: bytes) -> None:
        """It arrives whole, as the first part of a file that is being written would fit."""
        (self.top / "upload").write_bytes(content)
        (self.top / "upload").rename(node.files / name)

    def assert_refused(self, node: Node, name: str) -> None:
        words = f"{node.files / name} is not stored: its copy needs at least "
        self.assertIn(words, node.litefs("sync", "-timeout", "10m").stderr)
        self.assertRegex(files_of(node)["error"], words + f"[0-9.]+ MB more in {node.data}.*: free or add space")
        node.until_logged(words)


class Cluster(RoomCase):
    def with_application(self, node: Node) -> None:
        self.port, target = new_port(), new_port()
        node.configure(proxy={"addr": f":{self.port}", "target": f"127.0.0.1:{target}", "standby": True})
        app = node.spawn([sys.executable, Path(__file__).with_name("shell.py"), str(target)], cwd=node.files)
        self.addCleanup(app.wait)
        self.addCleanup(app.kill)
        until(lambda: listens(target))

    def post(self, script: str) -> int:
        return request(self.port, "/", "POST", script).status

    def test_an_upload_whose_copy_would_not_fit_fails_alone_and_is_copied_later(self) -> None:
        primary, replica = nodes = self.nodes(start=False)
        self.give_disk(primary, 30)
        self.with_application(primary)
        self.started(nodes)
        self.assertEqual(self.post("mkdir up; head -c 20M /dev/urandom > ../new; mv ../new up/large"), 502)
        self.assertEqual([self.post(script) for script in ("echo > up/index", "echo >> up/index")], [200, 200])
        self.assert_refused(primary, "up/large")
        self.assertGreater(free_mb(primary), 25)
        primary.write("app.db", WAL, CREATE, insert(1))
        replica.until_rows([1])
        resize(primary, 100)
        self.until_alike(primary, replica)
        until(lambda: not files_of(primary)["error"])

    def test_a_standby_without_room_fails_no_response(self) -> None:
        primary, standby = nodes = [self.with_files(self.backed_up_node()) for _ in range(2)]
        for node in nodes:
            node.configure(lease={"type": "bucket", "bucket": {"ttl": "60s"}, "advertise-url": node.url},
                           durability={"level": "standby-or-backup", "at": "response", "timeout": "10m"})
        self.give_disk(standby, 8)
        self.with_application(primary)
        primary_of([primary.start()])
        self.until_ready(standby.start())
        self.assertEqual(self.post("head -c 12M /dev/urandom > large"), 200)
        standby.until_logged("No space left on device")
        self.assertEqual([self.post(script) for script in ("true", "echo > other")], [200, 200])
        resize(standby, 100)
        self.until_alike(primary, standby)


class OneNode(RoomCase):
    def with_store(self) -> Node:
        """It has the file `store` of 20 MB, and 16 MB free. Its change log gives no room back."""
        node = self.with_files(self.backed_up_node()).configure(data={"retention-size": "1GB"})
        self.give_disk(node, 200)
        self.addCleanup(node.start().kill)
        self.upload(node, "store", os.urandom(20 * MB))
        sync(node)
        resize(node, until(lambda: settled_mb(node)) + 16)
        return node

    def assert_backed_up(self, node: Node, name: str) -> None:
        self.succeeds(node, "files", "restore", "-force", name, self.top / "copy")
        self.assertTrue(filecmp.cmp(self.top / "copy", node.files / name, shallow=False))

    def test_what_adds_little_to_the_archive_is_stored(self) -> None:
        node = self.with_store()
        for script in ("echo more >> store", "echo changed | dd of=store bs=1M seek=7 conv=notrunc", "mv store moved",
                       "cp moved ../new; mv ../new copy", "(cat copy; echo) > ../new; mv ../new copy",
                       "truncate -s 64M sparse"):
            command("sh", "-ec", f"cd {node.files}; {script}")
            sync(node)
        self.assert_backed_up(node, "copy")

    def test_small_changes_all_over_a_file_are_stored(self) -> None:
        node = self.with_store()
        with open(node.files / "store", "r+b") as store:
            for half in range(30):
                os.pwrite(store.fileno(), b"changed", half * MB // 2)
        sync(node)
        self.assert_backed_up(node, "store")

    def assert_rewriting_is_refused(self, megabytes: int) -> None:
        node = self.with_store()
        os.kill(keeper := keeper_of(node), signal.SIGSTOP)
        with open(node.files / "store", "r+b") as store:
            store.write(os.urandom(megabytes * MB))
        os.kill(keeper, signal.SIGCONT)
        self.assert_refused(node, "store")
        until(lambda: free_mb(node) >= 14)
        self.assertNotIn("cannot be copied", node.log.read_text())
        resize(node, 200)
        sync(node)
        self.assert_backed_up(node, "store")

    def test_a_rewritten_file_that_would_fill_the_wal_is_refused(self) -> None:
        self.assert_rewriting_is_refused(10)

    def test_a_rewritten_file_that_would_fill_the_scratch_file_is_refused(self) -> None:
        self.assert_rewriting_is_refused(20)

    def test_the_files_of_a_first_start_need_little_more_than_their_size(self) -> None:
        node = self.with_files(self.backed_up_node())
        self.give_disk(node, 110)
        for number in range(600):
            (node.files / str(number)).write_bytes(os.urandom(100_000))
        self.addCleanup(node.start().kill)
        until(lambda: files_of(node).get("count") == 600)
        self.assertNotIn("No space left", node.log.read_text())
        self.assertNotIn("the disk takes no writes", node.log.read_text())


main()
