"""Unmodified programs on the plain files, alone and behind the proxy. What is not installed is skipped."""

import json
import os
import subprocess
import tempfile

from support.case import FULL, ServeCase, main_without_root
from support.node import CREATE, TOP, WAL, insert, until
from support.proxied import Browser, ProxyCase

# Each takes a database's path and "write" or "read". It writes the rows 1 to 100, or prints their sum.
PHP = r"""<?php
$db = new PDO("sqlite:" . $argv[1], null, null, [PDO::ATTR_ERRMODE => PDO::ERRMODE_EXCEPTION]);
if ($argv[2] == "read") exit(strval($db->query("SELECT sum(x) FROM t")->fetchColumn()));
$db->exec("CREATE TABLE t(x INTEGER)");
for ($x = 1; $x <= 100; $x++) $db->prepare("INSERT INTO t VALUES(?)")->execute([$x]);
"""
NODE = """
const db = require('better-sqlite3')(process.argv[2], {timeout: 1000000});
if (process.argv[3] == 'read') {
  console.log(db.prepare('SELECT sum(x) FROM t').pluck().get());
} else {
  db.pragma('journal_mode = WAL');
  db.exec('CREATE TABLE t(x)');
  for (let x = 1; x <= 100; x++) db.prepare('INSERT INTO t VALUES(?)').run(x);
}
"""
C = r"""
#include <sqlite3.h>
#include <stdio.h>
#include <string.h>
static int print(void* unused, int count, char** values, char** names) { return puts(values[0]) < 0; }
int main(int argc, char** argv) {
  sqlite3* db;
  if (sqlite3_open(argv[1], &db) || sqlite3_busy_timeout(db, 1000000)) return 1;
  int reads = strcmp(argv[2], "read") == 0;
  int failed = sqlite3_exec(db, reads ? "SELECT sum(x) FROM t" : "CREATE TABLE t(x)", print, 0, 0);
  for (int x = 1; x <= 100 && !reads && !failed; x++)
    failed = sqlite3_exec(db, "INSERT INTO t SELECT count(*) + 1 FROM t", 0, 0, 0);
  if (failed) fputs(sqlite3_errmsg(db), stderr);
  return failed || sqlite3_close(db);
}
"""
MODULES_VARIABLE = "LITEFS_TEST_NODE_MODULES"


def install_better_sqlite3(directory):
    """The module has its own SQLite. The sandbox has no network, so this comes before it."""
    os.chmod(directory, 0o755)
    subprocess.run(["cp", TOP / "examples/node/package.json", directory], check=True)
    subprocess.run(["npm", "install", "--no-audit", "--no-fund", "--cache", f"{directory}/cache"], cwd=directory,
                   check=True)


class Programs(ServeCase):
    def shell(self, script, **variables):
        done = subprocess.run(["sh", "-ec", script], cwd=self.top, capture_output=True, text=True,
                              env={**os.environ, **variables})
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return done.stdout.strip()

    def needs(self, what, script):
        if subprocess.run(["sh", "-c", script], capture_output=True).returncode != 0:
            self.skipTest(f"{what} is not installed")

    def write_and_read(self, program):
        primary, replica = self.cluster(2)
        self.shell(f"{program} {primary.mount}/app.db write")
        replica.until_rows(range(1, 101))
        self.assertEqual(self.shell(f"{program} {replica.mount}/app.db read"), "5050")
        self.assert_same([primary, replica])

    def test_php(self):
        self.needs("PHP's PDO", """php -r 'new PDO("sqlite::memory:");'""")
        (self.top / "app.php").write_text(PHP)
        self.write_and_read("php app.php")

    def test_node_js_with_better_sqlite3(self):
        (self.top / "app.js").write_text(NODE)
        self.write_and_read(f"NODE_PATH=${MODULES_VARIABLE} node app.js")

    if not FULL:  # the module comes from npm
        del test_node_js_with_better_sqlite3

    def test_a_statically_linked_program(self):
        self.needs("a static SQLite", "test -f $(cc -print-file-name=libsqlite3.a)")
        (self.top / "app.c").write_text(C)
        self.shell("cc -static -o app app.c -lsqlite3 -lm; ! readelf -l app | grep INTERP")
        self.write_and_read("./app")

    def test_django_migrates_on_the_primary_and_reads_on_a_replica(self):
        self.needs("Django", "/usr/bin/python3 -c 'import django'")
        primary, replica = self.cluster(2)
        self.shell("""/usr/bin/python3 -m django startproject site1 .
            echo 'import os; DATABASES["default"].update(NAME=os.environ["DATABASE"], OPTIONS={"timeout": 1000})' \\
                >> site1/settings.py
            /usr/bin/python3 manage.py migrate
            /usr/bin/python3 manage.py createsuperuser --noinput --username admin --email admin@example.org""",
                   DATABASE=str(primary.mount / "app.db"))
        until(lambda: replica.read("app.db", "SELECT * FROM auth_user"))
        self.assertIn("admin@example.org", self.shell("/usr/bin/python3 manage.py dumpdata auth.user",
                                                      DATABASE=str(replica.mount / "app.db")))
        self.assert_same([primary, replica])


class Proxy(ServeCase, ProxyCase):
    def test_node_js_reads_on_a_replica_what_it_has_written_from_the_first_write_on(self):
        primary, replica = self.proxied(2)
        browser = Browser()
        browser.sql(replica, CREATE)
        self.assertEqual(browser.sql(replica, "SELECT count(*) FROM t")[1], "0")  # perhaps by the primary
        replica.until_rows([])
        for count in range(1, 11):
            self.assertEqual(browser.sql(replica, insert(count)), (primary.name, ""))
            self.assertEqual(browser.sql(replica, "SELECT count(*) FROM t"), (replica.name, str(count)))

    def test_django_keeps_a_session_through_a_replica(self):
        _, replica = self.proxied(2, {"always-forward": ["/migrate"]}, app="django_app.py")
        browser, items = Browser(), []
        self.assertEqual(browser.ask(replica, "/migrate").status, 200)
        until(lambda: replica.read("app.db", "SELECT * FROM django_session") == [])
        for item in "apple", "pear" * 30_000, "plum":
            token = json.loads(browser.ask(replica, "/basket").body)["token"]
            browser.ask(replica, "/basket", "POST", f"item={item}&csrfmiddlewaretoken={token}",
                        {"Content-Type": "application/x-www-form-urlencoded"})
            items.append(item)
            page = json.loads(browser.ask(replica, "/basket").body)
            self.assertEqual((page["node"], page["items"]), (replica.name, items))

    def test_no_read_is_stale_right_after_a_commit_or_a_promotion(self):
        nodes = self.proxied(2, {"debug": False}, app=None)
        nodes[0].sql("app.db", WAL, "CREATE TABLE numbers(key PRIMARY KEY, n)")
        until(lambda: nodes[1].read("app.db", "SELECT * FROM numbers") == [])
        self.start_apps(nodes, "counter_app.py")
        browser = Browser()
        for number in range(1, 201):
            if number == 100:
                self.succeeds(nodes[1], "promote")
                nodes.reverse()
            self.assertEqual(browser.ask(nodes[1], f"/1/{number}", "POST").node, nodes[0].name)
            read = browser.ask(nodes[1], "/1")
            self.assertEqual((read.node, read.text), (nodes[1].name, str(number)))


if FULL and MODULES_VARIABLE not in os.environ:
    with tempfile.TemporaryDirectory() as modules:
        install_better_sqlite3(modules)
        os.environ[MODULES_VARIABLE] = f"{modules}/node_modules"
        main_without_root()
main_without_root()
