"""The commands of `litefs` against running nodes (docs/reference/commands.md)."""

import contextlib
import json
import os
import pty
import re
import resource
import signal
import socket
import sqlite3
import subprocess

from support.case import Case, main
from support.node import LITEFS, new_port, until

TABLE, ROW = "CREATE TABLE t(x)", "INSERT INTO t VALUES (randomblob(100))"
LARGE_ROW = "INSERT INTO t VALUES (randomblob(3000000))"
ODD_NAME = 'a b&c:"ü\x85%41+.db'
ODD_SHOWN = ODD_NAME.replace("\x85", r"\xc2\x85")


class CommandCase(Case):
    def begin(self, node, *words, env={}, **options):
        """Runs in the node's directory, where its litefs.yml is; without a node, where there is none."""
        process = subprocess.Popen([LITEFS, *map(str, words)], cwd=node.directory if node else self.top,
                                   env={"PATH": os.environ["PATH"], "HOME": str(self.top), "TMPDIR": str(self.top),
                                        **{k: v for k, v in os.environ.items() if "SAN_" in k}, **env},
                                   **{"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "encoding": "utf-8",
                                      **options})
        self.enterContext(process)
        self.addCleanup(process.kill)
        return process

    def finish(self, process, code=0):
        out, err = process.communicate()
        self.assertEqual(process.returncode, code, f"{out}{err}")
        return out, err

    def out(self, node, *words, **options):
        return self.finish(self.begin(node, *words, **options))[0]

    def json(self, node, *words):
        return json.loads(self.out(node, *words, "--json"))

    def refused(self, why, node, *words, code=1):
        out, err = self.finish(self.begin(node, *words), code)
        self.assertIn(why, err)
        self.assertEqual(out, "")

    def write(self, node, database, *statements):
        node.sql(database, *statements)
        return node.position(database)


