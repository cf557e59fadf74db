# SPDX-License-Identifier: Apache-2.0
"""Clients of an lww keyspace and of a siblings keyspace.

They write at level quorum or all, since a write at level one may be lost with a disk. They prefer
the first keys, so the last ones often stay unchanged through a fault.
"""

import random
import time

from board import QUIET
from client import Client, Setting, calling, recording
from cluster_harness import metaring
from outcome import Span, Violation, Write
from register_model import RegisterModel
from sibling_model import SiblingModel

LWW = 'lww'
SIBLINGS = 'siblings'
_KEYS = [f'key-{number}' for number in range(24)]


def _pick_key(chance: random.Random) -> str:
    return _KEYS[int(len(_KEYS) * chance.random() ** 3)]


def _pick_level(chance: random.Random) -> str:
    return 'all' if chance.random() < 0.15 else 'quorum'


class LwwClient(Client):
    """All of them write through one `writer`, because lww orders only the writes of one client."""

    def __init__(self, setting: Setting, number: int, writer: metaring.Keyspace,
                 models: dict[str, RegisterModel]) -> None:
        super().__init__(setting, 'lww', f'lww-{number}')
        self._writer = writer
        self._reader = self.addresses.client().keyspace(LWW)
        self._models = models

    def step(self) -> None:
        choice, level = self.chance.random(), _pick_level(self.chance)
        if choice < 0.45:
            self._write(_pick_key(self.chance), self.new_value() if choice > 0.1 else None, level)
        elif choice < 0.75:
            self._get(self._reader, self.chance.choice(_KEYS), level, f'get at {level}')
        elif choice < 0.9:
            self._get(self._writer, _pick_key(self.chance), 'one', 'get in a session')
        else:
            self._read_history(_pick_key(self.chance), level)

    def read_back(self) -> None:
        keyspace = self.addresses.client().keyspace(LWW)
        call = time.monotonic()
        with calling('scan'):
            found = {item.key.decode(): item.value for item in keyspace.scan(consistency='all')}
        for key in _KEYS:
            self._check(key, found.get(key), call, 'final scan')

    def _write(self, key: str, value: bytes | None, level: str) -> None:
        write = self._models[key].begin(Write(value, time.monotonic()))
        with recording(write), calling(f'{"delete" if value is None else "put"} at {level}'):
            if value is None:
                self._writer.delete(key, consistency=level, timeout=self.timeout())
            else:
                self._writer.put(key, value, consistency=level, timeout=self.timeout())

    def _get(self, keyspace: metaring.Keyspace, key: str, level: str, operation: str) -> None:
        call = time.monotonic()
        with calling(operation):
            value = keyspace.get(key, consistency=level, timeout=self.timeout())
        self._check(key, value, call, operation)

    def _check(self, key: str, value: bytes | None, call: float, operation: str) -> None:
        read = Span(call, time.monotonic())
        violation = self._models[key].check(value, read)
        if violation:
            self._models[key].resynchronise(value, read)
            self.report(violation, operation)

    def _read_history(self, key: str, level: str) -> None:
        call = time.monotonic()
        with calling(f'history at {level}'):
            versions = self._reader.history(key, consistency=level, timeout=self.timeout())
        self._check(key, versions[0].value if versions else None, call, 'history')
        stamps = [each.version for each in versions]
        if stamps != sorted(stamps, reverse=True):
            self.report(Violation('the stamps do not decrease', str(versions)), 'history')


class SiblingClient(Client):
    def __init__(self, setting: Setting, number: int, models: dict[str, SiblingModel]) -> None:
        super().__init__(setting, 'siblings', f'siblings-{number}')
        self._keyspace = self.addresses.client().keyspace(SIBLINGS)
        self._models = models

    def step(self) -> None:
        choice = self.chance.random()
        if choice < 0.3:
            self._read(self.chance.choice(_KEYS), _pick_level(self.chance))
            return
        key = _pick_key(self.chance)
        found = self._read(key, 'quorum')
        if choice < 0.45 and len(found.values) < 8:
            self._write(key, self.new_value(), metaring.Siblings([], b''))
        elif choice < 0.55 and found.values:
            self._write(key, None, found)
        else:
            self._write(key, self.new_value(), found)

    def read_back(self) -> None:
        self._keyspace = self.addresses.client().keyspace(SIBLINGS)
        for key in _KEYS:
            self._read(key, 'all')

    def _read(self, key: str, level: str) -> metaring.Siblings:
        call = time.monotonic()
        with calling(f'get at {level}'):
            found = self._keyspace.get_siblings(key, consistency=level, timeout=self.timeout())
        self.report(self._models[key].check(found.values, Span(call, time.monotonic())),
                    f'get at {level}')
        return found

    def _write(self, key: str, value: bytes | None, replaced: metaring.Siblings) -> None:
        level = _pick_level(self.chance)
        options = {'context': replaced.context or None, 'consistency': level,
                   'timeout': self.timeout()}
        write = self._models[key].begin(Write(value, time.monotonic()), replaced.values)
        with recording(write), calling(f'{"delete" if value is None else "put"} at {level}'):
            if value is None:
                self._keyspace.delete(key, **options)
            else:
                self._keyspace.put(key, value, **options)
        # The library also retries at another node when the first is silent for a second.
        if value is not None and self.phase() == QUIET and write.end - write.call < 1:
            self._models[key].note_not_retried(value)


def eventual_clients(setting: Setting) -> list[Client]:
    writer = setting.addresses.client().keyspace(LWW, session=metaring.Session())
    registers = {key: RegisterModel() for key in _KEYS}
    siblings = {key: SiblingModel() for key in _KEYS}
    return [*(LwwClient(setting, number, writer, registers) for number in range(2)),
            *(SiblingClient(setting, number, siblings) for number in range(2))]
