"""The primary's role prefers lease.home-region, and returns there. tests/node/home_test.cc has the rule's cases."""

import itertools
import signal
import socket
import sys
import threading

from support.backed_up import BackupCase
from support.case import main
from support.cluster import QUORUM, make_primary, patient, primary_of, start_all, write
from support.node import CREATE, WAL, insert, new_port, until
from support.proxied import APPS, Browser, ProxyCase, later
from support.regions import RegionCase

ASKS = "asks for the primary's role"
BUCKET = {"type": "bucket", "bucket": {"ttl": "3s", "poll-interval": "100ms"}}


def place(nodes, *regions, delay="200ms"):
    for node, region in zip(nodes, regions):
        node.configure(lease={"region": region, "home-region": "ams", "home-delay": delay})
    return nodes


def home_line(node):
    """The region, the returns and the choice, as lib/node/authority/roster.h has them."""
    lines = (node.data / "roster").read_text().splitlines()
    return next((line.split()[1:] for line in lines if line.startswith("home ")), [])


def add_row(nodes, row):
    return write(nodes, "app.db", WAL, CREATE, insert(row))


class CutOff(RegionCase):
    def test_the_role_returns_with_the_writes_that_it_has_missed(self):
        regions = "ams", "iad", "syd"
        home, *away = nodes = place(self.cluster_in(*regions, lease="raft", start=False, durability=QUORUM), *regions)
        start_all(patient(nodes, "4s"))
        add_row([home], 1)
        until(nodes.has_all_voters)
        home.region.is_cut = True
        add_row(away, 2)
        home.region.is_cut = False
        add_row([home], 3)
        for node in nodes:
            node.until_rows([1, 2, 3])


class EachLease(BackupCase):
    def returns(self, away, home):
        place([away, home], "syd", "ams")
        add_row([away.start()], 1)
        primary_of([home.start()]).until_rows([1])
        until(lambda: home_line(away)[:1] == ["ams"] and int(home_line(away)[1]) > 0)

    def test_etcd_and_the_vfs(self):
        away, home = self.cluster(2, "etcd", start=False)
        self.returns(away, home.use("vfs"))

    def test_a_bucket(self):
        self.returns(*(self.back_up(self.node(lease=BUCKET)) for _ in range(2)))

    def test_a_bucket_without_ports(self):
        self.variables["LITEFS_ENVIRONMENT"] = "production"
        self.returns(*(self.back_up(self.node(lease=BUCKET, http={"addr": "none"})) for _ in range(2)))


class Returns(ProxyCase):
    way = "serve"

    def test_no_request_fails_while_an_operator_moves_the_role_and_it_returns(self):
        nodes = self.proxied(3, {"debug": False}, app=None, start=False, lease="raft",
                             durability={**QUORUM, "at": "response", "timeout": "1h"})
        home, *_ = start_all(place(patient(nodes), "ams", "iad", "syd"))
        write(nodes, "app.db", WAL, "CREATE TABLE IF NOT EXISTS numbers(key PRIMARY KEY, n)")
        self.assert_same(nodes)
        self.start_apps(nodes, "counter_app.py")
        primary_of([home])
        is_over = threading.Event()

        def client():
            browser = Browser()
            for count in itertools.count(1):
                response = browser.ask(nodes[count % 3], f"/1/{count}", "POST")
                if response.status != 200 and any(node.logged("does not wait any longer") for node in nodes):
                    return  # the machine is so slow that the write has outlasted the operator's handoff
                self.assertEqual(response.status, 200, response.text)
                self.assertEqual(browser.ask(nodes[count % 2], "/1").text, str(count))
                if is_over.wait(0.02):
                    return

        asked, running = home.logged(ASKS), later(client)
        self.addCleanup(is_over.set)
        while home.logged(ASKS) == asked:
            home.litefs("handoff")
            primary_of([home])
        is_over.set()
        running.result()

    def test_a_named_successor_keeps_the_role_until_it_hands_off(self):
        nodes = patient(self.cluster(3, "raft", start=False))
        home, near, far = start_all(place(nodes, "ams", "iad", "syd", delay="1h"))
        make_primary(near)
        until(lambda: home_line(home)[2:] == ["1"])
        while (primary := primary_of(nodes)) is not far:
            primary.litefs("handoff", far.name)
        until(lambda: f" {far.status()['node_id']}\nquorum" in (home.data / "roster").read_text())
        self.assertEqual(home_line(home)[2:], ["1"])
        until(lambda: "at-home" in (far.data / "roster").read_text() and nodes.has_all_voters())
        until(lambda: far.litefs("handoff").returncode == 0)
        until(lambda: home_line(home)[2:] == ["0"])
        # A home that is slow to catch up is passed over.
        while (primary := primary_of(nodes)) is not home:
            primary.litefs("handoff")

    def test_the_role_waits_for_a_listening_application_and_for_a_running_write(self):
        self.returns_after_write(b"", b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")

    def test_the_role_waits_for_a_stream_that_answers_a_write(self):
        self.returns_after_write(b"HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\nContent-Length: 2\r\n\r\n",
                                 b"\n\n")

    def returns_after_write(self, early, late):
        """The application sends the late part of its response when the return has been put off."""
        nodes = self.proxied(3, app=None, start=False, lease="raft")
        home, *away = place(patient(nodes), "ams", "iad", "syd")
        primary = add_row([node.start(wait=False) for node in away], 1)
        home.start().until_logged("does not return until the application takes connections")
        self.assertFalse(home.logged(ASKS))
        application = self.enterContext(socket.create_server(("127.0.0.1", primary.app_port)))
        running = later(Browser().ask, primary, "/slow", "POST")
        while not (connection := self.enterContext(application.accept()[0])).recv(1 << 16):
            pass  # a probe
        connection.sendall(early)
        self.start_apps([home])
        primary.until_logged("is put off, as a write still runs")
        connection.sendall(late)
        self.assertEqual(running.result().status, 200)
        primary_of([home])

    def test_the_role_stays_away_from_an_application_that_has_failed_until_a_restart(self):
        nodes = place(patient(self.cluster(2, "raft", start=False)), "ams", "syd")
        home, away = nodes
        for node, command in (home, "false"), (away, "sleep 1h"):
            node.configure(exec=[{"cmd": command, "if-primary": True, "restart": "always", "restart-delay": "10ms"}])
            self.addCleanup(node.start(wait=False).end, signal.SIGTERM)
        home.until_logged("has given way, and does not ask")
        add_row([away], 1)
        home.end(signal.SIGTERM)
        home.configure(exec=away.config["exec"]).start()
        primary_of([home]).until_rows([1])

    def test_the_role_waits_for_the_application_at_home(self):
        home, *away = place(patient(self.cluster(3, "raft", start=False)), "ams", "iad", "syd")
        port = new_port()
        (home.directory / "down").touch()
        home.configure(application={"health-url": f"http://127.0.0.1:{port}/health"})
        application = home.spawn([sys.executable, APPS / "watched_app.py", str(port), home.mount, home.directory])
        self.addCleanup(application.wait)
        self.addCleanup(application.kill)
        add_row([node.start(wait=False) for node in away], 1)
        home.start().until_rows([1])
        until(lambda: "at-home" in (home.data / "roster").read_text())
        probes = home.logged("it was asked")
        until(lambda: home.logged("it was asked") >= probes + 3)
        self.assertFalse(home.logged(ASKS))
        (home.directory / "down").unlink()
        primary_of([home])


main()
