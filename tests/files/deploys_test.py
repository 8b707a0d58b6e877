"""Files that a new container brings, that two containers change at once, and that hold the node's own."""

import contextlib
import fcntl
import os
import re
import shlex
import shutil
import signal
import sqlite3
import struct
import subprocess
import threading
import time
from pathlib import Path
from unittest import mock

from support.case import main
from support.files import ARCHIVE, FilesCase, keeper_of, lost_files
from support.node import CREATE, LIMIT_S, WAL, insert, new_port, until
from support.sandbox import command


class DeployCase(FilesCase):
    def directory(self, name, **files):
        top = self.top / name
        top.mkdir()
        for path, content in files.items():
            (top / path).write_text(content)
        return top

    def job(self, directory, script, *flags):
        return self.command("replicate", "-app-dir", directory, *flags, self.url, "--", "sh", "-ec",
                            f"cd {directory}; {script}")

    def sees(self, directory, *flags, then=":"):
        """The settings with which an application starts."""
        ended = self.job(directory, f"cat settings; {then}", *flags)
        self.assertEqual(ended.returncode, 0, ended.stderr)
        return ended.stdout

    def service(self, directory):
        node = self.node()
        node.files, node.data, node.port = directory, directory / ".litefs", new_port()
        started = self.top / f"{directory.name}.started"
        node.command = lambda _: [node.program, "replicate", "-app-dir", directory, self.url, "--", "sh", "-c",
                                  f": > {started}; exec sleep infinity"]
        node.environment.update(self.variables)
        node.start(wait=False)
        until(started.exists)
        return node

    def ask(self, node, *words):
        return self.command(*words, "-data", node.data)


