"""soak_app.py PORT: POST /N adds the row N, and replaces one of 100 uploads. It also posts its feed to $HOOK."""

import http.server
import os
import sqlite3
import subprocess
import sys
from pathlib import Path

directory = Path(os.environ["LITEFS_DB_DIR"])
(directory / "uploads").mkdir(exist_ok=True)
db = sqlite3.connect(directory / "app.db", timeout=60, isolation_level=None, check_same_thread=False)
db.executescript("PRAGMA journal_mode = WAL; CREATE TABLE IF NOT EXISTS t(n INTEGER PRIMARY KEY)")


class Uploads(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_POST(self):
        number = int(self.path[1:])
        (directory / "uploads" / str(number % 100)).write_bytes(b"%d\n" % number + os.urandom(5000))
        db.execute("INSERT INTO t VALUES(?)", [number])
        self.do_GET()

    def do_GET(self):
        self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")


subprocess.Popen(f'while :; do "$PROGRAM" changes app.db -config {directory}/../litefs.yml -snapshot '
                 f'-cursor {directory}/cursor -post "$HOOK"; sleep 10; done', shell=True)
http.server.ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Uploads).serve_forever()
