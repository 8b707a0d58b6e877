"""The test that an installation is whole after failovers and the loss of all disks.

LITEFS_FAILOVERS is their number, and LITEFS_FAILOVER_KINDS has their kinds, such as "power_off" or "kill,freeze". Each
machine has a /var/lib of its own, so the paths are those of the application's page.
"""

import collections
import contextlib
import http.client
import itertools
import json
import os
import random
import shutil
import signal
import subprocess
import sys
import time
from pathlib import Path

import recipe
import trial
from support import sandbox
from support.cluster import primary_of
from support.network import Network, own_host
from support.node import LITEFS, until
from watchers import Clients

FAILOVERS = int(os.environ.get("LITEFS_FAILOVERS", "5"))
KINDS = os.environ.get("LITEFS_FAILOVER_KINDS", "power_off,kill,handoff,stop,freeze").split(",")
SIZES = (5_000, 20_000, 100, 70_000, 20_000, 300_000, 9_000, 1_200_000, 100)  # a chunk of the archive has 1 MiB
OLD_KEYS = ("oldx0", "oldx1")
BOUNDARY = "a-boundary-that-no-upload-contains"


def count_of(key):
    return int(key.partition("x")[2])


def content_of(key):
    return random.Random(key).randbytes(SIZES[count_of(key) % len(SIZES)])


def form(field, key, /, extension="zip", wrap=bytes, **fields):
    """The body and the headers of a form that uploads the key's content, or the file that `wrap` makes of it."""
    parts = [(f'name="{name}"', value.encode()) for name, value in fields.items()]
    parts.append((f'name="{field}"; filename="{key}.{extension}"', wrap(content_of(key))))
    body = b"".join(f"--{BOUNDARY}\r\nContent-Disposition: form-data; {names}\r\n\r\n".encode() + value + b"\r\n"
                    for names, value in parts)
    return body + f"--{BOUNDARY}--\r\n".encode(), {"Content-Type": f"multipart/form-data; boundary={BOUNDARY}"}


def processes_of(node):
    """The live processes in the network namespace of the node's machine, other than the one that holds it."""
    def is_there(pid):
        with contextlib.suppress(OSError):
            return os.readlink(f"/proc/{pid}/ns/net") == node.network
    return {int(pid) for pid in os.listdir("/proc") if pid.isdigit() and is_there(pid)} - node.holders


def cut_power(node):
    """Stops all processes of the machine before it kills any, so that none can react to the end of another."""
    def send(number, pids):
        for pid in pids:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, number)

    stopped = set()
    while found := processes_of(node) - stopped:
        send(signal.SIGSTOP, sorted(found))
        stopped |= found
    send(signal.SIGKILL, stopped)
    node.kill()
    until(lambda: send(signal.SIGKILL, left := processes_of(node)) or not left)


