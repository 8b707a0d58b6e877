"""What an ordinary bad day costs a web application under litefs, beside the same application alone. Needs root.

  busy            32 clients keep all cores busy
  quota           each machine has 5 ms of CPU in 80 ms, and four clients keep the application busy
  pauses          the application's machine stands still for 0.5 to 2 s, every 6 s
  databases       10,000 databases are added
  bucket-away     the bucket closes each connection
  bucket-hangs    the bucket answers nothing
  bucket-start    the application is stopped, and started again while the bucket is away
  disk-hangs, disk-full, disk-read-only   that happens to the disk of the application's machine
  link            a link to an unused database appears among the databases

The rows of the bucket run `litefs replicate`, and need MinIO. The others run three nodes as `litefs init` configures
them. One client writes and one reads, each 20 times a second, and they give a request 60 s. `errors` counts the failed
requests of all clients, and `elections` is how far the epoch has risen. A gap that lasts to the row's end is as long as
the row. JSON lines go to standard output, a table to standard error. The data lies below TMPDIR.
"""

import argparse
import collections
import concurrent.futures
import contextlib
import itertools
import json
import os
import shutil
import sqlite3
import sys
import threading
import time
from pathlib import Path
from typing import Callable, NamedTuple

from support import host, sandbox
from support.application_node import limit_time
from support.minio import Minio
from support.node import LITEFS
from support.relay import Relay
from web_sites import Alone, Client, Replicated, Standby

QUOTA_MS, PERIOD_MS = 5, 80
PAUSES_S, PAUSE_EVERY_S = (0.5, 1, 2), 6
DISK_MB = 200
# How long the requests that are under way at the end may take. They count as errors if they fail by then.
DRAIN_S = 5


class Trial:
    """One row on one site. What a fault adds to `undo` ends with the trial."""

    def __init__(self, site, options, relay, undo):
        self.site, self.options, self.relay, self.undo = site, options, relay, undo
        self.clients, self.own_restarts = [], 0
        self.is_over = threading.Event()

    def add_client(self, *request, **pause):
        self.clients.append(Client(self.site.port, *request, **pause))
        return self.clients[-1]


def busy(trial, clients=32):
    for _ in range(clients):
        trial.add_client("GET", "/busy", pause_s=0)


def quota(trial):
    for node in trial.site.nodes:
        group = trial.undo.enter_context(contextlib.closing(host.CpuGroup()))
        group.add(node.process.pid)
        group.limit(QUOTA_MS, PERIOD_MS)
    busy(trial, clients=4)


def pauses(trial):
    for pause_s in itertools.cycle(PAUSES_S):
        site = trial.site
        node = next((node for node in site.nodes if node.status().get("role") == "primary"), site.active)
        with host.paused(node.process.pid):
            time.sleep(pause_s)
        if trial.is_over.wait(PAUSE_EVERY_S - pause_s):
            return


def make_database(path):
    with contextlib.closing(sqlite3.connect(path)) as db:
        db.executescript("PRAGMA journal_mode=WAL; CREATE TABLE t(x)")
    return path


def databases(trial):
    top = trial.site.top
    seed = make_database(top / "seed.db")
    for number in range(trial.options.databases):
        os.rename(shutil.copy(seed, top / "new.db"), trial.site.active.mount / f"tenant{number}.db")


def bucket_away(trial):
    trial.relay.down()


def bucket_hangs(trial):
    trial.relay.hold()


def bucket_start(trial):
    trial.site.stop()
    trial.relay.down()
    trial.site.start(trial.site.active)
    trial.own_restarts = 1


def disk_hangs(trial):
    trial.undo.enter_context(trial.site.disks[trial.site.active].hung())


def disk_full(trial):
    """As by a log file, which takes any room that becomes free."""
    while True:
        host.fill_disk(trial.site.active.data / "ballast")
        if trial.is_over.wait(0.2):
            return


def disk_read_only(trial):
    trial.site.disks[trial.site.active].turn_read_only()


