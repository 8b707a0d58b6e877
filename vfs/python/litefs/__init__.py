"""Replicated SQLite: runs a node of liblitefs in this process, and opens its databases with the module sqlite3.

    db = litefs.connect("app.db", config="litefs.yml")

Importing starts nothing. The node starts at the first call, and runs until the process ends. Any thread may call every
function. Failures are raised as sqlite3's own exceptions.
"""

from __future__ import annotations

import contextlib
import datetime
import gc
import math
import os
import sqlite3
import urllib.parse
from typing import Any, Literal, Optional, TypeVar, Union, cast, overload

from . import _loader

__all__ = ["Role", "backup_sync", "connect", "lag", "message", "position", "primary", "role", "start", "uri", "wait"]

Role = Literal["primary", "replica", "starting"]
_Path = Union[str, "os.PathLike[str]"]
_Point = Union[str, datetime.datetime]
_Connection = TypeVar("_Connection", bound=sqlite3.Connection)

_TIMEOUT_MS_MAX = 2**32 - 1

_is_loaded = False
_started_in: int | None = None  # the process in which start() has last succeeded


def _ask(function: str, *arguments: object) -> object:
    """Calls a SQL function. A connection that was kept for this would have to be guarded against threads and forks."""
    with contextlib.closing(sqlite3.connect(":memory:")) as connection:
        return connection.execute(f"SELECT {function}({', '.join('?' * len(arguments))})", arguments).fetchone()[0]


def _ask_node(function: str, *arguments: object) -> object:
    if _started_in != os.getpid():
        start()
    return _ask(function, *arguments)


def _text(path: _Path, what: str) -> str:
    text = os.fsdecode(path)
    if not text or "\0" in text:
        raise ValueError(f"litefs: {text!r} cannot be {what}")
    return text


def _name(name: _Path) -> str:
    if name == ":memory:":
        raise ValueError("litefs: a database in memory cannot be replicated; use sqlite3.connect()")
    return _text(name, "a database's name")


def _milliseconds(timeout: float) -> int:
    if not 0 <= timeout * 1000 <= _TIMEOUT_MS_MAX:
        raise ValueError(f"litefs: the timeout is {timeout}, and not from 0 to {_TIMEOUT_MS_MAX // 1000} seconds")
    return math.ceil(timeout * 1000)


def start(config: _Path | None = None) -> None:
    """Starts the node of a configuration file, by default that of LITEFS_CONFIG. Does nothing if that node runs.

    A process has one node, so another file is an error. Processes with the same file share the node.
    """
    global _is_loaded, _started_in
    path = None if config is None else _text(config, "a configuration file")
    if not _is_loaded:
        named = os.environ.get("LITEFS_CONFIG")
        # Loading would start the variable's node, which the caller has not asked for.
        if path and named and os.path.realpath(path) != os.path.realpath(named):
            raise sqlite3.OperationalError(f"litefs: config is {path}, but LITEFS_CONFIG is {named}; give only one")
        _loader.load()
        _is_loaded = True
    try:
        _ask("litefs_start", path)
    except sqlite3.OperationalError:
        if _started_in in (None, os.getpid()):
            raise
        # The parent's connections must be closed first. One that it has only dropped is closed by the collector.
        gc.collect()
        _ask("litefs_start", path)
    _started_in = os.getpid()


def uri(name: _Path, *, at: _Point | None = None, read_only: bool = False) -> str:
    """The URI of a database, for ATTACH or for a library that opens its own connections. It starts no node.

    SQLAlchemy takes it behind "sqlite:///".
    """
    # Without uri=true SQLAlchemy drops the parameters, and opens a plain file named "file:NAME". SQLite ignores it.
    return _sqlite_uri(name, at, read_only) + "&uri=true"


def _sqlite_uri(name: _Path, at: _Point | None, read_only: bool) -> str:
    text = "file:" + urllib.parse.quote(os.fsencode(_name(name)), safe="") + "?vfs=litefs"
    if isinstance(at, datetime.datetime):
        at = at.astimezone(datetime.timezone.utc).isoformat(timespec="milliseconds")
    if at is not None:
        text += "&at=" + urllib.parse.quote(_text(at, "a point in time"), safe="")
    return text + "&mode=ro" if read_only else text


@overload
def connect(name: _Path, *, config: _Path | None = None, at: _Point | None = None, read_only: bool = False,
            factory: type[_Connection], **options: Any) -> _Connection:
    ...


@overload
def connect(name: _Path, *, config: _Path | None = None, at: _Point | None = None, read_only: bool = False,
            **options: Any) -> sqlite3.Connection:
    ...


def connect(name: _Path, *, config: _Path | None = None, at: _Point | None = None, read_only: bool = False,
            **options: Any) -> sqlite3.Connection:
    """Opens the node's database `name`, which is data.dir/db/NAME, and creates it on the primary if it is missing.

    `config` is as for start(). `at` opens an earlier state from the backup, read-only: a datetime, or text such as
    "10m ago". All other arguments go to sqlite3.connect().
    """
    if "uri" in options:
        raise TypeError("litefs: connect() takes a database's name, and no argument 'uri'")
    address = _sqlite_uri(name, at, read_only)
    start(config)
    try:
        connection: sqlite3.Connection = sqlite3.connect(address, uri=True, **options)
    except sqlite3.Error as error:
        error.args = (f"{error}: {message() or os.fsdecode(name)}",)
        raise
    return connection


def role() -> Role:
    """What the node is now."""
    return cast(Role, _ask_node("litefs_role"))


def primary() -> str | None:
    """The primary's host name. None on the primary, or if it is unknown."""
    return cast(Optional[str], _ask_node("litefs_primary"))


def lag() -> float | None:
    """The seconds by which this node is behind the primary. None if that is unknown."""
    lag_ms = cast(Optional[int], _ask_node("litefs_lag"))
    return None if lag_ms is None else lag_ms / 1000


def position(name: _Path) -> str:
    """The position of a database after its last commit, as TXID/CHECKSUM."""
    return cast(str, _ask_node("litefs_position", _name(name)))


def wait(name: _Path, position: str | int, timeout: float = 5.0) -> bool:
    """Waits until a database has reached a position or a TXID. False if `timeout` seconds pass first."""
    return bool(_ask_node("litefs_wait", position, _milliseconds(timeout), _name(name)))


def backup_sync(name: _Path, timeout: float = 60.0) -> None:
    """Waits until the backup has all commits of a database. Raises after `timeout` seconds, and on a replica."""
    _ask_node("litefs_backup_sync", _name(name), _milliseconds(timeout))


def message() -> str | None:
    """Why the node last refused something in this thread, since its last connect() or start()."""
    return cast(Optional[str], _ask("litefs_message")) if _is_loaded else None
