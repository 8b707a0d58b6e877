"""Programs that were built with a release's headers run with today's library, and still compile with today's headers.

LITEFS_LIBRARY names today's shared library. The loader has to find it, in that directory, by each release's soname.
"""

import os
import re
import subprocess
from pathlib import Path

from any_release import ReleaseCase
from interface_library import compile_program
from releases import HERE, RELEASES, TOP
from support.case import main

LIBRARY = Path(os.environ.get("LITEFS_LIBRARY", TOP / "build/liblitefs.so")).absolute()
SOURCES = (HERE / "old_program.c", HERE / "old_program.cc")


class OldPrograms(ReleaseCase):
    def build_and_run(self, include, library):
        defines = ["-DHAS_LITEFS_DELETE"] if "litefs_delete(" in (include / "litefs/litefs.h").read_text() else []
        for source in SOURCES:
            program, data = self.top / f"{source.name}.bin", self.top / f"{source.name}.data"
            compile_program(source, program, f"-I{include}", *defines, library, "-lsqlite3")
            data.mkdir()
            environment = os.environ | {"LD_LIBRARY_PATH": str(LIBRARY.parent)}
            loaded = subprocess.run(["ldd", program], env=environment, capture_output=True, text=True).stdout
            self.assertRegex(loaded, rf"liblitefs\S* => {re.escape(str(LIBRARY.parent))}/")
            done = subprocess.run([program, data], env=environment, capture_output=True, text=True)
            self.assertEqual(done.returncode, 0, f"{source.name}: {done.stdout}{done.stderr}")

    def runs_as_built_with(self, release):
        if why := release.why_absent():
            self.skipTest(why)
        release.extract(self.top, "lib/include")
        include = self.top / "lib/include"
        # For the linker a library of empty functions is as good as the release's own.
        names = re.findall(r"(?m)^LITEFS_API [^(]*?(\w+)\(", (include / "litefs/litefs.h").read_text())
        (self.top / "stub.c").write_text("".join(f"void {name}(void) {{}}\n" for name in names))
        compile_program(self.top / "stub.c", self.top / "stub.so", "-shared", "-fPIC", f"-Wl,-soname,{release.soname}")
        self.build_and_run(include, self.top / "stub.so")

    def test_they_compile_with_the_headers_of_today(self):
        self.build_and_run(TOP / "lib/include", LIBRARY)


for each in RELEASES:
    setattr(OldPrograms, f"test_they_run_as_built_with_{each.commit}",
            lambda case, release=each: case.runs_as_built_with(release))

main()
