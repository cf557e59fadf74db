# SPDX-License-Identifier: Apache-2.0
"""Reads of many slots, split by the nodes that lead them: the rule of
kvnode/client/remote/slot_reads.h. The nodes are asked in parallel.

A node answers for all slots that it is asked for, or for none: then it says who leads the first
that it does not lead. They are asked of that one, and when that does not lead them all either they
go their ways in halves, down to single slots, which find their leaders as any request does.
"""

import copy
import dataclasses
import time
from collections.abc import Callable
from typing import Any

from .admin import KeyspaceInfo, Placement
from .node_list import Endpoint
from .errors import Corrupt, DeadlineExceeded, InvalidArgument, TooBig
from .node_set import Elsewhere, NodeSet, Route
from .parallel import run_parts
from .retry import Repeatable, Retry
from .ring import Ring
from .router import Place, place_in
from .scan_pages import Scan, Step, merged
from .wire.kv import ttypes

KEYS_MAX = 4096  # of one multi_get
_VALUES_BYTES_MAX = 16 << 20
_MORE_RECORDS = 16  # above a part's share of a page: keys are not spread quite evenly

Slots = list[int]
# Asks for these slots (None: for everything) by that route, within so many seconds. It runs on
# several threads at once.
Ask = Callable[[Slots | None, Route, float], None]


@dataclasses.dataclass
class _Part:
    """What one request is for."""

    slots: Slots | None
    retry: Retry
    node: Endpoint | None = None
    redirected: bool = False  # there by the word of another node
    replanned: bool = False   # what it brings is news


def bound_target(target: Any, info: KeyspaceInfo | None) -> Any:
    """A copy of the target that names the keyspace by which the slots were chosen. A keyspace that
    was created again may place its keys differently, so the node must answer Stale."""
    bound = copy.copy(target)
    if info is not None:
        bound.keyspace_id = info.id
    return bound


class SlotReads:
    """One read. One caller."""

    def __init__(self, nodes: NodeSet, target: Any, any_replica: bool, seconds: float) -> None:
        self._nodes = nodes
        self._target = target
        self._any_replica = any_replica
        self._began = time.monotonic()
        self._deadline = self._began + seconds
        self._info: KeyspaceInfo | None = None  # when slots are asked for
        self._ring: Ring | None = None

    def run(self, slots_in: Callable[[Ring, KeyspaceInfo], Slots], ask: Ask) -> None:
        """`slots_in` says what is read; nothing: one request is for everything. Error."""
        def read(part: _Part) -> list[_Part]:
            if part.slots is None and (parts := self._first_plan(slots_in, part.retry)):
                run_parts(parts, read)
                return []
            left = self._deadline - time.monotonic()
            if left <= 0:
                raise part.retry.final(DeadlineExceeded('the request timed out'))
            try:
                ask(None if part.slots is None else sorted(part.slots), self._route(part), left)
            except Elsewhere as failed:
                return self._plan_after(part, failed)
            self._learn(part)
            return []

        run_parts([_Part(None, Retry(Repeatable.ALWAYS, self._began, self._deadline))], read)

    def bound_target(self, target: Any) -> Any:
        """The target for one request of this read."""
        return bound_target(target, self._info)

    def _first_plan(self, slots_in: Callable[[Ring, KeyspaceInfo], Slots], retry: Retry
                    ) -> list[_Part]:
        self._nodes.refresh_map(self._deadline - time.monotonic(), at_once=True)
        known = self._nodes.router.places_of(self._target.keyspace, self._target.keyspace_id)
        if known is None:
            return []
        self._ring, self._info = known
        return self._grouped(slots_in(*known), retry, False)

    def _place(self, slot: int) -> Place:
        assert self._info is not None
        return place_in(self._info, slot)

    def _route(self, part: _Part) -> Route:
        if part.slots is not None and len(part.slots) == 1:
            return Route(self._place(part.slots[0]), self._any_replica, keyspace=True)
        return Route(None, self._any_replica, keyspace=True, node=part.node, once=True,
                     silences=part.retry.timeouts)

    def _grouped(self, slots: Slots, retry: Retry, replanned: bool) -> list[_Part]:
        ring, info = self._ring, self._info
        assert ring is not None and info is not None
        replicas_of, replicas = ring.replicas_of, info.replicas
        by_node: dict[Endpoint | None, Slots] = {}
        # Slots of the same first and second node moved together if they moved.
        for slot in sorted(slots, key=lambda each: replicas_of(each, replicas)[1:2]):
            node = self._nodes.first_of(self._place(slot), self._any_replica)
            by_node.setdefault(node, []).append(slot)
        return [_Part(of_node, copy.copy(retry), node, replanned=replanned)
                for node, of_node in by_node.items()]

    def _plan_after(self, part: _Part, failed: Elsewhere) -> list[_Part]:
        asked = None if part.redirected else failed.asked
        failed.failure.redirected = asked is not None
        round_size = None if self._info is None else self._place(0).replicas + 1
        self._nodes.pause(part.retry.wait_after(failed.failure, time.monotonic(),
                                                self._nodes.nodes(), round_size))
        slots = part.slots
        if slots is None:
            return [part]
        if asked is not None:
            return [_Part(slots, part.retry, asked, redirected=True, replanned=True)]
        if len(slots) == 1 or part.node is None or self._nodes.is_down(part.node):
            return self._grouped(slots, part.retry, True)
        middle = len(slots) // 2
        return [each for half in (slots[:middle], slots[middle:])
                for each in self._grouped(half, part.retry, True)]

    def _learn(self, part: _Part) -> None:
        if not part.replanned or self._any_replica or part.node is None or part.slots is None:
            return
        for slot in part.slots if len(part.slots) > 1 else ():
            self._nodes.router.note_leads(self._place(slot), part.node)


