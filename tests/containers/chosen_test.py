"""`litefs serve` on files that lie in the application's own directories."""

import contextlib
import os
import shutil
import socket
import sqlite3
from pathlib import Path

from container import ContainerCase
from support.case import main_without_root
from support.cluster import QUORUM, primary_of, start_all
from support.node import CREATE, ROWS, WAL, insert, until


def sql(path, *statements):
    path.parent.mkdir(parents=True, exist_ok=True)
    with contextlib.closing(sqlite3.connect(path, timeout=600, isolation_level=None)) as connection:
        return [connection.execute(statement).fetchall() for statement in statements][-1]


class Chosen(ContainerCase):
    def choose(self, node, *patterns, **keys):
        node.app = node.directory / "app"
        return node.configure(serve={"databases": [f"{node.app}/{each}" for each in patterns], **keys})

    def test_only_chosen_files_are_touched_and_nothing_is_put_beside_them(self):
        node = self.choose(self.node(), "main.db", "tenants/**/*.db", exclude=["tenants/old", "**/cache.db"])
        others = ["upload", "dump.db", "tenants/map.mbtiles", "tenants/old/1.db", "tenants/a/cache.db", "tenants/.h.db"]
        for name in ["main.db", "tenants/1.db", *others[:3]]:
            sql(node.app / name, CREATE, insert(1))
        node.start()
        for name in [*others[3:], "tenants/a/b/2.db"]:
            sql(node.app / name, CREATE, insert(1))
        until(lambda: node.names() == ["main.db", "tenants/1.db", "tenants/a/b/2.db"])
        self.assertIn("left out", node.litefs("import", node.app / "upload", "dump.db").stderr)
        node.stop()
        self.assertEqual({(node.app / name).read_bytes() for name in others}, {(node.app / "upload").read_bytes()})
        self.assertEqual((node.app / "upload").read_bytes()[18], 1)  # not in WAL mode
        found = {str(path.relative_to(node.app)).removesuffix("-wal").removesuffix("-shm")
                 for path in node.app.rglob("*") if not path.is_dir()}
        self.assertEqual(found, {*others, "main.db", "tenants/1.db", "tenants/a/b/2.db"})

    def test_a_cluster_commits_with_a_quorum_and_leaves_other_files_free(self):
        nodes = self.cluster(3, "raft", start=False, durability=QUORUM)
        start_all([self.choose(node, "app.db", "sub/*.db") for node in nodes])

        def shell(node, name, *statements):
            return node.litefs("run", "--", "sqlite3", node.app / name, ".timeout 200", *statements).returncode == 0

        until(lambda: shell(primary_of(nodes), "app.db", WAL, CREATE, insert(1)))
        (primary_of(nodes).app / "sub").mkdir()
        until(lambda: shell(primary_of(nodes), "sub/1.db", WAL, CREATE))
        self.assert_same(nodes)
        self.assert_same(nodes, "sub/1.db")
        replica = next(node for node in nodes if node is not primary_of(nodes))
        self.assertFalse(shell(replica, "app.db", insert(2)))
        self.assertTrue(shell(replica, "cache.db", WAL, CREATE, insert(3)))
        self.succeeds(primary_of(nodes), "delete", "sub/1.db")
        until(lambda: replica.names() == ["app.db"])
        self.assertTrue((replica.app / "sub").is_dir())
        replica.stop()
        self.assertTrue(shell(replica, "cache.db", insert(4)))
        self.assertEqual(sql(replica.app / "app.db", ROWS), [(1,)])

    def test_a_backup_whose_database_has_another_name_is_not_taken_for_empty(self):
        self.job(CREATE, insert(1))
        renamed = self.container("true")
        renamed.words[1] = renamed.volume / "new.db"
        self.assertEqual(renamed.start(wait=False).end(), 1)
        self.assertEqual(renamed.logged("the backup has the database 'app.db'"), 1)

    def test_two_nodes_cannot_choose_the_same_file_but_may_share_a_directory(self):
        first = self.choose(self.node(), "a.db").start()
        same, other = (self.node().configure(serve={"databases": [str(first.app / name)]}) for name in ("a.db", "b.db"))
        self.assertEqual(same.start(wait=False).end(), 1)
        self.assertEqual(same.logged("with another data.dir"), 1)
        self.assertEqual(other.start().names(), [])

    def test_the_directory_may_move_and_files_may_lie_far_apart(self):
        node = self.choose(self.node(), "x/a.db", "y/z/b.db")
        for name in "x/a.db", "y/z/b.db":
            sql(node.app / name, CREATE, insert(1))
        node.start()
        until(lambda: node.names() == ["x/a.db", "y/z/b.db"])
        position = node.position("x/a.db")
        node.stop()
        moved = Path(shutil.move(node.app, self.top / "moved"))
        node.configure(serve={"dir": str(moved), "databases": ["x/a.db", "y/z/b.db"]}).start()
        self.assertEqual(node.position("x/a.db"), position)

    def test_mistakes_are_named(self):
        (self.top / "real").mkdir()
        (self.top / "link").symlink_to("real")
        for keys, said in (({"databases": []}, "at least one file"), ({"databases": ["/data/"]}, "is a directory"),
                           ({"dir": "/data", "databases": ["/srv/a.db"]}, "does not lie in /data"),
                           ({"dir": str(self.top), "databases": ["link/a.db"]}, "through a symbolic link")):
            node = self.node().configure(serve=keys).start(wait=False)
            self.assertEqual(node.end(), 1)
            self.assertIn(said, node.log.read_text())
        node = self.choose(self.node(), "a.db").start()
        node.stop()
        del node.config["serve"]
        self.assertEqual(node.start(wait=False).end(), 1)
        self.assertEqual(node.logged("serve.databases"), 1)


class OneLine(ContainerCase):
    def test_it_opens_no_port_and_commands_of_its_application_find_it(self):
        container = self.container().run()
        sockets = {os.readlink(link) for link in Path(f"/proc/{container.process.pid}/fd").iterdir() if link.exists()}
        listening = {f"socket:[{words[9]}]" for name in ("tcp", "tcp6") if Path("/proc/net", name).exists()
                     for words in map(str.split, Path("/proc/net", name).read_text().splitlines()) if words[3] == "0A"}
        self.assertTrue(listening)
        self.assertEqual(sockets & listening, set())
        self.assertEqual(container.logged("WARN") + container.logged("ERROR"), container.logged("begins empty"))
        container.stop()
        script = f"sqlite3 {container.file} '{insert(5)}' && {self.program} backup sync && exit 3"
        container.words[4:] = ["sh", "-c", script]
        self.assertEqual(container.start(wait=False).end(), 3)
        self.assertEqual(self.stored_rows(), [5])

    def test_a_port_that_is_asked_for_gives_no_data_away(self):
        container = self.container()
        container.words[1:1] = ["-addr", f"127.0.0.1:{container.port}"]
        self.assertTrue(container.run().add(1))
        self.assertIn("litefs_is_primary 1", container.request("/metrics").text)
        self.assertEqual(container.request("/export?name=app.db").status, 403)
        with socket.create_connection(("127.0.0.1", container.port)) as connection:
            connection.sendall(b"\xf1lease1\n")
            self.assertEqual(connection.recv(1), b"")
        self.assertEqual(container.logged("http.peers is false"), 1)


main_without_root()
