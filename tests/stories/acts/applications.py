"""What applications do to the database, and the commands that replace it."""

import concurrent.futures
import json
import os
import shutil
import signal
import subprocess

from machine import MOMENT_S, shell, within
from model import Violation
from support.node import CREATE, ROWS, WAL, insert
from support.traces import files_with

from .processes import promote, stop
from .table import (act, alone, with_chosen_files, with_confirmation, with_databases_apart, with_forwarding, with_lease,
                    with_own_files, with_peers, with_serve)

MAINTENANCE = {"vacuum": ["VACUUM"], "checkpoint": ["PRAGMA wal_checkpoint(TRUNCATE)"], "wal": [WAL],
               "rollback-journal": ["PRAGMA journal_mode=DELETE"],
               "bulk": ["CREATE TABLE IF NOT EXISTS bulk AS SELECT randomblob(200000)", "DROP TABLE bulk"]}

BULK_TABLE, BULK_BYTES = "CREATE TABLE IF NOT EXISTS bulk(x)", 3_000_000  # more than a replica takes in one piece
ACCOUNTS = ["CREATE TABLE IF NOT EXISTS accounts(id INTEGER PRIMARY KEY, balance)",
            "CREATE TABLE IF NOT EXISTS transfers(x)", "INSERT OR IGNORE INTO accounts VALUES(-1, 0), (1, 0)"]


@act()
def write(site):
    site.write()


@act(with_lease("bucket"), with_chosen_files, with_peers, weight=12)
def write_on(site, node):
    """With lease.promote: on-write, the node gets the lease for it."""
    if site.lease == "bucket" and site.store.is_reached and site.primary() and node.says_ready():
        site.write(node)


@act(with_forwarding, weight=12)
def transfer(site):
    """All nodes move money at once, while one of them is killed."""
    site.settle()
    site.until("accounts are opened", lambda: (primary := site.primary()) and primary.query(*ACCOUNTS) is not None)

    def attempt(node, row):
        done = node.query(".timeout 3000", "BEGIN IMMEDIATE", insert(row), f"INSERT INTO transfers VALUES({row})",
                          "UPDATE accounts SET balance = balance + id", "COMMIT")
        return done is not None and (site.commit_confirms() or node.status().get("role") == "replica") and row

    # Where responses wait, only a forwarded commit does too. The role can move meanwhile, as to the home region.
    unconfirmed = None if site.commit_confirms() else site.until("there is a primary", site.primary)
    with concurrent.futures.ThreadPoolExecutor(len(site.nodes) * 2) as pool:
        attempts = [pool.submit(attempt, node, site.model.new_row()) for node in site.nodes * 4]
        attempts[len(site.nodes)].result()
        site.nodes[site.model.new_row() % len(site.nodes)].halt(signal.SIGKILL)
    if site.durability != "async" and site.lease != "static":
        site.model.replicated.update(row for node, each in zip(site.nodes * 4, attempts)
                                     if node is not unconfirmed and (row := each.result()))
    site.settle()
    site.check_accounts()


@act(with_confirmation, with_own_files, with_peers, weight=0)
def bulk_load(site):
    """Several programs commit small rows beside another tenant's large transaction, and then the primary is killed."""
    site.settle()
    primary = site.until("there is a primary", site.primary)
    site.until("a tenant is made", lambda: primary.query(WAL, BULK_TABLE, mode="rwc", name="bulk.db") is not None)
    rows = [site.model.new_row() for _ in range(4)]
    with concurrent.futures.ThreadPoolExecutor(len(rows) + 1) as pool:
        load = pool.submit(primary.query, f"INSERT INTO bulk VALUES(randomblob({BULK_BYTES}))", name="bulk.db")
        writes = {row: pool.submit(primary.query, ".timeout 3000", insert(row)) for row in rows}
    written = {row for row, write in writes.items() if write.result() is not None}
    is_confirmed = site.confirms(primary, written)
    primary.halt(signal.SIGKILL)
    if is_confirmed and site.lease != "static":
        site.model.replicated.update(written)
    site.settle()
    for node in site.nodes if is_confirmed and load.result() is not None else ():
        site.until("a confirmed load is on every node",
                   lambda node=node: node.query("SELECT 1 FROM bulk LIMIT 1", name="bulk.db"))


@act(with_chosen_files, with_databases_apart, weight=4)
def upload_file(site, node):
    """A user of the application stores a SQLite file beside the database."""
    path = node.file.with_name(f"upload{site.model.new_row()}.mbtiles")
    if shell(path, CREATE) is not None:
        site.uploads[path] = path.read_bytes()


