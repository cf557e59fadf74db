# SPDX-License-Identifier: Apache-2.0
"""Reads a local directory tree as the entries of file_import."""

import contextlib
import errno
import os
import stat
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

from .volume_stat import NANOS
from .wire.files import ttypes

OnError = Callable[[bytes, Exception], None]  # with the relative path
_XATTR_BYTES_MAX = 256 << 10  # of one entry


class Local(NamedTuple):
    entry: Any  # a FileImportEntry
    status: os.stat_result


def walk(root: bytes, on_error: OnError) -> Iterator[Local]:
    """The root first, and each directory before its children. `root` ends with a slash."""
    levels = [(b'', os.scandir(root))]
    try:
        yield _describe(root, b'', on_error)
        while levels:
            prefix, listing = levels[-1]
            try:
                found = next(listing, None)
            except OSError as error:
                on_error(prefix.rstrip(b'/'), error)
                found = None
            if found is None:
                levels.pop()[1].close()
                continue
            path, local = prefix + found.name, None
            try:
                local = _describe(root, path, on_error)
                if stat.S_ISDIR(local.status.st_mode):
                    levels.append((path + b'/', os.scandir(root + path)))
            except FileNotFoundError:
                continue
            except OSError as error:
                on_error(path, error)
            if local is not None:
                yield local
    finally:
        for _, listing in levels:
            listing.close()


@contextlib.contextmanager
def opened(root: bytes, local: Local) -> Iterator[int]:
    """A descriptor of the file that was listed. Raises OSError if the file has changed since then
    or changes inside the block."""
    descriptor = os.open(root + local.entry.path,
                         os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK | os.O_NOCTTY)
    try:
        _check_unchanged(descriptor, local.status)
        yield descriptor
        _check_unchanged(descriptor, local.status)
    finally:
        os.close(descriptor)


def read(descriptor: int, offset: int, length: int) -> bytes:
    data = b''
    while len(data) < length:
        more = os.pread(descriptor, length - len(data), offset + len(data))
        if not more:
            raise _changed()
        data += more
    return data


def data_ranges(descriptor: int, size: int) -> Iterator[tuple[int, int]]:
    """The parts of the file that are not holes, as (begin, end)."""
    end = 0
    while end < size:
        try:
            begin = os.lseek(descriptor, end, os.SEEK_DATA)
            end = min(max(os.lseek(descriptor, begin, os.SEEK_HOLE), begin + 1), size)
        except OSError as error:
            if error.errno == errno.ENXIO:
                return
            begin, end = end, size
        yield begin, end


def _changed() -> OSError:
    return OSError(errno.EAGAIN, 'the file changed while it was read; run the import again')


def _check_unchanged(descriptor: int, listed: os.stat_result) -> None:
    now = os.fstat(descriptor)
    if (not os.path.samestat(now, listed) or now.st_size != listed.st_size
            or now.st_mtime_ns != listed.st_mtime_ns):
        raise _changed()


def _describe(root: bytes, path: bytes, on_error: OnError) -> Local:
    status = os.lstat(root + path)
    sent = ttypes.FileStat(mode=status.st_mode, nlink=status.st_nlink, uid=status.st_uid,
                           gid=status.st_gid, rdev=status.st_rdev or None, size=status.st_size)
    sent.atime_seconds, sent.atime_nanos = divmod(status.st_atime_ns, NANOS)
    sent.mtime_seconds, sent.mtime_nanos = divmod(status.st_mtime_ns, NANOS)
    if stat.S_ISLNK(status.st_mode):
        sent.symlink_target = os.readlink(root + path)
    xattrs: list[Any] = []
    try:
        _read_xattrs(root + path, xattrs)
    except OSError as error:
        if error.errno not in (errno.ENOTSUP, errno.ENOENT):
            on_error(path, error)
    return Local(ttypes.FileImportEntry(path=path, stat=sent, xattrs=xattrs or None), status)


def _read_xattrs(path: bytes, xattrs: list[Any]) -> None:
    size = 0
    failure = None
    for name in map(os.fsencode, os.listxattr(path, follow_symlinks=False)):
        try:
            value = os.getxattr(path, name, follow_symlinks=False)
        except OSError as error:
            failure = failure if error.errno == errno.ENODATA else error
            continue
        size += len(name) + len(value)
        if size > _XATTR_BYTES_MAX:
            raise OSError(errno.E2BIG, 'imported without the xattrs beyond 256 KiB')
        xattrs.append(ttypes.FileXattr(name, value))
    if failure is not None:
        raise failure
