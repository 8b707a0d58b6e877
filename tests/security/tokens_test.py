"""Tokens: making, expiry and revocation on all nodes, the commands, the limit on failed logins, and the audit log."""

import contextlib
import hmac
import http.client
import json
import os
import subprocess

from support.case import main
from support.cluster import start_all
from support.node import CREATE, LITEFS, until
from support.secured import Authority, SecureCase, new_secret


def id_of(token):
    return token.split(".")[3]


def until_known(primary, *replicas):
    """A primary notes a replica a moment after it has connected, and sends revocations only to those."""
    until(lambda: all(replica.url in (primary.data / "node").read_text() for replica in replicas))


class Tokens(SecureCase):
    def remote(self, *words, **environment):
        """Runs a command as on another machine: without a configuration or a secret."""
        return subprocess.run([LITEFS, *words], capture_output=True, text=True, cwd=self.top,
                              env={**os.environ, **environment})

    def test_a_revocation_holds_on_every_node_and_after_a_restart(self):
        nodes = self.secure_cluster(3)
        until_known(*nodes)
        token, other = nodes[0].token("read"), nodes[1].token("read")
        self.assertEqual([node.https("/info", token).status for node in nodes], [200] * 3)
        nodes[2].stop()
        done = nodes[0].litefs("token", "revoke", id_of(token))
        self.assertIn("revoked on 2 nodes", done.stdout)
        self.assertIn(nodes[2].url, done.stderr)
        self.assertIn("revoked", nodes[1].https("/info", token).text)
        nodes[2].start()
        until(lambda: (nodes[2].data / "tokens").exists())
        for node in nodes:
            node.stop()
        for node in nodes:
            node.start(wait=False)
            until(node.status)
            self.assertEqual([node.https("/info", each).status for each in (token, other)], [401, 200])
            node.stop()

    def test_a_revocation_on_a_replica_reaches_the_others(self):
        nodes = self.secure_cluster(3)
        token = nodes[0].token("admin")
        self.assertEqual(self.remote("token", "revoke", token, "-url", nodes[1].url, "-token", token).returncode, 0)
        until(lambda: all((node.data / "tokens").exists() for node in nodes))
        self.assertEqual([node.https("/info", token).status for node in nodes], [401] * 3)

    def test_a_stream_ends_with_its_token(self):
        node, = self.secure_cluster(1)
        token = node.token("read")
        connection = http.client.HTTPSConnection("127.0.0.1", node.port, context=node.trust())
        with contextlib.closing(connection):
            connection.request("GET", "/events", headers={"Authorization": f"Bearer {token}"})
            response = connection.getresponse()
            self.assertIn(b"init", response.readline())
            node.output("token", "revoke", token)
            with self.assertRaises((http.client.IncompleteRead, OSError)):
                response.read()

    def test_a_recorded_secret_token_and_list_keep_their_meaning(self):
        secret = "3f9a1c7e5b2d8046e1a7c3950d6b4f28a9e05c71d3b68f24170e9ac5b3d7628f"
        claims = "lfs1.read.a.ca1ecb8aea1b31bd.0.02e73df98f1fc1a2be300c06805b8eb7c3362b4f1da6ffbe2072405f4f1fad8d05"
        key = hmac.digest(hmac.digest(b"litefs secret 1", secret.encode(), "sha256"), b"tokens\x01", "sha256")
        token = claims + "." + hmac.digest(key, claims.encode(), "sha256").hex()
        node = self.node(security={"secret": secret}).start()
        # The command verifies the node by the key in the token.
        self.assertEqual(self.remote("list", "-url", node.url, "-token", token).returncode, 0)
        node.stop()
        (node.data / "tokens").write_text("litefs-tokens 1\nrevoked ca1ecb8aea1b31bd\nend\n")
        self.assertIn("revoked", node.start().https("/info", token).text)

    def test_a_token_expires(self):
        node, = self.secure_cluster(1)
        self.assertEqual(node.https("/info", node.token("read", "-expires", "90d")).status, 200)
        token, trust = node.token("read", "-expires", "1ms"), node.trust()
        until(lambda: "has expired" in node.https("/info", token, trust=trust).text)

    def test_no_part_of_a_token_can_be_changed(self):
        node, = self.secure_cluster(1)
        parts = node.token("metrics", "-name", "x", "-expires", "1h").split(".")
        for index, value in ((1, "admin"), (2, "y"), (3, "0" * 16), (4, "0"), (5, ""), (6, "0" * 64)):
            forged = ".".join([*parts[:index], value, *parts[index + 1:]])
            self.assertEqual(node.https("/metrics", forged).status, 401, index)

    def test_a_cluster_with_certificates_alone_issues_tokens_for_all_nodes(self):
        authority = Authority(self.top / "authority")
        nodes = self.cluster(2, start=False)
        for node in nodes:
            node.configure(security=authority.issue(node.name))
        until_known(*start_all(nodes))
        token = nodes[1].token("read")
        self.assertEqual([node.https("/info", token).status for node in nodes], [200, 200])
        self.assertEqual(nodes[0].https("/info", token.replace(".read.", ".admin.")).status, 401)
        self.assertNotIn(token.split(".")[-1], (nodes[0].data / "tokens").read_text())
        self.assertIn("-ca FILE", self.remote("status", "-url", nodes[0].url, "-token", token).stderr)
        verified = self.remote("status", "-url", nodes[0].url, "-token", token, "-ca", authority.file)
        self.assertEqual(verified.returncode, 0)
        nodes[0].output("token", "revoke", token)
        self.assertEqual([node.https("/info", token).status for node in nodes], [401, 401])

    def test_commands_need_only_a_token_and_send_it_to_no_other_node(self):
        node, = self.secure_cluster(1)
        node.sql("app.db", "CREATE TABLE t(x)", "INSERT INTO t VALUES(randomblob(2000000))")
        read, admin, url = node.token("read"), node.token("admin"), ("-url", node.url)
        self.assertIn("needs a token", self.remote("list", *url).stderr)
        self.assertIn("app.db", self.remote("list", *url, LITEFS_TOKEN=f'"Bearer {read}"\r\n').stdout)
        self.assertIn("app.db", self.remote("list", *url, LITEFS_SECRET=self.secret).stdout)
        self.assertEqual(self.remote("export", *url, "-token", read, "app.db", "copy.db").returncode, 0)
        self.assertIn("needs the role admin", self.remote("import", *url, "-token", read, "copy.db", "b.db").stderr)
        self.assertEqual(self.remote("import", *url, "-token", admin, "copy.db", "b.db").returncode, 0)
        self.assertEqual(node.sql("b.db", "SELECT x FROM t"), node.sql("app.db", "SELECT x FROM t"))
        self.assertIn("no token", self.remote("list", *url, "-token", read[:-5]).stderr)
        plain, stranger = self.node().start(), self.node(security={"secret": new_secret()}).start()
        self.assertIn("has no TLS", self.remote("list", "-url", plain.url, "-token", read).stderr)
        self.assertIn("has another secret", self.remote("list", "-url", stranger.url, "-token", read).stderr)
        self.assertIn("nothing is revoked", stranger.litefs("token", "revoke", read).stderr)
        self.assertFalse(stranger.logged("login failed"))

    def test_the_nodes_own_user_needs_no_token(self):
        node, = self.secure_cluster(1)
        node.sql("app.db", "CREATE TABLE t(x)")
        for words in (["list"], ["position", "app.db"], ["wait"], ["token", "new", "-role", "read"]):
            self.assertEqual(self.remote(*words, "-data", node.data).returncode, 0, words)
        self.assertEqual((node.data / "api.sock").stat().st_mode & 0o777, 0o600)

    def test_other_users_cannot_read_the_change_logs(self):
        self.assertEqual((self.node().start().data / "meta").stat().st_mode & 0o007, 0)

    def test_failed_logins_are_limited_and_lock_out_no_known_token(self):
        node, = self.secure_cluster(1)
        token, trust = node.token("read"), node.trust()
        with contextlib.closing(http.client.HTTPSConnection("127.0.0.1", node.port, context=trust)) as connection:
            def status(bearer, path="/info"):
                connection.request("GET", path, headers={"Authorization": f"Bearer {bearer}"})
                with connection.getresponse() as response:
                    response.read()
                    return response.status
            self.assertEqual((status(token), status("guess")), (200, 401))
            until(lambda: 429 in [status("guess") for _ in range(30)])
            self.assertEqual((status(token), status("guess", "/healthz")), (200, 200))
        self.assertLess(node.logged("login failed"), 5)

    def test_admin_actions_are_logged_with_who_asked(self):
        node, = self.secure_cluster(1)
        node.sql("app.db", "CREATE TABLE t(x)")
        made = json.loads(node.token("admin", "-name", "deploy", "--json"))
        self.assertEqual(node.https("/import?name=b.db", made["token"], "POST",
                                    node.https("/export?name=app.db", made["token"]).body).status, 200)
        node.output("delete", "b.db")
        log = node.log.read_text()
        self.assertRegex(log, f'admin request request="POST /import name=b.db" by="token {made["id"]} .deploy. at 127')
        self.assertRegex(log, f'admin request request="POST /local/delete name=b.db" by="uid {os.getuid()}, pid')
        self.assertNotIn(made["token"].split(".")[-1], log)

    def test_a_damaged_list_stops_the_start(self):
        node, = self.secure_cluster(1)
        node.output("token", "revoke", node.token("read"))
        node.stop()
        text = (node.data / "tokens").read_text()
        for damaged, why in ((text[:-4], "cut short"), (text.replace("revoked", "rev0ked"), "line 2"),
                             (text.replace("tokens 1", "tokens 2"), "later release")):
            (node.data / "tokens").write_text(damaged)
            self.assertEqual(node.start(wait=False).end(), 1)
            self.assertTrue(node.logged(why), why)

    def test_tokens_are_not_managed_over_a_plain_connection(self):
        node, = self.secure_cluster(1, security={"secret": self.secret, "accept-plain": True})
        self.assertEqual(node.request("/info").status, 200)
        self.assertEqual(node.request("/tokens?role=admin", "POST").status, 400)
        self.assertEqual(node.https("/info").status, 401)

    def test_a_command_reaches_a_plain_node_only_while_its_own_accepts_those(self):
        plain, node = self.node().start(), self.node()
        for accepts_plain, status in ((True, 0), (False, 1)):
            node.configure(security={"secret": self.secret, "accept-plain": accepts_plain}).write_config()
            self.assertEqual(node.litefs("list", "-url", plain.url).returncode, status)


