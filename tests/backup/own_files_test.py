"""A node with a backup, whose own files are there before its first start, are missing, or are damaged."""

import os
import shlex
import shutil
import subprocess

from restored import WAYS, BootstrapCase
from support.backed_up import sync, sync_elected, txid_of
from support.case import main
from support.cluster import start_all, write
from support.node import CREATE, ROWS, WAL, insert, state_of, until

UNASKED = {"restore-if-empty": False}
PAGE_BYTES = 4096


class FilesCase(BootstrapCase):
    def assert_goes_on(self, node, rows):
        node.until_rows(rows)
        node.write("app.db", insert(9))
        self.assertIsNone(sync(node)["gap_at"])
        self.assertEqual(self.rows_in(self.restore("app.db")), [*rows, 9])
        self.succeeds(node, "verify")
        node.stop()

    def with_file(self, node, path, name="app.db"):
        (node.data / "db").mkdir(parents=True)
        shutil.copy(path, node.data / "db" / name)
        return node


class FirstStart(FilesCase):
    def test_a_restored_file_continues_the_backup(self):
        for way in WAYS:
            self.new_store()
            old = self.backed_up(way).start()
            old.write("other.db", CREATE, insert(2))
            old.stop()
            node = self.with_file(self.node(way, backup=UNASKED), self.restore("app.db")).start()
            node.until_rows([2], "other.db")
            self.assert_goes_on(node, [1])

    def test_restored_files_continue_the_backup_with_raft(self):
        self.backed_up()
        nodes = self.cluster(2, "raft", start=False, backup=UNASKED)
        start_all([self.with_file(node, self.restore("app.db")) for node in nodes])
        write(nodes, "app.db", insert(2))
        sync_elected(nodes)
        self.assertEqual(self.rows_in(self.restore("app.db")), [1, 2])
        self.assertEqual([node.lost() for node in nodes], [[], []])

    def test_commits_in_a_wal_count(self):
        old, new = self.backed_up().start(), self.node()
        old.write("app.db", insert(2))
        sync(old)
        old.kill()
        shutil.copytree(old.data / "db", new.data / "db")
        self.assert_goes_on(new.start(), [1, 2])

    def earlier_state(self):
        """A file with the rows 1 and 2, of a backup that has a third."""
        old = self.backed_up("mount").start()
        old.write("app.db", insert(2))
        txid = txid_of(old)
        old.write("app.db", insert(3))
        old.stop()
        return self.restore("app.db", "-txid", f"{txid:016x}")

    def test_an_earlier_state_is_continued_only_if_it_was_chosen(self):
        earlier = self.earlier_state()
        stale = self.with_file(self.node(backup=UNASKED), earlier)
        self.assert_refuses(stale, "app.db differs.*litefs resolve")
        earlier.rename(stale.data / "db/app.db")
        self.assert_goes_on(stale.start(), [1, 2])

    def test_the_file_of_an_image_never_takes_the_database_back(self):
        node = self.with_file(self.node(), self.earlier_state()).start()
        node.until_rows([1, 2, 3])
        advice = node.log.read_text().split('to_go_back="litefs ')[1].split('"')[0]
        self.succeeds(node, *shlex.split(advice))
        self.assert_goes_on(node, [1, 2])

    def test_another_file_refuses_the_start_and_both_ways_out_work(self):
        self.backed_up()
        seed = self.plain_file(CREATE, insert(5))
        first, second = self.with_file(self.node(), seed, "seed.db"), self.with_file(self.node("mount"), seed)
        for node, cause in (first, "seed.db is not in the backup.*move that file"), (second, "app.db differs.*resolve"):
            self.assert_refuses(node, cause + ".*a new prefix")
        (first.data / "db/seed.db").unlink()
        self.assert_goes_on(first.start(), [1])
        self.new_store()
        self.assert_goes_on(self.back_up(second).start(), [5])

    def test_the_databases_are_on_a_volume_of_their_own(self):
        self.backed_up()
        primary, *replicas = nodes = self.cluster(3, start=False)
        replicas[0].use("mount")
        for node in nodes:
            (node.data / "db").mkdir(parents=True)
            subprocess.run(["mount", "--bind", node.data / "db", node.data / "db"], check=True)
        start_all(nodes)
        self.assert_goes_on(primary, [1])
        for node in replicas:
            node.until_rows([1, 9])
            self.assertEqual(list(node.data.glob("db/.litefs*")), [])


