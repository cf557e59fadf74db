# SPDX-License-Identifier: Apache-2.0
"""Listing many paths of a volume, and removing a tree."""

import contextlib
import dataclasses
import posixpath
from collections.abc import Callable, Iterable, Iterator
from typing import Any

from .errors import Error, Internal, NotFound, Stale, Trimmed, error_of
from .parallel import run_parts
from .volume_calls import VolumeCalls
from .volume_errors import about_path
from .volume_stat import Stat, stat_of
from .wire.files import constants, ttypes

_REMOVALS_QUEUED_MAX = 256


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


def check_same_directory(calls: VolumeCalls, path: bytes, ino: int) -> None:
    """Call it between a listing and a removal. The listing follows a symbolic link that has taken
    the place of the directory, or of one above it."""
    if calls.stat(path, follow_symlinks=False).ino != ino:
        raise about_path(Stale('another client has replaced the directory'), path)


def remove_tree(calls: VolumeCalls, top: bytes, status: Stat) -> None:
    """Removes a directory with everything below it."""
    TreeRemoval(calls).run(_children(calls, top, status))
    _remove_one(calls, top, status)  # NotFound if the path led through something that is gone now


@dataclasses.dataclass
class TreeRemoval:
    """Removes files, and directories with everything below them. Entries that vanish meanwhile are
    no error. The files of a directory are removed in parallel, but the callbacks run on the calling
    thread. One caller."""

    calls: VolumeCalls
    dry_run: bool = False
    # What it chooses stays, with the directories above it.
    keeps: Callable[[bytes, Stat], bool] = lambda path, status: False
    on_removed: Callable[[bytes, Stat], object] = lambda path, status: None
    # Raises Stale for a file that has gained content since `keeps` saw it.
    keeps_content: bool = False

    def run(self, tops: Iterable[tuple[bytes, Stat]]) -> None:
        directories: list[tuple[bytes, Stat]] = []  # that are being emptied
        files: list[tuple[bytes, Stat]] = []  # of the last of them
        listings = [iter(tops)]
        kept = 0  # so many of the directories stay
        while listings:
            child = next(listings[-1], None)
            # Removals of one file's names would conflict with each other.
            if (child is None or child[1].is_dir() or len(files) == _REMOVALS_QUEUED_MAX
                    or any(found.ino == child[1].ino for _, found in files)):
                self._remove(files)
                files = []
            if child is None:
                listings.pop()
                if len(directories) > kept:
                    self._remove(directories[-1:])
                del directories[-1:]
                kept = min(kept, len(directories))
            elif self.keeps(*child):
                kept = len(directories)
            elif child[1].is_dir():
                directories.append(child)
                listings.append(_children(self.calls, *child))
            else:
                files.append(child)

    def _remove(self, objects: list[tuple[bytes, Stat]]) -> None:
        removed = list(objects) if self.dry_run else []

        def remove(each: tuple[bytes, Stat]) -> tuple[()]:
            with contextlib.suppress(NotFound):
                _remove_one(self.calls, *each, self.keeps_content)
                removed.append(each)
            return ()

        try:
            run_parts([] if self.dry_run else objects, remove)
        finally:
            for each in removed:
                self.on_removed(*each)


def _children(calls: VolumeCalls, path: bytes, listed: Stat) -> Iterator[tuple[bytes, Stat]]:
    with contextlib.suppress(NotFound):
        for number, entry in enumerate(entries(calls, path, True)):
            if number == 0:  # later pages are of the same directory
                check_same_directory(calls, path, listed.ino)
            if entry.stat is not None:
                yield posixpath.join(path, entry.name), stat_of(entry.stat)


def _remove_one(calls: VolumeCalls, path: bytes, listed: Stat,
                keeps_content: bool = False) -> None:
    """Raises Stale if the path has come to mean another file, as it does when a directory above is
    replaced by a symbolic link."""
    request = ttypes.FileRemoveRequest(path=path, directory=listed.is_dir())
    if not listed.is_dir():
        request.if_version = listed.version
    try:
        calls.update('file_remove', request)
    except Stale:
        now = calls.stat(path, follow_symlinks=False)
        is_written = (now.size, now.content_absent) != (listed.size, listed.content_absent)
        if now.ino != listed.ino or (keeps_content and is_written):
            raise
        calls.update('file_remove', ttypes.FileRemoveRequest(
            path=path, directory=False, if_version=now.version if keeps_content else None))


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
    if isinstance(error, Trimmed):  # it concerns the snapshot, not this path
        raise error
    return about_path(error, path)
