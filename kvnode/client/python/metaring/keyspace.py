# SPDX-License-Identifier: Apache-2.0
"""Keyspace: the operations on one keyspace. Keys and values are bytes; a str that is given stands
for its UTF-8 bytes, and what is returned is always bytes.

Each takes `timeout`, in seconds and retries included; None: the client's. Limits and errors are
those of thrift/kv.thrift; Unavailable, DeadlineExceeded and PermissionDenied can come from each,
UnknownOutcome from each that writes.
"""

import contextlib
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple, Protocol

from . import compression
from .admin import ReadMode
from .bulk import BulkWriter, Write, batches
from .errors import Corrupt, InvalidArgument, ReadOnly, Unsupported
from .read_cache import ReadCache
from .request_ids import RequestIds
from .retry import Repeatable
from .scan_pages import Scan
from .transaction import Duration, Record, Text, Transaction, TransactReply, to_bytes, to_millis
from .watch import Watcher
from .wire.history.ttypes import PutExpiringRequest
from .wire.kv import ttypes
from .wire.watch.ttypes import WatchFilter

SCAN_LIMIT_MAX = 10_000
_SCAN_PAGE = 1000
# Smaller ones are not worth asking what the keyspace wants.
_COMPRESSED_BYTES_MIN = 64


class Item(NamedTuple):
    """One of a scan."""

    key: bytes
    value: bytes  # empty with keys_only
    version: int
    damaged: bool = False  # with keep_damaged: the key is there, its record is not to be had


class Caller(Protocol):
    """What a keyspace needs of its client."""

    request_ids: RequestIds
    read_mode: ReadMode | None
    read_cache: ReadCache

    def call_by_key(self, method: str, request: Any, repeatable: Repeatable,
                    timeout: float | None, key: bytes) -> Any:
        """The reply of a request that is about the slot of that key."""

    def call_file_service(self, method: str, request: Any, repeatable: Repeatable) -> Any:
        """The reply of a request of thrift/files.thrift."""

    def call_long_poll(self, method: str, request: Any) -> Any:
        """The reply of a read that waits for `request.wait_ms`."""

    def multi_get_records(self, request: Any, timeout: float | None) -> list[Any]:
        """The records, one MaybeRecord for each of its keys."""

    def scan_page(self, request: Any, scan: Scan, timeout: float | None) -> tuple[list[Any], bool]:
        """The next items of the scan, and whether there are more."""

    def bulk_writer(self, target: Any, method: str, timeout: float | None) -> BulkWriter:
        """For the batches of one put_many or delete_many."""

    def compression_bytes_min(self, keyspace: str, timeout: float | None) -> int | None:
        """From which size on its values are compressed; None: never."""


