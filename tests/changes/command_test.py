"""`litefs changes`: its output, its cursor, and its webhook."""

import itertools
import json
import os
import re
import select
import shutil
import signal
import socket
import ssl
import subprocess
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from support.case import ServeCase, main
from support.cluster import make_primary, start_all, write
from support.node import CREATE, LIMIT_S, LITEFS, TOP, WAL, insert, until
from support.secured import Authority, new_secret

FEED = {"databases": ["app.db"]}
ONCE = ("changes", "app.db", "-no-follow", "-retry-for", f"{LIMIT_S}s")
LARGE = ("WITH n(i) AS (SELECT 1 UNION ALL SELECT i+1 FROM n LIMIT 300) "
         "INSERT INTO t SELECT i || hex(zeroblob(4000)) FROM n")


def events_of(text):
    return [json.loads(line) for line in text.split("\n")[:-1]]


def inserted(events):
    return [event["after"]["x"] for event in events if event["op"] == "insert"]


class Receive(BaseHTTPRequestHandler):
    """Answers with the server's `status`, or its `refusal` of many events. With None it waits for a hang-up."""

    def do_POST(self):
        events, status = json.loads(self.rfile.read(int(self.headers["Content-Length"]))), self.server.status
        if len(events) > self.server.events_max:
            status = self.server.refusal
        self.server.requests.append((status, self.headers, events))
        if status is None:
            self.rfile.read()
        else:
            self.send_response_only(status)
            self.end_headers()


class Webhook(ThreadingHTTPServer):
    def __init__(self, case, certificate=None):
        super().__init__(("127.0.0.1", 0), Receive)
        self.status, self.requests, self.events_max, self.refusal = 204, [], 100, 413
        self.url = f"http{'s' if certificate else ''}://127.0.0.1:{self.server_port}/hidden-path"
        if certificate:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(certificate["cert-file"], certificate["key-file"])
            self.socket = context.wrap_socket(self.socket, server_side=True)
        threading.Thread(target=self.serve_forever, args=[0.05], daemon=True).start()
        case.addCleanup(case.enterContext(self).shutdown)

    def taken(self):
        return [event for status, _, events in self.requests if status == 204 for event in events]


