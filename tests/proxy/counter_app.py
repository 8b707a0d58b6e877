"""Keeps numbers in app.db, and answers as soon after a commit as it can: counter_app.py PORT NAME MOUNT.

POST /KEY/NUMBER raises a number, and GET /KEY reads it. An error of SQLite is a 500.
"""

import socketserver
import sqlite3
import sys
import threading

PORT, NAME, MOUNT = sys.argv[1:]
one_at_a_time = threading.Lock()
database = sqlite3.connect(f"{MOUNT}/app.db", timeout=1000, isolation_level=None, check_same_thread=False)
database.execute("PRAGMA synchronous=NORMAL")
STATEMENTS = {"POST": "INSERT INTO numbers VALUES(?, ?) ON CONFLICT DO UPDATE SET n = max(n, excluded.n)",
              "GET": "SELECT n FROM numbers WHERE key = ?"}


class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        for line in self.rfile:
            method, path, _ = line.decode().split()
            while self.rfile.readline().strip():
                pass
            try:
                with one_at_a_time:
                    rows = database.execute(STATEMENTS[method], [int(word) for word in path.split("/")[1:]]).fetchall()
                status, text = 200, str(rows[0][0] if rows else 0)
            except sqlite3.Error as error:
                status, text = 500, str(error)
            answer = f"HTTP/1.1 {status} \r\nX-Node: {NAME}\r\nContent-Length: {len(text)}\r\n\r\n{text}"
            self.wfile.write(answer.encode())


socketserver.ThreadingTCPServer.request_queue_size = 128
socketserver.ThreadingTCPServer(("127.0.0.1", int(PORT)), Handler).serve_forever()
