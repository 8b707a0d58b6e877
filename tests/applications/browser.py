"""A user of a web application."""

import http.client
import urllib.parse

import trial
from support.node import until


class Browser:
    """Keeps cookies. `token` is for the application's token against forged requests."""

    def __init__(self, node, port=trial.PROXY_PORT):
        self.node, self.port, self.timeout_s = node, port, None
        self.cookies, self.token = {}, ""

    def at(self, node, timeout_s=None):
        """The same session, on another node."""
        other = Browser(node, self.port)
        other.timeout_s, other.cookies, other.token = timeout_s, dict(self.cookies), self.token
        return other

    def visit(self, path, form=None):
        headers = {"Cookie": "; ".join(f"{name}={value}" for name, value in self.cookies.items())}
        if form:
            headers["Content-Type"] = "application/x-www-form-urlencoded"
        response = trial.ask(self.node, "POST" if form else "GET", path, form and urllib.parse.urlencode(form), headers,
                             self.timeout_s, self.port)
        for line in response.headers.get_all("Set-Cookie", ()):
            name, _, value = line.split(";")[0].partition("=")
            self.cookies[name] = value
        return response


def until_done(action):
    """Repeats action() until it returns a status of success. Returns the failures: statuses, or errors' names."""
    failures = []

    def attempt():
        try:
            status = action()
        except (OSError, http.client.HTTPException) as error:
            failures.append(type(error).__name__)
            return False
        if 200 <= status < 300:
            return True
        failures.append(status)

    until(attempt)
    return failures