class Looking(CommandCase):
    def test_list_position_and_status_find_the_node_in_every_way(self):
        self.refused("cannot connect to localhost:20202", None, "list")
        node = self.node(http={"addr": ":20202"}, security={"insecure": True}).start()
        positions = {name: self.write(node, name, TABLE, ROW) for name in (ODD_NAME, "b.db")}
        for way in ([], ["-config", node.config_file], ["-data", node.data], ["-url", "http://127.0.0.1:20202"]):
            self.assertEqual(self.out(None, "list", "-names", *way), f"{ODD_NAME}\nb.db\n")
            self.assertEqual(self.out(None, "position", ODD_NAME, *way), positions[ODD_NAME] + "\n")
            self.assertRegex(self.out(None, "status", "b*", *way), r"(?s)^node0 is the primary.*LOG\nb\.db ")
        self.assertRegex(self.out(node, "list", "b*"),
                         rf"^DATABASE .*\nb\.db +8.0 KB +{positions['b.db']} +ready .*\n$")
        self.assertEqual({db["name"]: db["position"] for db in self.json(node, "list")["databases"]}, positions)
        self.assertEqual(self.json(node, "position", "b.db")["position"], positions["b.db"])
        self.assertEqual(self.json(node, "delete", "b.db"), {"done": "deleted b.db"})
        self.refused("not found", node, "position", "b.db")
        self.assertEqual(self.json(None, "status")["role"], "primary")

        # What names another node never leads to this one.
        self.refused("none.yml", None, "list", "-config", "none.yml")
        other = self.node(http={"addr": ":20202"})
        other.write_config()
        self.refused("no node runs", other, "list")

    def test_colour_is_for_terminals_and_moves_no_column(self):
        node = self.node().start()
        self.write(node, "a.db", TABLE)

        def on_terminal(*words, **env):
            ours, theirs = pty.openpty()
            self.out(node, "list", *words, stdout=theirs, env=env)
            os.close(theirs)
            shown = b""
            with open(ours, "rb", 0) as terminal, contextlib.suppress(OSError):
                while part := terminal.read(4096):
                    shown += part
            return shown.decode().replace("\r", "")

        self.assertIn("\033[32mready\033[0m", on_terminal())
        self.assertEqual(re.sub("\033.*?m", "", on_terminal()), self.out(node, "list"))
        self.assertNotIn("\033", on_terminal(NO_COLOR="1") + on_terminal(TERM="dumb") + on_terminal("--json"))

    def test_wait_outlasts_a_node_and_a_database_that_are_not_there_yet(self):
        primary, replica = self.cluster(2, start=False)
        replica.write_config()
        self.refused("gave up after 10 ms: no node runs", replica, "wait", "-timeout", "10ms")
        ready = self.begin(replica, "wait", "-timeout", "2h", "-role", "replica", "-max-lag", "1h")
        third = self.begin(replica, "wait", "-timeout", "2h", ODD_NAME, "3")
        self.write(primary.start(), ODD_NAME, TABLE, ROW)
        replica.start()
        self.finish(ready)
        self.refused("gave up", replica, "wait", "-timeout", "10ms", ODD_NAME, "3")
        self.refused("gave up", replica, "wait", "-timeout", "10ms", "-role", "primary")
        position = self.write(primary, ODD_NAME, ROW)
        self.assertEqual(self.finish(third)[0], position + "\n")
        self.assertEqual(replica.sql(ODD_NAME, "SELECT count(*) FROM t"), [(2,)])
        self.refused("409", replica, "wait", "-timeout", "2h", ODD_NAME, "3/1")
        self.refused("in hex", replica, "wait", ODD_NAME, "soon", code=2)

    def test_events_go_on_behind_a_restart_with_none_missed_or_doubled(self):
        node = self.node().start()
        first = self.write(node, ODD_NAME, TABLE)
        self.write(node, "quiet.db", TABLE)
        follower = self.begin(node, "events", "--json", "-n", 5, "*.db")
        self.assertEqual(json.loads(follower.stdout.readline())["type"], "init")
        second = self.write(node, ODD_NAME, ROW)
        lines = [follower.stdout.readline()]
        follower.send_signal(signal.SIGSTOP)
        node.stop()
        node.start()
        made = [(name, self.write(node, name, statement))
                for name, statement in ((ODD_NAME, ROW), (ODD_NAME, ROW), ("new.db", TABLE), ("quiet.db", ROW))]
        self.write(node, "another", TABLE)
        follower.send_signal(signal.SIGCONT)
        events = [json.loads(line) for line in lines + follower.stdout.readlines()]
        self.assertCountEqual([(e["db"], "{txID}/{postApplyChecksum}".format(**e["data"]))
                               for e in events if "db" in e],
                              [(ODD_NAME, second)] + made)
        self.assertIn("connecting again", self.finish(follower)[1])
        self.assertRegex(self.out(node, "events", "-n", 1, "-since", f"{ODD_NAME}:{first}"),
                         rf"^this node is the primary\n\S+Z  {second}  8.0 KB   {re.escape(ODD_SHOWN)}\n$")
        self.assertIn("after a gap", self.out(node, "events", "-n", 1, "-since", "quiet.db:1/1"))

    def test_log_shows_records_and_pages_and_changes_nothing(self):
        node = self.node().start()
        positions = [self.write(node, "a.db", statement) for statement in (TABLE, ROW, LARGE_ROW, ROW)]

        def listed(*words):
            return [record["position"] for record in self.json(node, "log", "list", "a.db", *words)["records"]][::-1]

        self.assertEqual(listed(), positions)
        self.assertEqual(listed("3", "-n", 2), positions[1:3])
        [record] = self.json(node, "log", "show", "a.db", "1")["records"]
        self.assertEqual((record["kind"], [page["pgno"] for page in record["pages"]]), ("created", [1, 2]))
        hashes = [int(page["hash"], 16) for page in record["pages"]]
        self.assertEqual(f"{hashes[0] ^ hashes[1]:016x}", positions[0][17:])
        self.assertRegex(self.out(node, "log", "show", "a.db", positions[1]), r"(?s) changed .*\n2 +patch ")
        self.refused("has no transaction", node, "log", "show", "a.db", "5")
        self.refused("has no log", node, "log", "list", "b.db")

        node.stop()
        segment = max((node.data / "meta/a.db/log").glob("*.seg"))
        whole = segment.read_bytes()
        segment.write_bytes(whole[:-1])
        self.assertEqual(listed(), positions[:3])
        self.assertEqual(segment.read_bytes(), whole[:-1])
        segment.write_bytes(whole[:-1] + bytes([whole[-1] ^ 1]))
        self.refused(segment.name, node, "log", "list", "a.db")


