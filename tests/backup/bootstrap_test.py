"""backup.restore-if-empty: nodes without a lasting disk. LITEFS_CONSUL names Consul (tests/lease/with_consul)."""

import contextlib
import secrets
import shutil
import signal
import sqlite3

from restored import RESTORED, BootstrapCase, until_all_vote
from support.backed_up import sync, sync_elected
from support.case import main
from support.cluster import make_primary, primary_of, write
from support.node import CREATE, ROWS, insert, state_of, until

WAITS = "this empty node waits"
SUPERSEDED = "a later primary has taken this node's backup over"
NOISE = "CREATE TABLE noise AS SELECT randomblob(100000), zeroblob(5000000)"


class OneNode(BootstrapCase):
    def goes_on_from_the_backup(self, way):
        old = self.node(way).start()
        (old.mount / "users").mkdir()
        old.write("app.db", CREATE, NOISE)
        old.write("users/7.db", "PRAGMA page_size=1024", CREATE, insert(7))
        old.write("gone.db", CREATE)
        (old.mount / "app.db").chmod(0o640)
        old.stop()
        old.start().write("app.db", insert(1))
        self.succeeds(old, "delete", "gone.db")
        sync(old)
        before, status = state_of(old, "app.db"), old.status()
        old.kill()

        seen = self.top / "seen"
        new = self.node(way)
        if way != "vfs":
            new.configure(exec=f"sh -c 'ls {new.mount}/app.db {new.mount}/users/7.db > {seen}; exec sleep inf'")
        new.start()
        self.assertEqual(new.status()["cluster_id"], status["cluster_id"])
        self.assertGreater(new.status()["epoch"], status["epoch"])
        self.assertEqual([state_of(new, "app.db")[key] for key in ("id", "position", "epoch")],
                         [before[key] for key in ("id", "position", "epoch")])
        self.assertEqual((new.data / "db/app.db").stat().st_mode & 0o777, 0o640)
        self.assertEqual((new.data / "db/app.db").read_bytes()[18:20], b"\2\2")
        self.assertFalse((new.data / "db/gone.db").exists())
        if way != "vfs":
            until(lambda: seen.exists() and len(seen.read_text().split()) == 2)
        new.until_rows([7], "users/7.db")
        new.write("app.db", insert(2))
        new.write("gone.db", CREATE, insert(3))
        backup = sync(new)
        self.assertLess(backup["uploaded_bytes"], 20_000)
        self.assertIsNone(backup["gap_at"])
        self.succeeds(new, "verify", "app.db")
        self.assertNotRegex(new.log.read_text(), "(?i)level=(warn|error)")
        new.stop()

        self.wipe(new)
        new.start().until_rows([1, 2])
        new.until_rows([3], "gone.db")

    def test_serve_goes_on_from_the_backup(self):
        self.goes_on_from_the_backup("serve")

    def test_a_mount_goes_on_from_the_backup(self):
        self.goes_on_from_the_backup("mount")

    def test_the_vfs_goes_on_from_the_backup(self):
        self.goes_on_from_the_backup("vfs")

    def test_nothing_is_restored_without_the_key(self):
        self.backed_up()
        self.assert_refuses(self.node(backup={"restore-if-empty": False}), "would begin a second cluster")
        seeded = self.node(backup={"restore-if-empty": False})
        (seeded.data / "db").mkdir(parents=True)
        self.plain_file(CREATE, insert(5)).rename(seeded.data / "db/app.db")
        self.assert_refuses(seeded, "app.db differs from what the backup has")
        self.assertEqual(self.rows_in(seeded.data / "db/app.db"), [5])

    def test_a_mistyped_prefix_is_a_warning_and_with_the_id_of_the_cluster_a_refusal(self):
        old = self.backed_up().start()
        cluster = {"id": old.status()["cluster_id"]}
        old.stop()
        self.new_store()
        self.assert_refuses(self.node(cluster=cluster), "cluster.id says that the cluster exists")
        self.assertEqual(self.node().start().logged("WARN the backup has no data, so this node begins empty"), 1)
        self.new_store()
        self.back_up(old).start().until_logged("has uploaded to another backup before")

    def test_what_cannot_be_restored_refuses_the_start(self):
        key = {"key": secrets.token_urlsafe(32)}
        self.backed_up(backup=key)
        self.assert_refuses(self.node(backup={"key": secrets.token_urlsafe(32)}), "key")

        blocked = self.node(backup=key)
        (blocked.data / "db").mkdir(parents=True)
        (blocked.data / "db/app.db").write_text("no database")
        self.assert_refuses(blocked, "app.db is in the way")
        self.assertEqual((blocked.data / "db/app.db").read_text(), "no database")

        newest = max(path for path in (self.store / "log").rglob("*") if path.is_file())
        newest.write_bytes(newest.read_bytes()[:-1])
        self.assert_refuses(self.node(backup=key), "damaged.*" + newest.name)

    def test_a_start_completes_a_restore_that_was_cut_off_among_its_last_moves(self):
        old = self.node().start()
        for name in "a.db", "b.db":
            old.write(name, CREATE, insert(name))
        old.stop()
        new = self.node().start()
        new.kill()
        # As if only a.db had been moved. The next start needs neither the key nor the store.
        staged = new.data / "restored"
        staged.mkdir()
        for name in "meta", "node":
            (new.data / name).rename(staged / name)
        (new.data / "db/b.db").rename(staged / "meta/b.db/load")
        shutil.rmtree(self.store)
        new.configure(backup={"restore-if-empty": False}).start()
        for name in "a.db", "b.db":
            new.until_rows([name], name)
        self.assertFalse(staged.exists())


