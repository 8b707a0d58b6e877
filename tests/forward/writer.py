"""An application that a test drives: writer.py DATABASE [EXTENSION].

Each line of its input is a JSON list: a function below, and its arguments. It answers with a line of JSON, which has
"value" or SQLite's "error".
"""

import ctypes
import errno
import json
import os
import random
import sqlite3
import struct
import sys
import threading
import time

LOAD, JUMP_IF_EQUAL = 0x20, 0x15  # of BPF

if len(sys.argv) > 2:
    loader = sqlite3.connect(":memory:")
    loader.enable_load_extension(True)
    loader.load_extension(sys.argv[2])
connections = []
stops = threading.Event()
workers, made, errors = [], [], []


def connect(timeout=600):
    return sqlite3.connect(sys.argv[1], timeout=timeout, isolation_level=None, uri=True, check_same_thread=False)


def sql(*statements):
    """On a connection that stays. Answers the rows of the last."""
    if not connections:
        connections.append(connect())
    return [connections[0].execute(statement).fetchall() for statement in statements][-1]


def close():
    connections.pop().close()


def checkpoint(script, mode, pauses=False):
    """Runs the script and then sqlite3_wal_checkpoint_v2(), whose code it answers.

    `pauses`: the checkpoint's busy handler answers "paused", waits for a line of input, and gives up."""
    @ctypes.CFUNCTYPE(ctypes.c_int, ctypes.c_void_p, ctypes.c_int)
    def pause(*_):
        print(json.dumps({"value": "paused"}), flush=True)
        sys.stdin.readline()
        return 0

    library, db, read_write_uri = ctypes.CDLL("libsqlite3.so.0"), ctypes.c_void_p(), 0x42
    assert library.sqlite3_open_v2(sys.argv[1].encode(), ctypes.byref(db), read_write_uri, None) == 0
    assert library.sqlite3_exec(db, script.encode(), None, None, None) == 0
    if pauses:
        library.sqlite3_busy_handler(db, pause, None)
    code = library.sqlite3_wal_checkpoint_v2(db, b"main", mode, None, None)
    library.sqlite3_close(db)
    return code


def fork():
    """The child keeps all descriptors. Answers its pid."""
    if (child := os.fork()) == 0:
        os.closerange(0, 3)
        time.sleep(3600)
    return child


def fail_syncs():
    """From here on fsync() and fdatasync() of this thread fail."""
    fsync = {"x86_64": 74, "aarch64": 82}[os.uname().machine]
    fail_calls((LOAD, 0, 0, 0), (JUMP_IF_EQUAL, 2, 0, fsync), (JUMP_IF_EQUAL, 1, 0, fsync + 1))


def fail_reads(size):
    """From here on each pread() of that size by this thread fails."""
    pread, third_argument = {"x86_64": 17, "aarch64": 67}[os.uname().machine], 32
    fail_calls((LOAD, 0, 0, 0), (JUMP_IF_EQUAL, 0, 2, pread), (LOAD, 0, 0, third_argument), (JUMP_IF_EQUAL, 1, 0, size))


def fail_calls(*checks):
    """Installs a seccomp filter. The step after `checks` allows the call, and the next one fails it."""
    answer, with_errno, allow = 0x06, 0x00050000, 0x7fff0000
    steps = [*checks, (answer, 0, 0, allow), (answer, 0, 0, with_errno | errno.EIO)]
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *step) for step in steps))
    prctl, no_new_privileges, set_seccomp, by_filter = ctypes.CDLL(None).prctl, 38, 22, 2
    assert prctl(no_new_privileges, 1, 0, 0, 0) == 0
    assert prctl(set_seccomp, by_filter, struct.pack("HP", len(steps), ctypes.addressof(code))) == 0


def transfer(connection, key):
    """Moves money between two accounts by what it has read, and notes the key."""
    source, target = random.sample(range(10), 2)
    connection.execute("BEGIN IMMEDIATE")
    for account, amount in (source, -7), (target, 7):
        balance, = connection.execute("SELECT balance FROM accounts WHERE id = ?", (account,)).fetchone()
        connection.execute("UPDATE accounts SET balance = ? WHERE id = ?", (balance + amount, account))
    connection.execute("INSERT INTO transfers VALUES(?)", (key,))
    connection.execute("COMMIT")


def work(name):
    connection = connect()
    connection.execute("PRAGMA synchronous=NORMAL")
    for number in range(1 << 60):
        if stops.is_set():
            return connection.close()
        key = f"{name}-{number}"
        try:
            transfer(connection, key) if number % 2 else connection.execute("INSERT INTO transfers VALUES(?)", (key,))
            made.append(key)
            assert connection.execute("SELECT count(*) FROM transfers WHERE key = ?", (key,)).fetchone() == (1,)
        except (sqlite3.Error, AssertionError) as error:
            errors.append(repr(error))
            connection.close()
            time.sleep(0.05)
            connection = connect()


def start(*names):
    """A thread for each name makes transfers and single inserts by turns."""
    workers.extend(threading.Thread(target=work, args=(name,), daemon=True) for name in names)
    for worker in workers:
        worker.start()


def progress():
    return len(made)


def stop():
    stops.set()
    for worker in workers:
        worker.join()
    return made, errors


for line in sys.stdin:
    function, *arguments = json.loads(line)
    try:
        print(json.dumps({"value": globals()[function](*arguments)}), flush=True)
    except sqlite3.Error as error:
        print(json.dumps({"error": error.sqlite_errorname}), flush=True)
