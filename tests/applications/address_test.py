"""An operator's chores under steady clients, which use one HTTPS address.

ntfy is moved by the command in docs/operate/moving.md, and gets the files of examples/deploy/address. Each machine has
its own network, /etc, /opt, /run and /var/lib.
"""

import contextlib
import http.client
import itertools
import json
import re
import socket
import ssl
import subprocess
import sys
import threading
from pathlib import Path

import recipe
import trial
from support import sandbox
from support.case import ServeCase, run_cases
from support.cluster import primary_of
from support.minio import Minio
from support.node import LIMIT_S, LITEFS, TOP, until
from whole import cut_power, processes_of

ADDRESS, OUTSIDE, STORE_PORT = "192.0.2.100", "192.0.2.254", 9000
EXAMPLE = TOP / "examples/deploy/address"
# A version shows in the address of an attachment.
APPLICATION = """#!/bin/sh
exec {ntfy} serve --listen-http 127.0.0.1:3000 --behind-proxy --base-url https://{version}.test \\
  --cache-file /var/lib/app/cache.db --attachment-cache-dir /var/lib/app/files \\
  --visitor-request-limit-burst 1000000 {flags}
"""


class Connection(http.client.HTTPSConnection):
    """Has TCP keepalive, as a browser's. Otherwise it would wait for ever for a dead machine's response."""

    def connect(self):
        super().connect()
        self.sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        for option, value in (socket.TCP_KEEPIDLE, 1), (socket.TCP_KEEPINTVL, 1), (socket.TCP_KEEPCNT, 100):
            self.sock.setsockopt(socket.IPPROTO_TCP, option, value)


class Visitors:
    """Publish and read without pause, over kept connections."""

    def __init__(self, trust):
        self.trust, self.confirmed, self.failures, self.is_over = trust, [], [], False
        self.numbers = itertools.count()
        self.threads = [threading.Thread(target=self.visit, daemon=True) for _ in range(3)]

    def connect(self, timeout_s=LIMIT_S):
        return Connection(ADDRESS, context=self.trust, timeout=timeout_s)

    @staticmethod
    def ask(connection, method, path, body=None, **headers):
        connection.request(method, path, body, headers)
        response = connection.getresponse()
        text = response.read().decode()
        if response.status != 200:
            raise http.client.HTTPException(f"{method} {path}: {response.status} {text}")
        return text

    def visit(self):
        connection = self.connect()
        while not self.is_over:
            try:
                self.ask(connection, "POST", "/news", key := f"message-{next(self.numbers)}")
                self.confirmed.append(key)
                self.ask(connection, "GET", "/v1/health")
            except (OSError, http.client.HTTPException) as error:
                self.failures.append(repr(error))
                connection.close()
            threading.Event().wait(0.05)

    def until_served(self):
        count = len(self.confirmed)
        until(lambda: len(self.confirmed) > count + 2 * len(self.threads))

    def once(self, *arguments, **headers):
        with contextlib.closing(self.connect()) as connection:
            return self.ask(connection, *arguments, **headers)


