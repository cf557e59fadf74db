# SPDX-License-Identifier: Apache-2.0
"""The only writer of a strong keyspace that keeps history. It reads the history of each key."""

from client import Client, Failed, Setting, calling
from outcome import Outcome, Violation, shown
from version_model import Entry, VersionModel

VERSIONS = 'versions'
KEEP_VERSIONS = 5


class HistoryClient(Client):
    def __init__(self, setting: Setting) -> None:
        super().__init__(setting, 'history', 'history')
        self._keyspace = self.addresses.client().keyspace(VERSIONS)
        self._models = {f'key-{number}': VersionModel(KEEP_VERSIONS) for number in range(12)}

    def step(self) -> None:
        key, choice = self.chance.choice(list(self._models)), self.chance.random()
        if choice < 0.6:
            self._write(key, self.new_value() if choice > 0.12 else None)
        else:
            self._read(key)

    def read_back(self) -> None:
        self._keyspace = self.addresses.client().keyspace(VERSIONS)
        for key in self._models:
            self._read(key)

    def _write(self, key: str, value: bytes | None) -> None:
        model = self._models[key]
        try:
            with calling('delete' if value is None else 'put'):
                if value is not None:
                    version = self._keyspace.put(key, value, timeout=self.timeout())
                    model.note_done(Entry(value, version))
                elif self._keyspace.delete(key, timeout=self.timeout()):
                    model.note_done(Entry(None, None))
        except Failed as failed:
            if failed.outcome is Outcome.UNKNOWN:
                model.note_unknown(value)
            raise

    def _read(self, key: str) -> None:
        with calling('history'):
            history = [Entry(each.value, each.version)
                       for each in self._keyspace.history(key, timeout=self.timeout())]
        self.report(self._models[key].check(history))
        if not history:
            return
        # Not one of the oldest, which a late write with an unknown outcome could trim.
        entry = self.chance.choice(history[:3])
        with calling('get at a version'):
            value = self._keyspace.get(key, at_version=entry.version, timeout=self.timeout())
        if value != entry.value:
            self.report(Violation('a read at a version differs from the history',
                                  f'{key}: got {shown(value)}, expected {entry}'))
