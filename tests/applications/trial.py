"""An application that is set up by its recipe on three machines, and takes writes while its nodes suffer faults.

Each machine has a network namespace (support/network.py), a copy of the application's directory, and a node of
`litefs serve` without capabilities. No route leads out of the sandbox.
"""

import collections
import contextlib
import difflib
import http.client
import itertools
import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import recipe
from support import sandbox
from support.case import ServeCase, run_cases
from support.cluster import primary_of
from support.network import Network, own_host
from support.node import LIMIT_S, LITEFS, TOP, until
from watchers import Clients, Copies

HOSTS = ("db1", "db2", "db3")
PROXY_PORT = 8080
DATA = "/var/lib/litefs"
OWN_LINES_MAX = 10
FAULTS = int(os.environ.get("LITEFS_APPLICATION_FAULTS", "20"))
SAMPLES = Path(__file__).resolve().parent / "samples"


def program_directory(name, variable):
    """The directory of a program from conda-forge. If there is none, the test ends as skipped."""
    installed = TOP / "build" / name / "bin" / name
    program = os.environ.get(variable) or (installed if installed.exists() else shutil.which(name))
    if not program:
        sandbox.skip(f"{name} is not installed: put it on PATH or name it in {variable}; see .ci/setup")
    return os.path.dirname(os.path.abspath(program))


def needs(what, *words):
    """Ends the test as skipped, unless the command succeeds."""
    if not shutil.which(words[0]) or subprocess.run(words, capture_output=True).returncode != 0:
        sandbox.skip(f"{what} is not installed")


def npm_packages(sample):
    """A temporary directory with the sample's node_modules. The sandbox has no network, so this comes before it."""
    directory = tempfile.TemporaryDirectory(prefix="litefs-")
    shutil.copy(SAMPLES / sample / "package.json", directory.name)
    os.chmod(directory.name, 0o755)
    sandbox.command("npm", "install", "--no-audit", "--no-fund", "--ignore-scripts", "--prefix", directory.name)
    return directory


def ask(node, method, path, body=None, headers=(), timeout_s=None, port=PROXY_PORT):
    """The response, by default of the node's proxy, with its `body` and `text`. A dict is sent as JSON."""
    headers = dict(headers)
    if isinstance(body, dict):
        body, headers["Content-Type"] = json.dumps(body), "application/json"
    with contextlib.closing(http.client.HTTPConnection(node.host, port, timeout=timeout_s)) as connection:
        connection.request(method, path, body, headers)
        response = connection.getresponse()
        response.body = response.read()
    response.text = response.body.decode(errors="replace")
    return response


def insist(*arguments, **options):
    """As ask(), but repeats the request while the application is away."""
    def attempt():
        with contextlib.suppress(OSError, http.client.HTTPException):
            response = ask(*arguments, **options)
            return response.status not in (502, 503, 504) and response
    return until(attempt)


