"""Runs a function as the first process of new process, mount and network namespaces.

The namespaces have no names. However the function ends, the kernel ends all its processes, and takes away its mounts
and network devices. Addresses and ports inside are nobody else's.
"""

import contextlib
import ctypes
import fcntl
import os
import signal
import subprocess
import sys
import tempfile
import traceback

CLONE_NEWNS, CLONE_NEWPID, CLONE_NEWNET = 0x20000, 0x20000000, 0x40000000
MS_REC, MS_PRIVATE, MNT_DETACH = 0x4000, 0x40000, 2
PR_SET_PDEATHSIG = 1
FIFREEZE, FITHAW = 0xC0045877, 0xC0045878
LIBRARY_CACHE = "/var/cache/litefs-preload"
SKIPPED = 77
NOBODY = 65534


def command(*words):
    """Runs a program that must succeed, and returns its output."""
    done = subprocess.run([str(word) for word in words], capture_output=True, text=True)
    if done.returncode != 0:
        raise RuntimeError(f"{' '.join(done.args)}: {done.stderr}")
    return done.stdout


def skip(why):
    print("skipped: " + why)
    sys.exit(SKIPPED)


def without_capabilities(user):
    """The words that run a command as that user and group. Even root then has no capability."""
    return ["setpriv", f"--reuid={user}", f"--regid={user}", "--clear-groups", "--bounding-set=-all", "--inh-caps=-all",
            "--pdeathsig=keep"]


def ordinary_user(program):
    """The user nobody; or the owner of the tests, if nobody cannot reach them or the program."""
    tests = os.path.abspath(__file__)
    trial = subprocess.run([*without_capabilities(NOBODY), "test", "-r", tests, "-a", "-x", program])
    return NOBODY if trial.returncode == 0 else os.stat(tests).st_uid


def run(function, needs_fuse=True):
    """Returns the exit status that function(directory) returns. The directory is removed afterwards."""
    libc = ctypes.CDLL(None)
    if libc.unshare(CLONE_NEWPID | CLONE_NEWNET) != 0:
        skip("network namespaces need root with CAP_SYS_ADMIN")
    if needs_fuse and not os.access("/dev/fuse", os.W_OK):
        skip("a mount needs /dev/fuse")
    with tempfile.TemporaryDirectory(prefix="litefs-") as directory:
        child = os.fork()
        if child == 0:
            run_inside(libc, function, directory)
        for ending in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
            signal.signal(ending, lambda *_: interrupt(child, directory))
        status = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
    return status if status >= 0 else 1


def interrupt(child, directory):
    """Kills the sandbox, and thaws the disks in its directory: a process that waits for a frozen one cannot end."""
    disks = []
    with contextlib.suppress(OSError), open(f"/proc/{child}/mounts") as mounts:
        for _, path, kind, *_ in map(str.split, mounts):
            if kind == "ext4" and path.startswith(directory + "/"):
                disks.append(os.open(f"/proc/{child}/root{path}", os.O_RDONLY))
    os.kill(child, signal.SIGKILL)
    for disk in disks:
        with contextlib.suppress(OSError):  # it is not frozen
            fcntl.ioctl(disk, FITHAW)
        os.close(disk)


def drop_copied_mounts(libc):
    """This namespace's copies would keep the dead mounts of other tests, and so their databases fenced."""
    with open("/proc/self/mounts", "rb") as mounts:
        for _, path, kind, *_ in map(bytes.split, mounts.readlines()):
            if kind == b"fuse.litefs":
                libc.umount2(path, MNT_DETACH)


def run_inside(libc, function, directory):
    status = 1
    try:
        sys.stdout.reconfigure(line_buffering=True)
        libc.prctl(PR_SET_PDEATHSIG, signal.SIGKILL)
        if libc.unshare(CLONE_NEWNS) != 0 or libc.mount(b"none", b"/", None, MS_REC | MS_PRIVATE, None) != 0:
            raise RuntimeError("cannot make a mount namespace")
        drop_copied_mounts(libc)
        command("mount", "-t", "proc", "proc", "/proc")
        # Each run begins without root's copy of the preloaded library, and leaves none.
        with contextlib.suppress(OSError):
            os.makedirs(LIBRARY_CACHE, 0o755, exist_ok=True)
        libc.mount(b"none", LIBRARY_CACHE.encode(), b"tmpfs", 0, b"mode=755")
        os.environ["PATH"] += ":/usr/sbin:/sbin"
        os.environ["XDG_STATE_HOME"] = os.path.join(directory, "state")
        os.environ["no_proxy"] = "*"
        os.environ["AWS_EC2_METADATA_DISABLED"] = "true"
        # With this, print() writes its newline apart, and a node that shares the log can write in between.
        os.environ.pop("PYTHONUNBUFFERED", None)
        command("ip", "link", "set", "lo", "up")
        status = function(directory)
    except Exception:
        traceback.print_exc()
    finally:
        os._exit(status)
