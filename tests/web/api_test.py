"""The HTTP API on a node's port (docs/reference/http-api.md), and what LiteFS's clients rely on there."""

import contextlib
import http.client
import json
import re
import socket
import sqlite3
import subprocess
import threading

from support import openapi
from support.case import Case, main
from support.node import request, until

TABLE, ROW = "CREATE TABLE t(v)", "INSERT INTO t VALUES(randomblob(100))"
TX = (r'\{"type":"tx","db":"app.db","data":\{"txID":"%s","postApplyChecksum":"%s","pageSize":4096,"commit":2,'
      r'"timestamp":"20\d\d-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z"\}\}\n')


def txid_of(node, database="app.db"):
    return int(node.position(database)[:16], 16)


class Api(Case):
    def ask(self, node, path, status=200, method="GET", **more):
        """Each answer is held against the OpenAPI file."""
        response = node.request(path, method, **more)
        self.assertEqual(response.status, status, f"{path}: {response.text}")
        openapi.check(method, path, response)
        return response

    def begin(self, node, path, method="GET", body=None):
        connection = http.client.HTTPConnection("127.0.0.1", node.port)
        self.addCleanup(connection.close)
        connection.request(method, path, body)
        return connection

    def follow(self, node, query=""):
        events = self.begin(node, "/events" + query).getresponse()
        self.assertEqual(events.status, 200)
        events.init = events.readline()
        return events

    def event(self, events, kind="tx"):
        while True:
            event = json.loads(events.readline())
            openapi.check_schema("Event", event)
            if event["type"] == kind:
                return event

    def txids(self, events, last):
        found = []
        while last not in found[-1:]:
            found.append(int(self.event(events)["data"]["txID"], 16))
        return found


