# SPDX-License-Identifier: Apache-2.0
"""The changes below a directory, through long polls of file_watch."""

import collections
import dataclasses
import time
from typing import Any

from .errors import InvalidArgument
from .volume_calls import VolumeCalls
from .volume_stat import text
from .wire.files import ttypes

_TYPES = {ttypes.FileEventType.CREATE: 'create', ttypes.FileEventType.CHANGE: 'change',
          ttypes.FileEventType.RENAME: 'rename', ttypes.FileEventType.REMOVE: 'remove'}
_POLL_SECONDS_MAX = 10.0


@dataclasses.dataclass(frozen=True)
class FileEvent:
    """Inode, parent and name are those at the time of the event. Paths use the location of the
    parent at delivery. Parent, name and path are None if no name of a hard-linked file was found.
    """

    type: str       # 'create', 'change', 'rename' or 'remove'
    ino: int
    file_type: int  # S_IFMT bits
    parent: int | None
    name: str | None
    path: str | None
    old_parent: int | None  # these three for 'rename'
    old_name: str | None
    old_path: str | None
    changed: tuple[str, ...]  # for 'change': 'content', 'mode', 'owner', 'mtime', 'xattrs'
    cursor: str = dataclasses.field(repr=False)  # resumes after this event


class DirectoryWatcher:
    """An endless iterator of FileEvent. Made by Volume.watch. One caller.

    It raises Trimmed if it has fallen too far behind, and NotFound after the removal of the
    directory. After any other error it can be used again, and loses nothing."""

    def __init__(self, calls: VolumeCalls, path: bytes, cursor: str | None) -> None:
        if cursor is not None and not (isinstance(cursor, str) and cursor and cursor.isascii()):
            raise InvalidArgument('cursor must be the cursor of an earlier event or watcher')
        self._calls = calls
        self._path = path
        self._events: collections.deque[FileEvent] = collections.deque()
        self._fetched = self._returned = cursor or ''
        if cursor is None:
            self._fetch(0)

    @property
    def cursor(self) -> str:
        """Resumes after the events that have been returned."""
        return self._returned if self._events else self._fetched

    def poll(self, timeout: float | None = None) -> list[FileEvent]:
        """The next events, as soon as there are any; none after `timeout` seconds. While a
        slot has no leader, it waits for one for up to the client's timeout, and then raises."""
        self._await(timeout)
        events = list(self._events)
        self._events.clear()
        return events

    def __iter__(self) -> 'DirectoryWatcher':
        return self

    def __next__(self) -> FileEvent:
        self._await(None)
        event = self._events.popleft()
        self._returned = event.cursor
        return event

    def _await(self, timeout: float | None) -> None:
        if timeout is not None and not timeout >= 0:
            raise InvalidArgument('timeout must not be negative')
        end = time.monotonic() + (float('inf') if timeout is None else timeout)
        while not self._events:
            self._fetch(min(max(end - time.monotonic(), 0), _POLL_SECONDS_MAX))
            if time.monotonic() >= end:
                return

    def _fetch(self, seconds: float) -> None:
        reply = self._calls.read('file_watch', ttypes.FileWatchRequest(
            path=self._path, cursor=self._fetched or None, wait_ms=round(seconds * 1000)))
        events = [_event_of(each) for each in reply.events or []]
        self._returned, self._fetched = self._fetched, reply.cursor
        self._events.extend(events)


def _event_of(sent: Any) -> FileEvent:
    name, path, old_name, old_path = (
        None if each is None else text(each)
        for each in (sent.name, sent.path, sent.old_name, sent.old_path))
    return FileEvent(_TYPES.get(sent.type, 'unknown'), sent.ino, sent.file_type, sent.parent, name,
                     path, sent.old_parent, old_name, old_path, tuple(sent.changed or ()),
                     sent.cursor)
