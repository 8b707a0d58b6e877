"""One line moves an application, and the node says what it does not cover."""

import contextlib
import http.client
import os
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

import yaml

from support.case import main
from support.cluster import patient, primary_of
from support.file_tree import tree_of
from support.files import FilesCase, lost_files
from support.node import CREATE, LITEFS, TOP, insert, new_port, request, until
from support.sandbox import command

APP = [sys.executable, str(Path(__file__).with_name("app.py").resolve())]


def ask(port, path, body=None):
    """The response's bytes; None unless it is a success."""
    with contextlib.suppress(OSError, http.client.HTTPException):
        response = request(port, path, "GET" if body is None else "POST", body)
        return response.body if response.status == 200 else None


def upload(port, path, body):
    until(lambda: ask(port, path, body) is not None)


def post_when_listening(port):
    """The response to a write; None if the application has not got the write."""
    response = request(port, "/file", "POST", b"")
    return None if "takes no connection" in response.text or response.status == 503 else response


class MovingCase(FilesCase):
    def existing(self):
        """An application's directory."""
        directory = self.top / "site"
        (directory / "data").mkdir(parents=True)
        (directory / "uploads").mkdir()
        (directory / "log").mkdir()
        shutil.copy(self.plain_file(CREATE, insert("old")), directory / "data/app.db")
        shutil.copy(self.plain_file(CREATE), directory / "uploads/theirs.db")
        (directory / "old").write_text("old")
        (directory / "media").symlink_to("/usr")
        return directory

    def init(self, *words):
        """Returns what `litefs init` has said, and the nodes of its trial."""
        self.front, target = new_port(), new_port()
        ports = [new_port() for _ in range(5)][2:]
        done = self.command("init", *(f"localhost:{port}" for port in ports), "-dir", "trial",
                            "-listen", self.front + 10_000, "-target", target,
                            *[str(target) if word == "PORT" else word for word in words])
        self.assertEqual(done.returncode, 0, done.stderr)
        nodes = [self.node().adopt(self.top / f"trial/node{number}/litefs.yml") for number in (1, 2, 3)]
        for number, node in enumerate(nodes):
            node.directory, node.front = node.config_file.parent, self.front + 10_000 + number
        return done.stdout, nodes


