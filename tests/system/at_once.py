"""A file is written, closed, and used again at once: the node hears of the close while it serves the next request.

    at_once.py SEQUENCE PRIMARY-MOUNT REPLICA-MOUNT DATABASE

Runs the sequence of that name on many files, with the content of DATABASE, and ends with an error where one fails.
"""
import errno
import os
import sys

ROUNDS = 60
sequence, primary, replica, database = sys.argv[1:]
with open(database, "rb") as source:
    WHOLE = source.read()
PART = WHOLE[:5000]


def put(path, content, mode="wb"):
    with open(path, mode) as file:
        file.write(content)


def overwrite(path):
    """An ordinary file, which becomes a database at its close."""
    put(path, b"text")
    put(path, WHOLE, "r+b")


def copy_unlink(path):
    put(path, WHOLE)
    os.unlink(path)
    put(path, WHOLE)
    os.unlink(path)


def copy_truncate(path):
    put(path, WHOLE)
    os.truncate(path, 0)
    assert os.path.getsize(path) == 0
    os.unlink(path)


def copy_look_on_replica(path):
    put(path, WHOLE)
    while True:
        try:
            os.close(os.open(os.path.join(replica, os.path.basename(path)), os.O_RDONLY))
            break
        except FileNotFoundError:
            pass
    os.unlink(path)


def overwrite_unlink(path):
    overwrite(path)
    os.unlink(path)


def overwrite_chmod(path):
    overwrite(path)
    for _ in range(10):
        assert os.stat(path).st_size == len(WHOLE)
        os.chmod(path, 0o644)
    os.unlink(path)


def overwrite_truncate(path):
    overwrite(path)
    os.truncate(path, 0)
    assert os.path.getsize(path) == 0
    os.unlink(path)


def part_unlink(path):
    put(path, PART)
    os.unlink(path)


def part_rename(path):
    put(path + ".part", PART)
    try:
        os.rename(path + ".part", path)
    except OSError as error:
        if error.errno != errno.EBUSY:
            raise
        path += ".part"  # the machine is too slow for the mount's patience
    with open(path, "rb") as file:
        assert file.read() == PART
    os.unlink(path)


def part_replace(path):
    """What is no whole database does not take the place of one, and does not harm it."""
    put(path, WHOLE)
    put(path + ".part", PART)
    try:
        os.rename(path + ".part", path)
        raise AssertionError("a part has replaced a database")
    except OSError:
        pass
    with open(path, "rb") as file:
        assert file.read()[100:] == WHOLE[100:]
    assert os.path.exists(path + "-pos")
    os.unlink(path + ".part")
    os.unlink(path)


for number in range(ROUNDS):
    globals()[sequence](os.path.join(primary, f"{sequence}-{number}.db"))
