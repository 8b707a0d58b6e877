"""What the operations return. The fields are those that vfs/call_records.cc writes.

A position is text, TXID/CHECKSUM. Times are in UTC.
"""

from __future__ import annotations

import datetime
from dataclasses import dataclass, field
from typing import Any, Literal, Union

Role = Literal["primary", "replica", "starting"]


@dataclass(frozen=True)
class Status:
    """A node, as `litefs status` shows it."""

    role: Role
    name: str
    node_id: str
    cluster_id: str | None
    epoch: int  # counts primaries
    primary_url: str | None  # None on the primary, or if it is unknown
    durability: str
    details: dict[str, Any] = field(repr=False)  # all of it and more, as GET /status answers


@dataclass(frozen=True)
class Problem:
    """Something that an operator should know, on any node of the cluster."""

    id: str
    kind: str  # such as "backup" or "lost-state"
    node: str  # the name of the node that has noticed it
    what: str
    remedy: str | None
    since: datetime.datetime
    is_outage: bool  # clients are not served


@dataclass(frozen=True)
class Metric:
    """One sample of a metric."""

    name: str
    labels: dict[str, str]
    value: float


@dataclass(frozen=True)
class DatabaseInfo:
    """A database of this node."""

    name: str
    state: str  # "ready", "opening", "fenced", "loading" or "stopped"
    detail: str | None  # why it is not ready
    position: str
    size_bytes: int


@dataclass(frozen=True)
class Verified:
    """A database that a check has found sound."""

    database: str
    position: str
    checked_bytes: int


@dataclass(frozen=True)
class BackupSpan:
    """States of a database that the backup can restore."""

    database: str
    first: str
    last: str
    first_time: datetime.datetime
    last_time: datetime.datetime
    ends_deleted: bool


@dataclass(frozen=True)
class Member:
    """A node of an elected cluster."""

    name: str
    url: str
    node_id: str | None
    is_voter: bool
    is_in_sync: bool


@dataclass(frozen=True)
class KeptCopy:
    """Data that a node has put aside instead of destroying it."""

    id: str
    kind: str  # such as "lost", "deleted" or "replaced"
    database: str
    why: str
    time: datetime.datetime
    size_bytes: int
    expires: bool


@dataclass(frozen=True)
class TableCounts:
    """How many rows of a table a transaction has changed."""

    table: str
    inserted: int
    updated: int
    deleted: int
    schema: Literal["created", "dropped", "altered"] | None
    is_unreadable: bool  # this SQLite cannot parse its definition, so the numbers are unknown


@dataclass(frozen=True)
class PastTransaction:
    """A transaction in the backup."""

    position: str
    time: datetime.datetime
    is_gap: bool  # it also stands for earlier transactions, which the backup lacks
    tables: list[TableCounts]


@dataclass(frozen=True)
class Omitted:
    """Stands for a text or blob of over 16 MiB in a subscription. Read it from the database."""

    size_bytes: int


Value = Union[None, int, float, str, bytes, Omitted]


@dataclass(frozen=True)
class Change:
    """What has happened to one row or table.

    After "table_reset" all rows of the table follow, so empty your copy. For "columns_added", `after` has the new
    columns with their values in the existing rows.
    """

    kind: Literal["inserted", "updated", "deleted", "table_reset", "columns_added", "table_dropped"]
    table: str
    rowid: int  # 0 in a table WITHOUT ROWID
    before: dict[str, Value] | None
    after: dict[str, Value] | None
    sql: str | None  # the table's definition, after a reset or new columns


@dataclass(frozen=True)
class Transaction:
    """A commit, with its changes. They do not have the order of the statements."""

    position: str  # resume a subscription here
    time: datetime.datetime
    is_snapshot: bool  # it has all rows: forget those that you have
    is_gap: bool  # it is the net effect of several commits, or of losing some in a failover
    changes: list[Change]
    is_failover: bool = False  # a new primary's commit: any other that you have got with this TXID or above is lost


@dataclass(frozen=True)
class Conflict:
    """A row that cannot be undone."""

    table: str
    key: str  # empty if it is about no single row
    why: str


@dataclass(frozen=True)
class Undone:
    """What an undo has done."""

    txid: int  # of the undo; 0 if nothing was committed
    restored: int  # rows that had been deleted
    reverted: int  # rows that had been updated
    removed: int  # rows that had been inserted
    conflicts: list[Conflict]


@dataclass(frozen=True)
class Restored:
    """The state that a restore has brought back."""

    position: str  # that it had in the backup
    time: datetime.datetime  # of its last commit
    way_back: str | datetime.datetime | None  # a restore to this moment takes the restore back
    warning: str | None
