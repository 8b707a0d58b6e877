"""A far proxy's connection to the primary: it is ready before a write, and a NAT may forget it. A GET that writes."""

import contextlib
import itertools
import signal
import socket
import threading

from support.case import main
from support.cluster import start_all
from support.node import CREATE, WAL, insert, new_port, until
from support.proxied import APPS, Browser, ProxyCase, ask, later, seen, url

PROXY_PREFACE = b"\xf1proxy1\n"


class Link:
    """One connection through a Nat."""

    def __init__(self, nat, inside, outside):
        self.nat, self.inside, self.outside = nat, inside, outside
        self.sent = self.answers = self.swallowed = b""
        later(self.pass_requests)
        later(self.pass_answers)

    def pass_requests(self):
        with contextlib.closing(self):
            while data := self.inside.recv(1 << 16):
                is_hit = data.startswith(b"POST") and b"HTTP" in self.answers
                fate = self.nat.fates.pop() if is_hit and self.nat.fates else None
                self.sent += data
                if fate == "closed":
                    return
                if fate == "swallowed":
                    self.swallowed = data
                    self.nat.is_closed.wait()
                    return
                self.outside.sendall(data)

    def pass_answers(self):
        with contextlib.closing(self):
            while data := self.outside.recv(1 << 16):
                if b"Litefs-Withdraw" in data and self.nat.loses_confirmation:
                    self.nat.loses_confirmation = False
                    return
                self.answers += data
                self.inside.sendall(data)

    def close(self):
        for end in self.inside, self.outside:
            with end, contextlib.suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)


class Nat:
    """Passes connections on to a port. Each of `fates` befalls one POST on a connection that has been used before."""

    def __init__(self, port):
        self.port, self.links, self.fates, self.is_closed = new_port(), [], [], threading.Event()
        self.loses_confirmation = False  # of the next withdrawal
        self.listener = socket.create_server(("127.0.0.1", self.port))
        later(self.accept, port)

    def accept(self, port):
        while True:
            inside = self.listener.accept()[0]
            try:
                self.links.append(Link(self, inside, socket.create_connection(("127.0.0.1", port))))
            except ConnectionError:
                inside.close()

    def having(self, text):
        return [link for link in self.links if link.sent.startswith(PROXY_PREFACE) and text in link.sent]

    def close(self):
        self.is_closed.set()
        with self.listener:
            self.listener.shutdown(socket.SHUT_RDWR)


