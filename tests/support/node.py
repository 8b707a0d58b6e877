"""A real node with any front end, and the wait for a condition.

LITEFS_BIN names the program, and LITEFS_EXTENSION the loadable extension. Ports are free only inside a sandbox.
"""

import contextlib
import itertools
import json
import os
import signal
import socket
import sqlite3
import ssl
import subprocess
import sys
import time
import urllib.parse
from http.client import HTTPConnection, HTTPSConnection
from pathlib import Path

from support import sandbox
from support.application import status_of

TOP = Path(__file__).resolve().parents[2]
LITEFS = os.path.abspath(os.environ.get("LITEFS_BIN", TOP / "build/fuse/litefs"))
EXTENSION = os.path.abspath(os.environ.get("LITEFS_EXTENSION", TOP / "build/vfs/litefs_vfs.so"))
LIMIT_S = int(os.environ.get("LITEFS_TEST_LIMIT_S", 300))
PAUSE_MIN_S, PAUSE_MAX_S = 0.02, 0.2

WAL = "PRAGMA journal_mode=WAL"
CREATE = "CREATE TABLE IF NOT EXISTS t(x PRIMARY KEY)"
ROWS = "SELECT x FROM t ORDER BY x"

# Its arguments are FILE STATEMENT... It prints a line, and makes the database anew in the instant that FILE is gone.
# If KILL is set, it kills that process first.
MAKE_WHEN_FREE = f"""
import os, signal, sqlite3, sys
signal.alarm({LIMIT_S})
print(flush=True)
while os.path.exists(sys.argv[1]):
    pass
if "KILL" in os.environ:
    os.kill(int(os.environ["KILL"]), signal.SIGKILL)
sqlite3.connect(sys.argv[1], timeout=60, isolation_level=None).executescript(";".join(sys.argv[2:]))
"""
# Its arguments are EXTENSION -config FILE. It runs the node, or joins the process that does.
LOAD = """
import os, signal, sqlite3, sys
os.environ.update(LITEFS_CONFIG=sys.argv[3], LITEFS_LOG="stderr")
signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGTERM})
loader = sqlite3.connect(":memory:")
loader.enable_load_extension(True)
loader.load_extension(sys.argv[1])
"""
HOLD = LOAD + "signal.sigwait({signal.SIGTERM})"
RUN = LOAD + """
db = sqlite3.connect(f"file:{sys.argv[4]}?vfs=litefs", uri=True, isolation_level=None, timeout=1000)
print([db.execute(statement).fetchall() for statement in sys.argv[5:]][-1])
db.close()
"""

watched = []  # until() fails if one of these nodes ends unasked
_ports = itertools.count(21000)  # below those that the kernel gives to clients


def insert(value):
    return f"INSERT OR IGNORE INTO t VALUES({value!r})"


def new_port():
    return next(_ports)


def until(look):
    """Returns the first true value of look(). The case's time limit is the only one."""
    first_start = time.monotonic()
    while True:
        start = time.monotonic()
        if found := look():
            return found
        for node in watched:
            node.check_alive()
        # A costly look, and a long wait, must leave the processor to the nodes and to other suites.
        now = time.monotonic()
        time.sleep(min(max(now - start, (now - first_start) / 8, PAUSE_MIN_S), PAUSE_MAX_S))


def request(port, path, method="GET", body=None, headers=None, host="127.0.0.1", trust=None):
    """Returns http.client's response, read whole: its `body` has the bytes, and `text` what they say.

    `trust` is a context for TLS."""
    connection = HTTPSConnection(host, port, context=trust) if trust else HTTPConnection(host, port)
    with contextlib.closing(connection):
        connection.request(method, path, body, headers or {})
        response = connection.getresponse()
        response.body = response.read()
    response.text = response.body.decode(errors="replace")
    return response


