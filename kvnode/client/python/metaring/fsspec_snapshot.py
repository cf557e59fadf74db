# SPDX-License-Identifier: Apache-2.0
"""The storage option `snapshot`.

A filesystem looks the name up once in each volume, so it never mixes two snapshots of one name. Its
pickled copies keep what it has found. A filesystem that the program asks for later looks again.
"""

from typing import Any

from fsspec.spec import AbstractFileSystem

from .client import Client
from .errors import NotFound, Trimmed
from .snapshot_keyspace import SnapshotKeyspace
from .snapshots import SnapshotInfo, check_snapshot_name
from .volume import Volume


class SnapshotVolumes:
    """Thread-safe. It can be pickled."""

    def __init__(self, snapshot: str) -> None:
        check_snapshot_name(snapshot)
        self.snapshot = snapshot
        self._found: dict[str, SnapshotInfo] = {}  # by volume

    def volume(self, client: Client, name: str) -> Volume:
        """Trimmed if the snapshot does not exist, because NotFound means a missing file here."""
        if name not in self._found:
            try:
                self._found.setdefault(name, client.snapshot_get(name, self.snapshot))
            except NotFound as error:
                raise Trimmed(error.message) from None
        return Volume(SnapshotKeyspace(client, name, self._found[name]))


class FreshSnapshots(type(AbstractFileSystem)):  # type: ignore[misc]
    """Extends fsspec's instance cache, which would bind a name to a deleted snapshot for the life
    of the process. Each caller gets a copy of the cached filesystem, with the same client."""

    def __call__(cls, *arguments: Any, **options: Any) -> Any:
        cached = super().__call__(*arguments, **options)
        if cached.snapshot_volumes is None:
            return cached
        fresh = object.__new__(type(cached))
        vars(fresh).update(vars(cached),
                           snapshot_volumes=SnapshotVolumes(cached.snapshot_volumes.snapshot))
        return fresh
