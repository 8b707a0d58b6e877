"""What `config check`, `config convert`, `doctor` and the metrics say about a node's security."""

import json
import os
import re
import ssl
import subprocess
from pathlib import Path

from support.case import main
from support.cluster import start_all
from support.node import LITEFS, until
from support.secured import Authority, SecureCase, new_secret

RISK = "anyone who reaches"
# Root, but held to the files' modes, and unable to look into a process that cannot be dumped.
WEAK = ["setpriv", "--bounding-set=-dac_override,-dac_read_search,-sys_ptrace", "--inh-caps=-all"]


def run(node, *words, before=()):
    node.write_config()
    done = subprocess.run([*before, LITEFS, *words, "--json"], capture_output=True, text=True, cwd=node.directory)
    assert done.stdout, done.stderr
    return done.returncode, json.loads(done.stdout)


def check(node, **options):
    """The exit code, and the findings about security and the data directory as lines."""
    code, report = run(node, "config", "check", **options)
    lines = ("{severity}: {message}".format(**one) for one in report["findings"])
    return code, "\n".join(line for line in lines if re.search(": (security|data directory): ", line))


def doctor(node, *words, checks=("security", "peers"), **options):
    findings = run(node, "doctor", *words, **options)[1]["findings"]
    return "\n".join("{check} {result}: {finding}".format(**one) for one in findings if one["check"] in checks)


class Files(SecureCase):
    def secret_file(self, text, mode=0o600):
        file = self.top / "secret"
        file.write_text(text)
        file.chmod(mode)
        return {"secret-file": str(file)}

    def checks(self, node, code, pattern, **options):
        found = check(node, **options)
        self.assertRegex(found[1], rf"\A{pattern}\Z")
        self.assertEqual(found[0], code)

    def test_an_open_port_is_a_warning_until_it_is_meant(self):
        node = self.node()
        self.checks(node, 0, "")
        node.configure(http={"addr": f":{node.port}"})
        for security, pattern in (({"insecure": True}, ""), ({"secret": self.secret}, ""),
                                  ({"secret": self.secret, "accept-plain": True}, "warning: .*accept-plain is.*"),
                                  ({}, f"warning: security: the node does not start .*{RISK}.*LITEFS_SECRET.*")):
            node.config["security"] = security
            self.checks(node, 0, pattern)
        self.assertRegex(doctor(node), f"^security warning: the node does not start .*{RISK}")
        node.configure(security={"secret": self.secret, "accept-plain": True}).start()
        self.assertEqual((doctor(node).count(RISK), node.litefs("doctor").returncode, node.logged(RISK)), (1, 0, 1))
        self.assertIn("\nlitefs_tls_enabled 1\n", node.request("/metrics").text)
        self.assertIn("\nlitefs_port_unprotected 1\n", node.request("/metrics").text)

    def test_a_secret_file_is_read_as_at_a_start(self):
        node = self.node(security={"secret-file": str(self.top / "secret")})
        self.checks(node, 1, "error: security: security.secret-file.*No such file.*")
        self.secret_file("hunter2")
        self.checks(node, 1, "error: .*too weak.*")
        self.assertRegex(doctor(node), r"\Asecurity problem: .*too weak.*\Z")
        self.secret_file(self.secret)
        self.checks(node, 0, "")
        self.assertEqual(doctor(node), "security ok: TLS with a secret")
        self.secret_file(self.secret, 0o644)
        self.checks(node, 0, "warning: .*secret may be read by every user")
        self.secret_file(self.secret, 0)
        self.checks(node, 0, "warning: security: it cannot be checked: .*", before=WEAK)

    def test_certificates_are_read_as_at_a_start(self):
        authority, node = Authority(self.top / "authority"), self.node()
        good, soon, public = authority.issue("good"), authority.issue("soon", days=13), authority.issue("public")
        os.chmod(public["key-file"], 0o644)
        for security, code, pattern in ((good, 0, ""),
                                        ({**good, "key-file": soon["key-file"]}, 1, "error: .*is not the key of.*"),
                                        (public, 0, "warning: .*public.key may be read by every user"),
                                        (authority.issue("far", "DNS:db9"), 0, "warning: .*is for db9, but.*"),
                                        (soon, 0, "warning: .*expires soon.*")):
            node.config["security"] = security
            self.checks(node, code, pattern)
        node.start()
        for words in ((), ("-data", node.data)):
            self.assertEqual(doctor(node, *words).count("security warning: this node's certificate expires soon"), 1)
        node.config["security"] = authority.issue("far", "DNS:db9")
        self.checks(node, 0, "warning: .*is for db9, but.*")
        self.assertIn("security problem: this node's certificate is for db9", doctor(node))

    def test_a_damaged_list_of_tokens_is_an_error(self):
        node, = self.secure_cluster(1)
        node.stop()
        (node.data / "tokens").write_text("litefs-tokens 1\n")
        self.checks(node, 1, "error: data directory: .*tokens.*cut short.*")
        (node.data / "tokens").chmod(0)
        self.checks(node, 0, "warning: data directory: it cannot be checked: .*", before=WEAK)

    def test_a_conversion_keeps_the_keys(self):
        node, second = self.node(), new_secret()
        node.config["mount-dir"] = node.config.pop("fuse")["dir"]
        for security in ({"secret": [self.secret, second], "names": ["db.example", "::1"], "accept-plain": True},
                         {"secret": "${CLUSTER_KEY}", "insecure": True},
                         {"secret-file": "/none/secret", "ca-file": "/none/ca", "cert-file": "${CERT}",
                          "key-file": "/none/key", "peer-names": ["*.db"]}):
            node.config["security"] = security
            code, report = run(node, "config", "convert")
            self.assertEqual(code, 0, report)
            self.assertNotIn("mount-dir", report["config"])
            kept = report["config"].partition("security:")[2]
            for word in re.findall(r'"([^"]+)"', json.dumps(security)):
                self.assertIn(word, kept)
            Path(self.top / "new.yml").write_text(report["config"])
            self.assertEqual(node.output("config", "convert", self.top / "new.yml"), report["config"].strip())


