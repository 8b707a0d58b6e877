"""The files of examples/deploy/{docker,single,fly} run the example application from the image's root, with MinIO.

LITEFS_COMPOSE names docker-compose, and LITEFS_CONSUL names Consul. Otherwise they are fetched into build/.
"""

import contextlib
import functools
import http.client
import json
import os
import re
import shlex
import shutil
import subprocess
import tempfile
import tomllib
import types
from pathlib import Path

from built_files import image_archive
from image_root import Container, Image
from stand_ins import Network, build, find_compose, run_by, volume
from support import leases
from support.case import Case, main
from support.minio import Minio
from support.node import TOP, request, until

DEPLOY = TOP / "examples/deploy"
FOR_A_MOUNT = "user: 65532:65532\n"


def find_consul():
    found = subprocess.run([TOP / "tests/lease/with_consul", TOP / "build/tests/lease/consul-cache", "printenv",
                            "LITEFS_CONSUL"], stdout=subprocess.PIPE, text=True)
    if found.returncode == 0:
        os.environ["LITEFS_CONSUL"] = found.stdout.strip()


@functools.cache
def shared():
    image, minio, network = Image(Path(tempfile.mkdtemp()), ARCHIVE), Minio(), Network()
    return types.SimpleNamespace(image=image, minio=minio, network=network, store=network.publish(minio.port),
                                 consul=network.publish(leases.COORDINATOR_PORT))


def commands_of(guide, pattern):
    """The words that the pattern's group matches in each command of the guide."""
    found = re.findall(rf"^    {pattern}(?: +#.*)?$", (TOP / guide).read_text(), re.MULTILINE)
    assert found, f"{guide} has no such command"
    return map(shlex.split, found)


class Deployment(Case):
    def setUp(self):
        self.image, self.minio, self.network = shared().image, shared().minio, shared().network
        self.prefix = self.top.name
        self.secrets = {"LITEFS_SECRET": self.new_secret(), "LITEFS_BACKUP_KEY": self.new_secret(),
                        "AWS_ENDPOINT_URL_S3": f"http://{shared().store}",
                        "AWS_ACCESS_KEY_ID": self.minio.access_key, "AWS_SECRET_ACCESS_KEY": self.minio.secret_key}

    def new_directory(self):
        return Path(tempfile.mkdtemp(dir=self.top))

    def new_secret(self):
        container = Container(self.image, self.new_directory(), command=["secret", "new"]).start()
        self.assertEqual(container.wait(), 0)
        return container.log.read_text().strip()

    def build(self, *contexts):
        self.application = build(self.image, self.new_directory() / "root", TOP / "examples/webapp", *contexts)

    def start(self, number, hosts=None, port=8080, **options):
        """A new container of the application, as host `number` of the network."""
        node = Container(self.application, self.new_directory(), network=self.network.namespace(number), debian=True,
                         **options)
        node.address, node.port = f"10.0.0.{number}", port
        with open(node.root / "etc/hosts", "w") as file:
            file.writelines(f"{address} {name}\n" for name, address in {"localhost": "127.0.0.1",
                                                                        **(hosts or {})}.items())
        return run_by(self, node)

    def ask(self, node, path, *more):
        """None if the node does not answer."""
        with contextlib.suppress(OSError, http.client.HTTPException):
            return request(node.port, path, *more, host=node.address)

    def answers(self, node, path):
        response = self.ask(node, path)
        return response and response.status == 200

    def post(self, node, text):
        response = self.ask(node, "/notes", "POST", f"text={text}",
                            {"Content-Type": "application/x-www-form-urlencoded"})
        return response and response.status

    def write(self, node, text):
        """Repeats as a user would: on a busy machine the primary may change at any time."""
        until(lambda: self.post(node, text) == 303)

    def page(self, node):
        return until(lambda: (response := self.ask(node, "/")) and response.status == 200 and response.text)

    def until_shown(self, nodes, *texts):
        for node in nodes:
            until(lambda: all(text in self.page(node) for text in texts))

    def primary_of(self, nodes):
        def role(node):
            return json.loads(node.exec("litefs", "status", "--json").stdout)["role"]

        return until(lambda: [node for node in nodes if role(node) == "primary"])[0]

    def succeed(self, node, *words, **options):
        done = node.exec(*words, **options)
        self.assertEqual(done.returncode, 0, f"{words}: {done.stdout}{done.stderr}")
        return done.stdout

    def sync_backup(self, node):
        until(lambda: node.exec("litefs", "backup", "sync").returncode == 0)

    def assert_encrypted(self, node):
        self.assertTrue(json.loads(self.succeed(node, "litefs", "backup", "list", "--json"))["encrypted"])

    def assert_needs_token(self, node):
        self.assertEqual(request(20202, "/export?name=notes.db", host=node.address).status, 401)


