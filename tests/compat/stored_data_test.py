"""What a release has stored opens whole in today's program. stored_data.py has the data."""

import contextlib
import json
import sqlite3

from any_release import ReleaseCase
from stored_data import boot_of_the_recording, deleted_states, rows_of, stored_clusters
from support.case import main
from support.cluster import primary_of
from support.node import until


class Stored(ReleaseCase):
    """The cases are added below, for each stored cluster."""

    def check_content(self, node, record):
        for name, expected in record["databases"].items():
            self.assertEqual({"rows": rows_of(node, name), "position": node.position(name)}, expected,
                             (node.name, name))
            self.assertEqual(node.sql(name, "PRAGMA integrity_check"), [("ok",)], (node.name, name))
        self.assertEqual({database["name"]: database["state"] for database in node.status()["databases"]},
                         dict.fromkeys(record["databases"], "ready"))
        self.assertFalse((node.mount / record["deleted"]).exists())
        self.assertEqual(node.status()["cluster_id"], record["cluster_id"])
        if "deleted_rows" in record:
            self.assertEqual(deleted_states(node), {record["deleted"]: record["deleted_rows"]}, node.name)
        for kind, token in record.get("tokens", {}).items():
            self.assertEqual(node.https("/info", token).status, {"valid": 200, "revoked": 401}[kind], node.name)

    def check_lost_states(self, node, expected):
        found = {}
        for state in json.loads(node.litefs("lost", "--json").stdout)["lost"]:
            copy = node.directory / f"lost-{len(found)}.db"
            self.assertEqual(node.litefs("lost", "export", state["database"], state["id"], copy).returncode, 0)
            with contextlib.closing(sqlite3.connect(copy)) as image:
                found[f"{state['database']} {state['id']}"] = [list(row) for row in image.execute("SELECT * FROM t")]
        self.assertEqual(found, expected, node.name)

    def logged_positions(self, node, database):
        """Those of the change log. A fresh copy of the database would begin another log."""
        done = node.litefs("log", "list", database, "-n", "1000", "--json", "-data", node.data)
        self.assertEqual(done.returncode, 0, done.stderr)
        return {record["position"] for record in json.loads(done.stdout)["records"]}

    def write(self, nodes, database):
        """Returns the node that has taken the write. On a busy machine another one may be elected meanwhile."""
        def attempt():
            primary = primary_of(nodes)
            try:
                primary.sql(database, "CREATE TABLE IF NOT EXISTS t(n INTEGER PRIMARY KEY, text)",
                            "INSERT OR REPLACE INTO t VALUES(1000, 'today')")
            except sqlite3.OperationalError:
                if primary.config["lease"]["type"] == "static":
                    raise
                return None
            return primary
        return until(attempt)

    def check_backup(self, nodes, databases):
        until(lambda: primary_of(nodes).litefs("backup", "sync").returncode == 0)
        for name in databases:
            nodes[0].output("restore", "--force", name, "restored.db")
            with contextlib.closing(sqlite3.connect(nodes[0].directory / "restored.db")) as restored:
                self.assertEqual([list(row) for row in restored.execute("SELECT * FROM t")], rows_of(nodes[0], name))

    def goes_on(self, stored):
        record, nodes = stored.record(), stored.restore(self)
        logged = {(node, name): self.logged_positions(node, name) for node in nodes for name in record["databases"]}
        for node in nodes:
            node.start(wait=False)
        until(lambda: all(node.is_ready() for node in nodes))
        for node, expected in zip(nodes, record["nodes"]):
            self.check_content(node, record)
            if not stored.knows_its_place:  # else it is a copy, which gets a new id
                self.assertEqual(node.status()["node_id"], expected["node_id"])
        rows = {name: expected["rows"] for name, expected in record["databases"].items()} | {record["deleted"]: []}
        if "deleted_rows" in record:
            until(lambda: primary_of(nodes).litefs("undelete", "--force", record["deleted"]).returncode == 0)
            rows[record["deleted"]] = record["deleted_rows"]
        for name in rows:
            primary = self.write(nodes, name)
            until(lambda: primary.position(name))
            for node in nodes:
                # Under serve, the position moves a moment after the commit.
                until(lambda: node.read(name, "SELECT 1 FROM t WHERE n = 1000"))
                node.reach(primary, name)
                self.assertEqual(rows_of(node, name), rows[name] + [[1000, "today"]], (node.name, name))
        for (node, name), before in logged.items():
            self.assertTrue(before, (node.name, name))
            self.assertLess(before, self.logged_positions(node, name), f"{node.name} has copied {name} anew")
        for node, expected in zip(nodes, record["nodes"]):
            self.check_lost_states(node, expected["lost"])
        if stored.lease == "bucket":
            self.check_backup(nodes, rows)

    def goes_on_in_the_same_boot(self, stored):
        self.enterContext(boot_of_the_recording())
        self.goes_on(stored)

    def replica_serves_alone(self, stored):
        replica = stored.restore(self)[1].configure(lease={"primary-wait": "0"}).start(wait=False)

        # The node has decided once it has opened its databases, and has found the primary unreachable.
        def has_decided():
            status = replica.status()
            return (status.get("role") == "replica" and (status["primary"] or {}).get("error")
                    and all(database["state"] != "opening" for database in status["databases"]))
        until(has_decided)
        self.check_content(replica, stored.record())
        until(replica.is_ready)


def add_case(story, stored):
    name = f"test_{stored.commit}_{stored.name.replace('-', '_')}_{story.__name__}"
    setattr(Stored, name, lambda case: story(case, stored))


for cluster in stored_clusters():
    add_case(Stored.goes_on, cluster)
    if cluster.ending == "killed" or not cluster.knows_its_place:
        add_case(Stored.goes_on_in_the_same_boot, cluster)
    if cluster.lease == "static":
        add_case(Stored.replica_serves_alone, cluster)

main()