class Machines(ServeCase):
    """The machines of a recipe and their faults. A subclass has the test, and sets `clients`."""

    page, title = "docs/develop/recipes.md", None  # of the recipe
    database = "app.db"
    keys = "SELECT name FROM notes"  # finds what write() has written
    place = None  # the directory in which the application must lie, if any
    faults = FAULTS
    environment = {}

    def before_recipe(self):
        """Puts into `self.app` what the user would have already."""

    def after_copy(self, app):
        """Finishes a machine's copy of the application's directory."""

    def after_start(self, node):
        """Makes what write() needs, such as an account."""

    def write(self, node, key, timeout_s):
        return ask(node, "POST", f"/notes/{key}", timeout_s=timeout_s).status

    def variables(self, home):
        path = [str(self.top / "bin"), *self.environment.get("PATH", ()), "/usr/bin", os.environ["PATH"]]
        return {**self.environment, "HOME": str(home), "TMPDIR": str(self.top / "tmp"), "PATH": ":".join(path)}

    def shell(self, script, directory=None):
        """Runs it as the application's user, by default in the application's directory."""
        sandbox.command("chown", "-R", f"{self.serve_user}:{self.serve_user}", self.top)
        variables = [f"{name}={value}" for name, value in self.variables(self.top / "tmp").items()]
        return sandbox.command(*sandbox.without_capabilities(self.serve_user), "env", "-C", directory or self.app,
                               *variables, "sh", "-ec", script)

    def link_node_js(self, packages):
        """Gives the application npm_packages(), and the `node` of PATH in place of Debian's."""
        (self.app / "node_modules").symlink_to(f"{packages.name}/node_modules")
        (self.top / "bin/node").symlink_to(shutil.which("node"))

    def write_files(self):
        """Returns the recipe's commands."""
        return recipe.write_files(self.page, self.title, self.app)

    def follow_recipe(self):
        self.serve_user, self.app = sandbox.ordinary_user(LITEFS), self.top / "app"
        for directory in (self.app, self.top / "bin", self.top / "tmp"):
            directory.mkdir()
        (self.top / "bin/litefs").symlink_to(LITEFS)
        if (sample := SAMPLES / self.title.lower()).exists():
            shutil.copytree(sample, self.app, dirs_exist_ok=True)
        self.before_recipe()
        self.shell(self.write_files())

    def machine(self, number, host):
        """A node with init's configuration. The machines share a disk, so each gets paths of its own."""
        node = self.node()
        app = node.directory / "app"
        shutil.copytree(self.app, app, symlinks=True)
        for path in sandbox.command("grep", "-rlIF", DATA, app).splitlines():
            text = Path(path).read_text().replace(DATA, str(node.data)).replace(str(self.app), str(app))
            Path(path).write_text(text)
        self.after_copy(app)
        node.config = (app / host / "litefs.yml").read_text()
        node.config = node.config.replace("/etc/litefs.secret", str(app / host / "litefs.secret"))
        changes = difflib.ndiff((self.app / host / "litefs.yml").read_text().splitlines(), node.config.splitlines())
        self.assertLessEqual(sum(line.startswith("+") for line in changes), OWN_LINES_MAX)
        sandbox.command("chown", "-R", f"{self.serve_user}:{self.serve_user}", node.directory)

        enter = self.network.add_node(number)
        self.network.name_server.names[host] = [f"10.0.{number}.1"]
        node.number, node.host = number, own_host(number)
        node.network = sandbox.command(*enter, "readlink", "/proc/self/ns/net").strip()
        node.prefix, node.environment = [*enter, "env", "-C", app], self.variables(app)
        if self.place:
            node.prefix += ["unshare", "--mount", "sh", "-ec", 'mount --bind . "$0"; exec "$@"', self.place]
        return node

    def make_machines(self):
        self.follow_recipe()
        self.network = Network(self.top)
        self.nodes = [self.machine(number, host) for number, host in enumerate(HOSTS)]
        for node in self.nodes:
            self.addCleanup(lambda node=node: node.process and node.end(signal.SIGTERM))

    def start(self):
        for node in self.nodes:
            node.start(wait=False)
        self.settle()

    def settle(self):
        """Waits until any node may fail."""
        def is_in_sync(node):
            members = node.status().get("lease", {}).get("members", [])
            return node.is_ready() and sum(member["voter"] and member["in_sync"] for member in members) == len(HOSTS)
        until(lambda: all(map(is_in_sync, self.nodes)))

    def until_writes(self, nodes):
        since = time.monotonic()
        until(lambda: self.clients.have_written(nodes, since))

    def until_taken_over(self, primary):
        others = [node for node in self.nodes if node is not primary]
        primary_of(others)
        self.until_writes(others)

    def kill(self, primary):
        primary.kill()
        self.until_taken_over(primary)
        primary.start(wait=False)

    def freeze(self, primary):
        primary.freeze()
        self.until_taken_over(primary)
        primary.process.send_signal(signal.SIGCONT)

    def partition(self, primary):
        heal = self.network.hinder({link for link in itertools.permutations(range(len(HOSTS)), 2)
                                    if primary.number in link})
        self.until_taken_over(primary)
        heal()

    def rolling_restart(self, primary):
        for node in sorted(self.nodes, key=lambda node: node is primary):
            node.end(signal.SIGTERM)  # with the application's exit code
            node.start(wait=False)
            self.settle()

    def until_recovered(self):
        self.settle()
        self.until_writes(self.nodes)

    def suffer_faults(self):
        self.until_recovered()
        kinds = itertools.cycle([self.kill, self.freeze, self.partition, self.rolling_restart])
        for fault in itertools.islice(kinds, self.faults):
            primary, began = primary_of(self.nodes), time.monotonic()
            fault(primary)
            self.until_recovered()
            print(f"{fault.__name__} of {primary.name}: over after {time.monotonic() - began:.1f} s")

    def stored(self, node):
        return {key for key, in node.read(self.database, self.keys) or ()}

    def assert_none_is_lost(self, confirmed):
        lost = confirmed - self.stored(primary_of(self.nodes))
        print(f"{self.title}: {self.faults} faults, {len(confirmed)} confirmed writes, {len(lost)} lost;",
              f"not confirmed: {dict(collections.Counter(self.clients.failures))}")
        self.assertEqual(lost, set())
        until(lambda: all(confirmed <= self.stored(node) for node in self.nodes))
        for node, database in itertools.product(self.nodes, primary_of(self.nodes).names()):
            self.assertEqual(node.sql(database, "PRAGMA integrity_check"), [("ok",)])


class Trial(Machines):
    """The application runs on the primary alone."""

    def test_no_confirmed_write_is_lost_and_no_copies_overlap(self):
        self.make_machines()
        copies = Copies(self.nodes)
        self.start()
        self.after_start(self.nodes[0])
        self.clients = Clients(self.nodes, self.write)
        self.suffer_faults()

        confirmed = self.clients.stop()
        copies.stop()
        self.assert_none_is_lost(confirmed)
        self.assertEqual(copies.overlaps, set())
        self.assertGreater(len(copies.seen), 1, "the sampling has not seen the application move")


class FrameworkTrial(Trial):
    """A program of `samples`, which stores NAME for POST /notes/NAME."""

    faults = max(1, FAULTS // 5)


def main():
    """A sandbox has room for one network, so it runs one trial."""
    def run(directory):
        os.chmod(directory, 0o755)
        return run_cases(directory, 4 * LIMIT_S)  # one case starts a large application again after each fault
    sys.exit(sandbox.run(run, needs_fuse=False))
