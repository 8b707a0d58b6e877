"""A driver of docs/reference/drivers.md under `litefs run`, where commits wait and unguarded writers are refused.

The argument is a function of drivers.py, or go_without_cgo. LITEFS_CONDA_PYTHON and LITEFS_TEMPORAL may name programs.
"""

import os
import subprocess
import sys
import tempfile
from pathlib import Path

import drivers
import trial
from support.case import ServeCase
from support.node import CREATE, LIMIT_S, ROWS, WAL, insert, until

FIRST_TRANSACTION = "CREATE TABLE IF NOT EXISTS t AS SELECT 1 AS x"
IO_ERROR, LOCKED = "disk I/O error", "database is locked"
TEMPORAL_RUNS = "Temporal Server:"


class DriverCase(ServeCase):
    """The primary and its replica have app.db with the row 1."""

    def setUp(self):
        durability = {"replicas": 1, "timeout": "1h", "unguarded-writers": "refuse"}
        self.primary, self.replica = self.cluster(2, durability=durability)
        self.succeeds(self.primary, "run", "--", "sqlite3", "-cmd", f".timeout {LIMIT_S * 1000}",
                      self.primary.mount / "app.db", WAL, CREATE, insert(1))
        self.replica.until_rows([1])

    def lose_replica(self):
        """The timeout is short only now, when no commit has to succeed."""
        self.replica.stop()
        self.primary.stop()
        self.primary.configure(durability={"timeout": "50ms"}).start()

    def regain_replica(self):
        self.primary.stop()
        self.primary.configure(durability={"timeout": "1h"}).start()
        self.replica.start()
        until(lambda: self.primary.status()["peers"])


class Statements(DriverCase):
    words = None  # that start the driver's program

    def attempt(self, database, statement, node=None, busy_ms=LIMIT_S * 1000):
        node = node or self.primary
        return node.litefs("run", "--", *self.words, node.mount / database, str(busy_ms), statement)

    def rows(self, *arguments):
        done = self.attempt(*arguments)
        errors = [line for line in done.stderr.splitlines() if "is linked statically" not in line]
        self.assertEqual((done.returncode, errors), (0, []))
        return done.stdout.split()

    def assert_fails(self, message, *arguments, **options):
        done = self.attempt(*arguments, **options)
        self.assertNotEqual(done.returncode, 0)
        self.assertIn(message, done.stderr)

    def check_other_database(self):
        self.lose_replica()
        path = self.top / "other.db"
        self.rows(path, FIRST_TRANSACTION)
        self.rows(path, insert(2))
        self.rows(path, WAL)
        self.rows(path, insert(3))
        self.assertEqual(self.rows(path, ROWS), ["1", "2", "3"])
        self.assertEqual(self.rows_in(path), [1, 2, 3])
        print("SQLite", *self.rows(path, "SELECT sqlite_version()"))


class Waits(Statements):
    def test_a_commit_reaches_the_replica(self):
        self.rows("app.db", insert(2))
        self.rows("new.db", FIRST_TRANSACTION)
        self.primary.kill()
        self.replica.until_rows([1, 2])
        self.replica.until_rows([1], "new.db")
        self.assertEqual(self.rows("app.db", ROWS, self.replica), ["1", "2"])

    def test_it_may_ask_for_a_rollback_journal(self):
        self.rows("app.db", "PRAGMA journal_mode=DELETE")
        self.assertEqual(self.primary.sql("app.db", "PRAGMA journal_mode"), [("wal",)])

    def test_without_a_replica_a_commit_fails_and_has_not_happened(self):
        self.lose_replica()
        self.assert_fails(IO_ERROR, "app.db", insert(2))
        self.assertEqual(self.rows("app.db", ROWS), ["1"])
        self.regain_replica()
        self.rows("app.db", insert(3))
        self.replica.until_rows([1, 3])
        self.assert_same([self.primary, self.replica])

    def test_without_a_replica_the_first_transaction_of_a_database_fails(self):
        """It is in the file before it waits, so its outcome is unknown."""
        self.lose_replica()
        self.assert_fails(IO_ERROR, "new.db", FIRST_TRANSACTION)
        self.regain_replica()
        self.rows("new.db", FIRST_TRANSACTION)
        self.replica.until_rows([1], "new.db")
        self.assert_same([self.primary, self.replica], "new.db")

    def test_a_database_outside_the_node_works_without_a_replica(self):
        self.check_other_database()


class IsRefused(Statements):
    def test_it_reads_but_cannot_write_with_a_replica_or_without(self):
        self.assert_fails(LOCKED, "app.db", insert(2), busy_ms=50)
        self.assertEqual(self.rows("app.db", ROWS, self.replica), ["1"])
        self.lose_replica()
        self.assert_fails(LOCKED, "app.db", insert(2), busy_ms=50)
        self.assertEqual(self.rows("app.db", ROWS), ["1"])

    def test_its_new_database_is_replicated_and_then_takes_no_more(self):
        """The node cannot lock a file before it has found it."""
        self.rows("new.db", FIRST_TRANSACTION)
        self.replica.until_rows([1], "new.db")
        self.assert_fails(LOCKED, "new.db", insert(2), busy_ms=50)
        self.assertEqual(self.rows("new.db", ROWS), ["1"])

    def test_a_database_outside_the_node_works_without_a_replica(self):
        self.check_other_database()


class GoWithoutCgo(DriverCase):
    """Temporal is built without cgo, and has modernc.org/sqlite. It stores a namespace at its start."""

    temporal = None  # its path

    def start_temporal(self, path, namespace):
        words = [self.primary.program, "run", "--", self.temporal, "server", "start-dev", "--headless",
                 "--ip", "127.0.0.1", "--db-filename", path, "--namespace", namespace]
        process = self.enterContext(subprocess.Popen(
            words, cwd=self.primary.directory, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
            env={**os.environ, "HOME": str(self.top), "TEMPORAL_VERSION_CHECK_DISABLED": "1"}))
        self.addCleanup(process.terminate)
        return process

    def output_of_start(self, path, namespace):
        """Ends the server once it runs."""
        process, output = self.start_temporal(path, namespace), ""
        for line in process.stdout:
            output += line
            if line.startswith(TEMPORAL_RUNS):
                process.terminate()
        return output

    def assert_is_refused(self, database):
        output = self.output_of_start(self.primary.mount / database, "refused")
        self.assertNotIn(TEMPORAL_RUNS, output)
        self.assertIn(LOCKED, output)
        self.assertIn("has SQLite in pure Go", output)

    def test_it_writes_only_outside_the_node(self):
        path = self.top / "other.db"
        self.assertIn(TEMPORAL_RUNS, self.output_of_start(path, "outside"))
        self.succeeds(self.primary, "import", path, "temporal.db")
        self.assert_is_refused("temporal.db")
        self.lose_replica()
        self.assert_is_refused("temporal.db")
        names = self.primary.sql("temporal.db", "SELECT name FROM namespaces WHERE name IN ('outside', 'refused')")
        self.assertEqual(names, [("outside",)])


name = sys.argv.pop(1)
with tempfile.TemporaryDirectory(prefix="litefs-") as directory:
    if name == "go_without_cgo":
        GoWithoutCgo.temporal = trial.program_directory("temporal", "LITEFS_TEMPORAL") + "/temporal"
        case = GoWithoutCgo
    else:
        Statements.words = getattr(drivers, name)(Path(directory))
        case = IsRefused if name == "static" else Waits
    sys.argv.append(case.__name__)
    trial.main()
