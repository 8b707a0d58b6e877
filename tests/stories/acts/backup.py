"""What happens to the store, and each way to restore."""

import datetime
import shutil
import time

from machine import MOMENT_S, shell, within
from model import Violation
from support.node import ROWS, insert

from .disks import wipe
from .processes import kill, stop
from .table import act, alone, with_backup, with_chosen_files, with_lease, with_peers, with_standby_level

OBJECTS = ("format", "catalog/", "log/", "data/")


def lose_store(site):
    """With the lease in the bucket, a damaged backup may leave no node that knows it has every commit."""
    site.model.lose_store()
    site.nodes[0].needs_operator = site.nodes[0].needs_operator or site.lease == "bucket"


def gives_up_store(site):
    if not all(node.has_lost_files for node in site.nodes):
        lose_store(site)
        return True


@act(with_backup)
def sync(site):
    """What 'backup sync' confirms is restored, and compared."""
    site.sync()


@act(with_backup, weight=3)
def store_away_or_back(site):
    """The store cannot be reached any more, or can be again."""
    site.store.reach(not site.store.is_reached)


@act(with_lease("bucket"), words=("run", "stop", "kill"), weight=0)
def outlast_store(site, how):
    """The store is away for longer than the lease lasts. The primary runs on, or is started again."""
    site.settle()
    node, rows = site.until("there is a primary", site.primary), site.model.stored
    if how != "run":
        (stop if how == "stop" else kill)(site, node)
    site.store.reach(False)
    site.start(node)
    time.sleep(3)
    site.until("reads go on without the store", lambda: rows <= node.rows())
    if site.durability == "async" and len(site.nodes) == 1:
        site.until("asynchronous writes go on without the store", site.write)
    site.write()


@act(with_peers, with_standby_level, words=("primary", "standby", "all"), weight=0)
def restart_without_store(site, which):
    """These nodes die while the store is away. When they are back, writes are confirmed without it."""
    site.settle()
    primary = site.until("there is a primary", site.primary)
    site.until("all nodes vote", lambda: all(
        (node.data / "roster").read_text().count("\nvoter ") == len(site.nodes) for node in site.nodes))
    # Nodes learn of a new primary from the store, and must have noted it before they die (docs/known-issues.md).
    site.until("all nodes have noted the primary", lambda: all(
        f"\nepoch {primary.status().get('epoch')} " in (node.data / "roster").read_text() for node in site.nodes))
    site.store.reach(False)
    site.until("the primary outlasts its lease", lambda: "goes on without its lease" in str(primary.status()))
    site.write()
    victims = [node for node in site.nodes if which in ("all", "primary" if node is primary else "standby")]
    for node in victims:
        kill(site, node)
    site.until("the term ends", lambda: not site.primary())
    for node in victims:
        site.start(node)
    site.until("writes are confirmed without the store", lambda: site.write() and primary.does("sync"))


@act(with_peers, with_standby_level, weight=0)
def return_without_store(site, node):
    """The node is away for long, and so is the store before it returns. Then writes are confirmed without the store."""
    site.settle()
    other = site.nodes[node.number - 1]
    site.until("all nodes vote", lambda: all("\nstays " in (each.data / "roster").read_text() for each in site.nodes))
    kill(site, node)
    site.until("the node counts as absent", lambda: f" 0 {node.url} " in (other.data / "roster").read_text())
    site.until("the store confirms writes", lambda: site.write() and other.does("sync"))
    site.store.reach(False)
    site.until("the term ends", lambda: not site.primary())
    site.start(node)
    site.until("writes are confirmed without the store", lambda: site.write() and other.does("sync"))


@act(with_lease("bucket"), with_peers, weight=0)
def start_former_holder_without_store(site, node):
    """The node has run alone, and then another one has. The first cannot know that, and its write must not win."""
    site.settle()
    other = site.nodes[node.number - 1]
    for each in site.nodes:
        if each is not node:
            stop(site, each)
    for each in node, other:
        site.start(each)
        site.until("a node leads alone", lambda: each.is_primary() and len(each.status()["lease"]["members"]) == 1)
        site.write()
        site.until("the backup goes on", site.sync)
        stop(site, each)
    site.model.replicated |= site.model.stored
    site.store.reach(False)
    site.start(node)
    if site.durability == "async":
        site.until("asynchronous writes go on without the store", site.write)


