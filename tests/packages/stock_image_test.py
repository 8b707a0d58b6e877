"""An image that knows nothing of litefs runs as active and standby: by examples/deploy/stock-image, and by the chart.

The image has ntfy and the machine's programs. image_root.py stands in for the engine.
"""

import contextlib
import functools
import http.client
import json
import os
import re
import secrets
import shlex
import shutil
import subprocess
import sys
import tempfile
import types
from pathlib import Path

import yaml

from helm import CHART, find_helm
from image_root import Container
from stand_ins import Network, find_compose, run_by
from support import sandbox
from support.case import Case, run_cases
from support.minio import Minio
from support.node import LITEFS, TOP, request, until

GUIDE = (TOP / "docs/deploy/docker.md").read_text()
SETTINGS = dict(line.split("=", 1) for line in re.search(r"```ini\n(.*?)```", GUIDE, re.S)[1].split("\n") if line)
USER = 1000
DOCKER_CAPABILITIES = [0, 1, 3, 4, 5, 6, 7, 8, 10, 13, 18, 27, 29, 31]
ADDED_CAPABILITIES = {"SYS_PTRACE": 19}
# Without -R, the application depends on the owners that the node has given to the files.
ENTRYPOINTS = {
    "gosu": 'chown -R app:app "$APP_DIR"; exec gosu app "$@"',
    "setpriv": 'chown app:app "$APP_DIR"; chmod 700 "$APP_DIR"; setpriv --reuid app --regid app --init-groups "$@"',
    "s6": 'chown -R app:app "$APP_DIR"; mkdir -p /run/s6/app\n'
          'printf "#!/bin/sh\\nexec s6-setuidgid app %s\\n" "$*" > /run/s6/app/run; chmod +x /run/s6/app/run\n'
          'exec s6-svscan /run/s6'}


@functools.cache
def shared():
    minio, network = Minio(), Network()
    return types.SimpleNamespace(minio=minio, network=network, variables={
        "AWS_ENDPOINT_URL_S3": f"http://{network.publish(minio.port)}", "AWS_REGION": minio.region,
        "AWS_ACCESS_KEY_ID": minio.access_key, "AWS_SECRET_ACCESS_KEY": minio.secret_key})


class Machines(Case):
    """`hosts` are the three names by which the nodes reach each other."""

    def setUp(self):
        self.files = {}
        self.variables = {**shared().variables, "BACKUP_URL": shared().minio.url(self.top.name),
                          "NTFY_VISITOR_REQUEST_LIMIT_BURST": "1000000"}

    def new_directory(self):
        return Path(tempfile.mkdtemp(dir=self.top))

    def image(self, entrypoint=""):
        root = self.new_directory()
        for name, text in {"etc/passwd": f"root:x:0:0::/:\napp:x:{USER}:{USER}::/:\n", "tmp/.keep": "",
                           "etc/group": f"root:x:0:\napp:x:{USER}:\n", "etc/nsswitch.conf": "group: files\n",
                           "entrypoint": f"#!/bin/sh\n{entrypoint}\n"}.items():
            (root / name).parent.mkdir(exist_ok=True)
            (root / name).write_text(text)
        sandbox.command("chmod", "-R", "755", root)
        (root / "tmp").chmod(0o1777)
        return types.SimpleNamespace(root=root, config={"User": "0:0", "Env": ["PATH=/usr/local/bin"], "Cmd": [],
                                                        "Entrypoint": [], "WorkingDir": "/"})

    def start(self, index, image, port, read_only_binds, **options):
        programs = {"/usr/local/bin/ntfy": NTFY, "/usr/local/bin/gosu": GOSU}
        node = Container(image, self.new_directory(), network=shared().network.namespace(11 + index), debian=True,
                         read_only_binds={**programs, **read_only_binds}, **options)
        node.index, node.address, node.port = index, f"10.0.0.{11 + index}", port
        with open(node.root / "etc/hosts", "a") as file:
            file.writelines(f"10.0.0.{11 + number} {host}\n" for number, host in enumerate(self.hosts))
        return run_by(self, node)

    def ask(self, node, path, *more):
        """The text of a good answer, or None."""
        with contextlib.suppress(OSError, http.client.HTTPException):
            response = request(node.port, path, *more, host=node.address)
            return response.text if response.status == 200 else None
        return None

    def upload(self, node):
        """A row and a file. It repeats as a client would."""
        text = secrets.token_hex(3000)
        message = json.loads(until(lambda: self.ask(node, "/files", "PUT", text, {"Filename": "a.txt"})))
        self.files[message["id"]] = text

    def check_uploads(self, node):
        messages = until(lambda: self.ask(node, "/files/json?poll=1")).splitlines()
        self.assertLessEqual(self.files.keys(), {json.loads(message)["id"] for message in messages})
        for name, text in self.files.items():
            self.assertEqual(until(lambda: self.ask(node, f"/file/{name}")), text)

    def status(self, node):
        return json.loads(node.exec("litefs", "status", "-json").stdout or "{}")

    def active(self, nodes):
        """Waits until only the primary runs ntfy, as the application's user, and has no problem."""
        def users(node):
            found = []
            for status in Path(f"/proc/{node.pid}/root/proc").glob("[0-9]*/status"):
                with contextlib.suppress(OSError):
                    found += re.findall(r"(?s)^Name:\tntfy\n.*Uid:\t(\d+)", status.read_text())
            return found

        def look():
            running = [node for node in nodes if users(node)]
            status = self.status(running[0]) if len(running) == 1 else {}
            is_well = status.get("role") == "primary" and not any(event["lasts"] for event in status["timeline"])
            return is_well and users(running[0]) == [str(USER)] and running[0]

        return until(look)

    def check_kill_and_stop(self):
        """Starts the nodes, and returns those that run at the end."""
        nodes = [self.up(index) for index in range(3)]
        for node in nodes:
            self.upload(node)
        for is_killed in True, False:
            until(lambda: all(map(self.is_healthy, nodes)))
            old = self.active(nodes)
            self.upload(old)
            old.kill() if is_killed else self.assertIn(old.stop(), (0, 143))  # the application's own status
            self.check_uploads(nodes[old.index - 1])
            self.upload(nodes[old.index - 1])
            nodes[old.index] = self.up(old.index)
        self.check_uploads(self.active(nodes))
        return nodes


