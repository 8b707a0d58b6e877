"""Runs a command as root under one of Debian's kernels, in qemu.

The guest has this machine's /usr, read-only, and no network but its loopback. The processor is emulated, because KVM
needs a privilege and can hang inside another virtual machine.
"""

import os
import platform
import select
import shutil
import socket
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from support import debian_kernel, initramfs
from support.debian_kernel import Unavailable
from support.node import LIMIT_S

GUEST_LIMIT_S = 5 * LIMIT_S  # a guest runs many cases, on an emulated processor
QEMU = "qemu-system-x86_64"
DISK_BYTES = 2 << 30
# A panic ends qemu. The other words save time, or keep a starved guest from distrusting its timers.
KERNEL_ARGUMENTS = ("console=ttyS0 quiet panic=-1 oops=panic "
                    "mitigations=off cryptomgr.notests no_timer_check tsc=reliable")


class GuestFailed(Exception):
    """The guest has ended before its command, or has run out of time."""


def find_tool(name):
    return shutil.which(name, path=os.environ.get("PATH", "") + ":/usr/sbin:/sbin")


def prepare(version):
    """Returns the kernel of that version. Raises Unavailable if this machine cannot boot it."""
    if platform.machine() != "x86_64":
        raise Unavailable("it runs this machine's programs, which are not for x86-64")
    for tool, package in ((QEMU, "qemu-system-x86"), ("mke2fs", "e2fsprogs"), ("setpriv", "util-linux"),
                          ("apt-get", "apt")):
        if not find_tool(tool):
            raise Unavailable(f"{tool} is missing (Debian's package {package})")
    if not initramfs.BUSYBOX.exists() or b"/ld-linux" in initramfs.BUSYBOX.read_bytes()[:4096]:
        raise Unavailable("a static busybox is missing (Debian's package busybox-static)")
    return debian_kernel.kernel(version)


def make_disk(path):
    with open(path, "xb") as disk:
        disk.truncate(DISK_BYTES)
    subprocess.run([find_tool("mke2fs"), "-q", "-t", "ext4", "-E", "lazy_itable_init=0", path], check=True)


def disk_arguments(disks):
    """Disks that do not exist are made. The host need not sync them, as only the guest loses its power."""
    for disk in disks:
        if not disk.exists():
            make_disk(disk)
        yield from ("-drive", f"if=virtio,format=raw,cache=unsafe,file={str(disk.absolute()).replace(',', ',,')}")


class Guest:
    """One boot, which lasts for a `with` block. `files` is {path in the guest: content}. `disks` are paths of images.

    `exit_code` is None until the command has ended.
    """

    def __init__(self, kernel, command, files=None, disks=(), limit_s=GUEST_LIMIT_S):
        self.exit_code = None
        self._deadline = time.monotonic() + limit_s
        self._has_power = True
        self._work = tempfile.TemporaryDirectory(prefix="litefs-guest-")
        Path(self._work.name, "initramfs").write_bytes(initramfs.build(kernel, command, files or {}))
        self._console = Path(self._work.name, "console")
        self._output, port = socket.socketpair()
        with port, open(self._console, "wb") as console:
            # setpriv makes qemu end with this process, even after SIGKILL.
            self._qemu = subprocess.Popen(
                [find_tool("setpriv"), "--pdeathsig", "KILL", find_tool(QEMU), "-nodefaults", "-no-reboot",
                 "-display", "none", "-accel", "tcg", "-cpu", "Nehalem", "-m", "1G", "-serial", "stdio",
                 "-kernel", kernel.image, "-initrd", "initramfs", "-append", KERNEL_ARGUMENTS,
                 "-virtfs", "local,path=/usr,mount_tag=usr,readonly=on,security_model=none,multidevs=remap",
                 "-device", "virtio-serial-pci,max_ports=2", "-chardev", f"socket,id=output,fd={port.fileno()}",
                 "-device", "virtserialport,nr=1,chardev=output", *disk_arguments(disks)],
                cwd=self._work.name, pass_fds=[port.fileno()], stdin=subprocess.DEVNULL, stdout=console, stderr=console)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.cut_power()
        self._output.close()
        self._work.cleanup()

    def cut_power(self):
        """The disks keep what the guest's kernel has sent to them. Its page cache is lost."""
        self._has_power = False
        self._qemu.kill()
        self._qemu.wait()

    def lines(self):
        """Yields the command's output and errors as lines of bytes, until it ends or the power is cut."""
        rest = b""
        while received := self._receive():
            *lines, rest = (rest + received).split(b"\n")
            for line in lines:
                last_output, mark, code = line.partition(initramfs.END_MARK)
                if mark:
                    self.exit_code = int(code)
                    yield from filter(None, [last_output])
                    return
                yield line + b"\n"
        if self._has_power:
            raise self._failure("the guest has ended before its command")

    def _receive(self):
        left_s = self._deadline - time.monotonic()
        if left_s <= 0 or not select.select([self._output], [], [], left_s)[0]:
            raise self._failure("the guest's time is over")
        return self._output.recv(1 << 16)

    def _failure(self, what):
        return GuestFailed(f"{what}. The end of its console:\n{self._console.read_text(errors='replace')[-6000:]}")

    def pass_on(self):
        """Copies the command's output to this process's, and returns the exit code."""
        for line in self.lines():
            sys.stdout.buffer.write(line)
            sys.stdout.buffer.flush()
        return self.exit_code
