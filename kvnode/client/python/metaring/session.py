# SPDX-License-Identifier: Apache-2.0
"""Session gives read-your-writes and monotonic reads in eventual keyspaces.

It follows kvnode/client/eventual/read_session.h, which also defines the token.
"""

import dataclasses
import enum
import heapq
import re
import threading
from collections.abc import Iterable
from typing import Any

from . import fork
from .errors import InvalidArgument, Unsupported
from .ring import CAN_HASH, xxhash

KEYS_MAX = 16_384
TOKEN_BYTES_MAX = 4096
_TOKEN_HEAD_BYTES_MAX = 20
_STAMP_MAX = (1 << 62) - 1
_NUMBER = '[0-9a-f]{1,16}'
_TOKEN = re.compile(rf'1\.{_NUMBER}\.[01](\.{_NUMBER}-{_NUMBER}(-{_NUMBER}-{_NUMBER})*)*')

Dots = dict[int, int]  # counters by actor


class Verdict(enum.Enum):
    CURRENT = 1  # the record includes everything that the session has seen of the key
    BEHIND = 2   # it lacks a version that the session has seen
    UNKNOWN = 3  # the session may have seen the key, but has dropped it


@dataclasses.dataclass
class _Seen:
    stamp: int = 1
    dots: Dots = dataclasses.field(default_factory=dict)

    def is_in(self, record: Any) -> bool:
        """With `settled`, a replica that has purged a tombstone is not behind."""
        dots, settled = _dots_of(record.dots), record.settled or 0
        if not dots:
            return max(settled, record.version or 0) >= self.stamp
        return all(max(dots.get(actor, 0), settled) >= counter
                   for actor, counter in self.dots.items())


def key_hash(keyspace_id: int, key: bytes) -> int:
    digest: int = xxhash.xxh3_64_intdigest(key, seed=keyspace_id)
    return digest


def _dots_of(dots: Iterable[Any] | None) -> Dots:
    return {(dot.actor or 0) % (1 << 64): dot.counter or 0 for dot in dots or ()}


