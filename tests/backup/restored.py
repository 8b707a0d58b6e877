"""Nodes with backup.restore-if-empty, for unittest. LITEFS_CONSUL names Consul (tests/lease/with_consul)."""

import shutil
import tempfile
from pathlib import Path

from backed_up import CREATE, BackupCase, insert, primary_of, start_all, until
from any_node import AnyNode
import leases

RESTORED = "the backup is restored"
WAYS = ("serve", "mount", "vfs")


class BootstrapCase(BackupCase):
    node_class = AnyNode

    def node(self, way="serve", **sections):
        node = self.back_up(super().node(lease={"reconnect-delay": "100ms"}), restore_if_empty=True)
        return node.configure(**sections).use(way)

    def backed_up(self, way="serve", **sections):
        """A stopped node, whose backup has app.db with the row 1."""
        node = self.node(way, **sections).configure(backup={"restore-if-empty": False}).start()
        node.write("app.db", CREATE, insert(1))
        node.stop()
        return node

    def wipe(self, *nodes):
        for node in nodes:
            if node.process:
                node.kill()
        for node in nodes:
            shutil.rmtree(node.data)
            node.log.write_text("")

    def assert_refuses(self, node, cause):
        self.assertEqual(node.start(wait=False).end(), 1)
        self.assertRegex(node.log.read_text().splitlines()[-1], cause)
        self.assertEqual(list(node.data.glob("meta/*")), [])

    def new_store(self):
        self.store = Path(tempfile.mkdtemp(dir=self.top)) / "store"
        self.url = f"file://{self.store}"

    def with_coordinator(self, lease, count, way="serve", **sections):
        if not leases.server_program(lease):
            self.skipTest(f"{lease} is not installed")
        server = leases.start_server(lease, Path(tempfile.mkdtemp()))
        self.addCleanup(server.wait)
        self.addCleanup(server.kill)
        keys = {**leases.configuration(lease, 0, 2)[lease], "url": f"http://127.0.0.1:{leases.COORDINATOR_PORT}"}
        return start_all([self.node(way, lease={"type": lease, lease: keys}, **sections) for _ in range(count)])


def until_all_vote(nodes):
    """Waits until the lease names the nodes as they are now."""
    def has_all():
        members = primary_of(nodes).status().get("lease", {}).get("members", [])
        return len(members) == len(nodes) and all(member["voter"] and member["in_sync"] for member in members)
    until(has_all)
