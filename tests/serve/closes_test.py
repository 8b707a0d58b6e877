"""What a program can do to a database that it has to itself, as on plain SQLite."""

import contextlib
import itertools
import json
import os
import shutil
import signal
import sqlite3
import subprocess
import sys
import textwrap
from pathlib import Path

from support import sandbox
from support.case import ServeCase, main
from support.cluster import primary_of
from support.node import CREATE, ROWS, WAL, insert, state_of, until
from writer import Writer

EXCLUSIVE = "PRAGMA locking_mode=EXCLUSIVE"
ROUNDS = 10
PRELUDE = """
import contextlib, os, shutil, sqlite3, sys
path, other = sys.argv[1:]
def sql(file, *statements):
    with contextlib.closing(sqlite3.connect(file, isolation_level=None, timeout=3600)) as db:
        return [[value for value, *_ in db.execute(statement)] for statement in statements][-1]
"""


def has_file_lease(node):
    inode = f":{(node.mount / 'app.db').stat().st_ino} "
    return any("LEASE" in line and inode in line for line in Path("/proc/locks").read_text().splitlines())


class Preloaded(ServeCase):
    def node(self, **sections):
        return super().node(serve={"preload": True}, **sections)


class LastClose(ServeCase):
    def run_rounds(self, node, body, rounds=ROUNDS):
        """`body` has the database in `path`, a free name outside its directory in `other`, and a new `row`."""
        program = f"{PRELUDE}for row in range(2, {2 + rounds}):\n{textwrap.indent(textwrap.dedent(body), '    ')}"
        words = [node.program, "run", "-config", node.config_file, "--", sys.executable, "-c", program,
                 node.mount / "app.db", self.top / "other.db"]
        done = subprocess.run(words, capture_output=True, text=True)
        self.assertEqual(done.returncode, 0, done.stderr)

    def assert_all_have(self, nodes, rows):
        for node in nodes:
            node.until_rows(rows)
            self.assertEqual(node.sql("app.db", "PRAGMA integrity_check"), [("ok",)])
        self.assertFalse(nodes[0].logged("ERROR"))

    def test_a_connection_goes_on_with_a_file_that_its_program_has_emptied(self):
        """As Laravel's migrate:fresh does. With slow syncs, it commits before the node has finished with the file."""
        for sections in {}, {"durability": {"replicas": 1, "timeout": "1h"}}:
            nodes = self.pair(**sections)
            self.slow_down(nodes[0], "fdatasync,fsync")
            # A file that is emptied during a checkpoint can get its pages back (docs/known-issues.md).
            until(lambda node=nodes[0]: (node.mount / "app.db-wal").stat().st_size == 0)
            self.run_rounds(nodes[0], f"""
                db = sqlite3.connect(path, isolation_level=None, timeout=3600)
                db.execute("{ROWS}").fetchall()
                open(path, "w").close()
                assert db.execute("SELECT name FROM sqlite_schema").fetchall() == []
                db.execute("{CREATE}")
                db.execute("{insert(7)}")
                """, rounds=1)
            nodes[1].until_rows([7])
            nodes[0].litefs("verify")  # tells of the overwrite once
            self.assert_same(nodes)

    def test_a_copy_of_the_file_has_the_last_commit(self):
        for sections in {}, {"durability": {"replicas": 1, "timeout": "1h"}}:
            nodes = self.cluster(2, **sections)
            self.run_rounds(nodes[0], f"""
                sql(path, "{WAL}", "{CREATE}", f"INSERT INTO t VALUES({{row}})")
                shutil.copyfile(path, other)
                assert sql(other, "{ROWS}") == list(range(2, row + 1))
            """)
            self.assert_all_have(nodes, list(range(2, 2 + ROUNDS)))

    def test_its_directory_can_be_removed_right_after_it(self):
        for sections in {}, {"durability": {"replicas": 1, "timeout": "1h"}}:
            nodes = self.pair(**sections)
            self.run_rounds(nodes[0], f"""
                import time
                os.mkdir(folder := f"{{path}}.{{row}}")
                sql(file := folder + "/db", "{WAL}", "{CREATE}")
                while not os.path.exists(file + "-shm"):
                    time.sleep(0.01)
                sql(file, "{insert(1)}")
                for name in "db", "upload-shm":
                    with contextlib.suppress(OSError):
                        os.rmdir(folder)
                    assert os.path.exists(f"{{folder}}/{{name}}") and (name != "db" or os.path.exists(file + "-wal"))
                    open(folder + "/upload-shm", "w").close()
                    os.remove(f"{{folder}}/{{name}}")
                os.rmdir(folder)
                """, rounds=3)
            until(lambda nodes=nodes: [node.names() for node in nodes] == [["app.db"]] * 2)
            self.assertFalse(nodes[0].logged("ERROR"))

    def test_a_rebuilt_file_that_is_renamed_over_it_is_the_database(self):
        nodes = self.pair()
        self.run_rounds(nodes[0], f"""
            sql(path, "INSERT INTO t VALUES(-1)")
            sql(other, "{WAL}", "CREATE TABLE filler(x)", "{CREATE}", f"INSERT INTO t VALUES({{row}})")
            os.rename(other, path)
            assert sql(path, "{ROWS}") == [row]
        """)
        self.assert_all_have(nodes, [ROUNDS + 1])

    def test_so_is_one_of_a_program_without_the_library_after_a_close_with_it(self):
        primary, _ = nodes = self.pair()
        self.run_rounds(primary, f'sql(path, "{insert(2)}")', rounds=1)
        primary.freeze()
        primary.sql("app.db", insert(3))
        other = self.plain_file(WAL, CREATE, insert(7))
        until(lambda: other.touch() or other.stat().st_mtime_ns > (primary.mount / "app.db-wal").stat().st_mtime_ns)
        other.rename(primary.mount / "app.db")
        primary.process.send_signal(signal.SIGCONT)
        self.assert_all_have(nodes[::-1], [7])

    def test_a_copy_that_is_put_back_is_the_database(self):
        primary, replica = self.pair()
        self.run_rounds(primary, f"""
            sql(path, f"UPDATE t SET x = {{row}}")
            shutil.copyfile(path, other)
            sql(path, "DELETE FROM t")
            shutil.copyfile(other, path)
            assert sql(path, "{ROWS}") == [row]
        """)
        for node in primary, replica:
            node.until_rows([ROUNDS + 1])

    def test_a_close_works_while_the_node_is_away(self):
        primary, _ = self.pair()
        writer = Writer(self, primary)
        self.assertEqual(writer.run(insert(2)), [])
        primary.kill()
        writer.process.stdin.close()
        self.assertEqual(writer.process.wait(), 0)
        self.assertEqual(primary.start().sql("app.db", ROWS), [(1,), (2,)])


