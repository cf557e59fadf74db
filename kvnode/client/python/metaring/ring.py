# SPDX-License-Identifier: Apache-2.0
"""Where keys are: the slots of a cluster map and their preference lists, as kvnode/placement has
them (slot.h, preference.h). Clients and nodes that have the same map agree on every replica; the
test against values of the C++ ring keeps it so.
"""

import contextlib
import dataclasses
import itertools
from collections.abc import Iterable, Iterator
from typing import Any

from .admin import KeyspaceInfo, Placement, to_keyspace
from .errors import FormatMismatch, Unsupported

xxhash: Any
try:
    import xxhash
except ImportError:
    xxhash = None

RING_SIZE_MAX = 16_384
REPLICAS_MAX = 9
CAN_HASH = xxhash is not None
_NODE_REMOVED = 4


def hashed_part(keyspace: KeyspaceInfo, key: bytes) -> bytes:
    """What decides the slot of a key."""
    if keyspace.placement is Placement.WHOLE:
        return keyspace.id.to_bytes(4, 'little')
    if keyspace.placement is Placement.PARENT:
        return key[:key.rfind(b'/') + 1]
    return key


@dataclasses.dataclass(frozen=True)
class Node:
    id: int
    address: str  # HOST:PORT for clients


class Ring:
    """Of one cluster map. Thread-safe."""

    def __init__(self, reply: Any) -> None:
        """`reply`: a ClusterMapReply of a node, which is not trusted. FormatMismatch."""
        self.epoch: int = reply.epoch or 0
        self.cluster_id: str = reply.cluster_id or ''
        self.ring_size: int = reply.ring_size or 0
        if not 1 <= self.ring_size <= RING_SIZE_MAX:
            raise FormatMismatch(f'invalid ring size {self.ring_size}')
        self.nodes = {node.id: Node(node.id, node.address or '') for node in reply.nodes or []
                      if node.id and node.state != _NODE_REMOVED}
        self.keyspaces = dict(_known_keyspaces(reply.keyspaces or []))
        racks = {node.id: node.rack or '' for node in reply.nodes or []}
        slots, owners = reply.token_slots or [], reply.token_nodes or []
        if len(slots) != len(owners) or not set(owners) <= racks.keys():
            raise FormatMismatch('a token belongs to an unknown node')
        self._owners: list[int | None] = [None] * self.ring_size
        for slot, owner in zip(slots, owners):
            if not 0 <= slot < self.ring_size:
                raise FormatMismatch(f'invalid token slot {slot}')
            self._owners[slot] = owner
        self._rack_of = {owner: racks[owner] for owner in owners}
        self._round_sizes = _round_sizes(self._rack_of)
        self._lists: dict[int, list[int]] = {}  # by slot, as they were asked for

    def is_of_one_node(self) -> bool:
        """Nobody has to be chosen."""
        return len(self._rack_of) <= 1

    def slot_of(self, keyspace: KeyspaceInfo, key: bytes) -> int:
        digest: int = xxhash.xxh3_64_intdigest(hashed_part(keyspace, key))
        return digest % self.ring_size

    def replicas_of(self, slot: int, replicas: int) -> list[int]:
        """Ids of nodes: the preference list. The first one normally leads."""
        known = self._lists.get(slot)
        if known is None:
            known = self._lists[slot] = self._walk(slot)
        return known[:replicas]

    def _walk(self, slot: int) -> list[int]:
        """Distinct nodes clockwise. The n-th of a rack is of round n; rounds come one after the
        other, each with as many nodes as there are racks for it."""
        rounds: list[list[int]] = [[] for _ in self._round_sizes]
        left = sum(self._round_sizes)
        seen: set[int] = set()
        of_rack: dict[str, int] = {}
        for owner in itertools.chain(self._owners[slot:], self._owners[:slot]):
            if left == 0:
                break
            if owner is None or owner in seen:
                continue
            seen.add(owner)
            rack = self._rack_of[owner]
            number = of_rack.get(rack, 0)
            of_rack[rack] = number + 1
            if number < len(rounds) and len(rounds[number]) < self._round_sizes[number]:
                rounds[number].append(owner)
                left -= 1
        return list(itertools.chain.from_iterable(rounds))


def _known_keyspaces(keyspaces: Iterable[Any]) -> Iterator[tuple[str, KeyspaceInfo]]:
    for each in keyspaces:
        with contextlib.suppress(Unsupported):  # of a newer node; its keys are asked of anybody
            yield each.name or '', to_keyspace(each)


def _round_sizes(rack_of: dict[int, str]) -> list[int]:
    """How many nodes of a list are the first of their racks in it, how many the second, ..."""
    rack_sizes: dict[str, int] = {}
    for rack in rack_of.values():
        rack_sizes[rack] = rack_sizes.get(rack, 0) + 1
    sizes: list[int] = []
    left = REPLICAS_MAX
    while left > 0 and len(sizes) < REPLICAS_MAX:
        racks = sum(size > len(sizes) for size in rack_sizes.values())
        sizes.append(min(left, racks))
        left -= sizes[-1]
    return sizes
