# SPDX-License-Identifier: Apache-2.0
"""The concurrent values of a key, in an eventual keyspace that keeps them."""

from collections.abc import Callable
from typing import Any, NamedTuple

from . import compression
from .errors import Conflict, TooBig
from .transaction import Text, to_bytes

# Turns two or more concurrent values, newest first, into one.
Merge = Callable[[list[bytes]], Text]


class Siblings(NamedTuple):
    values: list[bytes]  # distinct, newest first; empty for a missing key
    context: bytes       # a write with it replaces these values


class SiblingsConflict(Conflict):
    """A read that returns one value found several, and there is no merge function."""

    def __init__(self, key: bytes, siblings: Siblings) -> None:
        super().__init__(f'the key has {len(siblings.values)} concurrent values; read them with '
                         'get_siblings, or pass a merge function to Client.keyspace')
        self.key = key
        self.values, self.context = siblings

    def __reduce__(self) -> tuple[Any, ...]:
        return type(self), (self.key, Siblings(self.values, self.context))


def has_withheld(record: Any) -> bool:
    """Whether the node left out siblings that did not fit into its reply."""
    return not all(each.version for each in record.others or ())


def siblings_of(record: Any, partial: bool = False) -> Siblings:
    """Of a wire.Record or None. Equal values appear once: a retried write can leave two copies.
    TooBig if some were withheld, unless `partial`."""
    if record is None:
        return Siblings([], b'')
    if has_withheld(record) and not partial:
        raise TooBig(f'the key has {len(record.others) + 1} concurrent values, which exceed 16 MiB '
                     'together; read the oldest with get_siblings(key, partial=True), save them, '
                     'and delete them with the context of that read')
    others = (each for each in record.others or () if each.version)
    values = (compression.decode_value(each) for each in (record, *others))
    return Siblings(list(dict.fromkeys(values)), record.context or b'')


def merged_value(key: bytes, siblings: Siblings, merge: Merge | None) -> bytes:
    """Of a key that has a value. SiblingsConflict."""
    if len(siblings.values) == 1:
        return siblings.values[0]
    if merge is None:
        raise SiblingsConflict(key, siblings)
    return to_bytes(merge(list(siblings.values)), 'the result of merge')
