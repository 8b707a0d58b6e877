"""Nodes of the last release and of today in one raft cluster, under a writer whose commits wait for a quorum.
The cluster has a backup, and after the upgrade it goes to TLS. Further cases upgrade `litefs serve` under applications
that go on running.

LITEFS_RELEASES names the directory in which `build_release` builds that release, unless it has before. Each step prints
the longest pause between two commits. That is a timing, and so no assertion.
"""

import contextlib
import json
import os
import shutil
import sqlite3
import subprocess
import sys
from pathlib import Path

from any_release import ReleaseCase
from quorum_writer import QuorumWriter
from releases import HERE, TOP
from stored_backups import BUCKET_LEASE
from support.case import main
from support.cluster import make_primary, primary_of, start_all, write
from support.file_tree import tree_of
from support.files import ARCHIVE, lost_files
from support.follower import Follower
from support.node import CREATE, LITEFS, ROWS, WAL, insert, until
from support.secured import new_secret

COMMITS_A_STEP = 10
TABLE = "CREATE TABLE IF NOT EXISTS t(n INTEGER PRIMARY KEY)"
# An empty replica gets a snapshot of a database whose log is much larger than its content.
LARGE_LOG = ("CREATE TABLE IF NOT EXISTS noise(x)", "INSERT INTO noise VALUES(randomblob(2000000))",
             "DELETE FROM noise", "VACUUM")
# Runs each line as a statement, and answers whether it has succeeded. An empty line opens the database anew.
APPLICATION = """
import sqlite3, sys
db = sqlite3.connect(sys.argv[1], isolation_level=None)
for line in sys.stdin:
    try:
        if line.isspace():
            db.close()
            db = sqlite3.connect(sys.argv[1], isolation_level=None, timeout=600)
        db.execute(line).fetchall()
        print("true", flush=True)
    except sqlite3.OperationalError:
        print("false", flush=True)
"""


def build_release():
    directory = os.environ.get("LITEFS_RELEASES", TOP / "build/releases")
    done = subprocess.run([sys.executable, "-B", HERE / "build_release", directory], stdout=subprocess.PIPE, text=True)
    if done.returncode != 0:
        print(done.stdout, end="")
        sys.exit(done.returncode)
    return str(Path(done.stdout.strip(), "litefs"))


OLD, NEW = build_release(), LITEFS


class BackedUpCase(ReleaseCase):
    def backup_section(self):
        return {"url": f"file://{self.top}/store", "key": new_secret(), "interval": "100ms", "stop-timeout": "10m"}

    def sync(self, node):
        until(lambda: node.litefs("backup", "sync").returncode == 0)

    def restored_rows(self, node, database, *flags):
        node.output("restore", "--force", *flags, database, "restored.db")
        with contextlib.closing(sqlite3.connect(node.directory / "restored.db")) as connection:
            return connection.execute("SELECT n FROM t").fetchall()

    def note_first_state(self, node):
        self.sync(node)
        self.first_position, self.first_rows = node.position("app.db"), node.sql("app.db", "SELECT n FROM t")

    def check_backup(self, node, databases):
        """It has the first state and the newest, and no gap between them."""
        self.sync(node)
        self.assertEqual(self.restored_rows(node, "app.db", "-txid", self.first_position), self.first_rows)
        for database in databases:
            self.assertEqual(self.restored_rows(node, database), node.sql(database, "SELECT n FROM t"), database)
        listed, = json.loads(node.output("backup", "list", "--json", "app.db"))["databases"]
        self.assertNotIn("gap", [span["begin"] for span in listed["spans"]])
        node.output("backup", "verify", "-full", "-timeout", "10m")


class UpgradeToSynchronousCommits(ReleaseCase):
    def upgrade(self, count, lease):
        """Each node leads in turn, so the two releases follow each other."""
        nodes = self.cluster(count, lease, start=False, durability={"level": "async"})
        for node in nodes:
            node.program = OLD
        start_all(nodes)
        for row, node in enumerate(nodes):
            write(nodes, "app.db", WAL, CREATE, insert(row))
            node.stop()
            node.program = NEW
            node.configure(durability={"level": "failover", "durable": True}).start()
            make_primary(node)
        write(nodes, "app.db", insert(count))
        until(lambda: count != 2 or "half-may-lead 1" in (primary_of(nodes).data / "roster").read_text())
        primary_of(nodes).kill()
        write(nodes, "app.db", insert(count + 1)).until_rows(range(count + 2))

    def test_two_candidates_with_etcd(self):
        self.upgrade(2, "etcd")

    def test_three_raft_voters(self):
        self.upgrade(3, "raft")


