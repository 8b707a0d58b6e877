"""No process of an application for the primary alone outlives its run, whichever processes of litefs stop or die.

Each case runs under `exec` and under `litefs run -if-primary`. As root the application has a cgroup if the machine
allows that. As an ordinary user it has none.
"""

import contextlib
import ctypes
import fcntl
import os
import resource
import shlex
import shutil
import signal
import socket
import subprocess
import tempfile
import time
from pathlib import Path

from support import sandbox
from support.case import ServeCase, main
from support.cluster import make_primary, primary_of, start_all
from support.node import LITEFS, until

PIDFD_GETFD = 438
PTRACE_DETACH, PTRACE_SEIZE, PTRACE_INTERRUPT = 17, 0x4206, 0x4207

# It notes its pid, and holds a lock that the workers of the same name on all nodes share.
WORKER = """exec 9>> "../$1.lock"; flock -n 9 || touch ../overlap
echo $$ > "$1.new" && mv "$1.new" "$1.pid" && exec sleep 1h"""

# The worker `late` starts when the test says so.
DAEMONS = """setsid sh worker session &
(setsid sh -c 'env -i sh worker daemon &' &)
(until rm go; do sleep 0.02; done 2> /dev/null; setsid sh worker late &) &
exec sh worker main"""

MANAGERS = "dumb-init sh worker dumb-init & exec supervisord -c supervisord.conf"

SUPERVISORD = """[supervisord]
nodaemon=true
silent=true
childlogdir=.
[program:worker]
command=sh worker supervised
"""


def state_of(pid):
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0]


def runs(pid):
    return state_of(pid) not in (None, "Z", "X")


def inner_pid(pid):
    """In the process's own PID namespace."""
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        return Path(f"/proc/{pid}/status").read_text().partition("NSpid:")[2].partition("\n")[0].split()[-1]


def relays_output(pid):
    """Those processes have the guard's command line, but no part in guarding."""
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        return Path(f"/proc/{pid}/comm").read_text() in ("litefs-output\n", "litefs-spare\n")


def children(pid):
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        return [int(child) for listed in Path(f"/proc/{pid}/task").glob("*/children")
                for child in listed.read_text().split() if not relays_output(child)]
    return []


def family(pid):
    return [pid, *(member for child in children(pid) for member in family(child))]


def is_litefs(pid):
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        return Path(f"/proc/{pid}/exe").samefile(LITEFS)


def command_of(pid):
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        return Path(f"/proc/{pid}/cmdline").read_bytes()
    return b""


def send(number, *pids):
    for pid in pids:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, number)


def freeze(pid):
    os.kill(pid, signal.SIGSTOP)
    until(lambda: state_of(pid) == "T")


def kill_at_once(*pids):
    """None sees the death of another, as long as children come before their parents."""
    send(signal.SIGSTOP, *pids)
    send(signal.SIGKILL, *pids)


def groups_with_lifeline(supervisor):
    groups, handle = set(), os.pidfd_open(supervisor)
    for number in os.listdir(f"/proc/{supervisor}/fd"):
        if (copy := ctypes.CDLL(None).syscall(PIDFD_GETFD, handle, int(number), 0)) >= 0:
            groups.add(-ctypes.CDLL(None).fcntl(copy, fcntl.F_GETOWN))
            os.close(copy)
    os.close(handle)
    return groups


def cgroup_of(pid):
    """Its directory, or None on a machine without cgroups of version 2."""
    path = Path(f"/proc/{pid}/cgroup").read_text().partition("0::")[2].strip()
    places = (Path(mount + path) for mount in ("/sys/fs/cgroup", "/sys/fs/cgroup/unified"))
    return next((place for place in places if (place / "cgroup.controllers").exists()), None)


def is_halted(pid):
    """Frozen with its cgroup, stopped, or ended."""
    with contextlib.suppress(OSError):
        if (cgroup := cgroup_of(pid)) and "frozen 1" in (cgroup / "cgroup.events").read_text():
            return True
    return state_of(pid) in (None, "T", "Z", "X")


