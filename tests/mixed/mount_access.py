# SPDX-License-Identifier: Apache-2.0
"""The files of the volume through a mount. No system call is ever repeated after an error.

A namespace change that fails with EIO may have been applied, and one that fails otherwise was not.
Written data is acknowledged when `close` succeeds.
"""

import contextlib
import datetime
import errno
import os
import pathlib
import re
import stat
import time
from collections.abc import Iterator

from client import Failed
from file_access import Access, Attributes
from outcome import Outcome
from tree_model import Change

_LOG_TAIL_BYTES = 16 << 10
_LOG_ENTRY = re.compile(r'^(\d{4}-\S+) \w+ (.*)$', re.M)
_LOSS = re.compile(r'changes to .* could not be stored| are lost')
_OPEN_FLAGS = {'create': os.O_CREAT | os.O_EXCL, 'append': os.O_CREAT | os.O_APPEND, 'write': 0}


@contextlib.contextmanager
def system_call(name: str, outcome: Outcome | None = None) -> Iterator[None]:
    """Turns an OSError into Failed. Without `outcome`, the errno decides it."""
    try:
        yield
    except OSError as error:
        by_errno = Outcome.UNKNOWN if error.errno == errno.EIO else Outcome.REFUSED
        raise Failed(name, errno.errorcode[error.errno], outcome or by_errno,
                     os.strerror(error.errno)) from error


class MountAccess(Access):
    def __init__(self, name: str, path: pathlib.Path, log: pathlib.Path | None = None,
                 is_writeback: bool = False) -> None:
        super().__init__('mount-writeback' if is_writeback else 'mount-default', name)
        self.is_writeback = is_writeback
        self._path = path
        self._log = log

    @contextlib.contextmanager
    def opened(self, path: str, flags: int) -> Iterator[int]:
        with system_call('open'):
            descriptor = os.open(self._path / path, flags, 0o644)
        try:
            yield descriptor
        except BaseException:
            with contextlib.suppress(OSError):  # the first error is the one to judge
                os.close(descriptor)
            raise
        with system_call('close', Outcome.UNKNOWN):
            os.close(descriptor)

    def apply(self, change: Change) -> None:
        path = self._path / change.path
        if change.kind in _OPEN_FLAGS:
            self._write(change)
            return
        calls = {'mkdir': path.mkdir, 'rmdir': path.rmdir, 'unlink': path.unlink,
                 'truncate': lambda: os.truncate(path, change.offset),
                 'rename': lambda: path.rename(self._path / change.target)}
        with system_call(change.kind):
            calls[change.kind]()

    def read(self, path: str) -> bytes | None:
        try:
            with self.opened(path, os.O_RDONLY) as descriptor, system_call('read'):
                return b''.join(iter(lambda: os.read(descriptor, 1 << 20), b''))
        except Failed as failed:
            if (failed.operation, failed.error) != ('open', 'ENOENT'):
                raise
        return None

    def entries(self, path: str) -> dict[str, bool] | None:
        with system_call('readdir'), contextlib.suppress(FileNotFoundError):
            with os.scandir(self._path / path) as entries:
                return {entry.name: entry.is_dir() for entry in entries}
        return None

    def copy_in(self, path: str, data: bytes, attributes: Attributes) -> None:
        with self.opened(path, os.O_WRONLY | os.O_CREAT) as descriptor, system_call('copy'):
            os.write(descriptor, data)
            os.utime(descriptor, ns=(0, attributes.mtime_ns))
            os.fchown(descriptor, attributes.uid, attributes.gid)
            os.fchmod(descriptor, attributes.mode)

    def attributes(self, path: str) -> Attributes:
        with system_call('stat'):
            found = os.stat(self._path / path)
        return Attributes(stat.S_IMODE(found.st_mode), found.st_uid, found.st_gid,
                          found.st_mtime_ns)

    def sync(self, directory: str) -> None:
        with self.opened(directory, os.O_RDONLY) as descriptor:
            self._fsync(descriptor)

    def logged_loss(self, seconds: float) -> str:
        if self._log is None:
            return ''
        with open(self._log, 'rb') as log:
            log.seek(max(self._log.stat().st_size - _LOG_TAIL_BYTES, 0))
            entries = _LOG_ENTRY.findall(log.read().decode(errors='replace'))
        since = time.time() - seconds
        return next((text for when, text in entries if _LOSS.search(text)
                     and datetime.datetime.fromisoformat(when).timestamp() > since), '')

    def _write(self, change: Change) -> None:
        with self.opened(change.path, os.O_WRONLY | _OPEN_FLAGS[change.kind]) as descriptor:
            # Only an append is atomic. Any other write can fail after a part of it.
            with system_call(change.kind, None if change.kind == 'append' else Outcome.UNKNOWN):
                written = (os.write(descriptor, change.data) if change.kind == 'append'
                           else os.pwrite(descriptor, change.data, change.offset))
            if written != len(change.data):
                raise Failed(change.kind, 'EIO', Outcome.UNKNOWN, 'the write was short')
            if change.sync:
                self._fsync(descriptor)

    def _fsync(self, descriptor: int) -> None:
        with system_call('fsync', Outcome.UNKNOWN):
            os.fsync(descriptor)
