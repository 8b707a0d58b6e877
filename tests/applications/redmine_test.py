"""Debian's Redmine under faults. Its clients share one session, which has to outlast the failovers."""

import re
import secrets
import urllib.parse

import trial
from support.node import until

FORM = {"Content-Type": "application/x-www-form-urlencoded"}
PASSWORD = "a-long-password-1"

trial.needs("Debian's Redmine with SQLite, or puma", "dpkg", "--status", "redmine", "redmine-sqlite", "puma")


class Redmine(trial.Trial):
    title = "Redmine"
    keys = "SELECT lastname FROM users WHERE type = 'Group'"
    place = "/var/lib/redmine/default"

    def before_recipe(self):
        for name in ("config", "files", "log", "public/plugin_assets", "tmp"):
            (self.app / name).mkdir(parents=True)
        (self.app / "config/secret_key.txt").write_text(secrets.token_hex(32))

    def visit(self, node, path, **form):
        """As a browser: keeps the cookie, and the token against forged requests."""
        body = urllib.parse.urlencode({**form, "authenticity_token": self.token}) if form else None
        response = trial.insist(node, "POST" if form else "GET", path, body, {**FORM, "Cookie": self.cookie})
        self.cookie = response.headers.get("Set-Cookie", self.cookie).split(";")[0]
        if found := re.search('name="csrf-token" content="([^"]+)"', response.text):
            self.token = found[1]
        return response

    def log_in(self, node, password):
        self.cookie = self.token = ""
        self.visit(node, "/login")
        return self.visit(node, "/login", username="admin", password=password).status == 302

    def after_start(self, node):
        def has_changed_password():
            if self.log_in(node, "admin"):
                self.visit(node, "/my/password")
                self.visit(node, "/my/password", password="admin", new_password=PASSWORD,
                           new_password_confirmation=PASSWORD)
            return self.log_in(node, PASSWORD)

        until(has_changed_password)
        self.assertEqual(self.visit(node, "/groups/new").status, 200)

    def write(self, node, key, timeout_s):
        body = urllib.parse.urlencode({"group[name]": key, "authenticity_token": self.token})
        response = trial.ask(node, "POST", "/groups", body, {**FORM, "Cookie": self.cookie}, timeout_s)
        # A form that has been taken leads to the list. One that has not is shown again, with 200.
        if response.status == 302 and response.headers["Location"].endswith("/groups"):
            return 201
        return 400 if response.status == 200 else response.status


trial.main()
