# SPDX-License-Identifier: Apache-2.0
"""A client of the files that all mounts and the Files API share.

- Logs, to which everybody appends.
- Files that are replaced by renaming a new file over them, from another directory.
- Files that are read and overwritten under an flock or an OFD lock. Only mounts take locks.
"""

import fcntl
import os
import struct
import threading
import time

from append_model import AppendModel
from client import Setting, recording
from cluster_harness import metaring
from file_access import Access, ApiAccess
from file_client import FileClient
from mount_access import MountAccess, system_call
from outcome import Outcome, Span, Violation
from register_model import RegisterModel
from tree_model import Change

_LINES_PER_LOG = 200
_LOGS_MAX = 16  # that are still checked
_FIRST = b'first'.ljust(48)
# The kernel can resolve a replaced name for "about 50 ms". A busy machine needs a margin.
_RENAME_LAG_SECONDS = 0.5


def _flock(descriptor: int, is_locking: bool) -> None:
    fcntl.flock(descriptor, fcntl.LOCK_EX if is_locking else fcntl.LOCK_UN)


def _ofd_lock(descriptor: int, is_locking: bool) -> None:
    whole_file = struct.pack('hhqqi4x', fcntl.F_WRLCK if is_locking else fcntl.F_UNLCK, 0, 0, 0, 0)
    fcntl.fcntl(descriptor, fcntl.F_OFD_SETLKW, whole_file)


_LOCKS = {'shared/locked/flock': _flock, 'shared/locked/ofd': _ofd_lock}


class SharedFiles:
    """The models of the shared files. Thread-safe."""

    def __init__(self) -> None:
        self.replaced = {f'shared/replaced/{number}': RegisterModel(_FIRST, True,
                                                                    _RENAME_LAG_SECONDS)
                         for number in range(2)}
        self.locked = {path: RegisterModel(_FIRST, monotonic=True) for path in _LOCKS}
        self.holders = {path: threading.Lock() for path in _LOCKS}
        self._lock = threading.Lock()
        self._logs: list[tuple[str, AppendModel]] = []
        self._log_count = 0

    def create(self, volume: metaring.Volume) -> None:
        for name in 'logs', 'new', 'replaced', 'locked':
            volume.makedirs(f'/shared/{name}')
        for path in *self.replaced, *self.locked:
            volume.write_bytes(f'/{path}', _FIRST)

    def logs(self) -> list[tuple[str, AppendModel]]:
        """The last one takes the appends."""
        with self._lock:
            if not self._logs or not self._logs[-1][1].has_room(_LINES_PER_LOG):
                self._log_count += 1
                self._logs.append((f'shared/logs/{self._log_count}', AppendModel()))
                del self._logs[:-_LOGS_MAX]
            return list(self._logs)


class SharedClient(FileClient):
    def __init__(self, setting: Setting, access: Access, files: SharedFiles) -> None:
        super().__init__(setting, access, 'shared')
        self._files = files

    def step(self) -> None:
        self.access.set_timeout(self.timeout())
        choice, logs = self.chance.random(), self._files.logs()
        path, model = self.chance.choice(list(self._files.replaced.items()))
        if choice < 0.35:
            self._append(*logs[-1])
        elif choice < 0.55:
            self._read_log(self.access, *(logs[-1] if choice < 0.5 else self.chance.choice(logs)))
        elif choice < 0.65:
            self._replace(path, model)
        elif choice < 0.85 or not isinstance(self.access, MountAccess):
            self._read_value(self.access, path, model)
        else:
            self._update_under_lock(self.access, self.chance.choice(list(_LOCKS)))

    def read_back(self) -> None:
        reader: Access = MountAccess('fresh', self.addresses.fresh_mount)
        if isinstance(self.access, ApiAccess):
            reader = ApiAccess('api', self.addresses)
        for path, log in self._files.logs():
            self._read_log(reader, path, log)
        for path, model in (self._files.replaced | self._files.locked).items():
            self._read_value(reader, path, model)

    def _append(self, path: str, model: AppendModel) -> None:
        self.subject = 'shared log'
        line = self.new_value() + b'.' * self.chance.randrange(100) + b'\n'
        change = Change('append', path, line, sync=self.chance.random() < 0.1)
        with recording(model.begin(self.new_write(line))):
            self.access.apply(change)

    def _read_log(self, reader: Access, path: str, model: AppendModel) -> None:
        self.subject = 'shared log'
        call = time.monotonic()
        content = reader.read(path) or b''
        read = Span(call, time.monotonic())
        if not self.judge_read(reader, path, model.check(content, read)):
            model.abandon()

    def _replace(self, path: str, model: RegisterModel) -> None:
        self.subject = 'replaced file'
        name = self.new_value()
        value, new = name.ljust(self.chance.choice((48, 300, 6000))), f'shared/new/{name.decode()}'
        # The Files API creates a file with content only by an append.
        self.access.apply(Change('append' if isinstance(self.access, ApiAccess) else 'create',
                                 new, value))
        with recording(model.begin(self.new_write(value))):
            self.access.apply(Change('rename', new, target=path))

    def _read_value(self, reader: Access, path: str, model: RegisterModel) -> None:
        self.subject = 'locked file' if path in _LOCKS else 'replaced file'
        call = time.monotonic()
        value = reader.read(path)
        read = Span(call, time.monotonic())
        if not self.judge_read(reader, path, model.check(value, read)):
            model.resynchronise(value, read)

    def _update_under_lock(self, mount: MountAccess, path: str) -> None:
        """The unlock flushes the file in both modes, so it acknowledges the write."""
        self.subject = 'locked file'
        model, holder = self._files.locked[path], self._files.holders[path]
        with mount.opened(path, os.O_RDWR) as descriptor:
            with system_call('lock'):
                _LOCKS[path](descriptor, True)
            if not holder.acquire(blocking=False):
                self.report(Violation('two mounts hold an exclusive lock', path), self.subject)
                return
            try:
                call = time.monotonic()
                with system_call('read'):
                    value = os.pread(descriptor, 4096, 0)
                self.report(model.check(value, Span(call, time.monotonic())), self.subject)
                write = model.begin(self.new_write(self.new_value().ljust(len(_FIRST))))
                with system_call('write'):
                    os.pwrite(descriptor, write.value or b'', 0)
            finally:
                holder.release()
            with recording(write), system_call('unlock', Outcome.UNKNOWN):
                _LOCKS[path](descriptor, False)
