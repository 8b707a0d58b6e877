"""`litefs serve` with a replica and a backup in a directory, at one size and at ten times that size. Needs root.

  many   small databases. vm.max_map_count must be at least 2 * databases + 20,000
  large  one database, whose pages compress to a tenth

The defaults take up to an hour, and 50 GB in TMPDIR. LITEFS_BIN names the program. JSON lines go to standard
output: the seconds of each step, and each node's processor time and most memory since its start.
"""

import argparse
import contextlib
import json
import os
import shutil
import sqlite3
import sys
import time
from pathlib import Path

from support import sandbox
from support.node import CREATE, WAL, Node, insert, until

sys.dont_write_bytecode = True


def fill(path, megabytes):
    with contextlib.closing(sqlite3.connect(path, isolation_level=None)) as database:
        for statement in "PRAGMA journal_mode=OFF", "PRAGMA synchronous=OFF", CREATE:
            database.execute(statement)
        if megabytes:
            database.execute("CREATE TABLE bulk AS WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT ?)"
                             " SELECT randomblob(400) AS noise, zeroblob(3600) FROM n", [megabytes * 244])
        database.execute(WAL)


def start(node):
    """Asks by a file, as the status of so many databases is costly."""
    (node.mount / ".role").unlink(missing_ok=True)
    node.start(wait=False)
    until(lambda: node.check_alive() or node.text(".role") in ("primary\n", "replica\n"))


def peak_megabytes(node):
    return int(Path(f"/proc/{node.process.pid}/status").read_text().partition("VmHWM:")[2].split()[0]) >> 10


def processor_seconds(node):
    fields = Path(f"/proc/{node.process.pid}/stat").read_text().split()
    return (int(fields[13]) + int(fields[14])) / os.sysconf("SC_CLK_TCK")


def measure(top, count, megabytes):
    @contextlib.contextmanager
    def timed(step):
        began = time.monotonic()
        yield
        print(json.dumps({"databases": count, "megabytes": megabytes, "step": step,
                          "seconds": round(time.monotonic() - began, 2),
                          "cpu_seconds": [processor_seconds(node) for node in nodes if node.process],
                          "peak_megabytes": [peak_megabytes(node) for node in nodes if node.process]}), flush=True)

    nodes = primary, replica = [Node(top, name, "serve").configure(backup={"url": f"file://{top}/backup"})
                                for name in ("primary", "replica")]
    replica.configure(lease={"candidate": False, "advertise-url": primary.url})
    names = [f"{number}.db" for number in range(count)]
    primary.mount.mkdir(parents=True)
    fill(primary.mount / names[0], megabytes)
    for name in names[1:]:
        shutil.copy(primary.mount / names[0], primary.mount / name)
    with timed("first start"):
        start(primary)
    with timed("first backup"):
        primary.output("backup", "sync", "-timeout", "1h")
    with timed("first copy"):
        start(replica)
        replica.output("wait", "-timeout", "1h")
    for node in nodes:
        node.kill()
        with timed(f"start of the {node.name} after a kill"):
            start(node)
    with timed("a commit reaches the replica and the backup"):
        primary.sql(names[-1], insert(1))
        replica.until_rows([1], names[-1])
        primary.output("backup", "sync", "-timeout", "1h")
    assert len(list(replica.mount.glob("*.db"))) == count
    with timed("stop"):
        replica.stop()
        primary.stop()
    shutil.rmtree(top)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", choices=("many", "large"))
    parser.add_argument("--databases", type=int, default=10_000, help="the smaller number; default: %(default)s")
    parser.add_argument("--size-mb", type=int, default=2000, help="the smaller size; default: %(default)s")
    options = parser.parse_args()

    def measure_all(directory):
        for factor in (1, 10) if options.only != "large" else ():
            measure(Path(directory, "nodes"), factor * options.databases, 0)
        for factor in (1, 10) if options.only != "many" else ():
            measure(Path(directory, "nodes"), 1, factor * options.size_mb)
        return 0

    return sandbox.run(measure_all, needs_fuse=False)


if __name__ == "__main__":
    sys.exit(main())
