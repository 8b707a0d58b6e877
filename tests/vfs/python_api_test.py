"""The Python package, from vfs/python, with the extension that LITEFS_EXTENSION names. Arguments are unittest's."""

import importlib.util
import os
import subprocess
import sys
import tempfile
import textwrap
import unittest
from pathlib import Path

from support.node import EXTENSION, embedded_node, reserved_address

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
# For the operations.
OPERATIONS_PRELUDE = """
import contextlib, signal, subprocess

FOR_EVER = 1000
CONFIG = {"data": {"dir": pathlib.Path("data")}, "http.addr": "127.0.0.1:0", "changes.databases": ["app.db"],
          "lease": {"hostname": "first", "candidate": True}, "backup.url": f"file://{os.getcwd()}/store"}

@contextlib.contextmanager
def fails(code, words=""):
    with raises(sqlite3.OperationalError, words) as caught:
        yield
    equal((type(caught.exception), caught.exception.code), (litefs.Error, code), caught.exception)

def commit(db, script):
    db.executescript(script)
    return litefs.position("app.db")

def until(look):
    while True:
        with contextlib.suppress(litefs.Error):
            if found := look():
                return found
        threading.Event().wait(0.02)
"""


class ProgramCase(unittest.TestCase):
    prelude = PRELUDE

    def setUp(self):
        scratch = tempfile.TemporaryDirectory(prefix="litefs-test-")
        self.addCleanup(scratch.cleanup)
        self.node = embedded_node(Path(scratch.name).resolve(), "first")
        self.top = self.node.directory

    def program(self, text, **environment):
        """Runs a program that makes its own checks, beside litefs.yml. Waits also for the children that it leaves."""
        inherited = {name: value for name, value in os.environ.items() if not name.startswith("LITEFS_")}
        inherited |= {"PYTHONPATH": str(PACKAGE), "LITEFS_EXTENSION": EXTENSION}
        done = subprocess.run([sys.executable, "-c", self.prelude + textwrap.dedent(text)], cwd=self.top, text=True,
                              env=inherited | environment, capture_output=True)
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertNotIn("Traceback", done.stderr)
        return done.stdout


class ApiTest(ProgramCase):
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


