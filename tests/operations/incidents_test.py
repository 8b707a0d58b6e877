"""What `litefs status`, `doctor` and the metrics tell of the application and of incidents, on any node."""

import contextlib
import os
import re
import shlex
import signal
import subprocess
import sys
import time
from pathlib import Path

from support import openapi
from support.case import ServeCase, main
from support.cluster import make_primary, primary_of, start_all, write
from support.node import CREATE, WAL, insert, until
from support.proxied import APPS, ProxyCase, ask, later

OUTAGE = 4


def shell(script, *words, **keys):
    return {"cmd": shlex.join(["sh", "-c", script, *map(str, words)]), "restart-delay": "10ms", **keys}


def until_event(node, words="", **keys):
    def find():
        return [event for event in node.status().get("timeline", [])
                if re.search(words, event["what"]) and keys.items() <= event.items()]
    return until(find)[-1]


def until_shown(node, *patterns, command="status", code=0):
    def shows():
        done = node.litefs(command)
        return done.returncode == code and all(re.search(each, done.stdout) for each in patterns) and done.stdout
    return until(shows)


def until_linked(nodes):
    until(lambda: all(len(node.status()["nodes"]) == len(nodes) for node in nodes))


class Application(ProxyCase):
    way = "serve"

    def standbys(self, script):
        nodes = self.proxied(2, {"standby": True}, app=None, start=False)
        for node in nodes:
            node.environment["APP_SECRET"] = "open sesame"
            server = [sys.executable, APPS / "rows_app.py", node.app_port, node.name, node.mount]
            node.configure(exec=[shell(script, self.top, *server, **{"if-primary": True})])
            self.addCleanup(lambda node=node: node.process and node.end(signal.SIGTERM))
        write(start_all(nodes), "app.db", WAL, CREATE)
        return nodes

    def test_a_standby_shows_the_application_its_crash_loop_and_its_recovery(self):
        primary, standby = self.standbys('cd "$0"; test -e broken || { echo ready; exec "$@"; }; '
                                         'printf "\\033[31mwrong key $APP_SECRET\\n" >&2; exit 7')
        self.assertEqual(ask(standby, "/1", "POST").status, 200)
        text = until_shown(standby, r"application on node0: running .* 0 restarts", r"\| ready\n", "proxy on node1")
        until_shown(standby, "application +ok +on node0: running", command="doctor")
        self.assertIn("\nlitefs_proxy_requests_total 1\n", standby.request("/metrics").text)
        (self.top / "broken").touch()
        os.kill(int(re.search(r"pid (\d+)", text)[1]), signal.SIGKILL)
        until_shown(standby, "^OUTAGE", "PROBLEM on node0.*keeps failing", "code 7\n", r"\| wrong key \${APP_SECRET}\n",
                    code=OUTAGE)
        until_shown(standby, "application +problem +on node0", "its last line: wrong key", command="doctor", code=1)
        until(lambda: "\nlitefs_outage 1\n" in standby.request("/metrics").text)
        until(lambda: standby.json("/status")["outage"])
        openapi.check("GET", "/status", standby.request("/status"))
        until_event(standby, "ended by SIGKILL")
        (self.top / "broken").unlink()
        until_shown(standby, r"No problem now, but \d+ incident", r"running .* [1-9]\d* restarts")
        self.assertIsNotNone(until_event(standby, kind="application", lasts=False)["length_ms"])
        self.assertIn("\nlitefs_application_up 1\n", primary.request("/metrics").text)

    def test_an_application_that_hangs_is_named(self):
        primary, standby = self.standbys('exec "$@"')
        self.assertEqual(ask(standby, "/1", "POST").status, 200)
        self.connection(primary, "BEGIN IMMEDIATE")
        for row in range(10):
            later(ask, standby, f"/{row}", "POST")
        until_event(standby, "takes requests and answers none", lasts=True)

    def test_an_application_that_listens_elsewhere_is_an_outage_without_any_request(self):
        primary, standby = self.standbys("exec sleep 1h")
        until_shown(standby, f"takes no connection at proxy.target.*{primary.app_port}", code=OUTAGE)


def reader_of(pipe, name):
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if (process / "comm").read_text() == name + "\n" and os.readlink(process / "fd/0") == pipe:
                return process


