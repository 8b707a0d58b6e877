"""One-row commits that wait for two of three nodes, beside PostgreSQL's and dqlite's. Needs root.

  unsynced  one writer and eight, where no node syncs
  synced    the same where all do
  distant   64 writers, with 20 ms between the nodes

The contenders take turns. JSON lines with medians go to standard output: commits a second, the slowest commit, the
WAL's size, the machine's context switches for one commit, and the memory of all nodes. It needs Debian's postgresql
and libdqlite0. LITEFS_BIN, LITEFS_EXTENSION and LITEFS_WRITERS name other builds.
"""

import argparse
import asyncio
import contextlib
import json
import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path

import dqlite
from durability import delay_line
from postgres import in_turns, memory_mb, postgres_pids, postgres_tool, start_postgres
from support import sandbox
from support.cluster import QUORUM, Cluster, patient, start_all
from support.network import in_thread
from support.node import EXTENSION, TOP, Node, new_port

WRITERS = os.environ.get("LITEFS_WRITERS", TOP / "build/tests/bench/litefs-writers")
PIPES = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True, "bufsize": 1}
FIGURES = "per_s", "slowest_ms", "wal_mb", "wakeups", "memory_mb"


def wakeups():
    """Of the whole machine, which also counts the threads and processes that have ended. Preemptions count too."""
    return int(re.search(r"^ctxt (\d+)", Path("/proc/stat").read_text(), re.MULTILINE)[1])


class WriterNode(Node):
    """A node in the process of litefs-writers."""

    def command(self, flags):
        self.environment["LITEFS_CONFIG"] = str(self.config_file)
        return [WRITERS, "app.db", EXTENSION]

    def start(self, wait=False):
        return super().start(False, **PIPES)


class Ours:
    """`way`: vfs, or serve with a process for each writer."""

    def __init__(self, stack, directory, way, is_distant=False, **durability):
        top = Path(tempfile.mkdtemp(dir=directory))
        self.stack, self.programs = stack, []
        self.nodes = [(WriterNode if way == "vfs" else Node)(top, f"node{number}", way) for number in range(3)]
        for node in self.nodes:
            node.configure(durability={**QUORUM, "timeout": "1m", **durability})
            stack.callback(lambda node=node: node.process and node.kill())
            if is_distant:
                in_thread(asyncio.run, delay_line(port := new_port(), node.port))
                node.url = f"http://127.0.0.1:{port}"
                node.configure(lease={"advertise-url": node.url})
        cluster = patient(Cluster(self.nodes, "raft"), "3s")
        self.primary = start_all(cluster).primary()
        self.ask(self.primary.process if way == "vfs" else self.program(0), 1, 0.1).readline()

    def program(self, number):
        if number == len(self.programs):
            node = self.primary
            words = [node.program, "run", "-config", node.config_file, "--", WRITERS, node.mount / "app.db"]
            self.programs.append(self.stack.enter_context(subprocess.Popen(words, **PIPES)))
            self.ask(self.programs[-1], 1, 0.01).readline()
        return self.programs[number]

    @staticmethod
    def ask(process, writers, seconds):
        print(writers, seconds, file=process.stdin)
        return process.stdout

    def measure(self, writers, seconds):
        if self.programs:
            answers = [self.ask(program, 1, seconds) for program in list(map(self.program, range(writers)))]
        else:
            answers = [self.ask(self.primary.process, writers, seconds)]
        rates, slowest, wal_bytes = zip(*(map(float, answer.readline().split()) for answer in answers))
        return sum(rates), max(slowest), max(wal_bytes) / 1e6

    def pids(self):
        return [node.process.pid for node in self.nodes] + [program.pid for program in self.programs]


class Postgres:
    def __init__(self, stack, directory, syncs):
        self.top = Path(tempfile.mkdtemp(dir=directory))
        self.place = ["-h", "127.0.0.1", "-p", str(start_postgres(stack, self.top, syncs)), "-U", "postgres"]
        sandbox.command(postgres_tool("psql"), *self.place, "-c", "CREATE TABLE t(id serial PRIMARY KEY, x text)")
        (self.top / "insert.sql").write_text("INSERT INTO t(x) VALUES(repeat('x', 100));")

    def measure(self, writers, seconds):
        words = [*self.place, "-n", "-M", "prepared", "-c", writers, "-T", seconds, "-lf", "insert.sql", "postgres"]
        said = subprocess.check_output([postgres_tool("pgbench"), *map(str, words)], cwd=self.top, text=True)
        log, = self.top.glob("pgbench_log.*")
        slowest_us = max(int(line.split()[2]) for line in log.read_text().splitlines())
        log.unlink()
        return float(re.search(r"tps = ([\d.]+)", said)[1]), slowest_us / 1000, 0

    def pids(self):
        return postgres_pids(self.top)


class Dqlite:
    def __init__(self, stack, directory):
        ports = [new_port() for _ in range(3)]
        self.nodes = [stack.enter_context(subprocess.Popen(
            [sys.executable, dqlite.__file__, str(number), str(port), tempfile.mkdtemp(dir=directory)], **PIPES))
            for number, port in enumerate(ports, 1)]
        for node in self.nodes:
            stack.callback(node.kill)
            node.stdout.readline()
        for number, port in enumerate(ports[1:], 2):
            dqlite.Client(ports[0]).add_voter(number, port)
        self.clients = [dqlite.Client(ports[0]).prepare() for _ in range(8)]

    def measure(self, writers, seconds):
        return *dqlite.measure(self.clients[:writers], seconds), 0

    def pids(self):
        return [node.pid for node in self.nodes]


def compare(bench, contenders, writers, options):
    def measure(name):
        before = wakeups()
        per_s, slowest_ms, wal_mb = contenders[name].measure(writers, options.seconds)
        woken = (wakeups() - before) / (per_s * options.seconds)
        return per_s, slowest_ms, wal_mb, woken, sum(map(memory_mb, contenders[name].pids()))

    for name, medians in in_turns(options.rounds, contenders, measure).items():
        figures = {figure: round(value, 1) for figure, value in zip(FIGURES, medians)}
        print(json.dumps({"bench": f"{bench}_{writers}", "contender": name, **figures}), flush=True)


def near(stack, directory, options, syncs):
    durable = {"durable": "true"} if syncs else {}
    contenders = {"vfs_group": Ours(stack, directory, "vfs", at="group", **durable),
                  "vfs_commit": Ours(stack, directory, "vfs", **durable),
                  "serve_commit": Ours(stack, directory, "serve", **durable),
                  "postgres": Postgres(stack, directory, syncs)}
    if syncs:
        contenders["dqlite"] = Dqlite(stack, directory)
    for writers in 1, 8:
        compare("synced" if syncs else "unsynced", contenders, writers, options)


def distant(stack, directory, options):
    contenders = {f"vfs_{at}": Ours(stack, directory, "vfs", True, at=at) for at in ("group", "commit")}
    compare("distant", contenders, 64, options)


BENCHES = {"unsynced": lambda *given: near(*given, False), "synced": lambda *given: near(*given, True),
           "distant": distant}


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", nargs="+", choices=BENCHES, default=BENCHES)
    parser.add_argument("--rounds", type=int, default=5, help="default: %(default)s")
    parser.add_argument("--seconds", type=int, default=2, help="of a round; default: %(default)s")
    options = parser.parse_args()

    def run(directory):
        Path(directory).chmod(0o755)
        for name in options.only:
            with contextlib.ExitStack() as stack:
                BENCHES[name](stack, directory, options)
        return 0

    return sandbox.run(run, needs_fuse=False)


if __name__ == "__main__":
    sys.exit(main())
