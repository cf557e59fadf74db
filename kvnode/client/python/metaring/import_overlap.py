# SPDX-License-Identifier: Apache-2.0
"""Whether the source of an import shows its destination, as fusefs/path/import_overlap.h has it."""

import contextlib
import os
import pathlib
import re
from collections.abc import Iterator

from .errors import InvalidArgument
from .exclude_rules import ExcludeRules
from .volume_calls import VolumeCalls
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


def check_overlap(calls: VolumeCalls, source: bytes, top: bytes, excludes: ExcludeRules,
                  deletes: bool) -> None:
    """`top` exists. InvalidArgument."""
    if shows_directory(calls, source, top):
        raise InvalidArgument('the source is the destination')
    suspects: dict[int, list[bytes]] = {}  # by inode number
    for path in _on_fuse(os.path.realpath(source), excludes) if deletes else ():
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
