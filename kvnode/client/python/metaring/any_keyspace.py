# SPDX-License-Identifier: Apache-2.0
"""Keyspace as programs see it: of either mode.

The base class serves strong keyspaces. Its requests say that they expect one, so an eventual
keyspace answers Stale. The client then looks the keyspace up once and repeats the operation as an
EventualCall. Strong keyspaces never pay for a look-up.
"""

import copy
import dataclasses
import functools
from collections.abc import Callable, Iterator, Sequence
from typing import Any, TypeVar

from . import keyspace
from .admin import Consistency, KeyspaceInfo, Mode, parse_choice
from .bulk import BulkWriter, Write
from .errors import Error, ErrorCode, InvalidArgument, NotFound, Stale, UnknownOutcome, Unsupported
from .eventual import EventualCall, EventualCaller, to_record
from .history import Ask, Version, read_at_version, read_history
from .keyspace import Item
from .parallel import run_parts
from .scan_pages import Scan
from .session import Session
from .siblings import Merge, Siblings, merged_value, siblings_of
from .transaction import Duration, Record, Text, to_bytes
from .wire.kv import ttypes

Value = TypeVar('Value')
Level = Consistency | str | None


@dataclasses.dataclass(frozen=True)
class EventualOptions:
    """None: the option is not set."""

    consistency: Consistency | None = None
    session: Session | None = None
    merge: Merge | None = None

    def override(self, consistency: Level = None, session: Session | None = None,
                 merge: Merge | None = None) -> 'EventualOptions':
        """InvalidArgument."""
        if session is not None and not isinstance(session, Session):
            raise InvalidArgument('session must be a metaring.Session; for a token, pass '
                                  'Session(token)')
        if merge is not None and not callable(merge):
            raise InvalidArgument('merge must be a function of a list of values')
        level = parse_choice(Consistency, 'consistency', consistency)
        return EventualOptions(level or self.consistency, session or self.session,
                               merge or self.merge)


