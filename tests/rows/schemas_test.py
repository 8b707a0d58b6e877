"""Recovery, history and the feed, with schemas that only the application understands.

The application is conda-forge's Python, which has a recent SQLite. LITEFS_CONDA_PYTHON may name it.
"""

import subprocess

from past_case import PastCase
from support.case import main
from support.conda import conda_runtime
from support.node import until

PYTHON = conda_runtime("python", "LITEFS_CONDA_PYTHON")
# With writable_schema it can go on beside a definition that no SQLite parses yet.
APPLICATION = """
import sqlite3, sys
db = sqlite3.connect(sys.argv[1], timeout=3600, isolation_level=None)
db.create_collation("by_length", lambda a, b: len(a) - len(b))
db.create_function("own", 1, str, deterministic=True)
db.create_function("lower", 1, str.upper, deterministic=True)
db.create_collation("RTRIM", lambda a, b: len(a) - len(b))
db.executescript(f"PRAGMA writable_schema=ON; PRAGMA journal_mode=WAL; BEGIN; {sys.argv[2]}; COMMIT")
print(*(row[0] for row in db.execute(sys.argv[3])))
"""
TABLE = "CREATE TABLE t(id INTEGER PRIMARY KEY, x); INSERT INTO t VALUES(1, 'aa'), (2, 'b');"
NEWER = """CREATE VIEW v AS SELECT group_concat(x ORDER BY x) FROM t;
    CREATE TABLE checked(x CHECK(json_valid(x, 5))); INSERT INTO checked VALUES('{}');
    CREATE TABLE large(k PRIMARY KEY, n DEFAULT 1_000) WITHOUT ROWID; INSERT INTO large(k) VALUES(1);"""
COLLATED = "CREATE INDEX i ON t(x COLLATE by_length);"
COMPUTED = "CREATE TABLE c(x CHECK(own(x)), y AS (own(x)) NOT NULL UNIQUE); INSERT INTO c VALUES(1);"
TOKENIZED = """CREATE VIRTUAL TABLE f USING fts5(x, tokenize=ascii); INSERT INTO f VALUES('word');
    UPDATE sqlite_schema SET sql = replace(sql, 'ascii', 'own');"""


def from_the_future(name):
    """Gives a definition a syntax that this program cannot parse, whichever SQLite it has."""
    return f"UPDATE sqlite_schema SET sql = replace(sql, '(x', '(x FROM TOMORROW') WHERE name = '{name}';"


class SchemaCase(PastCase):
    way = "serve"

    def setUp(self):
        super().setUp()
        self.primary = self.backed_up_node().configure(changes={"databases": ["app.db"]}).start()

    def application(self, script, query="SELECT x FROM t ORDER BY id"):
        words = [PYTHON, "-c", APPLICATION, self.primary.mount / "app.db", script, query]
        return subprocess.run(words, stdout=subprocess.PIPE, text=True, check=True).stdout.split()

    def commit(self, script):
        self.application(script, "SELECT 1")
        self.primary.output("backup", "sync")
        return self.txid()


