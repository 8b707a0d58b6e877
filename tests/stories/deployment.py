"""The real processes of a story, its application, and the operator who sets things right again."""

import contextlib
import json
import os
import signal
import subprocess
import sys
import time
from pathlib import Path

sys.path += [str(Path(__file__).resolve().parents[1] / folder) for folder in ("serve", "failover")]
import leases  # noqa: E402
import network  # noqa: E402
from any_node import AnyNode  # noqa: E402
from model import Model, Violation  # noqa: E402
from served import CREATE, LITEFS, ROWS, WAL, fixture, insert, sandbox  # noqa: E402

# After so long, what has not happened counts as a hang.
PATIENCE_S = int(os.environ.get("LITEFS_STORY_PATIENCE_S", 300))
# How long an act waits for what need not happen. If it does not, the model promises less.
MOMENT_S = 3
# How long the operator watches before following the product's advice.
ADVICE_S = 10
RESTART, LEAVE_RAFT = "Start the node again", "remove data.dir/raft"
ADVICE = [RESTART, LEAVE_RAFT, "cluster recover --force", "promote --force", "restore -into-cluster --force app.db"]


def within(seconds, look):
    end = time.monotonic() + seconds
    while not (found := look()) and time.monotonic() < end:
        time.sleep(0.1)
    return found


def shell(*words, **variables):
    """The numbers that SQLite's shell prints; None after an error."""
    done = subprocess.run(["sqlite3", "-bail", *words], capture_output=True, text=True, timeout=PATIENCE_S,
                          env={**os.environ, **variables})
    return None if done.returncode or done.stderr else {int(word) for word in done.stdout.split() if word.isdigit()}


class Machine(AnyNode):
    """A node with a small disk of its own."""

    def __init__(self, top, number):
        super().__init__(top, f"node{number}")
        self.number = number
        self.file = self.data / "db/app.db"
        self.copy = self.directory / "copy"
        self.has_lost_files = False  # since the cluster was last settled
        self.is_frozen = False
        self.host, self.enter = "127.0.0.1", []
        self.data.mkdir()
        sandbox.command("mount", "-t", "tmpfs", "-o", "size=24m,mode=755", "disk", self.data)

    def join(self, net):
        self.enter, self.url = net.add_node(self.number), network.node_url(self.number)
        self.host, self.port = network.own_host(self.number), network.PORT
        self.use(self.way).configure(http={"addr": f"{self.host}:{self.port}"}, lease={"advertise-url": self.url})

    def use(self, way):
        super().use(way).command[:0] = self.enter
        return self

    def request(self, path):
        return fixture.request(self.port, path, host=self.host)

    def runs(self):
        if self.process and self.process.poll() is not None and (status := self.end()) < 0:
            raise Violation("no node crashes", f"{self.name} has ended with {status}")
        return self.process is not None and not self.is_frozen

    def query(self, *statements, mode="rw"):
        if self.way != "vfs":
            return shell(f"file:{self.mount}/app.db?mode={mode}", ".timeout 500", *statements)
        return shell(":memory:", f".load {os.environ['LITEFS_EXTENSION']}", f".open file:app.db?vfs=litefs&mode={mode}",
                     ".timeout 500", *statements, LITEFS_CONFIG=str(self.config_file))

    def says_ready(self, conditions=""):
        with contextlib.suppress(OSError):
            return self.runs() and self.is_ready() and self.request("/readyz" + conditions).status == 200

    def rows(self):
        return (self.says_ready() and self.query(ROWS)) or set()

    def does(self, *words):
        return self.litefs(*words, timeout=PATIENCE_S).returncode == 0

    def halt(self, ending=signal.SIGTERM):
        """Returns the exit status."""
        if not self.runs():
            return None
        self.process.send_signal(ending)
        self.process.wait(PATIENCE_S)
        if (status := self.end()) < 0 and status != -ending:
            raise Violation("no node crashes", f"{self.name} has ended with {status}")
        return status


