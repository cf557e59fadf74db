# SPDX-License-Identifier: Apache-2.0
"""A small directory tree that one client changes.

The tree must be the result of a prefix of the changes that includes every acknowledged one. The
client stops changing a tree after the first error, because a change with an unknown outcome may be
applied at any later time.
"""

import math
from typing import NamedTuple

from outcome import Outcome, Violation, Write, shown

Tree = dict[str, bytes | None]  # content by path; None for a directory


class Change(NamedTuple):
    kind: str  # mkdir, rmdir, create, write, append, truncate, rename or unlink
    path: str
    data: bytes = b''
    offset: int = 0   # of a write; the new size of a truncate
    target: str = ''  # of a rename
    sync: bool = False  # fsync the file before it is closed

    def __str__(self) -> str:
        return f'{self.kind} {self.path} {self.target} ({len(self.data)} bytes at {self.offset})'


def applied(tree: Tree, change: Change) -> Tree:
    kind, path, data, offset = change[:4]
    if kind == 'rename':
        kept = {name: content for name, content in tree.items() if name != change.target}
        return {change.target + name[len(path):] if f'{name}/'.startswith(f'{path}/') else name:
                content for name, content in kept.items()}
    if kind in ('unlink', 'rmdir'):
        return {name: content for name, content in tree.items() if name != path}
    old = tree.get(path) or b''
    head = old[:offset].ljust(offset, b'\0')
    contents = {'mkdir': None, 'create': data, 'append': old + data, 'truncate': head,
                'write': head + data + old[offset + len(data):]}
    return {**tree, path: contents[kind]}


def _is_partly_written(seen: Tree, before: Tree, after: Tree, path: str) -> bool:
    content, old, new = seen.get(path), before.get(path) or b'', after[path] or b''
    if content is None or {**seen, path: new} != after:
        return False
    return len(old) <= len(content) <= len(new) and all(
        byte in choices for byte, *choices in zip(content, old.ljust(len(new), b'\0'), new))


class TreeModel:
    """One caller. `atomic_writes` is false for a mount, where the kernel may split a write."""

    def __init__(self, atomic_writes: bool) -> None:
        self._atomic_writes = atomic_writes
        self._changes: list[tuple[Change, Write]] = []

    def __len__(self) -> int:
        return len(self._changes)

    def begin(self, change: Change, write: Write) -> Write:
        self._changes.append((change, write))
        return write

    def expected(self) -> Tree:
        """The tree after all acknowledged changes."""
        tree: Tree = {}
        for change, write in self._changes:
            if write.outcome is Outcome.DONE:
                tree = applied(tree, change)
        return tree

    def check(self, seen: Tree) -> Violation | None:
        changes = [each for each in self._changes if each[1].outcome is not Outcome.REFUSED]
        trees: list[Tree] = [{}]
        for change, _ in changes:
            trees.append(applied(trees[-1], change))
        required = max((at + 1 for at, (_, write) in enumerate(changes)
                        if write.is_certain_at(math.inf)), default=0)
        if seen in trees[required:]:
            return None
        for at, (change, _) in enumerate(changes[required:], required):
            if (not self._atomic_writes and change.kind in ('create', 'write')
                    and _is_partly_written(seen, trees[at], trees[at + 1], change.path)):
                return None
        return self._violation(seen, trees[required], seen in trees)

    def _violation(self, seen: Tree, expected: Tree, is_earlier: bool) -> Violation:
        last_change, last_write = self._changes[-1] if self._changes else (None, None)
        if (last_change and last_write and last_write.outcome is Outcome.REFUSED
                and seen == applied(expected, last_change)):
            summary = f'a refused {last_change.kind} was applied'
        elif is_earlier:
            summary = 'the last acknowledged changes are lost'
        elif expected.keys() - seen.keys():
            summary = 'a name is missing'
        elif seen.keys() - expected.keys():
            summary = 'a name exists that was removed or never created'
        else:
            summary = 'a file has the wrong content'
        details = [f'{path}: expected {_described(expected, path)}, got {_described(seen, path)}'
                   for path in sorted(seen.keys() | expected.keys())
                   if seen.get(path, 0) != expected.get(path, 0)]
        details += [f'{change}: {write}' for change, write in self._changes[-8:]]
        return Violation(summary, '\n'.join(details))


def _described(tree: Tree, path: str) -> str:
    return 'a directory' if tree.get(path, b'') is None else shown(tree.get(path))
