"""SQLite 3.40 commits WAL frames without checksums after a savepoint, and drops them when it recovers that WAL."""

import subprocess
import sys

from support.case import Case, main
from support.node import CREATE, EXTENSION, LOAD, WAL, insert

# It ends without a close, and so leaves the WAL, as two connections do that close at once.
SPILLING = """
db.executescript("PRAGMA cache_size=5; PRAGMA wal_autocheckpoint=0; BEGIN; SAVEPOINT s; INSERT INTO t VALUES (-1);"
                 + "INSERT INTO filler VALUES (randomblob(500));" * 200 + "ROLLBACK TO s; RELEASE s;"
                 + "INSERT INTO filler VALUES (randomblob(500));" * 20 + f"INSERT INTO t VALUES ({row}); COMMIT;"
                 + f"INSERT INTO t VALUES ({row + 1})")
import os
os._exit(0)
"""


class LeftWal(Case):
    def spill(self, node, row):
        if node.way == "vfs":
            start, words = LOAD, [EXTENSION, "-config", node.config_file]
            uri = "file:app.db?vfs=litefs"
        else:
            start, words, uri = "import sqlite3\n", [], f"file:{node.mount}/app.db"
        connect = f"row = {row}; db = sqlite3.connect({uri!r}, uri=True, isolation_level=None)"
        subprocess.run([sys.executable, "-c", start + connect + SPILLING, *words], check=True)

    def keeps_the_commits(self, way):
        self.way = way
        primary, replica = nodes = self.cluster(2)
        primary.write("app.db", WAL, CREATE, "CREATE TABLE filler(x)", "CREATE INDEX by_x ON filler(x)", insert(1))
        replica.until_rows([1])  # the node has found the file, and follows its WAL
        for row in 2, 5:
            self.spill(primary, row)
            primary.write("app.db", insert(row + 2))
            self.assertEqual(primary.read("app.db", "SELECT count(*) FROM t"), [(row + 2,)])
            replica.until_rows(list(range(1, row + 3)))
        self.assert_same(nodes)

    def test_on_a_mount(self):
        self.keeps_the_commits("mount")

    def test_through_the_vfs(self):
        self.keeps_the_commits("vfs")

    def test_on_plain_files(self):
        self.keeps_the_commits("serve")


main()
