"""Kernels and file systems whose locks are not Linux's: gVisor, where nodes work, and others that they refuse.

The cases for gVisor are in gvisor_cases.py; LITEFS_GVISOR_CASES has arguments for them, such as `-k WORD`.
LITEFS_RUNSC names gVisor's program. Without it the installed one is used, or that of Debian's backports if the
installed one is too old.
"""

import contextlib
import ctypes
import errno
import fcntl
import json
import os
import platform
import re
import shutil
import struct
import subprocess
import sys
import tempfile
from pathlib import Path

from support import sandbox
from support.case import ServeCase, run_cases
from support.node import EXTENSION, LIMIT_S, LITEFS, TOP

# Debian 12's own release is of 2022, and has no open-file-description locks.
RUNSC_DATE_MIN = "20240101"
FCNTL = {"x86_64": 72, "aarch64": 25}.get(platform.machine())
PR_SET_SECCOMP, SECCOMP_MODE_FILTER = 22, 2


def is_recent(runsc):
    date = re.search(r"20\d{6}", subprocess.run([runsc, "--version"], capture_output=True, text=True).stdout)
    return not date or date[0] >= RUNSC_DATE_MIN


def runsc_of_backports():
    """Fetches it once, and installs nothing. None if apt does not know it."""
    cache = Path(os.environ.get("LITEFS_KERNEL_CACHE") or TOP / "build/kernels").absolute()
    program = cache / "runsc"
    if not program.exists():
        cache.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=cache) as work:
            fetch = "apt-get download runsc/bookworm-backports && dpkg-deb -x runsc*.deb ."
            if subprocess.run(fetch, shell=True, cwd=work, capture_output=True).returncode != 0:
                return None
            Path(work, "usr/bin/runsc").rename(program)
    return program


INSTALLED = shutil.which("runsc")
RUNSC = os.environ.get("LITEFS_RUNSC") or INSTALLED and (INSTALLED if is_recent(INSTALLED) else runsc_of_backports())


def answering(command, error):
    """A preexec_fn after which fcntl() with that command does nothing, and fails with `error` unless that is 0."""
    load, jump_if_equal, answer = 0x20, 0x15, 0x06
    steps = [(load, 0, 0, 0), (jump_if_equal, 0, 3, FCNTL), (load, 0, 0, 24), (jump_if_equal, 0, 1, command),
             (answer, 0, 0, 0x50000 | error), (answer, 0, 0, 0x7fff0000)]
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *step) for step in steps))

    def install():
        program = struct.pack("HP", len(steps), ctypes.addressof(code))
        assert ctypes.CDLL(None).prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, program, 0, 0) == 0
    return install


class Probe(ServeCase):
    def test_locks_that_do_not_work_are_refused_by_serve_the_extension_and_doctor(self):
        if not FCNTL:
            self.skipTest("the filter does not know this processor")
        for command, error, cause in (
                (fcntl.F_SETLK, errno.ENOLCK, "classic locks are refused (No locks available)"),
                (fcntl.F_OFD_SETLK, errno.EINVAL, "open-file-description locks are refused (Invalid argument)"),
                (fcntl.F_SETLK, 0, "classic locks do not keep open-file-description locks out"),
                (fcntl.F_GETLK, errno.ENOSYS, "classic locks cannot be tested (Function not implemented)")):
            node = self.node()
            message = f"file locks do not work in {node.mount}: {cause}"
            for way in "serve", "vfs":
                before = node.logged(message)
                node.use(way).start(wait=False, preexec_fn=answering(command, error))
                self.assertEqual(node.end(), 1)
                self.assertGreater(node.logged(message), before)
            doctor = node.litefs("doctor", "-serve", preexec_fn=answering(command, error))
            self.assertEqual(doctor.returncode, 1)
            self.assertIn(message, " ".join(doctor.stdout.split()))
            self.assertEqual(os.listdir(node.mount), [])

    def test_a_directory_without_room_for_a_file_is_not_refused(self):
        node = self.node()
        node.mount.mkdir(parents=True)
        sandbox.command("mount", "-t", "tmpfs", "-o", "nr_inodes=1", "tmpfs", node.mount)
        self.addCleanup(sandbox.command, "umount", node.mount)
        node.start().stop()

    def test_linux_needs_no_keeper(self):
        node = self.node().start()
        self.assertRegex(self.succeeds(node, "doctor"), f"locks +ok +they work in {node.mount}\n")
        for thread in Path(f"/proc/{node.process.pid}/task").iterdir():
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                self.assertNotIn("lock keeper", (thread / "comm").read_text())