class CloseWithoutLibrary(ServeCase):
    """The node's syncs are slow, so a copy that did not wait would come before the checkpoint."""

    def commit_until_opens_wait(self, node):
        """Answers the last row. A starved test can miss the wait, and then commits again."""
        for row in itertools.count(2):
            node.sql("app.db", insert(row))
            until(lambda: has_file_lease(node) or (node.mount / "app.db-wal").stat().st_size == 0)
            if has_file_lease(node):
                return row

    def test_a_copy_of_the_file_waits_for_the_last_commit_also_after_a_restart(self):
        primary, replica = self.pair()
        primary.stop()
        self.slow_down(primary.start(), "fdatasync,fsync")
        last = self.commit_until_opens_wait(primary)
        shutil.copyfile(primary.mount / "app.db", self.top / "copy.db")
        self.assertEqual(self.rows_in(self.top / "copy.db"), list(range(1, last + 1)))
        self.assert_same([primary, replica])

    def test_root_in_a_container_blocks_and_unblocks_the_opens_of_another_users_file(self):
        primary, _ = self.pair()
        primary.stop()
        os.chown(primary.mount / "app.db", sandbox.NOBODY, sandbox.NOBODY)
        primary.prefix, primary.serve_user = ["setpriv", "--bounding-set=-lease"], None
        self.slow_down(primary.start(), "fdatasync,fsync")
        self.commit_until_opens_wait(primary)
        until(lambda: not has_file_lease(primary))  # the kernel ends a file lease only after an open

    def test_a_rotated_file_has_its_last_commit_and_the_next_file_is_replicated(self):
        primary, replica = self.pair()
        self.slow_down(primary, "fdatasync,fsync")
        last = self.commit_until_opens_wait(primary)
        (primary.mount / "app.db").rename(self.top / "rotated.db")
        primary.sql("app.db", WAL, CREATE, insert(-1))
        self.assertEqual(self.rows_in(self.top / "rotated.db"), list(range(1, last + 1)))
        replica.until_rows([-1])

    def test_a_database_goes_on_if_its_index_is_removed_before_the_checkpoint(self):
        primary, replica = self.pair()
        self.slow_down(primary, "fdatasync,fsync")
        with open(primary.mount / "app.db", "rb"):  # keeps the node from a file lease
            primary.sql("app.db", insert(2))
            (primary.mount / "app.db-shm").unlink()
        until((primary.mount / "app.db-shm").exists)
        primary.sql("app.db", insert(3))
        replica.until_rows([1, 2, 3])

    def test_a_file_that_is_copied_over_it_is_the_database(self):
        primary, replica = self.pair()
        other = self.plain_file(WAL, CREATE, insert(77))
        self.slow_down(primary, "fdatasync,fsync")
        self.commit_until_opens_wait(primary)
        shutil.copyfile(other, primary.mount / "app.db")
        replica.until_rows([77])
        primary.litefs("verify")  # tells of the overwrite once
        self.assert_same([primary, replica])


