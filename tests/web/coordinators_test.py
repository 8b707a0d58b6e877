"""A real Consul and a real etcd as operators set them up: tokens, policies, users, configuration files, names.

LITEFS_CONSUL names Consul (tests/lease/with_consul). The servers have their usual ports, as the sandbox is private.
"""

import base64
import contextlib
import json
import sqlite3
import ssl
import subprocess
import urllib.request

from support.case import Case, main
from support.cluster import primary_of
from support.leases import server_program
from support.name_server import NameServer
from support.node import CREATE, insert, request, until

CONSUL_PORT, ETCD_PORT, ROOT = 8500, 2379, "root-secret"


def until_logged(node, words):
    until(lambda: words in node.log.read_text())


class Coordinated(Case):
    def serve(self, lease, *arguments):
        if not server_program(lease):
            self.skipTest(f"{lease} is not installed")
        server = subprocess.Popen([server_program(lease), *arguments], stdout=subprocess.DEVNULL,
                                  stderr=subprocess.DEVNULL)
        self.addCleanup(server.wait)
        self.addCleanup(server.kill)
        return server

    def until_served(self, server, ask):
        def is_served():
            self.assertIsNone(server.poll())
            with contextlib.suppress(ConnectionError):
                return ask().status == 200
        until(is_served)

    def candidate(self, lease, url, key, ttl, **environment):
        node = self.node(lease={"type": lease, lease: {"url": url, "key": key, "ttl": ttl}})
        node.environment = environment
        return node.start(wait=False)


class Consul(Coordinated):
    def setUp(self):
        server = self.serve("consul", "agent", "-dev", "-node=agent", "-hcl=disable_update_check = true\n"
                            "connect { enabled = false }\n"
                            f'acl {{ enabled = true, default_policy = "deny", tokens {{ master = "{ROOT}" }} }}')
        self.until_served(server, lambda: self.ask("PUT", "/v1/session/create", {}))

    def ask(self, method, path, body=None):
        return request(CONSUL_PORT, path, method, None if body is None else json.dumps(body), {"X-Consul-Token": ROOT})

    def token(self, *rules):
        text = "\n".join(rule + ' { policy = "write" }' for rule in rules)
        name = f"policy{hash(text)}"
        self.assertEqual(self.ask("PUT", "/v1/acl/policy", {"Name": name, "Rules": text}).status, 200)
        return json.loads(self.ask("PUT", "/v1/acl/token", {"Policies": [{"Name": name}]}).body)["SecretID"]

    def lock(self, key):
        return json.loads(self.ask("GET", f"/v1/kv/{key}").body)[0]

    def with_token(self, key, user="", **environment):
        # What happens within this TTL has waited for no expiry.
        return self.candidate("consul", f"http://{user}127.0.0.1:{CONSUL_PORT}", key, "1h", **environment)

    def test_the_token_is_the_urls_else_the_files_else_the_variables(self):
        right, wrong = self.top / "right", self.top / "wrong"
        right.write_text(ROOT + "\n")
        wrong.write_text("two\nlines")
        for node in (self.with_token("a", CONSUL_HTTP_TOKEN=ROOT),
                     self.with_token("b", CONSUL_HTTP_TOKEN="wrong", CONSUL_HTTP_TOKEN_FILE=str(right)),
                     self.with_token("c", f":{ROOT}@", CONSUL_HTTP_TOKEN_FILE=str(wrong))):
            primary_of([node])
            self.assertNotIn(ROOT, node.log.read_text())
        for file in wrong, self.top / "absent":
            node = self.with_token("d", CONSUL_HTTP_TOKEN_FILE=str(file))
            self.assertEqual(node.end(), 1)
            self.assertIn("CONSUL_HTTP_TOKEN_FILE: ", node.log.read_text())

    def test_a_refusal_names_the_rules_that_are_needed(self):
        of_litefs = self.token('key "a"', 'key "a/clusterid"', 'session_prefix ""')
        for node in self.with_token("a"), self.with_token("a", CONSUL_HTTP_TOKEN=of_litefs):
            until(lambda: 'key_prefix "a/lease/"' in node.log.read_text().replace("\\", ""))

    def test_a_token_without_rights_to_the_catalogs_node_uses_the_agents(self):
        for key, more in ("a", []), ("b", ['node_prefix ""']):
            token = self.token(f'key_prefix "{key}"', 'session "agent"', *more)
            primary_of([self.with_token(key, CONSUL_HTTP_TOKEN=token)])

    def test_an_empty_node_does_not_lead_where_litefs_has_been_or_may_have_been(self):
        self.assertEqual(self.ask("PUT", "/v1/kv/a/clusterid", "LFSC0123456789ABCDEF").status, 200)
        blind = self.token('key "b"', 'key_prefix "b/lease/"', 'session "agent"')
        empty, unsure = self.with_token("a", CONSUL_HTTP_TOKEN=ROOT), self.with_token("b", CONSUL_HTTP_TOKEN=blind)
        for node, advice in (empty, "litefs migrate"), (unsure, "b/clusterid"):
            until_logged(node, advice)
            self.assertEqual(node.logged("INFO primary"), 0)
        until(lambda: unsure.litefs("promote", "-force").returncode == 0)
        empty.stop()
        with contextlib.closing(sqlite3.connect(empty.data / "db/app.db", isolation_level=None)) as brought:
            brought.execute(CREATE).execute(insert(1))
        primary_of([empty.start()]).until_rows([1])

    def test_the_lock_outlives_the_agents_node(self):
        token = self.token('key "x/app"', 'key_prefix "x/app/lease/"', 'node "x/app/litefs"', 'session "x/app/litefs"',
                           'key "x/app/clusterid"')
        primary_of([self.with_token("./x/y/../app", CONSUL_HTTP_TOKEN=token)])
        session = self.lock("x/app")["Session"]
        # As the servers do when an agent leaves.
        self.assertEqual(self.ask("PUT", "/v1/catalog/deregister", {"Node": "agent"}).status, 200)
        self.assertEqual(self.lock("x/app")["Session"], session)


