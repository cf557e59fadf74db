# SPDX-License-Identifier: Apache-2.0
"""The history of one key of a strong keyspace, which one client writes.

The history must be the newest versions of the acknowledged writes, in their order. Each write with
an unknown outcome may appear once, anywhere among them.
"""

from typing import NamedTuple

from outcome import Violation


class Entry(NamedTuple):
    value: bytes | None  # None: a deletion
    version: int | None  # None: the write did not return it


class VersionModel:
    """One caller. Refused writes, and deletions of a missing key, are not noted."""

    def __init__(self, keep_versions: int) -> None:
        self._keep_versions = keep_versions
        self._certain: list[Entry] = []  # oldest first
        self._unknown: list[bytes | None] = []

    def note_done(self, entry: Entry) -> None:
        self._certain = [*self._certain, entry][-self._keep_versions:]

    def note_unknown(self, value: bytes | None) -> None:
        self._unknown.append(value)

    def check(self, history: list[Entry]) -> Violation | None:
        """`history` is newest first. The model continues from it, also after a violation."""
        details = f'got {history}\nexpected {self._certain[::-1]}\nunknown {self._unknown[-5:]}'
        summary = self._compare(history)
        self._certain = history[::-1]
        return Violation(summary, details) if summary else None

    def _compare(self, history: list[Entry]) -> str:
        versions = [entry.version or 0 for entry in history]
        if any(newer <= older for newer, older in zip(versions, versions[1:])):
            return 'the versions of a history do not decrease'
        if len(history) > self._keep_versions:
            return 'a history has more versions than the keyspace keeps'
        certain = list(self._certain)
        for entry in history:
            if certain and certain[-1] in (entry, Entry(entry.value, None)):
                certain.pop()
            elif entry.value in self._unknown:
                self._unknown.remove(entry.value)
            elif any(each.value == entry.value for each in certain):
                return 'a history skips, reorders or renumbers acknowledged versions'
            else:
                return 'a history has a version that was refused, repeated or never written'
        if certain and len(history) < self._keep_versions:
            return 'a history lacks its oldest versions'
        return ''
