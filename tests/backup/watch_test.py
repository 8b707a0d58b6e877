"""A backup never fails silently: what the routes, `status`, the metrics and `doctor` say of a store in a directory."""

import contextlib
import json
import re
import socket
import time

from support import openapi
from support.backed_up import begin_without_backup
from support.case import Case, main
from support.node import new_port, request, until

TABLE, ROW = "CREATE TABLE IF NOT EXISTS t(x)", "INSERT INTO t VALUES(randomblob(100))"
SYNCS_MAX = 64
FAILS = 200, "OK\nthe backup fails; 'litefs status' says why\n"


def ask(node, path, method="GET"):
    response = node.request(path, method)
    openapi.check(method, path, response)
    return response


def backup_of(node, query=""):
    return json.loads(ask(node, "/backup" + query).body)


def until_backup(node, holds):
    return until(lambda: holds(backup := backup_of(node)) and backup)


def metrics_of(node):
    return {name: float(value) for name, value in re.findall(r"(?m)^litefs_backup_(\S+) (\S+)$",
                                                             node.request("/metrics").text)}


def doctor(node, *words):
    """The findings about the backup, as lines."""
    done = node.litefs("doctor", "--json", *words)
    found = [one for one in json.loads(done.stdout)["findings"] if one["check"] == "backup"]
    assert done.returncode == 1 or all(one["result"] != "problem" for one in found)
    return "\n".join("{result}: {finding}".format(**one) for one in found)


class WatchCase(Case):
    """`link` is the store's path in the URL, and leads to `store` while that can be used."""

    def setUp(self):
        self.store, self.link = self.top / "objects", self.top / "store"
        self.store.mkdir()
        self.link.symlink_to(self.store)
        self.backup = {"url": f"file://{self.link}", "interval": "10ms", "stop-timeout": "10m"}

    def lead_to(self, target):
        (self.top / "new").symlink_to(target)
        (self.top / "new").replace(self.link)

    @contextlib.contextmanager
    def unusable_store(self):
        (self.top / "file").touch()
        self.lead_to(self.top / "file")
        try:
            yield
        finally:
            self.lead_to(self.store)

    def sync(self, node, query=""):
        response = ask(node, f"/backup/sync?timeout=1h&{query}", "POST")
        self.assertEqual(response.status, 200, response.text)
        return json.loads(response.body)

    def primary(self, **keys):
        """Its app.db is in the store."""
        node = self.node(backup={**self.backup, **keys}).start()
        node.sql("app.db", TABLE, ROW)
        self.sync(node)
        return node

    def assert_refuses(self, node, path, status, words):
        response = ask(node, path, "POST" if path.startswith("/backup/sync") else "GET")
        self.assertEqual((response.status, words in response.text), (status, True), f"{path}: {response.text}")