class ApplicationSecrets(SecureCase):
    way = "serve"

    def shown(self, get):
        responses = [get(path) for path in ("/status", "/status?view=text", "/overview", "/metrics")]
        self.assertEqual({response.status for response in responses}, {200})
        text = "".join(response.text for response in responses)
        return [secret for secret in ("in-arguments", "in-output") if secret in text]

    def failing(self, **sections):
        """A node whose timeline tells of a failed command, and of a failing application."""
        def command(end):
            return {"cmd": f"sh -c 'printf in-%s output; echo; {end}' in-arguments", "restart": "on-failure",
                    "restart-delay": "100ms"}

        node = self.node(**sections)
        node.config["exec"] = [command(f"! mkdir {node.directory}/ran"), command("exit 1")]
        node.start(wait=False)
        until(lambda: "keeps failing" in json.dumps(node.status()))
        self.addCleanup(node.kill)
        return node

    def test_a_port_for_metrics_shows_no_arguments_and_no_output(self):
        node = self.failing(http={"control": "none"})
        self.assertEqual(self.shown(node.request), [])
        self.assertIn("in-output", json.dumps(node.status()))

    def test_arguments_output_and_files_need_the_role_admin(self):
        (files := self.top / "files").mkdir()
        (files / ".env").write_text("private")
        node = self.failing(security={"secret": self.secret}, files={"dir": str(files)})
        reader, admin = node.token("read"), node.token("admin")
        self.assertEqual(self.shown(lambda path: node.https(path, reader)), [])
        self.assertEqual(self.shown(lambda path: node.https(path, admin)), ["in-arguments", "in-output"])
        (node.data / "rejected").mkdir(exist_ok=True)
        for name in ".litefs-files", "app.db":
            self.plain_file(CREATE).rename(node.data / "rejected" / name)
        ids = {copy["name"]: copy["id"] for copy in json.loads(node.https("/kept", reader).text)["kept"]}
        for path in "/export?name=%2Elitefs-files", "/kept/export?id=" + ids[".litefs-files"]:
            self.assertIn("need the role admin", node.https(path, reader).text)
            until(lambda path=path: node.https(path, admin).status == 200)
        self.assertEqual(node.https("/kept/export?id=" + ids["app.db"], reader).status, 200)


main()
