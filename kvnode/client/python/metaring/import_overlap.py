# SPDX-License-Identifier: Apache-2.0
"""Whether the source of an import shows its destination, as fusefs/path/import_overlap.h has it."""

import contextlib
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

_CTIME_COMPARISONS = 4  # other clients can change a ctime between its two readings


def shows_directory(calls: VolumeCalls, local_path: bytes, path: bytes) -> bool:
    for _ in range(_CTIME_COMPARISONS):
        local, stored = os.stat(local_path), calls.stat(path)
        if local.st_ino != stored.ino:
            return False
        if local.st_ctime_ns == stored.ctime_ns:
            return True
    return False


def _may_show(calls: VolumeCalls, real_path: bytes, path: bytes) -> bool:
    """For a directory on FUSE that has the inode number of `path`."""
    return (os.path.basename(real_path) == os.path.basename(path) or os.path.ismount(real_path)
            or shows_directory(calls, real_path, path))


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
                if match.path != request.path and _may_show(calls, path, match.path):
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
            if entry.ino == ino and _may_show(calls, source, os.path.join(top, path)):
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
