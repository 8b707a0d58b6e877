"""Fetches a kernel from Debian's archive into a cache. Nothing is installed, and root is not needed.

apt does the download with the machine's settings and keys, but with lists of its own. A kernel stays in the cache until
its directory is deleted.
"""

import fcntl
import lzma
import os
import pwd
import re
import subprocess
import tarfile
import tempfile
from pathlib import Path

SUITES = {"5.10": "bullseye", "6.1": "bookworm", "6.12": "trixie"}
# File systems, virtio, and the modules that those depend on.
KEPT_MODULE = re.compile(
    r"/kernel/(fs|lib|crypto|net/9p|drivers/virtio|drivers/\w+(?=/virtio_)|[\w/]+(?=/(net_)?failover))/.*\.ko(\.xz)?$")
XZ_MAGIC = b"\xfd7zXZ\0"


class Unavailable(Exception):
    """This machine cannot boot the guest. The text says why."""


class Kernel:
    """A kernel in the cache. qemu boots `image`."""

    def __init__(self, directory):
        self.image, self._modules = directory / "image", directory / "modules"

    def modules(self, names):
        """Returns {name: content} of these modules and of all that they need, in the order in which they load."""
        found = {}

        def add(name):
            files = list(self._modules.glob(name + ".ko*"))
            if name in found or not files:  # without a file it is built into this kernel
                return
            content = files[0].read_bytes()
            content = lzma.decompress(content) if content.startswith(XZ_MAGIC) else content
            for needed in re.findall(r"[\w-]+", re.search(rb"\0depends=([^\0]*)", content)[1].decode()):
                add(needed.replace("-", "_"))
            found[name] = content

        for name in names:
            add(name)
        return found


def output_of(words, directory=None):
    done = subprocess.run(words, cwd=directory, capture_output=True, text=True, env={**os.environ, "LC_ALL": "C"})
    if done.returncode != 0:
        raise Unavailable(f"{words[0]} failed: {' '.join(done.stderr.split())}")
    return done.stdout


def archives():
    """The mirrors of Debian that apt is configured with. There is at least one."""
    sites = output_of(["apt-get", "indextargets", "--no-release-info", "--format", "$(SITE)", "Component: main"])
    mirrors = [site.rstrip("/") for site in sites.split() if site.rstrip("/").endswith("/debian")]
    if not mirrors:
        raise Unavailable("none of apt's sources is a mirror of Debian, whose URL ends with /debian")
    return dict.fromkeys(mirrors)


def download(version, archive, work):
    """Returns the path of the package with the suite's standard kernel."""
    (work / "lists/partial").mkdir(parents=True)
    (work / "sources.list").write_text(f"deb [arch=amd64 target=Packages] {archive} {SUITES[version]} main\n")
    settings = {"Dir::Etc::sourcelist": work / "sources.list", "Dir::Etc::sourceparts": "-", "Dir::Cache": work,
                "Dir::State::lists": work / "lists", "Dir::State::status": os.devnull,
                "Dir::Cache::pkgcache": "packages.bin", "APT::Update::Error-Mode": "any",
                "APT::Sandbox::User": pwd.getpwuid(os.getuid()).pw_name}
    options = [f"-o{key}={value}" for key, value in settings.items()]
    output_of(["apt-get", *options, "update"])
    needs = output_of(["apt-cache", *options, "depends", "linux-image-amd64"])
    package = re.search(rf"linux-image-{re.escape(version)}\.\S+", needs)
    if not package:
        raise Unavailable(f"the kernel of {SUITES[version]} is not {version}")
    output_of(["apt-get", *options, "download", package[0]], work)
    return next(work.glob("*.deb"))


def without_xz(image):
    """An emulated processor takes seconds to undo xz, and qemu can boot the ELF file inside. zstd is fast enough."""
    start = image.find(XZ_MAGIC + b"\0\1")  # the stream's flags tell it from the constant in the kernel's unpacker
    return lzma.LZMADecompressor().decompress(image[start:]) if start >= 0 else image


def unpack(package, directory):
    (directory / "modules").mkdir(parents=True)
    with subprocess.Popen(["dpkg-deb", "--fsys-tarfile", package], stdout=subprocess.PIPE) as dpkg:
        with tarfile.open(fileobj=dpkg.stdout, mode="r|", bufsize=1 << 16) as members:
            for member in members:
                name = os.path.basename(member.name)
                if member.isfile() and name.startswith("vmlinuz"):
                    (directory / "image").write_bytes(without_xz(members.extractfile(member).read()))
                elif member.isfile() and KEPT_MODULE.search(member.name):
                    (directory / "modules" / name.replace("-", "_")).write_bytes(members.extractfile(member).read())
        dpkg.stdout.read()
    if dpkg.returncode != 0 or not (directory / "image").exists():
        raise Unavailable(f"{package.name} could not be unpacked")


def fetch(version, directory):
    reasons = []
    for archive in archives():
        with tempfile.TemporaryDirectory(dir=directory.parent) as work:
            try:
                unpack(download(version, archive, Path(work)), Path(work, "kernel"))
            except Unavailable as reason:
                reasons.append(str(reason))
                continue
            Path(work, "kernel").rename(directory)
            return
    raise Unavailable(f"Linux {version} could not be fetched: {'; '.join(reasons)}")


def kernel(version):
    """Returns the Kernel of that version, and fetches it if the cache lacks it. Several processes may ask at once."""
    if version not in SUITES:
        raise ValueError(f"unknown kernel {version!r}: choose from {', '.join(SUITES)}")
    cache = Path(os.environ.get("LITEFS_KERNEL_CACHE") or Path(__file__).resolve().parents[2] / "build/kernels")
    directory = cache.absolute() / version
    if not directory.exists():
        cache.mkdir(parents=True, exist_ok=True)
        with open(cache / "lock", "w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            if not directory.exists():
                fetch(version, directory)
    return Kernel(directory)
