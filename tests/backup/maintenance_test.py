"""Regrouping, retention, deletion and verification. "Behaviour N" cites docs/internals/backup.md section 6."""

import contextlib
import datetime
import itertools
import os
import subprocess
import time

from support.backed_up import backup_of, dump, sync
from support.case import main
from support.mounted import BLOBS, MountCase, blobs, content_of, now_text
from support.node import CREATE, LITEFS, WAL, insert, until

EAGER = {"hourly_ms": 50, "daily_ms": 200, "delete_ms": 0}
VALUES = itertools.count(1000)


def write_until(node, look, database="busy.db"):
    """Maintenance follows commits."""
    def write_and_look():
        node.sql(database, CREATE, insert(next(VALUES)))
        return look()
    return until(write_and_look)


class Regrouping(MountCase):
    def test_packs_are_deleted_and_every_transaction_stays(self):
        """Behaviour 5."""
        node = self.backed_up_node(interval="10ms").start()
        states = []
        for value in range(20):
            database = f"{value % 3}.db"
            node.sql(database, CREATE, insert(value))
            states.append((database, node.position(database), now_text(), content_of(node, database)))
            sync(node)
        packs = set(self.objects("log"))
        node.stop()
        self.back_up(node, EAGER).start()
        write_until(node, lambda: len(packs & set(self.objects("log"))) == 1)  # the first seal
        seen = set()

        def is_one_gone():
            """The day's object stays, and may be the only one at the first look."""
            seen.update(now := set(self.objects("data")))
            return seen - now
        write_until(node, is_one_gone)
        for database, position, moment, content in states:
            self.assertEqual(dump(self.restore(database, "-txid", position)), content)
            self.assertEqual(dump(self.restore(database, "-time", moment)), content)
        self.assertEqual(backup_of(node)["damage"], "")

    def test_a_restore_finishes_while_its_objects_are_regrouped_and_deleted(self):
        """Behaviours 6 and 11."""
        self.use_s3()
        node = self.backed_up_node().start()
        for _ in range(3):
            node.sql("app.db", BLOBS, blobs(2, 100000))
            sync(node)
        node.stop()
        packs = {key for key, size in self.objects("log").items() if size > 150_000}
        # The reader fetches the end of each pack for its index, and later the rest.
        held = self.relay.hold("LIST", key="/catalog/", times=1)
        restore = subprocess.Popen([LITEFS, "restore", "-from", self.url, "app.db", self.top / "r.db"],
                                   env={**os.environ, **self.variables})
        until(lambda: held.hits)
        second = self.relay.hold("LIST", key="/catalog/", times=1)
        held.release()
        until(lambda: second.hits)
        rest = self.relay.hold("GET", key="/log/")
        second.release()
        until(lambda: rest.hits >= len(packs))
        self.variables.update(self.minio.environment())
        self.back_up(node, EAGER).start()
        write_until(node, lambda: not packs & set(self.objects("log")))
        node.stop()
        faults = [self.relay.answer(503, "GET", key="/data/"), self.relay.cut_answer("GET", key="/data/")]
        rest.release()
        self.assertEqual(restore.wait(), 0)
        self.assertEqual([fault.hits for fault in faults], [1, 1])
        self.assertEqual(dump(self.top / "r.db"), content_of(node.start()))

    def test_the_backup_goes_on_without_the_right_to_delete(self):
        """Behaviour 14."""
        self.use_s3()
        self.relay.deny_delete()
        node = self.backed_up_node(EAGER).start()
        write_until(node, lambda: "cannot be deleted" in backup_of(node)["warning"])
        self.assertEqual(backup_of(node)["state"], "running")
        self.assert_newest(node, "busy.db")

    def test_what_a_killed_run_has_left_is_deleted_and_other_files_are_not(self):
        node = self.backed_up_node().start()
        node.sql("app.db", CREATE)
        node.stop()
        run = max(self.objects("log")).split("/")[1]
        orphan, foreign = self.store / f"data/{run}/{255:016x}", self.store / "data/notes.txt"
        orphan.parent.mkdir(parents=True)
        for path in (orphan, foreign):
            path.write_text("x")
        write_until(self.back_up(node, EAGER).start(), lambda: not orphan.exists())
        self.assertTrue(foreign.exists())


