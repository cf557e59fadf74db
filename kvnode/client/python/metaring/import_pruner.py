# SPDX-License-Identifier: Apache-2.0
"""Deletes what the source of an import no longer has, as fusefs/path/import_pruner.h explains."""

import contextlib
import dataclasses
import os
import posixpath
import stat
from collections.abc import Callable, Iterator
from typing import Any

from . import local_tree, volume_tree
from .errors import Error, Exists, NotEmpty, NotFound, Stale
from .exclude_rules import ExcludeRules
from .local_tree import Local, OnError
from .volume_calls import VolumeCalls
from .volume_stat import Stat


@dataclasses.dataclass
class Pruner:
    """The callbacks get relative paths."""

    calls: VolumeCalls
    root: bytes  # of the source, with a final slash
    top: bytes   # in the volume
    excludes: ExcludeRules
    dry_run: bool
    on_error: OnError
    on_deleted: Callable[[bytes, Stat], None]
    keeps_content: bool = False
    # In a dry run, the directories that would be removed whole. A file of such a name is new.
    vacated: set[bytes] = dataclasses.field(default_factory=set)

    def prune(self, directory: Local, ino: int) -> None:
        """Call it before any file of the directory is sent. `ino` is that of its copy."""
        path = directory.entry.path
        try:
            with local_tree.reopened(self.root, directory) as source:
                self._delete(path, self._extraneous(source, path, ino))
        except OSError as error:
            if isinstance(error, Error):
                raise
            if not isinstance(error, FileNotFoundError):
                self.on_error(path, error)

    def _is_extraneous(self, source: int, path: bytes, entry: Any) -> bool:
        """A directory also has to go if the source has another type in its place."""
        try:
            is_directory = stat.S_ISDIR(os.lstat(entry.name, dir_fd=source).st_mode)
        except FileNotFoundError:
            return True
        if is_directory == stat.S_ISDIR(entry.type):
            return False
        return not is_directory or self.excludes.excludes(path, True)

    def _relative(self, path: bytes) -> bytes:
        return path[len(posixpath.join(self.top, b'')):]

    def _keeps(self, path: bytes, found: Stat) -> bool:
        if self.excludes.excludes(self._relative(path), found.is_dir()):
            return True
        if not (self.keeps_content and found.is_file() and found.size and not found.content_absent):
            return False
        self.on_error(self._relative(path), Exists(
            'not deleted: the volume may have the only copy of its content; remove it yourself, '
            'or import with content'))
        return True

    def _extraneous(self, source: int, path: bytes, ino: int) -> Iterator[tuple[bytes, Stat]]:
        directory, is_checked = posixpath.join(self.top, path), False
        for entry in volume_tree.entries(self.calls, directory, False):
            if self._is_extraneous(source, posixpath.join(path, entry.name), entry):
                whole = posixpath.join(directory, entry.name)
                with contextlib.suppress(NotFound):
                    found = self.calls.stat(whole, follow_symlinks=False)
                    if not is_checked or found.ino != entry.ino:
                        volume_tree.check_same_directory(self.calls, directory, ino)
                        is_checked = True
                    yield whole, found

    def _delete(self, path: bytes, extraneous: Iterator[tuple[bytes, Stat]]) -> None:
        def on_removed(whole: bytes, found: Stat) -> None:
            removed = self._relative(whole)
            if self.dry_run and found.is_dir() and posixpath.dirname(removed) == path:
                self.vacated.add(removed)
            self.on_deleted(removed, found)

        removal = volume_tree.TreeRemoval(self.calls, self.dry_run, self._keeps, on_removed,
                                          self.keeps_content)
        while True:
            try:
                return removal.run(extraneous)
            except (NotEmpty, Stale) as error:  # another client writes there; go on with the rest
                self.on_error(path, error)
