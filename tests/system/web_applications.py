#!/usr/bin/env python3
"""Two small web applications over SQLite, as people write them, in one process.

    web_applications.py serve DIRECTORY REPORT
        Opens notes.db (WAL) and accounts.db (a rollback journal), makes their tables where this node may write, and
        serves both. What they held at the start goes to the file REPORT: "port N", "notes ROWS LAST STRANGERS",
        "accounts SUM TRANSFERS STRANGERS". Ends with 1 when a database cannot be opened or read, as applications do.
    web_applications.py get PORT PATH        prints what the application answers
    web_applications.py post PORT PATH       the same, for a change

Notes are numbered from 1 without a gap. Transfers move money between ten accounts of 100 each. A stranger's row has
author or note 'stranger': the tests write such rows where no cluster sees them.
"""
import http.server
import os
import random
import sqlite3
import sys
import urllib.request

NOTES = "SELECT count(*), ifnull(max(id), 0), ifnull(sum(author = 'stranger'), 0) FROM notes"
ACCOUNTS = ("SELECT (SELECT sum(balance) FROM accounts), (SELECT count(*) FROM transfers),"
            " (SELECT count(*) FROM transfers WHERE note = 'stranger')")


class Applications:
    def __init__(self, directory):
        self.directory = directory
        with open(os.path.join(directory, ".role")) as role:
            self.writes = role.read() == "primary\n"
        if self.writes:
            self.make_tables()

    def open(self, name):
        return sqlite3.connect(os.path.join(self.directory, name), timeout=30)

    def make_tables(self):
        with self.open("notes.db") as db:
            db.execute("PRAGMA journal_mode=WAL")
            db.execute("CREATE TABLE IF NOT EXISTS notes(id INTEGER PRIMARY KEY, author, text)")
        with self.open("accounts.db") as db:
            db.execute("CREATE TABLE IF NOT EXISTS accounts(id INTEGER PRIMARY KEY, balance)")
            db.execute("CREATE TABLE IF NOT EXISTS transfers(id INTEGER PRIMARY KEY, amount, note)")
            if db.execute("SELECT count(*) FROM accounts").fetchone()[0] == 0:
                db.executemany("INSERT INTO accounts(balance) VALUES(?)", [(100,)] * 10)

    def answer(self, database, sql):
        db = self.open(database)
        try:
            return " ".join(str(value) for value in db.execute(sql).fetchone())
        finally:
            db.close()

    def get(self, path):
        if path == "/notes":
            return "notes " + self.answer("notes.db", NOTES)
        return "accounts " + self.answer("accounts.db", ACCOUNTS)

    # `path` ends with how many transactions there are to be.
    def post(self, path):
        kind, count = path.rsplit("/", 1)
        for _ in range(int(count)):
            if kind == "/notes":
                with self.open("notes.db") as db:
                    db.execute("INSERT INTO notes(author, text) VALUES('user', ?)", (os.urandom(300).hex(),))
            else:
                amount, (giver, taker) = random.randrange(20), random.sample(range(1, 11), 2)
                with self.open("accounts.db") as db:
                    db.execute("UPDATE accounts SET balance = balance - ? WHERE id = ?", (amount, giver))
                    db.execute("UPDATE accounts SET balance = balance + ? WHERE id = ?", (amount, taker))
                    db.execute("INSERT INTO transfers(amount) VALUES(?)", (amount,))
        return self.get(kind)


def serve(directory, report):
    applications = Applications(directory)

    class Handler(http.server.BaseHTTPRequestHandler):
        def reply(self, act):
            try:
                status, text = 200, act(self.path)
            except sqlite3.Error as error:
                status, text = 500, str(error)
            self.send_response(status)
            self.end_headers()
            self.wfile.write(text.encode())

        def do_GET(self):
            self.reply(applications.get)

        def do_POST(self):
            self.reply(applications.post)

        def log_message(self, *arguments):
            pass

    at_start = applications.get("/notes") + "\n" + applications.get("/accounts") + "\n"
    server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    with open(report + ".new", "w") as out:
        out.write(f"port {server.server_port}\n{at_start}")
    os.rename(report + ".new", report)
    server.serve_forever()


def ask(method, port, path):
    request = urllib.request.Request(f"http://127.0.0.1:{port}{path}", method=method)
    print(urllib.request.urlopen(request).read().decode())


if sys.argv[1] == "serve":
    serve(sys.argv[2], sys.argv[3])
else:
    ask(sys.argv[1].upper(), sys.argv[2], sys.argv[3])
