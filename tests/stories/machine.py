"""A node of a story, with its disk and its application."""

import concurrent.futures
import contextlib
import os
import signal
import subprocess
import threading
import time

from model import Violation
from support import host, network, sandbox
from support.node import EXTENSION, ROWS, Node, request

UPLOAD_FAILED_AT_EXIT = "litefs: the process ends, and the backup may lack the last commits"
# After so long, what has not happened counts as a hang.
PATIENCE_S = int(os.environ.get("LITEFS_STORY_PATIENCE_S", 300))
# How long an act waits for what need not happen. If it does not, the model promises less.
MOMENT_S = 3
LOOP_DISK_MB = 48
MAX_SIZE = 8_000_000  # of the application's files


def within(seconds, look):
    end, pause = time.monotonic() + seconds, 0.03
    while not (found := look()) and time.monotonic() < end:
        time.sleep(pause)
        pause = min(1.5 * pause, 0.4)
    return found


@contextlib.contextmanager
def repeated(deed, rest_s):
    """Another thread calls deed() at least once, and then again after each rest."""
    is_over = threading.Event()

    def repeat():
        deed()
        while not is_over.wait(rest_s):
            deed()

    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        thread = pool.submit(repeat)
        try:
            yield
        finally:
            is_over.set()
    thread.result()


def stuttering(fault, seconds, rest_s):
    """The context fault() lasts for so many seconds at a time."""
    def once():
        with fault():
            time.sleep(seconds)

    return repeated(once, rest_s)


def shell(*words, **variables):
    """The numbers that SQLite's shell prints; None after an error."""
    done = subprocess.run(["sqlite3", "-bail", *words], capture_output=True, text=True, timeout=PATIENCE_S,
                          env={**os.environ, **variables})
    # A linked program that has committed still fails at its exit while the store is away.
    has_only_missed_upload = done.stderr.startswith(UPLOAD_FAILED_AT_EXIT) and done.stderr.count("\n") == 1
    if (done.returncode or done.stderr) and not has_only_missed_upload:
        return None if "no such table: accounts" in done.stderr else print("  sqlite3:", done.stderr.strip())
    return {int(word) for word in done.stdout.split() if word.isdigit()}


def relink(link, target):
    link.with_suffix(".new").symlink_to(target)
    link.with_suffix(".new").replace(link)