class Cluster(MovingCase):
    def start_patient(self, nodes):
        """So that a busy machine neither causes an election nor fails a confirmation."""
        for node in nodes:
            node.config = yaml.safe_load(node.config_file.read_text())
        for node in patient(nodes):
            node.configure(durability={"timeout": "10m"}).start(wait=False)

    def test_programs_that_keep_their_journals_go_on_through_a_failover(self):
        (site := self.top / "site").mkdir()
        modes = {"[t].db": "PRAGMA journal_mode=TRUNCATE", "p$x.db": "PRAGMA journal_mode=PERSIST"}
        for name, choose in modes.items():
            command("sqlite3", site / name, choose, CREATE, insert(1))
        said, nodes = self.init("-app-dir", site, "--", *APP, "$LITEFS_DB_DIR", "PORT", "$LITEFS_DB_DIR/app.db")
        self.assertIn("copied as ordinary files:\n" + "".join(f"    {site / name}\n" for name in modes), said)
        self.start_patient(nodes)
        for node in nodes:
            until(lambda: node.is_ready() and sum(one["in_sync"] for one in node.status()["lease"]["members"]) == 3)
        for row in 2, 3:
            primary = primary_of(nodes)
            directory = site if primary.directory.name == "node1" else primary.directory / "app"
            for name, choose in modes.items():
                command("sqlite3", directory / name, choose, insert(row))
                self.assertEqual(self.rows_in(directory / name), list(range(1, row + 1)))
            self.sync(primary)
            self.assertFalse(set(modes) & set(primary.names()))
            primary.kill()

    def test_programs_that_choose_their_modes_have_each_response_confirmed_through_failovers(self):
        (site := self.top / "site").mkdir()
        shell = Path(__file__).with_name("shell.py").resolve()
        choices = ["journal_mode=DELETE", "journal_mode=TRUNCATE", "journal_mode=MEMORY", "locking_mode=EXCLUSIVE"]
        _, nodes = self.init("-app-dir", site, "--", sys.executable, shell, "PORT")
        self.start_patient(nodes)

        def post(script):
            """Waits for the application, but does not send the script twice."""
            front = primary_of(nodes).front
            upload(front, "/", "true")
            self.assertEqual(request(front, "/", "POST", f'cd "$LITEFS_DB_DIR"; {script}').status, 200, script)

        def post_to_each(statement):
            for number, choice in enumerate(choices):
                post(f"sqlite3 -bail {number}.db 'PRAGMA {choice}' '{statement}'")

        post_to_each(CREATE)
        for row in 1, 2:
            until(lambda: sum(one["in_sync"] for one in primary_of(nodes).status()["lease"]["members"]) == 3)
            post_to_each(insert(row))
            (former := primary_of(nodes)).kill()
            for number in range(len(choices)):
                post(f'test "$(sqlite3 {number}.db "SELECT max(x) FROM t")" = {row}')
            former.start()

    def test_an_existing_application_outlives_its_machine_and_all_disks(self):
        site = self.existing()
        theirs = (site / "uploads/theirs.db").read_bytes()
        said, nodes = self.init("-app-dir", site, "-exclude", "log", "-backup", self.url, "--",
                                *APP, "$LITEFS_DB_DIR", "PORT", "$LITEFS_DB_DIR/data/app.db")
        for part in (f"databases:\n    {site}/data/app.db\n", f"{site}/uploads/theirs.db", f"{site}/log (excluded)",
                     "/usr (only the link", "sets another journal_mode", "begins with the data of node1"):
            self.assertIn(part, said)
        (nodes[1].directory / "app").mkdir()
        (nodes[1].directory / "app/old").write_text("a package's default")
        for node in reversed(nodes):
            node.start(wait=False)

        def assert_whole(node, names):
            self.assertEqual(until(lambda: ask(node.front, "/")), " ".join(names).encode())
            paths = [f"/{name}" for name in [*names, "uploads/theirs.db"]]
            self.assertEqual([until(lambda path=path: ask(node.front, path)) for path in paths],
                             [*map(str.encode, names), theirs])

        names = ["old"]
        for turn in range(3):
            names.append(f"uploads/{turn}")
            upload(nodes[turn].front, "/" + names[-1], names[-1].encode())
            primary = primary_of(nodes)
            primary.kill()
            assert_whole(primary_of(nodes), names)
            primary.start()
        self.assertEqual(lost_files(nodes[1]), {"old": b"a package's default"})
        until(lambda: primary_of(nodes).litefs("backup", "sync").returncode == 0)
        for node in nodes:
            node.kill()
        for directory in site, *(node.data for node in nodes), *(node.directory / "app" for node in nodes[1:]):
            until(lambda directory=directory: shutil.rmtree(directory, ignore_errors=True) or not directory.exists())
        for node in nodes:
            node.start(wait=False)
        assert_whole(nodes[0], names)

    def test_empty_folders_beside_a_database_reach_all_nodes(self):
        (site := self.top / "site").mkdir()
        (site / "uploads").mkdir()
        shutil.copy(self.plain_file(CREATE), site / "app.db")
        _, nodes = self.init("-app-dir", site, "--", "sleep", "infinity")
        for node in nodes:
            node.start(wait=False)
        until(lambda: all((node.directory / "app/uploads").is_dir() for node in nodes[1:]))
        self.assertTrue((site / "uploads").is_dir())

    def test_the_unit_runs_the_application_as_the_owner_of_its_directory(self):
        site = self.existing()
        os.chown(site, 65534, 65534)
        done = self.command("init", "db1", "db2", "db3", "-app-dir", site, "--", "sleep", "infinity")
        self.assertIn("systemctl enable --now --no-block /etc/litefs-app.service", done.stdout)
        unit = (self.top / "db2/litefs-app.service").read_text()
        self.assertIn("User=nobody\n", unit)
        self.assertIn(f'cmd: "{shutil.which("sleep")} infinity"', (self.top / "db2/litefs.yml").read_text())
        if shutil.which("systemd-analyze"):
            path = self.top / "db2/litefs-app.service"
            checked = subprocess.run(["systemd-analyze", "verify", path], capture_output=True)
            self.assertEqual(checked.returncode, 0, checked.stderr)

    def test_the_unit_takes_neither_user_nor_group_from_root_if_another_user_writes(self):
        def rights(*flags):
            shutil.rmtree(self.top / "out", ignore_errors=True)
            done = subprocess.run([LITEFS, "init", "db1", "db2", "db3", "-dir", self.top / "out", "-app-dir", site,
                                   *flags, "--", "/bin/echo", "", "last"], capture_output=True, text=True)
            if done.returncode:
                return done.stderr
            self.assertIn("/bin/echo '' last", (self.top / "out/db1/litefs.yml").read_text())
            unit = (self.top / "out/db1/litefs-app.service").read_text()
            return [line.split("=")[1] for line in unit.splitlines() if line.startswith(("User=", "Group="))]

        site = self.existing()
        self.assertEqual(rights(), ["litefs", "litefs"])  # root has it all
        site.chmod(0o775)
        os.chown(site, 0, 65534)
        self.assertIn("name the application's user with -user", rights())
        self.assertIn("is not USER", rights("-user", "a\nb"))
        self.assertEqual([rights("-user", user) for user in ("root", "app:web")], [["root", "root"], ["app", "web"]])
        os.chown(site / "data/app.db", 65534, 0)
        for owner in (0, 65534), (65534, 0):
            os.chown(site, *owner)
            self.assertEqual(rights(), ["nobody", "nogroup"])


