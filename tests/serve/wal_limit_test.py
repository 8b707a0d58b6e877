"""Writers on a primary whose checkpoint waits for the disk."""

import contextlib
import itertools
import os
import re
import threading
import time
from pathlib import Path

from support.case import ServeCase, main
from support.node import CREATE, ROWS, WAL, insert, until
from support.proxied import later

MB = 1 << 20


class HeldSyncs(ServeCase):
    def setUp(self):
        self.hold = self.top / "hold"
        self.primary, self.replica = self.cluster(2, start=False, serve={"max-wal-size": "2MB"})
        self.primary.environment = {"LD_PRELOAD": os.environ["LITEFS_HELD_SYNC"], "LITEFS_HOLD_SYNCS": str(self.hold)}
        self.primary.start().write("app.db", WAL, CREATE, insert(1), "CREATE TABLE filler(id PRIMARY KEY, data)")
        self.replica.start().until_rows([1])
        self.addCleanup(self.hold.unlink, missing_ok=True)
        self.wal = self.primary.mount / "app.db-wal"
        self.is_done, self.commits = threading.Event(), 0
        self.addCleanup(self.is_done.set)

    def write(self):
        """Without a busy timeout, and reading first: such a transaction fails at once if the write lock is taken."""
        with contextlib.closing(self.primary.connect("app.db")) as db:
            db.executescript("PRAGMA synchronous=OFF; PRAGMA busy_timeout=0")
            for self.commits in itertools.takewhile(lambda _: not self.is_done.is_set(), itertools.count()):
                db.executescript(f"BEGIN; {ROWS}; REPLACE INTO filler VALUES(1, randomblob(65536)); COMMIT")
                time.sleep(0.01)

    def is_braked(self):
        """Whether the node has the read locks 1 to 4 exclusively, which are the bytes 124 to 127 of -shm."""
        inode = os.stat(self.primary.mount / "app.db-shm").st_ino
        return re.search(rf"OFDLCK +ADVISORY +WRITE .*:{inode} 12[34] 127", Path("/proc/locks").read_text())

    def until_writer(self, writer, look):
        until(lambda: writer.done() and self.fail(writer.exception()) or look())

    def test_writers_wait_without_an_error_until_the_wal_is_restarted(self):
        self.hold.touch()
        self.check_brake()

    def test_they_also_wait_if_the_held_sync_stops_the_capture(self):
        """The node syncs the file under the capture mutex when it has emptied the WAL."""
        reader = self.connection(self.primary, insert(2))
        self.hold.symlink_to(self.wal)
        reader.close()
        until(lambda: not self.hold.is_symlink() and self.hold.exists())
        self.check_brake()

    def check_brake(self):
        writer = later(self.write)
        self.until_writer(writer, lambda: self.commits > 0 and self.is_braked())
        print(f"writers wait at {self.wal.stat().st_size / MB:.1f} MB, with a limit of 2 MB")
        stopped_at, salts = self.commits, self.wal.read_bytes()[16:24]
        self.until_writer(writer, lambda: self.commits > stopped_at + 1)  # before SQLite gives up
        self.hold.unlink()
        self.until_writer(writer, lambda: self.wal.read_bytes()[16:24] != salts)
        self.is_done.set()
        writer.result()
        self.assert_same([self.primary, self.replica])

    def test_a_long_reader_stops_no_writer(self):
        for statements in [], [insert(2)]:  # the reader begins with an empty WAL, then with a frame in it
            # No checkpoint may be under way: its brief try at a pause takes the same locks as the brake.
            until(lambda: self.wal.stat().st_size == 0)
            self.hold.touch()
            reader = self.connection(self.primary, *statements, "BEGIN", ROWS)
            self.is_done.clear()
            self.commits, writer = 0, later(self.write)
            self.until_writer(writer, lambda: self.assertFalse(self.is_braked()) or self.commits > 100)
            self.is_done.set()
            writer.result()
            self.hold.unlink()
            reader.close()
        self.assert_same([self.primary, self.replica])


main()
