"""What an operator does to a deployment, and what happens to its machines. Each act tells the model what it costs."""

import contextlib
import os
import shutil
import signal
from typing import Callable, NamedTuple

from deployment import CREATE, MOMENT_S, ROWS, Machine, insert, network, sandbox, shell, within
from model import Violation


class Act(NamedTuple):
    play: Callable
    takes_node: bool
    needs_backup: bool


ACTS = {}
EVERYDAY = ["write", "write", "write", "stop", "start", "start", "sync"]


def act(play, needs_backup=False):
    ACTS[play.__name__] = Act(play, play.__code__.co_argcount == 2, needs_backup)
    return play


def backup_act(play):
    return act(play, needs_backup=True)


# ---- applications ----

@act
def write(site):
    site.write()


@act
def stray_write(site, node):
    if node.way == "serve" and not node.has_lost_files:
        stop(site, node)
        if shell(f"file:{node.file}?mode=rw", insert(row := site.model.new_row())) is not None:
            site.model.disks[node.number].add(row)


# ---- processes and roles ----

@act
def start(site, node):
    """Or the next one that is down."""
    node = next((other for other in site.nodes[node.number:] + site.nodes if not other.runs()), None)
    if node:
        site.start(node)
        if site.story.lease != "static":  # there a former primary takes writes until it hears of its successor
            site.check_first_read(node)


@act
def stop(site, node):
    # An embedded node has no exit status of its own.
    is_last = site.story.backup and node.way != "vfs" and site.running() == [node] and node.says_ready("?role=primary")
    rows = is_last and node.rows()
    if node.halt() == 0 and rows:
        site.model.check_restored(rows, site.restored_rows())


@act
def stop_all(site, first):
    primary = site.primary()
    is_judged = site.story.backup and site.running() == site.nodes and all(node.way != "vfs" for node in site.nodes)
    rows = is_judged and primary and primary.rows()
    statuses = {node.halt() for node in site.nodes[first.number:] + site.nodes[:first.number]}
    if rows and statuses == {0}:
        site.model.check_restored(rows, site.restored_rows())


@act
def kill(site, node):
    node.halt(signal.SIGKILL)


@act
def kill_all(site):
    for node in site.nodes:
        kill(site, node)


@act
def freeze(site, node):
    if node.runs():
        node.freeze()
        node.is_frozen = True
        site.write()
        node.is_frozen = False
        node.process.send_signal(signal.SIGCONT)


@act
def partition(site, node):
    others = {network.COORDINATOR, *range(len(site.nodes))} - {node.number}
    heal = site.network.hinder({link for other in others for link in ((node.number, other), (other, node.number))})
    site.write()
    site.write()
    heal()


@act
def remove_and_add_member(site, node):
    if site.story.lease == "raft" and len(site.nodes) > 1:
        site.settle()
        if (primary := site.primary()) and primary is not node:
            primary.does("cluster", "remove", node.name)
            site.write()
            until_primary_does(site, "cluster", "add", node.url)


@act
def promote(site, node):
    if node.runs():
        node.does("promote")


@act
def change_front_end(site, node):
    stop(site, node)
    ways = ["mount", "vfs"] if site.story.durability == "quorum" else ["serve", "mount", "vfs"]
    site.start(node.use(ways[ways.index(node.way) - 1]))


@act
def settle(site):
    site.settle()


# ---- disks ----

def gives_up_files(site, node):
    """False if they are the last copy, of which nothing is promised."""
    if not site.model.stored and all(other.has_lost_files for other in site.nodes if other is not node):
        return False
    site.model.lose_disk(node.number)
    node.has_lost_files = True
    return True


@act
def wipe(site, node):
    if gives_up_files(site, node):
        kill(site, node)
        sandbox.command("find", node.data, "-mindepth", "1", "-delete")
        return True


@backup_act
def wipe_all(site):
    kill_all(site)
    for node in site.nodes:
        wipe(site, node)


@act
def copy_or_roll_back(site, node):
    """The first time, this copies the disk. Later it puts that copy back."""
    if not node.copy.exists():
        stop(site, node)
        sandbox.command("cp", "-a", node.data, node.copy)
        (node.copy / "ballast").unlink(missing_ok=True)
    elif wipe(site, node):
        sandbox.command("cp", "-a", f"{node.copy}/.", node.data)
    site.start(node)


@act
def remove_file(site, node):
    stop(site, node)
    if gives_up_files(site, node):
        for path in node.file.parent.glob("app.db*"):
            path.unlink()
        return True