class BroughtFiles(DeployCase):
    def test_a_new_version_keeps_the_application_from_starting_until_the_owner_chooses(self):
        self.sees(self.directory("first", settings="old"))
        new = self.directory("second", settings="new")
        for _ in range(2):
            refused = self.job(new, "touch ../started")
            self.assertEqual((refused.returncode, (self.top / "started").exists()), (1, False))
            self.assertRegex(refused.stderr, f"{new}/settings differs.*-exclude.*-on-conflict file.*conflict backup")
        self.assertEqual(self.sees(new, "-on-conflict", "file"), "new")
        self.assertEqual(self.sees(self.directory("third")), "new")

    def test_a_file_that_a_power_cut_has_emptied_with_the_marker_is_no_new_version(self) -> None:
        directory = self.directory("app", settings="whole")
        for number, flags in enumerate(([], ["-on-conflict", "file"])):
            node = self.service(directory)
            self.assertEqual(self.ask(node, "backup", "sync").returncode, 0)
            node.kill()
            for name in "settings", ".litefs-dir":
                (directory / name).write_text("")
            (self.top / "boot").write_text(f"00000000-0000-4000-8000-00000000000{number}\n")
            seen = command("unshare", "-m", "sh", "-c",
                           f'mount --bind {self.top}/boot /proc/sys/kernel/random/boot_id && exec "$@"', "-",
                           "env", *(f"{name}={value}" for name, value in self.variables.items()), node.program,
                           "replicate", "-app-dir", directory, *flags, self.url, "--", "cat", directory / "settings")
            self.assertEqual(seen, "whole")
            (self.top / "app.started").unlink()

    def test_a_lone_static_node_refuses_a_replaced_directory_that_differs(self):
        node = self.with_files(self.node(http={"addr": "none"}, exec="true"))
        del node.config["lease"]["advertise-url"]
        (node.files / "settings").write_text("old")
        self.assertEqual(node.start(wait=False).end(), 0)
        shutil.rmtree(node.files), node.files.mkdir()
        (node.files / "settings").write_text("new")
        self.assertEqual((node.start(wait=False).end(), node.logged("settings differs") > 0), (1, True))
        self.assertEqual(node.configure(data={"on-conflict": "file"}).start(wait=False).end(), 0)
        self.succeeds(node, "files", "restore", "settings", self.top / "copy")
        self.assertEqual((self.top / "copy").read_text(), "new")

    def test_a_generated_secret_gives_way_on_request_and_is_kept(self):
        self.sees(self.directory("first", settings="secret"))
        new = self.directory("second", settings="generated")
        self.assertEqual(self.sees(new, "-on-conflict", "backup"), "secret")
        self.assertEqual([path.read_text() for path in new.glob(".litefs/lost-files/*/settings")], ["generated"])

    def test_an_excluded_file_is_each_deploys_own(self):
        self.sees(self.directory("first", settings="old"))
        new = self.directory("second", settings="new")
        self.assertEqual(self.sees(new, "-exclude", new / "settings"), "new")

    def test_an_image_that_is_built_again_takes_no_change_back(self):
        self.sees(self.directory("first", settings="default"), then="printf edited > settings")
        self.assertEqual(self.sees(self.directory("second", settings="default")), "edited")
        self.sees(self.directory("third", settings="next"), "-on-conflict", "file", then="printf again > settings")
        self.assertEqual(self.sees(self.directory("fourth", settings="next"), "-on-conflict", "file"), "again")

    def test_a_deploy_that_is_rolled_back_brings_its_earlier_version_again(self):
        self.sees(self.directory("first", settings="one"))
        self.assertEqual(self.sees(self.directory("second", settings="two"), "-on-conflict", "backup"), "one")
        self.assertEqual(self.sees(self.directory("third", settings="two"), "-on-conflict", "file"), "two")
        earlier = self.directory("fourth", settings="one")
        os.utime(earlier / "settings", (1000, 1000))
        self.assertEqual(self.sees(earlier, "-on-conflict", "file"), "one")

    def test_an_images_older_default_gives_way_to_the_file_of_a_moved_application(self):
        self.sees(self.directory("moved", settings="edited"))
        for name in "first", "second":
            os.utime((image := self.directory(name, settings="default")) / "settings", (1000, 1000))
            self.assertEqual(self.sees(image), "edited")

    def test_an_older_copy_and_the_files_of_one_run_catch_up(self):
        self.sees(self.directory("first", **{"settings": "", "app.log": "1", "app.pid": "1"}),
                  then="printf present > settings")
        copy = self.directory("second", **{"settings": "earlier", "app.log": "2", "app.pid": "2"})
        os.utime(copy / "settings", (1000, 1000))
        self.assertEqual(self.sees(copy), "present")


class Overlap(DeployCase):
    def test_both_versions_of_a_file_reach_the_backup_whichever_is_newer(self):
        self.variables["LITEFS_ENVIRONMENT"] = "production"
        old = self.service(self.directory("old", newer="", older=""))
        until(lambda: self.ask(old, "backup", "sync").returncode == 0)
        new = self.service(self.directory("new"))
        (old.files / "later").write_text("takes the lease back")
        until((new.files / "later").exists)
        new.freeze()
        (new.files / "older").write_text("older of new")
        os.utime(new.files / "older", (1000, 1000))
        for name in "older", "newer":
            (old.files / name).write_text(f"{name} of old")
        until(lambda: self.ask(old, "backup", "sync").returncode == 0)
        old.stop()
        (new.files / "newer").write_text("newer of new")
        subprocess.run(["kill", "-CONT", str(new.process.pid)], check=True)
        until(lambda: ".litefs-conflicts" in self.ask(new, "status").stdout)
        until(lambda: self.ask(new, "backup", "sync").returncode == 0)
        new.stop()
        restored = self.top / "restored"
        self.assertEqual(self.command("restore", "-from", self.url, "-all", restored).returncode, 0)
        texts = {path.read_text() for name in ("older", "newer") for path in restored.rglob(name)}
        self.assertEqual(texts, {"older of old", "older of new", "newer of old", "newer of new"})


