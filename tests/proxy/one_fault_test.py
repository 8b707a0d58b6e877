"""A fault of one database, one response or one former primary does not spread to the others."""

import contextlib
import signal
import sqlite3
import time
from pathlib import Path

from support.case import main
from support.cluster import make_primary
from support.node import CREATE, ROWS, WAL, insert, request, state_of, until
from support.proxied import ProxyCase, WebSocket, ask, later, read_to_end, response_of, seen, url

MB = 1 << 20
AT_RESPONSE = {"replicas": 1, "at": "response", "timeout": "300ms"}


def connections_to(port):
    """The most unacknowledged bytes of an established connection from or to the port, by its local port."""
    rows = [line.split() for line in Path("/proc/net/tcp").read_text().splitlines()[1:]]
    return {int(row[1][-4:], 16): int(row[4][:8], 16) for row in sorted(rows, key=lambda row: row[4])
            if row[3] == "01" and f"{port:04X}" in (row[1][-4:], row[2][-4:])}


class UnreadableDatabase(ProxyCase):
    way = "serve"

    def setUp(self):
        self.primary, self.replica = self.proxied(2, app="rows_app.py", durability=AT_RESPONSE)
        for name in "app.db", "other.db":
            self.primary.write(name, WAL, CREATE)
        self.other, self.rows = self.primary.mount / "other.db", []
        self.assert_serves()

    def assert_serves(self):
        self.rows.append(len(self.rows))
        until(lambda: ask(self.primary, f"/{self.rows[-1]}", "POST").status == 200)
        self.replica.until_rows(self.rows)

    def assert_serves_but_fails_a_sync(self):
        self.assert_serves()
        self.assertEqual(self.primary.request("/sync", "POST").status, 504)

    def until_other_is_checkpointed(self):
        wal = Path(f"{self.other}-wal")
        until(lambda: not wal.exists() or wal.stat().st_size == 0)

    def overwrite_other(self, content):
        """The file is never empty meanwhile, which the node may take for a deletion."""
        with open(self.other, "r+b") as file:
            file.write(content)
            file.truncate()


class Serve(UnreadableDatabase):
    def test_a_link_fails_only_the_responses_that_may_have_written_through_it(self):
        link = self.primary.mount / "archive.db"
        link.symlink_to(self.plain_file(WAL, CREATE))
        self.primary.until_logged("a database is not replicated")
        self.assertEqual(self.rows_in(link), [])
        self.assert_serves()
        until(lambda: self.primary.request("/sync", "POST").status == 200)
        reader = self.connection(self.primary, ROWS, database="archive.db")
        for row in 1, 2:  # the first stays in the WAL, and the second moves into the file
            self.assertEqual(ask(self.primary, f"/archive.db/{row}", "POST").status, 502)
            self.assert_serves_but_fails_a_sync()
            reader.close()
        link.unlink()
        until(lambda: self.primary.request("/sync", "POST").status == 200)

    def test_a_stream_ends_that_is_older_than_such_a_write(self):
        (self.primary.mount / "archive.db").symlink_to(self.plain_file(WAL, CREATE))
        self.primary.until_logged("a database is not replicated")
        stream = until(lambda: (one := response_of(self.connect(self.primary, b"GET /stream HTTP/1.0\r\n\r\n")))
                       .status == 200 and one.readline() and one)
        self.primary.sql("archive.db", insert(1))
        self.assert_serves()
        with contextlib.suppress(ConnectionResetError):
            self.assertEqual(stream.readline(), b"")

    def test_a_file_that_no_sqlite_can_write_holds_no_response(self):
        self.until_other_is_checkpointed()
        whole = self.plain_file(CREATE, "CREATE TABLE large AS SELECT zeroblob(100000)").read_bytes()
        for content in b"no database " * 1024, whole[:8192]:
            self.overwrite_other(content)
            until(lambda: state_of(self.primary, "other.db")["state"] == "fenced")
            self.assert_serves()

    def test_a_file_that_may_be_encrypted_fails_a_sync(self):
        self.until_other_is_checkpointed()
        self.overwrite_other(bytes(range(128, 256)) * 64)
        self.assert_serves_but_fails_a_sync()

    def test_an_exclusive_connection_holds_only_a_sync_and_until_its_commits_are_copied(self):
        holder = self.connection(self.primary, "PRAGMA locking_mode=EXCLUSIVE", CREATE, insert(7), database="new.db")
        holder.executescript("PRAGMA cache_size=2; BEGIN; CREATE TABLE spilled AS SELECT zeroblob(100000)")
        self.assert_serves_but_fails_a_sync()
        holder.executescript(insert(8))  # which commits the open transaction first
        self.succeeds(self.primary, "sync", "-timeout", "10m")
        self.assertEqual(ask(self.primary, "/litefs/health").status, 200)
        self.primary.kill()
        self.replica.until_rows([7, 8], "new.db")


class OnlyDatabase(ProxyCase):
    way = "serve"

    def test_a_write_that_is_not_replicated_fails_all_responses_if_no_other_database_is_served(self):
        primary, _ = self.proxied(2, durability=AT_RESPONSE)
        (primary.mount / "linked.db").symlink_to(self.plain_file(WAL, CREATE))
        primary.until_logged("a database is not replicated")
        primary.sql("linked.db", insert(1))
        self.assertEqual([ask(primary, "/").status for _ in range(2)], [502, 502])
        primary.write("app.db", WAL, CREATE)
        until(lambda: ask(primary, "/").status == 200)


