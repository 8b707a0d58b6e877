"""Real nodes with a read replica's credential. matrix_test.py has what its holder could send besides."""

import os
import signal
import subprocess
import sys

from support.case import main
from support.cluster import make_primary, patient, start_all, write
from support.node import CREATE, EXTENSION, TOP, WAL, insert, until
from support.proxied import ProxyCase, ask
from support.secured import Authority, SecureCase, credential_of, new_secret

FORWARDS = {"replica-writes": "forward"}
RUN_SQL = "import sqlite3, sys; sqlite3.connect(sys.argv[1], isolation_level=None, timeout=0).execute(sys.argv[2])"
CATCH_UP = """
import litefs, sys
litefs.start(sys.argv[1])
litefs.wait_until_ready(timeout=1000)
for name in sys.argv[2:]:
    try:
        litefs.catch_up(name, timeout=1000)
        print(*(x for x, in litefs.connect(name).execute("SELECT x FROM t")))
    except litefs.Error as error:
        print(error.code)
"""


class Credential(ProxyCase, SecureCase):
    way = "serve"

    def primary(self, **sections):
        node = self.node(security={"secret": self.secret}).configure(**sections).start()
        node.write("app.db", WAL, CREATE, insert(1))
        return node

    def replica(self, primary, secret=None, **sections):
        return self.node(security={"secret": secret or credential_of(self.secret)},
                         lease={"candidate": False, "advertise-url": primary.url}, **sections)

    def catch_up(self, replica, *names):
        """In a program that embeds the node. Returns the rows of each database, or the error's code."""
        replica.write_config()
        package = {"PYTHONPATH": str(TOP / "vfs/python"), "LITEFS_EXTENSION": EXTENSION}
        with replica.spawn([sys.executable, "-c", CATCH_UP, replica.config_file, *names], text=True,
                           stdout=subprocess.PIPE, env=os.environ | package) as program:
            return program.stdout.read().splitlines()

    def test_an_embedded_holder_catches_up_with_the_primary(self):
        certificates = Authority(self.top / "authority").issue("primary")
        for security, flags in ({}, ()), (certificates, ()), ({"secret": [new_secret(), self.secret]}, ["-read-only"]):
            with self.subTest(security=list(security)):
                primary = self.primary(security=security)
                replica = self.replica(primary, credential_of(self.secret, *flags)).use("vfs")
                self.assertEqual(self.catch_up(replica, "app.db", "none.db"), ["1", "not_found"])
                primary.write("app.db", insert(2))
                self.assertEqual(self.catch_up(replica, "app.db"), ["1 2"])

    def test_only_the_primary_tells_a_holder_its_position(self):
        primary = self.primary()
        other = self.replica(primary, self.secret).start()
        other.until_rows([1])
        token = self.replica(primary).start().token("read")
        self.assertEqual([node.https("/position?name=app.db", token).status for node in (primary, other)], [200, 503])

    def test_each_front_end_follows_each_new_primary_over_one_stream(self):
        voters = start_all(patient(self.secure_cluster(3, "raft", start=False)))
        lease = {"type": "raft", "candidate": False, "region": "syd", "hostname": "same.invalid",
                 "raft": voters[0].config["lease"]["raft"]}
        replicas = [self.node(lease=lease, security={"secret": credential_of(self.secret)}).use(way).start()
                    for way in ("serve", "mount", "vfs")]
        for row in range(2):
            make_primary(voters[row])
            write(voters, "app.db", WAL, CREATE, insert(row))
            for replica in replicas:
                replica.until_rows(range(row + 1))
        until(lambda: len(voters.primary().status()["peers"]) == 3)
        self.assertEqual(replicas[0].litefs("promote").returncode, 1)
        self.assertEqual(len(voters[0].status()["lease"]["members"]), 3)

    def test_only_a_credential_that_allows_it_forwards_but_any_passes_requests(self):
        primary, writer, reader = nodes = self.proxied(3, start=False, app=None, **FORWARDS)
        secrets = self.secret, credential_of(self.secret), credential_of(self.secret, "-read-only")
        for node, secret in zip(nodes, secrets):
            node.configure(security={"secret": secret}).start()
        self.start_apps([primary])
        primary.write("app.db", WAL, CREATE, insert(1))

        def adds(node, row):
            words = "run", "--", sys.executable, "-c", RUN_SQL, node.mount / "app.db", insert(row)
            return node.litefs(*words).returncode == 0

        for node in writer, reader:
            node.until_rows([1])
            self.assertEqual(ask(node, "/form", "POST").node, primary.name)
        until(lambda: self.assertFalse(adds(reader, 3)) or reader.logged("credential is read-only"))
        until(lambda: adds(writer, 2))
        for node in nodes:
            node.until_rows([1, 2])

    def test_it_feeds_its_equals_but_no_node_with_the_secret(self):
        primary = self.primary()
        chained = {"replication": {"source": self.replica(primary).start().url}}
        for flags in (), ("-read-only",):
            self.replica(primary, credential_of(self.secret, *flags), **chained).start().until_rows([1])
        trusted = self.replica(primary, self.secret, **chained).start(wait=False)
        trusted.until_logged("serves only nodes that have one too")
        self.assertEqual(trusted.names(), [])

    def test_it_learns_neither_the_arguments_nor_the_output_of_other_applications(self):
        primary = self.primary(exec=[{"cmd": "sh -c 'echo private; exit 3'", "restart": "always"}])
        self.addCleanup(primary.end, signal.SIGTERM)  # it exits with its application's code
        replica = self.replica(primary).start()
        until(lambda: "private" in str(primary.status()["timeline"]) and "with code 3" in str(replica.status()))
        self.assertNotIn("private", str(replica.status()))

    def test_it_does_not_count_as_a_copy(self):
        primary = self.primary(durability={"replicas": 1, "at": "response", "timeout": "200ms"})
        self.replica(primary).start().until_rows([1])
        self.assertEqual(primary.litefs("sync", "-timeout", "200ms").returncode, 1)
        self.replica(primary, self.secret).start()
        until(lambda: primary.litefs("sync").returncode == 0)

    def test_it_ends_with_its_secret(self):
        primary, second = self.primary(), new_secret()
        renewed, left = self.replica(primary).start(), self.replica(primary).start()
        both = f"{second},{self.secret}"
        self.assertTrue(primary.reload({"secret": both}))
        self.assertTrue(renewed.reload({"secret": credential_of(both)}))
        newcomer = self.replica(primary, credential_of(second)).start()
        left.stop()
        primary.write("app.db", insert(2))
        left.start().until_rows([1, 2])
        self.assertTrue(primary.reload({"secret": second}))
        until(lambda: left.logged("lacks the secret from which") and left.name not in str(primary.status()["peers"]))
        primary.write("app.db", insert(3))
        for node in renewed, newcomer:
            node.until_rows([1, 2, 3])
        left.until_rows([1, 2])

    def test_it_works_beside_certificates_which_the_secret_does_not_replace(self):
        authority = Authority(self.top / "authority")
        primary = self.primary(security=authority.issue("primary"))
        self.replica(primary).start().until_rows([1])
        self.replica(primary, self.secret).configure(security=authority.issue("replica")).start().until_rows([1])
        self.replica(primary, self.secret).start(wait=False).until_logged("the peer has a certificate of an authority")

    def test_its_tokens_only_read_its_holders_and_a_voter_revokes_them(self):
        primary = self.primary()
        replica = self.replica(primary).start()
        token, trust = replica.token("metrics"), replica.trust()
        self.assertEqual([node.https("/metrics", token).status for node in (replica, primary)], [200, 401])
        for flags in (), ("-data", replica.data):
            self.assertIn("makes no token", replica.litefs("token", "new", "-role", "admin", *flags).stderr)
        self.assertIn("on a voter", replica.litefs("token", "revoke", token).stderr)
        refused = replica.litefs("status", "-url", primary.url)
        self.assertEqual(refused.returncode, 1)
        self.assertIn("a read replica's credential gives no access", refused.stderr)
        # A command must not show its admin's token to such a node.
        self.assertIn("another secret", primary.litefs("status", "-url", replica.url).stderr)
        primary.output("token", "revoke", token)
        until(lambda: replica.https("/metrics", token, trust=trust).status == 401)

    def test_doctor_advises_no_secret(self):
        primary = self.primary()
        replica = self.replica(primary).start()
        until(lambda: f"{primary.url} answers; a read replica" in replica.litefs("doctor").stdout)
        self.assertNotIn("same secret", replica.litefs("doctor").stdout)
        token = primary.token("read")
        until(lambda: f"{primary.url} is {primary.name}: primary" in replica.litefs("doctor", "-token", token).stdout)

    def test_wrong_uses_are_named(self):
        credential = credential_of(self.secret)
        self.assertNotIn(self.secret, credential)
        certificates = Authority(self.top / "authority").issue("node")
        for security, why in (({"secret": credential[:-1]}, "cut short"),
                              ({"secret": credential.replace("forward", "follow")}, "cut short or changed"),
                              ({"secret": [credential, self.secret]}, "exclude each other"),
                              ({"secret": credential, **certificates}, "takes the place of certificates"),
                              ({"secret": credential}, "can neither lead nor vote")):
            node = self.node(security=security).start(wait=False)
            self.assertEqual((node.end(), node.logged(why), node.logged(credential[-60:-10])), (1, 1, 0), why)
        self.assertIn("only the cluster's secret", node.litefs("secret", "replica").stderr)
        self.assertFalse(self.primary().reload({"secret": credential}))


main()
