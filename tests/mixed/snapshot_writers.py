# SPDX-License-Identifier: Apache-2.0
"""The keys and files that snapshots are compared with, and the clients that write them."""

import functools
import threading
import time
from collections.abc import Callable

from client import Client, Failed, Setting, calling, recording
from cluster_harness import metaring
from file_client import FileClient
from mount_access import MountAccess
from outcome import Write
from rig import VOLUME
from snapshot_model import Content, SnapshotModel
from tree_model import Change

SNAPSHOTTED = 'snapshotted'  # a strong keyspace, and a directory of the volume
_BURST_SECONDS_MAX = 1.0
_BURST_PAUSE_SECONDS = 0.002
_FILE_BYTES = 40  # every value has this size, so that one write replaces the previous one
Reader = Callable[[], Content]


class Subject:
    """What the writers share with the client that creates snapshots. Thread-safe."""

    def __init__(self, keyspace: str, initial: Content) -> None:
        self.keyspace = keyspace
        self.names = list(initial)
        self.model = SnapshotModel(initial)
        self.creating = threading.Event()

    def open(self, client: metaring.Client, snapshot: str) -> Reader:
        raise NotImplementedError

    def burst(self, write: Callable[[], None]) -> None:
        """One write, or many while a snapshot is created: only those can expose a torn one."""
        end = time.monotonic() + _BURST_SECONDS_MAX
        write()
        while self.creating.is_set() and time.monotonic() < end:
            time.sleep(_BURST_PAUSE_SECONDS)
            write()


class Keys(Subject):
    def __init__(self) -> None:
        super().__init__(SNAPSHOTTED, {f'key-{number}': None for number in range(16)})

    def open(self, client: metaring.Client, snapshot: str) -> Reader:
        keys = client.keyspace(self.keyspace, snapshot=snapshot)
        return lambda: {item.key.decode(): item.value for item in keys.scan()}


class Files(Subject):
    """Each mount has several directories, which are in different slots."""

    def __init__(self, volume: metaring.Volume, mounts: list[MountAccess]) -> None:
        initial: Content = {}
        for top in (f'{SNAPSHOTTED}/{mount.name}/{each}' for mount in mounts for each in 'abc'):
            volume.makedirs(top)
            volume.touch(f'{top}/overwritten')
            initial |= {f'{top}/overwritten': b'', f'{top}/replaced': None}
        super().__init__(VOLUME, initial)

    def open(self, client: metaring.Client, snapshot: str) -> Reader:
        volume = client.volume(self.keyspace, snapshot=snapshot)

        def read(path: str) -> bytes | None:
            try:
                return volume.read_bytes(path)
            except FileNotFoundError:
                return None
        return lambda: {path: read(path) for path in self.names}


class KeyWriter(Client):
    def __init__(self, setting: Setting, keys: Keys) -> None:
        super().__init__(setting, 'snapshot-writer', 'snapshot-writer')
        self._keys = keys

    @functools.cached_property
    def _keyspace(self) -> metaring.Keyspace:
        return self.addresses.client().keyspace(SNAPSHOTTED)

    def step(self) -> None:
        self._keys.burst(self._write)

    def _write(self) -> None:
        key = self.chance.choice(self._keys.names)
        write = Write(self.new_value() if self.chance.random() < 0.8 else None, time.monotonic())
        self._keys.model.begin(key, write)
        with recording(write), calling('write'):
            if write.value is None:
                self._keyspace.delete(key, timeout=self.timeout())
            else:
                self._keyspace.put(key, write.value, timeout=self.timeout())


class FileWriter(FileClient):
    """It never calls fsync before the end of the run."""

    def __init__(self, setting: Setting, mount: MountAccess, files: Files) -> None:
        super().__init__(setting, mount, 'snapshot')
        self._files = files
        self._paths = [path for path in files.names if f'/{mount.name}/' in path]

    def step(self) -> None:
        self._files.burst(self._write)

    def _write(self) -> None:
        path = self.chance.choice(self._paths)
        value = self.new_value().ljust(_FILE_BYTES, b'.')
        if path.endswith('/overwritten'):
            self._apply(path, value, Change('write', path, value))
        elif self.chance.random() < 0.7:
            temporary = f'{self.chance.choice(self._paths)}.{value.decode()}'
            self.access.apply(Change('create', temporary, value))
            self._apply(path, value, Change('rename', temporary, target=path))
        else:
            try:
                self._apply(path, None, Change('unlink', path))
            except Failed as failed:
                if failed.error != 'ENOENT':
                    raise

    def _apply(self, path: str, value: bytes | None, change: Change) -> None:
        write = self.new_write(value)
        self._files.model.begin(path, write)
        with recording(write):
            self.access.apply(change)
