"""Programs with the Python package, and so with the extension, that join a running `litefs serve`."""

import json
import os
import signal
import subprocess
import sys

from support.case import ServeCase, main
from support.node import CREATE, EXTENSION, ROWS, TOP, WAL, insert, state_of, until

PATIENT = {"replicas": 1, "timeout": "1h"}
# Answers each line, which is a Python expression, with its value or its error.
GUEST = """
import json, sqlite3, sys, litefs
db = litefs.connect("app.db", config=sys.argv[1], isolation_level=None, timeout=3600)
sql = lambda *statements: [db.execute(statement).fetchall() for statement in statements][-1]
for line in sys.stdin:
    try:
        print(json.dumps(eval(line)), flush=True)
    except sqlite3.Error as error:
        print(json.dumps(f"{error}: {litefs.message()}"), flush=True)
"""


class Guest:
    def __init__(self, case, node, prefix=()):
        variables = os.environ | {"PYTHONPATH": str(TOP / "vfs/python"), "LITEFS_EXTENSION": EXTENSION}
        self.process = case.enterContext(subprocess.Popen(
            [*prefix, sys.executable, "-c", GUEST, node.config_file], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
            text=True, bufsize=1, env=variables, cwd=node.directory))
        case.addCleanup(self.process.kill)

    def begin(self, expression):
        print(expression, file=self.process.stdin)

    def answer(self):
        return json.loads(self.process.stdout.readline())

    def ask(self, expression):
        self.begin(expression)
        return self.answer()

    def sql(self, *statements):
        return self.ask(f"sql(*{statements!r})")


class Guests(ServeCase):
    def test_they_ask_the_node_and_a_replica_says_why_it_refuses(self):
        primary, replica = self.pair()
        writer, reader = Guest(self, primary), Guest(self, replica)
        self.assertEqual([writer.ask("litefs.role()"), reader.ask("litefs.primary()")], ["primary", primary.name])
        (position,), = writer.sql(insert(2), "SELECT litefs_position()")
        self.assertTrue(reader.ask(f"litefs.wait('app.db', {position!r}, 3600)"))
        self.assertEqual(reader.sql(ROWS), [[1], [2]])
        self.assertRegex(reader.sql(insert(3)), f"readonly.*the primary is {primary.name}")
        self.assertIn("replica", reader.ask("litefs.connect('new.db')"))
        self.assertIn("only its configuration", writer.sql("PRAGMA litefs_durability = 'replicas=1'"))
        self.assertEqual(writer.ask(f"litefs.connect('new.db').execute({CREATE!r}).connection.close()"), None)
        replica.until_rows([], "new.db")
        self.assertEqual(writer.sql("SELECT litefs_delete('new.db')"), [[1]])
        until(lambda: not (replica.mount / "new.db").exists())
        until(lambda: replica.litefs("promote").returncode == 0)
        until(lambda: reader.sql(insert(3)) == [])
        primary.until_rows([1, 2, 3])

    def test_their_commits_wait_once_with_or_without_the_preloaded_library(self):
        primary, replica = self.cluster(2, durability=PATIENT)
        for row, prefix in enumerate([(), (primary.program, "run", "--")]):
            guest = Guest(self, primary, prefix)
            self.assertEqual(guest.sql(WAL, CREATE, insert(2 * row)), [])
            before = state_of(primary, "app.db")["log_bytes"]
            replica.freeze()
            guest.begin(f"sql({insert(2 * row + 1)!r})")
            until(lambda: state_of(primary, "app.db")["log_bytes"] > before)
            self.assertEqual(primary.sql("app.db", ROWS)[-1], (2 * row,))
            replica.process.send_signal(signal.SIGCONT)
            self.assertEqual(guest.answer(), [])
        self.assertEqual(primary.status()["lease"]["unguarded_writers"], [])
        primary.kill()
        until(lambda: replica.litefs("promote", "--force").returncode == 0)  # it may not know that the last one counts
        replica.until_rows([0, 1, 2, 3])

    def test_they_outlive_the_node_and_never_take_its_place(self):
        node = self.node(serve={"preload": True}).start()
        guest = Guest(self, node)
        self.assertEqual(guest.sql(WAL, CREATE, insert(1)), [])
        for row, ending in enumerate([signal.SIGTERM, signal.SIGKILL], 2):
            node.end(ending)
            until(lambda: guest.ask("litefs.role()") == "starting")
            until(lambda: "disk I/O error" in guest.sql("UPDATE t SET x = -x"))
            self.assertEqual(len(guest.sql(ROWS)), row - 1)
            node.start()
            until(lambda: guest.ask("litefs.role()") == "primary" and guest.sql(insert(row)) == [])
        self.assertEqual(guest.ask("litefs.position('app.db')"), node.position("app.db"))


main()
