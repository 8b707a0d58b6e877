"""An operator stops and deploys an application on the primary, and asks whether a failover would work."""

import os
import shlex
import signal
import socket
import time
from pathlib import Path

from support.case import main
from support.cluster import make_primary, patient, primary_of, start_all
from support.node import until
from support.proxied import ask, later, listens, response_of, seen
from watched import Watched

SETTLE_S = 5  # for so long a handoff watches an application that has answered
DOUBTFUL_LAG_MS = 3000  # from then on the proxy takes its primary for silent
# At SIGTERM it waits for its responses.
STREAMING_APP = """
const server = require('http').createServer((request, response) => {
  response.setHeader('Connection', 'close');
  if (request.url == '/events') return response.writeHead(200, {'Content-Type': 'text/event-stream'}).flushHeaders();
  response.end(`${process.pid} ${require('path').basename(process.cwd())}`);
}).listen(process.argv[2]);
process.on('SIGTERM', () => server.close());
"""


class Commands(Watched):
    def test_a_stopped_application_stays_so_after_a_failover_and_requests_wait_for_its_start(self):
        primary, *others = self.standbys(3)
        self.assertIn(f"run this on '{primary.name}'", others[0].litefs("app", "stop").stderr)
        self.succeeds(primary, "app", "stop")
        self.assertFalse(listens(primary.app_port))
        self.assertIn("an operator has stopped the application", primary.litefs("status").stdout)
        primary.sql("app.db", "INSERT INTO t VALUES(1)")
        self.succeeds(primary, "sync")
        primary.kill()
        successor = primary_of(others)
        request = later(ask, successor, "/2", "POST")
        successor.until_logged("waits for the application")
        self.assertEqual(successor.logged("exec started"), 0)
        self.succeeds(successor, "app", "start")
        self.assertEqual(request.result().text.partition(" ")[2], "[1, 2]")

    def test_a_restart_succeeds_only_if_the_application_answers_again(self):
        node, = self.standbys(1, lease="static")
        before = self.pid(node)
        self.assertEqual(node.request("/app?action=restart", "POST").status, 200)
        self.assertTrue(listens(node.app_port))
        self.assertNotEqual(self.pid(node), before)
        (node.directory / "broken").touch()
        failed = node.litefs("app", "restart")
        self.assertRegex(f"{failed.returncode} {failed.stderr}", "1 .*exited with code 1")
        self.assertEqual(node.litefs("app", "pause").returncode, 2)

    def test_a_request_gets_503_if_the_stop_lasts(self):
        node, = self.standbys(1)
        node.stop()
        node.configure(proxy={"target-timeout": "10ms"}).start()
        self.succeeds(node, "app", "stop")
        self.assertEqual(ask(node, "/").status, 503)

    def test_a_node_without_such_an_application_refuses(self):
        self.assertIn("this node has none", self.node().start().litefs("app", "stop").stderr)

    def test_each_start_follows_a_linked_directory_and_finds_its_socket_free_and_no_stream_open(self):
        for release in "one", "two":
            (self.top / release).mkdir()
            (self.top / release / "app.js").write_text(STREAMING_APP)
        (current := self.top / "current").symlink_to("one")
        node, = self.proxied(1, {"target": f"unix:{self.top}/app.sock"}, app=None, start=False)
        node.prefix = ["env", "-C", current, f"PWD={current}"]
        own = {"cmd": f"node app.js {self.top}/app.sock", "if-primary": True, "restart": "always", "stop-timeout": "1h"}
        node.configure(exec=[own]).start()
        self.addCleanup(node.end, signal.SIGTERM)
        pid, release = ask(node, "/").text.split()
        self.assertEqual(release, "one")
        os.kill(int(pid), signal.SIGKILL)
        self.until_ended(pid)
        events = response_of(self.connect(node, b"GET /events HTTP/1.1\r\n\r\n"))
        current.unlink()
        current.symlink_to("two")
        self.succeeds(node, "app", "restart")
        self.assertEqual((events.status, ask(node, "/").text.split()[1]), (200, "two"))


