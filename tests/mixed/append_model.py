# SPDX-License-Identifier: Apache-2.0
"""A file to which several clients append lines. Every line is different.

A read must show each acknowledged line once, whole, and after all lines that were acknowledged
before it was appended. Lines never move.
"""

import math
import threading

from outcome import Span, Violation, Write, shown


class AppendModel:
    """Thread-safe."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._writes: dict[bytes | None, Write] = {}
        self._seen: list[bytes] = []  # the longest correct read so far
        self._seen_at = -math.inf     # when it returned
        self._is_abandoned = False

    def has_room(self, lines_max: int) -> bool:
        return len(self._writes) < lines_max and not self._is_abandoned

    def abandon(self) -> None:
        """After a finding, which would otherwise be repeated by every read."""
        self._is_abandoned = True

    def begin(self, write: Write) -> Write:
        with self._lock:
            self._writes[write.value] = write
        return write

    def check(self, content: bytes, read: Span) -> Violation | None:
        if self._is_abandoned:
            return None
        lines = content.splitlines(keepends=True)
        with self._lock:
            if lines and self._is_being_appended(lines[-1], read):
                lines.pop()
            violation = (self._check_lines(lines, read) or self._check_complete(lines, read)
                         or self._check_order(lines) or self._check_unmoved(lines, read))
            if violation is None and len(lines) > len(self._seen):
                self._seen, self._seen_at = lines, read.end
            return violation

    def _is_being_appended(self, tail: bytes, read: Span) -> bool:
        """A read is not atomic, so it can end inside a line that is appended meanwhile."""
        return not tail.endswith(b'\n') and any(
            line and line.startswith(tail) and write.end >= read.call
            for line, write in self._writes.items())

    def _check_lines(self, lines: list[bytes], read: Span) -> Violation | None:
        met = set()
        for number, line in enumerate(lines):
            write = self._writes.get(line)
            if write is None:
                what = 'NUL bytes' if b'\0' in line else 'a line that nobody appended'
                return Violation(f'read {what}', f'line {number} of {len(lines)}: {shown(line)}')
            if not write.is_possible_at(read.end):
                return Violation('read the line of a refused append', str(write))
            if line in met:
                return Violation('a line is stored twice', str(write))
            met.add(line)
        return None

    def _check_complete(self, lines: list[bytes], read: Span) -> Violation | None:
        present = set(lines)
        missing = [write for line, write in self._writes.items()
                   if line not in present and write.is_certain_at(read.call)]
        if not missing:
            return None
        return Violation('an acknowledged line is missing', '\n'.join(
            [f'read {len(lines)} lines {read.call:.3f}..{read.end:.3f}', *map(str, missing[:5])]))

    def _check_order(self, lines: list[bytes]) -> Violation | None:
        latest = None  # of the lines so far, the one whose append began last
        for write in (self._writes[line] for line in lines):
            if latest is not None and write.is_certain_at(latest.call):
                return Violation('lines are out of order', f'{latest}\nis before {write}')
            if latest is None or write.call > latest.call:
                latest = write
        return None

    def _check_unmoved(self, lines: list[bytes], read: Span) -> Violation | None:
        shrunk = len(lines) < len(self._seen) and self._seen_at < read.call
        if shrunk or any(old != new for old, new in zip(self._seen, lines)):
            return Violation('a line that was read before has moved or vanished',
                             f'{len(self._seen)} lines before, {len(lines)} now')
        return None
