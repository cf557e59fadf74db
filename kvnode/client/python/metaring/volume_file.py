# SPDX-License-Identifier: Apache-2.0
"""VolumeFile: an unbuffered file object over the file service.

The service has no open files, so each request names the path again. The object remembers the inode
that it opened, and raises Stale instead of reading or writing another file that has taken the name.
Only appends go to whichever file has the name.
"""

import contextlib
import io
import os
import posixpath
from collections.abc import Callable
from typing import Any

from .errors import (Conflict, Error, Exists, InvalidArgument, IsDirectory, NameTooLong,
                     NotDirectory, NotFound, Stale, TooBig, TooManyLinks, UnknownOutcome)
from .volume_calls import READ_BYTES_MAX, WRITE_BYTES_MAX, VolumeCalls, encoded
from .volume_errors import about_path
from .volume_stat import Stat, text
from .wire.files import ttypes

# The errors that say that a path leads to no file. After any other, the file may exist.
NO_FILE = (NotFound, NotDirectory, TooManyLinks, NameTooLong)
_ATTEMPTS_MAX = 64
_SYMLINKS_MAX = 40


def write_or_create(calls: VolumeCalls, path: bytes, data: bytes, **how: Any) -> Stat | None:
    """One write. A missing file is created first, unless the write is conditional."""
    try:
        return calls.write(path, data, **how)
    except NO_FILE:
        if how.get('if_version') is not None:
            raise
    create_through_links(calls, path)
    return calls.write(path, data, **how)


def check_fits_in_memory(path: bytes, size: int) -> None:
    """A read needs twice its size, for the pieces and for the result."""
    if 2 * size > os.sysconf('SC_PHYS_PAGES') * os.sysconf('SC_PAGE_SIZE'):
        raise about_path(TooBig(f'{size} bytes do not fit into memory; read the file in pieces'),
                         path)


def create_through_links(calls: VolumeCalls, path: bytes) -> None:
    """As open(2) with O_CREAT, which creates the target of a dangling link."""
    for _ in range(_SYMLINKS_MAX + 1):
        with contextlib.suppress(Exists):
            calls.create(path)
            return
        found = calls.linearizable().stat(path, follow_symlinks=False)
        if not found.is_symlink():
            return
        path = posixpath.join(posixpath.dirname(path), encoded(found.symlink_target or ''))


def behind_links(lstat: Callable[[str], Stat], path: str) -> str:
    """The path that a chain of symbolic links ends at. It need not exist."""
    for _ in range(_SYMLINKS_MAX + 1):
        try:
            found = lstat(path)
        except NotFound:
            return path
        if not found.is_symlink():
            return path
        path = posixpath.join(posixpath.dirname(path), found.symlink_target or '')
    raise about_path(TooManyLinks('too many levels of symbolic links'), encoded(path))


