"""An undo beside an application's triggers ends as plain SQLite does without the mistake, or it changes nothing."""

import contextlib
import sqlite3
import subprocess
import tempfile

from past_case import PastCase
from support.case import main

BLOG = """CREATE TABLE author(id INTEGER PRIMARY KEY, name, karma DEFAULT 0);
CREATE TABLE post(id INTEGER PRIMARY KEY, author REFERENCES author, title, body, shown DEFAULT 1, n DEFAULT 0, at);
CREATE TABLE vote(id INTEGER PRIMARY KEY, post REFERENCES post ON DELETE CASCADE, weight DEFAULT 1);"""
ROWS = """INSERT INTO author(name) VALUES('ann'), ('bob');
INSERT INTO post(author, title, body) VALUES(1, 'one', 'first'), (2, 'two', 'second'), (2, 'three', 'third');
INSERT INTO vote(post) VALUES(1), (1), (2), (3)"""
VOTE = "INSERT INTO vote(post) VALUES(1)"


def after(event, *statements):
    name = "_".join(event.split()[:5])
    return f'CREATE TRIGGER "{name}" AFTER {event} BEGIN {"; ".join(statements)}; END;'


def counter(more, less, guard=""):
    return (after("INSERT ON vote", f"UPDATE post SET n = {more} WHERE id = new.post")
            + after("DELETE ON vote", f"UPDATE post SET n = {less} WHERE id = old.post {guard}"))


def index(text, condition=""):
    """A full-text index of posts that has its own content."""
    add = f"INSERT INTO words(rowid, text) SELECT new.id, {text} {condition}"
    remove = "DELETE FROM words WHERE rowid = old.id"
    return ("CREATE VIRTUAL TABLE words USING fts5(text);" + after("INSERT ON post", add)
            + after("UPDATE ON post", remove, add) + after("DELETE ON post", remove))


def content(path):
    """The rows of all tables, with virtual ones in place of their parts."""
    with contextlib.closing(sqlite3.connect(path)) as db:
        names = [name for name, in db.execute("SELECT name FROM pragma_table_list WHERE schema='main' AND "
                                              "type<>'shadow' AND name NOT LIKE 'sqlite%'")]
        return {name: sorted(db.execute(f"SELECT * FROM {name}"), key=repr) for name in names}