class Compose(Deployment):
    def config(self, variables):
        """`docker compose config` needs no engine."""
        if not COMPOSE:
            self.skipTest("docker-compose is missing: name it in LITEFS_COMPOSE, or install micromamba")
        project = shutil.copytree(DEPLOY / "docker", self.new_directory(), dirs_exist_ok=True)
        (project / ".env").write_text("".join(f"{name}={value}\n" for name, value in variables.items()))
        (project / "litefs.yml").chmod(0o644)
        return subprocess.run([COMPOSE, "config", "--format", "json"], cwd=project, env={"HOME": str(project)},
                              capture_output=True, text=True)

    def variables(self):
        return {**self.secrets, "BACKUP_URL": self.minio.url(self.prefix)}

    def up(self, name):
        service = self.services[name]
        numbers = {other: 11 + index for index, other in enumerate(self.services)}
        binds = {mount["target"]: self.volumes / mount["source"] for mount in service["volumes"]
                 if mount["type"] == "volume"}
        for path in binds.values():
            path.exists() or volume(path)
        [port] = service["ports"]
        self.assertEqual((port["host_ip"], service["cap_drop"], service["image"]), ("127.0.0.1", ["ALL"], "notes:1"))
        return self.start(
            numbers[name], {other: f"10.0.0.{number}" for other, number in numbers.items()}, port["target"],
            hostname=service["hostname"], environment=service["environment"], entrypoint=service.get("entrypoint"),
            command=service.get("command"), read_only=service["read_only"], tmpfs=service["tmpfs"], binds=binds,
            read_only_binds={mount["target"]: mount["source"] for mount in service["volumes"] if "read_only" in mount})

    def is_healthy(self, node):
        kind, line = self.services[node.name]["healthcheck"]["test"]
        self.assertEqual(kind, "CMD-SHELL")
        return node.exec("/bin/sh", "-c", line).returncode == 0

    def until_healthy(self, nodes):
        for node in nodes:
            until(lambda: self.is_healthy(node))
        return nodes

    def test_each_secret_is_required(self):
        variables = self.variables()
        for name in variables.keys() - {"AWS_ENDPOINT_URL_S3"}:
            done = self.config({**variables, name: ""})
            self.assertNotEqual(done.returncode, 0)
            self.assertIn(name, done.stderr)

    def test_three_nodes_replicate_fail_over_and_come_back_from_the_backup(self):
        done = self.config(self.variables())
        self.assertEqual((done.returncode, done.stderr), (0, ""))
        self.services, self.volumes = json.loads(done.stdout)["services"], self.new_directory()
        self.build()
        nodes = [self.up("node1")]
        self.assertFalse(self.is_healthy(nodes[0]))
        nodes = self.until_healthy(nodes + [self.up("node2"), self.up("node3")])
        for node in nodes:
            self.write(node, f"through-{node.name}")
            self.assert_needs_token(node)
        texts = [f"through-{node.name}" for node in nodes]
        self.until_shown(nodes, *texts)

        dead = self.primary_of(nodes)
        dead.kill()
        self.write(nodes[nodes.index(dead) - 1], "after-the-kill")
        self.until_healthy([dead.start()])
        self.until_shown(nodes, *texts, "after-the-kill")

        for index, node in enumerate(nodes):
            self.assertEqual(node.stop(), 0)
            self.write(nodes[index - 1], f"without-{node.name}")
            nodes[index], = self.until_healthy([self.up(node.name)])
            texts.append(f"without-{node.name}")
        self.until_shown(nodes, *texts)

        self.sync_backup(nodes[0])
        self.assert_encrypted(nodes[0])
        for words in commands_of("docs/deploy/docker.md", "docker compose exec node1 (.*?)"):
            self.succeed(nodes[0], *(word.replace("10m ago", "now") for word in words))

        for node in nodes:
            node.kill()
        self.volumes = self.new_directory()
        nodes = self.until_healthy([self.up(name) for name in self.services])
        self.write(nodes[0], "after-the-restore")
        self.until_shown(nodes, *texts, "after-the-restore")