class ExclusiveLocking(Preloaded):
    def holder(self, node, *statements):
        holder = Writer(self, node)
        for statement in statements:
            self.assertIsInstance(holder.run(statement), list, statement)
        return holder

    def close(self, holder):
        holder.process.stdin.close()
        self.assertEqual(holder.process.wait(), 0)

    def test_the_commits_are_replicated_however_the_connection_ends(self):
        nodes, rows = self.pair(), [1]
        for first in [], [ROWS]:
            for end in self.close, Writer.kill:
                rows.append(len(rows) + 1)
                end(self.holder(nodes[0], *first, EXCLUSIVE, insert(rows[-1])))
                nodes[1].until_rows(rows)
        self.assert_same(nodes)
        self.assertEqual([node.lost() for node in nodes], [[], []])

    def test_commits_reach_the_replica_and_the_backup_while_it_stays_open(self):
        restored, rows = self.top / "restored.db", [1]
        primary, replica = nodes = self.pair(backup={"url": f"file://{self.top}/store"})
        for mode in "WAL", "DELETE":
            holder = self.holder(primary, EXCLUSIVE, f"PRAGMA journal_mode={mode}", "PRAGMA cache_size=2")
            for before in "SELECT 1", "PRAGMA wal_checkpoint", "VACUUM":
                rows.append(len(rows) + 1)
                self.assertEqual(holder.run(before, insert(rows[-1])), [])
                replica.until_rows(rows)
            until(lambda: primary.litefs("restore", "-force", "app.db", restored).returncode == 0
                  and self.rows_in(restored) == rows)
            self.assertEqual(holder.run("BEGIN", insert(-1), "CREATE TABLE spilled AS SELECT zeroblob(100000)"), [])
            primary.kill()
            holder.kill()
            rows.append(len(rows) + 1)
            primary.start().write("app.db", insert(rows[-1]))
            replica.until_rows(rows)
        self.assert_same(nodes)

    def test_a_replica_gets_only_committed_states_of_a_busy_connection(self):
        primary, replica = nodes = self.pair()
        primary.sql("app.db", "CREATE TABLE accounts AS SELECT 0 AS balance, zeroblob(3000) AS filler",
                    *["INSERT INTO accounts SELECT * FROM accounts"] * 7)
        replica.reach(primary, "app.db")
        totals = "SELECT count(DISTINCT balance), max(balance) FROM accounts"
        for mode in "WAL", "TRUNCATE":
            holder = self.holder(primary, EXCLUSIVE, f"PRAGMA journal_mode={mode}", "PRAGMA cache_size=2")
            for _ in range(3):
                for _ in range(30):
                    self.assertEqual(holder.run("UPDATE accounts SET balance = balance + 1"), [])
                    self.assertEqual(replica.sql("app.db", totals)[0][0], 1)
                expected = [tuple(holder.run(totals)[0])]
                until(lambda expected=expected: replica.sql("app.db", totals) == expected)
            self.close(holder)
        self.assert_same(nodes)

    def test_an_open_transaction_that_has_spilled_is_not_copied(self):
        primary, replica = self.pair()
        for mode, why in ("TRUNCATE", "a transaction is open"), ("MEMORY", "no journal file"):
            holder = self.holder(primary, EXCLUSIVE, f"PRAGMA journal_mode={mode}", "PRAGMA cache_size=2")
            if mode == "MEMORY":  # as an earlier connection has left it
                (journal := primary.mount / "app.db-journal").touch()
                os.utime(journal, (1000, 1000))
            self.assertEqual(holder.run("BEGIN", insert(-1), "CREATE TABLE spilled AS SELECT zeroblob(100000)"), [])
            until(lambda why=why: why in state_of(primary, "app.db").get("detail", ""))
            self.assertEqual(replica.sql("app.db", ROWS), [(1,)])
            self.assertEqual(holder.run("ROLLBACK"), [])
            self.close(holder)
            until(lambda: state_of(primary, "app.db")["state"] == "ready")

    def test_other_connections_are_kept_out(self):
        primary, _ = self.pair()
        self.holder(primary, EXCLUSIVE, insert(2))
        with contextlib.closing(sqlite3.connect(primary.mount / "app.db", timeout=0)) as other:
            self.assertRaisesRegex(sqlite3.OperationalError, "locked", other.execute, ROWS)

    def test_another_connection_keeps_it_out(self):
        primary, replica = self.pair()
        other = self.connection(primary, ROWS)
        self.assertEqual(Writer(self, primary, busy_s=0).run(EXCLUSIVE, insert(-1)), "SQLITE_BUSY")
        other.execute(insert(2))
        replica.until_rows([1, 2])

    def test_a_sync_waits_until_its_commits_are_copied(self):
        primary, replica = self.pair(durability={"replicas": 1, "at": "response"})
        holder = self.holder(primary, EXCLUSIVE, insert(2))
        for row in 3, 4:
            self.assertEqual(holder.run(insert(row)), [])
            self.succeeds(primary, "sync", "-timeout", "10m")
        primary.kill()
        replica.until_rows([1, 2, 3, 4])

    def test_it_is_refused_for_an_attached_file_where_commits_wait(self):
        """SQLite shows the pragma only to the main database's file."""
        primary, _ = self.pair(durability={"replicas": 1, "timeout": "1h"})
        writer = Writer(self, primary, "../../outside.db", busy_s=0)
        self.assertEqual(writer.run(EXCLUSIVE, f"ATTACH '{primary.mount}/app.db' AS other"), "SQLITE_BUSY")
        primary.until_logged("with locking_mode=EXCLUSIVE no commit can wait")

    def test_it_is_refused_on_a_replica(self):
        primary, replica = self.pair()
        self.assertEqual(Writer(self, replica, busy_s=0).run(EXCLUSIVE, insert(-1)), "SQLITE_BUSY")
        primary.sql("app.db", insert(2))
        replica.until_rows([1, 2])

    def test_a_handoff_takes_its_commits_along(self):
        nodes = self.cluster(3, "raft")
        primary = primary_of(nodes)
        primary.sql("app.db", WAL, CREATE, insert(1))
        for node in nodes:
            node.until_rows([1])
        holder = self.holder(primary, EXCLUSIVE, insert(2))
        self.assertEqual(primary.litefs("handoff").returncode, 1)
        self.close(holder)
        until(lambda: primary.litefs("handoff").returncode == 0 or primary_of(nodes) is not primary)
        for node in nodes:
            node.until_rows([1, 2])
            self.assertEqual(node.lost(), [])


