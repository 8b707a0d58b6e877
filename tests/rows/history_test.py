"""`litefs history` and `litefs diff`. sqldiff judges the SQL."""

import contextlib
import os
import sqlite3
import struct
import subprocess

from past_case import ROUNDS, PastCase, numbers
from support.backed_up import sync
from support.case import main

TABLES = ["(k INTEGER PRIMARY KEY AUTOINCREMENT, a, b UNIQUE)", "(k TEXT PRIMARY KEY, a, b)", "(k, a, b)",
          "(a, b UNIQUE, k PRIMARY KEY) WITHOUT ROWID", "(k, a, s AS (k+1) STORED, b -- a comment\n)"]


class History(PastCase):
    def test_a_replica_lists_the_commits_that_it_shows(self):
        primary, replica = self.backed_up_cluster(2, interval="3s")
        primary.sql("app.db", "PRAGMA journal_mode=WAL", "CREATE TABLE t(x)")
        sync(primary)
        primary.sql("app.db", "INSERT INTO t VALUES(1)")
        position = primary.output("position", "app.db")
        replica.output("wait", "app.db", position, "-timeout", "10m")
        listed = replica.litefs("history", "app.db", "-json")
        self.assertTrue(position in listed.stdout or "lacks the last commits" in listed.stderr, listed)

    def test_transactions_are_listed_by_table_row_txid_and_time(self):
        first = self.begin("CREATE TABLE orders(id INTEGER PRIMARY KEY, paid); "
                           "CREATE TABLE items(of REFERENCES orders ON DELETE CASCADE)")
        self.commit(numbers(9) + "INSERT INTO orders SELECT i, 0 FROM n")
        self.commit("INSERT INTO items SELECT id FROM orders")
        paid = self.commit("UPDATE orders SET paid=1 WHERE id=7")
        self.commit("DELETE FROM orders WHERE id>4")
        self.commit("DROP TABLE items; CREATE INDEX by_paid ON orders(paid)")

        def changes(*words):
            return [line.split(None, 2)[2] for line in self.ask("history", "-since", first, *words).splitlines()[1:]]

        self.assertEqual(changes(), ["orders +9", "items +9", "orders ~1", "items -5, orders -5",
                                     "items dropped -4, orders altered"])
        self.assertEqual(changes("-table", "Orders", "-until", paid), ["orders +9", "orders ~1"])
        self.assertEqual(changes("-row", "orders:7"),
                         ["inserted id=7, paid=0", "updated paid=0 -> 1", "deleted id=7, paid=1"])
        every = self.lines("history")
        middle = every[-3]["time"]
        self.assertEqual(self.lines("history", "-until", middle) + self.lines("history", "-since", middle), every)
        self.assertIn("no table order ", self.ask("history", "-table", "order", code=1))
        self.assertIn("does not have transaction", self.ask("history", "-until", "fff", code=1))
        self.assertIn("behind the range", self.ask("history", "-since", "fff", code=1))
        self.assertEqual(self.lines("history", "-since", "1000000000"), every)
        self.assertIn("write '1d ago'", self.ask("history", "-since", "1d", code=1))
        file = self.primary.mount / "app.db"
        for path in file, os.path.relpath(file, self.primary.directory):
            self.assertEqual(self.primary.output("history", path, "-json").count("position"), len(every))
        self.assertIn("not in the node's directory", self.primary.litefs("history", self.top / "app.db").stderr)
        self.primary.stop()
        self.assertEqual(self.lines("history", "-from", self.url), every)

    def test_values_and_names_stay_what_they_are(self):
        name = '"a""; DROP TABLE t; --"'
        first = self.begin(f"CREATE TABLE {name}(x)")
        values = [None, -2 ** 63, 1.0, "'); --\0\x1b\x9b\ufffdff" + "\n" * 2000, b"\xff", float("inf")]
        self.db.executemany(f"INSERT INTO {name} VALUES(?)", zip(values))
        self.commit(f"INSERT INTO {name} VALUES(CAST(x'ff' AS TEXT))")
        self.assertEqual(repr([line["after"]["x"] for line in self.lines("diff", "-since", first)[:-1]]),
                         repr([*values[:4], {"blob": "ff"}, {"real": "Infinity"}, {"text": "ff"}]))
        reals = [struct.unpack("d", self.dice.randbytes(8))[0] for _ in range(300)]
        self.db.executemany(f"INSERT INTO {name} VALUES(?)", zip(reals + [self.dice.random() for _ in range(300)]))
        script = self.ask("diff", "-since", first, "-sql")
        self.assertNotRegex(script, "[\0\x1b\x9b]")
        copy = sqlite3.connect(":memory:")
        copy.executescript(f"CREATE TABLE {name}(x); {script}")
        copy.text_factory = self.db.text_factory = bytes
        self.assertEqual(copy.execute(f"SELECT x, typeof(x) FROM {name}").fetchall(),
                         self.select(f"SELECT x, typeof(x) FROM {name}"))

    def random_statement(self):
        pick, below = self.dice.choice, self.dice.randrange
        table = f"t{below(3)}"
        value = pick(["NULL", "k/7.0", "'it''s'", f"zeroblob({below(9000)})"])
        if below(5):
            return pick([f"{numbers(20)} REPLACE INTO {table}(k, b) SELECT i*{below(4)}, i+{below(9)} FROM n",
                         f"UPDATE {table} SET a={value} WHERE k%3={below(3)}",
                         f"UPDATE {table} SET b=-b; UPDATE {table} SET b=30+b",
                         f"DELETE FROM {table} WHERE k%4={below(4)}"])
        return pick([f"DROP TABLE IF EXISTS {table}; CREATE TABLE {table}{pick(TABLES)}", "VACUUM",
                     f"DROP TABLE IF EXISTS {table}; CREATE VIRTUAL TABLE {table} USING fts5(k, a, b)",
                     f"ALTER TABLE {table} ADD c DEFAULT 5", f"CREATE INDEX i{below(3)} ON {table}(a)",
                     f"DROP VIEW IF EXISTS v; CREATE VIEW v AS SELECT {below(9)}", f"PRAGMA user_version={below(9)}",
                     f"CREATE TRIGGER g{below(3)} AFTER DELETE ON {table} BEGIN INSERT INTO log(a) VALUES(1); END"])

    def test_the_sql_turns_one_state_into_the_other(self):
        # SQL cannot drop an empty sqlite_sequence, as VACUUM does, so `log` keeps it in use.
        self.begin(f"CREATE TABLE log{TABLES[0]}" + "".join(f"; CREATE TABLE t{n}{TABLES[n]}" for n in range(3)))
        states, work = [], self.top / "work.db"
        for number in range(min(2 * ROUNDS, 400)):
            with contextlib.suppress(sqlite3.Error):
                self.db.executescript(self.random_statement())
            states.append((self.txid(), self.top / f"state{number}.db"))
            states[-1][1].write_bytes(self.db.serialize())
        for _ in range(ROUNDS):
            (since, first), (until, second) = sorted(self.dice.sample(states, 2), key=states.index)
            work.write_bytes(first.read_bytes())
            with contextlib.closing(sqlite3.connect(work)) as db:
                db.executescript(self.ask("diff", "-since", since, "-until", until, "-sql"))
                db.execute("ATTACH ? AS second", [str(second)])
                for query in "SELECT name, sql FROM %s.sqlite_schema", "PRAGMA %s.user_version":
                    self.assertEqual(set(db.execute(query % "main")), set(db.execute(query % "second")))
            self.assertEqual(subprocess.check_output(["sqldiff", work, second], text=True), "", (since, until))

    def test_a_large_transaction_a_deletion_and_a_new_database_are_followed_in_s3(self):
        self.use_s3()
        first = self.begin("CREATE TABLE t(x)")
        self.commit(numbers(3000) + "INSERT INTO t SELECT randomblob(4000) FROM n")
        self.db.close()
        self.primary.output("backup", "sync")
        self.primary.output("delete", "app.db")
        self.primary.output("backup", "sync")
        other = self.plain_file("PRAGMA page_size=1024", "CREATE TABLE t(x)", "INSERT INTO t VALUES(1)")
        self.primary.output("import", other, "app.db")
        self.assertRegex(self.ask("history", "-since", first), r"(?s)t \+3000\n.* t dropped -3000\n.* t created \+1\n")
        self.assertEqual(self.ask("diff", "-since", first), "t +1\n")

    def test_what_a_failover_has_undone_is_shown_by_its_checksum_and_cannot_be_undone(self):
        old, new = [self.back_up(node).start() for node in self.cluster(2, start=False)]
        self.primary = old
        old.write("app.db", "PRAGMA journal_mode=WAL", "CREATE TABLE lost(x)", "CREATE TABLE kept(x)")
        old.output("sync")
        old.output("backup", "sync")
        fork = self.txid()
        new.reach(old, "app.db")
        new.stop()
        old.write("app.db", "INSERT INTO lost VALUES(1)")
        lost = self.lines("history")[-1]["position"]
        old.stop()
        self.primary = new.start()
        new.output("promote", "-force")
        new.write("app.db", "INSERT INTO kept VALUES(1)")
        self.assertEqual(self.ask("diff", "-since", fork), "kept +1\n")
        self.assertEqual(self.ask("diff", "-since", fork, "-until", lost), "lost +1\n")
        self.assertIn("two meanings", self.ask("undo", lost[:16], code=1))
        self.assertIn("a failover has undone", self.ask("undo", lost, "-apply", code=1))
        self.ask("undo", self.lines("history")[-1]["position"], "-apply")
        self.assertEqual(new.sql("app.db", "SELECT * FROM kept"), [])


main()
