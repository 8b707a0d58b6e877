"""How a run chooses its suites, wraps them and sums them up. LITEFS_DOCTEST_PROGRAM names a quick test program."""

import json
import os
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

from support.node import TOP
from support.runner import run_unittest

DOCTEST = os.environ.get("LITEFS_DOCTEST_PROGRAM", str(TOP / "build/tests/base/test_base"))
HEAD = "import unittest\nfrom support.node import until\nfrom support.runner import run_unittest\n"
SIX_CASES = (HEAD + "class Six(unittest.TestCase):\n"
             + "".join(f"    def test_{number}(self): pass\n" for number in range(6)) + "exit(run_unittest())\n")
ENDLESS = (HEAD + "class Two(unittest.TestCase):\n    def test_1(self): until(lambda: 'never' == 'now')\n"
           "    def test_2(self): print('the second case runs')\nexit(run_unittest())\n")


class ScratchCase(unittest.TestCase):
    def setUp(self):
        self.top = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def outcome(self, *words, **variables):
        return subprocess.run(words, cwd=self.top, capture_output=True, text=True,
                              env=os.environ | {"PYTHONPATH": str(TOP / "tests")} | variables)


class LeftOut(ScratchCase):
    def sum_of(self, *tests):
        """Each test is the arguments of meson's test(). Returns the last four lines."""
        (self.top / "six_test.py").write_text(SIX_CASES)
        (self.top / "meson.build").write_text(
            f"project('scratch')\npython = find_program('{sys.executable}')\nsix = files('six_test.py')\n"
            + "".join(f"test({each})\n" for each in tests))
        for words in (["meson", "setup", "build"], ["meson", "test", "-C", "build", "--no-suite", "full"],
                      [sys.executable, TOP / "tests/sum_results.py", "--left-out", "build/meson-logs/testlog.json"]):
            done = self.outcome(*words)
            self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return done.stdout.splitlines()[-4:]

    def test_sampled_suites_and_absent_ones_are_named_before_the_last_line(self):
        lines = self.sum_of("'some cases', python, args: ['-c', 'print(\"left out: 4 cases\")']",
                            "'script', python, args: six, suite: 'full'",
                            "'stories', python, args: [six, '--seeds', '11..30'], suite: 'full'")
        self.assertEqual(lines[:2], ["left out of suites that ran a share: some cases 4",
                                     "left out with their whole suite: stories 20, script 6"])
        self.assertRegex(lines[2], "^left out: 4 cases in 1 sampled suites, and at least 26 in 2 suites")
        self.assertEqual(lines[3], "1 passed, 0 failed")

    def test_a_whole_run_says_so(self):
        self.assertEqual(self.sum_of("'whole', python, args: six")[2:], ["left out: no case", "6 passed, 0 failed"])

    def test_cases_that_a_filter_gives_to_another_suite_are_not_counted(self):
        choice = "--test-case=*e*e*e*e*"
        wanted, every = (int(self.outcome(DOCTEST, "--count", *words).stdout.split()[-1]) for words in ([choice], []))
        self.assertLess(wanted, every)
        lines = self.sum_of(f"'doctest', find_program('{DOCTEST}'), args: '{choice}'")
        self.assertEqual(lines[-1], f"{wanted} passed, 0 failed")


class Failures(ScratchCase):
    def test_the_last_lines_name_the_case_and_its_exception(self):
        done = self.outcome(sys.executable, "-c", SIX_CASES.replace("pass", "int('seven')", 1))
        (self.top / "log").write_text(json.dumps({"name": "six", "result": "FAIL", "stdout": done.stdout,
                                                  "stderr": done.stderr}))
        summed = self.outcome(sys.executable, TOP / "tests/sum_results.py", "log").stdout
        self.assertRegex(summed, r"failed: six .*\n  ERROR: test_.*\n  ValueError: .*'seven'\n.*\n5 passed, 1 failed$")


class Skips(ScratchCase):
    def test_in_ci_a_skip_fails_unless_it_is_excused(self):
        for reason, line in ("no Consul", "5 passed, 1 failed"), ("no IPv6", "5 passed, 0 failed, 1 skipped"):
            done = self.outcome(sys.executable, "-c", SIX_CASES.replace("pass", f"self.skipTest('{reason}')", 1))
            (self.top / "log").write_text(json.dumps({"name": "six", "result": "OK", "stdout": done.stdout}))
            summed = self.outcome(sys.executable, TOP / "tests/sum_results.py", "--must-run", "log")
            self.assertEqual(summed.stdout.splitlines()[-1], line)

    def test_a_filter_that_leaves_no_case_fails(self):
        self.assertEqual(self.outcome(DOCTEST, "--test-case=no such case").returncode, 1)


