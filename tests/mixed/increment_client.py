# SPDX-License-Identifier: Apache-2.0
"""A client that saves a full backup and increments of what the other clients write.

It restores each chain, and compares the result with the chain's last snapshot. Backups also run
during faults. A restore begins in a quiet phase, and begins again if a fault makes it fail.
"""

import contextlib
import functools
import pathlib
import re
import subprocess
import time
import zlib

from board import QUIET
from client import Client, Failed, Setting, calling
from cluster_harness import metaring
from harness import run
from node_harness import KVCTL
from outcome import Outcome, Violation
from rig import VOLUME

_CHAIN_FILES = 4
_IDLE_SECONDS = 0.3


class IncrementClient(Client):
    def __init__(self, setting: Setting, keyspace: str, directory: pathlib.Path,
                 every_seconds: float) -> None:
        super().__init__(setting, 'increment', f'increment-{keyspace}')
        self._keyspace = keyspace
        self._option = '--volume' if keyspace == VOLUME else '--keyspace'
        self._directory = directory
        self._every_seconds = every_seconds
        self._save_at = 0.0
        self._chain: list[str] = []  # the names of snapshots, and of their backup files

    @functools.cached_property
    def _client(self) -> metaring.Client:
        return self.addresses.client()

    def step(self) -> None:
        self._remove_leftovers()
        if len(self._chain) == _CHAIN_FILES and self.phase() == QUIET:
            self._restore()
        elif len(self._chain) < _CHAIN_FILES and time.monotonic() >= self._save_at:
            self._save()
        else:
            time.sleep(_IDLE_SECONDS)

    def finish(self) -> None:
        if len(self._chain) > 1:
            self._restore()
        self._remove_leftovers()

    def _remove_leftovers(self) -> None:
        for file in self._directory.glob(f'{self.name}-*'):
            if file.name not in self._chain:
                file.unlink()
        with calling('cleanup'), contextlib.suppress(metaring.NotFound):
            for snapshot in self._client.snapshot_list(self._keyspace):
                if snapshot.name.startswith(self.name) and snapshot.name not in self._chain[-1:]:
                    self._client.snapshot_delete(self._keyspace, snapshot.name)
            for keyspace in self._client.keyspace_list():
                if keyspace.name.startswith(self.name):
                    self._client.keyspace_drop(keyspace.name)

    def _save(self) -> None:
        self._save_at = time.monotonic() + self._every_seconds
        name = self.new_value().decode()
        with calling('snapshot create'):
            self._client.snapshot_create(self._keyspace, name, timeout=self.timeout())
        since = ['--since', self._chain[-1]] if self._chain else []
        self._kvctl('backup', self._option, self._keyspace, '--snapshot', name, *since,
                    self._directory / name)
        self._chain.append(name)

    def _restore(self) -> None:
        restored = self.new_value().decode()
        files = [self._directory / name for name in self._chain]
        self._kvctl('restore', *files, self._option, restored)
        with calling('read'):
            expected = self._content(self._keyspace, self._chain[-1])
            differences = expected ^ self._content(restored, None)
        if differences:
            self.report(Violation('a restored chain differs from its last snapshot', '\n'.join(
                f'{"snapshot" if each in expected else "restored"}: {each}'
                for each in sorted(differences))))
        self.board.say(f'restored {len(self._chain)} backups of "{self._keyspace}" with '
                       f'{len(expected)} entries')
        self._chain = []

    def _content(self, keyspace: str, snapshot: str | None) -> set[str]:
        """A line for each key or path. A restore does not keep versions."""
        if self._keyspace != VOLUME:
            return {f'{item.key!r} {item.value!r}'
                    for item in self._client.keyspace(keyspace, snapshot=snapshot).scan()}
        volume = self._client.volume(keyspace, snapshot=snapshot)
        lines = set()
        for path, stat in volume.find(attributes=True):
            began = time.monotonic()
            checksum = zlib.crc32(volume.read_bytes(path)) if stat.is_file() else ''
            lines.add(f'{path} {stat.ino} {stat.mode:o} {stat.nlink} {stat.uid}:{stat.gid} '
                      f'{stat.size} {stat.mtime_ns} {checksum}')
            # This step makes hundreds of requests, which take over a minute under a sanitizer.
            self.progress.succeeded_at = began
        return lines

    def _kvctl(self, command: str, *arguments: object) -> None:
        try:
            run(KVCTL, command, *arguments, *self.addresses.kvctl_options())
        except subprocess.TimeoutExpired as error:
            raise Failed(command, 'timeout', Outcome.UNKNOWN, 'it did not end in time') from error
        except AssertionError as error:
            said = str(error).splitlines()[-1]
            code = re.search(r'\((\w+)\)$', said)
            raise Failed(command, code[1].title().replace('_', '') if code else 'exit',
                         Outcome.UNKNOWN, said) from error
        # The command began long ago, but its last requests have just succeeded.
        self.progress.succeeded_at = time.monotonic()
