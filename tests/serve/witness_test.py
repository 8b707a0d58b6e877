"""A node's witness gives the lease up when the node's process dies. These leases would otherwise last for an hour."""

import ctypes
import os
import secrets
import signal
import socket
import time
from pathlib import Path

from support import leases
from support.case import Case, main
from support.cluster import primary_of, start_all
from support.node import CREATE, WAL, insert, until

GIVES_UP = "its witness gives the lease up"


def witness_of(node):
    """Its folder in /proc."""
    children = Path(f"/proc/{node.process.pid}/task/{node.process.pid}/children").read_text().split()
    return next(folder for folder in (Path("/proc", pid) for pid in children)
                if (folder / "comm").read_text() == "litefs-witness\n")


def has_ended(witness):
    try:
        return "State:\tZ" in (witness / "status").read_text()
    except (FileNotFoundError, ProcessLookupError):
        return True


def copies_of_channels(node):
    """Of the node's sequenced-packet sockets, among which is its end of the witness's channel."""
    pidfd_getfd, process = 438, os.pidfd_open(node.process.pid)
    for link in Path(f"/proc/{node.process.pid}/fd").iterdir():
        if link.is_socket() and (copy := ctypes.CDLL(None).syscall(pidfd_getfd, process, int(link.name), 0)) >= 0:
            with socket.socket(fileno=copy) as each:
                if each.type == socket.SOCK_SEQPACKET:
                    yield each.detach()
    os.close(process)


class Witness(Case):
    way = "serve"

    def patient_cluster(self, lease, count=3):
        """Returns the primary and the other nodes, which all have the row 1."""
        (self.top / "secret").write_text(secrets.token_hex(32))
        (self.top / "secret").chmod(0o600)
        nodes = self.cluster(count, None if lease == "bucket" else lease, start=False,
                             security={"secret-file": str(self.top / "secret")})
        for node in nodes:
            if lease == "raft":
                node.config["lease"]["raft"]["election-timeout"] = "10s"
            elif lease == "bucket":
                node.configure(lease={"type": lease, lease: {"ttl": "1h"}}, backup={"url": f"file://{self.top}/backup"})
            else:
                node.config["lease"][lease] = {**leases.coordinator_keys(lease), "ttl": "1h"}
        primary = primary_of(start_all(nodes))
        primary.write("app.db", WAL, CREATE, insert(1))
        others = [node for node in nodes if node is not primary]
        for node in others:
            node.until_rows([1])
        until(lambda: all(member["in_sync"] for member in primary.status()["lease"]["members"]))
        return primary, others

    def check_failover(self, lease):
        primary, others = self.patient_cluster(lease)
        witness = witness_of(primary)
        primary.kill()
        successor = primary_of(others)
        successor.write("app.db", insert(2))
        until(lambda: has_ended(witness))
        self.assertEqual(primary.logged(GIVES_UP), 1)
        primary.start().until_rows([1, 2])
        return others

    def test_raft(self):
        others = self.check_failover("raft")
        self.assertTrue(any(node.logged("raft leader has stepped down for this node") for node in others))

    def test_etcd(self):
        self.check_failover("etcd")

    def test_bucket_with_a_mount(self):
        self.way = "mount"
        self.check_failover("bucket")

    def test_the_witness_does_not_wait_until_the_kernel_has_closed_the_nodes_files(self):
        primary, others = self.patient_cluster("etcd")
        channels = list(copies_of_channels(primary))
        self.assertTrue(channels)
        for channel in channels:
            self.addCleanup(os.close, channel)
        primary.kill()
        primary_of(others).write("app.db", insert(2))

    def test_the_signal_of_the_nodes_end_means_nothing_from_another_process(self):
        primary, _ = self.patient_cluster("etcd")
        witness = witness_of(primary)
        os.kill(int(witness.name), signal.SIGRTMAX)
        until(lambda: "ShdPnd:\t0000000000000000" in (witness / "status").read_text())
        primary.write("app.db", insert(2))
        primary.stop()
        until(lambda: has_ended(witness))
        self.assertEqual(primary.logged("witness"), 0)

    def test_the_lease_passes_only_after_each_guard_has_hung_up(self):
        primary, others = self.patient_cluster("etcd")
        with socket.socket(socket.AF_UNIX) as guard:
            guard.connect(str(primary.data / "standby.sock"))
            guard.sendall(b"standby 1 1000\n")
            lines = guard.makefile()
            self.assertTrue(any(line.startswith("run ") for line in lines))
            primary.kill()
            lines.read()  # the guard hears of its node's death
            lines.close()
            time.sleep(1)  # what must not happen gets its chance
            self.assertEqual([node.status()["role"] for node in others], ["replica"] * 2)
        primary_of(others).write("app.db", insert(2))

    def test_a_lease_that_no_candidate_could_take_waits_for_the_restart(self):
        primary, _ = self.patient_cluster("bucket", 1)
        witness = witness_of(primary)
        primary.kill()
        until(lambda: has_ended(witness))
        self.assertEqual(primary.logged(GIVES_UP), 0)
        primary.start().write("app.db", insert(2))

    def test_a_stop_leaves_no_witness(self):
        primary, _ = self.patient_cluster("raft")
        witness = witness_of(primary)
        primary.stop()
        until(lambda: has_ended(witness))
        self.assertEqual(primary.logged("witness"), 0)


main()
