"""An existing installation moves by its page in docs/recipes, and is whole after failovers and the loss of all disks.

The argument names a class. LITEFS_GITEA, LITEFS_NTFY and LITEFS_MLFLOW may name the programs; whole.py has the other
variables.
"""

import base64
import json
import os
import subprocess
import sys

import trial
from debian_sites import ForgottenUploads, MediaWiki, Roundcube
from support.node import until
from whole import Whole, content_of, count_of, form


class Gitea(Whole, trial.Machines):
    """A write attaches a file to an issue. Every fourth pushes one instead."""

    title = "Gitea"
    repository, login = "/api/v1/repos/ada/code", "ada:a-long-password-1"

    @classmethod
    def find_program(cls):
        # If the user nobody cannot read the tests, the nodes run as their owner. That may be root.
        cls.environment = {"PATH": [trial.program_directory("gitea", "LITEFS_GITEA")],
                           "GITEA_I_AM_BEING_UNSAFE_RUNNING_AS_ROOT": "true"}

    def install(self, node):
        (node.app / "custom/conf").mkdir(parents=True)
        (node.app / "custom/conf/app.ini").write_text(
            "[server]\nDISABLE_SSH = true\n[database]\nDB_TYPE = sqlite3\n[session]\nPROVIDER = file\n"
            "[log]\nMODE = file\n[cron.update_checker]\nENABLED = false\n[security]\nINSTALL_LOCK = true\n")
        user, password = self.login.split(":")
        said = self.run_on(node, f"""export GITEA_WORK_DIR=/var/lib/gitea
            gitea migrate
            gitea admin user create --admin --username {user} --password {password} --email ada@example.org
            gitea admin user generate-access-token --username {user} --scopes all --raw""")
        token = said.split()[-1]
        self.headers = {"Authorization": "Basic " + base64.b64encode(f"{user}:{token}".encode()).decode()}
        self.work = self.top / "work.git"
        self.git(self.top, "init", "--bare", self.work)

    def git(self, directory, *words, **options):
        settings = {"safe.directory": "*", "user.name": "Ada", "user.email": "ada@example.org", "gc.auto": "0",
                    "http.extraHeader": f"Authorization: {self.headers['Authorization']}"}
        flags = [word for name, value in settings.items() for word in ("-c", f"{name}={value}")]
        return subprocess.run(["git", "--git-dir", directory, *flags, *words], capture_output=True, check=True,
                              env={"PATH": os.environ["PATH"], "GIT_TERMINAL_PROMPT": "0"}, **options).stdout

    def url(self, node):
        return f"http://{node.host}:{self.port}/ada/code.git"

    def after_start(self, node):
        self.make(node, "/api/v1/user/repos", {"name": "code", "auto_init": True})
        self.make(node, f"{self.repository}/issues", {"title": "Files"})

    def is_push(self, key):
        return count_of(key) % 4 == 1

    def until_recovered(self):
        """Also waits until a push has been confirmed since the fault."""
        count = len(self.clients.confirmed)
        super().until_recovered()
        until(lambda: any(self.is_push(key) for _, _, key in self.clients.confirmed[count:]))

    def write(self, node, key, timeout_s):
        if self.is_push(key):
            return self.push(node, key)
        return self.ask(node, "POST", f"{self.repository}/issues/1/assets", *form("attachment", key), timeout_s).status

    def push(self, node, key):
        """The commit has no parent and a branch of its own, so no later push can bring it back if it is lost."""
        blob = self.git(self.work, "hash-object", "-w", "--stdin", input=content_of(key)).strip()
        tree = self.git(self.work, "mktree", input=b"100644 blob " + blob + b"\tfile\n").strip()
        commit = self.git(self.work, "commit-tree", "-m", key, tree).decode().strip()
        branches = [f"+{commit}:refs/heads/{name}" for name in (key, key.partition("x")[0])]
        try:
            self.git(self.work, "push", self.url(node), *branches)  # the clients' timeout suits quicker writes
        except subprocess.CalledProcessError as error:
            raise ConnectionError from error
        return 200

    def read(self, node, keys):
        assets = json.loads(self.download(node, f"{self.repository}/issues/1/assets"))
        stored = {key: self.download(node, f"/attachments/{asset['uuid']}") for asset in assets
                  if (key := asset["name"].removesuffix(".zip")) in keys}
        clone = self.top / f"clone{len(os.listdir(self.top))}.git"
        self.git(clone, "clone", "--mirror", self.url(node), clone)
        pushed = keys & set(self.git(clone, "branch", "--format=%(refname:short)").decode().split())
        print(f"{len(stored)} attachments, {len(pushed)} pushes")
        return stored | {key: self.git(clone, "cat-file", "blob", f"{key}:file") for key in pushed}

    def check_directory(self, directory):
        self.git(directory / "data/gitea-repositories/ada/code.git", "fsck", "--full", "--strict")


