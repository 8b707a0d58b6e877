"""Files that somebody has put in a database's place before `litefs replicate` starts, and backup.seed-from."""

import contextlib
import re
import shlex
import shutil
import signal
import sqlite3
import subprocess

from container import ContainerCase
from support.case import main_without_root
from support.node import CREATE, insert, until
from support.secured import new_secret

REPLACES = "replaces the newest state"
GETS_NEWEST = "gets the newest"
MIGRATION = "CREATE TABLE added(x)"
LARGE_TABLE = "CREATE TABLE large AS SELECT randomblob(100) AS x FROM generate_series(1, 500)"


def sqlite(path, *statements):
    return subprocess.run(["sqlite3", "-bail", path, ".timeout 60000", *statements], check=True, text=True,
                          capture_output=True).stdout.strip()


def copy_volume(source, target):
    subprocess.run(["cp", "-a", source, target], check=True)


def tables_of(path):
    with contextlib.closing(sqlite3.connect(path)) as connection:
        return {name for name, in connection.execute("SELECT tbl_name FROM sqlite_schema")}


class PlacedCase(ContainerCase):
    def stopped_with(self, *rows):
        """A container that has committed these rows, and has stopped."""
        container = self.container().run()
        for row in rows:
            self.assertTrue(container.add(row))
        container.stop()
        return container

    def commit_and_stop(self, container, row):
        self.assertTrue(container.run().add(row))
        container.stop()

    def remove_database(self, container):
        for path in container.volume.glob("app.db*"):
            path.unlink()

    def restore_in_place(self, container, *flags, url=None):
        done = self.command("restore", *flags, "-o", container.file, url or self.url)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done

    def assert_starts_with(self, container, rows):
        self.assertEqual(container.run().rows(), rows, container.log.read_text())
        container.stop()
        self.assertEqual(self.stored_rows(), rows)

    def assert_advice_gives(self, container, warning, rows):
        """Runs the command in the last such warning, as it stands there."""
        command = re.findall(f'WARN .*{warning}.*to_go_back="litefs (.*)"', container.log.read_text())[-1]
        container.run()
        done = self.command(*shlex.split(command))
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertEqual(container.rows(), rows)
        container.stop()


class LastingDisk(PlacedCase):
    def test_an_earlier_copy_stays_and_what_it_replaces_can_be_brought_back(self):
        for statement, way in (LARGE_TABLE, ".backup {}"), ("CREATE TABLE small AS SELECT 1", ".backup {}"):
            self.url += "-next"
            container = self.stopped_with(1)
            saved = container.directory / "saved.db"
            sqlite(container.file, statement, way.format(saved))
            self.commit_and_stop(container, 2)
            self.remove_database(container)
            shutil.copy(saved, container.file)
            self.assert_starts_with(container, [1])
            self.assertEqual(container.lost(), [])
            self.assert_advice_gives(container, REPLACES, [1, 2])

    def test_a_restore_to_an_earlier_transaction_stays(self):
        container = self.container().run()
        self.assertTrue(container.add(1))
        position = container.output("position", "app.db")
        self.assertTrue(container.add(2))
        container.stop()
        self.restore_in_place(container, "--force", "-txid", position)
        self.assert_starts_with(container, [1])
        self.assert_advice_gives(container, REPLACES, [1, 2])

    def test_a_file_that_an_application_has_made_anew_is_no_write(self):
        schema = [CREATE, *(f"CREATE TABLE t{n}({'x' * 200})" for n in range(50)), "CREATE TABLE version AS SELECT 1"]
        container = self.container()
        container.volume.mkdir(parents=True, exist_ok=True)
        sqlite(container.file, *schema)
        self.commit_and_stop(container, 1)
        for statements in schema, [CREATE, LARGE_TABLE]:
            self.remove_database(container)
            self.restore_in_place(container)
            self.remove_database(container)
            sqlite(container.file, *statements)
            self.assert_starts_with(container, [1])

    def test_a_file_from_an_image_beside_a_lasting_data_directory_is_no_write(self):
        container = self.container()
        container.data = container.directory / "data"
        container.words[1:1] = ["-data", container.data]
        self.commit_and_stop(container, 1)
        sqlite(container.file, f".backup {self.top}/image.db")
        self.commit_and_stop(container, 2)
        shutil.rmtree(container.volume)
        container.volume.mkdir()
        shutil.copy(self.top / "image.db", container.file)
        self.assert_starts_with(container, [1, 2])

    def test_removing_and_restoring_keeps_the_commits_that_the_backup_lacks(self):
        container = self.configured(backup={"interval": "1h"})
        self.commit_and_stop(container, 1)
        container.file.unlink()
        self.restore_in_place(container)
        self.assertTrue(container.run().add(2))
        until(lambda: container.litefs("sync").returncode == 0)
        container.signal_all(signal.SIGKILL)
        container.end()
        container.file.unlink()
        self.assertIn("app.db-wal.", self.restore_in_place(container).stderr)
        self.assert_starts_with(container, [1, 2])

    def test_a_restore_leaves_a_wal_alone_that_is_in_use(self):
        container = self.container().run()
        self.assertTrue(container.add(1))
        self.succeeds(container, "backup", "sync")
        self.assertIn("-wal exists", self.command("restore", "--force", "-o", container.file, self.url).stderr)

    def test_an_old_volume_keeps_a_migration_of_the_newest_state(self):
        container = self.stopped_with(1)
        self.job(insert(2))
        container.file.unlink()
        self.restore_in_place(container)
        sqlite(container.file, MIGRATION)
        self.assert_starts_with(container, [1, 2])
        self.assertIn("added", tables_of(self.restore("app.db")))


