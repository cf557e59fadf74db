# SPDX-License-Identifier: Apache-2.0
"""Replaces the content of a file with more than one request can carry.

The first request cuts the file. From then on, no error may invite the caller to read the file and
try again. A reply has no attributes if its request was repeated, or if the file has already changed
again. A later stat may then describe the work of another client.
"""

import contextlib

from .errors import Busy, Conflict, DeadlineExceeded, Stale, Unavailable, UnknownOutcome
from .volume_calls import READ_BYTES_MAX, WRITE_BYTES_MAX, VolumeCalls
from .volume_errors import about_path
from .volume_file import NO_FILE, VolumeFile, create_through_links
from .volume_stat import Stat

_ATTEMPTS_MAX = 8


def replace_in_pieces(calls: VolumeCalls, path: bytes, content: memoryview,
                      if_version: int | None) -> None:
    """`calls` must be linearizable."""
    try:
        before = calls.stat(path)
    except NO_FILE:
        if if_version is not None:
            raise
        create_through_links(calls, path)
        before = calls.stat(path)
    # The version of `before` is outdated, so the next piece will check the file first.
    known = calls.write(path, bytes(content[:WRITE_BYTES_MAX]), replace=True,
                        if_version=if_version) or before
    try:
        if if_version is None:
            with VolumeFile(calls, path, 'r+', known) as file:
                file.seek(WRITE_BYTES_MAX)
                file.write(content[WRITE_BYTES_MAX:])
        else:
            for offset in range(WRITE_BYTES_MAX, len(content), WRITE_BYTES_MAX):
                known = _extend(calls, path, content, offset, known)
    except (Stale, Conflict, Busy, Unavailable, DeadlineExceeded) as error:
        raise about_path(UnknownOutcome('the file may hold only a part of the new content; write '
                                        f'all of it again: {error.message}'), path) from error


def _extend(calls: VolumeCalls, path: bytes, content: memoryview, offset: int, known: Stat) -> Stat:
    """Writes the piece at `offset`, if the file holds exactly the pieces before it."""
    piece = bytes(content[offset:offset + WRITE_BYTES_MAX])
    for _ in range(_ATTEMPTS_MAX):
        with contextlib.suppress(Stale):
            return calls.write(path, piece, offset=offset, if_version=known.version) or known
        now = calls.stat(path)
        if (now.ino, now.size) != (known.ino, offset) or not _holds(calls, path, content[:offset]):
            break
        known = now
    raise Stale('another client has changed the file')


def _holds(calls: VolumeCalls, path: bytes, content: memoryview) -> bool:
    return all(calls.read_range(path, at, READ_BYTES_MAX)[0] == content[at:at + READ_BYTES_MAX]
               for at in range(0, len(content), READ_BYTES_MAX))