class Retention(MountCase):
    def test_old_moments_expire_and_an_idle_database_stays_restorable(self):
        """Behaviour 5."""
        node = self.backed_up_node(EAGER, retention="1s").start()
        node.sql("idle.db", CREATE, insert(1))
        node.sql("busy.db", WAL, CREATE, insert(1))
        oldest = node.position("busy.db")
        write_until(node, lambda: [span["begin"] for span in self.spans("busy.db")] == ["snapshot"])
        write_until(node, lambda: self.try_restore("busy.db", "-txid", oldest)[0].returncode != 0)
        self.assertIn("its oldest is", self.try_restore("busy.db", "-txid", oldest)[0].stderr)
        self.assert_newest(node, "busy.db")
        self.assertEqual(self.rows_in(self.restore("idle.db")), [1])
        node.stop()
        span, = self.spans("busy.db")
        self.restore("busy.db", "-txid", span["first_position"])
        self.restore("busy.db", "-time", span["first_time"])

    def test_the_bytes_of_a_deleted_database_leave_the_store_even_if_nothing_is_committed(self):
        """early.db is deleted before it has a snapshot. The snapshot of gone.db shares an object with stays.db."""
        noises = {name: os.urandom(3000) for name in ("early.db", "gone.db")}  # too much for compression to recode
        node = self.backed_up_node(interval="1h").start()
        for name, noise in noises.items():
            node.sql(name, BLOBS, f"INSERT INTO b VALUES(1, x'{noise.hex()}')")
        node.sql("stays.db", BLOBS, blobs(20, 1000))
        sync(node)
        os.remove(node.mount / "early.db")
        node.stop()

        def with_noise():
            """None: the objects have changed meanwhile."""
            with contextlib.suppress(FileNotFoundError):
                stored = {key: (self.store / key).read_bytes() for key in self.objects()}
                if stored.keys() == self.objects().keys():
                    return {name for name, noise in noises.items() if noise[50:66] in b"".join(stored.values())}
        self.assertEqual(with_noise(), set(noises))
        self.back_up(node, EAGER, retention="1s", interval="1h").start()
        until(lambda: [span["begin"] for span in self.spans("gone.db")] == ["snapshot"])
        until(lambda: not self.spans("early.db") and with_noise() == {"gone.db"})
        os.remove(node.mount / "gone.db")
        sync(node)
        until(lambda: not self.spans("gone.db") and with_noise() == set())
        self.assert_newest(node, "stays.db")
        node.sql("gone.db", CREATE, insert(1))
        self.assert_newest(node, "gone.db")


