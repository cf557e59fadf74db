# SPDX-License-Identifier: Apache-2.0
"""Volume.find and Volume.du. The nodes parse the tests and walk the tree, one page per request."""

import collections
import grp
import pwd
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any, NamedTuple

from .errors import InvalidArgument, Unsupported
from .transaction import Text, to_bytes
from .volume_calls import Path, VolumeCalls, encoded
from .volume_stat import NANOS, Stat, stat_of, text
from .wire.files import ttypes

Test = str | bytes | int
Tests = Test | Iterable[Test] | None
XattrTests = str | Iterable[str] | Mapping[str, Text | None] | None

_UID_MAX = (1 << 32) - 1
_DEPTH_MAX = (1 << 31) - 1


class Match(NamedTuple):
    path: str  # bytes that are not UTF-8 come as surrogates, as from os.fsdecode
    stat: Stat | None  # with attributes=True


class Usage(NamedTuple):
    path: str
    size: int  # apparent bytes of the directory and everything below it


class VolumeSearch:
    """The search methods of Volume. Nothing runs on the nodes between two pages, so an iterator
    may be abandoned at any time."""

    _calls: VolumeCalls

    def find(self, path: Path = '/', *, name: Tests = None, type: Tests = None, size: Tests = None,
             mtime: Tests = None, user: str | int | None = None, xattr: XattrTests = None,
             attributes: bool = False, iname: Tests = None, wholename: Tests = None,
             mmin: Tests = None, newer: Path | None = None, perm: Tests = None,
             group: str | int | None = None, empty: bool = False, mindepth: int | None = None,
             maxdepth: int | None = None) -> Iterator[Match]:
        """Everything at or below `path` that passes all tests, a directory before its contents.

        The tests take the arguments of find(1), one or a list: name='*.txt', type='f',
        size=['+1k', '-10M'], mtime='-7', user='ada'. `xattr` is a name, a list of names, or a
        mapping from names to values, where None stands for any value. `wholename` is find's -path.
        `newer` is a path in the volume. A number as `perm` is the mode itself: perm=0o644."""
        further = {
            'inames': _each(iname) or None, 'paths': _each(wholename) or None,
            'mmins': _ascii(mmin) or None, 'perms': _permissions(perm) or None,
            'newer': None if newer is None else self._mtime(newer),
            'gid': _id('group', group, lambda known: grp.getgrnam(known).gr_gid),
            'empty': empty or None, 'min_depth': _depth('mindepth', mindepth),
            'max_depth': _depth('maxdepth', maxdepth)}
        tests = ttypes.FileFilter(
            names=_each(name), types=_ascii(type), sizes=_ascii(size), mtimes=_ascii(mtime),
            uid=_id('user', user, lambda known: pwd.getpwnam(known).pw_uid),
            xattrs=_xattr_tests(xattr), **further)
        request = ttypes.FileFindRequest(path=encoded(path), filter=tests, attributes=attributes)
        first = self._calls.read('file_find', request)
        # A node that knows these tests refuses them until all nodes do.
        if first.filter_version is None and any(each is not None for each in further.values()):
            raise Unsupported('the nodes do not know these tests; upgrade the cluster')
        pages = self._pages('file_find', request, first)
        return (Match(text(match.path), None if match.stat is None else stat_of(match.stat))
                for page in pages for match in page.matches or [])

    def du(self, path: Path = '/', *, max_depth: int | None = None) -> Iterator[Usage]:
        """The size of each directory tree, as `du --apparent-size` has it. `path` comes last, and
        is the only result with max_depth=0. A file with several hard links is counted once."""
        request = ttypes.FileDuRequest(path=encoded(path), max_depth=_depth('max_depth', max_depth))
        return _usage(self._pages('file_du', request, self._calls.read('file_du', request)))

    def _mtime(self, path: Path) -> Any:
        status = self._calls.stat(encoded(path), follow_symlinks=False)
        return ttypes.FileTime(*divmod(status.mtime_ns, NANOS))

    def _pages(self, method: str, request: Any, reply: Any) -> Iterator[Any]:
        yield reply
        while reply.cursor:
            request.cursor = reply.cursor
            reply = self._calls.read(method, request)
            yield reply


def _usage(pages: Iterable[Any]) -> Iterator[Usage]:
    names_left: dict[int, int] = {}  # of hard-linked files that have been counted
    linked_bytes: dict[int, int] = collections.defaultdict(int)  # by directory
    for page in pages:
        for link in page.links or []:
            if link.ino not in names_left:
                linked_bytes[link.directory] += link.size
            left = names_left.pop(link.ino, link.nlink) - 1
            if left > 0:
                names_left[link.ino] = left
        for directory in page.directories or []:
            linked = linked_bytes.pop(directory.ino, 0)
            linked_bytes[directory.parent] += linked
            yield Usage(text(directory.path), directory.bytes + linked)


def _each(tests: Tests) -> list[bytes]:
    if tests is None:
        return []
    if isinstance(tests, (str, bytes)):
        return [encoded(tests)]
    if isinstance(tests, Iterable):
        return [test if isinstance(test, bytes) else encoded(str(test)) for test in tests]
    return [encoded(str(tests))]


def _ascii(tests: Tests) -> list[str]:
    return [test.decode('ascii', 'backslashreplace') for test in _each(tests)]


def _permissions(tests: Tests) -> list[str]:
    if tests is None:
        return []
    every = [tests] if isinstance(tests, (str, bytes, int)) else tests
    return _ascii([f'{each:o}' if isinstance(each, int) else each for each in every])


def _depth(name: str, depth: int | None) -> int | None:
    if depth is not None and not 0 <= depth <= _DEPTH_MAX:
        raise InvalidArgument(f'{name} must be 0 to {_DEPTH_MAX}, not {depth}')
    return depth


def _id(kind: str, given: str | int | None, look_up: Callable[[str], int]) -> int | None:
    """`kind` is 'user' or 'group'."""
    if isinstance(given, str):
        try:
            return look_up(given)
        except (KeyError, ValueError):
            if not (given.isascii() and given.isdigit()):
                raise InvalidArgument(f'invalid {kind} {given[:200]!a}: this machine has no such '
                                      f'{kind}; give a known name or a {kind[0]}id') from None
            given = int(given)
    if given is not None and not 0 <= given <= _UID_MAX:
        raise InvalidArgument(f'invalid {kind} {given}: a {kind[0]}id is 0 to {_UID_MAX}')
    return given


def _xattr_tests(xattr: XattrTests) -> list[Any]:
    if not isinstance(xattr, Mapping):
        return [ttypes.FileXattrTest(name) for name in _each(xattr)]
    return [ttypes.FileXattrTest(encoded(name), None if value is None else to_bytes(value, 'value'))
            for name, value in xattr.items()]
