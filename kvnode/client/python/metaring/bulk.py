# SPDX-License-Identifier: Apache-2.0
"""Pipelined puts and deletes.

Writes are sent in batches. Each leader gets its part of a batch on one connection without waiting
for replies, so it commits many writes with one sync. A write that does not succeed there is
repeated under the same request id as an ordinary call, which follows redirects and raises the
error. A batch ends before the next one begins and has no key twice, so the writes of one key are
applied in order.

The generated Thrift code would take most of the time, so the requests and the two successful
replies are packed here. Any other reply goes to the generated decoder.
"""

import dataclasses
import struct
import time
from collections.abc import Callable, Iterable, Iterator
from typing import Any

from .connection import Connection, milliseconds
from .errors import ErrorCode, InvalidArgument, UnknownOutcome
from .node_list import Endpoint
from .node_set import NodeSet, Route
from .parallel import run_parts
from .request_ids import RequestIds
from .retry import RETRY_WRITES_SECONDS_MAX, AttemptFailed, Repeatable, uptime
from .router import Place
from .wire.kv import ttypes

BATCH_WRITES_MAX = 1000  # below limits.requests_per_connection_max of a node
BATCH_BYTES_MAX = 4 << 20
_KEY_BYTES_MAX = 1 << 20
_MAY_BE_DONE = (ErrorCode.UNKNOWN_OUTCOME, ErrorCode.INTERNAL)

# Thrift's binary protocol: each field is its type, its id and its value. A zero ends a struct.
_BOOL, _I32, _I64, _BINARY, _STRUCT = 2, 8, 10, 11, 12
_CALL, _REPLY = 0x8001_0001, 0x8001_0002
_FIELD = struct.Struct('!bh')
_FIELD_I32 = struct.Struct('!bhi')  # also the head of a binary field
_REQUEST_ID = struct.Struct('!bh' + 'bhq' * 3 + 'xxx')  # ends itself, the request and the arguments
_NUMBER = struct.Struct('!i')


@dataclasses.dataclass(slots=True)
class Write:
    key: bytes
    value: bytes | None = None  # as it is stored; None: a delete
    codec: int | None = None
    request_id: tuple[int, int, int] = (0, 0, 0)
    maybe_done: bool = False    # it was sent, and not refused
    result: int | None = None   # the version of a put; whether a deleted key existed


def batches(writes: Iterable[Write]) -> Iterator[list[Write]]:
    """InvalidArgument for a key over the limit."""
    batch: dict[bytes, Write] = {}
    size = 0
    for write in writes:
        if len(write.key) > _KEY_BYTES_MAX:
            raise InvalidArgument(f'key has {len(write.key)} bytes; the limit is {_KEY_BYTES_MAX}')
        if write.key in batch or len(batch) == BATCH_WRITES_MAX or size >= BATCH_BYTES_MAX:
            yield list(batch.values())
            batch, size = {}, 0
        batch[write.key] = write
        size += len(write.key) + len(write.value or b'')
    if batch:
        yield list(batch.values())