class Node:
    """A static primary that is not started yet. These may be changed between two starts:

    config       written to `config_file` at each start: a dict, the file's text, or None to keep the file
    program      today's litefs, or a release's
    prefix       words before the node's command
    serve_user   if not None, `litefs serve` runs as this user and without capabilities
    environment  more variables, for the node and its commands
    derives_durability
                 whether the node has the product's defaults for `durability`. Otherwise a dict's commits wait only
                 if it names a level, and plain connections may write, as most tests are about something else
    """

    retried_errors = ()  # SQLite's messages after which read() tries again

    def __init__(self, top, name, way="mount"):
        self.name, self.directory, self.port = name, top / name, new_port()
        self.host, self.url = "127.0.0.1", f"http://127.0.0.1:{self.port}"
        self.mount_point, self.data, self.log, self.config_file = (
            self.directory / part for part in ("mount", "data", "log", "litefs.yml"))
        self.config = {"fuse": {"dir": str(self.mount_point)}, "data": {"dir": str(self.data)},
                       "http": {"addr": f"127.0.0.1:{self.port}"},
                       "lease": {"type": "static", "hostname": name, "advertise-url": self.url, "candidate": True}}
        if "LITEFS_TEST_PASSTHROUGH" in os.environ:
            self.config["fuse"]["passthrough"] = os.environ["LITEFS_TEST_PASSTHROUGH"]
        self.program, self.prefix, self.serve_user, self.environment = LITEFS, [], None, {}
        self.way, self.process, self.derives_durability = way, None, False
        self.mount_point.mkdir(parents=True, exist_ok=True)
        self.log.touch()

    def use(self, way):
        """The front end from the next start on: "mount", "serve", or "vfs", a Python program with the extension."""
        self.way = way
        return self

    @property
    def mount(self):
        """The directory in which applications open the databases."""
        return self.mount_point if self.way == "mount" else self.data / "db"

    def configure(self, **sections):
        """Adds keys to sections."""
        for name, value in sections.items():
            self.config[name] = {**self.config.get(name, {}), **value} if isinstance(value, dict) else value
        return self

    def full_config(self):
        given = self.config.get("durability") or {}
        if self.derives_durability or not isinstance(given, dict):
            return self.config
        has_level = "level" in given or "replicas" in given
        may_wait = self.config.get("lease", {}).get("type", "static") != "static" or "backup" in self.config
        added = {"level": "async"} if may_wait and not has_level else {}
        if self.way == "serve" and (has_level or "databases" in given):
            added["unguarded-writers"] = "allow"
        return self.config | {"durability": added | given} if added else self.config

    def write_config(self):
        if self.config is None:
            return
        new = self.config_file.with_suffix(".new")  # commands may be reading the file
        new.write_text(self.config if isinstance(self.config, str) else json.dumps(self.full_config(), indent=2))
        new.replace(self.config_file)

    def adopt(self, config_file):
        """Takes the configuration that `litefs init` has written, and its directories."""
        self.config, self.config_file, self.derives_durability = None, config_file, True
        self.mount_point, self.data = config_file.with_name("litefs-mount"), config_file.with_name("litefs-data")
        return self

    def command(self, flags):
        if self.way == "vfs":
            return [sys.executable, "-c", HOLD, EXTENSION, *flags]
        is_confined = self.way == "serve" and self.serve_user is not None
        return [*(sandbox.without_capabilities(self.serve_user) if is_confined else ()), self.program, self.way, *flags]

    def spawn(self, words, **options):
        """Starts a process that writes to the node's log. `options` are subprocess's."""
        with open(self.log, "ab") as log:
            return subprocess.Popen(words, **{"stdin": subprocess.DEVNULL, "stdout": log, "stderr": log,
                                              "env": os.environ | self.environment, **options})

    def start(self, wait=True, flags=None, **options):
        """`flags` take the place of -config FILE."""
        self.write_config()
        command = self.command(["-config", self.config_file] if flags is None else flags)
        self.process = self.spawn([*self.prefix, *command], **options)
        if wait:
            until(self.is_ready)
        return self

    def check_alive(self):
        process = self.process
        assert not process or process.poll() is None, f"{self.name} has ended unasked, with {process.returncode}"

    def end(self, ending=None):
        """Returns the exit status. Without a signal the node has to end by itself."""
        process, self.process = self.process, None
        if ending and ending != signal.SIGKILL:  # a frozen node that is killed must not run once more
            process.send_signal(signal.SIGCONT)  # later it could undo the stop that LeakSanitizer waits for
        if ending:
            process.send_signal(ending)
        return process.wait()

    def stop(self):
        status = self.end(signal.SIGTERM)
        assert status in (0, 128 + signal.SIGTERM), f"{self.name} has ended with {status}"

    def kill(self):
        self.end(signal.SIGKILL)

    def freeze(self):
        """Lasts until SIGCONT. The other threads go on until the kernel has run the one that takes the signal."""
        def has_stopped(thread):
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                return "State:\tT" in (thread / "status").read_text()
        self.process.send_signal(signal.SIGSTOP)
        until(lambda: any(map(has_stopped, Path(f"/proc/{self.process.pid}/task").iterdir())))

    def reload(self, security=None):
        """Replaces the section `security`, if one is given, and returns whether the node has taken the file."""
        if security is not None:
            self.config["security"] = security
        self.write_config()
        answers = ("configuration reloaded", "configuration not reloaded")
        taken, refused = map(self.logged, answers)
        self.process.send_signal(signal.SIGHUP)
        until(lambda: sum(map(self.logged, answers)) > taken + refused)
        return self.logged("configuration reloaded") > taken

    def logged(self, text):
        return self.log.read_text(errors="replace").count(text)

    def until_logged(self, text):
        until(lambda: self.logged(text))

    def status(self):
        """Empty while the node does not run."""
        return status_of(self.data)

    def is_ready(self):
        status = self.status()
        return status.get("role") in ("primary", "replica") and not status["waits_for"]

    def names(self):
        return sorted(database["name"] for database in self.status().get("databases", []))

    def litefs(self, *words, **options):
        """Runs a command with this node's configuration, and returns subprocess's result."""
        return subprocess.run([self.program, *words], **{"capture_output": True, "text": True, **options},
                              env=os.environ | self.environment, cwd=self.directory)

    def output(self, *words):
        done = self.litefs(*words)
        assert done.returncode == 0, f"{words}: {done.stdout}{done.stderr}"
        return done.stdout.strip()

    def token(self, role, *flags):
        return self.output("token", "new", "-role", role, *flags)

    def trust(self):
        """A client's context that verifies this node."""
        if authority := self.config.get("security", {}).get("ca-file"):
            return ssl.create_default_context(cafile=authority)
        return ssl.create_default_context(cadata=self.output("secret", "ca"))

    def lost(self):
        return json.loads(self.output("lost", "--json", "-data", self.data))["lost"]

    def request(self, path, method="GET", body=None, headers=None):
        return request(self.port, path, method, body, headers, self.host)

    def https(self, path, token=None, method="GET", body=None, trust=None):
        headers = {"Authorization": f"Bearer {token}"} if token else {}
        return request(self.port, path, method, body, headers, self.host, trust or self.trust())

    def json(self, path):
        response = self.request(path)
        assert response.status == 200, f"{path}: {response.status} {response.text}"
        return json.loads(response.body)

    def connect(self, database):
        return sqlite3.connect(self.mount / database, timeout=LIMIT_S, isolation_level=None, check_same_thread=False)

    def sql(self, database, *statements):
        """Runs them on one connection, and returns the rows of the last."""
        with contextlib.closing(self.connect(database)) as connection:
            return [connection.execute(statement).fetchall() for statement in statements][-1]

    def through_vfs(self, database, statements):
        words = [sys.executable, "-c", RUN, EXTENSION, "-config", self.config_file, database, *statements]
        return subprocess.run(words, capture_output=True, text=True)

    def write(self, database, *statements):
        """As an application of this front end would; sql() and read() bypass the VFS."""
        if self.way != "vfs":
            self.sql(database, *statements)
        else:
            done = self.through_vfs(database, statements)
            assert done.returncode == 0, done.stderr

    def read(self, database, query):
        """The query's rows; None while the database or its table is not there. Creates nothing."""
        uri = f"file:{urllib.parse.quote(str(self.mount / database))}?mode=rw"
        while True:  # a file that was replaced after the open stays locked, so each wait has a new connection
            try:
                with contextlib.closing(sqlite3.connect(uri, uri=True, timeout=1)) as connection:
                    return connection.execute(query).fetchall()
            except sqlite3.OperationalError as error:
                if error.sqlite_errorname in ("SQLITE_CANTOPEN", "SQLITE_IOERR_FSTAT") or "no such table" in str(error):
                    return None
                if not error.sqlite_errorname.startswith("SQLITE_BUSY") and str(error) not in self.retried_errors:
                    raise

    def until_rows(self, values, database="app.db"):
        if self.way != "vfs":
            until(lambda: self.read(database, ROWS) == [(value,) for value in values])
        else:
            until(lambda: self.through_vfs(database, [ROWS]).stdout == f"{[(value,) for value in values]}\n")

    def text(self, name):
        """None if there is no such file."""
        with contextlib.suppress(FileNotFoundError):
            return (self.mount / name).read_text()

    def position(self, database):
        """TXID/CHECKSUM; None where there is no such database."""
        if self.way != "mount":
            return state_of(self, database).get("position")
        with contextlib.suppress(FileNotFoundError):
            return (self.mount / f"{database}-pos").read_text().strip()

    def reach(self, other, database):
        until(lambda: self.position(database) == other.position(database))


