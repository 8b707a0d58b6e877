"""The threads that watch an application while its nodes suffer faults: its clients, and a counter of its copies."""

import collections
import contextlib
import http.client
import itertools
import os
import re
import signal
import threading
import time
from pathlib import Path

from support.network import in_thread
from support.node import LITEFS

CLIENTS = 4
CLIENT_PAUSE_S, SAMPLE_PAUSE_S = 0.05, 0.02
# A client doubles this with each timeout in a row, so it gets its answers on any machine.
FIRST_TIMEOUT_S = 4


class Clients:
    """Each client keeps to one node. `write(node, key, timeout_s)` returns the status of one write."""

    def __init__(self, nodes, write):
        self.confirmed = []  # (when it began, node, key)
        self.failures = []  # a status, or an error's name
        self._ends = threading.Event()
        self._at_work = [threading.Lock() for _ in range(CLIENTS)]
        self._threads = [in_thread(self._run, number, nodes[number % len(nodes)], write) for number in range(CLIENTS)]

    def _run(self, number, node, write):
        timeout_s = FIRST_TIMEOUT_S
        for count in itertools.count():
            if self._ends.wait(CLIENT_PAUSE_S):
                return
            key, began = f"w{number}x{count}", time.monotonic()
            try:
                with self._at_work[number]:
                    status = write(node, key, timeout_s)
            except (OSError, http.client.HTTPException) as error:
                timeout_s *= 2 if isinstance(error, TimeoutError) else 1
                self.failures.append(type(error).__name__)
                continue
            timeout_s = FIRST_TIMEOUT_S
            if 200 <= status < 300:
                self.confirmed.append((began, node, key))
            else:
                self.failures.append(status)

    def have_written(self, nodes, since):
        """Whether each node has confirmed two writes that began after `since`."""
        counts = collections.Counter(node for began, node, _ in list(self.confirmed) if began > since)
        return all(counts[node] >= 2 for node in nodes)

    @contextlib.contextmanager
    def paused(self):
        with contextlib.ExitStack() as locks:
            for lock in self._at_work:
                locks.enter_context(lock)
            yield

    def stop(self):
        """Returns the keys of the confirmed writes."""
        self._ends.set()
        for thread in self._threads:
            thread.join()
        return {key for _, _, key in self.confirmed}


def is_halted(pid):
    """Whether the process is stopped, frozen with its cgroup, or has a signal that will stop or kill it."""
    status = Path(f"/proc/{pid}/status").read_text()
    pending = int(re.search(r"ShdPnd:\t(\w+)", status)[1], 16)
    if "State:\tT" in status or any(pending >> (number - 1) & 1 for number in (signal.SIGSTOP, signal.SIGKILL)):
        return True
    cgroup = Path(f"/proc/{pid}/cgroup").read_text().partition("0::")[2].strip()
    switches = (Path(f"{mount}{cgroup}/cgroup.freeze") for mount in ("/sys/fs/cgroup", "/sys/fs/cgroup/unified"))
    return any(switch.exists() and switch.read_text() == "1\n" for switch in switches)


class Copies:
    """A node's copy of the application is all that runs in its network without privilege, other than litefs."""

    def __init__(self, nodes):
        self.seen = set()  # the names of the nodes that have had a copy
        self.overlaps = set()
        self._machines = {node.network: node for node in nodes}
        self._ends = threading.Event()
        self._thread = in_thread(self._run)

    def _describe(self, pid):
        """(node's name, pid, program) of a running process of a copy, or None. A zombie has no program."""
        with contextlib.suppress(OSError):
            node = self._machines.get(os.readlink(f"/proc/{pid}/ns/net"))
            if not node:
                return None
            with open(f"/proc/{pid}/status") as status:
                has_dropped_root = "CapBnd:\t0000000000000000" in status.read()
            program = os.readlink(f"/proc/{pid}/exe").removesuffix(" (deleted)")
            # A standby has the loader list the application's libraries, which does not run it.
            is_ours = program == os.path.realpath(LITEFS) or os.path.basename(program).startswith(("setpriv", "ld-"))
            if has_dropped_root and not is_ours and not is_halted(pid):
                return node.name, pid, program
        return None

    def _run(self):
        while not self._ends.wait(SAMPLE_PAUSE_S):
            found = [process for pid in os.listdir("/proc") if pid.isdigit() and (process := self._describe(pid))]
            self.seen.update(name for name, _, _ in found)
            if len({name for name, _, _ in found}) < 2:
                continue
            # A scan takes time, so it may see an old copy before a change and a new one after it. Processes that a
            # second look still finds have all lived at the moment between the two looks.
            found = [process for process in found if self._describe(process[1])]
            if len({name for name, _, _ in found}) > 1:
                self.overlaps.add(tuple(found))

    def stop(self):
        assert self._thread.is_alive(), "the sampling has failed"
        self._ends.set()
        self._thread.join()
