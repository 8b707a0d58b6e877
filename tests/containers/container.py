"""A container: a disk of its own, and `litefs replicate` before app.py."""

import contextlib
import http.client
import itertools
import json
import os
import shutil
import signal
import sys
import threading
import time
from pathlib import Path

from support.backed_up import BackupCase
from support.host import kill_families
from support.network import in_thread
from support.node import Node, new_port, request, until, watched

APP = Path(__file__).with_name("app.py")
# A test waits for a dead holder's lease, and polls more often than a user would pay for.
QUICK_LEASE = {"type": "bucket", "promote": "on-write", "bucket": {"ttl": "3s", "poll-interval": "100ms"}}


class Container(Node):
    """`words` are litefs's. Clients connect to `front_port`: the application's, or the proxy's."""

    def __init__(self, top, name, way):
        super().__init__(top, name, "serve")
        self.front_port = self.app_port = new_port()
        self.config, self.words = None, []
        self.use_volume(self.directory / "volume")

    def use_volume(self, volume):
        self.volume, self.file, self.data = volume, volume / "app.db", volume / ".app.db-litefs"
        return self

    @property
    def mount(self):
        return self.volume

    def app(self):
        return [sys.executable, str(APP), str(self.file), str(self.app_port)]

    def command(self, flags):
        return [self.program, *map(str, self.words)]

    def litefs(self, command, *words, **options):
        words = ["-data", self.data, *words] if command == "run" else [*words, "-data", self.data]
        return super().litefs(command, *words, **options)

    def ask(self, method, path):
        """The response; None if there is none."""
        with contextlib.suppress(OSError, http.client.HTTPException):
            return request(self.front_port, path, method)

    def rows(self):
        response = self.ask("GET", "/")
        return json.loads(response.text) if response and response.status == 200 else None

    def add(self, row):
        response = self.ask("POST", f"/{row}")
        return bool(response) and response.status == 200

    def run(self):
        """Returns when the health check passes."""
        self.start(wait=False)
        until(lambda: self.rows() is not None)
        return self

    def processes(self):
        """The node's, and its application's."""
        pid = self.process.pid
        return [pid, *map(int, Path(f"/proc/{pid}/task/{pid}/children").read_text().split())]

    def signal_all(self, number):
        if number == signal.SIGKILL:  # an application that outlives its node gets SIGTERM, and closes its database
            kill_families(self.process.pid)
            return
        for pid in self.processes():
            os.kill(pid, number)

    def destroy(self):
        self.signal_all(signal.SIGKILL)
        self.end()
        shutil.rmtree(self.volume)


class Writers:
    """Clients that write numbered rows to whichever container `route()` gives them."""

    def __init__(self, route, count=4):
        self.acknowledged, self.failed = {}, []  # when, by row; rows
        self.route, self._rows, self._ends = route, itertools.count(1), threading.Event()
        self._busy = {}
        self._threads = [in_thread(self._run, number) for number in range(count)]

    def _run(self, number):
        while not self._ends.wait(0.01):
            row = next(self._rows)
            self._busy[number] = True
            self._busy[number] = container = self.route()
            if container.add(row):
                self.acknowledged[row] = time.monotonic()
            else:
                self.failed.append(row)
            self._busy[number] = None

    def drain(self, container):
        until(lambda: not {True, container} & set(self._busy.copy().values()))

    def until_more(self, count=8):
        before = len(self.acknowledged)
        until(lambda: len(self.acknowledged) >= before + count)

    def stop(self):
        self._ends.set()
        for thread in self._threads:
            thread.join()
        return set(self.acknowledged)

    def longest_pause_s(self):
        times = sorted(self.acknowledged.values())
        return max(later - earlier for earlier, later in zip(times, times[1:]))


class ContainerCase(BackupCase):
    def setUp(self):
        super().setUp()
        self.variables["LITEFS_ENVIRONMENT"] = "production"  # so that a container gets the lease from a running one

    def container(self, *command):
        """By one line, with all defaults. Without a command it runs app.py."""
        container = Container(self.top, f"container{len(watched)}", "serve")
        container.environment.update(self.variables)
        container.words = ["replicate", container.file, self.url, "--", *(command or container.app())]
        watched.append(container)
        self.addCleanup(lambda: container.process and container.stop())
        return container

    def configured(self, is_confirmed=False, **sections):
        """By a file, with a short lease. `is_confirmed`: behind the proxy, whose responses wait for the backup."""
        container = self.container()
        container.config = {"serve": {"databases": [str(container.file)]}, "http": {"addr": "none"},
                            "backup": {"url": self.url}, "lease": dict(QUICK_LEASE)}
        if is_confirmed:
            container.front_port = new_port()
            container.configure(durability={"level": "backup", "timeout": "10m"}, proxy={
                "addr": f"127.0.0.1:{container.front_port}", "target": f"127.0.0.1:{container.app_port}",
                "db": "app.db"})
        container.words = ["serve", "-config", container.config_file, "--", *container.app()]
        return container.configure(**sections)

    def waiting(self):
        """A container without an application, whose start leaves the lease alone."""
        container = self.container()
        container.words[3:] = []
        until(container.start(wait=False).is_ready)
        return container

    def stored_rows(self):
        return self.rows_in(self.restore("app.db"))

    def job(self, *statements, flags=()):
        """Runs SQLite's shell in a container of its own, which must succeed. Returns the container."""
        container = self.container()
        container.words[4:] = ["sqlite3", "-bail", *flags, container.file, ".timeout 60000", *statements]
        container.start(wait=False)
        self.assertEqual(container.end(), 0, container.log.read_text())
        return container
