"""Debian 12 with its own kernel and systemd, in qemu. A Machine lasts for a `with` block, and through its reboots.

Machines in one network namespace are joined: `dbN` is 192.0.2.N. HOST is that namespace's loopback.
"""

import base64
import hashlib
import os
import select
import shlex
import socket
import subprocess
import tempfile
import time
from pathlib import Path

from debian_root import CACHE, Root, cached
from support import guest, initramfs, sandbox

HOST = "10.0.2.2"
MODULES = ["virtio_pci", "virtio_blk", "virtio_console", "virtio_net", "crc32c_generic", "ext4", "fuse"]
MARK = b"\0agent: "

# The files of /next are new only at the first boot.
INIT = """#!/busybox sh
set -e
/busybox --install -s /bin
export PATH=/bin
mount -t devtmpfs devtmpfs /dev
for module in {modules}; do insmod /modules/$module.ko; done
mount -t ext4 /dev/vda /root
if [ ! -e /root/agent ]; then cp -a /next/. /root; sync; fi
ip address add 192.0.2.{number}/24 dev eth0
ip address add 10.0.2.15/24 dev eth1
ip link set eth0 up
ip link set eth1 up
exec switch_root /root /sbin/init
"""

# Runs each line that arrives, as a script in base64.
AGENT = r"""#!/bin/bash
export HOME=/root LANG=C.UTF-8 DEBIAN_FRONTEND=noninteractive SYSTEMD_BUS_TIMEOUT=1h
cd
exec <> "$(echo /dev/vport*p1)" >&0 2>&0
printf '\0agent: up\n'
while read -r line; do
  bash -e -o pipefail -c "$(base64 -d <<< "$line")" < /dev/null
  printf '\0agent: %d\n' $?
done
"""
# These would take most of an emulated boot's time. An empty file masks one.
UNUSED_UNITS = """getty.target timers.target dev-hugepages.mount dev-mqueue.mount sys-fs-fuse-connections.mount
    sys-kernel-debug.mount sys-kernel-tracing.mount modprobe@configfs.service modprobe@dm_mod.service
    modprobe@drm.service modprobe@efi_pstore.service modprobe@loop.service e2scrub_reap.service
    systemd-journal-flush.service systemd-modules-load.service systemd-random-seed.service systemd-remount-fs.service
    systemd-sysctl.service systemd-sysusers.service systemd-tmpfiles-setup-dev.service systemd-update-utmp.service
    systemd-update-utmp-runlevel.service systemd-user-sessions.service""".split()
UNUSED_GENERATORS = """cryptsetup debug fstab getty gpt-auto hibernate-resume integritysetup rc-local run system-update
    sysv veritysetup""".split()
SYSTEM = {
    **{f"/etc/systemd/system/{unit}": "" for unit in UNUSED_UNITS},
    **{f"/etc/systemd/system-generators/systemd-{name}-generator": "" for name in UNUSED_GENERATORS},
    "/etc/systemd/system/multi-user.target.d/agent.conf": "[Unit]\nWants=agent.service\n",
    "/etc/systemd/system/systemd-journald.service.d/plain.conf": "[Service]\nSystemCallFilter=\nWatchdogSec=0\n",
    "/etc/systemd/system.conf.d/patient.conf": "[Manager]\nDefaultTimeoutStartSec=infinity\n",
    "/agent": AGENT,
    "/etc/systemd/system/agent.service": "[Service]\nExecStart=/agent\n",
    "/etc/hosts": "127.0.0.1 localhost\n" + "".join(f"192.0.2.{n} db{n}\n" for n in (1, 2, 3)),
    "/etc/resolv.conf": "",
}
# A panic must not look like a reboot. The emulator would have to translate each compiled filter.
KERNEL_ARGUMENTS = guest.KERNEL_ARGUMENTS.replace("panic=-1", "panic=0") + " sysctl.net.core.bpf_jit_enable=0"


def prepare(needs):
    """Returns the kernel, and a disk with the packages that `needs` asks for, in the words of a Depends field."""
    def make_disk(path):
        with tempfile.TemporaryDirectory(prefix="litefs-disk-") as directory:
            root = Root("bookworm", Path(directory, "root"))
            root.update_lists()
            root.run(f"""apt-get satisfy -y --no-install-recommends {shlex.quote(needs)}
                apt-get clean; rm -r /var/lib/apt/lists/*; : > /etc/machine-id""")
            sandbox.command(guest.find_tool("mke2fs"), "-q", "-t", "ext4", "-E", "lazy_itable_init=0", "-d", root.path,
                            path, "1G")

    # Kernels in the cache of tests/kernels may have been unpacked without the network's modules.
    os.environ["LITEFS_KERNEL_CACHE"] = str(CACHE / "kernels")
    return guest.prepare("6.1"), cached(f"disk-{hashlib.sha256(needs.encode()).hexdigest()[:12]}", make_disk)


