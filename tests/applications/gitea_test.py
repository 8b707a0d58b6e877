"""Gitea under faults. LITEFS_GITEA may name the program."""

import base64
import json
import urllib.parse
import uuid

import trial
from support.node import until

USER, PASSWORD = "ada", "a-long-password-1"


class Gitea(trial.Trial):
    title = "Gitea"
    keys = "SELECT name FROM label"
    # If the user nobody cannot read the tests, the nodes run as their owner. That may be root, without capabilities.
    environment = {"PATH": [trial.program_directory("gitea", "LITEFS_GITEA")],
                   "GITEA_I_AM_BEING_UNSAFE_RUNNING_AS_ROOT": "true"}

    def after_start(self, node):
        form = {"user_name": USER, "email": "ada@example.org", "password": PASSWORD, "retype": PASSWORD}
        trial.insist(node, "POST", "/user/sign_up", urllib.parse.urlencode(form),
                     {"Content-Type": "application/x-www-form-urlencoded"})
        login = {"Authorization": "Basic " + base64.b64encode(f"{USER}:{PASSWORD}".encode()).decode()}

        def new_token():
            # An interrupted attempt may have used up its name.
            response = trial.insist(node, "POST", f"/api/v1/users/{USER}/tokens",
                                    {"name": uuid.uuid4().hex, "scopes": ["all"]}, login)
            self.assertIn(response.status, (201, 400), response.text)
            return json.loads(response.text).get("sha1")

        self.login = {"Authorization": f"token {until(new_token)}"}
        response = trial.insist(node, "POST", "/api/v1/orgs", {"username": "team"}, self.login)
        self.assertIn(response.status, (201, 422), response.text)

    def write(self, node, key, timeout_s):
        label = {"name": key, "color": "#00aabb"}
        return trial.ask(node, "POST", "/api/v1/orgs/team/labels", label, self.login, timeout_s).status


trial.main()
