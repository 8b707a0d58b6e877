"""Nodes say which version they run, and what to do about a peer that is too old."""

import json
import socket
import struct

from any_release import ReleaseCase
from support.case import main
from support.node import until

PREFACE = b"\xf1litefs\n"
TOO_OLD = ("the liblitefs of node 'old' is too old to talk to that of node 'node1': stop 'old', install the newer "
           "release there, and start it again on the same data directory")


def refusal_of_old_primary():
    """REFUSE with the code 1, a text of 128 to 255 bytes, and no URL. Release 0.4.0 answers a later version so."""
    payload = bytes([1, len(TOO_OLD), 1]) + TOO_OLD.encode() + b"\x00"
    return PREFACE + struct.pack("<IB", len(payload), 4) + payload


class Versions(ReleaseCase):
    def test_status_shows_the_version_and_commit_of_each_peer(self):
        primary, replica = self.cluster(2)
        own = json.loads(primary.litefs("version", "--json").stdout)
        self.assertRegex(own["git_commit"], "^([0-9a-f]{7,})?$")
        text = own["version"] + (f" ({own['git_commit']})" if own["git_commit"] else "")
        self.assertEqual(primary.litefs("version").stdout, f"litefs {text}\n")
        until(lambda: primary.status()["peers"][0]["version"] == own["version"])
        for said in (primary.status(), primary.status()["peers"][0], replica.status()["primary"]):
            self.assertEqual({key: said[key] for key in own}, own)
        self.assertEqual(primary.litefs("status").stdout.count(text), 2)
        self.assertIn("the primary runs version " + text, replica.litefs("status").stdout)

    def test_a_replica_of_a_primary_that_is_too_old_says_what_to_do(self):
        old, replica = self.cluster(2, start=False)
        with socket.create_server(("127.0.0.1", old.port)) as listener:
            listener.setblocking(False)
            replica.start(wait=False)

            def refusal():
                try:
                    self.enterContext(listener.accept()[0]).sendall(refusal_of_old_primary())
                except BlockingIOError:
                    pass
                status = replica.litefs("status")
                return "too old" in status.stdout and status
            status = until(refusal)
        self.assertIn(TOO_OLD, status.stdout)
        self.assertEqual(status.returncode, 3)


main()