class Seed(FilesCase):
    def test_each_front_end_begins_with_all_databases_of_the_seed(self):
        old = self.backed_up().start()
        old.write("other.db", CREATE, insert(2))
        old.stop()
        seed = self.url
        for way in WAYS:
            self.new_store()
            node = self.node(way, backup={"seed-from": seed}).start()
            node.until_rows([2], "other.db")
            self.assert_goes_on(node, [1])

    def test_a_start_that_was_cut_off_among_its_moves_is_completed(self):
        old = self.backed_up().start()
        old.write("other.db", CREATE, insert(2))
        old.stop()
        seed, moved = self.url, self.restore("app.db")
        self.new_store()
        node = self.with_file(self.node(backup={"seed-from": seed}), moved)
        (node.data / "seeding").touch()
        node.start().until_rows([2], "other.db")
        self.assert_goes_on(node, [1])

    def test_a_raft_cluster_begins_with_the_seed(self):
        self.backed_up()
        seed = self.url
        self.new_store()
        nodes = start_all(self.cluster(2, "raft", start=False, backup={"seed-from": seed}))
        write(nodes, "app.db", insert(2))
        sync_elected(nodes)
        self.assertEqual(self.rows_in(self.restore("app.db")), [1, 2])

    def test_raft_nodes_take_one_state_of_a_seed_that_grows_between_their_starts(self):
        production, seed = self.backed_up().start(), self.url
        self.new_store()
        first, second = nodes = self.cluster(2, "raft", start=False, backup={"seed-from": seed})
        first.start(wait=False).until_logged("begins with a copy")
        production.write("app.db", insert(2))
        sync(production)
        second.start(wait=False).until_logged("begins with a copy")
        until(second.status)
        self.assertEqual(second.read("app.db", ROWS), [(1,)])
        write(nodes, "app.db", insert(3))
        for node in nodes:
            node.until_rows([1, 3])


class PlacedFile(FilesCase):
    def put_in_place(self, node, file):
        for path in node.data.glob("db/app.db*"):
            path.unlink()
        shutil.copy(file, node.data / "db/app.db")

    def test_an_earlier_copy_is_a_write_for_each_front_end_and_its_replica(self):
        for way in WAYS:
            self.new_store()
            primary, replica = self.cluster(2, start=False)
            start_all([primary.use(way), replica])
            primary.write("app.db", CREATE, insert(1))
            sync(primary)
            earlier = self.restore("app.db")
            primary.write("app.db", insert(2))
            replica.until_rows([1, 2])
            primary.stop()
            self.put_in_place(primary, earlier)
            self.assert_goes_on(primary.start(), [1])
            replica.until_rows([1, 9])
            self.assertEqual(replica.lost(), [])
            replica.stop()

    def test_in_a_new_directory_it_is_a_conflict_and_the_backup_can_be_chosen(self):
        node = self.backed_up().configure(backup={"restore-if-empty": True})
        shutil.rmtree(node.data / "db")
        self.with_file(node, self.plain_file(CREATE, insert(5)))
        self.assertEqual(node.start(wait=False).end(), 1)
        self.assertEqual(node.litefs("resolve", "-keep", "backup", node.data / "db/app.db").returncode, 0)
        self.assert_goes_on(node.start(), [1])

    def test_it_needs_no_store(self):
        self.use_s3()
        node = self.node().start()
        node.write("app.db", CREATE, insert(1))
        sync(node)
        earlier = self.restore("app.db")
        node.write("app.db", insert(2))
        node.stop()
        self.put_in_place(node, earlier)
        self.relay.down()
        node.start().until_rows([1])
        self.relay.up()
        self.assert_goes_on(node, [1])

    def test_it_is_a_write_on_the_last_elected_primary(self):
        node, = nodes = self.cluster(1, "raft")
        write(nodes, "app.db", CREATE, insert(1))
        sync_elected(nodes)
        earlier = self.restore("app.db")
        write(nodes, "app.db", insert(2))
        node.stop()
        self.put_in_place(node, earlier)
        write([node.start()], "app.db", insert(3)).until_rows([1, 3])

    def test_it_is_a_write_without_a_backup(self):
        for lease in "static", "raft":
            node, = self.cluster(1, lease, start=False)
            node.use("serve").config.pop("backup", None)
            write([node.start()], "app.db", WAL, CREATE, insert(1))
            node.stop()
            shutil.copy(node.data / "db/app.db", self.top / lease)
            write([node.start()], "app.db", insert(2))
            node.stop()
            self.put_in_place(node, self.top / lease)
            write([node.start()], "app.db", insert(3)).until_rows([1, 3])

    def test_a_smaller_file_is_a_write_for_each_front_end_without_a_backup(self):
        for way in WAYS:
            node = self.node(way)
            del node.config["backup"]
            for row, end in enumerate([node.stop, node.kill]):
                node.start().write("app.db", CREATE, "CREATE TABLE large AS SELECT zeroblob(50000)")
                self.succeeds(node, "sync")
                end()
                self.put_in_place(node, self.plain_file(CREATE, insert(row)))
                node.start().until_rows([row])
                node.stop()

    def test_it_is_no_write_on_a_replica(self):
        primary, replica = self.cluster(2)
        primary.write("app.db", CREATE, insert(1))
        sync(primary)
        earlier = self.restore("app.db")
        primary.write("app.db", insert(2))
        sync(primary)
        replica.until_rows([1, 2])
        replica.stop()
        self.put_in_place(replica, earlier)
        replica.start().until_rows([1, 2])
        self.assertEqual(replica.logged("replaces the newest state"), 0)


