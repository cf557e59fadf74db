# SPDX-License-Identifier: Apache-2.0
"""The fsspec filesystem `metaring://VOLUME/path`.

    with fsspec.open('metaring://home/notes.txt', 'w', config='kvctl.toml') as file:
        file.write('hello')

The storage options are the arguments of metaring.Client. The package's entry point registers the
protocol; importing this module does so too.
"""

import datetime
import posixpath
import secrets
import stat
from typing import Any

import fsspec
from fsspec.spec import AbstractBufferedFile, AbstractFileSystem

from .client import Client
from .errors import InvalidArgument, NotDirectory, NotFound, TooManyLinks
from .volume import Volume
from .volume_stat import NANOS, Stat

_COPY_BYTES = 4 << 20


class MetaringFileSystem(AbstractFileSystem):  # type: ignore[misc]
    """Paths are VOLUME/path. Nothing is cached between calls, except in open files."""

    protocol = 'metaring'
    root_marker = ''

    def __init__(self, auto_mkdir: bool = False, client: Client | None = None,
                 **options: Any) -> None:
        """`auto_mkdir` creates missing parents for new files. Without `client`, one is created from
        the other options."""
        super().__init__(**options)
        for name in ('use_listings_cache', 'listings_expiry_time', 'max_paths'):
            options.pop(name, None)
        self.auto_mkdir = auto_mkdir
        self.client = client or Client(**options)

    def locate(self, path: str) -> tuple[Volume, str]:
        """The volume that a path names, and the path inside it."""
        name, _, rest = self._strip_protocol(path).lstrip('/').partition('/')
        if not name:
            raise InvalidArgument(f'{path!r} names no volume; use metaring://VOLUME/path')
        return self.client.volume(name), '/' + rest

    def info(self, path: str, **_: Any) -> dict[str, Any]:
        volume, inside = self.locate(path)
        return _details(self._strip_protocol(path), volume.lstat(inside), volume, inside)

    def exists(self, path: str, **_: Any) -> bool:
        """Raises when the cluster cannot tell. The base class would return False."""
        volume, inside = self.locate(path)
        return volume.exists(inside)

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
        found = (_details(f'{path}/{entry.name}', entry.stat, volume, f'{inside}/{entry.name}')
                 for entry in entries if entry.stat is not None)
        return sorted(found, key=lambda each: str(each['name']))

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

    def rm(self, path: str | list[str], recursive: bool = False,
           maxdepth: int | None = None) -> None:
        """Never follows symbolic links."""
        if maxdepth is not None:
            raise InvalidArgument('rm does not support maxdepth')
        for each in reversed(self.expand_path(path)):
            volume, inside = self.locate(each)
            if not recursive or not volume.lstat(inside).is_dir():
                volume.unlink(inside)
                continue
            for directory, _, files in volume.walk(inside, topdown=False):
                for name in files:
                    volume.unlink(posixpath.join(directory, name), missing_ok=True)
                if directory != '/':
                    volume.rmdir(directory)

    def mv(self, path1: str, path2: str, recursive: bool = False, maxdepth: int | None = None,
           **_: Any) -> None:
        """Within a volume this is one atomic rename. As with mv(1), an existing directory as the
        destination receives the source."""
        if maxdepth is not None:
            raise InvalidArgument('mv does not support maxdepth')
        if not isinstance(path1, str) or not self.lexists(path1):
            self._copy_and_remove(path1, path2, recursive)
            return
        source, old = self.locate(path1)
        destination, new = self.locate(path2)
        if source.name != destination.name:
            self._copy_and_remove(path1, path2, recursive)
            return
        if old != new and source.is_dir(new):
            new = posixpath.join(new, posixpath.basename(old))
        self.prepare_parent(path2)
        source.rename(old, new)

    def _copy_and_remove(self, path1: str | list[str], path2: str, recursive: bool) -> None:
        """Removes only what it has copied. The base class ignores a copy that fails, and expands a
        pattern again when it may match the copies."""
        sources = self.expand_path(path1, recursive=recursive)
        self.copy(path1, path2, recursive=recursive, on_error='raise')
        for each in reversed(sources):
            volume, inside = self.locate(each)
            if not volume.lstat(inside).is_dir():
                volume.unlink(inside)
            elif inside != '/':
                volume.rmdir(inside)

    def lexists(self, path: str, **_: Any) -> bool:
        volume, inside = self.locate(path)
        return volume.exists(inside, follow_symlinks=False)

    def cp_file(self, path1: str, path2: str, **_: Any) -> None:
        source, old = self.locate(path1)
        destination, new = self.locate(path2)
        status = source.lstat(old)
        if status.is_dir():
            destination.makedirs(new, exist_ok=True)
            return
        self.prepare_parent(path2)
        if status.is_symlink() and not source.is_file(old):
            destination.symlink(status.symlink_target, new)
            return
        if (source.name == destination.name and source.exists(new)
                and source.stat(new).ino == source.stat(old).ino):
            raise InvalidArgument(f'{path1!r} and {path2!r} are the same file')
        with source.open(old, 'rb') as reader, destination.open(new, 'wb') as writer:
            while piece := reader.read(_COPY_BYTES):
                writer.write(piece)

    def cat_file(self, path: str, start: int | None = None, end: int | None = None,
                 **_: Any) -> bytes:
        volume, inside = self.locate(path)
        if (start or 0) < 0 or (end or 0) < 0:
            start, end, _step = slice(start, end).indices(volume.stat(inside).size)
        start = start or 0
        return volume.read_bytes(inside, start, None if end is None else max(end - start, 0))

    def touch(self, path: str, truncate: bool = True, **_: Any) -> None:
        volume, inside = self.locate(path)
        self.prepare_parent(path)
        if truncate:
            volume.write_bytes(inside, b'')
        else:
            volume.touch(inside)

    def prepare_parent(self, path: str) -> None:
        if self.auto_mkdir:
            self.makedirs(self._parent(path), exist_ok=True)

    def _open(self, path: str, mode: str = 'rb', block_size: int | None = None,
              autocommit: bool = True, cache_options: Any = None, **options: Any) -> Any:
        return MetaringFile(self, path, mode, block_size, autocommit, cache_options=cache_options,
                            **options)