class Promotion(DeployCase):
    def test_a_file_that_is_written_right_after_a_promotion_stays(self):
        primary, replica = nodes = self.nodes()
        self.put(nodes, "old", b"1")
        self.until_alike(primary, replica)
        primary.kill()
        os.kill(keeper := keeper_of(replica), signal.SIGSTOP)
        promotion = replica.spawn([replica.program, "promote", "--force", "-data", replica.data])
        threading.Timer(2, os.kill, [keeper, signal.SIGCONT]).start()  # a keeper that is slow, and not stuck
        self.assertEqual(promotion.wait(), 0)
        (replica.files / "new").write_text("2")
        until(lambda: lost_files(replica) or "new" in self.stored(replica))
        self.assertEqual(lost_files(replica), {})


class Databases(DeployCase):
    def test_a_new_one_that_stays_open_reaches_the_backup_unasked_in_any_mode(self):
        def restored_rows(name):
            out = self.top / "out.db"
            is_restored = self.command("restore", "-from", self.url, "-force", name, out).returncode == 0
            # The choice of WAL mode is a commit of its own, which the backup may have without the table.
            return is_restored and b"CREATE TABLE" in out.read_bytes() and self.rows_in(out)

        directory = self.directory("app", upload="1")
        self.service(directory)
        modes = {"truncate.db": ["journal_mode=TRUNCATE"], "exclusive.db": ["locking_mode=EXCLUSIVE"],
                 "exclusive-wal.db": ["locking_mode=EXCLUSIVE", "journal_mode=WAL"]}
        for name, pragmas in modes.items():
            connection = sqlite3.connect(directory / name, isolation_level=None, timeout=LIMIT_S)
            self.enterContext(contextlib.closing(connection))
            for statement in *(f"PRAGMA {pragma}" for pragma in pragmas), CREATE:
                connection.execute(statement)
            for rows in [1], [1, 2]:
                connection.execute(insert(rows[-1]))
                until(lambda name=name, rows=rows: restored_rows(name) == rows)

    def test_an_exclusive_one_under_the_name_of_a_deleted_one_reaches_a_replica(self):
        primary, replica = self.nodes(shares=True)
        primary.sql("app.db", WAL, CREATE, insert(1))
        replica.until_rows([1])
        until(lambda: primary.litefs("delete", "app.db").returncode == 0)
        until(lambda: not (replica.files / "app.db").exists())
        self.connection(primary, "PRAGMA locking_mode=EXCLUSIVE", WAL, CREATE, insert(2))
        replica.until_rows([2])
        self.assertEqual(replica.lost(), [])

    def test_an_upload_beside_it_keeps_its_bytes_at_the_first_start(self):
        upload = self.plain_file(CREATE, insert(7)).read_bytes()
        for row, name in enumerate(["first", "second"], 1):
            directory = self.directory(name, settings="1")
            (directory / "theirs.db").write_bytes(upload)
            (directory / "app.db").write_bytes(upload)
            self.sees(directory, "-on-conflict", "backup", then=f"sqlite3 -cmd '.timeout 60000' app.db '{insert(row)}'")
            self.assertEqual((directory / "theirs.db").read_bytes(), upload)
        self.assertEqual(self.command("restore", "-from", self.url, "-all", self.top / "all").returncode, 0)
        self.assertEqual((self.top / "all/theirs.db").read_bytes(), upload)
        self.assertEqual(self.rows_in(self.top / "all/app.db"), [1, 2, 7])

    def test_a_seed_does_not_beat_a_sqlite_file_that_the_archive_has(self):
        first = self.directory("first")
        for name in "app.db", "settings.db":
            shutil.copy(self.plain_file(CREATE, insert("edited")), first / name)
        self.assertEqual(self.job(first, f"sqlite3 -cmd '.timeout 60000' app.db '{insert(1)}'").returncode, 0)
        for name, statements in ("rollback", [CREATE]), ("wal", [WAL, CREATE]):
            shutil.copy(self.plain_file(*statements), (new := self.directory(name)) / "settings.db")
            self.assertRegex(self.job(new, ":").stderr, "settings.db differs")
            self.assertEqual(self.job(new, ":", "-on-conflict", "backup").returncode, 0)
            self.assertEqual(self.rows_in(new / "settings.db"), ["edited"])

    def test_a_replicas_seed_gives_way_to_a_sqlite_file_that_the_archive_has(self):
        primary, replica = nodes = self.nodes(shares=True, start=False)
        for name in "app.db", "settings.db":
            shutil.copy(self.plain_file(CREATE, insert("edited")), primary.files / name)
        shutil.copy(self.plain_file(CREATE), replica.files / "settings.db")
        self.started(nodes)
        until(lambda: self.content(replica, "settings.db") == self.content(primary, "settings.db"))

    def seeded_pair(self):
        """The replica has taken its settings.db for a database, and the primary has none."""
        primary, replica = nodes = self.nodes(shares=True, start=False)
        for name in "app.db", "other.db":
            shutil.copy(self.plain_file(CREATE), primary.files / name)
        shutil.copy(self.plain_file(WAL, CREATE), replica.files / "settings.db")
        return nodes, self.plain_file(CREATE, insert("edited")).read_bytes()

    def test_a_replica_that_has_set_a_seed_aside_gets_the_upload_and_leaves_its_bytes(self):
        (primary, replica), upload = nodes, _ = self.seeded_pair()
        (primary.files / "settings.db").write_bytes(upload)
        self.started(nodes)
        until(lambda: self.content(replica, "settings.db") == upload)
        replica.stop()
        self.until_ready(replica.start())
        until(lambda: replica.litefs("promote").returncode == 0)
        self.put(nodes, "later", b"1")
        self.assertEqual([self.content(node, "settings.db") for node in nodes], [upload] * 2)
        self.assertEqual(len(replica.lost()), 1)
        replica.sql("settings.db", insert("more"))
        until(lambda: (at := replica.position("settings.db")) and primary.position("settings.db") == at)
        self.assertEqual(self.rows_in(primary.files / "settings.db"), ["edited", "more"])

    def test_a_replica_that_has_set_a_seed_aside_gets_a_later_file_and_then_its_database(self):
        (primary, replica), upload = nodes, _ = self.seeded_pair()
        self.started(nodes)
        until(lambda: replica.lost() and self.content(replica, "settings.db") is None)
        self.put(nodes, "settings.db", upload)
        until(lambda: self.content(replica, "settings.db") == upload)
        primary.sql("settings.db", insert("more"))
        until(lambda: (at := primary.position("settings.db")) and replica.position("settings.db") == at)
        self.put(nodes, "later", b"1")
        until(lambda: replica.litefs("promote").returncode == 0)
        self.assertEqual(self.rows_in(replica.files / "settings.db"), ["edited", "more"])

    def test_a_name_that_was_set_aside_is_a_databases_again_if_its_journal_stays(self):
        primary, replica = nodes = self.seeded_pair()[0]
        self.started(nodes)
        until(lambda: replica.lost() and self.content(replica, "settings.db") is None)
        replica.stop()
        write = ["sqlite3", replica.files / "settings.db", ".timeout 60000", "PRAGMA journal_mode=TRUNCATE"]
        subprocess.run([*write, CREATE, insert("anew")], check=True, stdout=subprocess.DEVNULL)
        self.until_ready(replica.start())
        until(lambda: replica.litefs("promote").returncode == 0)
        until(lambda: (at := replica.position("settings.db")) and primary.position("settings.db") == at)
        self.assertEqual(self.rows_in(primary.files / "settings.db"), ["anew"])

    def test_one_whose_writer_has_crashed_is_replicated_from_the_first_start(self):
        primary, replica = nodes = self.nodes(shares=True, start=False)
        (primary.files / "t").mkdir()
        subprocess.run(["sqlite3", primary.files / "t/a.db", ".dbconfig no_ckpt_on_close on", WAL, CREATE, insert(1)],
                       check=True, stdout=subprocess.DEVNULL)
        self.started(nodes)
        until(lambda: (at := primary.position("t/a.db")) and replica.position("t/a.db") == at)
        self.assertEqual(self.rows_in(replica.files / "t/a.db"), [1])

    def test_a_sole_one_with_a_rollback_journal_is_replicated_before_it_is_written(self):
        primary, replica = nodes = self.nodes(shares=True, start=False)
        for node in nodes:
            shutil.copy(self.plain_file(CREATE, insert(1)), node.files / "app.db")
        self.started(nodes)
        until(lambda: primary.position("app.db"))
        replica.reach(primary, "app.db")
        primary.sql("app.db", insert(2))
        replica.until_rows([1, 2])

    def test_it_keeps_its_owner_and_its_private_folder_in_roots_directory(self):
        def rights(top):
            return [(path.stat().st_uid, path.stat().st_mode & 0o777) for path in (top / "db", top / "db/app.db")]

        first = self.directory("first", settings="1")
        self.sees(first, then=f"mkdir -m 700 db; sqlite3 db/app.db '{CREATE}'; chmod 600 db/app.db; chown -R 1234 db")
        self.sees(first, then=f"sqlite3 db/app.db '{insert(1)}'")
        self.sees(second := self.directory("second"))
        self.assertEqual(self.command("restore", "-from", self.url, "-all", self.top / "all").returncode, 0)
        self.assertEqual([rights(second), rights(self.top / "all")], [[(1234, 0o700), (1234, 0o600)]] * 2)


