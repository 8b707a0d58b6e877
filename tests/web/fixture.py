"""Real mounted nodes for unittest, inside the sandbox of tests/failover: each port is free, and nothing is left behind.

    class Story(Case):
        def test_a_replica_follows(self):
            primary, replica = self.cluster(2)
            primary.sql("app.db", "CREATE TABLE t(x)")
            replica.reach(primary, "app.db")

    main()

LITEFS_BIN names the program. Waits have no limits of their own: LITEFS_TEST_LIMIT_S after its start the program fails,
and says where it stood. Arguments are unittest's: `-k WORD` runs some cases.
"""

import contextlib
import http.client
import itertools
import json
import os
import resource
import signal
import sqlite3
import subprocess
import sys
import tempfile
import time
import traceback
import unittest
from pathlib import Path

TOP = Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tests/failover"))
import sandbox
from application import status_of
from nodes import LIMIT_S

LITEFS = os.path.abspath(os.environ.get("LITEFS_BIN", TOP / "build/fuse/litefs"))
_ports = itertools.count(21000)  # below those that the kernel gives to clients
_nodes = []  # of the case that runs


def new_port():
    return next(_ports)


def until(look):
    """Returns the first true value of look(). Fails where a node ends unasked."""
    while not (found := look()):
        for node in _nodes:
            assert not node.process or node.process.poll() is None, f"{node.name} has ended unasked"
        time.sleep(0.02)
    return found


def request(port, path, method="GET", body=None, headers=None, host="127.0.0.1"):
    """Returns http.client's response, read whole: its `body` has the bytes, and `text` what they say."""
    with contextlib.closing(http.client.HTTPConnection(host, port)) as connection:
        connection.request(method, path, body, headers or {})
        response = connection.getresponse()
        response.body = response.read()
    response.text = response.body.decode(errors="replace")
    return response


class Node:
    """`config` is written to `config_file` at each start: a dict, or the file's text."""

    def __init__(self, top, name):
        self.name, self.directory, self.port = name, top / name, new_port()
        self.url = f"http://127.0.0.1:{self.port}"
        self.mount, self.data, self.log, self.config_file = (
            self.directory / part for part in ("mount", "data", "log", "litefs.yml"))
        self.config = {"fuse": {"dir": str(self.mount)}, "data": {"dir": str(self.data)},
                       "http": {"addr": f"127.0.0.1:{self.port}"},
                       "lease": {"type": "static", "hostname": name, "advertise-url": self.url}}
        if "LITEFS_TEST_PASSTHROUGH" in os.environ:
            self.config["fuse"]["passthrough"] = os.environ["LITEFS_TEST_PASSTHROUGH"]
        self.command = [LITEFS, "mount"]
        self.environment = {}
        self.process = None
        self.mount.mkdir(parents=True)
        self.log.touch()

    def configure(self, **sections):
        """Adds keys to sections."""
        for name, value in sections.items():
            self.config[name] = {**self.config.get(name, {}), **value} if isinstance(value, dict) else value
        return self

    def write_config(self):
        new = self.config_file.with_suffix(".new")  # commands may be reading the file
        new.write_text(self.config if isinstance(self.config, str) else json.dumps(self.config, indent=2))
        new.replace(self.config_file)

    def start(self, wait=True):
        self.write_config()
        with open(self.log, "ab") as log:
            self.process = subprocess.Popen([*self.command, "-config", self.config_file], stdin=subprocess.DEVNULL,
                                            stdout=log, stderr=log, env={**os.environ, **self.environment})
        if wait:
            until(self.is_ready)
        return self

    def end(self, ending=None):
        """Returns the exit status. Without a signal the node has to end by itself."""
        process, self.process = self.process, None
        if ending:
            process.send_signal(signal.SIGCONT)  # later it could undo the stop that LeakSanitizer waits for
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

    def status(self):
        """Empty while the node does not run."""
        return status_of(self.directory)

    def is_ready(self):
        status = self.status()
        return status.get("role") in ("primary", "replica") and not status["waits_for"]

    def litefs(self, *words, **options):
        """Runs a command with this node's configuration, and returns subprocess's result."""
        return subprocess.run([LITEFS, *words], **{"capture_output": True, "text": True, **options},
                              env={**os.environ, **self.environment}, cwd=self.directory)

    def request(self, path, method="GET", body=None, headers=None):
        return request(self.port, path, method, body, headers)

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

    def position(self, database):
        """TXID/CHECKSUM; None where there is no such database."""
        with contextlib.suppress(FileNotFoundError):
            return (self.mount / f"{database}-pos").read_text().strip()

    def reach(self, other, database):
        until(lambda: self.position(database) == other.position(database))


