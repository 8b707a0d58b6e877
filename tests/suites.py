"""Prints the suites of a build that a run takes, one on a line.

Every ordinary suite always runs. Kernels, large applications, the packages' suites and repeated torture take turns.
LITEFS_TEST_TURN names the turn, or is "all"; without it LITEFS_TEST_SEED draws one. The turn "none" also leaves out the
suites that all other turns have. LITEFS_TEST_DONE names meson's log of an earlier run, whose suites are not repeated.
"""

import argparse
import fnmatch
import json
import os
import random
import subprocess
import sys
from pathlib import Path

# The turns take about equally long.
TURNS = {
    "1": {"kernels", "failover-five"},
    "2": {"sqlite-suite", "failover-etcd"},
    "3": {"application temporal", "recipe django", "recipe php", "failover-consul"},
    "4": {"whole ntfy", "recipe sqlalchemy", "gvisor", "subprocesses debian", "subprocesses conda"},
    "5": {"package-program-suites", "torture", "torture-planted", "serve-torture", "backup-chaos"},
    "6": {"power-cuts-mount", "power-cuts-serve"},
}
# They include all suites that run the last release, whose build takes minutes.
IN_EVERY_TURN = ("compat-rolling-upgrade", "model", "sim", "sim-*", "stories", "stories-*")


def planned(build):
    """meson's description of each suite by its name, in the order of their start. `marks` is added."""
    tests = json.loads(Path(build, "meson-info/intro-tests.json").read_bytes())
    return {test["name"]: test | {"marks": {suite.partition(":")[2] for suite in test["suite"]}} for test in tests}


def turn_of_each(names):
    """The suites NAME-cached show what kernels without passthrough do, so they are spread over the turns too."""
    cached = [name for name in names if name.endswith("-cached")]
    return ({name: turn for turn, members in TURNS.items() for name in members}
            | {name: list(TURNS)[place % len(TURNS)] for place, name in enumerate(cached)})


def done_before():
    """The suites in the log LITEFS_TEST_DONE that have skipped nothing. A run that did not start has no log."""
    log = Path(os.environ.get("LITEFS_TEST_DONE", ""))
    tests = map(json.loads, log.read_bytes().splitlines()) if log.is_file() else ()
    return {test["name"].rpartition(" / ")[2] for test in tests if "skipped: " not in test["stdout"]}


def chosen(suites, unwanted_marks):
    # A remainder of the seed would give a suite the same rounds in each of its turns.
    turn = os.environ.get("LITEFS_TEST_TURN") or random.Random(os.environ.get("LITEFS_TEST_SEED")).choice(list(TURNS))
    if turn not in (*TURNS, "all", "none"):
        sys.exit(f"LITEFS_TEST_TURN is '{turn}', and must be {', '.join(TURNS)}, all or none")
    print(f"== LITEFS_TEST_TURN={turn}", file=sys.stderr)
    names = [name for name, suite in suites.items() if not suite["marks"] & unwanted_marks]
    turns = turn_of_each(names)
    if turn == "none":
        names = [name for name in names if not any(fnmatch.fnmatchcase(name, each) for each in IN_EVERY_TURN)]
    done = done_before()
    return [name for name in names if turn in (turns.get(name, turn), "all") and name not in done]


def build_for(build, name):
    """Returns ninja's exit status."""
    if status := subprocess.run(["ninja", "--quiet", "-C", build, "build.ninja"]).returncode:  # it may add the suite
        return status
    if not (suite := planned(build).get(name)):
        sys.exit(f"there is no suite '{name}'; these exist: {', '.join(sorted(planned(build)))}")
    targets = json.loads(Path(build, "meson-info/intro-targets.json").read_bytes())
    files = [os.path.relpath(file, build) for target in targets if target["id"] in suite["depends"]
             for file in target["filename"]]
    return subprocess.run(["ninja", "-C", build, *files]).returncode if files else 0


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("directory", help="the build")
    kind = parser.add_mutually_exclusive_group()
    kind.add_argument("--fast", action="store_true", help="without the suites that are marked slow")
    kind.add_argument("--packaged", action="store_true", help="with those that need the packages")
    kind.add_argument("--full", action="store_true", help="all suites")
    kind.add_argument("--build", metavar="SUITE", help="compile what that suite needs, and print no suite")
    arguments = parser.parse_args()
    if arguments.build:
        return build_for(arguments.directory, arguments.build)
    suites = planned(arguments.directory)
    is_unwanted = {"full": True, "slow": arguments.fast, "packaged": not arguments.packaged}
    unwanted_marks = {mark for mark in is_unwanted if is_unwanted[mark]}
    print(*(suites if arguments.full else chosen(suites, unwanted_marks)), sep="\n")
    return 0


if __name__ == "__main__":
    sys.exit(main())