class Compose(Machines):
    hosts = "db1", "db2", "db3"

    def install(self, entrypoint):
        self.stock = self.image(ENTRYPOINTS[entrypoint])
        self.variables.update(LITEFS_SECRET=secrets.token_hex(32), LITEFS_BACKUP_KEY=secrets.token_hex(32),
                              APP_COMMAND="/entrypoint " + SETTINGS["APP_COMMAND"], APP_PORT="8080",
                              NTFY_LISTEN_HTTP=":8080", CLUSTER_ID=secrets.token_hex(8))
        self.get_new_machines()

    def get_new_machines(self):
        self.projects = [shutil.copytree(TOP / "examples/deploy/stock-image", self.new_directory(), dirs_exist_ok=True)
                         for _ in self.hosts]
        for project in self.projects:
            (project / "litefs").symlink_to(LITEFS)

    def up(self, index):
        project, settings = self.projects[index], {**SETTINGS, **self.variables, "MACHINE": self.hosts[index]}
        (project / ".env").write_text("".join(f"{name}={value}\n" for name, value in settings.items()))
        done = subprocess.run([COMPOSE, "config", "--format", "json"], cwd=project, env={"HOME": str(project)},
                              capture_output=True, text=True)
        self.assertEqual((done.returncode, done.stderr), (0, ""))
        self.service = service = json.loads(done.stdout)["services"]["app"]
        binds = {True: {}, False: {}}
        for mount in service["volumes"]:
            binds[mount.get("read_only", False)][mount["target"]] = mount["source"]
        for source in binds[False].values():
            os.makedirs(source, 0o755, exist_ok=True)
        ports = {port["published"]: port["target"] for port in service["ports"]}
        self.assertEqual(ports["20202"], 20202)
        return self.start(index, self.stock, ports["8080"], binds[True], binds=binds[False],
                          entrypoint=service["entrypoint"], environment=service["environment"],
                          capabilities=DOCKER_CAPABILITIES + [ADDED_CAPABILITIES[name] for name in service["cap_add"]])

    def is_healthy(self, node):
        return node.exec(*self.service["healthcheck"]["test"][1:]).returncode == 0

    def test_gosu_with_earlier_data(self):
        self.install("gosu")
        data = self.projects[0] / "data"
        data.mkdir()
        alone = self.start(0, self.stock, 8080, {}, binds={SETTINGS["APP_DIR"]: data},
                           entrypoint=shlex.split(self.variables["APP_COMMAND"]), capabilities=DOCKER_CAPABILITIES,
                           environment={**SETTINGS, **self.variables})
        self.upload(alone)
        alone.stop()

        self.variables["FIRST_DATA"] = "http://db1:20202"
        nodes = self.check_kill_and_stop()
        for line in re.findall(r"^    docker compose exec app (.*)", GUIDE, re.M):
            self.assertEqual(nodes[0].exec(*shlex.split(line)).returncode, 0, line)

    def test_setpriv_below_a_shell_and_after_the_loss_of_all_machines(self):
        self.install("setpriv")
        nodes = self.check_kill_and_stop()
        until(lambda: self.active(nodes).exec("litefs", "backup", "sync").returncode == 0)
        for node in nodes:
            node.kill()
        self.variables["FIRST_DATA"] = ""
        self.get_new_machines()
        nodes = [self.up(index) for index in range(3)]
        self.upload(nodes[0])
        self.check_uploads(self.active(nodes))

    def test_s6_and_a_handoff(self):
        self.install("s6")
        nodes = self.check_kill_and_stop()
        old = self.active(nodes)
        until(lambda: old.exec("litefs", "handoff").returncode == 0)
        self.check_uploads(self.active(nodes))


