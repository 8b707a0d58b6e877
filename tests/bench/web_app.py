"""web_app.py PORT STARTS DATABASE: the application of web_sites.py. It adds a line to the file STARTS when it starts.

POST adds a row, and GET reads one. A GET of /busy first computes for some tens of milliseconds, on any core.
"""

import contextlib
import http.server
import os
import sqlite3
import sys

PORT, STARTS, DATABASE = sys.argv[1:]
BUSY = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 200000) SELECT count(*) FROM n"


def connect():
    return sqlite3.connect(os.path.join(os.environ.get("LITEFS_DB_DIR", ""), DATABASE), timeout=5, isolation_level=None)


class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        self.answer("INSERT INTO t VALUES(randomblob(3000))")

    def do_GET(self):
        self.answer(BUSY if self.path == "/busy" else "SELECT max(rowid) FROM t")

    def answer(self, statement):
        try:
            with contextlib.closing(connect()) as db:
                status, body = 200, str(db.execute(statement).fetchall())
        except sqlite3.Error as error:
            status, body = 500, str(error)
        self.send_response(status)
        self.send_header("Content-Length", len(body))
        self.end_headers()
        self.wfile.write(body.encode())

    def log_message(self, *_):
        pass


class Server(http.server.ThreadingHTTPServer):
    request_queue_size = 128


with open(STARTS, "a") as starts:
    print(os.getpid(), file=starts)
kept_open = connect()  # or the end of each request would checkpoint the WAL and remove it
kept_open.executescript("PRAGMA journal_mode=WAL; CREATE TABLE IF NOT EXISTS t(x)")
Server(("127.0.0.1", int(PORT)), Handler).serve_forever()
