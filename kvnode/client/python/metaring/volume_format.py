# SPDX-License-Identifier: Apache-2.0
"""The records of a new volume, as FormatVolume (fusefs/meta/volume.cc) writes them.

tests/cluster/test_python_create_volume.py compares the two.
"""

import os
import secrets
import stat
import time

from .errors import InvalidArgument
from .protocol import encode_record
from .transaction import Transaction, encode_i64
from .volume_stat import NANOS
from .wire.records import ttypes

_BLOCK_SIZES = [1 << bits for bits in range(12, 20)]
_SMALL_LIMIT_MAX = 128 << 10
_QUOTA_MAX = (1 << 63) - 1
_ROOT_INO = 1
# fusefs/meta/keys.h
_VOLUME, _NEXT_INO, _INODES_USED, _ROOT_HEADER = b'/~/0/v', b'/~/0/i', b'/~/0/n', b'/1/0/h'
_NAMES_WRITERS = 1  # of features_ro_compat
_CATALOG = 1  # of features_incompat


def format_transaction(block_size: int, small_limit: int, max_bytes: int, max_inodes: int,
                       catalog: bool) -> Transaction:
    """Formats an empty keyspace. InvalidArgument."""
    if not isinstance(block_size, int) or block_size not in _BLOCK_SIZES:
        raise InvalidArgument('block_size must be a power of two from 4096 to 524288')
    for name, value, limit in (('small_limit', small_limit, min(block_size, _SMALL_LIMIT_MAX)),
                               ('max_bytes', max_bytes, _QUOTA_MAX),
                               ('max_inodes', max_inodes, _QUOTA_MAX)):
        if not isinstance(value, int) or not 0 <= value <= limit:
            raise InvalidArgument(f'{name} must be an integer from 0 to {limit}, not {value!r}')
    seconds, nanos = divmod(time.time_ns(), NANOS)
    volume = ttypes.VolumeRecord(
        id=secrets.token_hex(16), hash_seed=_signed(secrets.randbits(64), 64),
        block_bytes=block_size, small_bytes_max=small_limit, bytes_max=max_bytes or None,
        inodes_max=max_inodes or None, created_seconds=seconds, created_nanos=nanos or None,
        features_ro_compat=_NAMES_WRITERS, features_incompat=_CATALOG if catalog else None)
    root = ttypes.DirectoryRecord(
        parent=_ROOT_INO, mode=stat.S_IFDIR | 0o755, uid=_signed(os.getuid(), 32) or None,
        gid=_signed(os.getgid(), 32) or None, ctime_seconds=seconds, ctime_nanos=nanos or None)
    return (Transaction().require_absent(_VOLUME).put(_VOLUME, encode_record(volume))
            .put(_NEXT_INO, encode_i64(_ROOT_INO + 1)).put(_ROOT_HEADER, encode_record(root))
            .add(_INODES_USED, 1))


def _signed(number: int, bits: int) -> int:
    """Thrift has no unsigned integers."""
    return number - (1 << bits) if number >> (bits - 1) else number
