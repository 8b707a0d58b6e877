"""Nodes whose disk hangs, fills or turns read-only. The disks are ext4 on loop devices."""

import contextlib
import fcntl
import os
import shutil
import signal
import struct
import subprocess
import sys
import time
from pathlib import Path

from support.case import ServeCase, main
from support.cluster import QUORUM, make_primary, primary_of, start_all, write
from support.node import CREATE, ROWS, WAL, insert, new_port, request, until
from support.sandbox import command

QUICK = {"disk-timeout": "2s"}
LONG_LEASES = {"raft": {"election-timeout": "10s"}, "etcd": {"ttl": "5m"}, "consul": {"ttl": "5m"}}
GIVES_WAY = "gives way because of its disk"
EXT4_IOC_SHUTDOWN, NO_LOG_FLUSH = 0x8004587D, 2

# Commits numbered rows to the database, and appends each that is confirmed to a file.
APPLICATION = """
import os, sqlite3, sys, time
db = sqlite3.connect(os.environ["LITEFS_DB_DIR"] + "/app.db", isolation_level=None)
while True:
    try:
        db.executescript("PRAGMA journal_mode=WAL; CREATE TABLE IF NOT EXISTS t(x PRIMARY KEY)")
        db.execute("INSERT INTO t VALUES(?)", [row := time.time_ns()])
        print(row, file=open(sys.argv[1], "a"), flush=True)
    except sqlite3.Error:
        pass
    time.sleep(0.05)
"""


class Disk:
    """It stays mounted until the sandbox ends."""

    def __init__(self, case, place, image=None):
        self.place, self.is_frozen = place, False
        image = image or case.top / f"image{new_port()}"
        place.mkdir(parents=True)
        command("truncate", "-s", "48M", image)
        command("mkfs.ext4", "-q", "-m0", "-b4096", "-e", "remount-ro", image)
        if subprocess.run(["mount", "-o", "loop", image, place], capture_output=True).returncode != 0:
            case.skipTest("there is no loop device")
        (place / "lost+found").rmdir()
        self.case = case

    def freeze(self):
        """No process that waits for a frozen disk can be ended, so it is also thawed when the time is over."""
        give_up = signal.getsignal(signal.SIGALRM)
        signal.signal(signal.SIGALRM, lambda *arguments: (self.thaw(), give_up(*arguments)))
        self.case.addCleanup(self.thaw)
        command("fsfreeze", "-f", self.place)
        self.is_frozen = True

    def thaw(self):
        if self.is_frozen:
            command("fsfreeze", "-u", self.place)
        self.is_frozen = False

    def fill(self):
        self.case.addCleanup(self.free)
        with open(self.place / "ballast", "ab", buffering=0) as ballast:
            while shutil.disk_usage(self.place).free > 16384:
                with contextlib.suppress(OSError):
                    os.posix_fallocate(ballast.fileno(), ballast.seek(0, os.SEEK_END), 1 << 30)

    def free(self):
        (self.place / "ballast").unlink(missing_ok=True)

    def turn_read_only(self):
        """As after an error in the file system."""
        device = Path(command("findmnt", "-no", "SOURCE", self.place).strip()).name
        Path(f"/sys/fs/ext4/{device}/trigger_fs_error").write_text("test")

    def shut_down(self):
        directory = os.open(self.place, os.O_RDONLY)
        fcntl.ioctl(directory, EXT4_IOC_SHUTDOWN, struct.pack("I", NO_LOG_FLUSH))
        os.close(directory)


