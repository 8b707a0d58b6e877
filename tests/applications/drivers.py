"""One program for each driver of SQLite, and how it is built and started.

Each takes a database's path, a busy timeout in milliseconds, and a statement. It prints the first column of the rows.
If the statement fails, it prints SQLite's message to stderr and exits with another status than 0.
"""

import functools
import platform
from pathlib import Path

import trial
from support import sandbox
from support.conda import conda_runtime

PYTHON = """
import sqlite3, sys
db = sqlite3.connect(sys.argv[1], timeout=int(sys.argv[2]) / 1000, isolation_level=None)
for row in db.execute(sys.argv[3]):
    print(row[0])
db.close()
"""
PHP = r"""
ini_set("display_errors", "stderr");
$db = new PDO("sqlite:" . $argv[1]);
$db->exec("PRAGMA busy_timeout = $argv[2]");
foreach ($db->query($argv[3]) as $row) echo $row[0], "\n";
"""
PERL = r"""
my $db = DBI->connect("dbi:SQLite:dbname=$ARGV[0]", "", "", {RaiseError => 1});
$db->sqlite_busy_timeout(0 + $ARGV[1]);
print "$_->[0]\n" for @{$db->selectall_arrayref($ARGV[2])};
"""
RUBY = """
db = SQLite3::Database.new(ARGV[0])
db.busy_timeout = ARGV[1].to_i
db.execute(ARGV[2]) { |row| puts row[0] }
db.close
"""
# The three drivers for JavaScript differ in the class alone.
JAVASCRIPT = """
const [path, timeout, statement] = process.argv.slice(-3);
const db = new Database(path);
db.exec(`PRAGMA busy_timeout = ${timeout}`);
if (!statement.startsWith('SELECT')) db.exec(statement);
else for (const row of db.prepare(statement).all()) console.log(String(Object.values(row)[0]));
db.close();
"""
JAVA = """
import java.sql.*;

public class Main {
  public static void main(String[] words) throws SQLException {
    try (Connection db = DriverManager.getConnection("jdbc:sqlite:" + words[0] + "?busy_timeout=" + words[1]);
         Statement statement = db.createStatement()) {
      if (!statement.execute(words[2])) return;
      for (ResultSet rows = statement.getResultSet(); rows.next();) System.out.println(rows.getString(1));
    }
  }
}
"""
GO = """
package main

import ("database/sql"; "fmt"; "log"; "os"; _ "github.com/mattn/go-sqlite3")

func check(err error) {
    if err != nil { log.Fatal(err) }
}

func main() {
    db, err := sql.Open("sqlite3", os.Args[1] + "?_busy_timeout=" + os.Args[2])
    check(err)
    rows, err := db.Query(os.Args[3])
    check(err)
    for rows.Next() {
        var value string
        check(rows.Scan(&value))
        fmt.Println(value)
    }
    check(rows.Err())
    check(db.Close())
}
"""
C = """
#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>
static int print(void* unused, int count, char** values, char** names) { return puts(values[0]) < 0; }
int main(int count, char** words) {
  sqlite3* db;
  const int failed = sqlite3_open(words[1], &db) || sqlite3_busy_timeout(db, atoi(words[2])) ||
                     sqlite3_exec(db, words[3], print, 0, 0);
  if (failed) fputs(sqlite3_errmsg(db), stderr);
  return sqlite3_close(db) || failed;
}
"""
XERIAL = "/usr/share/java/sqlite-jdbc.jar"


def needs_debian(*packages):
    trial.needs(" or ".join(packages), "dpkg", "--status", *packages)


@functools.cache
def npm_directory():
    trial.needs("npm", "npm", "--version")
    return trial.npm_packages("drivers")


def node_module(name):
    return Path(npm_directory().name) / "node_modules" / name


def written(path, text):
    path.write_text(text)
    return path


# Each of the following builds its program in the directory, and returns the words that start it. If the driver is not
# installed, the test ends as skipped.

def python(_):
    return ["/usr/bin/python3", "-c", PYTHON]


def conda_python(_):
    return [conda_runtime("python", "LITEFS_CONDA_PYTHON"), "-c", PYTHON]


def php(_):
    needs_debian("php-cli", "php-sqlite3")
    return ["php", "-r", PHP]


def perl(_):
    needs_debian("libdbd-sqlite3-perl")
    return ["/usr/bin/perl", "-MDBI", "-e", PERL]


def ruby(_):
    needs_debian("ruby", "ruby-sqlite3")
    return ["/usr/bin/ruby", "-rsqlite3", "-e", RUBY]


def node_sqlite(_):
    trial.needs("Node.js", "node", "--version")
    source = "const Database = require('node:sqlite').DatabaseSync;" + JAVASCRIPT
    return ["node", "-e", source]


def better_sqlite3(_):
    source = f"const Database = require('{node_module('better-sqlite3')}');" + JAVASCRIPT
    return ["node", "-e", source]


def bun(directory):
    program = node_module(f"@oven/bun-linux-{platform.machine().replace('x86_64', 'x64')}/bin/bun")
    source = written(directory / "main.mjs", "import {Database} from 'bun:sqlite';" + JAVASCRIPT)
    return ["env", "DO_NOT_TRACK=1", program, source]


def java(directory):
    needs_debian("default-jdk-headless", "libxerial-sqlite-jdbc-java")
    sandbox.command("javac", written(directory / "Main.java", JAVA))
    return ["java", "-cp", f"{directory}:{XERIAL}", "Main"]


def go_with_cgo(directory):
    needs_debian("golang-go", "golang-github-mattn-go-sqlite3-dev")
    # Debian's copy of the driver has no SQLite of its own.
    sandbox.command("env", "GO111MODULE=off", "GOPATH=/usr/share/gocode", f"GOCACHE={directory}/cache", "go", "build",
                    "-tags=libsqlite3", "-o", directory / "main", written(directory / "main.go", GO))
    return [directory / "main"]


def musl(directory):
    needs_debian("musl-tools")
    sqlite = node_module("better-sqlite3/deps/sqlite3")  # Debian's libraries are compiled for glibc
    sandbox.command("musl-gcc", "-o", directory / "main", "-I", sqlite, written(directory / "main.c", C),
                    sqlite / "sqlite3.c")
    return [directory / "main"]


def static(directory):
    sandbox.command("cc", "-static", "-o", directory / "main", written(directory / "main.c", C), "-lsqlite3", "-lm")
    return [directory / "main"]