class VolumeFile(io.RawIOBase):
    """One caller. `mode` is one of r, w, x and a, with or without +."""

    def __init__(self, calls: VolumeCalls, path: bytes, mode: str,
                 opened: Stat | None = None, is_buffered: bool = False) -> None:
        """`opened`: the attributes of the file, if the caller has them. `is_buffered`: the caller
        repeats failed writes, so all appends fail after a failed one that may have stored data."""
        super().__init__()
        self.name = text(path)
        self.mode = mode + 'b'
        self._calls = calls if mode == 'r' else calls.linearizable()
        self._path = path
        self._is_buffered = is_buffered
        self._append_error: BaseException | None = None
        if 'w' in mode:
            opened = write_or_create(calls, path, b'', replace=True)
        elif 'x' in mode:
            opened = calls.create(path)
        elif 'a' in mode:
            opened = write_or_create(calls, path, b'', append=True)
        self._known = opened or self._calls.stat(path)
        if self._known.is_dir():
            raise about_path(IsDirectory('is a directory'), path)
        self._position = self._known.size if 'a' in mode else 0
        # After a reply without attributes, the stat may have found another client's file.
        if self._known.size and 'w' in mode:
            self.truncate(0)
        elif self._known.size and 'x' in mode:
            raise about_path(UnknownOutcome('another client has written or replaced the new file'),
                             path)

    @property
    def status(self) -> Stat:
        """The attributes as they were last seen."""
        return self._known

    @property
    def ino(self) -> int:
        return self._known.ino

    def follow_rename(self, path: bytes) -> None:
        """Internal: the file now has that path."""
        self._path = path

    def readable(self) -> bool:
        return 'r' in self.mode or '+' in self.mode

    def writable(self) -> bool:
        return 'r' not in self.mode or '+' in self.mode

    def seekable(self) -> bool:
        return True

    def seek(self, offset: int, whence: int = os.SEEK_SET) -> int:
        self._check(True)
        if whence == os.SEEK_CUR:
            offset += self._position
        elif whence == os.SEEK_END:
            offset += self._note(self._calls.stat(self._path)).size
        elif whence != os.SEEK_SET:
            raise InvalidArgument('whence must be SEEK_SET, SEEK_CUR or SEEK_END')
        if offset < 0:
            raise InvalidArgument('the position must not be negative')
        self._position = offset
        return offset

    def readinto(self, buffer: Any) -> int:
        view = memoryview(buffer).cast('B')
        data = self._read(min(len(view), READ_BYTES_MAX))
        view[:len(data)] = data
        return len(data)

    def readall(self) -> bytes:
        pieces = [self._read(READ_BYTES_MAX)]
        check_fits_in_memory(self._path, self._known.size - self._position)
        while len(pieces[-1]) == READ_BYTES_MAX:
            pieces.append(self._read(READ_BYTES_MAX))
        return b''.join(pieces)

    def write(self, buffer: Any) -> int:
        """Writes everything, in atomic pieces of 512 KiB."""
        self._check(self.writable())
        view = memoryview(buffer).cast('B')
        for begin in range(0, len(view), WRITE_BYTES_MAX):
            piece = bytes(view[begin:begin + WRITE_BYTES_MAX])
            if 'a' in self.mode:
                self._append(piece, is_first=begin == 0)
            else:
                self._update('file_write',
                             ttypes.FileWriteRequest(data=piece, offset=self._position))
                self._position += len(piece)
        return len(view)

    def truncate(self, size: int | None = None) -> int:
        self._check(self.writable())
        size = self._position if size is None else size
        self._update('file_setattr', ttypes.FileSetattrRequest(size=size))
        return size

    def _check(self, is_allowed: bool) -> None:
        if self.closed:
            raise ValueError('I/O operation on closed file')
        if not is_allowed:
            raise io.UnsupportedOperation(f'the file was opened with mode {self.mode}')

    def _note(self, status: Stat) -> Stat:
        if status.ino != self._known.ino:
            raise about_path(Stale('the file was replaced after it was opened'), self._path)
        self._known = status
        return status

    def _read(self, length: int) -> bytes:
        self._check(self.readable())
        data, status = self._calls.read_range(self._path, self._position, length)
        self._note(status or self._calls.stat(self._path))
        self._position += len(data)
        return data

    def _append(self, piece: bytes, is_first: bool) -> None:
        if self._append_error:
            raise self._append_error
        try:
            after = self._calls.write(self._path, piece, append=True)
        except BaseException as error:
            is_refused = isinstance(error, Error) and not isinstance(error, UnknownOutcome)
            if self._is_buffered and not (is_first and is_refused):
                self._append_error = error
            raise
        self._known = after or self._known
        self._position = after.size if after else self._position + len(piece)

    def _update(self, method: str, request: Any) -> None:
        request.path = self._path
        for _ in range(_ATTEMPTS_MAX):
            request.if_version = self._known.version
            try:
                self._known = self._calls.update(method, request) or self._known
                return
            except Stale:
                self._note(self._calls.stat(self._path))
        raise about_path(Conflict('too many conflicts with other writers'), self._path)
