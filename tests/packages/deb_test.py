"""The Debian packages: lintian's opinion, and their life in fresh roots of Debian 12 and 13, where no systemd runs."""

import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

import debian_root
from chroot_cluster import check_failover, chroot_cluster, replicate
from debian_root import Root
from support import sandbox
from support.node import until

NAMES = ("litefs", "liblitefs", "liblitefs-dev")
INSTALL = "apt-get install -y --no-install-recommends"
roots = {}


def prepare():
    for suite in "bookworm", "trixie":
        root = roots[suite] = Root(suite, top / suite)
        for name in NAMES:
            shutil.copy(debian_root.package(name), root.path / f"tmp/{name}.deb")
        root.update_lists()
        root.run(f"{INSTALL} --download-only /tmp/*.deb pkgconf sqlite3")


class Lintian(unittest.TestCase):
    def test_it_finds_nothing(self):
        done = subprocess.run(["lintian", "--allow-root", "--tag-display-limit=0", "--fail-on=error,warning",
                               *map(debian_root.package, NAMES)], capture_output=True, text=True)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)


class FreshSystem(unittest.TestCase):
    def install(self, root):
        sandbox.command("mount", "-t", "proc", "proc", root.path / "proc")
        root.run(f"{INSTALL} /tmp/litefs.deb")
        root.run("""! command -v cc gcc g++ clang || exit
            test -f /usr/share/man/man1/litefs-serve.1.gz -a -f /usr/share/bash-completion/completions/litefs*
            test -f /usr/share/zsh/vendor-completions/_litefs -a -f /usr/share/fish/vendor_completions.d/litefs.fish""")
        self.assertEqual(root.run("find /etc /var/lib -maxdepth 4 -name 'litefs*' -not -path '/var/lib/dpkg/*' "
                                  "-not -path '/var/lib/systemd/*'"), "", "nothing is configured or enabled")
        self.assertEqual(root.run("systemd-analyze verify --man=no litefs-serve.service litefs-mount.service"), "")
        # Only a program that has found libcurl gets as far as the closed port.
        self.assertRegex(root.run("""AWS_ACCESS_KEY_ID=a AWS_SECRET_ACCESS_KEY=b \\
            litefs backup list -from s3://bucket -endpoint http://127.0.0.1:9 2>&1 || true"""), "(?i)connect")

    def check_libraries(self, root):
        root.run(f"{INSTALL} /tmp/liblitefs.deb sqlite3")
        self.assertEqual(root.run("""export LITEFS_CONFIG=/tmp/embedded.yml
            echo '{data: {dir: /tmp/embedded}, http: {addr: "127.0.0.1:20300"}, log: {level: error}}' > $LITEFS_CONFIG
            sqlite3 -bail :memory: '.load litefs_vfs' '.open file:app.db?vfs=litefs' 'SELECT litefs_role()'"""),
                         "primary\n")
        root.run(f"{INSTALL} /tmp/liblitefs-dev.deb pkgconf")
        root.run("test -f /usr/include/litefs/litefs.h -a -f /usr/lib/*/cmake/litefs/litefs-config.cmake")
        self.assertIn("-llitefs", root.run("pkg-config --cflags --libs --static litefs"))
        self.assertNotIn("not found", root.run("ldd /usr/lib/*/liblitefs.so"))

    def check_life(self, suite):
        root = roots[suite]
        self.install(root)
        user = int(root.run("id -u litefs"))
        with chroot_cluster(root.path, "/usr/bin/litefs", user, "/var/lib/litefs") as cluster:
            check_failover(cluster)
            self.check_libraries(root)
            root.run("""litefs secret new /etc/litefs.secret; litefs secret new /etc/litefs-backup.key
                cp /usr/share/doc/litefs/examples/litefs.yml /etc; systemctl enable litefs-serve""")
            state = """id litefs; find /var/lib/litefs /etc/litefs* -printf '%p %u %g %m\\n' | sort
                find /var/lib/litefs /etc/litefs* -type f -exec sha256sum {} + | sort"""
            before = root.run(state)
            debian_root.later_version(debian_root.package("litefs"), root.path / "tmp")
            for step in ("dpkg --install /tmp/later.deb; systemctl is-enabled litefs-serve", "dpkg --remove litefs",
                         f"dpkg --purge {' '.join(NAMES)}; test ! -L /etc/systemd/system/litefs.service",
                         "dpkg --install /tmp/litefs.deb; ! systemctl is-enabled litefs-serve"):
                root.run(step)
                self.assertEqual(root.run(state), before, step)
            replicate(cluster, 4)
            until(lambda: cluster[0].try_read("SELECT count(*) FROM t") == [(4,)])

    def test_debian_12(self):
        self.check_life("bookworm")

    def test_debian_13(self):
        self.check_life("trixie")


with tempfile.TemporaryDirectory(prefix="litefs-deb-") as directory:
    top = Path(directory)
    debian_root.main(prepare)
