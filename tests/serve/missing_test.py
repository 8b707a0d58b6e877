"""A file that is missing has not been deleted, and a deletion can be undone, with each front end."""

import contextlib
import json
import os
import shutil
import signal
import sqlite3
import subprocess
import sys

from support import sandbox
from support.case import Case, main
from support.cluster import make_primary, primary_of, start_all
from support.node import CREATE, MAKE_WHEN_FREE, WAL, insert, state_of, until

MB = 1 << 20


def filler(megabytes):
    return f"CREATE TABLE filler AS SELECT randomblob({megabytes * MB})"


def remove_files(directory, pattern="app.db*"):
    for file in sorted(directory.glob(pattern)):
        file.unlink(missing_ok=True)


def write_file(node, *statements):
    with contextlib.closing(sqlite3.connect(node.data / "db/app.db")) as connection:
        connection.executescript(";".join(statements))


def until_stopped(node):
    until(lambda: state_of(node, "app.db").get("state") == "stopped")


class Stories:
    serve_user = 0

    def started(self, count, lease="static", **sections):
        """The first node is the primary, and all have app.db with the row 1."""
        nodes = self.cluster(count, lease, **sections)
        if lease != "static":
            make_primary(nodes[0])
        nodes[0].write("app.db", WAL, CREATE, insert(1))
        for node in nodes:
            node.until_rows([1])
            until(lambda: node.position("app.db"))
        return nodes

    def small_disk(self, node, megabytes):
        node.data.mkdir()
        sandbox.command("mount", "-t", "tmpfs", "-o", f"size={megabytes}m,mode=755", "none", node.data)
        return node

    def deleted(self, node):
        return json.loads(self.succeeds(node, "deleted", "--json"))["deleted"]

    def make_stand_in(self, node):
        """As an application does that finds no database."""
        (node.data / "db").mkdir(exist_ok=True)
        shutil.copyfile(self.plain_file(CREATE, "CREATE TABLE migrations(x)"), node.data / "db/app.db")

    def test_a_static_primary_takes_a_missing_database_from_its_replica(self):
        primary, replica = self.started(2)
        losses = [lambda: None, (primary.data / "db/app.db").touch, lambda: shutil.rmtree(primary.data / "db")]
        for row, loss in enumerate(losses + [lambda: self.make_stand_in(primary)], 2):
            primary.stop()
            remove_files(primary.data / "db")
            loss()
            # The start does not wait long for a replica's answer.
            while state_of(primary.start(), "app.db").get("state") == "stopped":
                primary.stop()
            primary.write("app.db", insert(row))
            replica.until_rows(range(1, row + 1))
        self.assertEqual((replica.lost(), self.deleted(replica)), ([], []))

    def test_a_file_that_is_emptied_or_cut_short_is_no_write_but_a_vacuum_is(self):
        primary, replica = self.started(2)
        primary.write("app.db", insert("x" * 50000), "DELETE FROM t WHERE typeof(x) = 'text'", insert(2))
        replica.until_rows([1, 2])
        for size, statements in (0, [CREATE]), (16384, []):
            primary.stop()
            remove_files(primary.data / "db", "app.db-*")
            os.truncate(primary.data / "db/app.db", size)
            write_file(primary, *statements)
            while state_of(primary.start(), "app.db").get("state") == "stopped":
                primary.stop()
            primary.until_rows([1, 2])
        self.assertIn("/lost/files-", self.succeeds(primary, "lost"))
        primary.stop()
        write_file(primary, insert(3), "VACUUM")
        primary.start()
        replica.until_rows([1, 2, 3])

    def test_a_file_that_gives_way_to_the_backup_is_reported(self):
        node, = self.started(1, backup={"url": f"file://{self.top}/store", "restore-if-empty": True},
                             data={"on-conflict": "backup"})

        def bring_to_new_node():
            shutil.rmtree(node.data)
            (node.data / "db").mkdir(parents=True)
            write_file(node, CREATE, insert(9))

        for change in lambda: (node.data / "db/app.db").write_text("no database\n" * 1000), bring_to_new_node:
            node.stop()
            remove_files(node.data / "db", "app.db-*")
            change()
            node.start().until_rows([1])
            until(lambda: "that version is put aside" in node.litefs("status").stdout)

    def test_a_new_file_on_a_replica_wins_no_election(self):
        first, emptied, stale = nodes = self.started(3, "raft")
        stale.stop()
        primary_of([first, emptied]).write("app.db", filler(1), insert(2))
        for node in first, emptied:
            node.until_rows([1, 2])
        emptied.kill()
        first.kill()
        remove_files(emptied.data / "db", "app.db-*")
        os.truncate(emptied.data / "db/app.db", 0)
        write_file(emptied, CREATE, insert(9))
        for node in emptied, stale:
            node.start(wait=False)
        until(lambda: stale.status().get("databases") and emptied.status().get("databases"))
        first.start(wait=False)
        for node in nodes:
            node.until_rows([1, 2])

    def test_an_elected_primary_hands_off_and_gets_the_database_back(self):
        first, *others = nodes = self.started(3, "raft")
        if self.way == "mount":
            remove_files(first.data / "db")
        else:
            (first.data / "db").rename(self.top / "gone")
            self.make_stand_in(first)
        until(lambda: "are put aside" in first.log.read_text() and state_of(first, "app.db").get("state") == "ready")
        primary_of(others).write("app.db", insert(2))
        for node in nodes:
            node.until_rows([1, 2])

    def test_a_single_node_stops_it_until_the_file_is_back(self):
        for lease in "static", "raft":
            store, away = f"file://{self.top}/store-{lease}", self.top / lease
            node, = self.started(1, lease, backup={"url": store})
            node.stop()
            (node.data / "db").rename(away)
            until_stopped(node.start(wait=False))
            if self.way != "mount":
                self.make_stand_in(node)
            node.end(signal.SIGTERM)
            until_stopped(node.start(wait=False))
            node.end(signal.SIGTERM)
            self.succeeds(node, "restore", "-from", store, "app.db", self.top / f"{lease}.db")
            self.assertEqual(self.rows_in(self.top / f"{lease}.db"), [1])
            shutil.rmtree(node.data / "db")
            shutil.copytree(away, node.data / "db")
            node.start().write("app.db", insert(2))
            node.until_rows([1, 2])

    def test_the_commands_that_a_missing_database_advises_work(self):
        node, = self.started(1, backup={"url": f"file://{self.top}/store"})
        for words, rows in [(["restore", "-into-cluster", "--force"], [1]),
                            (["import", self.plain_file(CREATE, insert(7))], [7]), (["delete"], None)]:
            node.stop()
            shutil.rmtree(node.data / "db")
            self.assertIn(f"'litefs {words[0]} ", state_of(node.start(), "app.db")["detail"])
            self.succeeds(node, *words, "app.db")
            node.until_rows(rows) if rows else self.assertEqual(node.names(), [])
        self.succeeds(node, "restore", "-into-cluster", "--force", "app.db")
        node.until_rows([7])

    def test_rm_of_open_and_evicted_databases_is_undone(self):
        node, = self.started(1)
        (node.mount / "deep").mkdir()
        node.write("deep/idle.db", CREATE, insert(5))
        (node.mount / "deep/idle.db").chmod(0o600)
        node.stop()
        before = node.start().position("app.db")
        node.write("app.db", insert(2))
        until(lambda: node.position("app.db") != before)
        remove_files(node.mount, "**/*.db")
        until(lambda: node.names() == [])
        shutil.rmtree(node.mount / "deep")
        node.stop()
        self.succeeds(node.start(), "undelete", "--all")
        node.until_rows([1, 2])
        node.until_rows([5], "deep/idle.db")
        self.assertEqual((node.mount / "deep/idle.db").stat().st_mode & 0o777, 0o600)

    def test_an_undelete_does_not_destroy_a_database_that_cannot_be_kept(self):
        node, = self.started(1, data={"deleted-retention-size": "1MB"})
        self.succeeds(node, "delete", "app.db")
        node.write("app.db", CREATE, insert(2), filler(2))
        self.assertIn("cannot be kept", node.litefs("undelete", "--force", "app.db").stderr)
        node.until_rows([2])

    def test_delete_succeeds_only_at_the_durability_level(self):
        primary, replica = self.cluster(2, durability={"replicas": 1, "at": "response", "timeout": "1h"})
        primary.write("app.db", WAL, CREATE, insert(1))
        replica.until_rows([1])
        replica.stop()
        with subprocess.Popen([primary.program, "delete", "-data", primary.data, "app.db"]) as delete:
            until(lambda: primary.names() == [])
            with self.assertRaises(subprocess.TimeoutExpired):
                delete.wait(0.3)
            replica.start()
        self.assertEqual(delete.returncode, 0)

    def test_each_node_keeps_a_deleted_database_and_reports_no_loss(self):
        primary, replica = nodes = self.started(2)
        inode = (replica.data / "db/app.db").stat().st_ino
        self.succeeds(primary, "delete", "app.db")
        self.assertEqual([os.stat(state["image"]).st_ino for state in until(lambda: self.deleted(replica))], [inode])
        self.assertIn("not the primary", replica.litefs("undelete", "app.db").stderr)
        primary.write("app.db", CREATE, insert(9))
        replica.until_rows([9])
        self.assertIn("-force", primary.litefs("undelete", "app.db").stderr)
        self.succeeds(primary, "undelete", "--force", "app.db")
        until(lambda: replica.position("app.db") == primary.position("app.db"))
        replica.until_rows([1])
        make_primary(replica)
        self.succeeds(replica, "undelete", "--force", "app.db", self.deleted(replica)[1]["id"])
        replica.until_rows([9])
        self.assertEqual([node.lost() for node in nodes], [[], []])

    def test_a_database_that_fills_most_of_the_disk_is_adopted(self):
        store = f"file://{self.top}/store"
        primary, replica = self.cluster(2, start=False, backup={"url": store})
        (self.small_disk(primary, 10).data / "db").mkdir()
        for row in 1, 2:  # a new database, then one that was rewritten while no node ran
            shutil.copyfile(self.plain_file(CREATE, insert(row), filler(6)),
                            primary.data / "db/app.db")
            start_all([primary, replica])
            primary.write("app.db", insert(3))
            replica.until_rows([row, 3])
            self.succeeds(primary, "backup", "sync")
            self.succeeds(primary, "restore", "-from", store, "app.db", self.top / f"{row}.db")
            self.assertEqual((self.rows_in(self.top / f"{row}.db"), replica.lost()), ([row, 3], []))
            replica.stop()
            primary.stop()


