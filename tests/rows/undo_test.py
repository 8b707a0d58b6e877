"""`litefs undo` reverses a mistake and keeps every later write, or names a true conflict and changes nothing."""

import contextlib
import itertools
import json
import re
import sqlite3
import subprocess
from pathlib import Path

from past_case import ROUNDS, PastCase, numbers
from support.case import main
from support.cluster import make_primary, start_all
from support.node import CREATE, WAL, insert, until

SHOP = f"""CREATE TABLE orders(id INTEGER PRIMARY KEY AUTOINCREMENT, note, code UNIQUE ON CONFLICT REPLACE);
CREATE TABLE items(of REFERENCES orders ON DELETE CASCADE, twice AS (of*2) STORED); CREATE TABLE audit(id);
CREATE INDEX by_note ON orders(note);
CREATE TRIGGER added AFTER INSERT ON orders BEGIN INSERT INTO audit VALUES(new.id); END;
{numbers(4)} INSERT INTO orders SELECT i, 'note ' || i, i FROM n; INSERT INTO items SELECT id FROM orders"""


def search(name, kind, options, remove, condition="1"):
    """An index of the titles of posts, with its triggers."""
    add = f"INSERT INTO {name}(rowid, title) SELECT new.id, new.title WHERE {condition.replace('@', 'new')};"
    remove = f"{remove.replace('#', name)} {condition.replace('@', 'old')};"
    return f"""CREATE VIRTUAL TABLE {name} USING {kind}(title{options});
        CREATE TRIGGER {name}1 AFTER INSERT ON post BEGIN {add} END;
        CREATE TRIGGER {name}2 BEFORE DELETE ON post BEGIN {remove} END;
        CREATE TRIGGER {name}3 BEFORE UPDATE OF title, shown ON post BEGIN {remove} END;
        CREATE TRIGGER {name}4 AFTER UPDATE OF title, shown ON post BEGIN {add} END;"""


BY_ROWID = "DELETE FROM # WHERE rowid=old.id AND"
BY_VALUES = "INSERT INTO #(#, rowid, title) SELECT 'delete', old.id, old.title WHERE"
SEARCHES = {"own3": ("fts3", "", BY_ROWID), "own5": ("fts5", "", BY_ROWID),
            "part4": ("fts4", ", content=post", BY_ROWID, "@.shown"),
            "part5": ("fts5", ", content='post', content_rowid='id'", BY_VALUES, "@.shown"),
            "all5": ("fts5", ", content='post', content_rowid='id'", BY_VALUES)}
KEYED = {"a": "(k INTEGER PRIMARY KEY, x, y)", "b": "(k PRIMARY KEY, x, y)", "c": "(k PRIMARY KEY, x, y) WITHOUT ROWID"}
VOTES = """CREATE TABLE post(id INTEGER PRIMARY KEY AUTOINCREMENT, title, price, shown DEFAULT 1, votes DEFAULT 0,
                             updated_at);
CREATE TABLE vote(id INTEGER PRIMARY KEY, post REFERENCES post ON DELETE CASCADE, weight);
CREATE TRIGGER v1 AFTER INSERT ON vote BEGIN UPDATE post SET votes = votes + new.weight WHERE id = new.post; END;
CREATE TRIGGER v2 AFTER DELETE ON vote BEGIN UPDATE "post" SET [votes] = votes - old.weight WHERE id = old.post; END;
CREATE TRIGGER v3 AFTER UPDATE ON vote BEGIN UPDATE post SET votes = votes - old.weight WHERE id = old.post;
                                             UPDATE post SET votes = votes + new.weight WHERE id = new.post; END;"""
BLOG = (VOTES + "".join(search(name, *how) for name, how in SEARCHES.items())
        + "".join(f"CREATE TABLE {name}{kind};" for name, kind in KEYED.items())
        + "CREATE VIRTUAL TABLE box USING rtree(id, low, high, +label); CREATE TABLE clock AS SELECT 0 AS n")
POSTS = "INSERT INTO post(id, title) VALUES(1, 'word'), (2, 'word'); INSERT INTO vote VALUES(1, 1, 1), (2, 1, 1)"


def content_of(db):
    queries = [f"SELECT * FROM {name}" for name in ("post", "vote", "box", *KEYED)]
    queries += [f"SELECT rowid, {n} FROM {name} WHERE {name} MATCH 'w{n}'" for name in SEARCHES for n in range(3)]
    return {query: set(db.execute(query)) for query in [*queries, "SELECT name, sql FROM sqlite_schema"]}


