"""One boot of a power cut test: reports what the last cut has left, then writes until the next cut.

The argument is a Round of ../power_cut_test.py, as JSON. A line `@ [KIND, VALUE...]` tells the host of an event. The
host judges them, because only the host remembers what was acknowledged before the cut.
"""

import contextlib
import json
import os
import sys
import threading
import traceback
from types import SimpleNamespace

import workload
from guest_node import GuestNode, report_waits, say
from support.cluster import Cluster
from support.node import until

# A file that nobody syncs. What it loses shows that a cut is real.
UNSYNCED = "/mnt/0/unsynced"


def tell(*event):
    say("@ " + json.dumps(event))


def states_of(node, databases):
    return {database: node.state_of(database) for database in databases}


def recover(plan, primary, replica):
    if plan.application_first:
        tell("states", "before the node", states_of(primary, plan.databases))
    primary.configure(lease={"replica-wait": 0}).start()
    if plan.primary_first:
        until(primary.is_ready)
        tell("states", "primary alone", states_of(primary, plan.databases))
    replica.start()
    until(lambda: primary.is_ready() and replica.is_ready() and primary.status()["peers"])
    until(lambda: primary.positions() == replica.positions() and
          states_of(primary, plan.databases) == states_of(replica, plan.databases))
    tell("states", "both nodes", states_of(replica, plan.databases))
    for node in primary, replica:
        node.output("verify")
    with contextlib.suppress(FileNotFoundError):
        tell("unsynced", os.path.getsize(UNSYNCED))
        os.remove(UNSYNCED)
    tell("checked")


def write(node, database, reconnects, unsynced):
    journal_mode, synchronous, *_ = database.split("-")
    while True:
        with contextlib.closing(workload.open_writer(f"{node.mount}/{database}", journal_mode, synchronous)) as writer:
            for _ in range(7 if reconnects else sys.maxsize):
                number = workload.commit_next(writer)
                os.write(unsynced, b".")
                tell("committed", database, number)


def fail(failure):
    say("".join(traceback.format_exception(failure.exc_value)))
    os._exit(1)


def main():
    plan = SimpleNamespace(**json.loads(sys.argv[1]))
    for setting in "dirty_expire_centisecs", "dirty_writeback_centisecs":
        with open(f"/proc/sys/vm/{setting}", "w") as file:
            file.write(str(plan.writeback_centiseconds))
    # On one disk, each sync of a node would also commit the other node's changes to directories.
    sections = {"fuse": {"passthrough": "off"}, "serve": {"max-wal-size": "1MB"}}
    primary, replica = Cluster(GuestNode(f"/mnt/{disk}", name, plan.front_end).configure(**sections)
                               for disk, name in enumerate(["primary", "replica"]))
    report_waits()
    recover(plan, primary, replica)
    threading.excepthook = fail
    unsynced = os.open(UNSYNCED, os.O_WRONLY | os.O_CREAT | os.O_APPEND)
    for database in plan.written:
        threading.Thread(target=write, args=[primary, database, plan.reconnects, unsynced], daemon=True).start()
    until(lambda: not plan.written)


if __name__ == "__main__":
    main()
