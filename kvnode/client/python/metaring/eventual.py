# SPDX-License-Identifier: Apache-2.0
"""The requests to one eventual keyspace, at one level and in one session.

It follows kvnode/client/remote/eventual_kv.h. Records are those of thrift/kv.thrift.
"""

import threading
import time
from typing import Any, Protocol

from . import fork
from .admin import Consistency, KeyspaceInfo, Mode, Resolution, to_keyspace
from .errors import Corrupt, Error, InvalidArgument, Unavailable
from .eventual_writes import EventualWrites
from .keyspace import Caller
from .node_set import NodeSet, Route
from .retry import Repeatable
from .scan_pages import Scan
from .session import Session, Verdict, key_hash
from .siblings import Merge, SiblingsConflict, has_withheld, merged_value, siblings_of
from .transaction import Record
from .wire.kv import ttypes

_LIST_PATIENCE_SECONDS = 1.0


class EventualState:
    """What a client keeps for its eventual keyspaces. Thread-safe."""

    def __init__(self, nodes: NodeSet) -> None:
        self.nodes = nodes
        self.writes = EventualWrites(nodes)
        self._lock = threading.Lock()
        self._known: dict[str, KeyspaceInfo] = {}
        fork.register(self)

    def reset_after_fork(self) -> None:
        self._lock = threading.Lock()

    def known(self, name: str) -> KeyspaceInfo | None:
        """None unless it was found to be eventual."""
        with self._lock:
            return self._known.get(name)

    def look_up(self, name: str, seconds: float) -> KeyspaceInfo | None:
        """Asks the cluster. None if there is no such keyspace that this client may use."""
        request = ttypes.KeyspaceListRequest(accept_unconfirmed=True)
        reply = self.nodes.call_for_list('keyspace_list', request, seconds,
                                         Route(keyspace=True, patience=_LIST_PATIENCE_SECONDS))
        found = [to_keyspace(each) for each in reply.keyspaces or [] if each.name == name]
        with self._lock:
            self._known.pop(name, None)
            if found and found[0].mode is Mode.EVENTUAL:
                self._known[name] = found[0]
        return found[0] if found else None


class EventualCaller(Caller, Protocol):
    eventual: EventualState

    def seconds(self, timeout: float | None) -> float:
        """The time that an operation with this timeout may take."""