class MetaringFile(AbstractBufferedFile):  # type: ignore[misc]
    """In a transaction it writes a temporary file, which the commit renames."""

    def __init__(self, fs: MetaringFileSystem, path: str, mode: str, block_size: int | None,
                 autocommit: bool, **options: Any) -> None:
        self._volume, self._final = fs.locate(path)
        self._inside = self._final
        if mode not in ('rb', 'wb', 'ab') or (mode == 'ab' and not autocommit):
            raise InvalidArgument(f'mode {mode!r} is not supported here; use Volume.open')
        if mode != 'rb':
            fs.prepare_parent(path)
            if not autocommit:
                self._inside = posixpath.join(posixpath.dirname(self._final),
                                              f'.fsspec-{secrets.token_hex(8)}')
        self._file = self._volume.open(self._inside, mode, buffering=0)
        super().__init__(fs, path, mode, block_size, autocommit, **options)

    def _fetch_range(self, start: int, end: int) -> bytes:
        self._file.seek(start)
        data = bytearray()
        while len(data) < end - start and (piece := self._file.read(end - start - len(data))):
            data += piece
        return bytes(data)

    def _upload_chunk(self, final: bool = False) -> bool:
        self._file.write(self.buffer.getvalue())
        return True

    def commit(self) -> None:
        if self._inside != self._final:
            self._volume.rename(self._inside, self._final)

    def discard(self) -> None:
        if self._inside != self._final:
            self._volume.unlink(self._inside, missing_ok=True)


def _details(name: str, status: Stat, volume: Volume, inside: str) -> dict[str, Any]:
    """A link to a regular file is described as that file. Other links have the type 'link', so that
    recursive operations do not leave their tree."""
    details: dict[str, Any] = {'name': name, 'islink': status.is_symlink()}
    if status.is_symlink():
        details['destination'] = status.symlink_target
        try:
            target = volume.stat(inside)
            status = target if target.is_file() else status
        except (NotFound, NotDirectory, TooManyLinks):
            pass
    kinds = {stat.S_IFREG: 'file', stat.S_IFDIR: 'directory', stat.S_IFLNK: 'link'}
    return details | {
        'type': kinds.get(stat.S_IFMT(status.mode), 'other'),
        'size': 0 if status.is_dir() else status.size, 'mode': status.mode, 'uid': status.uid,
        'gid': status.gid, 'ino': status.ino, 'nlink': status.nlink,
        'mtime': status.mtime_ns / NANOS, 'version': status.version}


fsspec.register_implementation('metaring', MetaringFileSystem, clobber=True)
