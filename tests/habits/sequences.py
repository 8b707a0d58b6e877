"""Draws sequences of habits for application.py, and shrinks those that fail."""

import random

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
    "rename": (2, ["rebuild {row}", "rename_and_back"]),
    "remove": (1, ["start_anew {row}"]),
    "archive_directory": (1, ["archive_directory"]),
    "replace_directory": (0.3, ["replace_directory", "empty_directory"]),
}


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
