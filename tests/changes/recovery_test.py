#!/usr/bin/python3
"""A feed's followers stay right through kills, failovers, damage and full disks."""

import os
import random
import shutil
import sqlite3
import subprocess
import threading

from feed_case import FeedCase, answer, events, feed_of, fill
from support.backed_up import sync
from support.case import main
from support.cluster import primary_of, write
from support.follower import Follower
from support.node import CREATE, WAL, insert, until

ROUNDS = int(os.environ.get("LITEFS_FAILOVER_ROUNDS", 100))
ONE_ROW = {"insert": 1, "commit": 1}


def files_of(node, pattern):
    return sorted((node.data / "changes/app.db").glob(pattern))


def save(node):
    """A feed stores its state before it makes a snapshot."""
    events(node, "snapshot=true&tables=none")


def without_times(lines):
    return [{key: value for key, value in line.items() if key != "time"} for line in lines]


def flip_byte(path, offset):
    with open(path, "r+b") as file:
        os.pwrite(file.fileno(), bytes([os.pread(file.fileno(), 1, offset)[0] ^ 1]), offset)


class Restarts(FeedCase):
    def test_each_position_stays_a_cursor_through_a_kill_and_a_stop(self):
        node, follower = self.followed()
        for end in (node.kill, node.stop):
            node.sql("app.db", *[fill("t", 1, "random()")] * 5)
            lines = events(node, f"since={follower.position}")
            end()
            node.start()
            for index in range(1, len(lines), 2):
                self.assertEqual(events(node, f"since={lines[index]['position']}"), lines[index + 1:])

    def test_pages_that_a_power_cut_has_taken_come_from_the_change_log(self):
        node, follower = self.followed()
        [shadow] = files_of(node, "shadow-*")
        before = shadow.read_bytes()
        node.sql("app.db", fill("t", 50, "randomblob(500)"))
        self.assert_follows(follower, node)
        save(node)
        node.kill()
        shadow.write_bytes(shadow.read_bytes()[:4096] + before[4096:])
        node.start().sql("app.db", insert(2))
        self.assertEqual(self.assert_follows(follower, node), ONE_ROW)
        self.assertEqual(files_of(node, "shadow-*"), [shadow])

    def test_commits_that_the_node_has_not_seen_are_marked_as_a_gap(self):
        node, follower = self.followed()
        node.stop()
        node.sql("app.db", insert(2), insert(3))
        self.assertEqual(self.assert_follows(follower, node.start()), {"insert": 2, "commit": 1, "gap": 1})

    def test_a_transaction_that_the_cluster_has_lost_is_taken_back_in_a_gap(self):
        (former, other), follower = self.pair(), Follower()
        other.stop()
        former.sql("app.db", insert(2), insert(3))
        self.assert_follows(follower, former)
        lost = follower.position
        former.stop()
        other.configure(lease={"candidate": True, "advertise-url": other.url}).start().sql("app.db", insert(4))
        former.configure(lease={"candidate": False, "advertise-url": other.url}).start().until_rows([1, 4])
        counts = self.assert_follows(follower, former)
        self.assertTrue(next(event for event in events(former, f"since={lost}") if event.get("gap"))["failover"])
        self.assertEqual((counts["gap"], counts.get("snapshot")), (1, None))
        self.assertEqual(answer(other, f"since={lost}").status, 409)


class NewDisks(FeedCase):
    def backed_up(self, node, **keys):
        backup = {"url": f"file://{self.top}/store", "interval": "20ms", "stop-timeout": "10m"}
        return node.configure(backup=backup | keys)

    def test_a_cursor_goes_on_with_the_commits_of_the_backup(self):
        node, follower = self.followed(self.backed_up(self.node()))
        sync(node)
        since = f"since={follower.position}"
        node.sql("app.db", insert(2), "ALTER TABLE t ADD y DEFAULT 1", "UPDATE t SET y = zeroblob(200000)")
        node.stop()
        node.sql("app.db", "UPDATE t SET y = 2", "UPDATE t SET y = y + 1")
        sent = without_times(events(node.start(), since))
        self.assertTrue(sent[-1]["gap"])
        node.stop()
        new = self.backed_up(self.node(), **{"restore-if-empty": True}).start()
        self.assertTrue(without_times(events(new, since + "&snapshot=true")) == sent)
        new.write("app.db", "DELETE FROM t")
        sync(new)
        self.assertEqual(self.assert_follows(follower, new),
                         {"insert": 1, "columns": 1, "update": 4, "delete": 2, "gap": 1, "commit": 5})
        unknown = since[:-16] + "1"
        self.assertRegex(f'"status":{(refusal := answer(new, unknown)).status} {refusal.text}', '"status":410')
        self.assertEqual(events(new, unknown + "&snapshot=true")[0], {"op": "snapshot"})
        new.stop()
        new.configure(changes={"retention": "1s"}).start()
        until(lambda: "changes.retention" in answer(new, since).text)

    def test_lost_commits_that_the_backup_has_are_taken_back(self):
        (former, other), follower = self.pair(), Follower()
        for node in other, former:
            node.stop()
            self.backed_up(node)
        former.start()
        sync(former)
        former.write("app.db", insert(2), insert(3))
        self.assert_follows(follower, former)
        former.stop()
        other.start(wait=False)
        until(lambda: other.litefs("promote", "-force").returncode == 0)
        other.write("app.db", insert(4))
        sync(other)
        told = other.output("changes", "app.db", "-no-follow", "-format", "debezium", "-since", follower.position)
        self.assertIn(f'"failover":{int(follower.position[:16], 16) + 1}}}', told)
        self.assertEqual(self.assert_follows(follower, other), {"delete": 2, "insert": 1, "gap": 1, "commit": 1})


