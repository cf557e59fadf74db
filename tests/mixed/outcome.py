# SPDX-License-Identifier: Apache-2.0
"""The terms that all models share: a write with its outcome, a read, and a violation.

All times are seconds of time.monotonic(). Models read no clock and do no I/O.
"""

import dataclasses
import enum
import math
from typing import NamedTuple

# Models forget a value this long after it was replaced. No read takes that long.
MEMORY_SECONDS = 240.0


class Outcome(enum.Enum):
    DONE = 'done'
    REFUSED = 'refused'  # surely not applied
    UNKNOWN = 'unknown'  # may be applied at any later time, or never


class Violation(NamedTuple):
    summary: str  # has no values that differ between runs, so that a pattern can match it
    details: str = ''


class Span(NamedTuple):
    """When a read was called and when it returned."""

    call: float
    end: float


@dataclasses.dataclass(eq=False)
class Write:
    """A model gets it before the call. Its outcome is unknown until the call returns."""

    value: bytes | None  # None: a deletion
    call: float
    end: float = math.inf  # finite only if it is done
    outcome: Outcome = Outcome.UNKNOWN

    def finish(self, outcome: Outcome, now: float) -> None:
        if outcome is Outcome.DONE:
            self.end = min(self.end, now)
        self.outcome = outcome

    def is_certain_at(self, moment: float) -> bool:
        """Whether a read that is called at this moment must take it into account."""
        return self.outcome is not Outcome.REFUSED and self.end < moment

    def is_possible_at(self, moment: float) -> bool:
        return self.outcome is not Outcome.REFUSED and self.call < moment

    def __str__(self) -> str:
        return f'{shown(self.value)} {self.outcome.value} {self.call:.3f}..{self.end:.3f}'


def shown(value: bytes | None) -> str:
    if value is None:
        return 'nothing'
    return repr(value) if len(value) <= 40 else f'{value[:40]!r}... ({len(value)} bytes)'
