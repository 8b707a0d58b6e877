"""Regions with long lines between them, inside a sandbox.

    class Far(RegionCase):
        def test_a_replica_follows(self):
            self.world.line("ams", "syd").round_trip_ms = 200
            primary, replica = self.cluster_in("ams", "syd")

A region is a network namespace. IP packets between two regions pass a router in the test's process, so TCP's handshake,
window and retransmissions are real. The test reaches each node directly, at `node.host`, whatever the lines suffer.

Thread rule: the test sets the properties of lines and regions at any time; the router's thread writes the counts.
"""

import collections
import contextlib
import dataclasses
import fcntl
import heapq
import itertools
import math
import os
import select
import struct
import subprocess
import threading
import time

from support.case import Case
from support.cluster import Cluster, start_all

TUNSETIFF, IFF_TUN, IFF_NO_PI = 0x400454CA, 0x1, 0x1000
IPV4_WITHOUT_OPTIONS, TCP, SYN, ACK = 0x45, 6, 0x02, 0x10
QUEUE_MAX_S = 0.2  # a line drops a packet that would wait longer
POLL_S = 0.1
_numbers = itertools.count()  # of regions; the kernel removes the devices of an earlier case only after a while


def ip(*lines, enter=()):
    subprocess.run([*enter, "ip", "-batch", "-"], input="\n".join(lines), text=True, check=True)


@dataclasses.dataclass
class Line:
    """Between two regions. Each direction has the whole bandwidth."""

    round_trip_ms: float = 0
    bytes_per_second: float = math.inf
    is_cut: bool = False


class Region:
    """Has the addresses 10.77.NUMBER.*.

    enter                the words that run a command in the region
    is_cut               no packet enters or leaves
    is_behind_nat        no other region can open a connection into it
    bytes_in, bytes_out  of the IP packets from and to other regions
    bytes_in_max         once `bytes_in` has reached it, no packet enters
    dials                how often it has tried to open a connection to another region
    """

    def __init__(self, name):
        self.name, self.number, self._hosts = name, next(_numbers) % 256, itertools.count(1)
        self.is_cut = self.is_behind_nat = False
        self.bytes_in = self.bytes_out = self.dials = 0
        self.bytes_in_max = math.inf
        self._holder = subprocess.Popen(["unshare", "--net", "sh", "-c", "echo; exec sleep infinity"],
                                        stdout=subprocess.PIPE)
        self._holder.stdout.readline()
        number, pid = self.number, self._holder.pid
        self.enter = ["nsenter", f"--net=/proc/{pid}/ns/net"]
        self.device = os.open("/dev/net/tun", os.O_RDWR)
        fcntl.ioctl(self.device, TUNSETIFF, struct.pack("16sH22x", b"wan", IFF_TUN | IFF_NO_PI))
        ip(f"link set wan netns {pid}", f"link add region{number} type veth peer name test netns {pid}",
           f"address add 10.78.{number}.1/24 dev region{number}", f"link set region{number} up",
           f"route add 10.77.{number}.0/24 via 10.78.{number}.2")
        ip("link set lo up", "link set wan txqueuelen 10000 up", "link set test up",
           f"address add 10.77.{number}.254/16 dev wan", f"route add local 10.77.{number}.0/24 dev lo",
           f"address add 10.78.{number}.2/24 dev test", f"route add default via 10.78.{number}.1", enter=self.enter)

    def new_host(self):
        """Addresses repeat after 250, so nodes differ by their ports."""
        return f"10.77.{self.number}.{(next(self._hosts) - 1) % 250 + 1}"

    def close(self):
        os.close(self.device)
        self._holder.kill()
        self._holder.communicate()


class World:
    """`world[NAME]` is a region, which is made at its first use."""

    def __init__(self):
        self._regions, self._lines = {}, {}
        self._busy_until = collections.defaultdict(float)  # by (source, goal)
        self._in_flight, self._order = [], itertools.count()  # a heap of (arrival, order, goal, packet)
        self._is_closed = False
        self._router = threading.Thread(target=self._route, daemon=True)
        self._router.start()

    def __getitem__(self, name):
        if name not in self._regions:
            self._regions[name] = Region(name)
        return self._regions[name]

    def line(self, one, other):
        return self._lines.setdefault(frozenset((one, other)), Line())

    def place(self, node, name):
        """Moves a node into a region, before it gets its lease."""
        node.region = self[name]
        node.host, node.prefix = node.region.new_host(), [*node.region.enter, *node.prefix]
        node.url = f"http://{node.host}:{node.port}"
        return node.configure(http={"addr": f"{node.host}:{node.port}"}, security={"insecure": True},
                              lease={"region": name, "advertise-url": node.url})

    def close(self):
        self._is_closed = True
        self._router.join()
        for region in self._regions.values():
            region.close()

    def _route(self):
        while not self._is_closed:
            while self._in_flight and self._in_flight[0][0] <= time.monotonic():
                _, _, goal, packet = heapq.heappop(self._in_flight)
                with contextlib.suppress(OSError):  # the packet is lost, as on any line
                    os.write(goal.device, packet)
            regions = {region.number: region for region in list(self._regions.values())}
            devices = select.poll()
            for region in regions.values():
                devices.register(region.device, select.POLLIN)
            wait_s = min(self._in_flight[0][0] - time.monotonic(), POLL_S) if self._in_flight else POLL_S
            for device, _ in devices.poll(max(wait_s, 0) * 1000):
                packet = os.read(device, 1 << 16)
                if packet[0] == IPV4_WITHOUT_OPTIONS and packet[14] in regions and packet[18] in regions:
                    self._carry(regions[packet[14]], regions[packet[18]], packet)

    def _carry(self, source, goal, packet):
        line, now = self.line(source.name, goal.name), time.monotonic()
        is_dial = packet[9] == TCP and packet[33] & (SYN | ACK) == SYN
        source.dials += is_dial
        start = max(self._busy_until[source, goal], now)
        is_cut = line.is_cut or source.is_cut or goal.is_cut or goal.bytes_in >= goal.bytes_in_max
        if is_cut or is_dial and goal.is_behind_nat or start > now + QUEUE_MAX_S:
            return
        end = self._busy_until[source, goal] = start + len(packet) / line.bytes_per_second
        heapq.heappush(self._in_flight, (end + line.round_trip_ms / 2000, next(self._order), goal, packet))
        source.bytes_out += len(packet)
        goal.bytes_in += len(packet)


class RegionCase(Case):
    def setUp(self):
        if not os.access("/dev/net/tun", os.W_OK):
            self.skipTest("regions need /dev/net/tun")
        self.world = self.enterContext(contextlib.closing(World()))

    def node_in(self, region, **sections):
        """As node(), with `lease.region`."""
        return self.world.place(self.node(), region).configure(**sections)

    def cluster_in(self, *regions, lease="static", start=True, **sections):
        """As cluster(), with one node for each name."""
        nodes = Cluster([self.node_in(region, **sections) for region in regions], lease)
        return start_all(nodes) if start else nodes