class Routes(WatchCase):
    def test_a_node_without_a_backup_says_so(self):
        node = self.node().start()
        for path in "/backup", "/backup/sync":
            self.assert_refuses(node, path, 404, "backup.url is not set")
        self.assertIsNone(node.status()["backup"])
        self.assertEqual(metrics_of(node), {"enabled": 0})
        self.assertRegex(doctor(node), r"\Aok: none is configured.*\Z")

    def test_a_sync_does_not_wait_for_the_interval_and_covers_each_earlier_commit(self):
        node = self.primary(interval="1h")
        with contextlib.closing(node.connect("app.db")) as connection:
            connection.execute("PRAGMA journal_mode=wal")
            for query in "", "name=app.db", "", "name=app.db":
                connection.execute(ROW)
                self.sync(node, query)
                self.assertEqual(backup_of(node, "?name=app.db")["stored_position"], node.position("app.db"))
            connection.execute(ROW)
            position = node.position("app.db")
            stored = self.sync(node, f"name=app.db&txid={position}")
        self.assertEqual((stored["stored_position"], stored["lag_ms"], stored["databases_behind"]), (position, 0, 0))
        self.assertIsNone(backup_of(node, "?name=other.db")["stored_position"])

    def test_wrong_requests_and_a_replica_are_refused(self):
        primary, replica = self.cluster(2, backup=self.backup)
        primary.sql("app.db", TABLE)
        for query, status, words in (
                ("txid=1", 400, "needs the name"), ("name=app.db&txid=1x", 400, "txid: '1x' is not TXID"),
                ("timeout=soon", 400, "timeout"),
                ("timeout=2h", 400, "over an hour"), ("name=../a", 400, "../a"), ("name=other.db", 404, "other.db"),
                ("name=app.db&txid=99&timeout=10ms", 504, "")):
            self.assert_refuses(primary, "/backup/sync?" + query, status, words)
        self.assert_refuses(primary, "/backup?name=../a", 400, "../a")
        self.assert_refuses(replica, "/backup/sync", 503, "this node is a replica; the primary is node0")
        self.assertEqual(primary.request("/backup/sync", "POST", headers={"Origin": "http://a.test"}).status, 403)
        self.assertEqual(backup_of(replica)["state"], "standby")
        self.assertIn("standby, as only the primary uploads", replica.litefs("status").stdout)

    def test_waits_are_bounded_hold_up_no_other_route_and_end_with_their_clients_or_the_node(self):
        node = self.primary()
        never = "/backup/sync?name=app.db&txid=99&timeout="

        def wait():
            client = self.enterContext(socket.create_connection(("127.0.0.1", node.port)))
            client.sendall(f"POST {never}1h HTTP/1.1\r\nHost: localhost\r\nContent-Length: 0\r\n\r\n".encode())
            return client

        def audited():
            return node.log.read_text().count("POST /backup/sync")

        before = audited()
        clients = [wait() for _ in range(SYNCS_MAX)]
        until(lambda: audited() == before + SYNCS_MAX)
        self.assert_refuses(node, never + "1ms", 503, "too many waits for the backup")
        for path in "/status", "/metrics", "/databases/app.db", "/export?name=app.db":
            self.assertEqual(node.request(path).status, 200)
        clients.pop().close()
        until(lambda: ask(node, never + "1ms", "POST").status == 504)
        node.stop()
        self.assertEqual(clients[0].recv(1), b"")


