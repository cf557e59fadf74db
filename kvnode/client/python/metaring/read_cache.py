# SPDX-License-Identifier: Apache-2.0
"""The optional cache of `get` results, with the rules of kvnode/client/remote/read_cache.h.

Entries expire `ttl` seconds after their read began, and the least recently used go first. A write
of this client drops its keys when it ends. A read that overlapped such a write is not cached,
because it may have seen the older value.
"""

import collections
import math
import threading
import time
from collections.abc import Callable, Iterable
from typing import NamedTuple

from . import fork
from .errors import InvalidArgument
from .transaction import Record

_ENTRY_BYTES = 300  # what an entry takes besides its key and value
_SHARES = 256

_Name = tuple[str, bytes]  # keyspace and key


class _Entry(NamedTuple):
    record: Record | None
    expires: float
    cost: int


class ReadCache:
    """Thread-safe. One for all keyspaces of a client."""

    def __init__(self, bytes_max: int, ttl: float) -> None:
        """`bytes_max` 0 turns it off. InvalidArgument."""
        if not isinstance(bytes_max, int) or bytes_max < 0:
            raise InvalidArgument(f'read_cache_bytes must be an integer >= 0, not {bytes_max!r}')
        if not isinstance(ttl, (int, float)) or not 0 < ttl < math.inf:
            raise InvalidArgument(f'read_cache_ttl must be a number of seconds > 0, not {ttl!r}')
        self._bytes_max = bytes_max
        self._ttl = ttl
        self.reset_after_fork()
        fork.register(self)

    def reset_after_fork(self) -> None:
        self._lock = threading.Lock()  # guards what follows
        self._entries: collections.OrderedDict[_Name, _Entry] = collections.OrderedDict()
        self._bytes = 0
        self._writes = [0] * _SHARES  # that have ended, for the keys of each share

    def get(self, keyspace: str, key: bytes, read: Callable[[], Record | None]) -> Record | None:
        """The cached result, or that of `read`. That a key is missing is cached too."""
        if not self._bytes_max:
            return read()
        fork.check()
        name, share, began = (keyspace, key), hash(key) % _SHARES, time.monotonic()
        with self._lock:
            entry = self._entries.get(name)
            if entry is not None and began < entry.expires:
                self._entries.move_to_end(name)
                return entry.record
            self._erase(name)
            writes = self._writes[share]
        record = read()
        cost = _ENTRY_BYTES + len(key) + (0 if record is None else len(record.value))
        with self._lock:
            if writes == self._writes[share] and (record is None or record.ttl is None):
                self._keep(name, _Entry(record, began + self._ttl, cost))
        return record

    def drop(self, keyspace: str, keys: Iterable[bytes]) -> None:
        """A write of these keys has ended, with any outcome."""
        if not self._bytes_max:
            return
        fork.check()
        with self._lock:
            for key in keys:
                self._writes[hash(key) % _SHARES] += 1
                self._erase((keyspace, key))

    def clear(self) -> None:
        fork.check()
        with self._lock:
            self._entries.clear()
            self._bytes = 0
            self._writes = [count + 1 for count in self._writes]

    def _keep(self, name: _Name, entry: _Entry) -> None:
        self._erase(name)
        if entry.cost > self._bytes_max // 4:  # it would evict too much
            return
        self._entries[name] = entry
        self._bytes += entry.cost
        while self._bytes > self._bytes_max:
            self._erase(next(iter(self._entries)))

    def _erase(self, name: _Name) -> None:
        if (entry := self._entries.pop(name, None)) is not None:
            self._bytes -= entry.cost