class Etcd(Coordinated):
    def start_etcd(self):
        server = self.serve("etcd", f"--data-dir={self.top}/etcd", "--heartbeat-interval=20", "--election-timeout=100",
                            "--bcrypt-cost=4", "--unsafe-no-fsync")
        self.until_served(server, lambda: self.ask("lease/grant", TTL=1))

    def ask(self, path, token=None, **body):
        return request(ETCD_PORT, f"/v3/{path}", "POST", json.dumps(body), {"Authorization": token} if token else {})

    def until_renewed(self, token=None):
        """Waits for two more writes of the record: the first may have been under way."""
        def version():
            found = self.ask("kv/range", token, key=base64.b64encode(b"app/lease/record").decode())
            return int(json.loads(found.body)["kvs"][0]["version"])
        before = version()
        until(lambda: version() >= before + 2)

    def test_authentication_is_switched_on_and_off_under_a_node_with_a_user(self):
        self.start_etcd()
        primary_of([self.candidate("etcd", f"http://root:{ROOT}@127.0.0.1:{ETCD_PORT}", "app", "2s")])
        self.ask("auth/user/add", name="root", password=ROOT)
        self.ask("auth/user/grant", user="root", role="root")
        self.assertEqual(self.ask("auth/enable").status, 200)
        token = json.loads(self.ask("auth/authenticate", name="root", password=ROOT).body)["token"]
        self.until_renewed(token)
        self.assertEqual(self.ask("auth/disable", token).status, 200)
        self.until_renewed()

    def test_a_gateway_that_is_off_is_named(self):
        (self.top / "etcd.yml").write_text(f"data-dir: {self.top}/etcd\nenable-grpc-gateway: false\n"
                                           "heartbeat-interval: 20\nelection-timeout: 100\n")
        server = self.serve("etcd", f"--config-file={self.top}/etcd.yml")
        self.until_served(server, lambda: request(ETCD_PORT, "/version"))
        self.candidate("etcd", f"http://127.0.0.1:{ETCD_PORT}", "app", "2s").until_logged("enable-grpc-gateway: true")

    def test_one_late_answer_of_the_name_server_is_enough(self):
        self.start_etcd()
        dns = NameServer(self.top)
        self.addCleanup(dns.close)
        dns.names["etcd.test"] = ["127.0.0.1"]
        dns.hold("etcd.test")
        node = self.candidate("etcd", f"http://etcd.test:{ETCD_PORT}", "app", "2s")
        node.until_logged("the look-up of the name etcd.test has not ended")
        until(lambda: dns.is_asked("etcd.test"))
        dns.answer_held("etcd.test")
        primary_of([node])
        until(lambda: dns.is_asked("etcd.test"))
        del dns.names["etcd.test"]
        dns.release("etcd.test")
        self.until_renewed()


