"""Files that somebody has put in a database's place before `litefs replicate` starts, and backup.seed-from."""

import contextlib
import os
import re
import shlex
import shutil
import signal
import sqlite3
import subprocess
import time

from container import ContainerCase
from support.case import main_without_root
from support.node import CREATE, insert, until
from support.secured import new_secret

REPLACES = "replaces the newest state"
GETS_NEWEST = "gets the newest"
CLOCK_TICKS_S = 0.05  # the kernel takes the times of files from a coarse clock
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

    def refuses_until_resolved(self, container, choice):
        """Runs the refusal's command for that choice."""
        before = self.stored_rows()
        for _ in range(2):
            self.assertEqual(container.start(wait=False).end(), 1)
        self.assertEqual(self.stored_rows(), before)
        command = re.search(f"'litefs (resolve -keep {choice} .*?)'", container.log.read_text().splitlines()[-1])[1]
        self.assertEqual(self.command(*shlex.split(command)).returncode, 0)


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

    def test_a_file_that_an_application_has_made_anew_is_no_write_while_it_has_no_row(self):
        schema = [CREATE, *(f"CREATE TABLE t{n}({'x' * 200})" for n in range(50))]
        container = self.container()
        container.volume.mkdir(parents=True, exist_ok=True)
        sqlite(container.file, *schema)
        self.commit_and_stop(container, 1)
        for statements in schema, [CREATE]:
            self.remove_database(container)
            self.restore_in_place(container)
            self.remove_database(container)
            sqlite(container.file, *statements)
            self.assert_starts_with(container, [1])

    def test_a_damaged_file_is_no_write(self):
        container, damaged = self.stopped_with(1), self.plain_file(CREATE, insert(7))
        with open(damaged, "r+b") as file:
            os.pwrite(file.fileno(), bytes(4096), 4096)
        self.remove_database(container)
        shutil.copy(damaged, container.file)
        self.assert_starts_with(container, [1])
        container.run()
        until(lambda: "that version is put aside" in container.litefs("status").stdout)

    def test_a_static_primary_restores_in_place_of_a_blank_file(self):
        container = self.configured(backup={"restore-if-empty": True})
        container.config["lease"] = {"type": "static", "candidate": True}
        self.commit_and_stop(container, 1)
        self.remove_database(container)
        sqlite(container.file, CREATE)
        self.assert_starts_with(container, [1])

    def test_a_new_file_that_the_node_may_not_read_fails_the_start_and_stays(self):
        container = self.stopped_with(1)
        self.remove_database(container)
        sqlite(container.file, CREATE, insert(7))
        container.file.chmod(0)
        container.prefix = ["setpriv", "--bounding-set=-all", "--inh-caps=-all"] if os.getuid() == 0 else []
        self.assertEqual(container.start(wait=False).end(), 1)
        self.assertIn("Permission denied", container.log.read_text())
        container.file.chmod(0o600)
        self.assert_starts_with(container, [7])

    def test_editions_of_one_size_and_time_are_writes_and_the_status_has_the_way_back(self):
        container = self.container()
        container.volume.mkdir(exist_ok=True)
        for row in 1, 2:
            edition = self.plain_file("PRAGMA journal_mode=WAL", CREATE, insert(row))
            os.utime(edition, (1, 1))
            shutil.copy2(edition, container.file)
            self.assert_starts_with(container, [row])
        self.assertIn("litefs restore -into-cluster", container.run().output("status"))

    def test_a_change_on_an_old_volume_is_a_conflict_and_each_choice_holds_once(self):
        container = self.stopped_with(1)
        for choice, row, rows in ("backup", 2, [1, 2]), ("file", 3, [-3, 1, 2]):
            self.job(insert(row))
            sqlite(container.file, insert(-row))
            self.refuses_until_resolved(container, choice)
            self.assert_starts_with(container, rows)
        self.assert_advice_gives(container, REPLACES, [1, 2, 3])

    def kill_after_upload(self, container):
        until(lambda: container.litefs("backup", "sync").returncode == 0)  # a stall costs the short lease
        container.signal_all(signal.SIGKILL)
        container.end()

    def assert_last_commit_gives_way(self, container):
        sqlite(container.file, insert(-1))
        self.commit_and_stop(self.configured(), 2)
        self.assert_starts_with(container, [1, 2])
        self.assertFalse(container.logged("is put aside"))

    def test_the_last_commits_before_a_kill_are_no_conflict(self):
        container = self.configured()
        container.volume.mkdir(exist_ok=True)
        sqlite(container.file, CREATE, insert(1))  # the node leaves no commit in the WAL
        self.kill_after_upload(container.run())
        self.assert_last_commit_gives_way(container)
        self.assertFalse((container.data / "changed-files").exists())

    def test_the_last_commits_before_a_kill_are_no_conflict_if_their_close_removes_the_wal(self):
        container = self.configured().run()
        until(lambda: container.litefs("backup", "sync").returncode == 0)  # the database is in WAL mode then
        with contextlib.closing(sqlite3.connect(f"file:{container.file}?mode=ro", uri=True, timeout=3600)) as reader:
            reader.executescript("BEGIN; SELECT * FROM t")  # no checkpoint can pass it
            self.assertTrue(container.add(1))
            self.kill_after_upload(container)
        self.assert_last_commit_gives_way(container)

    def with_first_state_in_new_directory(self, removed):
        """The data directory lasts."""
        container = self.container()
        container.use_volume(container.directory / "root/app").data = container.directory / "data"
        container.words = ["replicate", "-data", container.data, container.file, self.url, "--", *container.app()]
        self.commit_and_stop(container, 1)
        sqlite(container.file, f".backup {self.top}/image.db")
        self.commit_and_stop(container, 2)
        shutil.rmtree(container.directory / removed)
        time.sleep(CLOCK_TICKS_S)
        container.volume.mkdir(parents=True)
        shutil.copy(self.top / "image.db", container.file)
        return container

    def test_a_file_from_an_image_is_no_write(self):
        self.assert_starts_with(self.with_first_state_in_new_directory("root"), [1, 2])

    def test_a_directory_that_is_unpacked_in_its_place_is_a_conflict(self):
        for choice, rows in ("file", [1]), ("backup", [1, 2]):
            self.url += "-next"
            container = self.with_first_state_in_new_directory("root/app")
            self.refuses_until_resolved(container, choice)
            self.assert_starts_with(container, rows)

    def killed_without_wal(self):
        """A container whose second row was only in the WAL, which is removed."""
        self.url += "-next"
        container = self.stopped_with(1).run()
        with contextlib.closing(sqlite3.connect(f"file:{container.file}?mode=ro", uri=True, timeout=3600)) as reader:
            reader.executescript("BEGIN; SELECT * FROM t")  # no checkpoint can pass it
            time.sleep(CLOCK_TICKS_S)
            self.assertTrue(container.add(2))
            self.succeeds(container, "backup", "sync")
            container.signal_all(signal.SIGKILL)
            container.end()
        for suffix in "-wal", "-shm":
            os.unlink(f"{container.file}{suffix}")
        time.sleep(CLOCK_TICKS_S)
        return container

    def test_commits_come_back_if_only_the_wal_is_removed_after_a_kill(self):
        for act in os.stat, lambda file: file.chmod(0o600), lambda file: sqlite(file, "SELECT * FROM t"):
            container = self.killed_without_wal()
            act(container.file)
            self.assert_starts_with(container, [1, 2])

    def test_a_write_to_a_file_that_has_lost_its_wal_is_reported_with_the_way_back(self):
        container = self.killed_without_wal()
        sqlite(container.file, insert(3))
        self.assertEqual(container.run().rows(), [1, 3])
        until(lambda: "litefs restore -into-cluster" in container.litefs("status").stdout)

    def test_half_a_checkpoint_without_its_wal_is_no_write(self):
        container = self.stopped_with(1)
        sqlite(container.file, "CREATE TABLE u(x)")
        container.run()
        first, second = (sqlite3.connect(f"file:{container.file}?mode=ro", uri=True, timeout=3600) for _ in range(2))
        first.executescript("BEGIN; SELECT * FROM t")
        sqlite(container.file, f"BEGIN; {insert(2)}; INSERT INTO u VALUES('half'); COMMIT")
        second.executescript("BEGIN; SELECT * FROM t")
        self.assertTrue(container.add(3))
        self.succeeds(container, "backup", "sync")
        first.rollback()
        control, = container.volume.glob(".*/meta/app.db/control")
        until(lambda: subprocess.run(["grep", "-q", "half", container.file]).returncode == 0)
        until(lambda: container.file.stat().st_mtime_ns.to_bytes(8, "little") in control.read_bytes()[-32:])
        container.signal_all(signal.SIGKILL)
        container.end()
        first.close(), second.close()
        os.unlink(f"{container.file}-wal")
        self.assert_starts_with(container, [1, 2, 3])

    def test_a_commit_after_a_kill_stays_although_it_gives_an_earlier_state(self):
        container = self.stopped_with(1)
        sqlite(container.file, "CREATE TABLE flag AS SELECT 10 AS x")
        container.run()
        with contextlib.closing(sqlite3.connect(container.file, isolation_level=None, timeout=3600)) as connection:
            connection.executescript("BEGIN; SELECT * FROM t")
            sqlite(container.file, "UPDATE flag SET x = 11")
            self.succeeds(container, "backup", "sync")
            container.signal_all(signal.SIGKILL)
            container.end()
            connection.executescript("UPDATE flag SET x = 10")
        self.assertEqual(sqlite(container.run().file, "SELECT x FROM flag"), "10")

    def test_a_smaller_earlier_copy_is_a_write_after_a_kill_too(self):
        for put_back in os.rename, shutil.copyfile, shutil.copy2:
            self.url += "-next"
            container, saved = self.stopped_with(1), self.top / "saved.db"
            sqlite(container.file, f".backup {saved}")
            self.assertTrue(container.run().add(2))
            until(lambda file=container.file: sqlite(file, "PRAGMA wal_checkpoint(TRUNCATE)").startswith("0|"))
            sqlite(container.file, LARGE_TABLE)
            self.succeeds(container, "backup", "sync")
            container.signal_all(signal.SIGKILL)
            container.end()
            time.sleep(CLOCK_TICKS_S)
            put_back(saved, container.file)
            os.unlink(f"{container.file}-wal")
            self.assert_starts_with(container, [1])

    def test_a_copy_with_fewer_and_larger_pages_is_a_write_after_a_kill(self):
        container = self.stopped_with(1)
        sqlite(container.file, MIGRATION, "PRAGMA journal_mode=DELETE", "VACUUM", "VACUUM")
        self.succeeds(container.run(), "backup", "sync")
        container.stop()
        container.run().signal_all(signal.SIGKILL)
        container.end()
        time.sleep(CLOCK_TICKS_S)
        shutil.copyfile(self.plain_file("PRAGMA page_size=16384", CREATE, insert(7)), container.file)
        self.assert_starts_with(container, [7])

    def test_a_file_that_is_no_whole_database_is_kept_and_reported_and_the_database_restored(self):
        for spoil in lambda content: content[:5000], lambda content: bytes(100) + content[100:]:
            self.url += "-next"
            container = self.stopped_with(1)
            sqlite(container.file, "PRAGMA wal_checkpoint(TRUNCATE)")
            container.file.write_bytes(spoil(container.file.read_bytes()))
            self.assertEqual(container.run().rows(), [1])
            until(lambda node=container: "that version is put aside" in node.litefs("status").stdout)

    def test_a_link_in_the_place_of_a_database_fails_the_start_and_stays(self):
        container = self.container()
        container.words[1:2] = ["-app-dir", container.volume]
        container.volume.mkdir(exist_ok=True)
        self.commit_and_stop(container, 1)
        container.file.symlink_to(container.file.rename(self.top / "elsewhere.db"))
        self.assertEqual(container.start(wait=False).end(), 1)
        self.assertIn("is a symbolic link now", container.log.read_text())
        self.assertTrue(container.file.is_symlink())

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

    def test_such_an_older_one_stays_if_the_owner_chooses_its_file(self):
        shutil.rmtree(self.first.volume)
        self.saved.rename(self.first.volume)
        self.assertEqual(self.command("resolve", "-keep", "file", self.first.file).returncode, 0)
        self.assert_starts_with(self.first, [1])
        self.assert_advice_gives(self.first, REPLACES, [1, 2])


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

    def test_no_application_starts_without_a_migration_that_gives_way_to_commits_on_their_way(self):
        old, started = self.configured(backup={"interval": "1h"}).run(), self.top / "started"
        new = self.migrated_beside(old)
        new.words[4:] = ["touch", started]

        def assert_refused_after(row):
            self.assertTrue(old.add(row))
            self.assertEqual(new.start(wait=False).end(), 1, new.log.read_text())
            self.assertIn("is not started without that change", new.log.read_text().splitlines()[-1])
            self.assertFalse(started.exists())

        assert_refused_after(2)
        until(lambda: old.status()["role"] == "primary")
        self.succeeds(old, "backup", "sync")
        sqlite(new.file, MIGRATION)  # of a database that has a history on this volume
        assert_refused_after(3)
        self.assertEqual(new.start(wait=False).end(), 0)
        self.assertEqual((started.exists(), self.stored_rows()), (True, [1, 2, 3]))

    def test_a_restored_file_that_is_unchanged_just_gets_those_commits(self):
        old, new = self.configured(backup={"interval": "1h"}).run(), self.container()
        self.assertTrue(old.add(1))
        self.succeeds(old, "backup", "sync")
        self.restore_in_place(new)
        self.assertTrue(old.add(2))
        self.assertTrue(new.run().add(3))
        self.assertEqual((new.rows(), new.lost()), ([1, 2, 3], []))

    def test_a_restore_is_a_write_after_it_has_been_moved_into_place(self):
        old, new = self.container().run(), self.container()
        self.assertTrue(old.add(1))
        self.succeeds(old, "backup", "sync")
        position = old.output("position", "app.db")
        self.assertTrue(old.add(2))
        old.stop()
        new.volume.mkdir(exist_ok=True)
        self.restore("app.db", "-txid", position).rename(new.file)
        self.assert_starts_with(new, [1])

    def renamed_container(self):
        new = self.container()
        new.file, new.data = new.volume / "new.db", new.volume / ".new.db-litefs"
        new.words = ["replicate", new.file, self.url, "--", *new.app()]
        new.volume.mkdir(exist_ok=True)
        return new

    def test_a_renamed_database_keeps_its_url(self):
        old = self.stopped_with(1)
        for row in 2, 3:
            new = self.renamed_container()
            if row == 2:
                old.file.rename(new.file)
            self.commit_and_stop(new, row)
        self.assertEqual((self.rows_in(self.restore("new.db")), self.stored_rows()), ([1, 2, 3], [1]))
        self.assertEqual(old.start(wait=False).end(), 1)
        self.assertIn("has gone on with 'new.db'", old.log.read_text())

    def test_a_database_is_not_renamed_while_the_old_container_may_write(self):
        old, new = self.stopped_with(1).run(), self.renamed_container()
        self.assertTrue(old.add(2))
        self.succeeds(old, "backup", "sync")
        self.restore_in_place(new)
        self.assertEqual(new.start(wait=False).end(), 1)
        self.assertIn("may still write to the former one", new.log.read_text())
        self.assertTrue(old.add(3))
        old.stop()
        self.assertEqual(new.start(wait=False).end(), 1)
        self.restore_in_place(new, "--force")
        self.commit_and_stop(new, 4)
        self.restore_in_place(last := self.renamed_container())
        self.assertEqual(last.run().rows(), [1, 2, 3, 4])

    def test_an_unknown_file_is_a_conflict_unless_it_has_no_row(self):
        self.stopped_with(1)
        empty, other = self.container(), self.container()
        for container, statements in (empty, [MIGRATION]), (other, [CREATE, insert(7)]):
            container.volume.mkdir(exist_ok=True)
            sqlite(container.file, *statements)
        self.assert_starts_with(empty, [1])
        self.refuses_until_resolved(other, "file")
        self.assert_starts_with(other, [7])

    def test_a_migration_beside_later_commits_is_refused_or_by_the_key_kept_aside(self):
        old = self.container().run()
        new = self.migrated_beside(old)
        self.assertTrue(old.add(2))
        self.succeeds(old, "backup", "sync")
        self.assertEqual(new.start(wait=False).end(), 1)
        new.words[1:1] = ["-on-conflict", "backup"]
        self.assertTrue(new.run().add(3))
        until(lambda: "that version is put aside" in new.output("status"))
        self.assertEqual((new.rows(), new.logged("ERROR the changes in a file")), ([1, 2, 3], 1))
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
    def setUp(self):
        super().setUp()
        del self.variables["LITEFS_ENVIRONMENT"]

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

    def test_a_preview_with_the_url_of_production_is_refused_and_changes_nothing_there(self):
        self.variables["RAILWAY_ENVIRONMENT_NAME"] = "production"
        production = self.stopped_with(1)
        before = {path: path.stat().st_mtime_ns for path in self.store.rglob("*")}
        for variables in ({"RAILWAY_ENVIRONMENT_NAME": "pr-7"}, {"LITEFS_ENVIRONMENT": "staging"},
                          {"RAILWAY_ENVIRONMENT_NAME": "", "RENDER": "true", "IS_PULL_REQUEST": "true"}):
            preview = self.container()
            preview.environment = preview.environment | variables
            self.assertEqual(preview.start(wait=False).end(), 1)
            self.assertIn("is of the environment 'production'", preview.log.read_text())
        self.assertEqual({path: path.stat().st_mtime_ns for path in self.store.rglob("*")}, before)
        production.environment = production.environment | {"RAILWAY_ENVIRONMENT_NAME": "renamed"}
        self.commit_and_stop(production, 2)
        self.assert_starts_with(self.container(), [1, 2])
        self.assert_starts_with(unnamed := self.with_variables({"RAILWAY_ENVIRONMENT_NAME": ""}), [1, 2])
        self.assertTrue(unnamed.logged("has no environment name"))
        next(self.store.rglob("environment")).unlink()
        self.assert_starts_with(self.with_variables({"RAILWAY_ENVIRONMENT_NAME": "renamed"}), [1, 2])

    def with_variables(self, variables):
        container = self.container()
        container.environment = container.environment | variables
        return container

    def assert_refused(self, variables, cause):
        before = {path: path.stat().st_mtime_ns for path in self.store.rglob("*")}
        container = self.with_variables(variables)
        self.assertEqual(container.start(wait=False).end(), 1)
        self.assertIn(cause, container.log.read_text())
        self.assertEqual({path: path.stat().st_mtime_ns for path in self.store.rglob("*")}, before)

    def test_a_platforms_preview_is_refused_although_production_has_no_name_or_the_same(self):
        self.stopped_with(1)
        previews = ({"RENDER": "true", "IS_PULL_REQUEST": "true"}, {"HEROKU_PR_NUMBER": "7"},
                    {"RAILWAY_ENVIRONMENT_NAME": "shop-pr-7"}, {"FLY_APP_NAME": "pr-7-shop"},
                    {"COOLIFY_CONTAINER_NAME": "k4sc8-pr-7"})
        for variables in previews:
            self.assert_refused(variables, "may be production's")
        for name in "shop", "renamed-pr-7b-expr-7-pr":
            self.assert_starts_with(self.with_variables({"FLY_APP_NAME": name}), [1])
        for variables in previews:
            self.assert_refused(variables | {"LITEFS_ENVIRONMENT": "production"}, "of the environment 'production'")

    def test_a_platforms_preview_keeps_a_backup_of_its_own(self):
        preview = {"DYNO": "web.1", "HEROKU_PR_NUMBER": "7"}
        self.commit_and_stop(self.with_variables(preview), 1)
        self.assert_starts_with(self.with_variables(preview), [1])
        self.assert_refused({"DYNO": "web.1"}, "of the environment 'preview'")
        next(self.store.rglob("environment")).unlink()  # as an earlier release has left it
        self.assert_starts_with(self.with_variables(preview | {"LITEFS_ENVIRONMENT": "preview-7"}), [1])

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