class Guarded(ServeCase):
    is_root, is_exec, guard_prefix = True, True, []

    def setUp(self):
        self.user = 0 if self.is_root else sandbox.ordinary_user(LITEFS)
        self.serve_user = None if self.is_root else self.user
        self.top.parent.chmod(0o755)
        self.cgroup = self.enter_new_cgroup()

    def enter_new_cgroup(self):
        """Its removal fails if litefs has left a cgroup in it."""
        outer = cgroup_of("self")
        if not outer or not os.access(outer, os.W_OK):
            return None
        cgroup = Path(tempfile.mkdtemp(prefix="litefs-test-", dir=outer))
        cgroup.chmod(0o755)
        self.addCleanup(cgroup.rmdir)
        self.addCleanup(until, lambda: "populated 0" in (cgroup / "cgroup.events").read_text())
        (cgroup / "cgroup.procs").write_text("0")
        self.addCleanup((outer / "cgroup.procs").write_text, "0")
        return cgroup

    def deploy(self, application, count=1, earlier=(), **keys):
        """Returns the nodes. Several elect their primary, and a single one has no deadline."""
        nodes = self.cluster(count, "raft" if count > 1 else "static", start=False)
        for node in nodes:
            (node.directory / "worker").write_text(WORKER)
            (node.directory / "supervisord.conf").write_text(SUPERVISORD)
            node.application, node.unit = ["sh", "-c", f"cd {node.directory}; {application}"], None
            if self.is_exec:
                node.configure(exec=[*earlier, {"cmd": shlex.join(node.application).replace("$", "$$"),
                                                "if-primary": True, "restart-delay": "10ms", **keys}])
            if count > 1:
                node.config["lease"]["raft"]["election-timeout"] = "3s"
            self.addCleanup(self.end_unit, node)
        sandbox.command("chown", "-R", self.user, self.top)
        for node in start_all(nodes):
            self.start_unit(node)
        return nodes

    def start_unit(self, node):
        if not self.is_exec:
            as_user = [] if self.is_root else sandbox.without_capabilities(self.user)
            node.unit = node.spawn([*self.guard_prefix, *as_user, LITEFS, "run", "-if-primary", "-data", node.data,
                                    "--", *node.application])

    def end_unit(self, node):
        if node.unit and node.unit.poll() is None:
            send(signal.SIGTERM, self.own_processes(node)[0])
            node.unit.wait()

    def own_processes(self, node):
        """The guard, and the supervisor while the application runs."""
        found = filter(is_litefs, family((node.unit or node.process).pid))
        return [pid for pid in found if node.unit or b"--guard" in command_of(pid)][:2]

    def workers(self, node, *names):
        """Waits for them, and returns their pids. Each must have written the pid that it has for its neighbours."""
        def find(name):
            file = node.directory / f"{name}.pid"
            written = until(lambda: file.exists() and file.read_text()).strip()
            file.unlink()
            if not self.guard_prefix:
                return int(written)
            return until(lambda: [pid for pid in family(node.unit.pid) if inner_pid(pid) == written])[0]
        return [find(name) for name in names]

    def with_unseen_worker(self, earlier=()):
        """One worker starts while the supervisor is stopped, so it gets no lifeline."""
        node, = self.deploy(DAEMONS, earlier=earlier)
        workers = self.workers(node, "main", "session", "daemon")
        guard, supervisor = self.own_processes(node)
        until(lambda: set(map(os.getpgid, workers)) <= groups_with_lifeline(supervisor))
        freeze(supervisor)
        (node.directory / "go").touch()
        return node, guard, supervisor, workers + self.workers(node, "late")

    def with_managers(self, count):
        for program in "dumb-init", "supervisord":
            if not shutil.which(program):
                self.skipTest(f"{program} is not installed")
        nodes = self.deploy(MANAGERS, count)
        primary = primary_of(nodes)
        workers = self.workers(primary, "dumb-init", "supervised")
        self.assertEqual(len(set(map(os.getpgid, workers))), 2)
        until(lambda: set(map(os.getpgid, workers)) <= groups_with_lifeline(self.own_processes(primary)[1]))
        return nodes, primary, workers

    def until_ended(self, pids):
        until(lambda: not any(map(runs, pids)))

    def until_running_again(self, node):
        if node.unit and node.unit.poll() is not None:
            self.start_unit(node)
        self.workers(node, "main", "session", "daemon")


