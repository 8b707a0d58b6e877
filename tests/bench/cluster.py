"""Measures three raft nodes with default settings on loopback, in WAL with synchronous=NORMAL. Needs root.

  failover   from SIGKILL of the primary to the end of the first commit on another node
  handoff    the longest time without a commit around `litefs handoff`
  quorum     commits of one row: by one writer, and in eight databases at once
  floor      one writer's quorum commits, in turns with bare processes that pass the same messages (quorum_floor.cc)

For the first two a writer on each node tries every millisecond, with its connection open. JSON lines go to standard
output, a table to standard error. The data lies below TMPDIR. LITEFS_BIN and LITEFS_EXTENSION name another build.
"""

import argparse
import contextlib
import json
import random
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from support import sandbox
from support.application_node import ApplicationNode, limit_time
from support.cluster import Cluster
from support.node import LITEFS, until

HERE = Path(__file__).resolve().parent
# Of undisturbed writing around each event.
CALM_S = 0.3
LOG_LINES_MAX = 30
FLOOR = Path(LITEFS).parents[1] / "tests/bench/litefs-quorum-floor"
FLOOR_ROUNDS = 9


def report(bench, door, durability, samples_ms, **figures):
    ordered = sorted(samples_ms)
    figures.update(count=len(ordered), median_ms=statistics.median(ordered),
                   p99_ms=ordered[round(0.99 * (len(ordered) - 1))], worst_ms=ordered[-1])
    figures = {key: round(value, 3) for key, value in figures.items()}
    print(json.dumps({"bench": bench, "door": door, "durability": durability, **figures}))
    print(f"{bench:9}{door:6}{durability:7}", *(f"{key} {value:<8g}" for key, value in figures.items()),
          file=sys.stderr)


@contextlib.contextmanager
def running_cluster(directory, door, durability):
    top = Path(tempfile.mkdtemp(dir=directory))
    cluster = Cluster([ApplicationNode(top, number, door, HERE / "cluster_writer.py") for number in range(3)], "raft")
    limit_time()
    try:
        for node in cluster:
            node.configure(durability={"level": durability}).start()
        until(cluster.has_all_voters)
        yield cluster
    except AssertionError:
        for node in cluster:
            print(f"---- {node.name}", *node.log_lines()[-LOG_LINES_MAX:], sep="\n", file=sys.stderr)
        raise
    for node in cluster:
        node.begin_end(signal.SIGKILL)
        node.join()


class Probes:
    """The writers of all nodes, and the times of their commits since the last calm()."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.commits = []  # (time, node)
        self.start(*cluster)

    def start(self, *nodes):
        for node in nodes:
            node.application.stdin.write(b"probe\n")
        for node in nodes:
            until(lambda: any("ready" in event for event in node.new_events()))

    def first_commit(self, since, but_on=None):
        def look():
            for node in self.cluster:
                self.commits += [(event["committed"], node) for event in node.new_events()]
            return min((at for at, node in self.commits if at > since and node is not but_on), default=None)

        return until(look)

    def calm(self):
        """Returns the primary of a whole cluster, at a moment that is not tied to its heartbeats."""
        self.commits = []
        until(lambda: len(self.cluster.primary().status()["peers"]) == 2)
        until(self.cluster.has_all_voters)
        self.first_commit(time.monotonic())
        time.sleep(random.uniform(CALM_S, 2 * CALM_S))
        return self.cluster.primary()


def failover(cluster, options):
    probes, samples_ms = Probes(cluster), []
    for _ in range(options.rounds):
        primary = probes.calm()
        start = time.monotonic()
        primary.begin_end(signal.SIGKILL)
        samples_ms.append(1000 * (probes.first_commit(start, but_on=primary) - start))
        primary.join().start()
        probes.start(primary)
    yield {"samples_ms": samples_ms}


def handoff(cluster, options):
    probes, samples_ms, refused = Probes(cluster), [], 0
    for _ in range(options.rounds):
        primary = probes.calm()
        start = time.monotonic()
        refused += primary.begin_handoff(cluster[primary.number - 1]).wait() != 0
        probes.first_commit(time.monotonic() + CALM_S)
        times = sorted(at for at, _ in probes.commits)
        samples_ms.append(1000 * max(later - earlier for earlier, later in zip(times, times[1:]) if later > start))
    yield {"samples_ms": samples_ms, "refused": refused}


def flood(cluster, databases, seconds):
    primary = cluster.primary()
    primary.application.stdin.write(f"flood {databases} {seconds}\n".encode())
    [result] = until(primary.new_events)
    samples_ms = result["latencies_ms"]
    return {"samples_ms": samples_ms, "databases": databases, "commits_per_s": len(samples_ms) / result["seconds"]}


def quorum(cluster, options):
    for databases in (1, 8):
        yield flood(cluster, databases, options.seconds)


def floor(cluster, options):
    """On a mount, the header and the page of a frame are a request each."""
    seconds, calls = options.seconds / FLOOR_ROUNDS, 2 if cluster[0].way == "mount" else 0
    ours, bare, threaded = [], [], []
    for _ in range(FLOOR_ROUNDS):
        ours.append(flood(cluster, 1, seconds))
        for threads, rates in enumerate([bare, threaded], 1):
            words = [FLOOR, cluster[0].directory, calls, threads, seconds]
            rates.append(float(subprocess.check_output(list(map(str, words)))))
    rates = [each["commits_per_s"] for each in ours]
    yield {"samples_ms": [sample for each in ours for sample in each["samples_ms"]],
           "commits_per_s": statistics.median(rates), "floor_per_s": statistics.median(bare),
           "times_floor": statistics.median(one / other for one, other in zip(bare, rates)),
           "threaded_floor_per_s": statistics.median(threaded),
           "times_threaded_floor": statistics.median(one / other for one, other in zip(threaded, rates))}


BENCHES = {"failover": failover, "handoff": handoff, "quorum": quorum, "floor": floor}


def measure(options, directory):
    for name in options.only:
        for door in options.doors:
            for durability in ["quorum"] if name in ("quorum", "floor") else ["async", "quorum"]:
                with running_cluster(directory, door, durability) as cluster:
                    for figures in BENCHES[name](cluster, options):
                        report(name, door, durability, **figures)
    return 0


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("--only", nargs="+", choices=BENCHES, default=BENCHES)
    add("--doors", nargs="+", choices=["vfs", "mount"], default=["vfs", "mount"])
    add("--rounds", type=int, default=50, help="of failover and handoff (50)")
    add("--seconds", type=float, default=5, help="of each run of quorum or floor (5)")
    options = parser.parse_args()
    return sandbox.run(lambda directory: measure(options, directory))


if __name__ == "__main__":
    sys.exit(main())
