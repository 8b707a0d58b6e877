"""What the commands of `litefs` do, as functions. The package's own documentation has their common rules."""

from __future__ import annotations

import contextlib
import datetime
import sqlite3
from collections.abc import Iterator, Sequence
from typing import Union, cast

from ._answer import Answer, Error, call
from ._control import Path, ask_node, checked_name, milliseconds
from ._records import (BackupSpan, Change, DatabaseInfo, KeptCopy, Member, Metric, PastTransaction, Problem, Restored,
                       Status, Transaction, Undone, Verified)

# A position, a TXID, a time, or text such as "10m ago".
Moment = Union[str, int, datetime.datetime]


def status(*, timeout: float | None = None) -> Status:
    """The node's state."""
    return cast(Status, call("status", timeout)[0])


def problems(*, timeout: float | None = None) -> list[Problem]:
    """The problems that last now, on any node of the cluster."""
    return call("problems", timeout)


def metrics(*, timeout: float | None = None) -> list[Metric]:
    """The node's metrics, sample by sample."""
    return call("metrics", timeout)


def metrics_text(*, timeout: float | None = None) -> str:
    """The node's metrics in Prometheus's text format."""
    return cast(str, call("metrics_text", timeout)[0])


def databases() -> list[DatabaseInfo]:
    """The node's databases, by name."""
    return call("databases", None)


def address() -> str:
    """HOST:PORT at which the node listens."""
    return cast(str, call("address", None)[0])


def wait_until_ready(*, timeout: float | None = None) -> None:
    """Waits until the node has a role, and has caught up if it is a replica."""
    call("wait_until_ready", timeout)


def wait(name: Path, position: str | bytes | float, timeout: float = 5.0) -> bool:
    """Waits until a database has reached a position or a TXID. False if `timeout` seconds pass first."""
    milliseconds(timeout)  # a wrong one is an error even if there is no wait
    # Mostly the position is there already, and that needs no thread. An error may pass until the deadline.
    with contextlib.suppress(sqlite3.OperationalError):
        if ask_node("litefs_wait", position, 0, checked_name(name)):
            return True
    if isinstance(position, float):
        position = int(position)
    text = position.decode() if isinstance(position, (bytes, bytearray)) else str(position)
    try:
        call("wait", timeout, name=checked_name(name), position=text)
    except Error as error:
        if error.code != "timed_out":
            raise
        return False
    return True


def catch_up(name: Path, *, timeout: float | None = None) -> str:
    """Waits until this node has all that the primary has committed so far, and returns that position."""
    return cast(str, call("catch_up", timeout, name=checked_name(name))[0])


def sync(*, timeout: float | None = None) -> None:
    """Waits until all commits so far have reached the durability level. Only on the primary."""
    call("sync", timeout)


def verify(name: Path | None = None, *, timeout: float | None = None) -> list[Verified]:
    """Checks this node's pages against their checksums. "corrupt": some are damaged, and the node repairs them."""
    return call("verify", timeout, name=name)


def promote(*, timeout: float | None = None) -> None:
    """Makes this node the primary, by asking the present one for a handoff. Only in the process that runs the node."""
    call("promote", timeout)


def hand_off(successor: str | None = None, *, timeout: float | None = None) -> None:
    """Makes the node of that name the primary, or any that has caught up. Only in the process that runs the primary."""
    call("hand_off", timeout, successor=successor)


def members(*, timeout: float | None = None) -> list[Member]:
    """The nodes of an elected cluster. A static lease has none."""
    return call("members", timeout)


def add_member(address: str, *, voter: bool = True, timeout: float | None = None) -> None:
    """Adds the running node at HOST:PORT or a URL to a raft cluster."""
    call("add_member", timeout, address=address, voter=bool(voter))


def remove_member(member: str, *, timeout: float | None = None) -> None:
    """Removes a member by its name, URL or id."""
    call("remove_member", timeout, member=member)


def backup_sync(name: Path, timeout: float = 60.0) -> None:
    """Waits until the backup has all commits of a database. Raises after `timeout` seconds, and on a replica."""
    call("backup_sync", timeout, name=checked_name(name))


def backup_spans(*, timeout: float | None = None) -> list[BackupSpan]:
    """What the backup can restore."""
    return call("backup_spans", timeout)


def verify_backup(name: Path | None = None, *, read_all: bool = False, timeout: float | None = None) -> list[Verified]:
    """Compares the backup's newest states with this node's. `read_all` also reads all that earlier moments need."""
    return call("verify_backup", timeout, name=name, read_all=bool(read_all))


def history(name: Path, *, since: Moment | None = None, until: Moment | None = None,
            tables: Sequence[str] | None = None, timeout: float | None = None) -> list[PastTransaction]:
    """The backup's transactions after the state `since`, oldest first."""
    return call("history", timeout, name=checked_name(name), since=since, until=until, tables=tables)


