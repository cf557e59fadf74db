# SPDX-License-Identifier: Apache-2.0
"""The parts of `copy`, `get` and `put` that cannot be left to fsspec.

Depending on its version, fsspec reorders one of two lists, drops the end of the longer one, or
copies a listed directory without its content. It also takes the name 'a[1]' for a pattern, skips a
named dangling link, lets two sources overwrite each other, and leaves a partial download, which
its caches then serve as whole.
"""

import contextlib
import errno
import os
import posixpath
import shutil
import stat
import tempfile
from collections.abc import Callable, Iterable, Iterator
from glob import has_magic
from typing import IO, Any

from fsspec.callbacks import Callback

from .errors import InvalidArgument
from .fsspec_move import COPY_BYTES, temporary_beside

Pairs = dict[tuple[str, str], bool]  # a source and its target: whether the caller has named it


class Targets:
    """The paths that one call writes on the filesystem `fs`."""

    def __init__(self, fs: Any, destinations: Any, recursive: bool,
                 is_link: Callable[[str], bool]) -> None:
        self._fs = fs
        self._is_link = is_link
        self._sources: dict[str, str] = {}
        # The caller's own paths, and those below them that are no links.
        self._safe = _stripped(fs, destinations) if recursive else set()

    def refuse_links(self, target: str) -> None:
        """An earlier recursive copy may have left a link that leads out of the destination."""
        path, below = self._fs._strip_protocol(target).rstrip('/'), []
        while path not in self._safe:
            if not path:
                return
            below.append(path)
            path = path.rpartition('/')[0]
        for each in reversed(below):
            if self._is_link(each):
                raise InvalidArgument(f'a recursive copy does not write through the link {each!r}; '
                                      'remove the link, or name it as the destination')
        self._safe.update(below[1:])

    def claim(self, source: str, target: str, is_link: bool = False) -> None:
        """For anything but a directory."""
        self.refuse_links(posixpath.dirname(target) if is_link else target)
        first = self._sources.setdefault(target, source)
        if first != source:
            raise InvalidArgument(f'{source!r} would overwrite {target!r}, the copy of {first!r}')


def _stripped(fs: Any, paths: Any) -> set[str]:
    named = [paths] if isinstance(paths, (str, os.PathLike)) else paths
    return {fs._strip_protocol(each).rstrip('/') for each in named
            if isinstance(each, (str, os.PathLike))}


def named_paths(fs: Any, sources: Any) -> set[str]:
    """Links to directories are followed only if they are among these. fsspec enters a link that a
    pattern matches, so the files below it would be written through a copy of that link."""
    paths = _stripped(fs, sources)
    patterns = (path for path in paths if has_magic(path) and not fs.exists(path))
    return paths | {match for pattern in patterns for match in fs.glob(pattern)}


def require_sources(fs: Any, sources: Any) -> None:
    """A recursive copy of fsspec skips a missing source if another one exists."""
    for path in sorted(_stripped(fs, sources)):
        if path and not has_magic(path) and not fs.lexists(path):
            raise FileNotFoundError(errno.ENOENT, os.strerror(errno.ENOENT), path)


def require_readable(tops: Iterable[str], maxdepth: int | None) -> None:
    """fsspec takes a local directory that it cannot read for an empty one."""
    directories = [(top, 1) for top in tops if os.path.isdir(top)]
    while directories:
        directory, depth = directories.pop()
        with os.scandir(directory) as entries:
            for entry in entries:
                if stat.S_ISDIR(entry.stat(follow_symlinks=False).st_mode) and depth != maxdepth:
                    directories.append((entry.path, depth + 1))


def exact_pairs(source_fs: Any, sources: Any, target_fs: Any, targets: Any, recursive: bool,
                maxdepth: int | None) -> Pairs | None:
    """Each source with its target, in the caller's order. None if fsspec can expand the paths."""
    names = [os.fspath(each) for each in
             ([sources] if isinstance(sources, (str, os.PathLike)) else sources)]
    if isinstance(sources, list) and isinstance(targets, list):
        if len(sources) != len(targets):
            raise InvalidArgument(f'{len(sources)} sources cannot have {len(targets)} destinations')
        tops = list(zip(names, targets))
    elif isinstance(targets, (str, os.PathLike)) and any(
            source_fs.lexists(name) and (has_magic(name) or not source_fs.exists(name))
            for name in names if recursive or has_magic(name)):
        target = os.path.expanduser(targets)
        is_into = isinstance(sources, list) or target.endswith('/') or target_fs.isdir(target)
        tops = [(each, posixpath.join(target, posixpath.basename(each)) if is_into else target)
                for name in names
                for each in ([name] if source_fs.lexists(name) else source_fs.expand_path(name))]
    else:
        return None
    pairs: Pairs = {}
    for source, target in tops:
        source = source_fs._strip_protocol(source)
        pairs[source, target] = True
        if recursive and source_fs.isdir(source):
            for each in source_fs.find(source, maxdepth=maxdepth, withdirs=True):
                if each != source:
                    below = posixpath.join(target, posixpath.relpath(each, source))
                    pairs.setdefault((each, below), False)
    return pairs


def copy_pairs(copy_file: Callable[..., None], pairs: Pairs, callback: Any = None,
               maxdepth: int | None = None, **options: Any) -> None:
    """`maxdepth` is ignored, because `exact_pairs` has applied it."""
    callback = Callback.as_callback(callback)
    callback.set_size(len(pairs))
    for source, target in callback.wrap(pairs):
        if options['followed'] is not None:
            options['followed'] = {source} if pairs[source, target] else set()
        if hasattr(Callback, 'branched'):
            with callback.branched(source, target) as child:
                copy_file(source, target, callback=child, **options)
        else:
            callback.branch(source, target, options)
            copy_file(source, target, **options)


def link_locally(link: str, path: str) -> None:
    """Replaces an existing link, but no file."""
    os.makedirs(os.path.dirname(path) or '.', exist_ok=True)
    if os.path.islink(path):
        os.unlink(path)
    os.symlink(link, path)


@contextlib.contextmanager
def download_to(path: str) -> Iterator[IO[bytes]]:
    """The local path changes only if the block succeeds. An existing file keeps its inode, because
    the caller may have it open."""
    directory = os.path.dirname(path) or '.'
    if os.path.exists(path) and not os.path.isfile(path):  # a device or a pipe
        with open(path, 'wb') as file:
            yield file
    elif os.path.lexists(path):
        is_beside = os.access(directory, os.W_OK) and not os.path.islink(path)
        with tempfile.TemporaryFile(dir=directory if is_beside else None) as whole:
            yield whole
            whole.seek(0)
            with open(path, 'wb') as file:
                shutil.copyfileobj(whole, file, COPY_BYTES)
    else:
        os.makedirs(directory, exist_ok=True)
        temporary = temporary_beside(path)
        try:
            with open(temporary, 'xb') as file:
                yield file
            os.replace(temporary, path)
        finally:
            with contextlib.suppress(FileNotFoundError):
                os.unlink(temporary)