class FarStore(BootstrapCase):
    def setUp(self):
        super().setUp()
        self.use_s3()

    def test_a_store_that_does_not_answer_is_not_an_empty_one(self):
        self.backed_up()
        self.relay.down()
        new = self.node(exec=f"touch {self.top}/ran").start(wait=False)
        new.until_logged(WAITS)
        self.assertRegex(new.litefs("status").stderr, "has had to wait: .*s3://")
        self.assertEqual(new.end(signal.SIGTERM), 0)
        self.assertFalse((self.top / "ran").exists())

        del new.config["exec"]
        new.log.write_text("")
        new.start(wait=False).until_logged(WAITS)
        self.relay.up()
        until(new.is_ready)
        new.until_rows([1])

    def test_the_takeover_fetches_no_pack_again(self):
        old = self.node().start()
        for row in range(5):
            old.write("app.db", CREATE, insert(row))
            sync(old)
        old.kill()
        newest = max(self.objects("log"))
        self.relay.clear()
        sync(self.node().start())
        self.assertEqual(self.relay.count("GET", newest), 1)

    def test_wrong_credentials_refuse_the_start(self):
        self.variables["AWS_SECRET_ACCESS_KEY"] = "wrong"
        self.assert_refuses(self.node(), "403|Signature")

    def test_a_start_that_is_killed_or_stopped_at_its_takeover_has_shown_nothing(self):
        self.backed_up()
        new = self.node()
        for ending, status in (signal.SIGKILL, -signal.SIGKILL), (signal.SIGTERM, 0):
            held = self.relay.hold("PUT")
            new.start(wait=False)
            until(lambda: held.hits)
            self.assertEqual(new.end(ending), status)
            self.assertEqual(list(new.data.glob("db/*")), [])
            self.relay.heal()
        new.start().until_rows([1])

    def test_a_new_node_takes_over_from_one_that_still_writes(self):
        old = self.node("mount").start()
        old.write("app.db", CREATE, insert(1))
        old.write("gone.db", CREATE)
        sync(old)
        seal = self.relay.hold("PUT", times=1)
        new = self.node().start(wait=False)
        until(lambda: seal.hits)
        old.write("app.db", insert(2))
        old.write("late.db", CREATE, insert(3))
        self.succeeds(old, "delete", "gone.db")
        sync(old)
        seal.release()
        until(new.is_ready)
        new.until_rows([1, 2])
        new.until_rows([3], "late.db")
        self.assertFalse((new.mount / "gone.db").exists())

        old.write("app.db", insert("only on the old node"))
        old.until_logged(SUPERSEDED)
        for status in 1, 0:  # before and after a restart
            until(lambda: old.status().get("role") == "replica")
            self.assertIn(SUPERSEDED, old.litefs("status").stdout)
            self.assertIn(SUPERSEDED, old.litefs("delete", "app.db").stderr)
            with contextlib.closing(old.connect("app.db")) as connection, self.assertRaises(sqlite3.OperationalError):
                connection.execute("PRAGMA busy_timeout=20")
                connection.execute(insert(-1))
            self.assertEqual(old.end(signal.SIGTERM), status)
            old.configure(lease={"primary-wait": "10ms"}).start()
        new.write("app.db", insert(4))
        sync(new)
        new.stop()

        self.succeeds(old, "promote", "--force")
        old.write("app.db", insert(5))
        self.assertEqual(sync(old)["state"], "running")


