"""The feed of changed rows, and the undo of a mistake."""

import json
import shutil

from machine import repeated
from model import Violation

from .disks import damage
from .processes import promote, stop
from .table import act, with_backup, with_changes

NOTES = ["CREATE TABLE IF NOT EXISTS notes(id INTEGER PRIMARY KEY, body)",
         "CREATE TABLE IF NOT EXISTS tags(name PRIMARY KEY, uses) WITHOUT ROWID",
         "REPLACE INTO notes(id, body) SELECT value, zeroblob(value * 300) FROM generate_series({n} % 7, 20, 3)",
         "REPLACE INTO tags SELECT 'tag ' || id, {n} FROM notes"]
EDITS = {"update": "UPDATE notes SET body = {n} / 2.0 WHERE id % 2; UPDATE tags SET uses = uses + 1",
         "delete": "DELETE FROM notes WHERE id > 9; DELETE FROM tags",
         "add-column": "ALTER TABLE notes ADD c{n} DEFAULT {n}", "drop": "DROP TABLE notes"}

ORDERS = ("BEGIN; CREATE TABLE {t}(id INTEGER PRIMARY KEY, price, paid); "
          "INSERT INTO {t} VALUES(1, 5, 0), (2, 6, 0), (3, 7, 0); COMMIT")
MISTAKES = {"delete": "DELETE FROM {t} WHERE id > 1", "update": "UPDATE {t} SET price = 0",
            "keys": "UPDATE {t} SET id = id + 5 WHERE id > 1"}
LATER = "UPDATE {t} SET paid = 1 WHERE id = 1; INSERT INTO {t} VALUES(4, 8, 0)"
VISITS_MAX = 20  # during an undo, which must get the lock on a slow machine too
VISIT = "CREATE TABLE IF NOT EXISTS visits(x); INSERT INTO visits VALUES(1)"
DIGITS, UNDONE = "SELECT id || price || paid FROM {t}", {151, 260, 370, 480}


@act(with_changes, weight=4)
def follow(site, node):
    """A follower goes on from its cursor on this node."""
    if node.says_ready():
        site.followers.catch_up(node)


@act(with_changes, words=tuple(EDITS), weight=4)
def edit_rows(site, how):
    """Other tables than the model's are filled and changed, so that the feed has each kind of event."""
    if primary := site.primary():
        primary.query(";".join([*NOTES, EDITS[how]]).format(n=site.model.new_row()))


@act(with_changes, words=("remove", "damage"))
def spoil_feed(site, node, how):
    """The feed's files on the stopped node are removed, or one of them is damaged."""
    stop(site, node)
    if how == "remove":
        shutil.rmtree(node.data / "changes", ignore_errors=True)
    elif files := sorted(path for path in (node.data / "changes").rglob("*") if path.is_file()):
        file = site.dice.choice(files)
        damage(file, file.stat().st_size // 2, b"damaged!")
    site.start(node)


def make_mistake(primary, table, how):
    """Returns its position as 'history' finds it, once the backup has a later write too. None if a step has failed."""
    def commit(script):
        return primary.query(script.format(t=table)) is not None and primary.does("backup", "sync")

    since = commit(ORDERS) and primary.position("app.db")
    if not since or not commit(MISTAKES[how]) or not commit(LATER):
        return None
    done = primary.litefs("history", "app.db", "-since", since, "-table", table, "-json")
    print("  history:", done.stdout, done.stderr)
    lines = done.stdout.splitlines()
    return len(lines) == 3 and json.loads(lines[0])["position"]


@act(with_changes, with_backup, words=tuple(MISTAKES))
def undo_mistake(site, node, how):
    """The node becomes the primary between the mistake and its undo. Later writes stay, and go on during it."""
    def attempt():
        """An election may come at any time, and lose the last commits. Then the act begins again on a new table."""
        table = f"orders{site.model.new_row()}"
        if not (primary := site.primary()) or not (mistake := make_mistake(primary, table, how)):
            return False
        promote(site, node)
        primary = site.until("there is a primary", site.primary)
        epoch, query = primary.status().get("epoch"), DIGITS.format(t=table)
        if max(UNDONE) not in (primary.query(query) or ()):
            return False
        visits = iter(range(VISITS_MAX))
        with repeated(lambda: next(visits, None) is not None and primary.query(VISIT), 0.02):
            # The later write is to a row that the update has changed.
            flags, code = (["-skip-conflicts"], 3) if how == "update" else ([], 0)
            if not primary.does("undo", "app.db", mistake, "-apply", *flags, code=code):
                return False
        rows = primary.query(query)
        if rows not in (None, UNDONE) and primary.is_primary() and primary.status().get("epoch") == epoch:
            raise Violation("an undo reverses only the mistake", f"{table} has {rows}, and not {UNDONE}")
        return rows == UNDONE

    site.settle()
    site.until("a mistake can be undone", attempt)
