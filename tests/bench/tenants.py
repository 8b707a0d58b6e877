"""Three raft nodes with many idle databases: how fast they arrive, and what a change of the primary costs. Needs root.

Each change is timed until a commit on the next primary has reached a quorum. The killed primary's return is timed
until it is ready. JSON lines go to standard output. LITEFS_BIN names another build.
"""

import argparse
import contextlib
import json
import os
import shutil
import sys
import tempfile
import time
from pathlib import Path

from scale import fill
from support import sandbox
from support.cluster import QUORUM, Cluster, start_all
from support.node import Node, insert, until

SETTLE_S = 5
DURABLE = {**QUORUM, "durable": True}


def primary_among(nodes):
    """Asks by a file, as the status of so many databases is costly."""
    while True:
        for node in nodes:
            if node.text(".role") == "primary\n":
                return node
        time.sleep(0.005)


def seconds_of(change, others):
    time.sleep(SETTLE_S)
    os.sync()  # what the last step has left in the page cache would delay the syncs of this one
    began = time.monotonic()
    change()
    primary = primary_among(others)
    primary.output("run", "--", "sqlite3", "-cmd", ".timeout 600000", primary.mount / "0.db", insert(1))
    return round(time.monotonic() - began, 2)


def measure(stack, directory, count):
    top = Path(tempfile.mkdtemp(dir=directory))
    nodes = Cluster([Node(top, f"node{number}", "serve").configure(durability=DURABLE) for number in range(3)], "raft")
    for node in nodes:
        node.config["lease"]["raft"] = {"peers": [peer.url for peer in nodes]}
        stack.callback(lambda node=node: node.process and node.kill())
    first = primary_among(start_all(nodes))
    second, third = (node for node in nodes if node is not first)
    fill(top / "template", 0)
    began = time.monotonic()
    for number in range(count):
        os.rename(shutil.copy(top / "template", top / "next"), first.mount / f"{number}.db")
    for node in second, third:
        until(lambda: time.sleep(count / 20_000) or sum(n.endswith(".db") for n in os.listdir(node.mount)) == count)
    new_per_s = round(count / (time.monotonic() - began))
    handoff_s = seconds_of(lambda: second.output("promote"), [second])
    failover_s = seconds_of(second.kill, [first, third])
    began = time.monotonic()
    second.start(wait=False).output("wait", "-timeout", "1h")
    print(json.dumps({"databases": count, "new_per_s": new_per_s, "handoff_s": handoff_s, "failover_s": failover_s,
                      "return_s": round(time.monotonic() - began, 2)}))


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("counts", nargs="*", type=int, default=[10, 1000, 10_000], help="default: %(default)s")
    options = parser.parse_args()

    def run(directory):
        for count in options.counts:
            with contextlib.ExitStack() as stack:
                measure(stack, directory, count)
        return 0

    return sandbox.run(run, needs_fuse=False)


if __name__ == "__main__":
    sys.exit(main())
