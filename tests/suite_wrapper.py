#!/usr/bin/python3 -B
"""Runs one suite for `meson test --wrapper`, and ends its output with the processor time that it took.

With --programs, each file of the build that the other directory has too is taken from there. So one list of suites
serves the developer's build, a sanitizer's and the optimized one. A suite with LITEFS_NEEDS_PLANTED_BUGS keeps its own.

A sanitizer's report fails the suite, also if it comes from a process whose end no case looks at.
"""

import argparse
import os
import re
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

SANITIZER_VARIABLES = ("ASAN_OPTIONS", "TSAN_OPTIONS", "UBSAN_OPTIONS")
PRELOADED = ("LITEFS_HELD_SYNC", "LITEFS_PRELOAD", "LITEFS_STEPPED_CLOCK")
# A report's first line, as its process may be killed before the last. Other texts are notices.
FINDING = re.compile(r"(ERROR|WARNING|FATAL): \w+Sanitizer|Sanitizer: .* Dying|runtime error:|CHECK failed")
# The thread sanitizer reports who uses a descriptor's number while another thread opens or closes it. Here equal
# numbers mean different files: some threads of the mount have descriptor tables of their own
# (fuse/kernel/quiet_thread.h), and libuv closes with a system call that the sanitizer does not see.
DESCRIPTOR = "Location is file descriptor"
# An access to memory, by C++ code or by one of the C library's functions for it.
MEMORY_ACCESS = re.compile(r"of size (?!8 )|#0 (.*::|operator |_*(tsan_)?(mem|str|free|\w*alloc|pthread))")


def replaced(word, build, other):
    """meson names a program by its path from the build directory in a command, and by its whole path in a variable."""
    path = Path(build, word)
    if path.is_relative_to(build) and os.path.isfile(twin := other / path.relative_to(build)):
        return str(twin)
    return word


def preloadable(library, directory):
    """The loader splits LD_PRELOAD at spaces, so such a path gets a link in the directory."""
    if " " not in library:
        return library
    (link := Path(directory, Path(library).name)).symlink_to(library)
    return str(link)


def run(command, environment):
    """Returns the exit status, as a shell gives it, and the seconds of processor time."""
    process = subprocess.Popen(command, env=environment)
    for ending in signal.SIGINT, signal.SIGTERM:  # meson sends them to the whole group, and the suite cleans up
        signal.signal(ending, signal.SIG_IGN)
    _, status, usage = os.wait4(process.pid, 0)
    process.returncode = code = os.waitstatus_to_exitcode(status)
    return (code if code >= 0 else 128 - code), usage.ru_utime + usage.ru_stime


def may_be_about_descriptor(report):
    """A report names the location after both stacks, and its process may be killed before that."""
    is_cut_off = "data race" in report and "Location is" not in report and "SUMMARY" not in report
    return DESCRIPTOR in report or (is_cut_off and not MEMORY_ACCESS.search(report))


def findings_in(directory):
    for file in sorted(directory.glob("report*")):
        for report in re.split(r"(?m)^={18}$", file.read_text(errors="replace")):  # the thread sanitizer's line
            if FINDING.search(report) and not may_be_about_descriptor(report):
                yield report


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--programs", type=Path, metavar="DIR", help="another build of the same tree")
    parser.add_argument("command", nargs=argparse.REMAINDER)
    arguments = parser.parse_args()
    command, environment = arguments.command, dict(os.environ)
    if (other := arguments.programs) and "LITEFS_NEEDS_PLANTED_BUGS" not in environment:
        command = [replaced(word, Path.cwd(), other) for word in command]
        environment |= {name: replaced(value, Path.cwd(), other) for name, value in environment.items()
                        if name.startswith("LITEFS")}
        if "LD_LIBRARY_PATH" in environment:  # meson sets it for the programs that link liblitefs.so
            environment["LD_LIBRARY_PATH"] = f"{other}:{environment['LD_LIBRARY_PATH']}"
    with tempfile.TemporaryDirectory(prefix="litefs-reports-") as reports:
        os.chmod(reports, 0o1777)  # nodes run as other users too
        environment |= {name: f"{environment[name]}:log_path={reports}/report" for name in SANITIZER_VARIABLES
                        if name in environment}
        environment |= {name: preloadable(environment[name], reports) for name in PRELOADED if name in environment}
        status, seconds = run(command, environment)
        for finding in findings_in(Path(reports)):
            print(finding, file=sys.stderr)
            status = 1
    print(f"\nprocessor time: {seconds:.1f} s")
    return status


if __name__ == "__main__":
    sys.exit(main())