class UndoBesideTriggers(PastCase):
    def copy(self):
        path = self.enterContext(tempfile.TemporaryDirectory()) + "/copy.db"
        with contextlib.closing(sqlite3.connect(path)) as copy:
            self.db.backup(copy)
        return path

    def shell(self, path, script):
        subprocess.run(["sqlite3", "-cmd", "PRAGMA synchronous=OFF", path], input=script, text=True, check=True)

    def stories(self, triggers, *stories, rows=ROWS):
        """Each has a mistake, a later write, and the exit status of an undo that may skip conflicts."""
        for mistake, later, code in stories:
            with self.subTest(triggers=triggers, mistake=mistake, later=later):
                self.url += "2"
                self.begin(BLOG + triggers + rows)
                judge, txid, live = self.copy(), self.commit(mistake), self.primary.mount / "app.db"
                self.db.executescript(later)
                self.shell(judge, f"PRAGMA foreign_keys=ON; {later}")
                scripted, wrong = self.copy(), content(live)
                self.shell(scripted, self.primary.litefs("undo", "app.db", txid, "-sql").stdout)
                done = self.primary.litefs("undo", "app.db", txid, "-apply", "-skip-conflicts")
                self.assertEqual(content(live), wrong if done.returncode == 1 else content(judge), done.stdout)
                self.assertEqual(content(scripted), content(live))
                self.assertEqual(done.returncode, code, done.stdout + done.stderr)
                if code == 0:
                    self.assertIn("nothing to change", self.ask("undo", txid, "-apply"))

    def test_a_count_that_is_taken_anew_is_no_sum(self):
        count = "(SELECT count(*) FROM vote WHERE post = post.id)"
        self.stories(counter(count, count), ("UPDATE post SET n=0", VOTE, 1), ("UPDATE post SET n=3", VOTE, 1),
                     ("DELETE FROM vote WHERE post=2", VOTE, 0))
        self.stories(counter(f"{count} > 0", f"{count} > 0"), ("DELETE FROM vote WHERE post=1", VOTE, 1))

    def test_a_counter_of_counters_keeps_later_writes(self):
        karma = after("UPDATE OF n ON post", "UPDATE author SET karma = karma + new.n - old.n WHERE id = new.author")
        self.stories(counter("n + 1", "n - 1") + karma, ("DELETE FROM vote WHERE post=2", VOTE, 0),
                     ("DELETE FROM vote WHERE post=2", "INSERT INTO vote(post) VALUES(3)", 0),
                     ("DELETE FROM vote WHERE id=1", VOTE, 1))

    def test_a_trigger_that_has_read_a_wrong_row_stops_the_undo(self):
        self.stories(counter("n + 1", "n - 1", "AND n > 0"), ("UPDATE post SET n=0", "DELETE FROM vote WHERE id=1", 1),
                     ("DELETE FROM vote WHERE id=1", VOTE, 0))
        self.stories(after("INSERT ON post", "UPDATE post SET at = (SELECT name FROM author WHERE id = new.author) "
                                             "WHERE id = new.id"),
                     *[("UPDATE author SET name='x' WHERE id=1", f"INSERT INTO post(author) VALUES({author})", code)
                       for author, code in ((1, 1), (2, 0))])

    def test_a_trigger_that_has_read_a_third_table_stops_the_undo(self):
        wrong, post = "UPDATE author SET karma=9 WHERE id=1", "INSERT INTO post(title) VALUES('{}')".format
        stamp = "UPDATE post SET at = (SELECT {}) WHERE id = new.id".format
        self.stories(after("INSERT ON post", stamp("karma FROM author a WHERE a.name = new.title COLLATE NOCASE")),
                     (wrong, post("ANN"), 1))
        self.stories(after("INSERT ON post", stamp("karma FROM author a WHERE new.title = a.id AND karma >= 0")),
                     (wrong, post("1"), 1), (wrong, post("2"), 0), ("UPDATE author SET name='x'", post("1"), 0))
        self.stories("CREATE VIEW crowd AS SELECT count(*) AS size FROM author;"
                     + after("INSERT ON post", stamp("size FROM crowd")),
                     ("INSERT INTO author(name) VALUES('cy')", post(""), 1))
        late = after("INSERT ON vote WHEN EXISTS(SELECT 1 FROM author WHERE karma)", "UPDATE post SET at=1")
        self.stories("", (wrong, late + VOTE, 1))

    def test_a_views_trigger_that_deletes_is_no_conflict_for_other_writes(self):
        self.stories("CREATE VIEW votes AS SELECT * FROM vote; CREATE TRIGGER gone INSTEAD OF DELETE ON votes "
                     "BEGIN DELETE FROM vote WHERE id = old.id; END;",
                     *[("DELETE FROM vote WHERE id=1", later, 0)
                       for later in (VOTE, "UPDATE vote SET weight=2 WHERE id=2", "DELETE FROM votes WHERE id=3")])

    def test_rows_that_a_trigger_has_copied_from_wrong_ones_are_a_conflict(self):
        self.begin(BLOG + "CREATE TABLE log(name);" + after("INSERT ON vote", "INSERT INTO log SELECT name FROM author")
                   + ROWS)
        mistake = self.commit("UPDATE author SET name='x'")
        self.commit(VOTE)
        self.assertRegex(self.ask("undo", mistake, "-apply", code=1), "vote:5: .* writes log .* wrong rows of author")
        self.ask("undo", mistake, "-apply", "-skip-conflicts", code=3)
        self.assertEqual(self.select("SELECT name FROM author"), [("ann",), ("bob",)])

    def test_a_trigger_that_has_missed_a_deleted_row_stops_the_undo(self):
        self.stories("CREATE TABLE total AS SELECT 0 AS n;" + after("INSERT ON vote", "UPDATE total SET n = n + 1"),
                     ("DELETE FROM total", VOTE, 1), ("UPDATE total SET n=0", VOTE, 0))
        self.stories(index("new.title"), ("DELETE FROM words", "DELETE FROM post WHERE id=2", 1))
        self.stories("CREATE VIRTUAL TABLE box USING rtree(id, low, high);"
                     + after("INSERT ON post", "INSERT INTO box VALUES(new.id, new.n, new.n)")
                     + after("UPDATE ON post", "UPDATE box SET low = new.n, high = new.n WHERE id = new.id"),
                     *[("DELETE FROM box WHERE id=1", f"UPDATE post SET n=5 WHERE id={post}", code)
                       for post, code in ((1, 1), (2, 0))])

    def test_a_value_from_several_columns_is_not_mixed_of_old_and_new(self):
        wrong, edit = "UPDATE post SET title=NULL", "UPDATE post SET {}='new' WHERE id=1".format
        self.stories(after("UPDATE OF title, body ON post", "UPDATE post SET at = title || body WHERE id = new.id"),
                     (wrong, edit("body"), 1), (wrong, edit("title"), 3), (wrong, edit("n"), 3))
        self.stories(index("ifnull(new.title, '') || new.body"), (wrong, edit("body"), 1), (wrong, edit("title"), 3))
        self.stories(index("new.title", "WHERE new.shown"), ("UPDATE post SET shown=0", edit("title"), 1),
                     ("UPDATE post SET shown=0", edit("body"), 3))

    def test_a_row_that_counts_its_own_edits_is_undone_by_column(self):
        wrong = "UPDATE post SET title='wrong'"
        self.stories("ALTER TABLE post ADD updated_at;"
                     + after("UPDATE OF title, body ON post",
                             "UPDATE post SET n = n + 1, updated_at = 1e9 + length(new.body) WHERE id = new.id"),
                     (wrong, "UPDATE post SET body='new' WHERE id=1", 3), (wrong, "DELETE FROM post WHERE id=1", 3))

    def test_a_counter_or_index_that_was_filled_from_wrong_rows_stops_the_undo(self):
        recount = "UPDATE post SET n = (SELECT count(*) FROM vote WHERE post = post.id)"
        self.stories("", ("DELETE FROM vote WHERE id=1", counter("n + 1", "n - 1") + recount, 1),
                     ("DELETE FROM post WHERE id=1", index("new.title"), 1),
                     ("DELETE FROM post WHERE id=1", after("UPDATE ON vote", "UPDATE post SET at=1"), 0))

    def test_a_recount_by_hand_is_not_added_to_the_old_count(self):
        self.stories("ALTER TABLE post ADD parent;"
                     + after("INSERT ON post", "UPDATE post SET n = n + 1 WHERE id = new.parent"),
                     ("UPDATE post SET n=0", "UPDATE post SET n=1, at=7 WHERE id=1", 0),
                     rows=ROWS + "; INSERT INTO post(parent) VALUES(1)")


main()
