"""planted_test.py TEST_NODE: the enumeration of evidence (decide_test.cc) finds each mistake planted in the rule."""

import os
import subprocess
import sys

BUGS = [
    "ignored-epoch",
    "ignored-synced",
    "no-promise",
    "silent-is-empty",
    "skipped-majority",
    "two-promises",
    "unknown-backup-is-empty",
    "unsure-voter",
]


def failures_with(bug):
    done = subprocess.run([sys.argv[1], "--source-file=*decide_test.cc"], capture_output=True, text=True,
                          env=os.environ | {"LITEFS_PLANTED_BUG": bug})
    return done.stdout.count("ERROR:")


assert failures_with("none") == 0
missed = [bug for bug in BUGS if not failures_with(bug)]
print(*(f"{bug}: FAILED: not found" for bug in missed), sep="\n")
print(f"[unittest] test cases: {len(BUGS)} | {len(BUGS) - len(missed)} passed | {len(missed)} failed | 0 skipped")
sys.exit(bool(missed))