class Paths(Api):
    def test_info_is_that_of_litefs_byte_for_byte(self):
        primary, replica = self.cluster(2)
        cluster = "LFSC" + primary.status()["cluster_id"].upper()
        for node in (primary, replica):
            response = self.ask(node, "/info")
            info = {"clusterID": cluster, "isPrimary": node is primary, "candidate": node is primary,
                    "path": str(node.data), "primary": {"hostname": "node0"}}
            self.assertEqual(response.text, json.dumps(info, indent=2) + "\n")
            self.assertEqual(response.getheader("Litefs-Id"), node.status()["node_id"].upper())
            self.assertEqual(response.getheader("Litefs-Cluster-Id"), cluster)

    def test_a_new_replica_is_not_ready_before_it_knows_its_cluster(self):
        primary, replica = self.cluster(2, start=False)
        replica.start(wait=False).until_logged("no connection to the primary")
        (replica.data / "node.new").mkdir()  # so the file "node" cannot be replaced
        primary.start()
        replica.until_logged("cannot note a change")
        self.assertRegex(replica.status()["waits_for"], "the cluster's id|the primary, ")
        (replica.data / "node.new").rmdir()
        until(replica.is_ready)
        self.assertEqual(replica.json("/info")["clusterID"], primary.json("/info")["clusterID"])

    def test_each_operation_of_the_openapi_file_answers_as_it_says(self):
        nodes = self.cluster(2, fuse={"other-files": "local"})
        nodes[0].sql("app.db", TABLE)
        nodes[1].reach(nodes[0], "app.db")
        self.assertEqual(nodes[0].json("/openapi.json"), openapi.DOCUMENT)
        for node in nodes:
            for template, operations in openapi.DOCUMENT["paths"].items():
                path = template.replace("{name}", "app.db")
                refused = node.request(path, "PUT")
                self.assertEqual((refused.status, refused.text), (405, "method not allowed\n"))
                self.assertEqual(set(refused.getheader("Allow").lower().split(", ")) - {"head"}, set(operations))
                for method in operations if path not in ("/events", "/promote") else ():
                    openapi.check(method, path, node.request(path, method.upper()))
            self.assertEqual(node.json("/status").keys(), node.status().keys())
            self.assertEqual(node.json("/status")["local_files"]["files"], 0)
        self.assertEqual(nodes[0].request("/nothing").text, "404 page not found\n")
        self.assertEqual(nodes[0].request("/events", "HEAD").status, 200)
        self.assertIn("primary", self.ask(nodes[0], "/halt?name=app.db&id=1", 501, "POST").text)

    def test_databases_are_listed_in_pages_and_found_by_any_name(self):
        node = self.node().start()
        (node.mount / "a").mkdir()
        for name in ("a/wait", "b +%.db", "c.db"):
            node.sql(name, TABLE)
        for query, total, names in (("", 3, ["a/wait", "b +%.db", "c.db"]), ("match=*.db&offset=1", 2, ["c.db"]),
                                    ("limit=1", 3, ["a/wait"]), ("offset=9", 3, [])):
            listed = json.loads(self.ask(node, "/databases?" + query).body)
            self.assertEqual((listed["total"], [each["name"] for each in listed["databases"]]), (total, names))
        self.assertEqual(node.json("/databases/a%2Fwait")["name"], "a/wait")
        self.assertEqual(node.json("/databases/b%20+%25.db")["name"], "b +%.db")
        self.assertIn("limit", self.ask(node, "/databases?limit=-1", 400).text)
        self.ask(node, "/databases/none", 404)
        with contextlib.closing(node.connect("c.db")) as writer:
            writer.execute("PRAGMA journal_mode=WAL")
            for _ in range(20):
                writer.execute(ROW)
                self.assertEqual(node.json("/databases/c.db")["position"], node.position("c.db"))

    def test_a_wait_ends_when_the_transaction_can_be_read(self):
        primary, replica = self.cluster(2)
        waiting = self.begin(replica, "/databases/app.db/wait?txid=2&timeout=1h")
        self.begin(replica, "/databases/app.db/wait?txid=2&timeout=1h").close()
        self.begin(replica, "/databases/never/wait?txid=2&timeout=1h")
        primary.sql("app.db", TABLE)
        self.ask(replica, "/databases/app.db/wait?txid=2&timeout=20ms", 504)
        primary.sql("app.db", ROW)
        self.assertEqual(json.load(waiting.getresponse())["position"], primary.position("app.db"))
        self.assertEqual(replica.sql("app.db", "SELECT count(*) FROM t"), [(1,)])
        self.ask(replica, "/databases/app.db/wait?timeout=0&txid=" + primary.position("app.db"))
        for txid in (1, 2):
            self.ask(primary, f"/databases/app.db/wait?txid={txid}/1234", 409)
        for query in ("", "txid=x", "txid=1&timeout=soon", "txid=1&timeout=2h"):
            self.ask(replica, "/databases/app.db/wait?" + query, 400)
        replica.stop()

    def test_readiness_follows_role_and_lag(self):
        primary, replica = self.cluster(2, start=False)
        until(replica.start(wait=False).status)
        until(lambda: replica.request("/healthz").status == 200)
        self.ask(replica, "/readyz", 503)
        primary.start()
        until(lambda: replica.request("/readyz?max-lag=1h").status == 200)
        until(lambda: primary.request("/readyz?role=primary&max-lag=0").status == 200)
        self.ask(replica, "/readyz?role=primary", 503)
        self.ask(replica, "/readyz?role=king", 400)
        primary.stop()
        until(lambda: replica.request("/readyz?max-lag=100ms").status == 503)
        self.ask(replica, "/readyz")

    def test_a_lost_state_is_shown_until_it_is_removed(self):
        old, new = self.cluster(2)
        old.sql("app.db", TABLE)
        new.reach(old, "app.db")
        new.stop()
        old.sql("app.db", ROW)
        alone = old.position("app.db")
        old.stop()
        new.configure(lease={"primary-wait": "0"}).start()
        self.assertEqual(new.litefs("promote", "--force", "-data", new.data).stderr, "")
        new.sql("app.db", ROW)
        old.start()
        lost = until(lambda: json.loads(self.ask(old, "/databases/app.db").body)["lost"])
        self.assertEqual([state["position"] for state in lost], [alone])
        old.reach(new, "app.db")
        self.assertTrue(self.event(self.follow(old, "?since=app.db:" + alone))["data"]["gap"])
        for file in (old.data / "meta/app.db/lost").iterdir():
            file.unlink()
        self.assertEqual(old.json("/databases")["databases"][0]["lost"], [])

    def test_control_can_be_kept_from_other_hosts_and_is_kept_from_other_sites(self):
        subprocess.run(["ip", "address", "add", "192.0.2.1/32", "dev", "lo"], check=True)
        for control, near, far in (("all", 400, 400), ("local", 400, 403), ("none", 403, 403)):
            node = self.node()
            node.configure(http={"addr": f":{node.port}", "control": control}, security={"insecure": True}).start()
            for method, path in (("GET", "/export"), ("POST", "/import"), ("POST", "/handoff")):
                self.ask(node, path, near, method)
                self.assertEqual(request(node.port, path, method, host="192.0.2.1").status, far)
            self.ask(node, "/promote", 403, "POST", headers={"Origin": "http://example.com"})
            self.assertEqual(request(node.port, "/info", host="192.0.2.1").status, 200)
            node.sql("app.db", TABLE)
            for words in ("promote",), ("export", "app.db", "copy.db"), ("verify",), ("delete", "app.db"):
                node.output(*words)

    def test_no_page_exports_through_a_browser_and_programs_do_by_any_host_name(self):
        node = self.node().start()
        node.sql("app.db", TABLE)
        browser = {"User-Agent": "Mozilla/5.0 (X11; Linux x86_64)", "Accept-Language": "en"}
        for status, host, headers in ((403, "other.example:1", browser),
                                      (403, "other.example", {"Sec-Fetch-Site": "same-origin"}),
                                      (403, "localhost", {"Sec-Fetch-Site": "cross-site"}),
                                      (200, "other.example", {"User-Agent": "curl/7.88.1"}),
                                      (200, "other.example", {"User-Agent": "Mozilla/5.0 PowerShell/7.4"}),
                                      (200, "other.example", {"Accept-Language": "*", "Sec-Fetch-Mode": "cors"}),
                                      (200, "other.example", {**browser, "Sec-Fetch-Site": "none"}),
                                      *((200, own, browser) for own in ("10.0.0.1:1", "[::1]:1", "localhost", "NODE0"))):
            self.ask(node, "/export?name=app.db", status, headers={"Host": host, **headers})
        self.ask(node, "/status", headers={"Host": "other.example", **browser})

    def test_a_client_that_ends_its_side_gets_its_answers(self):
        node = self.node().start()
        node.sql("app.db", TABLE)
        paths = [b"/metrics", b"/status", b"/databases/app.db", b"/export?name=app.db", b"/healthz"]
        for asked in [paths, *([path] for path in paths)]:
            with socket.create_connection(("127.0.0.1", node.port)) as client, client.makefile("rb") as answers:
                client.sendall(b"".join(b"GET %s HTTP/1.1\r\nHost: x\r\n\r\n" % path for path in asked))
                client.shutdown(socket.SHUT_WR)
                text = answers.read()
            self.assertEqual((text.count(b"HTTP/1.1 200 OK"), text.count(b" GMT\r\n")), (len(asked), len(asked)))

    def test_the_local_socket_tells_the_status_while_a_stop_waits_for_the_backup(self):
        store = self.top / "store"
        node = self.node(backup={"url": f"file://{store}", "stop-timeout": "10m"}, durability={"level": "async"})
        node.start().sql("app.db", TABLE)
        node.output("backup", "sync", "-timeout", "10m")
        store.rename(self.top / "elsewhere")
        store.touch()
        node.sql("app.db", ROW)
        node.process.terminate()
        until(lambda: "is stopping" in node.litefs("list").stderr)
        self.assertEqual([database["name"] for database in node.status()["databases"]], ["app.db"])
        node.kill()

    def test_silent_connections_keep_neither_clients_nor_replicas_out(self):
        primary, replica = self.cluster(2, start=False)
        primary.start()
        for _ in range(200):
            self.addCleanup(socket.create_connection(("127.0.0.1", primary.port)).close)
        self.ask(primary, "/healthz")
        replica.start()


