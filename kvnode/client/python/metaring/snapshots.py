# SPDX-License-Identifier: Apache-2.0
"""The snapshot methods of Client, which send the requests of thrift/snapshot.thrift."""

import dataclasses
import re
import secrets
import time
from typing import Any

from .admin import ReadMode
from .errors import (Busy, Cancelled, Corrupt, DeadlineExceeded, InvalidArgument, NotFound,
                     Unavailable, UnknownOutcome)
from .retry import Repeatable
from .transaction import Duration, to_millis
from .wire.kv.ttypes import Target
from .wire.snapshot import ttypes

_NAME = re.compile(r'[a-zA-Z0-9][a-zA-Z0-9._:+-]{0,63}')


@dataclasses.dataclass(frozen=True)
class SnapshotInfo:
    name: str
    checkpoint: int  # its id; a later snapshot of the same name has another one
    created: float   # in seconds since 1970
    scheduled: bool  # a schedule has created it and may delete it
    # The next two are None without `with_usage`.
    bytes_held: int | None = None  # per replica, by what changed between it and the next snapshot
    slots_lost: int | None = None  # slots that lack it after a forced recovery


@dataclasses.dataclass(frozen=True)
class SnapshotSchedule:
    every: float  # seconds
    keep: int
    failure: str = ''  # why the snapshot that is due is missing


def check_snapshot_name(name: object) -> None:
    if not isinstance(name, str) or not _NAME.fullmatch(name):
        raise InvalidArgument(f'invalid snapshot name {name!a:.200}: use a str of 1 to 64 letters, '
                              'digits and ._-:+ that starts with a letter or digit')


class ClientSnapshots:
    """`keyspace` names a volume or a strong keyspace. Changes need an admin grant, and can raise
    UnknownOutcome. Every method is Unsupported below cluster version 3."""

    read_mode: ReadMode | None

    def call(self, method: str, request: Any, repeatable: Repeatable,
             timeout: float | None) -> Any:
        raise NotImplementedError

    def seconds(self, timeout: float | None) -> float:
        raise NotImplementedError

    def snapshot_create(self, keyspace: str, name: str, *, timeout: float | None = None
                        ) -> SnapshotInfo:
        """Waits until mounts have flushed their changes. Exists, NoSpace; TooBig if the keyspace
        has 1000 snapshots."""
        check_snapshot_name(name)
        request = ttypes.SnapshotCreateRequest(target=Target(keyspace=keyspace), name=name,
                                               token=secrets.randbits(63) | 1)
        return _to_snapshot(self._change_snapshots('snapshot_create', request, timeout).snapshot)

    def snapshot_delete(self, keyspace: str, name: str, *, timeout: float | None = None) -> None:
        """The nodes free the space in the background. NotFound."""
        deadline = time.monotonic() + self.seconds(timeout)
        found = self._find_snapshot(keyspace, name, None, timeout)
        request = ttypes.SnapshotDeleteRequest(target=Target(keyspace=keyspace),
                                               checkpoint=found.checkpoint)
        self._change_snapshots('snapshot_delete', request, max(deadline - time.monotonic(), 0.001))

    def snapshot_get(self, keyspace: str, name: str, *, timeout: float | None = None
                     ) -> SnapshotInfo:
        """NotFound."""
        return self._find_snapshot(keyspace, name, self.read_mode, timeout)

    def snapshot_list(self, keyspace: str, *, with_usage: bool = False,
                      timeout: float | None = None) -> list[SnapshotInfo]:
        """Oldest first. `with_usage` asks the leader of every slot."""
        reply = self._list_snapshots(keyspace, self.read_mode, timeout, with_usage)
        return [_to_snapshot(each) for each in reply.snapshots or []]

    def snapshot_schedule(self, keyspace: str, every: Duration | None, keep: int | None = None, *,
                          timeout: float | None = None) -> None:
        """The cluster creates a snapshot every so many seconds, and keeps the newest `keep` of
        them. `every=None` ends the schedule and keeps its snapshots."""
        if (every is None) != (keep is None):
            raise InvalidArgument('give both every and keep, or only every=None to end a schedule')
        request = ttypes.SnapshotScheduleRequest(
            target=Target(keyspace=keyspace), keep=keep,
            every_ms=0 if every is None else to_millis(every, 'every'))
        self._change_snapshots('snapshot_schedule', request, timeout)

    def snapshot_get_schedule(self, keyspace: str, *, timeout: float | None = None
                              ) -> SnapshotSchedule | None:
        sent = self._list_snapshots(keyspace, self.read_mode, timeout).schedule
        if sent is None:
            return None
        return SnapshotSchedule((sent.every_ms or 0) / 1000, sent.keep or 0, sent.failure or '')

    def _find_snapshot(self, keyspace: str, name: str, read_mode: ReadMode | None,
                       timeout: float | None) -> SnapshotInfo:
        check_snapshot_name(name)
        for each in self._list_snapshots(keyspace, read_mode, timeout).snapshots or []:
            if each.name == name:
                return _to_snapshot(each)
        raise NotFound(f'"{keyspace}" has no snapshot "{name}"; see `kvctl snapshot list '
                       f'{keyspace}`')

    def _list_snapshots(self, keyspace: str, read_mode: ReadMode | None, timeout: float | None,
                        with_usage: bool = False) -> Any:
        request = ttypes.SnapshotListRequest(target=Target(keyspace=keyspace, read_mode=read_mode),
                                             with_usage=with_usage)
        return self.call('snapshot_list', request, Repeatable.ALWAYS, timeout)

    def _change_snapshots(self, method: str, request: Any, timeout: float | None) -> Any:
        """These requests may be repeated, but any attempt may have changed the list."""
        try:
            return self.call(method, request, Repeatable.ALWAYS, timeout)
        except (Busy, Cancelled, DeadlineExceeded, Unavailable) as error:
            raise UnknownOutcome(f'{error.message}; check the result with `kvctl snapshot list`'
                                 ) from error


def _to_snapshot(sent: Any) -> SnapshotInfo:
    # A read without a checkpoint would return live data.
    if sent is None or not sent.checkpoint or not sent.name:
        raise Corrupt("the node's reply has an invalid snapshot")
    return SnapshotInfo(sent.name, sent.checkpoint, (sent.created_ms or 0) / 1000,
                        bool(sent.scheduled), sent.bytes_held, sent.slots_lost)
