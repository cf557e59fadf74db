# SPDX-License-Identifier: Apache-2.0
"""Watchers whose events must rebuild a keyspace: one in Python, and `kvctl watch` for C++."""

import time
import types

from client import Client, Failed, Setting, calling
from cluster_harness import metaring
from outcome import Outcome
from replay_model import Event, Records, ReplayModel
from watch_harness import KvctlWatch

_CATCH_UP_SECONDS_MAX = 30.0


class WatchClient(Client):
    """It starts with a watch and a scan, and does so again after the error `trimmed`."""

    def __init__(self, setting: Setting, kind: str, keyspace: str) -> None:
        super().__init__(setting, kind, f'{kind}-{keyspace}')
        self.keyspace = self.addresses.client().keyspace(keyspace)
        self.model: ReplayModel | None = None  # None: the watch must be started

    def start_watch(self) -> None:
        raise NotImplementedError

    def poll(self) -> list[Event]:
        raise NotImplementedError

    def step(self) -> bool:
        if self.model is None:
            self.start_watch()
            self.model = ReplayModel(_scan(self.keyspace))
        model = self.model
        try:
            events = self.poll()
        except Failed as failed:
            if failed.error in ('Trimmed', 'exit'):
                self.model = None
            raise
        for event in events:
            self.report(model.apply(event))
        return bool(events)

    def is_expected(self, failed: Failed) -> bool:
        # A full store keeps only the newest changes.
        return super().is_expected(failed) or (failed.error == 'Trimmed'
                                               and self.phase() in ('fill', 'fill-all'))

    def read_back(self) -> None:
        scanned = _scan(self.addresses.client().keyspace(self.keyspace.name))
        deadline = time.monotonic() + _CATCH_UP_SECONDS_MAX
        while self.model is None or self.model.check(scanned) and time.monotonic() < deadline:
            if not self.step():
                time.sleep(0.1)
        self.report(self.model.check(scanned))


class PythonWatchClient(WatchClient):
    """Now and then it resumes from its cursor with a new watcher."""

    def __init__(self, setting: Setting, keyspace: str) -> None:
        super().__init__(setting, 'watch', keyspace)
        self._watcher: metaring.Watcher

    def start_watch(self) -> None:
        with calling('watch'):
            self._watcher = self.keyspace.watch()

    def poll(self) -> list[Event]:
        with calling('watch'):
            if self.chance.random() < 0.1:
                self._watcher = self.keyspace.watch(cursor=self._watcher.cursor)
            return [Event(each.key, each.version, each.previous_version, each.value)
                    for each in self._watcher.poll(1)]


class KvctlWatchClient(WatchClient):
    """The program ends with the process group of the clients."""

    def __init__(self, setting: Setting, keyspace: str) -> None:
        super().__init__(setting, 'watch-kvctl', keyspace)
        self._watch: KvctlWatch | None = None

    def start_watch(self) -> None:
        if self._watch:
            self._watch.kill()
        try:
            self._watch = KvctlWatch(types.SimpleNamespace(addCleanup=lambda _: None),
                                     self.keyspace.name, *self.addresses.kvctl_options())
        except AssertionError as error:
            raise Failed('kvctl watch', 'Unavailable', Outcome.REFUSED, str(error)) from error

    def poll(self) -> list[Event]:
        assert self._watch
        lines = self._watch.lines[:]
        del self._watch.lines[:len(lines)]
        if not lines and self._watch.process.poll() is not None:
            status, said = self._watch.error()
            raise Failed('kvctl watch', 'Trimmed' if 'trimmed' in said else 'exit', Outcome.REFUSED,
                         f'status {status}: {said[-200:]}')
        return [Event(line['key'].encode(), line['version'], line.get('previous_version', 0),
                      line['value'].encode() if line['type'] == 'put' else None)
                for line in lines if line['type'] != 'progress']


def _scan(keyspace: metaring.Keyspace) -> Records:
    with calling('scan'):
        return {item.key: (item.version, item.value) for item in keyspace.scan()}