class Running(CommandCase):
    def test_run_heeds_the_flags_of_litefs(self):
        primary, replica = self.cluster(2)
        self.write(primary, "a.db", TABLE)
        replica.reach(primary, "a.db")
        self.finish(self.begin(None, "run", "--", "sh", "-c", "exit 7"), 7)
        self.refused("cannot run", None, "run", "--", "./nothing", code=127)
        self.refused("cannot connect", None, "run", "-if-candidate", "--", "echo")
        self.assertEqual(self.out(primary, "run", "-if-candidate", "-promote", "--", "echo", "-v", "a  b"), "-v a  b\n")
        self.refused("not a candidate", replica, "run", "-if-candidate", "-promote", "--", "echo", code=0)
        self.assertEqual(self.out(primary, "run", "-with-halt-lock-on", "mount/a.db", "--", "echo"), "\n")
        self.refused("replica-writes", replica, "run", "-with-halt-lock-on", "mount/a.db", "--", "echo")
        self.refused("is no database", primary, "run", "-with-halt-lock-on", "litefs.yml", "--", "echo")
        self.assertEqual(self.out(replica, "run", "-promote=false", "--", "cat", "mount/.role"), "replica\n")

    def test_the_role_is_passed_on_by_url(self):
        first, second = self.cluster(2)
        self.write(first, "a.db", TABLE)

        def granted(*words):
            """A node gives a handoff up where the machine is too slow for it."""
            return until(lambda: self.begin(None, *words).communicate()[0])

        self.assertEqual(granted("run", "-url", second.url, "-promote", "--", "sqlite3", second.mount / "a.db",
                                 "BEGIN", ROW, "COMMIT", "SELECT 'written'"), "written\n")
        self.assertIn("done", json.loads(granted("promote", "-url", first.url, "--json")))
        self.assertEqual(first.status()["role"], "primary")
        until(lambda: self.begin(None, "handoff", "-url", first.url, second.name).wait() == 0
              or second.status()["role"] == "primary")
        until(lambda: (first.status()["role"], second.status()["role"]) == ("replica", "primary"))
        self.refused("not taken over HTTP", None, "promote", "-url", second.url, "--force", code=2)
        second.kill()
        self.refused("was not promoted", first, "run", "-promote", "--", "echo")


class Transfers(CommandCase):
    def rows(self, file):
        with contextlib.closing(sqlite3.connect(self.top / file)) as connection:
            return connection.execute("SELECT x FROM t").fetchall()

    def test_import_and_export_in_the_order_of_litefs(self):
        primary, replica = self.cluster(2)
        # All of its content is in the WAL.
        source = self.enterContext(contextlib.closing(sqlite3.connect(self.top / "in.db")))
        source.executescript(f"PRAGMA journal_mode=WAL; PRAGMA wal_autocheckpoint=0; {TABLE}; {LARGE_ROW}")
        (self.top / "link.db").symlink_to("in.db")
        for name, way in ((ODD_NAME, lambda node: ["-url", node.url]), ("b.db", lambda node: ["-data", node.data])):
            (self.top / "out.db").write_text("last night's")
            (self.top / "out.db").chmod(0o640)
            [told] = self.json(None, "import", *way(primary), "-name", name, "link.db")["databases"]
            self.assertEqual((told["name"], told["position"]), (name, primary.position(name)))
            self.assertEqual(primary.sql(name, "PRAGMA journal_mode"), [("wal",)])
            replica.reach(primary, name)
            self.refused("-force", None, "export", *way(replica), name, "out.db")
            self.assertEqual(self.json(None, "export", *way(replica), "-name", name, "out.db")["databases"], [told])
            self.assertTrue(self.rows("out.db") == self.rows("in.db"))
            self.assertEqual((self.top / "out.db").stat().st_mode & 0o777, 0o640)
        self.refused("database of a node", None, "export", "-url", replica.url, "-name", "b.db", primary.data / "db/b.db")
        piped = self.begin(None, "export", "-url", replica.url, "b.db", "-")
        self.out(None, "import", "-url", primary.url, "-", "c.db", stdin=piped.stdout)
        self.finish(piped)
        self.assertTrue(primary.sql("c.db", "SELECT x FROM t") == self.rows("in.db"))
        self.refused("503", None, "import", "-url", replica.url, "-name", "d.db", "out.db")
        self.refused("not found", None, "export", "-url", primary.url, "-name", "d.db", "out.db")
        self.assertEqual(list(self.top.glob("*litefs-*")), [])

    def test_an_export_that_is_cut_damaged_or_interrupted_leaves_the_former_file(self):
        node = self.node().start()
        position = self.write(node, "a.db", TABLE, ROW)
        body = node.request("/export?name=a.db").body
        head = f"HTTP/1.1 200 OK\r\nContent-Length: {len(body)}\r\nLitefs-Position: {position}\r\n\r\n".encode()
        (self.top / "out.db").write_text("last night's")
        for answer, why in ((head + body[:-1] + bytes([body[-1] ^ 1]), "damaged"), (head + body[:4096], "connect"),
                            (b"SSH-2.0\r\n", "does not speak HTTP"), (head, "interrupted")):
            port = new_port()
            with socket.create_server(("127.0.0.1", port)) as server:
                export = self.begin(None, "export", "-url", f"http://127.0.0.1:{port}", "-name", "a.db", "out.db")
                connection = self.enterContext(server.accept()[0])
            connection.sendall(answer)
            export.terminate() if why == "interrupted" else connection.shutdown(socket.SHUT_WR)
            self.assertIn(why, self.finish(export, 1)[1])
            self.assertEqual([file.read_text() for file in self.top.glob("out.db*")], ["last night's"])


