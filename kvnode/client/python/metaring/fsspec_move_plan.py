# SPDX-License-Identifier: Apache-2.0
"""Turns the arguments of fsspec's `mv` into moves that cannot affect each other.

Paths are compared after their links and dots are resolved. In a plan, no source or destination
equals or contains another one. So the order of the moves does not matter, and no move overwrites a
file that another one reads or writes.
"""

import itertools
import os
from collections.abc import Iterable
from glob import has_magic
from typing import Any, NamedTuple

from .errors import InvalidArgument, TooManyLinks
from .volume import SYMLINKS_MAX
from .volume_calls import encoded
from .volume_errors import about_path

Parts = tuple[str, ...]  # the name of a volume, then those of a path in it
Name = str | os.PathLike[str]


class Move(NamedTuple):
    source: Parts
    destination: Parts
    # Missing parents of the destination are created, even without auto_mkdir.
    creates_parents: bool = False
    # A directory is merged into an existing one, which rename would refuse.
    merges: bool = True


class MovePlanner:
    """One caller, for one call of `mv`. It changes nothing."""

    def __init__(self, fs: Any, recursive: bool) -> None:
        """`fs` is the MetaringFileSystem. Without `recursive`, patterns skip directories."""
        self._fs = fs
        self._recursive = recursive
        self._directories: dict[Parts, Parts] = {}  # each as it is written, and resolved

    def plan(self, sources: Name | Iterable[Name], target: Name | Iterable[Name]) -> list[Move]:
        """NotFound for a missing source; InvalidArgument if moves conflict."""
        if not isinstance(target, (str, os.PathLike)):
            moves = self._pairs(sources, [os.fspath(each) for each in target])
        elif isinstance(sources, (str, os.PathLike)) and not self._is_pattern(sources):
            moves = [self._single(self._source(sources), os.fspath(target))]
        else:
            moves = self._into(sources, self._directory(self._parts(target)))
        for move in moves:
            volume, inside = self._fs.locate('/'.join(move.source))
            if (volume.is_symlink(inside) and volume.is_file(inside)
                    and self._resolve(move.source) == move.destination):
                raise InvalidArgument(f'cannot move {_describe(move)}: the symbolic link would '
                                      'replace its own target')
        return _independent(moves)

    def _single(self, source: Parts, target: str) -> Move:
        destination = self._entry(target)
        if destination != source and (self._fs.isdir(target) or (
                target.endswith('/') and not self._is_directory(source))):
            destination = self._directory(destination) + source[-1:]
        return Move(source, destination, merges=False)

    def _pairs(self, sources: Name | Iterable[Name], targets: list[str]) -> list[Move]:
        found = [source for name in _names(sources) for source in self._expand(name)]
        if len(found) != len(targets):
            raise InvalidArgument(f'mv has {len(found)} sources but {len(targets)} destinations')
        return [self._single(source, target) if target.endswith('/')
                else Move(source, self._entry(target)) for source, target in zip(found, targets)]

    def _into(self, sources: Name | Iterable[Name], directory: Parts) -> list[Move]:
        """The matches of a pattern keep their paths below their common parent, as in `copy`."""
        moves = []
        for name in _names(sources):
            found = self._expand(name)
            if self._is_pattern(name):
                found = [each for each in found if each != directory]
            common = len(os.path.commonprefix([each[:-1] for each in found]))
            moves += [Move(each, directory + each[common:], len(each) > common + 1
                           or self._is_directory(each)) for each in found]
        return moves

    def _expand(self, name: Name) -> list[Parts]:
        if not self._is_pattern(name):
            return [self._source(name)]
        # In newer versions of fsspec, d/** also matches d.
        top = tuple(itertools.takewhile(lambda part: not has_magic(part), self._parts(name)))
        found = [self._entry(each) for each in self._fs.expand_path(os.fspath(name))
                 if self._parts(each) != top]
        return [each for each in found if self._recursive or not self._is_directory(each)]

    def _is_pattern(self, name: Name) -> bool:
        return has_magic(os.fspath(name)) and not self._fs.lexists(name)

    def _is_directory(self, parts: Parts) -> bool:
        volume, inside = self._fs.locate('/'.join(parts))
        return bool(volume.lstat(inside).is_dir())

    def _parts(self, name: Name) -> Parts:
        volume, inside = self._fs.locate(name)
        return (volume.name, *filter(None, inside.split('/')))

    def _source(self, name: Name) -> Parts:
        volume, inside = self._fs.locate(name)
        volume.lstat(inside)
        if os.path.basename(inside) in ('.', '..'):
            raise InvalidArgument(f'cannot move {name!r}: its last component is "." or ".."')
        return self._entry(name)

    def _entry(self, name: Name) -> Parts:
        """Does not follow a link in the last component."""
        parts = self._parts(name)
        if len(parts) == 1 or parts[-1] in ('.', '..'):
            return self._directory(parts)
        return self._directory(parts[:-1]) + parts[-1:]

    def _directory(self, parts: Parts) -> Parts:
        if parts not in self._directories:
            self._directories[parts] = self._resolve(parts)
        return self._directories[parts]

    def _resolve(self, parts: Parts) -> Parts:
        """As os.path.realpath: components that do not exist stay as they are."""
        volume, _ = self._fs.locate(parts[0])
        done: list[str] = []
        pending, links = list(parts[:0:-1]), 0
        while pending:
            name = pending.pop()
            path = '/' + '/'.join([*done, name])
            if name in ('', '.'):
                continue
            if name == '..':
                volume.stat(path)  # raises unless it follows a directory
                del done[-1:]
            elif not volume.is_symlink(path):
                done.append(name)
            elif (links := links + 1) > SYMLINKS_MAX:
                raise about_path(TooManyLinks('too many levels of symbolic links'), encoded(path))
            else:
                target = volume.readlink(path)
                done = [] if target.startswith('/') else done
                pending += reversed(target.split('/'))
        return (parts[0], *done)


def _names(given: Name | Iterable[Name]) -> Iterable[Name]:
    return [given] if isinstance(given, (str, os.PathLike)) else given


def _contains(outer: Parts, inner: Parts) -> bool:
    return inner[:len(outer)] == outer


def _independent(moves: list[Move]) -> list[Move]:
    """Drops moves that change nothing, or that the move of a parent includes. InvalidArgument."""
    kept: list[Move] = []
    for move in sorted(moves):
        if not (kept and _contains(kept[-1].source, move.source) and move.destination
                == kept[-1].destination + move.source[len(kept[-1].source):]):
            kept.append(move)
    # In this order, the paths below a directory follow it directly.
    paths = sorted((path, move) for move in kept for path in {move.source, move.destination})
    for (outer, first), (inner, second) in itertools.pairwise(paths):
        if _contains(outer, inner):
            raise InvalidArgument(
                f'cannot move {_describe(first)}: one contains the other' if first == second else
                f'cannot move both {_describe(first)} and {_describe(second)}: the paths overlap')
    return [move for move in kept if move.source != move.destination]


def _describe(move: Move) -> str:
    return f'{"/".join(move.source)!r} to {"/".join(move.destination)!r}'