class RollingUpgrade(BackedUpCase):
    """On a busy machine raft may elect another primary at any time. So each verb makes sure of the one it needs."""

    def begin(self, *programs):
        """Starts a node for each program, the first as the primary, and the writer."""
        self.nodes = self.cluster(3, "raft", start=False, durability={"level": "quorum"}, backup=self.backup_section())
        for node, program in zip(self.nodes, programs):
            node.program = program
        start_all(self.nodes)
        self.databases = []
        self.create(self.nodes[0], "app.db", "WAL")
        self.note_first_state(self.nodes[0])
        self.running = self.enterContext(contextlib.ExitStack())
        self.writer = self.running.enter_context(QuorumWriter(self.nodes, "app.db"))
        self.writes_on(self.nodes[0])
        print()
        return self.nodes

    def promote(self, node):
        until(lambda: node.status().get("role") == "primary" or node.litefs("promote").returncode == 0)

    def create(self, primary, database, mode, *statements):
        def attempt():
            self.promote(primary)
            with contextlib.suppress(sqlite3.OperationalError):
                primary.sql(database, f"PRAGMA journal_mode={mode}", TABLE, *statements,
                            "INSERT OR IGNORE INTO t VALUES(0)")
                return True
        until(attempt)
        self.databases.append(database)
        for node in self.nodes:
            until(lambda: self.has(node, database, 0))

    def has(self, node, database, number):
        with contextlib.suppress(sqlite3.OperationalError):
            return node.position(database) and node.sql(database, f"SELECT n FROM t WHERE n = {number}")

    def writes_on(self, primary=None):
        """Returns when that node, or any, has taken some commits, and each running node shows them."""
        count = len(self.writer.acknowledged)

        def enough():
            if primary:
                self.promote(primary)
            commits = [commit for commit in self.writer.since(count) if primary in (None, commit.node)]
            return commits[COMMITS_A_STEP:]
        number = until(enough)[0].number
        for node in self.nodes:
            until(lambda: not node.process or self.has(node, "app.db", number))

    def all_may_fail(self):
        def in_sync():
            members = primary_of(self.nodes).status()["lease"]["members"]
            return sum(member["voter"] and member["in_sync"] for member in members) == len(self.nodes)
        until(lambda: all(node.is_ready() for node in self.nodes) and in_sync())

    @contextlib.contextmanager
    def step(self, what):
        count = len(self.writer.acknowledged)
        yield
        self.writes_on()
        mix = " ".join(("new" if node.program == NEW else "old") + "*" * (node is self.writer.acknowledged[-1].node)
                       for node in self.nodes)
        print(f"longest pause {self.writer.longest_pause_s(count):6.3f} s: {what}; then {mix}")

    def name_of(self, node):
        return "the primary" if node is primary_of(self.nodes) else "a replica"

    def upgrade(self, node, **sections):
        with self.step(f"upgrade of {self.name_of(node)}"):
            node_id = node.status()["node_id"]
            node.stop()
            node.program = NEW
            self.assertEqual(node.configure(**sections).start().status()["node_id"], node_id)
            self.all_may_fail()

    def change_security(self, security, by):
        for node in self.nodes:
            with self.step(f"{by} of {self.name_of(node)} with {' and '.join(security)}"):
                if by == "reload":
                    self.assertTrue(node.reload(security))
                else:
                    node.stop()
                    node.config["security"] = security
                    node.start()
                self.all_may_fail()

    def finish_with_tls(self):
        self.assertEqual([node.request("/info").status for node in self.nodes], [401] * 3)
        self.hand_off(self.nodes[1])
        self.hand_off(self.nodes[2])
        self.finish()

    def hand_off(self, successor):
        with self.step("handoff"):
            self.writes_on(successor)

    def finish(self):
        self.running.close()
        for database in self.databases:
            until(lambda: len({node.position(database) for node in self.nodes}) == 1)
            self.assertEqual([node.sql(database, "PRAGMA integrity_check") for node in self.nodes], [[("ok",)]] * 3)
            first, *others = (node.sql(database, "SELECT n FROM t") for node in self.nodes)
            self.assertEqual(others, [first, first], database)
        acknowledged = {(commit.number,) for commit in self.writer.acknowledged}
        for node in self.nodes:
            self.assertEqual(acknowledged - set(node.sql("app.db", "SELECT n FROM t")), set(), f"lost on {node.name}")
        self.check_backup(next(node for node in self.nodes if node.program == NEW), self.databases)

    def test_replicas_first_and_then_to_tls(self):
        primary, *replicas = self.begin(OLD, OLD, OLD)
        for replica in replicas:
            self.upgrade(replica)
            self.writes_on(primary)
        self.upgrade(primary)
        secret = new_secret()
        self.change_security({"secret": secret, "accept-plain": True}, by="reload")
        self.change_security({"secret": secret}, by="reload")
        self.finish_with_tls()

    def test_primary_first_with_a_secret_beside_old_nodes(self):
        primary, *replicas = self.begin(OLD, OLD, OLD)
        security = {"secret": new_secret(), "accept-plain": True}
        self.upgrade(primary, security=security)
        self.hand_off(replicas[0])
        self.hand_off(primary)
        for replica in replicas:
            self.upgrade(replica, security=security)
            self.writes_on(primary)
        self.change_security({"secret": security["secret"]}, by="restart")
        self.finish_with_tls()

    def live_together(self, primary, replica, _):
        """Each quorum, and each election after the primary's death, needs nodes of both versions."""
        with self.step("new databases"):
            self.create(primary, "wal.db", "WAL", *LARGE_LOG)
            self.create(primary, "delete.db", "DELETE")
        with self.step("a replica comes back empty"):
            replica.stop()
            shutil.rmtree(replica.data)
            replica.log.write_text("")
            self.writes_on(primary)
            replica.start()
            self.all_may_fail()
        self.assertIn("copy from the primary complete database=wal.db", replica.log.read_text())
        self.hand_off(replica)
        self.hand_off(primary)
        self.all_may_fail()
        with self.step("SIGKILL of the primary"):
            primary.kill()
            self.writes_on()
            primary.start()
            self.all_may_fail()
        self.finish()

    def test_an_old_primary_with_new_replicas(self):
        self.live_together(*self.begin(OLD, NEW, NEW))

    def test_a_new_primary_with_old_replicas(self):
        self.live_together(*self.begin(NEW, OLD, OLD))


