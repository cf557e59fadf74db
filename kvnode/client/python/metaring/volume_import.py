# SPDX-License-Identifier: Apache-2.0
"""Sends a local tree to file_import, one batch at a time. The node decides what to update."""

import contextlib
import copy
import dataclasses
import os
import posixpath
import stat
from collections.abc import Callable
from typing import Any

from . import local_tree
from .errors import (Error, Internal, InvalidArgument, NoSpace, NotFound, Stale, Unsupported,
                     error_of)
from .exclude_rules import ExcludeRules
from .import_forecast import LinkForecast
from .import_links import HardLinks
from .import_overlap import check_overlap, shows_directory
from .import_pruner import Pruner
from .local_tree import Local
from .volume_calls import WRITE_BYTES_MAX, VolumeCalls
from .volume_stat import Stat, text
from .wire.files import constants, ttypes

_Content = ttypes.FileImportContent
_Outcome = ttypes.FileImportOutcome
_BATCH_ENTRIES: int = constants.FILE_IMPORT_ENTRIES_MAX
_BATCH_BYTES: int = constants.FILE_IMPORT_BYTES_MAX // 4


@dataclasses.dataclass
class ImportSummary:
    created: int = 0
    updated: int = 0
    unchanged: int = 0
    errors: int = 0  # entries, or xattrs of them, that were not imported
    bytes: int = 0   # of content that was sent
    deleted: int = 0


OnError = Callable[[str, Exception], object]
OnProgress = Callable[[ImportSummary], object]
OnChange = Callable[[str, str], object]


@dataclasses.dataclass(frozen=True)
class ImportOptions:
    delete: bool = False
    exclude: tuple[bytes, ...] = ()
    dry_run: bool = False
    on_change: OnChange | None = None


class _Batch:
    def __init__(self) -> None:
        self.items: list[Local] = []
        self._size = 0

    def add(self, local: Local) -> bool:
        """True if the batch is now full."""
        entry = local.entry
        self.items.append(local)
        self._size += sum(len(each or b'') for each in (
            entry.path, entry.data, entry.link_to, entry.stat and entry.stat.symlink_target))
        self._size += sum(len(each.name) + len(each.value) for each in entry.xattrs or ())
        return len(self.items) == _BATCH_ENTRIES or self._size >= _BATCH_BYTES

    def take(self) -> list[Local]:
        items, self.items, self._size = self.items, [], 0
        return items