class Single(Deployment):
    def setUp(self):
        super().setUp()
        self.build(DEPLOY / "single")

    def run_new(self, number=21, **variables):
        return self.start(number, environment={**self.secrets, "BACKUP_URL": self.minio.url(self.prefix),
                                               "LITEFS_ENVIRONMENT": "production", **variables})

    def test_the_data_outlives_each_container(self):
        node = self.run_new()
        self.write(node, "before-the-stop")
        self.assertEqual(node.stop(), 0)

        node = self.run_new()
        self.assertIn("before-the-stop", self.page(node))
        self.write(node, "before-the-kill")
        self.assertIn("refused", node.exec("python3", "-c", "import urllib.request as r; r.urlopen("
                                           "'http://127.0.0.1:20202/export?name=notes.db')").stderr)
        for words in commands_of("docs/deploy/single-container.md", "docker exec notes (.*?)"):
            self.succeed(node, *(word.replace("10m ago", "now") for word in words))
        self.assert_encrypted(node)
        self.write(node, "just-confirmed")
        node.kill()

        node = self.run_new(PORT="9000")
        node.port = 9000
        self.assertRegex(self.page(node), "(?s)just-confirmed.*before-the-kill.*before-the-stop")

    def test_with_a_wrong_key_the_application_does_not_start(self):
        node = self.run_new()
        self.write(node, "kept")
        self.assertEqual(node.stop(), 0)
        node = self.run_new(LITEFS_BACKUP_KEY=self.new_secret())
        self.assertEqual(node.wait(), 1)
        self.assertNotIn("exec started", node.log.read_text())

    def test_an_overlap_loses_nothing(self):
        old = self.run_new()
        self.write(old, "before-the-deploy")
        new = self.run_new(22)
        self.assertIn("before-the-deploy", self.page(new))
        self.write(old, "during-the-deploy")
        self.write(new, "after-the-deploy")
        self.assertEqual((old.stop(), new.stop()), (0, 0))
        self.assertRegex(self.page(self.run_new()), "(?s)after-the-deploy.*during-the-deploy.*before-the-deploy")

    def test_after_a_failed_deploy_the_old_container_goes_on(self):
        old = self.run_new()
        self.write(old, "before-the-deploy")
        (self.application.root / "app/migrations/9999_bad.sql").write_text("NO SQL")
        self.assertEqual(self.run_new(22).wait(), 1)
        self.write(old, "afterwards")
        self.assertEqual(old.stop(), 0)
        (self.application.root / "app/migrations/9999_bad.sql").unlink()
        self.assertRegex(self.page(self.run_new()), "(?s)afterwards.*before-the-deploy")


