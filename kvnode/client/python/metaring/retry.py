# SPDX-License-Identifier: Apache-2.0
"""Whether a request that failed is tried again, and when: the rule of kvnode/client/remote/retry.h.

Nothing is applied twice, and nothing is called refused that may have been applied. An attempt that
was surely not received or not begun (UNAVAILABLE, BUSY) is repeated whatever it is. One that may
have been received is repeated when it is a read, or a write under a request id, of which the node
answers the first outcome; and no longer than RETRY_WRITES_SECONDS_MAX, since nodes forget outcomes.
From such an attempt on no later refusal proves that nothing was done, unless it is one that every
attempt must have met: the request itself is wrong.
"""

import enum
import random
import sys
import time
from collections.abc import Collection
from typing import Any

from .errors import DeadlineExceeded, Error, ErrorCode, Unavailable, UnknownOutcome

RETRY_WRITES_SECONDS_MAX = 300.0  # a third of the time that nodes keep outcomes
BACKOFF_SECONDS_MIN = 0.010       # doubling, each wait a random part of the upper half
BACKOFF_SECONDS_MAX = 0.25
# In a row without a wait: nodes that point at each other must not be asked in circles.
REDIRECTS_MAX = 4
_NOTHING_WRITTEN = '; nothing was written'  # as kvnode/client/wire/wire_eventual.cc says it


def uptime() -> float:
    """Unlike time.monotonic(), it includes the time for which the machine was suspended."""
    return time.clock_gettime(time.CLOCK_BOOTTIME) if sys.platform == 'linux' else time.time()


class Repeatable(enum.Enum):
    ALWAYS = 1        # reads
    UNDER_ONE_ID = 2  # a write with a request id
    IF_NOT_BEGUN = 3  # a write without one


class AttemptFailed(Exception):
    """How one attempt failed. Never leaves the package."""

    def __init__(self, error: Error, maybe_done: bool = False, elsewhere: bool = False,
                 said: bool = False) -> None:
        super().__init__(error)
        self.error = error
        # A node may have received it, and nothing is known of what it did.
        self.maybe_done = maybe_done
        # There is no connection, or the node is not the right one: another may be better.
        self.elsewhere = elsewhere
        self.said = said  # it was the node's answer, not the lack of one
        self.silent = False  # it was not answered in its time, which was not all that there is
        self.redirected = False  # it named another node that is worth asking (Error.ask)
        self.node: Any = None  # which one


