"""What it costs to lose no confirmed write: ratios of set-ups that take turns in one run. Needs root.

  response   64 clients write through the proxy, with 20 ms between raft nodes: responses wait, against commits
  library    reads and asynchronous commits of `litefs serve` with the preloaded library, against without
  quorum     one writer's quorum commits on loopback: `litefs serve` with the library, against a mount
  forward    a writer on a replica: in round trips of 20 ms; on loopback against quorum commits; and the primary's reads
             and writes with `replica-writes: forward`, against without

JSON lines go to standard output. The data lies below TMPDIR. LITEFS_BIN names another build.
"""

import argparse
import asyncio
import contextlib
import http.client
import json
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from support import sandbox
from support.cluster import QUORUM, Cluster, primary_of, start_all
from support.network import in_thread
from support.node import Node, new_port, until
from support.proxied import listens

PROGRAM = Path(__file__).with_name("durability_app.py")
FORWARD = {"replica-writes": "forward"}
CLIENTS = 64
ROUND_TRIP_S = 0.020


async def delay_line(port, target):
    """Passes each byte on half a round trip after it has come, however many are under way."""
    loop = asyncio.get_running_loop()

    async def pump(reader, writer):
        with contextlib.suppress(OSError):
            while data := await reader.read(1 << 16):
                loop.call_later(ROUND_TRIP_S / 2, writer.write, data)
        loop.call_later(ROUND_TRIP_S / 2, writer.close)

    async def relay(reader, writer):
        with contextlib.suppress(OSError), contextlib.closing(writer):
            far_reader, far_writer = await asyncio.open_connection("127.0.0.1", target)
            await asyncio.gather(pump(reader, far_writer), pump(far_reader, writer))

    await (await asyncio.start_server(relay, "127.0.0.1", port)).serve_forever()


def cluster(stack, directory, way, is_distant=False, **sections):
    top = Path(tempfile.mkdtemp(dir=directory))
    nodes = [Node(top, f"node{number}", way).configure(**sections) for number in range(3)]
    for node in nodes:
        node.proxy_port, node.app_port = new_port(), new_port()
        if is_distant:
            in_thread(asyncio.run, delay_line(port := new_port(), node.port))
            node.url = f"http://127.0.0.1:{port}"
            node.configure(lease={"advertise-url": node.url},
                           proxy={"addr": f":{node.proxy_port}", "target": f"127.0.0.1:{node.app_port}",
                                  "db": "app.db"})
        stack.callback(lambda node=node: node.process and node.kill())
    for node in Cluster(nodes, "raft"):
        node.config["lease"]["raft"]["election-timeout"] = "3s"
        node.cluster = nodes
    return primary_of(start_all(nodes))


def application(stack, node, is_preloaded, *words):
    run = [node.program, "run", "-config", node.config_file, "--"] if is_preloaded else []
    process = stack.enter_context(subprocess.Popen([*run, sys.executable, PROGRAM, node.mount / "app.db", *words],
                                                   stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, bufsize=1))
    stack.callback(process.terminate)
    process.stdout.readline()
    return process


def rate_of(process, work, seconds):
    print(work, seconds, file=process.stdin)
    return float(process.stdout.readline())


async def post(port, seconds):
    async def client():
        reader, writer = await asyncio.open_connection("127.0.0.1", port)
        count = 0
        while time.monotonic() < began + seconds:
            writer.write(b"POST / HTTP/1.1\r\nHost: bench\r\nContent-Length: 0\r\n\r\n")
            head = await reader.readuntil(b"\r\n\r\n")
            assert head.startswith(b"HTTP/1.1 200"), head
            count += 1
        writer.close()
        return count

    began = time.monotonic()
    return sum(await asyncio.gather(*(client() for _ in range(CLIENTS)))) / (time.monotonic() - began)


def compare(bench, rounds, measure, subject, baseline):
    rates = {subject: [], baseline: []}
    for turn in range(rounds):
        for side in (subject, baseline)[::1 if turn % 2 else -1]:
            rates[side].append(measure(side))
    quartiles = statistics.quantiles([one / other for one, other in zip(*rates.values())])
    print(json.dumps({"bench": bench, "ratio": round(quartiles[1], 2),
                      "quartiles": [round(q, 2) for q in quartiles[::2]],
                      "per_s": [round(statistics.median(side)) for side in rates.values()]}), flush=True)


def response(stack, directory, rounds):
    primaries = [cluster(stack, directory, "serve", True, durability={**QUORUM, "at": at, "timeout": "1m"})
                 for at in ("response", "commit")]
    for node in primaries:
        application(stack, node, node is primaries[1], str(node.app_port))
        until(lambda: listens(node.app_port))
    compare("response", rounds, lambda node: asyncio.run(post(node.proxy_port, 2)), *primaries)


def library(stack, directory, rounds):
    node = cluster(stack, directory, "serve", serve={"preload": True})
    programs = [application(stack, node, is_preloaded) for is_preloaded in (True, False)]
    for work in "read", "commit":
        compare(f"library_{work}", 20 * rounds, lambda program: rate_of(program, work, 0.02), *programs)


def quorum(stack, directory, rounds):
    programs = [application(stack, cluster(stack, directory, way, durability=QUORUM), way == "serve")
                for way in ("serve", "mount")]
    compare("quorum", 5 * rounds, lambda program: rate_of(program, "commit", 0.1), *programs)


def replica_of(stack, directory, is_distant=False, **sections):
    primary = cluster(stack, directory, "serve", is_distant, **FORWARD, **sections)
    return next(node for node in primary.cluster if node is not primary)


def round_trip_s(node):
    """Of the least request to the node, through its delay line."""
    with contextlib.closing(http.client.HTTPConnection(node.url.removeprefix("http://"))) as connection:
        for _ in range(2):
            began = time.monotonic()
            connection.request("GET", "/healthz")
            connection.getresponse().read()
    return time.monotonic() - began


def forward(stack, directory, rounds):
    replica = replica_of(stack, directory, True)
    distant, primary = application(stack, replica, True), primary_of(replica.cluster)
    for bench, seconds, count in ("forward_lone", 0.005, 5 * rounds), ("forward_burst", 1, rounds):
        trips = [time.sleep(0.2) or 1 / rate_of(distant, "commit", seconds) / round_trip_s(primary)
                 for _ in range(count)]
        print(json.dumps({"bench": bench, "round_trips": round(statistics.median(trips), 2)}), flush=True)
    programs = [application(stack, replica_of(stack, directory, durability=QUORUM), True),
                application(stack, cluster(stack, directory, "serve", durability=QUORUM), True)]
    compare("forward_quorum", 2 * rounds, lambda program: rate_of(program, "commit", 0.5), *programs)
    programs = [application(stack, cluster(stack, directory, "serve", **keys), bool(keys)) for keys in (FORWARD, {})]
    for work in "read", "commit":
        compare(f"forward_primary_{work}", 20 * rounds, lambda program: rate_of(program, work, 0.02), *programs)


BENCHES = {"response": response, "library": library, "quorum": quorum, "forward": forward}


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", nargs="+", choices=BENCHES, default=BENCHES)
    parser.add_argument("--rounds", type=int, default=5, help="the short benchmarks have a multiple of it (5)")
    options = parser.parse_args()

    def run(directory):
        for name in options.only:
            with contextlib.ExitStack() as stack:
                BENCHES[name](stack, directory, options.rounds)
        return 0

    return sandbox.run(run)


if __name__ == "__main__":
    sys.exit(main())
