"""The Python package, from vfs/python, with the extension that LITEFS_EXTENSION names. Arguments are unittest's."""

import importlib.util
import os
import subprocess
import sys
import tempfile
import textwrap
import unittest
from pathlib import Path

from support.node import EXTENSION, embedded_node

from support.runner import run_unittest
PACKAGE = Path(__file__).resolve().parents[2] / "vfs/python"
PRELUDE = """
import datetime, os, pathlib, sqlite3, sys, threading, unittest
import litefs

check = unittest.TestCase()
equal, raises = check.assertEqual, check.assertRaisesRegex

def in_child(work):
    if (pid := os.fork()) == 0:
        work()
        sys.exit(0)
    equal(os.waitpid(pid, 0)[1], 0)

def insert(value):
    db = litefs.connect("app.db", isolation_level=None)
    db.executescript("PRAGMA journal_mode=WAL; CREATE TABLE IF NOT EXISTS t(x)")
    db.execute("INSERT INTO t VALUES(?)", (value,))
    return db

def values(db):
    return [x for x, in db.execute("SELECT x FROM t")]
"""


class ApiTest(unittest.TestCase):
    def setUp(self):
        scratch = tempfile.TemporaryDirectory(prefix="litefs-test-")
        self.addCleanup(scratch.cleanup)
        self.node = embedded_node(Path(scratch.name).resolve(), "first")
        self.top = self.node.directory

    def program(self, text, **environment):
        """Runs a program that makes its own checks, beside litefs.yml. Waits also for the children that it leaves."""
        inherited = {name: value for name, value in os.environ.items() if not name.startswith("LITEFS_")}
        inherited |= {"PYTHONPATH": str(PACKAGE), "LITEFS_EXTENSION": EXTENSION}
        done = subprocess.run([sys.executable, "-c", PRELUDE + textwrap.dedent(text)], cwd=self.top, text=True,
                              env=inherited | environment, capture_output=True)
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertNotIn("Traceback", done.stderr)
        return done.stdout

    def test_importing_starts_nothing_and_a_connection_is_plain(self):
        self.program("""
            equal((len(os.listdir("/proc/self/task")), os.path.exists("data"), litefs.message()), (1, False, None))
            db = insert(1)
            equal((type(db), db.isolation_level), (sqlite3.Connection, None))
            class Own(sqlite3.Connection):
                pass
            equal(type(litefs.connect("app.db", factory=Own)), Own)
            equal((litefs.role(), litefs.primary(), litefs.lag()), ("primary", None, 0))
            position = litefs.position("app.db")
            equal(db.execute("SELECT litefs_position()").fetchone(), (position,))
            equal(litefs.wait("app.db", position, 1000), True)
            equal(litefs.wait("app.db", int(position[:16], 16) + 1, 0.001), False)
            with raises(sqlite3.OperationalError, "readonly"):
                litefs.connect("app.db", read_only=True).execute("DELETE FROM t")
            thread = threading.Thread(target=lambda: insert(litefs.role()))
            thread.start()
            thread.join()
            equal(values(db), [1, "primary"])
            """, LITEFS_CONFIG="litefs.yml")

    def test_odd_names_stay_names(self):
        self.program("""
            names = ["a b?mode=memory&vfs=unix#c.db", "100%25.db", "file:x.db", "é'\\".db", "tenants/a.db"]
            litefs.start(pathlib.Path("litefs.yml"))
            os.mkdir("data/db/tenants")
            for name in names:
                db = litefs.connect(pathlib.Path(name))
                db.execute("CREATE TABLE t(x)")
                equal(litefs.position(name)[:16], "%016x" % 1)
            equal(sorted(name for name, in db.execute("SELECT name FROM litefs_databases")), sorted(names))
            db.execute("ATTACH ? AS other", (litefs.uri(names[0]),))
            equal(db.execute("SELECT count(*) FROM other.t").fetchone(), (0,))
            """)

    @unittest.skipUnless(importlib.util.find_spec("sqlalchemy"), "SQLAlchemy is not installed")
    def test_sqlalchemy_opens_a_uri_through_the_node(self):
        self.program("""
            import sqlalchemy

            def run(address, statement):
                with sqlalchemy.create_engine("sqlite:///" + address).begin() as connection:
                    connection.execute(sqlalchemy.text(statement))

            with raises(sqlalchemy.exc.OperationalError, "no such vfs"):
                run(litefs.uri("app.db"), "CREATE TABLE t(x)")
            litefs.start()
            # The second form is that of programs which have added the parameter themselves.
            for name, more in (("app.db", ""), ("a b?c.db", "&uri=true")):
                run(litefs.uri(name) + more, "CREATE TABLE t(x)")
                equal(litefs.position(name)[:16], "%016x" % 1)
            with raises(sqlalchemy.exc.OperationalError, "readonly"):
                run(litefs.uri("app.db", read_only=True), "INSERT INTO t VALUES(1)")
            equal([name for name in os.listdir() if name.startswith("file:")], [])
            """, LITEFS_CONFIG="litefs.yml")

    def test_errors_name_their_cause(self):
        self.program("""
            Error = sqlite3.OperationalError
            with raises(Error, "LITEFS_CONFIG is not set"):
                litefs.connect("app.db")
            with raises(Error, "absent.yml"):
                litefs.connect("app.db", config="absent.yml")
            litefs.connect("app.db", config="litefs.yml")
            with raises(Error, "is that of .*litefs.yml, not of .*other.yml"):
                litefs.connect("app.db", config="other.yml")
            with raises(Error, "unable to open database file: .*does not lie in"):
                litefs.connect("../app.db")
            with raises(Error, "unable to open database file: .*absent.db") as caught:
                litefs.connect("absent.db", read_only=True)
            check.assertNotIn("does not lie in", str(caught.exception))
            with raises(Error, "backup.url is not set"):
                litefs.backup_sync("app.db")
            for name in ("", ":memory:", "app.db\\0more"):
                check.assertRaises(ValueError, litefs.connect, name)
            for timeout in (-1, float("inf"), float("nan")):
                check.assertRaises(ValueError, litefs.wait, "app.db", 1, timeout)
            """)
        self.program("""
            with raises(sqlite3.OperationalError, "config is other.yml, but LITEFS_CONFIG is litefs.yml"):
                litefs.start("other.yml")
            equal(len(os.listdir("/proc/self/task")), 1)
            """, LITEFS_CONFIG="litefs.yml")

    def test_the_past_opens_from_the_backup(self):
        self.node.configure(backup={"url": f"file://{self.top}/store"}).write_config()
        self.program("""
            db = insert(1)
            litefs.backup_sync("app.db", 1000)
            before = litefs.position("app.db")
            insert(2)
            litefs.backup_sync("app.db", 1000)
            equal(values(litefs.connect("app.db", at="txid:" + before)), [1])
            with raises(sqlite3.OperationalError, "future"):
                litefs.connect("app.db", at=datetime.datetime(2200, 1, 2, 3, 4, 5, 678000))
            """, LITEFS_CONFIG="litefs.yml")

    def test_a_module_without_load_extension_is_served_by_ctypes(self):
        self.program("""
            litefs._loader._load_by_ctypes(litefs._loader.extension_path())
            db = sqlite3.connect(litefs.uri("app.db"), uri=True)
            equal(db.execute("SELECT litefs_role()").fetchone(), ("primary",))
            with raises(sqlite3.OperationalError, "absent.so"):
                litefs._loader._load_by_ctypes("/absent.so")
            """, LITEFS_CONFIG="litefs.yml")

    def test_a_forked_process_shares_its_parents_node(self):
        self.program("""
            litefs.start("litefs.yml")
            insert(1).close()
            in_child(lambda: insert(2))
            insert(3)  # dropped, but perhaps not collected
            in_child(lambda: (insert(4).close(), in_child(lambda: insert(5))))
            equal(values(litefs.connect("app.db")), [1, 2, 3, 4, 5])
            """)

    def test_a_forked_process_must_close_the_connections_that_it_has_inherited(self):
        for mode in ("WAL", "DELETE"):
            self.program(f"""
                db = litefs.connect("{mode}.db", config="litefs.yml", isolation_level=None)
                db.executescript("PRAGMA journal_mode={mode}; CREATE TABLE t(x); BEGIN; INSERT INTO t VALUES(1)")
                def child():
                    with raises(sqlite3.OperationalError, "forked while connections .* were open.*close them"):
                        litefs.connect("{mode}.db")
                    db.close()
                    equal(values(litefs.connect("{mode}.db")), [])
                in_child(child)
                db.execute("COMMIT")
                equal(values(litefs.connect("{mode}.db")), [1])
                equal(db.execute("PRAGMA integrity_check").fetchone(), ("ok",))
                """)

    def test_a_forked_process_runs_the_node_after_its_parent(self):
        output = self.program("""
            litefs.start("litefs.yml")
            insert(1).close()
            parent = os.getpid()
            joined, tell = os.pipe()
            if os.fork() == 0:
                db = insert(2)
                os.write(tell, b".")
                while os.getppid() == parent:
                    threading.Event().wait(0.01)
                print(values(insert(3)), litefs.role())
            else:
                os.close(tell)
                os.read(joined, 1)
            """)
        self.assertEqual(output, "[1, 2, 3] primary\n")

    def test_a_forked_process_does_not_begin_another_data_directory(self):
        self.node.configure(data={"dir": "data"}).write_config()
        self.program("""
            litefs.start("litefs.yml")
            os.mkdir("elsewhere")
            def child():
                os.chdir("elsewhere")
                with raises(sqlite3.OperationalError, "forked from one whose data.dir is"):
                    litefs.connect("app.db")
                equal(os.listdir("."), [])
            in_child(child)
            """)

    def test_a_sqlite_that_takes_no_uris_is_taught_ours(self):
        self.program("""
            import _sqlite3, ctypes
            library, SQLITE_CONFIG_URI = ctypes.CDLL(getattr(_sqlite3, "__file__", None)), 17
            equal((library.sqlite3_shutdown(), library.sqlite3_config(SQLITE_CONFIG_URI, 0)), (0, 0))
            insert(1).execute("SELECT litefs_accept_uris()")
            equal(values(sqlite3.connect("file:app%2Edb?vfs=litefs")), [1])
            equal(values(sqlite3.connect(litefs.uri("app.db"))), [1])
            for uri, why in (("file:app.db?vfs=litefs&mode=ro", "only the parameters"), ("file:a%00?vfs=litefs", "%00"),
                             ("file:app.db?vfs=litefs&at=now", "backup"), ("file:?vfs=litefs", "does not lie in")):
                check.assertRaises(sqlite3.OperationalError, sqlite3.connect, uri)
                check.assertIn(why, litefs.message())
            plain = sqlite3.connect("plain.db")
            plain.execute("CREATE TABLE own(x)")
            equal((os.path.exists("plain.db"), os.path.exists("data/db/plain.db")), (True, False))
            by_path = sqlite3.connect("data/db/app.db")
            equal(by_path.execute("SELECT litefs_position()").fetchone(), (litefs.position("app.db"),))
            """, LITEFS_CONFIG="litefs.yml")


if __name__ == "__main__":
    sys.exit(run_unittest())
