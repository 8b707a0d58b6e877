"""Fresh Debian systems in directories, made by debootstrap from apt's mirror. They have systemd, and no compiler.

What is made stays in LITEFS_ROOT_CACHE, or else in build/roots, until that is deleted. Tests work on copies.
"""

import fcntl
import os
import shutil
import subprocess
import sys
from pathlib import Path

from built_files import ARCH, built
from support import debian_kernel, sandbox
from support.debian_kernel import Unavailable
from support.guest import find_tool
from support.node import LIMIT_S, TOP

from support.runner import run_unittest
CACHE = Path(os.environ.get("LITEFS_ROOT_CACHE") or TOP / "build/roots").absolute()
ENVIRONMENT = {"PATH": "/usr/sbin:/usr/bin", "HOME": "/root", "LANG": "C.UTF-8", "DEBIAN_FRONTEND": "noninteractive"}


def package(name):
    return built(f"{name}_*_{ARCH}.deb")


def later_version(deb, directory):
    """Returns a package with the same content and a higher version."""
    tree = directory / "later"
    sandbox.command("dpkg-deb", "--raw-extract", deb, tree)
    control = tree / "DEBIAN/control"
    version = sandbox.command("dpkg-deb", "--field", deb, "Version").strip()
    control.write_text(control.read_text().replace(f"\nVersion: {version}\n", f"\nVersion: {version}+later\n"))
    sandbox.command("dpkg-deb", "-Znone", "--build", tree, directory / "later.deb")
    shutil.rmtree(tree)
    return directory / "later.deb"


def cached(name, make):
    """Returns the path of that name in the cache. If it is missing, make(path) makes it under another name."""
    path, unfinished = CACHE / name, CACHE / f"{name}.new"
    CACHE.mkdir(parents=True, exist_ok=True)
    with open(CACHE / f"{name}.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not path.exists():
            sandbox.command("rm", "-rf", "--one-file-system", unfinished)
            make(unfinished)
            unfinished.rename(path)
    return path


def bootstrap(suite, path):
    if not find_tool("debootstrap"):
        raise Unavailable("debootstrap is missing")
    # Its mounts and processes end with the namespaces.
    debian_kernel.output_of(["unshare", "--mount", "--pid", "--kill-child", find_tool("debootstrap"),
                             "--variant=minbase", "--include=systemd-sysv", suite, path,
                             next(iter(debian_kernel.archives()))])
    for archive in path.glob("var/cache/apt/archives/*.deb"):
        archive.unlink()


class Root:
    """A copy of a fresh system of that suite, at `path`."""

    def __init__(self, suite, path):
        self.path = path
        sandbox.command("cp", "-a", cached(suite, lambda new: bootstrap(suite, new)), path)
        shutil.copy("/etc/resolv.conf", path / "etc/resolv.conf")
        (path / "etc/dpkg/dpkg.cfg.d/no-sync").write_text("force-unsafe-io\n")

    def run(self, script):
        """Returns the output of a shell script that must succeed."""
        done = subprocess.run([find_tool("chroot"), self.path, "bash", "-e", "-o", "pipefail", "-c", script], text=True,
                              env=ENVIRONMENT, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT)
        assert done.returncode == 0, f"{script}\nhas ended with {done.returncode}:\n{done.stdout}"
        return done.stdout

    def update_lists(self):
        try:
            self.run("apt-get update -o APT::Update::Error-Mode=any -o Acquire::Languages=none")
        except AssertionError as failure:
            raise Unavailable(f"Debian's archive cannot be reached: {failure}") from None


def main(prepare, needs_fuse=False):
    """Calls prepare(), which may use the network, and then runs the program's cases in a sandbox without one."""
    if os.geteuid() != 0:
        sandbox.skip("a root of its own needs root")
    try:
        prepare()
    except Unavailable as reason:
        sandbox.skip(str(reason))
    sys.stdout.flush()
    sys.exit(sandbox.run(lambda _: run_unittest(2 * LIMIT_S), needs_fuse))