class RestoredDirectory(DeployCase):
    """A new node on the output of `restore -all`. Each row of app.db has a file of its name."""
    SHOWS = ("rows() { sqlite3 -cmd '.timeout 60000' $1 'SELECT x FROM t'; }; "
             "rows app.db; ls up; for db in t/*.db; do echo $db; rows $db; done")
    THEN = "1 1 t/dormant.db 1 t/gone.db 1 t/later.db 2".split()

    def write(self, name, *statements):
        return f"sqlite3 -cmd '.timeout 60000' {name} '{'; '.join(statements)}'"

    def run_in(self, directory, *steps):
        ended = self.job(directory, "; ".join(steps))
        self.assertEqual(ended.returncode, 0, ended.stderr)
        return ended

    def setUp(self):
        super().setUp()
        self.first = self.directory("first")
        self.run_in(self.first, "mkdir up t; touch up/1", f"cp {self.plain_file(CREATE, insert(1))} t/dormant.db",
                    *(self.write(name, CREATE, insert(1)) for name in ("app.db", "t/gone.db")))
        self.moment = f"@{time.time_ns()}"
        self.run_in(self.first, "rm up/1 t/gone.db; touch up/2", self.write("t/later.db", CREATE, insert(2)),
                    *(self.write(name, "UPDATE t SET x = 2") for name in ("app.db", "t/dormant.db")))

    def restored(self, directory, *flags):
        done = self.command("restore", "-from", self.url, *flags, "-all", directory)
        self.assertEqual(done.returncode, 0, done.stderr)
        return directory

    def assert_refused_and_advised(self, directory, reason):
        for _ in range(2):
            refused = self.job(directory, "touch ../started")
            self.assertEqual((refused.returncode, (self.top / "started").exists()), (1, False))
            self.assertIn(reason, refused.stderr)
        words = shlex.split(re.search("'litefs (restore .*?)' with", refused.stderr)[1])
        self.assertEqual(self.command(words[0], "-from", self.url, *words[1:]).returncode, 0)
        self.assertEqual(self.run_in(directory, self.SHOWS).stdout.split(), self.THEN)

    def test_the_newest_state(self):
        ended = self.run_in(self.restored(self.top / "new"), self.SHOWS)
        self.assertEqual(ended.stdout.split(), "2 2 t/dormant.db 2 t/later.db 2".split())
        self.assertNotRegex(ended.stderr, "put in place|put aside")

    def test_an_earlier_state_holds_for_the_next_container_too(self):
        ended = self.run_in(self.restored(self.top / "new", "-time", self.moment), self.SHOWS)
        self.assertEqual(ended.stdout.split(), self.THEN)
        self.assertEqual(re.findall('to_remove="litefs delete -data .* (.*)"', ended.stderr), ["t/later.db"])
        self.assertEqual(self.run_in(self.directory("next"), self.SHOWS).stdout.split(), self.THEN)

    def test_a_copy_without_attributes_catches_up_as_a_whole(self):
        restored, new = self.restored(self.top / "r", "-time", self.moment), self.top / "new"
        (restored / "t/dormant.db").unlink()  # it is no state of its database, and so would be a conflict
        command("cp", "-r", "--preserve=timestamps", restored, new)
        self.assertEqual(self.run_in(new, self.SHOWS).stdout.split()[:2], ["2", "2"])

    def test_without_the_archive_it_is_refused(self):
        new = self.directory("new")
        for path in self.restored(self.top / "r", "-time", self.moment).glob("[!.]*"):
            path.rename(new / path.name)
        self.assert_refused_and_advised(new, f"{ARCHIVE} is missing")

    def test_without_a_database_it_is_refused(self):
        (self.restored(self.top / "new", "-time", self.moment) / "app.db").unlink()
        self.assert_refused_and_advised(self.top / "new", "app.db would be later")

    def test_after_a_commit_to_one_database_it_is_refused(self):
        new = self.restored(self.top / "new", "-time", self.moment)
        self.run_in(self.first, self.write("app.db", insert(3)))
        self.assert_refused_and_advised(new, "has had commits since the restore")  # the archive may have too

    def test_one_database_goes_back_alone_if_it_is_restored_by_name(self):
        new = self.directory("new")
        self.command("restore", "-from", self.url, "-time", self.moment, "app.db", new / "app.db")
        self.assertEqual(self.run_in(new, self.SHOWS).stdout.split()[:2], ["1", "2"])

    def rebuild_two_machines(self, lease):
        first, second = nodes = self.nodes(lease=lease, shares=True, start=False)
        for node in nodes:
            self.back_up(node, restore_if_empty=True)
        self.restored(first.files, "-time", self.moment)
        first.start(wait=False)
        until(lambda: first.logged("restoring the backup"))
        second.start(wait=False)
        for node in nodes:
            self.until_ready(node)
            for name in "app.db", "t/dormant.db", "t/gone.db":
                until(lambda node=node, name=name: (at := first.position(name)) and node.position(name) == at)
                until(lambda node=node, name=name: self.rows_in(node.files / name) == [1])
            until(lambda node=node: os.listdir(node.files / "up") == ["1"])

    def test_two_machines_with_a_static_lease(self):
        self.rebuild_two_machines("static")

    def test_two_machines_with_raft(self):
        self.rebuild_two_machines("raft")