def diff(name: Path, *, since: Moment | None = None, until: Moment | None = None, tables: Sequence[str] | None = None,
         timeout: float | None = None) -> list[Change]:
    """The rows in which two states of the backup differ, by default its oldest and its newest."""
    return call("diff", timeout, name=checked_name(name), since=since, until=until, tables=tables)


def undo(name: Path, last: str | int, *, first: str | int | None = None, tables: Sequence[str] | None = None,
         trial: bool = False, skip_conflicts: bool = False, timeout: float | None = None) -> Undone:
    """Reverses the transaction with the position or TXID `last`, or all from `first` on, and keeps later writes.

    "diverged": later writes are in the way, and nothing has changed. A `trial` lists them, and only tells what would
    happen. `skip_conflicts` leaves those rows, and undoes the rest.
    """
    return cast(Undone, call("undo", timeout, name=checked_name(name), last=last, first=first, tables=tables,
                             trial=bool(trial), skip_conflicts=bool(skip_conflicts))[0])


def restore(name: Path, at: Moment, *, timeout: float | None = None) -> Restored:
    """Puts a whole database back to an earlier state, on all nodes. Connections stay open. Only on the primary."""
    return cast(Restored, call("restore", timeout, name=checked_name(name), at=at)[0])


def restore_to(name: Path, file: Path, at: Moment | None = None, *, timeout: float | None = None) -> Restored:
    """Writes a state of the backup to a new file, by default the newest that has been uploaded."""
    return cast(Restored, call("restore_to", timeout, name=checked_name(name), file=file, at=at)[0])


def import_from(name: Path, file: Path, *, timeout: float | None = None) -> str:
    """Replaces a database by a SQLite file, and keeps a copy of its former content. Returns the new position."""
    return cast(str, call("import_from", timeout, name=checked_name(name), file=file)[0])


def export_to(name: Path, file: Path, *, timeout: float | None = None) -> str:
    """Writes a database to a new SQLite file while writers go on. Returns the position that the file has."""
    return cast(str, call("export_to", timeout, name=checked_name(name), file=file)[0])


def delete(name: Path, *, force: bool = False) -> bool:
    """Deletes a database on all nodes. No connection may have it open. False if there is none.

    With `force` it is deleted even if its last state cannot be kept for undelete().
    """
    return bool(call("delete", None, name=checked_name(name), force=force))


def undelete(name: Path, *, timeout: float | None = None) -> str:
    """Brings a deleted database back, and returns its position."""
    return cast(str, call("undelete", timeout, name=checked_name(name))[0])


def kept_copies(*, timeout: float | None = None) -> list[KeptCopy]:
    """What this node has put aside, oldest first."""
    return call("kept_copies", timeout)


def export_kept(id: str, file: Path, *, timeout: float | None = None) -> None:
    """Writes a kept copy to a new SQLite file."""
    call("export_kept", timeout, id=id, file=file)


def restore_kept(id: str, *, timeout: float | None = None) -> str:
    """Makes a kept copy the present state of its database, and keeps the state before. Returns the new position."""
    return cast(str, call("restore_kept", timeout, id=id)[0])


def remove_kept(id: str, *, timeout: float | None = None) -> None:
    """Removes a kept copy for good."""
    call("remove_kept", timeout, id=id)


class Subscription(Iterator[Transaction]):
    """The commits of a database, for one thread at a time. Like a generator, it ends at any exception in its wait."""

    def __init__(self, answer: Answer) -> None:
        self._answer = answer

    def __next__(self) -> Transaction:
        changes: list[Change] = []
        try:
            while isinstance(result := next(self._answer), Change):
                changes.append(result)
            result.changes.extend(changes)
        except BaseException:
            self.close()
            raise
        return cast(Transaction, result)

    def close(self) -> None:
        """Ends the iteration. Another thread or a signal's handler may call it."""
        self._answer.abandon()

    def __enter__(self) -> Subscription:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


def subscribe(name: Path, *, tables: Sequence[str] | None = None, since: str | None = None, snapshot: bool = False,
              all_commits: bool = False, timeout: float | None = None) -> Subscription:
    """Follows the commits that change `tables`, on any node. The key changes.databases must name the database.

    It returns when no later commit can be missed, and `timeout` is only for that. `since` resumes after a position.
    With `snapshot` all rows come first, unless the node can resume; without it that failure is "diverged".
    `all_commits` adds the commits that change none of the tables, so that your `since` stays recent.
    """
    answer = Answer("subscribe", timeout, name=checked_name(name), tables=tables, since=since, snapshot=bool(snapshot),
                    all_commits=bool(all_commits))
    try:
        next(answer)
    except BaseException:
        answer.release()
        raise
    return Subscription(answer)
