#!/usr/bin/env python3
"""Notes on two nodes: a primary, which takes them, and a replica, which has its own live copy.

  python3 examples/python/notes.py        with the wheel installed, or with the sources and a build:
  PYTHONPATH=vfs/python LITEFS_EXTENSION=build/vfs/litefs_vfs python3 examples/python/notes.py

litefs.connect() starts the node and returns a plain sqlite3 connection. Here both nodes are processes of this machine,
in a directory that is removed at the end. It exits with 0 if all went as told.
"""

import multiprocessing
import os
import secrets
import socket
import sqlite3
import sys
import tempfile

import litefs

WAIT_S = 60


def primary(config, to_replica, done):
    notes = litefs.connect("notes.db", config=config)
    notes.execute("PRAGMA journal_mode=WAL")
    with notes:
        notes.execute("CREATE TABLE note(text)")
        notes.executemany("INSERT INTO note VALUES(?)", [("buy milk",), ("water the plants",)])
    position = litefs.position("notes.db")
    print("the %s has taken 2 notes, and is at %s" % (litefs.role(), position), flush=True)
    to_replica.send(position)
    done.wait()


def replica(config, from_primary):
    litefs.start(config)
    # Whoever has written there wants to read it here: wait for that very state.
    if not litefs.wait("notes.db", from_primary.recv(), WAIT_S):
        sys.exit("the notes did not arrive")
    notes = litefs.connect("notes.db")
    print("the %s reads %s" % (litefs.role(), [text for text, in notes.execute("SELECT text FROM note")]))
    try:
        notes.execute("INSERT INTO note VALUES('not here')")
    except sqlite3.OperationalError as error:
        print("a write on it fails (%s): the primary is %s" % (error, litefs.primary()), flush=True)
        return
    sys.exit("the replica took a write")


def write_config(directory, name, address, primary_address):
    path = os.path.join(directory, name + ".yml")
    with open(path, "w") as out:
        out.write('data:\n  dir: "%s/%s"\nhttp:\n  addr: "%s"\n' % (directory, name, address) +
                  'lease:\n  type: static\n  hostname: %s\n' % name +
                  '  candidate: %s\n' % ("true" if name == "primary" else "false") +
                  '  advertise-url: "http://%s"\n' % primary_address)
    return path


def free_address():
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return "127.0.0.1:%d" % probe.getsockname()[1]


def main():
    # Nodes that share a secret speak TLS, and let nobody else in. Both processes inherit it.
    os.environ["LITEFS_SECRET"] = secrets.token_hex(32)
    processes = multiprocessing.get_context("spawn")
    with tempfile.TemporaryDirectory(prefix="litefs-notes-") as directory:
        address = free_address()
        from_primary, to_replica = processes.Pipe(duplex=False)
        done = processes.Event()
        first = processes.Process(
            target=primary, args=(write_config(directory, "primary", address, address), to_replica, done))
        second = processes.Process(
            target=replica, args=(write_config(directory, "replica", "127.0.0.1:0", address), from_primary))
        first.start()
        second.start()
        # Closed here, so that the replica sees the end of a primary that dies.
        to_replica.close()
        second.join()
        done.set()
        first.join()
        return 0 if first.exitcode == 0 and second.exitcode == 0 else 1


if __name__ == "__main__":
    sys.exit(main())
