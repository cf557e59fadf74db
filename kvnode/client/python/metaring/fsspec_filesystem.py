# SPDX-License-Identifier: Apache-2.0
"""The fsspec filesystem `metaring://VOLUME/path`.

    with fsspec.open('metaring://home/notes.txt', 'w', config='kvctl.toml') as file:
        file.write('hello')

The storage options are the arguments of metaring.Client. The package's entry point registers the
protocol; importing this module does so too.
"""

import datetime
import functools
import os
import posixpath
import shutil
import stat
from collections.abc import Callable, Container, Iterable, Iterator
from glob import has_magic
from typing import Any, TypeVar, cast

import fsspec
from fsspec.core import get_compression
from fsspec.implementations.local import LocalFileSystem
from fsspec.spec import AbstractFileSystem, make_instance

from .admin import ReadMode
from .client import Client
from .errors import Error, InvalidArgument, IsDirectory, NotDirectory, NotFound, Stale, TooManyLinks
from .fsspec_copy import (Targets, copy_pairs, download_to, exact_pairs, link_locally, named_paths,
                          require_readable, require_sources)
from .fsspec_file import MetaringFile
from .fsspec_mapper import register_mapper
from .fsspec_move import Mover
from .fsspec_move_plan import MovePlanner, Name
from .fsspec_snapshot import FreshSnapshots, SnapshotVolumes
from .fsspec_transaction import MetaringTransaction
from .volume import Volume
from .volume_calls import READ_BYTES_MAX, WRITE_BYTES_MAX, encoded
from .volume_errors import about_path
from .volume_file import NO_FILE
from .volume_stat import NANOS, Stat

# A walk can reach an existing directory whose path is too long.
_NO_DIRECTORY = (NotFound, NotDirectory, TooManyLinks)
_LOCAL = LocalFileSystem()
_Method = TypeVar('_Method', bound=Callable[..., None])


def _linearizable(method: _Method) -> _Method:
    """For an update that depends on reads, including those of the base class."""
    @functools.wraps(method)
    def on_view(self: 'MetaringFileSystem', *arguments: Any, **options: Any) -> None:
        method(self.linearizable(), *arguments, **options)
    return cast(_Method, on_view)


