"""What people and programs do to the files in the directory of the databases."""

import contextlib
import os
import shutil
import signal
import sqlite3
import subprocess
from pathlib import Path

from support.case import FULL, ServeCase, main_without_root
from support.cluster import make_primary, start_all
from support.node import CREATE, ROWS, WAL, insert, open_files, state_of, until

MANY = 3000 if FULL else 200
DESCRIPTORS_MAX = 256
WRITE_VERSION_AT = 18  # in a database's header; 2 means WAL mode


def until_gone(node, name):
    until(lambda: not (node.mount / name).exists() and name not in node.names())


class Names(ServeCase):
    def test_a_new_database_arrives_without_another_open(self):
        primary, replica = self.cluster(2)
        for name in "plain", "with space.sqlite3", "ü?#%.db":
            primary.sql(name, WAL, CREATE, insert(1))
            replica.until_rows([1], name)

    def test_a_file_that_was_empty_for_a_while_becomes_a_database(self):
        primary, replica = self.cluster(2)
        early = self.connection(primary, "SELECT * FROM sqlite_schema")
        primary.sql("other.db", CREATE, insert(1))
        replica.until_rows([1], "other.db")
        for statement in "PRAGMA page_size=1024", CREATE, insert(2):
            early.execute(statement)
        replica.until_rows([2])
        self.assertEqual(replica.sql("app.db", "PRAGMA page_size"), [(1024,)])

    def test_databases_in_new_and_removed_directories(self):
        primary, replica = self.cluster(2)
        for value in 1, 2:
            (primary.mount / "a/b/c").mkdir(parents=True)
            for name in "a/app.db", "a/b/c/app.db":
                primary.sql(name, WAL, CREATE, insert(value))
                replica.until_rows([value], name)
            # The node makes a -wal anew whose database stays for a tenth of a second.
            until(lambda: subprocess.run(["rm", "-rf", primary.mount / "a"]).returncode == 0)
            until(lambda: replica.names() == [])

    def test_rm_deletes_on_all_nodes_for_good(self):
        primary, replica = self.pair()
        (primary.mount / "app.db").unlink()
        for node in primary, replica:
            until_gone(node, "app.db")
            node.stop()
        for node in start_all([primary, replica]):
            self.assertEqual((node.names(), list(node.mount.glob("app.db*"))), ([], []))

    def test_rm_of_an_open_database_takes_effect_when_the_primary_has_closed_it(self):
        primary, replica = self.pair()
        last, _ = (self.connection(node, ROWS) for node in (primary, replica))
        (primary.mount / "app.db").unlink()
        last.close()
        until_gone(replica, "app.db")

    def test_a_name_is_used_again_at_once(self):
        def has_only(value):
            with contextlib.suppress(sqlite3.OperationalError):  # the file may be deleted under this reader
                return replica.read("app.db", ROWS) == [(value,)]

        primary, replica = self.pair()
        for value in range(2, 10):
            for ending in ["", "-wal", "-shm"] if value % 2 else [""]:
                (primary.mount / f"app.db{ending}").unlink(missing_ok=True)
            primary.sql("app.db", *[WAL] * (value % 4 // 2), CREATE, insert(value))
            self.assertEqual(primary.sql("app.db", ROWS), [(value,)])
            until(lambda: has_only(value))
        self.assert_same([primary, replica])

    def test_a_database_that_is_removed_on_a_replica_comes_back(self):
        primary, replica = self.pair()
        (replica.mount / "app.db").unlink()
        replica.until_rows([1])
        primary.sql("app.db", insert(2))
        replica.until_rows([1, 2])

    def test_a_renamed_database_has_all_its_commits_under_the_new_name(self):
        primary, replica = self.pair()
        primary.sql("app.db", insert(2))
        (primary.mount / "app.db").rename(primary.mount / "new.db")
        replica.until_rows([1, 2], "new.db")
        until_gone(replica, "app.db")
        primary.sql("new.db", insert(3))
        replica.until_rows([1, 2, 3], "new.db")

    def test_a_database_is_copied_in_and_moved_in(self):
        primary, replica = self.cluster(2)
        for mode in "wal", "delete":
            for bring in shutil.copy, os.rename:
                name = f"{mode}-{bring.__name__}.db"
                bring(self.plain_file(f"PRAGMA journal_mode={mode}", CREATE, insert(1)), primary.mount / name)
                replica.until_rows([1], name)
                primary.sql(name, insert(2))
                replica.until_rows([1, 2], name)

    def test_a_copy_that_is_under_way_is_neither_changed_nor_replicated(self):
        primary, replica = self.cluster(2)
        content = self.plain_file(CREATE, "CREATE TABLE filler AS SELECT randomblob(100000)", insert(1)).read_bytes()
        with open(primary.mount / "app.db", "wb", buffering=0) as copy:
            copy.write(content[:16384])
            primary.sql("other.db", CREATE, insert(1))
            replica.until_rows([1], "other.db")
            self.assertFalse((replica.mount / "app.db").exists())
            copy.write(content[16384:])
        replica.until_rows([1])
        self.assert_same([primary, replica])

    def test_a_file_that_is_moved_over_a_database_replaces_it(self):
        primary, replica = self.pair()
        self.plain_file(CREATE, insert(7), "CREATE TABLE more(x)").rename(primary.mount / "app.db")
        replica.until_rows([7])
        primary.sql("app.db", insert(8))
        replica.until_rows([7, 8])
        self.assert_same([primary, replica])

    def test_a_file_is_moved_over_one_that_the_node_is_just_switching_to_wal_mode(self):
        """The node pauses in each sync of the file, so that the second move falls between its steps."""
        primary, replica = self.cluster(2, start=False)
        path = primary.mount / "app.db"
        primary.prefix = ["strace", "-D", "-f", "--seccomp-bpf", "-o", os.devnull, "--trace=/^f(data)?sync",
                          "--inject=/^f(data)?sync:delay_enter=300ms", f"--trace-path={path}"]
        start_all([primary, replica])
        first, second = (self.plain_file(CREATE, insert(value)) for value in (6, 7))
        first.rename(path)
        until(lambda: path.read_bytes()[WRITE_VERSION_AT] == 2)
        second.rename(path)
        replica.until_rows([7])
        primary.sql("app.db", WAL, insert(8))
        replica.until_rows([7, 8])

    def test_a_commit_neither_waits_for_the_sync_of_the_switch_to_wal_mode_nor_needs_it(self):
        primary, replica = self.cluster(2, start=False)
        path = primary.mount / "app.db"
        primary.prefix = ["strace", "-D", "-f", "--seccomp-bpf", "-o", os.devnull, "--trace=/^f(data)?sync",
                          "--inject=/^f(data)?sync:delay_enter=3600s", f"--trace-path={path}"]
        start_all([primary, replica])
        new = self.plain_file(CREATE)
        before = new.read_bytes()
        new.rename(path)
        until(lambda: path.read_bytes()[WRITE_VERSION_AT] == 2)
        primary.sql("app.db", insert(1))
        tracer = int(Path(f"/proc/{primary.process.pid}/status").read_text().split("TracerPid:")[1].split()[0])
        primary.process.kill()
        os.kill(tracer, signal.SIGKILL)
        primary.end()
        with open(path, "r+b") as file:  # as after a power cut
            file.write(before)
        primary.prefix = []
        primary.start()
        replica.until_rows([1])

    def test_a_file_that_is_copied_over_a_quiet_database_replaces_it(self):
        primary, replica = self.pair()
        for value, mode in enumerate(["delete", "wal"], 7):
            primary.sql("app.db", insert(2), "CREATE TABLE filler AS SELECT randomblob(20000)")
            until(lambda: (primary.mount / "app.db-wal").stat().st_size == 0)
            shutil.copyfile(self.plain_file(f"PRAGMA journal_mode={mode}", CREATE, insert(value)),
                            primary.mount / "app.db")
            self.assertEqual(primary.sql("app.db", ROWS), [(value,)])
            replica.until_rows([value])

    def test_a_transaction_over_two_databases_reaches_both(self):
        primary, replica = self.pair()
        primary.sql("app.db", f"ATTACH '{primary.mount}/other.db' AS other", "BEGIN", insert(2),
                    "CREATE TABLE other.t AS SELECT 3 AS x", "COMMIT")
        replica.until_rows([1, 2])
        replica.until_rows([3], "other.db")

    def test_a_databases_mode_is_replicated(self):
        primary, replica = self.pair()
        for mode in 0o600, 0o664:
            (primary.mount / "app.db").chmod(mode)
            until(lambda: (replica.mount / "app.db").stat().st_mode & 0o777 == mode)

    def test_copies_that_sqlite_makes_are_replicated(self):
        primary, replica = self.pair()
        source = self.connection(primary, f"VACUUM INTO '{primary.mount}/vacuumed.db'")
        source.backup(self.connection(primary, database="backup.db"))
        for name in "vacuumed.db", "backup.db":
            replica.until_rows([1], name)

    def test_ordinary_files_are_left_alone(self):
        primary, replica = self.pair()
        files = {"notes.txt": b"text", "empty": b"", "uploads/photo.db": os.urandom(8192), "app.db.lock": b"7",
                 "short": b"SQLite for", "notes-wal": b"no WAL", ".env": b"A=1"}
        for node in primary, replica:
            (node.mount / "uploads").mkdir()
            for name, content in files.items():
                (node.mount / name).write_bytes(content)
            (node.mount / node.name).write_text("mine")
            (node.mount / "link").symlink_to("absent")
            os.mkfifo(node.mount / "pipe")
        for value, node in enumerate([primary, replica], 2):
            node.stop()
            node.start()
            primary.sql("app.db", insert(value))
        replica.until_rows([1, 2, 3])
        for node, other in (primary, replica), (replica, primary):
            self.assertEqual({name: (node.mount / name).read_bytes() for name in files}, files)
            self.assertEqual((node.names(), node.text(node.name), node.text(other.name)), (["app.db"], "mine", None))

    def test_a_database_that_is_made_on_a_replica_is_not_silent(self):
        _, replica = self.pair()
        self.plain_file(WAL, CREATE, insert(5)).rename(replica.mount / "own.db")
        until(lambda: "own.db" in replica.log.read_text())
        until(lambda: state_of(replica, "own.db").get("detail") or self.lost_rows(replica) == [[5]])

    def test_an_early_open_on_a_replica_keeps_the_primarys_database_out_no_longer_than_it_lasts(self):
        primary, replica = self.cluster(2)
        self.assertEqual(replica.sql("app.db", "SELECT * FROM sqlite_schema"), [])
        primary.sql("app.db", WAL, CREATE, insert(1))
        replica.until_rows([1])
        self.assert_write_fails(self.connection(replica))


class Many(ServeCase):
    def many(self, count):
        primary, replica = self.cluster(2, start=False)
        for node in primary, replica:
            node.prefix = ["prlimit", f"--nofile={DESCRIPTORS_MAX}"]
        start_all([primary, replica])
        names = [f"{number}.db" for number in range(count)]
        for name in names:
            primary.sql(name, "PRAGMA synchronous=OFF", WAL, CREATE, insert(1))
        for name in names:
            replica.until_rows([1], name)
        return primary, replica, names

    def test_evicted_databases_follow_a_promotion_under_idle_connections(self):
        old, new, names = self.many(60)
        connections = {node: [self.connection(node, ROWS, database=name) for name in names] for node in (old, new)}
        make_primary(new)
        for there, here in zip(connections[old], connections[new]):
            self.assert_write_fails(there)
            here.execute(insert(2))
        for connection in connections[old]:
            until(lambda: connection.execute(ROWS).fetchall() == [(1,), (2,)])
        self.assertEqual((old.lost(), new.lost()), ([], []))

    def test_evicted_databases_change_their_role_and_stay_evicted(self):
        old, new, names = self.many(MANY)
        for row in 2, 3, 4:
            evicted = until(lambda: sorted(set(names) - open_files(old) - open_files(new))[:4])
            make_primary(new)
            until(lambda: old.status()["role"] == "replica" and old.is_ready())
            self.assertEqual(set(evicted) & (open_files(old) | open_files(new)), set())
            self.assert_write_fails(self.connection(old, database=evicted[0]))
            new.sql(evicted[0], "PRAGMA busy_timeout=0", insert(row))
            until(lambda: (row,) in old.read(evicted[0], ROWS))
            new.kill()
            new.sql(evicted[1], insert(row))
            new.start()
            until(lambda: (row,) in old.read(evicted[1], ROWS))
            old, new = new, old
        # A primary that is replaced while it is away shows nothing that its successor lacks.
        evicted = until(lambda: sorted(set(names) - open_files(old))[-2:])
        new.stop()
        old.sql(evicted[0], insert(5))
        until(lambda: evicted[0] in open_files(old))
        old.kill()
        new.configure(lease={"primary-wait": "1ms"}).start()
        self.succeeds(new, "promote", "--force")
        new.write(evicted[1], insert(6))
        old.configure(lease={"candidate": False, "advertise-url": new.url}).start()
        old.until_rows([1], evicted[0])
        old.until_rows([1, 6], evicted[1])
        self.assert_write_fails(self.connection(old, database=names[len(names) // 2]))
        self.assertEqual((len(old.lost()), new.lost()), (1, []))

    def test_idle_databases_are_let_go_and_taken_again(self):
        primary, replica, names = self.many(MANY)

        def evicted(node):
            return until(lambda: sorted(set(names) - open_files(node))[:20])

        removed, *written = evicted(primary)[:11]
        for number, name in enumerate(written):
            primary.sql(name, insert(2), *["PRAGMA busy_timeout=0", "PRAGMA wal_checkpoint(TRUNCATE)"] * (number % 2))
        (primary.mount / removed).unlink()
        names.remove(removed)
        until_gone(replica, removed)
        for name in written:
            replica.until_rows([1, 2], name)

        self.assert_write_fails(self.connection(replica, database=evicted(replica)[0]))

        for node in primary, replica:
            node.kill()
        start_all([primary.configure(lease={"replica-wait": 0}), replica])
        primary.sql(names[-1], insert(3))
        until(lambda: (3,) in replica.read(names[-1], ROWS))
        until(lambda: len({tuple((db["name"], db["position"], db["state"]) for db in node.status()["databases"])
                           for node in (primary, replica)}) == 1)
        self.assertEqual(replica.names(), sorted(names))


main_without_root()
