"""Stops, kills, freezes, partitions, clocks and changes of the role."""

import contextlib
import os
import signal
import subprocess
from pathlib import Path

from model import Violation
from support import network

from .table import act, with_lease, with_peers

# Whether the process $1 lives, and is neither stopped nor frozen with its cgroup.
IS_AWAKE = """is_awake() {
    own=$(sed -n 's/^0:://p' "/proc/$1/cgroup" 2> /dev/null)/cgroup.freeze
    ! grep -qs 1 "/sys/fs/cgroup$own" "/sys/fs/cgroup/unified$own" && grep -qs '^State:.[RSD]' "/proc/$1/status"
}
"""
# The worker has a session of its own. It notes its pid beside those of the other nodes' workers.
WORKER = IS_AWAKE + """for other in $(cat "$0"/worker-* 2> /dev/null); do is_awake $other && touch "$0/overlap"; done
setsid sleep 1h & echo $! > "$0/worker-$1"; wait"""


@act()
def start(site, node):
    """Starts the node, or the next one that is down."""
    node = next((other for other in site.nodes[node.number:] + site.nodes if not other.runs()), None)
    if node:
        site.start(node)
        if site.lease != "static":  # there a former primary takes writes until it hears of its successor
            site.check_first_read(node)


@act()
def stop(site, node):
    # An embedded node has no exit status of its own.
    is_last = site.store and node.way != "vfs" and site.running() == [node] and node.is_primary()
    rows = is_last and node.rows()
    if node.halt() == 0 and rows:
        site.check_restored(rows)


@act(with_peers, weight=3)
def stop_all(site, node):
    """Stops the nodes in turn, beginning with this one."""
    primary = site.primary()
    is_judged = site.store and site.running() == site.nodes and all(each.way != "vfs" for each in site.nodes)
    rows = is_judged and primary and primary.rows()
    statuses = {each.halt() for each in site.nodes[node.number:] + site.nodes[:node.number]}
    if rows and statuses == {0}:
        site.check_restored(rows)


@act(weight=3)
def kill(site, node):
    """The node's process is killed. Its children live, and may give up its lease."""
    node.halt(signal.SIGKILL)


@act(with_peers, weight=2)
def kill_all(site):
    """All machines die."""
    for node in site.nodes:
        node.crash()


@act(weight=2)
def freeze(site, node):
    """The node stands still during a write."""
    if node.runs():
        node.freeze()
        node.is_frozen = True
        site.write()
        node.is_frozen = False
        node.process.send_signal(signal.SIGCONT)


@act(with_peers, with_lease("raft", "etcd", "consul", "bucket"), weight=2)
def freeze_with_guard(site):
    """An application runs on the primary alone. That node and its guard stand still, while the application does not."""
    if site.lease == "static" or len(site.nodes) < 2:
        return
    site.settle()
    guards = {node: node.spawn([node.program, "run", "-if-primary", "-data", node.data, "--", "sh", "-c", WORKER,
                                site.top, node.name]) for node in site.nodes}

    def worker_of(node):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError, ValueError):
            worker = int((site.top / f"worker-{node.name}").read_text())
            os.kill(worker, 0)
            return worker

    node, worker = site.until("the primary runs the application", lambda: next(
        ((node, worker) for node in site.nodes if (worker := worker_of(node))), None))
    node.freeze()
    node.is_frozen = True
    frozen = guards[node].pid
    for pid in frozen, *map(int, Path(f"/proc/{frozen}/task/{frozen}/children").read_text().split()):
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGSTOP)
    site.until("an application halts with its node's lease",
               lambda: subprocess.run(["sh", "-c", f"{IS_AWAKE}is_awake {worker}"]).returncode != 0)
    site.write()
    is_replaced = any(worker_of(other) for other in site.nodes if other is not node)
    node.is_frozen = False
    node.process.send_signal(signal.SIGCONT)
    if is_replaced:
        site.until("a frozen application ends if another node has led", lambda: worker_of(node) != worker)
    for guard in guards.values():
        guard.terminate()
        guard.send_signal(signal.SIGCONT)
    for guard in guards.values():
        guard.wait()
    for file in site.top.glob("worker-*"):
        file.unlink()
    if (site.top / "overlap").exists():
        raise Violation("two copies of an application never run", f"one has started beside that of {node.name}")


@act(with_peers, weight=2)
def partition(site, node):
    """The node is cut off during two writes."""
    others = {network.COORDINATOR, *range(len(site.nodes))} - {node.number}
    heal = site.network.hinder({link for other in others for link in ((node.number, other), (other, node.number))})
    site.write()
    site.write()
    heal()


@act(words=("ahead", "behind"), weight=2)
def step_clock(site, node, direction):
    """The node's clock is wrong by ten minutes during a write."""
    node.shift_clock(600 if direction == "ahead" else -600)
    site.write()
    node.shift_clock(0)


@act(with_lease("etcd", "consul"), weight=6)
def wipe_coordinator(site):
    """etcd or Consul is away during a write, and comes back empty."""
    # The manual asks to start the existing nodes before an empty one.
    if site.coordinator and not any(node.has_lost_files for node in site.nodes):
        site.stop_coordinator()
        site.write()
        site.start_coordinator()
        site.settle()


@act(with_peers, weight=3)
def promote(site, node):
    if node.runs():
        node.does("promote")


@act(with_peers)
def run_as_primary(site, node):
    """'litefs run -promote'."""
    if node.runs():
        node.does("run", "-promote", "--", "true")


@act(with_peers)
def handoff(site):
    if primary := site.primary():
        primary.does("handoff")


@act(weight=0)
def maintenance(site):
    """The operator stops the application for a write, starts it, and restarts it."""
    site.settle()
    primary = site.primary()
    with site.guarded_application(primary) as count_starts:
        is_stopped = primary.does("app", "stop")
        starts = count_starts()
        site.write()
        if is_stopped and count_starts() != starts:
            raise Violation("a stopped application stays stopped", f"{primary.name} has started it")
        site.until("a primary starts the application", lambda: primary.does("promote") and primary.does("app", "start"))
        starts = count_starts()
        if primary.does("app", "restart"):
            site.until("a restart starts the application", lambda: count_starts() > starts)


@act(with_peers, with_lease("static"), weight=3)
def force_promotion(site, node):
    """The operator kills the primary, and goes on from this replica."""
    if site.lease == "static" and (primary := site.primary()) and primary is not node and (rows := node.rows()):
        kill(site, primary)
        site.model.go_on_from(rows)
        node.does("promote", "--force")


@act()
def settle(site):
    """All faults end, and the cluster must recover. Every story ends with this."""
    site.settle()
