"""Whether the recommended set-up levels off: three nodes from `litefs init`, with files, a feed and a backup in MinIO.

A client writes 20 times a second. Each minute the primary freezes for ten seconds, hands off or is killed, in turn. The
first node is never killed, so that its leaks add up. JSON lines go to standard output. Needs root.
"""

import argparse
import contextlib
import http.server
import itertools
import json
import os
import re
import shutil
import sqlite3
import sys
import threading
import time
from pathlib import Path

from support import host, sandbox
from support.files import keeper_of
from support.minio import Minio
from support.node import LITEFS, Node, new_port, until
from web_sites import ask, until_whole

APPLICATION = Path(__file__).resolve().with_name("soak_app.py")


class Hook(http.server.BaseHTTPRequestHandler):
    rows, snapshots = set(), []

    def do_POST(self):
        for event in json.loads(self.rfile.read(int(self.headers["Content-Length"]))):
            if event["op"] == "insert":
                self.rows.add(event["rowid"])
            elif event["op"] == "snapshot":
                self.snapshots.append(event)
        self.wfile.write(b"HTTP/1.0 200 OK\r\n\r\n")


class Writer(threading.Thread):
    def __init__(self, ports):
        super().__init__(daemon=True)
        self.ports, self.confirmed, self.failed, self.is_over = ports, set(), 0, threading.Event()

    def run(self):
        for number, port in enumerate(itertools.cycle(self.ports), 1):
            if self.is_over.wait(0.05):
                return
            status = ask(port, "POST", f"/{number}")
            self.confirmed.update([number] * (status == 200))
            self.failed += status not in (200, "ConnectionRefusedError")


def configure(top, minio, hook_port):
    nodes = [Node(top, f"node{number}", "serve") for number in (1, 2, 3)]
    ports, app_port = [new_port() for _ in nodes], new_port()
    files = nodes[0].directory / "app"  # `init` gives the other nodes such a folder
    files.mkdir(parents=True)
    os.environ.update(minio.environment(), PROGRAM=str(LITEFS), HOOK=f"http://127.0.0.1:{hook_port}/")
    sandbox.command(LITEFS, "init", "-dir", top, *(f"localhost:{node.port}" for node in nodes), "-app-dir", files,
                    "-backup", minio.url("soak"), "-encrypt", "-listen", f"127.0.0.1:{ports[0]}",
                    "-target", f"127.0.0.1:{app_port}", "--", sys.executable, "-B", APPLICATION, str(app_port))
    for node in nodes:
        node.adopt(node.config_file)
        # The machines share one network, so a frozen application would keep its successor from the port.
        text = re.sub(rf"\b{app_port}\b", str(new_port()), node.config_file.read_text())
        node.config_file.write_text(text + "\nchanges:\n  databases: [app.db]\n")
    return nodes, ports


def usage(pid):
    status = Path(f"/proc/{pid}/status").read_text()
    return {"heap_mb": round(int(re.search(r"RssAnon:\s*(\d+)", status)[1]) / 1000, 1),
            "descriptors": len(os.listdir(f"/proc/{pid}/fd")), "threads": len(os.listdir(f"/proc/{pid}/task"))}


def report(minute, nodes, writer):
    first = nodes[0]
    print(json.dumps({"minute": minute, "role": first.status()["role"], "node": usage(first.process.pid),
                      "keeper": usage(until(lambda: keeper_of(first))),
                      "kept": [len(json.loads(node.output("kept", "list", "-json"))["kept"]) for node in nodes],
                      "data_mb": int(sandbox.command("du", "-sm", first.data).split()[0]),
                      "confirmed": len(writer.confirmed), "failed": writer.failed}), flush=True)


def fail_over(minute, nodes):
    primary = until_whole(nodes)
    if minute % 3 == 1:
        with host.paused(primary.process.pid):
            time.sleep(10)
    elif minute % 3 == 2 or primary is nodes[0]:
        primary.output("handoff")
    else:
        host.kill_families(primary.process.pid)
        primary.end()
        time.sleep(10)
        primary.start(wait=False)


def count_missing(top, primary, confirmed):
    """How many confirmed rows and uploads each copy lacks."""
    def in_database(path):
        with contextlib.closing(sqlite3.connect(path)) as db:
            return len(confirmed - {number for number, in db.execute("SELECT n FROM t")})

    primary.output("backup", "sync")
    primary.output("restore", "app.db", top / "restored.db")
    files, newest = primary.directory / "app", {number % 100: number for number in sorted(confirmed)}
    until(lambda: max(confirmed) in Hook.rows)
    uploads = sum(int((files / "uploads" / str(name)).read_bytes().split()[0]) < last for name, last in newest.items())
    return {"database": in_database(files / "app.db"), "backup": in_database(top / "restored.db"),
            "webhook": len(confirmed - Hook.rows), "uploads": uploads}


def soak(directory):
    top, hook = Path(directory), http.server.ThreadingHTTPServer(("127.0.0.1", new_port()), Hook)
    threading.Thread(target=hook.serve_forever, daemon=True).start()
    with Minio() as minio:
        nodes, ports = configure(top, minio, hook.server_port)
        writer = Writer(ports)
        try:
            for node in nodes:
                node.start(wait=False)
            until_whole(nodes)
            writer.start()
            began = time.monotonic()
            for minute in range(1, arguments.minutes + 1):
                time.sleep(max(0, began + 60 * minute - 30 - time.monotonic()))
                fail_over(minute, nodes)
                time.sleep(max(0, began + 60 * minute - time.monotonic()))
                report(minute, nodes, writer)
            writer.is_over.set()
            writer.join()
            missing = count_missing(top, until_whole(nodes), writer.confirmed)
            print(json.dumps({"missing": missing, "snapshots": len(Hook.snapshots)}), flush=True)
            return int(any(missing.values()))
        finally:
            for node in nodes:
                if arguments.logs:
                    shutil.copy(node.log, arguments.logs / f"{node.name}.log")
                if node.process:
                    host.kill_families(node.process.pid)


parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
parser.add_argument("--minutes", type=int, default=60)
parser.add_argument("--logs", type=Path, help="a directory for the nodes' logs")
arguments = parser.parse_args()
sys.exit(sandbox.run(soak, needs_fuse=False))