class Session:
    """Thread-safe. Pass it to Client or Client.keyspace. It needs python3-xxhash."""

    def __init__(self, token: str | None = None) -> None:
        """With a token, it continues the session that returned it. InvalidArgument."""
        if not CAN_HASH:
            raise Unsupported('sessions need the xxhash module; install python3-xxhash')
        self._lock = threading.Lock()  # guards what follows
        self._keys: dict[int, _Seen] = {}
        self._floor = 0  # no dropped key had a higher stamp
        self._weak = False
        fork.register(self)
        if token is not None:
            self.merge(token)

    def reset_after_fork(self) -> None:
        self._lock = threading.Lock()

    def token(self) -> str:
        """What the session has seen, as at most 4096 ASCII characters. Python, C++ and kvctl
        accept each other's tokens."""
        with self._lock:
            floor, keys = self._floor, ''
            for hashed, seen in sorted(self._keys.items(), reverse=True,
                                       key=lambda each: (each[1].stamp, each[0])):
                key = f'.{hashed:x}-{seen.stamp:x}' + ''.join(
                    f'-{actor:x}-{counter:x}' for actor, counter in seen.dots.items())
                if _TOKEN_HEAD_BYTES_MAX + len(keys) + len(key) > TOKEN_BYTES_MAX:
                    floor = max(floor, seen.stamp)
                    break
                keys += key
            return f'1.{floor:x}.{int(self._weak)}{keys}'

    def merge(self, token: str) -> None:
        """Adds what the session of `token` had seen. InvalidArgument; then nothing changes."""
        floor, weak, theirs = _parse(token)
        with self._lock:
            own_floor, self._floor = self._floor, max(self._floor, floor)
            self._weak = self._weak or weak
            for hashed, seen in list(self._keys.items()):
                if hashed not in theirs and not _survives(seen, floor):
                    self._floor = max(self._floor, self._keys.pop(hashed).stamp)
            # Common keys come first, because a new key can evict them.
            for hashed, seen in sorted(theirs.items(), key=lambda each: each[0] not in self._keys):
                if hashed in self._keys or _survives(seen, own_floor):
                    self._note(hashed, seen.stamp, seen.dots)
                else:
                    self._floor = max(self._floor, seen.stamp)

    # --- internal: records and replies are those of thrift/kv.thrift ---

    def is_empty(self) -> bool:
        with self._lock:
            return not self._keys and not self._floor

    def is_weak(self) -> bool:
        """Whether it has made a write that a quorum read may miss."""
        with self._lock:
            return self._weak

    def stamp_of(self, hashed: int) -> int:
        with self._lock:
            seen = self._keys.get(hashed)
            return self._floor if seen is None else seen.stamp

    def seen_of(self, hashed: int) -> _Seen:
        """A copy, which is empty if the session does not know the key."""
        with self._lock:
            seen = self._keys.get(hashed)
            return _Seen(0) if seen is None else _Seen(seen.stamp, dict(seen.dots))

    def check(self, hashed: int, record: Any) -> Verdict:
        with self._lock:
            seen = self._keys.get(hashed)
            if seen is not None:
                return Verdict.CURRENT if seen.is_in(record) else Verdict.BEHIND
            # Among siblings, a newer value does not imply that an older one has arrived.
            newest = 0 if record.dots else record.version or 0
            known = max(record.settled or 0, newest) >= self._floor
            return Verdict.CURRENT if known else Verdict.UNKNOWN

    def note_read(self, hashed: int, record: Any) -> None:
        if record.version or record.dots:
            with self._lock:
                self._note(hashed, record.version or 0, _dots_of(record.dots))

    def note_write(self, hashed: int, reply: Any, at_level_one: bool) -> None:
        with self._lock:
            self._weak = self._weak or at_level_one
            # The dot alone would not stand for the siblings seen before the key was dropped.
            if reply.dot is not None and self._floor and hashed not in self._keys:
                self._floor = max(self._floor, reply.version)
            else:
                self._note(hashed, reply.version, _dots_of([reply.dot] if reply.dot else None))

    def _note(self, hashed: int, stamp: int, dots: Dots) -> None:
        seen = self._keys.setdefault(hashed, _Seen())
        seen.stamp = max(seen.stamp, stamp, *dots.values())  # counters are stamps
        for actor, counter in dots.items():
            seen.dots[actor] = max(seen.dots.get(actor, 0), counter)
        if len(self._keys) > KEYS_MAX:
            for old in heapq.nsmallest(KEYS_MAX // 8, self._keys,
                                       key=lambda each: self._keys[each].stamp):
                self._floor = max(self._floor, self._keys.pop(old).stamp)


def _survives(seen: _Seen, other_floor: int) -> bool:
    """A key that only one side of a merge knows may have been dropped by the other, with a higher
    stamp or with other siblings."""
    return not other_floor or (not seen.dots and seen.stamp >= other_floor)


def _parse(token: object) -> tuple[int, bool, dict[int, _Seen]]:
    wrong = InvalidArgument(
        'the session token is invalid; pass a token exactly as a client returned it')
    if not isinstance(token, str) or len(token) > TOKEN_BYTES_MAX or not _TOKEN.fullmatch(token):
        raise wrong
    _, floor, weak, *fields = token.split('.')
    keys = {}
    for field in fields:
        hashed, stamp, *dots = (int(number, 16) for number in field.split('-'))
        keys[hashed] = _Seen(stamp, dict(zip(dots[::2], dots[1::2])))
    stamps = [stamp for seen in keys.values() for stamp in (seen.stamp, *seen.dots.values())]
    if max([int(floor, 16), *stamps]) > _STAMP_MAX:
        raise wrong
    return int(floor, 16), weak == '1', keys