class Events(Api):
    def test_events_are_those_of_litefs_byte_for_byte(self):
        primary, replica = nodes = self.cluster(2)
        streams = [self.follow(node) for node in nodes]
        self.assertEqual(streams[0].init, b'{"type":"init","data":{"isPrimary":true}}\n')
        self.assertEqual(streams[1].init, b'{"type":"init","data":{"isPrimary":false,"hostname":"node0"}}\n')
        for statement in (TABLE, ROW):
            primary.sql("app.db", statement)
            for events in streams:
                self.assertRegex(events.readline().decode(), TX % tuple(primary.position("app.db").split("/")))
        self.assertEqual(self.ask(replica, "/promote", 200, "POST").body, b"")
        for events, word in zip(streams, (b'false,"hostname":"node1"', b"true")):
            line = b'{"type":"primaryChange","data":{"isPrimary":%s}}\n' % word
            self.assertIn(line, iter(events.readline, b""))
        self.assertTrue(self.ask(replica, "/handoff?nodeID=nobody", 500, "POST").text.startswith("cannot handoff: "))
        path = "/handoff?nodeID=" + primary.request("/info").getheader("Litefs-Id")
        until(lambda: replica.request(path, "POST").status == 200 or primary.json("/info")["isPrimary"])
        self.assertTrue(primary.json("/info")["isPrimary"])

    def test_each_transaction_comes_once_and_in_order_to_a_client_that_resumes_beside_a_writer(self):
        primary, replica = self.cluster(2)
        primary.sql("app.db", TABLE, "PRAGMA journal_mode=WAL")
        replica.reach(primary, "app.db")
        primary.sql("app.db", "PRAGMA synchronous=OFF", *[ROW] * 1200)
        last = txid_of(primary) + 500
        writer = threading.Thread(target=primary.sql, args=("app.db", *[ROW] * 500))
        writer.start()
        streams = [self.follow(node, "?match=app*&since=app.db:2") for node in (primary, replica) * 2]
        primary.sql("other.db", TABLE)
        writer.join()
        (primary.mount / "other.db").unlink()
        for events in streams:
            self.assertEqual(self.txids(events, last), list(range(3, last + 1)))
        (primary.mount / "app.db").unlink()
        for events in streams:
            self.assertEqual(self.event(events)["data"]["commit"], 0)
        self.ask(primary, "/events?since=app.db", 400)

    def test_a_client_that_is_ahead_of_a_replica_gets_nothing_twice(self):
        primary, replica = self.cluster(2)
        primary.sql("app.db", TABLE)
        replica.reach(primary, "app.db")
        events, new = (self.follow(replica, f"?match={name}&since={name}:3") for name in ("app.db", "new.db"))
        primary.sql("app.db", *[ROW] * 4)
        primary.sql("new.db", TABLE, *[ROW] * 4)
        for stream in events, new:
            first = self.event(stream)["data"]
            if "gap" not in first:  # else the machine is so slow that the replica has taken the client's state for lost
                self.assertEqual((int(first["txID"], 16), self.txids(stream, 5)), (4, [5]))

    def test_a_client_is_told_where_the_cluster_has_lost_what_it_has_seen(self):
        nodes = self.cluster(2)
        nodes[0].sql("app.db", TABLE)
        nodes[1].reach(nodes[0], "app.db")
        for events in [self.follow(node, "?since=app.db:ff&since=gone.db:1") for node in nodes]:
            told = [self.event(events)["data"] for _ in range(2)]
            self.assertEqual([(int(data["txID"], 16), data["commit"], data["gap"]) for data in told],
                             [(1, 2, True), (0, 0, True)])

    def test_nothing_is_missed_over_a_restart_however_many_follow_other_databases(self):
        node = self.node().start()
        events, *_ = (self.follow(node, "?match=" + name) for name in ["app.db"] + ["other"] * 100)
        node.sql("app.db", "PRAGMA synchronous=OFF", TABLE, *[ROW] * 249)
        self.assertEqual(self.txids(events, 250), list(range(1, 251)))
        node.sql("app.db", ROW, ROW)
        node.stop()
        self.assertEqual(len(events.read().splitlines()), 2)
        node.start(wait=False)
        while events.isclosed() or events.status != 200:
            with contextlib.suppress(ConnectionError):
                events = self.begin(node, "/events?since=app.db:fa").getresponse()
        self.assertEqual(self.txids(events, 252), [251, 252])

    def test_many_clients_of_a_busy_database_get_its_last_position_and_are_told_of_gaps(self):
        node = self.node().start()
        node.sql("app.db", TABLE, "PRAGMA journal_mode=WAL")
        seen = txid_of(node)
        streams = [self.follow(node) for _ in range(100)]
        node.sql("app.db", "PRAGMA synchronous=OFF", *[ROW] * 2000)
        last = txid_of(node)
        while seen != last:
            data = self.event(streams[-1])["data"]
            before, seen = seen, int(data["txID"], 16)
            self.assertEqual(data.get("gap", False), seen != before + 1)
        node.stop()


