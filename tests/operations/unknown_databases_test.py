"""A database that a node cannot read is unknown, never absent: for who is in sync, who votes and who is the primary."""

import contextlib
import shutil

from support.case import Case, main
from support.cluster import (QUORUM, make_primary, primary_of, rows_after_failover_with_old_file, start_all,
                             start_with_old_file, write)
from support.node import state_of, until

CREATE = ("PRAGMA journal_mode=WAL", "CREATE TABLE IF NOT EXISTS t(x PRIMARY KEY)")


def in_sync(primary):
    return {member["hostname"] for member in primary.status()["lease"]["members"] if member["in_sync"]}


class UnknownDatabases(Case):
    def keep_fenced(self, node):
        """Holds a stopped node's app.db past the mount, which no start can cut off. Returns the holder."""
        holder = open(node.data / "db/app.db", "r+b")
        self.addCleanup(holder.close)
        return holder

    def test_a_database_that_only_needs_a_restart_is_not_advised_to_be_deleted(self):
        node = self.node().start()
        node.write("app.db", *CREATE)
        until(lambda: node.position("app.db"))
        self.plain_file(*CREATE).replace(node.data / "db/app.db")
        with contextlib.suppress(OSError):
            open(node.mount / "app.db", "rb").close()
        until(lambda: state_of(node, "app.db")["state"] == "stopped")
        self.assertIn("-> mend the cause, and restart the node", node.litefs("doctor").stdout)
        node.kill()

    def test_a_file_from_before_the_first_start_does_not_prevent_a_failover(self):
        self.assertEqual(rows_after_failover_with_old_file(self.cluster(3, "raft", start=False)), [(2,)])

    def test_a_file_from_before_the_first_start_does_not_prevent_a_promotion(self):
        first, second = start_with_old_file(self.cluster(2, start=False))
        make_primary(second)
        second.sql("old.db", "UPDATE t SET x = 2")
        first.reach(second, "old.db")
        self.assertEqual(first.sql("old.db", "SELECT x FROM t"), [(2,)])

    def test_a_node_that_cannot_serve_a_database_leaves_the_lease_to_another(self):
        nodes = self.cluster(3, "raft", durability=QUORUM)
        primary = write(nodes, "app.db", *CREATE, "INSERT OR IGNORE INTO t VALUES(1)")
        for node in nodes:
            node.reach(primary, "app.db")
        for node in nodes:
            node.stop()
        self.keep_fenced(primary)
        for node in nodes:
            node.start(wait=False)
        self.assertIsNot(write(nodes, "app.db", "INSERT OR IGNORE INTO t VALUES(2)"), primary)
        self.assertEqual(state_of(primary, "app.db")["state"], "fenced")

    def test_a_primary_whose_database_stops_hands_off(self):
        nodes = self.cluster(3, "raft", durability=QUORUM)
        damaged = write(nodes, "app.db", *CREATE, "INSERT OR IGNORE INTO t VALUES(1)")
        for node in nodes:
            node.reach(damaged, "app.db")
        make_primary(damaged)
        holder = damaged.connect("app.db")
        self.addCleanup(holder.close)
        holder.execute("SELECT * FROM t").fetchall()
        shutil.copy(damaged.data / "db/app.db", damaged.data / "db/other")
        (damaged.data / "db/other").rename(damaged.data / "db/app.db")
        until(lambda: state_of(damaged, "app.db")["state"] == "stopped")
        others = [node for node in nodes if node is not damaged]
        successor = write(others, "app.db", "INSERT OR IGNORE INTO t VALUES(2)")
        self.assertEqual(successor.sql("app.db", "SELECT count(*) FROM t"), [(2,)])

    def test_nodes_without_a_fenced_database_are_not_in_sync_and_cannot_go_on_alone(self):
        keeper, wiped, behind = nodes = self.cluster(3, "raft", durability=QUORUM)
        write(nodes, "other.db", *CREATE)
        behind.stop()
        write(nodes, "app.db", *CREATE, "INSERT OR IGNORE INTO t VALUES(1)")
        make_primary(keeper)
        wiped.stop()
        keeper.stop()
        holder = self.keep_fenced(keeper)
        shutil.rmtree(wiped.data)
        for node in nodes:
            node.start(wait=False)
        # Only the keeper has app.db, so it becomes the primary although it is fenced there.
        until(lambda: keeper.status().get("role") == "primary" and len(keeper.status()["peers"]) == 2)
        write([keeper], "other.db", "INSERT OR IGNORE INTO t VALUES(1)")
        until(lambda: "'app.db' is fenced" in keeper.request("/readyz").text)
        for node in (wiped, behind):
            node.reach(keeper, "other.db")
            until(lambda: state_of(node, "app.db").get("detail") == "the primary has it, but cannot read it now")
        self.assertNotEqual(keeper.litefs("handoff", behind.name).returncode, 0)
        until(lambda: in_sync(keeper) == {keeper.name})
        holder.close()
        until(lambda: len(in_sync(primary_of(nodes))) == 3)
        for node in nodes:
            until(lambda: state_of(node, "app.db").get("state") == "ready")
            self.assertEqual(node.sql("app.db", "SELECT x FROM t"), [(1,)])

    def test_a_voter_that_cannot_tell_a_position_is_no_part_of_a_majority(self):
        first, damaged, behind = nodes = self.cluster(3, "raft", durability=QUORUM)
        write(nodes, "other.db", *CREATE)
        behind.stop()
        write(nodes, "app.db", *CREATE, "INSERT OR IGNORE INTO t VALUES(1)")
        first.kill()
        damaged.kill()
        control = damaged.data / "meta/app.db/control"
        control.rename(control.with_name("aside"))
        control.mkdir()
        for node in (damaged, behind):
            node.start(wait=False)
        until(lambda: any("no majority of the voters answers" in node.status().get("detail", "")
                          for node in (damaged, behind)))
        damaged.stop()
        control.rmdir()
        control.with_name("aside").rename(control)
        behind.stop()
        self.assertEqual(primary_of(start_all(nodes)).sql("app.db", "SELECT x FROM t"), [(1,)])


main()
