"""How long a read of another database waits after a large commit, if responses wait and name no databases. Needs root.

A primary and a replica run `litefs serve`. The read goes through the proxy as soon as the commit has returned. JSON
lines go to standard output. LITEFS_BIN names another build.
"""

import argparse
import contextlib
import json
import os
import sys
import tempfile
import time
from pathlib import Path

from support import sandbox
from support.cluster import Cluster, start_all
from support.line import Line
from support.node import CREATE, WAL, Node, new_port, request, until

MB = 1_000_000
# None: there is no limit.
LINES_MB_PER_S = (12, None)
WRITERS_MB_PER_S = (None, 10)
ONE_MB = ("WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL SELECT i + 1 FROM n WHERE i < 250) "
          "INSERT INTO big SELECT randomblob(4000) FROM n")
# Its arguments are PORT DATABASE.
APP = """
import http.server, sqlite3, sys
db = sqlite3.connect(sys.argv[2])
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        db.execute("SELECT count(*) FROM t").fetchall()
        self.send_response(200)
        self.send_header("Content-Length", "0")
        self.end_headers()
http.server.HTTPServer(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
"""


def answers(port):
    with contextlib.suppress(OSError):
        return request(port, "/").status == 200


def start(stack, directory, line_mb_per_s):
    """Returns the primary, and its proxy's port."""
    top, fronts, target = Path(tempfile.mkdtemp(dir=directory)), (new_port(), new_port()), new_port()
    nodes = Cluster([Node(top, f"node{number}", "serve") for number in range(2)])
    primary = nodes[0]
    url = Line(primary.port, line_mb_per_s * MB).url if line_mb_per_s else primary.url
    for node, front in zip(nodes, fronts, strict=True):
        node.configure(proxy={"addr": f"127.0.0.1:{front}", "target": f"127.0.0.1:{target}", "db": "other.db"})
        node.configure(lease={"advertise-url": url}, durability={"replicas": 1, "at": "response", "timeout": "10m"})
        stack.callback(lambda node=node: node.process and node.kill())
    start_all(nodes)
    primary.sql("other.db", WAL, CREATE)
    primary.sql("app.db", WAL, "CREATE TABLE big(x)")
    app = primary.spawn([sys.executable, "-c", APP, str(target), primary.mount / "other.db"])
    stack.callback(app.wait)
    stack.callback(app.kill)
    until(lambda: answers(fronts[0]))
    return primary, fronts[0]


def measure(stack, directory, size_mb, line_mb_per_s, writer_mb_per_s):
    primary, front = start(stack, directory, line_mb_per_s)
    db = stack.enter_context(contextlib.closing(primary.connect("app.db")))
    os.sync()
    began = time.monotonic()
    db.execute("BEGIN")
    for written_mb in range(1, size_mb + 1):
        db.execute(ONE_MB)
        if writer_mb_per_s:
            time.sleep(max(0.0, began + written_mb / writer_mb_per_s - time.monotonic()))
    db.execute("COMMIT")
    committed = time.monotonic()
    assert answers(front)
    print(json.dumps({"size_mb": size_mb, "line_mb_per_s": line_mb_per_s, "writer_mb_per_s": writer_mb_per_s,
                      "write_s": round(committed - began, 2), "read_waits_s": round(time.monotonic() - committed, 2)}),
          flush=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--mb", type=int, default=100, help="the transaction's size; default: %(default)s")
    options = parser.parse_args()

    def run(directory):
        for line_mb_per_s in LINES_MB_PER_S:
            for writer_mb_per_s in WRITERS_MB_PER_S:
                with contextlib.ExitStack() as stack:
                    measure(stack, directory, options.mb, line_mb_per_s, writer_mb_per_s)
        return 0

    return sandbox.run(run, needs_fuse=False)


if __name__ == "__main__":
    sys.exit(main())
