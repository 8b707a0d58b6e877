"""The configurations of tests/config/litefs, in the shapes that LiteFS's users write: each starts, or says what to do.

Only directories and the primary's address are replaced. Their own ports are free, as the sandbox has its own network.
LITEFS_CONSUL names the real Consul (tests/lease/with_consul).
"""

import contextlib
import json
import os
import re
import subprocess

from support.case import Case, main
from support.node import TOP, request, until

FLY = {"FLY_APP_NAME": "shop", "FLY_ALLOC_ID": "a1", "FLY_CONSUL_URL": "http://127.0.0.1:8500"}


def consul_serves():
    with contextlib.suppress(ConnectionError):
        return request(8500, "/v1/session/create", "PUT", "{}").status == 200


class Configurations(Case):
    def node_of(self, number, primary=None, **environment):
        node = self.node()
        node.mount.rmdir()
        node.environment = {"LITEFS_INSECURE": "1", **environment}
        places = {"/litefs": node.mount, "/mnt/litefs": node.mount, "/var/lib/litefs": node.data,
                  "/srv/litefs": node.data, "/data/litefs": node.data, "/var/log/litefs": node.directory / "trace",
                  "/app/bin": self.top, "http://primary:20202": primary.url if primary else "http://127.0.0.1:20202"}
        [file] = (TOP / "tests/config/litefs").glob(f"{number:02}-*.yml")
        node.config = re.sub("|".join(places), lambda found: str(places[found[0]]), file.read_text())
        node.write_config()
        return node

    def config(self, node, verb):
        done = node.litefs("config", verb, "--json", node.config_file)
        answer = json.loads(done.stdout)
        self.assertEqual(done.returncode, 0 if answer["ok"] else 1)
        return answer

    def start(self, node):
        self.assertEqual([found for found in self.config(node, "check")["findings"] if found["severity"] == "error"], [])
        converted = self.config(node, "convert")
        self.assertEqual((converted["ok"], converted["config"]), (True, node.config))
        return node.start()

    def write_and_stop(self, node):
        self.assertEqual(node.sql("app.db", "CREATE TABLE t AS SELECT 7", "SELECT * FROM t"), [(7,)])
        node.stop()

    def refusal(self, node):
        """The lines that `mount` and `config check` both give, without the file's name."""
        checked, mounted = (node.litefs(*words, "-config", node.config_file)
                            for words in (["config", "check", "-mount"], ["mount"]))
        self.assertEqual((checked.returncode, mounted.returncode), (1, 1))
        said = [re.findall(r"litefs\.yml:(.*)", text) for text in (checked.stdout, mounted.stderr)]
        self.assertEqual(*said)
        return said[0]

    def test_static_primaries_start(self):
        for number in 1, 5, 10:
            self.write_and_stop(self.start(self.node_of(number)))

    def test_replicas_follow(self):
        primary = self.node().start()
        for name in "other.db", "tenant-1.db":
            primary.sql(name, "CREATE TABLE t(x)")
        for number, has_all in (2, True), (9, False):
            replica = self.start(self.node_of(number, primary))
            replica.reach(primary, "tenant-1.db")
            until(lambda: bool(replica.position("other.db")) == has_all)
            replica.stop()

    def test_the_log_is_json_and_the_trace_is_written(self):
        node = self.start(self.node_of(8))
        self.write_and_stop(node)
        first, note, *_ = [json.loads(line) for line in node.log.read_text().splitlines()]
        self.assertEqual(list(first), ["time", "level", "msg", "file", "version"])
        self.assertEqual((first["msg"], first["file"]), ("configuration read", str(node.config_file)))
        self.assertEqual(note["level"], "DEBUG")
        self.assertIn("tracing.compress: has no effect", note["what"])
        self.assertIn("transaction database=app.db", (node.directory / "trace/trace.log").read_text())

    def test_candidates_are_elected_by_consul_and_run_their_commands(self):
        consul = subprocess.Popen([os.environ["LITEFS_CONSUL"], "agent", "-dev", "-node=test", "-log-level=err"],
                                  stdout=subprocess.DEVNULL)
        self.addCleanup(consul.wait)
        self.addCleanup(consul.kill)
        until(lambda: self.assertIsNone(consul.poll()) or consul_serves())
        ran = self.top / "ran"
        for name, then in ("migrate", ""), ("server", "exec sleep infinity"), ("node", "exec sleep infinity"):
            (self.top / name).write_text(f"#!/bin/sh\necho {name} >> {ran}\n{then}\n")
            (self.top / name).chmod(0o755)
        for number, commands in (4, []), (11, ["node"]), (3, ["migrate", "server"]):
            ran.write_text("")
            node = self.start(self.node_of(number, PATH=f"{self.top}:{os.environ['PATH']}", **FLY))
            until(lambda: node.status().get("role") == "primary" and ran.read_text().split() == commands)
            node.stop()
        self.assertRegex(node.log.read_text(), "WARN .* FLY_REGION and PRIMARY_REGION are not set")

    def test_litefs_cloud_is_refused_by_one_sentence_and_left_out_by_convert(self):
        node = self.node_of(6)
        [sentence] = self.refusal(node)
        self.assertRegex(sentence, "backup.type: .*LiteFS Cloud has ended.*backup.url")
        converted = node.litefs("config", "convert", node.config_file, check=True)
        self.assertRegex(converted.stderr, "warning: .* backup: left out")
        node.config = converted.stdout
        self.write_and_stop(node.start())

    def test_a_backup_to_files_is_taken_as_it_is(self):
        node = self.node_of(7)
        node.config = node.config.replace('"/backups"', f'"{self.top}/backups"')
        node.write_config()
        converted = node.litefs("config", "convert", node.config_file, check=True)
        self.assertIn(f"backup.path: is taken as backup.url: file://{self.top}/backups;", converted.stderr)
        self.assertEqual(converted.stdout, node.config)
        self.write_and_stop(node.start())

    def test_all_mistakes_are_named_at_once(self):
        node = self.node()
        node.config = (TOP / "tests/config/litefs/12-mistakes.yml").read_text()
        node.write_config()
        self.assertEqual(self.refusal(node), [
            "3: fuse.directory: no such key; did you mean 'fuse.dir'?",
            "5: data.dir: /litefs/data lies in fuse.dir, /litefs, and the mount would hide it; name a directory apart, "
            "as /litefs-data",
            "7: lease.type: 'consule' is not static, raft, etcd, consul or bucket; did you mean 'consul'?",
            "8: lease.candidate: 'yes please' is neither true nor false; did you mean 'true'?",
            "9: lease.advertise-url: 'primary:20202' is not a URL like http://host:20202; did you mean "
            "'http://primary:20202'?"])


for variable in "PORT", "INTERNAL_PORT", "LITEFS_DIR", "FLY_REGION", "PRIMARY_REGION":
    os.environ.pop(variable, None)
main()
