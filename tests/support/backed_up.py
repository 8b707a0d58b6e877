"""Nodes with a backup for unittest.

    class Story(BackupCase):
        def test_a_row_is_restored(self):
            node = self.backed_up_node().start()
            node.sql("app.db", WAL, CREATE, insert(1))
            sync(node)
            self.assertEqual(self.rows_in(self.restore("app.db")), [1])

    main()

The store is the directory `self.store`, and after use_s3() a prefix of a real MinIO behind `self.relay`. The nodes are
those of `litefs serve`; a case with `way = "mount"` has mounts.
"""

import contextlib
import json
import os
import sqlite3
import subprocess
import urllib.parse
import uuid

from support.case import ServeCase
from support.cluster import primary_of, start_all
from support.minio import Minio
from support.node import LITEFS, until
from support.relay import Relay


def backup_of(node, database=None):
    """The node's answer to GET /backup."""
    return node.json("/backup" + (f"?name={urllib.parse.quote(database)}" if database else ""))


def sync(node):
    """Waits until the store has all that is committed."""
    response = node.request("/backup/sync?timeout=10m", "POST")
    assert response.status == 200, response.text
    return json.loads(response.body)


def sync_elected(nodes):
    """As sync(), on whichever node is the primary: on a busy machine it may lose its lease meanwhile."""
    def attempt():
        response = primary_of(nodes).request("/backup/sync", "POST")
        return response.status == 200 and json.loads(response.body)
    return until(attempt)


def begin_without_backup(node):
    """Gives a new node a cluster and a database, and stops it. An empty one would not start beside a backup."""
    section = node.config.pop("backup")
    node.start().write("app.db", "PRAGMA user_version=1")
    until(lambda: node.position("app.db"))
    node.stop()
    return node.configure(backup=section)


def txid_of(node, database="app.db"):
    return int(node.position(database).split("/")[0], 16)


def dump(path):
    """The SQL that makes a closed database, which must be sound."""
    with contextlib.closing(sqlite3.connect(path)) as connection:
        assert connection.execute("PRAGMA integrity_check").fetchall() == [("ok",)], path
        return "\n".join(connection.iterdump())


class BackupCase(ServeCase):
    def setUp(self):
        self.store = self.top / "store"
        self.url = f"file://{self.store}"
        self.variables = {}  # of the nodes and the commands

    def use_s3(self):
        """Skips the case without MinIO."""
        self.minio = Minio.shared()
        self.relay = self.enterContext(Relay(self.minio))
        self.prefix = uuid.uuid4().hex
        self.url = self.minio.url(self.prefix)
        self.variables.update(self.relay.environment())

    def back_up(self, node, schedule=None, **keys):
        """`schedule` has numbers of lib/backup/write/schedule.h. In `keys`, "_" stands for "-"."""
        node.environment.update(self.variables)
        node.environment["LITEFS_TEST_BACKUP_SCHEDULE"] = ",".join(f"{k}={v}" for k, v in (schedule or {}).items())
        keys = {key.replace("_", "-"): value for key, value in keys.items()}
        return node.configure(backup={"url": self.url, "interval": "20ms", "stop-timeout": "10m", **keys})

    def backed_up_node(self, schedule=None, **keys):
        """A static primary that is not started yet."""
        return self.back_up(self.node(), schedule, **keys)

    def backed_up_cluster(self, count, lease="static", schedule=None, **keys):
        return start_all([self.back_up(node, schedule, **keys) for node in self.cluster(count, lease, start=False)])

    def command(self, *words):
        """Runs litefs where there is no configuration, and returns subprocess's result."""
        return subprocess.run([LITEFS, *map(str, words)], capture_output=True, text=True, cwd=self.top,
                              env={**os.environ, **self.variables})

    def try_restore(self, database, *flags):
        """Returns the command's result, and the path of the file."""
        path = self.top / f"restored-{uuid.uuid4().hex}.db"
        return self.command("restore", "-from", self.url, *flags, database, path), path

    def restore(self, database, *flags):
        done, path = self.try_restore(database, *flags)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return path

    def until_snapshot(self, database, *flags):
        """Waits until the newest state needs an object in data/. Such an object is stored before the pack that names
        it, and neither sync() nor a stop waits for that pack."""
        partial = self.top / f"partial-{uuid.uuid4().hex}"
        partial.mkdir()
        for name in ("format", "catalog", "log"):
            (partial / name).symlink_to(self.store / name)
        words = ("restore", "-from", f"file://{partial}", *flags, "--force", database, f"{partial}.db")
        until(lambda: self.objects("data") and f"{partial}/data/" in self.command(*words).stderr)

    def objects(self, folder=""):
        """The size of each object of the store below a folder, by its key."""
        if self.url.startswith("s3:"):
            return {key.partition("/")[2]: size for key, size in self.minio.list(f"{self.prefix}/{folder}").items()}
        sizes = {}
        for path in sorted((self.store / folder).rglob("[!.]*")):
            with contextlib.suppress(FileNotFoundError):
                if path.is_file() and path.parent.name != ".new":
                    sizes[str(path.relative_to(self.store))] = path.stat().st_size
        return sizes
