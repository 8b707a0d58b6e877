"""Runs a program's unittest cases, each under a time limit of its own.

LITEFS_TEST_LIMIT_S after its start a case fails, with the line at which it stood, and no further case runs.
LITEFS_TEST_CASE chooses cases as unittest's argument `-k` does.
"""

import faulthandler
import os
import signal
import sys
import threading
import unittest

from support.node import LIMIT_S, watched

# From a case's deadline until the program ends: the time for the case to fail, and to clean up.
GRACE_S = 30
LOG_LINES = 60


class TimeIsOver(BaseException):
    """Not an Exception, so that a loop which retries after errors does not swallow it."""


def show_logs():
    for node in watched:
        print(f"---- {node.name}", *node.log.read_text(errors="replace").splitlines()[-LOG_LINES:], sep="\n")


class TimedResult(unittest.TextTestResult):
    """What happens between two cases, such as setUpClass, has the same limit as a case."""

    limit_s, watchdog = LIMIT_S, None

    def startTestRun(self):
        signal.signal(signal.SIGALRM, self.interrupt)
        self.begin("the set-up")

    def startTest(self, test):
        self.begin(test)
        super().startTest(test)

    def stopTest(self, test):
        super().stopTest(test)
        self.begin(f"what follows {test}")

    def begin(self, subject):
        if self.watchdog:
            self.watchdog.cancel()
        signal.alarm(self.limit_s)
        # Python runs no signal handler while a call of SQLite hangs, but it runs other threads.
        self.watchdog = threading.Timer(self.limit_s + GRACE_S, self.end_program, [subject])
        self.watchdog.daemon = True
        mask = signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())  # signals are for the case
        self.watchdog.start()
        signal.pthread_sigmask(signal.SIG_SETMASK, mask)

    def interrupt(self, *_):
        self.stop()  # the other cases would likely wait as long, and for the same reason
        raise TimeIsOver(f"the case still waits after {self.limit_s} s, the limit that LITEFS_TEST_LIMIT_S sets")

    def end_program(self, subject):
        try:
            self.printErrors()
            print(f"ERROR: {subject} hangs past its time limit, LITEFS_TEST_LIMIT_S", file=sys.stderr, flush=True)
            faulthandler.dump_traceback()
            show_logs()
            sys.stdout.flush()
        finally:
            os._exit(1)


class TimedRunner(unittest.TextTestRunner):
    resultclass = TimedResult


def run_unittest(limit_s=LIMIT_S):
    """Runs the program's cases, prints their counts for tests/sum_results.py, and returns the exit status."""
    TimedResult.limit_s = limit_s
    word = os.environ.pop("LITEFS_TEST_CASE", None)  # a case may start other test programs
    result = unittest.main(argv=sys.argv + (["-k", word.replace(" ", "_")] if word else []), testRunner=TimedRunner,
                           exit=False, verbosity=2).result
    failed, skipped = len(result.failures) + len(result.errors), len(result.skipped)
    if not (result.testsRun or failed or skipped):
        print(f"ERROR: no case has '{word}' in its name" if word else "ERROR: no case has run")
        return 1
    for reason in sorted({reason for _, reason in result.skipped}):
        print(f"skipped: {reason}")
    passed = max(result.testsRun - failed - skipped, 0)
    print(f"[unittest] test cases: {result.testsRun} | {passed} passed | {failed} failed | {skipped} skipped")
    return 1 if failed else 0
