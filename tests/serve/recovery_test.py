"""Starts after stray writes and on full disks, and what a node says of its readiness, with each front end."""

import contextlib
import sqlite3

from support import sandbox
from support.case import Case, main
from support.cluster import make_primary, primary_of, start_all
from support.node import CREATE, ROWS, WAL, insert, state_of, until


def write_past_node(node, *statements):
    with contextlib.closing(sqlite3.connect(node.data / "db/app.db", isolation_level=None)) as connection:
        for statement in statements:
            connection.execute(statement).fetchall()


def commit(nodes, *statements):
    """On a busy machine the primary may change at any time, and take its last commit with it."""
    def attempt():
        primary = primary_of(nodes)
        with contextlib.suppress(sqlite3.OperationalError, AssertionError):
            primary.write("app.db", "PRAGMA busy_timeout=200", *statements)
            position = primary.litefs("position", "app.db").stdout.strip()
            return all(node.litefs("wait", "-timeout", "2s", "app.db", position).returncode == 0 for node in nodes)
    until(attempt)


def fill(node):
    with contextlib.suppress(OSError), open(node.data / "ballast", "ab", buffering=0) as ballast:
        while True:
            ballast.write(bytes(65536))


class Recovery:
    serve_user = 0

    def nodes(self, count, lease="static", small_disk=None, **sections):
        nodes = self.cluster(count, lease, start=False, **sections)
        if small_disk is not None:
            nodes[small_disk].data.mkdir()
            sandbox.command("mount", "-t", "tmpfs", "-o", "size=16m,mode=755", "disk", nodes[small_disk].data)
        commit(start_all(nodes), WAL, CREATE, insert(1))
        return nodes

    def test_a_node_with_stray_writes_is_preferred_to_one_that_lacks_commits(self):
        first, second, stale = self.nodes(3, "raft")
        stale.stop()
        commit([first, second], insert(2))
        make_primary(first)
        second.stop()
        first.kill()
        for stray in 3, 4:  # the last real position outlasts a restart and a second divergence
            write_past_node(second, insert(stray))
            second.start(wait=False)
            until(lambda: second.status().get("role") == "replica")
            second.stop()
        stale.start(wait=False)
        second.configure(lease={"candidate": False}).start()
        commit([second, stale], insert(5))
        for node in stale, second, first.start():
            node.until_rows([1, 2, 3, 4, 5])

    def test_stray_writes_block_no_election_and_give_way_to_the_same_commits(self):
        first, strayed, clean = self.nodes(3, "raft")
        strayed.stop()
        strayed.configure(lease={"candidate": False}).start()  # as the last primary, it would keep its write
        make_primary(first)
        commit([first, strayed, clean], insert(2))
        for node in first, strayed, clean:
            node.freeze()
        for node in first, strayed, clean:
            node.kill()
        write_past_node(strayed, insert(-1))
        strayed.configure(lease={"candidate": True}).start(wait=False)
        clean.configure(lease={"candidate": False}).start()
        commit([strayed, clean], insert(3))
        clean.until_rows([1, 2, 3])
        self.assertEqual(self.lost_rows(strayed), [[-1, 1, 2]])

    def test_a_former_primary_knows_the_file_that_its_application_has_made(self):
        nodes = former, present = self.nodes(2)
        make_primary(present)
        commit(nodes, insert(2))
        former.kill()
        write_past_node(former, insert(-1))
        former.start().until_rows([1, 2])
        self.assertFalse(former.logged("is another file than the node has left"))
        self.assertEqual(self.lost_rows(former), [[-1, 1, 2]])

    def test_a_diverged_replica_is_not_ready_without_its_primary(self):
        primary, replica = self.nodes(2)
        primary.write("other.db", CREATE, insert(1))
        replica.until_rows([1], "other.db")
        replica.stop()
        primary.stop()
        write_past_node(replica, insert(-1))
        replica.configure(lease={"primary-wait": "1ms"}).start(wait=False)
        until(lambda: state_of(replica, "other.db").get("state") == "ready")
        self.assertEqual(replica.litefs("wait", "-timeout", "1s").returncode, 1)
        self.assertFalse(replica.is_ready())
        primary.start()
        until(lambda: replica.request("/readyz").status == 200)
        replica.until_rows([1])

    def test_a_node_with_a_stopped_database_is_not_ready(self):
        _, replica = self.nodes(2)
        replica.stop()
        control = replica.data / "meta/app.db/control"
        control.unlink()
        control.mkdir()
        replica.start()
        until(lambda: "'app.db' is stopped" in replica.request("/readyz").text)
        self.assertRegex(replica.request("/metrics").text, "\nlitefs_is_ready 0")

    def test_a_displaced_primary_is_not_ready(self):
        backup = {"url": f"file://{self.top}/store", "restore-if-empty": True}
        old, = self.nodes(1, backup=backup)
        self.succeeds(old, "backup", "sync")
        self.node(backup=backup).start()
        with contextlib.suppress(sqlite3.OperationalError, AssertionError):
            old.write("app.db", "PRAGMA busy_timeout=200", insert(2))
        until(lambda: old.status()["role"] == "replica")
        self.assertEqual(old.request("/readyz").status, 503)
        old.kill()

    def start_on_a_full_disk(self, which):
        nodes = self.nodes(2, small_disk=which)
        nodes[which].stop()
        write_past_node(nodes[which], insert(2), "CREATE TABLE filler AS SELECT randomblob(800000)")
        fill(nodes[which])
        nodes[which].start(wait=False)
        until(lambda: "waits for free space" in str(nodes[which].status()))
        (nodes[which].data / "ballast").unlink()
        commit(nodes, insert(3))
        return nodes[1]

    def test_a_node_without_room_for_its_lost_checksums_goes_on_when_there_is_room(self):
        for which in (0, 1):
            nodes = self.nodes(2, small_disk=which)
            nodes[which].stop()
            (nodes[which].data / "meta/app.db/sums").unlink()
            (nodes[which].data / "db/app.db-shm").unlink(missing_ok=True)  # or the start would free its room
            for users in nodes[which].data.glob("mounts.*.users"):  # likewise
                users.write_bytes(b"")
            (nodes[which].data / "reserve").write_bytes(bytes(4096))  # enough for the next epoch alone
            fill(nodes[which])
            nodes[which].start(wait=False)
            until(lambda node=nodes[which]: "waits for free space" in str(node.status()))
            (nodes[which].data / "ballast").unlink()
            commit(nodes, insert(2))
            nodes[1].until_rows([1, 2])

    def test_a_primary_that_starts_on_a_full_disk_goes_on_when_there_is_room(self):
        self.start_on_a_full_disk(0).until_rows([1, 2, 3])

    def test_a_replica_that_starts_on_a_full_disk_goes_on_when_there_is_room(self):
        self.start_on_a_full_disk(1).until_rows([1, 3])