class MetaringFileSystem(AbstractFileSystem, metaclass=FreshSnapshots):  # type: ignore[misc]
    """Paths are VOLUME/path. Nothing is cached between calls, except in open files."""

    protocol = 'metaring'
    root_marker = ''
    snapshot_volumes: SnapshotVolumes | None = None  # None: it reads the live volumes
    _allows_stale_reads = True
    _transaction: MetaringTransaction | None

    def __init__(self, auto_mkdir: bool = False, client: Client | None = None, *,
                 snapshot: str | None = None, **options: Any) -> None:
        """`auto_mkdir` creates missing parents for new files. Without `client`, one is created from
        the other options. With `snapshot`, it reads each volume at the snapshot of that name."""
        super().__init__(**options)
        for name in ('use_listings_cache', 'listings_expiry_time', 'max_paths'):
            options.pop(name, None)
        if snapshot is not None:
            self.snapshot_volumes = SnapshotVolumes(snapshot)
        self.auto_mkdir = auto_mkdir
        self.client = client or Client(**options)
        self._was_given_client = client is not None

    def __reduce__(self) -> Any:
        """A given client is pickled as its options, so that fsspec's instance cache finds the
        filesystem again in the receiving process."""
        state = self.snapshot_volumes and {'snapshot_volumes': self.snapshot_volumes}
        if not self._was_given_client:
            return *super().__reduce__(), state
        options = self.client.connection_options() | {'auto_mkdir': self.auto_mkdir}
        if self.snapshot_volumes is not None:
            options['snapshot'] = self.snapshot_volumes.snapshot
        return make_instance, (type(self), (), options), state

    def locate(self, path: str) -> tuple[Volume, str]:
        """The volume that a path names, and the path inside it."""
        name, _, rest = self._strip_protocol(path).lstrip('/').partition('/')
        if not name:
            raise InvalidArgument(f'{path!r} names no volume; use metaring://VOLUME/path')
        if self.snapshot_volumes is not None:
            return self.snapshot_volumes.volume(self.client, name), '/' + rest
        volume = self.client.volume(name)
        return volume if self._allows_stale_reads else volume.linearizable(), '/' + rest

    def linearizable(self) -> 'MetaringFileSystem':
        """Internal: as Volume.linearizable. It shares the current transaction, so use it for one
        call only."""
        if not self._allows_stale_reads or self.client.read_mode != ReadMode.STALE:
            return self
        view: MetaringFileSystem = object.__new__(type(self))
        view.__dict__.update(vars(self), _allows_stale_reads=False, _transaction=self.transaction)
        return view

    @property
    def transaction(self) -> MetaringTransaction:
        """Older versions of fsspec have no `transaction_type`."""
        if self._transaction is None:
            self._transaction = MetaringTransaction(self)
        return self._transaction

    def start_transaction(self) -> MetaringTransaction:
        self.transaction.start()
        return self.transaction

    def info(self, path: str, **_: Any) -> dict[str, Any]:
        volume, inside = self.locate(path)
        return _details(self._strip_protocol(path), volume.lstat(inside), volume, inside,
                        is_listed=False)

    def exists(self, path: str, **_: Any) -> bool:
        """Raises when the cluster cannot tell. The base class would return False."""
        volume, inside = self.locate(path)
        return volume.exists(inside)

    def isfile(self, path: str) -> bool:
        return self._type(path) == 'file'

    def isdir(self, path: str) -> bool:
        return self._type(path) == 'directory'

    def _type(self, path: str) -> str | None:
        """Raises when the cluster cannot tell, as `exists` does."""
        try:
            return self.info(path)['type'] if self._strip_protocol(path) else None
        except NO_FILE:
            return None

    def ls(self, path: str, detail: bool = True, **_: Any) -> list[Any]:
        path = self._strip_protocol(path)
        volume, inside = self.locate(path)
        try:
            entries = volume.list(inside, attributes=detail)
        except NotDirectory:
            details = self.info(path)
            return [details if detail else path]
        if not detail:
            return sorted(f'{path}/{entry.name}' for entry in entries)
        found = (_details(f'{path}/{entry.name}', entry.stat, volume, f'{inside}/{entry.name}',
                          is_listed=True)
                 for entry in entries if entry.stat is not None)
        return sorted(found, key=lambda each: str(each['name']))

    def walk(self, path: str, maxdepth: int | None = None, topdown: bool = True,
             on_error: Any = 'omit', detail: bool = False, **_: Any) -> Iterator[Any]:
        """Omits only missing directories. The base class omits a directory after any OSError, such
        as a missing grant, and older versions offer no way to see that error."""
        if maxdepth is not None and maxdepth < 1:
            raise ValueError('maxdepth must be at least 1')
        path = self._strip_protocol(path)
        try:
            listing = self.ls(path)
        except OSError as error:
            if callable(on_error):
                on_error(error)
            elif on_error == 'raise' or not isinstance(error, _NO_DIRECTORY):
                raise
            return
        directories: dict[str, Any] = {}
        files: dict[str, Any] = {}
        for each in listing:
            name = each['name'][len(path) + 1:]  # empty if `path` is a file
            (directories if name and each['type'] == 'directory' else files)[name] = each
        step: Any = (path, directories, files) if detail else (path, [*directories], [*files])
        if topdown:
            yield step
        for name in step[1] if maxdepth != 1 else ():
            yield from self.walk(f'{path}/{name}', maxdepth and maxdepth - 1, topdown, on_error,
                                 detail)
        if not topdown:
            yield step

    def expand_path(self, path: Any, recursive: bool = False, maxdepth: int | None = None,
                    **options: Any) -> list[str]:
        """An existing name is never a pattern, and a pattern that ends in a slash matches only
        directories."""
        found: set[str] = set()
        others = []
        for name in map(os.fspath, [path] if isinstance(path, (str, os.PathLike)) else path):
            if self._is_odd_name(name):
                tops = [self._strip_protocol(name)]
            elif has_magic(name) and name.endswith('/'):
                tops = [each for each in self.glob(name.rstrip('/')) if self.isdir(each)]
            else:
                others.append(name)
                continue
            found.update(tops)
            for top in tops if recursive else ():
                found.update(self.find(top, maxdepth=maxdepth, withdirs=True))
        if others:
            found.update(super().expand_path(others, recursive, maxdepth, **options))
        if not found:
            raise FileNotFoundError(path)
        return sorted(found)

    def _is_odd_name(self, name: str) -> bool:
        """Whether it exists, although it looks like a pattern."""
        return has_magic(name) and self.lexists(name)

    def modified(self, path: str) -> datetime.datetime:
        return datetime.datetime.fromtimestamp(self.info(path)['mtime'], datetime.timezone.utc)

    def mkdir(self, path: str, create_parents: bool = True, **_: Any) -> None:
        volume, inside = self.locate(path)
        volume.mkdir(inside, parents=create_parents)

    def makedirs(self, path: str, exist_ok: bool = False) -> None:
        volume, inside = self.locate(path)
        volume.makedirs(inside, exist_ok=exist_ok)

    def rmdir(self, path: str) -> None:
        volume, inside = self.locate(path)
        volume.rmdir(inside)

    def rm_file(self, path: str) -> None:
        volume, inside = self.locate(path)
        volume.unlink(inside)

    @_linearizable
    def rm(self, path: str | list[str], recursive: bool = False,
           maxdepth: int | None = None) -> None:
        """Never follows symbolic links."""
        if maxdepth is not None:
            raise InvalidArgument('rm does not support maxdepth')
        for each in reversed(self.expand_path(path)):
            volume, inside = self.locate(each)
            if not recursive or not volume.lstat(inside).is_dir():
                volume.unlink(inside)
            elif inside != '/':
                volume.rmtree(inside)
            else:
                self.empty_directory(each)

    @_linearizable
    def empty_directory(self, path: str) -> None:
        volume, inside = self.locate(path)
        for entry in volume.list(inside):
            below = posixpath.join(inside, entry.name)
            if entry.type == stat.S_IFDIR:
                volume.rmtree(below, missing_ok=True)
            else:
                volume.unlink(below, missing_ok=True)

    @_linearizable
    def mv(self, path1: Name | Iterable[Name], path2: Name | Iterable[Name],
           recursive: bool = False, maxdepth: int | None = None, **_: Any) -> None:
        """Within a volume each source is renamed. As with mv(1), an existing directory as the
        destination receives the sources. InvalidArgument, before anything is moved, if one move
        would overwrite the source or the result of another."""
        if maxdepth is not None:
            raise InvalidArgument('mv does not support maxdepth')
        movers: dict[tuple[str, str], Mover] = {}
        for move in MovePlanner(self, recursive).plan(path1, path2):
            source, old = self.locate('/'.join(move.source))
            destination, new = self.locate('/'.join(move.destination))
            if self.auto_mkdir or move.creates_parents:
                destination.makedirs(posixpath.dirname(new), exist_ok=True)
            mover = movers.setdefault((source.name, destination.name), Mover(source, destination))
            mover.move(old, new, move.merges)

    def lexists(self, path: str, **_: Any) -> bool:
        volume, inside = self.locate(path)
        return volume.exists(inside, follow_symlinks=False)

    @_linearizable
    def copy(self, path1: Any, path2: Any, recursive: bool = False, *arguments: Any,
             on_error: str | None = None, **options: Any) -> None:
        """A link to a directory is followed if it is one of the sources. Below them it is copied
        as a link. `on_error` covers only missing sources; the base class would also ignore that
        the destination's directory is missing."""
        if arguments and isinstance(arguments[-1], str):  # its position depends on the version
            arguments, on_error = arguments[:-1], arguments[-1]
        if arguments and arguments[0] is not None:
            options['maxdepth'] = arguments[0]
        options.update(followed=named_paths(self, path1),
                       targets=Targets(self, path2, recursive, self._is_link),
                       missing_ok=recursive if on_error is None else on_error != 'raise')
        if recursive and not options['missing_ok']:
            require_sources(self, path1)
        pairs = exact_pairs(self, path1, self, path2, recursive, options.get('maxdepth'))
        if pairs is None:
            super().copy(path1, path2, recursive, on_error='raise', **options)
        else:
            copy_pairs(self.cp_file, pairs, **options)

    def get(self, rpath: Any, lpath: Any, recursive: bool = False, *arguments: Any,
            **options: Any) -> None:
        options.update(zip(('callback', 'maxdepth'), arguments),
                       targets=Targets(_LOCAL, lpath, recursive, os.path.islink),
                       followed=named_paths(self, rpath) if recursive else None)
        if recursive:
            require_sources(self, rpath)
        if isinstance(lpath, os.PathLike):
            lpath = os.fspath(lpath)
        pairs = exact_pairs(self, rpath, _LOCAL, lpath, recursive, options.get('maxdepth'))
        if pairs is None:
            super().get(rpath, lpath, recursive, **options)
        else:
            copy_pairs(self.get_file, pairs, **options)

    @_linearizable
    def put(self, lpath: Any, rpath: Any, recursive: bool = False, *arguments: Any,
            **options: Any) -> None:
        options.update(zip(('callback', 'maxdepth'), arguments),
                       targets=Targets(self, rpath, recursive, self._is_link),
                       followed=named_paths(_LOCAL, lpath) if recursive else None)
        if recursive:
            require_sources(_LOCAL, lpath)
            require_readable(options['followed'], options.get('maxdepth'))
        pairs = exact_pairs(_LOCAL, lpath, self, rpath, recursive, options.get('maxdepth'))
        if pairs is None and isinstance(rpath, str) and rpath.endswith('/'):
            # Older versions of fsspec would give a single file the directory's name.
            first, *others = _LOCAL.expand_path(list(named_paths(_LOCAL, lpath)))
            if not others and os.path.isfile(first):
                pairs = {(first, rpath + os.path.basename(first)): True}
        if pairs is None:
            super().put(lpath, rpath, recursive, **options)
        else:
            copy_pairs(self.put_file, pairs, **options)

    def get_file(self, rpath: str, lpath: Any = None, *arguments: Any,
                 targets: Targets | None = None, followed: Container[str] | None = None,
                 **options: Any) -> None:
        """A failed read leaves the local path as it was."""
        options.update(zip(('callback', 'outfile'), arguments))
        outfile = options.pop('outfile', None)
        if hasattr(lpath, 'write') or outfile is not None:
            self._download(rpath, lpath if hasattr(lpath, 'write') else outfile, **options)
            return
        link = None if followed is None else self._link_to_copy(rpath, followed)
        if not link and self.isdir(rpath):
            if targets:
                targets.refuse_links(os.fspath(lpath))
            os.makedirs(lpath, exist_ok=True)
            return
        if targets:
            targets.claim(rpath, os.fspath(lpath), bool(link))
        if link:
            link_locally(link, os.fspath(lpath))
            return
        with download_to(os.fspath(lpath)) as file:
            self._download(rpath, file, **options)

    def _download(self, rpath: str, file: Any, callback: Any = None, **options: Any) -> None:
        """The get_file of newer versions of fsspec fails without a local path."""
        progress = callback or fsspec.Callback()
        with self.open(rpath, 'rb', **options) as source:
            progress.set_size(source.size)
            while data := source.read(self.blocksize):
                file.write(data)
                progress.relative_update(len(data))

    @_linearizable
    def put_file(self, lpath: str, rpath: str, *arguments: Any, targets: Targets | None = None,
                 followed: Container[str] | None = None, **options: Any) -> None:
        """With mode 'create', only one of several concurrent callers succeeds."""
        is_link = (followed is not None and os.path.islink(lpath) and not os.path.isfile(lpath)
                   and (lpath not in followed or not os.path.exists(lpath)))
        if targets and (is_link or not os.path.isdir(lpath)):
            targets.claim(lpath, rpath, is_link)
        elif targets:
            targets.refuse_links(rpath)
        if is_link:
            self.makedirs(self._parent(rpath), exist_ok=True)
            self._link(os.readlink(lpath), rpath)
            return
        exclusive = options.pop('mode', None) == 'create'
        super().put_file(lpath, rpath, *arguments, exclusive=exclusive, **options)

    @_linearizable
    def cp_file(self, path1: str, path2: str, followed: Container[str] = (),
                missing_ok: bool = False, targets: Targets | None = None, **_: Any) -> None:
        """Does not wait for a transaction, because `rm` of the source would not either."""
        source, old = self.locate(path1)
        destination, new = self.locate(path2)
        try:
            status = source.lstat(old)
        except NotFound:
            if missing_ok:
                return
            raise
        if status.is_dir() or (self._strip_protocol(path1) in followed and source.is_dir(old)):
            if targets:
                targets.refuse_links(path2)
            destination.makedirs(new, exist_ok=True)
            return
        is_link = status.is_symlink() and not source.is_file(old)
        if targets:
            targets.claim(path1, path2, is_link)
        if is_link:
            self.prepare_parent(path2)
            self._link(status.symlink_target, path2)
            return
        if (source.name == destination.name and source.exists(new)
                and source.stat(new).ino == source.stat(old).ino):
            raise InvalidArgument(f'{path1!r} and {path2!r} are the same file')
        with source.open(old, 'rb', buffering=0) as reader:
            # A source that cannot be read must not empty the destination.
            first = reader.read(READ_BYTES_MAX)
            with self._open(self._strip_protocol(path2), 'wb') as writer:
                writer.write(first)
                if len(first) == READ_BYTES_MAX:
                    shutil.copyfileobj(reader, writer, READ_BYTES_MAX)

    def _is_link(self, path: str) -> bool:
        volume, inside = self.locate(path)
        return volume.is_symlink(inside)

    def _link_to_copy(self, path: str, followed: Container[str]) -> str | None:
        """The target of a link that is copied as a link."""
        volume, inside = self.locate(path)
        link = volume.lstat(inside).symlink_target
        if not link or volume.is_file(inside):
            return None
        return None if self._strip_protocol(path) in followed and volume.is_dir(inside) else link

    def _link(self, link: str, path: str) -> None:
        """Replaces an existing link, but no file."""
        volume, inside = self.locate(path)
        if volume.is_symlink(inside):
            if volume.readlink(inside) == link:
                return
            volume.unlink(inside)
        volume.symlink(link, inside)

    def cat(self, path: str | list[str], recursive: bool = False, on_error: str = 'raise',
            **options: Any) -> Any:
        """`on_error` covers only paths that are missing or are directories."""
        paths = self.expand_path(path, recursive=recursive, maxdepth=options.pop('maxdepth', None))
        if not isinstance(path, list) and paths == [self._strip_protocol(path)]:
            return self.cat_file(paths[0], **options)
        found: dict[str, bytes | Error] = {}
        for each in paths:
            try:
                found[each] = self.cat_file(each, **options)
            except (*NO_FILE, IsDirectory) as error:
                if on_error == 'raise':
                    raise
                if on_error == 'return':
                    found[each] = error
        return found

    def cat_ranges(self, paths: list[str], starts: Any, ends: Any, max_gap: int | None = None,
                   on_error: str = 'return', **_: Any) -> list[bytes | Error]:
        """`on_error` covers the same errors as in `cat`."""
        if max_gap is not None:
            raise NotImplementedError('cat_ranges does not support max_gap')
        if not isinstance(paths, list):
            raise TypeError('paths must be a list')
        starts, ends = (each if isinstance(each, list) else [each] * len(paths)
                        for each in (starts, ends))
        found: list[bytes | Error] = []
        for path, start, end in zip(paths, starts, ends, strict=True):
            try:
                found.append(self.cat_file(path, start, end))
            except (*NO_FILE, IsDirectory) as error:
                if on_error != 'return':
                    raise
                found.append(error)
        return found

    def pipe_file(self, path: str, value: bytes, mode: str = 'overwrite', **options: Any) -> None:
        """With mode 'create', only one of several concurrent callers succeeds."""
        if mode != 'create' and not self._intrans and not options:
            # An open would empty the file first, and readers would see that.
            volume, inside = self.locate(path)
            self.prepare_parent(path)
            volume.write_bytes(inside, value)
            return
        with self.open(path, 'xb' if mode == 'create' else 'wb', **options) as file:
            file.write(value)

    def cat_file(self, path: str, start: int | None = None, end: int | None = None,
                 **_: Any) -> bytes:
        volume, inside = self.locate(path)
        if (start or 0) < 0 or (end or 0) < 0:
            status = volume.stat(inside)
            if status.size <= WRITE_BYTES_MAX:  # an atomic replacement may change the size
                data = volume.read_bytes(inside)[start:end]
            else:
                data = self.cat_file(path, *slice(start, end).indices(status.size)[:2])
            if volume.stat(inside).ino != status.ino:
                raise about_path(Stale('the file was replaced during the read'), encoded(inside))
            return data
        start = start or 0
        return volume.read_bytes(inside, start, None if end is None else max(end - start, 0))

    def touch(self, path: str, truncate: bool = True, **_: Any) -> None:
        if truncate:
            self.pipe_file(path, b'')
            return
        volume, inside = self.locate(path)
        self.prepare_parent(path)
        volume.touch(inside)

    def prepare_parent(self, path: str) -> None:
        if self.auto_mkdir:
            self.makedirs(self._parent(path), exist_ok=True)

    def open(self, path: str, mode: str = 'rb', block_size: int | None = None,
             cache_options: Any = None, compression: str | None = None, **options: Any) -> Any:
        """As in the base class, whose compressors do not close their file, and whose transactions
        do not close compressors or text files."""
        if 'r' in mode:
            return super().open(path, mode, block_size, cache_options, compression, **options)
        compression = get_compression(self._strip_protocol(path), compression)
        text_options = None
        if 'b' not in mode:
            mode = mode.replace('t', '') + 'b'
            text_options = {name: options.pop(name, None)
                            for name in ('encoding', 'errors', 'newline')}
        file = super().open(path, mode, block_size, cache_options, **options)
        return file.wrapped(compression, text_options)

    def _open(self, path: str, mode: str = 'rb', block_size: int | None = None,
              autocommit: bool = True, cache_options: Any = None, exclusive: bool = False,
              **options: Any) -> Any:
        mode = 'xb' if exclusive else mode
        return MetaringFile(self, path, mode, block_size, autocommit, cache_options=cache_options,
                            **options)


