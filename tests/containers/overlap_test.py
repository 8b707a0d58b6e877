"""Two containers at once, or one after the other, with programs of each kind."""

import concurrent.futures
import contextlib
import itertools
import json
import os
import shlex
import signal
import sqlite3
import subprocess
import sys
import time

from container import QUICK_LEASE, ContainerCase, Writers
from support.case import main_without_root
from support.host import paused
from support.node import CREATE, MAKE_WHEN_FREE, ROWS, insert, until

BARE = ["env", "-u", "LD_PRELOAD"]


class Overlap(ContainerCase):
    def serving(self, *prefix):
        """A container whose application has written the row 1, which the store has."""
        container = self.container()
        container.words[4:] = [*prefix, *container.app()]
        self.assertTrue(container.run().add(1))
        self.succeeds(container, "backup", "sync")
        return container

    def test_a_program_without_the_library_gets_the_lease_back(self):
        old = self.serving(*BARE)
        for row in 2, 4:
            self.job(insert(row))
            self.assertTrue(old.add(row + 1))
        self.assertEqual(old.rows(), [1, 2, 3, 4, 5])

    def test_such_a_program_asks_for_nothing_by_opening_its_database(self):
        old, new = self.serving(), self.waiting()
        with contextlib.closing(sqlite3.connect(new.file)) as opened:
            self.assertEqual(opened.execute(ROWS).fetchall(), [(1,)])
            self.assertTrue(old.add(2))
            until(lambda: new.position("app.db") == old.position("app.db"))
        self.assertEqual(new.logged("INFO primary"), 0)

    def test_a_writer_that_a_sidecar_cannot_see_gets_the_lease(self):
        self.serving()
        sidecar = self.container()
        sidecar.words[3:] = []
        hidden = ["unshare", "--user", "--map-current-user", "--pid", "--fork", "--mount-proc", "--kill-child"]
        with subprocess.Popen([*hidden, *sidecar.command([])], env=os.environ | sidecar.environment) as process:
            try:
                until(sidecar.is_ready)
                with contextlib.closing(sqlite3.connect(sidecar.file, timeout=3600, isolation_level=None)) as writer:
                    writer.execute(insert(2))
                self.succeeds(sidecar, "backup", "sync")
            finally:
                process.kill()
        self.assertEqual(self.stored_rows(), [1, 2])

    def test_a_migration_that_reads_first_keeps_the_lease_by_the_halt_lock(self):
        old = self.serving()
        writers = Writers(lambda: old)
        new = self.waiting()
        for table in "abc":
            writers.until_more()
            done = new.litefs("run", "-with-halt-lock-on", new.file, "--", "sqlite3", "-bail", new.file, "BEGIN", ROWS,
                              ".shell sleep 1", f"CREATE TABLE {table}(x)", "COMMIT")
            self.assertEqual(done.returncode, 0, done.stderr)
        writers.until_more()
        self.assertEqual(writers.stop() | {1}, set(old.rows()))

    def test_one_that_fails_later_in_its_container_keeps_the_lease_for_another_try(self):
        first = self.serving()
        second = self.configured(backup={"interval": "1h"}).run()
        self.assertTrue(second.add(2))
        began = time.monotonic()
        done = first.litefs("run", "--", "sqlite3", "-bail", first.file, "BEGIN", ROWS, "CREATE TABLE a(x)")
        self.assertIn("database is locked", done.stderr)
        first.until_logged("-with-halt-lock-on")
        self.assertTrue(second.add(3))
        self.assertGreaterEqual(time.monotonic() - began, 3)

    def uploading_late(self):
        """A container whose last commit, the row 2, reaches the store only with a handoff."""
        old = self.configured(backup={"interval": "1h"}).run()
        self.assertTrue(old.add(1))
        self.succeeds(old, "backup", "sync")
        self.assertTrue(old.add(2))
        return old

    def test_a_migration_at_the_start_may_read_first(self):
        old = self.uploading_late()
        for row, has_library in (3, False), (5, True):
            new = self.container()
            promoted = ["sh", "-c", f'{new.program} promote -data {new.data} && exec "$@"', "sh", *BARE]
            migration = ["sqlite3", "-bail", new.file, "BEGIN", ROWS, insert(row), "COMMIT"]
            new.words[4:] = migration if has_library else promoted + migration
            self.assertEqual(new.start(wait=False).end(), 0, new.log.read_text())
            self.assertTrue(old.add(row + 1))
        self.assertEqual((old.rows(), old.lost()), ([1, 2, 3, 4, 5, 6], []))

    def test_a_start_without_the_library_leaves_the_lease_to_the_old_container(self):
        old = self.serving(*BARE)
        epoch = old.status()["epoch"]
        new = self.container()
        new.words[4:] = [*BARE, "sqlite3", "-bail", new.file, ROWS]
        self.assertEqual(new.start(wait=False).end(), 0, new.log.read_text())
        self.assertEqual((new.logged("INFO primary"), old.status()["epoch"]), (0, epoch))

    def reading_first(self):
        """A container behind the proxy, whose application lacks the library and reads before it writes."""
        container = self.configured(is_confirmed=True)
        container.words[4:] = [*BARE, "READS_FIRST=1", *container.app()]
        return container.run()

    def test_behind_the_proxy_a_request_may_read_first_without_the_library(self):
        old = self.reading_first()
        self.assertTrue(old.add(0))
        new = self.reading_first()
        for row, container in enumerate([new, old] * 3, 1):
            self.assertTrue(container.add(row), row)
        self.assertEqual(old.rows(), list(range(7)))

    def alone(self, script):
        """A container whose programs lack the library, and run only while it has the lease: `script`, then app.py."""
        container = self.container()
        litefs = container.program
        container.words[4:] = [
            "sh", "-c", f'{litefs} promote && exec {litefs} run -if-primary -- "$@"', "sh",
            *BARE, "sh", "-c", f'cd {container.volume} && {script} && exec "$@"', "sh", *container.app()]
        return container.run()

    def test_programs_that_run_only_with_the_lease_need_no_library(self):
        first = self.alone("true")
        self.assertTrue(first.add(1))
        second = self.alone(shlex.join(["sqlite3", "-bail", "app.db", "BEGIN", ROWS, insert(2), "COMMIT"]))
        self.assertEqual((first.rows(), second.rows()), (None, [1, 2]))
        first.stop()
        built = self.top / "built.db"
        subprocess.run(["sqlite3", built, CREATE, insert(7)], check=True)
        third = self.alone(f"if test -e {built}; then rm -f app.db-wal app.db-shm && mv {built} app.db; fi")
        self.assertTrue(third.add(8))
        self.succeeds(third, "backup", "sync")
        self.assertEqual((second.rows(), third.rows(), self.stored_rows()), (None, [7, 8], [7, 8]))
        third.stop()  # the platform takes the deploy back
        until(lambda: second.rows() == [2, 7, 8])  # its script has run again
        self.alone("true").destroy()
        until(lambda: second.add(9))

    def test_it_delays_a_steady_writer_and_fails_none_of_its_writes(self):
        old = self.serving()
        writers = Writers(lambda: old)
        writers.until_more()
        new = self.container()
        new.words[4:] = ["sqlite3", "-bail", new.file, "BEGIN", ROWS, insert(-1), "COMMIT"]
        self.assertEqual(new.start(wait=False).end(), 0, new.log.read_text())
        writers.until_more()
        self.assertEqual((writers.stop() | {-1, 1}, writers.failed), (set(old.rows()), []))

    def shell(self, *flags):
        """A container that runs SQLite's shell, and a function that gives it statements and waits for their end."""
        container, script, marks = self.container(), self.top / "script", itertools.count()
        os.mkfifo(script)
        container.words[4:] = ["sh", "-c", f'exec "$@" <{script}', "sh", "sqlite3", *flags, container.file]
        pipe = self.enterContext(open(script, "r+b", buffering=0))
        container.start(wait=False)

        def run(*statements):
            mark = self.top / f"mark{next(marks)}"
            pipe.write(";\n".join([*statements, f".shell touch {mark}\n"]).encode())
            until(mark.exists)
        run()
        return container, run

    def test_so_may_each_migration_of_a_slow_start_with_the_library(self):
        old = self.uploading_late()
        new, run = self.shell()
        run(ROWS)
        for row in 3, 5, 7, 9:
            self.assertTrue(old.add(row))
            run("BEGIN", ROWS, insert(row + 1), "COMMIT")
        self.assertEqual(new.logged("database is locked"), 0)
        self.assertTrue(old.add(11))
        self.assertEqual((old.rows(), old.lost()), (list(range(1, 12)), []))

    def test_a_start_that_only_reads_stops_asking_for_the_lease(self):
        old = self.serving()
        new, run = self.shell()
        for row in 2, 3, 4, 5, 6:
            self.assertTrue(old.add(row))
            run(ROWS)
        self.assertEqual(new.logged("INFO primary"), 4)

    def test_the_reads_of_a_read_only_program_ask_for_nothing(self):
        old = self.serving()
        new, run = self.shell("-readonly")
        self.assertTrue(old.add(2))
        run(ROWS)
        self.assertEqual(new.logged("INFO primary"), 0)

    def test_a_start_goes_on_if_the_holder_keeps_the_lease(self):
        old = self.serving()
        held = self.top / "held"
        words = ["run", "-data", old.data, "-with-halt-lock-on", old.file, "--", "sh", "-c", f"touch {held}; exec cat"]
        with subprocess.Popen([old.program, *words], stdin=subprocess.PIPE):
            until(held.exists)
            job = self.job("SELECT 'rows: ' || count(*) FROM t")
        self.assertEqual((job.logged("rows: 1"), job.logged("INFO primary")), (1, 0))
        self.assertTrue(old.add(2))

    def test_a_writer_is_left_to_its_busy_timeout_if_the_holder_keeps_the_lease(self):
        old, new = self.serving(), self.waiting()
        held = self.top / "held"
        words = ["run", "-data", old.data, "-with-halt-lock-on", old.file, "--", "sh", "-c", f"touch {held}; exec cat"]
        with subprocess.Popen([old.program, *words], stdin=subprocess.PIPE):
            until(held.exists)
            done = new.litefs("run", "--", "sqlite3", new.file, ".timeout 100", insert(2))
            self.assertIn("database is locked", done.stderr)
            new.until_logged("another node keeps the lease")
        done = new.litefs("run", "--", "sqlite3", new.file, ".timeout 600000", insert(3))
        self.assertEqual(done.returncode, 0, done.stderr)
        until(lambda: old.rows() == [1, 3])

    def test_a_halt_lock_or_a_replacement_waits_on_for_such_a_holder(self):
        old, new = self.serving(), self.waiting()
        held, built = self.top / "held", self.top / "built.db"
        subprocess.run(["sqlite3", built, CREATE, insert(7)], check=True)
        words = ["run", "-data", old.data, "-with-halt-lock-on", old.file, "--", "sh", "-c", f"touch {held}; exec cat"]
        for command in ["-with-halt-lock-on", new.file, "--", "true"], ["--", "mv", built, new.file]:
            held.unlink(missing_ok=True)
            with concurrent.futures.ThreadPoolExecutor() as pool:
                with subprocess.Popen([old.program, *words], stdin=subprocess.PIPE):
                    until(held.exists)
                    waiting = pool.submit(new.litefs, "run", *command)
                    self.assertIn("locked", new.litefs("run", "--", "sqlite3", new.file, insert(2)).stderr)
                self.assertEqual(waiting.result().returncode, 0, waiting.result().stderr)

    def test_a_static_program_is_told_to_set_a_busy_timeout_before_it_runs(self):
        program = self.top / "static"
        subprocess.run(["cc", "-nostdlib", "-static", "-xc", "-o", program, "-"], check=True, text=True,
                       input='char magic[] = "SQLite format 3"; void _start() { __builtin_trap(); }')
        (container := self.container(program)).start(wait=False).end()
        self.assertRegex(container.log.read_text(), "(?s)give it a busy timeout.*exec started")

    def test_a_file_that_is_renamed_over_the_database_gets_the_lease(self):
        old, built = self.serving(), self.top / "built.db"
        new = self.waiting()
        subprocess.run(["sqlite3", built, CREATE, insert(7)], check=True)
        self.assertEqual(new.litefs("run", "--", "mv", built, new.file).returncode, 0)
        until(lambda: old.rows() == [7])

    def test_so_does_the_removal_of_a_database(self):
        old, new = self.serving(), self.waiting()
        companions = f"{new.file}-shm", f"{new.file}-wal"
        for words in ["rm", new.file], ["rm", *companions, new.file], ["mv", new.file, self.top]:
            until(lambda: new.read("app.db", ROWS) == [(1,)])
            self.assertEqual(new.litefs("run", "--", *words).returncode, 0)
            until(lambda: not old.file.exists() or new.logged("made anew"))
            self.assertFalse(old.file.exists())
            made = old.litefs("run", "--", "sqlite3", old.file, ".timeout 60000", CREATE, insert(1))
            self.assertEqual(made.returncode, 0, made.stderr)

    def test_so_does_a_removal_by_a_program_without_the_library(self):
        old, new = self.serving(), self.waiting()
        for suffixes in [""], ["-shm", "-wal", ""]:
            until(lambda: new.read("app.db", ROWS) == [(1,)])
            for suffix in suffixes:
                os.unlink(f"{new.file}{suffix}")
            until(lambda: not (old.file.exists() or new.file.exists()) or new.logged("without the lease stays"))
            self.assertFalse(old.file.exists() or new.file.exists())
            made = old.litefs("run", "--", "sqlite3", old.file, ".timeout 60000", CREATE, insert(1))
            self.assertEqual(made.returncode, 0, made.stderr)

    def test_a_database_that_is_made_as_soon_as_its_name_is_free_stays(self):
        old, new = self.serving(), self.waiting()
        until(lambda: new.read("app.db", ROWS) == [(1,)])
        words = ["run", "-data", old.data, "--", sys.executable, "-c", MAKE_WHEN_FREE, old.file, CREATE, insert(7)]
        with subprocess.Popen([old.program, *words], stdout=subprocess.PIPE) as maker:
            maker.stdout.readline()
            self.assertEqual(new.litefs("run", "--", "rm", new.file).returncode, 0)
        self.assertEqual(maker.returncode, 0)
        until(lambda: new.read("app.db", ROWS) == [(7,)])

    def test_such_a_removal_deletes_one_of_many_databases_that_rest(self):
        old, new = self.configured(), self.configured()
        for container in old, new:
            container.config["serve"] = {"dir": str(container.volume)}
            container.configure(data={"dir": str(container.data)}).words[3:] = []
            container.volume.mkdir(parents=True)
        names = [f"tenant{number}.db" for number in range(80)]
        for name in names:
            with contextlib.closing(sqlite3.connect(old.volume / name)) as made:
                made.execute(CREATE)
        until(old.start(wait=False).is_ready)
        self.succeeds(old, "backup", "sync")
        until(new.start(wait=False).is_ready)
        new.stop()  # its next start opens no database
        until(new.start(wait=False).is_ready)
        (new.volume / names[0]).unlink()
        gone = [container.volume / names[0] for container in (old, new)]
        until(lambda: not any(map(os.path.exists, gone)) or new.logged("without the lease stays"))
        for container in old, new:
            self.assertEqual({file.name for file in container.volume.glob("*.db")}, set(names[1:]))

    def test_such_a_removal_gives_way_to_a_later_commit_of_the_other_container(self):
        old, new = self.serving(), self.waiting()
        with paused(old.process.pid):
            with contextlib.closing(sqlite3.connect(old.file, timeout=3600, isolation_level=None)) as writer:
                writer.execute(insert(2))
            new.file.unlink()
            until(new.file.exists)
        until(lambda: new.logged("it has been written since"))
        self.assertEqual(new.read("app.db", ROWS), [(1,), (2,)])

    def test_such_a_removal_is_void_if_a_file_takes_the_name_again(self):
        old, new = self.serving(), self.waiting()
        with paused(old.process.pid):
            new.file.rename(self.top / "moved.db")
            until(new.file.exists)
            (self.top / "moved.db").rename(new.file)
        self.succeeds(new, "promote")
        self.succeeds(old, "promote")
        self.succeeds(old, "backup", "sync")
        self.assertEqual(self.stored_rows(), [1])

    def test_a_restart_beside_a_writer_without_a_busy_timeout_fails_no_write(self):
        service, rows = self.container(), []
        service.words[3:] = []
        service.volume.mkdir(parents=True, exist_ok=True)
        writer = self.enterContext(contextlib.closing(sqlite3.connect(service.file, timeout=0, isolation_level=None)))
        writer.executescript(f"PRAGMA journal_mode=WAL; {CREATE}")

        def write_until(holds):
            def look():
                rows.append(len(rows))
                writer.execute(insert(rows[-1]))
                return holds()
            until(look)

        service.start()
        for _ in range(3):
            service.process.send_signal(signal.SIGTERM)
            write_until(lambda: service.process.poll() is not None and self.assertEqual(service.end(), 0) is None)
            service.start(wait=False)
            write_until(service.is_ready)
        service.stop()
        self.assertEqual((self.stored_rows(), service.lost(), service.logged("has a gap")), (rows, [], 0))

    def with_sockets_apart(self):
        """Its commits do not wait, so its sockets are not on the volume."""
        return self.configured(serve={"wait-for-predecessor": True}).run()

    def behind_proxy(self, volume=None, prefix=()):
        container = self.configured(is_confirmed=True, serve={"wait-for-predecessor": True})
        container.use_volume(volume or container.volume).configure(serve={"databases": [str(container.file)]})
        container.words[4:] = [*prefix, *container.app()]
        return container.run()

    def test_a_proxy_that_cannot_ask_its_predecessor_holds_only_writes(self):
        old = self.with_sockets_apart()
        self.assertTrue(old.add(1))
        (old.data / "sockets").write_text("/dev/shm/of-another-container")
        new = self.behind_proxy(old.volume, BARE)
        self.assertTrue(new.logged("reads can show unconfirmed writes"))
        with concurrent.futures.ThreadPoolExecutor() as pool:
            added = pool.submit(new.add, 2)
            until(lambda: new.rows() == [1, 2])
            self.assertFalse(added.done())
            old.stop()
            self.assertTrue(added.result())
        self.assertEqual(self.stored_rows(), [1, 2])

    def test_a_proxy_holds_reads_while_it_is_between_two_nodes(self):
        old = self.with_sockets_apart()
        new = self.behind_proxy(old.volume, BARE)
        (old.data / "sockets").write_text("/dev/shm/of-a-node-that-is-ending")
        with concurrent.futures.ThreadPoolExecutor() as pool:
            read, added = pool.submit(new.rows), pool.submit(new.add, 1)
            old.until_rows([1])
            self.assertFalse(read.done())
            old.stop()
            self.assertTrue(added.result())
            self.assertIn(read.result(), ([], [1]))

    def test_the_proxy_answers_beside_its_predecessor_on_one_volume(self):
        old = self.behind_proxy()
        self.assertTrue(old.add(1))
        new = self.behind_proxy(old.volume)
        self.assertEqual(new.ask("GET", "/litefs/health").status, 200)
        self.assertTrue(new.add(2))
        self.assertEqual(self.stored_rows(), [1, 2])
        old.stop()
        new.until_logged("INFO primary")
        self.assertTrue(new.add(3))
        self.assertEqual(self.stored_rows(), [1, 2, 3])


