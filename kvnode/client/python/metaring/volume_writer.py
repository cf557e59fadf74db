# SPDX-License-Identifier: Apache-2.0
"""VolumeWriter: what who changes a volume owes its mounts. A mount that is alone answers from
memory, so others tell it before their first change and wait until it knows. The rules are in
fusefs/session/README.md, and writer.cc there is the same for C++.

Deprecated: Volume no longer uses this module. It remains for programs that import it.
"""

import logging
import random
import secrets
import threading
import time
from collections.abc import Callable
from typing import TypeVar

from . import fork
from . import volume_keys as keys
from .errors import Conflict, Error, Unavailable, UnknownOutcome
from .keyspace import Keyspace
from .retry import uptime
from .transaction import Record, Transaction
from .volume_records import Holder, Writers, decode_writers, encode_writers

_ATTEMPTS_MAX = 64
_WRITERS_MAX = 1000  # that are named
_UNNAMED = 0
_TERM_SECONDS = 1.25       # with what clocks may differ
_LOOK_SECONDS_MAX = 60.0   # a change is not begun when the last look is older
_SILENCE_SECONDS = 900.0   # then nothing is on its way any more

_log = logging.getLogger('metaring')
Reply = TypeVar('Reply')


def retried(attempt: Callable[[], Reply | None]) -> Reply:
    """Again while it returns None: what was read first did not fit to what was read then."""
    for losses in range(_ATTEMPTS_MAX):
        reply = attempt()
        if reply is not None:
            return reply
        time.sleep(random.uniform(0, min(losses, 20) / 1000))
    raise Conflict('too many conflicts with concurrent writers; try again')


class VolumeWriter:
    """Thread-safe."""

    def __init__(self, keyspace: Keyspace) -> None:
        self._keyspace = keyspace
        self.reset_after_fork()
        fork.register(self)

    def reset_after_fork(self) -> None:
        """A child is a writer of its own: when it leaves, its parent must stay registered."""
        self._id = secrets.randbits(62) | 1
        self._lock = threading.Lock()
        self._has_entered = False      # and has waited, if that was due; guarded, as the rest
        self._may_change_until = 0.0
        self._doubtful_until = 0.0     # a change may be on its way
        self._changes = 0              # begun and not ended

    def change(self, attempt: Callable[[], Reply | None]) -> Reply:
        """What it returns in the end: `retried`, by one who may change something."""
        fork.check()
        with self._lock:
            if uptime() >= self._may_change_until:
                try:
                    self._take_place()
                except UnknownOutcome as error:  # of the change itself everything is known
                    raise Unavailable(error.message) from error
            self._changes += 1
        in_doubt = True  # also after a KeyboardInterrupt
        try:
            reply = retried(attempt)
            in_doubt = False
            return reply
        except Error as error:
            in_doubt = isinstance(error, UnknownOutcome)
            raise
        finally:
            with self._lock:
                self._changes -= 1
                if in_doubt:
                    self._doubtful_until = uptime() + _SILENCE_SECONDS

    def leave(self) -> None:
        """After the last change. Who cannot be told takes this one for gone after a while."""
        fork.check()
        with self._lock:
            if self._has_entered and not self._changes and uptime() >= self._doubtful_until:
                try:
                    retried(self._try_to_leave)
                except Error as error:
                    _log.info('volume %s: cannot unregister as a writer: %s', self._keyspace.name,
                              error.message)
            self._has_entered = False
            self._may_change_until = 0.0

    def _take_place(self) -> None:
        has_waited = False

        def attempt() -> bool | None:
            nonlocal has_waited
            raw = self._keyspace.get_record(keys.WRITERS)
            record = decode_writers(raw.value if raw else None)
            was_in = self._id in record.doubts or _UNNAMED in record.doubts
            self._has_entered &= was_in
            is_full = len(record.doubts) >= _WRITERS_MAX and self._id not in record.doubts
            record.doubts[_UNNAMED if is_full else self._id] = 0
            if record.doubts.keys() == {self._id} or (was_in and has_waited):
                record.holder = Holder.NOBODY
            elif record.holder == Holder.ONE:
                record.holder = Holder.ENDING
            sent = uptime()
            if not self._write(raw, record):
                return None
            if record.holder == Holder.ENDING and not self._has_entered:
                time.sleep(_TERM_SECONDS)
                has_waited = True
                return None
            self._has_entered = True
            self._may_change_until = sent + _LOOK_SECONDS_MAX
            return True
        retried(attempt)

    def _try_to_leave(self) -> bool | None:
        raw = self._keyspace.get_record(keys.WRITERS)
        record = decode_writers(raw.value if raw else None)
        if record.doubts.pop(self._id, None) is None:
            return True
        return True if self._write(raw, record) else None

    def _write(self, seen: Record | None, writers: Writers) -> bool:
        """False: it has changed since it was seen."""
        transaction = Transaction().frees_space()
        if seen:
            transaction.require_version(keys.WRITERS, seen.version)
        else:
            transaction.require_absent(keys.WRITERS)
        if writers.doubts:
            transaction.put(keys.WRITERS, encode_writers(writers))
        else:
            transaction.delete(keys.WRITERS)
        return self._keyspace.transact(transaction).succeeded
