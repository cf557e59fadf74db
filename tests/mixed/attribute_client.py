# SPDX-License-Identifier: Apache-2.0
"""A client that sets the modes, owners and modification times of private files.

It reads them through every access. A file is given up after an error, because a change with an
unknown outcome may be applied at any later time.
"""

import itertools

from client import Setting
from file_access import Access, ApiAccess, Attributes
from file_client import FileClient
from mount_access import MountAccess
from outcome import Violation

_FILES = 6
_CONTENT_BYTES = (0, 10, 5000)


class AttributeClient(FileClient):
    def __init__(self, setting: Setting, access: Access, accesses: list[Access]) -> None:
        super().__init__(setting, access, 'attributes')
        self._accesses = accesses
        self._names = (f'attributes/{access.name}/{number}' for number in itertools.count())
        self._expected: dict[str, Attributes] = {}

    def step(self) -> None:
        self.access.set_timeout(self.timeout())
        if len(self._expected) < _FILES:
            self._change(next(self._names))
        elif self.chance.random() < 0.5:
            self._change(self.chance.choice(list(self._expected)))
        else:
            self._check(self.chance.choice(list(self._expected)),
                        self.chance.choice(self._accesses))

    def read_back(self) -> None:
        readers = MountAccess('fresh', self.addresses.fresh_mount), ApiAccess('api', self.addresses)
        for path, reader in itertools.product(list(self._expected), readers):
            self._check(path, reader)

    def _change(self, path: str) -> None:
        chance = self.chance
        wanted = Attributes(chance.randrange(0o1000), chance.randrange(60_000),
                            chance.randrange(60_000), chance.randrange(1 << 60))
        self._expected.pop(path, None)
        self.access.copy_in(path, chance.randbytes(chance.choice(_CONTENT_BYTES)), wanted)
        self._expected[path] = wanted

    def _check(self, path: str, reader: Access) -> None:
        reader.set_timeout(self.timeout())
        seen, expected = reader.attributes(path), self._expected[path]
        if seen != expected:
            self.judge_read(reader, path, Violation('a file has the wrong mode, owner or time',
                                                    f'expected {expected}, got {seen}'))
            self._expected[path] = seen
