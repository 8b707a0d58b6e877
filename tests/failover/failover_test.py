"""Rounds of faults on a cluster of all kinds of nodes, with clients on every node; then the checker's verdict.

A round begins some faults, lets them last, ends them, and waits until the cluster writes and every connection follows.
The seed decides the faults, their durations and their targets as counted from the primary, but not the elections.
LITEFS_BIN, LITEFS_EXTENSION and LITEFS_STEPPED_CLOCK name litefs, litefs_vfs.so and stepped_clock.so.
"""

import argparse
import collections
import contextlib
import json
import math
import os
import random
import shutil
import socket
import sqlite3
import statistics
import sys
import time
import traceback
from pathlib import Path

import checker
import client
import faults
import operator_faults
from history import History
from support import leases, network, sandbox
from support.application_node import ApplicationNode, limit_time
from support.cluster import Cluster
from support.node import until, watched
from support.secured import new_secret

KINDS = (*faults.KINDS, *operator_faults.KINDS)
EXCLUSIVE = (*faults.EXCLUSIVE, *operator_faults.EXCLUSIVE)
DOORS = {"quorum": ["mount", "vfs"], "async": ["mount", "vfs", "serve"]}
GROUP_DOORS = ["vfs", "vfs", "mount"]
FULL_ROUNDS = {"raft": 300, "etcd": 30, "consul": 30}
VIOLATIONS_SHOWN_MAX = 3  # of each kind
LOG_LINES_MAX = 60
LAST_STATUS_S = 5

Round = collections.namedtuple("Round", "start log_offsets faults")


