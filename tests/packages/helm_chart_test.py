"""examples/deploy/helm renders the objects of examples/deploy/kubernetes, heeds each value, and refuses wrong ones.

It needs no cluster. kubernetes_test.py installs the chart in one.
"""

import base64
import json
import re
import secrets
import shlex
import subprocess
import sys

import yaml

from helm import CHART, find_helm
from support import sandbox
from support.case import Case, run_cases
from support.node import LITEFS, TOP

HELM = find_helm()
MANIFESTS = TOP / "examples/deploy/kubernetes"
VARIABLES = {"POD_NAME": "notes-0", "POD_NAMESPACE": "notes", "BACKUP_URL": "s3://bucket/notes",
             "KUBERNETES_SERVICE_HOST": "127.0.0.1", "KUBERNETES_SERVICE_PORT": "1"}
LOCAL = [{"name": "Litefs-Local", "value": "1"}]
LEAST = {"app": {"image": {"repository": "shop", "tag": "7"}}}
MOST = yaml.safe_load("""
replicaCount: 6
voters: 5
app:
  image: {repository: shop, tag: "1.10", pullPolicy: Always}
  args: ["a: b", "{{ c }}", "#"]
  port: 8080
  databaseDir: "/my data, #1"
  healthPath: /up?deep=1
  envFrom: [secretRef: {name: shop}]
  migrate: "echo 'a: b'\\nexit 3 # failed"
  resources: {limits: {memory: 1Gi}}
  volumeMounts: [{name: cache, mountPath: /cache}]
litefs:
  env: [{name: A, value: "1"}]
  config: {backup: {restore-if-empty: false}, proxy: {passthrough: /a}, data: {retention-size: 2000000000}}
backup: {url: s3://bucket/$a, endpoint: "http://127.0.0.1:1", region: auto, credentials: {secretName: s3}}
storage: {size: 1Ti, className: fast}
service: {type: NodePort, port: 81, annotations: {a: b}}
ingress: {enabled: true, host: "*.example.com", className: nginx, tlsSecretName: tls}
networkPolicy: {clients: [namespaceSelector: {}]}
serviceAccount: {annotations: {role: backup}}
podLabels: {team: shop}
imagePullSecrets: [name: registry]
nodeSelector: {disk: ssd}
tolerations: [operator: Exists]
priorityClassName: high
topologySpreadConstraints: [{topologyKey: rack, maxSkew: 1, whenUnsatisfiable: ScheduleAnyway}]
extraVolumes: [{name: cache, emptyDir: {}}]
""")


def objects_in(text):
    return {f"{each['kind']}/{each['metadata']['name']}": each for each in yaml.safe_load_all(text) if each}


def pod_in(objects):
    [pod] = [each["spec"]["template"] for each in objects.values() if each["kind"] == "StatefulSet"]
    return pod


def containers_in(objects):
    spec = pod_in(objects)["spec"]
    return {each["name"]: each for each in spec["initContainers"] + spec["containers"]}


