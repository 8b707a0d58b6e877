"""Loads the extension into the SQLite that the module sqlite3 uses.

Loading twice does no harm, so there is no lock here that a fork could copy while it is held.
"""

from __future__ import annotations

import contextlib
import os
import sqlite3
import sys

_ADVICE = "use a Python that was built with --enable-loadable-sqlite-extensions, such as Debian's or conda-forge's"


def extension_path() -> str:
    """The wheel's file. Without one, as in the source tree: that of LITEFS_EXTENSION, or the installed one."""
    packed = os.path.join(os.path.dirname(os.path.abspath(__file__)), "litefs_vfs.so")
    return packed if os.path.exists(packed) else os.environ.get("LITEFS_EXTENSION", "litefs_vfs")


def _is_loaded() -> bool:
    with contextlib.closing(sqlite3.connect(":memory:")) as connection:
        try:
            connection.execute("SELECT litefs_message()")
        except sqlite3.OperationalError:
            return False
    return True


def _load_by_ctypes(path: str) -> None:
    """For a module sqlite3 without load_extension(). The SQLite library beneath it usually has that function."""
    try:
        import ctypes  # some builds of Python lack it
        # A look-up in the module also searches the libraries that it is linked with, so it finds the module's SQLite.
        library = ctypes.CDLL(getattr(sys.modules["_sqlite3"], "__file__", None))
        open_database, close_database, free = library.sqlite3_open, library.sqlite3_close, library.sqlite3_free
        enable, load_extension = library.sqlite3_enable_load_extension, library.sqlite3_load_extension
    except (ImportError, KeyError, OSError, AttributeError) as error:
        raise sqlite3.NotSupportedError(f"litefs: this Python cannot load extensions ({error}); {_ADVICE}") from None
    database, reason = ctypes.c_void_p(), ctypes.c_char_p()
    try:
        if (open_database(b":memory:", ctypes.byref(database)) or enable(database, 1)
                or load_extension(database, os.fsencode(path), None, ctypes.byref(reason))):
            raise sqlite3.OperationalError(os.fsdecode(reason.value or b"litefs: the extension cannot be loaded"))
    finally:
        free(reason)
        close_database(database)
    if not _is_loaded():
        raise sqlite3.NotSupportedError(f"litefs: the SQLite of this Python cannot be reached; {_ADVICE}")


def load() -> None:
    """Gives every later connection the VFS and the SQL functions. Starts the node if LITEFS_CONFIG is set."""
    if not hasattr(sqlite3.Connection, "enable_load_extension"):
        _load_by_ctypes(extension_path())
        return
    with contextlib.closing(sqlite3.connect(":memory:")) as connection:
        connection.enable_load_extension(True)
        connection.load_extension(extension_path())
