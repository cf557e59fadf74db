# SPDX-License-Identifier: Apache-2.0
"""A client that writes, reads and deletes private files of several MiB.

Mounts stage the blocks of such files, and nodes keep them in value files, whose space they reclaim
next to values that are still in use. A file whose write has failed is deleted unchecked.
"""

import itertools
import os
import time

from client import Setting
from file_access import ApiAccess
from file_client import FileClient
from mount_access import MountAccess, system_call
from outcome import Violation
from tree_model import Change

_FILES = 3
_FILE_BYTES = (4 << 20, 7 << 20)
_READ_BYTES = 100_000
_WRITE_PAUSE_SECONDS = 4


class LargeFileClient(FileClient):
    def __init__(self, setting: Setting, mount: MountAccess, readers: list[MountAccess]) -> None:
        super().__init__(setting, mount, 'large')
        self._readers = readers
        self._directory = f'large/{mount.name}'
        self._expected: dict[str, bytes] = {}
        self._write_at = 0.0

    def step(self) -> None:
        if self._expected and time.monotonic() < self._write_at:
            self._check_part(self.chance.choice(list(self._expected)),
                             self.chance.choice(self._readers))
            return
        try:
            self._replace_one()
        finally:
            self._write_at = time.monotonic() + _WRITE_PAUSE_SECONDS

    def read_back(self) -> None:
        readers = MountAccess('fresh', self.addresses.fresh_mount), ApiAccess('api', self.addresses)
        for path, reader in itertools.product(self._expected, readers):
            if reader.read(path) != self._expected[path]:
                self.judge_read(reader, path, Violation('a large file has the wrong content'))

    def _replace_one(self) -> None:
        if len(self._expected) == _FILES:
            del self._expected[self.chance.choice(list(self._expected))]
        for name in self.access.entries(self._directory) or {}:
            if (path := f'{self._directory}/{name}') not in self._expected:
                self.access.apply(Change('unlink', path))
        path = f'{self._directory}/{self.new_value().decode()}'
        data = self.chance.randbytes(self.chance.randrange(*_FILE_BYTES))
        self.access.apply(Change('create', path, data=data))
        self._expected[path] = data

    def _check_part(self, path: str, reader: MountAccess) -> None:
        offset = self.chance.randrange(len(self._expected[path]))
        with reader.opened(path, os.O_RDONLY) as descriptor, system_call('read'):
            # A buffered reader continues after a read that an error has cut short.
            with open(descriptor, 'rb', closefd=False) as file:
                file.seek(offset)
                seen = file.read(_READ_BYTES)
        if seen != self._expected[path][offset:offset + _READ_BYTES]:
            self.judge_read(reader, path, Violation('a large file has the wrong content',
                                                    f'{len(seen)} bytes at offset {offset}'))
