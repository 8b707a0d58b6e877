"""A data directory remembers its lease, its cluster and its durability, so that no program runs it differently."""

import json
import subprocess
import sys

from support import leases
from support.case import Case, main
from support.cluster import QUORUM, patient, primary_of, start_all
from support.node import CREATE, EXTENSION, LOAD, ROWS, WAL, insert, until

# Runs each line of its input on app.db, and prints the rows or the error. Its arguments are EXTENSION -config FILE.
TOOL = LOAD + """
db = sqlite3.connect("file:app.db?vfs=litefs", uri=True, isolation_level=None, timeout=1000)
for line in sys.stdin:
    try:
        print(db.execute(line).fetchall(), flush=True)
    except sqlite3.Error as error:
        print("error:", error, flush=True)
"""


class SettingsCase(Case):
    way = "vfs"

    def tool(self, node, **sections):
        """A program whose configuration has the node's directory, and nothing but `sections`."""
        file = self.top / "tool.yml"
        file.write_text(json.dumps({"data": {"dir": str(node.data)}, **sections}))
        with open(node.log, "ab") as log:
            return self.enterContext(subprocess.Popen([sys.executable, "-c", TOOL, EXTENSION, "-config", file],
                                                      stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log,
                                                      text=True))

    def ask(self, tool, statement):
        print(statement, file=tool.stdin, flush=True)
        return tool.stdout.readline().strip()

    def assert_refused(self, node, sentence, **sections):
        before = node.logged(sentence)
        self.assertEqual(self.tool(node, **sections).communicate(insert(99))[0], "")
        self.assertGreater(node.logged(sentence), before)


class Elected(SettingsCase):
    def voters(self):
        nodes = start_all(patient(self.cluster(3, "raft", start=False, durability=QUORUM), "3s"))
        primary = primary_of(nodes)
        primary.write("app.db", WAL, CREATE, insert(1))
        return primary, [node for node in nodes if node is not primary]

    def test_no_program_makes_a_static_primary_of_a_crashed_one(self):
        crashed, others = self.voters()
        crashed.kill()
        primary_of(others).write("app.db", insert(2))
        self.assert_refused(crashed, "has the lease 'raft', and this process has 'static-primary'")
        self.assert_refused(crashed, "set 'lease.type: static' on each", lease={"candidate": True})
        self.assert_refused(crashed, "still has the elected lease", lease={"type": "static"}, http={"addr": "none"})
        (crashed.data / "settings").unlink()  # as 0.5.0 leaves the directory
        self.assert_refused(crashed, "has the lease 'elected'")
        crashed.start()
        for node in crashed, *others:
            node.until_rows([1, 2])

    def test_another_elected_lease_needs_a_stopped_cluster(self):
        primary, (first, second) = self.voters()
        self.start_coordinator("etcd")

        def use_etcd(node, key="litefs/test"):
            lease = {"type": "etcd", "advertise-url": node.url, "etcd": leases.coordinator_keys("etcd") | {"key": key}}
            return node.config | {"lease": lease}
        first.stop()
        self.assert_refused(first, "still runs with that 'raft' lease", **use_etcd(first))
        primary.write("app.db", insert(2))
        first.start().until_rows([1, 2])
        for node in first, second, primary:
            node.stop()
            node.config = use_etcd(node)
        primary_of(start_all([first, second, primary])).write("app.db", insert(3))
        first.stop()
        self.assert_refused(first, "still runs with that 'etcd' lease", **use_etcd(first, "litefs/mistyped"))
        first.start().until_rows([1, 2, 3])

    def test_a_guest_waits_for_the_quorum_and_never_takes_the_node_over(self):
        primary, others = self.voters()
        self.assert_refused(primary, "has the durability 'quorum', and this process has 'async'",
                            **{**primary.config, "durability": {"level": "async"}})
        self.assert_refused(primary, "has the lease 'raft'", lease={"type": "static"})
        self.assert_refused(primary, "has the cluster", **primary.config, cluster={"id": "0123456789abcdef"})
        guest = self.tool(primary)
        self.assertIn("quorum", self.ask(guest, "PRAGMA litefs_durability"))
        self.assertEqual(self.ask(guest, insert(2)), "[]")
        primary.kill()
        primary.until_logged("this one cannot run it")
        primary_of(others).write("app.db", insert(3))
        primary.start()
        until(lambda: self.ask(guest, ROWS) == "[(1,), (2,), (3,)]")
        self.assertEqual(primary.status()["lease"]["type"], "raft")