class WholeVolume(PlacedCase):
    def setUp(self):
        super().setUp()
        self.first, self.saved = self.stopped_with(1), self.top / "saved"
        copy_volume(self.first.volume, self.saved)
        self.commit_and_stop(self.first, 2)

    def test_one_that_is_unpacked_in_its_place_stays(self):
        shutil.rmtree(self.first.volume)
        copy_volume(self.saved, self.first.volume)
        self.assert_starts_with(self.first, [1])
        self.assert_advice_gives(self.first, REPLACES, [1, 2])

    def test_a_clone_catches_up_and_says_so(self):
        clone = self.container()
        copy_volume(self.saved, clone.volume)
        self.assert_starts_with(clone, [1, 2])
        self.assert_advice_gives(clone, GETS_NEWEST, [1])

    def test_one_that_is_older_than_the_last_commit_catches_up_and_says_so(self):
        shutil.rmtree(self.first.volume)
        self.saved.rename(self.first.volume)
        self.assert_starts_with(self.first, [1, 2])
        self.assert_advice_gives(self.first, GETS_NEWEST, [1])


class NewContainer(PlacedCase):
    def migrated_beside(self, old):
        self.assertTrue(old.add(1))
        self.succeeds(old, "backup", "sync")
        new = self.container()
        self.restore_in_place(new)
        sqlite(new.file, MIGRATION)
        return new

    def test_a_migration_is_uploaded_while_the_old_container_is_idle(self):
        old = self.container().run()
        new = self.migrated_beside(old)
        new.words[4:] = ["true"]
        self.assertEqual(new.start(wait=False).end(), 0)
        self.assertTrue(old.add(2))
        old.stop()
        self.assertEqual((self.stored_rows(), tables_of(self.restore("app.db"))), ([1, 2], {"t", "added"}))

    def test_a_migration_gives_way_to_later_commits_and_is_kept_aside(self):
        old = self.container().run()
        new = self.migrated_beside(old)
        self.assertTrue(old.add(2))
        self.succeeds(old, "backup", "sync")
        self.assertTrue(new.run().add(3))
        self.assertEqual((new.rows(), new.logged("ERROR the changes in a restored file")), ([1, 2, 3], 1))
        self.assertIn("writes to app.db were set aside", new.output("status"))
        state, = new.lost()
        new.output("lost", "export", "app.db", state["id"], self.top / "migrated.db")
        self.assertEqual(tables_of(self.top / "migrated.db"), {"t", "added"})

    def test_a_restore_from_another_backup_is_a_write_unless_an_image_brings_it_again(self):
        production, production_url = self.stopped_with(1), self.url
        self.url += "-staging"
        first, second, third = self.container(), self.container(), self.container()
        self.restore_in_place(first, url=production_url)
        self.commit_and_stop(first, 7)
        self.commit_and_stop(production, 2)
        self.restore_in_place(second, url=production_url)
        copy_volume(second.volume, third.volume)
        self.assert_starts_with(second, [1, 2])
        self.assert_advice_gives(second, REPLACES, [1, 7])
        self.assert_starts_with(third, [1, 7])


class Seed(PlacedCase):
    def preview(self, seed):
        container = self.container()
        container.words[1:1] = ["-seed-from", seed]
        return container

    def test_a_preview_begins_with_a_copy_and_changes_nothing_there(self):
        self.variables["LITEFS_BACKUP_KEY"] = new_secret()
        production, seed = self.stopped_with(1), self.url
        before = {path: path.stat().st_mtime_ns for path in self.store.rglob("*")}
        self.url += "-preview"
        first = self.preview(seed)
        self.commit_and_stop(first, 7)
        self.assertEqual({path: path.stat().st_mtime_ns for path in self.store.rglob("*")}, before)
        clusters = {re.search("cluster .*", (each.data / "node").read_text())[0] for each in (production, first)}
        self.assertEqual(len(clusters), 2)
        self.commit_and_stop(production, 2)
        self.assert_starts_with(self.preview(seed), [1, 7])

    def test_a_seed_that_cannot_be_used_refuses_the_start(self):
        self.stopped_with(1)
        seed, self.url = self.url, self.url + "-preview"
        renamed = self.preview(seed)
        renamed.words[3] = renamed.volume / "other.db"
        for container, cause in ((self.preview(seed + "-mistyped"), "there is no backup at"),
                                 (self.preview(self.url), "is the same as backup.url"),
                                 (renamed, "has none of this node's databases")):
            self.assertEqual(container.start(wait=False).end(), 1)
            self.assertIn(cause, container.log.read_text())


main_without_root()