class DiskCase(ServeCase):
    def cluster(self, count, lease="static", **keys):
        """A lease passes only when it is given up, also on a busy machine."""
        nodes = super().cluster(count, lease, **keys)
        for node in nodes if lease in LONG_LEASES else ():
            node.config["lease"][lease].update(LONG_LEASES[lease])
        return nodes

    def nodes(self, count=3, lease="raft", disks=1, **sections):
        """The first is the primary, and the first `disks` have a disk of their own. All have the row 1."""
        nodes = self.cluster(count, lease, start=False, data=QUICK, **sections)
        for node in nodes[:disks]:
            node.disk = Disk(self, node.data)
        return self.begin(nodes)

    def begin(self, nodes):
        make_primary(start_all(nodes)[0])
        nodes[0].write("app.db", WAL, CREATE, insert(1))
        for node in nodes:
            node.until_rows([1])
        return nodes

    def until_disk(self, node, state):
        until(lambda: node.status()["disk"] == state)

    def until_replaced(self, nodes):
        """Returns when another node than the first has taken the row 2."""
        primary_of(nodes[1:]).write("app.db", insert(2))
        for node in nodes[1:]:
            node.until_rows([1, 2])
        until(lambda: nodes[0].status()["role"] == "replica")
        self.assertTrue(nodes[0].logged(GIVES_WAY))

    def assert_rejoins(self, nodes):
        self.until_disk(nodes[0], "ok")
        nodes[0].until_rows([1, 2])
        make_primary(nodes[0])
        self.assertEqual(nodes[0].lost(), [])

    def check_hang(self, nodes):
        nodes[0].disk.freeze()
        self.until_replaced(nodes)
        nodes[0].disk.thaw()
        self.assert_rejoins(nodes)

    def assert_stays(self, node, state):
        self.until_disk(node, state)
        time.sleep(2.5)  # it looks for a successor each second
        self.assertFalse(node.logged(GIVES_WAY))


class Hung(DiskCase):
    def test_with_raft(self):
        self.check_hang(self.nodes(durability={**QUORUM, "at": "response"}))

    def test_on_a_mount(self):
        self.way = "mount"
        self.check_hang(self.nodes(durability=QUORUM))

    def test_with_the_vfs(self):
        self.way = "vfs"
        self.check_hang(self.nodes())

    def test_with_etcd(self):
        self.check_hang(self.nodes(2, "etcd"))

    def test_with_consul(self):
        self.check_hang(self.nodes(2, "consul"))

    def test_with_the_lease_in_the_bucket(self):
        nodes = self.cluster(2, None, start=False, data=QUICK, backup={"url": f"file://{self.top}/store"})
        for node in nodes:
            node.configure(lease={"type": "bucket", "bucket": {"ttl": "1m", "poll-interval": "100ms"}})
        nodes[0].disk = Disk(self, nodes[0].data)
        self.check_hang(self.begin(nodes))

    def test_the_databases_are_on_another_disk(self):
        nodes = self.cluster(3, "raft", start=False, data=QUICK)
        nodes[0].configure(serve={"dir": str(self.top / "own"), "databases": ["*.db"]})
        nodes[0].disk = Disk(self, self.top / "own")
        self.check_hang(self.begin(nodes))

    def test_the_device_hangs_below_its_file_system(self):
        nodes = self.cluster(3, "raft", start=False, data=QUICK)
        below = Disk(self, self.top / "below")
        Disk(self, nodes[0].data, image=below.place / "image")
        self.begin(nodes)
        below.freeze()
        waiter = subprocess.Popen(["dd", "if=/dev/zero", f"of={nodes[0].data}/other", "count=1", "conv=fsync"],
                                  stderr=subprocess.DEVNULL)
        self.until_replaced(nodes)
        below.thaw()
        waiter.wait()
        self.assert_rejoins(nodes)


