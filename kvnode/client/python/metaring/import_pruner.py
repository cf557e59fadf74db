# SPDX-License-Identifier: Apache-2.0
"""Deletes what the source of an import no longer has, as fusefs/path/import_pruner.h explains."""

import dataclasses
import os
import posixpath
import stat
from collections.abc import Callable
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
    on_deleted: Callable[[bytes], None]
    keeps_content: bool = False
    # In a dry run, the directories that would be removed whole. A file of such a name is new.
    vacated: set[bytes] = dataclasses.field(default_factory=set)

    def prune(self, directory: Local) -> None:
        """Call it before any file of the directory is sent."""
        path = directory.entry.path
        try:
            with local_tree.reopened(self.root, directory) as source:
                for entry in volume_tree.entries(self.calls, posixpath.join(self.top, path), False):
                    if self._is_extraneous(source, posixpath.join(path, entry.name), entry):
                        self._delete(posixpath.join(path, entry.name))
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

    def _delete(self, path: bytes) -> None:
        whole = posixpath.join(self.top, path)

        def on_removed(removed: bytes) -> None:
            if self.dry_run and removed == whole and found.is_dir():
                self.vacated.add(path)
            self.on_deleted(self._relative(removed))

        try:
            found = self.calls.stat(whole, follow_symlinks=False)
            volume_tree.remove_tree(self.calls, whole, found, dry_run=self.dry_run,
                                    keeps=self._keeps, on_removed=on_removed)
        except NotFound:
            pass
        except (NotEmpty, Stale) as error:  # another client writes there
            self.on_error(path, error)