class Faults:
    def test_a_paused_machine_has_no_worker_when_the_next_primary_starts_its_own(self):
        nodes, primary, workers = self.with_managers(3)
        machine = {*family(primary.process.pid), *family((primary.unit or primary.process).pid)}
        self.addCleanup(send, signal.SIGCONT, *machine)
        send(signal.SIGSTOP, *machine)
        self.workers(primary_of([node for node in nodes if node is not primary]), "dumb-init", "supervised")
        self.assertFalse(any(map(runs, workers)))
        send(signal.SIGCONT, *machine)
        until(lambda: len(primary_of(nodes).status()["peers"]) == 2)
        make_primary(primary)
        self.workers(primary, "dumb-init", "supervised")
        self.assertFalse((self.top / "overlap").exists())

    def test_a_stopped_guard_ends_the_application_at_the_deadline(self):
        nodes = self.deploy(DAEMONS, 3)
        primary = primary_of(nodes)
        workers = self.workers(primary, "main", "session", "daemon")
        primary.freeze()
        send(signal.SIGSTOP, *self.own_processes(primary))
        (primary.directory / "go").touch()
        self.workers(primary_of([node for node in nodes if node is not primary]), "main", "session", "daemon")
        self.assertFalse(any(map(runs, workers)) or (self.top / "overlap").exists())
        until(lambda: not children(self.own_processes(primary)[0]))
        primary.process.send_signal(signal.SIGCONT)

    def test_the_kernel_ends_the_workers_when_every_process_of_litefs_is_killed(self):
        _, node, workers = self.with_managers(1)
        kill_at_once(*reversed(self.own_processes(node)), node.process.pid)
        node.end()
        self.until_ended(workers)
        if node.unit:
            node.unit.wait()
        node.start()
        self.start_unit(node)
        self.workers(node, "dumb-init", "supervised")

    def test_the_supervisor_ends_what_a_killed_guard_leaves(self):
        node, guard, supervisor, workers = self.with_unseen_worker()
        node.freeze()
        send(signal.SIGKILL, guard)
        self.until_ended([*workers, supervisor])
        node.process.send_signal(signal.SIGCONT)
        if node.unit:
            node.unit.wait()
        self.until_running_again(node)

    def test_a_stopped_guard_ends_what_a_killed_supervisor_leaves(self):
        node, guard, supervisor, workers = self.with_unseen_worker()
        send(signal.SIGSTOP, guard)
        send(signal.SIGKILL, supervisor)
        self.until_ended(workers)
        self.until_running_again(node)
        self.assertEqual(self.own_processes(node)[0], guard)
        self.assertFalse((self.top / "overlap").exists())

    def test_a_stopped_guard_ends_what_a_killed_node_leaves(self):
        node, guard, supervisor, workers = self.with_unseen_worker()
        send(signal.SIGSTOP, guard)
        node.kill()
        self.until_ended([*workers, supervisor])
        if self.is_exec:
            self.until_ended([guard])

    def test_a_restarted_application_does_not_meet_its_daemons(self):
        node, = self.deploy(DAEMONS)
        workers = self.workers(node, "main", "session", "daemon")
        send(signal.SIGKILL, workers[0])
        self.until_running_again(node)
        self.assertFalse(any(map(runs, workers)) or (self.top / "overlap").exists())


class ExecFaults(Faults):
    def background(self, name, **keys):
        """An earlier command that leaves a job."""
        return {"cmd": f"sh -c 'cd {self.top}/node0; sh worker {name} &'", **keys}

    def test_the_node_ends_what_the_guard_and_the_supervisor_leave_and_nothing_else(self):
        node, guard, supervisor, workers = self.with_unseen_worker([self.background("job")])
        job, = self.workers(node, "job")
        kill_at_once(supervisor, guard)
        self.until_ended(workers)
        self.until_running_again(node)
        self.assertTrue(runs(job))
        self.assertFalse((self.top / "overlap").exists())

    def test_a_restart_ends_the_daemons_of_the_command_but_not_the_job_of_an_earlier_one(self):
        node, = self.deploy(DAEMONS, earlier=[self.background("job", **{"if-primary": True})])
        job, *workers = self.workers(node, "job", "main", "session", "daemon")
        send(signal.SIGKILL, workers[0])
        self.until_running_again(node)
        self.assertTrue(runs(job))
        self.assertFalse(any(map(runs, workers)) or (self.top / "overlap").exists())