class Containers(MovingCase):
    def container(self, directory, *flags):
        node = self.node()
        node.files, node.data, node.port = directory, directory / ".litefs", new_port()
        words = flags or ("-app-dir", directory)
        node.command = lambda _: [node.program, "replicate", *map(str, words), self.url, "--", *APP, directory,
                                  str(node.port), directory / "data/app.db"]
        node.environment["LITEFS_ENVIRONMENT"] = "production"
        (directory / "data").mkdir(parents=True, exist_ok=True)
        node.start(wait=False)
        until(lambda: ask(node.port, "/") is not None)
        return node

    def test_a_new_container_has_everything_and_keeps_what_its_image_brings(self):
        old = self.container(self.existing())
        upload(old.port, "/last", b"1")
        (old.files / "uploads/theirs.db").rename(self.top / "sample")
        old.stop()
        (self.top / "new/uploads").mkdir(parents=True)
        (self.top / "sample").rename(self.top / "new/uploads/theirs.db")
        (self.top / "new/plugin").write_text("of the image")
        new = self.container(self.top / "new")
        self.assertEqual([ask(new.port, path) for path in ("/", "/old", "/last")], [b"last old", b"old", b"1"])
        new.stop()
        self.assertIn("plugin", self.command("files", "list", "-from", self.url).stdout)
        self.assertEqual(list(lost_files(new)), ["uploads/theirs.db"])  # the user has removed it

    def test_an_application_that_restores_itself_by_moving_everything_aside(self):
        directory, snapshot = self.top / "app", self.top / "snapshot"
        directory.mkdir(), snapshot.mkdir()

        def life(script, *flags):
            ended = self.command("replicate", "-app-dir", directory, *flags, self.url, "--", "bash", "-ec",
                                 f"cd {directory}; {script}")
            self.assertEqual(ended.returncode, 0, ended.stderr)
            return ended.stdout

        shutil.copy(self.plain_file(CREATE, insert(1), insert(2)), snapshot / "app.db")
        (snapshot / "old").write_text("1")
        life(f"sqlite3 app.db '{CREATE}; {insert(7)}'; echo 2 > new")
        life(f"mkdir ../aside; shopt -s dotglob; mv * ../aside; cp {snapshot}/* .; "
             f"sqlite3 app.db '{insert(3)}'; :> last")
        shutil.rmtree(directory), directory.mkdir()
        self.assertEqual(life("ls | grep -v app.db").split()[-2:], ["last", "old"])
        self.assertEqual((self.rows_in(directory / "app.db"), (directory / "new").exists()), ([1, 2, 3], False))
        life(f"mkdir ../reset; shopt -s dotglob; mv * ../reset; cp {snapshot}/app.db .")
        self.assertEqual(life("ls -I 'app.db*'; echo end").split(), ["end"])

    def test_both_containers_of_a_deploy_take_uploads(self):
        old = self.container(self.existing())
        upload(old.port, "/a", b"a")
        until(lambda: "\n" in self.command("files", "list", "-from", self.url, "a").stdout)
        new = self.container(self.top / "new")
        for node, name in (new, "b"), (old, "c"), (new, "d"):
            upload(node.port, "/" + name, name.encode())
        (old.files / "without a row").write_text("e")
        old.stop()
        until(lambda: self.content(new, "without a row"))
        self.assertEqual([self.content(new, name) for name in "abcd"], [b"a", b"b", b"c", b"d"])
        self.assertEqual((lost_files(old), lost_files(new)), ({}, {}))

    def test_files_beside_a_named_database(self):
        site = self.existing()
        node = self.container(site, "-files", site, site / "data/app.db")
        upload(node.port, "/last", b"1")
        node.stop()
        expected = tree_of(site, skips=lambda path: b"app.db" in path)
        shutil.rmtree(site)
        self.assertIn("files.dir", self.command("replicate", site / "data/app.db", self.url, "--", "true").stderr)
        node = self.container(site, "-files", site, site / "data/app.db")
        self.assertEqual(tree_of(site, skips=lambda path: b"app.db" in path), expected)
        self.assertEqual(ask(node.port, "/"), b"last old")