class StaticCluster(BootstrapCase):
    def test_a_replica_gives_back_what_the_backup_lacks(self):
        primary, replica = self.pair()
        primary.write("gone.db", CREATE)
        sync(primary)
        shutil.copytree(self.store, self.top / "earlier")
        primary.write("app.db", insert(2))
        primary.write("late.db", CREATE, insert(3))
        self.succeeds(primary, "delete", "gone.db")
        replica.until_rows([1, 2])
        replica.until_rows([3], "late.db")
        until(lambda: not (replica.mount / "gone.db").exists())
        self.wipe(primary)
        shutil.rmtree(self.store)

        primary.configure(lease={"reconnect-delay": "2s"})
        self.assert_refuses(primary, "there is no backup, and the replica at .* may have the last copy")

        (self.top / "earlier").rename(self.store)
        primary.start()
        self.assertEqual(primary.sql("app.db", ROWS), [(1,), (2,)])
        self.assertEqual(primary.sql("late.db", ROWS), [(3,)])
        self.assertFalse((primary.mount / "gone.db").exists())
        primary.write("app.db", insert(4))
        replica.until_rows([1, 2, 4])
        self.assertEqual(replica.lost(), [])
        self.assertIsNone(sync(primary)["gap_at"])

    def test_without_a_backup_the_replica_is_promoted_as_advised(self):
        primary, replica = self.pair()
        self.wipe(primary)
        shutil.rmtree(self.store)
        self.assert_refuses(primary.configure(lease={"reconnect-delay": "2s"}), "Run 'litefs promote -force' there")
        self.succeeds(replica, "promote", "--force")
        primary.configure(lease={"candidate": False, "advertise-url": replica.url}).start().until_rows([1])
        sync(replica)
        self.assertEqual(self.rows_in(self.restore("app.db")), [1])


class ElectedCluster(BootstrapCase):
    def lose_all_disks(self, nodes, last_primary=None):
        """The backup has the rows 1 and 2. Returns its epoch."""
        write(nodes, "app.db", CREATE, "DROP TABLE IF EXISTS noise", NOISE, insert(1))
        follower = next(node for node in nodes if node is not primary_of(nodes))
        follower.until_rows([1])
        self.wipe(follower)
        follower.start().until_rows([1])
        self.assertNotIn(RESTORED, follower.log.read_text())
        until_all_vote(nodes)
        if last_primary:
            make_primary(last_primary)
        write(nodes, "app.db", insert(2))
        sync_elected(nodes)
        epoch = primary_of(nodes).status()["epoch"]
        self.wipe(*nodes)
        return epoch

    def assert_goes_on(self, nodes, epoch):
        until(lambda: all(node.is_ready() for node in nodes))
        primary = write(nodes, "app.db", insert(3))
        for node in nodes:
            node.until_rows([1, 2, 3])
        self.assertGreater(primary.status()["epoch"], epoch)
        sync_elected(nodes)
        self.assertLess(sum(node.json("/backup")["uploaded_bytes"] for node in nodes), 50_000)

    def test_raft_comes_back_one_after_the_other(self):
        """The last primary's witness outlives it, and can reach the first two when they are empty."""
        nodes = self.cluster(3, "raft")
        epoch = self.lose_all_disks(nodes, nodes[2])
        until(nodes[0].start(wait=False).status)
        nodes[1].start()
        nodes[2].start()
        self.assertNotIn(RESTORED, nodes[2].log.read_text())
        self.assert_goes_on(nodes, epoch)

    def test_etcd_comes_back_at_once_with_quorum(self):
        nodes = self.cluster(3, "etcd", way="mount", durability={"level": "quorum"})
        epoch = self.lose_all_disks(nodes)
        for node in nodes:
            node.start(wait=False)
        self.assert_goes_on(nodes, epoch)

    def test_consul_comes_back_on_other_machines(self):
        nodes = self.cluster(2, "consul")
        epoch = self.lose_all_disks(nodes)
        keys = {key: nodes[0].config["lease"][key] for key in ("type", "consul")}
        self.assert_goes_on([self.node(lease=keys).start() for _ in range(2)], epoch)

    def test_empty_nodes_do_not_begin_without_the_peer_that_had_data(self):
        holder, first, second = self.node().start(), self.node(), self.node()
        holder.write("app.db", CREATE, insert(1))
        sync(holder)
        for node in first, second:
            node.configure(lease={"type": "raft", "raft": {"peers": [holder.url, first.url, second.url]}})
            node.start(wait=False).until_logged("another node has data")
            first.freeze()
        holder.kill()
        first.process.send_signal(signal.SIGCONT)
        until(lambda: any("no node with data answers" in node.log.read_text() for node in (first, second)))
        first.stop()
        first.start()
        second.until_rows([1])


if __name__ == "__main__":
    main()