class ExecAsRoot(ExecFaults, Guarded):
    def test_a_signal_to_all_processes_leaves_the_application_its_time_to_stop(self):
        """That is how systemd stops a unit."""
        stop = "echo it stops; until rm go; do sleep 0.02; done 2> /dev/null; touch stopped; exit"
        node, = self.deploy(f"trap '{stop}' TERM; echo it runs; while :; do sleep 0.02; done", **{"stop-timeout": "1h"})
        node.until_logged("\nit runs")
        processes = self.own_processes(node)
        send(signal.SIGTERM, processes[0])
        node.until_logged("\nit stops")
        for pid in processes:
            send(signal.SIGTERM, pid)
            until(lambda pid=pid: not runs(pid) or "ShdPnd:\t" + "0" * 16 in Path(f"/proc/{pid}/status").read_text())
        (node.directory / "go").touch()
        node.end(signal.SIGTERM)
        self.assertTrue((node.directory / "stopped").exists())

    def test_a_handoff_waits_for_an_application_that_outlasts_a_lease(self):
        stop = "echo it stops; until rm go; do sleep 0.02; done 2> /dev/null; exit"
        nodes = self.deploy(f"trap '{stop}' TERM; echo it runs; while :; do sleep 0.02; done", 3,
                            **{"stop-timeout": "1h"})
        primary = primary_of(nodes)
        for node in nodes:
            self.addCleanup((node.directory / "go").touch)
        primary.until_logged("\nit runs")
        until(lambda: len(primary.status()["peers"]) == 2)
        handoff = primary.spawn([LITEFS, "handoff"], cwd=primary.directory)
        primary.until_logged("\nit stops")
        time.sleep(6)  # longer than the lease, and the time that the node allows for a kill
        (primary.directory / "go").touch()
        self.assertEqual(handoff.wait(), 0)


class ExecAsUser(ExecFaults, Guarded):
    is_root = False


class RunAsUser(Faults, Guarded):
    is_root, is_exec = False, False

    def test_a_program_that_was_started_before_the_guard_is_left_alone(self):
        self.guard_prefix = ["sh", "-c", 'sleep 1h & exec "$@"', "sh"]
        node, = self.deploy("echo it runs; exec sleep 1h")
        node.until_logged("\nit runs")
        earlier, = (pid for pid in children(node.unit.pid) if not is_litefs(pid))
        self.addCleanup(send, signal.SIGKILL, earlier)
        self.end_unit(node)
        self.assertTrue(runs(earlier))
        self.assertFalse(node.logged("outlives SIGKILL"))


class RunAsFirstProcess(Faults, Guarded):
    """/proc stays that of the outer PID namespace, whose numbers are not the guard's."""

    is_root, is_exec, guard_prefix = False, False, ["unshare", "--pid", "--fork"]


