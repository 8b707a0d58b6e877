"""Judges the history of one database, which is a list that only grows.

A write appends a unique token and names the token before it; a read names the last token, or "" of the empty list. So
the final list is the only order that the writes can have had, and each read has its place right behind the write that
it saw. No search is needed: the history is linearizable exactly if no operation has ended before the start of one that
has an earlier place. A write of unknown outcome has no end, and may be absent.

Times are of one monotonic clock. Plain values, no I/O.
"""

import math
from collections import namedtuple
from dataclasses import dataclass

Violation = namedtuple("Violation", "kind time text")
Read = namedtuple("Read", "node token start end on_primary is_confirmed", defaults=[False])
Repair = namedtuple("Repair", "node start end")


@dataclass
class Write:
    node: str
    token: str
    parent: str
    start: float
    epoch: int | None  # in which the node said that it was the primary, while the writer held its lock
    end: float = math.inf
    outcome: str = "unknown"  # or "acknowledged", "refused"
    taken_over: float = math.inf  # when a process took over from the killed one whose last write this was
    is_grouped: bool = False  # its COMMIT waits after the write lock is released: `at: group`, the VFS and WAL mode


def check_quorum(writes, reads, final, repairs=()):
    """Yields the violations of what `quorum` promises. `final` has the tokens that all nodes have at the end."""
    places = {token: place for place, token in enumerate(["", *final])}
    yield from check_origins(writes, reads, final)
    yield from check_epochs(writes, final)
    for write in lost_writes(writes, final):
        yield Violation("missing", write.end, f"{write} is not there at the end")
    reads = without_taken_over(writes, without_doubtful(writes, reads), places)
    for read in reads:
        if read.token not in places:
            kind = "confirmed and lost" if read.is_confirmed else "no prefix"
            yield Violation(kind, read.end, f"{read} has seen what is not there at the end")
    placed_writes = [((places[write.token], 0), write) for write in writes if write.token in places]
    placed_reads = [((places[read.token], 1), read) for read in reads if read.token in places]
    yield from check_order("not linearizable", placed_writes + [pair for pair in placed_reads if pair[1].on_primary])
    lagging = [repair for repair in repairs if epoch_at(writes, repair.start) != epoch_at(writes, repair.end)]
    steady = [pair for pair in placed_reads if not any(is_during(repair, pair[1]) for repair in lagging)]
    for node in sorted({read.node for read in reads}):
        yield from check_order("went back", [pair for pair in steady if pair[1].node == node])


def epoch_at(writes, time):
    return max((write.epoch for write in writes if write.epoch and write.start <= time), default=None)


def is_during(repair, read):
    """In a failover, a damaged replica may be repaired from a node that is behind it (docs/known-issues.md)."""
    return read.node.split()[0] == repair.node and repair.start <= read.start <= repair.end


def without_doubtful(writes, reads):
    """Any node may show a grouped commit whose wait does not succeed. Only litefs_confirm() promises that it stays."""
    doubtful = {write.token for write in writes if write.is_grouped and write.outcome == "unknown"}
    return [read for read in reads if read.is_confirmed or read.token not in doubtful]


def without_taken_over(writes, reads, staying):
    """The one exception to `quorum` with `at: commit` (docs/reference/commits.md, "What readers see").

    The process that takes a database in a rollback mode over from a killed embedded primary shows the commit that was
    waiting, and a failover may take it away again. Such a read counts as one of the state before that commit."""
    waiting = {write.token: write for write in writes if write.outcome == "unknown" and write.token not in staying}

    def counted(read):
        write = waiting.get(read.token)
        is_allowed = write and write.node == read.node and write.taken_over < read.start and not read.is_confirmed
        return read._replace(token=write.parent) if is_allowed else read

    return [counted(read) for read in reads]


def check_async(writes, reads, final, kept):
    """Yields the violations of what `async` promises. `kept` has the tokens of all states in lost/."""
    yield from check_origins(writes, reads, final)
    yield from check_epochs(writes, final)
    for write in lost_writes(writes, final):
        if write.token not in kept:
            yield Violation("not kept", write.end, f"{write} is lost, and in no state of lost/")


def check_replicated_writes_stay(writes, reads, final):
    """Yields the reads that saw another node's write which is lost. `async` has none where the primary alone fails."""
    by_token, staying = {write.token: write for write in writes}, set(final)
    for read in reads:
        write = by_token.get(read.token)
        if write and write.token not in staying and write.node != read.node:
            yield Violation("replicated and lost", read.end, f"{write} is lost after {read}")


def lost_writes(writes, final):
    staying = set(final)
    return [write for write in writes if write.outcome == "acknowledged" and write.token not in staying]


def check_origins(writes, reads, final):
    by_token = {write.token: write for write in writes}
    for parent, token in zip(["", *final], final):
        write = by_token.get(token)
        if not write:
            yield Violation("never written", math.inf, f"{token} is there at the end")
        elif write.outcome == "refused":
            yield Violation("refused", write.end, f"{write} is there at the end")
        elif write.parent != parent:
            yield Violation("misplaced", write.start, f"{write} stands behind '{parent}'")
    for read in reads:
        write = by_token.get(read.token)
        if read.token and (not write or read.end < write.start):
            yield Violation("never written", read.end, f"{read} has seen what nobody had written")
        elif write and write.outcome == "refused":
            yield Violation("refused", read.end, f"{read} has seen {write}")


def check_one_writer(writes):
    """Yields the commits of a second node in an epoch. Epochs are the cluster's: give the writes of all databases."""
    firsts = {}
    for write in writes:
        if write.outcome == "acknowledged" and write.epoch and firsts.setdefault(write.epoch, write).node != write.node:
            yield Violation("two primaries", write.end, f"{firsts[write.epoch]} and {write}")


def check_epochs(writes, final):
    by_token = {write.token: write for write in writes if write.epoch}
    ordered = [by_token[token] for token in final if token in by_token]
    for earlier, later in zip(ordered, ordered[1:]):
        if later.epoch < earlier.epoch:
            yield Violation("old epoch", later.start, f"{later} stands behind {earlier}")


def check_order(kind, placed):
    """Of (place, operation) pairs. Operations of one place are taken by their starts, and so never conflict."""
    last_started = None
    for _, operation in sorted(placed, key=lambda pair: (pair[0], pair[1].start)):
        if last_started and operation.end < last_started.start:
            yield Violation(kind, last_started.start, f"{last_started} has missed {operation}")
        if not last_started or operation.start > last_started.start:
            last_started = operation
