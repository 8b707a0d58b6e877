"""An application that writes without a pause, on whichever node is the primary, with a new connection each time."""

import contextlib
import itertools
import sqlite3
import threading
import time
from typing import NamedTuple

BUSY_S = 0.05  # a former primary keeps its writers waiting
RETRY_S = 0.005


class Commit(NamedTuple):
    number: int
    node: object
    time_s: float


def is_primary(node):
    with contextlib.suppress(OSError):
        return (node.mount / ".role").read_text().strip() == "primary"
    return False


class QuorumWriter:
    """Inserts rising numbers into the table t(n) of `database`, on a thread of its own, within a `with`.

    `acknowledged` has the commits that have succeeded, in order. One that has failed may have come about or not."""

    def __init__(self, nodes, database):
        self.acknowledged = []
        self._nodes, self._database = nodes, database
        self._ends = threading.Event()
        self._thread = threading.Thread(target=self._run, daemon=True)

    def __enter__(self):
        self._thread.start()
        return self

    def __exit__(self, *_):
        self._ends.set()
        self._thread.join()

    def since(self, count):
        """The commits behind the first `count`."""
        assert self._thread.is_alive(), "the writer has died"
        return self.acknowledged[count:]

    def longest_pause_s(self, count):
        """Of the pauses before each commit behind the first `count`."""
        times = [commit.time_s for commit in self.acknowledged[max(count - 1, 0):]]
        return max(later - earlier for earlier, later in itertools.pairwise(times))

    def _run(self):
        numbers = itertools.count(1)
        while not self._ends.wait(RETRY_S):
            for node in filter(is_primary, self._nodes):
                with contextlib.suppress(sqlite3.OperationalError):
                    self._insert(node, next(numbers))

    def _insert(self, node, number):
        # With mode=rw no file is made in the bare directory of a node that has just stopped.
        uri = f"file:{node.mount / self._database}?mode=rw"
        with contextlib.closing(sqlite3.connect(uri, uri=True, timeout=BUSY_S, isolation_level=None)) as connection:
            connection.execute("INSERT INTO t VALUES(?)", (number,))
            self.acknowledged.append(Commit(number, node, time.monotonic()))