class Whole:
    """The test. A subclass has install(), write(), and read(), which returns what is stored for each key."""

    port, target_port = trial.PROXY_PORT, 3000
    directory = None  # of -app-dir, below /var/lib; by default the title in lower case
    mounts = "mount --bind disk /var/lib"  # gives a machine its own directories
    headers = {}

    def ask(self, node, method, path, body=None, headers=(), timeout_s=None):
        return trial.ask(node, method, path, body, {**self.headers, **dict(headers)}, timeout_s, self.port)

    def insist(self, node, method, path, body=None):
        return trial.insist(node, method, path, body, self.headers, port=self.port)

    def download(self, node, path):
        response = self.insist(node, "GET", path)
        return response.body if response.status == 200 else None

    def make(self, node, path, body):
        response = self.insist(node, "POST", path, body)
        self.assertIn(response.status, (200, 201), response.text)
        return json.loads(response.text)

    def check_directory(self, directory):
        """Looks at a machine's copy, while no client writes."""

    def choose_user(self):
        """Who runs the nodes. None is root, with its capabilities."""
        return sandbox.ordinary_user(LITEFS)

    def adapt(self, line):
        """The `litefs init` that is run for the page's."""
        return line

    def start_other_servers(self):
        """Starts what the application needs outside of the three machines."""

    def as_user(self, node, *words):
        variables = [f"{name}={value}" for name, value in node.environment.items()]
        user = () if self.serve_user is None else sandbox.without_capabilities(self.serve_user)
        return [*node.prefix, *user, "env", *variables, *words]

    def run_on(self, node, script):
        self.give_to_user(self.top)
        return sandbox.command(*self.as_user(node, "sh", "-ec", script))

    def give_to_user(self, directory):
        if self.serve_user is not None:
            sandbox.command("chown", "-R", f"{self.serve_user}:{self.serve_user}", directory)

    def litefs(self, node, *words):
        """Whether the command succeeds on the node's machine."""
        words = self.as_user(node, LITEFS, *words, "-config", node.config_file)
        return subprocess.run(words, capture_output=True).returncode == 0

    def new_disk(self, node):
        for directory in node.data, node.app:
            directory.mkdir(parents=True, exist_ok=True)
        self.give_to_user(node.disk)

    def machine(self, number, host):
        node = self.node()
        node.number, node.host, node.disk = number, own_host(number), node.directory / "disk"
        node.data, node.app = node.disk / "litefs", node.disk / (self.directory or self.title.lower())
        enter = self.network.add_node(number)
        node.network, node.holders = sandbox.command(*enter, "readlink", "/proc/self/ns/net").strip(), set()
        node.holders = processes_of(node)
        node.prefix = [*enter, "env", "-C", node.directory, "unshare", "--mount", "--ipc",
                       "sh", "-ec", f'{self.mounts}; exec "$@"', "sh"]
        node.environment = self.variables(node.directory)
        self.network.name_server.names[host] = [f"10.0.{number}.1"]
        self.new_disk(node)
        self.addCleanup(lambda: node.process and node.end(signal.SIGTERM))
        return node

    @contextlib.contextmanager
    def plain_server(self, node, command):
        """Runs the application without a node. It is open to the test's clients through a port of its machine."""
        self.give_to_user(self.top)
        server = node.spawn(self.as_user(node, "sh", "-c", f"exec {command}"), start_new_session=True)
        door = node.spawn([*node.prefix, sys.executable, Path(__file__).with_name("door.py").resolve(),
                           str(self.port), str(self.target_port)])
        until(lambda: self.assertIsNone(server.poll()) or self.is_answering(node))
        yield
        os.killpg(server.pid, signal.SIGTERM)
        server.wait()
        door.kill()
        door.wait()

    def is_answering(self, node):
        with contextlib.suppress(OSError, http.client.HTTPException):
            return self.ask(node, "GET", "/")

    def move(self):
        """Uses the application on the first machine, and then follows the page. Returns the application's command."""
        self.serve_user = self.choose_user()
        for name in "bin", "tmp", "backup":
            (self.top / name).mkdir()
        (self.top / "bin/litefs").symlink_to(LITEFS)
        self.network = Network(self.top)
        self.start_other_servers()
        self.nodes = [self.machine(number, host) for number, host in enumerate(trial.HOSTS)]
        first, page = self.nodes[0], f"docs/recipes/{self.title.lower()}.md"
        (self.top / "page").mkdir()
        line = self.adapt(recipe.write_files(page, "Set-up", self.top / "page"))
        command = line.partition(" -- ")[2]

        self.install(first)
        with self.plain_server(first, command):
            self.after_start(first)
            for key in OLD_KEYS:
                self.assertIn(self.write(first, key, None), range(200, 300))

        recipe.write_files(page, "Set-up", first.app)
        print(self.run_on(first, line.replace("litefs init", f"litefs init -backup file://{self.top}/backup")))
        for node, host in zip(self.nodes, trial.HOSTS):
            written = first.directory / host
            node.config = (written / "litefs.yml").read_text().replace("/etc/litefs.", f"{written}/litefs.")
            node.config += "application:\n  start-timeout: 1h\n"  # so that a slow machine's handoff is not taken back
        return command

    def power_off(self, primary):
        cut_power(primary)
        self.until_taken_over(primary)
        primary.start(wait=False)

    def handoff(self, primary):
        until(lambda: self.litefs(primary, "handoff", "-if-primary"))

    def stop(self, primary):
        primary.end(signal.SIGTERM)
        self.until_taken_over(primary)
        primary.start(wait=False)

    def suffer_failovers(self):
        self.until_recovered()
        kinds = itertools.cycle([getattr(self, kind) for kind in KINDS])
        for fault in itertools.islice(kinds, FAILOVERS):
            primary, began = primary_of(self.nodes), time.monotonic()
            fault(primary)
            self.until_recovered()
            print(f"{fault.__name__} of {primary.name}: over after {time.monotonic() - began:.1f} s")

    def lose_all_disks(self):
        until(lambda: self.litefs(primary_of(self.nodes), "backup", "sync"))
        for node in self.nodes:
            cut_power(node)
        for node in self.nodes:
            until(lambda node=node: shutil.rmtree(node.disk, ignore_errors=True) or not node.disk.exists())
            self.new_disk(node)
        self.start()

    def assert_whole(self, node, keys, when):
        stored = self.read(node, keys)
        lost = sorted(key for key in keys if stored.get(key) != content_of(key))
        print(f"{self.title} {when}: {len(keys)} confirmed, {len(lost)} lost")
        self.assertEqual(lost, [])
        self.check_directory(node.app)

    def test_it_is_whole_after_failovers_and_the_loss_of_all_disks(self):
        command = self.move()
        self.start()
        self.clients = Clients(self.nodes, self.write)
        self.suffer_failovers()
        keys = {*OLD_KEYS, *self.clients.stop()}
        print("not confirmed:", dict(collections.Counter(self.clients.failures)))
        self.assert_whole(primary_of(self.nodes), keys, f"after {FAILOVERS} failovers")
        uncovered = primary_of(self.nodes).status()["uncovered"]
        self.assertEqual((uncovered["databases"], uncovered["directories"]), ([], []))

        self.lose_all_disks()
        last = primary_of(self.nodes)
        self.assert_whole(last, keys, "after the loss of all disks")

        # The way back of docs/operate/moving.md.
        keys.add(key := "lastx1")
        until(lambda: self.write(last, key, None) in range(200, 300))
        last = primary_of(self.nodes)
        for node in sorted(self.nodes, key=lambda node: node is last):
            node.end(signal.SIGTERM)
        self.run_on(last, "rm -rf /var/lib/litefs/*; find /var/lib -name '.litefs*' -prune -exec rm -r {} +")
        with self.plain_server(last, command):
            self.assert_whole(last, keys, "as one plain server")
