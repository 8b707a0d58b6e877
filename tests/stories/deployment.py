"""The real processes of a story, and the checks that tell the model what they do."""

import contextlib
import copy
import os
import random
import shutil
from pathlib import Path

from advice import WATCH_S, Operator
from followers import Followers
from geography import Geography
from machine import MOMENT_S, PATIENCE_S, Machine, shell, within
from model import Model, Violation
from stores import open_store
from support import leases, network
from support.files import ARCHIVE
from support.from_init import HOSTS_MIN, configure_by_init
from support.node import CREATE, ROWS, WAL, insert
from uploads import FOLDER, Uploads, contents_in_archive, contents_of, uploads_in

WRONG_ACCOUNTS = ("SELECT sum(balance) != 0 OR max(balance) != (SELECT count(DISTINCT x) FROM transfers)"
                  " OR max(balance) != (SELECT count(*) FROM transfers) FROM accounts")
# With timeouts=long, no stall that the test survives lets a lease run out or a disk count as hung.
LONG = f"{2 * PATIENCE_S}s"


class Deployment:
    machine_type = Machine
    is_simulated = False
    has_true_clocks = True
    may_lack_table = False  # after an allowed loss

    def __init__(self, top, story):
        self.top, self.durability, self.timeouts = top, story.durability, story.timeouts
        self.at, self.groups_commits = story.at, story.at == "group"
        self.dice = random.Random(str(story))
        self.model = Model(len(story.nodes), self.protected_rows)
        self.nodes = [self.machine_type(top, f"node{number}", number, story.files).use(kind)
                      for number, kind in enumerate(story.nodes)]
        self.files, self.uploads = story.files, {}  # the content of each file that is not chosen
        self.documents = Uploads(str(story)) if story.uploads != "none" else None
        for node in self.nodes if self.documents else ():
            node.replicate_files(self.documents, story.uploads == "shared")
        self.geography = Geography(self) if story.regions == "on" else None
        self.machines = list(self.geography.machines if self.geography else self.nodes)  # also those that have left
        self.lack_vote = []  # since 'cluster recover'
        self.coordinator, self.coordinator_url = None, leases.URL
        self.leases_used, acts = set(), {step[0] for step in story.steps}
        # The relay takes more of the processor than the nodes do.
        has_network = acts & {"partition", "cut_region"}
        self.store = open_store(story.store, top, self.add_network() if has_network else "127.0.0.1")
        # The last release has other defaults, and the disk that can hang is no tmpfs.
        self.has_disk_faults = any(step[0] == "slow_disks" or step[-1] == "hung" for step in story.steps)
        self.names_level = "run_last_release" in acts or (self.has_disk_faults and story.durability == "backup")
        self.has_containers = story.files == "chosen" or "replace_container" in acts
        self.run_init(story, acts)
        self.use_lease(story.lease, static_primary=self.nodes[0])
        if "slow_store" in acts:
            self.allow_slow_store()
        for node in self.nodes:
            node.configure(durability=self.if_short({"timeout": "2s"}))
            if story.timeouts == "long":
                node.configure(data={"disk-timeout": LONG})
            if self.has_disk_faults:
                node.allow_disk_faults()
            if story.writes == "forward":
                node.configure(**{"replica-writes": "forward"})
            if story.changes == "on":
                node.configure(changes={"databases": ["app.db"]})
            if "step_clock" in acts:
                node.allow_clock_shifts()
            if self.store:
                node.configure(backup={**self.store.section(),
                                       **self.if_short({"interval": "2s", "stop-timeout": "3s"})})
        self.followers = Followers(self, str(story)) if story.changes == "on" else None

    # ---- setting up ----

    def run_init(self, story, acts):
        """The nodes get the nearest set-up that `litefs init` writes, less what the story rules out."""
        flags = ["-backup", self.store.place()["url"]] if self.store else []
        if self.documents:
            flags += ["-app-dir" if story.uploads == "shared" else "-files", self.nodes[0].files]
        configure_by_init(self.nodes, *flags, is_cluster=story.lease != "static" or len(self.nodes) > 1)
        self.lease_from_init = self.nodes[0].config["lease"]
        may_use_raft = story.lease == "raft" or acts & {"change_lease", "form_raft_by_hand"}
        for node in self.nodes:
            if story.durability == "response":
                node.configure(durability={"at": "response"})
            if story.at != "default":
                node.configure(durability={"at": story.at})
            if story.lease != "raft" or len(self.nodes) < HOSTS_MIN:  # users write these by hand, and may name no id
                node.config.pop("cluster", None)
            # With short timeouts raft gives a TLS handshake a second, which a slow machine can miss again and again.
            if "turn_on_tls" in acts or (may_use_raft and self.timeouts == "short"):
                del node.config["security"]["secret-file"]
                if not node.config["security"]:  # a node in a network keeps `insecure`
                    del node.config["security"]
            elif story.changes == "on":  # the followers speak no TLS
                node.configure(security={"accept-plain": True})

    def if_short(self, keys):
        return keys if self.timeouts == "short" else {}

    def allow_slow_store(self):
        self.store.allow_slowness()

    def add_network(self):
        """Returns the host at which nodes reach this machine."""
        self.network, self.coordinator_url = network.Network(self.top), network.node_url(network.COORDINATOR)
        for node in self.machines:
            node.join(self.network)
        for link, delay_s in self.geography.delays_s().items() if self.geography else ():
            self.network.hinder({link}, delay_s / 2)
        # With the static lease a promoted node is dialled at its own address, past the relay.
        Path("/proc/sys/net/ipv4/ip_forward").write_text("1")
        return f"10.0.{network.COORDINATOR}.1"

    def use_lease(self, lease, static_primary=None):
        self.stop_coordinator()
        self.lease = lease
        self.leases_used.add(lease)
        self.start_coordinator()
        keys = (leases.coordinator_keys(lease, self.coordinator_url) if self.coordinator
                else {"peers": [peer.url for peer in self.nodes], "election-timeout": "1s"})
        if lease == "bucket":
            keys = {"ttl": "2s", "poll-interval": "200ms"}
            self.model.relies_on_store = True
        if self.timeouts != "short":
            keys = {key: value for key, value in keys.items() if key in ("peers", "url", "key")}
            keys |= {"ttl": LONG} if self.timeouts == "long" else {}
        keys = self.lease_from_init.get(lease, {}) | keys
        common = {key: value for key, value in self.lease_from_init.items() if key != "raft"}
        common |= {"type": lease, **self.if_short({"demote-delay": "1s"})}
        for node in self.nodes:
            node.config["lease"] = {**common, "hostname": node.name, **(
                {"advertise-url": static_primary.url, "candidate": node is static_primary} if lease == "static"
                else {"advertise-url": node.url, lease: keys})}
            if lease == "bucket" and node.is_chosen:
                node.configure(lease={"promote": "on-write"})
            if lease == "bucket" and self.has_containers:
                node.environment["LITEFS_ENVIRONMENT"] = "production"
            if self.geography and lease != "static":
                node.configure(lease=self.geography.lease_keys(node))
            node.config["durability"] = self.durability_of(node)
        if self.geography:
            self.geography.remove_all()

    def default_level(self):
        """What the product derives for this deployment, whose disks are tmpfs."""
        if self.lease == "static":
            return "backup" if self.store else "async"
        if self.lease == "bucket":
            return "standby-or-backup"
        return "quorum" if self.lease == "raft" else "failover"

    def has_failover_level(self):
        """With etcd or Consul, durability=quorum stands for the default level, at which a primary may go on alone."""
        return self.durability == "quorum" and self.lease in ("etcd", "consul") and not self.names_level

    def durability_of(self, node):
        """The node's section, which names the story's level only if that is not the default."""
        level = "quorum" if self.durability == "response" else self.durability
        node.level = level = "failover" if self.has_failover_level() else level
        keys = {key: value for key, value in node.config.get("durability", {}).items() if key != "level"}
        is_named = self.names_level or level != self.default_level() or level == "async"
        return keys | ({"level": level} if is_named else {})

    def start_coordinator(self):
        if self.lease in ("etcd", "consul"):
            self.coordinator = leases.start_server(self.lease, self.top)

    def stop_coordinator(self):
        """Its data is lost."""
        if self.coordinator:
            self.coordinator.kill()
            self.coordinator.wait()
            shutil.rmtree(self.top / "etcd", ignore_errors=True)
        self.coordinator = None

    def twin_of(self, node):
        """Another machine with an empty disk, and the configuration of a single node."""
        twin = self.machine_type(self.top, f"node{len(self.machines)}", node.number, self.files).use(node.way)
        self.machines.append(twin)
        if self.documents:
            twin.replicate_files(self.documents, node.shares_directory)
        own, twin.config = twin.config, copy.deepcopy(node.config) | {"lease": {}}
        twin.level, twin.derives_durability = node.level, True
        return twin.configure(**own, durability={"level": node.level})

    def begin_new_backup(self):
        self.store.prefix += "2"
        self.model.lose_store()
        for node in self.nodes:
            node.configure(backup=self.store.section())

    def begin_new_cluster(self):
        self.use_lease(self.lease, static_primary=self.nodes[0])
        if self.store:
            self.begin_new_backup()
        for node in self.nodes:
            node.empty_disk()
            shutil.rmtree(node.copy, ignore_errors=True)
        # The new cluster has the old one's id, so its machines must not remember that one's beginning.
        shutil.rmtree(Path(os.environ["XDG_STATE_HOME"], "litefs-clusters"), ignore_errors=True)

    def begin(self):
        for node in self.nodes:
            node.start(wait=False)
        self.until("a new cluster takes writes", self.create)
        for replica in self.geography.replicas[:2] if self.geography else ():
            self.geography.start(replica)
        self.settle()

    def create(self):
        primary = self.primary()
        return primary and primary.query(WAL, CREATE, mode="rwc") is not None and all(
            within(MOMENT_S, lambda: set(node.names()) - {ARCHIVE}) for node in self.nodes)

    # ---- for the acts ----

    def until(self, rule, look):
        if not (found := within(PATIENCE_S, look)):
            raise Violation(rule, "\n" + "".join(node.litefs("status").stdout for node in self.running()))
        return found

    def until_primary_does(self, *words):
        self.until(f"'{words[0]}' works", lambda: (primary := self.primary()) and primary.does(*words))

    def running(self):
        return [node for node in self.nodes if node.runs()]

    def primary(self):
        """One that takes writes, or None."""
        can_elect = self.running() and (self.lease != "raft" or 2 * len(self.running()) > len(self.nodes))
        return within(MOMENT_S if can_elect else 0, lambda: next(filter(Machine.is_primary, self.nodes), None))

    def start(self, node):
        if not node.runs():
            node.start(wait=False)
            within(MOMENT_S, lambda: not node.runs() or node.status().get("role") in ("primary", "replica"))

    def close_pools(self):
        for node in self.nodes:
            node.close_pool()

    def slow_store(self, seconds):
        return self.store.slow(seconds)

    @contextlib.contextmanager
    def guarded_application(self, node):
        """It runs while the node is the primary. Gives a function that counts its starts."""
        starts = node.directory / "starts"
        starts.write_text("")
        node.guard = node.spawn([node.program, "run", "-if-primary", "-data", node.data, "--",
                                 "sh", "-c", 'echo >> "$0"; exec sleep 1d', starts])
        self.until("the primary runs the application", lambda: starts.stat().st_size or not node.is_primary())
        yield lambda: starts.stat().st_size
        node.guard.terminate()
        node.guard.wait(PATIENCE_S)
        node.guard = None

    # ---- judging ----

    def check_first_read(self, node):
        """A replica that has just become ready, and reaches its primary, has no other rows than that has."""
        primary = next((one for one in self.running() if one is not node and one.is_primary()), None)
        epoch, theirs = (primary.status().get("epoch"), primary.rows()) if primary else (None, None)
        if not theirs or not (own := within(MOMENT_S, node.rows)) or own <= theirs:
            return
        if "serves what it last had" not in node.log.read_text() and own - primary.rows() \
                and primary.is_primary() and node.status().get("epoch") == epoch:
            raise Violation("a ready node serves right data", f"{node.name} has {own}, and its primary {theirs}")

    def write(self, node=None, how="upload", after_change=lambda: None):
        """Commits a row on the primary, or on a node that becomes it so. Returns the nodes that are seen to get it.

        With files.dir a file is changed first, as `how` says."""
        primary, row = node or self.primary(), self.model.new_row()
        epoch = primary and self.documents and primary.status().get("epoch")
        changes = self.documents.change(primary.files, how) if primary and self.documents else set()
        after_change()
        writer = self.nodes[row % len(self.nodes)]
        forwards = primary and "replica-writes" in writer.config and writer.says_ready()
        rows = writer.query(insert(row), ROWS) if forwards else None
        if not primary or (rows := rows or primary.query(insert(row), ROWS)) is None:
            return []
        if self.may_go_on_without_files():
            self.model.go_on_from(rows | primary.file_changes() | self.model.stored)
        is_acknowledged = self.confirms(primary, rows)
        is_stored = changes and self.confirms_files(primary, changes, None if node else epoch)
        seen = {primary}
        within(MOMENT_S, lambda: seen.update(node for node in set(self.running()) - seen
                                             if {row, *changes} <= node.rows())
               or seen >= set(self.running()))
        holders = [node for node in self.nodes if node in seen]
        print("  row", row, *changes, f"from {primary.name} is on", *(node.name for node in holders))
        for node in holders:
            self.model.disks[node.number] |= rows | (node.file_changes() if is_stored else changes)
        # With etcd and async commits, a node that was in sync a few seconds ago may go on alone.
        is_enough = 2 * len(holders) > len(self.nodes) if self.lease == "raft" else holders == self.nodes
        if is_enough or is_acknowledged:
            self.model.replicated.add(row)
        if (is_enough and (is_stored or len(holders) > 1)) or (is_stored and self.durability != "async"):
            self.model.replicated |= changes
        return holders if is_stored or self.store or not self.documents else []  # settle() asks the backup next

    def confirms_files(self, primary, changes, epoch):
        """Whether a sync covers the changes. The node must have led since `epoch`, unless it takes the lease itself."""
        if not primary.does("sync"):
            return False
        status = primary.status()
        if status.get("role") != "primary" or epoch not in (None, status.get("epoch")):
            return False
        if self.durability == "backup" and self.model.stored:
            self.check_restored(changes)
        return True

    def commit_confirms(self):
        """Whether a COMMIT that succeeds is confirmed, without `litefs sync`."""
        return self.durability == "quorum" or self.at == "commit"

    def confirms(self, primary, rows):
        """Whether the durability level promises that the last commit stays."""
        if self.commit_confirms() or self.durability == "async" or not primary.does("sync"):
            return self.commit_confirms()
        # A store that has lost objects since the last 'backup sync' is the one loss that the level allows.
        if self.durability == "backup" and self.model.stored:
            self.check_restored(rows)
        return True

    def has_lost_majority(self):
        return 2 * sum(node.has_lost_files for node in self.nodes) > len(self.nodes)

    def protected_rows(self):
        """What the durability level keeps in the database, despite the files that have been lost."""
        is_backup = self.durability.endswith("backup")
        has_quorum = self.lease not in ("static", "bucket") if is_backup else self.durability != "async"
        may_lack_copy = self.has_failover_level() and any(node.has_lost_files for node in self.nodes)
        if has_quorum and not self.has_lost_majority() and not may_lack_copy:
            return self.model.replicated
        return self.model.stored if is_backup else set()

    def may_go_on_without_files(self):
        """Whether nodes that have lost files can elect a primary by themselves, from a backup or an old copy."""
        return self.has_lost_majority() if self.lease == "raft" else any(node.has_lost_files for node in self.nodes)

    def restored_rows(self, *flags):
        """With the changes of files. None if the database cannot be restored."""
        changes = self.documents.changes_in(self.store.restored_files(*flags)) if self.documents else set()
        rows = self.store.restored_rows(*flags)
        return None if rows is None else rows | changes

    def check_restored(self, confirmed):
        self.model.check_restored(confirmed, self.restored_rows())

    def sync(self):
        """Returns the node that has confirmed the backup, or None."""
        primary = self.primary()
        if primary and (rows := primary.rows()) and primary.does("backup", "sync", "-timeout", "3s"):
            self.check_restored(rows)
            return primary

    def check_accounts(self):
        """Of the act `transfer`. A query that fails, as where there are no accounts, says nothing."""
        for node in self.running():
            if node.says_ready() and node.query(WRONG_ACCOUNTS) == {1}:
                raise Violation("transfers are whole, and happen once", f"not on {node.name}")

    def rows_set_aside(self):
        places = [Path(text.read_text()) for node in self.nodes if (text := node.data / "archive").is_file()]
        files = [path for top in (*(node.data for node in self.nodes), *places)
                 for path in (top / "meta").rglob("*.db") if path.is_file()]
        archives = [path for path in files if ARCHIVE in path.parts]
        rows = set().union(*(shell(path, ROWS) or () for path in files if path not in archives))
        if not self.documents:
            return rows
        folders = [folder for node in self.nodes
                   for folder in (node.data / "lost-files", node.files / ".litefs-conflicts", node.files / FOLDER)]
        contents = {content for each in (*map(contents_in_archive, archives), *map(contents_of, folders))
                    for content in each.values()}
        return rows | self.documents.changes_with(contents)

    def has_recovered(self):
        for node in sorted(self.nodes, key=lambda node: node.has_lost_files):
            self.start(node)
        if self.may_lack_table and not self.create():
            return None
        if self.write() != self.nodes or (self.store and not self.sync()):
            return None
        if self.lease != "static" and not within(MOMENT_S, lambda: all(map(self.knows_all_voters, self.nodes))):
            return None
        if self.documents and not within(MOMENT_S, self.has_like_directories):
            return print("  the directories differ")
        states = [node.rows() for node in self.nodes]
        return all(rows == states[0] for rows in states) and states[0]

    def has_like_directories(self):
        first, *others = (uploads_in(node.files) for node in self.nodes)
        return all(other == first for other in others)

    def knows_all_voters(self, node):
        members = node.status().get("lease", {}).get("members", [])
        return sum(member["voter"] and member["in_sync"] for member in members) == len(self.nodes)

    def settle(self):
        """Ends all faults. Writes, replication and the backup must resume by themselves, or as the product advises."""
        if self.store:
            self.store.reach(True)
        for node in self.nodes:
            (node.disk / "ballast").unlink(missing_ok=True)
        operator = Operator(self)
        live = self.until("the cluster recovers", lambda: within(WATCH_S, self.has_recovered) or operator.step_in())
        self.model.check_settled(live, self.rows_set_aside)
        self.may_lack_table = False
        for node in self.nodes:
            if made_up := [name for name in node.names() if not name.endswith(".db") and name != ARCHIVE]:
                raise Violation("only applications make databases", f"{node.name} has {made_up}")
            node.has_lost_files = node.needs_operator = False
        self.check_accounts()
        if self.geography:
            self.geography.check_settled(live)
        if self.followers:
            self.followers.check_settled()
        for path, content in self.uploads.items():
            if path.exists() and path.read_bytes() != content:
                raise Violation("a file that is not chosen stays as it is", f"{path} has changed")
