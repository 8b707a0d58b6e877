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


def has_met(old, new, states):
    """Whether a later transaction has written a row, in a column that the mistake has changed. A state is its rowid
    and its columns."""
    return any(not (old and new and one and other and one[0] == other[0])
               or any(a != b and c != d for a, b, c, d in zip(old, new, one[1:], other[1:]))
               for one, other in itertools.pairwise(states) if one != other)


def columns_of(state):
    return {key: row[1:] for key, row in state.items()}


def tied_keys(before, after, table):
    """Sets of keys between which the mistake may have moved rows, as changed_keys.h says. Only t1 hides its rowid."""
    mark = slice(1) if table == "t1" else slice(2, None)
    old, new = ({key: row[mark] for key, row in one.items() if key[0] == table
                 and all(row[part] != other.get(key, ())[part] for part in (mark, slice(1, None)))}
                for one, other in ((before, after), (after, before)))
    deleted, inserted = old.keys() - new.keys(), new.keys() - old.keys()
    if table != "t1" and not (deleted and inserted):
        return []
    moves = {a: b for a in old for b in new if old[a] == new[b] and [*old.values(), *new.values()].count(old[a]) == 2}
    ends = deleted
    for _ in moves:
        ends = {moves.get(key, key) for key in ends}
    rest = (old.keys() - moves.keys()) | (new.keys() - moves.values())
    return [*map(set, moves.items()), *[rest] * (len(old) == len(new) and ends != inserted)]