class Trouble(WatchCase):
    def node(self, **sections):
        """Its own port stands in for an application behind its proxy."""
        node = super().node(**sections)
        node.proxy_port = new_port()
        return node.configure(proxy={"addr": f"127.0.0.1:{node.proxy_port}", "target": f"127.0.0.1:{node.port}",
                                     "db": "app.db"})

    def health_of(self, node):
        """The answers of liveness, of readiness and of the proxy, and the exit status of `litefs status`."""
        answers = ask(node, "/healthz"), ask(node, "/readyz?max-lag=1ms"), request(node.proxy_port, "/litefs/health")
        return [*((answer.status, answer.text) for answer in answers), node.litefs("status").returncode]

    def assert_healthy(self, node):
        self.assertEqual(self.health_of(node), [(200, "OK\n")] * 3 + [0])

    def test_a_backup_that_works_is_shown_everywhere(self):
        node = self.primary()
        backup = until_backup(node, lambda now: now["state"] == "running" and now["uploaded_at"])
        self.assertEqual([backup[key] for key in ("url", "encrypted", "error", "damage", "lag_ms", "gap_at")],
                         [self.backup["url"], False, "", "", 0, None])
        for path in "/status", "/overview":
            self.assertEqual(json.loads(ask(node, path).body)["backup"].keys(), backup.keys())
        self.assertRegex(node.litefs("status").stdout, r"backup to file://\S+: running, up to date\n +last upload ")
        metrics = metrics_of(node)
        self.assertEqual([metrics[name] for name in ("enabled", 'state{state="running"}', "failing", "damaged")],
                         [1, 1, 0, 0])
        for name in ("stored_bytes", "uploaded_bytes_total", 'requests_total{method="put"}',
                     "last_upload_timestamp_seconds"):
            self.assertGreater(metrics[name], 0, name)
        self.assertRegex(doctor(node), r"\Awarning: .* on the same file system as data.dir.*\n"
                                       r"ok: .* can be read: 1 database, .*\nok: the store has all commits.*\Z")
        self.assertRegex(doctor(node, "-url", node.url), r"\Aok: the store has all commits.*\Z")

    def test_the_lag_is_the_age_of_the_oldest_commit_that_the_store_lacks_even_without_an_error(self):
        node = self.primary(interval="1h")
        node.stop()  # for one interval, a commit that is stored may still count as the oldest
        self.sync(node.start())
        began = time.time()
        node.sql("app.db", ROW)
        first = until_backup(node, lambda now: now["lag_ms"] > 300)
        self.assertLessEqual(first["lag_ms"], (time.time() - began) * 1000 + 2)
        self.assertEqual(first["databases_behind"], 1)
        node.sql("app.db", ROW)
        node.sql("new.db", TABLE)
        self.assertGreaterEqual(until_backup(node, lambda now: now["databases_behind"] == 2)["lag_ms"], first["lag_ms"])
        self.assertGreater(metrics_of(node)["lag_seconds"], 0.3)
        self.assertRegex(node.litefs("status").stdout, r", 2 databases .* behind\n")
        self.sync(node)
        until_backup(node, lambda now: (now["lag_ms"], now["databases_behind"]) == (0, 0))

    def test_a_store_that_cannot_be_used_is_reported_until_it_is_back_also_after_a_restart(self):
        node = self.primary()
        with self.unusable_store():
            node.sql("app.db", ROW)
            failing = until_backup(node, lambda now: now["state"] == "failing" and now["lag_ms"] > 0)
            self.assertIn(str(self.link), failing["error"])
            self.assert_refuses(node, "/backup/sync?timeout=10ms", 504, str(self.link))
            self.assertRegex(node.litefs("status").stdout, f"failing, 1 database .* behind\n.*\n +error: .*{self.link}")
            metrics = metrics_of(node)
            self.assertEqual((metrics["failing"], metrics["databases_behind"]), (1, 1))
            self.assertGreater(metrics["request_failures_total"], 0)
            self.assertRegex(doctor(node), f"problem: it fails: .*{self.link}")
            self.assertEqual(self.health_of(node), [FAILS] * 3 + [0])
            node.kill()
            self.assertRegex(doctor(node), "problem: the store cannot be read: .* is no directory")
            self.lead_to(self.top / "not mounted")
            self.assertRegex(doctor(node), "problem: the store cannot be read: .* is no directory")
            node.start()
            until_backup(node, lambda now: now["state"] == "failing" and now["lag_ms"] > 0)
        self.assertEqual(self.sync(node, "name=app.db")["stored_position"], node.position("app.db"))
        until_backup(node, lambda now: (now["state"], now["error"], now["lag_ms"]) == ("running", "", 0))
        self.assert_healthy(node)

    def test_the_last_verification_is_shown(self):
        node = self.node(backup=self.backup)
        node.environment["LITEFS_TEST_BACKUP_SCHEDULE"] = "hourly_ms=100,daily_ms=100"
        node.start().sql("app.db", TABLE)
        until_backup(node, lambda now: now["verified_at"])
        self.assertRegex(node.litefs("status").stdout, "   verified .* ago")
        self.assertGreater(metrics_of(node)["last_verification_timestamp_seconds"], 1e9)
        self.assertIn("; verified at ", doctor(node, "-url", node.url))

    def test_a_damaged_object_is_named(self):
        node = self.primary()
        for _ in range(3):
            node.sql("app.db", ROW)
            self.sync(node)
        node.stop()
        pack = sorted(self.store.glob("log/*/*"))[-2]
        pack.write_bytes(pack.read_bytes()[:-1])
        name = str(pack.relative_to(self.store))
        self.assertRegex(doctor(node), f"problem: .*{name}")
        node.start()
        self.assertIn(name, until_backup(node, lambda now: now["damage"])["damage"])
        self.assertRegex(node.litefs("status").stdout, f"damaged: .*{name}")
        self.assertEqual(metrics_of(node)["damaged"], 1)
        self.assertRegex(doctor(node), f"problem: the node has found damage: .*{name}")
        self.assert_healthy(node)

    def test_a_gap_is_shown(self):
        node = self.node(backup=self.backup, data={"retention-size": "1MB", "retention-monitor-interval": "1s"})
        node.start().sql("app.db", TABLE, ROW)
        self.sync(node)
        with self.unusable_store():
            node.sql("app.db", ROW)
            until_backup(node, lambda now: now["state"] == "failing")
            node.sql("app.db", *["UPDATE t SET x = randomblob(100000)"] * 50)
            until(lambda: node.status()["databases"][0]["log_bytes"] < 4 << 20)
        gap_at = until_backup(node, lambda now: now["gap_at"])["gap_at"]
        self.assertIn("gap: transactions were skipped", node.litefs("status").stdout)
        self.assertGreater(metrics_of(node)["last_gap_timestamp_seconds"], 1e9)
        self.assertIn(f"warning: some transactions before {gap_at} were skipped", doctor(node, "-url", node.url))

    def test_a_second_cluster_on_the_same_prefix_is_refused(self):
        first, second = self.primary(), self.node(backup={**self.backup, "stop-timeout": "10ms"})
        second.write_config()
        self.assertIn("no new cluster begins beside it", doctor(second))
        begin_without_backup(second).start().sql("other.db", TABLE)
        self.addCleanup(second.kill)
        refused = until_backup(second, lambda now: now["state"] == "refused" and now["lag_ms"] > 0)
        self.assertIn("cluster", refused["error"])
        self.assert_refuses(second, "/backup/sync", 503, "cluster")
        metrics = metrics_of(second)
        self.assertEqual((metrics['state{state="refused"}'], metrics["failing"]), (1, 1))
        self.assertRegex(doctor(second), f"problem: .* has the backup of cluster {first.status()['cluster_id']}, .*\n"
                                         "problem: the node uploads nothing")
        alive, ready, proxy, status = self.health_of(second)
        self.assertEqual((alive, ready[0], proxy[0], status), (FAILS, 503, 503, 0))
        self.assertRegex(ready[1], "backup is refused: .* holds the backup of another cluster")
        self.assertEqual(backup_of(first)["state"], "running")

    def test_doctor_reads_the_store_of_a_node_that_does_not_run_and_changes_nothing(self):
        def files():
            return {path: path.stat().st_mtime_ns for path in self.store.rglob("*")}

        node = self.node(backup=self.backup)
        key, other = (node.litefs("secret", "new").stdout.strip() for _ in range(2))
        node.configure(backup={"key": key}).write_config()
        self.assertRegex(doctor(node), "ok: .* has no backup yet")
        self.assertEqual(files(), {})
        node.start().sql("app.db", TABLE)
        node.stop()
        before = files()
        self.assertRegex(doctor(node), "ok: .* can be read: 1 database, .*, encrypted")
        node.configure(backup={"key": other}).write_config()
        self.assertRegex(doctor(node), "problem: the store cannot be read: .*key")
        self.assertEqual(files(), before)

    def test_doctor_names_a_bucket_that_is_not_reached_and_not_encrypted(self):
        node = self.node(backup={"url": "s3://bucket/app", "endpoint": f"http://127.0.0.1:{new_port()}",
                                 "access-key-id": "id", "secret-access-key": "hidden"})
        node.write_config()
        self.assertRegex(found := doctor(node), "warning: it is not encrypted.*\nproblem: the store cannot be read")
        self.assertNotIn("hidden", found)

    def test_doctor_finds_a_node_that_runs_without_its_backup_and_a_backup_that_is_gone(self):
        node = self.node().start()
        node.configure(backup=self.backup).write_config()
        self.assertIn("problem: backup.url is set, but the node runs without a backup", doctor(node))
        node.stop()
        node.start().sql("app.db", TABLE)
        self.sync(node)
        (self.top / "empty").mkdir()
        self.lead_to(self.top / "empty")
        self.addCleanup(self.lead_to, self.store)
        self.assertIn("problem: the node has uploaded, and there is no backup at", doctor(node))


main()
