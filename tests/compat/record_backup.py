"""Records backups with the program that LITEFS_BIN names, as root. Run it once for each release.

The program's directory has the name of the release's commit, as `build_release` makes it.

LITEFS_STEPPED_CLOCK names stepped_clock.so. The node's clock is years back, so the times are in every machine's past.
"""

import datetime
import json
import os
import random
import shutil
import tarfile
from pathlib import Path

from releases import release_of
from stored_backups import BACKUPS, BUCKET_LEASE, KEYS, digest
from support.backed_up import sync
from support.case import main
from support.mounted import MountCase, content_of, now_text
from support.node import LITEFS, until

RELEASE = release_of(Path(LITEFS).parent.name)
SHIFT = datetime.timedelta(days=-1000)
TABLE = "CREATE TABLE t(n INTEGER PRIMARY KEY, v)"
# No page compresses by itself, so the record is a large one. Together they do.
LARGE = ("WITH RECURSIVE c(i) AS (VALUES(1) UNION ALL SELECT i + 1 FROM c WHERE i < 1100) "
         f"INSERT INTO t(v) SELECT x'{random.Random(1).randbytes(4000).hex()}' FROM c")


def anonymous(member):
    member.uname, member.gname, member.mtime = "", "", 0
    return member


class Record(MountCase):
    def setUp(self):
        super().setUp()
        self.states = []
        os.symlink(str(int(SHIFT.total_seconds())), self.top / "shift")

    def node_in_the_past(self):
        node = self.backed_up_node({"hourly_ms": 100, "delete_ms": 0, "snapshot_transactions": 5})
        node.environment.update(LD_PRELOAD=os.environ["LITEFS_STEPPED_CLOCK"],
                                LITEFS_CLOCK_SHIFT=str(self.top / "shift"))
        return node

    def write(self, node, database, *statements):
        node.sql(database, *statements)
        node.output("backup", "sync")
        time = (datetime.datetime.fromisoformat(now_text()) + SHIFT).isoformat(timespec="milliseconds")
        self.states.append({"database": database, "position": node.position(database), "time": time,
                            "sha256": digest(content_of(node, database))})

    def record(self, kind):
        """The backup has packs, regrouped records, a large record, snapshots, a fork, a gap and a deletion."""
        if KEYS[kind]:
            self.variables["LITEFS_BACKUP_KEY"] = KEYS[kind]
        node = self.node_in_the_past().start()
        self.write(node, "gone.db", TABLE)
        os.remove(node.mount / "gone.db")
        self.write(node, "large.db", TABLE, LARGE)
        self.write(node, "gap.db", "PRAGMA page_size=512", TABLE)
        self.write(node, "app.db", "PRAGMA journal_mode=WAL", TABLE)
        for value in range(12):
            self.write(node, "app.db", f"INSERT INTO t(v) VALUES('row {value}')")
        until(lambda: self.objects("data"))
        node.stop()

        earlier = self.top / "earlier"
        shutil.copytree(node.data, earlier, ignore=shutil.ignore_patterns("*.sock", "mounts*"))
        self.write(self.back_up(node).start(), "app.db", "INSERT INTO t(v) VALUES('only the store keeps this')")
        node.stop()
        shutil.rmtree(node.data)
        earlier.rename(node.data)
        shutil.rmtree(node.data / "meta/gap.db")
        node.config.pop("backup")
        node.start().stop()
        self.back_up(node).start().output("promote", "--force")  # else the backup refuses the older copy
        for database in ("app.db", "gap.db"):
            sync(node)
            self.write(node, database, "INSERT INTO t(v) VALUES('last')")
        node.stop()
        self.assertEqual([self.spans(name)[-1]["begin"] for name in ("app.db", "gap.db")], ["failover", "gap"])
        self.keep(kind)

    def keep(self, kind):
        name = f"{RELEASE.commit}-{kind}"
        BACKUPS.mkdir(exist_ok=True)
        with tarfile.open(BACKUPS / f"{name}.tar.xz", "x:xz") as archive:
            for key in self.objects():
                archive.add(self.store / key, key, filter=anonymous)
        (BACKUPS / f"{name}.json").write_text("[" + ",\n ".join(map(json.dumps, self.states)) + "]\n")

    def test_plain(self):
        self.record("plain")

    def test_encrypted(self):
        self.record("encrypted")

    def test_bucket(self):
        """The lease has passed by a handoff through the bucket, and its holder has died."""
        first, second = (self.node_in_the_past().configure(lease=BUCKET_LEASE, http={"addr": "none"}) for _ in range(2))
        first.start()
        self.write(first, "gone.db", TABLE)
        os.remove(first.mount / "gone.db")
        self.write(first, "app.db", "PRAGMA journal_mode=WAL", TABLE)
        second.start().output("promote")
        first.stop()
        for value in range(6):
            self.write(second, "app.db", f"INSERT INTO t(v) VALUES('row {value}')")
        second.kill()
        self.assertLessEqual({"lease", "lease-request"}, set(self.objects()))
        self.keep("bucket")


main()
