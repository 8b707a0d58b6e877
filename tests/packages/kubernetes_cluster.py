"""A Kubernetes cluster without a container engine, inside the sandbox of tests/support.

etcd, kube-apiserver, kube-controller-manager and kubectl are the real ones. This file stands in for the rest:

  the kubelet   runs each Pod as the API server has it: its volumes, environment, containers, probes and hooks. Each pod
                has a new network namespace and address. Probes run more often than their periods say
  the DNS       answers for the pods of headless Services, and keeps each answer for DNS_CACHE_S, also "no such name"

Nothing schedules, and nothing enforces a NetworkPolicy.
"""

import base64
import contextlib
import http.client
import itertools
import json
import os
import secrets
import shutil
import signal
import socket
import ssl
import struct
import subprocess
import threading
import time
import traceback
from pathlib import Path

from image_root import Container
from support import sandbox
from support.network import in_thread
from support.node import TOP, until

HOST, API_PORT, DNS_CACHE_S, PAUSE_S = "10.77.0.1", 6443, 3, 0.2
CONTROLLERS = ("statefulset", "endpointslice", "disruption", "serviceaccount", "root-ca-cert-publisher",
               "pvc-protection")


def find_programs():
    """The directory with Kubernetes's programs, which micromamba fetches if need be; or None."""
    place = Path(os.environ.get("LITEFS_KUBERNETES", TOP / "build/kubernetes"))
    if not (place / "bin/kubectl").exists() and "LITEFS_KUBERNETES" not in os.environ and shutil.which("micromamba"):
        subprocess.run(["micromamba", "create", "-q", "-y", "-p", place, "--override-channels", "-c", "conda-forge",
                        "kubernetes-server", "kubernetes-client"])
    return place / "bin" if (place / "bin/kubectl").exists() else None


def forward(port):
    """Lets pods reach a server on loopback, at the same port of HOST."""
    def pump(source, sink):
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                sink.sendall(data)
        # Also after a reset: MinIO closes a connection after a failed condition, perhaps under the next request.
        with contextlib.suppress(OSError):
            sink.shutdown(socket.SHUT_WR)

    def serve(near):
        with near, socket.create_connection(("127.0.0.1", port)) as far:
            answers = in_thread(pump, far, near)
            pump(near, far)
            answers.join()

    def accept(listener):
        while True:
            in_thread(serve, listener.accept()[0])

    in_thread(accept, socket.create_server((HOST, port)))