class Trac(Whole, trial.Machines):
    title = "Trac"
    headers = {"Cookie": "trac_form_token=token"}

    @classmethod
    def find_program(cls):
        trial.needs("Trac", "tracd", "--version")

    def install(self, node):
        self.run_on(node, """trac-admin /var/lib/trac initenv Project sqlite:db/trac.db
            trac-admin /var/lib/trac permission add anonymous WIKI_MODIFY
            trac-admin /var/lib/trac config set attachment max_size 2000000""")

    def write(self, node, key, timeout_s):
        upload = form("attachment", key, action="new", realm="wiki", id="WikiStart", **{"__FORM_TOKEN": "token"})
        status = self.ask(node, "POST", "/attachment/wiki/WikiStart/", *upload, timeout_s).status
        return {303: 200, 200: 400}.get(status, status)  # a page in place of the redirection has an error

    def read(self, node, keys):
        return {key: self.download(node, f"/raw-attachment/wiki/WikiStart/{key}.zip") for key in keys}


class Ntfy(Whole, trial.Machines):
    title = "ntfy"

    @classmethod
    def find_program(cls):
        cls.environment = {"PATH": [trial.program_directory("ntfy", "LITEFS_NTFY")],
                           "NTFY_VISITOR_REQUEST_LIMIT_BURST": "1000000",
                           "NTFY_VISITOR_ATTACHMENT_TOTAL_SIZE_LIMIT": "5G",
                           "NTFY_VISITOR_ATTACHMENT_DAILY_BANDWIDTH_LIMIT": "2000M"}

    def install(self, node):
        """ntfy makes its files at its first start."""

    def write(self, node, key, timeout_s):
        return self.ask(node, "PUT", "/files", content_of(key), {"Filename": key}, timeout_s).status

    def read(self, node, keys):
        messages = map(json.loads, self.download(node, "/files/json?poll=1").splitlines())
        return {key: self.download(node, f"/file/{message['id']}") for message in messages
                if (key := message["attachment"]["name"]) in keys}


class MLflow(Whole, trial.Machines):
    """A write is an artifact of a run, and a tag that names it."""

    title = "MLflow"

    @classmethod
    def find_program(cls):
        cls.environment = {"PATH": [trial.program_directory("mlflow", "LITEFS_MLFLOW")],
                           "MLFLOW_DISABLE_TELEMETRY": "true", "DO_NOT_TRACK": "true"}

    def install(self, node):
        """MLflow makes its files at its first start."""

    def after_start(self, node):
        run = self.make(node, "/api/2.0/mlflow/runs/create", {"experiment_id": "0"})["run"]["info"]
        self.run_id = run["run_id"]
        self.artifacts = run["artifact_uri"].replace("mlflow-artifacts:", "/api/2.0/mlflow-artifacts/artifacts")

    def write(self, node, key, timeout_s):
        status = self.ask(node, "PUT", f"{self.artifacts}/{key}", content_of(key), timeout_s=timeout_s).status
        if status != 200:
            return status
        tag = {"run_id": self.run_id, "key": key, "value": "uploaded"}
        return self.ask(node, "POST", "/api/2.0/mlflow/runs/set-tag", tag, timeout_s=timeout_s).status

    def read(self, node, keys):
        run = json.loads(self.download(node, f"/api/2.0/mlflow/runs/get?run_id={self.run_id}"))["run"]
        return {key: self.download(node, f"{self.artifacts}/{key}")
                for key in keys & {tag["key"] for tag in run["data"]["tags"]}}


APPLICATIONS = {case.__name__: case for case in (Gitea, Trac, Ntfy, MLflow, MediaWiki, ForgottenUploads, Roundcube)}
if not (chosen := APPLICATIONS.keys() & sys.argv) or len(chosen) > 1:
    sys.exit(f"name one of {', '.join(APPLICATIONS)}")
APPLICATIONS[chosen.pop()].find_program()
trial.main()
