# SPDX-License-Identifier: Apache-2.0
"""Which node a request for a key is sent to first: kvnode/client/remote/router.h, simply.

By the cluster map, whose ring says who normally leads a slot, and by what nodes have said since. It
is never sure, and need not be: a node that does not lead the slot says who does. When that does not
fit the map, a newer one is wanted.
"""

import dataclasses
import itertools
import threading
import time
from collections.abc import Callable, Mapping
from typing import Any

from .admin import KeyspaceInfo, Mode, WriteAck
from .node_list import Endpoint, parse_endpoint
from .errors import InvalidArgument
from .ring import CAN_HASH, REPLICAS_MAX, Ring

_HOLD_SECONDS_MIN = 0.05  # between fetches of the map: doubling while they bring nothing new
_HOLD_SECONDS_MAX = 10.0


@dataclasses.dataclass(frozen=True)
class Place:
    """A slot of the keyspaces of one class: what one leader has."""

    replicas: int
    write_ack: WriteAck
    slot: int
    eventual: bool = False  # then it has no leader


def place_in(keyspace: KeyspaceInfo, slot: int) -> Place:
    return Place(min(keyspace.replicas, REPLICAS_MAX), keyspace.write_ack, slot,
                 keyspace.mode is Mode.EVENTUAL)


class Router:
    """Thread-safe."""

    def __init__(self) -> None:
        self._lock = threading.Lock()  # guards what follows
        self._ring: Ring | None = None
        self._wanted = False
        self._not_before = 0.0
        self._hold = 0.0
        self._leaders: dict[Place, Endpoint] = {}  # where it is not the first of the list
        self._turns = itertools.count()

    def reset_after_fork(self) -> None:
        self._lock = threading.Lock()
        self._not_before = 0.0  # a fetch in progress is the parent's

    def ring(self) -> Ring | None:
        with self._lock:
            return self._ring

    # --- the map ---

    def want_map(self, now: bool = False) -> None:
        """Asks for a newer map. `now`: without the pause between fetches."""
        with self._lock:
            self._wanted = True
            if now:
                self._not_before = 0.0

    def is_due(self, at_once: bool = False) -> bool:
        """Whether the caller is to fetch a map now. `at_once`: it cannot do without one. Without
        python3-xxhash there is no use for a map."""
        with self._lock:
            missing = self._ring is None and at_once
            if not CAN_HASH or not (self._wanted or missing):
                return False
            if time.monotonic() < self._not_before:
                return False
            # Others do not fetch meanwhile.
            self._not_before = time.monotonic() + _HOLD_SECONDS_MAX
            return True

    def fetched(self, ring: Ring | None) -> bool:
        """The end of a fetch; whether it is another map than before."""
        with self._lock:
            known = self._ring
            is_news = ring is not None and (known is None or (
                ring.epoch > known.epoch and ring.ring_size == known.ring_size))
            if is_news:
                self._ring = ring
            self._wanted = False
            self._hold = _HOLD_SECONDS_MIN if is_news else min(
                max(self._hold * 2, _HOLD_SECONDS_MIN), _HOLD_SECONDS_MAX)
            self._not_before = time.monotonic() + self._hold
            return is_news

    # --- places ---

    def place_of(self, keyspace: str, key: bytes) -> Place | None:
        """None: any node is as good as another."""
        ring, info = self._known(keyspace)
        if ring is None or info is None:
            return None
        return place_in(info, ring.slot_of(info, key))

    def places_of(self, keyspace: str, keyspace_id: int | None = None
                  ) -> tuple[Ring, KeyspaceInfo] | None:
        """What is needed to split a request by slots; None: it is not to be split."""
        ring, info = self._known(keyspace)
        if info is not None and keyspace_id not in (None, info.id):  # it was created again
            self.want_map()
            return None
        return None if ring is None or info is None else (ring, info)

    def _known(self, keyspace: str) -> tuple[Ring | None, KeyspaceInfo | None]:
        ring = self.ring()
        if ring is None:
            self.want_map()
            return None, None
        if ring.is_of_one_node():
            return None, None
        info = ring.keyspaces.get(keyspace)
        if info is None:  # it may be younger than the map
            self.want_map()
        return ring, info

    def order_of(self, place: Place, any_replica: bool, met: Mapping[int, Endpoint]
                 ) -> list[Endpoint]:
        """Who is asked first, and who then. `met`: where nodes are asked, by id."""
        with self._lock:
            ring, leader = self._ring, self._leaders.get(place)
        replicas = ring.replicas_of(place.slot, place.replicas) if ring is not None else []
        order = [met[node] for node in replicas if node in met]
        if any_replica:
            turn = next(self._turns) % max(len(order), 1)
            return order[turn:] + order[:turn]
        return order if leader is None else [leader, *(each for each in order if each != leader)]

    def note_leads(self, place: Place, node: Endpoint) -> None:
        if place.eventual:
            return
        with self._lock:
            self._leaders[place] = node

    def note_elsewhere(self, place: Place | None, node: Any, asked: Endpoint | None,
                       is_known: Callable[[Endpoint], bool]) -> None:
        """`node` does not lead it; `asked`: who does, says it."""
        with self._lock:
            if place is not None and self._leaders.get(place) == node:
                del self._leaders[place]
        if place is None or (asked is not None and not is_known(asked)):
            self.want_map()

    def note_down(self, place: Place | None, node: Any) -> None:
        """Nothing was heard of it."""
        self.want_map()
        with self._lock:
            if place is not None and self._leaders.get(place) == node:
                del self._leaders[place]


def endpoint_of(address: str) -> Endpoint | None:
    """None: it is no address."""
    try:
        return parse_endpoint(address)
    except InvalidArgument:
        return None
