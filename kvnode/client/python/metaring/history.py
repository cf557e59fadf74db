# SPDX-License-Identifier: Apache-2.0
"""The versions of a key, as Keyspace.history returns them."""

import dataclasses
from collections.abc import Callable
from typing import Any

from . import compression
from .errors import InvalidArgument, Trimmed, Unsupported
from .transaction import Record
from .wire.history import ttypes

KEEP_VERSIONS_MAX = 1000
_TYPES = {ttypes.VersionKind.PUT: 'put', ttypes.VersionKind.DELETE: 'delete',
          ttypes.VersionKind.EXPIRE: 'expire'}

Ask = Callable[[Any], Any]  # sends a HistoryRequest that has no target yet


@dataclasses.dataclass(frozen=True)
class Version:
    """One write or deletion of a key."""

    type: str            # 'put', 'delete' or 'expire'
    version: int
    value: bytes | None  # None unless it is a put
    time: float | None   # in seconds since 1970; None if it was written while history was off


def read_history(ask: Ask, key: bytes, limit: int | None) -> list[Version]:
    if limit is not None and (not isinstance(limit, int) or limit < 0):
        raise InvalidArgument(f'limit must be 0 or more, not {limit!r}')
    wanted = KEEP_VERSIONS_MAX if limit is None else min(limit, KEEP_VERSIONS_MAX)
    found: list[Version] = []
    start = None
    while len(found) < wanted:
        try:
            reply = ask(ttypes.HistoryRequest(key=key, at_version=start, limit=wanted - len(found)))
        except Trimmed:  # since the last page
            break
        found += map(_version, reply.versions or [])
        start = reply.next_version
        if not start or not reply.versions:
            break
    return found


def read_at_version(ask: Ask, key: bytes, version: int) -> Record | None:
    if isinstance(version, bool) or not isinstance(version, int) or version < 1:
        raise InvalidArgument(f'at_version must be a positive integer, not {version!r}')
    reply = ask(ttypes.HistoryRequest(key=key, at_version=version, limit=1))
    found = _version(reply.versions[0]) if reply.versions else None
    return None if found is None or found.value is None else Record(found.value, found.version)


def _version(entry: Any) -> Version:
    if entry.kind not in _TYPES:
        raise Unsupported(f'the node sent unknown version kind {entry.kind}; upgrade the client')
    value = compression.decode_value(entry) if entry.kind == ttypes.VersionKind.PUT else None
    return Version(_TYPES[entry.kind], entry.version or 0, value,
                   entry.time_ms / 1000 if entry.time_ms else None)
