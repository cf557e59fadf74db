# SPDX-License-Identifier: Apache-2.0
"""One key of a siblings keyspace, written and read at level quorum or all.

A write replaces exactly the values that were read with its context. Every put has its own value.
"""

import dataclasses
import math
import threading
from collections.abc import Iterable

from outcome import MEMORY_SECONDS, Outcome, Span, Violation, Write, shown


@dataclasses.dataclass
class _Sibling:
    put: Write
    replacements: list[Write] = dataclasses.field(default_factory=list)
    may_be_duplicated: bool = True

    def is_replaced_at(self, moment: float) -> bool:
        return any(each.is_certain_at(moment) for each in self.replacements)

    def __str__(self) -> str:
        return '\n'.join([f'put {self.put}', *(f'replaced by {w}' for w in self.replacements[-3:])])


class SiblingModel:
    """Thread-safe."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._siblings: dict[bytes, _Sibling] = {}

    def begin(self, write: Write, replaces: Iterable[bytes]) -> Write:
        with self._lock:
            horizon = write.call - MEMORY_SECONDS
            self._siblings = {value: each for value, each in self._siblings.items()
                              if not _can_forget(each, horizon)}
            for value in replaces:
                if value in self._siblings:
                    self._siblings[value].replacements.append(write)
            if write.value is not None:
                self._siblings[write.value] = _Sibling(write)
        return write

    def note_not_retried(self, value: bytes) -> None:
        """The manual lets a retried put return after it was replaced, but no other put."""
        with self._lock:
            self._siblings[value].may_be_duplicated = False

    def check(self, values: list[bytes], read: Span) -> Violation | None:
        """Each wrong sibling is reported once."""
        with self._lock:
            for value in values:
                sibling = self._siblings.get(value)
                if sibling is None:
                    self._siblings[value] = _Sibling(Write(value, read.call))
                    return Violation('read a sibling that was never written or was replaced long '
                                     'ago', shown(value))
                if not sibling.put.is_possible_at(read.end):
                    self._siblings[value] = _Sibling(Write(value, read.call))
                    return Violation('read the sibling of a refused put', str(sibling))
                if sibling.is_replaced_at(read.call) and not sibling.may_be_duplicated:
                    sibling.may_be_duplicated = True
                    return Violation('a replaced sibling came back', str(sibling))
            for value, sibling in self._siblings.items():
                if (value not in values and sibling.put.is_certain_at(read.call)
                        and not any(w.is_possible_at(read.end) for w in sibling.replacements)):
                    del self._siblings[value]
                    return Violation('an acknowledged sibling is lost', str(sibling))
        return None


def _can_forget(sibling: _Sibling, horizon: float) -> bool:
    if sibling.put.outcome is Outcome.REFUSED:
        return sibling.put.call < horizon
    last = max((each.call for each in sibling.replacements), default=math.inf)
    return last < horizon and sibling.is_replaced_at(horizon)