class Environments(ContainerCase):
    def named(self, name):
        container = self.configured(lease={"bucket": {"ttl": "1h", "poll-interval": "100ms"}})
        container.environment["LITEFS_ENVIRONMENT"] = name
        return container

    def holder(self, name):
        container = self.named(name).configure(lease={"promote": False}).run()
        self.assertTrue(container.add(1))
        self.succeeds(container, "backup", "sync")
        return container

    def test_a_container_without_the_holders_name_writes_only_after_the_holder_has_stopped(self):
        in_image = {"environment": "production"}
        for number, (held, asked, keys) in enumerate((("", "", {}), ("production", "", in_image), ("", "test", {}))):
            self.url = f"file://{self.store}{number}"
            production, laptop = self.holder(held), self.named(asked).configure(backup=keys)
            laptop.words[3:] = []
            until(laptop.start(wait=False).is_ready)
            words = ["run", "-data", laptop.data, "--", "sqlite3", laptop.file, ".timeout 600000", insert(3)]
            writer = laptop.spawn([laptop.program, *words])
            laptop.until_logged("only to a node with the same name")
            until(lambda: "LITEFS_ENVIRONMENT" in laptop.status()["detail"])
            self.assertTrue(production.add(2))
            self.assertEqual((production.rows(), laptop.logged("INFO primary")), ([1, 2], 0))
            production.stop()
            self.assertEqual(writer.wait(), 0)
            laptop.stop()
            self.assertEqual(self.stored_rows(), [1, 2, 3])

    def test_a_container_whose_configuration_names_another_environment_does_not_get_the_lease(self):
        staging = self.holder("production")
        staging.stop()
        production = self.holder("production")
        staging.configure(backup={"environment": "staging"}, lease={"promote": True}).start(wait=False)
        staging.until_logged("this node has the environment name 'production/staging'")
        self.assertTrue(production.add(2))
        staging.kill()

    def test_only_a_container_of_the_same_application_on_a_platform_gets_the_lease(self):
        def of_application(name):
            container = self.named("")
            container.environment["FLY_APP_NAME"] = name
            return container
        production = of_application("shop").configure(lease={"promote": False}).run()
        self.assertTrue(production.add(1))
        staging = of_application("shop-staging").configure(lease={"promote": True}).start(wait=False)
        staging.until_logged("this node has the environment name 'production of shop-staging'")
        staging.kill()
        successor = of_application("shop").run()
        self.assertTrue(successor.add(2))
        self.assertEqual(successor.rows(), [1, 2])

    def test_the_holder_refuses_a_request_without_its_name(self):
        production = self.holder("production")
        epoch = json.loads(json.loads((self.store / "lease").read_text())["record"])["epoch"]
        for node, name in enumerate(({}, {"environment": "test"}), 1):
            (self.top / "request").write_text(json.dumps({"epoch": epoch, "node": f"{node:016x}", **name}))
            (self.top / "request").rename(self.store / "lease-request")
            until(lambda: production.logged("the lease is not handed to") == node)
        self.assertTrue(production.add(2))
        self.assertEqual(production.logged("INFO primary"), 1)