class Transfers(Api):
    def image(self, rows, page_size=4096):
        with contextlib.closing(sqlite3.connect(":memory:")) as database:
            database.execute(f"PRAGMA page_size={page_size}")
            database.executescript(f"{TABLE}; WITH RECURSIVE n(i) AS (SELECT 1 UNION SELECT i + 1 FROM n LIMIT {rows}) "
                                   "INSERT INTO t SELECT randomblob(10000) FROM n")
            return database.serialize()

    def rows_of(self, image):
        with contextlib.closing(sqlite3.connect(":memory:")) as database:
            database.deserialize(image)
            self.assertEqual(database.execute("PRAGMA integrity_check").fetchall(), [("ok",)])
            return database.execute("SELECT v FROM t").fetchall()

    def wait_tidy(self, node):
        until(lambda: not list(node.data.glob("transfer/*")))

    def test_what_is_imported_on_the_primary_is_exported_on_a_replica(self):
        primary, replica = self.cluster(2)
        for image, is_chunked in ((self.image(600), False), (self.image(3), True)):
            body = iter([image[:5], image[5:]]) if is_chunked else image
            self.assertEqual(self.ask(primary, "/import?name=-a.db", 200, "POST", body=body).body, b"")
            replica.reach(primary, "-a.db")
            exported = self.ask(replica, "/export?name=-a.db")
            self.assertTrue(self.rows_of(exported.body) == self.rows_of(image))
            self.assertEqual(exported.getheader("Litefs-Position"), primary.position("-a.db"))
        self.assertIn("node0", self.ask(replica, "/import?name=b.db", 503, "POST", body=b"").text)
        self.assertEqual(self.ask(replica, "/export", 400).text, "name required\n")
        self.assertEqual(self.ask(replica, "/export?name=none", 404).text, "database not found\n")
        self.ask(primary, "/import?name=../node", 400, "POST", body=b"")
        for node in (primary, replica):
            self.wait_tidy(node)

    def test_an_import_that_is_cut_or_no_database_changes_nothing(self):
        node = self.node().start()
        node.sql("app.db", TABLE, ROW)
        position, image = node.position("app.db"), self.image(20)
        for body in (b"", b"hello" * 1000, image[:-4096], image[:-1], image[:100], image[:4096] + bytes(len(image) - 4096),
                     image[:47] + b"\x09" + image[48:]):
            self.assertNotIn("transfer", self.ask(node, "/import?name=app.db", 400, "POST", body=body).text)
        (node.mount / "folder").mkdir()
        for name in "none/a.db", "app.db/a.db", "folder":
            self.assertIn("directory", self.ask(node, "/import?name=" + name, 400, "POST", body=image).text)
        self.ask(node, "/import?name=app.db", 507, "POST", headers={"Content-Length": str(1 << 60)})
        for _ in range(4):
            self.wait_tidy(node)
            with socket.create_connection(("127.0.0.1", node.port)) as client:
                client.sendall(b"POST /import?name=app.db HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n%s"
                               % (len(image) + 1, image))
                until(lambda: [file for file in node.data.glob("transfer/*") if file.stat().st_size == len(image)])
                self.assertIn("another import", self.ask(node, "/import?name=b.db", 503, "POST").text)
        self.wait_tidy(node)
        self.assertEqual(node.position("app.db"), position)

    def indexed_image(self, rows, value):
        """A file whose check must compute that value for each row. The value may use the column n, which is 0."""
        with contextlib.closing(sqlite3.connect(":memory:")) as database:
            database.executescript(f"""CREATE TABLE u(n); CREATE INDEX i ON u(n * 0);
                WITH RECURSIVE c(i) AS (SELECT 1 UNION SELECT i + 1 FROM c LIMIT {rows}) INSERT INTO u SELECT 0 FROM c;
                PRAGMA writable_schema=ON;
                UPDATE sqlite_schema SET sql = 'CREATE INDEX i ON u(0 * length({value}))' WHERE name = 'i'""")
            return database.serialize()

    def test_the_check_of_an_import_has_a_memory_limit(self):
        node, small = self.node().start(), "hex(zeroblob(400000 + n))"
        self.ask(node, "/import?name=app.db", 200, "POST", body=self.indexed_image(1, small))
        many = small
        for _ in range(6):
            many = f"max({', '.join([small] * 100)}, {many})"
        for value in "hex(zeroblob(30000000 + n))", many:
            refused = self.ask(node, "/import?name=app.db", 400, "POST", body=self.indexed_image(1, value))
            self.assertIn("needs more memory", refused.text)

    def test_the_check_of_an_import_ends_when_its_client_leaves(self):
        node = self.node().start()
        # Each row takes a part of a second, and all of them take hours.
        slow = self.indexed_image(50_000, "instr(hex(zeroblob(60000 + n)), hex(zeroblob(30000)) || 1)")
        with contextlib.closing(self.begin(node, "/import?name=app.db", "POST", slow)):
            until(lambda: (node.data / "import/lock").exists())
        until(lambda: node.logged("import failed"))
        self.assertRegex(node.log.read_text(), "import failed.*interrupted")
        until(lambda: node.request("/import?name=app.db", "POST", self.image(1)).status == 200)

    def test_an_import_that_would_fill_the_disk_is_refused(self):
        node = self.node()
        node.data.mkdir()
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=64m", "small", node.data], check=True)
        self.ask(node.start(), "/import?name=app.db", 507, "POST", body=self.image(1200))
        self.assertFalse((node.mount / "app.db").exists())

    def test_an_import_that_waits_for_a_lock_ends_with_the_role(self):
        old, new = self.cluster(2)
        old.sql("app.db", TABLE, "PRAGMA journal_mode=WAL")
        with contextlib.closing(old.connect("app.db")) as reader:
            reader.execute("SELECT * FROM t").fetchall()  # another page size needs the database alone
            client = self.begin(old, "/import?name=app.db", "POST", self.image(1, page_size=8192))
            until(lambda: "import begins" in old.log.read_text())
            until(lambda: new.request("/promote", "POST").status == 200)
            answer = client.getresponse()
        # On a very slow machine the import has given up before the promotion.
        self.assertRegex(f"{answer.status} {answer.read().decode()}", "^503 (?!.*is in use)|^500 ")

    def test_a_node_stops_while_an_import_waits_for_a_lock_and_an_export_is_not_read(self):
        node = self.node().start()
        self.ask(node, "/import?name=app.db", 200, "POST", body=self.image(1500))
        self.assertEqual(self.begin(node, "/export?name=app.db").getresponse().status, 200)
        position = node.position("app.db")
        with contextlib.closing(node.connect("app.db")) as holder:
            holder.execute("BEGIN IMMEDIATE")
            self.begin(node, "/import?name=app.db", "POST", self.image(1))
            until(lambda: len(re.findall("import begins", node.log.read_text())) == 2)
            node.stop()
        self.assertEqual(node.start().position("app.db"), position)
        self.wait_tidy(node)


main()