class Cluster(SecureCase):
    def test_peers_are_asked_with_the_secret(self):
        primary, replica = self.secure_cluster(2)
        token = primary.token("read")
        for words in ((), ("-url", replica.url, "-token", token), ("-data", replica.data, "-token", token)):
            self.assertEqual(doctor(replica, *words),
                             f"security ok: TLS with a secret\npeers ok: {primary.url} is node0: primary")
        primary.output("token", "revoke", token)
        self.assertRegex(doctor(replica, "-data", replica.data, "-token", token), "peers warning: .*has been revoked")

    def test_a_command_without_the_secret_raises_no_alarm(self):
        primary, replica = nodes = self.cluster(2, start=False)
        for node in nodes:
            node.configure(http={"addr": f":{node.port}"}).environment = {"LITEFS_SECRET": self.secret}
        start_all(nodes)
        self.assertRegex(doctor(replica), rf"\Asecurity ok: TLS with a secret\npeers ok: {primary.url} answers;.*\Z")

    def test_with_certificates_alone_peers_are_verified(self):
        authority = Authority(self.top / "authority")
        primary, replica = start_all([node.configure(security=authority.issue(node.name))
                                      for node in self.cluster(2, start=False)])
        self.assertRegex(doctor(replica), r"\Asecurity ok: TLS with certificates\npeers ok: .* a valid certificate.*\Z")
        self.assertIn("is node0: primary", doctor(replica, "-token", primary.token("read")))
        primary.stop()
        self.assertIn("peers warning: cannot connect", doctor(replica))
        primary.configure(security=Authority(self.top / "other").issue("a")).start(wait=False)
        until(primary.status)
        self.assertRegex(doctor(replica), "peers problem: .*unknown authority")

    def test_a_peer_with_other_security_is_named(self):
        own = {"secret": self.secret}
        for of_primary, of_replica, pattern in (({"secret": new_secret()}, own, "peers problem: .*has another secret"),
                                                ({}, own, "peers problem: .* has no TLS"),
                                                (own, {}, "peers problem: .* requires TLS"),
                                                ({}, {**own, "accept-plain": True}, "peers ok: .*: primary")):
            primary, replica = self.cluster(2, start=False)
            primary.configure(security=of_primary).start()
            replica.configure(security=of_replica).start(wait=False)
            until(lambda: replica.status().get("role") == "replica")
            self.assertRegex(doctor(replica), pattern)
            if "another" in pattern:
                until(lambda: re.search("security warning: .*has another secret", doctor(primary)))

    def test_a_node_that_cannot_be_dumped_is_examined_like_any_other(self):
        subprocess.run(["mount", "--make-shared", "--bind", self.top, self.top], check=True)
        self.addCleanup(subprocess.run, ["umount", "--lazy", self.top], check=True)
        found = []
        for security in ({}, {"secret": self.secret}):
            node = self.node(security=security, fuse={"passthrough": "off"})
            node.prefix = ["setpriv", "--bounding-set=-sys_ptrace", "--inh-caps=-all"]
            lines = doctor(node.start(), checks=("capabilities", "containers", "fuse", "limits", "mount point", "node"),
                           before=["setpriv", "--bounding-set=-sys_ptrace", "--inh-caps=-all"])
            found.append(lines.replace(node.name, "node"))
        self.assertIn("containers warning", found[0])
        self.assertEqual(found[1], found[0])

    def test_metrics_count_failures_and_give_the_expiry(self):
        node = self.node(security=Authority(self.top / "authority").issue("a")).start()
        token = node.token("metrics")

        def values():
            series = dict(re.findall(r"^litefs_(\w+) (\d+)$", node.https("/metrics", token).text, re.MULTILINE))
            return [int(series[name]) for name in ("tls_enabled", "port_unprotected", "tls_handshake_failures_total",
                                                   "login_failures_total", "tls_certificate_expiry_timestamp_seconds")]

        expiry = node.status()["security"]["certificate_expires_ms"] // 1000
        self.assertEqual(values(), [1, 0, 0, 0, expiry])
        self.assertEqual([node.https("/info", each).status for each in ("guess", "guess", None, token)],
                         [401, 401, 401, 403])
        with self.assertRaises(ssl.SSLCertVerificationError):
            node.https("/healthz", trust=ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT))
        until(lambda: values() == [1, 0, 1, 2, expiry])


main()
