"""Which node's application gets a request, and when: writes go to the primary, and reads see the client's writes."""

import json
import sys
import time

from support.case import main
from support.cluster import primary_of, start_all
from support.node import until
from support.proxied import Browser, ProxyCase, ask, later, seen


def ahead(browser, epochs=0, txids=1):
    """A browser whose first mark is of a write that has not happened."""
    all_s, first, *others = browser.cookies["__litefs"].split("-")
    key, epoch, txid, at_s = first.split(".")
    mark = f"{key}.{int(epoch, 16) + epochs:x}.{int(txid, 16) + txids:x}.{at_s}"
    return Browser({**browser.cookies, "__litefs": "-".join([all_s, mark, *others])})


class Routing(ProxyCase):
    def test_method_and_path_decide_the_node(self):
        primary, replica = self.proxied(2, {"passthrough": ["*.png", "/a/*/b*/b"], "always-forward": "/admin/*"})
        primary.sql("app.db", "CREATE TABLE t(x)")
        for node, requests in ((replica, ["GET /", "HEAD /", "POST /x/y.png?z", "GET /admin/a.png", "PUT /a/1/b/b"]),
                               (primary, ["POST /", "DELETE /", "GET /%61dmin/", "POST /x?.png", "PUT /a/1/b"])):
            for method, path in map(str.split, requests):
                response = ask(replica, path, method)
                self.assertEqual((response.node, "Set-Cookie" in response.headers), (node.name, node is primary), path)

    def test_node_js_reads_on_a_replica_what_it_has_written(self):
        primary, replica = self.proxied(2)
        browser = Browser()
        browser.sql(replica, "CREATE TABLE t(x)")
        replica.reach(primary, "app.db")
        for count in range(1, 11):
            self.assertEqual(browser.sql(replica, "INSERT INTO t VALUES(1)"), (primary.name, ""))
            self.assertEqual(browser.sql(replica, "SELECT count(*) FROM t"), (replica.name, str(count)))

    def test_django_keeps_a_session_through_a_replica(self):
        primary, replica = self.proxied(2, {"always-forward": ["/migrate"]}, app="django_app.py")
        browser, items = Browser(), []
        self.assertEqual(browser.ask(replica, "/migrate").status, 200)
        replica.reach(primary, "app.db")
        for item in "apple", "pear" * 30_000, "plum", "fig":
            token = json.loads(browser.ask(replica, "/basket").body)["token"]
            posted = browser.ask(replica, "/basket", "POST", f"item={item}&csrfmiddlewaretoken={token}",
                                 {"Content-Type": "application/x-www-form-urlencoded"})
            items.append(item)
            page = json.loads(browser.ask(replica, posted.headers["Location"]).body)
            self.assertEqual((page["node"], page["items"]), (replica.name, items))

    def test_the_cookie_has_the_commit_that_has_just_returned(self):
        for databases in "app.db", "*.db":
            node, = self.proxied(1, {"db": databases}, app=None)
            node.sql("app.db", "PRAGMA journal_mode=WAL", "CREATE TABLE numbers(key PRIMARY KEY, n)")
            self.start_apps([node], "counter_app.py")
            browser, first = Browser(), int(node.position("app.db")[:16], 16)
            for number in range(1, 101):
                browser.ask(node, f"/1/{number}", "POST")
                self.assertEqual(int(browser.cookies["__litefs"].split(".")[2], 16), first + number)
            self.assertEqual(browser.cookies.get("__txid"), f"{first + 100:016x}" if databases == "app.db" else None)

    def test_a_read_waits_for_each_database_that_its_cookie_names(self):
        primary, replica = self.proxied(2, {"db": ["app.db", "tenant-*"]})
        browser = Browser()
        for name in "tenant-a", "tenant-b", "other.db":
            browser.sql(replica, "CREATE TABLE t(x)", name)
        self.assertEqual(browser.cookies["__litefs"].count("-"), 2)
        primary.sql("app.db", "CREATE TABLE t(x)")
        of_litefs = Browser({"__txid": f"{int(primary.position('app.db')[:16], 16) + 1:016x}"})
        for name, reader in ("tenant-b", ahead(browser)), ("app.db", of_litefs):
            replica.reach(primary, "tenant-a")
            replica.reach(primary, name)
            waiting = later(reader.sql, replica, "SELECT x FROM t", name)
            replica.until_logged(f"waits for {name}")
            primary.sql(name, "INSERT INTO t VALUES(7)")
            self.assertEqual(waiting.result(), (replica.name, "7"))

    def test_a_position_that_never_comes_keeps_no_read_for_ever(self):
        primary, replica = self.proxied(2, {"position-timeout": "100ms"})
        browser = Browser()
        browser.sql(replica, "CREATE TABLE t(x)")
        replica.reach(primary, "app.db")
        lost = ahead(browser, txids=9)
        for reader in lost, Browser({"__txid": f"{1000:016x}"}):
            until(lambda: reader.ask(replica, "/").node == primary.name)
        self.assertEqual(lost.ask(primary, "/").status, 200)
        self.assertEqual(ahead(browser, epochs=1).ask(primary, "/").status, 504)
        self.assertEqual(Browser({"__txid": "x", "__litefs": "1-2"}).ask(replica, "/").node, replica.name)
        self.assertEqual(Browser({"__litefs": "0-abc.1.1.1"}).ask(replica, "/").node, primary.name)
        primary.stop()
        until(lambda: lost.ask(replica, "/").text == "Proxy timeout\n")
        primary.start()  # in a new epoch, as after a failover that has lost commits
        until(lambda: lost.ask(replica, "/").node == primary.name)
        (primary.mount / "app.db").unlink()
        until(lambda: lost.ask(replica, "/").node == replica.name)

    def test_a_cookie_of_another_cluster_is_read_on_the_primary_at_once(self):
        other, = self.proxied(1)
        nodes = self.proxied(2)
        nodes[0].sql("app.db", "CREATE TABLE t(x)")
        nodes[1].reach(nodes[0], "app.db")
        other.stop()
        other.start()  # for a higher epoch
        browser = Browser()
        browser.sql(other, "CREATE TABLE t(x); INSERT INTO t VALUES(1)")
        for reader in browser, Browser({"__litefs": browser.cookies["__litefs"]}):
            for node in nodes:
                self.assertEqual(reader.sql(node, "SELECT count(*) FROM t"), (nodes[0].name, "0"))
        browser.sql(nodes[1], "INSERT INTO t VALUES(2)")
        self.assertEqual(browser.sql(nodes[1], "SELECT x FROM t"), (nodes[1].name, "2"))

    def test_more_databases_than_a_cookie_holds_are_read_on_the_primary_for_a_while(self):
        primary, replica = self.proxied(2, {"db": "*"})
        browser, began_s = Browser(), int(time.time())
        browser.sql(replica, "".join(f"ATTACH 't{i}' AS a; CREATE TABLE a.t(x); DETACH a;" for i in range(26)), "t0")
        all_s, *marks = browser.cookies["__litefs"].split("-")
        self.assertEqual(len(marks), 24)
        self.assertGreaterEqual(int(all_s, 16), began_s)
        self.assertEqual(browser.sql(replica, "SELECT count(*) FROM t", "t25")[1], "0")
        self.assertEqual(Browser({"__litefs": f"{began_s + 3600:x}"}).ask(replica, "/").node, primary.name)
        until(lambda: Browser({"__litefs": f"{began_s - 60:x}"}).ask(replica, "/").node == replica.name)

    def test_writes_wait_for_a_primary_that_comes_back(self):
        primary, replica = self.proxied(2)
        primary.stop()
        waiting = {size: later(ask, replica, f"/{size}", "POST", bytes(size)) for size in (3, 1_000_000)}
        until(lambda: replica.log.read_text().count("waits for a primary") >= 2)
        self.assertEqual(ask(replica, "/").node, replica.name)
        primary.start()
        for size, response in waiting.items():
            self.assertEqual((json.loads(response.result().body)["bytes"], seen(primary, f"/{size}")), (size, 1))

    def test_writes_that_no_application_has_seen_follow_a_promotion(self):
        old, new = self.proxied(2, app=None)
        self.start_apps([new])
        waiting = [(size, later(ask, node, "/write", "POST", bytes(size)))
                   for size in (3, 1_000_000) for node in (old, new)]
        until(lambda: old.log.read_text().count("waits for the application") >= 4)
        until(lambda: new.litefs("promote", "-data", new.data).returncode == 0 or new.status()["role"] == "primary")
        for size, response in waiting:
            self.assertEqual((response.result().node, json.loads(response.result().body)["bytes"]), (new.name, size))
        self.assertEqual(seen(new, "/write"), 4)
        self.assertIn("is sent back", old.log.read_text())

    def test_without_a_primary_writes_and_the_health_check_fail(self):
        primary, replica = self.proxied(2, {"primary-redirect-timeout": "100ms", "max-lag": "500ms"}, start=False)
        del primary.config["proxy"]
        start_all([primary, replica])
        until(lambda: ask(replica, "/litefs/health").text == "OK\n")
        refused = ask(replica, "/", "POST")
        self.assertEqual((refused.status, refused.text), (503, "Proxy error: no primary available\n"))
        primary.stop()
        until(lambda: ask(replica, "/litefs/health").status == 503)

    def test_a_replica_that_is_cut_off_serves_no_reads_past_the_lag_unless_that_is_allowed(self):
        primary, bounded, unbounded = nodes = self.proxied(3, start=False)
        bounded.configure(proxy={"max-lag": "500ms"})
        unbounded.configure(proxy={"max-lag": "0"})
        start_all(nodes)
        until(lambda: ask(bounded, "/").node == bounded.name)
        primary.kill()
        until(lambda: ask(bounded, "/litefs/health").text == "Replication lag exceeded\n")
        self.assertEqual((ask(bounded, "/").status, ask(unbounded, "/").node), (503, unbounded.name))
        primary.start()
        until(lambda: ask(bounded, "/").node == bounded.name)

    def test_a_node_is_healthy_only_while_its_application_listens(self):
        node, = self.proxied(1, app=None)
        response = ask(node, "/litefs/health")
        self.assertEqual((response.status, response.text), (503, "Application not listening\n"))
        self.start_apps([node])
        until(lambda: ask(node, "/litefs/health").status == 200)
        node.app.kill()
        until(lambda: ask(node, "/litefs/health").status == 503)

    def test_an_application_that_crashes_in_a_loop_is_unhealthy_also_while_it_listens(self):
        node, = self.proxied(1, app=None, start=False)
        mended, script = self.top / "mended", self.top / "crash.py"
        script.write_text(f"import os, socket\nserver = socket.create_server(('127.0.0.1', {node.app_port}))\n"
                          f"while server.accept() and os.path.exists('{mended}'): pass\nos._exit(1)")
        node.configure(exec=[{"cmd": f"{sys.executable} {script}", "restart": "always", "restart-delay": "10ms"}])
        node.start()
        until(lambda: ask(node, "/litefs/health").text == "Application keeps crashing\n")
        mended.touch()
        until(lambda: ask(node, "/litefs/health").status == 200)

    def test_a_named_database_that_is_missing_is_logged_and_one_that_is_stopped_is_unhealthy(self):
        node, = self.proxied(1, {"db": ["./app.db", "typo.db"]})
        browser = Browser()
        browser.sql(node, "CREATE TABLE t(x)")
        self.assertIn("__txid", browser.cookies)
        node.until_logged("no read waits for it database=typo.db")
        node.stop()
        (node.data / "db/app.db").write_text("overwritten" * 100)
        self.assertEqual(ask(node.start(), "/litefs/health").text, "Database stopped\n")

    def test_fly_replay_names_the_primary(self):
        primary, replica = self.proxied(2, {"fly-replay": True})
        response = ask(replica, "/", "POST", b"abc")
        self.assertEqual((response.status, response.headers["fly-replay"], response.body),
                         (200, "instance=node0;timeout=2s;fallback=prefer_self", b""))
        self.assertEqual(ask(primary, "/", "POST").node, primary.name)

    def test_a_write_that_fly_could_not_replay_waits_for_the_next_primary(self):
        nodes = self.proxied(3, {"fly-replay": True, "primary-redirect-timeout": "10m"}, lease="raft")
        dead = primary_of(nodes)
        dead.kill()
        failed = {"Fly-Replay-Failed": f"instance={dead.name};reason=timeout;elapsed_ms=2000"}
        writes = [later(ask, node, "/", "POST", b"abc", failed) for node in nodes if node is not dead]
        for write in writes:
            response = write.result()
            self.assertEqual((response.status, response.headers["fly-replay"]), (200, None))
            self.assertIn(response.node, [node.name for node in nodes if node is not dead])


main()