class Fly(Deployment):
    """Fly's part is played by its variables, names with only an IPv6 address, a Consul and MinIO."""

    def setUp(self):
        super().setUp()
        if not leases.server_program("consul"):
            self.skipTest("Consul is missing")
        consul = leases.start_server("consul", self.top)
        self.addCleanup(consul.wait)
        self.addCleanup(consul.kill)
        self.toml = {**tomllib.loads((DEPLOY / "fly/fly.toml").read_text()), "app": self.prefix.replace("_", "x")}
        self.secrets.update(AWS_REGION=self.minio.region, BACKUP_PATH_STYLE="true",
                            FLY_CONSUL_URL=f"http://:token@{shared().consul}/notes-1/")

    def new_volume(self):
        data = volume(self.new_directory() / "volume")
        (data / "lost+found").mkdir(mode=0o700)
        return data

    def machine(self, number, region="ams", data=None):
        app, user = self.toml["app"], int(self.application.config["User"].split(":")[0])
        data = data or self.new_volume()
        os.chown(data, user, user)  # at each start, Fly.io gives the volume's top to the image's user
        return self.start(
            number, {f"e{other}.vm.{app}.internal": f"fdaa::{other}" for other in range(31, 37)},
            self.toml["http_service"]["internal_port"], hostname=f"e{number}", capabilities=() if user else range(64),
            binds={self.toml["mounts"]["destination"]: data, "/dev/fuse": "/dev/fuse"},
            environment={**self.secrets, "FLY_APP_NAME": app, "FLY_MACHINE_ID": f"e{number}", "FLY_REGION": region,
                         "PRIMARY_REGION": self.toml["primary_region"], "BUCKET_NAME": self.minio.bucket})

    def until_healthy(self, *nodes):
        for node in nodes:
            for check in self.toml["http_service"]["checks"]:
                until(lambda: self.answers(node, check["path"]))
        return nodes

    def test_machines_replicate_fail_over_and_come_back_from_the_backup(self):
        self.build(DEPLOY / "fly")
        first, second, third = self.until_healthy(*map(self.machine, (31, 32, 34)))
        self.write(first, "on-the-first")
        far, = self.until_healthy(self.machine(33, "syd"))
        self.write(far, "from-afar")
        self.until_shown([first, second, far], "on-the-first", "from-afar")
        self.assert_needs_token(far)
        self.assertIn("exec skipped", far.log.read_text())

        for node in first, second:
            self.assertEqual(node.stop(), 0)
            self.write(far, f"without-{node.name}")
            self.until_healthy(node.start())
        self.until_shown([first, second, far], "without-e31", "without-e32")
        self.primary_of([first, second, third]).kill()
        self.write(far, "after-the-kill")
        survivor, other = (node for node in (first, second, third) if node.process)
        self.sync_backup(survivor)
        self.assert_encrypted(survivor)
        for words in commands_of("docs/deploy/fly.md", 'fly ssh console -C "(.*?)"'):
            self.succeed(survivor, *(word.replace("10m ago", "now") for word in words))

        for node in survivor, other, far:
            node.kill()
        self.secrets["FLY_CONSUL_URL"] += "anew/"  # the path is a prefix of the key, which the guide has changed
        new, _ = self.until_healthy(self.machine(35), self.machine(36))
        self.write(new, "after-the-restore")
        self.until_shown([new], "on-the-first", "after-the-kill", "after-the-restore")

    def test_a_running_cluster_changes_to_a_mount(self):
        self.build(DEPLOY / "fly")
        data = {number: self.new_volume() for number in (31, 32, 33)}
        nodes = {number: self.machine(number, data=data[number]) for number in data}
        self.until_healthy(*nodes.values())
        self.write(nodes[31], "before")

        context = shutil.copytree(DEPLOY / "fly", self.top / "fly")
        lines = re.findall(r"^    ((?:ENV|USER|CMD) .*\n)", (TOP / "docs/deploy/fly.md").read_text(), re.MULTILINE)
        for name, more in ("Dockerfile", "".join(lines)), ("litefs.yml", FOR_A_MOUNT):
            (context / name).write_text((context / name).read_text() + more)
        self.build(context)
        for number in data:
            self.assertEqual(nodes[number].stop(), 0)
            nodes[number], = self.until_healthy(self.machine(number, data=data[number]))
            self.assertIn("mounted path=/litefs", nodes[number].log.read_text())
        self.write(nodes[31], "on-a-majority")
        self.until_shown(nodes.values(), "before", "on-a-majority")


ARCHIVE = image_archive()
COMPOSE = find_compose()
find_consul()
main()
