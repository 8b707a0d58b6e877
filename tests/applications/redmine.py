"""What the trials of Debian's Redmine share. An edit is a new issue."""

import re
import secrets

from browser import Browser, until_done

PASSWORD = "a-long-password-1"


def fetch_token(browser, page):
    response = browser.visit(page)
    if response.status == 200:
        browser.token = re.search('name="csrf-token" content="([^"]+)"', response.text)[1]
    return response.status


def submit(browser, page, action, form):
    """Fetches the form's page, if one is named, and sends the form. Returns 201 if it has been taken."""
    if page and (status := fetch_token(browser, page)) != 200:
        return status
    response = browser.visit(action, {**form, "authenticity_token": browser.token})
    # A form that has been taken leads to another page. One that has not is shown again, with 200.
    if response.status == 302:
        return 401 if "/login" in response.headers["Location"] else 201
    return 400 if response.status == 200 else response.status


class Redmine:
    title = "Redmine"
    tool = ("Debian's Redmine with SQLite, or puma", "dpkg", "--status", "redmine", "redmine-sqlite", "puma")
    keys = "SELECT subject FROM issues"
    place = "/var/lib/redmine/default"

    def before_recipe(self):
        for name in ("config", "files", "log", "public/plugin_assets", "tmp"):
            (self.app / name).mkdir(parents=True)
        (self.app / "config/secret_key.txt").write_text(secrets.token_hex(32))

    def make_account(self, node):
        browser = Browser(node)

        def change_password():
            if self.enter(browser, "admin") == 201:
                submit(browser, "/my/password", "/my/password",
                       {"password": "admin", "new_password": PASSWORD, "new_password_confirmation": PASSWORD})
            return self.enter(browser, PASSWORD)

        def make_project():
            submit(browser, "/projects/new", "/projects", {"project[name]": "Trial", "project[identifier]": "trial"})
            return browser.visit("/projects/trial").status

        until_done(change_password)
        until_done(make_project)

    def enter(self, browser, password):
        browser.cookies.clear()
        return submit(browser, "/login", "/login", {"username": "admin", "password": password})

    def log_in(self, browser):
        if (status := self.enter(browser, PASSWORD)) != 201:
            return status
        return fetch_token(browser, "/projects/trial/issues/new")

    def edit(self, browser, key):
        return submit(browser, None, "/projects/trial/issues", {"issue[subject]": key})

    def show(self, browser, key):
        return browser.visit("/projects/trial/issues?sort=id:desc")