class Recovery(SchemaCase):
    def check_each_way_back(self, schema, flags=("-keep",)):
        node, copy = self.primary, self.top / "copy.db"
        good = self.commit(TABLE + schema)
        node.output("restore", "-integrity-check", "full", "app.db", copy)
        self.commit("DELETE FROM t")
        self.assertNotIn("litefs:", node.litefs("restore", "-txid", good, "-into-cluster", "app.db").stderr)
        node.output("delete", "app.db")
        self.assertNotIn("litefs:", node.litefs("undelete", "app.db").stderr)
        self.assertEqual(self.application("DELETE FROM t WHERE id = 1"), ["b"])
        imported = node.litefs("import", *flags, copy, "app.db")
        self.assertEqual(self.application(""), ["aa", "b"], imported.stderr)
        node.output("kept", "restore", node.json("/kept")["kept"][-1]["id"])
        self.assertEqual(self.application(""), ["b"])
        self.assertEqual(self.application("", "PRAGMA integrity_check"), ["ok"])
        whole = copy.read_bytes()
        for damaged in whole[:-4096], whole[:100] + b"x" + whole[101:], whole[:4099] + b"\1" + whole[4100:]:
            copy.write_bytes(damaged)
            self.assertIn("is damaged", node.litefs("import", copy, "app.db").stderr)
        return imported.stderr

    def test_the_syntax_of_a_newer_sqlite(self):
        self.check_each_way_back(NEWER)

    def test_a_view_that_cannot_be_parsed(self):
        warning = self.check_each_way_back("CREATE VIEW v AS SELECT (x) FROM t;" + from_the_future("v"), flags=())
        self.assertRegex(warning, "checked only in part .*cannot parse")

    def test_a_collation_of_the_application(self):
        self.assertRegex(self.check_each_way_back(COLLATED), "checked only in part .*by_length")

    def test_a_function_of_the_application(self):
        self.assertRegex(self.check_each_way_back(COMPUTED), "checked only in part .*own")

    def test_built_ins_that_the_application_has_replaced(self):
        node, copy = self.primary, self.top / "copy.db"
        self.commit(TABLE + "CREATE INDEX i ON t(lower(x)); CREATE INDEX j ON t(x COLLATE RTRIM)")
        node.output("restore", "app.db", copy)
        self.commit("DELETE FROM t WHERE id = 1")
        self.assertRegex(node.litefs("import", copy, "app.db").stderr, "checked only in part .*missing from index")
        self.assertEqual(self.application(""), ["aa", "b"])
        node.output("kept", "restore", node.json("/kept")["kept"][-1]["id"])
        self.assertEqual(self.application(""), ["b"])

    def test_a_tokenizer_of_the_application(self):
        self.commit(TABLE + TOKENIZED)
        self.primary.output("restore", "-integrity-check", "full", "app.db", self.top / "copy.db")

    def test_a_schema_that_no_sqlite_writes_is_damaged(self):
        last = self.commit(TABLE)
        faults = ("rootpage = 99", "name = 'other'", "sql = NULL", "sql = substr(sql, 1, 16)",
                  "name = 't', tbl_name = 't', sql = 'CREATE TABLE t(x)'")
        for number, fault in enumerate(faults):
            file = self.top / f"{number}.db"
            script = f"{TABLE} CREATE TABLE u(x); UPDATE sqlite_schema SET {fault} WHERE name = 'u'"
            subprocess.run([PYTHON, "-c", APPLICATION, file, script, ""], stdout=subprocess.DEVNULL, check=True)
            self.assertIn("is damaged", self.primary.litefs("import", file, "app.db").stderr, fault)
        self.assertEqual(self.txid(), last)

    def test_a_deleted_state_that_has_lost_its_checksum_is_checked(self):
        self.commit(TABLE)
        self.primary.output("delete", "app.db")
        path = until(lambda: self.primary.json("/kept")["kept"])[0]["path"]
        self.assertEqual(self.rows_in(path), ["aa", "b"])  # the close merges a WAL that lies beside it
        with open(path, "r+b") as image:
            image.seek(4096)
            image.write(b"x")
        self.assertIn("is damaged", self.ask("undelete", code=1))