class Chart(Case):
    def helm(self, values, *words):
        (self.top / "values.json").write_text(json.dumps(values))
        return subprocess.run([HELM, *words, CHART, "-n", "notes", "-f", self.top / "values.json",
                               "--kube-version", "1.34.0"], env={"HOME": self.top}, capture_output=True, text=True)

    def render(self, values):
        """The objects and litefs.yml, which Helm's linter and `litefs config check` have passed."""
        for words in ("lint", "--strict"), ("template", "notes"):
            done = self.helm(values, *words)
            self.assertEqual((done.returncode, done.stderr), (0, ""), done.stdout)
        objects = objects_in(done.stdout)
        [text] = [each["data"]["litefs.yml"] for each in objects.values() if each["kind"] == "ConfigMap"]
        for name in "litefs.secret", "backup.key":
            (self.top / name).touch(0o600)
            (self.top / name).write_text(secrets.token_hex(32))
        file = self.top / "litefs.yml"
        file.write_text(text.replace("/var/lib/litefs", f"{self.top}/data").replace("/etc/litefs", str(self.top)))
        checked = subprocess.run([LITEFS, "config", "check", "-serve", "-json", file], env=VARIABLES,
                                 stdout=subprocess.PIPE)
        self.assertEqual(json.loads(checked.stdout)["findings"], [], text)
        mounted = {mount["name"] for each in containers_in(objects).values() for mount in each["volumeMounts"]}
        self.assertEqual(mounted, {"data", *(volume["name"] for volume in pod_in(objects)["spec"]["volumes"])})
        return objects, yaml.safe_load(text)

    def test_the_examples_values_give_the_manifests(self):
        kustomization = yaml.safe_load((MANIFESTS / "kustomization.yaml").read_text())
        wanted = objects_in("---\n".join((MANIFESTS / name).read_text() for name in kustomization["resources"]))
        images = {image["name"]: "{newName}:{newTag}".format(**image) for image in kustomization["images"]}
        for container in containers_in(wanted).values():
            container["image"] = images[container["image"]]
        wanted["Service/notes"]["spec"]["type"] = "ClusterIP"
        script = containers_in(wanted)["migrate"]["command"]
        script[2] = "(\n" + script[2].replace("\n", "\n)\n", 1)

        objects, config = self.render(yaml.safe_load((CHART / "notes.yaml").read_text()))
        for each in objects.values():
            self.assertEqual(each["metadata"].pop("namespace"), kustomization["namespace"])
            del each["metadata"]["labels"]
        del objects["ConfigMap/notes-litefs"], pod_in(objects)["metadata"]["annotations"]["checksum/config"]
        self.assertEqual(objects, wanted)
        self.assertEqual(config, yaml.safe_load((MANIFESTS / "litefs.yml").read_text()))

    def test_the_chart_has_the_programs_version(self):
        version = re.search(r"^ *version: '(.*)'", (TOP / "meson.build").read_text(), re.MULTILINE)[1]
        chart = yaml.safe_load((CHART / "Chart.yaml").read_text())
        self.assertEqual((chart["version"], chart["appVersion"]), (version, version))

    def test_the_guides_values_are_enough_and_a_changed_key_restarts_the_pods(self):
        guide = (TOP / "docs/deploy/kubernetes.md").read_text()
        values = yaml.safe_load(re.search(r"```yaml\n(.*?)```", guide, re.DOTALL)[1])
        pod = pod_in(self.render(values)[0])
        self.assertEqual(pod_in(self.render({**values, "replicaCount": 5})[0]), pod)
        self.assertNotEqual(pod_in(self.render({**values, "backup": {"region": "eu-west-1"}})[0]), pod)

    def test_values_reach_their_places_as_they_were_written(self):
        objects, config = self.render({**MOST, "secret": {"name": "keys", "clusterSecret": "a\n", "backupKey": "b"}})
        pod, (node, migrate, app) = pod_in(objects), containers_in(objects).values()
        for key in "imagePullSecrets", "nodeSelector", "tolerations", "priorityClassName", "topologySpreadConstraints":
            self.assertEqual(pod["spec"][key], MOST[key])
        for container in app, migrate:
            self.assertEqual((container["image"], container["imagePullPolicy"], container["envFrom"]),
                             ("shop:1.10", "Always", MOST["app"]["envFrom"]))
            self.assertIn({"name": "data", "mountPath": "/my data, #1", "subPath": "db"}, container["volumeMounts"])
        stateful, service = objects["StatefulSet/notes"]["spec"], objects["Service/notes"]["spec"]
        claim = stateful["volumeClaimTemplates"][0]["spec"]
        for found, wanted in (
                (app["args"], MOST["app"]["args"]), (app["resources"]["limits"], {"memory": "1Gi"}),
                (app["readinessProbe"]["httpGet"], {"path": "/up?deep=1", "port": 8081, "httpHeaders": LOCAL}),
                (node["env"][-1], {"name": "A", "value": "1"}), (node["envFrom"], [{"secretRef": {"name": "s3"}}]),
                (stateful["replicas"], 6), (len(config["lease"]["raft"]["peers"]), 5),
                (claim["storageClassName"], "fast"), (claim["resources"]["requests"]["storage"], "1Ti"),
                (service["ports"], [{"name": "http", "port": 81, "targetPort": 8081}]), (service["type"], "NodePort"),
                (config["proxy"]["passthrough"], "/a"), (config["backup"]["restore-if-empty"], False),
                (config["backup"]["url"], "s3://bucket/$$a"), (pod["metadata"]["labels"]["team"], "shop"),
                (objects["Ingress/notes"]["spec"]["tls"], [{"secretName": "tls", "hosts": ["*.example.com"]}]),
                (objects["NetworkPolicy/notes"]["spec"]["ingress"][1]["from"][-1], {"namespaceSelector": {}}),
                (objects["ServiceAccount/notes"]["metadata"]["annotations"], {"role": "backup"}),
                (base64.b64decode(objects["Secret/keys"]["data"]["litefs.secret"]), b"a\n")):
            self.assertEqual(found, wanted)
        done = subprocess.run(["sh", "-c", "litefs() { echo $1; }\n" + migrate["command"][2]], capture_output=True)
        self.assertEqual((done.returncode, done.stdout), (3, b"a: b\nhandoff\n"))

    def test_with_standby_the_node_runs_the_application_in_its_image(self):
        directory = f"{self.top}/my $data"
        words = ["it's $a", "\"b\" \\ ;", ""]
        objects, config = self.render({**MOST, "app": {**MOST["app"], "standby": True, "command": ["echo"],
                                                       "args": words, "databaseDir": directory}})
        program, node = containers_in(objects).values()
        migrate, application = (shlex.split(item["cmd"].replace("$$", "$")) for item in config["exec"])
        for found, wanted in (
                (pod_in(objects)["spec"]["containers"], [node]), (node["image"], "shop:1.10"),
                (node["envFrom"], [{"secretRef": {"name": name}} for name in ("shop", "s3")]),
                (node["readinessProbe"]["httpGet"], {"path": "/litefs/health", "port": 8081}),
                (migrate, ["sh", "-c", MOST["app"]["migrate"]]), (application, ["echo", *words]),
                ([item["if-primary"] for item in config["exec"]], [True, True]),
                (config["files"]["dir"], directory.replace("$", "$$")),
                (config["application"]["health-url"], "http://127.0.0.1:8080/up?deep=1")):
            self.assertEqual(found, wanted)
        copy = self.top / "copy"
        for _ in range(2):
            sandbox.command(LITEFS, *program["args"][:-1], copy)
        self.assertEqual(sandbox.command(copy, "version"), sandbox.command(LITEFS, "version"))
        self.assertEqual(subprocess.run([LITEFS, "version", "-copy", copy / "a"], capture_output=True).returncode, 1)

    def test_each_optional_part_can_be_left_out(self):
        off = dict.fromkeys(["backup", "primaryService", "networkPolicy", "podDisruptionBudget"], {"enabled": False})
        objects, config = self.render({**LEAST, **off, "fullnameOverride": "no", "replicaCount": 1, "voters": 1})
        self.assertEqual(set(objects), {"ConfigMap/no-litefs", "Service/no", "Service/no-nodes", "ServiceAccount/no",
                                        "StatefulSet/no"})
        self.assertEqual(config.keys() & {"backup", "kubernetes"}, set())
        self.assertEqual(list(containers_in(objects)), ["litefs", "app"])
        self.assertNotIn("envFrom", containers_in(objects)["litefs"])

    def test_a_parent_chart_a_pipeline_and_a_maintenance_can_set_their_values(self):
        done = self.helm({**LEAST, "enabled": True, "replicaCount": 0}, "template", "notes", "--set=app.image.tag=123")
        self.assertRegex(done.stdout, '(?s)replicas: 0\n.*:123"', done.stderr)

    def test_wrong_values_are_refused_by_name(self):
        for values, cause in (
                ({"app": {}}, "app.image.repository"), ({"replicas": 5}, "replicas"), ({"voters": 2}, "voters"),
                ({"app": {"image": {"repository": "a", "tag": 1.10}}}, "tag"), ({"replicaCount": 2}, "below voters"),
                ({"storage": {"size": "10GB"}}, "size"), ({"fullnameOverride": "1a"}, "a letter first"),
                ({"secret": {"clusterSecret": "a"}}, "secret.backupKey"), ({"ingress": {"enabled": True}}, "host"),
                ({"app": {**LEAST["app"], "standby": True}}, "needs app.command"),
                ({"app": {**LEAST["app"], "standby": True, "command": ["a"]}}, "needs app.databaseDir"),
                ({"backup": {"credentials": {"fromSecret": False}}}, "backup.url"),
                ({"litefs": {"config": {"data": {"dir": "/tmp"}}}}, "data.dir cannot be set")):
            done = self.helm({**LEAST, **values}, "template", "notes")
            self.assertEqual((done.returncode, done.stdout), (1, ""), values)
            self.assertIn(cause, done.stderr)


sys.exit(sandbox.run(run_cases, needs_fuse=False))
