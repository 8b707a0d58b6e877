"""Nodes with TLS for unittest, on top of tests/web/fixture.py."""

import contextlib
import http.client
import signal
import ssl
import subprocess
import sys
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path += [str(HERE.parent / folder) for folder in ("operations", "web")]
import fixture  # noqa: E402
from fixture import LITEFS, main, primary_of, start_all, until  # noqa: E402

__all__ = ["HERE", "LITEFS", "Authority", "Node", "SecureCase", "main", "new_secret", "primary_of", "start_all",
           "until"]


def new_secret():
    return subprocess.run([LITEFS, "secret", "new"], capture_output=True, text=True, check=True).stdout.strip()


class Authority:
    """An authority of a user's own, made with the program openssl."""

    def __init__(self, directory):
        self.directory, self.file = directory, directory / "ca.pem"
        directory.mkdir()
        self.request("ca", "-x509", "-out", self.file, "-days", "3650", "-addext", "keyUsage=keyCertSign")

    def request(self, name, *words):
        subprocess.run(["openssl", "req", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj",
                        f"/CN={self.directory.name} {name}", "-keyout", self.directory / f"{name}.key", *words],
                       check=True, capture_output=True)

    def issue(self, name, hosts="IP:127.0.0.1", days=30, usage="serverAuth,clientAuth"):
        """Returns the section `security` for a node. The files of an earlier one of that name are replaced."""
        certificate = self.directory / f"{name}.pem"
        self.request(name, "-CA", self.file, "-CAkey", self.directory / "ca.key", "-out", certificate,
                     "-days", str(days), "-addext", f"subjectAltName={hosts}", "-addext", f"extendedKeyUsage={usage}",
                     "-addext", "basicConstraints=CA:FALSE")
        return {"ca-file": str(self.file), "cert-file": str(certificate),
                "key-file": str(certificate.with_suffix(".key"))}


class Node(fixture.Node):
    def output(self, *words):
        done = self.litefs(*words)
        assert done.returncode == 0, f"{words}: {done.stderr}"
        return done.stdout.strip()

    def token(self, role, *flags):
        return self.output("token", "new", "-role", role, *flags)

    def trust(self):
        """A client's context that verifies this node."""
        if authority := self.config.get("security", {}).get("ca-file"):
            return ssl.create_default_context(cafile=authority)
        return ssl.create_default_context(cadata=self.output("secret", "ca"))

    def https(self, path, token=None, method="GET", body=None, trust=None):
        """As request(), with TLS."""
        connection = http.client.HTTPSConnection("127.0.0.1", self.port, context=trust or self.trust())
        with contextlib.closing(connection):
            connection.request(method, path, body, {"Authorization": f"Bearer {token}"} if token else {})
            response = connection.getresponse()
            response.body = response.read()
        response.text = response.body.decode(errors="replace")
        return response

    def logged(self, text):
        return self.log.read_text(errors="replace").count(text)

    def until_logged(self, text):
        until(lambda: self.logged(text))

    def reload(self, security=None):
        """Replaces the section `security`, if one is given, and returns whether the node has taken the file."""
        if security is not None:
            self.config["security"] = security
        self.write_config()
        answers = ("configuration reloaded", "configuration not reloaded")
        taken, refused = map(self.logged, answers)
        self.process.send_signal(signal.SIGHUP)
        until(lambda: sum(map(self.logged, answers)) > taken + refused)
        return self.logged("configuration reloaded") > taken


class SecureCase(fixture.Case):
    """`secret` is a new one for each case."""

    node_class = Node

    def setUp(self):
        self.secret = new_secret()

    def secure_cluster(self, count, lease="static", **sections):
        return self.cluster(count, lease, **{"security": {"secret": self.secret}, **sections})