class Rows(SchemaCase):
    def change_unparsed(self, statement):
        """Writes to the table u, as the SQLite that knows its syntax would."""
        return self.commit("UPDATE sqlite_schema SET sql = replace(sql, ' FROM TOMORROW', '');"
                           "PRAGMA writable_schema=RESET; PRAGMA writable_schema=ON;"
                           f"{statement}; {from_the_future('u')}")

    def test_an_unreadable_table_fails_alone(self):
        self.commit(TABLE + "CREATE TABLE u(x PRIMARY KEY) WITHOUT ROWID;" + from_the_future("u"))
        since = ("-no-follow", "-since", self.primary.output("position", "app.db"))
        self.assertIn('"aa"', self.ask("changes", "-snapshot", "-no-follow", "-table", "t"))
        self.assertIn("the table u cannot be read", self.ask("changes", "-snapshot", "-no-follow", code=1))
        self.ask("undo", self.commit("DELETE FROM t"), "-apply")
        self.assertEqual(self.ask("changes", *since).count('"insert"'), 2)
        before = self.txid()
        both = self.change_unparsed("DELETE FROM t; INSERT INTO u VALUES(1)")
        self.assertIn("t -2, u (unreadable)", self.ask("history"))
        self.assertTrue(self.lines("history")[-1]["tables"][1]["unreadable"])
        for words in ("undo", both, "-apply"), ("diff", "-since", before, "-sql"), ("changes", *since):
            self.assertIn("the table u cannot be read", self.ask(*words, code=1))
        self.ask("undo", both, "-apply", "-table", "t")
        self.assertEqual(self.application(""), ["aa", "b"])
        self.assertEqual(self.ask("changes", *since, "-table", "t").count('"insert"'), 4)
        until(lambda: "the feed of app.db lacks a table" in self.primary.litefs("status").stdout)
        self.primary.stop()
        self.primary.configure(changes={"exclude-tables": "u"}).start()
        self.assertEqual(self.ask("changes", *since).count('"insert"'), 4)

    def test_an_undo_works_beside_newer_syntax(self):
        self.commit(TABLE + NEWER + """CREATE TABLE w(k PRIMARY KEY, x UNIQUE) WITHOUT ROWID; CREATE INDEX i ON w(x, k);
                    INSERT INTO w VALUES(1, 2)""")
        self.ask("undo", self.commit("DELETE FROM w; DROP TABLE t; CREATE TEMP TABLE t(id, x)"), "-apply")
        self.assertEqual(self.application("", "SELECT * FROM v UNION ALL SELECT x FROM w"), ["aa,b", "2"])
        self.assertEqual(self.application("", "PRAGMA integrity_check"), ["ok"])

    def test_a_virtual_table_of_a_module_that_litefs_may_lack_returns(self):
        self.commit(TABLE + """CREATE VIRTUAL TABLE g USING geopoly(x);
                    INSERT INTO g VALUES(geopoly_regular(0, 0, 1, 5), 7)""")
        self.ask("undo", self.commit("DELETE FROM g"), "-apply")
        self.assertEqual(self.application("", "SELECT x FROM g WHERE geopoly_within(_shape, geopoly_regular(0,0,9,4))"),
                         ["7"])

    def test_an_undo_passes_over_no_unparsed_index_or_foreign_key(self):
        self.commit(TABLE + """CREATE TABLE indexed_rows(x); CREATE INDEX i ON indexed_rows(x);
                    CREATE TABLE u(x PRIMARY KEY REFERENCES t); CREATE TABLE child(x REFERENCES u)""")
        mistake = self.commit("".join(f"INSERT INTO {name}(x) VALUES(3);" for name in ("t", "indexed_rows", "child")))
        last = self.commit(from_the_future("i") + from_the_future("u"))
        for table, why in ("indexed_rows", r"\(i\)"), ("t", "u, which may refer"), ("child", "its parent u"):
            self.assertRegex(self.ask("undo", mistake, "-apply", "-table", table, code=1), f"{why}.*-sql prints")
            self.assertIn("DELETE", self.ask("undo", mistake, "-sql", "-table", table))
        self.assertEqual(self.txid(), last)