@act
def remove_file_and_make_schema(site, node):
    if node.way == "serve" and node.file.exists() and remove_file(site, node):
        shell(node.file, CREATE)


@act
def remove_directory(site, node):
    if node.file.exists() and len(site.nodes) > 1 and gives_up_files(site, node):
        shutil.rmtree(node.file.parent.rename(node.data / "gone"), ignore_errors=True)
        if node.way == "serve":
            node.file.parent.mkdir(exist_ok=True)
            shell(node.file, CREATE)
        site.primary()
        node.halt()


@act
def remove_change_log(site, node):
    stop(site, node)
    shutil.rmtree(node.data / "meta/app.db/log", ignore_errors=True)


@act
def fill_or_free(site, node):
    if (node.data / "ballast").exists():
        return (node.data / "ballast").unlink()
    with contextlib.suppress(OSError), open(node.data / "ballast", "wb") as ballast:
        free = os.statvfs(node.data)
        os.posix_fallocate(ballast.fileno(), 0, free.f_bavail * free.f_frsize)


# ---- the backup ----

@backup_act
def sync(site):
    site.sync()


@backup_act
def store_away_or_back(site):
    site.reach_store(not site.store.exists())


@backup_act
def empty_store(site):
    if not all(node.has_lost_files for node in site.nodes):
        shutil.rmtree(site.bucket / "app", ignore_errors=True)
        site.model.lose_store()


@backup_act
def remove_object(site):
    objects = sorted(path for path in site.bucket.rglob("[!.]*") if path.is_file())
    if objects and not all(node.has_lost_files for node in site.nodes):
        objects[7 * site.model.last_row % len(objects)].unlink(missing_ok=True)
        site.model.lose_store()


@backup_act
def start_stale_clone(site):
    if site.story.lease != "static" or len(site.nodes) != 1:
        return
    site.settle()
    original, clone = site.nodes[0], Machine(site.top, 100 + site.model.last_row).use(site.nodes[0].way)
    stop(site, original)
    sandbox.command("cp", "-a", f"{original.data}/.", clone.data)
    site.settle()
    site.start(clone.configure(backup=original.config["backup"]))
    if within(MOMENT_S, clone.says_ready):
        clone.query("DELETE FROM t")
    clone.halt()
    site.model.check_restored(site.model.stored, site.restored_rows())


@backup_act
def restore_to_new_disk(site, node):
    if site.model.stored and site.restored_rows() and wipe(site, node):
        node.file.parent.mkdir()
        shutil.copy(site.top / "restored.db", node.file)
        site.start(node)


# ---- mistakes that are undone ----

def until_primary_does(site, *words):
    site.until(f"'{words[0]}' works", lambda: (primary := site.primary()) and primary.does(*words))


@backup_act
def delete_rows_and_restore(site):
    site.settle()
    position = site.nodes[0].position("app.db")
    if (primary := site.primary()) and primary.query("DELETE FROM t", ROWS):
        raise Violation("a node reads its own writes", "rows are left after DELETE")
    until_primary_does(site, "restore", "-txid", position, "-into-cluster", "--force", "app.db")
    site.settle()


@act
def damage_page(site, node):
    if len(site.nodes) == 1 and not site.story.backup:
        return
    site.settle()
    stop(site, node)
    before = node.file.stat()
    with open(node.file, "r+b") as file:
        file.seek(4096 * (1 + site.model.last_row % 2))
        file.write(bytes(4096))
    os.utime(node.file, ns=(before.st_atime_ns, before.st_mtime_ns))
    site.start(node)
    if not within(MOMENT_S, lambda: node.does("verify")) and len(site.nodes) == 1:
        until_primary_does(site, "restore", "-into-cluster", "--force", "app.db")
    site.until("damage is repaired", lambda: node.does("verify"))
    site.settle()


@act
def export_and_import(site, node):
    site.settle()
    site.until("'export' works", lambda: node.does("export", "--force", "app.db", site.top / "exported.db"))
    until_primary_does(site, "import", site.top / "exported.db", "app.db")


@act
def delete_and_undelete(site):
    site.settle()
    until_primary_does(site, "delete", "app.db")
    site.until("a deletion is replicated", lambda: not any(node.names() for node in site.nodes))
    promote(site, site.nodes[site.model.last_row % len(site.nodes)])
    until_primary_does(site, "undelete", "app.db")
    site.settle()
