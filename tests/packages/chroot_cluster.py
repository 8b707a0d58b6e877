"""Three nodes of `litefs serve` inside a chroot, with raft and TLS, as `litefs init` sets them up.

The applications open the databases from outside the root. Those that write have the node's preloaded library.
"""

import contextlib
import json
import os
import signal
import sqlite3
import subprocess
import tempfile
from pathlib import Path

from support import sandbox
from support.case import show_logs
from support.cluster import Cluster, primary_of
from support.guest import find_tool
from support.node import CREATE, ROWS, Node, insert, until, watched

PORTS = (20202, 20203, 20204)


class ChrootNode(Node):
    """Its log lies below `top`, outside the root. Its commands run inside, without any variable."""

    def __init__(self, top, root, words, config):
        super().__init__(top, config.parent.name, "serve")
        self.adopt(config)
        self._words, self._flags = words, ["-config", f"/{config.relative_to(root)}"]

    def command(self, _):
        return [*self._words, "serve", *self._flags]

    def status(self):
        done = subprocess.run([*self._words, "status", "--json", *self._flags], capture_output=True, text=True)
        return json.loads(done.stdout or "{}")

    def try_write(self, *statements):
        """Does nothing if SQLite refuses. Like an application, it leaves files of the node's user."""
        database, owner = self.mount / "app.db", self.config_file.stat()
        if not database.exists():
            database.touch()
            os.chown(database, owner.st_uid, owner.st_gid)
        subprocess.run(["sqlite3", database, *statements], capture_output=True,
                       env=os.environ | {"LD_PRELOAD": str(self.data / "litefs-preload.so")})

    def try_read(self, query):
        """Returns the rows, or None if SQLite refuses."""
        with contextlib.suppress(sqlite3.OperationalError):
            return self.read("app.db", query)
        return None


@contextlib.contextmanager
def chroot_cluster(root, program, user, home, hosts=("127.0.0.1",) * 3):
    """`home` is a new directory in the root. `hosts` are the nodes' names in their URLs."""
    words = ["env", "-i", find_tool("chroot"), f"--userspec={user}:{user}", "--groups=", root, program]
    outside = root / home.lstrip("/")
    outside.mkdir()
    os.chown(outside, user, user)
    sandbox.command(*words, "init", "-serve", "-dir", home, *(f"localhost:{port}" for port in PORTS))
    configs = [outside / f"node{number}/litefs.yml" for number in (1, 2, 3)]
    for config in configs:
        text = config.read_text()
        for host, port in zip(hosts, PORTS):
            text = text.replace(f"http://127.0.0.1:{port}", f"http://{host}:{port}")
        config.write_text(text)
    with tempfile.TemporaryDirectory() as top:
        nodes = Cluster([ChrootNode(Path(top), root, words, config) for config in configs], lease=None)
        try:
            yield nodes
        except Exception:
            show_logs()
            raise
        finally:
            for node in nodes:
                watched.remove(node)
                if node.process:
                    node.kill()


def replicate(nodes, row):
    """Starts the nodes that are down, and ends when each has the row. An election can fail a commit, so it writes
    until then."""
    def is_everywhere():
        primary_of(nodes).try_write(CREATE, insert(row))
        return all(node.try_read(f"SELECT x FROM t WHERE x = {row}") for node in nodes)

    for node in nodes:
        if not node.process:
            node.start(wait=False)
    until(is_everywhere)


def check_failover(nodes):
    """The nodes replicate, go on after the primary is killed, and take it back. Leaves them stopped."""
    replicate(nodes, 1)
    first = nodes.primary()
    assert first.status()["security"]["tls"] == "secret"
    first.kill()
    replicate([node for node in nodes if node is not first], 2)
    replicate(nodes, 3)
    until(lambda: all(node.try_read(ROWS) == [(1,), (2,), (3,)] for node in nodes))
    for node in nodes:
        assert node.end(signal.SIGTERM) == 0