class WrongClock(MountCase):
    def set_clock(self, days):
        os.symlink(str(round(days * 86400)), self.top / "shift.new")
        os.replace(self.top / "shift.new", self.top / "shift")

    def started(self, **schedule):
        node = self.backed_up_node({**EAGER, **schedule})
        node.environment.update(LD_PRELOAD=os.environ["LITEFS_STEPPED_CLOCK"], LITEFS_CLOCK_SHIFT=f"{self.top}/shift",
                                ASAN_OPTIONS=os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0")
        return node.start()

    def test_one_that_was_ahead_puts_off_neither_verification_nor_deletion(self):
        node = self.started(delete_ms=3_600_000)

        def verified_in_days():
            if text := backup_of(node)["verified_at"]:
                return round((datetime.datetime.fromisoformat(text).timestamp() - time.time()) / 86400)
        self.set_clock(400)
        write_until(node, lambda: verified_in_days() == 400 and len(self.objects("catalog")) > 2)
        dropped = set(self.objects("catalog"))
        self.set_clock(0)
        write_until(node, lambda: verified_in_days() == 0)
        self.set_clock(1)
        write_until(node, lambda: not dropped & set(self.objects("catalog")))
        self.assert_newest(node, "busy.db")

    def test_one_that_was_minutes_ahead_hides_no_later_commit(self):
        node = self.started()
        for value, days in enumerate((0, 0.01, 0)):
            self.set_clock(days)
            node.sql("app.db", CREATE, insert(value))
        moment = now_text()
        node.sql("app.db", insert(3))
        sync(node)
        self.assertEqual(self.rows_in(self.restore("app.db", "-time", moment)), [0, 1, 2])

    def test_it_neither_erases_the_history_nor_hides_it(self):
        node = self.started(snapshot_transactions=2)
        states = []
        for days in (0, -400, 0, 400, 0):
            self.set_clock(days)
            catalogs = set(self.objects("catalog"))
            write_until(node, lambda: not catalogs & set(self.objects("catalog")) and self.objects("data"), "app.db")
            sync(node)
            if not days:
                states.append((now_text(), content_of(node)))
        for moment, content in states:
            self.assertEqual(dump(self.restore("app.db", "-time", moment)), content, moment)
        done, _ = self.try_restore("app.db", "-time", states[0][0])
        self.assertIn("clock was wrong", done.stdout + done.stderr)


class Damage(MountCase):
    def small_backup(self):
        """It has two runs, a snapshot, and packs after that."""
        node = self.backed_up_node({"snapshot_transactions": 2}).start()
        node.sql("app.db", CREATE, insert(1))
        self.until_snapshot("app.db")
        node.stop()
        self.back_up(node).start()
        for value in (2, 3):
            node.sql("app.db", insert(value))
            sync(node)
        node.stop()
        return node

    def test_no_harm_to_any_object_is_restored_as_good(self):
        self.small_backup()
        right = dump(self.restore("app.db"))
        stored = {key: (self.store / key).read_bytes() for key in self.objects()}
        newest_pack, needed = max(self.objects("log")), set()
        for key, other in zip(stored, [*stored][1:] + [*stored][:1]):
            content = stored[key]
            flipped = [content[:at] + bytes([content[at] ^ 4]) + content[at + 1:] for at in (9, len(content) - 20)]
            for harmed in (None, b"", content[:-1], stored[other], *flipped):
                if harmed is None and key == newest_pack:
                    continue  # only a node can tell that the store has had more
                path = self.store / key
                path.unlink() if harmed is None else path.write_bytes(harmed)
                done, restored = self.try_restore("app.db")
                if done.returncode == 0:
                    self.assertEqual(dump(restored), right, key)
                else:
                    self.assertIn(key, done.stderr)
                    self.assertFalse(restored.exists())
                    needed.add(key.split("/")[0])
                path.write_bytes(content)
        self.assertEqual(needed, {"data", "log"})

    def test_the_node_finds_a_missing_or_damaged_object_and_takes_a_new_snapshot(self):
        node = self.small_backup()
        for harm in (os.remove, lambda path: path.write_bytes(bytes(path.stat().st_size))):
            node.start().sql("app.db", insert(next(VALUES)))
            node.stop()
            for key in self.objects("data"):
                harm(self.store / key)
            self.assertNotEqual(self.try_restore("app.db")[0].returncode, 0)
            logged = len(node.log.read_text())
            self.back_up(node, {"hourly_ms": 50, "daily_ms": 50}).start()
            write_until(node, lambda: "the backup is damaged" in node.log.read_text()[logged:])
            self.assertIn(f"{self.url}/data/", node.log.read_text()[logged:])
            write_until(node, lambda: self.try_restore("app.db")[0].returncode == 0 and not backup_of(node)["damage"])
            self.assert_newest(node)
            node.stop()
            self.back_up(node)

    def test_the_node_fills_a_store_that_was_emptied_under_it(self):
        node = self.backed_up_node({"hourly_ms": 50}).start()
        write_until(node, lambda: backup_of(node)["verified_at"])
        # A line of the log may come late, and be about the store that was emptied before.
        while "format was missing" not in node.log.read_text() or not (self.store / "format").exists():
            node.sql("busy.db", insert(next(VALUES)))
            sync(node)
            # In one step: what goes after the node has listed the objects is missed only a day later.
            self.store.rename(self.top / f"emptied{next(VALUES)}")
            write_until(node, lambda: len(self.objects("catalog")) > 1)
        write_until(node, lambda: self.try_restore("busy.db")[0].returncode == 0)
        self.assert_newest(node, "busy.db")
        self.assertTrue(backup_of(node)["damage"])

    def test_a_node_goes_on_after_a_pack_or_all_catalogs_are_lost(self):
        node = self.small_backup()
        first_of_run = sorted(self.objects("log"))[-2]
        for lost in (lambda: [first_of_run], lambda: [*self.objects("catalog"), min(self.objects("log"))]):
            for key in lost():
                os.remove(self.store / key)
            self.assertNotEqual(self.try_restore("app.db")[0].returncode, 0)
            node.start().sql("app.db", insert(next(VALUES)))
            self.assert_newest(node)
            self.assertTrue(until(lambda: backup_of(node)["damage"]))
            node.stop()


main()
