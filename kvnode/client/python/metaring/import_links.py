# SPDX-License-Identifier: Apache-2.0
"""Makes an import reproduce the hard links of its source, as fusefs/path/hard_links.h explains."""

import posixpath
import stat

from . import volume_tree
from .errors import Error, NotFound
from .local_tree import Local
from .volume_calls import VolumeCalls
from .volume_stat import Stat

# Besides device and inode number, what shows that a new file has taken those of a deleted one.
LocalId = tuple[int, int, int, int, int]


class HardLinks:
    """One caller."""

    def __init__(self, calls: VolumeCalls, top: bytes) -> None:
        self._calls = calls
        self._top = top
        # Both also have the number of names to come.
        self._first_names: dict[LocalId, tuple[bytes, int]] = {}
        self._owners: dict[int, tuple[LocalId | None, int]] = {}  # by inode of the volume

    def note(self, local: Local) -> None:
        """Sets `link_to` unless this is the file's first name."""
        if not _is_linked(local):
            return
        key = _id_of(local)
        first, left = self._first_names.pop(key, (local.entry.path, local.status.st_nlink))
        if left > 1:
            self._first_names[key] = first, left - 1
        if first != local.entry.path:
            local.entry.link_to = first

    def separate(self, items: list[Local]) -> None:
        """Entries whose inode belongs to another file get nlink 1, and so a new inode."""
        linked = [each for each in items if _is_linked(each)]
        paths = (posixpath.join(self._top, each.entry.path) for each in linked)
        for local, found in zip(linked, volume_tree.stat_many(self._calls, paths, False)):
            if not (isinstance(found, NotFound) if isinstance(found, Error)
                    else self._may_keep(found, local)):
                local.entry.stat.nlink = 1

    def _may_keep(self, found: Stat, local: Local) -> bool:
        if found.is_dir():
            return True
        owner, left = self._owners.pop(found.ino, (None, found.nlink))
        if owner is None and local.entry.link_to is None:
            owner = _id_of(local)
        if left > 1:
            self._owners[found.ino] = owner, left - 1
        return owner in (None, _id_of(local))


def _is_linked(local: Local) -> bool:
    return local.status.st_nlink > 1 and not stat.S_ISDIR(local.status.st_mode)


def _id_of(local: Local) -> LocalId:
    status = local.status
    return status.st_dev, status.st_ino, status.st_mode, status.st_size, status.st_mtime_ns
