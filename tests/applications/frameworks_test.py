"""The recipe for the framework that the argument names, such as Django, with its program from `samples`."""

import secrets
import sys

import trial


class Django(trial.FrameworkTrial):
    title = "Django"
    keys = "SELECT name FROM auth_group"
    tool = ("Django or gunicorn", "/usr/bin/python3", "-c", "import django, gunicorn")

    def before_recipe(self):
        self.shell("""python3 -m django startproject mysite .
            mv urls.py mysite
            echo 'ALLOWED_HOSTS = ["*"]' >> mysite/settings.py""")


class SQLAlchemy(trial.FrameworkTrial):
    title = "SQLAlchemy"
    tool = ("SQLAlchemy, Flask or gunicorn", "/usr/bin/python3", "-c", "import sqlalchemy, flask, gunicorn")


class Rails(trial.FrameworkTrial):
    title = "Rails"
    tool = ("Debian's Rails with SQLite, or puma", "dpkg", "--status", "ruby-rails", "ruby-sqlite3", "puma")
    environment = {"SECRET_KEY_BASE": secrets.token_hex(32)}

    def before_recipe(self):
        self.shell("rails new . --api --minimal --skip --skip-bundle --skip-git --skip-test --skip-listen")


class PHP(trial.FrameworkTrial):
    title = "PHP"
    tool = ("PHP's PDO", "php", "-r", 'new PDO("sqlite::memory:");')


class Drizzle(trial.FrameworkTrial):
    title = "Drizzle"
    tool = ("npm", "npm", "--version")

    def before_recipe(self):
        self.link_node_js(self.packages)


class Go(trial.FrameworkTrial):
    title = "Go"
    tool = ("Debian's Go with go-sqlite3", "dpkg", "--status", "golang-go", "golang-github-mattn-go-sqlite3-dev")
    # Debian's copy of the driver has no SQLite of its own.
    environment = {"GO111MODULE": "off", "GOPATH": "/usr/share/gocode", "GOFLAGS": "-tags=libsqlite3"}

    def after_copy(self, app):
        self.shell("go build -o server", app)  # with this machine's path of the database


chosen = globals()[sys.argv[1]]
trial.needs(*chosen.tool)
if chosen is Drizzle:
    Drizzle.packages = trial.npm_packages("drizzle")
trial.main()
