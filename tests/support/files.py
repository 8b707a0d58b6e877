"""Nodes with files.dir."""

import contextlib
from pathlib import Path

from support.backed_up import BackupCase
from support.cluster import primary_of, start_all
from support.file_tree import tree_of
from support.node import until

ARCHIVE = ".litefs-files"


def keeper_of(node):
    """The pid of the node's keeper; None while there is none."""
    for children in Path(f"/proc/{node.process.pid}/task").glob("*/children"):
        with contextlib.suppress(OSError):
            for pid in children.read_text().split():
                status = Path(f"/proc/{pid}/status").read_text()
                if "Name:\tlitefs-keeper\n" in status and "State:\tZ" not in status:
                    return int(pid)
    return None


def lost_files(node):
    """The content of each file that the node has put aside, by its path."""
    return {str(path.relative_to(batch)): path.read_bytes() for batch in sorted((node.data / "lost-files").glob("*"))
            for path in batch.rglob("*") if path.is_file()}


def files_of(node):
    return node.status().get("files") or {}


class FilesCase(BackupCase):
    """Each node's `files` is its files.dir. `litefs sync` waits for one replica, or for a quorum."""

    def with_files(self, node, shares=False, **keys):
        """`shares`: the databases lie among the files. In `keys`, "_" stands for "-"."""
        node.files = node.directory / "app"
        node.files.mkdir(exist_ok=True)
        keys = {key.replace("_", "-"): value for key, value in keys.items()}
        node.configure(files={"dir": str(node.files), **keys})
        return node.configure(serve={"dir": str(node.files)}) if shares else node

    def nodes(self, count=2, lease="static", start=True, **keys):
        level = {"level": {"replicas": 1}} if lease == "static" else {"level": "quorum"}
        nodes = self.cluster(count, lease, start=False, durability={**level, "at": "response", "timeout": "10m"})
        for node in nodes:
            self.with_files(node, **keys)
        return self.started(nodes) if start else nodes

    def started(self, nodes):
        start_all(nodes)
        for node in nodes:
            self.until_ready(node)
        return nodes

    def until_ready(self, node):
        until(lambda: node.is_ready() and node.request("/readyz").status == 200)
        return node

    def sync(self, node):
        self.succeeds(node, "sync")

    def put(self, nodes, name, content):
        """Writes a file on whichever node leads, until that is confirmed. Returns the node."""
        def attempt():
            primary = primary_of(nodes)
            (primary.files / name).write_bytes(content)
            is_confirmed = primary.litefs("sync").returncode == 0
            return is_confirmed and self.content(primary, name) == content and primary
        return until(attempt)

    def content(self, node, name):
        with contextlib.suppress(FileNotFoundError):
            return (node.files / name).read_bytes()

    def until_alike(self, source, *others, **options):
        for other in others:
            until(lambda other=other: tree_of(other.files, **options) == tree_of(source.files, **options))

    def stored(self, node):
        """The paths in the node's archive. The node has no backup."""
        return [line.split()[-1] for line in node.output("files", "list").splitlines()[1:]]