@act(with_serve, weight=4)
def stray_write(site, node):
    """An application commits while its node is down."""
    if node.way == "serve" and not node.has_lost_files:
        stop(site, node)
        if node.is_chosen and node.commits_wait():  # the library would wait for the node for half a minute
            return
        variables = node.preload() if node.commits_wait() else {}
        if shell(f"file:{node.file}?mode=rw", insert(row := site.model.new_row()), **variables) is not None:
            site.model.disks[node.number].add(row)
            if variables:
                raise Violation("a write that could be lost is refused", f"{node.name} is down, and has taken {row}")


@act(with_serve, weight=3)
def unguarded_write(site, node):
    """A program without the preloaded library tries to commit, on a node in any role."""
    if node.commits_wait():
        site.settle()
        if node.runs() and shell(f"file:{node.file}?mode=rw", insert(row := site.model.new_row())) is not None:
            raise Violation("a write that could be lost is refused", f"{node.name} has taken {row} without waiting")


@act(with_serve, weight=0)
def compact_by_rename(site):
    """A job of `litefs run` commits, copies the closed file, and renames a compacted copy of that over the database."""
    site.settle()
    site.close_pools()
    if (node := site.primary()) and node.way == "serve":
        script = """set -e; sql() { sqlite3 -cmd '.timeout 60000' "$@"; }
                    sql "$0" "PRAGMA user_version=$2"; cp "$0" "$1"; sql "$1" VACUUM; mv "$1" "$0"
                    test "$(sql "$0" 'PRAGMA user_version')" = $2"""
        if not node.does("run", "--", "sh", "-c", script, node.file, node.disk / "compact", str(site.model.new_row())):
            raise Violation("a closed file is the whole database", f"the copy on {node.name} lacks a commit")


@act(with_serve, weight=0)
def ask_for_modes(site):
    """A job of `litefs run` asks for a rollback journal and exclusive locking, and commits."""
    site.settle()
    site.close_pools()
    if (node := site.primary()) and node.way == "serve":
        lines = [".timeout 60000", "PRAGMA journal_mode=TRUNCATE", "PRAGMA locking_mode=EXCLUSIVE",
                 insert(row := site.model.new_row())]
        if not node.does("run", "--", "sqlite3", "-bail", node.file, *lines):
            raise Violation("a program runs as on plain SQLite", f"its pragmas fail on {node.name}")
        site.model.disks[node.number].add(row)


@act(with_serve, weight=2)
def stray_read(site, node):
    """An application reads while its node is down, and so checkpoints and removes the WAL."""
    if node.way == "serve":
        stop(site, node)
        shell(f"file:{node.file}?mode=rw", ROWS)


@act(words=tuple(MAINTENANCE), weight=3)
def maintain(site, how):
    if primary := site.primary():
        primary.query(*MAINTENANCE[how])


@act(weight=3)
def open_pool(site, node):
    """An idle connection stays open through what follows."""
    if node.way != "vfs" and node.says_ready():
        node.open_pool()


@act(alone)
def bring_large_file(site, node):
    """A database that takes over half of the disk is put in."""
    stop(site, node)
    if not node.has_lost_files and shutil.disk_usage(node.disk).free > 20 << 20:
        shell(node.file.with_name("large.db"), "CREATE TABLE t AS SELECT randomblob(13 << 20)")


@act()
def export_and_import(site, node):
    site.settle()
    site.until("'export' works", lambda: node.does("export", "--force", "app.db", site.top / "exported.db"))
    site.until_primary_does("import", site.top / "exported.db", "app.db")


@act(words=("command", "rm"))
def delete_and_undelete(site, node, how):
    """The node becomes the primary in between."""
    site.settle()
    site.close_pools()
    if how == "rm" and site.lease == "static" and (primary := site.primary()) and primary.way != "vfs":
        os.unlink(primary.mount / "app.db")
    else:
        # The command may have deleted it, and have failed to confirm that.
        site.until("'delete' works", lambda: (primary := site.primary())
                   and (primary.does("delete", "app.db") or not (primary.data / "db/app.db").exists()))
    site.until("a deletion is replicated", lambda: not any("app.db" in each.names() for each in site.nodes))
    promote(site, node)
    site.until_primary_does("undelete", "app.db")
    site.settle()


@act(weight=0)
def delete_and_restore_kept_copy(site, node):
    """The node becomes the primary in between, and restores its own copy."""
    site.settle()
    site.close_pools()
    site.until_primary_does("delete", "app.db")
    site.until("a deletion is replicated", lambda: not any("app.db" in each.names() for each in site.nodes))

    def copies():
        return json.loads(node.litefs("kept", "list", "-json", "app.db").stdout)["kept"]
    site.until("a deleted database is kept", copies)
    newest = copies()[-1]["id"]
    promote(site, node)
    site.until("'kept restore' works", lambda: node.does("kept", "restore", newest))
    site.until("'kept remove' works", lambda: node.does("kept", "remove", newest))
    site.settle()


