# SPDX-License-Identifier: Apache-2.0
"""Listing many paths of a volume, and removing a tree."""

import contextlib
import posixpath
from collections.abc import Callable, Iterable, Iterator
from typing import Any

from .errors import Error, Internal, NotFound, Stale, error_of
from .volume_calls import VolumeCalls
from .volume_errors import about_path
from .volume_stat import Stat, stat_of
from .wire.files import constants, ttypes


def stat_many(calls: VolumeCalls, paths: Iterable[bytes],
              follow_symlinks: bool) -> list[Stat | Error]:
    found: list[Stat | Error] = []
    for batch in _batches(paths):
        request = ttypes.FileStatManyRequest(paths=batch, no_follow=not follow_symlinks)
        results = calls.read('file_stat_many', request).results or []
        if len(results) != len(batch):
            raise Internal('the node did not return one result for each path')
        found += map(_stat_or_error, results, batch)
    return found


def entries(calls: VolumeCalls, path: bytes, attributes: bool) -> Iterator[Any]:
    """The FileEntry structures of a directory. It has none if it was removed."""
    request = ttypes.FileListRequest(path=path, attributes=attributes)
    with contextlib.suppress(NotFound):
        while True:
            reply = calls.read('file_list', request)
            yield from reply.entries or []
            request.cursor = reply.cursor
            if not reply.cursor:
                return


def remove_tree(calls: VolumeCalls, top: bytes, status: Stat, *, dry_run: bool = False,
                keeps: Callable[[bytes, Stat], bool] = lambda path, status: False,
                on_removed: Callable[[bytes], object] = lambda path: None) -> None:
    """Removes a file, or a directory with everything below it. What `keeps` chooses stays, with the
    directories above it. Entries that vanish meanwhile are no error."""
    def remove(path: bytes, found: Stat) -> None:
        try:
            if not dry_run:
                _remove_one(calls, path, found)
        except NotFound:
            if path == top:  # the path may have led through something that is gone now
                raise
        else:
            on_removed(path)

    def children(path: bytes) -> Iterator[tuple[bytes, Stat]]:
        for entry in entries(calls, path, True):
            if entry.stat is not None:
                yield posixpath.join(path, entry.name), stat_of(entry.stat)

    directories: list[tuple[bytes, Stat]] = []  # that are being emptied
    listings = [iter([(top, status)])]
    kept = 0  # so many of the directories stay
    while listings:
        child = next(listings[-1], None)
        if child is None:
            listings.pop()
            if len(directories) > kept:
                remove(*directories[-1])
            del directories[-1:]
            kept = min(kept, len(directories))
        elif keeps(*child):
            kept = len(directories)
        elif child[1].is_dir():
            directories.append(child)
            listings.append(children(child[0]))
        else:
            remove(*child)


def _remove_one(calls: VolumeCalls, path: bytes, listed: Stat) -> None:
    """Raises Stale if the path has come to mean another file, as it does when a directory above is
    replaced by a symbolic link."""
    request = ttypes.FileRemoveRequest(path=path, directory=listed.is_dir())
    if not listed.is_dir():
        request.if_version = listed.version
    try:
        calls.update('file_remove', request)
    except Stale:
        now = calls.stat(path, follow_symlinks=False)
        if now.ino != listed.ino:
            raise
        calls.update('file_remove', ttypes.FileRemoveRequest(path=path, directory=False))


def _batches(paths: Iterable[bytes]) -> Iterator[list[bytes]]:
    batch: list[bytes] = []
    size = 0
    for path in paths:
        if batch and (len(batch) == constants.FILE_STAT_PATHS_MAX
                      or size + len(path) > constants.FILE_STAT_PATH_BYTES_MAX):
            yield batch
            batch, size = [], 0
        batch.append(path)
        size += len(path)
    if batch:
        yield batch


def _stat_or_error(result: Any, path: bytes) -> Stat | Error:
    if result.error is None:
        return stat_of(result.stat or ttypes.FileStat())
    error = error_of(result.error.code, result.error.message)
    error.errno = result.error.error_number
    return about_path(error, path)
