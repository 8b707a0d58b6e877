"""Read replicas that come and go, their relays, and the loss of a region."""

import signal

from geography import FAR, HOME, REPLICA_REGIONS, VOTER_REGIONS
from model import Violation
from support import network
from support.node import ROWS, insert

from .table import act, with_forwarding, with_peers, with_regions

REPLICAS = tuple(map(str, range(len(REPLICA_REGIONS))))


@act(with_regions, words=REPLICAS, weight=3)
def add_read_replica(site, index):
    """It starts, with the disk that it had unless it was removed."""
    site.geography.start(site.geography.replicas[int(index)])


@act(with_regions, words=("stop", "kill", "remove"), weight=3)
def end_read_replica(site, how):
    """The one that has been there longest. Unless it is removed, it is back when the cluster settles."""
    if replica := next((each for each in site.geography.present if each.runs()), None):
        replica.halt(signal.SIGTERM if how == "stop" else signal.SIGKILL)
        if how == "remove":
            site.geography.remove(replica)


@act(with_regions, with_forwarding, words=REPLICAS, weight=4)
def write_on_read_replica(site, index):
    replica, row = site.geography.replicas[int(index)], site.model.new_row()
    site.geography.start(replica)
    if not replica.says_ready() or (rows := replica.query(".timeout 3000", insert(row), ROWS)) is None:
        return
    if row not in rows:
        raise Violation("a writer reads its own write", f"{replica.name} lacks {row}")
    if site.commit_confirms():
        site.model.replicated.add(row)


@act(with_regions, words=("remove", "freeze"), weight=2)
def fail_relay(site, how):
    """Three far replicas share one stream. The one that has it fails, and the others must go on."""
    geography = site.geography
    if site.lease == "static":
        return
    far = [replica for replica in geography.replicas if replica.region == FAR]
    for replica in far:
        geography.start(replica)
    site.settle()

    def only_relay():
        primary = site.primary()
        fed = geography.fed_by(primary, FAR) if primary else []
        return fed and (len(fed) == 1 or primary.region == FAR) and fed[0]

    relay = site.until("a change crosses a long line once", only_relay)
    relay.freeze() if how == "freeze" else geography.remove(relay)

    def others_follow():
        rows = (primary := site.primary()) and primary.rows()
        return rows and all(replica.rows() == rows for replica in far if replica is not relay)

    site.until("a failed relay holds no write", site.write)
    site.until("a replica finds another source", others_follow)
    if how == "freeze":
        relay.process.send_signal(signal.SIGCONT)


@act(with_regions, words=VOTER_REGIONS, weight=2)
def cut_region(site, region):
    """The region's machines reach only each other during two writes."""
    inside = {machine.number for machine in site.geography.machines if machine.region == region}
    outside = {network.COORDINATOR, *(machine.number for machine in site.geography.machines)} - inside
    heal = site.network.hinder({link for one in inside for other in outside for link in ((one, other), (other, one))})
    site.write()
    site.write()
    heal()


@act(with_regions, with_peers, words=("stop", "crash"), weight=3)
def lose_home(site, how):
    """The voters at home are down during two writes. Once they are back, the primary's role must return."""
    if site.lease == "static":
        return
    site.settle()
    home = [node for node in site.nodes if node.region == HOME]
    # An operator's earlier choice of another region would hold for minutes.
    site.until("'promote' works", lambda: any(node.is_primary() for node in home) or home[0].does("promote"))
    for node in home:
        node.halt() if how == "stop" else node.crash()
    site.write()
    site.write()
    site.settle()
    site.until("the role returns home", lambda: any(node.is_primary() for node in home))
