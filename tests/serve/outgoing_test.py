"""A replica's readers never see an earlier state while the node removes or replaces a database's file."""

import contextlib
import sqlite3
import subprocess

from support.case import Case, main
from support.node import ROWS, insert, until

LAST = [(1,), (2,)]


class OnMount(Case):
    way = "mount"

    def setUp(self):
        """The late connection has opened the file, and has read nothing."""
        self.primary, self.replica = self.pair()
        self.path = self.replica.mount / "app.db"
        self.late = self.connection(self.replica)

    def add_row(self):
        """It is in the replica's WAL alone."""
        self.primary.write("app.db", insert(2))
        self.replica.until_rows([1, 2])

    def delete(self):
        self.succeeds(self.primary, "delete", "app.db")
        until(lambda: self.replica.logged("deleted by its primary"))

    def assert_not_earlier(self):
        with contextlib.suppress(sqlite3.DatabaseError):
            self.assertEqual(self.late.execute(ROWS).fetchall(), LAST)

    def assert_last_state_is_kept(self):
        """By another process, as SQLite would share this one's wal-index of the file."""
        kept, = (self.replica.data / "deleted").glob("*.db")
        self.assertEqual(subprocess.check_output(["sqlite3", kept, ROWS], text=True).split(), ["1", "2"])

    def test_a_deletion(self):
        self.add_row()
        self.delete()
        with contextlib.suppress(OSError):
            self.path.touch()  # as the next connection does; SQLite opens no WAL beside a name that is gone
        self.assert_not_earlier()
        self.assert_last_state_is_kept()

    def test_a_deletion_while_a_reader_prevents_the_checkpoint(self):
        reader = self.connection(self.replica, "BEGIN", ROWS)
        self.add_row()
        self.delete()
        with contextlib.suppress(OSError):
            self.path.touch()
        self.assert_not_earlier()
        self.assertEqual(reader.execute(ROWS).fetchall(), [(1,)])
        self.assert_last_state_is_kept()

    def test_a_database_that_is_made_anew(self):
        self.add_row()
        self.delete()
        self.primary.write("app.db", "CREATE TABLE t AS SELECT 3 AS x")
        self.replica.until_rows([3])
        self.assert_not_earlier()


class PlainFiles(OnMount):
    way = "serve"

    def test_a_replacement_with_another_page_size(self):
        self.add_row()
        other = self.plain_file("PRAGMA page_size=1024", "CREATE TABLE t AS SELECT 3 AS x")
        other.replace(self.primary.data / "db/app.db")
        until(self.is_replaced)
        self.assert_not_earlier()

    def is_replaced(self):
        with contextlib.suppress(sqlite3.DatabaseError):
            return self.replica.read("app.db", ROWS) == [(3,)]


main()
