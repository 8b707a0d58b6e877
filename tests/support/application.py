"""What a Python program needs to use a node's databases, as files or with the node inside the program."""

import json
import os
import signal
import socket
import sqlite3
import sys
import threading
import traceback


class NotThereYet(sqlite3.OperationalError):
    sqlite_errorname = "SQLITE_CANTOPEN"


def sockets_of(data):
    """The directory that has the sockets of the node of that data directory."""
    try:
        with open(f"{data}/sockets") as named:
            return named.read()
    except OSError:
        return data


def status_of(data):
    """What `litefs status --json` says of the node of that data directory; empty where no node runs."""
    try:
        with socket.socket(socket.AF_UNIX) as asker:
            if os.path.exists(earlier := f"{sockets_of(data)}/status.sock"):  # of a release before 0.6.0
                asker.connect(earlier)
                asker.sendall(b"json\n")
            else:
                asker.connect(f"{sockets_of(data)}/api.sock")
                asker.sendall(b"GET /status HTTP/1.0\r\n\r\n")
            with asker.makefile() as answer:
                return json.loads("{" + answer.read().partition("{")[2])
    except (OSError, ValueError):
        return {}


def die_with_thread(failure):
    traceback.print_exception(failure.exc_value)
    os._exit(1)


class Application:
    """This process, as ApplicationNode starts it: PROGRAM NODE-DIRECTORY FILES [EXTENSION]. For any thread."""

    def __init__(self):
        self.directory, self._files, *self._extension = sys.argv[1:]
        # How the names of the errors begin after which a COMMIT may yet take effect.
        self.unknown_outcome = "SQLITE_IOERR_FSYNC" if self._extension else "SQLITE_IOERR"
        self._events = os.open(f"{self.directory}/events", os.O_WRONLY | os.O_APPEND)
        threading.excepthook = die_with_thread
        signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
        if self._extension:
            self._loader = sqlite3.connect(":memory:")
            self._loader.enable_load_extension(True)
            self._loader.load_extension(self._extension[0])

    def uri(self, database):
        return f"file:{database}?vfs=litefs" if self._extension else f"file:{self._files}/{database}?vfs=unix"

    def connect(self, database, mode, busy_s):
        # SQLite tries a failed open again for reading only. On any file system, a file that appears between the two
        # tries leaves a connection that can never write.
        if mode == "rw" and not self._extension and not os.path.exists(f"{self._files}/{database}"):
            raise NotThereYet(database)
        return sqlite3.connect(f"{self.uri(database)}&mode={mode}", uri=True, isolation_level=None, timeout=busy_s)

    def epoch_as_primary(self):
        """None where the node does not say that it is the primary."""
        status = status_of(f"{self.directory}/data")
        return status["epoch"] if status.get("role") == "primary" else None

    def tell(self, **event):
        """Hands an event to new_events(). The first line end parts it from an event that SIGKILL has cut short."""
        os.write(self._events, f"\n{json.dumps(event)}\n".encode())
