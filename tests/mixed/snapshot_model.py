# SPDX-License-Identifier: Apache-2.0
"""Keys or files that a snapshot must show as they all were at one instant.

A value can be current from the call of its write until a later write is acknowledged. The periods
of all values in a snapshot must share an instant between the snapshot's request and its reply.
"""

import math
from collections.abc import Iterator

from outcome import MEMORY_SECONDS, Outcome, Span, Violation, Write, shown

Content = dict[str, bytes | None]  # None: the key or file is missing


class SnapshotModel:
    """Thread-safe if each name has one writer: its list of writes is replaced, never changed."""

    def __init__(self, initial: Content) -> None:
        self._writes = {name: [Write(value, -math.inf, -math.inf, Outcome.DONE)]
                        for name, value in initial.items()}

    def begin(self, name: str, write: Write) -> None:
        kept = [each for each, until in self._lifetimes(name)
                if until > write.call - MEMORY_SECONDS]
        self._writes[name] = [*reversed(kept), write]

    def check(self, seen: Content, creation: Span) -> Violation | None:
        instants = [creation]
        details = [f'created {creation.call:.3f}..{creation.end:.3f}']
        for name in sorted({*self._writes, *seen}):
            value = seen.get(name)
            periods = [Span(each.call, until) for each, until in self._lifetimes(name)
                       if each.value == value]
            details.append(f'{name}: {shown(value)}, current ' + ', '.join(
                f'{each.call:.3f}..{each.end:.3f}' for each in periods[:5]))
            if not _overlaps([creation], periods):
                return Violation('a snapshot has a value that was not current during its creation',
                                 f'{details[0]}\n{details[-1]}')
            instants = _overlaps(instants, periods)
        if instants:
            return None
        return Violation('a snapshot is not of one instant', '\n'.join(details))

    def _lifetimes(self, name: str) -> Iterator[tuple[Write, float]]:
        """The writes that may be applied, newest first, and by when each was surely replaced."""
        replaced = math.inf
        for write in reversed(self._writes.get(name, [])):
            if write.outcome is Outcome.DONE:
                yield write, replaced
                replaced = write.end
            elif write.outcome is not Outcome.REFUSED:
                yield write, math.inf


def _overlaps(first: list[Span], second: list[Span]) -> list[Span]:
    both = {Span(max(one.call, two.call), min(one.end, two.end)) for one in first for two in second}
    return [each for each in both if each.call <= each.end]