class Certificates(Coordinated):
    """Servers that take only clients with a certificate of their authority."""

    def setUp(self):
        for authority in "ca", "other-ca":
            self.certify(authority)
        for name, authority in ("server", "ca"), ("client", "ca"), ("stranger", "other-ca"):
            self.certify(name, "-CA", f"{authority}.pem", "-CAkey", f"{authority}.key", "-addext",
                         "subjectAltName=IP:127.0.0.1", "-addext", "basicConstraints=CA:FALSE")

    def certify(self, name, *more):
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                        "-subj", f"/O={name}", "-keyout", f"{name}.key", "-out", f"{name}.pem", *more],
                       cwd=self.top, check=True, capture_output=True)

    def until_secured(self, server, url):
        context = ssl.create_default_context(cafile=self.top / "ca.pem")
        context.verify_flags = 0
        context.load_cert_chain(self.top / "client.pem", self.top / "client.key")
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}),
                                             urllib.request.HTTPSHandler(context=context))

        def is_served():
            self.assertIsNone(server.poll())
            with contextlib.suppress(OSError), opener.open(url) as response:
                return response.status == 200
        until(is_served)

    def with_files(self, lease, key, /, environment=None, **files):
        url = f"https://127.0.0.1:{ETCD_PORT if lease == 'etcd' else CONSUL_PORT}"
        paths = {f"{what}-file": str(self.top / name) for what, name in files.items()}
        node = self.node(lease={"type": lease, "reconnect-delay": "50ms", lease: {"url": url, "key": key, **paths}})
        node.environment = {name: str(self.top / file) for name, file in (environment or {}).items()}
        return node.start(wait=False)

    def check_refusals_and_renewal(self, lease):
        without = self.with_files(lease, "a", ca="ca.pem")
        until(lambda: "the server wants a client certificate" in json.dumps(without.status()))
        without.stop()
        for name, source in ("now-ca.pem", "other-ca.pem"), ("now.pem", "stranger.pem"), ("now.key", "stranger.key"):
            (self.top / name).write_bytes((self.top / source).read_bytes())
        node = self.with_files(lease, "b", ca="now-ca.pem", cert="now.pem", key="now.key")
        for source, name, words in (("ca.pem", "now-ca.pem", "ca-file must name the authority"),
                                    ("client.pem", "now.pem", "the server refuses the client certificate"),
                                    ("client.key", "now.key", "now.key")):
            until(lambda: words in json.dumps(node.status()))
            (self.top / name).write_bytes((self.top / source).read_bytes())
        primary_of([node])

    def test_etcd(self):
        url, top = f"https://127.0.0.1:{ETCD_PORT}", self.top
        server = self.serve("etcd", f"--data-dir={top}/etcd", "--heartbeat-interval=20", "--election-timeout=100",
                            "--unsafe-no-fsync", f"--listen-client-urls={url}", f"--advertise-client-urls={url}",
                            f"--cert-file={top}/server.pem", f"--key-file={top}/server.key", "--client-cert-auth",
                            f"--trusted-ca-file={top}/ca.pem")
        self.until_secured(server, url + "/health")
        self.check_refusals_and_renewal("etcd")

    def test_consul(self):
        top = self.top
        server = self.serve("consul", "agent", "-dev", "-hcl=disable_update_check = true\n"
                            f"connect {{ enabled = false }}\nports {{ http = -1, grpc = -1, https = {CONSUL_PORT} }}\n"
                            f'ca_file = "{top}/ca.pem"\ncert_file = "{top}/server.pem"\n'
                            f'key_file = "{top}/server.key"\nverify_incoming_https = true')
        self.until_secured(server, f"https://127.0.0.1:{CONSUL_PORT}/v1/catalog/nodes")
        self.check_refusals_and_renewal("consul")
        right = {"CONSUL_CACERT": "ca.pem", "CONSUL_CLIENT_CERT": "client.pem", "CONSUL_CLIENT_KEY": "client.key"}
        primary_of([self.with_files("consul", "c", right)])
        primary_of([self.with_files("consul", "d", dict.fromkeys(right, "absent"), ca="ca.pem", cert="client.pem",
                                    key="client.key")])

    def test_files_that_cannot_work_end_the_start(self):
        subprocess.run(["openssl", "pkey", "-in", "client.key", "-aes128", "-passout", "pass:word", "-out", "shut.key"],
                       cwd=self.top, check=True)
        for words, files in (("No such file", {"ca": "absent"}),
                             ("has no CERTIFICATE", {"ca": "ca.key"}),
                             ("has no PRIVATE KEY", {"cert": "client.pem", "key": "client.pem"}),
                             ("is encrypted", {"cert": "client.pem", "key": "shut.key"}),
                             ("lease.consul.key-file: is missing", {"cert": "client.pem"}),
                             ("both CONSUL_CLIENT_CERT and", {"environment": {"CONSUL_CLIENT_KEY": "client.key"}})):
            node = self.with_files("consul", "a", **files)
            self.assertEqual(node.end(), 1)
            self.assertIn(words, node.log.read_text())
        node = self.node(lease={"type": "etcd", "etcd": {"url": "http://127.0.0.1", "key": "a", "ca-file": "ca.pem"}})
        node.write_config()
        self.assertIn("must be an https:// URL", node.litefs("config", "check").stdout)