class Cluster:
    """`images` has, for each name, the Image and further arguments of its Container. `pods` are those that run."""

    def __init__(self, directory, programs, namespace):
        self.directory, self.programs, self.namespace = directory, programs, namespace
        self.images, self.pods, self.slices = {}, {}, []
        self.token, self.authority = secrets.token_hex(16), directory / "certs/apiserver.crt"
        self.environment = {"PATH": f"{programs}:{os.environ['PATH']}", "HOME": str(directory),
                            "KUBECONFIG": str(directory / "kubeconfig")}
        self._connection, self._lock, self._numbers = None, threading.Lock(), itertools.count(2)
        sandbox.command("ip", "address", "add", HOST, "dev", "lo")
        Path("/proc/sys/net/ipv4/ip_forward").write_text("1")  # of the sandbox's own network namespace
        self._start_control_plane()
        self.api("POST", "/api/v1/nodes", {"metadata": {"name": "machine"}})
        in_thread(self._guarded, self._watch)
        in_thread(self._guarded, self._serve_names)

    def _spawn(self, program, *flags):
        with open(self.directory / f"{program}.log", "ab") as log:
            return subprocess.Popen([program, *flags], env=self.environment, stdin=subprocess.DEVNULL, stdout=log,
                                    stderr=log)

    def _start_control_plane(self):
        here = self.directory
        (here / "tokens").write_text(f"{self.token},admin,admin,system:masters\n")
        (here / "kubeconfig").write_text(json.dumps({
            "apiVersion": "v1", "kind": "Config", "current-context": "test",
            "clusters": [{"name": "test", "cluster": {"server": f"https://{HOST}:{API_PORT}",
                                                      "certificate-authority": str(self.authority)}}],
            "users": [{"name": "admin", "user": {"token": self.token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "admin"}}]}))
        sandbox.command("openssl", "genrsa", "-out", here / "accounts.key", "2048")
        self.servers = [
            self._spawn("etcd", f"--data-dir={here}/etcd"),
            self._spawn("kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", f"--cert-dir={here}/certs",
                        f"--bind-address={HOST}", f"--advertise-address={HOST}", f"--secure-port={API_PORT}",
                        f"--token-auth-file={here}/tokens", "--authorization-mode=RBAC",
                        "--service-account-issuer=test", f"--service-account-key-file={here}/accounts.key",
                        f"--service-account-signing-key-file={here}/accounts.key",
                        "--service-cluster-ip-range=10.78.0.0/24", "--allow-privileged")]

        def is_ready():
            assert all(server.poll() is None for server in self.servers), (here / "kube-apiserver.log").read_text()
            time.sleep(PAUSE_S)
            with contextlib.suppress(OSError):
                return self.request("GET", "/readyz")[0] == 200

        until(is_ready)
        self.servers.append(self._spawn(
            "kube-controller-manager", f"--kubeconfig={here}/kubeconfig", "--controllers=" + ",".join(CONTROLLERS),
            f"--root-ca-file={self.authority}", "--leader-elect=false", "--secure-port=0"))

    def request(self, method, path, content=None):
        """As the administrator. Returns the status and the body."""
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        with self._lock:
            self._connection = self._connection or http.client.HTTPSConnection(
                HOST, API_PORT, context=ssl.create_default_context(cafile=self.authority))
            try:
                self._connection.request(method, path, content and json.dumps(content),
                                         {"Authorization": f"Bearer {self.token}", "Content-Type": kind})
                response = self._connection.getresponse()
                return response.status, response.read().decode()
            except OSError:  # the server is starting, and may not have written its certificate
                self._connection.close()
                self._connection = None
                raise

    def api(self, method, path, content=None):
        """A relative path is one in the namespace. None: there is no such object."""
        path = path if path.startswith("/") else f"/api/v1/namespaces/{self.namespace}/{path}"
        status, body = self.request(method, path, content)
        assert status < 300 or status == 404, f"{method} {path}: {status} {body}"
        return json.loads(body) if status < 300 else None

    def endpoints(self, service):
        """The address of each pod to which the Service leads, by the pod's name."""
        return {endpoint["targetRef"]["name"]: endpoint["addresses"][0] for part in self.slices
                if part["metadata"]["labels"]["kubernetes.io/service-name"] == service
                for endpoint in part["endpoints"] or () if endpoint["conditions"]["ready"]}

    def port(self, service, name):
        """The pods' port behind a port of the Service."""
        return next(port["targetPort"] for port in self.api("GET", f"services/{service}")["spec"]["ports"]
                    if port["name"] == name)

    def _guarded(self, function):
        """A thread's failure ends the test at once."""
        try:
            function()
        except Exception:
            traceback.print_exc()
            self.show_logs()
            os._exit(1)

    def show_logs(self):
        for log in sorted(self.directory.glob("pods/*/*/log"), key=os.path.getmtime)[-15:]:
            print(f"---- {log.parent.parent.name} {log.parent.name}", *log.read_text().splitlines()[-40:], sep="\n")

    def _watch(self):
        while True:
            time.sleep(PAUSE_S)
            self.slices = self.api("GET", f"/apis/discovery.k8s.io/v1/namespaces/{self.namespace}/endpointslices")[
                "items"]
            for item in self.api("GET", "pods")["items"]:
                pod = self.pods.get(item["metadata"]["name"])
                if pod and pod.uid == item["metadata"]["uid"]:
                    if "deletionTimestamp" in item["metadata"]:
                        pod.is_deleted.set()
                elif "nodeName" not in item["spec"] and (not pod or not pod.thread.is_alive()):
                    self._admit(item)

    def _admit(self, item):
        name = item["metadata"]["name"]
        claims = {volume["name"]: self.api("GET", "persistentvolumeclaims/" + claim["claimName"])
                  for volume in item["spec"]["volumes"] if (claim := volume.get("persistentVolumeClaim"))}
        if not all(claim and "deletionTimestamp" not in claim["metadata"] for claim in claims.values()):
            return
        binding = {"metadata": {"name": name, "uid": item["metadata"]["uid"]}, "target": {"name": "machine"}}
        if self.request("POST", f"/api/v1/namespaces/{self.namespace}/pods/{name}/binding", binding)[0] == 201:
            pod = Pod(self, item, claims, next(self._numbers))
            pod.thread = in_thread(self._guarded, pod.run)
            self.pods[name] = pod

    def _serve_names(self):
        server, kept = socket.socket(type=socket.SOCK_DGRAM), {}
        server.bind((HOST, 53))
        while True:
            query, client = server.recvfrom(512)
            labels, end = [], 12
            while query[end]:
                labels.append(query[end + 1:end + 1 + query[end]].decode())
                end += 1 + query[end]
            name = tuple(labels)
            if name not in kept or kept[name][0] < time.monotonic():
                is_ours = labels[2:] == [self.namespace, "svc", "cluster", "local"]
                kept[name] = time.monotonic() + DNS_CACHE_S, is_ours and self.endpoints(labels[1]).get(labels[0])
            address = kept[name][1]
            has_answer = bool(address) and query[end + 1:end + 3] == b"\0\1"
            record = struct.pack("!HHHIH", 0xc00c, 1, 1, 0, 4) + socket.inet_aton(address) if has_answer else b""
            server.sendto(query[:2] + struct.pack("!5H", 0x8180 if address else 0x8183, 1, has_answer, 0, 0)
                          + query[12:end + 5] + record, client)