class ServedUpgrade(BackedUpCase):
    def test_an_application_writes_through_the_upgrade_and_empty_disks_get_it_all_back(self):
        primary, replica = nodes = self.cluster(2, start=False, security={"secret": new_secret()},
                                                backup={**self.backup_section(), "restore-if-empty": True})
        for node in nodes:
            node.use("serve").program = OLD
        start_all(nodes)
        with contextlib.closing(primary.connect("app.db")) as application:
            application.executescript(f"PRAGMA journal_mode=WAL; {TABLE}")
            self.note_first_state(primary)
            for node in replica, primary:
                node.stop()
                application.execute("INSERT INTO t VALUES(NULL)")
                node.program = NEW
                node.start()
                application.execute("INSERT INTO t VALUES(NULL)")
                self.sync(primary)
                replica.reach(primary, "app.db")
        self.assertEqual(replica.sql("app.db", "SELECT count(*) FROM t"), [(4,)])
        for node in replica, primary:
            node.stop()
            shutil.rmtree(node.data)
        primary.start()
        self.assertEqual(primary.sql("app.db", "INSERT INTO t VALUES(NULL)", "SELECT count(*) FROM t"), [(5,)])
        self.check_backup(primary, ["app.db"])


class FilesAndFeed(ReleaseCase):
    def test_files_and_a_readers_position_pass_between_the_releases(self):
        old, new = nodes = self.cluster(2, start=False, changes={"databases": ["app.db"]})
        for node in nodes:
            (node.directory / "files").mkdir()
            node.use("serve").configure(files={"dir": str(node.directory / "files")})
        old.program = OLD
        start_all(nodes)
        old.sql("app.db", WAL, CREATE)
        new.until_rows([])
        follower = Follower()
        for node in new, old:
            until(lambda: Follower().catch_up(node))
        until(lambda: follower.catch_up(old))
        for row, (primary, replica) in enumerate(((old, new), (new, old))):
            make_primary(primary)
            # Until its keeper leads too, a static primary puts a new file aside, as a replica does.
            until(lambda: primary.request("/readyz").status == 200)
            primary.sql("app.db", insert(row))
            (primary.directory / "files" / primary.name).write_text("uploaded")
            until(lambda: tree_of(replica.directory / "files") == tree_of(primary.directory / "files"))
            until(lambda: follower.catch_up(replica) and follower.counts["insert"] == row + 1)
        self.assertEqual(len(tree_of(old.directory / "files")), 2)
        self.assertEqual(follower.counts["snapshot"], 1)