@act()
def use_scratch_database(site):
    """A second database lives for a moment."""
    primary, row = site.primary(), site.model.new_row()
    name = f"scratch{row}.db"
    if not primary or primary.query(WAL, CREATE, insert(row), mode="rwc", name=name) is None:
        return
    position = primary.litefs("position", name).stdout.strip()
    if primary.does("delete", name) and site.store and site.lease == "static" and position and site.sync() is primary:
        if site.store.restored_rows("-txid", position, name=name, query="SELECT 1") is None:
            raise Violation("what was confirmed can be restored", f"{name} at {position} cannot")


@act(weight=0)
def erase_tenant(site, node):
    """A second database is deleted. The node becomes the primary, and erases it."""
    site.settle()
    marker = f"a secret of tenant {site.model.new_row()}"
    site.until("a database is made", lambda: (primary := site.primary()) and primary.query(
        WAL, CREATE, insert(marker), mode="rwc", name="tenant.db") is not None)
    site.settle()
    site.until_primary_does("delete", "tenant.db")
    site.until("a deletion is replicated", lambda: not any("tenant.db" in each.names() for each in site.nodes))

    def copies():
        found = [f"{each.name}: {path}" for each in site.nodes for path in files_with(marker.encode(), each.data)]
        return found + (site.store.keys_with(marker.encode()) if site.store else [])
    site.until("a deleted database is kept", copies)
    promote(site, node)
    site.until_primary_does("erase", "-force", "tenant.db")
    if left := copies():
        raise Violation("an erasure leaves nothing", ", ".join(left))
    site.settle()


@act(with_serve, weight=3)
def run_job(site, node):
    """A job under `litefs run -sync` commits while its node is down. Then that node becomes the primary again."""
    site.settle()
    if node.way != "serve" or node.is_chosen:
        return
    promote(site, node)
    words = [node.program, "run", "-config", node.config_file, "-sync", "-timeout", "3s", "sh", "-c", "echo; cat"]
    with node.spawn(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as job:
        job.stdout.readline()
        stop(site, node)
        has_committed = shell(f"file:{node.file}?mode=rw", insert(row := site.model.new_row())) is not None
        if has_committed:
            site.model.disks[node.number].add(row)
        site.write()
        site.settle()
        promote(site, node)
    if has_committed and job.returncode == 0:
        site.model.replicated.add(row)
    site.settle()


@act(with_confirmation, words=("cp", "rm"), weight=3)
def change_file_and_sync(site, how):
    """A second database is copied over or removed. The primary dies as soon as `litefs sync` has confirmed that."""
    site.settle()
    primary, row = site.primary(), site.model.new_row()
    name, source = f"changed{row}.db", site.top / f"source{row}.db"
    if not primary or primary.way == "vfs" or primary.is_chosen or shell(source, CREATE, insert(row)) is None:
        return
    if primary.query(CREATE, mode="rwc", name=name) is None or not primary.does("sync"):
        return
    # As with plain SQLite, no WAL with frames may lie beside a file that is replaced.
    wal = primary.mount / f"{name}-wal"
    if not within(MOMENT_S, lambda: not wal.exists() or wal.stat().st_size == 0):
        return
    shutil.copyfile(source, primary.mount / name) if how == "cp" else os.unlink(primary.mount / name)
    if not primary.does("sync"):
        return
    primary.halt(signal.SIGKILL)
    if site.durability == "backup":
        found = site.store.restored_rows(name=name)
    elif site.lease != "bucket" and (successor := site.primary()):
        found = successor.query(ROWS, name=name) if name in successor.names() else None
    else:
        return
    if found != ({row} if how == "cp" else None):
        raise Violation("a sync covers changed files", f"after {how} and a sync, {name} has {found}")


@act(with_serve, with_confirmation, weight=2)
def link_archive(site):
    """A link to a database on another disk appears on the primary. It fails a sync only once it is written through."""
    site.settle()
    primary, archive = site.primary(), site.top / f"archive{site.model.new_row()}.db"
    if not primary or primary.way != "serve" or primary.is_chosen or shell(archive, CREATE) is None:
        return
    (link := primary.mount / archive.name).symlink_to(archive)
    site.until_primary_does("sync")
    if shell(link, insert(1)) is not None and primary.does("sync", "-timeout", "200ms"):
        raise Violation("a sync covers changed files", f"{primary.name} has confirmed a write through {link}")
    link.unlink()
