"""Changes of the lease and of the voters."""

from .processes import stop, stop_all
from .table import act, with_lease, with_peers


@act(with_peers, with_lease("raft", "bucket", "etcd", "consul"), weight=2)
def remove_and_add_member(site, node):
    site.settle()
    if site.lease == "static" or not (primary := site.primary()) or primary is node:
        return
    if site.lease != "raft":  # there a node that runs gets its vote by itself
        stop(site, node)
    primary.does("cluster", "remove", node.name)
    site.write()
    if site.lease == "raft":
        site.until_primary_does("cluster", "add", node.url)
    site.settle()


@act(words=("static", "raft", "etcd", "bucket"), weight=2)
def change_lease(site, node, lease):
    """All nodes get another lease.type. This one stops first and misses a write; it is the static primary."""
    has_no_quorum = lease == "static" or len(site.nodes) == 1
    if lease == site.lease or site.durability == "standby-or-backup" or (
            site.durability in ("quorum", "response") and has_no_quorum):
        return
    fits_bucket = site.store and site.store.has_conditions and node.config["backup"]["restore-if-empty"]
    if lease == "bucket" and not fits_bucket:
        return
    site.settle()
    stop(site, node)
    site.write()
    stop_all(site, node)
    site.use_lease(lease, static_primary=node)
    for each in site.nodes:  # as the manual asks, a static primary starts last
        site.until("a node starts", lambda: each is node or site.start(each) or each.status().get("role") == "replica"
                   or lease != "static")
    site.settle()


@act(with_lease("static"))
def form_raft_by_hand(site):
    """The nodes leave the static lease, and join its primary without lease.raft.peers."""
    if site.leases_used != {"static"}:
        return
    site.settle()
    stop_all(site, node := site.until("there is a primary", site.primary))
    site.use_lease("raft")
    for each in site.nodes:
        site.start(each.configure(lease={"raft": {"election-timeout": "1s"}}))
    site.until("'cluster init' works", lambda: node.does("cluster", "init"))
    cluster_id = site.until("a cluster has an id", lambda: node.status().get("cluster_id"))
    for each in site.nodes:
        site.until("'cluster join' works", lambda: each is node or each.does("cluster", "join", node.url, cluster_id))
    site.settle()
    site.use_lease("raft")
