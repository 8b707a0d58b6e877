"""Cuts the power of a guest in which a primary and a replica run under writers. The next boot checks what is left.

After each cut the nodes must start without help, pass `litefs verify`, and agree in positions and content. A database
must hold exactly its first N transactions, and at synchronous=FULL, N must cover every commit that was acknowledged.
LITEFS_POWER_CUTS is the number of cuts. They take turns on the kernels of LITEFS_KERNELS, with the same two disks.
"""

import argparse
import collections
import dataclasses
import json
import os
import random
import shutil
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import suite
from inside import workload
from support.guest import Guest, GuestFailed

# A database's name is JOURNAL_MODE-SYNCHRONOUS. `serve` replicates only in WAL mode.
DATABASES = {"mount": ["wal-full", "delete-full", "wal-normal"], "serve": ["wal-full", "wal-full-2", "wal-normal"]}
COMMITS_MAX = 120
RECOVERY_CUT_EVERY = 5
TRANSCRIPT_LINES = 100


class Violation(Exception):
    """A promise is broken."""


@dataclasses.dataclass
class Round:
    """What inside/power_cut_round.py does in one boot."""

    front_end: str
    databases: list  # to check
    written: list  # without any, the guest ends after the check
    writeback_centiseconds: int  # how soon the kernel writes what nobody has synced
    reconnects: bool  # the last connection's close is a checkpoint, and removes the WAL
    primary_first: bool  # checks the primary before the replica can give it what it has lost
    application_first: bool  # lets SQLite recover the files before the node does


class Ledger:
    """What the guests have acknowledged."""

    def __init__(self):
        self.commits = {}  # by database, the last
        self.since_check = 0

    def note_commit(self, database, number):
        self.commits[database] = number
        self.since_check += 1

    def check(self, where, states):
        for database, state in states.items():
            if state != workload.state_after(state["commits"]):
                raise Violation(f"{database} is damaged ({where}): {state}")
            if "-full" in database and state["commits"] < self.commits[database]:
                raise Violation(f"{database} has {state['commits']} of {self.commits[database]} commits ({where})")


class Machine:
    """Two disks, and the guests that boot with them, one after the other."""

    def __init__(self, front_end, work, dice):
        self._front_end, self._work, self._dice = front_end, work, dice
        self._disks = [work / "primary.img", work / "replica.img"]
        self._files = suite.guest_files()
        self._ledger = Ledger()
        self.transcript = collections.deque(maxlen=TRANSCRIPT_LINES)

    def choose_writers(self, number):
        """Mostly one: a writer's sync commits the file system's journal, and can hide another's missing sync."""
        first, second, unsynced = DATABASES[self._front_end]
        return [[first, second, unsynced], [first], [second], [unsynced], [f"{second}-new{number}"],
                [second]][number % 6]

    def cut_under_writers(self, kernel, written):
        is_new = any(database not in self._ledger.commits for database in written) and len(written) == 1
        commits = self._dice.randint(1, 4 if is_new else COMMITS_MAX)
        self._boot(kernel, written, ("committed", commits))
        print(f"  cut after {self._ledger.since_check} commits to {', '.join(written)}")

    def cut_during_recovery(self, kernel):
        self._boot(kernel, DATABASES[self._front_end], ("other", self._dice.randint(2, 7)))
        print("  cut during the start")

    def check(self, kernel):
        self._boot(kernel, [], None)

    def _boot(self, kernel, written, cut_after):
        """`cut_after` is (kind of event, count). The power is cut a moment later."""
        for database in written:
            self._ledger.commits.setdefault(database, 0)
        dice = self._dice
        plan = Round(self._front_end, list(self._ledger.commits), written, dice.choice([10, 3000]),
                     reconnects=dice.random() < 0.3, primary_first=dice.random() < 0.6,
                     application_first=self._front_end == "serve" and dice.random() < 0.3)
        for disk in filter(Path.exists, self._disks):
            subprocess.run(["cp", "--sparse=always", disk, disk.with_suffix(".before")], check=True)
        command = suite.python("power_cut_round.py", json.dumps(dataclasses.asdict(plan)))
        seen = collections.Counter()
        with Guest(kernel, command, self._files, self._disks) as guest, open(self._work / "output", "ab", 0) as output:
            output.write(f"== {plan}\n".encode())
            # Lines go on after the cut: each acknowledgement that has left the guest counts.
            for line in guest.lines():
                output.write(line)
                kind = self._take(line)
                seen[kind] += 1
                if (kind, seen[kind]) == cut_after:
                    time.sleep(dice.uniform(0, 0.2))
                    guest.cut_power()
        if guest.exit_code != (None if cut_after else 0):
            raise Violation(f"the guest's program has ended with {guest.exit_code}")

    def _take(self, line):
        """Returns the kind of the line's event. That of a line of a node's log is "other"."""
        kind, *values = json.loads(line[2:]) if line.startswith(b"@ ") else ["other"]
        if kind == "committed":
            self._ledger.note_commit(*values)
            return kind
        self.transcript.append(line.decode(errors="replace"))
        if kind == "states":
            self._ledger.check(*values)
        elif kind == "unsynced":
            print(f"  a file without syncs has kept {values[0]} of {self._ledger.since_check} writes")
        elif kind == "checked":
            self._ledger.since_check = 0
        return kind


def run(machine, kernels, cuts):
    for number in range(cuts):
        version, kernel = kernels[number % len(kernels)]
        print(f"cut {number + 1} of {cuts}, on Linux {version}")
        machine.cut_under_writers(kernel, machine.choose_writers(number))
        if number % RECOVERY_CUT_EVERY == 1:
            machine.cut_during_recovery(kernel)
    machine.check(kernels[0][1])


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("front_end", choices=DATABASES)
    front_end = parser.parse_args().front_end
    cuts = int(os.environ.get("LITEFS_POWER_CUTS", 6))
    kernels = [(version, suite.kernel_or_skip(version)) for version in suite.versions()]
    seed = int(os.environ.get("LITEFS_TEST_SEED", time.time()))
    sys.stdout.reconfigure(line_buffering=True)
    print(f"seed {seed}")
    work = Path(tempfile.mkdtemp(prefix="litefs-power-cuts-"))
    machine = Machine(front_end, work, random.Random(seed))
    try:
        run(machine, kernels, cuts)
    except (Violation, GuestFailed) as failure:
        print(*machine.transcript, f"FAILED: {failure}\n", sep="", end="")
        print(f"{work} has all output, and the disks as the last boot got them (*.before)")
        return 1
    shutil.rmtree(work)
    print(f"{cuts} cuts have lost nothing that was committed at FULL")
    return 0


if __name__ == "__main__":
    sys.exit(main())
