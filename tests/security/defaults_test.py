"""The shortest configuration of each front end and binding, seen from another machine."""

import os
import signal
import subprocess
import tempfile
from pathlib import Path

from shortest import KINDS, ShortestNode
from support.case import main
from support.cluster import make_primary, patient, primary_of, start_all
from support.node import LITEFS, until
from support.secured import SecureCase

HERE, OUTSIDE, PORT = "10.9.0.1", "10.9.0.2", 20202
LISTENING = "0A"  # in /proc/net/tcp


def listening_ports(node):
    """Without the port on which the C++ example serves its own clients."""
    rows = [line.split() for name in ("tcp", "tcp6") for line in Path("/proc/net", name).read_text().splitlines()[1:]]
    return {int(row[1].rpartition(":")[2], 16) for row in rows if row[3] == LISTENING} - {node.service_port}


def until_ready_or_ended(node, process):
    until(lambda: node.is_ready() or process.poll() is not None)


class Shortest(SecureCase):
    def setUp(self):
        super().setUp()
        holder = self.enterContext(subprocess.Popen(["unshare", "-n", "cat"], stdin=subprocess.PIPE))
        until(lambda: os.readlink(f"/proc/{holder.pid}/ns/net") != os.readlink("/proc/self/ns/net"))
        self.outside = ["nsenter", "-n", "-t", str(holder.pid)]
        subprocess.run(["ip", "link", "add", "wire", "type", "veth", "peer", "eth0", "netns", str(holder.pid)],
                       check=True)
        self.addCleanup(subprocess.run, ["ip", "link", "delete", "wire"], check=True)
        for before, address, device in ([], HERE, "wire"), (self.outside, OUTSIDE, "eth0"):
            subprocess.run([*before, "ip", "address", "add", f"{address}/24", "dev", device], check=True)
            subprocess.run([*before, "ip", "link", "set", device, "up"], check=True)

    def each_front_end(self, environment=(), **sections):
        """Starts one after the other, with a file that names only its directories and `sections`."""
        for kind in KINDS:
            node = ShortestNode(Path(tempfile.mkdtemp(dir=self.top)), kind, kind)
            mount = {"fuse": {"dir": str(node.mount_point)}} if kind == "mount" else {}
            node.config = {"data": {"dir": str(node.data)}, **mount, **sections}
            node.environment |= dict(environment)
            process = self.enterContext(node.start(wait=False).process)
            self.addCleanup(process.terminate)
            until_ready_or_ended(node, process)
            yield node, process
            node.end(signal.SIGTERM)

    def what_an_outsider_can_do(self):
        theirs = self.plain_file("CREATE TABLE t(x)")
        commands = {"import": [theirs, "app.db"], "export": ["app.db", f"{theirs}.copy"]}
        return [name for name, words in commands.items()
                if subprocess.run([*self.outside, LITEFS, name, "-url", f"http://{HERE}:{PORT}", *words],
                                  capture_output=True).returncode == 0]

    def test_a_node_without_peers_opens_no_port(self):
        for node, process in self.each_front_end():
            self.assertIsNone(process.poll())
            self.assertEqual((listening_ports(node), self.what_an_outsider_can_do()), (set(), []))

    def test_a_node_that_needs_a_port_does_not_start_without_a_secret(self):
        for sections in ({"http": {"addr": f":{PORT}", "peers": False, "control": "none"}},
                         {"lease": {"advertise-url": f"http://{HERE}:{PORT}"}}):
            for node, process in self.each_front_end(**sections):
                self.assertNotIn(process.poll(), (None, 0))
                self.assertRegex(node.log.read_text(), "without a secret.*LITEFS_SECRET.*LITEFS_INSECURE=1")
                self.assertFalse((node.data / "node").exists())

    def test_a_secret_opens_the_port_to_its_holders_only(self):
        for node, _ in self.each_front_end({"LITEFS_SECRET": self.secret}):
            self.assertEqual((listening_ports(node), self.what_an_outsider_can_do()), ({PORT}, []))

    def test_the_variable_opens_the_port_to_all(self):
        for _ in self.each_front_end({"LITEFS_INSECURE": "1"}):
            self.assertEqual(self.what_an_outsider_can_do(), ["import", "export"])


class Failover(SecureCase):
    """Three voters with a secret, and no `durability` section."""

    node_class, way = ShortestNode, "serve"

    def check_failover(self, kind):
        nodes = first, *others = patient(self.cluster(3, "raft", start=False), "2s")
        first.use(kind)
        for node in nodes:
            node.environment["LITEFS_SECRET"] = self.secret
        start_all(nodes)
        until(lambda: make_primary(first) or first.sign("early"))
        for node in others:
            node.freeze()  # they die with what their sockets have received
        acknowledged = {"early", "late"} if first.sign("late") else {"early"}
        for node in nodes:
            node.kill()
        for node in others:
            node.start(wait=False)
        successor = primary_of(others)
        until(successor.is_ready)
        self.assertEqual(first.signatures_on(successor), acknowledged, kind)
        for node in others:
            node.stop()

    def test_no_front_end_or_binding_loses_an_acknowledged_write(self):
        for kind in KINDS:
            self.check_failover(kind)


main()
