# SPDX-License-Identifier: Apache-2.0
"""Corrects a dry run for hard-linked files, as fusefs/path/link_forecast.h explains."""

import collections
import copy
import posixpath
import stat
from collections.abc import Callable
from typing import Any

from . import volume_tree
from .volume_calls import VolumeCalls
from .volume_stat import Stat
from .wire.files import ttypes

_Outcome = ttypes.FileImportOutcome
_NLINK_UNLIMITED = 2**31 - 1


class LinkForecast:
    """One caller, who follows the order of a real import."""

    def __init__(self, calls: VolumeCalls, top: bytes,
                 preview: Callable[[list[Any]], list[Any]]) -> None:
        self._calls = calls
        self._top = top
        self._preview = preview
        self._names_lost: collections.Counter[int] = collections.Counter()  # by inode
        self._awaiting_content: list[int] = []  # each loses a name at the end of the batch
        self._kept: dict[bytes, int] = {}  # first names that keep their inode

    def note_deleted(self, stored: Stat) -> None:
        if _is_hard_linked(stored):
            self._names_lost[stored.ino] += 1

    def results(self, entries: list[Any]) -> list[Any]:
        """What importing this batch would return."""
        results = self._preview(entries)
        replaced = [i for i, each in enumerate(results)
                    if each.outcome != _Outcome.CREATED and each.ino is None]
        found = volume_tree.stat_many(
            self._calls, (posixpath.join(self._top, entries[i].path) for i in replaced), False)
        linked = [(i, stored) for i, stored in zip(replaced, found)
                  if isinstance(stored, Stat) and _is_hard_linked(stored)]
        unlimited = [copy.deepcopy(entries[i]) for i, _ in linked]
        for entry in unlimited:
            entry.stat.nlink = _NLINK_UNLIMITED
        for (i, stored), kept in zip(linked, self._preview(unlimited)):
            results[i] = self._predict(entries[i], stored, results[i], kept)
        self._names_lost.update(self._awaiting_content)
        self._awaiting_content.clear()
        return results

    def _predict(self, entry: Any, stored: Stat, replaced: Any, kept: Any) -> Any:
        if entry.link_to is not None:
            if self._kept.get(entry.link_to) == stored.ino:
                return ttypes.FileImportResult(outcome=_Outcome.UNCHANGED)
        elif (kept.ino is not None
              and stored.nlink <= entry.stat.nlink + self._names_lost[stored.ino]):
            self._kept[entry.path] = stored.ino
            return kept
        if replaced.outcome == _Outcome.FAILED:
            self._kept[entry.path] = stored.ino
        elif (entry.link_to is None and stat.S_ISREG(entry.stat.mode) and entry.stat.size
              and entry.content != ttypes.FileImportContent.OMIT):
            self._awaiting_content.append(stored.ino)
        else:
            self._names_lost[stored.ino] += 1
        return replaced


def _is_hard_linked(stored: Stat) -> bool:
    return stored.nlink > 1 and not stored.is_dir()
