"""An application's directories as a release has left them: data/COMMIT/application.tar.xz, from `record_application`.

A static primary and its replica were killed. Each directory has databases, other files and the default data.dir, with a
feed and a timeline. The replica has a lost state that shares pages with its database. The backup lies beside them.
"""

import contextlib
import json
import sqlite3

from stored_backups import digest
from stored_data import FOR_EVER, StoredCluster, application_directory
from support.file_tree import tree_of

FOLLOWED, LARGE = "app.db", "large.db"
CURSOR = "search.cursor"


def uploads_in(directory):
    return {path.decode(): [part.decode() if isinstance(part, bytes) else part for part in entry]
            for path, entry in sorted(tree_of(directory).items())}


def events_since(node, position):
    """The feed's whole answer; None while the node says to try again."""
    response = node.request(f"/databases/{FOLLOWED}/changes?follow=false&since={position}")
    if response.status == 503 or '"status":503' in response.text:
        return None
    assert response.status == 200, response.text
    return [event for event in map(json.loads, response.body.splitlines()) if event["op"] != "heartbeat"]


def digest_of_lost_state(node):
    [state] = node.lost()
    copy = node.directory / "lost.db"
    copy.unlink(missing_ok=True)
    node.output("lost", "export", state["database"], state["id"], copy)
    with contextlib.closing(sqlite3.connect(copy)) as connection:
        return digest_of_rows(connection)


def digest_of_rows(connection):
    return digest(repr(connection.execute("SELECT n, text FROM t ORDER BY n").fetchall()))


class StoredApplication(StoredCluster):
    def __init__(self, commit):
        super().__init__(commit, "static", "killed", "serve", name="application")
        self.has_tokens = False

    def empty_nodes(self, case):
        nodes = super().empty_nodes(case)
        for node in nodes:
            directory = application_directory(node)
            node.use_default_data_dir(directory).configure(
                serve={"dir": str(directory)}, files={"dir": str(directory)},
                changes={"databases": [FOLLOWED], "retention": FOR_EVER},
                backup={"url": f"file://{case.top}/store", "interval": "100ms", "retention": FOR_EVER,
                        "stop-timeout": "10m"})
        return nodes

    def directories(self, case, nodes):
        return {"store": case.top / "store"} | {f"app{number}": node.mount for number, node in enumerate(nodes)}

    def restore(self, case):
        nodes = super().restore(case)
        for node in nodes:
            (node.data / "db").write_text(str(node.mount.resolve()))
        return nodes
