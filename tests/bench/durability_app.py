"""The application of durability.py: durability_app.py DATABASE [PORT].

With a port, each HTTP request commits a row. Without one it answers each line "read|commit SECONDS" with a rate.
"""

import asyncio
import sqlite3
import sys
import time

STATEMENTS = {"read": "SELECT x FROM t WHERE rowid = 1", "commit": "INSERT INTO t VALUES(randomblob(100))"}


class Rows(asyncio.Protocol):
    def connection_made(self, transport):
        self.transport = transport

    def data_received(self, data):
        for _ in range(data.count(b"\r\n\r\n")):
            db.execute(STATEMENTS["commit"])
            self.transport.write(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")


async def serve(port):
    await (await asyncio.get_running_loop().create_server(Rows, "127.0.0.1", port)).serve_forever()


db = sqlite3.connect(sys.argv[1], isolation_level=None, timeout=60)
db.executescript("PRAGMA journal_mode=WAL; PRAGMA synchronous=NORMAL; CREATE TABLE IF NOT EXISTS t(x)")
db.execute(STATEMENTS["commit"])
print("ready", flush=True)
if len(sys.argv) > 2:
    asyncio.run(serve(int(sys.argv[2])))
for work, seconds in map(str.split, sys.stdin):
    count, began = 0, time.monotonic()
    while (spent := time.monotonic() - began) < float(seconds):
        db.execute(STATEMENTS[work]).fetchall()
        count += 1
    print(count / spent, flush=True)
