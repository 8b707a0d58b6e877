"""Real nodes, each with one Python application (application.py), inside the sandbox. For one thread.

LITEFS_BIN names the program litefs, and LITEFS_EXTENSION the loadable extension.
"""

import contextlib
import json
import os
import signal
import subprocess
import sys
import time

import sandbox
from application import status_of

LIMIT_S = int(os.environ.get("LITEFS_TEST_LIMIT_S", 1500))
POLL_S = 0.05
PASSTHROUGH = {"passthrough": os.environ["LITEFS_TEST_PASSTHROUGH"]} if "LITEFS_TEST_PASSTHROUGH" in os.environ else {}


class Failure(Exception):
    """The cluster has not done what it must."""


class Node:
    """`door` is "mount", "vfs" or "serve". `prefix` comes before the command of the process that runs the node.

    With "serve" the node and its application have no capabilities, and the application outlives the node."""

    def __init__(self, top, number, door, program, prefix=()):
        self.number, self.name, self.door = number, f"node{number}", door
        self.directory = top / self.name
        self.data, self.log = self.directory / "data", self.directory / "log"
        self.process = self.application = None
        self.ending_signal = None
        self.pool = []  # connections that stay open across restarts of a mount
        self._program, self._prefix = program, list(prefix)
        self._config = self.directory / "litefs.yml"
        self.data.mkdir(parents=True)
        if door == "serve":
            (self.directory / "mount").symlink_to("data/db")
        else:
            (self.directory / "mount").mkdir()
        self.log.touch()
        (self.directory / "events").touch()
        self._events_offset = 0

    def configure(self, address, lease, durability, secret=None):
        self._config.write_text(json.dumps({
            "fuse": {"dir": str(self.directory / "mount"), **PASSTHROUGH}, "data": {"dir": str(self.data)},
            "http": {"addr": address}, **({"security": {"secret": secret}} if secret else {}),
            "lease": {"hostname": self.name, **lease}, "durability": {"level": durability}}, indent=2))

    def _spawn(self, words):
        with open(self.log, "ab") as log:
            return subprocess.Popen(words, stdin=subprocess.PIPE, stdout=log, stderr=log, bufsize=0,
                                    env={**os.environ, "LITEFS_CONFIG": str(self._config), "LITEFS_LOG": "stderr"})

    def _give_to_ordinary_user(self):
        """Returns the words that run a command as that user."""
        user = sandbox.ordinary_user(os.environ["LITEFS_BIN"])
        self.directory.parent.chmod(0o755)
        for path in self.data, self.directory / "events":
            os.chown(path, user, user)
        return sandbox.without_capabilities(user)

    def start(self):
        application = [sys.executable, "-B", self._program, self.directory]
        self.ending_signal = None
        if self.door == "vfs":
            self.process = self.application = self._spawn(self._prefix + application + [os.environ["LITEFS_EXTENSION"]])
        elif self.door == "serve":
            as_user = self._give_to_ordinary_user()
            self.process = self._spawn(
                self._prefix + as_user + [os.environ["LITEFS_BIN"], "serve", "-config", self._config])
            self.application = self.application or self._spawn(as_user + application)
        else:
            self.process = self._spawn(self._prefix + [os.environ["LITEFS_BIN"], "mount", "-config", self._config])
            self.application = self._spawn(application)

    def end(self, ending_signal):
        """Sends the signal to the node. The application of a mount goes on until join()."""
        self.check_alive()
        self.ending_signal = ending_signal
        self.process.send_signal(ending_signal)

    def join(self):
        status = self.process.wait()
        if self.door != "serve":
            self.application.kill()
            self.application.wait()
        if status != (0 if self.ending_signal == signal.SIGTERM else -self.ending_signal):
            raise Failure(f"{self.name} has ended with {status} after {self.ending_signal.name}")

    def check_alive(self):
        for what, process in (("", self.process), ("the application of ", self.application)):
            if process and not self.ending_signal and process.poll() is not None:
                raise Failure(f"{what}{self.name} has ended unasked, with {process.returncode}")

    def status(self):
        return status_of(self.directory)

    def is_ready(self):
        status = self.status()
        return status.get("role") in ("primary", "replica") and not status["waits_for"]

    def log_lines(self, offset_bytes=0):
        """Without the refusals that writers on replicas cause all the time."""
        lines = self.log.read_bytes()[offset_bytes:].decode(errors="replace").splitlines()
        return [line for line in lines if "request refused" not in line]

    def litefs(self, *words):
        """The words of a command for this node."""
        return [os.environ["LITEFS_BIN"], *words, "-data", self.data]

    def begin_handoff(self, successor):
        return self._spawn(self.litefs("handoff", successor.name))

    def voters(self):
        """Whether each voter is in sync, by its id, as this node's roster has it (lib/node/cluster/roster.h)."""
        try:
            lines = [line.split() for line in (self.data / "roster").read_text().splitlines() if line]
        except FileNotFoundError:
            return {}
        in_sync = {words[1] for words in lines if words[0] == "node" and words[2] == "1"}
        return {words[1]: words[1] in in_sync for words in lines if words[0] == "voter"}

    def tell_of_new_disk(self):
        with open(self.directory / "events", "a") as events:
            print("", json.dumps({"kind": "new disk"}), sep="\n", file=events)

    def new_events(self):
        """What the application has told since the last call."""
        with open(self.directory / "events", "rb") as file:
            file.seek(self._events_offset)
            lines = file.read().rpartition(b"\n")[0]
        self._events_offset += len(lines)
        events = []
        for line in filter(None, lines.splitlines()):
            with contextlib.suppress(ValueError):
                events.append(json.loads(line))
        return events


class Cluster:
    """Waits have no limits of their own: LIMIT_S after the cluster was made, whatever runs gets a Failure."""

    def __init__(self, nodes):
        self.nodes = nodes
        self.guests = []  # further machines, for one round
        self._awaited = "the start"
        signal.signal(signal.SIGALRM, self._give_up)
        signal.alarm(LIMIT_S)

    def _give_up(self, *_):
        raise Failure(f"the time is over; the last wait was for {self._awaited}")

    def until(self, what, look):
        """Returns the first true value of look()."""
        self._awaited = what
        while True:
            for node in self.nodes + self.guests:
                node.check_alive()
            if found := look():
                return found
            time.sleep(POLL_S)

    def start(self):
        for node in self.nodes:
            node.start()
        self.wait_for_voters()

    def wait_for_end(self, node):
        self.until(f"the end of {node.name}", lambda: node.process.poll() is not None)
        node.join()

    def restart(self, node):
        self.wait_for_end(node)
        node.start()

    def primary(self):
        machines = self.nodes + self.guests
        return self.until("a primary", lambda: [n for n in machines if n.status().get("role") == "primary"])[0]

    def has_all_voters(self):
        """Whether each node knows that the nodes are the only voters, under their present ids, and in sync."""
        wanted = {node.status().get("node_id"): True for node in self.nodes}
        return all(node.voters() == wanted for node in self.nodes)

    def wait_for_voters(self):
        """Waits until any one node may fail."""
        self.until("all voters to be in sync", self.has_all_voters)