def multi_get(nodes: NodeSet, reads: SlotReads, request: Any) -> list[Any]:
    """One MaybeRecord for each key of the MultiGetRequest, in their order. Error."""
    keys: list[bytes] = request.keys
    by_slot: dict[int, list[int]] = {}
    found: list[Any] = [None] * len(keys)

    if len(keys) > KEYS_MAX:  # no node would see that there are so many
        raise InvalidArgument(f'keys has {len(keys)} elements; the limit is {KEYS_MAX}')

    def slots_in(ring: Ring, info: KeyspaceInfo) -> Slots:
        for at, key in enumerate(keys):
            by_slot.setdefault(ring.slot_of(info, key), []).append(at)
        return list(by_slot)

    def ask(slots: Slots | None, route: Route, seconds: float) -> None:
        wanted = range(len(keys)) if slots is None else [
            at for slot in slots for at in by_slot[slot]]
        part = ttypes.MultiGetRequest(target=reads.bound_target(request.target),
                                      keys=[keys[at] for at in wanted])
        reply = nodes.call('multi_get', part, Repeatable.ALWAYS, seconds, route)
        records = reply.records or []
        if len(records) != len(wanted):
            raise Corrupt('the reply does not match the requested keys')
        for at, record in zip(wanted, records):
            found[at] = record

    reads.run(slots_in, ask)
    values = (each.record.value or b'' for each in found if each.record is not None)
    if sum(map(len, values)) > _VALUES_BYTES_MAX:
        raise TooBig(f'the values total more than {_VALUES_BYTES_MAX} bytes; '
                     'request fewer keys at a time')
    return found


def scan_request(request: Any, step: Step) -> Any:
    """`request` for that step."""
    return ttypes.ScanRequest(
        target=copy.copy(request.target), start_key=step.start, end_key=step.end or None,
        limit=request.limit, cursor=step.cursor, keys_only=request.keys_only,
        keep_damaged=request.keep_damaged)


def scan_page(nodes: NodeSet, reads: SlotReads, request: Any, scan: Scan
              ) -> tuple[list[Any], bool]:
    """The next items of the scan, and whether there are more. Error."""
    pages: list[Any] = []
    asked = 0  # how many slots are, if any
    steps: list[Step] = []

    def slots_in(ring: Ring, info: KeyspaceInfo) -> Slots:
        nonlocal asked
        if scan.place is not None and info.placement is Placement.PARENT:
            slots = [ring.slot_of(info, scan.place)]
        else:
            slots = list(range(ring.ring_size))
        asked = len(slots)
        return slots

    def ask(slots: Slots | None, route: Route, seconds: float) -> None:
        step = scan.step(slots is not None or request.target.consistency is not None)
        part = scan_request(request, step)
        part.target = reads.bound_target(request.target)
        if slots is not None:
            share = request.limit * len(slots) // asked
            part.limit = min(request.limit, share + share // 4 + _MORE_RECORDS)
            part.slots = slots
        pages.append(nodes.call('scan', part, Repeatable.ALWAYS, seconds, route))
        steps.append(step)

    reads.run(slots_in, ask)
    scan.keyspace_id = reads.bound_target(request.target).keyspace_id
    if asked == 0:
        reply = pages[0]
        items = reply.items or []
        return items, scan.went_on(steps[0], items, reply.cursor, bool(reply.cursor))
    items, more = merged(pages, request.limit)
    return items, scan.went_on(steps[0], items, None, more)
