"""Applications that run on the primary alone: exec.if-primary and `litefs run -if-primary`."""

import contextlib
import os
import shlex
import signal
import sys
from pathlib import Path

from support.case import main
from support.cluster import make_primary, primary_of, start_all, write
from support.node import CREATE, ROWS, WAL, until
from support.proxied import APPS, ProxyCase, ask, later

# A copy takes a lock, which it and its daemon keep until they are dead. One that finds it taken leaves `overlap`.
ALONE = """exec 9>> "$0/lock"; flock -n 9 || touch "$0/overlap"; setsid sleep 1h & exec "$@" """


def processes_with(*words):
    for path in Path("/proc").glob("[0-9]*/cmdline"):
        with contextlib.suppress(OSError):
            if all(word.encode() in path.read_bytes() for word in words):
                yield int(path.parent.name)


class Standby(ProxyCase):
    way = "serve"

    def application(self, node):
        return ["sh", "-c", ALONE, str(self.top), sys.executable, str(APPS / "rows_app.py"), str(node.app_port),
                node.name, str(node.mount)]

    def stop(self, node):
        """If the application is killed for being slow to stop, the node ends with that status."""
        if node.process:
            self.assertIn(node.end(signal.SIGTERM), (0, 128 + signal.SIGTERM, 128 + signal.SIGKILL))

    def standbys(self, lease="raft", count=3, items=None):
        durability = {"level": "quorum"} if lease != "static" else {"replicas": 1}
        nodes = self.proxied(count, {"standby": True}, app=None, start=False, lease=lease,
                             durability={**durability, "at": "response"})
        for node in nodes:
            own = [{"cmd": shlex.join(self.application(node)), "if-primary": True, "restart-delay": "10ms"}]
            node.configure(exec=items(node, own) if items else own)
            if lease == "raft":
                node.config["lease"]["raft"]["election-timeout"] = "1s"
            self.addCleanup(self.stop, node)
        start_all(nodes)
        # A primary whose application fails hands off at once, and a file that it creates just then is not replicated.
        until(lambda: write(nodes, "app.db", WAL, CREATE) and all(node.read("app.db", ROWS) == [] for node in nodes))
        self.addCleanup(lambda: self.assertFalse((self.top / "overlap").exists()))
        return nodes

    def add(self, node, row):
        """Through that node's proxy. Returns the response that has confirmed it."""
        return until(lambda: (response := ask(node, f"/{row}", "POST")).status == 200 and response)

    def test_the_application_moves_with_a_handoff_and_standbys_are_ready(self):
        nodes = self.standbys()
        for row, node in enumerate(nodes):
            # On a busy machine the lease may move on before the application has started.
            until(lambda: make_primary(node) or self.add(nodes[row - 1], row).node == node.name)
        until(lambda: ask(nodes[0], "/").text == "[0, 1, 2]\n")
        until(lambda: all(ask(node, "/litefs/health").status == 200 for node in nodes))

    def test_a_killed_or_frozen_node_loses_its_application_before_the_next_one_starts(self):
        nodes = self.standbys()
        for row, is_killed in enumerate([True, False]):
            primary = primary_of(nodes)
            self.add(primary, 2 * row)
            primary.kill() if is_killed else primary.freeze()
            others = [node for node in nodes if node is not primary]
            self.assertEqual(self.add(primary_of(others), 2 * row + 1).text, f"{list(range(2 * row + 2))}\n")
            primary.start() if is_killed else primary.process.send_signal(signal.SIGCONT)
            until(lambda: len(primary_of(nodes).status()["peers"]) == 2)

    def test_a_write_that_went_to_a_frozen_primary_ends_when_another_one_is_elected(self):
        nodes = self.standbys()
        primary = primary_of(nodes)
        standby = nodes[nodes.index(primary) - 1]
        self.add(standby, 1)
        primary.freeze()
        self.assertIn(later(ask, standby, "/2", "POST").result().status, (200, 502))  # the proxy's own limit is an hour

    def test_the_kernel_ends_the_application_of_a_frozen_guard(self):
        nodes = self.standbys(items=lambda node, own: [{**own[0], "cmd": shlex.join(self.application(node)[4:])}])
        primary = until(lambda: self.add(nodes[0], 1).node == (node := primary_of(nodes)).name and node)
        primary.freeze()
        for pid in processes_with("--guard", str(primary.data)):
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGSTOP)
        until(lambda: set(processes_with("rows_app.py", str(primary.mount))) <= set(processes_with("--guard")))
        primary.process.send_signal(signal.SIGCONT)
        make_primary(primary)
        self.add(primary, 2)

    def test_another_node_takes_over_from_an_application_that_keeps_failing(self):
        def items(node, own):
            """The last node is sound from its start, as a node that has failed once is passed over for minutes."""
            return [{"cmd": f"test {node.name} = node2", "if-primary": True, "restart-delay": "10ms"}, *own]

        nodes = self.standbys(items=items)
        self.assertEqual(self.add(nodes[0], 1).node, nodes[2].name)
        for node in nodes:
            node.end(signal.SIGTERM)  # with the exit code of its application

    def test_an_application_that_crashes_once_is_started_again(self):
        primary, replica = self.standbys("static", 2)
        self.add(replica, 1)
        self.assertEqual(ask(replica, "/crash", "POST").status, 502)
        self.assertEqual(self.add(replica, 2).node, primary.name)

    def test_an_application_in_a_unit_of_its_own_outlives_its_node(self):
        nodes = self.standbys("static", 2, items=lambda node, own: [])
        units = [node.spawn([node.program, "run", "-if-primary", "-config", node.config_file, "--",
                             *self.application(node)]) for node in nodes]
        self.assertEqual(self.add(nodes[1], 1).node, nodes[0].name)
        make_primary(nodes[1])
        self.assertEqual(self.add(nodes[0], 2).node, nodes[1].name)
        nodes[1].stop()
        self.assertEqual(set(processes_with("rows_app.py", str(self.top))), {unit.pid for unit in units})
        nodes[1].start()
        self.assertEqual(self.add(nodes[0], 3).text, "[1, 2, 3]\n")
        for unit in units:
            unit.terminate()
            self.assertEqual(unit.wait(), 0)

    def test_a_primary_whose_guard_has_left_hands_off(self):
        nodes = self.standbys("raft", 3, items=lambda node, own: [])
        units = {node: node.spawn([node.program, "run", "-if-primary", "-config", node.config_file, "--",
                                   *self.application(node)]) for node in nodes}
        first = self.add(nodes[0], 1).node
        primary, = (node for node in nodes if node.name == first)
        units[primary].terminate()
        self.assertEqual(units[primary].wait(), 0)
        until(lambda: primary.status()["role"] == "replica")
        self.assertNotEqual(self.add(primary, 2).node, first)
        for unit in units.values():
            unit.terminate()
            unit.wait()

    def test_an_application_that_ignores_the_signal_is_killed_before_the_handoff(self):
        stubborn = ["sh", "-c", ALONE, str(self.top), "sh", "-c", "trap '' TERM; echo it runs; sleep 1h"]
        nodes = self.standbys("static", 2, lambda node, own: [{**own[0], "cmd": shlex.join(stubborn),
                                                               "stop-timeout": "100ms"}])
        nodes[0].until_logged("\nit runs")
        make_primary(nodes[1])
        nodes[1].until_logged("\nit runs")
        for node in nodes:
            node.end(signal.SIGTERM)

    def test_items_for_the_primary_must_be_the_last(self):
        node = self.node(exec=[{"cmd": "true", "if-primary": True}, {"cmd": "true"}]).start(wait=False)
        self.assertEqual((node.end(), node.logged("must be the last ones")), (1, 1))


class OtherLease(Standby):
    way = "mount"

    def standbys(self, lease="etcd", count=3, items=None):
        return super().standbys(lease, count, items)


for name in [name for name in dir(Standby) if name.startswith("test_") and "killed_or_frozen" not in name]:
    setattr(OtherLease, name, None)

main()