class Pod:
    """`containers` are those that have been started, by name. `failed` has the name of each that has ended badly."""

    def __init__(self, cluster, item, claims, number):
        self.cluster, self.item, self.claims, self.spec = cluster, item, claims, item["spec"]
        self.name, self.uid, self.address = item["metadata"]["name"], item["metadata"]["uid"], f"10.77.0.{number}"
        self.directory, self.device = cluster.directory / f"pods/{self.name}.{number}", f"pod{number}"
        self.containers, self.volumes, self.failed, self.is_ready, self.thread = {}, {}, [], None, None
        self.is_deleted, self.loses_power, self.ready_until = threading.Event(), False, {}
        self.sidecars = [spec for spec in self.spec["initContainers"] if spec.get("restartPolicy") == "Always"]

    def run(self):
        self.directory.mkdir(parents=True)
        self._connect()
        self.volumes = {volume["name"]: self._volume(volume) for volume in self.spec["volumes"]}
        self._report(False)
        if all(self._initialize(spec) for spec in self.spec["initContainers"]):
            for spec in self.spec["containers"]:
                self._start(spec)
            running = self.sidecars + self.spec["containers"]
            while not self.is_deleted.wait(PAUSE_S):
                assert all(self.containers[spec["name"]].is_running() for spec in running), f"{self.name} has crashed"
                self._report(all([self._counts_as_ready(spec) for spec in running]))
        self._stop()
        sandbox.command("ip", "link", "delete", self.device)
        self.holder.kill()
        self.holder.wait()
        self.cluster.request("DELETE", f"/api/v1/namespaces/{self.cluster.namespace}/pods/{self.name}",
                             {"gracePeriodSeconds": 0, "preconditions": {"uid": self.uid}})

    def _connect(self):
        self.holder = subprocess.Popen(["unshare", "--net", "sh", "-c", "echo; exec sleep infinity"],
                                       stdout=subprocess.PIPE)
        with self.holder.stdout:
            self.holder.stdout.readline()
        self.network = f"/proc/{self.holder.pid}/ns/net"
        subprocess.run(["ip", "-batch", "-"], text=True, check=True, input=f"""
            link add {self.device} type veth peer name eth0 netns {self.holder.pid}
            link set {self.device} up
            route add {self.address} dev {self.device} src {HOST}""")
        subprocess.run(["nsenter", f"--net={self.network}", "ip", "-batch", "-"], text=True, check=True, input=f"""
            link set lo up
            link set eth0 up
            address add {self.address} peer {HOST} dev eth0
            route add default via {HOST}""")
        (self.directory / "resolv.conf").write_text(
            f"search {self.cluster.namespace}.svc.cluster.local svc.cluster.local cluster.local\n"
            f"nameserver {HOST}\noptions ndots:5\n")

    def _field(self, source):
        return self.item["metadata"][source["fieldRef"]["fieldPath"].removeprefix("metadata.")]

    def _secret(self, name):
        data = self.cluster.api("GET", f"secrets/{name}")["data"]
        return {key: base64.b64decode(value).decode() for key, value in data.items()}

    def _files(self, source):
        """The files of a volume, or of one source of a projected one."""
        if "secret" in source:
            return self._secret(source["secret"]["secretName"])
        if "configMap" in source:
            data = until(lambda: self.cluster.api("GET", "configmaps/" + source["configMap"]["name"]))["data"]
            items = source["configMap"].get("items")
            return {item["path"]: data[item["key"]] for item in items} if items else data
        if "downwardAPI" in source:
            return {item["path"]: self._field(item) for item in source["downwardAPI"]["items"]}
        if "serviceAccountToken" in source:
            answer = self.cluster.api("POST", f"serviceaccounts/{self.spec['serviceAccountName']}/token", {
                "spec": {"boundObjectRef": {"apiVersion": "v1", "kind": "Pod", "name": self.name, "uid": self.uid}}})
            return {source["serviceAccountToken"]["path"]: answer["status"]["token"]}
        return {name: text for part in source["projected"]["sources"] for name, text in self._files(part).items()}

    def _volume(self, volume):
        """As with fsGroup, all of it belongs to root and to that group."""
        group, claim = self.spec["securityContext"]["fsGroup"], self.claims.get(volume["name"])
        path = self.cluster.directory / claim["metadata"]["uid"] if claim else self.directory / f"{volume['name']}.d"

        def own(made, mode):
            os.chown(made, 0, group)
            made.chmod(mode)

        path.mkdir(exist_ok=True)
        own(path, 0o2775 if claim else 0o2777 if "emptyDir" in volume else 0o3777)
        if claim:
            (path / "lost+found").mkdir(0o700, exist_ok=True)
        elif "emptyDir" not in volume:
            [mode] = [source["defaultMode"] for source in volume.values() if isinstance(source, dict)]
            (path / "..now").mkdir()
            (path / "..data").symlink_to("..now")
            for name, text in self._files(volume).items():
                (path / "..now" / name).write_text(text)
                own(path / "..now" / name, mode | 0o440)
                (path / name).symlink_to(f"..data/{name}")
        return path

    def _start(self, spec):
        if spec["name"] in self.containers:
            return self.containers[spec["name"]].start()
        environment = {"KUBERNETES_SERVICE_HOST": HOST, "KUBERNETES_SERVICE_PORT": str(API_PORT)}
        for source in spec.get("envFrom", ()):
            environment.update(self._secret(source["secretRef"]["name"]))
        for variable in spec.get("env", ()):
            environment[variable["name"]] = variable.get("value") or self._field(variable["valueFrom"])
        image, settings = self.cluster.images[spec["image"]]
        binds = {"binds": {}, "read_only_binds": {"/etc/resolv.conf": self.directory / "resolv.conf",
                                                  **settings.get("read_only_binds", {})}}
        for mount in spec["volumeMounts"]:
            source = (self.volumes[mount["name"]] / mount.get("subPath", "")).resolve(strict=True)
            binds["read_only_binds" if mount.get("readOnly") else "binds"][mount["mountPath"]] = source
        self.containers[spec["name"]] = Container(
            image, self.directory / spec["name"], **{**settings, **binds}, entrypoint=spec.get("command"),
            command=spec.get("args"), environment=environment, network=self.network, hostname=self.spec["hostname"],
            user="{runAsUser}:{runAsGroup}".format(**self.spec["securityContext"]),
            read_only=spec["securityContext"]["readOnlyRootFilesystem"]).start()
        return self.containers[spec["name"]]

    def _initialize(self, spec):
        """Runs an init container until it has succeeded, or a sidecar until it has started. False: the pod ends."""
        container = self._start(spec)
        while not self.is_deleted.wait(PAUSE_S):
            if spec in self.sidecars:
                assert container.is_running(), f"{self.name} has crashed"
                if self.probe(spec.get("startupProbe")):
                    return True
            elif not container.is_running():
                if container.wait() == 0:
                    return True
                self.failed.append(spec["name"])
                if not self.is_deleted.wait(10):
                    self._start(spec)
        return False

    def probe(self, probe):
        if not probe:
            return True
        with contextlib.closing(http.client.HTTPConnection(self.address, probe["httpGet"]["port"])) as connection:
            with contextlib.suppress(OSError, http.client.HTTPException):
                headers = {header["name"]: header["value"] for header in probe["httpGet"].get("httpHeaders", ())}
                connection.request("GET", probe["httpGet"]["path"], headers=headers)
                return 200 <= connection.getresponse().status < 400
        return False

    def _counts_as_ready(self, spec):
        """A container that has been ready stays so until its probe has failed for as long as it may."""
        probe = spec["readinessProbe"]
        if self.probe(probe):
            self.ready_until[spec["name"]] = time.monotonic() + (probe["failureThreshold"] - 1) * probe["periodSeconds"]
        return time.monotonic() < self.ready_until.get(spec["name"], 0)

    def _report(self, is_ready):
        if is_ready != self.is_ready:
            now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
            self.cluster.api("PATCH", f"pods/{self.name}/status", {"status": {
                "phase": "Running" if is_ready or self.is_ready is not None else "Pending", "podIP": self.address,
                "podIPs": [{"ip": self.address}],
                "conditions": [{"type": "Ready", "status": str(is_ready), "lastTransitionTime": now}]}})
            self.is_ready = is_ready

    def _stop(self):
        """All hooks begin at once. A sidecar gets its signal when the other containers have ended."""
        def hook(spec):
            action = spec.get("lifecycle", {}).get("preStop", {})
            time.sleep(action.get("sleep", {}).get("seconds", 0))
            if "exec" in action and (done := self.containers[spec["name"]].exec(*action["exec"]["command"])).returncode:
                print(f"the hook of {self.name} has failed: {done.stderr}", end="")

        running = [spec for spec in self.spec["containers"] + self.spec["initContainers"][::-1]
                   if spec["name"] in self.containers and self.containers[spec["name"]].is_running()]
        if self.loses_power:
            for spec in running:
                self.containers[spec["name"]].kill()
            return
        for spec, hooked in [(spec, in_thread(hook, spec)) for spec in running]:
            hooked.join()
            # A shell that is the first process ignores SIGTERM, and would be killed after the grace period.
            ends_itself = spec in self.sidecars or spec in self.spec["containers"]
            status = self.containers[spec["name"]].stop(signal.SIGTERM if ends_itself else signal.SIGKILL)
            assert status == 0 or spec not in self.sidecars, f"the sidecar of {self.name} has ended with {status}"
