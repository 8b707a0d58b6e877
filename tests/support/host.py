"""What a host does to a machine: it pauses or kills its processes, limits their CPU time, or breaks their disk."""

import contextlib
import fcntl
import os
import signal
import tempfile
import time
from pathlib import Path

from support import sandbox

CGROUPS = Path("/sys/fs/cgroup")


def family(pid):
    """The process and its descendants, parents first. A child may be in another process group or session."""
    children = []
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        for thread in sorted(os.listdir(f"/proc/{pid}/task")):
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                children += Path(f"/proc/{pid}/task/{thread}/children").read_text().split()
    return [pid, *(each for child in children for each in family(int(child)))]


def signal_all(pids, number):
    for pid in pids:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, number)


def stop_families(*roots):
    """Stops the processes and their descendants, and returns the pids. One may fork until it has stopped."""
    stopped = []
    while new := [pid for root in roots for pid in family(root) if pid not in stopped]:
        signal_all(new, signal.SIGSTOP)
        stopped += new
    return stopped


def kill_families(*roots):
    """The descendants die first, so that none of them can act on the end of its parent."""
    signal_all(reversed(stop_families(*roots)), signal.SIGKILL)


@contextlib.contextmanager
def paused(*roots):
    stopped = stop_families(*roots)
    try:
        yield
    finally:
        signal_all(stopped, signal.SIGCONT)


class CpuGroup:
    """A new cgroup, of version 1 or 2, without a limit. Raises OSError where this process may make none."""

    def __init__(self):
        self.is_version_1 = (CGROUPS / "cpu/cpu.cfs_quota_us").exists()
        self.path = Path(tempfile.mkdtemp(prefix="litefs-test-", dir=CGROUPS / "cpu" if self.is_version_1 else CGROUPS))
        if not self.is_version_1 and not (self.path / "cpu.max").exists():
            self.path.rmdir()
            raise OSError(f"{CGROUPS} has no CPU controller")

    def add(self, root):
        """Moves the process and its descendants here."""
        for pid in family(root):
            with contextlib.suppress(ProcessLookupError):
                (self.path / "cgroup.procs").write_text(str(pid))

    def limit(self, run_ms, period_ms):
        if self.is_version_1:
            (self.path / "cpu.cfs_period_us").write_text(f"{1000 * period_ms}")
            (self.path / "cpu.cfs_quota_us").write_text(f"{1000 * run_ms}")
        else:
            (self.path / "cpu.max").write_text(f"{1000 * run_ms} {1000 * period_ms}")

    def close(self):
        """The processes that are left go on in the root cgroup. A guard may have made cgroups below this one."""
        while self.path.exists():
            for folder, _, _ in os.walk(self.path, topdown=False):
                with contextlib.suppress(OSError):
                    for pid in Path(folder, "cgroup.procs").read_text().split():
                        (self.path.parent / "cgroup.procs").write_text(pid)
                    os.rmdir(folder)
            time.sleep(0.01)


class LoopDisk:
    """An empty ext4 file system at `place`, with its image beside it. It goes away with the sandbox."""

    def __init__(self, place, megabytes):
        self.place, image = place, place.with_name(place.name + ".img")
        with open(image, "xb") as file:
            file.truncate(megabytes << 20)
        sandbox.command("mkfs.ext4", "-q", "-m0", "-b4096", "-Enodiscard,lazy_journal_init=1", image)
        sandbox.command("mount", "-o", "loop,errors=remount-ro,noinit_itable", image, place)
        (place / "lost+found").rmdir()

    @contextlib.contextmanager
    def hung(self):
        """Each write waits, and not even SIGKILL ends that wait. Reads go on."""
        directory = os.open(self.place, os.O_RDONLY)
        fcntl.ioctl(directory, sandbox.FIFREEZE)
        try:
            yield
        finally:
            fcntl.ioctl(directory, sandbox.FITHAW)
            os.close(directory)

    def turn_read_only(self):
        """For good, as ext4 does after an error."""
        device = Path(sandbox.command("findmnt", "-no", "SOURCE", self.place).strip()).name
        Path(f"/sys/fs/ext4/{device}/trigger_fs_error").write_text("a test")


def fill_disk(ballast):
    """The file grows until its disk is full. Free blocks that ext4 reports may be too scattered for one request."""
    with contextlib.suppress(OSError), open(ballast, "ab") as file:
        for size in 1 << 24, 1 << 20, 1 << 16, 1 << 12:
            with contextlib.suppress(OSError):
                while True:
                    os.posix_fallocate(file.fileno(), os.fstat(file.fileno()).st_size, size)
