"""The operator of a cluster that does not recover, who does only what a node's status or its last error advises."""

import json
import shutil

from machine import within

# How long the operator watches before each step.
WATCH_S = 6


def restart(site, node):
    node.halt()


def restart_primary(site, node):
    if primary := site.primary():
        primary.halt()


def leave_raft(site, node):
    for each in [one for one in site.nodes if not one.has_lost_files]:
        remove_raft_file(site, each)


def remove_raft_file(site, node):
    node.halt()
    (node.data / "raft").unlink(missing_ok=True)


def remove_roster(site, node):
    (node.data / "roster").unlink(missing_ok=True)


def go_on_from_backup(site, node):
    """The message offers a new prefix too, which suits a node that has lost no rows."""
    (move_data_away if node.has_lost_files else use_new_prefix)(site, node)


def use_new_prefix(site, node):
    for each in site.nodes:
        each.halt()
    site.begin_new_backup()


def choose_cluster(site, node):
    """A new cluster has begun beside this replica's. Only the better data of the two stays."""
    if node.has_lost_files:
        return move_data_away(site, node)
    force_promotion(site, node)
    for other in site.nodes:
        if other.status().get("cluster_id") != node.status().get("cluster_id"):
            move_data_away(site, other)


def move_data_away(site, node):
    if node.has_lost_files:
        node.halt()
        site.model.lose_disk(node.number)
        node.empty_disk()
        shutil.rmtree(node.copy, ignore_errors=True)


def start_empty_and_restore(site, node):
    for each in site.nodes:
        move_data_away(site, each.configure(backup={"restore-if-empty": True}))


def leave_older_copy(site, node):
    """The message offers a forced promotion too, which would give up the writes that the backup has confirmed."""
    if site.durability.endswith("backup"):
        site.model.go_on_from(site.model.stored)
        start_empty_and_restore(site, node)


def recover_raft(site, node):
    site.model.go_on_from(site.model.disks[node.number])
    if node.does("cluster", "recover", "--force"):
        site.lack_vote = [other for other in site.nodes if other is not node]
        give_votes(site)


def give_votes(site):
    """The manual's step after a recovery, for each node once it runs."""
    for other in [other for other in site.lack_vote if other.runs()]:
        if within(2 * WATCH_S, lambda: (primary := site.primary()) and primary.does("cluster", "add", other.url)):
            site.lack_vote.remove(other)


def force_promotion(site, node):
    site.model.go_on_from(site.model.disks[node.number])
    node.does("promote", "--force")


def force_promotion_of_replica(site, node):
    if replicas := [other for other in site.running() if other is not node]:
        force_promotion(site, max(replicas, key=lambda other: len(site.model.disks[other.number])))


def leave_large_file_out(site, node):
    node.configure(serve={"exclude": ["large.db"]})


def restore_database(site, node):
    if site.store:
        site.model.go_on_from(site.model.stored)
        site.close_pools()
        node.does("restore", "-into-cluster", "--force", "app.db")


# The words of each advice, the mildest first.
REMEDIES = {"Start the node again": restart, "starting the node again": restart, "restart the primary": restart_primary,
            "remove data.dir/raft": leave_raft, "raft is damaged": remove_raft_file,
            "name it in serve.exclude": leave_large_file_out,
            "learns the voters again": remove_roster, "To go on from the backup, move": go_on_from_backup,
            "litefs resolve -keep backup": go_on_from_backup,
            "replica's data.dir away": choose_cluster, "data.dir away": move_data_away,
            "start empty with backup.restore-if-empty": start_empty_and_restore,
            "set backup.restore-if-empty. To begin": start_empty_and_restore,
            "again with backup.restore-if-empty": start_empty_and_restore,
            "To go on from the backup, start": leave_older_copy, "or give backup.url a new prefix": use_new_prefix,
            "cluster recover -force": recover_raft, "promote -force' there": force_promotion_of_replica,
            "promote -force": force_promotion,
            "restore -into-cluster -force app.db": restore_database}


class Operator:
    def __init__(self, site):
        self.site, self.followed = site, set()

    def worth_of(self, node):
        rows = self.site.model.disks[node.number]
        return len(rows & self.site.model.replicated), max(rows, default=0)

    def step_in(self):
        # Where all nodes have their files, nothing excuses the need for an operator.
        if not any(node.has_lost_files or node.needs_operator for node in self.site.nodes):
            return
        give_votes(self.site)
        for node in sorted(self.site.nodes, key=self.worth_of, reverse=True):
            said = json.dumps({**node.status(), "timeline": None}) if node.runs() else node.log.read_text()[-1000:]
            for advice, remedy in REMEDIES.items():
                if advice in said and (node, advice) not in self.followed:
                    print(f"  ({node.name} advises: {advice})")
                    self.followed.add((node, advice))
                    return remedy(self.site, node)
        self.followed.clear()
