# SPDX-License-Identifier: Apache-2.0
"""A client that creates, reads and deletes snapshots.

The first read of a snapshot is compared with the model, and every later read with the first. That
includes a snapshot that appears after its creation has failed, and one that is being deleted.
"""

import contextlib
import dataclasses
import functools
import math
import time

from client import Client, Failed, Setting, calling
from cluster_harness import metaring
from outcome import MEMORY_SECONDS, Span, Violation
from snapshot_model import Content
from snapshot_writers import Reader, Subject

_SNAPSHOTS_MAX = 4
_WRITERS_START_SECONDS = 0.3
_READ_PAUSE_SECONDS = 0.3


@dataclasses.dataclass
class _Snapshot:
    creation: Span  # it has no end until the snapshot is known to exist
    read: Reader | None = None
    content: Content | None = None
    may_be_deleted: bool = False


class SnapshotClient(Client):
    def __init__(self, setting: Setting, subject: Subject, every_seconds: float) -> None:
        super().__init__(setting, 'snapshot', f'snapshot-{subject.keyspace}')
        self._subject = subject
        self._every_seconds = every_seconds
        self._create_at = 0.0
        self._snapshots: dict[str, _Snapshot] = {}
        self._deleted: set[int] = set()  # checkpoints

    @functools.cached_property
    def _client(self) -> metaring.Client:
        return self.addresses.client()

    def step(self) -> None:
        self._client.timeout = self.timeout()
        listed = self._list()
        # A delayed attempt can create another snapshot under the name of a deleted one.
        unwanted = [each for each in listed if each.name not in self._snapshots
                    or self._snapshots[each.name].may_be_deleted]
        if unwanted or len(listed) > _SNAPSHOTS_MAX:
            # The oldest one usually stays, so that it lives through several faults.
            spared = int(self.chance.random() < 0.8)
            self._delete(self.chance.choice(unwanted or listed[spared:]))
        elif not listed or time.monotonic() >= self._create_at:
            self._create()
        else:
            self._check(self.chance.choice(listed).name)
            time.sleep(_READ_PAUSE_SECONDS)

    def read_back(self) -> None:
        self._client.timeout = self.timeout()
        for each in self._list():
            if each.name in self._snapshots:
                self._check(each.name)

    def _list(self) -> list[metaring.SnapshotInfo]:
        with calling('snapshot list'):
            listed = {each.name: each for each in self._client.snapshot_list(self._subject.keyspace)
                      if each.name.startswith(self.name)}
        for each in listed.values():
            if each.checkpoint in self._deleted:
                self.report(Violation('a deleted snapshot is listed', each.name))
        for name, snapshot in list(self._snapshots.items()):
            call, end = snapshot.creation
            if name in listed:
                snapshot.creation = Span(call, min(end, time.monotonic()))
            elif end < math.inf:
                del self._snapshots[name]
                if not snapshot.may_be_deleted:
                    self.report(Violation('a snapshot has disappeared', name))
        return list(listed.values())

    def _create(self) -> None:
        name = self.new_value().decode()
        self._subject.creating.set()
        time.sleep(_WRITERS_START_SECONDS)
        call = time.monotonic()
        snapshot = self._snapshots[name] = _Snapshot(Span(call, math.inf))
        try:
            with calling('snapshot create'):
                self._client.snapshot_create(self._subject.keyspace, name)
            snapshot.creation = Span(call, time.monotonic())
        finally:
            self._subject.creating.clear()
            self._create_at = time.monotonic() + self.chance.uniform(0, 2 * self._every_seconds)
        self._check(name)

    def _delete(self, listed: metaring.SnapshotInfo) -> None:
        snapshot = self._snapshots.get(listed.name)
        if snapshot and not snapshot.may_be_deleted:
            self._check(listed.name)
            snapshot.may_be_deleted = True
        # An earlier attempt may take effect just now.
        with calling('snapshot delete'), contextlib.suppress(metaring.NotFound):
            self._client.snapshot_delete(self._subject.keyspace, listed.name)
        self._deleted.add(listed.checkpoint)
        if snapshot:
            self._check(listed.name)

    def is_expected(self, failed: Failed) -> bool:
        if failed.error == 'NoSpace' and failed.operation != 'snapshot create':
            return False
        return super().is_expected(failed)

    def _check(self, name: str) -> None:
        snapshot = self._snapshots[name]
        with calling('snapshot read'):
            try:
                snapshot.read = snapshot.read or self._subject.open(self._client, name)
                seen = snapshot.read()
            except metaring.Trimmed:
                if snapshot.may_be_deleted:
                    return
                raise
        if snapshot.content is not None:
            if differences := seen.items() ^ snapshot.content.items():
                self.report(Violation('a snapshot has changed', '\n'.join(
                    [f'{name}, deleted: {snapshot.may_be_deleted}',
                     *sorted(map(str, differences))])))
        elif time.monotonic() < snapshot.creation.call + MEMORY_SECONDS:
            self.report(self._subject.model.check(seen, snapshot.creation))
        snapshot.content = seen