def with_s3(story):
    return story.store.startswith("s3")


@act(with_s3, weight=0)
def stall_store_write(site):
    """The store takes the next write, and neither acts on it nor answers."""
    site.store.relay.takes_copies = True
    site.store.relay.hold("PUT", times=1)


@act(with_backup, weight=2)
def empty_store(site):
    """With the lease there, the operator lets the nodes that have data take it again before an empty one starts."""
    if site.lease == "bucket":
        site.settle()
    for key in site.store.keys() if gives_up_store(site) else ():
        site.store.delete(key)
    if site.lease == "bucket":
        site.until("the lease is stored again", lambda: "lease" in site.store.keys())


@act(with_backup, words=OBJECTS, weight=3)
def remove_object(site, kind):
    """One object of that kind is lost. A sound backup survives the loss of `format` or of a catalog."""
    keys = [key for key in site.store.keys() if key.startswith(kind)]
    stored = site.model.stored if not site.store.has_lost_objects else None
    if keys and gives_up_store(site):
        site.store.delete(keys[0 if kind == "format" else site.model.last_row % len(keys)])
        if kind == "format" and len(keys) == 1:  # the last copy of the key
            site.nodes[0].needs_operator = True
        if stored and kind in OBJECTS[:2]:
            site.check_restored(stored)


@act(with_backup, words=OBJECTS[1:])
def damage_object(site, kind):
    """The operator finds the damage with 'backup verify'."""
    site.settle()
    if keys := [key for key in site.store.keys() if key.startswith(kind)]:
        lose_store(site)
        site.store.damage(keys[site.model.last_row % len(keys)])
        site.until("a primary is elected", site.primary).does("backup", "verify")
        site.settle()


@act(with_backup, alone, weight=2)
def start_stale_clone(site, node):
    """An older copy of the disk runs as a test system, with the same backup.url."""
    site.settle()
    stop(site, node)
    clone = site.twin_of(node)
    node.copy_disk(clone.disk)
    site.settle()
    site.start(clone)
    if within(MOMENT_S, clone.says_ready):
        clone.query("DELETE FROM t")
    clone.halt()
    site.check_restored(site.model.stored)


@act(with_backup, alone, weight=3)
def overlap_deploy(site, node):
    """A container with an empty disk replaces the node, which goes on writing for a while."""
    site.settle()
    if site.lease != "static":
        return
    successor = site.twin_of(node).configure(backup={"restore-if-empty": True})
    site.start(successor)
    site.until("a new container starts", successor.says_ready)
    site.write()
    site.sync()
    site.until("a ready primary takes writes", lambda: not node.is_primary() or node.query(insert(0), ROWS))
    node.halt()
    site.model.lose_disk(node.number)
    site.nodes[node.number] = successor


@act(with_lease("bucket"), with_chosen_files, weight=8)
def replace_container(site, node):
    """A container with an empty disk starts beside the node, takes a write, and replaces it."""
    site.settle()
    if site.lease != "bucket" or site.durability not in ("async", "backup") or hasattr(site, "network"):
        return
    successor = site.twin_of(node)
    successor.config["lease"] = {**node.config["lease"], "hostname": successor.name}
    del successor.config["lease"]["advertise-url"]
    site.start(successor.configure(http={"peers": False}))
    site.until("a new container starts", successor.says_ready)
    before = site.until("a ready node has rows", lambda: (primary := site.primary()) and primary.query(insert(0), ROWS))
    rows = site.until("a new container takes writes", lambda: successor.query(insert(0), "UPDATE t SET x = x", ROWS))
    if not before <= rows:
        raise Violation("a deploy loses nothing", f"{before - rows} are not in the new container")
    node.halt()
    successor.halt()
    site.nodes[node.number] = successor.configure(http={"peers": True}, lease={"advertise-url": successor.url})


@act(with_backup, words=("file", "all"), weight=2)
def restore_to_new_disk(site, node, how):
    if site.model.stored and site.store.restored_rows() and wipe(site, node):
        if how == "all":
            site.store.restore("-all", node.file.parent)
        else:
            node.file.parent.mkdir()
            shutil.copy(site.store.restored, node.file)
        site.start(node)