class Applications(DiskCase):
    def deploy(self):
        """Returns the nodes when the first runs the application."""
        (self.top / "app.py").write_text(APPLICATION)
        nodes = self.cluster(2, "etcd", start=False, data=QUICK)
        for node in nodes:
            node.confirmed = node.directory / "confirmed"
            node.confirmed.touch()
            node.configure(exec=[{"cmd": f"{sys.executable} {self.top}/app.py {node.confirmed}", "if-primary": True}])
            node.disk = Disk(self, node.data)
        make_primary(start_all(nodes)[0])
        self.until_commits(nodes[0])
        until(lambda: nodes[1].read("app.db", ROWS))  # a hung primary cannot send a new database, and would stay
        return nodes

    def until_commits(self, node):
        size = node.confirmed.stat().st_size
        until(lambda: node.confirmed.stat().st_size > size)

    def test_an_application_that_hangs_in_the_kernel_does_not_hold_the_lease(self):
        first, second = nodes = self.deploy()
        first.disk.freeze()
        self.until_commits(second)
        confirmed = first.confirmed.read_text()
        first.disk.thaw()
        self.until_disk(first, "ok")
        until(lambda: first.status()["lag_ms"] is not None)
        self.assertEqual(first.confirmed.read_text(), confirmed)
        make_primary(nodes[0])
        self.until_commits(first)

    def test_a_full_disk_loses_no_asynchronous_commit(self):
        first, second = self.deploy()
        second.disk.fill()
        self.until_disk(second, "full")
        # The WAL then has room for commits that the log cannot take.
        command("fallocate", "--keep-size", "--length=8M", first.mount / "app.db-wal")
        first.disk.fill()
        first.sql("app.db", "CREATE TABLE unlogged AS SELECT randomblob(200000) AS x")
        until(lambda: "not captured yet" in str(first.status()))
        second.disk.free()
        self.until_commits(second)
        self.assertEqual(second.sql("app.db", "SELECT length(x) FROM unlogged"), [(200000,)])
        rows = {row for row, in second.sql("app.db", ROWS)}
        self.assertLessEqual(set(map(int, first.confirmed.read_text().split())), rows)

    def test_a_forwarding_replica_loses_its_turn(self):
        primary, replica = nodes = self.cluster(2, start=False, **{"replica-writes": "forward"})
        replica.disk = Disk(self, replica.data)
        self.begin(nodes)
        writer = replica.spawn([replica.program, "run", "-config", replica.config_file, "--", "sqlite3", "-cmd",
                                ".timeout 600000", replica.mount / "app.db"],
                               stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, bufsize=1)
        print(f"BEGIN IMMEDIATE; {insert(9)}; SELECT 'begun';", file=writer.stdin)
        self.assertEqual(writer.stdout.readline(), "begun\n")
        replica.disk.freeze()
        print("COMMIT;", file=writer.stdin)
        primary.sql("app.db", "PRAGMA busy_timeout=200000", insert(2))  # less than replication.turn-timeout
        replica.disk.thaw()
        writer.communicate()
        replica.until_rows([1, 2])


