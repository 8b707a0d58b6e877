"""What files.dir costs, on three raft nodes. Needs root, and wrk.

  responses  writes through the proxy: without files.dir, with it, and with an upload of 20 kB in each
  bulk       storing a large file, beside `litefs import` of a database of the same bytes
  many       a failover and an idle keeper with many files, beside a cluster with one
  busy       the pauses of an application that commits to an LMDB store without a break, and the time of a sync

The sides of each ratio take turns. JSON lines go to standard output.
"""

import argparse
import contextlib
import json
import os
import re
import sqlite3
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from support import host, sandbox
from support.cluster import Cluster
from support.files import files_of, keeper_of
from support.node import Node, new_port, until
from web_sites import ask, until_whole

APPLICATION = Path(__file__).resolve().with_name("files_app.py")
STORE = Path(__file__).resolve().parents[1] / "files/store.py"


@contextlib.contextmanager
def cluster(directory, has_files=True):
    top = Path(tempfile.mkdtemp(dir=directory))
    nodes = Cluster([Node(top, f"node{number}", "serve") for number in range(3)], "raft")
    for node in nodes:
        node.files, node.proxy_port, port = node.directory / "app", new_port(), new_port()
        node.files.mkdir()
        node.configure(serve={"dir": str(node.files)}, durability={"level": "quorum", "at": "response"},
                       proxy={"addr": f":{node.proxy_port}", "target": f"127.0.0.1:{port}"},
                       exec=[{"cmd": f"{sys.executable} -B {APPLICATION} {node.files} {port}", "if-primary": True}])
        node.config["lease"]["raft"] = {"peers": [peer.url for peer in nodes]}
        if has_files:
            node.configure(files={"dir": str(node.files)})
        node.start(wait=False)
    try:
        until(lambda: ask(until_whole(nodes).proxy_port, "POST", "/upload") == 200)
        yield nodes
    finally:
        for node in nodes:
            if node.process:
                host.kill_families(node.process.pid)
                node.end()


def report(name, **figures):
    print(json.dumps({"benchmark": name, **{key: round(value, 3) for key, value in figures.items()}}), flush=True)


def responses(directory, arguments):
    script = Path(directory) / "post.lua"
    script.write_text('wrk.method = "POST"')

    def time_ms(nodes, path):
        said = sandbox.command("wrk", "-t1", "-c1", "-d1s", "-s", script,
                               f"http://127.0.0.1:{until_whole(nodes).proxy_port}{path}")
        assert "Non-2xx" not in said, said
        return 1000 / float(re.search(r"Requests/sec:\s+([\d.]+)", said)[1])

    with cluster(directory, False) as without, cluster(directory) as having:
        rounds = [(time_ms(without, "/"), time_ms(having, "/"), time_ms(having, "/upload"))
                  for _ in range(arguments.rounds)]
    report("responses", row_ms=statistics.median(row for row, _, _ in rounds),
           with_files=statistics.median(having / row for row, having, _ in rounds),
           with_upload=statistics.median(upload / row for row, _, upload in rounds))


