"""Compiles each source file of lib, fuse and vfs by itself, for its warnings only.

Arguments: a build directory that is configured without unity, and N to compile one file in N, chosen by
LITEFS_TEST_SEED. A unity build hides that a file lacks an #include which the file before it has.
Exit status 1 when a file fails; what the compiler says is printed.
"""

import concurrent.futures
import json
import os
import shlex
import subprocess
import sys


def command_of(entry):
    words = shlex.split(entry["command"])
    if os.path.basename(words[0]) == "ccache":
        words = words[1:]
    out = []
    skip = False
    for word in words:
        if skip:
            skip = False
        elif word in ("-o", "-MF", "-MQ"):
            skip = True
        elif word not in ("-c", "-MD"):
            out.append(word)
    return out + ["-fsyntax-only"]


def check(entry):
    return subprocess.run(command_of(entry), cwd=entry["directory"], capture_output=True, text=True)


def main(build, share):
    with open(os.path.join(build, "compile_commands.json"), encoding="utf-8") as file:
        entries = json.load(file)
    top = os.path.realpath(os.path.join(os.path.dirname(__file__), ".."))
    chosen = []
    for entry in entries:
        path = os.path.relpath(os.path.realpath(os.path.join(entry["directory"], entry["file"])), top)
        if path.split(os.sep)[0] in ("lib", "fuse", "vfs"):
            chosen.append(entry)
    chosen = chosen[int(os.environ.get("LITEFS_TEST_SEED", 0)) // 2 % share::share]
    failed = 0
    with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
        for entry, result in zip(chosen, pool.map(check, chosen)):
            if result.returncode != 0:
                failed += 1
                print(f"{entry['file']}:\n{result.stderr}")
    print(f"{len(chosen) - failed} of {len(chosen)} files compile by themselves")
    return 1 if failed or not chosen else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1], int(sys.argv[2]) if len(sys.argv) > 2 else 1))
