"""A node that serves plain files: its start, its status files, its commands and routes, and what it cannot do."""

import fcntl
import itertools
import os
import signal
import struct
import subprocess
import sys
import time
from pathlib import Path

from support.case import ServeCase, main_without_root
from support.node import CREATE, ROWS, TOP, WAL, insert, state_of, until

MB = 1 << 20
WRITE_LOCK, CHECKPOINT_LOCK, READ0_LOCK = 120, 121, 123  # bytes of a wal-index


class Start(ServeCase):
    def test_the_keys_of_the_mount_are_ignored(self):
        node = self.node(fuse={"dir": str(self.top / "absent/mount"), "allow-other": True, "passthrough": "on"}).start()
        self.assertFalse((self.top / "absent").exists())
        self.assertNotIn("fuse.litefs", open("/proc/self/mounts").read())
        self.succeeds(node, "status")

    def test_a_second_node_on_the_directory_is_refused(self):
        primary, replica = self.pair()
        second = primary.litefs("serve", "-config", primary.config_file)
        self.assertEqual(second.returncode, 1, second.stderr)
        primary.sql("app.db", insert(2))
        until(lambda: primary.text(".role") == "primary\n")
        replica.until_rows([1, 2])

    def test_a_migration_from_litefs_replaces_no_database(self):
        source = self.top / "of-litefs"
        subprocess.run([sys.executable, TOP / "tests/system/litefs_directory.py", "make", source, self.top / "whole"],
                       check=True)
        node = self.node().start()
        node.sql("replica.db", WAL, CREATE, insert(1))
        self.succeeds(node, "sync")
        migrated = node.litefs("migrate", source)
        self.assertIn("there is a database of this name with other content", migrated.stdout + migrated.stderr)
        self.assertEqual(node.sql("replica.db", ROWS), [(1,)])
        self.assertEqual(node.sql("wal.db", "SELECT count(*) FROM t"), [(51,)])

    def test_an_empty_cluster_is_ready_and_restarts(self):
        for node in self.cluster(2):
            node.stop()
            node.start()
            self.succeeds(node, "wait")
            self.assertEqual((node.request("/readyz").status, node.names()), (200, []))

    def test_doctor_asks_for_no_fuse_and_no_capability(self):
        for node in self.pair():
            self.assertNotRegex(self.succeeds(node, "doctor"), "(warning|problem).*(CAP_SYS|/dev/fuse|mount)")

    def test_exec_runs_on_each_node_with_the_data_and_its_last_write_is_replicated(self):
        primary, replica = self.cluster(2, start=False)
        (self.top / "server.py").write_text(f"""
import signal, sqlite3, sys
signal.pthread_sigmask(signal.SIG_BLOCK, {{signal.SIGTERM}})
db = sqlite3.connect(sys.argv[1] + "/app.db", isolation_level=None, timeout=1000)
role = open(sys.argv[1] + "/.role").read()
print("serving", db.execute("{ROWS}").fetchall(), role, flush=True)
signal.sigwait({{signal.SIGTERM}})
if role == "primary\\n":
    db.execute("{insert(2)}")
""")
        for node, role in (primary, "primary"), (replica, "replica"):
            migrate = f"sqlite3 -cmd '.timeout 1000000' {node.mount}/app.db '{CREATE}' '{insert(1)}'"
            node.configure(exec=[{"cmd": migrate, "if-candidate": True},
                                 {"cmd": f"{sys.executable} {self.top}/server.py {node.mount}"}]).start()
            node.until_logged(f"serving [(1,)] {role}")
        primary.stop()
        replica.until_rows([1, 2])

    def test_the_node_ends_with_the_status_of_its_command(self):
        node = self.node()
        node.write_config()
        self.assertEqual(node.litefs("serve", "-config", node.config_file, "--", "sh", "-c", "exit 7").returncode, 7)


class StatusFiles(ServeCase):
    def test_they_are_real_files_and_no_databases(self):
        primary, replica = self.pair()
        until(lambda: [primary.text(name) for name in (".role", ".primary", ".lag")]
              == ["primary\n", None, "+000000000\n"])
        until(lambda: (replica.text(".role"), replica.text(".primary")) == ("replica\n", "node0\n"))
        until(lambda: replica.text(".lag") != "+2147483647")
        self.assertRegex(replica.text(".lag"), r"\A\+\d{9}\n\Z")
        self.assertEqual((primary.names(), replica.names()), (["app.db"], ["app.db"]))

    def test_they_follow_the_connection_to_the_primary(self):
        primary, replica = self.cluster(2, start=False)
        replica.start(wait=False)
        self.assertEqual(until(lambda: replica.text(".lag")), "+2147483647")
        primary.start()
        until(lambda: replica.text(".primary") == "node0\n" and replica.text(".lag") != "+2147483647")
        primary.stop()
        until(lambda: replica.text(".primary") is None)
        lag = int(replica.text(".lag"))
        until(lambda: int(replica.text(".lag")) > lag)
        self.assertEqual(replica.text(".role"), "replica\n")

    def test_a_stopped_replica_still_names_its_primary_and_claims_no_lag(self):
        _, replica = self.pair()
        until(lambda: replica.text(".primary"))
        replica.stop()
        self.assertEqual([replica.text(name) for name in (".role", ".primary", ".lag")],
                         ["replica\n", "node0\n", "+2147483647"])