def peak_mb(pid):
    return int(re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{pid}/status").read_text())[1]) / 1000


def bulk(directory, arguments):
    file, database = Path(directory) / "large", Path(directory) / "large.db"
    with open(file, "wb") as out, contextlib.closing(sqlite3.connect(database)) as db, db:
        db.execute("CREATE TABLE t(x)")
        for _ in range(arguments.size_mb):
            out.write(chunk := os.urandom(1_000_000))
            db.execute("INSERT INTO t VALUES(?)", [chunk])
    with cluster(directory) as nodes:
        primary, began = until_whole(nodes), time.monotonic()
        primary.output("import", database, "large.db")
        import_s = time.monotonic() - began
    with cluster(directory) as nodes:
        primary, began = until_whole(nodes), time.monotonic()
        file.rename(primary.files / "large")
        primary.output("sync")
        store_s = time.monotonic() - began
        report("bulk", import_s=import_s, store_s=store_s, speed=import_s / store_s,
               keeper_mb=peak_mb(keeper_of(primary)), node_mb=peak_mb(primary.process.pid))


def cpu_s(pid):
    return sum(int(task.read_text().split()[0]) for task in Path(f"/proc/{pid}/task").glob("*/schedstat")) / 1e9


def failover_s(nodes):
    primary = until_whole(nodes)
    until(lambda: all(node.request("/readyz").status == 200 and files_of(node)["lag_ms"] == 0 for node in nodes))
    other, began = next(node for node in nodes if node is not primary), time.monotonic()
    primary.kill()
    until(lambda: ask(other.proxy_port, "POST", "/upload") == 200)
    took_s = time.monotonic() - began
    primary.start(wait=False)
    return took_s


def many(directory, arguments):
    with cluster(directory) as few, cluster(directory) as nodes:
        primary = until_whole(nodes)
        for number in range(arguments.files):
            (primary.files / f"{number % 1000}").mkdir(exist_ok=True)
            (primary.files / f"{number % 1000}/{number}").write_text(str(number))
        primary.output("sync")
        until(lambda: all(files_of(node)["count"] > arguments.files and not files_of(node)["lag_ms"] for node in nodes))
        rounds = [(failover_s(few), failover_s(nodes)) for _ in range(arguments.rounds // 2)]
        until(lambda: all(node.is_ready() and node.request("/readyz").status == 200 for node in nodes))
        primary = until_whole(nodes)
        pids = primary.process.pid, keeper_of(primary)
        time.sleep(5)
        before = sum(map(cpu_s, pids))
        time.sleep(20)
        report("many", failover_s=statistics.median(one for one, _ in rounds),
               with_many_s=statistics.median(other for _, other in rounds),
               idle_percent=(sum(map(cpu_s, pids)) - before) * 5, keeper_mb=peak_mb(pids[1]))


def pauses_ms(pid, until_over):
    """How long the process has been stopped each time, as seen every millisecond."""
    pauses, since = [], None
    while not until_over():
        now = time.monotonic()
        if ") T " in Path(f"/proc/{pid}/stat").read_text():
            since = since or now
        elif since:
            pauses.append((now - since) * 1000)
            since = None
        time.sleep(0.001)
    return pauses


def busy(directory, arguments):
    for size_mb in 25, 250:
        node = Node(Path(tempfile.mkdtemp(dir=directory)), "node", "serve")
        (files := node.directory / "app").mkdir()
        node.environment = {"STORE_KEYS": str(size_mb * 1700)}
        (node.directory / "writer").write_text(
            f"echo $$ > {node.directory}/pid; exec {sys.executable} {STORE} lmdb write {files}/store")
        node.configure(files={"dir": str(files)}, exec=f"sh {node.directory}/writer").start()
        until(lambda acked=node.directory / "acked": acked.exists() and acked.read_text())
        until(lambda node=node: node.litefs("sync").returncode == 0)
        count, began = 3 * arguments.rounds, time.monotonic()
        syncs = subprocess.Popen(f"for i in $(seq {count}); do {node.program} sync -data {node.data} || exit; done",
                                 shell=True, stdout=subprocess.DEVNULL)
        pauses = pauses_ms(int((node.directory / "pid").read_text()), lambda syncs=syncs: syncs.poll() is not None)
        assert syncs.returncode == 0
        report("busy", size_mb=(files / "store/data.mdb").stat().st_size / 1e6, pauses=len(pauses),
               pause_ms=statistics.median(pauses or [0]), longest_pause_ms=max(pauses, default=0),
               sync_s=(time.monotonic() - began) / count, keeper_mb=peak_mb(keeper_of(node)))
        host.kill_families(node.process.pid)
        node.end()


def main():
    benchmarks = {one.__name__: one for one in (responses, bulk, many, busy)}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", choices=benchmarks)
    parser.add_argument("--rounds", type=int, default=11)
    parser.add_argument("--size-mb", type=int, default=1000)
    parser.add_argument("--files", type=int, default=100_000)
    arguments = parser.parse_args()

    def run(directory):
        for name in [arguments.only] if arguments.only else benchmarks:
            benchmarks[name](directory, arguments)
        return 0

    sys.exit(sandbox.run(run, needs_fuse=False))


main()
