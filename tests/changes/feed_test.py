#!/usr/bin/python3
"""What GET /databases/NAME/changes gives, and to whom."""

import re
import socket

from feed_case import CHANGES, FeedCase, answer, events, feed_of, fill
from support.case import main
from support.cluster import write
from support.follower import Follower
from support.node import CREATE, WAL, insert, until

STEPS = [
    ["CREATE TABLE u(k TEXT PRIMARY KEY, v) WITHOUT ROWID", fill("u", 300, "i, randomblob(i * 20)")],
    ["UPDATE u SET v = 1.0 WHERE k % 3 = 0", "DELETE FROM u WHERE k % 7 = 0", "ALTER TABLE u ADD w DEFAULT 5"],
    ["VACUUM", "ALTER TABLE u RENAME TO v", "INSERT INTO t VALUES(9e999), (CAST(x'ff' AS TEXT)), ('a\nb')"],
    ["DROP TABLE v", "DELETE FROM t"],
]


def common_position(nodes):
    return until(lambda: len(found := {events(node, "")[0]["position"] for node in nodes}) == 1 and found).pop()


class Events(FeedCase):
    def test_each_front_end_gives_the_same_events_on_the_primary_and_on_a_replica(self):
        for self.way in ("serve", "mount", "vfs"):
            nodes, follower = self.pair(), Follower()
            start = common_position(nodes)
            for turn, statements in enumerate(STEPS):
                nodes[0].write("app.db", *statements)
                common_position(nodes)
                self.assertEqual("snapshot" in self.assert_follows(follower, nodes[turn % 2]), turn == 0)
            self.assertEqual(*(events(node, f"since={start}") for node in nodes))
            for node in reversed(nodes):
                node.stop()

    def test_a_stream_gets_each_commit_as_it_happens(self):
        node, follower = self.followed()
        stream = follower.transactions(node)
        for value in range(2, 6):
            node.sql("app.db", insert(value))
            row, commit = next(stream)
            self.assertEqual(row, {"op": "insert", "table": "t", "rowid": value, "before": None, "after": {"x": value}})
            self.assertEqual(commit["position"], node.position("app.db"))
        self.assertEqual(feed_of(node)["transactions"][0]["tables"],
                         [{"table": "t", "inserted": 1, "updated": 0, "deleted": 0}])
        self.assertIn("litefs_changes_lag_transactions 0\n", node.request("/metrics").text)
        node.stop()
        self.assertEqual((list(stream), follower.refusal), ([], (503, "this node is stopping")))

    def test_server_sent_events_resume_at_the_last_id(self):
        node, follower = self.followed()
        node.sql("app.db", insert(2), fill("t", 1, "hex(randomblob(400000))"))
        headers = {"Accept": "text/event-stream", "Last-Event-ID": follower.position}
        sent = answer(node, "snapshot=true", headers).text.split("\n\n")
        lines = [line for line in answer(node, f"since={follower.position}").text.split() if "heartbeat" not in line]
        self.assertTrue([event.partition("data: ")[2] for event in sent if "data: " in event] == lines)
        self.assertIn(f"id: {node.position('app.db')}\ndata: {lines[-1]}", sent)
        self.assertIn('data: {"op":"snapshot"}', answer(node, "snapshot=true", headers | {"Last-Event-ID": "1/1"}).text)

    def test_tables_are_chosen_by_the_node_and_by_the_client(self):
        node, follower = self.followed(self.node({"exclude-tables": ["Cache_*"]}))
        since, odd = f"since={follower.position}", '"a""\\[b"'
        node.sql("app.db", "CREATE TABLE cache_a AS SELECT 1", "CREATE VIRTUAL TABLE words USING fts5(text)",
                 f"CREATE TABLE {odd} AS SELECT zeroblob(300000) AS x", insert(2))
        for start in (since, "snapshot=true"):
            for tables, names in (("*", {"t", 'a"\\[b'}), ("T,none", {"t"}), ("a%22%5C%5Bb", {'a"\\[b'})):
                self.assertEqual({e["table"] for e in events(node, f"{start}&tables={tables}") if "table" in e}, names)
        self.assertEqual(answer(node, "tables=cache_a").status, 400)
        self.assert_follows(follower, node, without=["cache_a"])
        node.stop()
        node.configure(changes={"exclude-tables": ["a*"], "shadow-tables": True}).start()
        node.sql("app.db", "DELETE FROM cache_a")
        self.assertNotIn("snapshot", self.assert_follows(follower, node, shadow_tables=True, without=["a*"]))
        self.assertEqual([e["op"] for e in events(node, since) if e.get("table", "").startswith("a")], ["drop"])

    def test_a_doubtful_choice_of_tables_is_logged_once(self):
        node = self.node({"exclude-tables": ["T", "sessions, tokens", "hidden"]})
        node.mount.mkdir(parents=True)
        node.sql("app.db", WAL, CREATE, *(f"CREATE VIRTUAL TABLE {name} USING fts5(x)" for name in ("words", "hidden")))
        node.start()
        for _ in range(2):
            events(node, "tables=wor*,misspelt")
        node.stop()
        warning = r'WARN.*(matches no table|virtual table|does not exist).*table="?([\w, ]+)'
        self.assertEqual(re.findall(warning, node.log.read_text()), [
            ("matches no table", "sessions, tokens"), ("virtual table", "words"), ("does not exist", "misspelt")])

    def test_no_update_changes_a_primary_key(self):
        node, _ = self.followed()
        node.sql("app.db", insert(2))
        [start] = events(node, "")
        node.sql("app.db", "BEGIN", "DELETE FROM t", insert(2), insert(1), "COMMIT")
        self.assertEqual([event["op"] for event in events(node, f"since={start['position']}")],
                         ["delete", "delete", "insert", "insert", "commit"])

    def test_a_huge_value_is_named_by_its_size_and_hash(self):
        node, follower = self.followed()
        node.sql("app.db", "CREATE TABLE big AS SELECT zeroblob(17000000) AS v, 'a' AS w", "UPDATE big SET w = 'b'")
        with self.connection(node).blobopen("big", "v", 1) as blob:
            blob[16_999_999] = 1
        rows = [event["after"] for event in events(node, f"since={follower.position}") if "after" in event]
        self.assertEqual([(row["v"]["omitted"], row["v"] == rows[0]["v"], row["w"]) for row in rows],
                         [(17_000_000, True, "a"), (17_000_000, True, "b"), (17_000_000, False, "b")])

    def test_long_values_and_keys_come_exactly(self):
        node, follower = self.followed()
        text = "replace(hex(zeroblob(30000)), '00', 'é😀\"' || char(10, 155))"
        node.sql("app.db", "CREATE TABLE u(k PRIMARY KEY, n, v) WITHOUT ROWID", f"INSERT INTO t VALUES({text})",
                 f"INSERT INTO u VALUES({text}, 1, randomblob(200000)), (1, 1, CAST({text} || x'ff' AS TEXT))")
        self.assertEqual(self.assert_follows(follower, node)["insert"], 3)
        node.sql("app.db", "UPDATE u SET n = 'longer'", "DELETE FROM t WHERE x = 1", "VACUUM")
        counts = self.assert_follows(follower, node)
        self.assertEqual(counts["update"], 2)

    def test_a_huge_row_does_not_stop_the_feed(self):
        node, follower = self.followed()
        node.sql("app.db", "CREATE TABLE big AS SELECT " + ", ".join(["zeroblob(14000000)"] * 5), insert(2))
        self.assertEqual(len(events(node, f"since={follower.position}&tables=t")), 3)
        self.assertEqual(feed_of(node)["transactions"][1]["tables"][0]["inserted"], 1)

    def test_a_new_page_size_a_deletion_and_a_new_database_are_transactions(self):
        self.way = "mount"
        node, follower = self.followed()
        node.sql("app.db", "PRAGMA journal_mode=DELETE", "PRAGMA page_size=1024", "VACUUM")
        self.assertEqual(self.assert_follows(follower, node).keys(), {"commit"})
        (node.mount / "app.db").unlink()
        until(lambda: follower.catch_up(node) and not follower.tables)
        node.sql("app.db", CREATE, insert(7))
        self.assertEqual(self.assert_follows(follower, node), {"reset": 1, "insert": 1, "commit": 2})

    def test_a_client_that_reads_nothing_holds_up_nobody(self):
        node, follower = self.followed()
        with socket.create_connection(("127.0.0.1", node.port)) as idle:
            idle.sendall(f"GET {CHANGES}?since={follower.position} HTTP/1.1\r\nHost: localhost\r\n\r\n".encode())
            node.sql("app.db", "CREATE TABLE big(x)", fill("big", 100, "randomblob(100000)"), insert(2))
            self.assertEqual(self.assert_follows(follower, node)["insert"], 101)

    def test_a_primary_shows_only_confirmed_commits(self):
        nodes = self.cluster(2, durability={"replicas": 1, "at": "response", "timeout": "300ms"})
        primary, follower = write(nodes, "app.db", WAL, CREATE), Follower()
        self.assert_follows(follower, primary)
        nodes[1].stop()
        primary.sql("app.db", insert(1))
        feed = until(lambda: "not confirmed" in (now := feed_of(primary))["detail"] and now["lag_transactions"] and now)
        self.assertEqual((feed["state"], feed["position"]), ("paused", follower.position))
        nodes[1].start()
        self.assertEqual(self.assert_follows(follower, primary), {"insert": 1, "commit": 1})


