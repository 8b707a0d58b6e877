"""How long a failed primary stops the writes of three raft nodes with default settings. Needs root.

  kill      SIGKILL ends the process of the primary's node, and no other
  silence   all processes of the primary's machine stand still

  commit    until the first commit on another node, where a writer with an open connection tries every millisecond
  http      the longest time between two successful writes of an HTTP client, under active and standby as `litefs init`
            configures it. That includes the application's start, which `application_start_ms` gives for it alone

Several programs take turns in each round, so other load affects all alike. JSON lines go to standard output, a table to
standard error. The data lies below TMPDIR.
"""

import argparse
import contextlib
import itertools
import json
import os
import random
import signal
import sqlite3
import statistics
import sys
import tempfile
import time
from pathlib import Path

from support import host, sandbox
from support.application_node import limit_time
from support.cluster import Cluster, write
from support.node import LITEFS, Node, until
from web_sites import Alone, Client, Standby, ask, until_whole

PROBE_PAUSE_S, CLIENT_PAUSE_S = 0.001, 0.01
INSERT = "INSERT INTO t VALUES(randomblob(100))"


@contextlib.contextmanager
def kill(node):
    """What the node leaves behind has to end by itself, and is killed only after the measurement."""
    others = host.family(node.process.pid)[1:]
    node.process.kill()
    yield
    node.end()
    host.signal_all(others, signal.SIGKILL)


@contextlib.contextmanager
def silence(node):
    host.stop_families(node.process.pid)
    yield
    host.kill_families(node.process.pid)
    node.end()


FAULTS = {"kill": kill, "silence": silence}


class Commits:
    def __init__(self, directory, program, options, stack):
        top = Path(tempfile.mkdtemp(dir=directory))
        self.nodes = Cluster([Node(top, f"node{number}", options.door) for number in range(3)], "raft")
        for node in self.nodes:
            node.program = program
            del node.config["lease"]["raft"]["election-timeout"]  # the tests' short one
            node.configure(durability={"level": options.durability}).start(wait=False)
        stack.callback(self.close)
        until_whole(self.nodes)
        write(self.nodes, "app.db", "PRAGMA journal_mode=WAL", "CREATE TABLE IF NOT EXISTS t(x)")

    def close(self):
        for node in self.nodes:
            if node.process:
                host.kill_families(node.process.pid)
                node.end()

    def measure(self, fault):
        primary = write(self.nodes, "app.db", INSERT)
        with contextlib.ExitStack() as stack:
            writers = []
            for node in set(self.nodes) - {primary}:
                node.reach(primary, "app.db")
                writers.append(stack.enter_context(contextlib.closing(node.connect("app.db"))))
                writers[-1].executescript("PRAGMA synchronous=NORMAL; SELECT count(*) FROM t; PRAGMA busy_timeout=0")
            start = time.monotonic()
            with fault(primary):
                for writer in itertools.cycle(writers):
                    with contextlib.suppress(sqlite3.OperationalError):
                        writer.execute(INSERT)
                        break
                    time.sleep(PROBE_PAUSE_S / len(writers))
                seconds = time.monotonic() - start
        primary.start(wait=False)
        until_whole(self.nodes)
        return seconds, 0


class Requests:
    def __init__(self, directory, program, options, stack):
        self.site = stack.enter_context(Standby(directory, program))

    def measure(self, fault):
        site = self.site
        site.settle()
        client = Client(site.port, "POST", pause_s=CLIENT_PAUSE_S)
        until(lambda: client.successes)
        start, starts = client.successes[-1], site.starts()
        with fault(site.active):
            until(lambda: site.starts() > starts)
            started = time.monotonic()
            until(lambda: client.successes[-1] > started)
            client.is_over.set()
            client.join()
        site.start(site.active)
        site.settle()
        return client.longest_gap_s(start, client.successes[-1]), len(client.errors)


VIEWS = {"commit": Commits, "http": Requests}


def application_start_ms(directory):
    with Alone(directory) as site:
        site.stop()
        start = time.monotonic()
        site.start(site.active)
        while ask(site.port, "POST") != 200:
            time.sleep(PROBE_PAUSE_S)
        return 1000 * (time.monotonic() - start)


def report(view, fault, program, samples, **figures):
    times_ms = sorted(1000 * seconds for seconds, _ in samples)
    figures = {"count": len(times_ms), "best_ms": times_ms[0], "median_ms": statistics.median(times_ms),
               "worst_ms": times_ms[-1], **figures}
    if view == "http":
        figures["errors"] = sum(errors for _, errors in samples)
    figures = {key: round(value) for key, value in figures.items()}
    print(json.dumps({"bench": "failover", "until": view, "fault": fault, "program": program, **figures}))
    print(f"{view:7}{fault:8}", *(f"{key} {value:<6}" for key, value in figures.items()), program, file=sys.stderr)


def measure(options, directory):
    for view in options.until:
        limit_time()
        figures = {"application_start_ms": application_start_ms(directory)} if view == "http" else {}
        with contextlib.ExitStack() as stack:
            clusters = [VIEWS[view](directory, program, options, stack) for program in options.programs]
            for fault in options.faults:
                samples = {cluster: [] for cluster in clusters}
                for _ in range(options.rounds):
                    limit_time()
                    time.sleep(options.calm)
                    for cluster in clusters:
                        time.sleep(random.uniform(0, 1))  # so that the fault is not tied to the heartbeats
                        samples[cluster].append(cluster.measure(FAULTS[fault]))
                for program, cluster in zip(options.programs, clusters):
                    report(view, fault, program, samples[cluster], **figures)
    return 0


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("programs", nargs="*", type=os.path.abspath, default=[LITEFS], help="litefs (LITEFS_BIN, or that in build)")
    add("--faults", nargs="+", choices=FAULTS, default=FAULTS)
    add("--until", nargs="+", choices=VIEWS, default=VIEWS)
    add("--rounds", type=int, default=10, help="of each fault (10)")
    add("--calm", type=float, default=6, help="seconds before each round, in which a restarted node settles (6)")
    add("--door", choices=["serve", "mount"], default="serve", help="for 'commit' (serve)")
    add("--durability", choices=["async", "quorum"], default="quorum", help="for 'commit' (quorum)")
    options = parser.parse_args()
    for program in options.programs:
        if not os.access(program, os.X_OK):
            parser.error(f"{program} is no program")
    if options.rounds < 1:
        parser.error("--rounds is at least 1")
    return sandbox.run(lambda directory: measure(options, directory), needs_fuse=options.door == "mount")


if __name__ == "__main__":
    sys.exit(main())
