"""A threaded Python commits under quorum while it starts subprocesses. Every node and the backup get all its rows.

The argument is `debian` or `conda`. conda-forge's Python lacks close_range(), so a child of its vfork() closes each
descriptor by itself, in the memory of the parent. LITEFS_COMMITS is the number of commits, and LITEFS_CONDA_PYTHON may
name the program.
"""

import json
import os
import sys
import time

import trial
from support.backed_up import BackupCase, sync_elected
from support.cluster import QUORUM, start_all
from support.conda import conda_runtime
from support.node import LIMIT_S, ROWS, until

COMMITS = int(os.environ.get("LITEFS_COMMITS", "1000"))
DEMOTED = "this node is not the primary any more"
# Commits the rows FIRST to LAST, each by itself, and stops at an error. All rows below `next` are confirmed.
APPLICATION = """
import concurrent.futures, itertools, json, sqlite3, subprocess, sys, threading, time
path, (first, last, busy_s) = sys.argv[1], map(int, sys.argv[2:])
rows, errors, is_over, began = itertools.count(first), {}, threading.Event(), time.monotonic()
WRITERS, STARTERS, SUBPROCESSES_PER_S = 2, 4, 100

def write():
    db = sqlite3.connect(path, timeout=busy_s, isolation_level=None)
    db.execute("PRAGMA synchronous = NORMAL")
    while not errors and (row := next(rows)) <= last:
        try:
            db.execute("CREATE TABLE IF NOT EXISTS t(x INTEGER PRIMARY KEY, filler)")
            db.execute("INSERT OR REPLACE INTO t VALUES(?, randomblob(100))", (row,))
        except sqlite3.Error as error:
            errors[row] = str(error)
    db.close()

def start_subprocesses():
    for count in itertools.count(1):
        subprocess.run(["true"], check=True)
        if is_over.wait(began + count * STARTERS / SUBPROCESSES_PER_S - time.monotonic()):
            return count

with concurrent.futures.ThreadPoolExecutor(WRITERS + STARTERS) as pool:
    starters = [pool.submit(start_subprocesses) for _ in range(STARTERS)]
    try:
        for writer in [pool.submit(write) for _ in range(WRITERS)]:
            writer.result()
    finally:
        is_over.set()
print(json.dumps({"next": min(errors, default=last + 1), "errors": list(errors.values()),
                  "subprocesses": sum(starter.result() for starter in starters)}))
"""


class Subprocesses(BackupCase):
    def test_every_node_and_the_backup_have_all_commits(self):
        durability = {**QUORUM, "timeout": "1h", "unguarded-writers": "refuse"}
        nodes = self.cluster(3, "raft", start=False, durability=durability)
        for node in nodes:
            self.back_up(node, interval="1s").config["lease"]["raft"]["election-timeout"] = "2s"
        start_all(nodes)

        first, subprocesses, began = 1, 0, time.monotonic()
        while first <= COMMITS:
            primary = nodes.primary()
            demotions = primary.logged(DEMOTED)
            result = json.loads(self.succeeds(primary, "run", "--", PYTHON, "-c", APPLICATION, primary.mount / "app.db",
                                              str(first), str(COMMITS), str(LIMIT_S)))
            first, subprocesses = result["next"], subprocesses + result["subprocesses"]
            if result["errors"]:
                print("commits have failed, which only the loss of the lease may cause:", result["errors"])
                until(lambda: primary.logged(DEMOTED) > demotions)
        seconds = time.monotonic() - began
        print(f"{COMMITS} commits in {seconds:.1f} s, beside {subprocesses / seconds:.1f} subprocesses a second")

        wanted = list(range(1, COMMITS + 1))
        self.assertTrue([row for row, in nodes.primary().sql("app.db", ROWS)] == wanted, "the primary lacks rows")
        self.assert_same(nodes)
        sync_elected(nodes)
        self.assertTrue(self.rows_in(self.restore("app.db")) == wanted, "the backup lacks rows")


PYTHON = conda_runtime("python", "LITEFS_CONDA_PYTHON") if sys.argv.pop(1) == "conda" else "/usr/bin/python3"
trial.main()