class BackedUpFiles(BackedUpCase):
    def upload(self, node, program, name):
        node.program = program
        node.start()
        until(lambda: node.request("/readyz").status == 200)
        (node.directory / "app" / name).write_text(name)
        self.sync(node)
        position = node.position(ARCHIVE)
        node.stop()
        return position

    def node_with_files(self):
        node = self.node().use("serve")
        app = node.directory / "app"
        app.mkdir()
        return node.configure(serve={"dir": str(app)}, files={"dir": str(app)}, backup=self.backup_section())

    def assert_stored(self, node, names):
        for name in names:
            node.output("files", "restore", name, self.top / name)
            self.assertEqual([(where / name).read_text() for where in (node.directory / "app", self.top)], [name] * 2)
        self.assertEqual(lost_files(node), {})


class GoingBackWithFiles(BackedUpFiles):
    def test_an_archive_that_the_release_has_begun_stays_where_it_finds_it(self):
        node = self.node_with_files()
        positions = [self.upload(node, *step) for step in ((OLD, "first"), (NEW, "second"), (OLD, "third"))]
        self.assertEqual(positions, sorted(set(positions)))
        self.assertTrue((node.data / "archive").exists())
        self.assert_stored(node, ["first", "second", "third"])


class OldApplication:
    """A process with one connection to app.db. The release's `litefs run` starts it, with the release's library."""

    def __init__(self, case, node):
        case.assertEqual(node.program, OLD)
        self.process = case.enterContext(node.spawn(
            [OLD, "run", "--", sys.executable, "-c", APPLICATION, node.mount / "app.db"], cwd=node.directory,
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, bufsize=1))
        case.addCleanup(self.process.kill)
        self.commits("PRAGMA busy_timeout=200")
        case.assertIn("litefs-preload.so", Path(f"/proc/{self.process.pid}/maps").read_text())

    def commits(self, statement):
        print(statement, file=self.process.stdin)
        return json.loads(self.process.stdout.readline())

    def write(self, *statements):
        for statement in statements:
            until(lambda: self.commits(statement))


