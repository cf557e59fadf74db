# SPDX-License-Identifier: Apache-2.0
"""Whether the source of an import shows its destination, as fusefs/path/import_overlap.h has it."""

import contextlib
import ctypes
import os
import pathlib
import re
import stat
from collections.abc import Iterator

from .errors import InvalidArgument
from .exclude_rules import ExcludeRules
from .volume_calls import VolumeCalls
from .volume_tree import entries
from .wire.files import ttypes

_CTIME_COMPARISONS = 4  # a mount with stale reads can lag for a moment
_AT_FDCWD, _AT_STATX_FORCE_SYNC, _STATX_CTIME, _STATX_BYTES = -100, 0x2000, 0x80, 256


def _uncached_stat(path: bytes) -> os.stat_result:
    if statx := getattr(ctypes.CDLL(None), 'statx', None):  # it refreshes the kernel's cache
        statx(_AT_FDCWD, path, _AT_STATX_FORCE_SYNC, _STATX_CTIME,
              ctypes.create_string_buffer(_STATX_BYTES))
    return os.stat(path)


def shows_directory(calls: VolumeCalls, local_path: bytes, path: bytes) -> bool:
    for _ in range(_CTIME_COMPARISONS):
        before, local = calls.stat(path), _uncached_stat(local_path)
        if local.st_ino != before.ino:
            return False
        if before.ctime_ns <= local.st_ctime_ns <= calls.stat(path).ctime_ns:
            return True
    return False


def check_overlap(calls: VolumeCalls, source: bytes, top: bytes, excludes: ExcludeRules,
                  deletes: bool) -> None:
    """`top` exists. InvalidArgument."""
    if shows_directory(calls, source, top):
        raise InvalidArgument('the source is the destination')
    source = os.path.realpath(source)
    if not deletes:
        return _check_keeps_source(calls, source, top, excludes)
    suspects: dict[int, list[bytes]] = {}  # by inode number
    for path in _on_fuse(source, excludes):
        with contextlib.suppress(OSError):
            suspects.setdefault(os.stat(path).st_ino, []).append(path)
    request = ttypes.FileFindRequest(path=os.path.join(top, b''), attributes=True,
                                     filter=ttypes.FileFilter(types=['d']))
    while suspects:
        reply = calls.read('file_find', request)
        for match in reply.matches or []:
            for path in suspects.get(match.stat.ino, ()):
                if match.path != request.path and shows_directory(calls, path, match.path):
                    raise InvalidArgument(f'{os.fsdecode(path)!a} is inside the destination, so '
                                          'the import would delete it')
        request.cursor = reply.cursor
        if not reply.cursor:
            return


def _check_keeps_source(calls: VolumeCalls, source: bytes, top: bytes,
                        excludes: ExcludeRules) -> None:
    """Looks for the source among the directories that both sides have."""
    pending = [b''] if source in _on_fuse(source, excludes) else []
    ino = os.stat(source).st_ino
    while pending:
        above = pending.pop()
        for entry in entries(calls, os.path.join(top, above), False):
            path = os.path.join(above, entry.name)
            local = os.path.join(source, path)
            if (not stat.S_ISDIR(entry.type) or excludes.excludes(path, True)
                    or not os.path.isdir(local) or os.path.islink(local)):
                continue
            if entry.ino == ino and shows_directory(calls, source, os.path.join(top, path)):
                raise InvalidArgument('the source is inside the destination, and its directory '
                                      f'{os.fsdecode(path)!a} would overwrite it')
            pending.append(path)


def _on_fuse(source: bytes, excludes: ExcludeRules) -> Iterator[bytes]:
    """The source if it is on a FUSE mount, and the FUSE mounts below it."""
    mounts = pathlib.Path('/proc/self/mounts')
    inside = os.path.join(source, b'')
    for line in mounts.read_bytes().split(b'\n')[:-1] if mounts.exists() else ():
        _, escaped, kind = line.split(b' ')[:3]
        point = re.sub(rb'\\([0-7]{3})', lambda match: bytes([int(match[1], 8)]), escaped)
        if not kind.startswith(b'fuse'):
            continue
        names = point.removeprefix(inside).split(b'/')
        if inside.startswith(os.path.join(point, b'')):
            yield source
        elif point.startswith(inside) and not any(
                excludes.excludes(b'/'.join(names[:end + 1]), True) for end in range(len(names))):
            yield point
