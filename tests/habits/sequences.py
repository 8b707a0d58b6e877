"""Draws sequences of habits for application.py, and shrinks those that fail."""

import random

from file_habits import NAMES, PLAIN_NAMES

STEPS = 30
STATEMENTS = (
    "INSERT INTO t VALUES({row}, zeroblob({row} * 300))", "INSERT INTO t VALUES({row}, NULL)",
    "UPDATE t SET x = x + {row}", "DELETE FROM t WHERE x % 3 = {row} % 3", "SELECT count(*), total(x) FROM t",
    "BEGIN", "BEGIN IMMEDIATE", "COMMIT", "COMMIT", "ROLLBACK", "SAVEPOINT s", "ROLLBACK TO s", "VACUUM", "ANALYZE",
    "CREATE INDEX IF NOT EXISTS i ON t(x)", "DROP INDEX IF EXISTS i")
PRAGMAS = (
    "synchronous=OFF", "synchronous=NORMAL", "synchronous=EXTRA", "cache_size=2", "mmap_size=1000000",
    "wal_autocheckpoint=0", "wal_autocheckpoint=1", "journal_size_limit=0", "secure_delete=ON", "auto_vacuum=2",
    "incremental_vacuum", "user_version={row}", "journal_mode=WAL", "optimize", "quick_check", "page_size=1024")
# Each habit's weight, and its steps.
HABITS = {
    "sql": (14, [f"sql {{number}} {statement}" for statement in STATEMENTS]),
    "pragma": (4, [f"sql {{number}} PRAGMA {pragma}" for pragma in PRAGMAS]),
    "close": (3, ["close {number}"]),
    "checkpoint": (2, [f"checkpoint {{number}} {mode}" for mode in ("PASSIVE", "FULL", "RESTART", "TRUNCATE")]),
    "vacuum_into": (1, ["vacuum_into {number}"]),
    "attach": (1, ["attach {number} {row}"]),
    "child": (1, ["child {row}"]),
    "signal": (1, ["signal SIGTERM", "signal SIGKILL", "signal SIGHUP"]),
    "backup_api": (2, ["back_up", "restore"]),
    "exclusive": (1, ["exclusive {row}"]),
    "journal_mode": (1, [f"journal_mode {mode} {{row}}" for mode in ("DELETE", "TRUNCATE", "PERSIST", "WAL")]),
    "copy_out": (2, ["copy_out", "tar"]),
    "copy_back": (1, ["copy_back"]),
    "rename": (2, ["rebuild {row}", "compact {row}", "rename_and_back"]),
    "remove": (1, ["start_anew {row}"]),
    "archive_directory": (1, ["archive_directory"]),
    "replace_directory": (0.3, ["replace_directory", "empty_directory"]),
}
# What happens to the container. Each ends the application, whose next step starts it again.
ON_CONTAINER = ("restart_node", "kill_node", "new_container", "lose_container")
FILE_HABITS = {
    "write": (16, ["write {name} {row}", "write {name} {row}", "write_and_rename {name} {row}"]),
    "change": (9, ["append {name} {row}", "truncate {name} {row}", "patch {name} {row}"]),
    "move": (9, ["move {name} {other}", "move {name} {other}", "exchange {name} {other}"]),
    "link": (6, ["link {name} {other}", "symlink {name} {row}"]),
    "chmod": (3, ["chmod {name} {row}"]),
    "mkdir": (3, ["mkdir {name}"]),
    "remove_files": (4, ["remove {name}"]),
    "hold": (7, ["hold {name}", "hold {name}", "write_held {row}", "write_held {row}", "release"]),
    "upload_sqlite": (4, ["upload_sqlite {name} {row}"]),
    "tar_files": (2, ["tar_files", "untar_files"]),
    "see_files": (3, ["see_files"]),
    "sync_files": (8, ["sync_node"]),
    "container": (4, ON_CONTAINER[:3]),
    "lose_container": (0.15, ON_CONTAINER[3:]),  # the next one waits for the lease to run out
}
FILE_STEPS = 30


def draw_with_files(seed, left_out):
    """Steps on files, and a third as many on the database between them."""
    dice = random.Random(f"files {seed}")
    weights, habits = zip(*FILE_HABITS.values())

    def name():
        return dice.randrange(len(dice.choice([PLAIN_NAMES, NAMES])))

    steps = [dice.choice(habit).format(name=name(), other=name(), row=dice.randrange(1, 100))
             for habit in dice.choices(habits, weights, k=FILE_STEPS)]
    for step in draw(seed, left_out)[:FILE_STEPS // 3]:
        steps.insert(dice.randrange(len(steps)), step)
    return steps


def draw(seed, left_out):
    dice = random.Random(seed)
    habits = [habit for name, habit in HABITS.items() if name not in left_out]
    chosen = dice.choices([steps for _, steps in habits], [weight for weight, _ in habits], k=STEPS)
    return [dice.choice(steps).format(number=dice.randrange(2), row=dice.randrange(1, 100)) for steps in chosen]


def shrink(steps, fails):
    """A part of the steps that still fails, and from which no step can go."""
    size = len(steps) // 2
    while size:
        for at in reversed(range(0, len(steps), size)):
            if fails(fewer := steps[:at] + steps[at + size:]):
                steps = fewer
        size //= 2
    return steps