class Commands(ServeCase):
    def test_a_position_includes_the_commit_before_it_and_a_replica_waits_for_it(self):
        primary, replica = self.pair()
        writer = self.connection(primary)
        for value in range(2, 8):
            writer.execute(insert(value))
            if value % 2:
                self.succeeds(replica, "wait", "app.db", self.succeeds(primary, "position", "app.db").strip())
            else:
                position = primary.json("/databases/app.db")["position"]
                self.assertEqual(replica.request(f"/databases/app.db/wait?txid={position}&timeout=10m").status, 200)
            self.assertEqual(replica.sql("app.db", "SELECT max(x) FROM t"), [(value,)])

    def test_a_position_is_there_as_soon_as_a_new_database_has_a_commit(self):
        node = self.node().start()
        names, judged = (f"{number}.db" for number in itertools.count()), 0
        while judged < 10:
            name = next(names)
            node.sql(name, *[WAL] * (judged % 2), CREATE)
            began = time.monotonic()
            status = node.request(f"/databases/{name}").status
            if status == 200 or time.monotonic() - began < 2:  # so long a request waits for the node to take a file
                self.assertEqual(status, 200)
                judged += 1

    def test_the_page_and_the_other_routes_answer(self):
        for node in self.pair():
            for path, text in (("/", "<html"), ("/overview", "app.db"), ("/status", "app.db"), ("/healthz", ""),
                               ("/readyz", ""), ("/info", "isPrimary"), ("/metrics", "litefs_")):
                response = node.request(path)
                self.assertEqual(response.status, 200, path)
                self.assertIn(text, response.text)

    def test_an_import_creates_and_replaces_under_open_connections(self):
        primary, replica = self.cluster(2)
        self.succeeds(primary, "import", self.plain_file(CREATE, insert(1)), "app.db")
        replica.until_rows([1])
        connections = [self.connection(node, ROWS) for node in (primary, replica)]
        self.succeeds(primary, "import", self.plain_file(CREATE, insert(2)), "app.db")
        replica.until_rows([2])
        body = self.plain_file(CREATE, insert(3)).read_bytes()
        for name in "app.db", "new.db":
            response = primary.request(f"/import?name={name}", "POST", body)
            self.assertEqual(response.status, 200, response.text)
            primary.sql(name, insert(4))
            replica.until_rows([3, 4], name)
        self.assertEqual([one.execute(ROWS).fetchall() for one in connections], [[(3,), (4,)]] * 2)

    def test_an_import_with_another_page_size_asks_for_a_deletion_first(self):
        primary, replica = self.pair()
        file = self.plain_file("PRAGMA page_size=1024", CREATE, insert(2))
        self.assertIn("litefs delete", primary.litefs("import", file, "app.db").stderr)
        self.assertEqual(primary.sql("app.db", ROWS), [(1,)])
        self.succeeds(primary, "delete", "app.db")
        self.succeeds(primary, "import", file, "app.db")
        primary.sql("app.db", insert(3))
        until(lambda: state_of(replica, "app.db").get("page_size") == 1024)
        replica.until_rows([2, 3])

    def test_a_replica_refuses_an_import(self):
        _, replica = self.pair()
        file = self.plain_file(CREATE)
        self.assertIn("primary", replica.litefs("import", file, "app.db").stderr)
        self.assertGreaterEqual(replica.request("/import?name=app.db", "POST", file.read_bytes()).status, 400)
        self.assertEqual(replica.sql("app.db", ROWS), [(1,)])

    def test_an_export_has_what_is_committed_on_any_node(self):
        primary, replica = self.pair()
        self.connection(primary, insert(2), "BEGIN", insert(3))
        for node in primary, replica:
            if node is replica:
                replica.until_rows([1, 2])
            self.succeeds(node, "export", "app.db", node.directory / "command.db")
            (node.directory / "http.db").write_bytes(node.request("/export?name=app.db").body)
            self.assertEqual([self.rows_in(node.directory / name) for name in ("command.db", "http.db")], [[1, 2]] * 2)

    def test_delete_removes_the_database_on_all_nodes(self):
        primary, replica = self.pair()
        self.succeeds(primary, "delete", "app.db")
        until(lambda: not any(list(node.mount.glob("app.db*")) for node in (primary, replica)))


