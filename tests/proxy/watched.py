"""Nodes that run watched_app.py on the primary alone."""

import os
import shlex
import signal
import sys

from support.cluster import start_all, write
from support.node import CREATE, WAL, until
from support.proxied import APPS, ProxyCase, ask


class Watched(ProxyCase):
    way = "serve"

    def standbys(self, count, lease="raft", candidates=3, timeout="5s", health=None, **application):
        """Returns the nodes, the primary first, when its application answers."""
        durability = {"level": "quorum", "at": "response", "timeout": "1h"}
        if count == 1 or lease == "static":
            durability = {"level": "async"}
        nodes = self.proxied(count, app=None, start=False, lease=lease, durability=durability)
        for number, node in enumerate(nodes):
            (python := node.directory / "python").symlink_to(sys.executable)
            words = [python, APPS / "watched_app.py", node.app_port, node.mount, node.directory]
            own = {"cmd": shlex.join(map(str, words)), "if-primary": True, "restart": "always", "restart-delay": "10ms"}
            node.configure(exec=[own], application={"freeze-timeout": "1h", "start-timeout": "1h", **application})
            if health:
                node.configure(application={"health-url": f"http://127.0.0.1:{node.app_port}/health", **health})
            if lease == "raft":
                node.config["lease"]["raft"]["election-timeout"] = timeout
                node.configure(lease={"candidate": number < candidates})
            self.addCleanup(lambda node=node: node.process and node.end(signal.SIGTERM))
        start_all(nodes)
        primary = write(nodes, "app.db", WAL, CREATE)
        self.pid(primary)
        return [primary, *(node for node in nodes if node is not primary)]

    def pid(self, node):
        """An application that is ended between a response's head and its body is asked again."""
        return until(lambda: (response := ask(node, "/health")).status == 200 and int(response.text or 0))

    def until_ended(self, pid):
        until(lambda: not os.path.exists(f"/proc/{pid}"))

    def until_logged_again(self, node, text, cause):
        count = node.logged(text)
        cause()
        until(lambda: node.logged(text) > count)
