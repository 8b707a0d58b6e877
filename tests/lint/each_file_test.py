""".ci/each_file.py, in a scratch repository with a real meson project."""

import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

from support.node import TOP

from support.runner import run_unittest
PROJECT = """project('scratch', 'cpp')
static_library('scratch', 'user.cc', 'tests/other.cc', include_directories: 'include', cpp_args: '-DLIMIT=1')
"""
FILES = {".gitignore": "/build*/\n", "meson.build": PROJECT,
         "include/inner.h": "#include <cstdio>\n", "outer.h": "#include <inner.h>\n",
         "user.cc": '#include "outer.h"\nint end() { return EOF; }\n',
         "tests/other.cc": "int limit() { return LIMIT; }\n"}


class EachFile(unittest.TestCase):
    def setUp(self):
        self.top = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.git("init")
        self.commit({**FILES, ".ci/each_file.py": (TOP / ".ci/each_file.py").read_text()})

    def git(self, *words):
        subprocess.run(["git", "-c", "user.name=test", "-c", "user.email=test@example.com", *words], cwd=self.top,
                       check=True, capture_output=True)

    def commit(self, files):
        for name, text in files.items():
            (self.top / name).parent.mkdir(exist_ok=True)
            (self.top / name).write_text(text)
        self.git("add", "--all")
        self.git("commit", "-m", "change")

    def check(self, status, *words):
        done = subprocess.run([sys.executable, self.top / ".ci/each_file.py", *words], stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, text=True)
        self.assertEqual(done.returncode, status, done.stdout)
        return done.stdout

    def test_a_fresh_clone_compiles_what_a_change_since_the_record_can_affect(self):
        self.assertIn("compiling 2 of 2", self.check(0, "--record"))
        record = (self.top / ".ci/each-file-base").read_text()
        shutil.rmtree(self.top / "build-ci-files")
        self.commit({"include/inner.h": ""})
        self.assertRegex(self.check(1, "--record"), "compiling 1 of 2 .*\nFAILED: user.cc")
        self.assertEqual((self.top / ".ci/each-file-base").read_text(), record)
        self.commit({"include/inner.h": FILES["include/inner.h"], "meson.build": PROJECT.replace("LIMIT", "OTHER")})
        self.assertRegex(self.check(1), "compiling 2 of 2 .*\nFAILED: tests/other.cc")

    def test_without_the_recorded_commit_only_what_has_passed_here_is_left_out(self):
        self.commit({".ci/each-file-base": 40 * "1", "outer.h": ""})
        self.assertIn("compiling 2 of 2", self.check(1))
        self.assertIn("compiling 1 of 2", self.check(1))
        self.assertIn("compiling 2 of 2", self.check(1, "--all"))

    def test_a_share_has_the_file_that_was_edited_last_and_counts_the_rest(self):
        self.commit({"outer.h": ""})
        self.commit({"meson.build": PROJECT + "executable('third', 'third.cc')\n", "third.cc": "no program"})
        self.assertRegex(self.check(1, "--most", "2"), "(?s)compiling 2 of 3 files; 1 are left out.*FAILED: third.cc")

    def test_changes_that_are_not_committed_are_not_recorded(self):
        (self.top / "outer.h").write_text("#include <cstdio>\n")
        self.assertIn("commit your changes", self.check(1, "--record"))


sys.exit(run_unittest())