class BulkWriter:
    """The batches of one call: all puts, or all deletes. One caller."""

    def __init__(self, nodes: NodeSet, request_ids: RequestIds, target: Any, method: str,
                 seconds: float) -> None:
        """`method` is 'put' or 'delete_key'. It gives up after `seconds` without progress."""
        self._nodes = nodes
        self._request_ids = request_ids
        self._target = target
        self._method = method
        self._seconds = seconds
        self._leaders: dict[int, Endpoint | None] = {}  # by slot, until a write fails
        self._reply_head = self._message_head(_REPLY)
        self._reply_body = len(self._reply_head) + _NUMBER.size  # where it begins
        self._result = struct.Struct('!6sq2s' if method == 'put' else '!6s?2s')
        self._result_head = _FIELD.pack(_STRUCT, 0) + _FIELD.pack(
            _I64 if method == 'put' else _BOOL, 1)

    def write(self, batch: list[Write]) -> None:
        """Sets the result of each write. Error."""
        began = uptime()
        deadline = time.monotonic() + self._seconds
        self._nodes.refresh_map(self._seconds, at_once=True)
        with self._request_ids.many(len(batch)) as ids:
            for write, request_id in zip(batch, ids):
                write.request_id = request_id
            run_parts(self._by_leader(batch).items(),
                      lambda part: self._pipeline(*part, deadline))
            if any(write.result is not None for write in batch):
                deadline = time.monotonic() + self._seconds
            for write in batch:
                if write.result is None:
                    self._leaders.clear()
                    self._nodes.router.want_map()  # the keyspace may have another placement now
                    self._repeat(write, began, deadline)
                    deadline = time.monotonic() + self._seconds

    def _by_leader(self, batch: list[Write]) -> dict[Endpoint | None, list[Write]]:
        known = self._nodes.router.places_of(self._target.keyspace)
        if known is None:
            return {None: batch}
        ring, info = known
        parts: dict[Endpoint | None, list[Write]] = {}
        for write in batch:
            slot = ring.slot_of(info, write.key)
            if slot not in self._leaders:
                place = Place(info.replicas, info.write_ack, slot)
                self._leaders[slot] = self._nodes.first_of(place, False)
            parts.setdefault(self._leaders[slot], []).append(write)
        return parts

    def _pipeline(self, node: Endpoint | None, writes: list[Write], deadline: float) -> tuple[()]:
        def exchange(connection: Connection, end: float, silence: float | None) -> None:
            frames = b''.join(map(self._encoder(end), enumerate(writes, 1)))
            for write in writes:
                write.maybe_done = True
            waiting = dict(enumerate(writes, 1))
            connection.pipeline(frames, len(writes), end, silence,
                                lambda raw: self._take_reply(connection, raw, waiting))

        self._nodes.try_once(node, exchange, deadline)
        return ()

    def _encoder(self, end: float) -> Callable[[tuple[int, Write]], bytes]:
        head = self._message_head(_CALL)
        name = self._target.keyspace.encode('utf-8', 'surrogateescape')
        target = b''.join((
            _FIELD.pack(_STRUCT, 1), _FIELD.pack(_STRUCT, 1),  # request, target
            _FIELD_I32.pack(_BINARY, 1, len(name)), name,
            _FIELD_I32.pack(_I32, 3, milliseconds(end - time.monotonic())),
            _FIELD.pack(_BOOL, 101), b'\1\0'))  # expects_strong
        id_field = 5 if self._method == 'put' else 3

        def encode(numbered: tuple[int, Write]) -> bytes:
            sequence, write = numbered
            pieces = [head, _NUMBER.pack(sequence), target,
                      _FIELD_I32.pack(_BINARY, 2, len(write.key)), write.key]
            if write.value is not None:
                pieces += _FIELD_I32.pack(_BINARY, 3, len(write.value)), write.value
            if write.codec:
                pieces.append(_FIELD_I32.pack(_I32, 4, write.codec))
            client, number, lowest = write.request_id
            pieces.append(_REQUEST_ID.pack(_STRUCT, id_field, _I64, 1, client, _I64, 2, number,
                                           _I64, 3, lowest))
            message = b''.join(pieces)
            return _NUMBER.pack(len(message)) + message

        return encode

    def _take_reply(self, connection: Connection, raw: bytes, waiting: dict[int, Write]) -> None:
        body = self._reply_body
        sequence = int.from_bytes(raw[body - 4:body], 'big')
        write = waiting.pop(sequence, None)
        if write is None:
            raise connection.garbage('the reply is for a different call')
        if len(raw) == body + self._result.size and raw.startswith(self._reply_head):
            head, result, end = self._result.unpack_from(raw, body)
            if head == self._result_head and end == b'\0\0':
                write.result = result
                return
        try:
            write.result = self._result_of(connection.answer(self._method, sequence, raw))
        except AttemptFailed as failure:
            if not failure.said:
                raise
            write.maybe_done = failure.error.code in _MAY_BE_DONE

    def _repeat(self, write: Write, sent: float, deadline: float) -> None:
        seconds = max(deadline - time.monotonic(), 0.001)
        if write.maybe_done:
            seconds = min(seconds, sent + RETRY_WRITES_SECONDS_MAX - uptime())
            if seconds <= 0:
                raise UnknownOutcome('the write may have been applied, and is too old to retry')
        request_id = ttypes.RequestId(*write.request_id)
        if write.value is None:
            request = ttypes.DeleteRequest(self._target, write.key, request_id)
        else:
            request = ttypes.PutRequest(self._target, write.key, write.value, write.codec,
                                        request_id)
        self._nodes.refresh_map(seconds)
        route = Route(self._nodes.router.place_of(self._target.keyspace, write.key), keyspace=True)
        write.result = self._result_of(self._nodes.call(
            self._method, request, Repeatable.UNDER_ONE_ID, seconds, route, write.maybe_done))

    def _result_of(self, reply: Any) -> int:
        return (reply.version or 0) if self._method == 'put' else bool(reply.existed)

    def _message_head(self, kind: int) -> bytes:
        return struct.pack('!Ii', kind, len(self._method)) + self._method.encode()