class Handoff(Watched):
    def until_works(self, node):
        """As the node itself sees it. Only then does it take the role back."""
        until(lambda: not (status := node.status())["outage"]
              and status["nodes"][0]["standby"]["stage"] in ("running", "healthy"))

    def assert_taken_back(self, primary, standby, flaw, said):
        def attempt():
            """A stall can hide the flaw for as long as the handoff looks. Then it is tried again."""
            self.until_works(primary)
            (standby.directory / flaw).touch()
            began = time.monotonic()
            done = primary.litefs("handoff", standby.name)
            (standby.directory / flaw).unlink()
            if done.returncode != 0:
                return done
            self.assertGreaterEqual(time.monotonic() - began, SETTLE_S)
            make_primary(primary)
            self.pid(primary)
            until(standby.is_ready)

        failed = until(attempt)
        self.assertRegex(f"{failed.returncode} {failed.stderr}", f"1 .*{said}.*This node is the primary again\n")
        self.assertEqual(ask(standby, "/1", "POST").node, primary.name)

    def assert_hands_off(self, primary, standby):
        self.succeeds(primary, "handoff", standby.name)
        self.assertTrue(listens(standby.app_port))

    def test_it_is_taken_back_if_the_application_exits_or_answers_with_errors(self):
        primary, standby, _ = self.standbys(3, **{"health-timeout": "3s"})
        self.assert_taken_back(primary, standby, "broken", "exited with code 1, after the line 'a library is missing'")
        self.assert_taken_back(primary, standby, "doomed", "exited with code 1")
        for node in primary, standby:
            (node.directory / "picky").touch()
        time.sleep(1.1)  # the proxy notes one visitor in a second
        self.assertEqual(ask(primary, "/", headers={"Host": "shop.test"}).status, 200)
        self.assert_taken_back(primary, standby, "down", "GET / gives status 500")
        self.assert_hands_off(primary, standby)

    def test_it_is_taken_back_if_only_the_new_version_refuses_a_page(self):
        """The successor's own health check takes that for a refusal of its Host."""
        primary, standby = self.standbys(2, lease="static", health={"health-url": "/health", "health-timeout": "3s"})
        self.assert_taken_back(primary, standby, "picky", "GET /health gives status 400")

    def test_it_is_taken_back_if_the_start_takes_too_long(self):
        primary, standby = self.standbys(2, lease="static", **{"start-timeout": "1s"})
        (standby.directory / "slow").touch()
        self.until_works(primary)
        self.assertRegex(primary.litefs("handoff").stderr,
                         "after 1.0 s; to allow a longer start, set application.start-timeout.*is the primary again")

    def test_a_front_page_that_fails_on_both_nodes_is_no_reason(self):
        primary, standby = self.standbys(2, lease="static")
        for node in primary, standby:
            (node.directory / "down").touch()
        until(lambda: primary.litefs("handoff").returncode == 0)  # the primary gives its own page three seconds
        self.assertTrue(listens(standby.app_port))

    def test_a_promotion_ends_the_wait_for_an_application_that_hangs(self):
        primary, standby = self.standbys(2, lease="static", health={"health-timeout": "1h"})
        (standby.directory / "down").touch()
        handoff = later(primary.litefs, "handoff")
        standby.until_logged("it was asked")
        make_primary(primary)
        self.assertIn("another command has ended the wait", handoff.result().stderr)
        self.succeeds(primary, "app", "stop")
        self.assertIn("the application is stopped", primary.litefs("handoff").stderr)

    def test_a_health_url_decides_and_a_stopped_application_is_not_waited_for(self):
        primary, standby, _ = self.standbys(3, health={"health-timeout": "1h"})
        self.assert_hands_off(primary, standby)
        self.assertTrue(until(lambda: standby.logged("it was asked")))
        self.succeeds(standby, "app", "stop")
        self.succeeds(standby, "handoff", primary.name)
        self.assertIn("an operator has stopped", until(lambda: primary.litefs("status").stdout))


