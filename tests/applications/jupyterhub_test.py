"""Debian's JupyterHub under faults. Its proxy is a second process, in a session of its own."""

import secrets

import trial

TOKEN = secrets.token_hex(16)

trial.needs("Debian's JupyterHub", "dpkg", "--status", "jupyterhub")


class JupyterHub(trial.Trial):
    title = "JupyterHub"
    keys = "SELECT name FROM groups"
    # Only Debian's own build of Node.js looks there by itself.
    environment = {"NODE_PATH": "/usr/share/nodejs"}

    def before_recipe(self):
        service = {"name": "test", "admin": True, "api_token": TOKEN}
        (self.app / "jupyterhub_config.py").write_text(f"c.JupyterHub.services = [{service}]\n")

    def write(self, node, key, timeout_s):
        return trial.ask(node, "POST", f"/hub/api/groups/{key}", None, {"Authorization": f"token {TOKEN}"},
                         timeout_s).status


trial.main()