def _details(name: str, status: Stat, volume: Volume, inside: str,
             is_listed: bool) -> dict[str, Any]:
    """A link is described as the file or directory that it leads to; other links have the type
    'link'. In a listing, a link to a directory has the type 'other', as on fsspec's local
    filesystem, so that recursive operations do not leave their tree."""
    details: dict[str, Any] = {'name': name, 'islink': status.is_symlink()}
    if status.is_symlink():
        details['destination'] = status.symlink_target
        try:
            target = volume.stat(inside)
            status = target if target.is_file() or target.is_dir() else status
        except NO_FILE:
            pass
    kinds = {stat.S_IFREG: 'file', stat.S_IFDIR: 'directory', stat.S_IFLNK: 'link'}
    if is_listed and details['islink']:
        del kinds[stat.S_IFDIR]
    return details | {
        'type': kinds.get(stat.S_IFMT(status.mode), 'other'),
        'size': 0 if status.is_dir() else status.size, 'mode': status.mode, 'uid': status.uid,
        'gid': status.gid, 'ino': status.ino, 'nlink': status.nlink,
        'mtime': status.mtime_ns / NANOS, 'version': status.version}


fsspec.register_implementation('metaring', MetaringFileSystem, clobber=True)
register_mapper(MetaringFileSystem)
