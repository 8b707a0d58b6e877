"""How soon an empty container starts its application, beside Litestream. Needs root and MinIO.

Both back up a 10 MB database with their defaults, and get the same commit each second. They are killed, and then take
turns at starting on an empty disk, with 40 ms added to each request. Then the same follows an orderly stop.
JSON lines go to standard output. LITEFS_BIN names another build.
"""

import argparse
import contextlib
import itertools
import json
import os
import shutil
import signal
import statistics
import subprocess
import sys
import time
from pathlib import Path

from backup_columns import INSERT, TABLE, Rows, connect, create, peak_mb
from support import sandbox
from support.minio import Minio
from support.node import LITEFS, until
from support.relay import Relay

DELAY_S = 0.04
# The application says when it runs, and when it has made its first write.
APPLICATION = 'echo runs; sqlite3 "$0" ".timeout 60000" "DELETE FROM t WHERE id = 1" && echo wrote; exec sleep 1d'


class Tool:
    def __init__(self, top, minio, name, program):
        self.minio, self.name, self.program = minio, name, program
        self.file, self.config, self.log = top / name / "app.db", top / f"{name}.yml", top / f"{name}.log"
        self.process, self.objects = None, {}

    def start(self, server, script):
        self.config.write_text(json.dumps({"dbs": [{"path": str(self.file), "replica": {
            "url": self.minio.url(self.name), "endpoint": server.endpoint, "region": self.minio.region}}]}))
        words = [self.program, "replicate", "-config", self.config, "-restore-if-db-not-exists",
                 "-exec", f"sh -c '{script}' {self.file}"]
        with self.log.open("ab") as log:
            self.process = subprocess.Popen(words, env=os.environ | server.environment() | {"AWS_CA_BUNDLE": ""},
                                            stdout=subprocess.PIPE, stderr=log, text=True, start_new_session=True)

    def until_said(self, word):
        assert any(line == word + "\n" for line in self.process.stdout), self.log.read_text()

    def end(self, ending):
        pid = self.process.pid
        for each in [pid, *map(int, Path(f"/proc/{pid}/task/{pid}/children").read_text().split())]:
            with contextlib.suppress(ProcessLookupError):
                os.kill(each, ending) if each == pid or ending == signal.SIGKILL else None
        self.process.wait()
        shutil.rmtree(self.file.parent)

    def note_objects(self):
        self.objects = {key: self.minio.get(key) for key in self.minio.list(self.name + "/")}

    def put_objects_back(self):
        """So that no start gains by the one before it."""
        present = self.minio.list(self.name + "/")
        for key in present.keys() - self.objects.keys():
            self.minio.delete(key)
        for key, content in self.objects.items():
            if key not in present or key.endswith("/lease"):
                self.minio.put(key, content)

    def cold_start(self, relay):
        self.put_objects_back()
        began = time.monotonic()
        self.start(relay, APPLICATION)
        figures = {}
        for word in "runs", "wrote":
            self.until_said(word)
            figures[f"{word}_s"] = time.monotonic() - began
        time.sleep(2)
        figures["peak_mb"] = peak_mb(self.process.pid)
        self.end(signal.SIGKILL)
        return figures


def commit_each_second(tools, seconds):
    rows = Rows().stream()
    first = list(itertools.islice(rows, 56_000))
    with contextlib.ExitStack() as stack:
        connections = []
        for tool in tools:
            tool.file.parent.mkdir()
            with connect(create(tool.file, TABLE)) as connection:
                connection.execute("BEGIN")
                connection.executemany(INSERT, first).execute("COMMIT")
            tool.start(tool.minio, "echo runs; exec sleep 1d")
            tool.until_said("runs")
            connections.append(stack.enter_context(connect(tool.file)))
        began = time.monotonic()
        for second in range(seconds):
            row = next(rows)
            for connection in connections:
                connection.execute(INSERT, row)
            time.sleep(max(0, began + second + 1 - time.monotonic()))
    for tool in tools:
        print(json.dumps({"row": "running", "column": tool.name, "database_mb": tool.file.stat().st_size / 1e6,
                          "peak_mb": peak_mb(tool.process.pid)}), flush=True)
        tool.end(signal.SIGKILL)


def compare(row, tools, relay, rounds):
    for tool in tools:
        tool.note_objects()
    samples = [[tool.cold_start(relay) for tool in tools] for _ in range(rounds)]
    for tool, column in zip(tools, zip(*samples)):
        medians = {name: round(statistics.median(sample[name] for sample in column), 2) for name in column[0]}
        print(json.dumps({"row": row, "column": tool.name, **medians}), flush=True)


def run(directory, options):
    with Minio(Path(directory)) as minio, Relay(minio) as relay:
        tools = [Tool(Path(directory), minio, name, program)
                 for name, program in (("litefs", LITEFS), ("litestream", options.litestream))]
        commit_each_second(tools, options.seconds)
        until(lambda: not options.hold or not options.hold.exists())
        relay.delay(DELAY_S)
        compare("after a kill", tools, relay, options.rounds)
        for tool in tools:
            tool.put_objects_back()
            tool.start(minio, APPLICATION)
            tool.until_said("wrote")
            time.sleep(2)
            tool.end(signal.SIGTERM)
        compare("after a stop", tools, relay, options.rounds)
    return 0


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--litestream", default=shutil.which("litestream"), required=not shutil.which("litestream"))
    parser.add_argument("--seconds", type=int, default=3600, help="of commits (3600)")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--hold", type=Path, help="the starts wait while this file exists, as for a busy machine")
    options = parser.parse_args()
    sys.exit(sandbox.run(lambda directory: run(directory, options), needs_fuse=False))


main()