def undone(skips, first, *later):
    """The model, on rows by their keys: the rows after an undo, and the keys that are in conflict."""
    before, after, now = map(columns_of, (first, later[0], later[-1]))
    rows, conflicts = dict(now), set()
    for key in {*before, *after}:
        old, new, live = before.get(key), after.get(key), now.get(key)
        if old == new or live == old:
            continue
        if live == new:
            rows[key] = old
        elif old and new and live and all(a == b or c in (a, b) for a, b, c in zip(old, new, live)):
            rows[key] = tuple(c if a == b else a for a, b, c in zip(old, new, live))
        else:
            conflicts.add(key)
        if rows.get(key) != live and has_met(old, new, [state.get(key) for state in later]):
            rows[key] = live
            conflicts.add(key)
    ties, stuck = [keys for n in range(3) for keys in tied_keys(first, later[0], f"t{n}")] * skips, set(conflicts)
    for _ in ties:
        stuck.update(*(keys for keys in ties if keys & stuck))
    conflicts |= {key for key in stuck if rows.get(key) != now.get(key)}
    rows |= {key: now.get(key) for key in conflicts}
    return {key: row for key, row in rows.items() if row}, conflicts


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
        kinds = {"a": "(k INTEGER PRIMARY KEY, x)", "b": "(k PRIMARY KEY, x)", "c": "(k PRIMARY KEY, x) WITHOUT ROWID"}
        self.begin(";".join(f"CREATE TABLE {name}{kind}" for name, kind in kinds.items()))

        def on_all(script):
            return self.commit(";".join(script.replace("@", name) for name in kinds))

        for change, later, rows in (
                ("k=k+10", "INSERT INTO @ VALUES(1, 'n'); UPDATE @ SET x='l' WHERE k=12", "1n 3r 11p 12l"),
                ("k=k-1", "UPDATE @ SET x='l' WHERE k=1", "0p 1l 2r"),
                ("k=11, x='w' WHERE k=1", "INSERT INTO @ VALUES(1, 'n')", "1n 2q 3r 11w")):
            on_all("DELETE FROM @; INSERT INTO @ VALUES(1, 'p'), (2, 'q'), (3, 'r')")
            mistake = on_all(f"UPDATE @ SET {change}")
            on_all(later)
            script = self.ask("undo", mistake, "-sql")
            with contextlib.closing(sqlite3.connect(":memory:")) as copy:
                self.db.backup(copy)
                copy.executescript(script)
                said = self.ask("undo", mistake, "-apply", "-skip-conflicts", code=3)
                for db, name in itertools.product((self.db, copy), kinds):
                    self.assertEqual(" ".join(f"{k}{x}" for k, x in db.execute(f"SELECT * FROM {name} ORDER BY k")),
                                     rows, said + script)

    def test_a_deletion_is_tried_undone_repeated_and_taken_back(self):
        self.begin(SHOP)
        mistake = self.commit("DELETE FROM orders")
        last = self.commit("ALTER TABLE orders ADD paid DEFAULT 0; INSERT INTO orders(note) VALUES('later')")
        wrong = self.dump()
        self.assertIn("orders: would put back 4 deleted rows\nno conflicts", self.ask("undo", mistake))
        self.assertEqual(self.txid(), last)
        back = re.search("take it back: litefs (.*)", self.ask("undo", mistake, "-apply"))[1]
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

    def test_a_new_row_with_a_freed_id_is_not_changed_and_gets_no_children(self):
        self.begin("CREATE TABLE users(id INTEGER PRIMARY KEY, name, on_); INSERT INTO users VALUES(1, 'old', 0); "
                   "CREATE TABLE notes(of REFERENCES Users(ID) ON DELETE CASCADE); INSERT INTO notes VALUES(1)")
        update, deletion = self.commit("UPDATE users SET on_=1"), self.commit("DELETE FROM users")
        later = self.commit("INSERT INTO users VALUES(NULL, 'new', 1)")
        self.assertIn(f"users:1: transaction {later} has written it", self.refused(update))
        self.assertIn("parent users:1 is another row", self.ask("undo", deletion, "-apply", "-skip-conflicts", code=3))
        self.db.executescript(self.ask("undo", deletion, "-sql"))
        self.assertEqual(self.txid(), later)

    def test_a_dropped_table_returns_whole_and_other_changes_of_the_schema_are_refused(self):
        self.begin(SHOP + "; DELETE FROM orders WHERE id=4")
        whole = self.dump()
        mistake = self.commit("DROP TABLE orders")
        for _ in range(2):
            self.ask("undo", mistake, "-apply")
            self.assertEqual(self.dump(), whole)
        mistake = self.commit("ALTER TABLE items DROP twice; DELETE FROM audit")
        self.assertIn("items cannot be undone", self.refused(mistake))
        self.assertIn("audit: put back 4", self.ask("undo", mistake, "-apply", "-table", "audit"))
        mistake = self.commit("DELETE FROM audit")
        self.commit("ALTER TABLE audit RENAME TO old; CREATE TABLE audit(id)")
        self.assertIn("renamed to old", self.refused(mistake))

    def test_search_indexes_are_rebuilt_or_refused(self):
        self.begin(SHOP + """; CREATE VIRTUAL TABLE own USING fts5(x); INSERT INTO own VALUES('old word');
            CREATE VIRTUAL TABLE outer_ USING fts5(note, content='orders');
            INSERT INTO outer_(outer_) VALUES('rebuild');
            CREATE VIRTUAL TABLE bare USING fts5(x, content=''); CREATE VIRTUAL TABLE box USING rtree(id, a, b)""")
        mistake = self.commit("DELETE FROM own; DELETE FROM outer_; DELETE FROM orders")
        self.commit("INSERT INTO own(rowid, x) VALUES(2, 'new word')")
        self.ask("undo", mistake, "-apply", "-table", "orders", "-table", "own")
        self.assertEqual(self.select("SELECT count(*) FROM own('word') UNION ALL SELECT count(*) FROM outer_('note')"),
                         [(2,), (4,)])
        self.assertIn("without its content", self.refused(self.commit("INSERT INTO bare VALUES('x')")))
        self.assertIn("box cannot be undone", self.refused(self.commit("INSERT INTO box VALUES(1, 2, 3)")))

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

    def test_a_mistake_between_random_transactions_is_undone_as_the_model_says(self):
        self.begin("CREATE TABLE t0(k INTEGER PRIMARY KEY, a, b); CREATE TABLE t1(k TEXT PRIMARY KEY, a, b); "
                   "CREATE TABLE t2(k PRIMARY KEY, a, b) WITHOUT ROWID; CREATE TABLE clock AS SELECT 0 AS n")
        below = self.dice.randrange

        def rows():
            return {(f"t{n}", str(row[1])): row for n, rowid in enumerate(["rowid", "rowid", 0])
                    for row in self.select(f"SELECT {rowid}, * FROM t{n}")}

        def writes():
            for table in (f"t{below(3)}" for _ in range(4)):
                yield self.dice.choice([f"{numbers(5)} REPLACE INTO {table} SELECT i+{below(15)}, {below(3)}, 0 FROM n",
                                        f"UPDATE {table} SET {'ab'[below(2)]}={below(3)} WHERE k%3={below(3)}",
                                        f"UPDATE OR IGNORE {table} SET k=k-{below(3)} WHERE k/3={below(6)}",
                                        f"DELETE FROM {table} WHERE k%5={below(5)}"])

        for _ in range(ROUNDS):
            before, mistake, after = rows(), self.commit(";".join([*writes(), "UPDATE clock SET n=n+1"])), rows()
            later = [self.db.execute(each) and rows() for each in (*writes(), "" if below(4) else "VACUUM")]
            now, skips = columns_of(later[-1]), below(2)
            wanted, conflicts = undone(skips, before, after, *later)
            done = self.primary.litefs("undo", "app.db", mistake, "-apply", "-json", *["-skip-conflicts"] * skips)
            self.assertEqual(done.returncode, 0 if not conflicts else 3 if skips else 1, done.stderr)
            self.assertEqual({(each["table"], each["key"]) for each in json.loads(done.stdout)["conflicts"]}, conflicts)
            self.assertEqual(columns_of(rows()), wanted if skips or not conflicts else now)


main()