class ThreeMachines(ServeCase):
    hosts = trial.HOSTS

    def on(self, node, script):
        return subprocess.run([*node.enter, "sh", "-ec", script], capture_output=True, text=True)

    def succeeds_on(self, node, script):
        done = self.on(node, script)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return done.stdout

    def query(self, node, statement):
        return self.succeeds_on(node, f'sqlite3 -cmd ".timeout 1000000" /var/lib/app/cache.db "{statement}"').strip()

    def machine(self, number, host):
        node = self.node()
        node.host, node.config, node.data = host, None, node.directory / "var/lib/litefs"
        for place in "var/lib/app", "var/lib/litefs", "opt/app", "run":
            (node.directory / place).mkdir(parents=True)
        sandbox.command("cp", "-a", "/etc", node.directory)
        (node.directory / "etc/hosts").write_text("127.0.0.1 localhost\n" + "".join(
            f"192.0.2.{i} {name}\n" for i, name in enumerate(self.hosts, 1)))
        mounts = "".join(f"mount --bind {place} /{place}; " for place in ("etc", "var/lib", "opt", "run"))
        holder = subprocess.Popen(["unshare", "--net", "--mount", "--uts", "sh", "-ec",
                                   f"{mounts}hostname {host}; echo; exec sleep infinity"],
                                  cwd=node.directory, stdout=subprocess.PIPE)
        with holder.stdout:
            holder.stdout.readline()
        node.enter = ["nsenter", f"--target={holder.pid}", "--net", "--mount", "--uts", "env", "-C", "/opt/app",
                      f"PATH={self.top}/bin:/usr/sbin:/usr/bin", f"HOME={self.top}"]
        node.network, node.holders = sandbox.command(*node.enter, "readlink", "/proc/self/ns/net").strip(), set()
        node.holders = processes_of(node)
        sandbox.command("ip", "link", "add", host, "up", "master", "lan", "type", "veth", "peer", "name", "eth0",
                        "netns", str(holder.pid))
        self.succeeds_on(node, f"ip link set lo up; ip address add 192.0.2.{number}/24 dev eth0; ip link set eth0 up")
        node.prefix = node.enter
        self.addCleanup(holder.wait)
        self.addCleanup(holder.kill)
        self.addCleanup(lambda: node.process and cut_power(node))
        self.install(node, "one")
        return node

    def install(self, node, version, flags=""):
        new = node.directory / "opt/app/new"
        new.write_text(APPLICATION.format(ntfy=NTFY, version=version, flags=flags))
        new.chmod(0o755)
        new.rename(new.with_name("app"))

    def start_store(self):
        store = self.enterContext(Minio(self.top))
        door = subprocess.Popen([sys.executable, Path(__file__).with_name("door.py"), str(STORE_PORT), str(store.port)])
        self.addCleanup(door.wait)
        self.addCleanup(door.kill)
        return store

    def move(self, store):
        first = self.nodes[0]
        alone = first.spawn([*first.enter, "/opt/app/app"])
        upload = "curl -sf --noproxy '*' -H 'Filename: old' -d old http://127.0.0.1:3000/old"
        self.old_file = json.loads(until(lambda: self.on(first, upload).stdout))["id"]
        alone.terminate()
        alone.wait()
        script = recipe.write_files("docs/operate/moving.md", "3. Write the configuration", self.top)
        for example, own in {"MY-ACCESS-KEY": store.access_key, "MY-SECRET-KEY": store.secret_key,
                             "eu-west-1": f"{store.region} AWS_ENDPOINT_URL=http://{OUTSIDE}:{STORE_PORT}",
                             "my-bucket": store.bucket, "/root/": f"{self.top}/", "/usr/bin/app serve": "/opt/app/app",
                             " ".join(trial.HOSTS): " ".join(self.hosts)}.items():
            script = script.replace(example, own)
        self.succeeds_on(first, script)
        for node in reversed(self.nodes):
            self.succeeds_on(node, f"cp -p {self.top}/cluster/{node.host}/litefs* /etc/")
            config = node.directory / "etc/litefs.yml"  # so that a busy machine causes no election and no failure
            patient = config.read_text().replace("  raft:\n", "  raft:\n    election-timeout: 10s\n")
            config.write_text(patient.replace("redirect-timeout: 30s", "redirect-timeout: 100s\n  target-timeout: 100s")
                              .replace("\nbackup:\n", "\ndurability: {timeout: 100s}\nbackup:\n"))
            node.start(wait=False, flags=[])
            node.until_logged("proxy listening")  # so the empty machines are the first to ask for the lease
        self.succeeds_on(first, "litefs wait -timeout 1h")

    def open_address(self):
        sandbox.command("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                        "-subj", "/CN=site", "-addext", f"subjectAltName=IP:{ADDRESS}",
                        "-keyout", self.top / "privkey.pem", "-out", self.top / "fullchain.pem")
        lines = (EXAMPLE / "haproxy.cfg").read_text().splitlines(keepends=True)
        haproxy = "".join(one for one in lines if "db3" in self.hosts or "db3" not in one)
        # Health checks are patient here, so that a busy machine neither marks a server down nor moves the address.
        (self.top / "haproxy.cfg").write_text(haproxy.replace("    retries", "    timeout check 100s\n    retries"))
        keepalived = (EXAMPLE / "keepalived.conf").read_text().replace("timeout 3", "timeout 100")
        (self.top / "keepalived.conf").write_text(
            keepalived.replace("fall 2", "fall 100").replace("    nopreempt", "    advert_int 3\n    nopreempt"))
        script = re.sub(r"(?m)^(apt-get|systemctl) .*", "",
                        recipe.write_files("docs/deploy/one-address.md", "Set-up", self.top))
        for node in self.nodes:
            self.succeeds_on(node, f"cd {self.top}\n{script}")
            made = self.succeeds_on(node, "dropbearkey -t ed25519 -f /run/key")
            node.host_key = re.search(r"ssh-ed25519 \S+", made)[0]
            for line in ("haproxy -db -f /etc/haproxy/haproxy.cfg", "keepalived --dont-fork --log-console --vrrp",
                         "dropbear -F -E -r /run/key"):
                self.addCleanup(node.spawn([*node.enter, *line.split()]).poll)

    def setUp(self):
        (self.top / "bin").mkdir()
        (self.top / "bin/litefs").symlink_to(LITEFS)
        sandbox.command("sh", "-ec", f"ip link add lan up type bridge; ip address add {OUTSIDE}/24 dev lan")
        self.addCleanup(sandbox.command, "ip", "link", "delete", "lan")
        store = self.start_store()
        self.nodes = [self.machine(number, host) for number, host in enumerate(self.hosts, 1)]
        self.addCleanup(lambda: [subprocess.run(["ip", "link", "delete", host]) for host in self.hosts])
        self.move(store)
        self.open_address()
        self.visitors = Visitors(ssl.create_default_context(cafile=self.top / "fullchain.pem"))
        self.addCleanup(setattr, self.visitors, "is_over", True)
        for thread in self.visitors.threads:
            thread.start()

    def version(self):
        message = json.loads(self.visitors.once("PUT", "/versions", "content", Filename="file"))
        return re.match(r"https://(\w+)\.test/", message["attachment"]["url"])[1]

    def until_ssh_leads_to(self, node):
        scan = ["ssh-keyscan", "-t", "ed25519", "-p", "2222", ADDRESS]
        until(lambda: node.host_key in subprocess.run(scan, capture_output=True, text=True).stdout)

    def until_status_has(self, node, text):
        until(lambda: self.on(node, "litefs status").stdout.count(text) >= len(self.nodes) - 1)

    def others(self, primary):
        return [node for node in self.nodes if node is not primary]

    def deploy(self, version, flags=""):
        """As docs/operate/deploys.md has it. Returns the handoff's outcome."""
        primary = primary_of(self.nodes)
        self.until_status_has(primary, ": has what the application needs to start")
        for node in self.others(primary):
            self.install(node, version, flags)
        self.until_status_has(primary, "may not work: it has another version of /opt/app/app")
        done = self.on(primary, "litefs handoff")
        if done.returncode == 0:
            self.install(primary, version, flags)
        self.visitors.until_served()
        return done

    def holders_of_address(self):
        return [node for node in self.nodes if ADDRESS in self.succeeds_on(node, "ip address")]

    def power_off(self):
        """The machine has both the role and the address. The bridge loses it first, so that it says nothing more."""
        holder, = until(lambda: len(found := self.holders_of_address()) == 1 and found)
        until(lambda: self.on(holder, "litefs promote").returncode == 0)
        self.until_ssh_leads_to(holder)
        self.visitors.until_served()
        sandbox.command("ip", "link", "set", holder.host, "nomaster")
        cut_power(holder)
        self.nodes.remove(holder)
        self.visitors.until_served()

    def test_deploys_a_migration_and_a_power_off_lose_nothing(self):
        visitors = self.visitors
        visitors.until_served()
        until(lambda: len(self.holders_of_address()) == 1)
        visitors.until_served()
        visitors.failures.clear()
        self.assertEqual(self.version(), "one")
        self.assertEqual((self.deploy("two").stderr, self.version(), visitors.failures), ("", "two", []))

        primary = primary_of(self.nodes)
        self.assertEqual(self.query(primary, "SELECT DISTINCT sender FROM messages WHERE topic = 'news'"), OUTSIDE)
        self.until_ssh_leads_to(primary)
        broken = self.deploy("three", "--no-such-flag")
        self.assertIn("This node is the primary again", broken.stderr)
        self.assertEqual((broken.returncode, primary_of(self.nodes), self.version()), (1, primary, "two"))
        for node in self.others(primary):
            self.install(node, "two")

        self.succeeds_on(primary, """litefs app stop; ! curl -s --noproxy '*' http://127.0.0.1:3000
            litefs run -sync -- sqlite3 -cmd '.timeout 1000000' /var/lib/app/cache.db 'CREATE TABLE migrated(x)'
            litefs app start""")
        visitors.until_served()
        print(f"failed requests in the broken deploy and the migration: {len(visitors.failures)}")

        self.power_off()
        visitors.is_over = True
        self.until_ssh_leads_to(primary := primary_of(self.nodes))
        confirmed = set(visitors.confirmed)
        stored = {json.loads(line)["message"] for line in visitors.once("GET", "/news/json?poll=1").splitlines()}
        print(f"{len(confirmed)} confirmed messages, {len(visitors.failures)} failed requests")
        self.assertEqual(confirmed - stored, set())
        self.assertEqual(self.query(primary, "SELECT count(*) FROM migrated"), "0")
        until(lambda: re.search("PROBLEM.*(is not|no standby is) connected", self.on(primary, "litefs status").stdout))
        self.assertEqual(visitors.once("GET", f"/file/{self.old_file}"), "old")


class TwoMachines(ThreeMachines):
    hosts = trial.HOSTS[:2]


NTFY = trial.program_directory("ntfy", "LITEFS_NTFY") + "/ntfy"
sys.exit(sandbox.run(run_cases, needs_fuse=False))