class Refusals(FeedCase):
    def test_a_wrong_request_is_told_why(self):
        node, follower = self.followed()
        for query, status, words in (("since=2", 400, "TXID/CHECKSUM"), ("snapshot=maybe", 400, "snapshot"),
                                     ("tables=", 400, "tables"), ("since=ffff/1", 409, "not in this node's history"),
                                     (f"since={follower.position[:17]}1", 409, "take a snapshot")):
            response = answer(node, query)
            self.assertEqual(response.status, status, query)
            self.assertIn(words, response.text)
        self.assertIn("changes.databases", node.request("/databases/other.db/changes").text)
        self.assertEqual(answer(node, "", {"Origin": "http://pages.test"}).status, 403)
        self.assertEqual((node.data / "changes/app.db").stat().st_mode & 0o777, 0o700)

    def test_it_is_off_unless_configured_and_takes_no_path_of_a_database(self):
        node = self.node({"databases": []}).start()
        (node.mount / "a").mkdir()
        for name in ("app.db", "a/changes"):
            node.sql(name, CREATE)
        self.assertEqual((answer(node, "").status, node.json("/changes")), (404, {"feeds": []}))
        until(lambda: "a/changes" in node.names())
        self.assertEqual(node.json("/databases/a/changes")["name"], "a/changes")
        self.assertFalse((node.data / "changes").exists())

    def test_wrong_keys_are_refused(self):
        for key, value in (("databases", ["/data/app.db"]), ("retention", "0"), ("max-size", "5")):
            node = self.node({key: value})
            self.assertNotEqual(node.start(wait=False).end(), 0)
            self.assertTrue(node.logged(f"changes.{key}"))


main()