class JournalModes(ServeCase):
    def assert_reported(self, node, name):
        until(lambda: "not replicated" in state_of(node, name).get("detail", ""))
        until(lambda: any(name in line and "not replicated" in line for line in node.log.read_text().splitlines()))
        for command in "status", "doctor":
            said = node.litefs(command).stdout
            self.assertIn(name, said)
            self.assertIn("not replicated", said)

    def test_a_database_in_a_rollback_mode_is_switched_under_its_connection(self):
        primary, replica = self.cluster(2)
        for mode in "delete", "truncate", "persist", "memory", "off":
            writer = self.connection(primary, f"PRAGMA journal_mode={mode}", CREATE, insert(1), database=mode)
            replica.until_rows([1], mode)
            writer.execute(insert(2))
            replica.until_rows([1, 2], mode)
            self.assertEqual(primary.sql(mode, "PRAGMA journal_mode"), [("wal",)])

    def test_the_switch_waits_for_an_open_transaction(self):
        primary, replica = self.cluster(2, start=False)
        primary.mount.mkdir(parents=True)
        writer = self.connection(primary, CREATE, insert(1), "BEGIN", insert(2))
        primary.start()
        replica.start()
        writer.execute("COMMIT")
        replica.until_rows([1, 2])

    def test_an_application_cannot_leave_wal_mode_unnoticed(self):
        primary, replica = self.pair()
        subprocess.run(["sqlite3", primary.mount / "app.db", "PRAGMA journal_mode=DELETE"], capture_output=True)
        primary.sql("app.db", insert(2))
        replica.until_rows([1, 2])

    def test_without_the_switch_a_rollback_mode_is_reported_until_it_ends(self):
        primary, replica = self.cluster(2, serve={"switch-to-wal": False})
        primary.sql("app.db", CREATE, insert(1))
        self.assert_reported(primary, "app.db")
        self.assertEqual(primary.sql("app.db", insert(2), "PRAGMA journal_mode"), [("delete",)])
        primary.sql("app.db", WAL, insert(3))
        replica.until_rows([1, 2, 3])
        until(lambda: "not replicated" not in primary.litefs("status").stdout)

    def test_an_exclusive_connection_is_reported_until_it_is_closed(self):
        primary, replica = self.cluster(2)
        for mode in "wal", "delete":
            name = f"{mode}.db"
            holder = self.connection(primary, "PRAGMA locking_mode=EXCLUSIVE", f"PRAGMA journal_mode={mode}", CREATE,
                                     insert(1), database=name)
            self.assert_reported(primary, name)
            holder.execute(insert(2))
            holder.close()
            replica.until_rows([1, 2], name)
        until(lambda: "not replicated" not in primary.litefs("status").stdout)


