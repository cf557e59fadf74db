# SPDX-License-Identifier: Apache-2.0
"""One value that several clients replace and read: an lww key, or a shared file.

Every write has its own value. A read may return the value of any write that is not refused, unless
a later write was acknowledged before the read began.
"""

import math
import threading

from outcome import MEMORY_SECONDS, Outcome, Span, Violation, Write, shown


class RegisterModel:
    """Thread-safe.

    `monotonic`: once a read has returned a value, later reads must not return an older one.
    `lag`: how many seconds a replaced value may stay visible.
    """

    def __init__(self, initial: bytes | None = None, monotonic: bool = False,
                 lag: float = 0.0) -> None:
        self._monotonic = monotonic
        self._lag = lag
        self._lock = threading.Lock()
        self._writes = [Write(initial, -math.inf, -math.inf, Outcome.DONE)]

    def begin(self, write: Write) -> Write:
        with self._lock:
            horizon = self._newest_call(write.call - MEMORY_SECONDS)
            self._writes = [each for each in self._writes if each.end >= horizon
                            and (each.outcome is not Outcome.REFUSED or each.call >= horizon)]
            self._writes.append(write)
        return write

    def check(self, value: bytes | None, read: Span) -> Violation | None:
        with self._lock:
            matching = [each for each in self._writes if each.value == value]
            possible = [each for each in matching if each.is_possible_at(read.end)]
            newest = self._newest_call(read.call - self._lag)
            current = [each for each in possible if each.end >= newest]
            if current and self._monotonic and value is not None:
                current[0].end = min(current[0].end, read.end)
            if current:
                return None
            details = [f'read {shown(value)} {read.call:.3f}..{read.end:.3f}',
                       *(f'its write: {each}' for each in matching[-1:]),
                       *(f'recent write: {each}' for each in self._writes[-5:])]
            return Violation(self._summary(value, matching, possible, newest), '\n'.join(details))

    def resynchronise(self, value: bytes | None, read: Span) -> None:
        """After a finding: accepts this value from now on, as if its write were unknown."""
        self.begin(Write(value, read.call))

    def _newest_call(self, moment: float) -> float:
        """Writes that ended before the returned time are surely replaced at `moment`."""
        return max((each.call for each in self._writes if each.is_certain_at(moment)),
                   default=-math.inf)

    def _summary(self, value: bytes | None, matching: list[Write], possible: list[Write],
                 newest: float) -> str:
        if value is None:
            return 'an acknowledged value is lost'
        if not matching:
            return 'read a value that was never written or was replaced long ago'
        if not possible:
            return 'read the value of a refused write'
        if any(each.call == newest and each.value is None for each in self._writes):
            return 'a deleted value came back'
        return 'read a stale value'