class FarProxy(ProxyCase):
    way = "serve"

    def setUp(self):
        self.primary, self.replica = nodes = self.proxied(2, start=False)
        self.nat = self.enterContext(contextlib.closing(Nat(self.primary.port)))
        start_all([node.configure(lease={"advertise-url": f"http://127.0.0.1:{self.nat.port}"}) for node in nodes])

    def post_into(self, fate, body=b"a=1"):
        """Returns how many were sent until one has met the fate. Each is carried out once."""
        self.nat.fates.append(fate)
        count = seen(self.primary, "/form")
        while self.nat.fates:
            response, count = ask(self.replica, "/form", "POST", body), count + 1
            self.assertEqual((response.status, seen(self.primary, "/form")), (200, count))
            self.assertIn(f'"bytes":{len(body)},', response.text)
            self.assertNotIn("ticket", f"{response.headers}{response.text}".lower())
        return count

    def test_a_read_prepares_the_connection_for_a_write(self):
        self.assertEqual(self.nat.having(b""), [])
        self.assertEqual(ask(self.replica, "/").node, self.replica.name)

        def takes_the_spare():
            """On a busy machine the proxy may doubt it."""
            spare = until(lambda: [one for one in self.nat.having(b"") if b" 204 " in one.answers])
            self.assertEqual(ask(self.replica, "/form", "POST").status, 200)
            for link in self.nat.having(b""):
                link.close()
                self.nat.links.remove(link)
            return any(b"POST" in link.sent for link in spare)

        until(takes_the_spare)
        self.assertEqual(seen(self.primary, "/litefs/health"), 0)

    def test_a_write_that_meets_a_close_is_sent_again(self):
        for body in b"a=1", bytes(200_000):
            self.post_into("closed", body)

    def test_a_write_that_vanishes_is_sent_again_and_is_refused_if_it_turns_up(self):
        count = self.post_into("swallowed")
        late, = [link for link in self.nat.links if link.swallowed]
        late.outside.sendall(late.swallowed)
        until(lambda: b" 421 " in late.answers)
        self.assertEqual(seen(self.primary, "/form"), count)

    def test_a_write_that_vanishes_is_sent_again_though_its_withdrawal_loses_the_answer(self):
        self.nat.loses_confirmation = True
        self.post_into("swallowed")
        self.assertFalse(self.nat.loses_confirmation)

    def test_a_write_whose_response_is_lost_is_not_repeated(self):
        ask(self.replica, "/form", "POST")
        write = later(ask, self.replica, "/hang", "POST")
        until(lambda: seen(self.primary, "/hang"))
        self.nat.having(b"/hang")[-1].close()
        self.assertEqual((write.result().status, seen(self.primary, "/hang")), (502, 1))

    def test_a_slow_write_is_waited_for(self):
        ask(self.replica, "/form", "POST")
        path = url("/sql", db="app.db", q=".shell sleep 2.5")
        self.assertEqual((ask(self.replica, path, "POST").status, seen(self.primary, "/sql")), (200, 1))

    def test_a_client_cannot_use_the_headers_of_nodes(self):
        for node in self.primary, self.replica:
            response = ask(node, "/form", "POST", headers={"Litefs-Ticket": "7", "Litefs-Withdraw": "7"})
            self.assertEqual(response.node, self.primary.name)
            self.assertNotIn("litefs-", response.text)


class SilentSource(ProxyCase):
    way = "serve"

    def test_a_read_goes_to_the_primary_before_the_source_counts_as_dead(self):
        primary, relay, fed = nodes = self.proxied(3, {"position-timeout": "20s"}, app="rows_app.py", start=False)
        fed.configure(replication={"source": f"http://127.0.0.1:{relay.port}"})
        for node in nodes:
            node.start()
        primary.write("app.db", WAL, CREATE, insert(1))
        fed.until_rows([1])
        self.addCleanup(relay.process.send_signal, signal.SIGCONT)
        rows = itertools.count(2)

        def is_read_on_primary():
            """On a busy machine the replica may give its source up first."""
            browser, row = Browser(), next(rows)
            until(lambda: fed.status()["primary"]["connected"])
            relay.freeze()
            browser.ask(primary, f"/{row}", "POST")
            response = browser.ask(fed, "/")
            relay.process.send_signal(signal.SIGCONT)
            return response.node == primary.name and response.text.endswith(f" {row}]\n")

        until(is_read_on_primary)


class ReadThatWrites(ProxyCase):
    way = "serve"

    def test_a_replica_that_lacks_its_write_does_not_answer(self):
        primary, writer, behind = nodes = self.proxied(3, start=False, app=None, **{"replica-writes": "forward"})
        for node in nodes:
            node.configure(exec=f"node {APPS}/app.js {node.app_port} {node.name} {node.mount}", proxy={"db": "*"})
        behind.configure(proxy={"position-timeout": "100ms", "max-lag": "0"})
        start_all(nodes)
        browser = Browser()
        browser.sql(primary, f"{WAL}; {CREATE}; {insert(1)}")
        behind.until_rows([1])
        behind.stop()
        self.assertNotIn("Set-Cookie", browser.ask(writer, "/").headers)
        before = Browser(browser.cookies)
        until(lambda: browser.ask(writer, url("/sql", db="app.db", q="INSERT INTO t VALUES(random())")).status == 200)
        self.assertEqual(browser.cookies["__litefs"], before.cookies["__litefs"])
        primary.stop()
        behind.start()
        until(lambda: before.ask(behind, "/").status == 200)
        self.assertEqual(browser.ask(behind, "/").status, 504)


main()
