# SPDX-License-Identifier: Apache-2.0
"""A copy of a keyspace that is built from a scan and the events of a watch.

Each event names the version that it replaces, which reveals a missing, repeated or reordered event.
"""

from typing import NamedTuple

from outcome import Violation

Records = dict[bytes, tuple[int, bytes | None]]  # version and value by key


class Event(NamedTuple):
    key: bytes
    version: int
    previous_version: int  # 0: the key did not exist
    value: bytes | None    # None: a deletion


class ReplayModel:
    """One caller. `scanned` is the result of a scan that began after the watch."""

    def __init__(self, scanned: Records) -> None:
        self._records = dict(scanned)
        self._last_event: dict[bytes, int] = {}  # version by key

    def apply(self, event: Event) -> Violation | None:
        last = self._last_event.get(event.key)
        held = self._records.pop(event.key, (0, None))[0]
        self._last_event[event.key] = event.version
        if event.value is not None:
            self._records[event.key] = event.version, event.value
        details = f'{event} after version {last or held}'
        if last is not None and event.version <= last:
            return Violation('an event is repeated or out of order', details)
        # The scan may already have seen the first event of a key, or a later deletion.
        is_in_scan = last is None and (held == 0 or event.version <= held)
        if event.previous_version != held and not is_in_scan:
            return Violation('an event is missing', details)
        return None

    def check(self, scanned: Records) -> Violation | None:
        """Valid once the writers have stopped and all events are applied."""
        details = [f'{key!r}: replayed {self._records.get(key)}, scanned {scanned.get(key)}'
                   for key in sorted(scanned.keys() | self._records.keys())
                   if scanned.get(key) != self._records.get(key)]
        if details:
            return Violation('the replayed events differ from the keyspace', '\n'.join(details[:5]))
        return None