class TreeImport:
    """One run of Volume.import_tree."""

    def __init__(self, calls: VolumeCalls, local_dir: bytes, path: bytes, on_error: OnError,
                 on_progress: OnProgress | None, options: ImportOptions = ImportOptions()) -> None:
        """Checks the arguments, and changes nothing."""
        self._calls = calls
        self._root = os.path.join(local_dir, b'')
        self._path = path
        self._on_error = on_error
        self._on_progress = on_progress
        self._options = options
        self._excludes = ExcludeRules(options.exclude)
        self._summary = ImportSummary()
        self._links = HardLinks(calls, path)
        self._pruner = Pruner(calls, self._root, path, self._excludes, options.dry_run,
                              self._report, self._note_deleted)
        self._forecast = LinkForecast(calls, path, self._preview)
        self._top_ino = self._find_top()
        if self._top_ino is not None:
            check_overlap(calls, local_dir, path, self._excludes, options.delete)

    def run(self, metadata_only: bool) -> ImportSummary:
        self._pruner.keeps_content = metadata_only
        self._top_ino = self._find_top()
        batch = _Batch()
        root = os.stat(self._root)
        for local in local_tree.walk(self._root, self._report, self._skips):
            if metadata_only:
                local.entry.content = _Content.OMIT
            self._links.note(local)
            if batch.add(local):
                local_tree.check_root(self._root, root)
                self._import(batch.take())
        self._import(batch.take())
        local_tree.check_root(self._root, root)
        return self._summary

    def _find_top(self) -> int | None:
        try:
            return self._calls.stat(self._path).ino
        except NotFound:
            if not self._path:
                raise
            return None

    def _skips(self, path: bytes, status: os.stat_result) -> bool:
        is_directory = stat.S_ISDIR(status.st_mode)
        if self._excludes.excludes(path, is_directory):
            return True
        if not (is_directory and status.st_ino == self._top_ino
                and shows_directory(self._calls, self._root + path, self._path)):
            return False
        self._report(path, InvalidArgument(
            'skipped: this is the destination, seen through a mount; exclude it'))
        return True

    def _report(self, path: bytes, error: Exception) -> None:
        self._summary.errors += 1
        self._on_error(os.fsdecode(self._root + path), error)

    def _count(self, change: str, path: bytes) -> None:
        self._summary.created += change == 'create'
        self._summary.updated += change == 'update'
        self._summary.deleted += change == 'delete'
        if self._options.on_change is not None:
            self._options.on_change(
                change, text(posixpath.join(self._path, path) if path else self._path))

    def _note_deleted(self, path: bytes, stored: Stat) -> None:
        if self._options.dry_run:
            self._forecast.note_deleted(stored)
        self._count('delete', path)

    def _separate_links(self, items: list[Local]) -> None:
        linked = [each for each in items if each.status.st_nlink > 1]
        if self._options.dry_run:
            # A stat follows symbolic links that a real import would have replaced by directories.
            previewed = self._preview([each.entry for each in linked])
            linked = [each for each, found in zip(linked, previewed)
                      if found.outcome != _Outcome.CREATED]
        self._links.separate(linked)

    def _import_directories(self, directories: list[Local]) -> None:
        """Pruning comes first, because it frees quota and changes the directories' times."""
        if self._options.delete and directories:
            previewed = self._preview([each.entry for each in directories])
            for local, found in zip(directories, previewed):
                if found.ino is not None and local.is_readable:
                    self._pruner.prune(local, found.ino)
        self._send(directories)

    def _import(self, batch: list[Local]) -> None:
        """Hard links go last, when their first names have content."""
        self._import_directories([each for each in batch if stat.S_ISDIR(each.status.st_mode)])
        items = [each for each in batch if not stat.S_ISDIR(each.status.st_mode)]
        self._separate_links(items)
        objects = [each for each in items if each.entry.link_to is None]
        small_files = _Batch()
        for local, result in zip(objects, self._send(objects)):
            if result.outcome != _Outcome.NEEDS_CONTENT:
                continue
            if local.status.st_size > constants.FILE_IMPORT_DATA_BYTES_MAX:
                self._send_staged(local)
            elif (filled := self._with_data(local)) and small_files.add(filled):
                self._send(small_files.take())
        self._send(small_files.take())
        self._send([each for each in items if each.entry.link_to is not None])

    def _preview(self, entries: list[Any]) -> list[Any]:
        created = ttypes.FileImportResult(outcome=_Outcome.CREATED)
        if self._top_ino is None or not entries:
            return [created] * len(entries)
        request = ttypes.FileImportRequest(path=self._path, previewed=entries)
        results = self._calls.read('file_import', request).results or []
        if len(results) != len(entries):
            raise Unsupported('the node does not support delete and dry_run; upgrade it')
        return [created if entry.path in self._pruner.vacated else result
                for entry, result in zip(entries, results)]

    def _call(self, entries: list[Any]) -> list[Any]:
        if self._options.dry_run:
            return self._forecast.results(entries)
        # Like a read, it may be repeated without a request id.
        request = ttypes.FileImportRequest(path=self._path, entries=entries)
        results: list[Any] = self._calls.read('file_import', request).results or []
        if len(results) != len(entries):
            raise Internal('the node did not return one result for each entry')
        return results

    def _send(self, items: list[Local]) -> list[Any]:
        results = self._call([each.entry for each in items]) if items else []
        for local, result in zip(items, results):
            if result.error is not None:
                error = error_of(result.error.code, result.error.message)
                error.errno = result.error.error_number
                if result.outcome == _Outcome.FAILED and isinstance(error, (NoSpace, Unsupported)):
                    raise error
                self._report(local.entry.path, error)
            if result.outcome in (_Outcome.CREATED, _Outcome.UPDATED):
                self._count('create' if result.outcome == _Outcome.CREATED else 'update',
                            local.entry.path)
            self._summary.unchanged += result.outcome == _Outcome.UNCHANGED
            self._summary.bytes += len(local.entry.data or b'')
        if items and self._on_progress is not None:
            self._on_progress(copy.copy(self._summary))
        return results

    def _with_data(self, local: Local) -> Local | None:
        entry = copy.copy(local.entry)
        entry.content = _Content.DATA
        try:
            with local_tree.opened(self._root, local) as descriptor:
                entry.data = local_tree.read(descriptor, 0, local.status.st_size)
        except FileNotFoundError:
            return None
        except OSError as error:
            self._report(entry.path, error)
            return None
        return Local(entry, local.status)

    def _send_staged(self, local: Local) -> None:
        entry = local.entry
        entry.content = _Content.STAGE
        [staged] = self._send([local])
        if staged.outcome == _Outcome.FAILED:
            return
        entry.staged_ino = staged.ino
        published = False
        try:
            if self._fill(local, posixpath.join(self._path, staged.staging_path), staged.ino):
                entry.content = _Content.PUBLISH
                published = self._send([local])[0].outcome != _Outcome.FAILED
        finally:
            if not published:
                entry.content = _Content.DISCARD
                with contextlib.suppress(Error):  # the next import replaces the file
                    self._call([entry])

    def _fill(self, local: Local, staging_path: bytes, ino: int) -> bool:
        try:
            with local_tree.opened(self._root, local) as descriptor:
                status = None
                for begin, end in local_tree.data_ranges(descriptor, local.status.st_size):
                    for offset in range(begin, end, WRITE_BYTES_MAX):
                        status = status or self._calls.stat(staging_path, follow_symlinks=False)
                        if status.ino != ino:
                            raise Stale('another client replaced the staging file')
                        data = local_tree.read(descriptor, offset,
                                               min(WRITE_BYTES_MAX, end - offset))
                        status = self._calls.write(staging_path, data, offset=offset,
                                                   if_version=status.version)
                        self._summary.bytes += len(data)
        except (OSError, Stale) as error:
            if isinstance(error, Error) and not isinstance(error, (NotFound, Stale)):
                raise
            if isinstance(error, Error) or not isinstance(error, FileNotFoundError):
                self._report(local.entry.path, error)
            return False
        return True
