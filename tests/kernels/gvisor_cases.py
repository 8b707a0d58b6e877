"""The cases that gvisor_test.py runs inside gVisor. Their directories are on a volume, unless they say otherwise."""

import contextlib
import fcntl
import os
import runpy
import signal
import struct
import subprocess
import sys
import tempfile
from pathlib import Path

from support.backed_up import BackupCase, dump, sync
from support.runner import run_unittest
from support.cluster import make_primary, start_all
from support.node import CREATE, EXTENSION, LOAD, ROWS, WAL, insert, state_of, until

WORKLOAD = Path(__file__).absolute().parents[1] / "serve/workload.py"
DMS = 128
# The parent runs the node. Its child is a client of that node, with a database in each journal mode.
FORKING = LOAD + """
def connect(name):
    return sqlite3.connect(f"file:{name}?vfs=litefs", uri=True, isolation_level=None, timeout=1000)

def write(value):
    for name, mode in ("app.db", "WAL"), ("journal.db", "DELETE"):
        db = connect(name)
        db.executescript(f"PRAGMA journal_mode={mode}; CREATE TABLE IF NOT EXISTS t(x); INSERT INTO t VALUES({value})")
        db.close()

write(1)
inherited = connect("app.db")
inherited.execute("SELECT * FROM t").fetchall()
if os.fork() == 0:
    try:
        inherited.execute("INSERT INTO t VALUES(-1)")
        os._exit(1)
    except sqlite3.OperationalError:
        inherited.close()
    write(2)
    os._exit(0)
assert os.wait()[1] == 0
write(3)
signal.sigwait({signal.SIGTERM})
"""
# Reads on a new connection for each line, beside the node of this process.
READING = LOAD + """
for line in sys.stdin:
    db = sqlite3.connect("file:app.db?vfs=litefs", uri=True, timeout=1000)
    print(db.execute(line).fetchall(), flush=True)
    db.close()
"""


def is_index_in_use(path):
    """As SQLite asks. This process must have no connection to that database."""
    with open(f"{path}-shm", "rb") as index:
        answer = fcntl.fcntl(index, fcntl.F_GETLK, struct.pack("hhqqi4x", fcntl.F_WRLCK, os.SEEK_SET, DMS, 1, 0))
    return struct.unpack_from("h", answer)[0] != fcntl.F_UNLCK


def open_names(node):
    names = set()
    for link in Path(f"/proc/{node.process.pid}/fd").iterdir():
        with contextlib.suppress(FileNotFoundError):
            names.add(link.readlink().name)
    return names


