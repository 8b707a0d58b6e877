"""An application that knows nothing of litefs: app.py DATABASE PORT.

    POST /NUMBER   inserts the row, on a connection that stays; with READS_FIRST set, after a read in its transaction
    GET /          the rows, as JSON

It migrates at its start, and ends its requests before it stops.
"""

import http.server
import json
import os
import signal
import sqlite3
import sys
import threading

database = sqlite3.connect(sys.argv[1], timeout=60, isolation_level=None, check_same_thread=False)
turn = threading.Lock()


class Handler(http.server.BaseHTTPRequestHandler):
    def answer(self, statement, *values):
        try:
            with turn, database:
                if values and "READS_FIRST" in os.environ:
                    database.execute("BEGIN").execute("SELECT count(*) FROM t").fetchall()
                status, body = 200, json.dumps([value for value, in database.execute(statement, values)])
        except sqlite3.Error as error:
            status, body = 500, str(error)
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body.encode())

    def do_GET(self):
        self.answer("SELECT x FROM t ORDER BY x")

    def do_POST(self):
        self.answer("INSERT OR IGNORE INTO t VALUES(?)", int(self.path[1:]))

    def log_message(self, *_):
        pass


database.execute("CREATE TABLE IF NOT EXISTS t(x PRIMARY KEY)")
server = http.server.ThreadingHTTPServer(("127.0.0.1", int(sys.argv[2])), Handler)
server.daemon_threads = False
signal.signal(signal.SIGTERM, lambda *_: threading.Thread(target=server.shutdown).start())
server.serve_forever(0.05)
server.server_close()