def link(trial):
    (trial.site.active.mount / "archive.db").symlink_to(make_database(trial.site.top / "archive.db"))


class Row(NamedTuple):
    fault: Callable  # runs in a thread of its own
    has_bucket: bool = False
    disk_mb: int = 0


ROWS = {"busy": Row(busy), "quota": Row(quota), "pauses": Row(pauses), "databases": Row(databases),
        "bucket-away": Row(bucket_away, has_bucket=True), "bucket-hangs": Row(bucket_hangs, has_bucket=True),
        "bucket-start": Row(bucket_start, has_bucket=True), "disk-hangs": Row(disk_hangs, disk_mb=DISK_MB),
        "disk-full": Row(disk_full, disk_mb=DISK_MB), "disk-read-only": Row(disk_read_only, disk_mb=DISK_MB),
        "link": Row(link)}


def run_trial(row, site, options, relay):
    """Returns the figures."""
    starts, epoch = site.starts(), site.epoch()
    with contextlib.ExitStack() as undo, concurrent.futures.ThreadPoolExecutor(1) as thread:
        trial = Trial(site, options, relay, undo)
        writer, reader = trial.add_client("POST"), trial.add_client("GET")
        start, fault = time.monotonic(), thread.submit(row.fault, trial)
        time.sleep(options.seconds)
        end = time.monotonic()
        for each in trial, *trial.clients:
            each.is_over.set()
        for client in trial.clients:
            client.join(max(end + DRAIN_S - time.monotonic(), 0))
        errors = collections.Counter(str(error) for client in trial.clients for error in client.errors)
        fault.result()
        restarts = site.starts() - starts - trial.own_restarts
    elections = site.epoch() - epoch  # a node with a hung disk might not have answered
    return {"errors": errors.total(), "restarts": max(restarts, 0), "elections": max(elections, 0),
            "write_gap_s": round(writer.longest_gap_s(start, end), 2),
            "read_gap_s": round(reader.longest_gap_s(start, end), 2),
            "writes": sum(start < at < end for at in writer.successes), "errors_by_kind": errors}


def measure_row(name, options, directory):
    row = ROWS[name]
    for is_alone in True, False:
        limit_time()
        with contextlib.ExitStack() as stack:
            relay = stack.enter_context(Relay(stack.enter_context(Minio(directory)))) if row.has_bucket else None
            site = (Alone(directory, row.disk_mb) if is_alone
                    else Replicated(directory, options.program, relay) if row.has_bucket
                    else Standby(directory, options.program, row.disk_mb))
            if options.logs:
                stack.callback(site.keep_logs, options.logs / f"{name}-{site.name}")
            figures = run_trial(row, stack.enter_context(site), options, relay)
        print(json.dumps({"bench": "bad-day", "row": name, "site": site.name, "seconds": options.seconds, **figures}))
        kinds = figures.pop("errors_by_kind")
        print(f"{name:15}{site.name:10}", *(f"{key} {value:<6g}" for key, value in figures.items()),
              *(f"{kind}:{count}" for kind, count in kinds.items()), file=sys.stderr)


def measure(options, directory):
    for name in options.only:
        measure_row(name, options, directory)
    return 0


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("--only", nargs="+", choices=ROWS, default=ROWS, metavar="ROW")
    add("--seconds", type=float, default=60, help="of each row on each site (60)")
    add("--databases", type=int, default=10_000, help="that the row 'databases' adds (10000)")
    add("--program", type=os.path.abspath, default=LITEFS, help="litefs (LITEFS_BIN, or that in build)")
    add("--logs", type=Path, metavar="DIR", help="keep the nodes' logs there")
    options = parser.parse_args()
    if not os.access(options.program, os.X_OK):
        parser.error(f"{options.program} is no program")
    return sandbox.run(lambda directory: measure(options, directory), needs_fuse=False)


if __name__ == "__main__":
    sys.exit(main())
