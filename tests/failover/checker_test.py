"""The checker finds planted violations of each kind, and none in histories that are right."""

import itertools
import math
import os
import random
import sys
import unittest

import checker
from checker import Read, Write
from support.runner import run_unittest

SEED = int(os.environ.get("LITEFS_TEST_SEED", random.randrange(1 << 31)))


def is_linearizable_by_search(operations):
    def is_legal(order):
        last = ""
        for operation in order:
            if (operation.parent if isinstance(operation, Write) else operation.token) != last:
                return False
            last = operation.token
        return not any(later.end < earlier.start for earlier, later in itertools.combinations(order, 2))

    return any(map(is_legal, itertools.permutations(operations)))


class CheckerTest(unittest.TestCase):
    def setUp(self):
        self.a = Write("old", "a", parent="", start=1, end=2, epoch=1, outcome="acknowledged")
        self.b = Write("new", "b", parent="a", start=5, end=8, epoch=2, outcome="acknowledged")
        self.writes, self.reads = [self.a, self.b], []

    def read(self, node, token, at, on_primary=False, is_confirmed=False):
        self.reads.append(Read(node, token, at, at + 0.5, on_primary, is_confirmed))

    def expect(self, *kinds, final="ab", check=checker.check_quorum, **more):
        self.assertEqual({found.kind for found in check(self.writes, self.reads, list(final), **more)}, set(kinds))

    def test_a_replica_may_lag_and_a_primary_may_not(self):
        self.read("old", "a", 9)
        self.expect()
        self.read("old", "a", 10, on_primary=True)
        self.expect("not linearizable")

    def test_a_write_under_way_stays_once_a_primary_has_shown_it(self):
        self.read("new", "b", 6, on_primary=True)
        self.expect()
        self.read("old", "a", 7, on_primary=True)
        self.expect("not linearizable")

    def test_a_write_of_unknown_outcome_takes_effect_late_or_never(self):
        self.writes.append(Write("new", "c", parent="b", start=9, epoch=2))
        self.read("new", "b", 20, on_primary=True)
        self.expect()
        self.expect(final="abc")

    def test_a_missing_write_is_found(self):
        self.expect("missing", final="a")

    def test_a_refused_write_that_stays_or_is_read_is_found(self):
        self.b.outcome = "refused"
        self.expect("refused")
        self.read("new", "b", 6)
        self.expect("refused", "no prefix", final="a")

    def test_a_doubled_write_and_one_on_a_stale_state_are_found(self):
        self.expect("misplaced", final="abb")
        self.b.parent = ""
        self.expect("misplaced")

    def test_a_token_from_nowhere_or_from_the_future_is_found(self):
        self.expect("never written", final="abx")
        self.read("old", "b", 3)
        self.expect("never written")

    def test_a_replica_that_shows_what_is_taken_back_is_found(self):
        self.writes.append(Write("old", "c", parent="a", start=3, epoch=1))
        self.read("third", "c", 4)
        self.expect("no prefix")

    def take_over(self):
        self.writes.append(Write("old", "c", parent="a", start=2.5, epoch=1, taken_over=3.5))
        self.read("old", "c", 4)
        return self.writes[-1]

    def test_a_takeover_may_show_the_waiting_commit_until_the_node_follows(self):
        self.take_over()
        self.read("old", "a", 6)
        self.read("old", "b", 9)
        self.expect()
        self.read("old", "c", 10)
        self.expect("went back")

    def test_a_waiting_commit_is_hidden_before_a_takeover_and_without_one(self):
        write = self.take_over()
        for write.taken_over in 5, math.inf:
            self.expect("no prefix")

    def test_a_takeover_excuses_no_other_node(self):
        self.take_over()
        self.read("third", "c", 4)
        self.expect("no prefix")

    def test_a_takeover_excuses_no_commit_that_was_answered(self):
        write = self.take_over()
        for write.outcome, kind in ("acknowledged", "missing"), ("refused", "refused"):
            self.expect(kind, "no prefix")

    def test_a_takeover_excuses_no_stale_primary(self):
        self.take_over()
        self.read("old", "c", 9, on_primary=True)
        self.expect("not linearizable")

    def test_a_takeover_excuses_no_confirmed_read(self):
        self.take_over()
        self.read("old", "c", 4, is_confirmed=True)
        self.expect("confirmed and lost")

    def show_grouped_commit(self):
        self.writes.append(Write("old", "c", parent="a", start=2.5, epoch=1, is_grouped=True))
        self.read("old", "c", 3, on_primary=True)
        self.read("third", "c", 3)
        return self.writes[-1]

    def test_a_grouped_commit_may_be_read_and_lost_until_a_read_is_confirmed(self):
        self.show_grouped_commit()
        self.expect()
        self.read("old", "c", 4, is_confirmed=True)
        self.expect("confirmed and lost")

    def test_a_group_excuses_no_commit_that_was_answered(self):
        write = self.show_grouped_commit()
        for write.outcome, kind in ("acknowledged", "missing"), ("refused", "refused"):
            self.expect(kind, "no prefix")

    def test_a_replica_that_goes_back_is_found(self):
        self.read("third", "b", 9)
        self.read("third", "a", 10)
        self.expect("went back")

    def test_a_replica_may_go_back_only_while_it_is_repaired_in_a_failover(self):
        self.read("third", "b", 9)
        self.read("third", "a", 10)
        self.expect(repairs=[checker.Repair("third", 4, 11)])
        for repair in ("third", 6, 11), ("third", 4, 8), ("old", 4, 11):
            self.expect("went back", repairs=[checker.Repair(*repair)])

    def test_two_writers_in_an_epoch_are_found(self):
        self.assertFalse(list(checker.check_one_writer(self.writes)))
        self.b.epoch = 1
        self.assertEqual([found.kind for found in checker.check_one_writer(self.writes)], ["two primaries"])

    def test_a_commit_of_an_old_epoch_is_found(self):
        self.a.epoch = 3
        self.expect("old epoch")

    def test_async_may_lose_only_what_is_kept(self):
        self.expect(final="a", check=checker.check_async, kept={"b"})
        self.expect("not kept", final="a", check=checker.check_async, kept={"a"})

    def test_async_may_lose_only_what_no_replica_has_shown(self):
        self.read("new", "b", 9)
        self.expect(final="a", check=checker.check_replicated_writes_stay)
        self.read("third", "b", 9)
        self.expect("replicated and lost", final="a", check=checker.check_replicated_writes_stay)

    def test_the_verdict_is_that_of_a_search_through_all_orders(self):
        dice = random.Random(SEED)
        for _ in range(2000):
            for write in self.writes:
                write.start, write.end = sorted(dice.sample(range(10), 2))
            reads = [Read(n, dice.choice(["", "a", "b"]), *sorted(dice.sample(range(10), 2)), True) for n in "xyz"]
            found = list(checker.check_quorum(self.writes, reads, ["a", "b"]))
            self.assertEqual(not found, is_linearizable_by_search(self.writes + reads), self.writes + reads)


if __name__ == "__main__":
    print(f"seed {SEED}")
    sys.exit(run_unittest())