@act(with_backup, alone, weight=2)
def put_earlier_file_back(site, node):
    """The stopped node gets a file from before a DELETE, which brings the rows back."""
    site.settle()
    if not site.sync() or len(rows := site.store.restored_rows() or ()) < 2 or not site.has_true_clocks:
        return
    saved = shutil.copy(site.store.restored, node.copy.with_name("earlier.db"))
    if node.query("DELETE FROM t", ROWS) != set():
        raise Violation("a node reads its own writes", "rows are left after DELETE")
    site.until_primary_does("backup", "sync")
    node.close_pool()
    stop(site, node)
    for path in node.file.parent.glob("app.db*"):
        path.unlink()
    shutil.copy(saved, node.file)
    site.start(node)
    site.until("a file that was put in place stays", lambda: node.query(ROWS) == rows)
    site.settle()


@act(weight=0)
def rebuild_while_stopped(site):
    """All nodes stop, the primary last. Its database is compacted into a new file, which gets one more table."""
    site.settle()
    node, table = site.until("there is a primary", site.primary), f"rebuilt{site.model.last_row}"
    site.close_pools()
    for each in sorted(site.nodes, key=lambda each: each is node):
        stop(site, each)
    shell(node.file, f"VACUUM INTO '{node.disk}/rebuilt'")
    shell(node.disk / "rebuilt", f"CREATE TABLE {table} AS SELECT 1")
    shutil.move(node.disk / "rebuilt", node.file)
    site.start(node)
    site.settle()
    site.until("an owner's change stays, or is reported",
               lambda: node.query(f"SELECT * FROM {table}") or "that version is put aside" in str(node.status()))


@act(with_backup, words=("backup", "file"), weight=0)
def lose_data_dir_and_change_file(site, node, choice):
    """The node comes back with only its file, which has changed. Beside other nodes it follows; alone it has to ask."""
    site.settle()
    site.until("the backup goes on", site.sync)
    node.close_pool()
    stop(site, node)
    table = f"changed{site.model.last_row}"
    shell(node.file, f"CREATE TABLE {table}(x)")
    content = node.file.read_bytes()
    if not wipe(site, node):
        return
    node.file.parent.mkdir()
    node.file.write_bytes(content)
    if len(site.nodes) == 1:
        if node.start(wait=False).end() != 1:
            raise Violation("a conflict refuses the start", node.name)
        if not node.does("resolve", "-keep", choice, node.file):
            raise Violation("'resolve' works", node.name)
    else:
        site.until("another node leads", site.primary)
    site.start(node)
    site.until("the node starts", node.says_ready)
    count = int(choice == "file" and len(site.nodes) == 1)
    site.until("a conflict ends with the chosen version",
               lambda: node.query(f"SELECT count(*) FROM sqlite_schema WHERE name = '{table}'") == {count})


@act(with_backup, weight=2)
def restore_by_time(site):
    """A moment after a sync has the commits up to the sync, or the command warns."""
    if site.sync() and site.has_true_clocks:
        rows = site.restored_rows("-time", datetime.datetime.now().isoformat(timespec="milliseconds"))
        if "warning" not in site.store.last_output and not site.model.stored <= (rows or set()):
            raise Violation("a moment has the commits before it", f"it has {rows} of {site.model.stored}")


@act(with_backup)
def delete_rows_and_restore(site):
    site.settle()
    position = site.nodes[0].position("app.db")
    if (primary := site.primary()) and primary.query("DELETE FROM t", ROWS):
        raise Violation("a node reads its own writes", "rows are left after DELETE")
    site.until_primary_does("restore", "-txid", position, "-into-cluster", "--force", "app.db")
    site.settle()


@act(with_backup, weight=0)
def delete_rows_and_undo(site):
    """The row that is written in between stays."""
    site.settle()
    site.until("rows are deleted", lambda: (node := site.primary()) and node.query("DELETE FROM t", ROWS) == set())
    site.until_primary_does("backup", "sync")
    history = site.nodes[0].litefs("history", "app.db", "-table", "t").stdout
    site.write()
    site.until_primary_does("undo", "app.db", history.splitlines()[-1].split()[0], "-apply")
    site.settle()