class Mounted(Recovery, Case):
    way = "mount"

    def test_a_reader_that_is_cut_off_keeps_its_snapshot(self):
        for mode in "readonly", "guarded":
            self.cut_reader_off(*self.nodes(2, fuse={"replica-open": mode}))

    def test_connections_are_cut_off_where_the_databases_have_a_volume_of_their_own(self):
        node = self.node()
        (node.data / "db").mkdir(parents=True)
        sandbox.command("mount", "-t", "tmpfs", "-o", "mode=755", "volume", node.data / "db")
        self.connection(node.start(), WAL, CREATE, insert(1))
        node.kill()
        commit([node.start()], insert(2))
        node.until_rows([1, 2])

    def cut_reader_off(self, primary, replica):
        commit([primary, replica], "CREATE TABLE IF NOT EXISTS u AS SELECT 7", insert(2))
        reader = self.connection(replica, "BEGIN", ROWS)
        replica.kill()
        replica.start()
        commit([primary, replica], "DELETE FROM u")
        try:
            self.assertEqual(reader.execute("SELECT * FROM u").fetchall(), [(7,)])
        except sqlite3.OperationalError as error:
            self.assertIn("SQLITE_IOERR", error.sqlite_errorname)


class Embedded(Recovery, Case):
    way = "vfs"


class Served(Recovery, Case):
    way = "serve"

    def test_the_application_of_a_former_primary_begins_on_the_present_primarys_state(self):
        old, *others = self.nodes(3, "raft")
        make_primary(old)
        old.kill()
        write_past_node(old, insert(-1), "CREATE TABLE filler AS SELECT randomblob(5000000)")
        commit(others, insert(2))
        seen = self.top / "seen"
        old.configure(exec=f"sqlite3 -cmd '.timeout 600000' -cmd '.output {seen}' {old.mount}/app.db '{ROWS}'")
        self.assertEqual(old.start(wait=False).end(), 0)
        self.assertEqual(seen.read_text().split(), ["1", "2"])

    def test_a_file_that_comes_on_a_full_disk_is_replicated_when_there_is_room(self):
        primary, replica = self.nodes(2, small_disk=0)
        (primary.data / "new.db").write_bytes(self.plain_file(CREATE, insert(7)).read_bytes())
        until(lambda: (primary.mount / "app.db-wal").stat().st_size == 0)  # that frees space
        fill(primary)
        (primary.data / "new.db").rename(primary.mount / "new.db")
        until(lambda: state_of(primary, "new.db"))
        (primary.data / "ballast").unlink()
        replica.until_rows([7], "new.db")

    def test_the_roster_is_written_again_once_it_can_be(self):
        first, second, third = self.nodes(3, "raft")
        make_primary(first)
        roster = third.data / "roster"

        def obstruct():
            roster.unlink()
            with contextlib.suppress(FileExistsError):
                roster.mkdir()
            return roster.is_dir()

        until(obstruct)
        make_primary(second)
        until(lambda: "cannot note" in third.log.read_text())
        roster.rmdir()
        until(lambda: roster.exists() and roster.read_text() == (second.data / "roster").read_text())


main()