class OldLibrary(BackedUpCase):
    """Applications outlive the upgrade of their node, whose configuration stays as it is."""

    def old_nodes(self, **sections):
        nodes = self.cluster(2, start=False, **sections)
        for node in nodes:
            node.use("serve").program = OLD
        return nodes

    def upgrade(self, node):
        node.stop()
        node.program = NEW
        node.start()

    def test_its_commits_still_wait_for_a_replica(self):
        primary, replica = start_all(self.old_nodes(durability={"replicas": 1, "timeout": "2s"}))
        application = OldApplication(self, primary)
        application.write(WAL, CREATE, insert(1))
        primary.stop()
        self.assertFalse(application.commits(insert(-1)))
        primary.program = NEW
        primary.start()
        application.write(insert(2))
        replica.stop()
        until(lambda: not primary.status()["peers"])
        self.assertFalse(application.commits(insert(-2)))
        replica.program = NEW
        replica.start()
        application.write(insert(3))
        primary.kill()
        replica.output("promote", "--force")
        self.assertEqual(replica.sql("app.db", ROWS), [(1,), (2,), (3,)])
        self.assertFalse(primary.logged("without the preloaded library"))

    def forwards_through_the_upgrade_of(self, first):
        nodes = start_all(self.old_nodes(durability={"replicas": 1}, **{"replica-writes": "forward"}))
        applications, rows = [], []

        def write_everywhere():
            for application in applications:
                rows.append(len(rows))
                application.write(WAL, CREATE, insert(rows[-1]))
                for node in nodes:
                    node.until_rows(rows)
        for node in nodes:
            applications.append(OldApplication(self, node))
            write_everywhere()
        for node in nodes[first], nodes[1 - first]:
            self.upgrade(node)
            write_everywhere()

    def test_it_forwards_writes_if_the_primary_is_upgraded_first(self):
        self.forwards_through_the_upgrade_of(0)

    def test_it_forwards_writes_if_the_replica_is_upgraded_first(self):
        self.forwards_through_the_upgrade_of(1)

    def test_it_commits_once_on_an_upgraded_mount(self):
        """It writes a commit frame's header after the page, as SQLite 3.55 does by itself."""
        nodes = self.old_nodes(durability={"replicas": 1, "timeout": "10m"}, **{"replica-writes": "forward"})
        primary, replica = start_all([node.use("mount") for node in nodes])
        primary.sql("app.db", WAL, "CREATE TABLE counter AS SELECT 0 AS n",
                    "CREATE TABLE wide AS SELECT zeroblob(1000000) AS x")
        replica.reach(primary, "app.db")
        applications = [OldApplication(self, node) for node in nodes]
        for node in replica, primary:
            self.upgrade(node)
        until(lambda: primary.status()["peers"] and replica.is_ready())
        count = "UPDATE counter SET n = n + 1"
        # A page that is spilled twice leaves the commit frame's header without a checksum.
        spill = "UPDATE wide SET x = randomblob(1000000)"
        for application in applications:
            for statement in "", count, count, "PRAGMA cache_size=5", "BEGIN", spill, spill, count, "COMMIT", count:
                self.assertTrue(application.commits(statement), statement)
        replica.reach(primary, "app.db")
        self.assertEqual([node.sql("app.db", "SELECT n FROM counter") for node in nodes], [[(8,)]] * 2)

    def test_the_bucket_lease_passes_between_the_releases(self):
        old, new = nodes = self.old_nodes(backup=self.backup_section(), serve={"preload": True})
        for node in nodes:
            node.configure(lease={**BUCKET_LEASE, "candidate": True}, http={"addr": "none"})
        applications = {old: OldApplication(self, old.start())}
        applications[old].write(WAL, CREATE, insert(0))
        new.start().until_rows([0])
        applications[new] = OldApplication(self, new)
        self.upgrade(new)
        # The old release tells no environment name, so the lease passes when its holder stops.
        for row, (holder, node) in enumerate(((old, new), (new, old), (old, new)), 1):
            holder.stop()
            primary_of([node])
            until(lambda: applications[node].commits(insert(row)))
            holder.start().until_rows(list(range(row + 1)))
        old.until_rows([0, 1, 2, 3])
        new.output("restore", "app.db", "restored.db")
        self.assertEqual(self.rows_in(new.directory / "restored.db"), [0, 1, 2, 3])


class ReadReplica(ReleaseCase):
    def test_a_replica_without_a_vote_follows_whichever_is_upgraded_first(self):
        voter, early, late = nodes = self.cluster(3, "raft", start=False)
        for node in nodes:
            node.program = OLD
            node.configure(lease={"candidate": node is voter, "raft": {"peers": [voter.url]}}).start()
        for row, upgraded in enumerate((early, voter, late), 1):
            upgraded.stop()
            upgraded.program = NEW
            upgraded.start()
            write([voter], "app.db", WAL, CREATE, insert(row))
            for replica in early, late:
                replica.until_rows(range(1, row + 1))
        for replica in early, late:
            self.assertTrue(replica.logged("this node is a read replica"))
            replica.stop()
            replica.configure(lease={"home-region": "ams"}).start()
        until(lambda: (voter.data / "roster").read_text().count("\nnode ") == 1)


class ReplicaCredential(ReleaseCase):
    def test_its_holder_follows_a_primary_of_the_other_release(self):
        primary, replica = nodes = self.cluster(2, start=False, security={"secret": new_secret()})
        for row, programs in enumerate(((OLD, NEW), (NEW, OLD))):
            primary.program, replica.program = programs
            replica.configure(security={"secret": primary.start().output("secret", "replica")}).start()
            primary.sql("app.db", WAL, CREATE, insert(row))
            replica.until_rows(range(row + 1))
            for node in reversed(nodes):
                node.stop()


main()
