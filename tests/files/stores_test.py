"""Stores that stay open and busy are sound in each state of the archive, and have every commit before a sync.

LITEFS_STORE_ROUNDS=N   failovers for each store, each after one restore (2)
"""

import os
import shutil
import signal
import subprocess
import sys
import time
from pathlib import Path

from support.case import main
from support.files import FilesCase, files_of, keeper_of
from support.host import kill_families
from support.node import until
from support.proxied import later

STORE = [sys.executable, str(Path(__file__).with_name("store.py").resolve())]
ROUNDS = int(os.environ.get("LITEFS_STORE_ROUNDS", 2))
# Counts in two places of a large file, without a break.
COUNTER = """
import itertools, os, sys
file = os.open(sys.argv[1], os.O_RDWR)
print("counting", os.getpid(), flush=True)
for number in itertools.count():
    for offset in 0, 30_000_000:
        os.pwrite(file, b"%20d" % number, offset)
"""
HOLDER = """
import os, signal, sys
os.open(sys.argv[1], int(sys.argv[2]))
open(sys.argv[3], "w").close()
signal.pause()
"""


def numbers_in(path):
    return list(map(int, path.read_text().split("\n")[:-1])) if path.exists() else []


def is_stopped(pid):
    return ") T " in Path(f"/proc/{pid}/stat").read_text()


class Stores(FilesCase):
    def confirmed(self, node):
        """The number of a commit that a sync has covered."""
        acked = until(lambda: numbers_in(node.directory / "acked")[5:])[-1]
        return node.litefs("sync").returncode == 0 and acked

    def outlives_failovers(self, kind):
        primary, replica = nodes = self.nodes(start=False, max_pause="10s")
        for node in nodes:
            node.configure(exec=[{"cmd": " ".join([*STORE, kind, "write", f"{node.files}/store"]), "if-primary": True}])
        self.started(nodes)
        for _ in range(ROUNDS):
            confirmed = until(lambda node=primary: self.confirmed(node))
            self.succeeds(primary, "files", "restore", "store", self.top / "copy")
            self.assertGreaterEqual(int(subprocess.check_output([*STORE, kind, "check", self.top / "copy"])), confirmed)
            shutil.rmtree(self.top / "copy")
            confirmed = until(lambda node=primary: self.confirmed(node))
            kill_families(primary.process.pid)
            primary.end()
            primary, replica = replica, primary
            until(lambda node=primary: node.litefs("promote", "--force").returncode == 0)
            self.assertGreaterEqual(until(lambda node=primary: numbers_in(node.directory / "found"))[0], confirmed)
            for name in "acked", "found":
                (replica.directory / name).unlink()
            self.until_ready(replica.start())
        for node in nodes:
            node.kill()

    def test_lmdb(self):
        self.outlives_failovers("lmdb")

    def test_lmdb_that_writes_through_its_mapping(self):
        self.outlives_failovers("mapped")

    def test_leveldb(self):
        self.outlives_failovers("leveldb")

    def test_git(self):
        self.outlives_failovers("git")


class BusyFiles(FilesCase):
    def counting(self, *wrapper, **keys):
        """Returns a node, and the pid of its application."""
        node = self.with_files(self.node(), **keys)
        (node.files / "busy").write_bytes(b"%20d" % 0 * 1_500_001)
        self.sync(self.until_ready(node.start()))
        node.stop()
        (self.top / "counter.py").write_text(COUNTER)
        node.configure(exec=" ".join([*wrapper, sys.executable, f"{self.top}/counter.py", f"{node.files}/busy"]))
        self.addCleanup(node.start().kill)
        node.until_logged("counting ")
        return node, int(node.log.read_text().split("counting ")[1].split()[0])

    def stored_count(self, node):
        self.succeeds(node, "files", "restore", "--force", "busy", self.top / "copy")
        content = (self.top / "copy").read_bytes()
        self.assertIn(int(content[:20]) - int(content[-20:]), (0, 1))
        return int(content[:20])

    def test_an_application_behind_runuser_goes_on_after_each_pause(self):
        node, _ = self.counting("runuser -u root --", max_pause="10s")
        for _ in range(5):
            before = self.stored_count(node)
            until(lambda before=before: node.litefs("sync") and self.stored_count(node) > before)

    def covers_a_change_in_the_middle(self, mode):
        node = self.with_files(self.node())
        (table := node.files / "table").write_bytes(b"line\n" * 1_999_999)
        (self.top / "holder.py").write_text(HOLDER)
        node.configure(exec=f"{sys.executable} {self.top}/holder.py {table} {mode} {self.top}/opened").start()
        until((self.top / "opened").exists)
        with open(table, "r+b", buffering=0) as file:
            for offsets in [], [9_999_995], [5_000_000, 10_000_000]:
                os.kill(keeper := keeper_of(node), signal.SIGSTOP)
                for offset in offsets:
                    os.pwrite(file.fileno(), b"news\n", offset)
                os.kill(keeper, signal.SIGCONT)
                self.sync(self.until_ready(node))
            self.succeeds(node, "files", "restore", "table", self.top / "copy")
        self.assertTrue((self.top / "copy").read_bytes() == table.read_bytes())

    def test_a_sync_covers_a_change_in_the_middle_of_a_store_that_has_only_grown(self):
        self.covers_a_change_in_the_middle(os.O_RDWR)

    def test_a_sync_covers_a_change_in_the_middle_of_a_store_that_is_open_only_for_writing(self):
        self.covers_a_change_in_the_middle(os.O_WRONLY)

    def test_a_pause_ends_with_the_keeper(self):
        node, application = self.counting(max_pause="10s")
        keeper = keeper_of(node)

        def is_caught_in_pause():
            sync = later(node.litefs, "sync")
            while not sync.done() and not is_stopped(application):
                time.sleep(0.001)
            os.kill(keeper, signal.SIGSTOP)
            until(lambda: is_stopped(keeper))
            return is_stopped(application) or os.kill(keeper, signal.SIGCONT)

        until(is_caught_in_pause)
        os.kill(keeper, signal.SIGKILL)
        until(lambda: not is_stopped(application))

    def test_without_pauses_a_file_keeps_a_good_state_and_no_sync_claims_more(self):
        node, application = self.counting(max_pause="0s")
        with open(node.files / "busy", "rb", buffering=0) as file:
            written = until(lambda: int(os.pread(file.fileno(), 20, 0)) // 2)
        if (done := node.litefs("sync")).returncode == 0:
            self.assertGreaterEqual(self.stored_count(node), written)
        else:
            self.assertIn(f'files.exclude: ["{node.files}/busy"]', done.stderr)
            self.stored_count(node)
        os.kill(application, signal.SIGSTOP)
        until(lambda: node.litefs("sync").returncode == 0 and not files_of(node)["error"])
        self.assertGreaterEqual(self.stored_count(node), written)


main()