class Output(ServeCase):
    def piped(self, script, *words, stderr=subprocess.STDOUT):
        return self.node(exec=[shell(script, *words)]).start(wait=False, stdout=subprocess.PIPE, stderr=stderr)

    def test_a_node_that_has_ended_with_its_application_tells_why(self):
        script = "echo no such table >&2; exit 9"
        for node in self.node(exec=[shell(script)]).start(wait=False), self.piped(script):
            node.process.communicate()
            self.assertEqual(node.end(), 9)
            self.assertRegex(node.litefs("status").stdout,
                             r"(?s)with code 9\n.*\| no such table\n.*stopped, after its application had failed")

    def test_each_stream_arrives_unchanged(self):
        data = self.top / "data"
        data.write_bytes(os.urandom(3 << 20))
        node = self.piped('cat "$0"; echo to the log > /dev/stderr', data, stderr=subprocess.PIPE)
        out, errors = node.process.communicate()
        self.assertEqual((out, node.end()), (data.read_bytes(), 0))
        self.assertIn(b"to the log\n", errors)

    def test_only_a_pipe_is_relayed_and_only_if_that_is_wanted(self):
        terminal, pipe = ([self.enterContext(open(end, "wb")) for end in ends][1] for ends in (os.openpty(), os.pipe()))
        file = self.enterContext(open(self.top / "log", "wb"))
        for stream, keeps, code in (terminal, "", 0), (file, "", 0), (pipe, "0", 0), (pipe, "", 1):
            node = self.node(exec=[shell('test /dev/stdout -ef "$0"', f"/proc/{os.getpid()}/fd/{stream.fileno()}")])
            node.environment["LITEFS_KEEP_OUTPUT"] = keeps
            self.assertEqual(node.start(wait=False, stdout=stream, stderr=stream).end(), code, stream)

    def test_an_application_writes_on_after_its_node_was_killed(self):
        node = self.piped("trap 'seq 300000; exit' TERM; echo ready; while :; do sleep 0.1; done")
        with node.process.stdout as log:
            self.assertIn(b"ready\n", log)
            node.kill()
            self.assertIn(b"300000\n", log)

    def test_an_application_writes_on_after_its_relay_was_killed(self):
        go = self.top / "go"
        node = self.piped('readlink /proc/self/fd/1; until [ -e "$0" ]; do sleep 0.05; done; seq 300000', go)
        with node.process.stdout as log:
            pipe = next(line for line in log if line.startswith(b"pipe:")).decode().strip()
            relay = reader_of(pipe, "litefs-output")
            os.kill(int(relay.name), signal.SIGKILL)
            until(lambda: not relay.exists())
            go.touch()
            self.assertIn(b"\n300000\n", log.read())
        self.assertEqual(node.end(), 0)

    def test_a_node_whose_log_is_not_read_stops_in_order(self):
        node = self.node().start(stderr=subprocess.PIPE)
        self.addCleanup(node.process.stderr.close)
        with open(f"/proc/self/fd/{node.process.stderr.fileno()}", "wb", buffering=0) as pipe:
            os.set_blocking(pipe.fileno(), False)
            while pipe.write(b"x" * 1000) or pipe.write(b"x"):
                pass
        self.assertEqual(node.end(signal.SIGTERM), 0)


class Timeline(ServeCase):
    def test_changes_of_the_primary_are_merged_over_all_front_ends_and_outlast_a_restart(self):
        nodes = self.cluster(3, "raft", start=False)
        for node, way in zip(nodes, ("serve", "mount", "vfs")):
            node.use(way).config["lease"]["raft"]["election-timeout"] = "10s"  # the witness tells of the kill
        start_all(nodes)
        make_primary(nodes[1])
        make_primary(nodes[0])
        until_event(nodes[2], "handed off to", severity="routine")
        old = primary_of(nodes)
        epoch = old.status()["epoch"]
        for node in nodes:
            until_event(node, f"epoch={epoch}\\b")
        self.assertEqual(re.findall(r"epoch (\d+)", old.output("status")), [str(epoch)])
        old.kill()
        other = nodes[nodes.index(old) - 1]
        change = until_event(other, f"in place of {old.name}, (whose litefs process died|which fell)")
        self.assertIsNotNone(change["length_ms"])
        until_shown(other, f"PROBLEM on .* {old.name} is not connected")
        until_event(old.start(), id=change["id"])
        for node in nodes:
            node.stop()
        self.assertIn(change["what"], old.litefs("status", "-timeline").stdout)
        until_event(old.start(wait=False), id=change["id"])

    def test_a_stall_has_its_length_and_a_kill_is_told_from_a_stop(self):
        primary, replica = nodes = self.cluster(2)
        until_linked(nodes)
        replica.freeze()
        time.sleep(2.5)
        replica.process.send_signal(signal.SIGCONT)
        until(lambda: any(event["kind"] == "stall" and event["length_ms"] >= 2500
                          for event in primary.status()["timeline"] if event["hostname"] == "node1"))
        replica.stop()
        replica.start()
        until(lambda: (replica.data / "timeline").read_text().count('"hostname":"node1","kind":"start"') == 2)
        self.assertNotIn("killed", self.succeeds(replica, "status", "-timeline"))
        replica.kill()
        replica.start()
        until_event(primary, "after its process was killed", hostname="node1")

    def test_an_outage_of_the_store_gets_its_length(self):
        store = self.top / "store"
        store.touch()
        node = self.node(backup={"url": f"file://{store}"}).start()
        node.write("app.db", WAL, CREATE)
        until_shown(node, f"PROBLEM on node0.*the backup takes no uploads.*{store}")
        store.unlink()
        self.assertIsNotNone(until_event(node, kind="store", lasts=False)["length_ms"])

    def test_a_lost_state_is_told_on_the_other_node(self):
        primary, replica = self.pair()
        replica.stop()
        replica.sql("app.db", insert(2))
        replica.start()
        self.assertIn("litefs kept", until_event(primary, "app.db", kind="lost-state", hostname="node1")["remedy"])


main()