class Refusing(DiskCase):
    def test_a_full_primary_hands_off_to_the_node_with_room(self):
        nodes = self.nodes(2, "etcd", disks=2)
        for node in reversed(nodes):
            node.disk.fill()
        self.assert_stays(nodes[0], "full")
        self.assertEqual(nodes[0].sql("app.db", ROWS), [(1,)])
        self.assertIn("takes no writes", nodes[0].litefs("handoff").stderr)
        self.assertIn("disk is full", nodes[1].litefs("promote").stderr)
        nodes[1].disk.free()
        self.until_replaced(nodes)
        nodes[0].disk.free()
        self.assert_rejoins(nodes)

    def test_a_full_primary_with_raft_on_a_mount(self):
        self.way = "mount"
        nodes = self.nodes(durability=QUORUM)
        nodes[0].disk.fill()
        self.until_replaced(nodes)
        nodes[0].disk.free()
        self.assert_rejoins(nodes)

    def test_a_primary_stays_if_the_others_are_no_majority(self):
        nodes = self.nodes()
        nodes[2].kill()
        nodes[0].disk.freeze()
        self.assert_stays(nodes[0], "hung")

    def test_a_read_only_primary_gives_way(self):
        nodes = self.nodes(durability=QUORUM)
        nodes[0].disk.turn_read_only()
        self.until_replaced(nodes)
        self.assertEqual(nodes[0].status()["disk"], "read-only")
        nodes[0].kill()

    def test_a_primary_that_may_not_write_its_directory_gives_way(self):
        self.serve_user = 0  # without capabilities
        nodes = self.nodes(disks=0, durability=QUORUM)
        nodes[0].data.chmod(0o555)
        self.until_replaced(nodes)
        self.assertIn("may not write", nodes[0].status()["detail"])
        nodes[0].data.chmod(0o755)
        self.assert_rejoins(nodes)

    def test_a_replica_whose_writes_were_refused_goes_on_without_a_restart(self):
        primary, replica = nodes = self.cluster(2, start=False, data=QUICK)
        Disk(self, replica.data)
        self.begin(nodes)
        # Unlike a mode, this attribute also stops writes to files that are open. The files that the node maps are
        # left out: ext4 answers a store into one with SIGBUS, so no call would be refused.
        files = [file for file in (*(replica.data / "meta").rglob("*"), *replica.mount.glob("app.db*"), replica.data)
                 if file.name not in ("control", "sums", "app.db-shm")]
        command("chattr", "+i", *files)
        primary.write("app.db", insert(2))
        replica.until_logged("a database cannot take what comes")
        command("chattr", "-i", *files)
        replica.until_rows([1, 2])
        make_primary(replica)
        replica.write("app.db", insert(3))
        self.assert_same(nodes)

    def test_a_primary_with_io_errors_gives_way(self):
        nodes = self.nodes()
        nodes[0].disk.shut_down()
        write(nodes[1:], "app.db", insert(2))
        nodes[0].until_logged("state=failing")
        nodes[0].kill()


class Reports(DiskCase):
    def test_every_check_tells_of_the_disk_of_a_static_primary(self):
        proxy = new_port()
        [node] = self.nodes(1, "static", proxy={"addr": f"127.0.0.1:{proxy}", "target": "127.0.0.1:1", "db": "app.db"})
        for state, harm, mend in ("hung", node.disk.freeze, node.disk.thaw), ("full", node.disk.fill, node.disk.free):
            harm()
            self.until_disk(node, state)
            health = request(proxy, "/litefs/health")
            self.assertEqual((health.status, health.text.strip()), (503, f"Disk is {state}"))
            self.assertEqual(node.request("/readyz").status, 503)
            self.assertEqual(node.request("/healthz").text, f"OK\nthis node's disk is {state}\n")
            self.assertIn("\nlitefs_disk_ok 0\n", node.request("/metrics").text)
            self.assertEqual(node.json("/status")["role"], "primary")
            self.assertIn(f"disk is {state}", self.succeeds(node, "status"))
            doctor = node.litefs("doctor")
            self.assertRegex(doctor.stdout, f"disk +problem +this node's disk is {state}")
            self.assertEqual(doctor.returncode, 1)
            mend()
            until(lambda: node.request("/readyz").status == 200)
            self.assertIn("\nlitefs_disk_ok 1\n", node.request("/metrics").text)

    def test_syncs_on_a_frozen_disk_are_no_progress(self):
        node = self.node(data=QUICK)
        disk = Disk(self, node.data)
        node.start()
        with open(node.data / "other", "wb") as other:
            disk.freeze()
            until(lambda: os.fsync(other) or node.status()["disk"] == "hung")

    def test_a_pause_of_the_machine_does_not_count(self):
        node = self.node(data={"disk-timeout": "6s"})
        disk = Disk(self, node.data)
        node.start()
        disk.freeze()
        threads = Path(f"/proc/{node.process.pid}/task")
        until(lambda: any("disk-0) D" in (thread / "stat").read_text() for thread in threads.iterdir()))
        node.freeze()
        time.sleep(7)
        node.process.send_signal(signal.SIGCONT)
        self.assertEqual([node.status()["disk"] for _ in range(3)], ["ok"] * 3)
        self.until_disk(node, "hung")


main()
