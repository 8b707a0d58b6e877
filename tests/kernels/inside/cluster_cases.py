"""What a cluster must do under any kernel. Runs in a guest, once for each kind of user.

Arguments: the kernel's version, the kinds of user with commas between them, then unittest's.
"""

import ctypes
import os
import sqlite3
import sys
import tempfile
import threading
import unittest

import workload
from guest_node import GuestNode, report_waits, say
from support import cluster
from support.node import until

USER_ID = 1000
CLONE_NEWNS, CLONE_NEWUSER = 0x20000, 0x10000000
PR_SET_DUMPABLE = 4
MODES = ("wal", "delete")


class Cluster(unittest.TestCase):
    """Set before a run: `has_passthrough` says which way a mount must choose."""

    has_passthrough = None

    def cluster(self, *front_ends, **sections):
        """The first node is the primary."""
        disk = tempfile.mkdtemp(dir="/mnt/0")
        nodes = cluster.Cluster(GuestNode(disk, f"{way}{number}", way) for number, way in enumerate(front_ends))
        for node in nodes:
            self.addCleanup(self.stop, node.configure(**sections).start())
        until(lambda: all(node.is_ready() for node in nodes))
        return nodes

    def stop(self, node):
        if node.process:
            node.stop()
            with open("/proc/self/mounts") as mounts:
                self.assertNotIn(f" {node.mount} ", mounts.read())

    def closed_later(self, connection):
        self.addCleanup(connection.close)
        return connection

    def write(self, node, mode, count):
        """Commits to the database that is named after its journal mode, and returns the last commit's number."""
        connection = workload.open_writer(f"{node.mount}/{mode}", mode)
        last = [workload.commit_next(connection) for _ in range(count)][-1]
        connection.close()
        return last

    def check_all_have(self, nodes, database, commits):
        expected = workload.state_after(commits)
        for node in nodes:
            until(lambda: node.state_of(database)["commits"] >= commits)
            self.assertEqual(node.state_of(database), expected, node.name)
        until(lambda: len({node.positions().get(database) for node in nodes}) == 1)

    def check_pages(self, nodes):
        for node in nodes:
            node.output("verify")

    def promote(self, node, *flags):
        """A handoff gives up after some seconds, which a starved guest can need."""
        def attempt():
            done = node.litefs("promote", *flags)
            say((done.stdout + done.stderr).rstrip())
            return done.returncode == 0
        until(attempt)
        until(lambda: node.is_ready() and node.status()["role"] == "primary")

    def test_replicas_follow_and_take_the_role_over(self):
        nodes = primary, replica, served = self.cluster("mount", "mount", "serve")
        for node in primary, replica:
            way = node.status()["passthrough"]
            self.assertEqual((way["on"], bool(way["reason"])), (self.has_passthrough, not self.has_passthrough))
        shown = primary.litefs("status").stdout
        say(shown)
        self.assertIn("passthrough on" if self.has_passthrough else "passthrough off: ", shown)
        for mode in MODES:
            self.check_all_have(nodes, mode, self.write(primary, mode, 3))
            # These connections, and the kernel for them, have cached pages that the next commits change.
            readers = [self.closed_later(workload.connect(f"{node.mount}/{mode}", busy_s=1)) for node in nodes[1:]]
            for reader in readers:
                self.assertEqual(workload.state_of(reader), workload.state_after(3))
                self.assertRaises(sqlite3.OperationalError, workload.commit_next, reader)
                reader.execute(f"PRAGMA busy_timeout={workload.BUSY_S * 1000}")
            last = self.write(primary, mode, 20)
            for reader in readers:
                until(lambda: workload.commits_of(reader) == last)
                self.assertEqual(workload.state_of(reader), workload.state_after(last))
                reader.close()
        self.promote(replica)
        for mode in MODES:
            self.check_all_have(nodes, mode, self.write(replica, mode, 3))
        self.promote(served)
        self.check_all_have(nodes, "wal", self.write(served, "wal", 3))
        self.check_pages(nodes)

    def test_a_killed_primary_gives_errors_and_its_replica_has_every_commit(self):
        nodes = primary, replica = self.cluster("mount", "mount", durability={"replicas": 1, "timeout": "10m"})
        acknowledged, errors = dict.fromkeys(MODES, 0), {}

        def write_until_an_error(mode, connection):
            try:
                while True:
                    acknowledged[mode] = workload.commit_next(connection)
            except sqlite3.Error as error:
                errors[mode] = error

        writers = {mode: self.closed_later(workload.open_writer(f"{primary.mount}/{mode}", mode)) for mode in MODES}
        for writer in writers.items():
            threading.Thread(target=write_until_an_error, args=writer, daemon=True).start()
        until(lambda: errors or min(acknowledged.values()) >= 5)
        self.assertEqual(errors, {})
        primary.kill()
        until(lambda: len(errors) == len(MODES))
        for mode in MODES:
            self.assertIsInstance(errors[mode], sqlite3.OperationalError)
            with self.assertRaises(sqlite3.OperationalError):
                workload.commit_next(self.closed_later(workload.connect(f"{primary.mount}/{mode}")))

        self.promote(replica, "--force")
        primary.start()
        until(lambda: primary.is_ready() and primary.status()["role"] == "replica" and replica.status()["peers"])
        for mode in MODES:
            self.assertRaises(sqlite3.OperationalError, workload.commit_next, writers[mode])
            writers[mode].close()
            self.assertGreaterEqual(replica.state_of(mode)["commits"], acknowledged[mode])
            self.check_all_have(nodes, mode, self.write(replica, mode, 2))
        self.check_pages(nodes)

    def test_commands_of_exec_run_and_the_daemon_of_a_guarded_one_ends_with_the_node(self):
        node = GuestNode(tempfile.mkdtemp(dir="/mnt/0"), "serve", "serve")
        listing, daemon = node.directory / "descriptors", node.directory / "daemon"
        node.configure(exec=[{"cmd": f"sh -c 'exec ls /proc/self/fd > {listing}'"},
                             {"cmd": f"sh -c 'setsid sleep 1h & echo $$! > {daemon}; wait'", "if-primary": True}])
        node.prefix = ["sh", "-c", 'exec "$@" 7< /dev/null', "sh"]
        self.addCleanup(self.stop, node.start())
        pid = int(until(lambda: node.check_alive() or daemon.exists() and daemon.read_text()))
        self.assertEqual(listing.read_text().split(), ["0", "1", "2", "3"])  # the last is that of ls itself
        node.kill()
        until(lambda: not os.path.exists(f"/proc/{pid}"))


