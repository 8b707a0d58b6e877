"""Each kind of node in one cluster with TLS. LITEFS_GUESTBOOK names examples/c/guestbook."""

import os
import subprocess
import sys

from secured import HERE, SecureCase, main, new_secret, start_all, until

sys.path.append(str(HERE.parent / "serve"))
from any_node import AnyNode  # noqa: E402
from served import WAL, make_primary  # noqa: E402

BOOK = "book.db"
CREATE = "CREATE TABLE entry(id INTEGER PRIMARY KEY, text NOT NULL)"


class Node(AnyNode):
    """The way "members" is a C program that gives litefs_open() no configuration file."""

    def start(self, wait=True):
        if self.way != "members":
            return super().start(wait)
        self.write_config()  # for the commands
        with open(self.log, "ab") as log:
            words = [os.environ["LITEFS_GUESTBOOK"], self.data, f"127.0.0.1:{self.port}",
                     self.config["lease"]["advertise-url"]]
            self.process = subprocess.Popen(words, stdin=subprocess.PIPE, stdout=log, stderr=log, bufsize=0,
                                            env=os.environ | self.environment)
        until(self.is_ready)
        return self

    def stop(self):
        if self.way != "members":
            return super().stop()
        self.process.stdin.close()
        assert self.end() == 0

    def sign(self):
        if self.way == "members":
            self.process.stdin.write(b"sign members\n")
        else:
            self.write(BOOK, f"INSERT INTO entry(text) VALUES('{self.way}')")

    def until_signed_by(self, nodes):
        until(lambda: self.read(BOOK, "SELECT text FROM entry ORDER BY id") == [(node.way,) for node in nodes])


class FrontEnds(SecureCase):
    node_class = Node

    def test_each_kind_of_node_follows_each_other_kind(self):
        nodes = mount, served, extension, members = self.cluster(4, start=False)
        (self.top / "secret").write_text(self.secret)
        mount.use("mount").configure(security={"secret": self.secret})
        served.use("serve").environment = members.environment = {"LITEFS_SECRET": self.secret}
        extension.use("vfs").configure(security={"secret-file": str(self.top / "secret")})
        members.way = "members"
        start_all(nodes)
        mount.write(BOOK, WAL, CREATE)
        for count, primary in enumerate(nodes, 1):
            make_primary(primary)
            primary.sign()
            for node in nodes:
                node.until_signed_by(nodes[:count])
        for node in nodes:
            self.assertEqual(node.request(f"/export?name={BOOK}").status, 401, node.way)
            exported = mount.litefs("export", "-url", node.url, BOOK, self.top / f"{node.way}.db")
            self.assertEqual(exported.returncode, 0, exported.stderr)

    def test_an_embedded_node_takes_a_changed_secret_file(self):
        primary, replica = self.cluster(2, start=False)
        file = self.top / "secret"
        file.write_text(new_secret())
        primary.use("serve").configure(security={"secret": self.secret}).start().write(BOOK, WAL, CREATE)
        primary.sign()
        replica.use("vfs").configure(security={"secret-file": str(file)}).start(wait=False)
        until(lambda: "has another secret" in replica.log.read_text())
        file.write_text(self.secret)
        until(replica.is_ready)
        replica.until_signed_by([primary])


main()
