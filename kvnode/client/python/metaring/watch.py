# SPDX-License-Identifier: Apache-2.0
"""Watcher: the changes of a strong keyspace. One node gathers them from all slots."""

import collections
import time
from collections.abc import Callable
from types import TracebackType
from typing import Any, NamedTuple

from . import compression
from .errors import Cancelled, Internal, InvalidArgument
from .wire.kv import ttypes as kv
from .wire.watch import ttypes

_POLL_SECONDS = 5.0  # so long a waiting thread may take to notice close()
_TYPES = {ttypes.WatchEventType.PUT: 'put', ttypes.WatchEventType.DELETE: 'delete',
          ttypes.WatchEventType.EXPIRE: 'expire'}


class Event(NamedTuple):
    """The effect of one write or transaction on one key."""

    type: str  # 'put', 'delete' or 'expire'
    key: bytes
    version: int
    # Of a put. None with keys_only, and for a value over 8 KiB whose key has changed again.
    value: bytes | None
    previous_version: int  # 0: the key did not exist
    previous_value: bytes | None  # with previous_values; None over 8 KiB
    cursor: str  # resumes right after this event


class Watcher:
    """Made by Keyspace.watch. Iterating waits for each event, until close(). For one thread, but
    any thread may close it. After Unavailable or DeadlineExceeded it can be used again. Trimmed:
    changes after the cursor are no longer known, so start a new watch, then scan."""

    def __init__(self, call: Callable[[Any], Any], keyspace: str, wanted: Any, cursor: str | None
                 ) -> None:
        if cursor is not None and (not isinstance(cursor, str) or not cursor):
            raise InvalidArgument('cursor must be None, or the str of an earlier event')
        self._call = call
        self._request = ttypes.WatchRequest(target=kv.Target(keyspace=keyspace), filter=wanted,
                                            event_cursors=True)
        self._received: collections.deque[Any] = collections.deque()
        self._closed = False
        self._cursor = self._reply_cursor = cursor or ''
        self._fetch(0)

    @property
    def cursor(self) -> str:
        """Resumes right after the last event that was returned."""
        return self._cursor if self._received else self._reply_cursor

    def poll(self, timeout: float = 0) -> list[Event]:
        """The next events. Empty if there is none within `timeout` seconds. While a slot has no
        leader, it waits for one for up to the client's timeout, and then raises."""
        if not timeout >= 0:
            raise InvalidArgument(f'timeout must be 0 or more, not {timeout}')
        end = time.monotonic() + timeout
        while not self._closed and not self._received:
            self._fetch(min(max(end - time.monotonic(), 0), _POLL_SECONDS))
            if time.monotonic() >= end:
                break
        if self._closed:
            raise Cancelled('the watcher is closed')
        events = [_event(each) for each in self._received]
        self._received.clear()
        return events

    def close(self) -> None:
        self._closed = True

    def __iter__(self) -> 'Watcher':
        return self

    def __next__(self) -> Event:
        while not self._closed and not self._received:
            self._fetch(_POLL_SECONDS)
        if self._closed:
            raise StopIteration
        event = _event(self._received[0])
        self._received.popleft()
        self._cursor = event.cursor
        return event

    def __enter__(self) -> 'Watcher':
        return self

    def __exit__(self, kind: type[BaseException] | None, value: BaseException | None,
                 traceback: TracebackType | None) -> None:
        self.close()

    def _fetch(self, seconds: float) -> None:
        self._request.cursor = self._cursor = self._reply_cursor
        self._request.wait_ms = round(seconds * 1000)
        reply = self._call(self._request)
        if not reply.cursor:
            raise Internal("the node's reply has no cursor")
        self._received.extend(reply.events or ())
        self._reply_cursor = reply.cursor


def _event(sent: Any) -> Event:
    if sent.type not in _TYPES or not sent.cursor:
        raise Internal('the node sent an event of an unknown type, or without a cursor')
    return Event(_TYPES[sent.type], sent.key or b'', sent.version or 0,
                 _decoded(sent.value, sent.codec), sent.previous_version or 0,
                 _decoded(sent.previous_value, sent.previous_codec), sent.cursor)


def _decoded(value: bytes | None, codec: int | None) -> bytes | None:
    if value is None or not codec:
        return value
    return compression.decode_value(kv.Record(value=value, codec=codec))
