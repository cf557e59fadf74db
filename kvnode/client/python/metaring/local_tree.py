# SPDX-License-Identifier: Apache-2.0
"""Reads a local directory tree as the entries of file_import."""

import contextlib
import errno
import os
import stat
from collections.abc import Callable, Generator, Iterator
from typing import Any, NamedTuple

from .volume_stat import NANOS
from .wire.files import ttypes

OnError = Callable[[bytes, Exception], None]  # with the relative path
Skips = Callable[[bytes, os.stat_result], bool]
_XATTR_BYTES_MAX = 256 << 10  # of one entry
_OPEN_LEVELS_MAX = 32


class Local(NamedTuple):
    entry: Any  # a FileImportEntry
    status: os.stat_result
    is_readable: bool = True  # False for a directory that could not be opened


def walk(root: bytes, on_error: OnError, skips: Skips = lambda path, status: False
         ) -> Iterator[Local]:
    """The root first, and each directory before its children. `root` ends with a slash. Deep
    directories are read whole, so that the number of descriptors does not depend on the depth."""
    with contextlib.ExitStack() as stack:
        levels = [(b'', _names(os.scandir(root), b'', on_error))]
        stack.callback(_close_levels, levels)
        yield _describe(root, b'', os.lstat(root), on_error)
        while levels:
            name = next(levels[-1][1], None)
            if name is None:
                levels.pop()
                continue
            path, local = levels[-1][0] + name, None
            try:
                status = os.lstat(root + path)
            except OSError as error:
                if not isinstance(error, FileNotFoundError):
                    on_error(path, error)
                continue
            if skips(path, status):
                continue
            try:
                local = _describe(root, path, status, on_error)
                if stat.S_ISDIR(status.st_mode):
                    names = _names(os.scandir(root + path), path, on_error)
                    if len(levels) > _OPEN_LEVELS_MAX:
                        names = (each for each in list(names))
                    levels.append((path + b'/', names))
            except FileNotFoundError:
                continue
            except OSError as error:
                on_error(path, error)
                local = local and local._replace(is_readable=False)
            if local is not None:
                yield local


def check_root(root: bytes, first: os.stat_result) -> None:
    """Files are read by path, so after a move all remaining ones would seem to have vanished."""
    with contextlib.suppress(FileNotFoundError):
        if os.path.samestat(os.stat(root), first):
            return
    raise OSError(errno.ESTALE, 'the source was moved or replaced during the import')


def _close_levels(levels: list[tuple[bytes, Generator[bytes, None, None]]]) -> None:
    for _, names in levels:
        names.close()


@contextlib.contextmanager
def reopened(root: bytes, local: Local) -> Iterator[int]:
    """A descriptor of the directory that was listed. Raises OSError if another has its path now."""
    descriptor = os.open(root + local.entry.path, os.O_RDONLY | os.O_DIRECTORY)
    try:
        if not os.path.samestat(os.fstat(descriptor), local.status):
            raise _changed()
        yield descriptor
    finally:
        os.close(descriptor)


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


def _names(listing: Any, path: bytes, on_error: OnError) -> Generator[bytes, None, None]:
    with listing:
        try:
            for found in listing:
                yield found.name
        except OSError as error:
            on_error(path, error)


def _describe(root: bytes, path: bytes, status: os.stat_result, on_error: OnError) -> Local:
    sent = ttypes.FileStat(mode=status.st_mode, nlink=status.st_nlink, uid=status.st_uid,
                           gid=status.st_gid, rdev=status.st_rdev or None, size=status.st_size)
    sent.atime_seconds, sent.atime_nanos = divmod(status.st_atime_ns, NANOS)
    sent.mtime_seconds, sent.mtime_nanos = divmod(status.st_mtime_ns, NANOS)
    if stat.S_ISLNK(status.st_mode):
        sent.symlink_target = os.readlink(root + path)
    xattrs: list[Any] = []
    try:
        _read_xattrs(root + path, xattrs)
    except FileNotFoundError:
        raise  # an entry without xattrs would remove the ACLs of its copy
    except OSError as error:
        if error.errno != errno.ENOTSUP:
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
