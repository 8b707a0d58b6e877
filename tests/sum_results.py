"""Sums the results of test runs.

Arguments: the JSON logs that `meson test` writes. A program of doctest counts with its test cases, SQLite's test files
count each; one that fails without saying so (it crashed, ran into its time limit) with one failure more, and any other
program as one test. The costliest programs are named, as their time is everybody's. The last line is "N passed, N failed",
with ", N skipped" when some were. Exit status 1 when a test failed or a log is missing.

--passed NAME and --failed NAME count a check that has no log. With --must-mount a program has failed that was skipped
as it could not mount, not boot a guest, or not find MinIO or Temporal. With --left-out the lines before the last say
which cases of the first log's build have not run.
"""

import argparse
import json
import os
import re
import sys

import left_out

CASES = re.compile(
    r"\[(?:(?:doctest|unittest)\] test cases|sqlite\] test files):"
    r"\s*(\d+)\s*\|\s*(\d+) passed\s*\|\s*(\d+) failed\s*\|\s*(\d+) skipped")
# doctest also counts as skipped what a filter on the command line leaves out.
FILTER = re.compile(r"^--?(dt-)?(tc|ts|sf|test-case|test-suite|source-file|tce|tse|sfe|long|medium)")
COLOUR = re.compile(r"\x1b\[[0-9;]*m")
COSTLIEST = 10
COST = re.compile(r"\s*processor time: ([\d.]+) s\s*$")  # by suite_wrapper.py
# The lines in which doctest, a sanitizer or SQLite's suite say what went wrong.
REASON = re.compile(r"^TEST CASE:|ERROR: |^  values: |^SUMMARY: |runtime error: |^FAILED")
REASONS_MAX = 4
CANNOT_MOUNT = re.compile(r"skipped: .*(mount|fuse|root|CAP_SYS_ADMIN|Linux 6|boot a guest|MinIO|temporal)", re.IGNORECASE)


def count(test):
    """(passed, failed, skipped) of one program."""
    result = test["result"]
    found = CASES.findall(COLOUR.sub("", test.get("stdout") or ""))
    passed = sum(int(cases[1]) for cases in found)
    failed = sum(int(cases[2]) for cases in found)
    skipped = sum(int(cases[3]) for cases in found)
    if "[doctest]" in (test.get("stdout") or "") and any(FILTER.match(word) for word in test.get("command", [])):
        skipped = 0
    if result == "SKIP":
        return passed, failed, max(skipped, 1)
    if result not in ("OK", "EXPECTEDFAIL"):
        return passed, max(failed, 1), skipped
    return (passed, failed, skipped) if found else (1, 0, 0)


def in_short(test, build):
    """A failure in a few lines, for the end of the output, which is what people read and what a cut log keeps."""
    output = COLOUR.sub("", (test.get("stdout") or "") + (test.get("stderr") or "")).splitlines()
    reasons = [line for line in output if REASON.search(line)][:REASONS_MAX] or output[-REASONS_MAX:]
    return "\n".join([f"failed: {test['name']} ({build})"] + ["  " + line[:200] for line in reasons])


def take_cost(test):
    """Takes the wrapper's line out of the program's output, and returns its seconds; 0 if there is none."""
    found = COST.search(test.get("stdout") or "")
    if found:
        test["stdout"] = test["stdout"][:found.start()]
    return float(found[1]) if found else 0


def name_costliest(costs):
    print(f"{len(costs)} suites took {sum(cost[0] for cost in costs) / 60:.1f} minutes of processor time; the most:")
    for processor_s, elapsed_s, name, build in sorted(costs, reverse=True)[:COSTLIEST]:
        print(f"{processor_s:6.0f} s in {elapsed_s:4.0f} s  {name}  ({build})")


def main(logs, passed, failed, must_mount, with_left_out):
    total = [len(passed), len(failed), 0]
    costs = []
    omissions = []
    failures = [f"failed: {name}; see above" for name in failed]
    broken = False
    for log in logs:
        try:
            with open(log, encoding="utf-8", errors="replace") as lines:
                tests = [json.loads(line) for line in lines if line.strip()]
        except (OSError, ValueError) as error:
            print(f"{log}: {error}")
            broken = True
            continue
        if not tests:
            print(f"{log}: no test ran")
            broken = True
        directory = os.path.dirname(os.path.dirname(os.path.abspath(log)))
        build = os.path.basename(log).partition("-suite_wrapper")[0]
        if with_left_out and log == logs[0]:
            omissions += left_out.report(directory, [(test, sum(count(test))) for test in tests])
        elif with_left_out:
            omissions.insert(0, f"{build} has repeated {len(tests)} of the suites")
        for test in tests:
            costs.append((take_cost(test), test.get("duration") or 0, test["name"], build))
            counts = count(test)
            if must_mount and not counts[1] and CANNOT_MOUNT.search(test.get("stdout") or ""):
                counts = (counts[0], max(counts[2], 1), 0)
            total = [a + b for a, b in zip(total, counts)]
            if counts[1]:
                failures.append(in_short(test, build))
                print(f"FAILED: {test['name']} ({test['result']})")
                print("\n".join((test.get("stdout") or "").splitlines()[-60:]))
                print("\n".join((test.get("stderr") or "").splitlines()[-60:]))
            elif counts[2]:
                for line in (test.get("stdout") or "").splitlines():
                    if line.startswith("skipped: "):
                        print(f"{test['name']}: {line}")
    name_costliest(costs)
    for line in failures + omissions:
        print(line)
    if broken:
        total[1] += 1
    line = f"{total[0]} passed, {total[1]} failed"
    print(line + (f", {total[2]} skipped" if total[2] else ""))
    return 1 if total[1] else 0


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("logs", nargs="*")
    parser.add_argument("--passed", action="append", default=[], metavar="NAME")
    parser.add_argument("--failed", action="append", default=[], metavar="NAME")
    parser.add_argument("--must-mount", action="store_true")
    parser.add_argument("--left-out", action="store_true", dest="with_left_out")
    sys.exit(main(**vars(parser.parse_args())))
