"""Counts the cases of a build that a run of `meson test` has not run.

A program that runs a share of its cases prints "left out: N cases". A suite that did not run at all cannot be asked, so
its count is a lower bound: a case that several classes inherit counts once.
"""

import json
import re
import textwrap
from pathlib import Path

LEFT_OUT = re.compile(r"^left out: (\d+) cases", re.MULTILINE)


def cases_in(command):
    """The least number of cases that a command has, read from its seeds or its script."""
    if seeds := re.search(r"--seeds (\d+)\.\.(\d+)", " ".join(command)):
        return int(seeds[2]) - int(seeds[1]) + 1
    if command[-1].endswith("_test.py"):
        return max(Path(command[-1]).read_text(encoding="utf-8").count("    def test_"), 1)
    return 1


def paragraph(title, counts):
    """No line ends within a suite's name."""
    ordered = sorted(counts.items(), key=lambda pair: (-pair[1], pair[0]))
    words = ", ".join(f"{name} {count}".replace(" ", "\0") for name, count in ordered)
    return textwrap.fill(f"{title}: {words}", 120, subsequent_indent="  ", break_on_hyphens=False).replace("\0", " ")


def report(build, runs):
    """Returns the lines to print. `runs` has a pair for each suite that ran: its entry in the log, and its cases."""
    planned = json.loads(Path(build, "meson-info/intro-tests.json").read_text(encoding="utf-8"))
    sampled, sizes = {}, {}
    for test, cases in runs:
        name = test["name"].rpartition(" / ")[2]  # the log puts the suite's groups before it
        if left_out := sum(map(int, LEFT_OUT.findall(test.get("stdout") or ""))):
            sampled[name] = left_out
        sizes[name] = cases + left_out
    # A suite NAME-cached repeats the command of NAME.
    known = {tuple(test["cmd"]): sizes[test["name"]] for test in planned if test["name"] in sizes}
    absent = {test["name"]: known.get(tuple(test["cmd"])) or cases_in(test["cmd"])
              for test in planned if test["name"] not in sizes}
    if not sampled and not absent:
        return ["left out: no case"]
    kinds = {"left out of suites that ran a share": sampled, "left out with their whole suite": absent}
    return [*(paragraph(title, counts) for title, counts in kinds.items() if counts),
            f"left out: {sum(sampled.values())} cases in {len(sampled)} sampled suites, and at least "
            f"{sum(absent.values())} in {len(absent)} suites that did not run; --full runs them, with more rounds"]