class Machine(Node):
    files = documents = None  # files.dir, and the story's Uploads
    level = "async"  # of durability, whether or not the configuration names it
    shares_directory = has_damaged_log = False

    def __init__(self, top, name, number, files):
        super().__init__(top, name)
        self.number, self.disk, self.copy = number, self.data, self.directory / "copy"
        self.file, self.is_chosen = self.disk / "db/app.db", files == "chosen"
        if self.is_chosen:
            self.data = self.disk / "state"
            self.configure(data={"dir": str(self.data)}, serve={"databases": [str(self.file.with_name("*.db"))]})
        self.has_lost_files = self.needs_operator = False  # since the cluster was last settled
        self.is_frozen, self.pool, self.guard, self.loop_disk = False, None, None, None
        self.may_be_killed, self.application_environment = False, {}
        self.host, self.serve_user = "127.0.0.1", 0
        self.environment["LITEFS_CLOCK_SHIFT"] = str(self.directory / "clock")
        self.add_disk(self.disk)

    def __hash__(self):
        """So that a set of machines has the same order in each run."""
        return self.number

    @property
    def mount(self):
        return self.file.parent if self.is_chosen else super().mount

    def replicate_files(self, documents, shares_directory):
        """files.dir is on the node's one disk, and has the databases too if it is shared."""
        if not self.is_chosen:
            self.data = self.disk / "state"
            self.file = self.data / "db/app.db"
        self.documents, self.shares_directory = documents, shares_directory
        self.files = self.file.parent if shares_directory else self.disk / "files"
        self.configure(data={"dir": str(self.data)}, files={"dir": str(self.files), "max-size": f"{MAX_SIZE}B"})
        if shares_directory:
            self.configure(serve={"dir": str(self.files)})

    def join(self, net):
        self.prefix, self.url = net.add_node(self.number), network.node_url(self.number)
        self.host, self.port = network.own_host(self.number), network.PORT
        self.configure(http={"addr": f"{self.host}:{self.port}"}, security={"insecure": True})

    def request(self, path):
        return request(self.port, path, host=self.host)

    def allow_clock_shifts(self):
        self.environment["LD_PRELOAD"] = os.environ["LITEFS_STEPPED_CLOCK"]

    def shift_clock(self, seconds):
        relink(self.directory / "clock", str(seconds))

    def add_disk(self, place):
        place.mkdir()
        sandbox.command("mount", "-t", "tmpfs", "-o", "size=24m,mode=755", "disk", place)

    def allow_disk_faults(self):
        """A tmpfs cannot hang, so an ext4 covers it."""
        self.loop_disk = host.LoopDisk(self.disk, LOOP_DISK_MB)

    def broken_disk(self, how):
        assert how == "hung"
        return self.loop_disk.hung()

    def slow_disk(self, seconds):
        return stuttering(self.loop_disk.hung, seconds, seconds / 2)

    def roots(self):
        """The processes from which the machine's others descend. The shells that the test runs here do not."""
        return [process.pid for process in (self.process, self.guard) if process]

    def paused(self):
        return host.paused(*self.roots())

    @contextlib.contextmanager
    def throttled(self, run_ms, period_ms):
        try:
            group = host.CpuGroup()
        except OSError as error:
            yield print(f"  {self.name} gets no quota: {error}")
            return
        with contextlib.closing(group):
            for root in self.roots():
                group.add(root)
            group.limit(run_ms, period_ms)
            yield

    def crash(self):
        """The whole machine dies, so no child of the node acts on its end."""
        if self.runs():
            host.kill_families(self.process.pid)
            self.end()

    def detach_volume(self):
        """Returns whether data.dir/db was one."""
        return self.file.parent.is_mount() and sandbox.command("umount", "--lazy", self.file.parent) == ""

    def empty_disk(self):
        self.close_pool()
        self.detach_volume()
        sandbox.command("find", self.disk, "-mindepth", "1", "-delete")
        if not self.is_chosen:
            self.data.mkdir(exist_ok=True)

    def copy_disk(self, place):
        place.mkdir(exist_ok=True)
        if parts := [path for path in self.disk.iterdir() if path.name != "ballast"]:
            sandbox.command("cp", "-a", *parts, place)

    def is_crash(self, status):
        return status < 0 and not (self.may_be_killed and status == -signal.SIGKILL)

    def runs(self):
        if self.process and self.process.poll() is not None and self.is_crash(status := self.end()):
            raise Violation("no node crashes", f"{self.name} has ended with {status}")
        return self.process is not None and not self.is_frozen

    def halt(self, ending=signal.SIGTERM):
        """Returns the exit status."""
        if not self.runs():
            return None
        self.process.send_signal(ending)
        self.process.wait(PATIENCE_S)
        if self.is_crash(status := self.end()) and status != -ending:
            raise Violation("no node crashes", f"{self.name} has ended with {status}")
        return status

    def does(self, *words, code=0):
        done = self.litefs(*words, timeout=PATIENCE_S)
        print(f"  {self.name}$ litefs", *words, "->", done.stderr.strip() if done.returncode else "done")
        if self.is_crash(done.returncode):
            raise Violation("no command crashes", f"'{words[0]}' has ended with {done.returncode}")
        return done.returncode == code

    def says_ready(self, conditions=""):
        with contextlib.suppress(OSError):
            if not self.runs() or not self.is_ready():
                return False
            # A primary whose backup is refused fails the check, but clients that do not ask still write there.
            return (self.request("/readyz" + conditions).status == 200
                    or (self.status().get("backup") or {}).get("state") == "refused")

    def is_primary(self):
        return self.says_ready("?role=primary")

    def commits_wait(self):
        """With `at: response` the story's programs lack the library, so their commits run ahead."""
        at = self.config.get("durability", {}).get("at")
        return self.level != "async" and at != "response" and self.way == "serve"

    def preload(self):
        """What `litefs run` adds to an application's environment, where a writer cannot do without it."""
        if not self.commits_wait() and "promote" not in self.config["lease"] and "replica-writes" not in self.config:
            return {}
        where = {"LITEFS_DATA_DIR": str(self.data)} if self.is_chosen or self.way == "mount" else {}
        return {"LD_PRELOAD": os.environ["LITEFS_PRELOAD"], **where}

    def application(self, mode="rw", name="app.db"):
        """How SQLite's shell opens a database here: its file and first commands, and its variables."""
        if self.way != "vfs":
            words, variables = [f"file:{self.mount}/{name}?mode={mode}"], self.preload()
        else:
            words = [":memory:", f".load {EXTENSION}", f".open file:{name}?vfs=litefs&mode={mode}"]
            variables = {"LITEFS_CONFIG": str(self.config_file)}
        return [*words, ".timeout 500"], variables | self.application_environment

    def query(self, *statements, **database):
        words, variables = self.application(**database)
        return shell(*words, *statements, **variables)

    def file_changes(self):
        return self.documents.changes_in(self.files) if self.files else set()

    def rows(self):
        """With the changes of files, which count as rows."""
        rows = self.says_ready() and self.query(ROWS)
        return rows | self.file_changes() if rows else set()

    def open_pool(self):
        self.close_pool()
        words = ["sqlite3", "-cmd", ROWS, "-cmd", ".shell echo", f"file:{self.mount}/app.db?mode=rw"]
        self.pool = subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                                     env=os.environ | self.application_environment)
        self.pool.stdout.readline()

    def close_pool(self):
        if self.pool:
            self.pool.communicate(timeout=PATIENCE_S)
        self.pool = None