class ComputedValues(SchemaCase):
    """The application's lower() gives capitals. So it differs from ours, as functions do between releases."""

    INDEXED = TABLE + "CREATE INDEX i ON t(lower(x));"
    STORED = """CREATE TABLE t(id INTEGER PRIMARY KEY AUTOINCREMENT, x, y AS (lower(x)) STORED, z);
        INSERT INTO t(x) VALUES('aa'), ('b');"""

    def assert_only_the_script_undoes(self, mistake, why, query="SELECT x FROM t ORDER BY id", rows=("aa", "b")):
        last = self.txid()
        for flags in (), ("-apply",):
            self.assertRegex(self.ask("undo", mistake, *flags, code=1), f"{why}.*-sql prints")
        self.assertEqual(self.txid(), last)
        self.application("COMMIT;" + self.ask("undo", mistake, "-sql") + "BEGIN")
        self.assertEqual(self.application("", query), list(rows))
        self.assertEqual(self.application("", "PRAGMA integrity_check"), ["ok"])

    def test_an_index_on_an_expression(self):
        self.commit(self.INDEXED)
        for mistake in "DELETE FROM t", "UPDATE t SET x = x || 'c'", "INSERT INTO t(x) VALUES('c')", "DROP TABLE t":
            self.assert_only_the_script_undoes(self.commit(mistake), "its index i diff")

    def test_a_partial_index(self):
        self.commit(TABLE)
        for sign in "<>", "=":  # the application's index has more rows than ours would, and fewer
            self.commit(f"DROP INDEX IF EXISTS i; CREATE INDEX i ON t(x) WHERE lower(x) {sign} x")
            self.assert_only_the_script_undoes(self.commit("DELETE FROM t"), "its index i diff")

    def test_a_partial_index_of_many_pages_is_compared_whatever_its_spelling(self):
        self.commit("""CREATE TABLE t(id PRIMARY KEY, x, "where") WITHOUT ROWID;
                    INSERT INTO t WITH RECURSIVE n(i) AS (SELECT 1 UNION SELECT i + 1 FROM n LIMIT 3000)
                      SELECT i, i || '', i % 3 FROM n;
                    CREATE INDEX i ON t("where", x || ') where 0') /* ) where 0 */WHERE"where" AND lower(t.x) = x
                    -- a comment
                    """)
        self.ask("undo", self.commit("DELETE FROM t"), "-apply")
        self.commit("CREATE INDEX j ON t(x) WHERE lower(x) <> x; INSERT INTO t VALUES(0, 'a', 0)")
        mistake = self.commit("DELETE FROM t WHERE id = 0")
        self.assert_only_the_script_undoes(mistake, "its index j diff", "SELECT count(*) FROM t", ["3001"])

    def test_a_unique_virtual_column(self):
        self.commit(self.STORED.replace("STORED", "UNIQUE"))
        self.assert_only_the_script_undoes(self.commit("DELETE FROM t"), "its index sqlite_autoindex_t_1 diff")

    def test_an_index_in_which_only_a_later_row_differs(self):
        self.commit("CREATE TABLE t(id INTEGER PRIMARY KEY, x, z); CREATE INDEX i ON t(lower(x)); "
                    "INSERT INTO t(x) VALUES('1')")
        mistake = self.commit("ALTER TABLE t DROP COLUMN z")
        self.commit("INSERT INTO t(x) VALUES('b')")
        self.assert_only_the_script_undoes(mistake, "its index i diff", rows=("1", "b"))

    def test_an_index_beside_one_that_cannot_be_checked(self):
        self.commit(self.INDEXED + "CREATE INDEX j ON t(own(id))")
        self.assert_only_the_script_undoes(self.commit("UPDATE t SET x = 'c'"), "cannot be checked: .*function: own")

    def test_a_stored_column(self):
        self.commit(self.STORED)
        for mistake in "DELETE FROM t", "UPDATE t SET z = 1", "ALTER TABLE t DROP COLUMN z":
            self.assert_only_the_script_undoes(self.commit(mistake), "column y diff", "SELECT y FROM t", ("AA", "B"))

    def test_values_on_which_both_agree_are_undone(self):
        self.commit("""CREATE TABLE t(id INTEGER PRIMARY KEY, x UNIQUE, n, y REAL AS (length(x) * n) STORED,
                                  negative_zero REAL AS (0.0 * -1) STORED);
                    CREATE INDEX i ON t(upper(x)) WHERE n > 0; INSERT INTO t(x, n) VALUES('aa', 1), ('b', 2);
                    CREATE TABLE other(x); CREATE INDEX j ON other(lower(x)); INSERT INTO other VALUES('a')""")
        mistake = self.commit("UPDATE t SET n = 0 WHERE id = 1; DELETE FROM t WHERE id = 2")
        self.commit("UPDATE t SET x = 'aaa'; INSERT INTO other VALUES('b')")
        self.ask("undo", mistake, "-apply", "-skip-conflicts", code=3)
        self.assertEqual(self.application("", "SELECT y FROM t ORDER BY id"), ["3.0", "2.0"])
        self.assertEqual(self.application("", "PRAGMA integrity_check"), ["ok"])


main()
