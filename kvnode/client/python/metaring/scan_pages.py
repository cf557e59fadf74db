# SPDX-License-Identifier: Apache-2.0
"""The pages of a scan: kvnode/client/scan_pages.h.

In a ring of one node a scan goes on by that node's cursor. Elsewhere the next page may come of
other nodes, and it goes on behind the last key. "All keys behind K" is no range of one request,
whose empty end means a prefix; where the end is open it is those below a number of bytes of 0xff,
and then those that begin with these.
"""

import dataclasses
from typing import Any

from .errors import Corrupt

PAGE_BYTES_MAX = 4 << 20
_KEY_BYTES_MAX = 1 << 20


@dataclasses.dataclass(frozen=True)
class Step:
    """What is asked for in one page."""

    start: bytes
    end: bytes             # empty: the keys that start with `start`
    cursor: bytes | None   # of the only node
    rest: bytes | None     # behind it come the keys that begin with this
    by_key: bool = False   # a node's cursor would not be of the scan's own bounds


class Scan:
    """Where a scan is. One caller."""

    def __init__(self, start: bytes, end: bytes, one_place: bool = False) -> None:
        """The keys in [start, end); with an empty end those that begin with `start`. `one_place`:
        the last '/' of all of them is that of `start`."""
        self._start, self._end = start, end
        self.place = start if one_place else None  # where all keys are
        self.keyspace_id: int | None = None  # of the pages so far
        self._cursor: bytes | None = None
        self._last: bytes | None = None  # the last key that was read

    def step(self, by_key: bool) -> Step:
        """`by_key`: a node's cursor is not good."""
        if self._last is None or (self._cursor is not None and not by_key):
            return Step(self._start, self._end, self._cursor, None)
        end, rest = self._end, None
        if not end:
            prefix = self._start.rstrip(b'\xff')
            if prefix:
                end = prefix[:-1] + bytes([prefix[-1] + 1])
            else:
                high = len(self._last) - len(self._last.lstrip(b'\xff'))
                end = rest = b'\xff' * (high + 1)
        start, stem = self._last + b'\0', self._last.rstrip(b'\xff')
        if len(start) > _KEY_BYTES_MAX and stem:  # no key is longer, and nodes refuse such a bound
            start = stem[:-1] + bytes([stem[-1] + 1])
        return Step(start, end, None, rest, True)

    def went_on(self, step: Step, items: list[Any], cursor: bytes | None, more: bool) -> bool:
        """`items` are the page of that step; `cursor`: of the only node that was asked. Whether
        there is another page. Corrupt."""
        if items:
            self._last = items[-1].key or b''
        elif more:
            raise Corrupt('the node sent an empty page that is not the last')
        if cursor and cursor == self._cursor:
            raise Corrupt('the scan cursor from the node does not advance')
        self._cursor = None if step.by_key else cursor or None
        if more:
            return True
        if step.rest is None:
            return False
        self._start, self._end, self._last, self._cursor = step.rest, b'', None, None
        return True


def merged(pages: list[Any], limit: int) -> tuple[list[Any], bool]:
    """One page of those that several nodes have answered for different slots, and whether there is
    more. Corrupt."""
    ends = [page.items[-1].key or b'' for page in pages if page.cursor and page.items]
    if len(ends) < sum(bool(page.cursor) for page in pages):
        raise Corrupt('the node sent an empty page that is not the last')
    known_to = min(ends, default=None)  # behind it some node may have more
    found = sorted((item for page in pages for item in page.items or []),
                   key=lambda item: item.key or b'')
    items: list[Any] = []
    size = 0
    for item in found:
        key = item.key or b''
        if items and key == (items[-1].key or b''):
            raise Corrupt('the node sent a duplicate key')
        if len(items) == limit or size >= PAGE_BYTES_MAX or (
                known_to is not None and key > known_to):
            break
        size += len(key) + len(item.record.value or b'' if item.record else b'')
        if items and size > PAGE_BYTES_MAX:
            break
        items.append(item)
    return items, bool(ends) or len(items) < len(found)
