"""Replicated SQLite: runs a node of liblitefs in this process, and opens its databases with the module sqlite3.

    db = litefs.connect("app.db", config="litefs.yml")

Importing starts nothing. The node starts at the first call, and runs until the process ends. Any thread may call every
function. Failures are raised as sqlite3's own exceptions, and those of operations as Error, which has a `code`.

`timeout` limits an operation, in seconds. Without it, work that gets on may take any time, but each wait for another
node or a lock ends after 30 seconds. Ctrl-C cancels an operation. A change that is cut short is wholly made, or not at
all. An operation that writes a database waits for its write lock, so end your own transaction first.
"""

from __future__ import annotations

import datetime
import os
import sqlite3
import urllib.parse
from typing import Any, Optional, TypeVar, Union, cast, overload

from ._answer import Error, ErrorCode
from ._control import Config, Path, ask_node, checked_name, checked_text, message, start, time_text
from ._operations import (Moment, Subscription, add_member, address, backup_spans, backup_sync, catch_up, databases,
                          delete, diff, export_kept, export_to, hand_off, history, import_from, kept_copies, members,
                          metrics, metrics_text, problems, promote, remove_kept, remove_member, restore, restore_kept,
                          restore_to, status, subscribe, sync, undelete, undo, verify, verify_backup, wait,
                          wait_until_ready)
from ._records import (BackupSpan, Change, Conflict, DatabaseInfo, KeptCopy, Member, Metric, Omitted, PastTransaction,
                       Problem, Restored, Role, Status, TableCounts, Transaction, Undone, Value, Verified)

__all__ = ["BackupSpan", "Change", "Conflict", "DatabaseInfo", "Error", "ErrorCode", "KeptCopy", "Member", "Metric",
           "Moment", "Omitted", "PastTransaction", "Problem", "Restored", "Role", "Status", "Subscription",
           "TableCounts", "Transaction", "Undone", "Value", "Verified", "add_member", "address", "backup_spans",
           "backup_sync", "catch_up", "connect", "databases", "delete", "diff", "export_kept", "export_to", "hand_off",
           "history", "import_from", "kept_copies", "lag", "members", "message", "metrics", "metrics_text", "position",
           "primary", "problems", "promote", "remove_kept", "remove_member", "restore", "restore_kept", "restore_to",
           "role", "start", "status", "subscribe", "sync", "undelete", "undo", "uri", "verify", "verify_backup", "wait",
           "wait_until_ready"]

_Point = Union[str, datetime.datetime]
_Connection = TypeVar("_Connection", bound=sqlite3.Connection)


def uri(name: Path, *, at: _Point | None = None, read_only: bool = False) -> str:
    """The URI of a database, for ATTACH or for a library that opens its own connections. It starts no node.

    SQLAlchemy takes it behind "sqlite:///".
    """
    # Without uri=true SQLAlchemy drops the parameters, and opens a plain file named "file:NAME". SQLite ignores it.
    return _sqlite_uri(name, at, read_only) + "&uri=true"


def _sqlite_uri(name: Path, at: _Point | None, read_only: bool) -> str:
    text = "file:" + urllib.parse.quote(os.fsencode(checked_name(name)), safe="") + "?vfs=litefs"
    if isinstance(at, datetime.datetime):
        at = time_text(at)
    if at is not None:
        text += "&at=" + urllib.parse.quote(checked_text(at, "a point in time"), safe="")
    return text + "&mode=ro" if read_only else text


@overload
def connect(name: Path, *, config: Config | None = None, at: _Point | None = None, read_only: bool = False,
            factory: type[_Connection], **options: Any) -> _Connection:
    ...


@overload
def connect(name: Path, *, config: Config | None = None, at: _Point | None = None, read_only: bool = False,
            **options: Any) -> sqlite3.Connection:
    ...


def connect(name: Path, *, config: Config | None = None, at: _Point | None = None, read_only: bool = False,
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
    return cast(Role, ask_node("litefs_role"))


def primary() -> str | None:
    """The primary's host name. None on the primary, or if it is unknown."""
    return cast(Optional[str], ask_node("litefs_primary"))


def lag() -> float | None:
    """The seconds by which this node is behind the primary. None if that is unknown."""
    lag_ms = cast(Optional[int], ask_node("litefs_lag"))
    return None if lag_ms is None else lag_ms / 1000


def position(name: Path) -> str:
    """The position of a database after its last commit, as TXID/CHECKSUM."""
    return cast(str, ask_node("litefs_position", checked_name(name)))