class Machine:
    """`files` is {path: content}. What the guest writes to /dev/vport*p2 arrives in the file `witness` at once."""

    def __init__(self, system, number, files):
        kernel, disk = system
        self.name = f"db{number}"
        self._deadline = time.monotonic() + guest.GUEST_LIMIT_S
        self._work = tempfile.TemporaryDirectory(prefix="litefs-machine-")
        self._console, self.witness = Path(self._work.name, "console"), Path(self._work.name, "witness")
        self._received = b""
        modules = kernel.modules(MODULES)
        tree = {"init": INIT.format(modules=" ".join(modules), number=number),
                "busybox": initramfs.BUSYBOX.read_bytes(),
                **{f"modules/{name}.ko": content for name, content in modules.items()},
                **{f"next{path}": content for path, content in {**SYSTEM, "/etc/hostname": self.name, **files}.items()}}
        tree = {path: content.encode() if isinstance(content, str) else content for path, content in tree.items()}
        Path(self._work.name, "initramfs").write_bytes(initramfs.cpio(tree, ["bin", "dev", "root"]))
        self._agent, port = socket.socketpair()
        with port, open(self._console, "wb") as console:
            self._qemu = subprocess.Popen(
                [guest.find_tool(guest.QEMU), "-nodefaults", "-display", "none", "-accel", "tcg", "-cpu", "Nehalem",
                 "-m", "1G", "-serial", "stdio", "-kernel", kernel.image, "-initrd", "initramfs",
                 "-append", KERNEL_ARGUMENTS, "-drive", f"if=virtio,format=raw,snapshot=on,file={disk}",
                 "-device", "virtio-serial-pci,max_ports=3", "-chardev", f"socket,id=agent,fd={port.fileno()}",
                 "-device", "virtserialport,nr=1,chardev=agent", "-chardev", "file,id=witness,path=witness",
                 "-device", "virtserialport,nr=2,chardev=witness",
                 "-netdev", "socket,id=peers,mcast=239.0.0.1:20000,localaddr=127.0.0.1", "-netdev", "user,id=host",
                 "-device", f"virtio-net-pci,netdev=peers,romfile=,mac=52:54:00:00:00:0{number}",
                 "-device", "virtio-net-pci,netdev=host,romfile="],
                cwd=self._work.name, pass_fds=[port.fileno()], stdin=subprocess.DEVNULL, stdout=console, stderr=console)

    def __enter__(self):
        return self

    def __exit__(self, failure, *_):
        try:
            if failure and failure is not guest.GuestFailed:
                print(f"---- {self.name}\n{self.run('journalctl -n 80 -u litefs-serve -u litefs-mount -u app')}")
        finally:
            self._qemu.kill()
            self._qemu.wait()
            self._agent.close()
            self._work.cleanup()

    def check_time(self):
        if time.monotonic() > self._deadline or self._qemu.poll() is not None:
            raise guest.GuestFailed(f"{self.name} has ended, or its time is over. Its last output:\n"
                                    f"{self._received[-3000:]}\n{self._console.read_text(errors='replace')[-6000:]}")

    def _until_mark(self):
        """Returns the output before the agent's next word, and that word."""
        while b"\n" not in self._received.partition(MARK)[2]:
            self.check_time()
            if select.select([self._agent], [], [], 1)[0]:
                self._received += self._agent.recv(1 << 16)
        output, _, rest = self._received.partition(MARK)
        word, _, self._received = rest.partition(b"\n")
        return output.decode(errors="replace"), word.decode()

    def wait_for_boot(self):
        while self._until_mark()[1] != "up":
            pass

    def begin(self, script):
        self._agent.sendall(base64.b64encode(script.encode()) + b"\n")

    def finish(self):
        """Returns the output of the script that has begun, which must succeed."""
        output, status = self._until_mark()
        assert status == "0", f"{self.name}: a script has ended with {status}:\n{output}"
        return output

    def run(self, script):
        self.begin(script)
        return self.finish()