class Wal(ServeCase):
    def fill(self, primary, writer, megabytes):
        """Writes at full speed, a quarter of a megabyte in each commit. Returns the WAL's largest size."""
        sizes = []
        for number in range(4 * megabytes):
            writer.execute("REPLACE INTO filler VALUES(?, ?)", (number % 4, bytes([number % 255 + 1]) * (MB // 4)))
            sizes.append(os.stat(primary.mount / "app.db-wal").st_size)
        return max(sizes)

    def bounded(self):
        primary, replica = self.pair(serve={"max-wal-size": "2MB"})
        return primary, replica, self.connection(primary, "PRAGMA synchronous=OFF",
                                                 "CREATE TABLE filler(id INTEGER PRIMARY KEY, data)")

    def test_the_wal_is_restarted_under_a_writer_that_never_pauses(self):
        # How far a writer gets before the node sees it depends on the machine, so the size is only printed.
        primary, replica, writer = self.bounded()
        written, largest, salts = 0, 0, set()
        with open(primary.mount / "app.db-wal", "rb") as wal:  # SQLite has no lock on this file
            while len(salts) < 3 or written < 16:
                largest, written = max(largest, self.fill(primary, writer, 1)), written + 1
                salts.add(os.pread(wal.fileno(), 8, 16))
        print(f"the WAL had at most {largest / MB:.1f} MB of {written} MB, with a bound of 2 MB")
        self.assert_same([primary, replica])

    def test_the_wal_is_reused_long_before_its_limit(self):
        primary, replica = self.pair(serve={"max-wal-size": "100GB"})
        writer, salts = self.connection(primary, "PRAGMA synchronous=FULL", "PRAGMA busy_timeout=0"), set()
        with open(primary.mount / "app.db-wal", "rb") as wal:
            while len(salts) < 5:
                writer.execute("PRAGMA user_version=1")
                salts.add(os.pread(wal.fileno(), 8, 16))
        self.assert_same([primary, replica])

    def test_a_reader_pins_the_wal_and_stops_nobody(self):
        primary, replica, writer = self.bounded()
        reader = self.connection(primary, "BEGIN", ROWS)
        self.assertGreater(self.fill(primary, writer, 6), 5 * MB)
        writer.execute(insert(2))
        replica.until_rows([1, 2])
        self.assertEqual(reader.execute("SELECT count(*) FROM filler").fetchall(), [(0,)])
        reader.execute("COMMIT")
        until(lambda: os.stat(primary.mount / "app.db").st_size > MB)
        until(lambda: writer.execute("UPDATE t SET x = x + 2 WHERE x > 1")
              and os.stat(primary.mount / "app.db-wal").st_size <= 2 * MB)
        self.assert_same([primary, replica])

    def test_checkpoints_of_applications_lose_nothing_while_the_node_stands_still(self):
        primary, replica = self.pair()
        writer = self.connection(primary, insert(2))
        replica.until_rows([1, 2])
        modes = ["PASSIVE", "FULL", "RESTART", "TRUNCATE"]
        before = int(primary.position("app.db")[:16], 16)
        primary.freeze()
        done = subprocess.run(["sqlite3", primary.mount / "app.db"], text=True, capture_output=True, input="".join(
            f"{insert(value)}; PRAGMA wal_checkpoint({mode});\n" for value, mode in enumerate(modes, 3)))
        primary.process.send_signal(signal.SIGCONT)
        rows = [value for value, in writer.execute(ROWS)]  # fewer if the node stood still with the write lock
        replica.until_rows(rows)
        self.assert_same([primary, replica])  # a replica shows a row before its position
        self.assertEqual(int(replica.position("app.db")[:16], 16), before + len(rows) - 2, done.stderr)

    def test_the_node_keeps_no_read_mark_that_a_checkpoint_waits_for(self):
        primary, replica = self.pair()
        reader, writer = self.connection(primary, ROWS), self.connection(primary, ROWS)
        index = self.enterContext(open(primary.mount / "app.db-shm"))

        def is_locked(byte):
            question = struct.pack("hhqqi4x", fcntl.F_WRLCK, os.SEEK_SET, byte, 1, 0)
            return struct.unpack_from("h", fcntl.fcntl(index, fcntl.F_OFD_GETLK, question))[0] != fcntl.F_UNLCK

        primary.freeze()
        while any(map(is_locked, set(range(WRITE_LOCK, WRITE_LOCK + 8)) - {READ0_LOCK})):
            primary.process.send_signal(signal.SIGCONT)
            primary.status()
            primary.freeze()
        writer.execute(insert(2))
        reader.executescript(f"BEGIN; {ROWS}")
        writer.execute(insert(3))
        checkpoint = self.enterContext(subprocess.Popen(
            ["sqlite3", "-cmd", ".timeout 3600000", primary.mount / "app.db", "PRAGMA wal_checkpoint(FULL)"],
            stdout=subprocess.PIPE, text=True))
        self.addCleanup(checkpoint.kill)
        state = Path(f"/proc/{checkpoint.pid}/status")
        until(lambda: is_locked(CHECKPOINT_LOCK) and is_locked(WRITE_LOCK) and "State:\tS" in state.read_text())
        checkpoint.send_signal(signal.SIGSTOP)
        until(lambda: "State:\tT" in state.read_text())
        reader.execute("COMMIT")
        primary.process.send_signal(signal.SIGCONT)
        until(lambda: not is_locked(READ0_LOCK))
        checkpoint.send_signal(signal.SIGCONT)
        self.assertRegex(checkpoint.stdout.read(), r"^0\|")
        replica.until_rows([1, 2, 3])

    def test_checkpoints_of_applications_on_a_replica_do_no_harm(self):
        primary, replica = self.pair()
        reader = self.connection(replica, ROWS, "PRAGMA busy_timeout=5")
        for value, mode in enumerate(["PASSIVE", "FULL", "RESTART", "TRUNCATE"], 2):
            primary.sql("app.db", insert(value))
            reader.execute(f"PRAGMA wal_checkpoint({mode})").fetchall()
        self.assert_same([primary, replica])


main_without_root()