class OperationsTest(ProgramCase):
    prelude = PRELUDE + OPERATIONS_PRELUDE

    def test_a_dict_configures_the_node_also_in_a_forked_process(self):
        self.program("""
            with raises(sqlite3.OperationalError, "data.dirr"):
                litefs.start({"data": {"dir": "data", "dirr": 1}})
            check.assertRaises(TypeError, litefs.start, {"data.dir": object()})
            secret, odd = os.urandom(32).hex(), "[$HOME \N{KEY}]"
            config = CONFIG | {"data": {"dir": odd}, "security.secret": secret, "log": None}
            litefs.connect("app.db", config=config).close()
            equal(os.path.isdir(odd + "/db"), True)
            litefs.start(dict(config))
            for other in ("litefs.yml", config | {"http.addr": "none"}):
                with raises(sqlite3.OperationalError, "is that of a configuration in code, not of") as caught:
                    litefs.start(other)
                check.assertNotIn(secret, str(caught.exception))
            in_child(lambda: (insert(1).close(), litefs.export_to("app.db", "copy.db")))
            equal(values(sqlite3.connect("copy.db")), [1])
            """)
        self.program("""
            with raises(sqlite3.OperationalError, "config is a dict, but LITEFS_CONFIG is litefs.yml"):
                litefs.start(CONFIG)
            """, LITEFS_CONFIG="litefs.yml")

    def test_an_applications_connection_cannot_run_operations(self):
        self.program("""
            litefs.start(CONFIG)
            request = '{"op": "export_to", "name": "app.db", "file": "copy.db"}'
            for db in (insert(1), sqlite3.connect(":memory:")):
                for function in ("litefs_control_call", "litefs_control_start"):
                    with raises(sqlite3.OperationalError, "only the packages"):
                        db.execute(f"SELECT {function}(?)", (request,))
            equal(os.path.exists("copy.db"), False)
            """)

    def test_a_lag_that_is_not_known_is_infinite_among_the_metrics(self):
        self.program("""
            litefs.start({"data.dir": "data", "http.addr": "127.0.0.1:0",
                          "lease": {"candidate": False, "advertise-url": "http://" + os.environ["primary"]}})
            check.assertIn(litefs.Metric("litefs_lag_seconds", {}, float("inf")), litefs.metrics())
            """, primary=reserved_address(self))

    def test_the_node_tells_of_itself(self):
        self.program("""
            litefs.start(CONFIG)
            litefs.wait_until_ready(timeout=FOR_EVER)
            db = insert(1)
            position, status = litefs.position("app.db"), litefs.status()
            equal((status.role, status.name, status.primary_url), ("primary", "first", None))
            equal((status.node_id, litefs.address()), (status.details["node_id"], status.details["addr"]))
            check.assertIn(litefs.Metric("litefs_db_txid", {"db": "app.db"}, int(position[:16], 16)), litefs.metrics())
            check.assertIn("# TYPE litefs_db_txid", litefs.metrics_text())
            equal([(one.name, one.state) for one in litefs.databases()], [("app.db", "ready")])
            equal((litefs.sync(), litefs.members(), litefs.catch_up("app.db")), (None, [], position))
            litefs.backup_sync("app.db", FOR_EVER)
            for found in (litefs.verify(), litefs.verify_backup("app.db", read_all=True)):
                equal([(one.database, one.position) for one in found], [("app.db", position)])
            equal(litefs.backup_spans()[-1].last, position)
            with fails("not_found", "none.db"):
                litefs.verify("none.db")
            with fails("unsupported"):
                litefs.remove_member("second")
            past_the_node = sqlite3.connect("data/db/app.db")
            [problem] = until(lambda: [one for one in litefs.problems() if "app.db" in one.what])
            equal((problem.node, problem.since.tzinfo), ("first", datetime.timezone.utc))
            """)

    def test_a_mistake_is_found_and_undone(self):
        self.program("""
            db = litefs.connect("app.db", config=CONFIG)
            commit(db, "PRAGMA journal_mode=WAL; CREATE TABLE t(id INTEGER PRIMARY KEY, x)")
            litefs.backup_sync("app.db", FOR_EVER)
            good = commit(db, "INSERT INTO t VALUES(1, 'a'), (2, 'b')")
            mistake = commit(db, "UPDATE t SET x = 0")
            last = commit(db, "UPDATE t SET x = 'c' WHERE id = 2")
            history = litefs.history("app.db", since=good, tables=["t"])
            equal([one.position for one in history], [mistake, last])
            equal(history[0].tables, [litefs.TableCounts("t", 0, 2, 0, None, False)])
            equal(litefs.diff("app.db", since=int(mistake[:16], 16), until="txid:" + last),
                  [litefs.Change("updated", "t", 2, {"id": 2, "x": 0}, {"id": 2, "x": "c"}, None)])
            equal([(one.table, one.key) for one in litefs.undo("app.db", mistake, trial=1).conflicts], [("t", "2")])
            with fails("diverged", "conflicts"):
                litefs.undo("app.db", mistake)
            undone = litefs.undo("app.db", mistake, skip_conflicts=True)
            equal((undone.txid, undone.reverted, values(db)), (int(last[:16], 16) + 1, 1, ["a", "c"]))
            restored = litefs.restore("app.db", good)
            equal((restored.position, values(db)), (good, ["a", "b"]))
            litefs.restore("app.db", restored.way_back)
            equal(values(db), ["a", "c"])
            litefs.restore_to("app.db", pathlib.Path("copy.db"), mistake)
            equal(values(sqlite3.connect("copy.db")), [0, 0])
            with fails("exists"):
                litefs.restore_to("app.db", "copy.db")
            with fails("invalid", "future"):
                litefs.restore("app.db", datetime.datetime(2200, 1, 2))
            for moment in (None, 0, -1, "", 1.5, "txid:0", "0" * 16 + "/" + "0" * 16, "soon"):
                with fails("invalid"):
                    litefs.restore("app.db", moment)
            for tables in ([], "t", [""], ["t\\0"]):
                with fails("invalid", "table"):
                    litefs.undo("app.db", last, tables=tables)
            equal(values(db), ["a", "c"])
            """)

    def test_databases_go_out_and_come_back(self):
        self.program("""
            litefs.start(CONFIG)
            db, file = insert(1), os.fsdecode(b"copy\\xff.db")
            equal(litefs.export_to("app.db", file), litefs.position("app.db"))
            insert(2).close()
            equal((litefs.import_from("app.db", file), values(db)), (litefs.position("app.db"), [1]))
            [kept] = litefs.kept_copies()
            equal((kept.kind, kept.database), ("replaced", "app.db"))
            litefs.export_kept(kept.id, "kept.db")
            equal(values(sqlite3.connect("kept.db")), [1, 2])
            equal((litefs.restore_kept(kept.id), values(db)), (litefs.position("app.db"), [1, 2]))
            litefs.remove_kept(kept.id)
            with fails("not_found"):
                litefs.remove_kept(kept.id)
            with fails("busy"):
                litefs.delete("app.db")
            db.close()
            equal((litefs.delete("app.db"), litefs.delete("app.db")), (True, False))
            equal(litefs.undelete("app.db"), litefs.position("app.db"))
            equal(values(litefs.connect("app.db")), [1, 2])
            """)

    def test_a_subscription_has_typed_rows_and_resumes(self):
        self.program("""
            litefs.start(CONFIG)
            db = insert("old")
            sent = [None, 2**63 - 1, -2**53, 1.0, 0.1, float("-inf"), "\\0\\n\\ufffdab", b"", b"\\xff" * 300000]
            with litefs.subscribe("app.db", tables=["t"], timeout=FOR_EVER) as commits:
                db.execute("CREATE TABLE other(x)")
                db.execute("INSERT INTO t VALUES" + ",".join(["(?)"] * len(sent)), sent)
                first = next(commits)
                equal(repr([change.after["x"] for change in first.changes]), repr(sent))
                equal((first.position, first.is_snapshot), (litefs.position("app.db"), False))
                equal(first.is_failover, False)
                db.execute("UPDATE t SET x = CAST(x'ff' AS TEXT) WHERE rowid = 1")
            equal(list(commits), [])
            equal(next(litefs.subscribe("app.db", since=first.position)).changes,
                  [litefs.Change("updated", "t", 1, {"x": "old"}, {"x": "\\udcff"}, None)])
            whole = next(litefs.subscribe("app.db", tables=["other"], snapshot=True))
            equal((whole.is_snapshot, [(one.kind, one.sql) for one in whole.changes]),
                  (True, [("table_reset", "CREATE TABLE other(x)")]))
            empty = next(litefs.subscribe("app.db", tables=["other"], since=first.position, all_commits=True))
            equal((empty.position, empty.changes), (litefs.position("app.db"), []))
            with fails("not_found", "changes.databases"):
                litefs.subscribe("other.db")
            with fails("diverged"):
                litefs.subscribe("app.db", since=first.position[:17] + "f" * 16)
            """)

    def test_a_subscription_ends_when_it_is_closed_and_not_with_a_child(self):
        self.program("""
            litefs.start(CONFIG)
            with fails("timed_out", "has not begun"):
                litefs.subscribe("app.db", timeout=0.05)
            insert(1).close()
            commits, got = litefs.subscribe("app.db"), threading.Event()
            def child():
                with fails("forked"):
                    next(commits)
            in_child(child)
            reader = threading.Thread(target=lambda: [got.set() for _ in commits])
            reader.start()
            db = insert(2)
            got.wait()
            commits.close()
            reader.join()
            # The process ends although a subscription has more than its socket takes.
            unread, read = litefs.subscribe("app.db"), litefs.subscribe("app.db")
            db.execute("INSERT INTO t VALUES(zeroblob(1000000))")
            next(read)
            """)

    def test_ctrl_c_and_timeouts_end_a_wait(self):
        self.program("""
            litefs.start(CONFIG)
            db = insert(1)
            litefs.export_to("app.db", "copy.db")
            insert(2).close()
            commits = litefs.subscribe("app.db")
            db.execute("BEGIN IMMEDIATE")
            with fails("timed_out"):
                litefs.import_from("app.db", "copy.db", timeout=0)
            signal.signal(signal.SIGALRM, signal.default_int_handler)
            for wait in (lambda: litefs.import_from("app.db", "copy.db", timeout=FOR_EVER),
                         lambda: litefs.wait("app.db", 1000, FOR_EVER), lambda: next(commits)):
                with check.assertRaises(KeyboardInterrupt):
                    signal.setitimer(signal.ITIMER_REAL, 0.1)
                    wait()
            db.execute("ROLLBACK")
            equal((values(db), list(commits)), ([1, 2], []))
            """)

    def test_a_member_is_added_leads_and_is_removed(self):
        self.program("""
            def config(name):
                return {"data.dir": name, "http.addr": os.environ[name], "lease": {
                    "type": "raft", "hostname": name, "advertise-url": "http://" + os.environ[name],
                    "raft": {"peers": ["http://" + os.environ["a"]], "election-timeout": "1s"}}}
            def voters():
                return {one.name: one.is_voter for one in litefs.members() if one.is_in_sync or not one.is_voter}
            program = f"import litefs, sys; litefs.start({config('b')!r}); sys.stdin.read()"
            with subprocess.Popen([sys.executable, "-c", program], stdin=subprocess.PIPE):
                litefs.start(config("a"))
                until(lambda: litefs.role() == "primary")
                insert(1)
                until(lambda: litefs.add_member(os.environ["b"], voter=False) or True)
                until(lambda: voters() == {"a": True, "b": False})
                until(lambda: litefs.add_member("http://" + os.environ["b"]) or True)
                until(lambda: voters() == {"a": True, "b": True})
                until(lambda: litefs.role() == "replica" or litefs.hand_off("b"))
                equal(litefs.catch_up("app.db", timeout=FOR_EVER), litefs.position("app.db"))
                until(lambda: litefs.role() == "primary" or litefs.promote())
                until(lambda: len(litefs.members()) == 1 or litefs.remove_member("b"))
            """, a=reserved_address(self), b=reserved_address(self))


if __name__ == "__main__":
    sys.exit(run_unittest())