class Passwords(Coordinated):
    def test_no_output_has_the_password_of_a_url(self):
        for lease, form in (("consul", "http://:{}@127.0.0.1:1"), ("etcd", "https://me:{}@127.0.0.1:1"),
                            ("consul", "http://:{0}/{0}@127.0.0.1:1"), ("etcd", "http://me:{0}@{0}@127.0.0.1:1"),
                            ("consul", "http://127.0.0.1:1/?token={0}@{0}"), ("consul", "http://127.0.0.1:1#{}"),
                            ("etcd", "me:{}@127.0.0.1:1"), ("etcd", "http://me:{0},{0}@127.0.0.1:1"),
                            ("etcd", "http://me:{0}${{{0}@127.0.0.1:1")):
            with self.subTest(form):
                node = self.node(lease={"type": lease, lease: {"url": form.format(ROOT), "key": "a"}},
                                 log={"level": "debug"}).start(wait=False)
                process, node.process = node.process, None
                until(lambda: process.poll() is not None or "127.0.0.1:1" in node.log.read_text())
                runs = [node.litefs(*words.split()) for words in ("status", "status -json", "config check", "doctor")]
                process.terminate()
                process.wait()
                self.assertNotIn(ROOT, node.log.read_text() + "".join(run.stdout + run.stderr for run in runs))


main()
