"""Starts and elections at which a node cannot tell at once where the newest data is."""

import shutil

from machine import MOMENT_S, shell, within
from model import Violation
from support.node import insert

from .disks import damage, gives_up_files, wipe
from .processes import kill, kill_all, stop, stop_all
from .table import act, with_backup, with_confirmation, with_lease, with_peers, with_standby_level, without_quorum


def check_does_not_lead_without(node, rows):
    """Watches for a while. A node that lacks confirmed rows may wait, or fetch them, but not take writes."""
    if within(2 * MOMENT_S, node.is_primary) and not rows <= (own := node.rows()) and node.is_primary():
        raise Violation("a primary has every confirmed row", f"{node.name} lacks {rows - own}")


@act(with_peers, words=("one", "all"))
def begin_with_existing_file(site, node, extent):
    """A new cluster begins with a plain database file, and any uploads, on this node or on all."""
    site.settle()
    stop_all(site, node)
    plain = site.top / "plain.db"
    shell(node.file, f"VACUUM INTO '{plain}'")
    shell(plain, "PRAGMA journal_mode=WAL")
    if node.files:
        shutil.copytree(node.files, site.top / "plain", ignore=shutil.ignore_patterns(".litefs*", "*.db*"))
    site.begin_new_cluster()
    owners = site.nodes if extent == "all" else [site.nodes[0] if site.lease == "static" else node]
    for owner in owners:
        owner.file.parent.mkdir()
        shutil.copy(plain, owner.file)
        if owner.files:
            shutil.copytree(site.top / "plain", owner.files, dirs_exist_ok=True)
        site.start(owner)
    plain.unlink()
    shutil.rmtree(site.top / "plain", ignore_errors=True)
    site.settle()


@act(with_peers, words=("removed", "damaged"))
def lose_node_file(site, node, how):
    """The stopped node loses data.dir/node. If the file is damaged, the node must refuse it until it is removed."""
    site.settle()
    stop(site, node)
    path = node.data / "node"
    if not gives_up_files(site, node):
        return
    if how == "damaged":
        # Another digit leaves a file that can be parsed.
        offset = path.read_bytes().index(b"\nepoch ") + len(b"\nepoch ")
        damage(path, offset, b"8" if path.read_bytes()[offset:].startswith(b"9") else b"9")
        node.start(wait=False)
        site.until("a node starts or ends", lambda: not node.runs() or node.status().get("role"))
        if node.runs() or str(path) not in node.log.read_text()[-1000:]:
            raise Violation("a damaged identity is refused", f"{node.name} has not ended with the name of {path}")
    path.unlink()


@act(with_peers, with_backup, words=("restoring", "plain"))
def start_empty_node_first(site, node, how):
    """All nodes die, and this one comes back first with an empty disk, with or without backup.restore-if-empty."""
    site.settle()
    rows, restores = site.model.stored, node.config["backup"]["restore-if-empty"]
    kill_all(site)
    if not wipe(site, node):
        return
    site.start(node.configure(backup={"restore-if-empty": how == "restoring"}))
    check_does_not_lead_without(node, rows)
    node.configure(backup={"restore-if-empty": restores})
    site.settle()


@act(with_peers, with_backup, with_confirmation)
def elect_while_store_fails(site, node):
    """This node misses a write, and then stands for the election alone while the store cannot be reached."""
    site.settle()
    stop(site, node)
    site.write()
    site.sync()
    rows = site.model.stored if site.durability == "backup" else site.model.replicated
    kill_all(site)
    for is_reached in False, True:
        site.store.reach(is_reached)
        site.start(node)
        check_does_not_lead_without(node, rows)
    site.settle()


@act(with_peers, with_standby_level, words=("own", "empty"), weight=8)
def confirm_without_store(site, node, disk):
    """The standbys confirm a write while the store is away. All nodes die, and this one is back first."""
    site.settle()
    site.store.reach(False)
    site.write()
    rows = set(site.model.replicated)
    kill_all(site)
    site.store.reach(True)
    if disk == "own" or wipe(site, node):
        site.start(node)
        check_does_not_lead_without(node, rows)
    site.settle()


@act(with_peers, with_lease("bucket"), without_quorum)
def confirm_inherited_write(site):
    """Two primaries in turn die with a write that no one else has. The first returns, uploads its write, and dies."""
    site.settle()
    first = site.until("there is a primary", site.primary)
    second = site.nodes[first.number - 1]
    for node in site.nodes:
        if node is not first:
            stop(site, node)
    for node in first, second:
        site.start(node)
        site.until("a node takes the free lease", node.is_primary)
        site.store.reach(False)
        node.query(insert(site.model.new_row()))
        kill(site, node)
        site.store.reach(True)
    site.start(first)
    site.until("the backup goes on", site.sync)
    rows = site.model.stored
    kill(site, first)
    site.start(second)
    check_does_not_lead_without(second, rows)
