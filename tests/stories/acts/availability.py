"""Slowness, which must cost no election and no restart, and real failures, after which writes must resume in time.

Only the simulator judges times and failed writes. Real nodes are waited for, and their elections and restarts count
only with timeouts=long, where a slow test machine causes none.
"""

import contextlib
import signal
import time

from machine import PATIENCE_S, repeated, stuttering
from model import Violation
from support import host
from support.node import ROWS, insert

from .table import act, with_backup, with_lease, with_own_files

FAILURES = ("kill", "crash", "silence", "hung", "full")
# Simulated seconds from a failure of the primary to a confirmed write on another node. "kill" needs the node's witness.
RESUMES_S = {"raft": {"kill": 1, "crash": 8, "silence": 8, "hung": 15, "full": 15, "read-only": 15},
             "bucket": {"kill": 3, "crash": 20, "silence": 20, "hung": 15, "full": 15, "read-only": 15}}
# A simulated fault outlasts every default timeout. A real one is shorter, as it only has to meet some writes.
SIMULATED_FAULT_S, REAL_FAULT_S = 18, 5
BUSY_TIMEOUT = ".timeout 5000"
# It cannot fit into room that the WAL already has. The model does not know of this table.
LARGE_WRITE = "CREATE TABLE IF NOT EXISTS large(bytes); INSERT INTO large VALUES(randomblob(300000))"


def on_bad_day(story):
    """timeouts default or long"""
    return story.timeouts != "short"


def with_default_timeouts(story):
    return story.timeouts == "default"


def with_three_nodes(story):
    return len(story.nodes) >= 3


@contextlib.contextmanager
def failed(node, how):
    if how == "kill":
        node.halt(signal.SIGKILL)
        yield
    elif how == "crash":
        node.crash()
        yield
    elif how == "full":
        host.fill_disk(node.disk / "ballast")
        with repeated(lambda: host.fill_disk(node.disk / "ballast"), 0.5):
            yield
        (node.disk / "ballast").unlink(missing_ok=True)
    else:
        node.needs_operator = node.needs_operator or how == "read-only"  # a write that has failed stops its database
        with node.paused() if how == "silence" else node.broken_disk(how):
            yield


def commit(site, primary, healthy):
    """Returns whether a write is confirmed as the durability level asks. If replicas forward, nodes take turns."""
    row = site.model.new_row()
    writer = healthy[row % len(healthy)] if "replica-writes" in primary.config else primary
    if (rows := writer.query(BUSY_TIMEOUT, insert(row), ROWS)) is None:
        return False
    if "replica-writes" not in primary.config:
        site.model.disks[primary.number] |= rows
    if site.commit_confirms():
        site.model.replicated.add(row)
    return site.durability == "async" or site.commit_confirms() or primary.does("sync")


def settled_primary(site):
    site.settle()
    return site.until("a settled cluster has a primary", site.primary)


@act(weight=0)
def read_timeline(site):
    """Each node's status tells of every node's start, and of no problem."""
    site.settle()

    def is_complete(events):
        started = {event["hostname"] for event in events if event["kind"] == "start"}
        return started >= {node.name for node in site.nodes} and not any(event["lasts"] for event in events)
    site.until("the timeline is merged, and its problems end",
               lambda: all(is_complete(node.status().get("timeline", [])) for node in site.nodes))


def recover(site):
    site.settle()
    if site.is_simulated:
        site.check_content()


def ride_out(site, faults, victim=None, may_fail_writes=False):
    """Writes during the contexts of faults(primary). The primary and its application must stay."""
    primary = settled_primary(site)
    epoch, failures = primary.status().get("epoch"), 0
    healthy = [node for node in site.nodes if not victim or node is not victim(primary)]
    with site.guarded_application(primary) as count_starts:
        with contextlib.ExitStack() as stack:
            for fault in faults(primary):
                stack.enter_context(fault)
            end = time.monotonic() + (SIMULATED_FAULT_S if site.is_simulated else REAL_FAULT_S)
            while time.monotonic() < end:
                failures += not commit(site, primary, healthy)
                time.sleep(site.dice.uniform(0.1, 1.5))
        recover(site)
        restarts = count_starts() - 1
    if site.is_simulated or site.timeouts == "long":
        if (epochs := {node.status().get("epoch") for node in site.nodes}) != {epoch}:
            raise Violation("a primary that works stays", f"{primary.name} had epoch {epoch}; the nodes have {epochs}")
        if restarts:
            raise Violation("an application that works is not restarted", f"it was, {restarts} times")
    if site.is_simulated and failures and not may_fail_writes:
        raise Violation("writes go on while the primary works", f"{failures} have failed")