class Keyspace:
    """Thread-safe. Made by Client.keyspace; asks nothing until an operation does."""

    def __init__(self, caller: Caller, name: str, checkpoint: int | None = None) -> None:
        self.name = name
        self._caller = caller
        self._checkpoint = checkpoint

    def get(self, key: Text, *, timeout: float | None = None) -> bytes | None:
        """The value; None for a missing key."""
        record = self.get_record(key, timeout=timeout)
        return None if record is None else record.value

    def get_record(self, key: Text, *, timeout: float | None = None) -> Record | None:
        """The value with its version, which Transaction.require_version compares."""
        request = ttypes.GetRequest(target=self._target(True), key=to_bytes(key, 'key'))

        def read() -> Record | None:
            return _record(self._read('get', request, timeout, request.key).record)

        if self._checkpoint is not None:
            return read()
        return self._caller.read_cache.get(self.name, request.key, read)

    def multi_get(self, keys: Sequence[Text], *, timeout: float | None = None
                  ) -> list[bytes | None]:
        """One value for each key (4096 at most), in their order, from one snapshot of each slot."""
        records = self.multi_get_records(keys, timeout=timeout)
        return [None if record is None else record.value for record in records]

    def multi_get_records(self, keys: Sequence[Text], *, timeout: float | None = None
                          ) -> list[Record | None]:
        if isinstance(keys, (str, bytes)):
            raise InvalidArgument('keys must be a sequence of keys, not a single str or bytes')
        wanted = [to_bytes(key, 'key') for key in keys]
        request = ttypes.MultiGetRequest(target=self._target(True), keys=wanted)
        return [_record(each.record) for each in
                self._caller.multi_get_records(request, timeout)]

    def scan(self, prefix: Text = b'', *, start_key: Text | None = None,
             end_key: Text | None = None, limit: int | None = None, keys_only: bool = False,
             keep_damaged: bool = False, page_size: int = _SCAN_PAGE,
             one_place: bool = False, timeout: float | None = None) -> Iterator[Item]:
        """The keys that start with `prefix`, or those in [start_key, end_key), in byte order, at
        most `limit`. Asks page by page (each within `timeout`) while it is iterated: a page is one
        snapshot of each slot, several pages are not. A record with a wrong checksum is Corrupt and
        ends the scan, or an item that says so. `one_place`: the caller knows that the last '/' of
        all those keys is that of the first one, so with Placement.PARENT one slot has them all."""
        if not 1 <= page_size <= SCAN_LIMIT_MAX:
            raise InvalidArgument(f'page_size must be from 1 to {SCAN_LIMIT_MAX}, not {page_size}')
        if limit is not None and limit < 0:
            raise InvalidArgument(f'limit must be 0 or more, not {limit}')
        start, end = to_bytes(prefix, 'prefix'), b''
        if start_key is not None or end_key is not None:
            if start or not end_key:
                raise InvalidArgument('a range scan needs a non-empty end_key and no prefix')
            start, end = to_bytes(start_key or b'', 'start_key'), to_bytes(end_key, 'end_key')
        request = ttypes.ScanRequest(
            target=self._target(True), start_key=start, limit=page_size,
            keys_only=keys_only or None, keep_damaged=keep_damaged or None)
        return self._pages(request, Scan(start, end, one_place), limit, timeout)

    def watch(self, prefix: Text = b'', *, cursor: str | None = None, keys_only: bool = False,
              previous_values: bool = False) -> Watcher:
        """The changes of the keys that start with `prefix`: those after `cursor`, or else those
        after this call, so a scan that follows leaves no gap. Strong keyspaces only."""
        self.check_watchable()
        wanted = WatchFilter(prefixes=[to_bytes(prefix, 'prefix')],
                             value_bytes_max=-1 if keys_only else None,
                             previous_values=previous_values)
        return Watcher(lambda request: self._caller.call_long_poll('watch', request), self.name,
                       wanted, cursor)

    def put(self, key: Text, value: Text, *, timeout: float | None = None,
            ttl: Duration | None = None) -> int:
        """The version that the record has now. With `ttl`, the key is deleted that many seconds
        later; without, it loses any TTL that it had."""
        plain = bounded(to_bytes(value, 'value'))
        encoded, codec = self._encode(plain, timeout)
        fields = {'target': self._target(), 'key': to_bytes(key, 'key'), 'value': encoded,
                  'codec': codec}
        if ttl is None:
            method, request = 'put', ttypes.PutRequest(**fields)
        else:
            method = 'put_expiring'
            request = PutExpiringRequest(ttl_ms=to_millis(ttl, 'ttl'), **fields)
        version: int = self._write(method, request, timeout, request.key).version or 0
        return version

    def delete(self, key: Text, *, timeout: float | None = None) -> bool:
        """Whether there was such a key."""
        request = ttypes.DeleteRequest(target=self._target(), key=to_bytes(key, 'key'))
        return bool(self._write('delete_key', request, timeout, request.key).existed)

    def put_many(self, items: Mapping[Any, Text] | Iterable[tuple[Text, Text]], *,
                 timeout: float | None = None) -> int:
        """Stores many keys much faster than a loop of `put`, and returns their number. `items` may
        be a generator of any length. A key that occurs twice keeps its last value.

        It is not atomic: after any exception, some of the items may be stored. `timeout` is how
        long it may go without progress."""
        def to_write(item: Any) -> Write:
            if not isinstance(item, (tuple, list)) or len(item) != 2:
                raise InvalidArgument('items must be a mapping, or pairs of key and value')
            value = bounded(to_bytes(item[1], 'value'))
            return Write(to_bytes(item[0], 'key'), *self._encode(value, timeout))

        pairs = items.items() if isinstance(items, Mapping) else items
        return sum(len(batch) for batch in self._write_many('put', map(to_write, pairs), timeout))

    def delete_many(self, keys: Iterable[Text], *, timeout: float | None = None) -> int:
        """Deletes keys as `put_many` stores them, and returns how many existed."""
        if isinstance(keys, (str, bytes)):
            raise InvalidArgument('keys must be an iterable of keys, not a single str or bytes')
        writes = (Write(to_bytes(key, 'key')) for key in keys)
        return sum(bool(write.result) for batch in self._write_many('delete_key', writes, timeout)
                   for write in batch)

    def transact(self, transaction: Transaction, *, timeout: float | None = None
                 ) -> TransactReply:
        """If every compare holds all is done, else nothing is and the reads are. Its keys may be
        anywhere in the keyspace."""
        request = ttypes.TransactRequest(
            target=self._target(), compares=transaction.compares(),
            then_ops=[self._encode_op(op, timeout) for op in transaction.then_ops()],
            else_reads=transaction.else_reads(),
            frees_space=transaction.is_freeing_space() or None)
        try:
            reply = self._write('transact', request, timeout, _first_key(request))
        except InvalidArgument as error:
            if not error.message.endswith(f'kind: unknown value {ttypes.OpKind.PUT_EXPIRING}'):
                raise
            raise Unsupported('a TTL needs cluster version 2; upgrade all nodes, then run '
                              '`kvctl cluster upgrade`') from error
        reads = [_record(each.record) for each in reply.reads or []]
        return TransactReply(bool(reply.succeeded), reply.version, reply.failed_compare, reads)

    @contextlib.contextmanager
    def checkpoint(self, *, idle_seconds: int = 600, timeout: float | None = None
                   ) -> 'Iterator[Keyspace]':
        """The keyspace as it is now, for who reads it slowly while others write: all that was
        answered before, and nothing by half. Writes to it are ReadOnly. It ends with the block, or
        when nobody has called `renew` for `idle_seconds`; then reads are NotFound."""
        request = ttypes.CheckpointCreateRequest(target=self._target(), idle_seconds=idle_seconds)
        reply = self._caller.call_by_key('checkpoint_create', request, Repeatable.IF_NOT_BEGUN,
                                         timeout, b'')
        then = type(self)(self._caller, self.name, reply.checkpoint)
        try:
            yield then
        finally:
            request = ttypes.CheckpointDropRequest(target=then._target(True))
            then._read('checkpoint_drop', request, timeout, b'')

    def renew(self, *, timeout: float | None = None) -> None:
        """Of a checkpoint: it is still in use. NotFound: it is over."""
        request = ttypes.CheckpointRenewRequest(target=self._target(True))
        self._read('checkpoint_renew', request, timeout, b'')

    def check_writable(self) -> None:
        """Internal: ReadOnly unless this is the live keyspace."""
        if self._checkpoint is not None:
            raise ReadOnly('a checkpoint is read-only')

    def check_watchable(self) -> None:
        """Internal: raises unless this is the live keyspace."""
        if self._checkpoint is not None:
            raise InvalidArgument('a checkpoint never changes; watch its keyspace')

    def call_file_service(self, method: str, request: Any, repeatable: Repeatable) -> Any:
        """Internal: a request of Volume. This adds its target, and the request id of an update."""
        reads = repeatable is Repeatable.ALWAYS
        request.target = ttypes.Target(keyspace=self.name, checkpoint=self._checkpoint,
                                       read_mode=self._caller.read_mode if reads else None)
        if hasattr(request, 'wait_ms'):
            return self._caller.call_long_poll(method, request)
        if reads:
            return self._caller.call_file_service(method, request, repeatable)
        self.check_writable()
        with self._caller.request_ids.one() as request.request_id:
            return self._caller.call_file_service(method, request, repeatable)

    def _pages(self, request: Any, scan: Scan, limit: int | None, timeout: float | None
               ) -> Iterator[Item]:
        left, more = limit, True
        while more and (left is None or left > 0):
            if left is not None:
                request.limit = min(request.limit, left)
            items, more = self._scan_page(request, scan, timeout)
            if left is not None:
                left -= len(items)
            for item in items:
                yield self._scan_item(item, request)

    def _scan_page(self, request: Any, scan: Scan, timeout: float | None) -> tuple[list[Any], bool]:
        return self._caller.scan_page(request, scan, timeout)

    def _scan_item(self, item: Any, request: Any) -> Item:
        return _item(item, request)

    def _target(self, reads: bool = False) -> Any:
        return ttypes.Target(keyspace=self.name, checkpoint=self._checkpoint, expects_strong=True,
                             read_mode=self._caller.read_mode if reads else None)

    def _read(self, method: str, request: Any, timeout: float | None, key: bytes) -> Any:
        return self._caller.call_by_key(method, request, Repeatable.ALWAYS, timeout, key)

    def _write(self, method: str, request: Any, timeout: float | None, key: bytes) -> Any:
        self.check_writable()
        with self._caller.request_ids.one() as request.request_id:
            try:
                return self._caller.call_by_key(method, request, Repeatable.UNDER_ONE_ID, timeout,
                                                key)
            finally:
                changed = (op.key for op in request.then_ops) if method == 'transact' else (key,)
                self._caller.read_cache.drop(self.name, changed)

    def _write_many(self, method: str, writes: Iterable[Write], timeout: float | None
                    ) -> Iterator[list[Write]]:
        """Yields each batch when it is done."""
        self.check_writable()
        if not isinstance(self.name, str):
            raise InvalidArgument(f'keyspace must be a str, not {type(self.name).__name__}')
        writer = self._caller.bulk_writer(self._target(), method, timeout)
        for batch in batches(writes):
            try:
                self._write_batch(writer, batch, timeout)
            finally:
                self._caller.read_cache.drop(self.name, (write.key for write in batch))
            yield batch

    def _write_batch(self, writer: BulkWriter, batch: list[Write], timeout: float | None) -> None:
        writer.write(batch)

    def _encode(self, value: bytes, timeout: float | None) -> tuple[bytes, int | None]:
        if not compression.CAN_COMPRESS or len(value) < _COMPRESSED_BYTES_MIN:
            return value, None
        bytes_min = self._caller.compression_bytes_min(self.name, timeout)
        if bytes_min is None or len(value) < bytes_min:
            return value, None
        return compression.compress(value)

    def _encode_op(self, op: Any, timeout: float | None) -> Any:
        if op.kind not in (ttypes.OpKind.PUT, ttypes.OpKind.PUT_EXPIRING):
            return op
        value, codec = self._encode(bounded(op.value), timeout)
        return ttypes.Op(kind=op.kind, key=op.key, value=value, codec=codec, ttl_ms=op.ttl_ms)


def _first_key(request: Any) -> bytes:
    keys: list[bytes] = [each.key for each in (*request.compares, *request.then_ops)]
    keys += request.else_reads
    return keys[0] if keys else b''


def bounded(value: bytes) -> bytes:
    if len(value) > compression.VALUE_BYTES_MAX:
        raise InvalidArgument(f'value has {len(value)} bytes; the limit is '
                              f'{compression.VALUE_BYTES_MAX}')
    return value


def _item(item: Any, request: Any) -> Item:
    record = item.record or ttypes.Record()
    if request.keys_only or item.damaged:
        return Item(item.key or b'', b'', record.version or 0, bool(item.damaged))
    try:
        return Item(item.key or b'', compression.decode_value(record), record.version or 0)
    except Corrupt:
        if not request.keep_damaged:
            raise
        return Item(item.key or b'', b'', record.version or 0, True)


def _record(record: Any) -> Record | None:
    if record is None:
        return None
    return Record(compression.decode_value(record), record.version or 0,
                  (record.ttl_ms or 0) / 1000 if record.expires_at_ms else None)
