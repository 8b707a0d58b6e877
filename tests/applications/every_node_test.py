"""The application that the argument names, such as Knex, on every node: docs/develop/forwarding-recipes.md."""

import json
import secrets
import sys

import every_node
import redmine
import trial

PASSWORD = secrets.token_hex(16)


class Redmine(redmine.Redmine, every_node.EveryNodeTrial):
    pass


class MediaWiki(every_node.EveryNodeTrial):
    """An edit is a new page."""

    title = "MediaWiki"
    tool = ("Debian's MediaWiki with SQLite", "dpkg", "--status", "mediawiki", "php-cli", "php-sqlite3")
    database = "wiki.sqlite"
    keys = "SELECT substr(page_title, length('Note_') + 1) FROM page"

    def before_recipe(self):
        (self.app / "password").write_text(PASSWORD)

    def after_install(self, node):
        settings = (node.directory / "app/LocalSettings.php").read_text()
        for other in self.nodes:
            (other.directory / "app/LocalSettings.php").write_text(settings.replace(str(node.data), str(other.data)))

    def call(self, browser, query, form=None):
        """The status and the answer of the API, which reports its errors with 200."""
        response = browser.visit(f"/api.php?format=json&{query}", form)
        if response.status != 200:
            return response.status, None
        answer = json.loads(response.text)
        if "error" in answer:
            print(f"{browser.node.name}: {answer['error']['code']}")
            return 500 if answer["error"]["code"].startswith("internal_api_error") else 400, None
        return 200, answer

    def fetch_token(self, browser, kind):
        status, answer = self.call(browser, f"action=query&meta=tokens&type={kind}")
        if answer:
            browser.token = answer["query"]["tokens"][f"{kind}token"]
        return status

    def log_in(self, browser):
        browser.cookies.clear()
        if (status := self.fetch_token(browser, "login")) != 200:
            return status
        status, answer = self.call(browser, "action=clientlogin", {
            "username": "Admin", "password": PASSWORD, "logintoken": browser.token, "loginreturnurl": "http://db1/"})
        if not answer:
            return status
        return self.fetch_token(browser, "csrf") if answer["clientlogin"]["status"] == "PASS" else 401

    def edit(self, browser, key):
        status, answer = self.call(browser, "action=edit&assert=user",
                                   {"title": f"Note {key}", "text": f"About {key}.", "token": browser.token})
        return 400 if answer and answer["edit"]["result"] != "Success" else status

    def show(self, browser, key):
        return browser.visit(f"/index.php?title=Note_{key}")


class Knex(every_node.EveryNodeTrial):
    """The program of `samples`. All three copies run its migrations as they start."""

    title = "Knex"
    tool = ("npm", "npm", "--version")
    environment = {"PASSWORD": PASSWORD}

    def before_recipe(self):
        self.link_node_js(self.packages)

    def log_in(self, browser):
        browser.cookies.clear()
        return browser.visit("/login", {"password": PASSWORD}).status

    def edit(self, browser, key):
        return browser.visit("/notes", {"name": key}).status

    def show(self, browser, key):
        return browser.visit("/notes")

    def assert_none_is_lost(self, confirmed):
        super().assert_none_is_lost(confirmed)
        migrations = sorted((path.name,) for path in (self.app / "migrations").iterdir())
        for node in self.nodes:
            self.assertEqual(node.read(self.database, "SELECT name FROM knex_migrations ORDER BY id"), migrations)


chosen = globals()[sys.argv[1]]
trial.needs(*chosen.tool)
if chosen is Knex:
    Knex.packages = trial.npm_packages("knex")
trial.main()
