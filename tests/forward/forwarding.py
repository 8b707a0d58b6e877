"""Clusters with `replica-writes: forward`, and applications on their nodes."""

import json
import os
import subprocess
import sys
from pathlib import Path

from support.backed_up import BackupCase
from support.cluster import QUORUM, Cluster, primary_of, start_all
from support.node import CREATE, EXTENSION, WAL, insert, until

WRITER = Path(__file__).with_name("writer.py")
FORWARD = {"replica-writes": "forward"}
PATIENT_QUORUM = {**QUORUM, "timeout": "10m"}
BANK = ["CREATE TABLE accounts(id INTEGER PRIMARY KEY, balance)", "CREATE TABLE transfers(key)",
        "CREATE INDEX keys ON transfers(key)",
        "INSERT INTO accounts VALUES" + ",".join(f"({number}, 100)" for number in range(10))]


class Failure(Exception):
    """Its text is the name of SQLite's error."""


class Writer:
    """writer.py on a node, with the preloaded library unless the node is embedded."""

    def __init__(self, node, database, query, run):
        is_embedded = node.way == "vfs"
        target = f"file:{database}?vfs=litefs&{query}" if is_embedded else f"file:{node.mount / database}?{query}"
        run = [] if is_embedded or run is None else [node.program, "run", "-config", node.config_file, *run, "--"]
        self.process = node.spawn([*run, sys.executable, WRITER, target, *[EXTENSION] * is_embedded],
                                  stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, bufsize=1,
                                  env=os.environ | {"LITEFS_CONFIG": str(node.config_file)})

    def send(self, *call):
        print(json.dumps(call), file=self.process.stdin)

    def answer(self):
        answer = json.loads(self.process.stdout.readline())
        if "error" in answer:
            raise Failure(answer["error"])
        return answer["value"]

    def call(self, *call):
        self.send(*call)
        return self.answer()

    def sql(self, *statements):
        return self.call("sql", *statements)

    def kill(self):
        with self.process:
            self.process.kill()


class ForwardCase(BackupCase):
    def nodes(self, *ways, lease="static", **sections):
        """The primary comes first. All have app.db with the row 1."""
        nodes = Cluster([self.node(**FORWARD, **sections).use(way) for way in ways], lease)
        primary = primary_of(start_all(nodes))
        writer = self.writer(primary)
        writer.sql(WAL, CREATE, insert(1))
        writer.call("close")
        for node in nodes:
            node.until_rows([1])
        return [primary, *(node for node in nodes if node is not primary)]

    def writer(self, node, database="app.db", query="", run=()):
        """`run`: flags of `litefs run`; None: without it."""
        writer = Writer(node, database, query, run)
        self.addCleanup(writer.kill)
        return writer

    def assert_fails(self, writer, error, *statements):
        with self.assertRaisesRegex(Failure, error):
            writer.sql(*statements)

    def assert_busy(self, writer):
        self.assert_fails(writer, "SQLITE_BUSY", "PRAGMA busy_timeout=1", insert(-1))

    def counts(self, node):
        return node.status()["lease"]["forwarding"]

    def assert_sound(self, nodes, rows=None, database="app.db"):
        for node in nodes if rows else ():
            node.until_rows(rows, database)
        until(lambda: len({node.position(database) for node in nodes}) == 1)
        self.assert_same(nodes, database)
        self.assertEqual([node.lost() for node in nodes], [[]] * len(nodes))