def has_opened(process, name):
    assert process.poll() is None, process.stdout.read()
    with contextlib.suppress(FileNotFoundError):
        return any(link.readlink().name == name for link in Path(f"/proc/{process.pid}/fd").iterdir())


class Undo(PastCase):
    def dump(self):
        return sorted(self.db.iterdump())

    def refused(self, *words):
        before = self.txid()
        text = self.ask("undo", *words, "-apply", code=1)
        self.assertEqual(self.txid(), before)
        return text

    def copy(self):
        copy = self.enterContext(contextlib.closing(sqlite3.connect(":memory:", isolation_level=None)))
        self.db.backup(copy)
        copy.execute("PRAGMA foreign_keys=ON")
        return copy

    def undo_both_ways(self, *words, code=0):
        """Returns a copy on which the printed SQL has run."""
        copy = self.copy()
        copy.executescript(self.ask("undo", *words, "-sql"))
        self.ask("undo", *words, "-apply", "-skip-conflicts", code=code)
        self.assertEqual(sorted(copy.iterdump()), self.dump())
        return copy

    @contextlib.contextmanager
    def overtaken_undo(self, mistake, code, text):
        """The body is a transaction that commits when the undo has read the backup, and waits for the lock."""
        self.db.execute("BEGIN IMMEDIATE")
        undo = self.primary.spawn([self.program, "undo", "app.db", mistake, "-apply", "-wait", "10m"], text=True,
                                  cwd=self.primary.directory, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        until(lambda: has_opened(undo, "app.db"))
        yield
        self.db.execute("COMMIT")
        self.assertRegex(undo.communicate()[0], text)
        self.assertEqual(undo.returncode, code)

    def test_a_write_that_commits_just_before_the_lock_is_kept(self):
        for self.way, mode in ("serve", "WAL"), ("mount", "WAL"), ("mount", "DELETE"):
            self.url += "2"
            self.begin("CREATE TABLE users(name PRIMARY KEY, on_); INSERT INTO users VALUES('a', 0), ('b', 0)")
            self.select(f"PRAGMA journal_mode={mode}")
            first, second = (self.commit(f"UPDATE users SET on_=1 WHERE name='{name}'") for name in "ab")
            with self.overtaken_undo(first, 1, "users:a: transaction .* has written it"):
                self.db.execute("REPLACE INTO users VALUES('a', 1)")
            with self.overtaken_undo(second, 0, "set back 1"):
                self.db.execute("INSERT INTO users VALUES('c', 1)")
            self.assertEqual(self.select("SELECT * FROM users ORDER BY name"), [("a", 1), ("b", 0), ("c", 1)])

    def test_nothing_is_undone_while_the_backup_lacks_later_writes(self):
        self.use_s3()
        self.begin(SHOP, stop_timeout="1ms")
        mistake = self.commit("DELETE FROM audit")
        self.primary.output("backup", "sync")
        self.relay.hold("PUT")
        self.commit("UPDATE orders SET note=NULL")
        self.assertIn("the latest writes cannot be checked", self.refused(mistake, "-wait", "1s"))
        self.primary.kill()

    def test_a_changed_key_is_set_back_or_skipped_as_a_whole(self):
        self.begin(";".join(f"CREATE TABLE {name}{kind}" for name, kind in KEYED.items()))

        def on_all(script):
            return self.commit(";".join(script.replace("@", name) for name in KEYED))

        for change, later, rows in (
                ("k=k+10", "INSERT INTO @ VALUES(1, 'n', 0); UPDATE @ SET x='l' WHERE k=12", "1n 3r 11p 12l"),
                ("k=k-1", "UPDATE @ SET y=1 WHERE k=1", "0p 1q 2r"),
                ("k=k+10", "DELETE FROM @ WHERE k=12", "1p 3r"),
                ("k=9 WHERE k=3; DELETE FROM @ WHERE k=2; UPDATE @ SET k=2 WHERE k=9", "UPDATE @ SET y=1",
                 "1p 2r"),
                ("k=-k; UPDATE @ SET k=4+k", "UPDATE @ SET y=1 WHERE k=1", "1r 2q 3p"),
                ("k=11, x='w' WHERE k=1", "INSERT INTO @ VALUES(1, 'n', 0)", "1n 2q 3r 11w")):
            on_all("DELETE FROM @; INSERT INTO @(k, x) VALUES(1, 'p'), (2, 'q'), (3, 'r')")
            mistake = on_all(f"UPDATE @ SET {change}")
            on_all(later)
            self.undo_both_ways(mistake, code=3)
            for name in KEYED:
                self.assertEqual(" ".join(k for k, in self.select(f"SELECT k || x FROM {name} ORDER BY k")), rows)
        on_all("DELETE FROM @; INSERT INTO @(k, x) VALUES(1, 'p'), (2, 'q')")
        first, _, second = map(on_all, ("UPDATE @ SET k=0 WHERE k=1", "UPDATE @ SET y=1", "UPDATE @ SET k=1 WHERE k=2"))
        self.assertIn("nothing to change", self.ask("undo", second, first, "-apply", "-skip-conflicts", code=3))

    def test_no_row_gets_another_parent_under_the_same_key(self):
        self.begin("""CREATE TABLE users(id INTEGER PRIMARY KEY, name, on_ DEFAULT 1, code UNIQUE);
            CREATE TABLE notes(of REFERENCES users ON UPDATE CASCADE ON DELETE CASCADE, code REFERENCES users(code))""")
        refill = "DELETE FROM users; INSERT INTO users(name, code) VALUES('{}', {}), ('{}', {})".format
        start = refill("ann", 7, "bob", 8) + "; INSERT INTO notes(of) VALUES(1)"
        note = "INSERT INTO notes(of) VALUES(2)"
        swap = "UPDATE users SET id=-id; UPDATE users SET id=3+id"
        for wrong, later in ((swap, note), ("UPDATE users SET id=-id; UPDATE users SET id=1-id", note),
                             (swap, "UPDATE users SET on_=0 WHERE id=1"),
                             ("UPDATE users SET code=-code; UPDATE users SET code=15+code",
                              "INSERT INTO notes(code) VALUES(7)")):
            with self.subTest(wrong=wrong, later=later):
                self.commit("DELETE FROM notes;" + start)
                mistake = self.commit(wrong)
                later = self.commit(later)
                self.assertIn("would spoil a foreign key", self.refused(mistake, "-skip-conflicts"))
                self.ask("undo", mistake, later, "-apply")
        self.assertIn("must name notes too", self.refused(self.commit(swap), "-table", "users"))

    def test_a_changed_row_is_never_taken_for_the_same_one_without_a_conflict(self):
        kinds = {"a": "(k INTEGER PRIMARY KEY, x, y)", "b": "(k INTEGER PRIMARY KEY AUTOINCREMENT, x, y)",
                 "c": "(k TEXT PRIMARY KEY, x, y)", "d": "(k PRIMARY KEY, x, y) WITHOUT ROWID"}
        self.begin(";".join(f"CREATE TABLE {name}{kind}; CREATE TABLE of_{name}(k REFERENCES {name})"
                            for name, kind in kinds.items()))

        def on_all(script):
            return self.commit("PRAGMA defer_foreign_keys=ON;" + ";".join(script.replace("@", name) for name in kinds))

        def doubted(*words):
            done = json.loads(self.primary.litefs("undo", "app.db", *words, "-apply", "-json").stdout)
            self.assertFalse(done["committed"])
            return sorted(each["table"][-1] for each in done["conflicts"] if "other row" in each["why"])

        start = "DELETE FROM of_@; DELETE FROM @; INSERT INTO @ VALUES(1, 'admins', 0), (2, 'staff', 0)"
        refill, join = "DELETE FROM @ WHERE k=1; INSERT INTO @ VALUES(1, 7, 0)", "INSERT INTO of_@ VALUES(1)"
        for later in join, "UPDATE @ SET y=1 WHERE k=1":
            on_all(start)
            mistake = on_all(refill)
            on_all("INSERT INTO of_@ VALUES(2); UPDATE @ SET y=1 WHERE k=2")
            self.assertIn("no conflicts", self.ask("undo", mistake))
            on_all(later)
            self.assertEqual(doubted(mistake), [*kinds])
        self.assertIn("takes it for the same row", self.refused(mistake))
        self.undo_both_ways(mistake, code=3)
        self.assertEqual(self.select("SELECT x, y FROM a ORDER BY k"), [("admins", 1), ("staff", 1)])
        on_all(f"{start}; {join}")
        mistake = on_all("DELETE FROM of_@")
        on_all("UPDATE @ SET y=1 WHERE k=2")
        self.assertIn("no conflicts", self.ask("undo", mistake))
        on_all(refill)
        self.assertEqual(doubted(mistake), [*kinds])
        self.undo_both_ways(mistake, code=3)
        self.assertEqual(self.select("SELECT k FROM of_a"), [(1,)])
        on_all(f"{start}; {join}")
        mistake = on_all(f"DELETE FROM of_@; {refill}")
        self.assertEqual(doubted(mistake, "-table", "of_a") + doubted(mistake, "-table", "b"), ["a", "b"])
        self.ask("undo", mistake, "-apply")

    def test_a_bulk_update_of_texts_is_undone_beside_later_writes(self):
        self.begin("""CREATE TABLE tags(id INTEGER PRIMARY KEY, name); INSERT INTO tags(name) VALUES('red'), ('blue');
            CREATE TABLE users(id INTEGER PRIMARY KEY, email, role DEFAULT 'guest', active DEFAULT 1);
            INSERT INTO users(email) VALUES('ann@a'), ('bob@b'), ('cy@c');
            CREATE TABLE posts(id INTEGER PRIMARY KEY, title, slug, updated_at, seen DEFAULT 0);
            INSERT INTO posts(title, updated_at) VALUES('one', '2020-01-01'), ('two', '2020-01-02');
            CREATE TABLE links(tag REFERENCES tags, user REFERENCES users, post REFERENCES posts)""")
        texts = "SELECT name FROM tags UNION ALL SELECT email FROM users UNION ALL SELECT title FROM posts"
        right = self.select(texts)
        for turn, wrong in enumerate(["tags SET name=upper(name)", "users SET email=upper(email)",
                                      "users SET email='user' || id",
                                      "posts SET title=hex(title), updated_at='2021-01-0' || id",
                                      "posts SET title=upper(title), slug=slug || '!'"], 2):
            with self.subTest(wrong=wrong):
                if "slug" in wrong:
                    self.commit("UPDATE posts SET slug=title, updated_at=NULL")
                mistake = self.commit(f"UPDATE {wrong}")
                self.commit(f"INSERT INTO links VALUES(1, 1, 1); UPDATE users SET active={turn} WHERE id=2;"
                            f"UPDATE posts SET seen={turn} WHERE id=2")
                self.ask("undo", mistake, "-apply", "-skip-conflicts", code=3)
                self.assertEqual(self.select(texts), right)
                self.assertEqual(self.select("SELECT active, seen FROM users JOIN posts USING(id) WHERE id=2"),
                                 [(turn, turn)])

    def test_a_deletion_is_tried_undone_repeated_and_taken_back(self):
        self.begin(SHOP)
        mistake = self.commit("DELETE FROM orders")
        last = self.commit("ALTER TABLE orders ADD paid DEFAULT 0; INSERT INTO orders(note) VALUES('later')")
        wrong = self.dump()
        self.assertIn("orders: would put back 4 deleted rows\nno conflicts", self.ask("undo", mistake))
        self.assertEqual(self.txid(), last)
        undone = self.ask("undo", "-data", self.primary.data.name, mistake, "-apply")
        back = re.search("take it back: litefs (.*)", undone)[1]
        self.assertIn(f"undo -data {self.primary.data} app.db ", back)
        self.assertEqual(self.select("SELECT id, paid FROM orders"), [(n, 0) for n in range(1, 6)])
        self.assertEqual(self.select("SELECT sum(twice), (SELECT count(*) FROM audit) FROM items"), [(20, 5)])
        self.assertIn("nothing to change", self.ask("undo", mistake, "-apply"))
        self.primary.output(*back.split())
        self.assertEqual(self.dump(), wrong)

    def test_swapped_unique_values_return_and_one_that_was_taken_is_a_conflict(self):
        self.begin(SHOP)
        mistake = self.commit("UPDATE orders SET code=-code; UPDATE orders SET code=iif(id<3, 3-id, id+1)")
        self.commit("INSERT INTO orders(code) VALUES(3)")
        self.assertRegex(self.refused(mistake), "conflict: orders:3: .*UNIQUE")
        self.ask("undo", mistake, "-apply", "-skip-conflicts", code=3)
        self.assertEqual(self.select("SELECT code FROM orders ORDER BY id"), [(1,), (2,), (4,), (5,), (3,)])

    def test_no_flag_leaves_a_later_row_without_its_parent(self):
        self.begin(SHOP)
        mistake = self.commit("INSERT INTO orders(id) VALUES(9)")
        later = self.commit("INSERT INTO items VALUES(9)")
        self.assertIn("a missing row of orders", self.refused(mistake, "-skip-conflicts"))
        self.ask("undo", f"{mistake}..{later}", "-apply")
        self.assertEqual(self.select("SELECT max(id), max(of) FROM orders, items"), [(4, 4)])

    def test_autoincrement_gives_no_id_twice(self):
        self.begin(SHOP)
        for mistake, next_id in (("INSERT INTO orders(note) VALUES('wrong')", 6), ("DELETE FROM sqlite_sequence", 7),
                                 ("UPDATE sqlite_sequence SET seq=1", 8), ("DROP TABLE orders", 9)):
            self.undo_both_ways(self.commit(mistake))
            self.assertEqual(self.select("INSERT INTO orders(note) VALUES('next') RETURNING id"), [(next_id,)])
            self.commit("DELETE FROM orders WHERE note='next'")

    def test_a_row_that_vacuum_has_renumbered_is_not_taken_as_undone(self):
        self.begin("CREATE TABLE log(line); INSERT INTO log(rowid, line) VALUES(50, 'right')")
        mistake = self.commit("INSERT INTO log VALUES('wrong')")
        self.db.execute("VACUUM")
        self.assertRegex(self.refused(mistake), "log:51: transaction .* has renumbered")
        self.commit("ALTER TABLE log ADD note; UPDATE log SET note='kept' WHERE line='right'")
        mistake = self.commit("ALTER TABLE log DROP note")
        self.commit("INSERT INTO log VALUES('later')")
        for said in "put back its definition", "nothing to change":
            self.assertIn(said, self.ask("undo", mistake, "-apply"))

    def test_a_new_row_with_a_freed_id_is_not_changed_and_gets_no_children(self):
        self.begin("CREATE TABLE users(id INTEGER PRIMARY KEY, name, on_); INSERT INTO users VALUES(1, 'old', 0); "
                   "CREATE TABLE notes(of REFERENCES Users(ID) ON DELETE CASCADE); INSERT INTO notes VALUES(1)")
        update, deletion = self.commit("UPDATE users SET on_=1"), self.commit("DELETE FROM users")
        self.commit("INSERT INTO users VALUES(NULL, 'new', 1)")
        self.assertIn(f"users:1: transaction {deletion} has deleted it", self.refused(update))
        self.assertIn("parent users:1 is another row", self.ask("undo", deletion, "-apply", "-skip-conflicts", code=3))
        self.assertRegex(self.ask("undo", deletion, "-sql"), r"^(-- conflict: .*\n)+$")
        self.assertEqual(self.select("SELECT * FROM users, notes"), [])

    def test_a_dropped_table_returns_whole_and_other_changes_of_the_schema_are_refused(self):
        self.begin(SHOP + "; DELETE FROM orders WHERE id=4")
        whole = self.dump()
        mistake = self.commit("DROP TABLE orders")
        for _ in range(2):
            self.ask("undo", mistake, "-apply")
            self.assertEqual(self.dump(), whole)
        mistake = self.commit("ALTER TABLE items RENAME twice TO other; DELETE FROM audit")
        self.assertIn("items cannot be undone", self.refused(mistake))
        self.assertIn("audit: put back 4", self.ask("undo", mistake, "-apply", "-table", "audit"))
        mistake = self.commit("DELETE FROM audit")
        self.commit("ALTER TABLE audit RENAME TO old; CREATE TABLE audit(id)")
        self.assertIn("renamed to old", self.refused(mistake))

    def test_a_dropped_column_returns_with_its_definition_and_beside_later_writes(self):
        self.begin("""CREATE TABLE t(id INTEGER PRIMARY KEY AUTOINCREMENT, name,
                                     phone TEXT NOT NULL DEFAULT 0 CHECK(phone <> ''), mail); CREATE TABLE log(id);
            CREATE INDEX by_phone ON t(phone); CREATE INDEX by_name ON t(name); CREATE TABLE child(of REFERENCES t);
            CREATE TRIGGER added AFTER INSERT ON t BEGIN INSERT INTO log VALUES(new.id); END;
            INSERT INTO t VALUES(1, 'a', 11, 'm'), (2, 'b', 22, NULL), (3, 'c', 33, NULL); INSERT INTO child VALUES(1);
            DELETE FROM t WHERE id=3""")
        for drop, repair in (("DROP INDEX by_phone; ALTER TABLE t DROP phone", ""),
                             ("ALTER TABLE t DROP mail", "ALTER TABLE t ADD mail")):
            judge, mistake = self.copy(), self.commit(drop)
            later = "INSERT INTO t(name) VALUES('later'); UPDATE t SET name=name || '2'"
            judge.executescript(later)
            self.commit(f"{later}; {repair}")
            self.undo_both_ways(mistake)
            self.assertEqual(self.dump(), sorted(judge.iterdump()))
            self.assertIn("nothing to change", self.ask("undo", mistake, "-apply"))

    def test_a_later_edit_keeps_only_its_own_columns(self):
        for key in "PRIMARY KEY", "":
            self.url += "2"
            self.begin(f"CREATE TABLE t(k {key}, name, price, updated_at); "
                       f"{numbers(3)} INSERT INTO t SELECT i, 'old', 5, '2026-01-01' FROM n")
            mistake = self.commit("UPDATE t SET name='x', price=0, updated_at='2026-01-02'")
            self.commit("UPDATE t SET updated_at='2026-01-03' WHERE k<3")
            self.assertNotIn("its column", self.refused(mistake))
            self.commit("UPDATE t SET name='new' WHERE k=1")
            self.assertIn("has written its column name", self.refused(mistake))
            self.undo_both_ways(mistake, code=3)
            self.assertEqual(self.select("SELECT name, price, updated_at FROM t"),
                             [("new", 5, "2026-01-03"), ("old", 5, "2026-01-03"), ("old", 5, "2026-01-01")])

    def test_a_counter_moves_with_later_writes_and_is_never_guessed(self):
        self.begin(VOTES + POSTS + "; CREATE TABLE top(weight); INSERT INTO top VALUES(1)")
        mistake = self.commit("DELETE FROM vote")
        self.commit("INSERT INTO vote VALUES(3, 1, 2)")
        self.assertIn("both or none", self.refused(mistake, "-table", "vote"))
        for _ in range(2):
            self.undo_both_ways(mistake)
            self.assertEqual(self.select("SELECT votes FROM post"), [(4,), (0,)])
        self.commit("CREATE TRIGGER v4 AFTER INSERT ON vote BEGIN UPDATE top SET weight=max(weight, new.weight); END")
        for wrong, later, spoiled in (("DELETE FROM vote WHERE id=3", "UPDATE post SET votes=7", "post.votes"),
                                      ("INSERT INTO vote VALUES(3, 1, 9)", "INSERT INTO vote VALUES(4, 1, 5)", "top")):
            mistake = self.commit(wrong)
            self.commit(later)
            self.assertIn(f"would spoil {spoiled}", self.refused(mistake, "-skip-conflicts"))
            self.assertIn(f"would spoil {spoiled}", self.ask("undo", mistake, "-sql", code=1))
        mistake = self.commit("DROP TRIGGER v1; DROP TRIGGER v2; DROP TRIGGER v3; DROP TRIGGER v4; "
                              "ALTER TABLE vote DROP weight")
        self.commit("DELETE FROM vote WHERE id=1")
        self.assertIn("without its triggers", self.refused(mistake, "-skip-conflicts"))

    def test_a_script_that_meets_newer_rows_commits_nothing_in_a_shell_that_goes_on(self):
        self.begin(VOTES + POSTS)
        script = self.ask("undo", self.commit("DELETE FROM vote"), "-sql")
        for later in "INSERT INTO vote VALUES(2, 2, 1)", "DELETE FROM vote; UPDATE post SET votes=1":
            self.commit(later)
            before = self.dump()
            done = subprocess.run(["sqlite3", self.primary.mount / "app.db"], input=script, text=True,
                                  capture_output=True)
            self.assertIn("has changed since", done.stderr)
            self.assertEqual(self.dump(), before)

    def test_an_index_without_content_returns_only_if_it_was_not_written_since(self):
        self.begin(VOTES + search("bare", "fts5", ", content=''", BY_VALUES) + POSTS)
        mistake, query = self.commit("DELETE FROM post"), "SELECT rowid FROM bare('word')"
        self.assertEqual(self.select(query), [])
        self.db.executescript(self.ask("undo", mistake, "-sql"))
        self.assertEqual(self.select(query), [(1,), (2,)])
        self.commit("INSERT INTO post(title) VALUES('word')")
        self.assertIn("nothing to change", self.ask("undo", mistake, "-apply"))
        self.ask("undo", self.commit("UPDATE post SET title='wrong'"), "-apply", "-table", "post")
        self.assertEqual(self.select(query), [(1,), (2,), (3,)])
        mistake = self.commit("DELETE FROM post WHERE id=2")
        self.commit("INSERT INTO post(title) VALUES('word')")
        self.assertIn("bare cannot be undone", self.refused(mistake, "-table", "post"))

    def test_the_sql_serves_an_application_with_its_own_function_and_keeps_a_later_write(self):
        self.begin("CREATE TABLE t(k PRIMARY KEY, x); INSERT INTO t VALUES(1, 'a'), (2, 'b'), (3, 'c')")
        self.db.create_function("own", 1, str, deterministic=True)
        self.commit("CREATE INDEX by_own ON t(own(x))")
        mistake = self.commit("UPDATE t SET x='wrong'; UPDATE t SET k=4 WHERE k=3")
        self.commit("UPDATE t SET x='later' WHERE k=2")
        self.assertIn("-sql prints", self.refused(mistake))
        self.db.executescript(self.ask("undo", mistake, "-sql"))
        self.assertEqual(self.select("SELECT * FROM t ORDER BY k"), [(1, "a"), (2, "later"), (3, "c")])

    def test_a_held_lock_and_a_damaged_backup_change_nothing(self):
        self.begin(SHOP)
        mistake = self.commit("DELETE FROM orders")
        self.primary.output("backup", "sync")
        self.db.execute("BEGIN IMMEDIATE")
        self.assertIn("hold the database's lock", self.refused(mistake, "-wait", "50ms"))
        self.db.execute("ROLLBACK")
        self.primary.stop()
        for path in self.store.glob("*/*/*"):
            path.write_bytes(b"x" * path.stat().st_size)
        self.assertIn(str(self.store), self.ask("undo", mistake, code=1))

    def test_each_front_end_undoes_with_a_quorum_and_a_replica_refuses(self):
        nodes = self.cluster(3, "raft", start=False, durability={"level": "quorum", "timeout": "10m"})
        for node, way in zip(nodes, ("mount", "serve", "vfs")):
            self.back_up(node.use(way)).config["lease"]["raft"]["election-timeout"] = "10s"
        self.primary = start_all(nodes)[0]
        make_primary(self.primary)
        self.primary.write("app.db", WAL, CREATE, insert(1))
        self.primary.output("backup", "sync")
        self.primary.write("app.db", "DELETE FROM t")
        mistake = self.txid()
        self.assertIn("on the primary", nodes[1].litefs("undo", "app.db", mistake, "-apply").stderr)
        for self.primary, rows in zip(nodes, ([1], [], [1])):
            make_primary(self.primary)
            mistake = json.loads(self.ask("undo", mistake, "-apply", "-json"))["txid"]
            for node in nodes:
                node.until_rows(rows)

    def random_mistake(self, fresh):
        pick, below = self.dice.choice, self.dice.randrange
        some, keyed = f"%{2 + below(3)}={below(2)}", pick([*KEYED])
        return pick([f"UPDATE post SET price=-{fresh}, updated_at={10 ** 9 + fresh}",
                     f"UPDATE post SET title='w{below(3)} {fresh}' WHERE id{some}",
                     f"UPDATE post SET shown=1-shown WHERE id{some}", f"DELETE FROM post WHERE id{some}",
                     f"INSERT INTO post(id, title) VALUES({fresh + 10 ** 6}, 'w0')", f"DELETE FROM vote WHERE id{some}",
                     f"UPDATE vote SET weight=weight+1 WHERE id{some}",
                     f"INSERT INTO vote SELECT {fresh}, id, 1 FROM post LIMIT 1",
                     f"UPDATE OR IGNORE {keyed} SET k=k-{pick([1, 1000])} WHERE k{some}",
                     f"UPDATE {keyed} SET y=-{fresh}", f"DELETE FROM {keyed} WHERE k{some}",
                     f"DELETE FROM box WHERE id{some}", f"UPDATE box SET low=low-1 WHERE id{some}",
                     f"UPDATE box SET label=-{fresh} WHERE id{some}"])

    def random_write(self, fresh):
        """It changes one row that is there, so it means the same where the mistake never ran."""
        pick, keyed = self.dice.choice, self.dice.choice([*KEYED])
        post, vote, box, row = (pick(self.select(f"SELECT {column} FROM {name} ORDER BY 1") or [(0,)])[0] for
                                column, name in (("id", "post"), ("id", "vote"), ("id", "box"), ("x", keyed)))
        hidden = int(not self.select(f"SELECT 1 FROM post WHERE id={post} AND shown"))
        edit = f"UPDATE post SET updated_at={10 ** 9 + fresh},"
        return pick([f"{edit} title='w{fresh % 3} {fresh}' WHERE id={post}", f"{edit} price={fresh} WHERE id={post}",
                     f"{edit} shown={hidden} WHERE id={post}", f"DELETE FROM post WHERE id={post}",
                     f"INSERT INTO post(id, title) VALUES({fresh}, 'w1')", f"DELETE FROM vote WHERE id={vote}",
                     *[f"INSERT INTO vote SELECT {fresh}, id, 1 FROM post WHERE id={post}"] * 3,
                     f"UPDATE {keyed} SET y={fresh} WHERE x={row}", f"DELETE FROM {keyed} WHERE x={row}",
                     f"INSERT INTO {keyed} VALUES({fresh}, {fresh}, 0)", f"INSERT INTO box VALUES({fresh}, 0.1, 9, 0)",
                     f"UPDATE box SET high={fresh}, label={fresh} WHERE id={box}"])

    def assert_consistent(self):
        self.assertEqual(self.select("SELECT * FROM post WHERE votes <> (SELECT total(weight) FROM vote "
                                     "WHERE post=post.id)") + self.select("PRAGMA foreign_key_check"), [])
        self.assertEqual(self.select("SELECT rtreecheck('box')"), [("ok",)])
        for name, word in itertools.product(SEARCHES, ("w0", "w1", "w2")):
            self.assertEqual(self.select(f"SELECT rowid FROM {name} WHERE {name} MATCH '{word}' ORDER BY 1"),
                             self.select(f"SELECT id FROM post WHERE title LIKE '{word}%' AND "
                                         f"(shown OR {name[:4] != 'part'})"), name)

    def test_random_mistakes_end_as_if_only_the_writes_between_them_had_run(self):
        self.begin(BLOG)
        fresh = itertools.count(1000)
        for _ in range(ROUNDS):
            self.commit(f"""DELETE FROM post; DELETE FROM box;
                {numbers(6)} INSERT INTO post(id, title, shown) SELECT i, 'w' || (i%3), i>2 FROM n;
                {numbers(12)} INSERT INTO vote SELECT i, 1+i%6, 1 FROM n;
                {numbers(120)} INSERT INTO box SELECT i, i/7.0, i+1, i FROM n;""" + "".join(
                f"DELETE FROM {name}; {numbers(6)} INSERT INTO {name} SELECT i+i/3, i, 0 FROM n;" for name in KEYED))
            judge, mistakes, story = self.copy(), [], []
            for _ in range(self.dice.choice([1, 1, 2])):
                story.append(";".join(self.random_mistake(next(fresh)) for _ in range(2)))
                mistakes.append(self.commit(story[-1] + "; UPDATE clock SET n=n+1"))
                for _ in range(4):
                    story.append(self.random_write(next(fresh)))
                    if self.db.execute(story[-1]).rowcount:
                        judge.execute(story[-1])
            copy, wrong = self.copy(), content_of(self.db)
            script = self.primary.litefs("undo", "app.db", *mistakes, "-sql")
            copy.executescript(script.stdout)
            done = self.primary.litefs("undo", "app.db", *mistakes, "-apply", "-skip-conflicts", "-json")
            with self.subTest(story=story, said=done.stdout + done.stderr):
                whys = [each["why"] for each in json.loads(done.stdout)["conflicts"]]
                self.assertEqual(script.returncode, done.returncode % 3)
                self.assertEqual(content_of(copy), content_of(self.db))
                self.assert_consistent()
                if done.returncode == 1:
                    self.assertEqual(content_of(self.db), wrong)
                elif all(re.search("its column|may (be|have been) another row", why) for why in whys):
                    self.assertEqual(content_of(self.db), content_of(judge))
                for name in KEYED if done.returncode != 1 else ():
                    now, right = ([x for x, in db.execute(f"SELECT x FROM {name}")] for db in (self.db, judge))
                    self.assertEqual(sorted(now), sorted({*now} & {*right}), "doubled or revived")
                    self.assertLessEqual({row[1] for row in wrong[f"SELECT * FROM {name}"]}, {*now}, "lost")
                if done.returncode == 0:
                    self.assertIn("nothing to change", self.ask("undo", *mistakes, "-apply"))


main()