class Keyspace(keyspace.Keyspace):
    """Thread-safe. Made by Client.keyspace; asks nothing until an operation does.

    `consistency` is 'one', 'quorum' or 'all'. It and `context` apply only to eventual keyspaces,
    and are InvalidArgument for a strong one. If a key has siblings, a read returns the result of
    the merge function, or raises SiblingsConflict without one.
    """

    def __init__(self, caller: EventualCaller, name: str, checkpoint: int | None = None,
                 options: EventualOptions = EventualOptions(), eventual_only: bool = False) -> None:
        super().__init__(caller, name, checkpoint)
        self._client = caller
        self._options = options
        self._eventual_only = eventual_only

    def get(self, key: Text, *, timeout: float | None = None, consistency: Level = None,
            at_version: int | None = None) -> bytes | None:
        """The value; None for a missing key. `at_version` is as in get_record."""
        record = self.get_record(key, timeout=timeout, consistency=consistency,
                                 at_version=at_version)
        return None if record is None else record.value

    def get_record(self, key: Text, *, timeout: float | None = None, consistency: Level = None,
                   at_version: int | None = None) -> Record | None:
        """The value with its version, which Transaction.require_version compares. With
        `at_version`, the record that the key had as of that version: Trimmed if that is not
        retained, NotFound if it is in the future."""
        if at_version is not None:
            return read_at_version(self._history_asker(consistency, timeout), to_bytes(key, 'key'),
                                   at_version)
        return self._run(functools.partial(super().get_record, key, timeout=timeout),
                         lambda call: call.get(to_bytes(key, 'key'), self._options.merge),
                         consistency, timeout)

    def history(self, key: Text, *, limit: int | None = None, timeout: float | None = None,
                consistency: Level = None) -> list[Version]:
        """The retained versions of the key, newest first. Without keep_versions, that is the
        current value alone. It uses neither a session nor the read cache."""
        return read_history(self._history_asker(consistency, timeout), to_bytes(key, 'key'), limit)

    def ttl(self, key: Text, *, timeout: float | None = None) -> float | None:
        """The seconds until the key expires; None if it has no TTL. NotFound for a missing key."""
        record = self.get_record(key, timeout=timeout)
        if record is None:
            raise NotFound(f'key {key!r} does not exist')
        return record.ttl

    def multi_get(self, keys: Sequence[Text], *, timeout: float | None = None,
                  consistency: Level = None) -> list[bytes | None]:
        """One value for each key (4096 at most), in their order."""
        records = self.multi_get_records(keys, timeout=timeout, consistency=consistency)
        return [None if record is None else record.value for record in records]

    def multi_get_records(self, keys: Sequence[Text], *, timeout: float | None = None,
                          consistency: Level = None) -> list[Record | None]:
        if isinstance(keys, (str, bytes)):
            raise InvalidArgument('keys must be a sequence of keys, not a single str or bytes')
        keys = list(keys)  # an iterator would be empty for a second attempt
        return self._run(functools.partial(super().multi_get_records, keys, timeout=timeout),
                         lambda call: self._records(call, keys), consistency, timeout)

    def get_siblings(self, key: Text, *, timeout: float | None = None, consistency: Level = None,
                     partial: bool = False) -> Siblings:
        """All concurrent values of the key, and the context that replaces them. If they exceed
        16 MiB together it raises TooBig, or with `partial` returns the oldest that fit."""
        def eventual(call: EventualCall) -> Siblings:
            return siblings_of(call.read([to_bytes(key, 'key')])[0], partial)

        return self._run(None, eventual, consistency, timeout)

    def scan(self, prefix: Text = b'', *, consistency: Level = None, **options: Any
             ) -> Iterator[Item]:
        """The keys that start with `prefix`, in byte order. The options are start_key, end_key,
        limit, keys_only, keep_damaged, page_size, one_place and timeout (keyspace.py)."""
        view = copy.copy(self)
        view._options = self._options.override(consistency)
        view._eventual_only = self._eventual_only or consistency is not None
        return keyspace.Keyspace.scan(view, prefix, **options)

    def put(self, key: Text, value: Text, *, timeout: float | None = None,
            consistency: Level = None, context: bytes | None = None,
            ttl: Duration | None = None) -> int:
        """The version that the record has now. With siblings, the value replaces those that
        `context` was read with, and joins the others. In a strong keyspace, `ttl` deletes the key
        that many seconds later."""
        def eventual(call: EventualCall) -> int:
            if ttl is not None:
                raise Unsupported(f'keyspace "{self.name}" is eventual, and TTLs need a strong one')
            encoded, codec = self._encode(keyspace.bounded(to_bytes(value, 'value')), timeout)
            request = ttypes.PutRequest(key=to_bytes(key, 'key'), value=encoded, codec=codec)
            return call.put(request, _checked(context))

        strong = functools.partial(super().put, key, value, timeout=timeout, ttl=ttl)
        return self._run(strong if context is None else None, eventual, consistency, timeout)

    def delete(self, key: Text, *, timeout: float | None = None, consistency: Level = None,
               context: bytes | None = None) -> bool:
        """Whether there was such a key. With siblings, it deletes the values that `context` was
        read with, or without a context all that a read finds."""
        strong = functools.partial(super().delete, key, timeout=timeout)
        return self._run(strong if context is None else None,
                         lambda call: call.delete(to_bytes(key, 'key'), _checked(context)),
                         consistency, timeout)

    def _history_asker(self, consistency: Level, timeout: float | None) -> Ask:
        def ask(request: Any) -> Any:
            def strong() -> Any:
                request.target = self._target(True)
                return self._read('history', request, timeout, request.key)

            def eventual(call: EventualCall) -> Any:
                return call.history(request)

            return self._run(strong, eventual, consistency, timeout)

        return ask

    def _write_batch(self, writer: BulkWriter, batch: list[Write], timeout: float | None) -> None:
        """Eventual writes have their own retry rules, so they run on threads, one at a time."""
        def write_one(write: Write) -> tuple[()]:
            def eventual(call: EventualCall) -> int:
                if write.value is None:
                    return call.delete(write.key, None)
                request = ttypes.PutRequest(key=write.key, value=write.value, codec=write.codec)
                return call.put(request, None)

            write.result = self._run(None, eventual, None, timeout)
            return ()

        self._run(functools.partial(writer.write, batch), lambda _: run_parts(batch, write_one),
                  None, timeout)

    def _scan_page(self, request: Any, scan: Scan, timeout: float | None) -> tuple[list[Any], bool]:
        def eventual(call: EventualCall) -> tuple[list[Any], bool]:
            return call.scan_page(copy.copy(request), scan)

        return self._run(functools.partial(super()._scan_page, request, scan, timeout), eventual,
                         None, timeout)

    def _scan_item(self, item: Any, request: Any) -> Item:
        if request.keys_only or item.damaged or not (item.record and item.record.others):
            return super()._scan_item(item, request)
        key = item.key or b''
        value = merged_value(key, siblings_of(item.record), self._options.merge)
        return Item(key, value, item.record.version or 0)

    def _records(self, call: EventualCall, keys: Sequence[Text]) -> list[Record | None]:
        wanted = [to_bytes(key, 'key') for key in keys]
        return [to_record(key, record, self._options.merge)
                for key, record in zip(wanted, call.read(wanted))]

    def _run(self, strong: Callable[[], Value] | None, eventual: Callable[[EventualCall], Value],
             consistency: Level, timeout: float | None) -> Value:
        """`strong` is None for an operation that only an eventual keyspace has."""
        options = self._options if consistency is None else self._options.override(consistency)
        if self._eventual_only or consistency is not None:
            strong = None

        def attempt(info: KeyspaceInfo | None) -> Value:
            if info is not None and info.mode is Mode.EVENTUAL:
                level = options.consistency or info.consistency
                return eventual(EventualCall(self._client, info, level, options.session, timeout))
            if strong is not None:
                return strong()
            if info is None:  # the node tells whether the keyspace or a grant is missing
                keyspace.Keyspace.get_record(self, b'', timeout=timeout)
            raise InvalidArgument(
                f'keyspace "{self.name}" is strong, and consistency levels, sessions, contexts and '
                'siblings apply only to an eventual keyspace; leave them out')

        known = self._client.eventual.known(self.name)
        if known is not None or strong is not None:
            try:
                return attempt(known)
            except Stale:
                pass
            except UnknownOutcome as error:
                # An eventual keyspace also refuses the attempt that a silent node has received.
                was_refused = known is None and error.last_code is ErrorCode.STALE
                if not was_refused or (found := self._find_eventual(timeout)) is None:
                    raise
                return attempt(found)
        return attempt(self._client.eventual.look_up(self.name, self._client.seconds(timeout)))

    def _find_eventual(self, timeout: float | None) -> KeyspaceInfo | None:
        """None if the keyspace is not eventual, or the cluster does not answer."""
        try:
            info = self._client.eventual.look_up(self.name, self._client.seconds(timeout))
        except Error:
            return None
        return info if info is not None and info.mode is Mode.EVENTUAL else None


def _checked(context: bytes | None) -> bytes | None:
    if context is not None and not isinstance(context, bytes):
        raise InvalidArgument('context must be the bytes that get_siblings returned')
    return context