class Turns(ScratchCase):
    ORDINARY = ["compat-stored-data", "end-to-end", "habits", "model", "proxy application", "sim", "stories"]
    COSTLY = ["end-to-end-cached", "kernels", "sqlite-suite"]
    MARKED = {"package-deb": "full", "package-program": "packaged"}

    def chosen(self, *words, turn="", seed=0, done=""):
        (self.top / "meson-info").mkdir(exist_ok=True)
        (self.top / "meson-info/intro-tests.json").write_text(json.dumps([
            {"name": name, "suite": ["scratch:" + self.MARKED.get(name, "")]}
            for name in [*self.ORDINARY, *self.COSTLY, *self.MARKED]]))
        return self.outcome(sys.executable, TOP / "tests/suites.py", ".", *words, LITEFS_TEST_TURN=turn,
                            LITEFS_TEST_SEED=str(seed), LITEFS_TEST_DONE=done)

    def test_seeds_reach_each_costly_suite_and_the_others_always_run(self):
        runs = [set(self.chosen(seed=seed).stdout.splitlines()) for seed in range(16)]
        self.assertEqual(set.union(*runs), {*self.ORDINARY, *self.COSTLY})
        self.assertEqual(set.intersection(*runs), set(self.ORDINARY))

    def test_all_turns_can_run_at_once(self):
        self.assertEqual(self.chosen(turn="all").stdout.splitlines(), self.ORDINARY + self.COSTLY)

    def test_without_a_turn_neither_the_simulator_nor_the_stories_run(self):
        self.assertEqual(self.chosen(turn="none").stdout.splitlines(),
                         ["compat-stored-data", "end-to-end", "habits", "proxy application"])

    def test_marked_suites_run_on_request(self):
        self.assertEqual(self.chosen("--packaged", turn="3").stdout.splitlines(), [*self.ORDINARY, "package-program"])
        self.assertEqual(self.chosen("--full").stdout.splitlines(), [*self.ORDINARY, *self.COSTLY, *self.MARKED])

    def test_only_a_suite_that_has_run_whole_is_not_repeated(self):
        every = self.ORDINARY + self.COSTLY
        self.assertEqual(self.chosen(turn="all", done="log").stdout.splitlines(), every)
        (self.top / "log").write_text('{"name": "scratch:slow / sim", "stdout": ""}\n'
                                      '{"name": "scratch / model", "stdout": "skipped: no threads"}\n')
        every.remove("sim")
        self.assertEqual(self.chosen(turn="all", done="log").stdout.splitlines(), every)

    def test_an_unknown_turn_is_refused(self):
        done = self.chosen(turn="0")
        self.assertEqual((done.returncode, done.stdout), (1, ""))
        self.assertIn("LITEFS_TEST_TURN is '0'", done.stderr)


class Wrapper(ScratchCase):
    def wrapped(self, *words, **variables):
        return self.outcome(TOP / "tests/suite_wrapper.py", *words, **variables)

    def test_the_status_passes_and_the_cost_is_the_last_line(self):
        for script, status in ("exit 0", 0), ("exit 77", 77), ("kill -KILL $$", 137):
            done = self.wrapped("sh", "-c", script)
            self.assertEqual(done.returncode, status)
            self.assertRegex(done.stdout, r"processor time: \d+\.\d s\n$")

    def test_only_the_files_that_the_other_build_has_come_from_there(self):
        (self.top / "other").mkdir()
        for name in "both", "one", "other/both":
            (self.top / name).touch()
        done = self.wrapped("--programs", self.top / "other", "sh", "-c", "echo $0 $1 $LITEFS_A $LITEFS_B", "both",
                            "one", LITEFS_A=str(self.top / "both"), LITEFS_B=str(self.top / "one"))
        self.assertEqual(done.stdout.splitlines()[0].replace(f"{self.top}/", ""), "other/both one other/both one")

    def test_a_library_with_a_space_in_its_path_can_be_preloaded(self):
        (self.top / "a b").mkdir()
        self.assertEqual(self.outcome("cc", "-shared", "-xc", "/dev/null", "-o", "a b/own.so").returncode, 0)
        done = self.wrapped("sh", "-c", "LD_PRELOAD=$LITEFS_PRELOAD cat /proc/self/maps",
                            LITEFS_PRELOAD=str(self.top / "a b/own.so"))
        self.assertIn("a b/own.so", done.stdout)

    def test_a_report_of_a_process_that_nobody_looks_at_fails_the_suite(self):
        (self.top / "bad.c").write_text("#include <stdlib.h>\n"
                                        "int main() { char* p = malloc(1); free(p); return *p; }\n")
        self.assertEqual(self.outcome("cc", "-w", "-fsanitize=address", "bad.c").returncode, 0)
        done = self.wrapped("sh", "-c", "./a.out 2> /dev/null; true", ASAN_OPTIONS="symbolize=0")
        self.assertEqual(done.returncode, 1)
        self.assertIn("heap-use-after-free", done.stderr)

    def test_a_race_whose_report_is_cut_off_counts_unless_only_descriptors_were_used(self):
        for function, status in ("epoll_ctl", 0), ("litefs::Node::stop()", 1), ("free", 1), ("epoll_ctl\nSUMMARY", 1):
            report = ("WARNING: ThreadSanitizer: data race\n  Write of size 8 at 0x560\n    #0 socket\n    #1 a::b()\n"
                      f"  Previous read of size 8 at 0x560\n    #0 {function}")
            done = self.wrapped("sh", "-c", 'echo "$0" > "${TSAN_OPTIONS#*log_path=}"', report, TSAN_OPTIONS="")
            self.assertEqual(done.returncode, status, function)


class Cases(ScratchCase):
    def test_a_wait_in_vain_says_what_it_was_and_ends_the_suite(self):
        (self.top / "endless.py").write_text(ENDLESS)
        done = self.outcome(sys.executable, "endless.py", LITEFS_TEST_LIMIT_S="5")
        self.assertEqual(done.returncode, 1)
        self.assertIn("the case still waits after 5 s", done.stderr)
        self.assertIn("'never' == 'now'", done.stderr)
        self.assertNotIn("the second case runs", done.stdout)

    def test_words_choose_cases_and_must_match_one(self):
        for words, word in ([sys.executable, "-c", SIX_CASES], "test 3"), ([DOCTEST], "doubles up to its maximum, and"):
            self.assertRegex(self.outcome(*words, LITEFS_TEST_CASE=word).stdout, r"test cases: +1 \| +1 passed")
            self.assertEqual(self.outcome(*words, LITEFS_TEST_CASE="no such case").returncode, 1)


sys.exit(run_unittest())