class RollbackJournal(Preloaded):
    def test_each_connection_of_a_pool_chooses_it(self):
        nodes = self.pair()
        pool = [Writer(self, nodes[0]) for _ in range(2)]
        for row, writer in enumerate(pool, 2):
            self.assertEqual(writer.run("PRAGMA journal_mode=DELETE"), [["delete"]])
            self.assertEqual(writer.run(insert(row)), [])
            nodes[0].until_logged("has chosen a rollback journal")
        pool[0].kill()
        self.assertEqual(Writer(self, nodes[0]).run("PRAGMA journal_mode=TRUNCATE", WAL), [["wal"]])
        nodes[1].until_rows([1, 2, 3])
        self.assert_same(nodes)

    def test_commits_reach_the_replica_and_the_backup_while_it_stays_open(self):
        url, restored = f"file://{self.top}/store", self.top / "restored.db"
        primary, replica = nodes = self.pair(backup={"url": url})
        writer = Writer(self, primary)
        self.assertEqual(writer.run("PRAGMA journal_mode=DELETE"), [["delete"]])
        self.assertEqual(writer.run("PRAGMA busy_timeout=0", insert(2)), [])
        replica.until_rows([1, 2])
        self.assertEqual(writer.run("PRAGMA page_size=1024", "VACUUM", insert(3), "BEGIN", insert(-1)), [])
        replica.until_rows([1, 2, 3])
        for row, names in (4, []), (5, ["app.db"]):
            self.assertEqual(writer.run("ROLLBACK", insert(row), "BEGIN", insert(-1)), [])
            self.succeeds(primary, "backup", "sync", *names, "-timeout", "10m")
            self.succeeds(primary, "restore", "-force", "app.db", restored)
            self.assertEqual(self.rows_in(restored), list(range(1, row + 1)))
        primary.kill()
        writer.kill()
        primary.start().write("app.db", insert(6))
        replica.until_rows([1, 2, 3, 4, 5, 6])
        self.assert_same(nodes)

    def test_a_file_too_large_to_be_read_under_a_lock_is_copied_between_commits_and_not_lent_again(self):
        primary, replica = self.pair()
        writer = Writer(self, primary)
        self.assertEqual(writer.run("PRAGMA journal_mode=DELETE", "CREATE TABLE large AS SELECT zeroblob(270000000)",
                                    insert(2)), [])
        replica.until_rows([1, 2])
        writer.kill()
        until(lambda: state_of(primary, "app.db")["state"] == "ready")
        writer = Writer(self, primary)
        self.assertEqual(writer.run(EXCLUSIVE), [["normal"]])
        self.assertEqual(writer.run(insert(3), "PRAGMA journal_mode=DELETE"), [["wal"]])
        replica.until_rows([1, 2, 3])

    def test_the_log_is_trimmed_while_it_stays_open(self):
        primary, replica = self.pair(data={"retention": "1s", "retention-monitor-interval": "1s"})
        writer = Writer(self, primary)
        self.assertEqual(writer.run("PRAGMA journal_mode=DELETE", "CREATE TABLE large AS SELECT 0 AS x"), [])
        for row in range(2, 6):
            self.assertEqual(writer.run("UPDATE large SET x = randomblob(1100000)", insert(row)), [])
            replica.until_rows(list(range(1, row + 1)))
        primary.until_logged("log segments retired")

    def test_a_file_that_is_removed_while_it_stays_open_is_kept(self):
        primary, replica = self.pair(backup={"url": f"file://{self.top}/store"})
        writer = Writer(self, primary)
        self.assertEqual(writer.run("PRAGMA journal_mode=DELETE", insert(2)), [])
        replica.until_rows([1, 2])
        (primary.mount / "app.db").unlink()
        self.assertEqual(primary.litefs("backup", "sync", "-timeout", "300ms").returncode, 1)
        writer.kill()
        primary.until_logged("database deleted")
        kept = until(lambda: json.loads(primary.output("deleted", "--json"))["deleted"])
        self.assertEqual([self.rows_in(state["image"]) for state in kept], [[1, 2]])