def stay_root():
    pass


def become_ordinary_user():
    os.setgroups([])
    os.setgid(USER_ID)
    os.setuid(USER_ID)
    ctypes.CDLL(None).prctl(PR_SET_DUMPABLE, 1)  # as after an exec; else /proc/self would stay root's


def become_root_of_a_user_namespace():
    become_ordinary_user()
    assert ctypes.CDLL(None).unshare(CLONE_NEWUSER | CLONE_NEWNS) == 0
    for name, text in ("setgroups", "deny"), ("uid_map", f"0 {USER_ID} 1"), ("gid_map", f"0 {USER_ID} 1"):
        with open(f"/proc/self/{name}", "w") as file:
            file.write(text)


USERS = {"root": stay_root, "ordinary": become_ordinary_user, "namespace": become_root_of_a_user_namespace}


def run_cases():
    result = unittest.main(argv=[sys.argv[0], *sys.argv[3:]], exit=False, verbosity=2).result
    failed = len({case.id() for case, _ in result.failures + result.errors})
    say(f"[unittest] test cases: {result.testsRun} | {result.testsRun - failed} passed | {failed} failed | 0 skipped")
    return result.testsRun > 0 and result.wasSuccessful()


def main():
    version = sys.argv[1]
    assert os.uname().release.startswith(version + "."), os.uname().release
    os.chmod("/mnt/0", 0o1777)
    failures = 0
    for become in (USERS[kind] for kind in sys.argv[2].split(",")):
        say(f"== Linux {os.uname().release}: {become.__name__.replace('_', ' ')}")
        Cluster.has_passthrough = become is stay_root and [int(part) for part in version.split(".")] >= [6, 9]
        if os.fork() == 0:
            become()
            report_waits()
            sys.exit(0 if run_cases() else 1)
        failures += os.wait()[1] != 0
    return failures


if __name__ == "__main__":
    sys.exit(main())