class Trial:
    def __init__(self, options, top):
        self.options, self.top = options, top
        self.dice = random.Random(options.seed)
        self.network = network.Network(top)
        self.server = None if options.lease == "raft" else leases.start_server(options.lease, top)
        self.secret = options.tls and new_secret()
        self.machines = [self.make_node(number) for number in range(options.nodes + 1)]
        *self.nodes, spare = self.machines
        self.cluster = Cluster(self.nodes, lease=None)
        watched.append(spare)
        if options.at == "group":
            (top / "group").touch()
        self.history = History(self.nodes, spare, client.connections(top))
        self.faults = faults.Faults(self.cluster, self.network, self.server is not None, self.dice)
        self.operator = operator_faults.OperatorFaults(self.cluster, spare, self.network, not self.server, self.dice)
        self.rounds = []
        self.repairs = []
        self.pauses = []  # (seconds from the end of a round's faults until writes resumed, round)
        self.deck = []

    def make_node(self, number):
        options = self.options
        clock = ["env", "LD_PRELOAD=" + os.environ["LITEFS_STEPPED_CLOCK"],
                 f"LITEFS_CLOCK_SHIFT={self.top}/node{number}/clock"]
        door = options.doors[(number + options.seed) % len(options.doors)]
        node = ApplicationNode(self.top, number, door, client.__file__)
        node.prefix = self.network.add_node(number) + clock
        node.configure(http={"addr": f"{network.own_host(number)}:{network.PORT}"}, security={"insecure": True},
                       lease=leases.configuration(options.lease, number, options.nodes))
        node.derives_durability = options.durability == "quorum"
        if options.at == "group":
            node.configure(durability={"at": "group"})
        if self.secret:
            node.configure(security={"secret": self.secret})
        faults.give_disk(node)
        faults.shift_clock(node, 0)
        return node

    def begin_round(self):
        self.rounds.append(Round(time.monotonic(), [node.log.stat().st_size for node in self.machines], []))

    def note(self, text):
        """Says it in the nodes' logs too, whose own times are those of stepped clocks."""
        line = f"round {len(self.rounds) - 1} at {time.monotonic():.3f}: {text}"
        self.rounds[-1].faults.append(line)
        print(line)
        for node in self.machines:
            with open(node.log, "a") as log:
                print("==", line, file=log)

    def plan(self):
        """A round's (kind, node) pairs. The first is of each kind in turn; if of faults.py, it meets the primary."""
        primary, kinds, plan = self.cluster.primary(), self.options.kinds, []
        self.deck = self.deck or self.dice.sample(kinds, len(kinds))
        for kind in [self.deck.pop(), *self.dice.choices(kinds, k=self.dice.randrange(self.options.faults))]:
            places = range(kind == "damage", len(self.nodes)) if plan or kind in operator_faults.KINDS else [0]
            node = self.nodes[primary.number - self.dice.choice(places)]
            if kind in operator_faults.KINDS and any(other in operator_faults.KINDS for other, _ in plan):
                continue
            if kind not in EXCLUSIVE or not any((other, node) in plan for other in EXCLUSIVE):
                plan.append((kind, node))
        return plan

    def prepare(self, kind, node):
        """A context manager that gives the fault, which has not begun."""
        if kind in operator_faults.KINDS:
            return getattr(self.operator, kind)(node)

        def fault():
            yield from getattr(self.faults, kind)(node)

        return contextlib.nullcontext(fault())

    def must_go_on(self, plan):
        """Whether the other nodes have to take writes while the faults last."""
        kinds = [kind for kind, node in plan if (kind, node) != ("slow_name", plan[0][1])]
        is_one_node = len({node for _, node in plan}) == 1
        return self.options.durability == "quorum" and is_one_node and len(kinds) == 1 and kinds[0] in faults.TOTAL

    def play_round(self):
        self.begin_round()
        plan, lasting, began = self.plan(), [], time.monotonic()
        expiry_s = leases.EXPIRY_S[self.options.lease]
        with contextlib.ExitStack() as afterwards:
            prepared = [afterwards.enter_context(self.prepare(kind, node)) for kind, node in plan]
            time.sleep(self.dice.uniform(0, 0.5))
            for (kind, node), fault in zip(plan, prepared):
                name = f"{kind} {node.name} ({node.way})"
                self.note(f"{name} {next(fault) or ''}")
                lasting.append((fault, name))
                time.sleep(self.dice.choice([0, 0.05, 1]) * self.dice.random() * expiry_s)
            time.sleep(self.dice.uniform(0, 2 * expiry_s))
            if self.must_go_on(plan):
                self.wait_for_writes()
            self.dice.shuffle(lasting)
            for index, (fault, name) in enumerate(lasting):
                time.sleep(self.dice.uniform(0, 0.3) if index else 0)
                self.note(f"end of {name}")
                next(fault, None)
            since = self.wait_for_writes()
            self.pauses.append((time.monotonic() - since, len(self.rounds) - 1))
            self.note(f"writes have resumed after {self.pauses[-1][0]:.2f} s")
        self.repairs += [checker.Repair(node.name, began, time.monotonic()) for kind, node in plan if kind == "damage"]
        self.settle(since)

    def wait_for_writes(self):
        """Returns when the wait began."""
        since = time.monotonic()
        until(lambda: self.history.has_writes(since))
        return since

    def settle(self, since):
        until(lambda: self.history.has_reads(since))
        until(self.cluster.has_all_voters)
        for node in self.machines:
            node.check_alive()

    def has_equal_positions(self):
        states = [{db["name"]: db["position"] for db in node.status().get("databases", []) if db["state"] == "ready"}
                  for node in self.nodes]
        return sorted(states[0]) == client.DATABASES and states.count(states[0]) == len(states)

    def kept_tokens(self, database):
        tokens, copy = set(), self.top / "lost.db"
        for node in self.nodes:
            for state in node.lost():
                if state["database"] == database:
                    node.output("lost", "export", database, state["id"], copy)
                    with contextlib.closing(sqlite3.connect(copy)) as db:
                        tokens.update(client.tokens_in(db))
                    copy.unlink()
        return tokens

    def judge(self, database):
        audit = until(lambda: self.history.common_audit(database))
        assert audit["integrity"] == "ok", f"integrity_check of {database}: {audit['integrity']}"
        assert audit["has_ballast"], f"the damage of one node's {database} has reached all"
        writes, reads = list(self.history.writes[database].values()), self.history.reads[database]
        final = audit["tokens"]
        print(f"{database}: writes {dict(collections.Counter(write.outcome for write in writes))} in "
              f"{len({write.epoch for write in writes} - {None})} epochs, {len(checker.lost_writes(writes, final))} "
              f"lost; {len(reads)} reads, {sum(read.on_primary for read in reads)} on the primary, "
              f"{sum(read.is_confirmed for read in reads)} confirmed")
        if self.options.durability == "quorum":
            yield from checker.check_quorum(writes, reads, final, self.repairs)
            return
        yield from checker.check_async(writes, reads, final, self.kept_tokens(database))
        # Of five nodes, a majority may lack both the primary and the one replica that has a write.
        if self.options.faults == 1 and len(self.nodes) == 3:
            yield from checker.check_replicated_writes_stay(writes, reads, final)

    def violations(self):
        try:
            self.begin_round()
            limit_time()
            for node in self.nodes:
                node.start()
            until(self.cluster.has_all_voters)
            (self.top / "begin").touch()
            self.settle(self.wait_for_writes())
            (self.top / "created").touch()
            for _ in range(self.options.rounds):
                limit_time()
                self.play_round()
            (self.top / "finish").touch()
            for database in client.DATABASES:
                yield from (found._replace(text=f"{database}: {found.text}") for found in self.judge(database))
            until(self.has_equal_positions)
        except AssertionError as failure:
            self.show_states()
            yield checker.Violation("cluster", time.monotonic(), "".join(traceback.format_exception(failure)))
        for seconds, number in self.pauses:
            if seconds > self.options.resume_within:
                yield checker.Violation("slow", self.rounds[number].start, f"writes resumed after {seconds:.2f} s")
        yield from self.history.damage
        yield from checker.check_one_writer(write for each in self.history.writes.values() for write in each.values())

    def show_states(self):
        socket.setdefaulttimeout(LAST_STATUS_S)
        for node in self.nodes + self.cluster.guests:
            print(f"---- {node.name} at {time.monotonic():.3f}: {json.dumps(node.status())}")
            for connection in self.history.connections:
                print(f"{connection}: last read at {self.history.last(node, connection, 'read').get('end')}, "
                      f"last error {self.history.last(node, connection, 'error')}")

    def round_at(self, moment):
        return sum(one.start <= moment for one in self.rounds) - 1

    def report(self, violations):
        """The shortest comes last: a cut log keeps its end."""
        first = self.rounds[self.round_at(violations[0].time)]
        for node, offset in zip(self.machines, first.log_offsets):
            print(f"---- the log of {node.name} ({node.way})", *node.log_lines(offset)[:LOG_LINES_MAX], sep="\n")
        print("---- the faults", *first.faults, sep="\n")
        counts = collections.Counter()
        for found in violations:
            counts[found.kind] += 1
            if counts[found.kind] <= VIOLATIONS_SHOWN_MAX:
                print(f"FAILED: seed {self.options.seed}, round {self.round_at(found.time)}, {found.kind}:", found.text)
        print(f"violations: {dict(counts)}")

    def run(self):
        print(f"seed {self.options.seed}")
        violations = sorted(self.violations(), key=lambda found: found.time)
        if self.pauses:
            seconds, number = max(self.pauses)
            print(f"writes resumed after {statistics.median(pause for pause, _ in self.pauses):.2f} s in the median, "
                  f"and after {seconds:.2f} s at most, in round {number}")
        if violations:
            self.report(violations)
        if self.options.keep:
            self.options.keep.mkdir(parents=True, exist_ok=True)
            for node in self.machines:
                for name in ("log", "events"):
                    shutil.copy(node.directory / name, self.options.keep / f"{node.name}.{name}")
        return 1 if violations else 0


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    add = parser.add_argument
    add("--lease", choices=FULL_ROUNDS, default="raft")
    add("--durability", choices=["quorum", "async"], default="quorum")
    add("--at", choices=["commit", "group"], default="commit", help="with group each node has three writers in WAL")
    add("--tls", action="store_true", help="the nodes share a secret")
    add("--nodes", type=int, choices=[3, 5], default=3)
    add("--doors", nargs="+", choices=DOORS["async"], help="all; with quorum not serve, whose commits cannot wait")
    add("--rounds", type=int, default=2 * len(KINDS), help="LITEFS_FAILOVER_ROUNDS, a number or 'full', goes first")
    add("--seed", type=int, default=os.environ.get("LITEFS_TEST_SEED", random.randrange(1 << 31)))
    add("--kinds", nargs="+", choices=KINDS, help="all; with async those that lose no disk")
    add("--faults", type=int, help="at most so many at once (3; with async 1)")
    add("--resume-within", type=float, default=math.inf, metavar="SECONDS", help="a benchmark's goal for each round")
    add("--keep", type=Path, help="a directory for the nodes' logs and the clients' events")
    options = parser.parse_args()
    if options.at == "group" and options.durability != "quorum":
        parser.error("--at group needs --durability quorum")
    options.kinds = options.kinds or [kind for kind in KINDS
                                      if options.durability == "quorum" or kind not in operator_faults.LOSING]
    options.doors = options.doors or (GROUP_DOORS if options.at == "group" else DOORS[options.durability])
    options.faults = options.faults or (3 if options.durability == "quorum" else 1)
    rounds = os.environ.get("LITEFS_FAILOVER_ROUNDS", options.rounds)
    options.rounds = FULL_ROUNDS[options.lease] if rounds == "full" else int(rounds)
    if options.lease != "raft" and not leases.server_program(options.lease):
        sandbox.skip(f"{options.lease} is not installed")
    return sandbox.run(lambda directory: Trial(options, Path(directory)).run())


if __name__ == "__main__":
    sys.exit(main())