class Cgroup(Guarded):
    is_exec = False

    def setUp(self):
        super().setUp()
        if not self.cgroup or not (self.cgroup / "cgroup.kill").exists():
            self.skipTest("no cgroup can be made")

    def test_the_next_guard_ends_what_two_killed_processes_have_left(self):
        node, guard, supervisor, workers = self.with_unseen_worker()
        cgroup = cgroup_of(workers[-1])
        self.assertEqual(cgroup.parent, self.cgroup)
        kill_at_once(supervisor, guard)
        node.unit.wait()
        node.stop()
        self.start_unit(node)
        self.until_ended(workers)
        until(lambda: not cgroup.exists())

    def test_a_worker_that_the_guard_may_not_signal_ends(self):
        self.guard_prefix = ["setpriv", "--bounding-set=-kill"]
        node, = self.deploy("setsid setpriv --reuid=65534 sh -c 'echo it runs; exec sleep 1h' & wait")
        node.until_logged("\nit runs")
        application = family(self.own_processes(node)[1])
        node.stop()
        self.until_ended(application)

    def test_cgroups_that_the_application_has_made_are_removed(self):
        node, = self.deploy(DAEMONS)
        worker, = self.workers(node, "daemon")
        cgroup = cgroup_of(worker)
        (cgroup / "a/b").mkdir(parents=True)
        (cgroup / "a/b/cgroup.procs").write_text(str(worker))
        self.end_unit(node)
        self.assertFalse(runs(worker) or cgroup.exists())

    def test_the_application_keeps_its_limit_of_open_files(self):
        self.guard_prefix = ["prlimit", "--nofile=777:"]
        node, = self.deploy("echo it runs; exec sleep 1h")
        node.until_logged("\nit runs")
        application, = children(self.own_processes(node)[1])
        self.assertEqual(resource.prlimit(application, resource.RLIMIT_NOFILE)[0], 777)

    def test_the_application_stays_in_a_cgroup_whose_limit_it_may_read(self):
        """Few machines give a test the controllers, so a file is mounted over one that the guard reads."""
        (self.top / "controllers").write_text("memory\n")
        sandbox.command("mount", "--bind", self.top / "controllers", self.cgroup / "cgroup.subtree_control")
        self.addCleanup(subprocess.run, ["umount", self.cgroup / "cgroup.subtree_control"])
        node, = self.deploy(DAEMONS)
        self.assertEqual(cgroup_of(*self.workers(node, "main")), self.cgroup)


class Protocol(Guarded):
    """The test stands at the node's end of the socket (lib/node/core/standby_protocol.h)."""

    def begin(self, freeze_ms=3_600_000, ahead_s=0):
        """The node's clock is so much ahead of the guard's. Without `freeze_ms` it speaks as a node of 0.3.0."""
        self.place = node = self.node()
        self.ahead_s = ahead_s
        (node.directory / "worker").write_text(WORKER)
        listener = self.enterContext(socket.socket(socket.AF_UNIX))
        with contextlib.chdir(node.directory):
            listener.bind("standby.sock")
        listener.listen()
        sandbox.command("chown", "-R", self.user, self.top)
        as_user = [] if self.is_root else sandbox.without_capabilities(self.user)
        self.guard = node.spawn([*as_user, LITEFS, "run", "-if-primary", "-stop-timeout", "1h", "-data", node.directory,
                                 "--", "sh", "-c", "trap '' TERM; " + DAEMONS], cwd=node.directory)
        self.addCleanup(self.guard.wait)
        self.addCleanup(self.guard.terminate)
        self.line = self.enterContext(listener.accept()[0])
        self.lines = self.enterContext(self.line.makefile())
        if freeze_ms:
            self.line.sendall(f"{self.lines.readline().strip()} {self.now_ms()}\nfreeze {freeze_ms} 1\n".encode())
        self.run_for(3600)
        self.pids = self.workers(node, "main", "session", "daemon")

    def now_ms(self):
        return int((time.clock_gettime(time.CLOCK_BOOTTIME) + self.ahead_s) * 1000)

    def run_for(self, seconds):
        deadline = self.now_ms() + int(seconds * 1000)
        self.line.sendall(b"run %d\n" % deadline)
        return deadline

    def let_freeze(self):
        self.assertIn(f"frozen {self.run_for(0)}\n", self.lines)
        until(lambda: all(map(is_halted, self.pids)))

    def assert_ended_at_hang_up(self):
        self.lines.read()
        self.assertEqual([state_of(pid) for pid in self.pids], [None] * 3)

    def test_a_dead_nodes_guard_hangs_up_after_the_applications_end_and_before_the_deadline(self):
        self.begin()
        self.line.shutdown(socket.SHUT_WR)
        self.assert_ended_at_hang_up()

    def test_a_frozen_application_does_not_run_again_after_its_nodes_death(self):
        self.begin()
        self.let_freeze()
        (self.place.directory / "go").touch()
        self.line.sendall(b"stop %d\n" % (self.now_ms() + 3_600_000))
        self.line.shutdown(socket.SHUT_WR)
        self.assert_ended_at_hang_up()
        self.assertTrue((self.place.directory / "go").exists())

    def test_a_later_deadline_thaws_whatever_the_nodes_clock_shows(self):
        self.begin(ahead_s=100_000)
        for _ in range(2):
            self.let_freeze()
            self.run_for(3600)
            until(lambda: not any(map(is_halted, self.pids)))
        (self.place.directory / "go").touch()
        self.workers(self.place, "late")
        self.assertTrue(all(map(runs, self.pids)))

    def test_a_freeze_does_not_last(self):
        self.begin(freeze_ms=300)
        self.run_for(0)
        self.assert_ended_at_hang_up()

    def test_a_node_that_offers_no_freeze_has_its_application_killed(self):
        self.begin(freeze_ms=None)
        self.run_for(0)
        self.assert_ended_at_hang_up()

    def test_the_kernel_stops_the_application_of_a_guard_that_cannot_run(self):
        self.begin()
        supervisor, backstop = children(self.guard.pid)
        until(lambda: set(map(os.getpgid, self.pids)) <= groups_with_lifeline(supervisor))
        libc = ctypes.CDLL(None)
        for request in PTRACE_SEIZE, PTRACE_INTERRUPT:  # SIGCONT does not end this stop
            self.assertEqual(libc.ptrace(request, self.guard.pid, None, None), 0)
        os.waitpid(self.guard.pid, 0)
        send(signal.SIGKILL, backstop)  # as its timer does
        until(lambda: all(state_of(pid) == "T" for pid in self.pids))
        libc.ptrace(PTRACE_DETACH, self.guard.pid, None, None)
        until(lambda: all(state_of(pid) == "S" for pid in self.pids))


