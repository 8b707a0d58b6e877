"""Host names and addresses: look-ups that do not end, names that move, addresses that are silent, and listening."""

import socket
from pathlib import Path

from support import sandbox
from support.case import Case, main
from support.cluster import primary_of, start_all
from support.name_server import SERVER_FAILURE, NameServer
from support.node import request, until


def is_connected(replica):
    return (replica.status().get("primary") or {}).get("connected")


def connections_to(host, node):
    return sandbox.command("ss", "-Htn", "state", "established", "dst", f"{host}:{node.port}").splitlines()


class Names(Case):
    def setUp(self):
        self.dns = NameServer(self.top)
        self.addCleanup(self.dns.close)

    def voters(self):
        nodes = self.cluster(3, "raft", start=False)
        urls = [f"http://{node.name}.test:{node.port}" for node in nodes]
        for node, url in zip(nodes, urls):
            self.dns.names[f"{node.name}.test"] = ["127.0.0.1"]
            node.configure(lease={"advertise-url": url, "raft": {"peers": urls}})
        return nodes

    def pair(self):
        """A running primary, and a replica that is not started yet and knows it as db.test."""
        primary, replica = self.cluster(2, start=False)
        self.dns.names["db.test"] = ["127.0.0.2"]
        primary.configure(http={"addr": f":{primary.port}"}, security={"insecure": True}).start()
        return primary, replica.configure(lease={"advertise-url": f"http://db.test:{primary.port}"})

    def reconnect_unanswered(self, primary, replica):
        """Returns when the replica has connected anew, and its look-up still waits."""
        self.dns.hold("db.test")
        primary.stop()
        until(lambda: self.dns.is_asked("db.test"))
        primary.start()
        until(lambda: primary.status()["peers"] and is_connected(replica))

    def test_two_voters_elect_while_the_name_of_the_third_gets_no_answer(self):
        absent, *others = self.voters()
        self.dns.hold(f"{absent.name}.test")
        for node in others:
            node.start(wait=False)
        primary_of(others)
        until(lambda: "the look-up of a name is slow name=node0.test" in "".join(n.log.read_text() for n in others))

    def test_a_dead_primary_whose_name_gets_no_answer_is_replaced(self):
        nodes = start_all(self.voters())
        dead = primary_of(nodes)
        self.dns.hold(f"{dead.name}.test")
        dead.kill()
        until(lambda: self.dns.is_asked(f"{dead.name}.test"))
        primary_of(nodes)

    def test_an_answer_that_is_too_late_for_one_attempt_serves_the_next(self):
        _, replica = self.pair()
        self.dns.hold("db.test")
        replica.start(wait=False)
        until(lambda: "the look-up of the name has not ended" in str(replica.status().get("primary")))
        self.dns.answer_held("db.test")
        until(lambda: is_connected(replica))

    def test_the_last_known_address_serves_until_the_name_has_another(self):
        primary, replica = self.pair()
        self.reconnect_unanswered(primary, replica.start())
        self.assertTrue(connections_to("127.0.0.2", primary))
        self.dns.names["db.test"] = ["127.0.0.3"]
        self.dns.answer_held("db.test")
        until(lambda: connections_to("127.0.0.3", primary) and not connections_to("127.0.0.2", primary))

    def test_the_last_known_address_serves_while_the_name_server_fails(self):
        primary, replica = self.pair()
        replica.start()
        self.dns.names["db.test"] = SERVER_FAILURE
        self.reconnect_unanswered(primary, replica)
        self.dns.release("db.test")
        primary.stop()
        until(lambda: not is_connected(replica))
        primary.start()
        until(lambda: is_connected(replica))
        self.dns.names["db.test"] = ["127.0.0.3"]
        until(lambda: connections_to("127.0.0.3", primary))

    def test_a_silent_address_does_not_hide_the_next(self):
        primary, replica = self.pair()
        primary.stop()
        primary.configure(http={"addr": f"127.0.0.3:{primary.port}"}).start()
        self.dns.names["db.test"] = ["127.0.0.2", "127.0.0.3"]
        # A socket whose queue is full drops what else comes.
        silent = ("127.0.0.2", primary.port)
        with socket.create_server(silent, backlog=0), socket.create_connection(silent):
            self.assertEqual(socket.getaddrinfo("db.test", primary.port)[0][4], silent)
            replica.start(wait=False)
            until(lambda: is_connected(replica))

    def test_a_node_may_have_a_name_that_is_not_ascii(self):
        primary, replica = self.cluster(2, start=False)
        start_all([primary.configure(lease={"hostname": "köln"}), replica])
        self.assertEqual((replica.mount / ".primary").read_bytes().strip(), "köln".encode())


class Listening(Case):
    def test_the_queue_of_connections_is_as_long_as_the_kernel_allows(self):
        node = self.node().start()
        backlog = sandbox.command("ss", "-Hltn", "src", f":{node.port}").split()[2]
        self.assertEqual(int(backlog), int(Path("/proc/sys/net/core/somaxconn").read_text()))

    def test_the_ipv4_wildcard_takes_ipv6_too_where_that_is_free(self):
        if "::1" not in sandbox.command("ip", "address"):
            self.skipTest("this machine has no IPv6")
        node = self.node()
        node.configure(http={"addr": f"0.0.0.0:{node.port}", "control": "local"}, security={"insecure": True})
        with socket.create_server(("::", node.port), family=socket.AF_INET6):
            self.assertEqual(node.start().request("/healthz").status, 200)
            node.stop()
        node.start().sql("app.db", "CREATE TABLE t(x)")
        self.assertEqual(node.status()["addr"], f"0.0.0.0:{node.port}")
        for host in "127.0.0.1", "::1":
            self.assertEqual(request(node.port, "/export?name=app.db", host=host).status, 200)


main()