class Static(SettingsCase):
    def test_a_guest_runs_a_lone_node_but_neither_a_replica_nor_its_primary(self):
        lone = self.node().start()
        lone.write("app.db", WAL, CREATE, insert(1))
        lone.stop()
        self.assertEqual(self.tool(lone).communicate(ROWS)[0], "[(1,)]\n")
        primary, replica = self.pair()
        replica.stop()
        primary.stop()
        for sections in ({}, {"backup": {"url": f"file://{self.top}/store"}}, {"lease": {"type": "static"}},
                         {"cluster": {"id": "0123456789abcdef"}}):
            self.assert_refused(replica, "has the lease 'static-replica'", **sections)
        for sections in {}, {"lease": {"type": "static", "candidate": True}}:
            self.assert_refused(primary, "has replicas, and this process opens no port for them", **sections)
        without_replicas = self.tool(primary, lease={"type": "static"}, http={"addr": "none"})
        self.assertEqual(without_replicas.communicate(ROWS)[0], "[(1,)]\n")

    def test_a_refused_guest_takes_in_no_changed_file(self):
        _, replica = self.pair()
        replica.stop()
        replica.sql("app.db", insert(2))

        def state():
            return {path: path.read_bytes() for path in (replica.data / "meta").rglob("*") if path.is_file()}
        before = state()
        self.assert_refused(replica, "has the lease 'static-replica'")
        self.assertEqual(state(), before)

    def test_only_a_start_that_names_the_durability_changes_it(self):
        node = self.node(backup={"url": f"file://{self.top}/store"}, durability={"level": "backup"}).start()
        node.write("app.db", WAL, CREATE, insert(1))
        guest = self.tool(node)
        self.assertEqual(self.ask(guest, insert(2)), "[]")
        node.stop()
        node.until_logged("this one cannot run it")
        guest.communicate()
        for sections in {}, {"lease": {"type": "static", "candidate": True}}:
            self.assert_refused(node, "has the durability 'backup', and this process has 'async'", **sections)
        self.assertEqual(self.tool(node, durability={"level": "async"}).communicate(ROWS)[0], "[(1,), (2,)]\n")
        self.assertEqual(self.tool(node).communicate(ROWS)[0], "[(1,), (2,)]\n")

    def test_damaged_settings_stop_a_guest_and_not_the_node(self):
        node = self.node().start()
        node.write("app.db", WAL, CREATE, insert(1))
        node.stop()
        (node.data / "settings").write_text("litefs-settings 1\nlease ")
        self.assert_refused(node, "settings is damaged")
        node.start().stop()
        self.assertEqual(self.tool(node).communicate(ROWS)[0], "[(1,)]\n")


class CandidateByUrl(Case):
    way = "serve"

    def without_candidate(self, url=None):
        node = self.node()
        node.configure(lease={"advertise-url": url or node.url})
        del node.config["lease"]["candidate"]
        return node

    def assert_does_not_start(self, node, sentence):
        self.assertEqual(node.start(wait=False).end(), 1)
        self.assertTrue(node.logged(sentence))

    def test_only_the_node_that_the_url_names_takes_writes(self):
        primary = self.without_candidate()
        other_port = self.without_candidate(primary.url)
        other_address = self.without_candidate(primary.url).configure(http={"addr": f"127.0.0.2:{primary.port}"})
        nodes = start_all([primary, other_port, other_address])
        self.assertEqual([node.status()["role"] for node in nodes], ["primary", "replica", "replica"])

    def test_a_primary_behind_a_forwarded_port_has_to_say_so(self):
        node = self.node(lease={"advertise-url": "http://127.0.0.1:1"}).start()
        node.stop()
        del node.config["lease"]["candidate"]
        self.assert_does_not_start(node, "but it has held a lease")
        (node.data / "settings").unlink()  # as 0.5.0 leaves the directory
        node.log.write_text("")
        self.assert_does_not_start(node, "Set lease.candidate: true")

    def test_a_replica_to_which_the_url_has_moved_does_not_become_the_primary(self):
        replica = self.without_candidate("http://127.0.0.1:1").start(wait=False)
        until((replica.data / "settings").exists)
        until(replica.status)
        replica.stop()
        self.assert_does_not_start(replica.configure(lease={"advertise-url": replica.url}), "has been a replica")

    def test_a_name_of_several_machines_makes_no_primary(self):
        node = self.without_candidate()
        node.configure(lease={"advertise-url": f"http://all.test:{node.port}"})
        (hosts := self.top / "hosts").write_text("127.0.0.1 all.test\n127.0.0.2 all.test\n")
        node.prefix = ["unshare", "-m", "sh", "-c", f'mount --bind {hosts} /etc/hosts && exec "$@"', "-"]
        self.assert_does_not_start(node, "leads to this machine and to others")

    def test_a_name_without_an_address_makes_no_primary(self):
        self.assert_does_not_start(self.without_candidate("http://db1.invalid:20202"), "cannot be resolved")


main()