class ProtocolAsUser(Protocol):
    is_root = False

    def test_a_process_that_is_continued_again_and_again_is_killed(self):
        self.begin()
        self.let_freeze()
        while runs(self.pids[0]):
            send(signal.SIGCONT, self.pids[0])
            until(lambda: is_halted(self.pids[0]))
            time.sleep(0.2)  # for the guard to see it stopped
        self.assert_ended_at_hang_up()


class PausedMachine(Guarded):
    def test_the_application_goes_on_after_a_pause_that_outlasts_the_lease(self):
        if not self.cgroup or not (self.cgroup / "cgroup.kill").exists():
            self.skipTest("no cgroup can be made")
        machine = self.cgroup / "machine"
        machine.mkdir()
        self.addCleanup(machine.rmdir)
        self.addCleanup(until, lambda: "populated 0" in (machine / "cgroup.events").read_text())
        node, = self.cluster(1, "raft", start=False, application={"freeze-timeout": "1h"})
        node.config["lease"]["raft"]["election-timeout"] = "3s"
        node.prefix = ["sh", "-c", f'echo 0 > {machine}/cgroup.procs; exec "$@"', "sh"]
        (node.directory / "worker").write_text(WORKER)
        node.configure(exec=[{"cmd": shlex.join(["sh", "-c", f"cd {node.directory}; {DAEMONS}"]), "if-primary": True}])
        node.unit = None
        workers = self.workers(node.start(), "main", "session", "daemon")
        backstop = children(self.own_processes(node)[0])[1]
        (machine / "cgroup.freeze").write_text("1")
        self.addCleanup((machine / "cgroup.freeze").write_text, "0")
        self.until_ended([backstop])
        (node.directory / "go").touch()
        (machine / "cgroup.freeze").write_text("0")
        self.workers(node, "late")
        node.until_logged("the application goes on")
        self.assertTrue(all(map(runs, workers)))


class TimeNamespace(Guarded):
    is_exec = False

    def test_a_guard_whose_clock_is_behind_its_nodes_meets_the_deadline(self):
        if subprocess.run(["unshare", "--time", "--fork", "true"]).returncode != 0:
            self.skipTest("no time namespace can be made")
        node, = self.cluster(1, "raft", start=False)
        node.prefix = ["unshare", "--time", "--boottime", "100000"]
        (node.directory / "worker").write_text(WORKER)
        node.application, node.unit = ["sh", "-c", f"cd {node.directory}; exec sh worker main"], None
        self.addCleanup(self.end_unit, node)
        self.start_unit(node.start())
        worker, = self.workers(node, "main")
        node.freeze()
        until(lambda: is_halted(worker))
        node.process.send_signal(signal.SIGCONT)


main()
