#!/usr/bin/python3
"""Compiles by itself each source file that a change can affect, as a plain build with -Dunity=off would.

A unity build hides that a file lacks an #include which the file before it has. To check all files takes over half an
hour of processor time, so a file is left out if it has passed with the same command, text and included files:

- at the commit in .ci/each-file-base, which --record advances;
- or in an earlier run in build-ci-files.

With --most, no more than that many of the rest are compiled. Half are those that were edited last, and their content
draws the others.

The exit status is 0 only if every file compiles without a warning. No code is generated, and nothing is linked.
"""

import argparse
import concurrent.futures
import functools
import hashlib
import json
import os
import re
import shlex
import subprocess
import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path

TOP = Path(__file__).resolve().parent.parent
BASE = ".ci/each-file-base"
BUILD = "build-ci-files"
INCLUDE = re.compile(rb'^\s*#\s*include\s*["<]([^">]+)', re.MULTILINE)


@dataclass(frozen=True)
class Unit:
    """One command of the build."""
    path: str  # of its source, from the top of the tree
    command: list[str]
    digest: str  # of the command and of all that it reads in the tree


def output_of(*words: str, directory: Path = TOP) -> str:
    return subprocess.run(words, cwd=directory, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                          check=True).stdout


@functools.cache
def content_of(file: str) -> bytes:
    return Path(file).read_bytes() if os.path.isfile(file) else b""


@functools.cache
def includes_of(file: str, search: tuple[str, ...]) -> list[str]:
    """All files that the #include lines can mean, whatever #if surrounds them."""
    places = (os.path.join(directory, name.decode()) for name in INCLUDE.findall(content_of(file))
              for directory in (os.path.dirname(file), *search))
    return [os.path.normpath(place) for place in places if os.path.isfile(place)]


def digest_of(top: Path, source: str, command: list[str]) -> str:
    """It is the same in each copy of the tree."""
    search = tuple(os.path.normpath(top / BUILD / word[2:]) for word in command if word.startswith("-I"))
    read, waiting = {source}, [source]
    while waiting:
        fresh = {file for file in includes_of(waiting.pop(), search) if file.startswith(f"{top}/")} - read
        read |= fresh
        waiting += fresh
    digest = hashlib.sha256(shlex.join(command).replace(str(top), "").encode())
    for file in sorted(read):
        digest.update(file.removeprefix(str(top)).encode() + hashlib.sha256(content_of(file)).digest())
    return digest.hexdigest()


def without_outputs(command: str) -> list[str]:
    words, kept = iter(shlex.split(command)), []
    for word in words:
        if word in ("-o", "-MF", "-MQ"):
            next(words)
        elif word not in ("-c", "-MD", "-fdiagnostics-color=always") and os.path.basename(word) != "ccache":
            kept.append(word)
    return kept


def units_of(top: Path) -> list[Unit]:
    """Configures the tree, and makes the sources that its build generates."""
    build = top / BUILD
    if not (build / "build.ninja").exists():
        output_of("meson", "setup", BUILD, "-Dwerror=true", "-Dunity=off", directory=top)
    output_of("ninja", "build.ninja", directory=build)
    rules = (build / "build.ninja").read_text(encoding="utf-8")
    if generated := re.findall(r"^build (\S+\.(?:h|inc|cc)): CUSTOM_COMMAND", rules, re.MULTILINE):
        output_of("ninja", *generated, directory=build)
    units = []
    for entry in json.loads((build / "compile_commands.json").read_text(encoding="utf-8")):
        source, command = os.path.normpath(build / entry["file"]), without_outputs(entry["command"])
        path = os.path.relpath(source, top)
        if not path.startswith(("../", "subprojects/")):
            units.append(Unit(path, command, digest_of(top, source, command)))
    return units


def digests_at_base() -> set[str]:
    if not (commit := content_of(str(TOP / BASE)).decode().strip()):
        return set()
    with tempfile.TemporaryDirectory() as scratch:
        copy = Path(scratch).resolve()
        try:
            output_of("git", "archive", "-o", f"{copy}/tree.tar", commit)
            output_of("tar", "-xf", "tree.tar", directory=copy)
            return {unit.digest for unit in units_of(copy)}
        except subprocess.CalledProcessError as error:
            print(f"{error.stdout}The commit in {BASE} cannot be configured here, so it saves no work.")
            return set()


def share_of(units: list[Unit], most: int) -> list[Unit]:
    if len(units) <= most:
        return units
    history = output_of("git", "log", "--format=", "--name-only", "-n", "300").split()
    age = {path: place for place, path in reversed(list(enumerate(history)))}
    by_age = sorted(units, key=lambda unit: age.get(unit.path, len(history)))
    return by_age[:most // 2] + sorted(by_age[most // 2:], key=lambda unit: unit.digest)[:most - most // 2]


def compile_all(units: list[Unit], passed: Path) -> int:
    """Returns how many failed. Each digest that passes is noted at once, so an interrupted run can be resumed."""
    def compiles(unit: Unit) -> bool:
        try:
            output_of(*unit.command, "-fsyntax-only", directory=TOP / BUILD)
        except subprocess.CalledProcessError as error:
            print(f"FAILED: {unit.path}\n{error.stdout}", flush=True)
            return False
        with open(passed, "a", encoding="utf-8") as file:
            file.write(unit.digest + "\n")
        return True

    with concurrent.futures.ThreadPoolExecutor(len(os.sched_getaffinity(0))) as pool:
        return list(pool.map(compiles, units)).count(False)


def clean_head() -> str:
    if output_of("git", "status", "--porcelain", "--", ".", f":!{BASE}"):
        sys.exit("--record names a commit, so commit your changes first")
    return output_of("git", "rev-parse", "HEAD")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--all", action="store_true", help="leave no file out")
    kind = parser.add_mutually_exclusive_group()
    kind.add_argument("--most", type=int, default=sys.maxsize, metavar="N", help="compile no more than N files")
    kind.add_argument("--record", action="store_true", help=f"if all files pass, write HEAD's hash to {BASE}")
    arguments = parser.parse_args()
    head = arguments.record and clean_head()
    units, passed = units_of(TOP), TOP / BUILD / "passed"
    if not units:
        sys.exit("the build has no source files")
    known = set() if arguments.all else digests_at_base() | set(content_of(str(passed)).decode().split())
    due = [unit for unit in units if unit.digest not in known]
    chosen = share_of(due, arguments.most)
    print(f"compiling {len(chosen)} of {len(units)} files; {len(due) - len(chosen)} are left out, and the others have "
          "passed as they are", flush=True)
    if failed := compile_all(chosen, passed):
        print(f"{failed} of {len(units)} files do not compile by themselves")
        return 1
    print(f"{len(units) - len(due) + len(chosen)} files compile by themselves")
    if head:
        if clean_head() != head:
            sys.exit("HEAD has changed during the run, so nothing is recorded")
        (TOP / BASE).write_text(head, encoding="utf-8")
    return 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except subprocess.CalledProcessError as failure:
        sys.exit(f"{failure.stdout}'{shlex.join(failure.cmd)}' failed")