class Gvisor(ServeCase):
    def inside(self, runsc, *words):
        """Runs a command with the machine's files, read-only, and `top` as a volume, also at /mnt. The output has
        both streams."""
        variables = os.environ | {"LITEFS_BIN": LITEFS, "LITEFS_EXTENSION": EXTENSION, "TMPDIR": str(self.top),
                                  "LITEFS_TEST_LIMIT_S": str(LIMIT_S * 3 // 4)}  # it says where it stood
        rights = ["CAP_CHOWN", "CAP_DAC_OVERRIDE", "CAP_FOWNER", "CAP_KILL", "CAP_SETGID", "CAP_SETUID"]
        bundle = Path(tempfile.mkdtemp())
        (bundle / "config.json").write_text(json.dumps({
            "ociVersion": "1.0.0", "root": {"path": "/", "readonly": True},
            "process": {"args": list(map(str, words)), "cwd": str(self.top), "user": {"uid": 0, "gid": 0},
                        "env": [f"{name}={value}" for name, value in variables.items()],
                        "capabilities": dict.fromkeys(("bounding", "effective", "permitted"), rights),
                        "rlimits": [{"type": "RLIMIT_NOFILE", "soft": 4096, "hard": 4096}]},
            "mounts": [{"type": "bind", "source": str(self.top), "destination": str(self.top), "options": ["rw"]},
                       {"type": "bind", "source": "/tmp", "destination": "/tmp", "options": ["rbind", "ro"]},
                       {"type": "bind", "source": str(self.top), "destination": "/mnt", "options": ["rw"]},
                       {"type": "tmpfs", "source": "tmpfs", "destination": "/dev/shm"}]}))
        return subprocess.run([runsc, f"--root={bundle}/state", "--network=none", "--ignore-cgroups", "run",
                               f"--bundle={bundle}", bundle.name], text=True,
                              stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)

    def run_or_skip(self, runsc, *words):
        done = self.inside(runsc, "sh", "-c", 'echo started && exec "$@"', "sh", *words)
        if "started\n" not in done.stdout:
            self.skipTest(f"runsc cannot start: {done.stdout.strip()}")
        return done

    def test_serve_and_the_extension_work(self):
        if not RUNSC:
            self.skipTest("there is no runsc of 2024 or later")
        done = self.run_or_skip(RUNSC, sys.executable, "-u", "-B", TOP / "tests/kernels/gvisor_cases.py",
                                *os.environ.get("LITEFS_GVISOR_CASES", "").split())
        print(done.stdout.replace("[unittest]", "[inside]"))
        self.assertEqual(done.returncode, 0)

    def test_a_static_program_is_warned_of_before_it_runs_untraced(self):
        if not RUNSC:
            self.skipTest("there is no runsc of 2024 or later")
        program = self.top / "static"
        subprocess.run(["cc", "-static", "-xc", "-o", program, "-"], check=True, text=True,
                       input='char magic[] = "SQLite format 3"; int main() { return 7; }')
        done = self.run_or_skip(RUNSC, LITEFS, "replicate", self.top / "app.db", f"file://{self.top}/store", "--",
                                program)
        self.assertRegex(done.stdout, "(?s)WARN a static program cannot be traced.*exec started")
        self.assertEqual(done.returncode, 7)

    def test_a_command_is_held_back_if_its_node_has_another_mount_of_the_volume(self):
        if not RUNSC:
            self.skipTest("there is no runsc of 2024 or later")
        node = self.node()
        node.write_config()
        done = self.run_or_skip(RUNSC, "sh", "-c", f"""{LITEFS} serve -config {node.config_file} &
            until test -e {node.mount}/.role && {LITEFS} status -data {node.data}; do sleep 0.1; done
            {LITEFS} run -data {node.data} -- echo same mount
            {LITEFS} run -data /mnt/{node.name}/data -- echo other mount > said 2>&1 &
            until test -s said; do sleep 0.1; done""")
        self.assertIn("same mount\n", done.stdout)
        self.assertRegex((self.top / "said").read_text(), "^litefs: waiting for a node in this container: .*\n$")

    def test_a_release_without_open_file_description_locks_is_refused(self):
        if not INSTALLED or "20221219" not in subprocess.check_output([INSTALLED, "--version"], text=True):
            self.skipTest("the runsc of Debian 12 is not installed")
        node = self.node()
        node.write_config()
        done = self.run_or_skip(INSTALLED, LITEFS, "serve", "-config", node.config_file)
        self.assertEqual(done.returncode, 1)
        self.assertIn(f"file locks do not work in {node.mount}: open-file-description locks are refused", done.stdout)


if __name__ == "__main__":
    sys.exit(sandbox.run(run_cases, needs_fuse=False))
