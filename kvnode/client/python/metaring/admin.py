# SPDX-License-Identifier: Apache-2.0
"""What is asked of a node or the cluster rather than of one keyspace, as plain values."""

import dataclasses
import enum
from typing import Any, TypeVar

from .errors import InvalidArgument, Unsupported

Kind = TypeVar('Kind', bound=enum.IntEnum)


class Health(enum.IntEnum):
    OK = 1
    READ_ONLY = 2  # reads and deletes go on: the store is full
    DRAINING = 3   # it is about to stop


class Mode(enum.IntEnum):
    STRONG = 1
    EVENTUAL = 2


class Consistency(enum.IntEnum):
    """How many replicas of an eventual keyspace must answer a request."""

    ONE = 1
    QUORUM = 2
    ALL = 3


class Resolution(enum.IntEnum):
    """What an eventual keyspace does with concurrent writes of a key."""

    LWW = 1       # the last writer wins
    SIBLINGS = 2  # all values stay until a write replaces them


class WriteAck(enum.IntEnum):
    MAJORITY = 1
    ALL_IN_SYNC = 2


class Placement(enum.IntEnum):
    KEY = 1     # the whole key is hashed
    PARENT = 2  # the key up to and with its last '/'
    WHOLE = 3   # the keyspace's id: all its keys are in one slot


class ReadMode(enum.IntEnum):
    """How far a read may be behind. The first two are linearizable."""

    LEASE = 1       # by the lease of the node that leads the key
    READ_INDEX = 2  # a majority confirms that it leads
    STALE = 3       # what the asked replica has, and any may be asked


class Compression(enum.IntEnum):
    NONE = 0
    ZSTD = 1


class Access(enum.IntEnum):
    """Each has those before it."""

    READ = 1
    WRITE = 2
    ADMIN = 3


@dataclasses.dataclass(frozen=True)
class HealthCheck:
    """True if the cluster's data can be read and written. If the data was not checked, true if the
    answering node is OK."""

    health: Health  # of the node that answered
    message: str  # for a person; mostly empty
    uptime_seconds: int
    warnings: tuple[str, ...] = ()
    # Of the whole cluster. None: not checked, as by a node of an older release.
    readable: bool | None = None
    writable: bool | None = None
    data_message: str = ''  # why it is not readable or not writable

    def __bool__(self) -> bool:
        if self.readable is None:
            return self.health is Health.OK
        return self.readable and bool(self.writable)


@dataclasses.dataclass(frozen=True)
class NodeInfo:
    id: int
    name: str
    address: str  # HOST:PORT for clients
    rack: str


@dataclasses.dataclass(frozen=True)
class ClusterMap:
    cluster_id: str
    epoch: int
    ring_size: int  # slots
    nodes: list[NodeInfo]


@dataclasses.dataclass(frozen=True)
class KeyspaceInfo:
    """What a keyspace is: its name, its id (never used again) and its properties."""

    name: str
    id: int
    mode: Mode
    replicas: int
    write_ack: WriteAck
    placement: Placement
    compression: Compression
    compression_bytes_min: int
    conflict: Resolution = Resolution.LWW          # of an eventual keyspace
    consistency: Consistency = Consistency.QUORUM  # its default level
    keep_versions: int = 0                         # of each key; 0: no history
    keep_for: float | None = None                  # seconds; None: no age limit


@dataclasses.dataclass(frozen=True)
class Grant:
    client: str    # the CN of its certificate
    keyspace: str  # a name, or '*': every keyspace
    access: Access


def _known(kind: type[Kind], value: int | None, default: Kind) -> Kind:
    """Unsupported for one that a newer node has added."""
    try:
        return default if value is None else kind(value)
    except ValueError:
        raise Unsupported(f'the node sent unknown {kind.__name__} {value}; upgrade the client'
                          ) from None


def parse_choice(kind: type[Kind], name: str, value: object) -> Kind | None:
    """A member of `kind`, its lowercase name or its number; None stays None. InvalidArgument."""
    for member in kind:
        if value == member.name.lower() or (value == member and not isinstance(value, bool)):
            return member
    if value is None:
        return None
    names = ', '.join(repr(member.name.lower()) for member in kind)
    raise InvalidArgument(f'{name} must be one of {names}, not {value!r}')


def to_health(reply: Any) -> HealthCheck:
    return HealthCheck(_known(Health, reply.health, Health.OK), reply.message or '',
                       reply.uptime_seconds or 0, tuple(reply.warnings or ()), reply.readable,
                       reply.writable, reply.data_message or '')


def to_cluster_map(reply: Any) -> ClusterMap:
    nodes = [NodeInfo(node.id or 0, node.name or '', node.address or '', node.rack or '')
             for node in reply.nodes or []]
    return ClusterMap(reply.cluster_id or '', reply.epoch or 0, reply.ring_size or 0, nodes)


def to_keyspace(keyspace: Any) -> KeyspaceInfo:
    """Fields that are absent have the defaults of the IDL."""
    bytes_min = keyspace.compression_bytes_min
    return KeyspaceInfo(
        keyspace.name or '', keyspace.id or 0, _known(Mode, keyspace.mode, Mode.STRONG),
        keyspace.many_replicas or (3 if keyspace.replicas is None else keyspace.replicas),
        _known(WriteAck, keyspace.write_ack, WriteAck.MAJORITY),
        _known(Placement, keyspace.placement, Placement.KEY),
        _known(Compression, keyspace.compression, Compression.NONE),
        512 if bytes_min is None else bytes_min,
        _known(Resolution, keyspace.conflict, Resolution.LWW),
        _known(Consistency, keyspace.consistency, Consistency.QUORUM),
        keyspace.keep_versions or 0, keyspace.keep_for_ms / 1000 if keyspace.keep_for_ms else None)


def to_grant(grant: Any) -> Grant:
    return Grant(grant.client or '', grant.keyspace or '',
                 _known(Access, grant.access, Access.READ))
