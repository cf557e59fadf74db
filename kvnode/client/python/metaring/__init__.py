# SPDX-License-Identifier: Apache-2.0
"""Metaring from Python: see Client, Keyspace, Volume, DistributedKVStore, and errors for what can
go wrong."""

from . import volume_writer, xattr_set  # noqa: F401 (deprecated; `import metaring` loaded them)
from .admin import (Access, ClusterMap, Compression, Grant, Health, HealthCheck, KeyspaceInfo, Mode,
                    NodeInfo, Placement, ReadMode, WriteAck)
from .admin import Consistency, Resolution
from .any_keyspace import Keyspace
from .client import VERSION as __version__
from .client import Client
from .config import Config, load_config
from .distributed_kv_store import DistributedKVStore
from .errors import (Busy, Cancelled, Conflict, Corrupt, DeadlineExceeded, Error, ErrorCode, Exists,
                     FileTooBig, FormatMismatch, Internal, InvalidArgument, Io, IsDirectory,
                     NameTooLong, NoData, NoSpace, NotDirectory, NotEmpty, NotFound, NotPermitted,
                     OutOfRange, PermissionDenied, ReadOnly, Stale, TooBig, TooManyLinks, Trimmed,
                     Unavailable, UnknownOutcome, Unsupported)
from .history import Version
from .keyspace import Item
from .node_list import Endpoint
from .session import Session
from .siblings import Siblings, SiblingsConflict
from .snapshots import SnapshotInfo, SnapshotSchedule
from .transaction import Record, Transaction, TransactReply, decode_i64, encode_i64
from .volume import DirectoryEntry, Volume
from .volume_search import Match, Usage
from .volume_stat import Stat
from .volume_import import ImportSummary
from .volume_watch import DirectoryWatcher, FileEvent
from .watch import Event, Watcher

__all__ = [
    'Access', 'Busy', 'Cancelled', 'Client', 'ClusterMap', 'Compression', 'Config', 'Conflict',
    'Corrupt', 'DeadlineExceeded', 'DirectoryEntry', 'DistributedKVStore', 'Endpoint', 'Error',
    'ErrorCode', 'Exists', 'FileTooBig', 'FormatMismatch', 'Grant', 'Health', 'HealthCheck',
    'Internal', 'InvalidArgument', 'Io', 'IsDirectory', 'Item', 'Keyspace', 'KeyspaceInfo', 'Mode',
    'NameTooLong', 'NoData', 'NoSpace', 'NodeInfo', 'NotDirectory', 'NotEmpty', 'NotFound',
    'NotPermitted', 'OutOfRange', 'PermissionDenied', 'Placement', 'ReadMode', 'ReadOnly',
    'Record', 'Stale', 'Stat', 'TooBig', 'TooManyLinks', 'TransactReply', 'Transaction',
    'Unavailable', 'UnknownOutcome', 'Unsupported', 'Volume', 'WriteAck', '__version__',
    'Event', 'Watcher',
    'Consistency', 'Resolution', 'Session', 'Siblings', 'SiblingsConflict',
    'Match', 'Usage',
    'SnapshotInfo', 'SnapshotSchedule',
    'Trimmed',
    'Version',
    'decode_i64', 'encode_i64', 'load_config',
    'DirectoryWatcher', 'FileEvent', 'ImportSummary',
]
