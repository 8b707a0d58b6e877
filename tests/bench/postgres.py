"""A Node.js application as `litefs init` sets it up on three nodes, on PostgreSQL with two standbys (without and behind
HAProxy), and unreplicated behind HAProxy. Both clusters wait until the primary and one copy have synced a write.
Needs root.

It needs Debian's postgresql, haproxy and wrk, Node.js 26, and the npm package pg in NODE_PATH. The contenders take
turns. JSON lines with medians go to standard output. LITEFS_BIN names another build.
"""

import argparse
import contextlib
import json
import re
import shutil
import statistics
import subprocess
import sys
import tempfile
from pathlib import Path

from support import sandbox
from support.node import LITEFS, new_port, until
from web_sites import Standby, ask

APPLICATION = ["node", str(Path(__file__).resolve().with_name("postgres_app.js"))]
POSTGRES_SETTINGS = """
listen_addresses = '127.0.0.1'
unix_socket_directories = ''
synchronous_standby_names = 'ANY 1 (*)'
"""
UNSYNCED = """
fsync = off
synchronous_commit = remote_write
"""
HAPROXY_SETTINGS = """
global
  nbthread 1
defaults
  mode http
  timeout connect 5s
  timeout client 30s
  timeout server 30s
listen application
  bind 127.0.0.1:{port}
  server only 127.0.0.1:{target}
"""
MILLISECONDS = {"us": 0.001, "ms": 1, "s": 1000}


class NodeStandby(Standby):
    def application(self, database):
        return [*APPLICATION, str(self.app_port), database]


def spawn(stack, *words):
    process = stack.enter_context(subprocess.Popen(list(map(str, words)), stdout=subprocess.DEVNULL))
    stack.callback(process.terminate)
    return process.pid


def memory_mb(pid):
    """With its descendants, which may be ending."""
    with contextlib.suppress(OSError, TypeError):
        tasks = Path(f"/proc/{pid}/task").iterdir()
        children = [child for task in tasks for child in (task / "children").read_text().split()]
        own_kb = re.search(r"^Pss:\s+(\d+)", Path(f"/proc/{pid}/smaps_rollup").read_text(), re.MULTILINE)[1]
        return int(own_kb) / 1000 + sum(map(memory_mb, children))
    return 0


def postgres_pids(directory):
    return [file.read_text().split()[0] for file in Path(directory).glob("*/*/postmaster.pid")]


def postgres_tool(name):
    return max(Path("/usr/lib/postgresql").glob(f"*/bin/{name}"))


def start_postgres(stack, directory, syncs):
    """Returns the primary's port."""
    top, ports = Path(tempfile.mkdtemp(dir=directory)), [new_port() for _ in range(3)]
    Path(directory).chmod(0o755)
    shutil.chown(top, "postgres")

    def run(tool, *words):
        subprocess.run([postgres_tool(tool), *map(str, words)], user="postgres", cwd=top, check=True,
                       stdout=subprocess.DEVNULL)

    run("initdb", "--no-sync", "--auth=trust", "-D", ports[0])
    with open(top / str(ports[0]) / "postgresql.conf", "a") as settings:
        settings.write(POSTGRES_SETTINGS + ("" if syncs else UNSYNCED))
    for port in ports:
        if port != ports[0]:
            run("pg_basebackup", "--checkpoint=fast", "-R", "-h", "127.0.0.1", "-p", ports[0], "-D", port)
        run("pg_ctl", "-D", port, "-o", f"-p {port}", "-l", f"{port}.log", "start")
        stack.callback(run, "pg_ctl", "-D", port, "-m", "immediate", "stop")
    return ports[0]


def in_turns(rounds, contenders, measure):
    """Returns the medians of each contender's figures."""
    figures = {name: [] for name in contenders}
    for turn in range(rounds):
        for name in list(contenders)[::1 if turn % 2 else -1]:
            figures[name].append(measure(name))
    return {name: [statistics.median(column) for column in zip(*rows)] for name, rows in figures.items()}


def load(port, clients, script):
    """Returns the requests a second, and the 99th percentile in milliseconds."""
    text = subprocess.check_output(["wrk", "-t1", f"-c{clients}", "-d2s", "--latency", "-s", script,
                                    f"http://127.0.0.1:{port}/"], text=True)
    assert "Non-2xx" not in text and "Socket errors" not in text, text
    slow, unit = re.search(r" 99%\s+([\d.]+)(\w+)", text).groups()
    return float(re.search(r"Requests/sec:\s+([\d.]+)", text)[1]), float(slow) * MILLISECONDS[unit]


def start_haproxy(stack, directory, port, target):
    settings = Path(directory, f"haproxy-{port}.cfg")
    settings.write_text(HAPROXY_SETTINGS.format(port=port, target=target))
    return spawn(stack, "haproxy", "-db", "-f", settings)


def web(stack, directory, options):
    top, alone = Path(tempfile.mkdtemp(dir=directory)), new_port()
    site, syncs = NodeStandby(directory, LITEFS), not options.unsynced
    for node in () if syncs else site.nodes:
        node.config_file.write_text(node.config_file.read_text().replace("durable: true", "durable: false"))
    stack.enter_context(site)
    ports = {"primary": site.active.proxy_port, "standby": site.port, "postgres": new_port(),
             "postgres_haproxy": new_port(), "haproxy": new_port()}
    start_haproxy(stack, top, ports["postgres_haproxy"], ports["postgres"])
    place = f"postgres:{start_postgres(stack, directory, syncs)}"
    pids = {"litefs": [node.process.pid for node in site.nodes],
            "postgres": [spawn(stack, *APPLICATION, ports["postgres"], place), *postgres_pids(directory)],
            "haproxy": [spawn(stack, *APPLICATION, alone, top / "alone.db"),
                        start_haproxy(stack, top, ports["haproxy"], alone)]}
    (top / "read").write_text("")
    (top / "write").write_text('wrk.method = "POST"; wrk.body = "x"')
    for port in ports.values():
        until(lambda: ask(port, "GET") == 200)
        for work in "read", "write":
            load(port, 8, top / work)  # until Node.js has compiled its code
    for work, clients in ("read", 1), ("read", 32), ("write", 1), ("write", 32):
        medians = in_turns(options.rounds, ports, lambda name: load(ports[name], clients, top / work))
        print(json.dumps({"bench": f"web_{work}_{clients}", "per_s": {name: round(m[0]) for name, m in medians.items()},
                          "p99_ms": {name: round(m[1], 1) for name, m in medians.items()}}))
    memory = {name: round(sum(map(memory_mb, each))) for name, each in pids.items()}
    print(json.dumps({"bench": "memory", "with_application_mb": memory}))


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=5, help="default: %(default)s")
    parser.add_argument("--unsynced", action="store_true", help="neither cluster syncs")
    options = parser.parse_args()

    def run(directory):
        with contextlib.ExitStack() as stack:
            web(stack, directory, options)
        return 0

    return sandbox.run(run, needs_fuse=False)


if __name__ == "__main__":
    sys.exit(main())
