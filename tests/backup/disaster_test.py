"""A cluster that comes back from its backup, and the nodes and leases that are left from before."""

import shutil
import signal
import time

from restored import RESTORED, BootstrapCase, until_all_vote
from support.backed_up import sync, sync_elected
from support.case import main
from support.cluster import make_primary, primary_of, start_all, write
from support.node import CREATE, insert, until

NAMES = ("app.db", "idle.db")


def start_together(nodes):
    for node in nodes:
        node.start(wait=False)
    primary_of(nodes)
    until(lambda: all(node.is_ready() for node in nodes))


class DisasterCase(BootstrapCase):
    def write_to_all(self, nodes, rows, names=NAMES):
        """Adds the last of the rows."""
        for name in names:
            write(nodes, name, CREATE, insert(rows[-1]))
            for node in nodes:
                node.until_rows(rows, name)

    def end_uploads(self, nodes):
        """The store loses all that comes later at the next lose()."""
        self.write_to_all(nodes, [1])
        sync_elected(nodes)
        shutil.copytree(self.store, self.top / "stored", ignore=shutil.ignore_patterns(".new"))

    def lose(self, nodes):
        """Each node's disk is kept for bring_back()."""
        for node in nodes:
            node.kill()
        for node in nodes:
            shutil.rmtree(node.directory / "old", ignore_errors=True)
            node.data.rename(node.directory / "old")
        shutil.rmtree(self.store)
        shutil.copytree(self.top / "stored", self.store)

    def bring_back(self, node):
        shutil.rmtree(node.data, ignore_errors=True)
        (node.directory / "old").rename(node.data)
        until(node.start(wait=False).status)

    def go_on_unseen(self, nodes):
        for node in *nodes, nodes[0]:
            make_primary(node)
        self.write_to_all(nodes, [1, "old"])
        epoch = max(node.status()["epoch"] for node in nodes)
        self.lose(nodes)
        # Restores are ordered by the clock, and each promotion by hand puts the epoch up to a second ahead of it.
        until(lambda: time.time() > epoch / 1e6 + 1)

    def assert_restored_wins(self, nodes):
        for node in nodes:
            node.until_rows([1, "new"])
            node.until_rows([1], "idle.db")


class OldDisks(DisasterCase):
    def test_raft_outranks_an_earlier_restore_that_has_never_uploaded(self):
        *restored, old = nodes = self.cluster(3, "raft")
        self.end_uploads(nodes)
        self.lose(nodes)
        self.go_on_unseen(start_all(nodes))
        start_together(restored)
        self.write_to_all(restored, [1, "new"], ["app.db"])
        self.bring_back(old)
        for node in *restored, restored[0]:
            make_primary(node)
        self.assert_restored_wins(restored)

        old.until_logged("leaves its raft cluster")
        self.assert_restored_wins([old])
        self.assertEqual(self.lost_rows(old), [[1, "old"]] * 2)

    def test_two_old_disks_with_a_majority_of_their_own_take_the_restored_data(self):
        nodes = self.cluster(3, "raft", start=False, durability={"level": "quorum"})
        start_all([node.use("mount") for node in nodes])
        self.end_uploads(nodes)
        self.go_on_unseen(nodes)
        start_together(nodes[:2])
        self.write_to_all(nodes[:2], [1, "new"], ["app.db"])
        nodes[1].kill()
        for node in nodes[1:]:
            self.bring_back(node)
        self.assert_restored_wins(nodes)
        self.wipe(*nodes)

    def test_etcd_has_lost_its_keys_too(self):
        restored, old = nodes = self.cluster(2, "etcd")
        self.end_uploads(nodes)
        self.go_on_unseen(nodes)
        restored.config["lease"]["etcd"]["key"] = "another"
        start_together([restored])
        self.write_to_all([restored], [1, "new"], ["app.db"])
        restored.kill()
        self.bring_back(old)
        restored.start()
        self.assert_restored_wins(nodes)

    def test_a_static_primary_outranks_promotions_that_the_backup_lacks(self):
        restored, old = nodes = self.cluster(2)
        self.end_uploads(nodes)
        self.go_on_unseen(nodes)
        self.write_to_all([restored.start()], [1, "new"], ["app.db"])
        self.bring_back(old)
        self.assert_restored_wins(nodes)
        self.assertEqual(self.lost_rows(old), [[1, "old"]] * 2)


class LivingCluster(DisasterCase):
    def test_a_raft_node_that_has_restored_alone_follows_those_that_know_more(self):
        alone, *others = nodes = self.cluster(3, "raft")
        self.end_uploads(nodes)
        self.go_on_unseen(nodes)
        alone.start(wait=False).until_logged(RESTORED)
        for node in others:
            self.bring_back(node)
        until_all_vote(nodes)
        make_primary(alone)
        self.write_to_all(nodes, [1, "old", "then"])
        self.assertEqual([node.lost() for node in nodes], [[]] * 3)

    def test_no_node_restores_beside_a_primary_that_it_cannot_reach(self):
        primary, = self.cluster(1, "etcd")
        self.end_uploads([primary])
        primary.stop()
        primary_of([primary.configure(lease={"advertise-url": self.node().url}).start()])
        keys = {key: primary.config["lease"][key] for key in ("type", "etcd")}
        new = self.node(lease=keys).start(wait=False)
        new.until_logged("still holds the lease")
        self.assertEqual(new.end(signal.SIGTERM), 0)
        self.assertEqual(list(new.data.glob("db/*")), [])

    def test_a_configured_primary_without_its_disk_follows_the_promoted_one(self):
        first, promoted = nodes = self.cluster(2)
        make_primary(promoted)
        self.write_to_all(nodes, [1])
        sync(promoted)
        self.wipe(first)
        first.configure(lease={"reconnect-delay": "9s"}).start().until_rows([1])
        self.assertNotIn(RESTORED, first.log.read_text())
        self.assertEqual(promoted.status()["role"], "primary")


class LateRestore(DisasterCase):
    """The nodes have begun a cluster without data before the operator gives them their backup."""

    def begin_empty(self, nodes):
        self.end_uploads(nodes)
        self.lose(nodes)
        sections = [node.config.pop("backup") for node in nodes]
        for node in nodes:
            node.config["lease"].get("etcd", {})["key"] = "another"
        start_all(nodes)
        return [node.configure(backup=section) for node, section in zip(nodes, sections)]

    def assert_goes_on(self, nodes):
        for node in nodes:
            node.until_rows([1])
        self.write_to_all(nodes, [1, 2])
        sync_elected(nodes)
        self.assertEqual(self.rows_in(self.restore("app.db")), [1, 2])

    def test_raft_nodes_are_restarted_one_by_one(self):
        nodes = self.begin_empty(self.cluster(3, "raft"))
        for node in nodes:
            node.end(signal.SIGTERM)
            until(node.start(wait=False).status)
        self.assert_goes_on(nodes)

    def test_etcd_nodes_are_restarted_together(self):
        nodes = self.begin_empty(self.cluster(2, "etcd"))
        for node in nodes:
            node.end(signal.SIGTERM)
        start_together(nodes)
        self.assert_goes_on(nodes)

    def test_an_application_has_made_its_tables_meanwhile(self):
        node, = self.begin_empty(self.cluster(1))
        node.write("app.db", CREATE)
        until(lambda: node.position("app.db"))
        node.kill()
        self.assertEqual(node.start(wait=False).end(), 1)
        self.assertIn(f"move the content of {node.data} away", node.log.read_text())
        self.wipe(node)
        self.assert_goes_on([node.start()])


if __name__ == "__main__":
    main()