class Mount(Stories, Case):
    way = "mount"

    def test_an_import_deletes_nothing_once_the_directory_is_lost(self):
        primary, replica = self.started(2)
        shutil.rmtree(primary.data / "db")
        until_stopped(primary)
        self.assertIn("is not deleted", primary.litefs("import", self.plain_file(CREATE), "app.db").stderr)
        self.assertIn("only after a restart", state_of(primary, "app.db")["detail"])
        replica.until_rows([1])

    def test_a_database_that_is_emptied_or_moved_over_is_kept(self):
        node = self.node().use("mount").start()
        for row, name in enumerate(["a.db", "b.db"]):
            node.write(name, CREATE, insert(row))
        until(lambda: os.system(f"mv {node.mount}/b.db {node.mount}/a.db") == 0)
        os.truncate(node.mount / "a.db", 0)
        self.assertEqual([self.rows_in(state["image"]) for state in self.deleted(node)], [[0], [1]])


class Vfs(Stories, Case):
    way = "vfs"


class Serve(Stories, Case):
    way = "serve"

    def test_a_database_that_is_made_as_soon_as_its_name_is_free_stays(self):
        node, = self.started(1)
        words = [sys.executable, "-c", MAKE_WHEN_FREE, node.mount / "app.db", CREATE, insert(7)]
        with subprocess.Popen(words, stdout=subprocess.PIPE) as maker:
            maker.stdout.readline()
            self.succeeds(node, "delete", "app.db")
        self.assertEqual(maker.returncode, 0)
        node.until_rows([7])

    def test_so_does_one_that_is_made_after_a_crash_in_the_deletion(self):
        node, = self.started(1)
        for row, mode in (7, WAL), (8, "PRAGMA journal_mode=DELETE"):
            words = [sys.executable, "-c", MAKE_WHEN_FREE, node.mount / "app.db", mode, CREATE, insert(row)]
            with subprocess.Popen(words, stdout=subprocess.PIPE, env={"KILL": str(node.process.pid)}) as maker:
                maker.stdout.readline()
                node.litefs("delete", "app.db")
            self.assertEqual(maker.returncode, 0)
            node.kill()
            node.start().until_rows([row])
            self.succeeds(node, "verify")

    def test_a_promoted_node_knows_a_file_that_was_made_while_it_was_stopped(self):
        former, promoted = self.started(2)
        make_primary(promoted)
        promoted.stop()
        (promoted.data / "meta/app.db/load.sums").touch()  # as a copy leaves it in release 0.2.0
        left_ns = (promoted.data / "meta/app.db").stat().st_mtime_ns
        probe = promoted.directory / "probe"
        until(lambda: probe.touch() or probe.stat().st_mtime_ns > left_ns + 50_000_000)
        remove_files(promoted.data / "db")
        self.make_stand_in(promoted)
        while state_of(promoted.start(), "app.db").get("state") == "stopped":
            promoted.stop()
        promoted.write("app.db", insert(2))
        former.until_rows([1, 2])

    def test_a_replica_keeps_a_rewritten_database_and_its_connections(self):
        primary, replica = self.started(2)
        reader = self.connection(replica, "SELECT * FROM t")
        self.plain_file(CREATE, insert(7)).rename(primary.mount / "app.db")
        until(lambda: reader.execute("SELECT * FROM t").fetchall() == [(7,)])
        self.assertEqual([self.rows_in(state["image"]) for state in self.deleted(replica)], [[1]])

    def test_a_file_that_is_removed_after_its_wal_is_kept(self):
        node, = self.started(1)
        before = node.position("app.db")
        node.write("app.db", insert(2))
        until(lambda: node.position("app.db") != before)
        remove_files(node.mount, "app.db-*")
        node.status()
        remove_files(node.mount)
        self.assertEqual([self.rows_in(state["image"]) for state in until(lambda: self.deleted(node))], [[1, 2]])

    def test_a_replaced_file_is_kept_with_the_commits_in_its_wal(self):
        node, = self.started(1)
        node.freeze()
        node.write("app.db", insert(2))
        self.plain_file(CREATE, insert(7)).rename(node.mount / "app.db")
        node.process.send_signal(signal.SIGCONT)
        state, = until(lambda: self.deleted(node))
        self.assertEqual((state["why"], self.rows_in(state["image"])), ("replaced", [1, 2]))

    def test_evicted_databases_that_leave_with_their_directory(self):
        primary, replica = nodes = self.started(2)
        for node in replica, primary:
            node.stop()
        start_all(nodes)
        (replica.data / "db").rename(self.top / "gone")
        replica.until_rows([1])
        (primary.data / "db").rename(self.top / "gone too")
        until_stopped(primary)
        replica.until_rows([1])

    def test_states_give_way_to_the_size_limit_a_full_disk_and_their_age(self):
        node = self.small_disk(self.node(data={"deleted-retention-size": "5MB"}), 64).start()

        def delete_and_expect(name, megabytes, kept, refusal=None):
            self.succeeds(node, "import", self.plain_file(filler(megabytes)), name)
            if refusal:
                self.assertIn(refusal, node.litefs("delete", name).stderr)
            self.succeeds(node, "delete", *["--force"] * bool(refusal), name)
            until(lambda: [state["database"] for state in self.deleted(node)] == kept)

        delete_and_expect("a", 3, ["a"])
        delete_and_expect("large", 6, ["a"], "cannot be kept: it is larger than data.deleted-retention-size")
        delete_and_expect("b", 3, ["b"])
        node.write("small", CREATE)
        until(lambda: node.position("small"))
        for name in "a", "large", "b":  # later, that would make room
            node.until_logged(f"log segments retired database={name}")
        with open(node.data / "ballast", "wb", buffering=0) as ballast:
            def is_freed():
                ballast.write(bytes(max(0, shutil.disk_usage(node.data).free - MB)))
                return self.deleted(node) == []

            until(is_freed)
            is_freed()  # takes the room that the state has left
        self.assertIn("cannot be kept: the disk has too little room", node.litefs("delete", "small").stderr)
        (node.data / "ballast").unlink()
        delete_and_expect("c", 1, ["c"])
        node.configure(data={"deleted-retention": "1ms"}).write_config()
        node.process.send_signal(signal.SIGHUP)
        until(lambda: os.listdir(node.data / "deleted") == [])


if __name__ == "__main__":
    main()