class EventualCall:
    """One operation, with one deadline. One caller."""

    def __init__(self, caller: EventualCaller, info: KeyspaceInfo, level: Consistency,
                 session: Session | None, timeout: float | None) -> None:
        self._caller = caller
        self._info = info
        self._level = level
        self._session = session
        self._deadline = time.monotonic() + caller.seconds(timeout)

    def get(self, key: bytes, merge: Merge | None) -> Record | None:
        """Through the cache, which keeps neither siblings nor the reads of a session."""
        found: list[Any] = []

        def read_single() -> Record | None:
            found.extend(self.read([key]))
            return to_record(key, found[0], None)

        if self._session is not None:
            return to_record(key, self.read([key])[0], merge)
        try:
            return self._caller.read_cache.get(self._cache_name(self._level), key, read_single)
        except SiblingsConflict:
            if merge is None:
                raise
        return to_record(key, found[0], merge)

    def read(self, keys: list[bytes]) -> list[Any]:
        """One record or None for each key."""
        return [answer.record for answer in self._answers(keys)]

    def _answers(self, keys: list[bytes]) -> list[Any]:
        if self._session is None:
            return self._read_at(keys, self._level)
        return self._read_in(self._session, keys)

    def scan_page(self, request: Any, scan: Scan) -> tuple[list[Any], bool]:
        session = self._session
        if session is None or session.is_empty() or self._level is Consistency.ALL:
            return self._scan_at(request, scan, self._level)
        # A page cannot be checked against the session: it does not show the keys that it lacks.
        try:
            return self._scan_at(request, scan, Consistency.ALL)
        except Unavailable as error:
            if error.replicas_needed is None:
                raise
            if session.is_weak():
                raise _behind_session(error) from None
        return self._scan_at(request, scan, Consistency.QUORUM)

    def history(self, request: Any) -> Any:
        request.target = self._target(self._level)
        return self._caller.call_by_key('history', request, Repeatable.ALWAYS, self._left(),
                                        request.key)

    def put(self, request: Any, context: bytes | None) -> int:
        version: int = self._write('put', request, context).version
        return version

    def delete(self, key: bytes, context: bytes | None) -> bool:
        request = ttypes.DeleteRequest(key=key)
        if self._info.conflict is not Resolution.SIBLINGS or context:
            return bool(self._write('delete_key', request, context).existed)
        if context is not None:  # that of a read which found nothing
            return False
        # The coordinator could read the context too, but a retry would then delete later values.
        try:
            answer = self._answers([key])[0]
        except Corrupt:  # no replica has an intact copy, so there is no context
            return bool(self._write('delete_key', request, None).existed)
        found = _state_of(answer)
        # A tombstone is written again: its delete may have missed the level.
        if found.dots:
            # Only the coordinator can delete the values that it has withheld.
            self._write('delete_key', request, None if has_withheld(found) else found.context)
        return answer.record is not None

    def _left(self) -> float:
        return max(self._deadline - time.monotonic(), 0.001)

    def _cache_name(self, level: Consistency) -> str:
        """A read at one must not answer a later read at quorum."""
        return f'{self._info.name}/{self._info.id}/{level.name}'

    def _target(self, level: Consistency) -> Any:
        return ttypes.Target(keyspace=self._info.name, keyspace_id=self._info.id, consistency=level)

    def _read_at(self, keys: list[bytes], level: Consistency) -> list[Any]:
        """Each answer has a `record` or a `tombstone`."""
        if len(keys) == 1:
            request = ttypes.GetRequest(target=self._target(level), key=keys[0])
            answers = [self._caller.call_by_key('get', request, Repeatable.ALWAYS, self._left(),
                                                keys[0])]
        else:
            request = ttypes.MultiGetRequest(target=self._target(level), keys=keys)
            answers = self._caller.multi_get_records(request, self._left())
        for answer in answers:
            self._caller.eventual.writes.observe(_state_of(answer).version)
        return answers

    def _read_in(self, session: Session, keys: list[bytes]) -> list[Any]:
        """Keys whose answer the session does not accept are read again at the next level."""
        hashes = [key_hash(self._info.id, key) for key in keys]
        answers: list[Any] = [None] * len(keys)
        pending, level, quorum_suffices = list(range(len(keys))), self._level, False
        while pending:
            # Other threads can advance the session during the read.
            seen = {at: session.seen_of(hashes[at]) for at in pending if level is Consistency.ALL}
            try:
                found = self._read_at([keys[at] for at in pending], level)
            except Unavailable as error:
                if level is self._level or error.replicas_needed is None:
                    raise
                if quorum_suffices:
                    break
                raise _behind_session(error) from None
            for at, answer in zip(pending, found):
                answers[at] = answer
            if level is Consistency.ALL:
                self._refuse_behind([state for at in pending
                                     if not seen[at].is_in(state := _state_of(answers[at]))])
                break
            verdicts = {at: session.check(hashes[at], _state_of(answers[at])) for at in pending}
            pending = [at for at in pending if verdicts[at] is not Verdict.CURRENT]
            quorum_suffices = (level is Consistency.QUORUM and not session.is_weak()
                               and Verdict.BEHIND not in verdicts.values())
            level = Consistency(level + 1)
        for hashed, answer in zip(hashes, answers):
            session.note_read(hashed, _state_of(answer))
        return answers

    def _refuse_behind(self, behind: list[Any]) -> None:
        """For answers of all replicas that lack something which the session has seen."""
        if behind and (any(map(_is_lww_version, behind)) or self._reports_purges()):
            raise _behind_session(Unavailable('no current replica has it'))

    def _reports_purges(self) -> bool:
        """From nodes before 0.3.0, a purged tombstone looks like a missing write."""
        reply = self._caller.eventual.nodes.call('hello', ttypes.HelloRequest(), Repeatable.ALWAYS,
                                                 self._left())
        return (reply.cluster_version or 1) >= 3

    def _scan_at(self, request: Any, scan: Scan, level: Consistency) -> tuple[list[Any], bool]:
        request.target = self._target(level)
        items, more = self._caller.scan_page(request, scan, self._left())
        for item in items:
            self._caller.eventual.writes.observe(item.record and item.record.version)
            if self._session is not None and item.record is not None:
                self._session.note_read(key_hash(self._info.id, item.key or b''), item.record)
        return items, more

    def _write(self, method: str, request: Any, context: bytes | None) -> Any:
        if context and self._info.conflict is not Resolution.SIBLINGS:
            raise InvalidArgument(f'keyspace "{self._info.name}" resolves conflicts by lww and '
                                  'takes no context; leave the context out')
        request.target = self._target(self._level)
        request.order = ttypes.WriteOrder(context=context or None)
        state, session = self._caller.eventual, self._session
        state.nodes.refresh_map(self._left())
        place = state.nodes.router.place_of(self._info.name, request.key)
        hashed = 0 if session is None else key_hash(self._info.id, request.key)
        after = 0 if session is None else session.stamp_of(hashed)
        try:
            reply = state.writes.write(method, request, place, after, self._deadline)
        finally:
            for level in Consistency:
                self._caller.read_cache.drop(self._cache_name(level), (request.key,))
        if session is not None:
            session.note_write(hashed, reply, self._level is Consistency.ONE)
        return reply


def to_record(key: bytes, record: Any, merge: Merge | None) -> Record | None:
    """SiblingsConflict."""
    if record is None:
        return None
    return Record(merged_value(key, siblings_of(record), merge), record.version or 0)


def _state_of(answer: Any) -> Any:
    return answer.record or answer.tombstone or ttypes.Record()


def _is_lww_version(record: Any) -> bool:
    return bool(record.version) and not record.dots


def _behind_session(unmet: Error) -> Error:
    return unmet.restated(Unavailable, (
        'the reachable replicas may lack a version that this session has seen; wait for the '
        f'missing nodes, or read without the session ({unmet.message.partition(";")[0]})'))
