"""The self-contained program: what it is, and that its own libraries do what the machine's do for an ordinary build."""

import hashlib
import os
import re
import shutil
import ssl
import subprocess
import sys
import tarfile
import tempfile
from pathlib import Path

from built_files import ARCH, DIST, built

# The fixtures read LITEFS_BIN as they are imported.
unpacked = tempfile.TemporaryDirectory()
os.chmod(unpacked.name, 0o755)
PROGRAM = Path(unpacked.name, "litefs")
with tarfile.open(built(f"litefs-*-linux-{ARCH}.tar.gz")) as archive:
    archive.extractall(unpacked.name)
os.environ["LITEFS_BIN"] = str(PROGRAM)

from support import sandbox  # noqa: E402
from support.backed_up import BackupCase, dump, sync  # noqa: E402
from support.case import Case, main  # noqa: E402
from support.minio import Minio  # noqa: E402
from support.name_server import NameServer  # noqa: E402
from support.node import CREATE, TOP, WAL, insert  # noqa: E402
from support.relay import Relay  # noqa: E402


class Files(Case):
    def test_every_file_has_its_checksum(self):
        listed = dict(reversed(line.split()) for line in (DIST / "SHA256SUMS").read_text().splitlines())
        self.assertEqual(listed, {file.name: hashlib.sha256(file.read_bytes()).hexdigest()
                                  for file in DIST.iterdir() if file.name != "SHA256SUMS"})

    def test_the_program_is_static_stripped_hardened_and_small(self):
        described = sandbox.command("readelf", "--wide", "--headers", "--dynamic", PROGRAM)
        for absent in "INTERP", "(NEEDED)", ".symtab", ".debug":
            self.assertNotIn(absent, described)
        self.assertRegex(described, r"Type: +DYN")
        self.assertIn("GNU_RELRO", described)
        self.assertLess(PROGRAM.stat().st_size, 20_000_000)

    def test_debian_packages_need_no_newer_libstdcxx_than_debian_has(self):
        for name in "litefs", "liblitefs":
            needed = sandbox.command("dpkg-deb", "--field", built(f"{name}_*_{ARCH}.deb"), "Depends")
            self.assertIn("libc6", needed)
            self.assertNotIn("libstdc++", needed)

    def test_the_licences_name_each_library_with_its_version(self):
        text = Path(unpacked.name, "LICENSES.txt").read_text()
        for name in ("liblitefs raft node-undici openssl libuv1 libzstd xxhash libyaml jansson gcc fuse3 lz4 "
                     "sqlite3 glibc curl").split():
            self.assertRegex(text, rf"(?m)^======== {name} \d")


class OtherMachines(BackupCase):
    def cover(self, path, replacement):
        """The mounts are the sandbox's alone."""
        sandbox.command("mount", "--bind", replacement, path)
        self.addCleanup(sandbox.command, "umount", path)

    def write(self, name, text):
        (self.top / name).write_text(text)
        return self.top / name

    def test_it_loads_no_name_service_and_no_module_of_openssl(self):
        dns = NameServer(self.top)
        self.addCleanup(dns.close)
        dns.names["db.test"] = ["127.0.0.1"]
        self.cover("/etc/nsswitch.conf", self.write("other.conf", "hosts: absent\npasswd: compat\ngroup: compat\n"))
        settings = self.write("openssl.cnf", "config_diagnostics = 1\nopenssl_conf = init\n[init]\nproviders = all\n"
                                             "[all]\nabsent = absent\n[absent]\nactivate = 1\n")
        primary, replica = self.cluster(2, start=False, user="nobody")
        replica.configure(lease={"advertise-url": f"http://db.test:{primary.port}"})
        self.top.parent.chmod(0o755)
        self.top.chmod(0o755)
        secret = self.command("secret", "new").stdout.strip()
        for node in primary, replica:
            node.environment.update(OPENSSL_CONF=str(settings), LITEFS_SECRET=secret)
            node.start()
            self.assertNotIn(".so", Path(f"/proc/{node.process.pid}/maps").read_text())
        self.succeeds(primary, "import", self.plain_file(WAL, CREATE, insert(1)), "app.db")
        replica.until_rows([1])

    def test_it_finds_the_certificate_authorities_where_other_distributions_keep_them(self):
        key, certificate = self.top / "key.pem", self.top / "certificate.pem"
        sandbox.command("openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=store", "-addext",
                        "subjectAltName=IP:127.0.0.1", "-keyout", key, "-out", certificate)
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(certificate, key)
        self.use_s3()
        self.variables.update(self.enterContext(Relay(Minio.shared(), tls)).environment())
        for name in "SSL_CERT_FILE", "AWS_CA_BUNDLE":
            os.environ.pop(name, None)
        self.assertIn("certificate", self.try_restore("app.db")[0].stderr)

        (self.top / "ssl").mkdir()
        shutil.copy(certificate, self.top / "ssl/cert.pem")
        self.cover("/etc/ssl", self.top / "ssl")
        node = self.backed_up_node().start()
        node.sql("app.db", WAL, CREATE, insert(1))
        sync(node)
        self.assertIn("VALUES(1)", dump(self.restore("app.db")))


class SuiteCase(Case):
    def passes(self, suite, *words):
        done = subprocess.run([sys.executable, TOP / "tests" / suite, *words], stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, text=True)
        self.assertTrue(re.search(r"\| [1-9]\d* passed \| 0 failed \| 0 skipped", done.stdout), done.stdout)


class FirstSteps(SuiteCase):
    def test_the_readmes_cluster(self):
        self.passes("tools/init_test.py", "-kreadme")

    def test_it_reads_the_schemas_of_a_recent_sqlite(self):
        newer = self.plain_file(CREATE, "PRAGMA writable_schema=ON",
                                "UPDATE sqlite_schema SET sql = replace(sql, ')', ', n DEFAULT 1_000)')")
        done = self.node().use("serve").start().litefs("import", newer, "app.db")
        self.assertEqual((done.returncode, done.stderr), (0, ""))
        self.passes("rows/schemas_test.py")


class OrdinarySuites(SuiteCase):
    def test_tls(self):
        # The other cases set the clock by LD_PRELOAD, which a static program ignores.
        self.passes("security/tls_test.py", *(f"-k{word}" for word in ("secret", "reload", "authority", "host_name")))
        self.passes("security/outside_test.py")

    def test_name_look_ups(self):
        self.passes("web/names_test.py")

    def test_etcd_and_consul(self):
        self.passes("serve/coordinators_test.py")

    def test_mounts_and_s3(self):
        self.passes("backup/upload_test.py")


main()