def machines(site, primary, which):
    return {"primary": [primary], "replicas": [node for node in site.nodes if node is not primary],
            "all": site.nodes}[which]


@act(on_bad_day, with_own_files, words=("primary", "replicas", "all"))
def limit_cpu(site, which):
    """These machines may run for 5 ms in each 80 to 400 ms."""
    period_ms = site.dice.choice([80, 200, 400])
    ride_out(site, lambda primary: [node.throttled(5, period_ms) for node in machines(site, primary, which)])


@act(on_bad_day, with_own_files, words=("primary", "replicas", "all"))
def pause_briefly(site, which):
    """These machines stand still for 0.5 to 2 s, again and again."""
    seconds = site.dice.choice([0.5, 1, 2])
    ride_out(site, lambda primary: [stuttering(node.paused, seconds, 3) for node in machines(site, primary, which)])


@act(on_bad_day, with_own_files, words=("primary", "replicas", "all"))
def slow_disks(site, which):
    """These machines' disks take up to half a second for a sync."""
    seconds = site.dice.choice([0.1, 0.25, 0.5])
    ride_out(site, lambda primary: [node.slow_disk(seconds) for node in machines(site, primary, which)])


@act(on_bad_day, with_own_files, with_backup)
def slow_store(site):
    """The store takes up to a second for a write. Only commits that wait for the backup may fail."""
    seconds = site.dice.choice([0.3, 1])
    ride_out(site, lambda _: [site.slow_store(seconds)], may_fail_writes=site.durability == "backup")


@act(on_bad_day, with_own_files, with_three_nodes, words=FAILURES)
def fail_replica(site, how):
    """As fail_primary, but on a replica. The others go on."""
    def victim(primary):
        return site.nodes[primary.number - 1]

    ride_out(site, lambda primary: [failed(victim(primary), how)], victim)


@act(with_default_timeouts, with_own_files, with_three_nodes, with_lease("raft", "bucket", "etcd", "consul"),
     words=FAILURES, weight=3)
def fail_primary(site, how):
    """The node's process is killed, all processes of its machine are killed or stopped, or its disk is broken."""
    primary = settled_primary(site)
    others = [node for node in site.nodes if node is not primary]
    time.sleep(site.dice.uniform(0, 1))
    with contextlib.ExitStack() as stack:
        # The writer ends after the failure does, as it may be waiting for the disk.
        writer = stack.enter_context(contextlib.ExitStack())
        start = time.monotonic()
        stack.enter_context(failed(primary, how))
        if how not in ("kill", "crash", "silence"):
            writer.enter_context(repeated(lambda: primary.query(BUSY_TIMEOUT, LARGE_WRITE), 1))
        while not any(node.is_primary() and commit(site, node, others) for node in others):
            if time.monotonic() > start + PATIENCE_S:
                raise Violation("writes resume after a failure", f"not after '{how}' on {primary.name}")
            time.sleep(min(0.05 * (1 + time.monotonic() - start), 0.2))
        seconds = time.monotonic() - start
    print(f"  writes have resumed {seconds:.2f} s after '{how}' on {primary.name}")
    if site.is_simulated:
        has_no_witness = how == "kill" and primary.way == "vfs"
        if seconds > (limit_s := RESUMES_S[site.lease]["crash" if has_no_witness else how]):
            raise Violation("writes resume in time", f"{seconds:.2f} s after '{how}', and the limit is {limit_s} s")
    recover(site)