class Requests(Watched):
    def test_a_read_that_ends_the_application_runs_once(self):
        primary, standby, _ = self.standbys(3)
        self.assertEqual(ask(standby, "/crash").status, 502)
        self.pid(primary)
        self.assertEqual((primary.logged("it crashes"), standby.logged("it crashes")), (1, 0))

    def test_a_write_to_a_silent_primary_fails_when_its_successor_leads(self):
        asked, *others = self.proxied(3, lease="raft", start=False)  # the proxy's timeouts are an hour
        start_all(patient([asked.configure(lease={"candidate": False}), *others], "6s"))
        until(lambda: asked.status()["lag_ms"] is not None)
        request = later(ask, asked, "/hang", "POST")
        silent, = until(lambda: [node for node in others if seen(node, "/hang")])
        successor, = set(others) - {silent}
        for node in successor, silent:  # so nobody is elected before the silence is noticed
            node.freeze()
        until(lambda: asked.status()["lag_ms"] > DOUBTFUL_LAG_MS + 1000)
        successor.process.send_signal(signal.SIGCONT)
        self.assertEqual(request.result().status, 502)
        silent.process.send_signal(signal.SIGCONT)

    def test_a_request_for_a_dead_primary_does_not_hold_up_a_stop(self):
        primary, replica = self.proxied(2)
        primary.kill()
        request = later(ask, replica, "/", "POST")
        replica.until_logged("waits for a primary")
        until(lambda: "reaches no primary" in replica.litefs("status").stdout)
        replica.stop()
        self.assertEqual(request.result().status, 503)


class Standbys(Watched):
    def until_status_has(self, node, text):
        until(lambda: text in node.litefs("status").stdout)

    def test_the_status_names_what_a_standby_lacks(self):
        nodes = self.proxied(2, app=None, start=False)
        for node in nodes:
            node.home = node.directory / "home"
            node.home.mkdir()
            node.prefix = ["env", "-C", node.home, "INVOCATION_ID=1", "TOKEN=secret"]
            for name, text in {"run": "#!/bin/sh\nexec sleep infinity\n", "app.ini": "", "code.py": "1"}.items():
                (node.home / name).write_text(text)
            (node.home / "run").chmod(0o755)
            words = ["sh", "-c", f"exec ./run --config={node.home}/app.ini --log app.log"]
            node.configure(exec=[{"cmd": shlex.join(words), "if-primary": True}]).start(wait=False)
            self.addCleanup(node.end, signal.SIGTERM)
        primary, standby = nodes
        (primary.home / "app.log").write_text("only the primary has a log")
        self.until_status_has(primary, f"standby {standby.name}: has what the application needs to start")
        (standby.home / "app.ini").unlink()
        (standby.home / "code.py").write_text("2")
        self.until_status_has(primary, f"a failover to {standby.name} may not work: it lacks {primary.home}/app.ini; "
                                       f"it has another version of the source files in {standby.home}\n")
        self.assertNotIn("secret", primary.litefs("status", "-json").stdout.replace("secret_", ""))
        (standby.home / "run").write_text("#!/no/ruby\n")
        self.until_status_has(standby, "it lacks /no/ruby, which is to run")
        (standby.home / "run").write_bytes(Path("/bin/true").read_bytes().replace(b"libc.so.6", b"libq.so.6"))
        self.until_status_has(standby, "libq.so.6: cannot open")
        (standby.home / "run").chmod(0o644)
        self.until_status_has(standby, "its user may not run")

    def test_a_standby_whose_guard_is_missing_is_a_problem(self):
        primary, standby = self.proxied(2, {"standby": True}, app=None)
        with socket.create_server(("127.0.0.1", primary.app_port)):
            self.until_status_has(primary, f"a failover to {standby.name} may not work: nothing waits there")


main()
