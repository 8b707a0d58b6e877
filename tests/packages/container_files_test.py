"""The files of examples/deploy/{docker,stock-image,single,fly} are valid and secure, and agree with their guides.

It starts no node. LITEFS_BIN names the program.
"""

import json
import os
import re
import secrets
import socket
import subprocess
import tempfile
import tomllib
import unittest
from pathlib import Path

TOP = Path(__file__).resolve().parents[2]
DEPLOY = TOP / "examples/deploy"
LITEFS = os.path.abspath(os.environ["LITEFS_BIN"])
SERVER = socket.create_server(("127.0.0.1", 0))  # in place of the store and Consul, which the check leaves alone
ADDRESS = f"127.0.0.1:{SERVER.getsockname()[1]}"
STORE = {"LITEFS_BACKUP_KEY": secrets.token_hex(32), "AWS_ENDPOINT_URL_S3": f"http://{ADDRESS}",
         "AWS_ACCESS_KEY_ID": "test", "AWS_SECRET_ACCESS_KEY": "test"}
SECRETS = {**STORE, "LITEFS_SECRET": secrets.token_hex(32)}
VARIABLES = {
    "single": {**STORE, "BACKUP_URL": "s3://bucket/notes"},
    "docker": {**SECRETS, "BACKUP_URL": "s3://bucket/notes", "HOSTNAME": "node1"},
    "stock-image": {**SECRETS, "BACKUP_URL": "s3://bucket/notes", "APP_COMMAND": "sleep 1h", "APP_PORT": "80",
                    "APP_DIR": "/var/lib/app", "MACHINE": "db1", "CLUSTER_ID": secrets.token_hex(8),
                    "PEERS": "http://db1:20202,http://db2:20202,http://db3:20202"},
    "fly": {**SECRETS, "BUCKET_NAME": "bucket", "FLY_APP_NAME": "notes", "FLY_MACHINE_ID": "e1", "FLY_REGION": "ams",
            "PRIMARY_REGION": "ams", "FLY_CONSUL_URL": f"https://:token@{ADDRESS}/notes/",
            "BACKUP_PATH_STYLE": "true"}}


def findings(example, variables):
    """Without those about ports, which another program of this machine may have."""
    with tempfile.TemporaryDirectory() as directory:
        file = Path(directory, "litefs.yml")
        file.write_text((DEPLOY / example / "litefs.yml").read_text().replace("/var/lib/litefs", f"{directory}/data"))
        done = subprocess.run([LITEFS, "config", "check", "-serve", "--json", file], env=variables,
                              stdout=subprocess.PIPE)
    return [f"{found['severity']}: {found['key']}: {found['message']}" for found in json.loads(done.stdout)["findings"]
            if "in use" not in found["message"]]


class Files(unittest.TestCase):
    def test_each_configuration_passes_without_a_finding(self):
        for example, variables in VARIABLES.items():
            self.assertEqual(findings(example, variables), [], example)

    def test_no_configuration_runs_without_its_secrets(self):
        for example, variables in VARIABLES.items():
            for name in variables.keys() & {"LITEFS_SECRET", "LITEFS_BACKUP_KEY"}:
                self.assertRegex("\n".join(findings(example, {**variables, name: ""})), "error: .*(secret|key)")

    def test_fly_toml_fits_the_configuration(self):
        toml, config = tomllib.loads((DEPLOY / "fly/fly.toml").read_text()), (DEPLOY / "fly/litefs.yml").read_text()
        self.assertIn(f"  dir: {toml['mounts']['destination']} ", config)
        self.assertIn(f"  addr: \":{toml['http_service']['internal_port']}\"", config)
        self.assertEqual((toml["http_service"]["auto_stop_machines"], toml.get("services")), ("off", None))

    def test_the_guides_name_this_version_of_the_image(self):
        version = re.search(r"^ *version: '(.*)'", (TOP / "meson.build").read_text(), re.MULTILINE)[1]
        for guide in "docker", "fly", "single-container":
            text = (TOP / f"docs/deploy/{guide}.md").read_text()
            self.assertEqual(set(re.findall(r"litefs[:-](\d+\.\d+\.\d+)", text)), {version}, guide)


unittest.main()
