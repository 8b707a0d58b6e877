"""Today's program goes on with a release's files, feed, cursor, timeline, lost state and default data.dir.

stored_application.py has the data.
"""

import json
import shutil
import socket
from pathlib import Path

from any_release import ReleaseCase
from releases import RELEASES
from stored_application import (CURSOR, FOLLOWED, LARGE, StoredApplication, digest_of_lost_state, events_since,
                                uploads_in)
from stored_data import StoredCluster, application_directory, rows_of
from support.application import sockets_of
from support.backed_up import sync
from support.case import main
from support.cluster import start_all
from support.files import ARCHIVE, lost_files
from support.node import until

UPDATE = "UPDATE t SET text = 'today' WHERE n = 1"
UPDATED = {"op": "update", "table": "t", "rowid": 1, "before": {"n": 1, "text": "ONE"},
           "after": {"n": 1, "text": "today"}}


def answers_on_api_socket(directory):
    with socket.socket(socket.AF_UNIX) as client:
        client.connect(f"{directory}/api.sock")
        client.sendall(b"GET /status HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")
        with client.makefile("rb") as response:
            return response.readline().startswith(b"HTTP/1.1 200")


class ApplicationCases:
    """A subclass for each release has its `stored`."""

    def setUp(self):
        self.record = self.stored.record()
        self.primary, self.replica = self.nodes = self.stored.restore(self)
        # The primary has stopped long ago, so each start would wait a minute for the replica, which starts after it.
        self.primary.configure(lease={"replica-wait": "0"})

    def restored_uploads(self):
        target = self.top / "restored"
        self.succeeds(self.primary, "files", "restore", "-from", f"file://{self.top}/store", "uploads", target)
        return uploads_in(target)

    def test_the_backup_has_the_files(self):
        self.assertEqual(self.restored_uploads(), self.record["uploads"])

    def test_the_files_stay_and_their_changes_reach_the_replica_and_the_backup(self):
        start_all(self.nodes)
        sync(self.primary)
        for node in self.nodes:
            self.assertEqual(uploads_in(node.mount / "uploads"), self.record["uploads"])
            self.assertEqual({name: node.position(name) for name in (FOLLOWED, LARGE, ARCHIVE)},
                             self.record["positions"])
        uploads = self.primary.mount / "uploads"
        (uploads / "notes.txt").write_text("today")
        (uploads / "a/large").unlink()  # another file has the same chunks
        sync(self.primary)
        until(lambda: uploads_in(self.replica.mount / "uploads") == uploads_in(uploads))
        self.assertEqual(self.restored_uploads(), uploads_in(uploads))
        self.assertEqual([lost_files(node) for node in self.nodes], [{}, {}])

    def test_the_archive_fills_an_empty_directory(self):
        shutil.rmtree(self.replica.mount / "uploads")
        start_all(self.nodes)
        until(lambda: uploads_in(self.replica.mount / "uploads") == self.record["uploads"])

    def test_the_feed_has_its_events_and_goes_on_without_a_gap(self):
        start_all(self.nodes)
        self.primary.sql(FOLLOWED, UPDATE)
        sync(self.primary)
        for node in self.nodes:
            node.reach(self.primary, FOLLOWED)
            *stored, update, commit = until(lambda: events_since(node, self.record["first"]))
            self.assertEqual((stored, update), (self.record["events"], UPDATED), node.name)
            self.assertEqual((commit["position"], commit.get("gap")), (node.position(FOLLOWED), None))

    def test_a_reader_resumes_at_its_cursor(self):
        def delivered():
            until(lambda: events_since(self.primary, self.record["first"]))
            lines = self.primary.output("changes", FOLLOWED, "-cursor", self.primary.mount / CURSOR, "-no-follow")
            return [json.loads(line) for line in lines.splitlines()]
        start_all(self.nodes)
        events = self.record["events"]
        read = [event.get("position") for event in events].index(self.record["cursor"]) + 1
        self.assertEqual(delivered(), events[read:])
        self.primary.sql(FOLLOWED, UPDATE)
        sync(self.primary)
        self.assertEqual(delivered()[:-1], [UPDATED])

    def test_the_timeline_keeps_its_events_beside_new_ones(self):
        stored = self.record["timeline"]
        self.primary.start().stop()
        shown = self.primary.start().status()["timeline"]
        self.assertEqual([event for event in stored if event not in shown], [])
        self.assertIn("stop", [event["kind"] for event in shown if event not in stored])

    def test_a_lost_state_keeps_the_pages_that_its_database_overwrites(self):
        start_all(self.nodes)
        self.assertEqual(digest_of_lost_state(self.replica), self.record["lost"])
        self.primary.sql(LARGE, "UPDATE t SET text = 'today' WHERE n % 10 = 0")
        sync(self.primary)
        self.replica.reach(self.primary, LARGE)
        self.replica.stop()
        self.replica.sql(LARGE, "PRAGMA wal_checkpoint(TRUNCATE)")
        self.assertEqual(digest_of_lost_state(self.replica), self.record["lost"])

    def test_its_data_dir_still_has_no_link_and_no_socket(self):
        data = self.primary.start().data
        self.assertEqual([path for path in data.iterdir() if path.is_symlink() or path.is_socket()], [])
        self.assertEqual(Path((data / "db").read_text()), self.primary.mount.resolve())
        self.assertTrue(answers_on_api_socket(sockets_of(data)))


for release in RELEASES:
    if release.has_files:
        name = f"Application_{release.commit}"
        globals()[name] = type(name, (ApplicationCases, ReleaseCase), {"stored": StoredApplication(release.commit)})


class DefaultDataDirOf030(ReleaseCase):
    """Release 0.3.0 has left `api.sock` and the link `db` in it."""

    def setUp(self):
        stored = StoredCluster("33a03828", "bucket", "killed", "chosen")
        self.rows = stored.record()["databases"]["wal.db"]["rows"]
        self.old = stored.restore(self)[0]
        named = self.old.data
        named.rename(self.old.use_default_data_dir(application_directory(self.old)).data)

    def test_it_opens_whole_and_loses_its_socket_and_its_link(self):
        node = self.old
        self.assertEqual(rows_of(node.start(), "wal.db"), self.rows)
        self.assertEqual([path for path in node.data.iterdir() if path.is_symlink() or path.is_socket()], [])


main()
