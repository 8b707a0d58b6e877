"""The shortest program of each front end and binding, as a node that a test can write through."""

import os
import socket
import subprocess
import sys

from support.node import EXTENSION, LITEFS, LOAD, TOP, Node, new_port

KINDS = ("mount", "serve", "extension", "python", "node", "c", "c++")
CREATE = "CREATE TABLE IF NOT EXISTS entry(text)"
# These speak the protocol of examples/c/guestbook.c: the line "sign TEXT" gets "signed" or "cannot sign".
SIGN_IN_PYTHON = f"""
for line in sys.stdin:
    try:
        db = connect()
        db.execute("{CREATE}")
        db.execute("INSERT INTO entry VALUES(?)", line.split()[1:])
        db.commit()
        print("signed", flush=True)
    except sqlite3.Error:
        print("cannot sign", flush=True)
"""
PLAIN = "import sqlite3, sys\ndef connect(): return sqlite3.connect(sys.argv[1])" + SIGN_IN_PYTHON
WITH_EXTENSION = LOAD + "def connect(): return sqlite3.connect('file:book.db?vfs=litefs', uri=True)" + SIGN_IN_PYTHON
WITH_PYTHON_BINDING = """
import litefs, sqlite3, sys
litefs.start(config=sys.argv[1])
def connect(): return litefs.connect("book.db")""" + SIGN_IN_PYTHON
WITH_NODE_BINDING = f"""
const litefs = require('{TOP / "vfs/node"}');
litefs.start(process.argv[1]);
require('node:readline').createInterface(process.stdin).on('line', (line) => {{
  try {{
    const db = litefs.connect('book.db');
    db.exec('{CREATE}');
    db.prepare('INSERT INTO entry VALUES(?)').run(line.split(' ')[1]);
    console.log('signed');
  }} catch {{
    console.log('cannot sign');
  }}
}});
"""
PIPES = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True, "bufsize": 1}


class ShortestNode(Node):
    """`way` is one of KINDS. Its configuration gets no `durability` section."""

    def __init__(self, top, name, way):
        super().__init__(top, name, way)
        self.derives_durability, self.service_port = True, new_port()
        self.environment = {"PYTHONPATH": str(TOP / "vfs/python")}

    def command(self, flags):
        file = self.config_file
        return {"mount": [LITEFS, "mount", "-config", file], "serve": [LITEFS, "serve", "-config", file],
                "extension": [sys.executable, "-c", WITH_EXTENSION, EXTENSION, "-config", file],
                "python": [sys.executable, "-c", WITH_PYTHON_BINDING, file],
                "node": ["node", "-e", WITH_NODE_BINDING, file],
                "c": [os.environ["LITEFS_GUESTBOOK"], file],
                "c++": [os.environ["LITEFS_KV"], file, str(self.service_port)]}[self.way]

    def start(self, wait=True):
        return super().start(wait, **PIPES)

    def end(self, ending=None):
        """Some of the programs end with their input, and some with the signal."""
        with self.process as process:
            process.stdin.close()
            return super().end(ending)

    def sign(self, text):
        """Whether the write is acknowledged."""
        if self.way == "c++":
            with socket.create_connection(("127.0.0.1", self.service_port)) as line, line.makefile() as answers:
                line.sendall(f"SET {text} {text}\n".encode())
                return answers.readline().startswith("OK")
        if self.way not in ("mount", "serve"):
            return self.ask_to_sign(self.process, text)
        before = [LITEFS, "run", "-config", self.config_file, "--"] if self.way == "serve" else []
        with self.spawn([*before, sys.executable, "-c", PLAIN, self.mount / "book.db"], **PIPES) as application:
            return self.ask_to_sign(application, text)

    @staticmethod
    def ask_to_sign(process, text):
        print("sign", text, file=process.stdin)
        return next(line for line in process.stdout if line.startswith(("signed", "cannot sign"))).startswith("signed")

    def signatures_on(self, other):
        """What `other`, a node of `litefs serve`, has of this node's writes."""
        place = ("kv.db", "SELECT value FROM pair") if self.way == "c++" else ("book.db", "SELECT text FROM entry")
        return {text for text, in other.read(*place) or ()}