class Doctor(CommandCase):
    def findings(self, node, *words, **options):
        """As lines: `CHECK RESULT: FINDING`."""
        doctor = self.begin(node, "doctor", "--json", *words, **options)
        found = json.loads(doctor.communicate()[0])["findings"]
        self.assertEqual(doctor.returncode, any(one["result"] == "problem" for one in found))
        self.assertEqual([one for one in found if bool(one["advice"]) == (one["result"] == "ok")], [])
        return "\n".join("{check} {result}: {finding}".format(**one) for one in found)

    def finds(self, found, *patterns):
        for pattern in patterns:
            self.assertRegex(found, pattern)

    def test_before_a_start_it_finds_what_would_be_in_the_way(self):
        self.finds(self.findings(None), "configuration warning", "needs no mount")
        self.finds(self.findings(None, "-mount"), "kernel ok")
        node = self.node()
        node.write_config()
        self.finds(self.out(node, "doctor"), "fuse +ok +a trial mount", "-> start it", "\n0 problems")
        self.assertFalse(node.data.exists())
        (node.mount / "stray.db").write_text("data")
        node.data.touch()
        with socket.create_server(("127.0.0.1", node.port)):
            found = self.findings(node, preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_NOFILE, (256, 256)))
        self.finds(found, "mount point problem.*stray.db", "ports problem: http.addr", "limits warning: only 256",
                   "file system problem")
        weak = subprocess.run(["setpriv", "--bounding-set=-sys_admin", "--inh-caps=-all", LITEFS, "doctor", "-mount",
                               "-data", self.top], capture_output=True, text=True)
        self.finds(weak.stdout, "capabilities +problem")
        node.configure(lease={"type": "consul", "consul": {"url": "http://:secret@127.0.0.1:1/x", "key": "k"}})
        node.write_config()
        self.finds(found := self.findings(node), "lease problem: cannot connect to 127.0.0.1:1:")
        self.assertNotIn("secret", found)
        node.configure(data={"retention": "long"}).write_config()
        self.finds(self.findings(node), "configuration problem.*data.retention")

    def test_it_follows_a_cluster_into_trouble(self):
        primary, replica = self.cluster(2)
        self.write(primary, "a.db", TABLE)
        replica.reach(primary, "a.db")
        for node, words in ((replica, ()), (None, ("-url", replica.url))):
            until(lambda: re.search("(?s)node ok.*databases ok: 1 ready.*peers ok.*node0", self.findings(node, *words)))
        second = self.node(lease={"advertise-url": primary.url}).start()
        until(lambda: re.search("peers problem.*a primary as this node is", self.findings(second)))
        primary.kill()
        self.finds(self.findings(primary), "mount point warning.*dead mount", "node warning")
        self.finds(self.findings(None, "-url", primary.url), "node problem")
        until(lambda: re.search("(?s)node problem: node1 has no primary.*peers warning", self.findings(replica)))
        (primary.data / "db/a.db").write_text("overwritten" * 100)
        primary.start()
        until(lambda: "databases problem: a.db is stopped" in self.findings(primary))


main()