class Damage(FeedCase):
    def test_a_damaged_copy_gives_all_rows_and_no_wrong_one(self):
        node, follower = self.followed()
        flip_byte(*files_of(node, "shadow-*"), 2 * 4096 - 1)
        node.sql("app.db", "DELETE FROM t")
        self.assertEqual(self.assert_follows(follower, node)["snapshot"], 1)
        node.sql("app.db", insert(2))
        self.assertEqual(self.assert_follows(follower, node), ONE_ROW)

    def test_damaged_or_removed_files_cost_a_snapshot(self):
        node, follower = self.followed()

        def damage_events():
            newest = [path for path in files_of(node, "rows-*") if path.stat().st_size][-1]
            flip_byte(newest, newest.stat().st_size - 1)
        for value, harm in enumerate([damage_events, lambda: flip_byte(*files_of(node, "state"), 20),
                                      lambda: shutil.rmtree(node.data / "changes")], 2):
            node.sql("app.db", insert(value))
            save(node)
            node.stop()
            harm()
            self.assertEqual(self.assert_follows(follower, node.start())[410], 1)
        (node.data / "changes").rename(self.top / "removed")
        self.assert_follows(Follower(), node)

    def test_a_table_that_was_damaged_from_the_start_can_be_excluded(self):
        node = self.node()
        node.mount.mkdir(parents=True)
        node.sql("app.db", "CREATE TABLE bad(x)", CREATE, WAL)
        flip_byte(node.mount / "app.db", 4096)
        self.assertIn("the table bad is damaged", answer(node.start(), "snapshot=true").text)
        node.stop()
        node.configure(changes={"exclude-tables": "bad"}).start().sql("app.db", insert(1))
        self.assert_follows(Follower(), node, without=["bad"])

    def test_a_damaged_table_stops_the_feed_and_nothing_is_skipped(self):
        node, follower = self.followed()
        node.sql("app.db", insert(2), "BEGIN", "CREATE TABLE bad(x)", "CREATE INDEX i ON bad(x)",
                 "PRAGMA writable_schema=ON", "UPDATE sqlite_schema SET rootpage = 9 - rootpage WHERE rootpage > 3",
                 "COMMIT", insert(3))
        until(lambda: not follower.catch_up(node) and follower.refusal[0] == 500)
        self.assertIn("the table bad is damaged", follower.refusal[1])
        self.assertEqual(len(follower.tables["t"].rows), 2)
        until(lambda: "changes.exclude-tables" in node.litefs("status").stdout)
        node.stop()
        self.assert_follows(follower, node.configure(changes={"exclude-tables": "bad"}).start(), without=["bad"])


class Room(FeedCase):
    def test_events_expire_by_age_and_by_size(self):
        for limit in ({"retention": "1s"}, {"max-size": "1MB"}):
            node, follower = self.followed(self.node(limit))
            node.sql("app.db", *[fill("t", 1, "randomblob(300000)")] * 6)
            save(node)
            until(lambda: answer(node, f"since={follower.position}&tables=none").status == 410)
            self.assert_follows(follower, node)

    def on_small_disk(self):
        node = self.node()
        node.data.mkdir()
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=100M", "tmpfs", node.data], check=True)
        return node

    def test_the_feed_leaves_the_last_of_a_disk_to_the_application(self):
        node, follower = self.followed(self.on_small_disk())
        (node.data / "ballast").write_bytes(bytes(shutil.disk_usage(node.data).free - 9_000_000))
        node.sql("app.db", fill("t", 1, "randomblob(400000)"))
        until(lambda: "nearly full" in feed_of(node)["detail"])
        node.sql("app.db", insert(2))
        (node.data / "ballast").unlink()
        self.assertEqual(self.assert_follows(follower, node), {"insert": 2, "commit": 2})
        (node.data / "ballast").write_bytes(bytes(shutil.disk_usage(node.data).free - 3_000_000))
        node.sql("app.db", insert(3))
        until(lambda: not files_of(node, "*"))
        (node.data / "ballast").unlink()
        self.assert_follows(follower, node)

    def test_events_take_a_tenth_of_a_small_disk(self):
        node, follower = self.followed(self.on_small_disk())
        node.sql("app.db", "CREATE TABLE u AS SELECT 1 AS v", *["UPDATE u SET v = randomblob(500000)"] * 16)
        until(lambda: answer(node, f"since={follower.position}&tables=none").status == 410)
        until(lambda: (feed := feed_of(node))["stored_bytes"] < 13_000_000 and not feed["lag_transactions"])


class Failovers(FeedCase):
    def test_a_client_that_moves_between_nodes_ends_equal_to_the_database(self):
        nodes, follower, done = self.cluster(3, "raft"), Follower(), threading.Event()
        write(nodes, "app.db", WAL, CREATE, "CREATE TABLE IF NOT EXISTS busy(k INTEGER PRIMARY KEY, v)")

        def keep_writing():
            while not done.wait(0.005):
                for node in nodes:
                    try:
                        node.sql("app.db", "PRAGMA busy_timeout=0", "DELETE FROM busy WHERE k = random() % 40",
                                 "REPLACE INTO busy VALUES(random() % 40, randomblob(abs(random() % 900)))")
                    except sqlite3.OperationalError:
                        pass
        writer = threading.Thread(target=keep_writing)
        writer.start()
        try:
            for _ in range(ROUNDS):
                former = primary_of(nodes)
                follower.catch_up(random.choice(nodes))
                former.kill()
                until(lambda: follower.catch_up(primary_of(nodes)))
                follower.catch_up(former.start())
        finally:
            done.set()
            writer.join()
        print(dict(follower.counts))
        self.assert_same(nodes)
        for node in nodes:
            self.assert_follows(follower, node)


main()