class OwnBackups(DeployCase):
    def use_for_state(self, path):
        self.enterContext(mock.patch.dict(os.environ, XDG_STATE_HOME=str(path)))

    def place_of(self, directory):
        return Path((directory / ".litefs/archive").read_text())

    def test_they_have_no_further_copy_of_the_files(self):
        directory, photo = self.directory("app"), os.urandom(1000)
        (directory / "photo").write_bytes(photo)
        node = self.service(directory)
        until(lambda: self.ask(node, "backup", "sync").returncode == 0)
        packed = subprocess.run(["tar", "-chf", "-", "."], cwd=directory, capture_output=True).stdout
        self.assertEqual(packed.count(photo[:16]), 1)

    def test_a_copy_of_the_directory_gets_an_archive_of_its_own(self):
        self.sees(first := self.directory("first", settings="old"), then=f"sqlite3 app.db '{CREATE}'")
        subprocess.run(["cp", "-a", first, copy := self.top / "copy"], check=True)
        self.sees(first, then="printf new > settings; printf 1 > upload")
        self.assertEqual(self.sees(copy, then="cat upload; printf newer > settings"), "new1")
        self.assertNotEqual(self.place_of(copy), self.place_of(first))
        self.assertEqual(self.sees(self.directory("third")), "newer")

    def test_the_archive_follows_a_renamed_directory_and_goes_after_a_removed_one(self):
        self.sees(first := self.directory("first", settings="1"))
        place = self.place_of(first)
        self.sees(renamed := first.rename(self.top / "renamed"))
        self.assertEqual(self.place_of(renamed), place)
        shutil.rmtree(renamed)
        self.assertEqual((self.sees(self.directory("renamed")), place.exists()), ("1", False))

    def test_a_removed_archive_comes_back_from_the_backup(self):
        self.sees(first := self.directory("first", settings="old", other="1"))
        shutil.rmtree(self.place_of(first))
        self.assertEqual(self.sees(first, then="printf new > settings"), "old")
        self.assertEqual(self.sees(self.directory("second"), then="cat other"), "new1")

    def move_as_to_another_disk(self, directory):
        subprocess.run(["cp", "-a", directory, moved := self.top / "moved"], check=True)
        shutil.rmtree(directory)
        return moved

    def test_changes_of_a_stopped_node_count_after_a_move_to_another_disk(self):
        self.sees(first := self.directory("first", settings="old", private="1"), then=f"sqlite3 app.db '{CREATE}'")
        place = self.place_of(first)
        (first / "settings").write_text("new")
        (first / "private").unlink()
        moved = self.move_as_to_another_disk(first)
        self.assertEqual(self.sees(moved, then="ls -I 'app.db*'"), "newsettings\n")
        self.assertTrue((place / ARCHIVE).exists())
        self.assertEqual(self.sees(self.directory("second"), then="ls -I 'app.db*'"), "newsettings\n")
        self.assertFalse(place.exists())

    def test_changes_that_only_the_lost_archive_had_count(self):
        self.sees(first := self.directory("first", settings="old", private="1"), then=f"sqlite3 app.db '{CREATE}'")
        shutil.copytree(self.store, self.top / "earlier")
        self.sees(first, then="printf new > settings; rm private")
        shutil.rmtree(self.store), shutil.rmtree(self.place_of(first))
        (self.top / "earlier").rename(self.store)
        self.assertEqual(self.sees(first, then="ls -I 'app.db*'"), "newsettings\n")
        self.assertEqual(self.sees(self.directory("second"), then="ls -I 'app.db*'"), "newsettings\n")

    def test_neither_a_copy_nor_its_original_undoes_the_others_changes(self):
        self.sees(first := self.directory("first", settings="old", private="1"), then=f"sqlite3 app.db '{CREATE}'")
        subprocess.run(["cp", "-a", first, copy := self.top / "copy"], check=True)
        self.sees(first, then="rm private")
        self.assertEqual(self.sees(copy, then="ls -I 'app.db*'; printf new > settings"), "oldsettings\n")
        self.assertEqual(self.sees(first), "new")

    def test_a_node_that_has_lost_its_archive_does_not_lead_while_the_store_is_away(self):
        self.use_s3()
        node = self.service(directory := self.directory("app", settings="1"))
        command("sqlite3", "-cmd", ".timeout 60000", directory / "app.db", WAL, CREATE)
        until(lambda: self.ask(node, "backup", "sync").returncode == 0)
        node.kill()
        shutil.rmtree(self.place_of(directory))
        self.relay.down()
        node.start(wait=False)
        until(lambda: node.status().get("role") == "primary" or "not the last primary" in str(node.status()))
        self.assertNotEqual(node.status()["role"], "primary")
        self.relay.up()
        until(lambda: ARCHIVE in node.names() and node.status()["role"] == "primary")

    def test_an_abandoned_archive_stays_with_its_kept_copies(self):
        self.sees(first := self.directory("first", settings="1"))
        place = self.place_of(first)
        (place / "meta" / ARCHIVE / "lost/files-1").mkdir(parents=True)
        shutil.rmtree(first)
        self.assertIn(str(place), self.job(self.directory("second"), ":").stderr)
        self.assertTrue((place / ARCHIVE).exists())

    def test_a_copy_that_has_not_started_does_not_reach_the_originals_archive(self):
        self.sees(first := self.directory("first", settings="1"), then=f"sqlite3 app.db '{CREATE}'")
        (self.place_of(first) / "meta" / ARCHIVE / "lost/files-1").mkdir(parents=True)
        subprocess.run(["cp", "-a", first, copy := self.top / "copy"], check=True)
        lists = [self.command("kept", "list", "-data", top / ".litefs").stdout for top in (first, copy)]
        self.assertEqual([ARCHIVE in text for text in lists], [True, False])

    def test_each_start_logs_where_the_archive_lies(self):
        directory = self.directory("app", settings="1")
        for _ in range(2):
            log = self.job(directory, ":").stderr
            self.assertIn(str(self.place_of(directory)), log)

    def test_without_a_lease_the_archive_stays_in_the_directory(self):
        self.use_s3()
        self.relay.refuse_condition()
        ended = self.job(directory := self.directory("app", settings="1"), ":")
        self.assertIn("goes on without a lease", ended.stderr)
        self.assertEqual((ended.returncode, (directory / ARCHIVE).exists()), (0, True))

    def test_the_archive_stays_in_an_encrypted_directory(self):
        add_key, set_policy = 0xC0506617, 0x800C6613  # <linux/fscrypt.h>
        disk, volume = self.top / "disk", self.directory("volume")
        command("mkfs.ext4", "-qO", "encrypt", disk, "256M")
        try:
            command("mount", disk, volume)
            self.addCleanup(command, "umount", "-l", volume)
            (directory := volume / "app").mkdir()
            self.addCleanup(os.close, opened := os.open(directory, os.O_RDONLY))
            key = fcntl.ioctl(opened, add_key, struct.pack("I36xI36x", 2, 64) + os.urandom(64))[8:24]
            fcntl.ioctl(opened, set_policy, bytes([2, 1, 4, 0, 0, 0, 0, 0]) + key)
            (directory / "settings").write_text("1")
        except (OSError, RuntimeError) as error:
            self.skipTest(f"this machine cannot encrypt a directory: {error}")
        self.use_for_state(volume / "state")
        self.sees(directory)
        self.assertEqual([(directory / ARCHIVE).exists(), (volume / "state").exists()], [True, False])

    def test_a_start_warns_of_the_nodes_files_in_an_empty_directory_and_in_another_users(self):
        directory = self.directory("app")
        self.assertRegex(self.job(directory, "touch upload").stderr, "an entrypoint that tests.*set data.dir")
        self.assertNotIn("to_mend", self.job(directory, ":").stderr)
        os.chown(directory, 1234, 1234)
        self.assertRegex(self.job(directory, ":").stderr, "its own backups must skip.*set user: 1234")

    def test_an_archive_that_has_begun_in_the_directory_stays_there(self):
        directory = self.directory("app", settings="1")
        for state in directory / "state", self.top / "state":
            self.use_for_state(state)
            self.sees(directory)
            self.assertEqual([(directory / ARCHIVE).exists(), state.exists()], [True, False])

    def test_without_another_place_an_archive_of_the_nodes_own_files_is_reported(self):
        directory = self.directory("app", upload="1")
        (directory / "backups").mkdir()
        self.use_for_state(directory)
        node = self.service(directory)
        node.until_logged("must leave out .litefs*")
        (directory / "photo").write_bytes(os.urandom(300_000))
        until(lambda: self.ask(node, "backup", "sync").returncode == 0)
        self.assertNotIn("warning", self.ask(node, "status").stdout)
        subprocess.run(["tar", "--exclude", "./backups", "-czf", "backups/night.tgz", "."], cwd=directory)
        until(lambda: f'files.exclude: ["{directory}/backups"]' in self.ask(node, "status").stdout)


main()