class Stopped(UnreadableDatabase):
    def test_a_stopped_database_holds_no_response_but_fails_a_sync(self):
        self.primary.stop()
        control = self.primary.data / "meta/other.db/control"
        control.unlink()
        control.mkdir()
        self.primary.start(wait=False)
        until(lambda: state_of(self.primary, "other.db").get("state") == "stopped" and self.primary.status()["peers"])
        self.assert_serves_but_fails_a_sync()
        if self.way == "serve":
            self.assertEqual(ask(self.primary, "/other.db/1", "POST").status, 502)
            self.assert_serves()
        self.primary.kill()


class StoppedOnMount(Stopped):
    way = "mount"


class FormerPrimary(ProxyCase):
    way = "serve"

    def test_endless_responses_end_and_a_download_goes_on(self):
        former, successor = self.proxied(2, {"always-forward": ["/chat"]})
        tunnel = WebSocket(self.connect(successor), "/chat")
        events = self.connect(successor, b"POST /events HTTP/1.1\r\n\r\n")
        download = response_of(self.connect(successor, b"POST /download?mib=32 HTTP/1.1\r\n\r\n"))
        until(lambda: seen(former, "/events"))
        make_primary(successor)
        self.assertEqual(read_to_end(tunnel.connection), b"")
        self.assertFalse(read_to_end(events).endswith(b"0\r\n\r\n"))
        self.assertEqual(len(download.read()), 32 * MB)

    def test_a_read_outlasts_no_handoff_that_leaves_a_commit_behind(self):
        former, successor = self.proxied(2, durability={**AT_RESPONSE, "timeout": "1h"})
        events = response_of(self.connect(former, b"GET /events HTTP/1.0\r\n\r\n"))
        link = former.mount / "linked.db"
        link.symlink_to(self.plain_file(WAL, CREATE))
        former.until_logged("a database is not replicated")
        self.enterContext(contextlib.closing(sqlite3.connect(link, isolation_level=None))).execute(insert(1))
        make_primary(successor)
        request(former.app_port, url("/tell", text="stored"))
        with contextlib.suppress(ConnectionResetError):
            self.assertEqual(events.readline(), b"")

    def test_a_response_that_a_hanging_primary_has_begun_ends(self):
        nodes = self.proxied(3, {"primary-redirect-timeout": "500ms"}, lease="raft")
        make_primary(hung := nodes[0])
        waiting = self.connect(nodes[1], b"POST /hang HTTP/1.1\r\n\r\n")
        until(lambda: seen(hung, "/hang"))
        ask(hung, url("/tell", text="begun"))
        self.assertEqual(response_of(waiting).status, 200)
        hung.freeze()
        read_to_end(waiting)
        hung.kill()

    def test_a_write_uses_no_connection_from_an_earlier_term(self):
        nodes = self.proxied(3)
        make_primary(nodes[0])
        before = connections_to(nodes[0].port).keys()
        self.assertEqual(ask(nodes[2], "/", "POST").node, nodes[0].name)
        pooled = connections_to(nodes[0].port).keys() - before
        make_primary(nodes[1])
        make_primary(nodes[0])
        until(lambda: len(nodes[0].status()["peers"]) == 2)
        self.assertTrue(pooled)
        until(lambda: ask(nodes[2], "/", "POST").node == nodes[0].name
              and not pooled & connections_to(nodes[0].port).keys())


class LargeThings(ProxyCase):
    way = "serve"

    def test_a_download_is_read_ahead_while_it_waits(self):
        primary, replica = self.proxied(2, durability={**AT_RESPONSE, "timeout": "1h"})
        primary.write("app.db", WAL, CREATE)
        replica.stop()
        primary.write("app.db", insert(1))
        download = later(ask, primary, "/download?mib=24")
        until(lambda: seen(primary, "downloaded"))
        self.assertFalse(download.done())
        replica.start()
        self.assertEqual(download.result().body, bytes(24 * MB))

    def test_little_of_a_large_transaction_waits_in_the_socket_ahead_of_other_commits(self):
        primary, replica = self.pair()
        writer = self.connection(primary)

        def unsent_to_frozen_replica():
            """Nothing if the primary has dropped the silent replica first."""
            replica.reach(primary, "app.db")
            until(lambda: primary.port in connections_to(primary.port))
            writer.executescript(f"BEGIN; DROP TABLE IF EXISTS big; CREATE TABLE big AS SELECT randomblob({5 * MB})")
            replica.freeze()
            writer.execute("COMMIT")
            until(lambda: connections_to(primary.port).get(primary.port) or not primary.status()["peers"])
            time.sleep(0.5)  # a shorter look only finds less
            unsent = connections_to(primary.port).get(primary.port)
            replica.process.send_signal(signal.SIGCONT)
            return unsent

        self.assertLess(until(unsent_to_frozen_replica), MB // 2)
        self.assert_same([primary, replica])


main()
