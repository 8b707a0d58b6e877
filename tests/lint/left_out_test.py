"""What the sum of a run says of the cases that it left out. LITEFS_DOCTEST_PROGRAM names a quick test program."""

import json
import os
import re
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

from support.node import TOP

from support.runner import run_unittest
DOCTEST = os.environ.get("LITEFS_DOCTEST_PROGRAM", str(TOP / "build/tests/base/test_base"))
SIX_CASES = ("import unittest\nfrom support.case import run_unittest\nclass Six(unittest.TestCase):\n"
             + "".join(f"    def test_{number}(self): pass\n" for number in range(6)) + "run_unittest()\n")


class LeftOut(unittest.TestCase):
    def sum_of(self, *tests):
        """Each test is the arguments of meson's test(). Returns the last four lines."""
        top = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (top / "six_test.py").write_text(SIX_CASES)
        (top / "meson.build").write_text(f"project('scratch')\npython = find_program('{sys.executable}')\n"
                                         "six = files('six_test.py')\n" + "".join(f"test({each})\n" for each in tests))
        for words in (["meson", "setup", "build"], ["meson", "test", "-C", "build", "--no-suite", "full"],
                      [sys.executable, TOP / "tests/sum_results.py", "--left-out", "build/meson-logs/testlog.json"]):
            output = subprocess.check_output(words, cwd=top, text=True, env=os.environ | {
                "PYTHONPATH": str(TOP / "tests"), "LITEFS_TEST_MEDIUM_CASES": "3", "LITEFS_TEST_SEED": "0"})
        return output.splitlines()[-4:]

    def test_sampled_suites_and_absent_ones_are_named_before_the_last_line(self):
        lines = self.sum_of("'some cases', python, args: [six, '--medium'], suite: 'fast'",
                            "'cached', python, args: [six, '--medium'], suite: 'full'",
                            "'script', python, args: six, suite: 'full'",
                            "'stories', python, args: [six, '--seeds', '11..30'], suite: 'full'")
        self.assertEqual(lines[:2], ["left out of suites that ran a share: some cases 4",
                                     "left out with their whole suite: stories 20, cached 6, script 6"])
        self.assertRegex(lines[2], "^left out: 4 cases in 1 sampled suites, and at least 32 in 3 suites")
        self.assertEqual(lines[3], "2 passed, 0 failed")

    def test_a_whole_run_says_so(self):
        self.assertEqual(self.sum_of("'whole', python, args: six")[2:], ["left out: no case", "6 passed, 0 failed"])

    def test_cases_that_a_filter_gives_to_another_suite_are_not_counted(self):
        choice = "--test-case=*e*e*e*e*"
        wanted, every = (int(subprocess.check_output([DOCTEST, "--count", *words]).split()[-1])
                         for words in ([choice], []))
        self.assertLess(wanted, every)
        lines = self.sum_of(f"'doctest', find_program('{DOCTEST}'), args: ['{choice}', '--medium']")
        left_out, passed = (int(re.search(r"\d+", line)[0]) for line in lines[2:])
        self.assertGreater(left_out, 0)
        self.assertEqual(left_out + passed, wanted)


class Turns(unittest.TestCase):
    PLANNED = ["compat-stored-data", "end-to-end", "kernels", "proxy application", "sim", "sqlite-suite", "habits"]

    def chosen(self, turn="", seed=0):
        build = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (build / "meson-info").mkdir()
        (build / "meson-info/intro-tests.json").write_text(json.dumps([{"name": name} for name in self.PLANNED]))
        return subprocess.run([sys.executable, TOP / "tests/turns.py", build], capture_output=True, text=True,
                              env=os.environ | {"LITEFS_TEST_TURN": turn, "LITEFS_TEST_SEED": str(seed)})

    def test_seeds_reach_each_costly_suite_and_the_others_always_run(self):
        runs = [set(self.chosen(seed=seed).stdout.splitlines()) for seed in range(16)]
        self.assertEqual(set.union(*runs), set(self.PLANNED))
        self.assertEqual(set.intersection(*runs), set(self.PLANNED[:2]))

    def test_all_turns_can_run_at_once(self):
        self.assertEqual(self.chosen("all").stdout.splitlines(), self.PLANNED)

    def test_an_unknown_turn_is_refused(self):
        done = self.chosen("0")
        self.assertEqual((done.returncode, done.stdout), (1, ""))
        self.assertIn("LITEFS_TEST_TURN is '0'", done.stderr)


sys.exit(run_unittest())