class Deployment:
    def __init__(self, top, story):
        self.top, self.story, self.model = top, story, Model(len(story.nodes))
        self.nodes = [Machine(top, number).use(way) for number, way in enumerate(story.nodes)]
        self.bucket, self.store = top / "bucket", top / "store"
        self.followed = set()  # (node, advice)
        self.bucket.mkdir()
        self.reach_store(True)
        coordinator = f"http://127.0.0.1:{network.COORDINATOR_PORT}"
        # The relay takes more of the processor than the nodes do.
        if any(act == "partition" for act, _ in story.steps):
            self.network, coordinator = network.Network(top), network.node_url(network.COORDINATOR)
            for node in self.nodes:
                node.join(self.network)
            # With the static lease a promoted node is dialled at its own address, past the relay.
            Path("/proc/sys/net/ipv4/ip_forward").write_text("1")
        if story.lease == "etcd":
            leases.start_server("etcd", top)
        for node in self.nodes:
            lease = {"static": {"advertise-url": self.nodes[0].url, "candidate": node.number == 0},
                     "raft": {"raft": {"peers": [peer.url for peer in self.nodes]}},
                     "etcd": {"etcd": {"url": coordinator, "key": "a", "ttl": "2s"}}}
            node.configure(lease={"type": story.lease, "demote-delay": "1s", **lease[story.lease]},
                           durability={"level": story.durability, "timeout": "2s"})
            if story.backup:
                node.configure(backup={"url": f"file://{self.store}/app", "restore-if-empty": True, "interval": "2s",
                                       "stop-timeout": "3s"})

    def begin(self):
        for node in self.nodes:
            self.start(node)
        self.until("a new cluster takes writes", self.create)
        self.settle()

    def create(self):
        primary = self.primary()
        return primary and primary.query(WAL, CREATE, mode="rwc") is not None and all(
            within(MOMENT_S, lambda: node.names()) for node in self.nodes)

    def until(self, rule, look):
        if not (found := within(PATIENCE_S, look)):
            raise Violation(rule, "\n" + "".join(node.litefs("status").stdout for node in self.running()))
        return found

    def running(self):
        return [node for node in self.nodes if node.runs()]

    def primary(self):
        """One that takes writes, or None."""
        can_elect = self.running() and (self.story.lease != "raft" or 2 * len(self.running()) > len(self.nodes))
        return within(MOMENT_S if can_elect else 0,
                      lambda: next((node for node in self.nodes if node.says_ready("?role=primary")), None))

    def reach_store(self, is_reached):
        (self.top / "link").symlink_to(self.bucket if is_reached else "no/where")
        (self.top / "link").replace(self.store)

    def start(self, node):
        if not node.runs():
            node.start(wait=False)
            within(MOMENT_S, lambda: not node.runs() or node.status().get("role") in ("primary", "replica"))

    def check_first_read(self, node):
        """A replica that has just become ready, and reaches its primary, has no other rows than that has."""
        primary = next((one for one in self.running() if one is not node and one.says_ready("?role=primary")), None)
        epoch, theirs = (primary.status().get("epoch"), primary.rows()) if primary else (None, None)
        if not theirs or not (own := within(MOMENT_S, node.rows)) or own <= theirs:
            return
        if "serves what it last had" not in node.log.read_text() and own - primary.rows() \
                and primary.says_ready("?role=primary") and node.status().get("epoch") == epoch:
            raise Violation("a ready node serves right data", f"{node.name} has {own}, and its primary {theirs}")

    def write(self):
        """Commits a row on the primary, and returns the nodes that are seen to get it."""
        primary, row = self.primary(), self.model.new_row()
        if not primary or (rows := primary.query(insert(row), ROWS)) is None:
            return []
        if any(node.has_lost_files for node in self.nodes) and self.may_lack_disks():
            self.model.go_on_from(rows | self.model.stored if self.story.lease != "static" else rows)
        within(MOMENT_S, lambda: all(row in node.rows() for node in self.running()))
        holders = [node for node in self.running() if node is primary or row in node.rows()]
        for node in holders:
            self.model.disks[node.number] |= rows
        # With etcd and async commits, a node that was in sync a few seconds ago may go on alone.
        is_enough = 2 * len(holders) > len(self.nodes) if self.story.lease == "raft" else holders == self.nodes
        if is_enough or self.story.durability == "quorum":
            self.model.replicated.add(row)
        return holders

    def may_lack_disks(self):
        """Whether nodes that have lost files are enough to go on by themselves, from a backup or an old copy."""
        return self.story.lease != "raft" or 2 * sum(node.has_lost_files for node in self.nodes) > len(self.nodes)

    def restored_rows(self):
        path = self.top / "restored.db"
        done = subprocess.run([LITEFS, "restore", "-from", f"file://{self.bucket}/app", "--force", "app.db", path],
                              capture_output=True, text=True, timeout=PATIENCE_S)
        return shell(path, ROWS) if done.returncode == 0 else print(done.stderr, end="")

    def sync(self):
        primary = self.primary()
        if not primary or not (rows := primary.rows()) or not primary.does("backup", "sync", "-timeout", "3s"):
            return False
        self.model.check_restored(rows, self.restored_rows())
        return True

    def rows_set_aside(self):
        files = [path for node in self.nodes for path in (node.data / "meta").rglob("*.db") if path.is_file()]
        return set().union(*(shell(path, ROWS) or () for path in files))

    def follow_advice(self):
        # Where all nodes have their files, nothing excuses the need for an operator.
        if not any(node.has_lost_files for node in self.nodes):
            return
        disks = self.model.disks
        for node in sorted(self.running(), reverse=True, key=lambda node: (
                len(disks[node.number] & self.model.replicated), max(disks[node.number], default=0))):
            said = json.dumps(node.status())
            advice = next((one for one in ADVICE if one in said and (node, one) not in self.followed), None)
            if advice and (self.story.backup or not advice.startswith("restore")):
                print(f"  ({node.name}: {advice})")
                self.followed.add((node, advice))
                return self.follow(node, advice)
        self.followed.clear()

    def follow(self, node, advice):
        if advice in (RESTART, LEAVE_RAFT):
            for each in [node] if advice == RESTART else [one for one in self.nodes if not one.has_lost_files]:
                each.halt()
                if advice == LEAVE_RAFT:
                    (each.data / "raft").unlink(missing_ok=True)
            return
        self.model.go_on_from(self.model.stored if advice.startswith("restore") else self.model.disks[node.number])
        if node.does(*advice.split()) and advice.startswith("cluster"):
            for other in self.nodes:
                within(ADVICE_S, lambda: other is node or node.does("cluster", "add", other.url))

    def has_recovered(self):
        for node in sorted(self.nodes, key=lambda node: node.has_lost_files):
            self.start(node)
        if self.write() != self.nodes or (self.story.backup and not self.sync()):
            return None
        states = [node.rows() for node in self.nodes]
        members = self.nodes[0].status().get("lease", {}).get("members", [])
        are_voters = self.story.lease == "static" or sum(m["voter"] and m["in_sync"] for m in members) == len(states)
        return are_voters and all(rows == states[0] for rows in states) and states[0]

    def settle(self):
        """Ends all faults. Writes, replication and the backup must resume by themselves, or as the product advises."""
        self.reach_store(True)
        self.followed.clear()
        for node in self.nodes:
            (node.data / "ballast").unlink(missing_ok=True)
        live = self.until("the cluster recovers", lambda: within(ADVICE_S, self.has_recovered) or self.follow_advice())
        self.model.check_settled(live, self.rows_set_aside)
        for node in self.nodes:
            node.has_lost_files = False
