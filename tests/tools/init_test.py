"""`litefs init`: what it writes starts as it is, and it never replaces a file."""

import contextlib
import json
import os
import re
import shlex
import sqlite3
import subprocess
import sys

from support.case import Case, main
from support.cluster import primary_of
from support.node import LITEFS, TOP, request, until
from support.proxied import listens
from support.secured import credential_of, new_secret


class Init(Case):
    def init(self, *words, **variables):
        return subprocess.run([LITEFS, "init", *words], cwd=self.top, capture_output=True, text=True,
                              env=os.environ | variables)

    def start_as_told(self, *words):
        """Runs the commands that init prints."""
        done = self.init(*words)
        self.assertEqual((done.returncode, done.stderr), (0, ""))
        nodes = []
        for line in re.findall(r"(?m)^  litefs ((?:mount|serve) .*)", done.stdout):
            command, _, config = shlex.split(line)
            node = self.node().use(command).adopt(self.top / config)
            secret = node.config_file.with_suffix(".secret")
            self.assertEqual(secret.stat().st_mode & 0o777, 0o600)
            self.assertNotIn(secret.read_text().strip(), done.stdout + node.config_file.read_text())
            nodes.append(node.start(wait=False))
        self.assertIn(str(nodes[0].mount), done.stdout)
        until(lambda: all(node.is_ready() for node in nodes))
        return nodes

    def test_one_node_runs_and_lets_no_stranger_in(self):
        node, = self.start_as_told("-dir", "a $HOME \"b' #\\é/c")
        node.sql("app.db", "CREATE TABLE t(x)")
        until(lambda: "app.db" in node.litefs("list", "-config", node.config_file).stdout)
        stranger = node.litefs("list", "-url", "http://127.0.0.1:20202")
        self.assertEqual((stranger.returncode, stranger.stdout), (1, ""))
        self.assertNotIn("warning", node.litefs("config", "check", node.config_file).stdout)

    def test_no_mount_is_assumed_but_the_configuration_works_with_one(self):
        self.assertNotIn("mount", self.init().stdout)
        node = self.node().adopt(self.top / "litefs.yml").start()
        self.assertEqual(node.status()["mount"], str(self.top / "litefs-mount"))
        self.assertEqual(self.init("-dir", "other", "-mount", "-serve").returncode, 2)

    def test_the_checks_look_for_a_mount_only_if_it_is_asked_for(self):
        node = self.node()
        mount = node.config.pop("fuse")
        node.write_config()
        self.assertNotIn("mount", node.output("config", "check"))
        self.assertIn("needs no mount", node.litefs("doctor").stdout)
        self.assertIn("mounts /litefs", node.output("config", "check", "-mount"))
        node.configure(fuse=mount).write_config()
        self.assertIn(f"mounts {node.mount}", node.output("config", "check"))
        self.assertIn("mount point", node.litefs("doctor").stdout)

    def check_trial(self, *words):
        nodes = self.start_as_told(*words)
        self.assertEqual(len(nodes), 3)
        source = self.top / "source.db"
        with contextlib.closing(sqlite3.connect(source)) as connection:
            connection.execute("CREATE TABLE t(x)")

        def is_written():
            """A loaded machine may elect another primary at any time."""
            primary = primary_of(nodes)
            return primary.litefs("import", "-config", primary.config_file, source, "app.db").returncode == 0
        until(is_written)
        for node in nodes:
            until(lambda: node.litefs("position", "-config", node.config_file, "app.db").returncode == 0)
        self.assertNotIn("durability", nodes[0].config_file.read_text())
        return nodes[0].status()["lease"]["durability"]

    def test_three_mounts_on_one_machine_form_a_cluster(self):
        self.assertIn("quorum, durable=true", self.check_trial("-mount", "localhost", "localhost", "localhost"))

    def test_three_nodes_on_plain_files_form_a_cluster(self):
        self.assertIn("quorum", self.check_trial("-serve", "localhost:20301", "127.0.0.1:20302", "LOCALHOST:20303"))

    def test_a_command_runs_behind_the_proxy_with_its_words_unchanged(self):
        (self.top / "a $b").mkdir()
        (self.top / "a $b/page").write_text("hello")
        nodes = self.start_as_told("localhost", "localhost", "localhost", "-listen", "8100", "-target", "8200", "--",
                                   sys.executable, "-m", "http.server", "-d", self.top / "a $b", "8200")
        for port in 8100, 8101, 8102:
            until(lambda: listens(port) and request(port, "/page").text == "hello")
        self.assertIn("loses no acknowledged write", nodes[0].status()["lease"]["can_lose"])

    def test_a_trial_with_regions_runs_an_application_on_each_node_and_on_a_read_replica(self):
        script = f'mkdir $PORT; echo $PORT > $PORT/page; exec {sys.executable} -m http.server -d $PORT $PORT'
        said = json.loads(self.init("-json", "localhost@ams", "localhost@iad", "localhost@syd", "-listen", "8120",
                                    "-target", "8220", "--", "sh", "-c", script).stdout)
        for written in said["nodes"]:
            self.node().use("serve").adopt(self.top / written["config"]).start(wait=False, cwd=self.top)
        (self.top / "litefs").symlink_to(LITEFS)
        replica = self.node()
        replica.process = replica.spawn(["bash", "-c", f"PATH={self.top}:$PATH\n{said['replica']['command']}"],
                                        cwd=self.top)
        for step in range(4):
            until(lambda: listens(8120 + step) and request(8120 + step, "/page").text == f"{8220 + step}\n")

    def test_regions_are_written_and_their_risk_is_told(self):
        self.assertIn("loss of any one region", self.init("a@ams", "b:7000@iad", "c@syd", "-home", "iad").stdout)
        self.assertIn('  region: "syd"\n  home-region: "iad"\n', (self.top / "c/litefs.yml").read_text())
        self.assertEqual((self.top / "replica.secret").stat().st_mode & 0o777, 0o600)
        self.assertIn("Writes stop while ams is lost", self.init("-dir", "two", "a@ams", "b@ams", "c@syd").stdout)
        for flag in "-serve", "-mount", "-everywhere":
            self.init("-dir", flag[1:], flag, "a", "b", "c", "--", "./app")
            text = (self.top / flag[1:] / "a/litefs.yml").read_text()
            self.assertEqual(("if-primary" in text, "replica-writes" in text), (flag == "-serve", flag != "-serve"))

    def test_a_join_can_be_repeated_but_replaces_no_other_nodes_files(self):
        join = "-join", "-region", "syd", "a", "b", "c"
        for variables in {}, {"LITEFS_SECRET": new_secret()}:
            self.assertIn("needs a read replica's credential", self.init(*join, **variables).stderr)
        for credential in [credential_of(new_secret())] * 2 + [credential_of(new_secret())]:
            self.assertEqual(self.init(*join, LITEFS_SECRET=credential).returncode, 0)
            self.assertEqual((self.top / "litefs.secret").read_text(), credential + "\n")
        self.assertIn("exists already", self.init(*join, "d", LITEFS_SECRET=credential_of(new_secret())).stderr)
        self.assertEqual((self.top / "litefs.secret").read_text(), credential + "\n")

    def test_a_join_with_a_user_writes_a_unit_and_leaves_an_edited_one(self):
        join, unit = ("-dir", "a b", "a", "b", "c", "--", "./app"), self.top / "a b/litefs-app.service"
        credential = credential_of(new_secret())
        self.assertEqual((self.init("-join", *join, LITEFS_SECRET=credential).returncode, unit.exists()), (0, False))
        told = self.init("-join", "-user", "www", *join, LITEFS_SECRET=credential).stdout
        self.assertIn(f"systemctl enable --now --no-block '{unit}'\n", told)
        self.assertRegex(unit.read_text(), f'(?s)\nUser=www\n.* serve -config "{self.top}/a b/litefs.yml"\n')
        unit.write_text("edited")
        self.assertEqual(self.init("-join", "-user", "www", *join, LITEFS_SECRET=credential).returncode, 0)
        self.assertEqual(unit.read_text(), "edited")

    def test_wrong_regions_are_refused(self):
        for line in ("a@x b@y c", "a@x b@y c@", "a@x b@y @z", "a@x b@y c@z@z", "a@x b@y c@z -home w", "a b c -home x",
                     "a b c -region x", "-join", "-everywhere", "-join a b c -region x/y", "-join a b c -home x",
                     "-everywhere localhost localhost localhost -target 8081 -- ./app"):
            self.assertEqual(self.init(*line.split()).returncode, 2, line)
        self.assertEqual(list(self.top.iterdir()), [])

    def test_an_application_that_exits_with_0_is_started_again(self):
        nodes = self.start_as_told("-listen", "8110", "-target", "8210", "--", "echo", "it has run")
        until(lambda: nodes[0].logged("\nit has run") >= 2)

    def test_the_readmes_first_cluster_shows_a_write_on_a_replica(self):
        script = re.search(r"(?m)^    litefs init -serve .*\n(?:    .*\n)+", (TOP / "README.md").read_text())[0]
        (self.top / "litefs").symlink_to(LITEFS)
        script = f"PATH={self.top}:$PATH; trap 'kill $(jobs -p); wait' EXIT\n{script}"
        done = subprocess.run(["bash", "-ec", script], cwd=self.top, capture_output=True, text=True)
        self.assertEqual(done.stdout.splitlines()[-1], "hello", done.stderr)

    def test_machines_get_their_own_address_and_the_same_secret(self):
        nodes = json.loads(self.init("--json", "db1.example", "192.0.2.2:7000", "[2001:db8:0::3]").stdout)["nodes"]
        folders = [self.top / name for name in ("db1.example", "192.0.2.2", "2001_db8__3")]
        self.assertEqual([node["config"] for node in nodes], [str(folder / "litefs.yml") for folder in folders])
        self.assertEqual(len({(folder / "litefs.secret").read_text() for folder in folders}), 1)
        urls = ["http://db1.example:20202", "http://192.0.2.2:7000", "http://[2001:db8::3]:20202"]
        for folder, url in zip(folders, urls):
            text = (folder / "litefs.yml").read_text()
            self.assertEqual(re.findall(r'"(http://.*)"', text), [url, *urls])
            self.assertIn('secret-file: "/etc/litefs.secret"', text)
        self.init()
        self.assertNotEqual((self.top / "litefs.secret").read_text(), (folders[0] / "litefs.secret").read_text())

    def test_machines_are_told_a_unit_that_the_package_has(self):
        for name, words in ("mount", ("-mount",)), ("serve", ()):
            told = self.init("-dir", name, *words, "db1", "db2", "db3").stdout
            self.assertIn(f"systemctl enable --now --no-block litefs-{name}\n", told)
            unit = (TOP / f"examples/deploy/systemd/litefs-{name}.service").read_text()
            self.assertEqual("chown litefs " in told, "\nUser=litefs\n" in unit)

    def test_an_application_runs_as_root_only_on_request_and_each_node_has_a_secret(self):
        for number, (flags, user) in enumerate((((), "litefs"), (("-user", "root"), "root"))):
            told = self.init("a", "b", "c", "-dir", f"serve{number}", *flags, "--", "./run").stdout
            self.assertIn(f"\nUser={user}\n", (self.top / f"serve{number}/a/litefs-app.service").read_text())
            self.assertEqual("useradd" in told, user != "root")
            self.init("a", "b", "c", "-dir", f"mount{number}", "-mount", *flags, "--", "./run")
            found = re.findall(r'(?m)^user: "(\w+)', (self.top / f"mount{number}/a/litefs.yml").read_text())
            self.assertEqual(found, [] if user == "root" else [user])
        for config in self.top.rglob("litefs.yml"):
            self.assertIn("secret-file:", config.read_text())

    def test_two_machines_need_a_bucket_and_a_command_is_not_taken_for_a_third(self):
        self.assertIn("2 need -backup", self.init("db1", "db2", "--", "no-program", "serve").stderr)
        self.assertIn("need three", self.init("db1", "db2", "-backup", "s3://b/p", "-everywhere").stderr)
        self.assertEqual(self.init("db1", "db2", "-backup", "s3://b/p", "--", "no-program", "serve").stderr, "")
        self.assertEqual(sorted(os.listdir(self.top)), ["db1", "db2"])
        text = (config := self.top / "db2/litefs.yml").read_text()
        self.assertRegex(text, "type: bucket")
        config.write_text(text.replace("type: bucket", "type: static") + "durability: {level: standby-or-backup}\n")
        refused = subprocess.run([LITEFS, "config", "check", config], capture_output=True, text=True)
        self.assertIn("needs 'lease.type: bucket'", refused.stdout + refused.stderr)

    def test_credentials_and_a_key_go_into_a_private_configuration(self):
        words = "a", "b", "c", "-backup", "s3://b/p", "-credentials", "-encrypt"
        keys = {"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": 'a$b"c', "AWS_SESSION_TOKEN": ""}
        self.assertIn("needs AWS_ACCESS_KEY_ID", self.init(*words, **keys | {"AWS_ACCESS_KEY_ID": ""}).stderr)
        self.assertIn("will expire", self.init(*words, **keys | {"AWS_SESSION_TOKEN": "t"}).stderr)
        told = self.init(*words, **keys).stdout
        files = [self.top / name / "litefs.yml" for name in "abc"]
        key, = {re.search('\n  key: "(.*)"', file.read_text())[1] for file in files}
        self.assertEqual({file.stat().st_mode & 0o777 for file in files}, {0o600})
        self.assertIn('secret-access-key: "a$$b\\"c"', files[0].read_text())
        self.assertNotIn(key, told)

    def test_a_named_application_shares_nothing_with_one_that_is_there(self):
        def init(*words):
            script = 'mount -t tmpfs none /etc; cp one/a/* /etc; exec "$@"'
            return subprocess.run(["unshare", "--mount", "sh", "-ec", script, "sh", LITEFS, "init", "a", "b", "c",
                                   *words, "--", "./run"], cwd=self.top, capture_output=True, text=True)

        self.init("a", "b", "c", "-dir", "one", "-app-dir", "first", "-backup", "s3://b/p", "--", "./run")
        self.assertIn("run init again with another -name", init("-dir", "unnamed").stdout)
        self.assertIn("/etc/litefs.yml has the port 3000 too", init("-name", "wiki").stderr)
        own = "-name", "wiki", "-target", "3100"
        for words in ("-backup", "s3://b/p"), ("-app-dir", "first/wiki"), ("-name", "app"), ("-name", "a/b"):
            self.assertEqual(init(*own, *words).returncode, 2, words)
        self.assertIn("litefs status -config /etc/litefs-wiki.yml", init(*own).stdout)
        written = {file.name: file.read_text() for file in (self.top / "b").iterdir()}
        self.assertEqual(sorted(written), [f"litefs-wiki.{end}" for end in ("secret", "service", "yml")])
        self.assertEqual(set(re.findall(r":(\d{4,5})", written["litefs-wiki.yml"])), {"20203", "8081", "3100"})
        self.assertNotRegex("".join(written.values()), r"/litefs[.\"]|Directory=litefs\n")

    def test_the_commands_of_a_named_application_read_its_own_configuration(self):
        for name in "litefs", "litefs-wiki":
            (self.top / f"{name}.conf").write_text(f"data: {{dir: /var/lib/{name}}}\nlease: {{type: static}}\n")
        script = 'mount -t tmpfs none /etc; for file in *.conf; do cp $file /etc/${file%conf}yml; done; exec "$@"'
        for name in "litefs", "litefs-wiki":
            done = subprocess.run(["unshare", "--mount", "sh", "-ec", script, "sh", LITEFS, "status"], cwd=self.top,
                                  env=os.environ | {"LITEFS_DATA_DIR": f"/var/lib/{name}"}, capture_output=True,
                                  text=True)
            self.assertEqual(set(re.findall(r"/var/lib/([\w-]+)", done.stderr)), {name}, done.stderr)

    def test_a_file_or_link_in_the_way_leaves_all_as_it_was(self):
        (self.top / "litefs.yml").write_text("mine")
        (self.top / "c").mkdir()
        (self.top / "c/litefs.secret").symlink_to("elsewhere")
        before = sorted(self.top.rglob("*"))
        for words in (), ("a", "b", "c"):
            done = self.init(*words)
            self.assertEqual(done.returncode, 1)
            self.assertIn("exists already", done.stderr)
        self.assertEqual((sorted(self.top.rglob("*")), (self.top / "litefs.yml").read_text()), (before, "mine"))

    def test_wrong_hosts_and_directories_are_refused(self):
        wrong = ["", "..", "../x", "c/", "a b", "c:0", "c:65536", "c:", "http://c", "::1", "1.2.3.400", "0.0.0.0",
                 "c-", "c..d", "$c", "c" * 64, "A", "a:7000", "localhost"]
        for words in [("a", "b", host) for host in wrong] + [("a",), ("a", "b"), "abcdefghij", ["localhost:1"] * 3]:
            self.assertEqual(self.init(*words).returncode, 2, words)
        self.assertIn("cannot name", self.init("-dir", "two\nlines").stderr)
        self.assertEqual(list(self.top.iterdir()), [])


main()