class Cases(BackupCase):
    def use_memory(self):
        self.top = Path(tempfile.mkdtemp(dir="/dev/shm"))

    def start_workload(self, node, *job):
        """Returns a function that tells its progress. It ends with its standard input."""
        progress = Path(tempfile.mkstemp()[1])
        words = [sys.executable, "-B", WORKLOAD, node.mount / "app.db", progress, progress.name, *job]
        process = subprocess.Popen(words, stdin=subprocess.PIPE)
        self.workloads.append(process)

        def look():
            self.assertIsNone(process.poll())
            return int.from_bytes(progress.read_bytes(), "little")
        return look

    def end_workloads(self):
        for process in self.workloads:
            process.stdin.close()
        self.assertEqual({process.wait() for process in self.workloads}, {0})

    def test_writers_go_on_through_checkpoints_and_kills_and_the_backup_has_it_all(self):
        primary, replica = self.backed_up_cluster(2)
        primary.sql("app.db", WAL, CREATE, insert(1), *runpy.run_path(str(WORKLOAD))["SCHEMA"])
        until(lambda: replica.read("app.db", "SELECT * FROM account"))
        lasting = self.connection(primary, ROWS)
        self.workloads = []
        looks = [self.start_workload(primary, "write", "1"), self.start_workload(primary, "write", "2"),
                 self.start_workload(replica, "read")]

        def go_on():
            before = [look() for look in looks]
            until(lambda: all(look() >= count + 15 for look, count in zip(looks, before)))
        for node in primary, replica:
            go_on()
            node.kill()
            lasting.execute(insert(node.port))
            node.start()
        go_on()
        self.end_workloads()
        until(lambda: lasting.execute("PRAGMA wal_checkpoint(TRUNCATE)").fetchall() == [(0, 0, 0)])
        self.assert_same([primary, replica])
        sync(primary)
        self.assertEqual(dump(self.restore("app.db")), "\n".join(lasting.iterdump()))
        self.assertEqual((primary.lost(), replica.lost()), ([], []))

    def test_evicted_databases_keep_their_locks_and_follow_a_promotion(self):
        self.use_memory()
        primary, replica = nodes = self.cluster(2, start=False)
        for node in nodes:
            node.prefix = ["prlimit", "--nofile=128"]
        start_all(nodes)
        names = [f"{number}.db" for number in range(16)]
        for name in names:
            primary.sql(name, WAL, CREATE, insert(1))
        for name in names:
            replica.until_rows([1], name)
        evicted = [until(lambda: sorted(set(names) - open_names(node)))[0] for node in nodes]
        for node, name in zip(nodes, evicted):
            until(lambda: is_index_in_use(node.mount / name))
            self.assertEqual(node.sql(name, ROWS), [(1,)])
            self.assertTrue((node.mount / f"{name}-wal").exists())
        self.assert_write_fails(self.connection(replica, database=evicted[1]))
        primary.sql(evicted[0], insert(2))
        replica.until_rows([1, 2], evicted[0])
        make_primary(replica)
        replica.sql(evicted[0], insert(3))
        primary.until_rows([1, 2, 3], evicted[0])

    def test_a_command_of_the_node_commits_through_the_preloaded_library(self):
        primary, replica = self.cluster(2, durability={"replicas": 1, "timeout": "1h"})
        self.succeeds(primary, "run", "--", "sqlite3", "-bail", "-cmd", ".timeout 1000000", primary.mount / "app.db",
                      WAL, CREATE, insert(1))
        replica.until_rows([1])
        self.assertRegex(self.succeeds(primary, "doctor"), "locks +ok .*gVisor")
        self.assertEqual([name for name in os.listdir(primary.mount) if "locks" in name], [])
        self.assertEqual(primary.names(), ["app.db"])
        primary.stop()
        write = f"sqlite3 -bail -cmd '.timeout 1000000' {primary.mount}/app.db '{insert(2)}'"
        primary.configure(exec=[{"cmd": write}, {"cmd": "sleep infinity"}]).start(stdout=subprocess.PIPE)
        replica.until_rows([1, 2])
        until(lambda: primary.logged("exec started") == 2)
        with primary.process.stdout as output:
            primary.kill()
            output.read()  # until the command has ended too
        self.assertNotEqual(primary.litefs("run", "--", "sh", "-c", write.replace("(2)", "(3)")).returncode, 0)

    def test_a_command_for_the_primary_alone_ends_with_its_node(self):
        node = self.node(exec=[{"cmd": "sleep infinity", "if-primary": True, "stop-timeout": "1h"}]).start()
        node.until_logged("exec started")
        node.stop()

    def test_a_daemon_ends_when_its_guard_or_its_supervisor_is_killed(self):
        node = self.node()
        note = node.directory / "pids"
        script = f"setsid sleep infinity & echo $$! $$LITEFS_GUARD_PID $$PPID > {note}; wait"
        node.configure(exec=[{"cmd": f"sh -c '{script}'", "if-primary": True}]).start()
        for victims in [0], [1], [1, 0]:
            daemon, *own = map(int, until(lambda: note.exists() and note.read_text().split()))
            note.unlink()
            for victim in victims:
                with contextlib.suppress(ProcessLookupError):
                    os.kill(own[victim], signal.SIGKILL)
            until(lambda: not os.path.exists(f"/proc/{daemon}"))
        until(note.exists)

    def test_the_extension_runs_a_primary_that_forks_and_a_replica_that_reads(self):
        primary, replica = (node.use("vfs") for node in self.cluster(2, start=False))
        for node, script in (primary, FORKING), (replica, READING):
            node.write_config()
            node.process = node.spawn([sys.executable, "-c", script, EXTENSION, "-config", node.config_file],
                                      stdin=subprocess.PIPE, bufsize=0)
            until(node.is_ready)
        until(lambda: primary.read("journal.db", ROWS) == [(1,), (2,), (3,)])
        for name in "app.db", "journal.db":
            until(lambda: state_of(replica, name).get("position") == primary.position(name))
            replica.until_rows([1, 2, 3], name)
        replica.process.stdin.write(f"{ROWS}\n".encode() * 2)
        until(lambda: replica.logged("[(1,), (2,), (3,)]") == 2)
        self.succeeds(primary, "verify")
        for node in replica, primary:
            node.process.stdin.close()
        self.assertEqual(replica.end(), 0)


if __name__ == "__main__":
    sys.exit(run_unittest())
