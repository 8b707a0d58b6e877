"""The functions of litefs/operations.h, and the routes that run operations, on nodes inside applications.

LITEFS_OPERATIONS_APP names the application (operations_app.cc)."""

import fcntl
import json
import os
import re
import sqlite3
import stat
import subprocess
import time

from support.backed_up import BackupCase
from support.case import main
from support.cluster import QUORUM, primary_of, start_all
from support.node import CREATE, ROWS, TOP, WAL, Node, insert, until

APP = os.path.abspath(os.environ.get("LITEFS_OPERATIONS_APP", TOP / "build/tests/vfs/operations_app"))
OK, CORRUPT, NOT_FOUND, EXISTS, INVALID, BUSY, READONLY, UNSUPPORTED = 0, 2, 3, 4, 5, 6, 8, 9
DIVERGED, TIMED_OUT, CANCELLED = 11, 12, 13
INIT, JOIN, ADD, REMOVE, RECOVER = range(1, 6)
PRIMARY, REPLICA = 1, 2
SQLITE_SHARED_BYTES = 510, 0x40000002


class App:
    """A process with the node's configuration. The first one runs the node."""

    def __init__(self, node):
        self.process = node.spawn([APP, node.config_file], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def call(self, verb, **values):
        """Returns the result, its message, and what the callbacks have got."""
        print(verb, *(f"{key}={value}" for key, value in values.items()), sep="\t", file=self.process.stdin, flush=True)
        lines = []
        for line in self.process.stdout:
            words = line.removesuffix("\n").removesuffix("\t").split("\t")
            words = [int(word) if re.fullmatch("0|[1-9][0-9]*", word) else word for word in words]
            if words[0] == "=":
                return words[1], words[2], lines
            lines.append(words)
        raise AssertionError(f"the application has ended in {verb}")

    def ok(self, verb, **values):
        result, message, lines = self.call(verb, **values)
        assert result == OK, f"{verb}: {result} {message}"
        return lines

    def text(self, verb, **values):
        return "\n".join(str(line[0]) for line in self.ok(verb, **values))

    def write(self, *statements):
        """Returns the TXID afterwards."""
        result, message, _ = self.call("sql", text=";".join(statements))
        assert result == OK, message
        return message

    def rows(self):
        return [line[0] for line in self.ok("sql", text=ROWS)]

    def end(self):
        self.process.communicate()
        assert self.process.returncode == 0


class LinkedNode(Node):
    def start(self, wait=True):
        self.write_config()
        self.app = App(self)
        self.process = self.app.process
        if wait:
            until(self.is_ready)
        return self

    def stop(self):
        self.process = None
        self.app.end()


class LinkedCase(BackupCase):
    way, node_class = "vfs", LinkedNode

    def fails(self, wanted, app, verb, **values):
        result, message, lines = app.call(verb, **values)
        self.assertEqual(result, wanted, message)
        self.assertTrue(message)
        return lines

    def file_with(self, *values):
        return self.plain_file(CREATE, *map(insert, values))


class InOwner(LinkedCase):
    """app.db has the rows 1 and 2, of the transactions `first` and `second`."""

    def setUp(self):
        super().setUp()
        self.primary = self.backed_up_node()
        self.app = self.application()
        self.app.write(WAL, CREATE)
        self.first, self.second = self.app.write(insert(1)), self.app.write(insert(2))

    def application(self):
        return self.primary.start().app

    def another(self):
        app = App(self.primary)
        self.addCleanup(app.end)
        return app

    def test_status_metrics_and_checks(self):
        app, status = self.app, self.primary.status()
        ids = [int(status[key], 16) for key in ("node_id", "cluster_id")]
        self.assertEqual(app.ok("status")[0], [PRIMARY, self.primary.name, *ids, "", "async", "{"])
        self.assertIn(f'\nlitefs_db_txid{{db="app.db"}} {self.second}\n', app.text("metrics"))
        listed = app.ok("list_metrics")
        self.assertIn(["litefs_db_txid", 'db="app.db"', self.second], listed)
        self.assertIn(["litefs_problems", ""], [line[:2] for line in listed])
        app.ok("sync", mark=app.text("mark"))
        self.fails(DIVERGED, app, "sync", mark="f" * 32)
        self.assertEqual(app.ok("members"), [])
        self.fails(UNSUPPORTED, app, "change_members", action=ADD, member="http://127.0.0.1:1")
        self.assertEqual(app.ok("verify"), [["app.db", 1, self.second]])
        self.fails(NOT_FOUND, app, "verify", database="none.db")
        self.assertEqual(app.ok("verify_backup"), [["app.db", 1, self.second]])
        self.assertEqual(app.ok("list_backup")[-1], ["app.db", self.second])

    def test_the_process_that_runs_the_node_needs_no_socket(self):
        app = self.primary.app
        (self.primary.data / "api.sock").unlink()
        for verb in "status", "metrics", "list_metrics", "sync", "members", "verify", "verify_backup":
            app.ok(verb)
        app.ok("export", database="app.db", file=self.top / "copy.db")
        self.assertEqual(self.rows_in(self.top / "copy.db"), [1, 2])
        self.fails(UNSUPPORTED, app, "change_members", action=ADD, member="http://127.0.0.1:1")

    def test_history_and_diff(self):
        app = self.app
        third = app.write("BEGIN", "DELETE FROM t WHERE x = 1", "CREATE TABLE u(a, b, c, d)",
                          "INSERT INTO u VALUES(1.5, 'é', x'000102', NULL)", "COMMIT")
        since = {"database": "app.db", "since": self.first}
        changes = [[self.second, "t", 1, 0, 0, ""], [third, "t", 0, 0, 1, ""], [third, "u", 1, 0, 0, "created"]]
        self.assertEqual(app.ok("history", **since), changes)
        self.assertEqual(app.ok("history", **since, only_one=1), changes[:1])
        self.assertEqual(app.ok("history", **since, table="u"), changes[2:])
        self.assertEqual(app.ok("diff", **since), [["t", "x=1", ""], ["t", "", "x=2"],
                                                   ["u", "", "a=1.5 b='é' c=blob3 d=null"]])
        copy = sqlite3.connect(self.restore("app.db", "-txid", f"{self.first:x}"))
        self.addCleanup(copy.close)
        copy.executescript(app.text("diff_sql", **since))
        self.assertEqual(copy.execute("SELECT x, a FROM t, u").fetchall(), [(2, 1.5)])
        self.fails(NOT_FOUND, app, "history", database="none.db")
        self.fails(INVALID, app, "history", **since, table="none")
        self.fails(INVALID, app, "diff", database="app.db", since=third, until=self.first)

    def test_undo_keeps_later_writes_and_names_conflicts(self):
        app = self.app
        mistake = {"database": "app.db", "first": app.write("DELETE FROM t")}
        last = app.write(insert(3))
        self.assertEqual(app.ok("undo", **mistake, trial=1), [[0, 0], ["t", 2, 0, 0]])
        self.assertEqual(app.text("undo_sql", **mistake).count("INSERT"), 2)
        self.assertEqual(app.rows(), [3])
        self.assertEqual(app.ok("undo", **mistake), [[last + 1, 0], ["t", 2, 0, 0]])
        self.assertEqual(app.rows(), [1, 2, 3])
        app.write("CREATE TABLE u(id INTEGER PRIMARY KEY, v)", "INSERT INTO u VALUES(1, 0), (2, 0)")
        mistake["first"] = app.write("UPDATE u SET v = 1")
        app.write("UPDATE u SET v = 2 WHERE id = 2")
        self.assertEqual(self.fails(DIVERGED, app, "undo", **mistake)[-1], ["u", 2])
        self.assertEqual(app.ok("sql", text="SELECT v FROM u"), [[1], [2]])
        app.ok("undo", **mistake, skip=1)
        self.assertEqual(app.ok("sql", text="SELECT v FROM u"), [[0], [2]])
        self.fails(INVALID, app, "undo", database="app.db")

    def test_restore_into_the_cluster_and_to_files(self):
        app, file = self.app, self.top / "copy.db"
        [[_, _, txid, _, now, back, checksum, _]] = app.ok("restore", database="app.db", txid=self.first)
        self.assertEqual((txid, now, back, app.rows()), (self.first, self.second + 1, self.second, [1]))
        app.ok("restore", database="app.db", txid=back, checksum=checksum)
        self.assertEqual(app.rows(), [1, 2])
        self.assertEqual(app.ok("restore")[0][3], 1)  # it is unchanged
        self.assertEqual(app.ok("restore_to", database="app.db", txid=self.first, file=file)[0][-1], str(file))
        self.assertEqual(self.rows_in(file), [1])
        self.fails(EXISTS, app, "restore_to", database="app.db", file=file)
        app.ok("restore_to", database="app.db", file=file, force=1, time_ms=int(time.time() * 1000))
        app.ok("restore_to", file=self.top / "all", **{"from": self.url})
        self.assertEqual([self.rows_in(file), self.rows_in(self.top / "all/app.db")], [[1, 2], [1, 2]])
        self.fails(NOT_FOUND, app, "restore", database="none.db")
        self.fails(INVALID, app, "restore", database="app.db", time_ms=int(time.time() * 1e6))
        self.fails(INVALID, app, "restore", database="")
        self.fails(INVALID, app, "restore_to", database="app.db", file=self.primary.data / "db/other.db")

    def test_import_export_and_kept_copies(self):
        app, file = self.app, self.top / "copy.db"
        [[_, size, txid]] = app.ok("export", database="app.db", file=file)
        self.assertEqual((size, txid, self.rows_in(file)), (file.stat().st_size, self.second, [1, 2]))
        self.fails(EXISTS, app, "export", database="app.db", file=file)
        self.fails(NOT_FOUND, app, "export", database="none.db", file=file, force=1)
        self.assertEqual(app.ok("import", database="app.db", file=self.file_with(7), keep=1)[0][2], self.second + 1)
        self.assertEqual(app.rows(), [7])
        [[kept, *what]] = app.ok("kept")
        self.assertEqual(what, ["replaced", "app.db"])
        app.ok("export_kept", id=kept, file=self.top / "kept.db")
        self.assertEqual(stat.S_IMODE((self.top / "kept.db").stat().st_mode), 0o600)
        self.assertEqual(self.rows_in(self.top / "kept.db"), [1, 2])
        app.ok("restore_kept", id=kept)
        self.assertEqual(app.rows(), [1, 2])
        app.ok("remove_kept", id=kept)
        self.assertEqual(len(app.ok("kept")), 1)
        self.fails(NOT_FOUND, app, "remove_kept", id=kept)
        self.fails(NOT_FOUND, app, "import", database="app.db", file=self.top / "none.db")
        self.fails(INVALID, app, "import", database="app.db", file=self.primary.config_file)
        self.fails(INVALID, app, "import", database="other.db", file=self.primary.data / "db/app.db")
        self.assertEqual(list(self.top.glob(".litefs-*")), [])
        # The operations have closed no descriptor of the file, so the connection still has its lock.
        with open(self.primary.data / "db/app.db", "r+b") as database, self.assertRaises(BlockingIOError):
            fcntl.lockf(database, fcntl.LOCK_EX | fcntl.LOCK_NB, *SQLITE_SHARED_BYTES)

    def test_undelete_brings_back_content_and_mode(self):
        app, path = self.app, self.primary.data / "db/other.db"
        app.ok("import", database="other.db", file=self.file_with(5))
        path.chmod(0o600)
        app.ok("delete", database="other.db")
        self.assertEqual(app.ok("undelete", database="other.db")[0][0], "other.db")
        self.assertEqual(stat.S_IMODE(path.stat().st_mode), 0o600)
        app.ok("export", database="other.db", file=self.top / "copy.db")
        self.assertEqual(self.rows_in(self.top / "copy.db"), [5])
        self.fails(EXISTS, app, "undelete", database="other.db")
        self.fails(NOT_FOUND, app, "undelete", database="none.db")

    def test_a_wait_ends_at_its_limit_or_when_it_is_cancelled(self):
        app, writer = self.app, self.another()
        writer.ok("sql", text="BEGIN IMMEDIATE")
        new = {"database": "app.db", "file": self.file_with(7)}
        self.fails(TIMED_OUT, app, "import", **new, timeout_ms=300)
        self.fails(BUSY, app, "import", **new, wait_ms=100)
        self.fails(TIMED_OUT, app, "undo", database="app.db", first=self.second, timeout_ms=300)
        self.fails(CANCELLED, app, "import", **new, cancel_at="")
        writer.ok("sql", text="ROLLBACK")
        self.assertEqual(app.rows(), [1, 2])
        app.call("cancel")
        self.fails(CANCELLED, app, "history", database="app.db")


class InSecondProcess(InOwner):
    def application(self):
        self.primary.start()
        return self.another()

    def test_it_goes_on_when_the_first_process_has_ended(self):
        self.primary.stop()
        self.app.ok("undo", database="app.db", first=self.second)
        self.assertEqual(self.app.rows(), [1])


class Nodes(LinkedCase):
    def test_what_a_node_lacks_is_named(self):
        app = self.node().start().app
        self.fails(UNSUPPORTED, app, "history", database="app.db")
        self.fails(INVALID, app, "change_members", action=ADD, member="a b")
        self.fails(INVALID, app, "change_members", action=INIT, unsized=1)
        app.ok("unregister")
        self.fails(UNSUPPORTED, app, "import", database="app.db", file=self.file_with(1))

    def test_a_change_waits_for_the_level_backup(self):
        node = self.backed_up_node(interval="1h").configure(durability={"level": "backup", "timeout": "10m"}).start()
        node.app.write(WAL, CREATE, insert(1))
        node.app.ok("undo", database="app.db", first=node.app.write(insert(2)))
        self.assertEqual(self.rows_in(self.restore("app.db")), [1])
        node.app.ok("import", database="app.db", file=self.file_with(7))
        self.assertEqual(self.rows_in(self.restore("app.db")), [7])
        node.output("import", "-name", "app.db", self.file_with(8))
        self.assertEqual(self.rows_in(self.restore("app.db")), [8])
        self.assertEqual(node.request("/import?name=app.db", "POST", self.file_with(9).read_bytes()).status, 200)
        self.assertEqual(self.rows_in(self.restore("app.db")), [9])

    def test_damage_is_an_error(self):
        node = self.backed_up_node().start()
        node.app.ok("import", database="app.db", file=self.file_with(1))
        node.app.ok("upload")
        for key in self.objects("log"):
            (self.store / key).write_bytes(b"damaged")
        self.assertNotEqual(node.app.call("restore_to", database="app.db", file=self.top / "copy.db")[0], OK)
        self.assertFalse((self.top / "copy.db").exists())
        with open(node.data / "db/app.db", "r+b") as database:
            database.seek(5000)
            database.write(b"damaged")
        self.assertEqual(self.fails(CORRUPT, node.app, "verify")[0][:2], ["app.db", 0])
        node.kill()  # a stop would wait for the damaged store
        node.app.process.communicate()

    def test_a_replica_reads_and_sends_its_kept_copy_to_the_primary(self):
        primary, replica = self.backed_up_cluster(2)
        txid = primary.app.write(WAL, CREATE, insert(1))
        primary.app.ok("import", database="other.db", file=self.file_with(5))
        primary.app.ok("upload")
        replica.reach(primary, "other.db")
        app = replica.app
        self.assertEqual([app.ok("status")[0][i] for i in (0, 4)], [REPLICA, primary.url])
        self.assertEqual(app.ok("undo", database="app.db", first=txid, trial=1)[1], ["t", 0, 0, 1])
        for verb in "undo", "restore", "import", "undelete", "sync":
            self.fails(READONLY, app, verb, database="app.db", first=txid, file=self.file_with(2))
        primary.app.ok("delete", database="other.db")
        [copy] = until(lambda: replica.json("/kept")["kept"])
        app.ok("restore_kept", id=copy["id"], database="app.db")
        self.assertEqual(primary.app.rows(), [5])

    def test_a_quorum_undoes_and_changes_its_members(self):
        nodes = self.cluster(3, "raft", start=False, durability=QUORUM)
        start_all([self.back_up(node) for node in nodes])

        def on_primary(verb, **values):
            """A busy machine may move the lease at any time."""
            return until(lambda: (done := primary_of(nodes).app.call(verb, **values))[0] == OK and done)

        def members(node):
            return sorted(map(tuple, node.app.ok("members")))

        on_primary("sql", text=f"{WAL}; {CREATE}; {insert(1)}; {insert(2)}")
        mistake = on_primary("sql", text="DELETE FROM t")[1]
        on_primary("sql", text=insert(3))
        on_primary("undo", database="app.db", first=mistake)
        on_primary("sync")
        for node in nodes:
            until(lambda app=node.app: app.call("sql", text=ROWS)[2] == [[1], [2], [3]])
        self.assertEqual(members(nodes[0]), sorted((node.url, 1) for node in nodes))
        gone = next(node for node in nodes if node is not primary_of(nodes))
        gone.stop()
        removal = {"action": REMOVE, "member": gone.url}
        until(lambda: primary_of(nodes).app.call("change_members", **removal)[0] in (OK, NOT_FOUND))
        until(lambda: members(primary_of(nodes)) == sorted((node.url, 1) for node in nodes if node is not gone))

    def test_a_cluster_is_founded_joined_and_recovered(self):
        first, second = nodes = self.cluster(2, "raft", start=False)
        for node in nodes:
            del node.config["lease"]["raft"]["peers"]
            node.start(wait=False)
        until(lambda: first.app.call("change_members", action=INIT)[0] == OK or first.is_ready())
        join = {"action": JOIN, "member": first.url, "cluster": first.app.ok("status")[0][3], "non_voter": 1}
        until(lambda: second.app.call("change_members", **join)[0] == OK or second.is_ready())
        until(lambda: sorted(first.app.ok("members")) == [[first.url, 1], [second.url, 0]])
        until(lambda: first.app.call("change_members", action=ADD, member=second.url)[0] == OK)
        until(lambda: sorted(first.app.ok("members")) == [[first.url, 1], [second.url, 1]])
        second.stop()
        until(lambda: first.app.call("status")[2][1:])  # a problem
        until(lambda: first.app.call("change_members", action=RECOVER)[0] == OK)
        until(lambda: [url for url, votes in first.app.ok("members") if votes] == [first.url])


class Routes(BackupCase):
    """In a program with the extension."""

    way = "vfs"

    def test_each_route_works_and_its_errors_keep_their_codes(self):
        node = self.node().start()

        def post(target, status=200, body=None):
            response = node.request(target, "POST", body)
            self.assertEqual(response.status, status, f"{target}: {response.text}")
            return response

        def rows(target="/export?name=app.db"):
            (self.top / "copy.db").write_bytes(node.request(target).body)
            return self.rows_in(self.top / "copy.db")

        for value in 1, 2:
            post("/kept/import?name=app.db", body=self.plain_file(CREATE, insert(value)).read_bytes())
        post("/kept/import?name=app.db", 400, b"no database" * 100)
        [kept] = [copy["id"] for copy in node.json("/kept")["kept"]]
        self.assertEqual([rows(), rows(f"/kept/export?id={kept}")], [[2], [1]])
        post(f"/kept/restore?id={kept}")
        post(f"/kept/remove?id={kept}")
        post("/delete?name=app.db")
        self.assertEqual(json.loads(post("/undelete?name=app.db").body)["databases"][0]["name"], "app.db")
        self.assertEqual(rows(), [1])
        post("/undelete?name=app.db", 409)
        for target in f"/kept/restore?id={kept}", f"/kept/remove?id={kept}", "/delete?name=no", "/undelete?name=no":
            post(target, 404)
        self.assertEqual(node.request(f"/kept/export?id={kept}").status, 404)
        for target in "/delete?name=../app.db", "/undelete?all=true&force=true":
            post(target, 400)
        post("/delete?name=app.db")
        post("/undelete?all=true")
        self.assertEqual(rows(), [1])


class RoutesOfADaemon(Routes):
    way = "serve"


main()