class MissingFile(FilesCase):
    def test_it_comes_back_with_what_only_the_change_log_has(self):
        for way in WAYS:
            self.new_store()
            node = self.backed_up(way)
            shutil.rmtree(node.data / "db")
            node.configure(backup={"restore-if-empty": True}).start().until_rows([1])
            node.stop()
            backup = node.config.pop("backup")
            node.start().write("app.db", insert(2))
            node.stop()
            (node.data / "db/app.db").unlink()
            self.assert_goes_on(node.configure(backup=backup).start(), [1, 2])

    def test_it_comes_back_on_an_elected_node(self):
        node, = nodes = self.cluster(1, "raft")
        write(nodes, "app.db", CREATE, insert(1))
        sync_elected(nodes)
        node.kill()
        (node.data / "db/app.db").unlink()
        write([node.start()], "app.db", insert(2)).until_rows([1, 2])

    def test_a_running_node_takes_a_restore(self):
        for way in WAYS:
            self.new_store()
            node = self.backed_up(way)
            shutil.rmtree(node.data / "db")
            node.start(wait=False)
            until(lambda: state_of(node, "app.db").get("state") == "stopped" and node.status()["role"] == "primary")
            self.succeeds(node, "restore", "-into-cluster", "--force", "-wait", "100ms", "app.db")
            self.assert_goes_on(node, [1])


class DamagedFile(FilesCase):
    DAMAGES = {"a table": lambda file: os.pwrite(file, bytes(PAGE_BYTES), PAGE_BYTES),
               "the schema": lambda file: os.pwrite(file, bytes(PAGE_BYTES - 100), 100),
               "the header": lambda file: os.pwrite(file, bytes(PAGE_BYTES), 0),
               "the end": lambda file: os.ftruncate(file, PAGE_BYTES)}

    def is_restored_after_each_damage(self, way, mode=WAL):
        """A restored node has no change log to repair from."""
        old = self.node(way).start()
        for name in self.DAMAGES:
            old.write(name, CREATE, insert(1))
        # The start of `litefs serve` restores this one by itself, with the permissions that the backup has.
        (old.mount / "the end").chmod(0o640)
        old.stop()
        old.start().write("the end", "CREATE TABLE later(x)")
        old.stop()
        node = self.node(way).start()
        positions = {name: node.position(name) for name in self.DAMAGES}
        for name in self.DAMAGES:
            node.write(name, mode)
        node.stop()
        for name, damage in self.DAMAGES.items():
            path = node.data / "db" / name
            path.chmod(0o640)
            before = path.stat()
            with open(path, "r+b") as file:
                damage(file.fileno())
            os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))
        node.start(wait=False)
        until(lambda: node.status().get("role") == "primary")
        for name, position in positions.items():
            with self.subTest(name):
                self.succeeds(node, "restore", "-into-cluster", "--force", "-wait", "1s", "-txid", position, name)
                node.write(name, insert(2))
                node.until_rows([1, 2], name)
                self.assertRegex(node.litefs("verify", name).stdout, "ok|changed past the node")
                self.assertEqual((node.data / "db" / name).stat().st_mode & 0o777, 0o640)
        sync(node)
        for name in self.DAMAGES:
            self.assertEqual(self.rows_in(self.restore(name)), [1, 2])

    def test_an_upload_replaces_a_file_without_a_header(self):
        for way in WAYS:
            self.new_store()
            node = self.backed_up(way)
            (node.data / "db/app.db").write_bytes(bytes(PAGE_BYTES))
            node.start(wait=False)
            until(lambda: node.status().get("role") == "primary")
            self.assertNotEqual(node.request("/import?name=app.db", "POST", b"no database").status, 200)
            self.assertEqual((node.data / "db/app.db").read_bytes(), bytes(PAGE_BYTES))
            self.succeeds(node, "import", "-url", node.url, self.plain_file(CREATE, insert(5)), "app.db")
            self.assert_goes_on(node, [5])

    def test_serve(self):
        self.is_restored_after_each_damage("serve")

    def test_a_mount(self):
        self.is_restored_after_each_damage("mount")

    def test_a_mount_in_a_rollback_mode(self):
        self.is_restored_after_each_damage("mount", "PRAGMA journal_mode=DELETE")

    def test_the_vfs(self):
        self.is_restored_after_each_damage("vfs")


if __name__ == "__main__":
    main()