class OnAReplica(ServeCase):
    def test_a_checkpoint_empties_the_wal_and_replication_goes_on(self):
        primary, replica = self.pair(**{"replica-writes": "forward"})
        writer = Writer(self, replica)
        for row in 2, 4, 6:
            self.assertEqual(writer.run(insert(row), "PRAGMA wal_checkpoint(TRUNCATE)"), [[0, 0, 0]])
            primary.sql("app.db", insert(row + 1))
            replica.until_rows(range(1, row + 2))
        writer.kill()
        replica.kill()
        self.assert_same([primary, replica.start()])
        self.assertEqual(replica.lost(), [])

    def test_vacuum_into_makes_a_database_beside_it(self):
        primary, replica = self.pair(**{"replica-writes": "forward"})
        self.assertEqual(Writer(self, replica).run(ROWS, f"VACUUM INTO '{replica.mount}/copy.db'"), [])
        for node in primary, replica:
            node.until_rows([1], "copy.db")

    def test_a_rename_over_its_database_fails(self):
        primary, replica = self.pair(**{"replica-writes": "forward"})
        (other := self.top / "other.db").write_bytes(b"")
        self.assertIn("Read-only", replica.litefs("run", "--", "mv", other, replica.mount / "app.db").stderr)
        primary.sql("app.db", insert(2))
        replica.until_rows([1, 2])


main()