class Chart(Machines):
    hosts = tuple(f"ntfy-{index}.ntfy-nodes" for index in range(3))

    def volume(self, path):
        """As the kubelet makes one for a pod with fsGroup, or a subPath in it."""
        if not path.exists():
            path.mkdir(parents=True)
            os.chown(path, 0, USER)
            path.chmod(0o2775)
        return path

    def up(self, index):
        [program], [node] = self.pod["initContainers"], self.pod["containers"]
        volumes = {**self.volumes, "data": self.top / f"claim{index}"}
        volumes |= {each["name"]: self.new_directory() / "empty" for each in self.pod["volumes"] if "emptyDir" in each}

        def mounts(spec, read_only):
            return {mount["mountPath"]: self.volume(self.volume(volumes[mount["name"]]) / mount.get("subPath", ""))
                    for mount in spec["volumeMounts"] if mount.get("readOnly", False) == read_only}

        limits = {"user": f"{USER}:{USER}", "read_only": True}
        copier = Container(self.image(), self.new_directory(), entrypoint=["/litefs"], command=program["args"],
                           binds=mounts(program, False), read_only_binds={"/litefs": LITEFS}, debian=True, **limits)
        self.assertEqual(copier.start().wait(), 0)
        environment = {each["name"]: each.get("value") for each in node["env"]}
        environment.update(self.variables, POD_NAME=f"ntfy-{index}", POD_NAMESPACE="default")
        return self.start(index, self.image(), node["ports"][0]["containerPort"], mounts(node, True),
                          binds=mounts(node, False), entrypoint=node["command"], environment=environment, **limits)

    def is_healthy(self, node):
        probes = [self.pod["containers"][0][kind + "Probe"]["httpGet"] for kind in ("startup", "readiness", "liveness")]
        with contextlib.suppress(OSError):
            return all(request(probe["port"], probe["path"], host=node.address).status == 200 for probe in probes)
        return False

    def test_the_rendered_pods_fail_over(self):
        values = self.top / "values.json"
        values.write_text(json.dumps({"primaryService": {"enabled": False}, "app": {
            "image": {"repository": "ntfy", "tag": "2"}, "standby": True, "command": ["ntfy"],
            "args": ["serve", "--listen-http", "127.0.0.1:8081"], "databaseDir": SETTINGS["APP_DIR"],
            "healthPath": "/v1/health", "migrate": "echo 'it ran in' \"$LITEFS_DB_DIR\"",
            "env": [{"name": name, "value": value} for name, value in SETTINGS.items() if name.startswith("NTFY")]}}))
        text = subprocess.check_output([HELM, "template", "ntfy", CHART, "-f", values, "--kube-version", "1.34.0"],
                                       env={"HOME": self.top})
        objects = {each["kind"]: each for each in yaml.safe_load_all(text) if each}
        self.pod = objects["StatefulSet"]["spec"]["template"]["spec"]
        self.volumes = {name: self.volume(self.top / name) for name in ("config", "keys")}
        (self.volumes["config"] / "litefs.yml").write_text(objects["ConfigMap"]["data"]["litefs.yml"])
        for name in "litefs.secret", "backup.key":
            (self.volumes["keys"] / name).write_text(secrets.token_hex(32))
            (self.volumes["keys"] / name).chmod(0o440)
        active = self.active(self.check_kill_and_stop())
        self.assertIn(f"\nit ran in {SETTINGS['APP_DIR']}\n", active.log.read_text())


def find(name, *places):
    return next(filter(None, map(shutil.which, (*places, name))), None) or sandbox.skip(f"{name} is not installed")


HELM, GOSU = find_helm(), find("gosu", "/usr/sbin/gosu")
NTFY = find("ntfy", os.environ.get("LITEFS_NTFY", TOP / "build/ntfy/bin/ntfy"))
COMPOSE = find_compose() or sandbox.skip("docker-compose is missing: name it in LITEFS_COMPOSE, or install micromamba")
find("s6-svscan")
os.umask(0o022)
sys.exit(sandbox.run(run_cases, needs_fuse=False))