class Command(ServeCase):
    def begin(self, **sections):
        """A node whose table has the row 1, and a cursor behind that."""
        self.cursor, self.out, self.err = (self.top / name for name in ("cursor", "out", "err"))
        self.primary = self.node(changes=FEED, **sections).start()
        self.primary.sql("app.db", WAL, CREATE, insert(1))
        self.assertEqual(inserted(self.read("-snapshot", "-cursor", self.cursor)), [1])
        return self.primary

    def read(self, *flags):
        return events_of(self.succeeds(self.primary, *ONCE, *flags))

    def fails(self, words, *flags, code=1):
        done = self.primary.litefs(*ONCE, *flags)
        self.assertEqual((done.returncode, done.stdout), (code, ""), done.stderr)
        self.assertIn(words, done.stderr)

    def follow(self, *flags):
        with open(self.out, "a") as out, open(self.err, "a") as err:
            process = self.primary.spawn([LITEFS, "changes", "app.db", "-cursor", self.cursor, *flags],
                                         stdout=out, stderr=err, cwd=self.primary.directory)
        self.addCleanup(self.enterContext(process).kill)
        return process

    def problems(self):
        return str([event["what"] for event in self.primary.status()["timeline"] if event["lasts"]])

    def until_delivered(self):
        position = self.primary.output("position", "app.db")
        until(lambda: self.cursor.read_text() == position + "\n")

    def test_each_row_is_printed_once_through_restarts_of_the_node_and_the_command(self):
        node, values = self.begin(security={"secret": new_secret()}), itertools.count(2)
        for end, flags in ((node.stop, ()), (node.kill, ("-url", node.url, "-token", node.token("read")))):
            process = self.follow(*flags)
            node.sql("app.db", insert(next(values)))
            self.until_delivered()
            self.fails("another command uses the cursor", "-cursor", self.cursor)
            end()
            node.start().sql("app.db", insert(next(values)))
            self.until_delivered()
            process.terminate()
            self.assertEqual(process.wait(), 128 + signal.SIGTERM)
        self.assertEqual(inserted(events_of(self.out.read_text())), [2, 3, 4, 5])

    def test_nothing_is_printed_of_a_transaction_whose_stream_breaks(self):
        node = self.begin()
        node.sql("app.db", insert(2), LARGE, insert(3))
        whole = self.read("-since", self.cursor.read_text().strip())
        listener = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        process = self.follow(*ONCE[2:], "-url", f"http://127.0.0.1:{listener.getsockname()[1]}")
        for room in (20_000, 1_500_000, 10**9):
            with listener.accept()[0] as client, socket.create_connection(("127.0.0.1", node.port)) as server:
                while room:
                    source = select.select([client, server], [], [])[0][0]
                    part = source.recv(min(room, 65536))
                    (server if source is client else client).sendall(part)
                    room = part and room - len(part)
        self.assertEqual((process.wait(), len(inserted(whole))), (0, 302))
        self.assertTrue(events_of(self.out.read_text()) == whole)

    def test_a_cursor_that_is_missing_damaged_or_too_old_skips_nothing(self):
        node = self.begin()
        good = self.cursor.read_text().strip()
        node.sql("app.db", insert(2))
        for damaged in ("", "\0" * 34, good[:16], good[:-1]):
            self.cursor.write_text(damaged)
            self.fails("has no position", "-cursor", self.cursor, "-since", good)
        self.cursor.unlink()
        self.fails("does not exist; say where to begin", "-cursor", self.cursor)
        for rows in ([2], []):
            self.assertEqual(inserted(self.read("-cursor", self.cursor, "-since", good)), rows)
        self.fails("(409 from the node); -snapshot", "-since", good[:17] + "1" * 16)
        node.stop()
        shutil.rmtree(node.data / "changes")
        node.start()
        self.cursor.write_text(good)
        self.fails("(410 from the node); -snapshot", "-cursor", self.cursor)
        done = node.litefs(*ONCE, "-cursor", self.cursor, "-snapshot")
        self.assertEqual(inserted(events_of(done.stdout)), [1, 2])
        self.assertIn(f"cannot resume after {good}", done.stderr)

    def test_mistakes_and_a_full_output_are_named_and_leave_the_cursor(self):
        node = self.begin()
        node.sql("app.db", insert(2))
        for words, *flags in (("neither json", "-format", "xml"), ("TXID/CHECKSUM", "-since", "2"),
                              ("needs -cursor", "-post", node.url), ("must begin with http", "-post", "hook")):
            self.fails(words, *flags, code=2)
        self.fails("No such file", "-snapshot", "-cursor", self.top / "absent/cursor")
        self.assertIn("changes.databases", node.litefs("changes", "other.db").stderr)
        with open("/dev/full", "w") as full:
            done = node.litefs(*ONCE, "-cursor", self.cursor, capture_output=False, stdout=full, stderr=subprocess.PIPE)
        self.assertIn("standard output cannot be written", done.stderr)
        self.assertEqual(inserted(self.read("-cursor", self.cursor)), [2])

    def test_debezium_has_exact_values(self):
        node, name = self.begin(), 'o","before":{,"sql":'
        row = {"blob": "ab", "after": "AP8Q", "i": -2**63, "r": 0.1 + 0.2, "s": '}{"blob":"00"}\n\\', "e": ""}
        node.sql("app.db", f"CREATE TABLE [{name}](blob, after, i, r, s, e)", insert(2),
                 f"INSERT INTO [{name}] VALUES('ab', x'00ff10', {row['i']}, 0.1+0.2, '{row['s']}', x'')")
        flags = ("-format", "debezium", "-table", "o*", "-table", "absent")
        self.assertEqual([(e["op"], e["after"], e["source"]["snapshot"]) for e in self.read(*flags, "-snapshot")],
                         [("t", None, "true"), ("r", row, "true")])
        self.assertEqual([e["op"] for e in self.read(*flags, "-snapshot", "-skip-truncates")], ["r"])
        node.sql("app.db", f"UPDATE [{name}] SET i = ~i", f"DELETE FROM [{name}]", f"DROP TABLE [{name}]")
        events, new = self.read(*flags, "-cursor", self.cursor), row | {"i": 2**63 - 1}
        self.assertEqual([(e["op"], e["before"], e["after"]) for e in events],
                         [("t", None, None), ("c", None, row), ("u", row, new), ("d", new, None), ("t", None, None)])
        self.assertEqual({(e["source"]["db"], e["source"]["table"]) for e in events}, {("app.db", name)})
        self.assertEqual(events[-1]["source"]["position"], node.position("app.db"))
        self.assertAlmostEqual(events[-1]["source"]["ts_ms"], events[-1]["ts_ms"], delta=LIMIT_S * 1000)

    def test_debezium_has_the_defaults_of_added_columns_in_the_next_change(self):
        self.begin().sql("app.db", "ALTER TABLE t ADD a DEFAULT x'00ff10'", "ALTER TABLE t ADD b DEFAULT '}'",
                         "INSERT INTO t(x) VALUES(2), (3)")
        events = self.read("-cursor", self.cursor, "-format", "debezium")
        self.assertEqual([(e["op"], e.get("defaults")) for e in events], [("c", {"a": "AP8Q", "b": "}"}), ("c", None)])

    def test_the_cursor_moves_only_when_the_webhook_has_taken_the_rows(self):
        node, hook = self.begin(), Webhook(self)
        node.environment["LITEFS_POST_TOKEN"] = "hidden-token"
        before, hook.status = self.cursor.read_text(), 500
        node.sql("app.db", insert(2))
        process = self.follow("-post", hook.url, "-timeout", "1s")
        for hook.status, words in ((500, "status 500"), (302, "status 302"), (None, "no answer in time")):
            until(lambda: words in self.err.read_text())
        until(lambda: "a webhook does not take" in self.problems())
        self.assertEqual(node.request("/databases/app.db/changes", method="POST").status, 400)
        process.kill()
        process.wait()
        hook.status = 400
        self.fails("status 400", "-cursor", self.cursor, "-post", hook.url, "-retry-for", "200ms")
        self.assertEqual(self.cursor.read_text(), before)
        self.follow("-post", hook.url, "-table", "t", "-timeout", f"{LIMIT_S}s")
        node.sql("app.db", *map(insert, range(3, 30)), "CREATE TABLE other(x)")
        hook.status = 204
        self.until_delivered()
        self.assertEqual(inserted(hook.taken()), list(range(2, 30)))
        self.assertEqual([event["op"] for event in hook.taken()], ["insert", "commit"] * 28)
        self.assertEqual({headers["Authorization"] for _, headers, _ in hook.requests}, {"Bearer hidden-token"})
        self.assertNotIn("hidden", self.err.read_text())
        until(lambda: "webhook" not in self.problems())

    def test_a_large_transaction_is_posted_in_parts_to_a_server_that_is_verified(self):
        node, certificate = self.begin(), Authority(self.top / "authority").issue("hook")
        hook = Webhook(self, certificate)
        node.sql("app.db", insert(2), LARGE, insert(3))
        flags = ("-cursor", self.cursor, "-post", hook.url, "-timeout", f"{LIMIT_S}s")
        self.fails("certificate", *flags)
        node.environment |= {"SSL_CERT_FILE": certificate["ca-file"], "LITEFS_POST_TOKEN": "Basic YTpi"}
        self.read(*flags)
        held, sizes = [], []
        for _, headers, events in hook.requests:
            held += events
            first, last, total = map(int, re.split("[-/]", headers["Litefs-Events"]))
            self.assertEqual((held[first - 1:], last, headers["Authorization"]), (events, len(held), "Basic YTpi"))
            self.assertLess(int(headers["Content-Length"]), 100 << 10)
            if last == total:
                held, sizes = [], [*sizes, total]
        self.assertEqual(sizes, [2, 301, 2])
        self.assertTrue(inserted(hook.taken()) == [x for x, in node.sql("app.db", "SELECT x FROM t WHERE rowid > 1")])

    def test_requests_shrink_until_the_webhook_can_take_them(self):
        node, hook = self.begin(), Webhook(self)
        flags = ("-cursor", self.cursor, "-post", hook.url, "-batch", "16")
        before, hook.events_max = self.cursor.read_text(), 0
        node.sql("app.db", "BEGIN", *map(insert, range(2, 30)), "COMMIT", *map(insert, range(30, 50)))
        self.fails("413 to a single event", *flags)
        self.assertEqual([len(events) for _, _, events in hook.requests], [16, 8, 4, 2, 1])
        for hook.refusal in (413, None):
            hook.requests, hook.events_max = [], 10
            self.cursor.write_text(before)
            self.read(*flags, "-timeout", "1s")
            self.assertEqual(list(dict.fromkeys(inserted(hook.taken()))), list(range(2, 50)))

    def test_old_rows_do_not_pass_for_new_ones(self):
        node = self.begin()
        node.sql("app.db", "CREATE TABLE u(x)", "BEGIN", "ALTER TABLE t RENAME x TO y", "INSERT INTO u VALUES(5)",
                 "COMMIT", insert(2))
        events = self.read("-cursor", self.cursor, "-format", "debezium")
        self.assertCountEqual([(event["op"], event["after"]) for event in events if event["after"]],
                              [("r", {"y": 1}), ("c", {"x": 5}), ("c", {"y": 2})])
        node.stop()
        for copy in node.data.glob("changes/app.db/shadow-*"):
            copy.write_bytes(bytes(copy.stat().st_size))
        node.sql("app.db", insert(3))  # so the database no longer has the state of the copy
        node.start()
        self.fails("has lost the changes after", "-cursor", self.cursor)
        self.assertEqual(self.read("-cursor", self.cursor, "-snapshot")[0], {"op": "snapshot"})

    def test_a_receiver_is_told_of_a_failover_that_has_lost_the_cursor_too(self):
        hook, self.cursor = Webhook(self), self.top / "cursor"
        self.primary, other = self.pair(changes=FEED)
        self.succeeds(other, *ONCE)  # its feed has begun
        fork = self.primary.output("position", "app.db")
        other.stop()
        self.primary.sql("app.db", insert(2))
        flags = ("-since", fork, "-cursor", self.cursor, "-table", "t", "-post", hook.url, "-timeout", f"{LIMIT_S}s")
        self.read(*flags)
        self.primary.stop()
        self.cursor.unlink()
        self.primary = other.configure(lease={"candidate": True, "advertise-url": other.url}).start()
        other.write("app.db", "CREATE TABLE unwanted(x)", insert(3))
        self.read(*flags)
        lost, told, later = (event for event in hook.taken() if event["op"] == "commit")
        self.assertEqual([commit.get("failover") for commit in (lost, told, later)], [None, True, None])
        self.assertEqual(told["position"][:16], lost["position"][:16])
        [envelope] = self.read("-since", fork, "-table", "t", "-format", "debezium")
        self.assertEqual(envelope["source"]["failover"], int(lost["position"][:16], 16))

    def test_a_report_of_a_failing_webhook_ends_with_the_role(self):
        nodes = start_all([node.configure(changes=FEED) for node in self.cluster(3, "raft", start=False)])
        self.primary = write(nodes, "app.db", "CREATE TABLE IF NOT EXISTS t(x)")
        until(lambda: self.primary.json("/changes")["feeds"])
        until(lambda: self.primary.request("/databases/app.db/changes?failing=true", "POST").status == 200
              and "webhook" in self.problems())
        make_primary(next(node for node in nodes if node is not self.primary))
        until(lambda: "webhook" not in self.problems())

    def test_a_sender_that_cannot_start_is_a_problem(self):
        self.begin()
        self.cursor.unlink()
        self.fails("say where to begin", "-cursor", self.cursor, "-post", Webhook(self).url)
        until(lambda: "a webhook does not take" in self.problems())

    def test_a_sender_goes_on_where_another_has_left_the_cursor(self):
        node, hook = self.begin(), Webhook(self)

        def move_cursor(position):
            (self.top / "moved").write_text(position + "\n")
            (self.top / "moved").replace(self.cursor)
        node.sql("app.db", insert(2))
        earlier = node.output("position", "app.db")
        node.sql("app.db", insert(3))
        self.follow("-post", hook.url)
        self.until_delivered()
        move_cursor(earlier)
        self.until_delivered()
        self.assertEqual(inserted(hook.taken()), [2, 3, 3])

        move_cursor(earlier)  # as a replica undoes each change
        node.sql("app.db", insert(4))
        self.until_delivered()
        hook.status = 503
        node.sql("app.db", insert(5))
        until(lambda: "status 503" in self.err.read_text())
        move_cursor(node.output("position", "app.db"))
        until(lambda: self.err.read_text().count("another sender has moved the cursor") == 2)
        hook.status = 204
        node.sql("app.db", insert(6))
        self.until_delivered()
        self.assertEqual(inserted(hook.taken()), [2, 3, 3, 4, 6])

    def test_one_sender_stands_back_while_two_containers_overlap(self):
        hook = Webhook(self)

        def container(name):
            node = self.node()
            site = self.top / name
            site.mkdir()
            node.data, node.database, node.cursor = site / ".litefs", site / "app.db", site / "cursor"
            start = ['sqlite3 "$1" ".timeout 60000" "$2"; exec "$0" changes app.db -data "$3" -snapshot -cursor "$4" '
                     '-post "$5"', LITEFS, node.database, f"{WAL}; {CREATE}", node.data, node.cursor, hook.url]
            node.command = lambda _: [LITEFS, "replicate", "-changes", "-app-dir", site, f"file://{self.top}/backup",
                                      "--", "sh", "-c", *start]
            node.environment = {"LITEFS_ENVIRONMENT": "production"}
            node.start(wait=False)
            until(node.cursor.exists)
            return node

        def add(node, row):
            subprocess.run([LITEFS, "run", "-data", node.data, "--", "sqlite3", node.database, ".timeout 60000",
                            insert(row)], check=True)
            until(lambda: row in inserted(hook.taken()))
        old = container("old")
        add(old, 1)
        subprocess.run([LITEFS, "backup", "sync", "-data", old.data], check=True, capture_output=True)
        new = container("new")
        rows = itertools.count(2)
        until(lambda: add(old, next(rows)) or new.logged("another sender has moved the cursor"))
        for node in new, old, new:
            add(node, next(rows))
        old.end(signal.SIGTERM)
        add(new, last := next(rows))
        self.assertEqual(list(dict.fromkeys(inserted(hook.taken()))), list(range(1, last + 1)))

    def test_replicate_has_a_flag_for_the_feed(self):
        database = self.plain_file(WAL, CREATE, insert(1)).rename(self.top / "app.db")
        done = subprocess.run([LITEFS, "replicate", "-changes", database, f"file://{self.top}/backup", "--", LITEFS,
                               *ONCE, "-snapshot"], cwd=self.top, capture_output=True, text=True)
        self.assertEqual((done.returncode, inserted(events_of(done.stdout))), (0, [1]), done.stderr)

    def test_the_next_primary_goes_on_at_the_replicated_cursor_as_the_guide_says(self):
        hook = Webhook(self)
        script = re.search(r"(?s)```sh\n(#!.*?)```", (TOP / "docs/develop/changes.md").read_text())[1]
        script = script.replace("https://search.example/rows", hook.url).replace("./app", "sleep 1h")
        old, new = nodes = self.cluster(2, start=False, changes=FEED)
        for node in nodes:
            files = node.directory / "files"
            files.mkdir()
            own_script = script.replace("/var/lib/app", str(files)).replace("/etc/litefs.yml", str(node.config_file))
            (node.directory / "start").write_text(own_script)
            node.environment["PATH"] = f"{os.path.dirname(LITEFS)}:{os.environ['PATH']}"
            node.configure(files={"dir": str(files)}, exec=[{"cmd": f"sh {node.directory}/start", "if-primary": True}])
        start_all(nodes)
        old.sql("app.db", WAL, CREATE)
        new.reach(old, "app.db")
        self.succeeds(new, *ONCE)  # its feed has begun
        old.sql("app.db", insert(1))
        cursor, position = new.directory / "files/search.cursor", old.output("position", "app.db")
        until(lambda: cursor.exists() and cursor.read_text().strip() == position)
        hook.status = 503
        old.sql("app.db", insert(2))
        make_primary(new)
        hook.status = 204
        new.sql("app.db", insert(3))
        until(lambda: 3 in inserted(hook.taken()))
        self.assertEqual(inserted(hook.taken()), [1, 2, 3])


main()