class Quiet(ContainerCase):
    def quiet(self):
        container = self.configured(lease={**QUICK_LEASE, "bucket": {"ttl": "3s"}}).run()
        self.assertTrue(container.add(1))
        self.succeeds(container, "backup", "sync")
        return container

    def until_quiet(self):
        until(lambda: "called-ttl-ms" in json.loads((self.store / "lease").read_text())["record"])

    def test_a_holder_that_is_alone_renews_by_one_read(self):
        self.use_s3()
        self.quiet()

        def has_only_read():
            last = self.relay.seen()[-3:]
            return [(each.method, each.key) for each in last] == [("GET", f"{self.prefix}/lease-request")] * 3
        until(lambda: self.relay.count("PUT", "lease-request") and has_only_read())

    def test_it_hands_off(self):
        old = self.quiet()
        self.until_quiet()
        self.job(insert(2))
        self.assertTrue(old.add(3))
        self.assertEqual((old.rows(), old.lost()), ([1, 2, 3], []))

    def test_a_migration_that_reads_first_waits_until_it_is_noticed(self):
        slow = {"lease": {**QUICK_LEASE, "bucket": {"ttl": "24s"}}, "backup": {"interval": "1h"}}
        old = self.configured(**slow).run()
        self.assertTrue(old.add(1))
        self.succeeds(old, "backup", "sync")
        self.assertTrue(old.add(2))
        self.until_quiet()
        new = self.configured(**slow)
        new.words[4:] = ["sqlite3", "-bail", new.file, "BEGIN", ROWS, insert(3), "COMMIT"]
        self.assertEqual(new.start(wait=False).end(), 0, new.log.read_text())
        self.assertEqual(self.stored_rows(), [1, 2, 3])

    def test_its_successor_does_not_wait_for_one_that_died_long_ago(self):
        old = self.quiet()
        self.until_quiet()
        old.destroy()
        until(lambda: time.time() - (self.store / "lease").stat().st_ctime > 10)
        call = (self.store / "lease-request").read_text()
        self.job(insert(2))
        self.assertEqual(((self.store / "lease-request").read_text(), self.stored_rows()), (call, [1, 2]))

    def test_its_successor_takes_over_from_a_frozen_one(self):
        old = self.quiet()
        self.until_quiet()
        old.signal_all(signal.SIGSTOP)
        self.job(insert(2))
        old.signal_all(signal.SIGCONT)
        until(lambda: old.add(3))
        self.assertEqual((old.rows(), old.lost()), ([1, 2, 3], []))


main_without_root()
