# SPDX-License-Identifier: Apache-2.0
"""A keyspace at one snapshot.

Every request carries the snapshot's random id, which no later snapshot or keyspace of the same name
has. Eventual requests cannot carry it, so this class never sends one.
"""

from collections.abc import Callable
from typing import NoReturn

from .any_keyspace import Keyspace, Level, Value
from .errors import InvalidArgument, ReadOnly, Unsupported
from .eventual import EventualCall, EventualCaller
from .snapshots import SnapshotInfo


class SnapshotKeyspace(Keyspace):
    """Thread-safe. Writes are ReadOnly. Reads are Trimmed after the snapshot was deleted."""

    def __init__(self, caller: EventualCaller, name: str, snapshot: SnapshotInfo) -> None:
        super().__init__(caller, name, snapshot.checkpoint)
        self._title = f'snapshot "{snapshot.name}" of "{name}"'

    def check_writable(self) -> NoReturn:
        raise ReadOnly(f'{self._title} is read-only')

    def check_watchable(self) -> NoReturn:
        raise Unsupported(f'{self._title} never changes and cannot be watched')

    def checkpoint(self, *, idle_seconds: int = 600, timeout: float | None = None) -> NoReturn:
        raise Unsupported(f'{self._title} never changes; read it without a checkpoint')

    def _history_asker(self, consistency: Level, timeout: float | None) -> NoReturn:
        raise Unsupported(f'{self._title} has no history; read versions from the live keyspace')

    def _run(self, strong: Callable[[], Value] | None, eventual: Callable[[EventualCall], Value],
             consistency: Level, timeout: float | None) -> Value:
        if strong is None or consistency is not None or self._eventual_only:
            raise InvalidArgument(f'{self._title} has no consistency levels, contexts or siblings; '
                                  'leave them out')
        return strong()