class Retry:
    """One request. One caller. Times are of time.monotonic()."""

    def __init__(self, repeatable: Repeatable, began: float, deadline: float,
                 maybe_done: bool = False) -> None:
        self._repeatable = repeatable
        self._began = began
        self._deadline = deadline
        self._attempts = 0
        self.timeouts = 0  # attempts that a node did not answer in time
        self._this_round = 0  # nodes that were of no use since the last wait
        self._redirects = 0  # since the last wait
        self._wrong: set[Any] = set()  # nodes that will not do, as far as is known
        self._down: Error | None = None  # what the last node said that may come back
        self._silent = False  # the last attempt was
        self._unmet: Error | None = None  # a coordinator found too few replicas for the level
        self._backoff = 0.0
        self._maybe_done = maybe_done  # some attempt may have been; then stays
        self._began_uptime = uptime()

    def check_age(self) -> None:
        """Raises if the nodes may have forgotten the outcome of an earlier attempt."""
        if self._maybe_done and uptime() - self._began_uptime >= RETRY_WRITES_SECONDS_MAX:
            raise self.final(DeadlineExceeded('it is too old to retry'))

    def wait_after(self, failure: AttemptFailed, now: float, nodes: Collection[Any],
                   round_size: int | None = None) -> float:
        """Seconds to wait before the next attempt; raises what the request comes to if there is
        none. `nodes`: those that there are to turn to; `round_size`: how many of them before a
        wait, None: all."""
        self._attempts += 1
        self.timeouts += isinstance(failure.__cause__, TimeoutError)
        self._note_node(failure)
        if failure.maybe_done and self._repeatable is not Repeatable.ALWAYS:
            self._maybe_done = True
        error = failure.error
        not_sent_in_time = (error.code is ErrorCode.DEADLINE_EXCEEDED and not failure.maybe_done
                            and not failure.said)
        if not_sent_in_time:
            if self._down is not None and not self._silent:
                error = self._given_up(self._down, now)
            raise self.final(error) from failure.__cause__
        self._silent = failure.silent
        if error.replicas_needed is not None:
            self._unmet = error
        if self._may_repeat(failure, nodes):
            wait = self._wait(failure, len(nodes) if round_size is None else round_size)
            if self._unmet is not None and failure.elsewhere and wait > 0:
                raise self.final(self._unmet) from None
            end = self._deadline
            if self._maybe_done:
                end = min(end, self._began + RETRY_WRITES_SECONDS_MAX)
            if now + wait < end:
                return wait
            if failure.elsewhere and self._down is not None:
                error = self._down
            if failure.silent:
                error = DeadlineExceeded(error.message)
            error = self._given_up(error, now)
        raise self.final(error) from failure.__cause__

    def _given_up(self, error: Error, now: float) -> Error:
        took = round((now - self._began) * 1000)
        return type(error)(f'{error.message} (gave up after {self._attempts} attempts '
                           f'in {took} ms)', error.retry_after_ms)

    def final(self, error: Error) -> Error:
        """What the request comes to when it ends with `error`."""
        code = error.code
        if error.replicas_needed is not None:
            if self._repeatable is Repeatable.ALWAYS:
                return error.restated(Unavailable, error.message.replace(_NOTHING_WRITTEN, ''))
            if self._maybe_done:
                return error.restated(UnknownOutcome, error.message.replace(
                    _NOTHING_WRITTEN, '; the write may have been applied'))
        if code is ErrorCode.DEADLINE_EXCEEDED and self._down is not None:
            error = type(error)(f'{error.message}; previous error: {self._down.message}',
                                error.retry_after_ms)
        # A read that got no answer has failed: there is no outcome to be unknown.
        if self._repeatable is Repeatable.ALWAYS and code is ErrorCode.UNKNOWN_OUTCOME:
            return Unavailable(error.message)
        if not self._maybe_done or code in (ErrorCode.INVALID_ARGUMENT, ErrorCode.UNKNOWN_OUTCOME):
            return error
        unknown = UnknownOutcome(f'the write may have been applied; last attempt: {error}')
        unknown.last_code = code
        return unknown

    def _note_node(self, failure: AttemptFailed) -> None:
        comes_back = failure.maybe_done or failure.error.code in (ErrorCode.UNAVAILABLE,
                                                                  ErrorCode.BUSY)
        if failure.elsewhere and not comes_back:
            self._wrong.add(failure.node)
            return
        self._wrong.discard(failure.node)
        # That the time is over says nothing of the node.
        if failure.error.code is not ErrorCode.DEADLINE_EXCEEDED and not failure.silent:
            self._down = failure.error

    def _may_repeat(self, failure: AttemptFailed, nodes: Collection[Any]) -> bool:
        code = failure.error.code
        if code in (ErrorCode.UNAVAILABLE, ErrorCode.BUSY):
            return True
        if code is ErrorCode.UNKNOWN_OUTCOME:
            # A node's own is final: it has forgotten the outcome.
            return failure.maybe_done and self._repeatable is not Repeatable.IF_NOT_BEGUN
        # A node of another cluster, say, ends it only when all others are as wrong.
        return failure.elsewhere and not self._wrong.issuperset(nodes)

    def _wait(self, failure: AttemptFailed, round_size: int) -> float:
        if failure.redirected:
            self._redirects += 1
            if self._redirects <= REDIRECTS_MAX:
                return 0.0
        elif failure.elsewhere or failure.maybe_done:
            self._this_round += 1
            if self._this_round < round_size:
                return 0.0
        self._this_round = self._redirects = 0
        self._backoff = min(max(self._backoff * 2, BACKOFF_SECONDS_MIN), BACKOFF_SECONDS_MAX)
        # Those who got the same hint do not come back at the same moment.
        hint = failure.error.retry_after_ms / 1000 * random.uniform(1.0, 1.25)
        return max(random.uniform(self._backoff / 2, self._backoff), hint)