class Coverage(MovingCase):
    def assert_told(self, nodes, text):
        def told():
            ask(nodes[0].front, "/file", b"")
            primary = primary_of(nodes)
            return text in primary.status()["lease"]["can_lose"] and primary

        primary = until(told)
        self.assertIn(text, primary.output("status"))
        doctor = primary.litefs("doctor")
        self.assertTrue(doctor.returncode != 0 and text in " ".join(doctor.stdout.split()), doctor.stdout)
        self.assertNotIn("loses no acknowledged write", doctor.stdout)
        until(lambda: primary.logged(text))

    def test_a_database_outside_is_named(self):
        _, nodes = self.init("--", "env", "KEEP=1", *APP, self.top / "up", "PORT", self.top / "notes.db")
        for node in nodes:
            node.start(wait=False)
        self.assert_told(nodes, str(self.top / "notes.db"))

    def app_behind_proxy(self, *command):
        """A node with an empty backup that is not started yet. PORT in the command stands for the target."""
        target = new_port()
        node = self.behind_proxy(*(target if word == "PORT" else word for word in command), target=target)
        node.front = int(node.config["proxy"]["addr"].split(":")[1])
        shutil.rmtree(self.store, ignore_errors=True)
        return node

    def test_the_first_write_to_a_database_outside_is_refused(self):
        # The library reports a brief connection, and a look at the descriptors finds one that stays open.
        for number, variables in enumerate([[], ["-u", "LD_PRELOAD", "KEEP=1"]]):
            path = self.top / f"outside{number}.db"
            node = self.app_behind_proxy("env", *variables, *APP, self.top / "up", "PORT", path).start()
            for _ in range(3):
                response = until(lambda: post_when_listening(node.front))
                self.assertEqual(response.status, 502)
                self.assertIn("-app-dir", response.text)
                self.assertNotIn(str(self.top), response.text)
            self.assertEqual(ask(node.front, "/"), b"file")
            self.assertRegex(node.log.read_text(), f"failed a request.*{path}.*-app-dir")
            until(lambda: "the proxy refuses all writes" in node.status()["lease"]["can_lose"])
            self.assertIn("-app-dir", node.output("status"))
            node.stop()

    def test_a_local_database_does_not_keep_a_write_from_creating_a_replicated_one(self):
        cache = self.plain_file(CREATE)
        node = self.app_behind_proxy("sh", "-c", f'exec 3<>{cache} "$@"', "-", "env", "LAZY=1", *APP, self.top / "up",
                                     "PORT", "$$LITEFS_DB_DIR/app.db").start()
        self.assertEqual(until(lambda: post_when_listening(node.front)).status, 200)
        until(lambda: node.status()["uncovered"]["databases"] == [str(cache)])
        self.assertEqual(post_when_listening(node.front).status, 200)

    def test_writes_to_a_database_that_is_meant_to_be_local_are_acknowledged(self):
        path = self.top / "local.db"
        node = self.app_behind_proxy(*APP, self.top / "up", "PORT", path)
        node.configure(application={"local-databases": [str(path)]}).start()
        self.assertEqual(until(lambda: post_when_listening(node.front)).status, 200)

    def test_writes_without_any_database(self):
        _, nodes = self.init("--", *APP, self.top / "up", "PORT")
        for node in nodes:
            node.start(wait=False)
        self.assert_told(nodes, "no database is replicated")

    def test_files_outside_are_named_with_the_line_that_adds_them(self):
        site, outside = self.existing(), self.top / "spool"
        _, nodes = self.init("-app-dir", site, "--", *APP, outside, "PORT")
        for node in nodes:
            node.start(wait=False)

        def remedy():
            upload(nodes[0].front, "/file", b"content")
            return primary_of(nodes).status()["uncovered"]["remedy"]

        self.assertRegex(until(remedy), rf'files\.dir: \["[^"]+", ?"{outside}"\]')
        self.assert_told(nodes, str(outside))

    def test_only_files_that_are_kept_count_as_outside(self):
        names = "uploads/2027/01/a", "open/store", "cache/a", "run/app.pid", "run/app.log", "local/a", "gone/a"
        for name in *names, "app/a":
            (self.top / name).parent.mkdir(parents=True, exist_ok=True)
        writes = "; ".join(f"echo 1 > {name}" for name in names if name != "open/store")
        # The library sees the shell's writes, and only a look at the descriptors finds those of the last program.
        script = (f"cd {self.top}; {writes}; rm -r gone; echo 1 > app/a; "
                  "exec env -u LD_PRELOAD sh -c \"exec 7> open/store; echo 1 >&7; exec sleep infinity\"")
        node = self.node(application={"local-files": [str(self.top / "local")]}, exec=f"sh -c '{script}'")
        node.use("serve").configure(files={"dir": str(self.top / "app")}).start()
        expected = [str(self.top / "open"), str(self.top / "uploads")]
        until(lambda: node.status()["uncovered"]["directories"] == expected)

    def test_the_log_names_a_cache_outside_that_has_lasting_files(self):
        (cache := self.top / "site/cache").mkdir(parents=True)
        (cache / "old").write_text("1")
        os.utime(cache / "old", (1000, 1000))
        node = self.node(exec=f"sh -c 'exec 7> {cache}/new; exec sleep infinity'").use("serve")
        self.with_files(node).start().until_logged(f"directory={cache} ")

    def test_files_outside_that_the_library_does_not_see(self):
        root, layers = self.top / "root", self.top / "layers"
        root.mkdir()
        layers.mkdir()
        command("mount", "-t", "tmpfs", "none", layers)
        self.addCleanup(command, "umount", "-l", layers)
        for name in "image/srv/attachments", "image/srv/once", "image/srv/backup", "changes", "work":
            (layers / name).mkdir(parents=True)
        for name in "bin", "lib", "lib64":
            (layers / "image" / name).symlink_to(f"usr/{name}")
        command("chown", "-R", "nobody", layers / "image/srv")
        # The node gets a container's root. A sanitizer reads its suppressions in TOP.
        shared = *Path("/usr").glob("lib*"), "/usr/bin", "/dev", "/proc", self.top, TOP
        binds = "; ".join(f"mount --mkdir --bind {path} {root}{path}" for path in shared)
        enter = (f"mount -t overlay none {root} -o lowerdir={layers}/image,upperdir={layers}/changes,"
                 f"workdir={layers}/work; {binds}; cp {LITEFS} {root}/litefs; shift; exec chroot {root} /litefs \"$@\"")
        (layers / "image/app").write_text("""
            cd /srv; touch backup/format; sleep 2; echo 1 > once/a
            for n in $(seq 999); do
                echo 1 > app.log.$n; echo 1 > backup/$n; mkdir attachments/$n; echo 1 > attachments/$n/a; sleep 1
            done""")
        node = self.node(exec="env -u LD_PRELOAD setpriv --reuid 65534 sh /app").use("serve")
        node.prefix = ["unshare", "--mount", "sh", "-ec", enter, "-"]
        self.with_files(node).start()
        self.assertEqual(until(lambda: node.status()["uncovered"]["directories"]), ["/srv/attachments"])

    def test_a_database_outside_that_is_open_only_for_a_moment(self):
        path = self.plain_file(CREATE)
        node = self.node(exec=f"sh -c 'sqlite3 {path} \"{insert(1)}\"; exec sleep infinity'").use("serve")
        self.with_files(node).start()
        self.assertEqual(until(lambda: node.status()["uncovered"]["databases"]), [str(path)])

    def behind_proxy(self, *command, target):
        node = self.node(exec=shlex.join(map(str, command))).use("serve")
        return node.configure(proxy={"addr": f"127.0.0.1:{new_port()}", "target": f"127.0.0.1:{target}", "db": "*"},
                              durability={"level": "backup"}, backup={"url": self.url})

    def test_a_port_that_bypasses_the_proxy_is_named(self):
        target, local, public = new_port(), new_port(), new_port()
        listens = ("import signal, socket; held = [socket.create_server(each) for each in "
                   f"[('', {target}), ('127.0.0.1', {local}), ('', {public})]]; signal.pause()")
        node = self.behind_proxy(sys.executable, "-c", listens, target=target).start(wait=False)
        node.until_logged(f'past the proxy, so a failover can lose their last writes by="port {public}"')
        told = f"It can lose the last writes that bypass the proxy by port {public}."
        self.assertIn(told, node.status()["lease"]["can_lose"])
        self.assertIn(told, " ".join(node.litefs("doctor").stdout.split()))

    def test_ssh_keys_that_run_the_application_are_named_until_they_wait(self):
        keys, users, program = self.top / "home/.ssh/authorized_keys", self.top / "passwd", shutil.which("sleep")
        keys.parent.mkdir(parents=True)
        keys.write_text(f'command="{program} serv key-1",no-pty ssh-ed25519 AAAA\n')
        users.write_text(f"root:x:0:0::{self.top}/home:/bin/sh\n")
        node = self.behind_proxy(program, "infinity", target=new_port())
        node.prefix = ["unshare", "--mount", "sh", "-ec", f'mount --bind {users} /etc/passwd; exec "$@"', "-"]
        node.start(wait=False).until_logged("their last writes by=SSH")
        self.assertIn("bypass the proxy by SSH", node.status()["lease"]["can_lose"])
        keys.write_text(f'command="{LITEFS} run -sync -hold-output -- {program} serv key-1" ssh-ed25519 AAAA\n')
        until(lambda: "SSH" not in node.status()["lease"]["can_lose"])

    def test_a_database_that_is_meant_to_be_local(self):
        paths = [self.plain_file(CREATE), self.plain_file(CREATE)]
        holds = f"sh -c 'exec sleep infinity 3<>{paths[0]} 4<>{paths[1]} 5<{self.plain_file(CREATE)}'"
        node = self.node(application={"local-databases": [str(paths[0])]}, exec=holds).start()
        self.assertEqual(until(lambda: node.status()["uncovered"]["databases"]), [str(paths[1])])
        paths[1].unlink()
        until(lambda: not node.status()["uncovered"]["databases"])


main()
