"""Three ways to run web_app.py, with the product's default settings, and its HTTP clients. For a sandbox."""

import contextlib
import http.client
import itertools
import re
import shutil
import signal
import sys
import tempfile
import threading
import time
from pathlib import Path

from support import host, sandbox
from support.application import status_of
from support.node import Node, new_port, until

APPLICATION = Path(__file__).resolve().with_name("web_app.py")
CLIENT_TIMEOUT_S = 60


def ask(port, method, path="/"):
    """Returns the status, or the name of the error."""
    try:
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=CLIENT_TIMEOUT_S)) as connection:
            connection.request(method, path)
            response = connection.getresponse()
            response.read()
            return response.status
    except (OSError, http.client.HTTPException) as error:
        return type(error).__name__


def until_whole(nodes):
    """Returns the primary, once it has all replicas and any node may fail."""
    def primary():
        states = [node.status() for node in nodes]
        members = [member for state in states for member in state.get("lease", {}).get("members", ())]
        if sum(member["voter"] and member["in_sync"] for member in members) == len(nodes) ** 2:
            return next((node for node, state in zip(nodes, states)
                         if state["role"] == "primary" and len(state["peers"]) == len(nodes) - 1), None)

    return until(primary)


class Client(threading.Thread):
    """Sends one request after the other, and notes when each has succeeded."""

    def __init__(self, port, method, path="/", pause_s=0.05):
        super().__init__(daemon=True)
        self.request, self.pause_s, self.is_over = (port, method, path), pause_s, threading.Event()
        self.successes, self.errors = [], []
        self.start()

    def run(self):
        while not self.is_over.is_set():
            if (status := ask(*self.request)) == 200:
                self.successes.append(time.monotonic())
            else:
                self.errors.append(status)
            self.is_over.wait(self.pause_s if status == 200 else max(self.pause_s, 0.05))

    def longest_gap_s(self, start, end):
        """Between two successes. A gap that has not ended counts until `end`."""
        times = [start, *(at for at in self.successes if start < at < end), end]
        return max(later - earlier for earlier, later in itertools.pairwise(times))


class Site:
    """Each of the `nodes` is a machine, whose processes all descend from the node's. The application runs on `active`.

    With `disk_mb`, each machine gets a disk of its own in `disks`."""

    def __init__(self, directory, disk_mb):
        self.top, self.disk_mb, self.disks = Path(tempfile.mkdtemp(dir=directory)), disk_mb, {}
        self.app_port, self.starts_file = new_port(), self.top / "starts"
        self.starts_file.touch()

    def application(self, database):
        return [sys.executable, "-B", str(APPLICATION), str(self.app_port), str(self.starts_file), str(database)]

    def add_disk(self, node):
        node.data.mkdir(exist_ok=True)
        if self.disk_mb:
            self.disks[node] = host.LoopDisk(node.data, self.disk_mb)

    def starts(self):
        return len(self.starts_file.read_text().split())

    def epoch(self):
        return max(node.status().get("epoch", 0) for node in self.nodes)

    def keep_logs(self, folder):
        folder.mkdir(parents=True, exist_ok=True)
        for node in self.nodes:
            shutil.copy(node.log, folder / f"{node.name}.log")

    def __enter__(self):
        for node in self.nodes:
            self.start(node)
        self.settle()
        return self

    def __exit__(self, *_):
        for node in self.nodes:
            if node.process:
                host.kill_families(node.process.pid)
                node.end()

    def settle(self):
        until(lambda: ask(self.port, "POST") == 200)


class Alone(Site):
    """The application without litefs."""
    name = "alone"

    def __init__(self, directory, disk_mb=0):
        super().__init__(directory, disk_mb)
        self.active, self.port = Node(self.top, "machine", "serve"), self.app_port
        self.nodes = [self.active]
        self.add_disk(self.active)
        self.active.mount.mkdir()

    def command(self, node):
        return self.application(node.mount / "app.db")

    def start(self, node):
        node.process = node.spawn(self.command(node))

    def stop(self):
        self.active.end(signal.SIGTERM)


class Replicated(Alone):
    """The application under `litefs replicate`, with the store of that relay."""
    name = "replicate"

    def __init__(self, directory, program, relay):
        super().__init__(directory)
        self.program, self.url = program, relay.minio.url(self.top.name)
        self.active.environment = relay.environment()

    def command(self, node):
        return [self.program, "replicate", "-data", node.data / "state", node.mount / "app.db", self.url, "--",
                *super().command(node)]

    def epoch(self):
        return status_of(self.active.data / "state").get("epoch", 0)


class Standby(Site):
    """Three nodes as `litefs init` configures them. Clients connect to the proxy of a standby, at `port`."""
    name = "standby"

    def __init__(self, directory, program, disk_mb=0):
        super().__init__(directory, disk_mb)
        self.nodes = [Node(self.top, f"node{number}", "serve") for number in (1, 2, 3)]
        proxy_ports = [new_port() for _ in self.nodes]
        sandbox.command(program, "init", "-dir", self.top, *(f"localhost:{node.port}" for node in self.nodes),
                        "-listen", f"127.0.0.1:{proxy_ports[0]}", "-target", f"127.0.0.1:{self.app_port}", "--",
                        *self.application("app.db"))
        for node, proxy_port in zip(self.nodes, proxy_ports):
            node.adopt(node.config_file)
            node.program, node.proxy_port = program, proxy_port
            self.add_disk(node)
            # The machines share one network, so a stopped application would keep its successor from the port.
            text = node.config_file.read_text()
            node.config_file.write_text(re.sub(rf"\b{self.app_port}\b", str(new_port()), text))

    def start(self, node):
        node.start(wait=False)

    def settle(self):
        self.active = until_whole(self.nodes)
        self.port = next(node for node in self.nodes if node is not self.active).proxy_port
        super().settle()
