"""Plants faults in scratch repositories, and sees what .ci/lint says. Argument: the top of the source tree."""

import importlib.util
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

TOP = Path(sys.argv[1])
SKIPPED = 77

GOOD_CC = "int half(int number) { return number / 2; }\n"
UNTIDY = "inline bool same(int number) { return number == number; }\n"
# Each has a fault for every linter of its language.
OLD_FILES = {
    "lib/old.cc": '#include "api.h"\n\nbool  old(int number) { return number == number; }\n',
    "lib/api.h": "#pragma once\nint  api();\n",
    "tools/old.py": "import os\ndef untyped(x): return x\n",
    "tools/old": "#!/bin/sh\necho $1\n",
}


class LintTest(unittest.TestCase):
    def setUp(self) -> None:
        scratch = tempfile.TemporaryDirectory()
        self.addCleanup(scratch.cleanup)
        self.top = Path(scratch.name).resolve()
        (self.top / ".ci").mkdir()
        for name in (".ci/lint", ".ci/lint-python.ini", ".ci/lint-clang-tidy.yml", ".clang-format"):
            shutil.copy(TOP / name, self.top / name)
        self.write({".gitignore": "/build/\n", **OLD_FILES})
        self.git("init")
        self.commit()
        self.write({".ci/lint-exempt.txt": "\n".join([f"commit {self.git('rev-parse', 'HEAD')}", ".ci/lint",
                                                      *OLD_FILES, ""])})
        self.configure("lib/old.cc")

    def git(self, *arguments: str) -> str:
        environment = {name: value for name, value in os.environ.items() if not name.startswith("GIT_")}
        environment |= {"GIT_CONFIG_GLOBAL": os.devnull, "GIT_CONFIG_SYSTEM": os.devnull}
        return subprocess.run(["git", "-c", "user.name=test", "-c", "user.email=test@example.com", *arguments],
                              cwd=self.top, env=environment, check=True, capture_output=True, text=True).stdout.strip()

    def commit(self) -> None:
        self.git("add", "--all")
        self.git("commit", "-m", "a step")

    def write(self, files: dict[str, str]) -> None:
        for name, text in files.items():
            (self.top / name).parent.mkdir(parents=True, exist_ok=True)
            (self.top / name).write_text(text)

    def exempt(self, line: str) -> None:
        with open(self.top / ".ci/lint-exempt.txt", "a") as file:
            file.write(line + "\n")

    def configure(self, *unity: str, single: tuple[str, ...] = ()) -> None:
        """Writes what meson does for one unity unit, and for files that are compiled by themselves."""
        build = self.top / "build"
        files = ["a.p/a-unity0.cpp"] + ["../" + name for name in single]
        commands = [{"directory": str(build), "file": file,
                     "command": f"ccache c++ -I../lib -std=c++23 -Werror -MD -MQ a.o -MF a.o.d -o a.o -c {file}"}
                    for file in files]
        self.write({"build/" + files[0]: "".join(f"#include<{build}/../{name}>\n" for name in unity),
                    "build/compile_commands.json": json.dumps(commands)})

    def lint(self, *arguments: str) -> str:
        """What the script prints. Its exit status has to agree."""
        result = subprocess.run([sys.executable, self.top / ".ci/lint", *arguments], capture_output=True, text=True)
        self.assertEqual(result.stderr, "")
        self.assertEqual(result.returncode, 1 if "FAILED" in result.stdout else 0, result.stdout)
        return result.stdout

    def failures(self) -> list[str]:
        output = self.lint()
        found = re.findall(r"^FAILED: (.*)", output, re.MULTILINE)
        self.assertRegex(output.splitlines()[-1], rf"^\d+ passed, {len(found)} failed$")
        return sorted(found)

    def test_each_linter_finds_its_fault_in_new_files_and_in_no_other(self) -> None:
        self.write({"lib/untidy.cc": UNTIDY, "lib/unformatted.cc": "int  one() { return 1; }\n"})
        self.commit()
        self.write({
            "lib/good.cc": GOOD_CC,
            "lib/api.h": OLD_FILES["lib/api.h"] + '#include "../lib/sub/untidy.h"\n',
            "lib/sub/untidy.h": UNTIDY.replace("same", "alike"),
            "lib/stray.cc": GOOD_CC,
            "lib/stray.h": "#pragma once\n",
            "tests/single.cc": UNTIDY,
            "tests/unbuilt.c": "int same(int number) { return number == number; }\n",
            "tests/untyped.py": "def untyped(x):\n    return x\n",
            "tests/wide.py": f"A = '{'a' * 115}'\n",
            "tools/good.py": f"A = '{'a' * 114}'\n",
            "tools/untyped": "#!/usr/bin/env python3\ndef untyped(x):\n    return x\n",
            "tools/good.sh": '#!/bin/sh\necho "$1"\n',
            "tools/unquoted": "#!/usr/bin/env bash\necho $1\n",
            "tools/good.mjs": "export const one = await 1;\n",
            "tools/broken.js": "const one = 1;\nconst one = 2;\n",
            "build/ignored.py": "import os\n",
        })
        self.configure("lib/old.cc", "lib/good.cc", "lib/untidy.cc", "lib/unformatted.cc", single=("tests/single.cc",))
        self.assertEqual(self.failures(), [
            "clang-format: lib/unformatted.cc", "clang-tidy: lib/stray.cc", "clang-tidy: lib/stray.h",
            "clang-tidy: lib/sub/untidy.h", "clang-tidy: lib/untidy.cc", "clang-tidy: tests/single.cc",
            "clang-tidy: tests/unbuilt.c", "flake8: tests/wide.py", "mypy: tools/untyped",
            "node: tools/broken.js", "shellcheck: tools/unquoted"])

    def test_a_new_file_passes_beside_exempt_ones_unless_it_does_not_compile(self) -> None:
        self.write({"lib/new.cc": GOOD_CC})
        self.configure("lib/old.cc", "lib/new.cc")
        self.assertEqual(self.lint(), "3 passed, 0 failed\n")
        self.write({"lib/new.cc": '#include "absent.h"\n'})
        self.assertEqual(self.failures(), ["clang-tidy: lib/new.cc"])

    def test_a_moved_file_stays_exempt_whether_or_not_the_move_is_committed(self) -> None:
        self.git("mv", "lib", "core")
        self.commit()
        (self.top / "core/old.cc").rename(self.top / "core/older.cc")
        (self.top / "tools/old").rename(self.top / "old")
        (self.top / "tools/old.py").unlink()
        self.assertIn("lib/old.cc no longer exists; run '.ci/lint --follow-moves'", self.lint())
        self.assertIn("3 moved, 1 dropped", self.lint("--follow-moves"))
        self.assertEqual(self.git("diff", "--cached", "--name-only"), "")
        self.assertEqual(self.failures(), [])
        self.write({"tools/old": OLD_FILES["tools/old"]})
        self.assertEqual(self.failures(), ["shellcheck: tools/old"])

    def test_a_new_file_cannot_be_listed(self) -> None:
        self.write({"new.sh": OLD_FILES["tools/old"], "copy.sh": OLD_FILES["tools/old"]})
        self.exempt("new.sh")
        self.exempt("copy.sh tools/old")
        output = self.lint()
        self.assertIn("new.sh is not a file of commit", output)
        self.assertIn("tools/old and copy.sh both stand for tools/old", output)

    def test_a_build_that_is_not_configured_is_named(self) -> None:
        self.write({"lib/new.cc": GOOD_CC})
        self.assertIn("nowhere is not configured", self.lint(str(self.top / "nowhere")))


def main() -> int:
    missing = [name for name in ("git", "clang-tidy-22", "clang-format", "shellcheck", "node")
               if not shutil.which(name)]
    missing += [name for name in ("flake8", "mypy") if not importlib.util.find_spec(name)]
    if missing:
        print(f"skipped: not installed: {', '.join(missing)}")
        return SKIPPED
    result = unittest.main(argv=sys.argv[:1], exit=False).result
    failed = len(result.failures) + len(result.errors)
    print(f"[unittest] test cases: {result.testsRun} | {result.testsRun - failed} passed | {failed} failed | 0 skipped")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
