# SPDX-License-Identifier: Apache-2.0
"""Puts and deletes in eventual keyspaces, with retries that cannot overwrite a later write.

Each attempt gets fresh bounds for its stamp until one may have been applied. Later attempts replay
that one. kvnode/client/eventual/write_clock.h explains the bounds.
"""

import threading
import time
from typing import Any

from . import fork
from .errors import (Conflict, Corrupt, DeadlineExceeded, Error, InvalidArgument, UnknownOutcome,
                     Unsupported)
from .node_set import Elsewhere, NodeSet, Route
from .retry import Repeatable, Retry
from .router import Place
from .wire.kv import ttypes

_WINDOW_US = 1_000_000
_WINDOW_US_MAX = 1 << 50
_READING_SECONDS_MAX = 5.0
_HELLO_PATIENCE_SECONDS = 1.0


class EventualWrites:
    """Thread-safe. One for each client."""

    def __init__(self, nodes: NodeSet) -> None:
        self._nodes = nodes
        self._lock = threading.Lock()  # guards what follows
        self._highest = 0  # of all stamps that were read, written or used as a bound
        self._reading = 0  # of a node's clock; 0: none
        self._read_at = 0.0
        self._abandoned: dict[int, int] = {}  # the highest stamp that may still come, by key hash
        fork.register(self)

    def reset_after_fork(self) -> None:
        self._lock = threading.Lock()

    def observe(self, stamp: int | None) -> None:
        with self._lock:
            self._highest = max(self._highest, stamp or 0)

    def write(self, method: str, request: Any, place: Place | None, after: int, deadline: float
              ) -> Any:
        """The reply to a request that has an `order`. Its stamp is above `after`. Error."""
        self._read_clock(place, deadline)
        retry = Retry(Repeatable.UNDER_ONE_ID, time.monotonic(), deadline)
        hashed = hash((request.target.keyspace, request.key))
        window: int | None = _WINDOW_US  # None: this client's idea of the time was refused
        route = Route(place, keyspace=True, once=True)
        order = request.order
        try:
            while True:
                if not order.replay:
                    self._set_bounds(order, hashed, after, window)
                try:
                    reply = self._nodes.call(method, request, Repeatable.UNDER_ONE_ID,
                                             max(deadline - time.monotonic(), 0.001), route)
                    return self._written(reply, window is None)
                except Elsewhere as failed:
                    order.replay = order.replay or failed.failure.maybe_done or None
                    self._wait(retry, failed, route)
                except Error as error:
                    window = _next_window(error, order, window, deadline)
        finally:
            if order.replay and order.stamp_max:
                self._note_abandoned(hashed, order.stamp_max)

    def _wait(self, retry: Retry, failed: Elsewhere, route: Route) -> None:
        nodes = self._nodes.nodes()
        round_size = None if route.place is None else min(len(nodes), route.place.replicas + 1)
        wait = retry.wait_after(failed.failure, time.monotonic(), nodes, round_size)
        if wait > 0:
            route.tried.clear()
            self._nodes.pause(wait)

    def _written(self, reply: Any, clock_was_wrong: bool) -> Any:
        if (reply.version or 0) <= 0:
            raise Corrupt('the reply to a write has no version')
        if clock_was_wrong:
            with self._lock:
                self._highest = self._reading = 0
        self.observe(reply.version)
        return reply

    def _read_clock(self, place: Place | None, deadline: float) -> None:
        with self._lock:
            if self._reading and time.monotonic() - self._read_at < _READING_SECONDS_MAX:
                return
        reply = self._nodes.call('hello', ttypes.HelloRequest(), Repeatable.ALWAYS,
                                 max(deadline - time.monotonic(), 0.001),
                                 Route(place, keyspace=True, patience=_HELLO_PATIENCE_SECONDS))
        if (reply.stamp or 0) <= 0:
            raise Unsupported('the node does not serve eventual keyspaces; upgrade it')
        with self._lock:
            self._reading, self._read_at = reply.stamp, time.monotonic()

    def _time(self) -> int:
        """With the lock. A client whose clock runs fast must not pull the stamps ahead."""
        elapsed = int((time.monotonic() - self._read_at) * 999_500) if self._reading else 0
        return max(self._reading + elapsed, self._highest + 1)

    def _set_bounds(self, order: Any, hashed: int, after: int, window: int | None) -> None:
        order.stamp_min, order.stamp_max = after + 1, None
        if window is None:
            return
        with self._lock:
            self._highest = self._time()
            order.stamp_min = max(after + 1, self._highest, self._abandoned.get(hashed, 0) + 1)
        order.stamp_max = order.stamp_min + window

    def _note_abandoned(self, hashed: int, stamp_max: int) -> None:
        with self._lock:
            now = self._time()
            self._abandoned = {key: stamp for key, stamp in self._abandoned.items() if stamp >= now}
            # A bound further ahead could exceed the nodes' skew limit.
            self._abandoned[hashed] = max(self._abandoned.get(hashed, 0),
                                          min(stamp_max, now + _WINDOW_US))


def _next_window(error: Error, order: Any, window: int | None, deadline: float) -> int | None:
    """The window of another attempt if the bounds were refused. Else it raises the outcome."""
    if order.replay and not isinstance(error, UnknownOutcome):
        raise UnknownOutcome(f'the write may have been applied; last attempt: {error}') from None
    if window is None or not isinstance(error, (Conflict, InvalidArgument)):
        raise error
    if time.monotonic() >= deadline:
        raise DeadlineExceeded(f'the write timed out; last attempt: {error}') from None
    if isinstance(error, Conflict):  # the request was delayed, or the coordinator's clock is ahead
        return min(window * 4, _WINDOW_US_MAX)
    return None  # one wrong clock must not stop the writes to all keys