def embedded_node(top, name, primary=None, **sections):
    """The configuration for a program that runs the node itself. It needs no sandbox: the kernel chooses the port."""
    node = Node(top, name, "vfs")
    del node.config["fuse"]
    lease = {"candidate": not primary, "advertise-url": f"http://{address_of(primary) if primary else '127.0.0.1:1'}"}
    node.configure(http={"addr": "127.0.0.1:0"}, lease=lease).configure(**sections).write_config()
    return node


def reserved_address(case):
    """HOST:PORT for a node outside a sandbox. Until the case ends, the kernel gives the port only to who names it."""
    holder = case.enterContext(socket.socket())
    holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    holder.bind(("127.0.0.1", 0))
    return f"127.0.0.1:{holder.getsockname()[1]}"


def address_of(node):
    """HOST:PORT, once the node listens."""
    return until(lambda: node.status().get("addr"))


def open_files(node):
    """The names of the node's open files in the directory of the databases."""
    listing = subprocess.run(["find", f"/proc/{node.process.pid}/fd", "-lname", f"{node.mount}/*", "-printf", "%l\n"],
                             capture_output=True, text=True).stdout
    return {os.path.basename(path) for path in listing.splitlines()}


def state_of(node, name):
    """The database's entry in the node's status; empty if there is none."""
    return next((database for database in node.status().get("databases", []) if database["name"] == name), {})
