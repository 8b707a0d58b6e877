"""An application with a node inside, for import_test.py.

    import_application.py extension|library|unregistered CONFIG [UID]

With `unregistered` it has the library's node, but not its VFS. Each line of input is a JSON list: a database and a
statement, or nothing, which closes the library's node. Each is answered by a line of JSON.
"""

import ctypes
import json
import os
import sqlite3
import sys


class Options(ctypes.Structure):
    """litefs_options, of which the members that stay 0 have no names here."""

    _fields_ = [("size", ctypes.c_uint), ("config_path", ctypes.c_char_p), ("others", ctypes.c_uint64 * 10)]


def main(way, config, uid=None):
    node = ctypes.c_void_p()
    if way == "extension":
        os.environ["LITEFS_CONFIG"] = config
        loader = sqlite3.connect(":memory:")
        loader.enable_load_extension(True)
        loader.load_extension(os.environ["LITEFS_EXTENSION"])
    else:
        ctypes.CDLL("libsqlite3.so.0", ctypes.RTLD_GLOBAL)  # the library may be linked with none
        library = ctypes.CDLL(os.environ["LITEFS_LIBRARY"])
        if uid:
            os.setuid(int(uid))
        options = Options(ctypes.sizeof(Options), config.encode())
        assert library.litefs_open(ctypes.byref(options), ctypes.byref(node)) == 0
        assert way == "unregistered" or library.sqlite3_litefs_register(node, 1) == 0
    print("ready", flush=True)
    connections = {}
    for line in sys.stdin:
        request = json.loads(line)
        if not request:
            print(library.litefs_close(node), flush=True)
            continue
        name, statement = request
        try:
            if name not in connections:
                connections[name] = sqlite3.connect(f"file:{name}?vfs=litefs", uri=True, isolation_level=None)
            answer = connections[name].execute(statement).fetchall()
        except sqlite3.Error as error:
            answer = str(error)
        print(json.dumps(answer), flush=True)
    ctypes.CDLL(None).exit(0)  # Python would close the connections first, and so give up their locks


main(*sys.argv[1:])
