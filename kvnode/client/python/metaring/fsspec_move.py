# SPDX-License-Identifier: Apache-2.0
"""Moves a file or a tree: by rename, or file by file between volumes and directory quotas.

Symbolic links are never followed, and hard links among the moved names are kept. A source is
removed only after its copy has its final name, and only if it has not changed since it was read.
"""

import contextlib
import errno
import itertools
import os
import posixpath
import secrets
from collections.abc import Callable

from .errors import Error, NotEmpty, Stale, Unsupported
from .volume import Volume
from .volume_stat import Stat

COPY_BYTES = 4 << 20
HOLE_BYTES = 64 << 10
UNCHANGED_BY_READS = ('ino', 'ctime_ns', 'mtime_ns', 'size')


def temporary_beside(path: str) -> str:
    return posixpath.join(posixpath.dirname(path), f'.fsspec-{secrets.token_hex(8)}')


def _xattrs(volume: Volume, path: str) -> dict[str, bytes]:
    return {name: volume.get_xattr(path, name, follow_symlinks=False)
            for name in volume.list_xattr(path, follow_symlinks=False)}


def _is_zero(block: bytes) -> bool:
    return block == bytes(len(block))


class Mover:
    """One caller, for one call of `mv`. The two volumes may be the same."""

    def __init__(self, source: Volume, destination: Volume) -> None:
        self._source = source
        self._destination = destination
        self._copies: dict[int, str] = {}  # by the inode of a source that has more names

    def move(self, old: str, new: str, merges: bool) -> None:
        """With `merges`, and always between volumes, a directory is merged into an existing one.
        After an error, each file is at its old path, its new path or both."""
        # Each step is a move, or the end of a directory whose content has been moved.
        pending: list[tuple[str, str] | Callable[[], None]] = [(old, new)]
        while pending:
            step = pending.pop()
            if callable(step):
                step()
                continue
            old, new = step
            if self._rename(old, new, merges):
                continue
            status = self._source.lstat(old)
            if not status.is_dir():
                self._move_file(old, new, status)
                continue
            pending.append(self._begin_directory(old, new, status))
            pending += ((posixpath.join(old, name), posixpath.join(new, name))
                        for name in self._source.listdir(old))

    def _rename(self, old: str, new: str, merges: bool) -> bool:
        if self._source.name != self._destination.name:
            return False
        if self._copies and self._source.lstat(old).ino in self._copies:
            return False
        try:
            self._source.rename(old, new)
        except NotEmpty:
            if not merges:
                raise
            return False
        except Error as error:
            if error.errno != errno.EXDEV:
                raise
            if not merges and self._source.lstat(old).is_dir() and self._has_entries(new):
                raise NotEmpty(f'cannot replace {new!r}: the directory is not empty') from None
            return False
        return True

    def _has_entries(self, path: str) -> bool:
        return self._destination.is_dir(path) and bool(self._destination.listdir(path))

    def _begin_directory(self, old: str, new: str, status: Stat) -> Callable[[], None]:
        """Returns the step that ends it. An existing directory keeps its attributes."""
        if status.has_quota and old != '/':
            raise Unsupported(f'cannot move {old!r} by copying or merging it: its quota would be '
                              'lost; run `kvctl quota remove` first')
        is_new = self._destination.is_symlink(new) or not self._destination.is_dir(new)
        if is_new:
            self._destination.mkdir(new, 0o700)
            try:
                # No file may enter a directory that protects it less than the old one.
                self._copy_attributes(old, new, status)
            except BaseException:
                with contextlib.suppress(Error):
                    self._destination.rmdir(new)
                raise

        def end() -> None:
            if is_new:
                self._copy_attributes(old, new, status)
            if old != '/':
                self._source.rmdir(old)
        return end

    def _move_file(self, old: str, new: str, status: Stat) -> None:
        if not status.is_file() and not status.is_symlink():
            raise Unsupported(f'cannot move {old!r} to another volume or quota: it is a special '
                              'file')
        temporary = temporary_beside(new)
        try:
            if self._link_to_copy(status.ino, temporary):
                if not self._is_current(old, temporary, status):
                    raise Stale(f'cannot move {old!r}: the file has changed since another of its '
                                'names was moved')
            else:
                self._copy_content(old, temporary, status)
                self._copy_attributes(old, temporary, status)
            self._destination.rename(temporary, new)
        except BaseException as error:
            with contextlib.suppress(Error):
                self._destination.unlink(temporary)
            if isinstance(error, Error):
                error.message = error.message.replace(posixpath.basename(temporary),
                                                      repr(posixpath.basename(new))[1:-1])
            raise
        self._remove_source(old, status)
        if status.nlink > 1:
            self._copies[status.ino] = new

    def _remove_source(self, old: str, status: Stat) -> None:
        """A reader changes the version too, by the access time. That leaves the change time."""
        version = status.version
        while True:
            try:
                self._source.unlink(old, if_version=version)
                return
            except Stale:
                now = self._source.lstat(old)
                if now.version == version or any(getattr(now, field) != getattr(status, field)
                                                 for field in UNCHANGED_BY_READS):
                    raise
                version = now.version

    def _link_to_copy(self, ino: int, new: str) -> bool:
        """False if the file has no copy yet, or one in another quota."""
        if ino not in self._copies:
            return False
        try:
            self._destination.link(self._copies.pop(ino), new)
        except Error as error:
            if error.errno != errno.EXDEV:
                raise
            return False
        return True

    def _is_current(self, old: str, new: str, status: Stat) -> bool:
        """Whether the copy still equals its source. The version cannot tell, because removing a
        name changes it. The content is compared only before the source loses its last name."""
        copy = self._destination.lstat(new)
        if any(getattr(status, field) != getattr(copy, field)
               for field in ('mode', 'uid', 'gid', 'size', 'mtime_ns')):
            return False
        if not _xattrs(self._source, old).items() <= _xattrs(self._destination, new).items():
            return False
        return status.nlink > 1 or not status.is_file() or self._is_equal(old, new, status.size)

    def _is_equal(self, old: str, new: str, size: int) -> bool:
        offset = 0
        while offset < size:
            if (self._source.read_bytes(old, offset, COPY_BYTES)
                    != self._destination.read_bytes(new, offset, COPY_BYTES)):
                return False
            offset += COPY_BYTES
            offset = max(offset, min(self._source.find_data(old, offset),
                                     self._destination.find_data(new, offset)))
        return True

    def _copy_content(self, old: str, new: str, status: Stat) -> None:
        if status.is_symlink():
            self._destination.symlink(status.symlink_target, new)
            return
        self._destination.touch(new, 0o600, exist_ok=False)
        with self._source.open(old, 'rb') as reader, self._destination.open(new, 'r+b') as writer:
            while data := reader.read(COPY_BYTES):
                blocks = (data[at:at + HOLE_BYTES] for at in range(0, len(data), HOLE_BYTES))
                for is_hole, run in itertools.groupby(blocks, _is_zero):
                    if is_hole:
                        writer.seek(sum(map(len, run)), os.SEEK_CUR)
                    else:
                        writer.write(b''.join(run))
                if _is_zero(data[-HOLE_BYTES:]):
                    writer.seek(reader.seek(self._source.find_data(old, reader.tell())))
            writer.truncate()

    def _copy_attributes(self, old: str, new: str, status: Stat) -> None:
        """The owner comes first, because chown clears setuid bits and capabilities."""
        self._destination.chown(new, status.uid, status.gid, follow_symlinks=False)
        for name, value in _xattrs(self._source, old).items():
            try:
                self._destination.set_xattr(new, name, value, follow_symlinks=False)
            except Unsupported as error:
                raise Unsupported(f'cannot move {old!r}: {error.message}') from None
        if not status.is_symlink():
            self._destination.chmod(new, status.mode & 0o7777)
        self._destination.utime(new, ns=(status.atime_ns, status.mtime_ns), follow_symlinks=False)