def primary_of(nodes):
    return until(lambda: [node for node in nodes if node.process and node.status().get("role") == "primary"])[0]


def start_all(nodes):
    """Returns when all follow one primary, and with a lease that is elected when any one may fail."""
    elects = nodes[0].config["lease"]["type"] != "static"
    for node in nodes:
        node.start(wait=not elects)
    until(lambda: len(primary_of(nodes).status()["peers"]) == len(nodes) - 1 and all(n.is_ready() for n in nodes))
    for node in nodes if elects else ():
        until(lambda: sum(m["voter"] and m["in_sync"] for m in node.status()["lease"]["members"]) == len(nodes))
    return nodes


def show_logs():
    for node in _nodes:
        print(f"---- {node.name}", *node.log.read_text(errors="replace").splitlines()[-60:], sep="\n")


class Case(unittest.TestCase):
    """`top` is a directory of the case's own. Nodes that run at its end must stop in order."""

    maxDiff = None
    node_class = Node

    def run(self, result=None):
        self.top = Path(tempfile.mkdtemp())
        _nodes.clear()
        faults = len(result.failures) + len(result.errors)
        super().run(result)
        if len(result.failures) + len(result.errors) > faults:
            show_logs()

    def node(self, **sections):
        """A static primary that is not started yet."""
        node = self.node_class(self.top, f"node{len(_nodes)}").configure(**sections)
        _nodes.append(node)
        self.addCleanup(lambda: node.process and node.stop())
        return node

    def cluster(self, count, lease="static", start=True, **sections):
        """With the static lease the first node is the primary. With "raft" any may be, and on a busy machine another
        one at any time."""
        nodes = [self.node(**sections) for _ in range(count)]
        for node in nodes:
            node.configure(lease={"type": "raft", "raft": {"peers": [peer.url for peer in nodes]}} if lease == "raft"
                           else {"advertise-url": nodes[0].url, "candidate": node is nodes[0]})
        return start_all(nodes) if start else nodes


def give_up(_, frame):
    print("ERROR: the time is over", "".join(traceback.format_stack(frame, 8)), sep="\n")
    show_logs()
    os._exit(1)


class ShareLoader(unittest.TestLoader):
    """With the argument --medium it loads one case in LITEFS_TEST_MEDIUM_CASES of each class, chosen by the seed."""

    def __init__(self, is_medium):
        super().__init__()
        self.share = max(1, int(os.environ.get("LITEFS_TEST_MEDIUM_CASES", 1))) if is_medium else 1
        self.seed = int(os.environ.get("LITEFS_TEST_SEED", time.time()))

    def getTestCaseNames(self, case):
        names = super().getTestCaseNames(case)
        return names and names[self.seed % min(self.share, len(names))::self.share]


def run_cases(directory):
    tempfile.tempdir = directory
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (max(soft, 4096), max(hard, 4096)))
    signal.signal(signal.SIGHUP, signal.SIG_DFL)  # under nohup nodes would inherit that it is ignored
    signal.signal(signal.SIGALRM, give_up)
    signal.alarm(LIMIT_S)
    words = [word for word in sys.argv if word != "--medium"]
    result = unittest.main(argv=words, testLoader=ShareLoader(words != sys.argv), exit=False, verbosity=2).result
    failed, skipped = len(result.failures) + len(result.errors), len(result.skipped)
    passed = max(result.testsRun - failed - skipped, 0)
    print(f"[unittest] test cases: {result.testsRun} | {passed} passed | {failed} failed | {skipped} skipped")
    return 1 if failed else 0


def main():
    sys.exit(sandbox.run(run_cases))
