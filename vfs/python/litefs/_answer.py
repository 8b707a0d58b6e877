"""Asks the extension for an operation, and reads its answer from a socket. vfs/calls.h describes the protocol."""

from __future__ import annotations

import contextlib
import datetime
import json
import os
import re
import socket
import sqlite3
import weakref
from collections.abc import Iterator
from typing import Any, Callable, Literal, NamedTuple, cast

from . import _control, _records

ErrorCode = Literal["io", "corrupt", "not_found", "exists", "invalid", "busy", "no_space", "read_only", "unsupported",
                    "unavailable", "diverged", "timed_out", "cancelled", "no_memory", "forked", "internal"]

_READ_BYTES = 1 << 16
_YEAR_1970 = datetime.datetime(1970, 1, 1, tzinfo=datetime.timezone.utc)


class Error(sqlite3.OperationalError):
    """An operation has failed. Decide by `code`, and show the message."""

    code: ErrorCode
    # As sqlite3 sets them for a failed SQL function.
    sqlite_errorcode, sqlite_errorname = 1, "SQLITE_ERROR"


class _End(NamedTuple):
    code: ErrorCode | Literal["ok"]
    message: str


def _error(code: ErrorCode, message: str) -> Error:
    error = Error(f"litefs: {message}")
    error.code = code
    return error


def _labels(text: str) -> dict[str, str]:
    return {name: json.loads(value, strict=False) for name, value in re.findall(r'(\w+)=("(?:\\.|[^"\\])*")', text)}


_VALUES: dict[str, Callable[[Any], object]] = {
    "integer": int,
    "real": float,
    "text": lambda digits: bytes.fromhex(digits).decode(errors="surrogateescape"),
    "blob": bytes.fromhex,
    "time": lambda ms: _YEAR_1970 + datetime.timedelta(milliseconds=ms),
    "json": json.loads,
    "labels": _labels,
    "row": dict,
}


def _typed(members: dict[str, Any]) -> object:
    kind = members.pop("type")
    if kind in _VALUES:
        return _VALUES[kind](members["value"])
    return _End(**members) if kind == "End" else getattr(_records, kind)(**members)


_DECODER = json.JSONDecoder(object_hook=_typed)


def _shut_down(channel: socket.socket, how: int, process: int) -> None:
    """A forked process has the same socket, and must not end its parent's operation."""
    if os.getpid() == process:
        with contextlib.suppress(OSError):  # it is closed already
            channel.shutdown(how)


def _release(channel: socket.socket, process: int) -> None:
    _shut_down(channel, socket.SHUT_RDWR, process)
    channel.close()


class Answer(Iterator[Any]):
    """The results of an operation that runs on a thread of the extension. It raises Error if that fails."""

    def __init__(self, operation: str, timeout: float | None, **arguments: object) -> None:
        timeout_ms = None if timeout is None else _control.milliseconds(timeout)
        request = os.fsencode(_control.to_json(dict(arguments, op=operation, timeout_ms=timeout_ms)))
        self._channel = socket.socket(fileno=cast(int, _control.ask_node("litefs_control_call", request)))
        self._channel.settimeout(None)  # the application may have set a default
        self._process, self._unread, self._is_over = os.getpid(), bytearray(), False
        self.release = weakref.finalize(self, _release, self._channel, self._process)
        self.release.atexit = False  # a daemon thread may still read

    def __next__(self) -> Any:
        if os.getpid() != self._process:
            raise _error("forked", "this process was forked from the one that began the operation")
        searched = 0
        while not self._is_over and (end := self._unread.find(b"\n", searched)) < 0:
            searched = len(self._unread)
            self._unread += self._channel.recv(_READ_BYTES)
            if len(self._unread) == searched and not self._is_over:
                raise _error("internal", "the operation has ended without an answer")
        if self._is_over:
            raise StopIteration
        result = _DECODER.decode(self._unread[:end].decode())
        del self._unread[:end + 1]
        if not isinstance(result, _End):
            return result
        self._is_over = True
        if result.code == "ok":
            raise StopIteration
        raise _error(result.code, result.message)

    def cancel(self) -> None:
        """Returns when the operation has ended, so that it changes nothing afterwards."""
        _shut_down(self._channel, socket.SHUT_WR, self._process)
        while self._channel.recv(_READ_BYTES):
            pass

    def abandon(self) -> None:
        """Cancels without waiting, and ends the iteration, also in another thread."""
        self._is_over = True
        _shut_down(self._channel, socket.SHUT_RDWR, self._process)


def call(operation: str, timeout: float | None, **arguments: object) -> list[Any]:
    """Returns all results. An exception in the wait, such as that of Ctrl-C, cancels the operation."""
    answer = Answer(operation, timeout, **arguments)
    try:
        return list(answer)
    except BaseException:
        answer.cancel()
        raise
    finally:
        answer.release()
