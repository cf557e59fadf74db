# SPDX-License-Identifier: Apache-2.0
"""Volume: the files of a volume by path, through the file service of the nodes.

Method names follow pathlib and os. File permissions are not checked: a grant on the volume covers
all its files. No umask is applied.
"""

import copy
import io
import logging
import os
import posixpath
import stat
import time
from collections.abc import Callable, Iterable, Iterator
from typing import IO, Any

from . import volume_tree
from .errors import (Error, Exists, InvalidArgument, NotDirectory, NotFound, Stale, TooBig,
                     TooManyLinks, Unsupported)
from .keyspace import Keyspace
from .transaction import Text, to_bytes
from .volume_calls import READ_BYTES_MAX, WRITE_BYTES_MAX, Path, VolumeCalls, encoded, owner
from .volume_errors import about_path
from .volume_file import VolumeFile, check_fits_in_memory, write_or_create
from .volume_import import ImportOptions, ImportSummary, OnChange, OnError, OnProgress, TreeImport
from .volume_replace import replace_in_pieces
from .volume_search import VolumeSearch
from .volume_stat import NANOS, DirectoryEntry, Stat, entry_of, text
from .volume_watch import DirectoryWatcher
from .wire.files import ttypes

__all__ = ['DirectoryEntry', 'PATH_BYTES_MAX', 'Path', 'SYMLINKS_MAX', 'Stat', 'Volume']

PATH_BYTES_MAX = 4095
SYMLINKS_MAX = 40
_ACLS = ('system.posix_acl_access', 'system.posix_acl_default')
_XATTR_BYTES_MAX = 64 << 10
_REREADS_MAX = 8

# Volume has a method `list`, so its annotations cannot say list[...].
Names = list[str]
Stats = list[Stat | Error]
Buffer = bytes | bytearray | memoryview


class Volume(VolumeSearch):
    """Thread-safe. Paths begin at the root of the volume and are resolved as path_resolution(7) has
    it. Errors about a file are also the matching OSError: NotFound is a FileNotFoundError.

    An update with `if_version` raises Stale unless the object has that Stat.version. Updates that
    return an int return the new version, or 0, which matches nothing, if that is not known."""

    def __init__(self, keyspace: Keyspace, writer: object = None) -> None:
        """Use Client.volume. `writer` is deprecated and ignored."""
        self._keyspace = keyspace
        self._calls = VolumeCalls(keyspace)

    @property
    def name(self) -> str:
        return self._calls.name

    def linearizable(self) -> 'Volume':
        """The same volume, whose reads see every earlier update even if the client's read mode is
        stale. Use it for the reads that an update depends on."""
        view = copy.copy(self)
        view._calls = self._calls.linearizable()
        return view

    # --- attributes ---

    def stat(self, path: Path, *, follow_symlinks: bool = True) -> Stat:
        return self._calls.stat(encoded(path), follow_symlinks)

    def lstat(self, path: Path) -> Stat:
        return self.stat(path, follow_symlinks=False)

    def stat_many(self, paths: Iterable[Path], *, follow_symlinks: bool = True) -> Stats:
        """For each path its Stat, or the error that stat would raise. One request for every 1000
        paths."""
        return volume_tree.stat_many(self._calls, map(encoded, paths), follow_symlinks)

    def exists(self, path: Path, *, follow_symlinks: bool = True) -> bool:
        return self._type(path, follow_symlinks) != 0

    def is_dir(self, path: Path) -> bool:
        return self._type(path, True) == stat.S_IFDIR

    def is_file(self, path: Path) -> bool:
        return self._type(path, True) == stat.S_IFREG

    def is_symlink(self, path: Path) -> bool:
        return self._type(path, False) == stat.S_IFLNK

    def chmod(self, path: Path, mode: int, *, follow_symlinks: bool = True,
              if_version: int | None = None) -> int:
        return self._setattr(path, follow_symlinks, if_version, mode=mode)

    def chown(self, path: Path, uid: int, gid: int, *, follow_symlinks: bool = True,
              if_version: int | None = None) -> int:
        """-1 leaves an id as it is."""
        return self._setattr(path, follow_symlinks, if_version, uid=None if uid == -1 else uid,
                             gid=None if gid == -1 else gid)

    def utime(self, path: Path, times: tuple[float, float] | None = None, *,
              ns: tuple[int, int] | None = None, follow_symlinks: bool = True,
              if_version: int | None = None) -> int:
        """Sets (atime, mtime), in seconds or as `ns`. The default is the current time."""
        if times is not None and ns is not None:
            raise InvalidArgument('give either times or ns, not both')
        if times is not None:
            ns = _nanos(times[0]), _nanos(times[1])
        atime, mtime = (ttypes.FileTime(*divmod(each, NANOS))
                        for each in ns or (time.time_ns(),) * 2)
        return self._setattr(path, follow_symlinks, if_version, atime=atime, mtime=mtime)

    def truncate(self, path: Path, length: int, *, if_version: int | None = None) -> int:
        return self._setattr(path, True, if_version, size=length)

    # --- directories ---

    def list(self, path: Path = '/', *, attributes: bool = False) -> Iterator[DirectoryEntry]:
        """The entries of a directory but '.' and '..', in no particular order, page by page: what
        is made or removed meanwhile may be in it or not. `attributes`: each with its stat."""
        request = ttypes.FileListRequest(path=encoded(path), attributes=attributes)
        return self._entries(request, self._calls.read('file_list', request))

    def listdir(self, path: Path = '/') -> Names:
        return [entry.name for entry in self.list(path)]

    def walk(self, top: Path = '/', topdown: bool = True,
             onerror: Callable[[Error], object] | None = None
             ) -> Iterator[tuple[str, Names, Names]]:
        """As os.walk, but all symbolic links are listed as files, as in pathlib. Without `onerror`,
        a subdirectory that was removed meanwhile is skipped and any other error is raised."""
        root = text(encoded(top))
        pending: list[str | tuple[str, Names, Names]] = [root]
        while pending:
            path = pending.pop()
            if not isinstance(path, str):
                yield path
                continue
            directories: Names = []
            files: Names = []
            try:
                for entry in self.list(path):
                    (directories if entry.type == stat.S_IFDIR else files).append(entry.name)
            except Error as error:
                if onerror is not None:
                    onerror(error)
                elif path == root or not isinstance(error, (NotFound, NotDirectory)):
                    raise
                continue
            if topdown:
                yield path, directories, files
            else:
                pending.append((path, directories, files))
            pending += (posixpath.join(path, name) for name in reversed(directories))

    def mkdir(self, path: Path, mode: int = 0o755, parents: bool = False,
              exist_ok: bool = False) -> None:
        wanted, current = encoded(path), self.linearizable()
        if exist_ok and current.is_dir(wanted):
            return
        missing = []
        parent = posixpath.dirname(wanted.rstrip(b'/'))
        while parents and parent.strip(b'/') and not current.exists(parent):
            missing.append(parent)
            parent = posixpath.dirname(parent)
        for each in reversed(missing):
            if posixpath.basename(each) not in (b'.', b'..'):
                self._mkdir(each, 0o755, True)
        self._mkdir(wanted, mode, exist_ok)

    def makedirs(self, path: Path, mode: int = 0o755, exist_ok: bool = False) -> None:
        self.mkdir(path, mode, parents=True, exist_ok=exist_ok)

    def rmdir(self, path: Path, *, if_version: int | None = None) -> None:
        self._update('file_remove', ttypes.FileRemoveRequest, path, if_version, directory=True)

    def rmtree(self, path: Path, missing_ok: bool = False) -> None:
        """Removes a directory with everything in it, and follows no symbolic link. As with
        shutil.rmtree, the path must not be a file or a link."""
        self._keyspace.check_writable()
        top = encoded(path).rstrip(b'/') or encoded(path)
        if top and posixpath.basename(top) in (b'', b'.', b'..'):
            raise about_path(InvalidArgument('the path does not end in a name'), top)
        calls = self._calls.linearizable()
        try:
            status = calls.stat(top, follow_symlinks=False)
        except NotFound:
            if missing_ok:
                return
            raise
        if not status.is_dir():
            raise about_path(NotDirectory('not a directory'), top)
        volume_tree.remove_tree(calls, top, status)

    # --- names ---

    def touch(self, path: Path, mode: int = 0o644, exist_ok: bool = True) -> None:
        """Creates an empty file, or sets the times of an existing one to now."""
        try:
            self._calls.create(encoded(path), mode)
        except Exists:
            if not exist_ok:
                raise
            self.utime(path)

    def unlink(self, path: Path, missing_ok: bool = False, *,
               if_version: int | None = None) -> None:
        """Removes anything but a directory."""
        try:
            self._update('file_remove', ttypes.FileRemoveRequest, path, if_version, directory=False)
        except NotFound:
            if not missing_ok:
                raise

    remove = unlink

    def rename(self, src: Path, dst: Path, *, no_replace: bool = False,
               if_version: int | None = None) -> int:
        """Atomically replaces `dst`; with `no_replace` it raises Exists instead."""
        return self._update('file_rename', ttypes.FileRenameRequest, src, if_version,
                            new_path=encoded(dst), no_replace=no_replace)

    replace = rename

    def link(self, src: Path, dst: Path, *, if_version: int | None = None) -> int:
        """Creates `dst` as a hard link to `src`."""
        return self._update('file_link', ttypes.FileLinkRequest, src, if_version,
                            new_path=encoded(dst))

    def symlink(self, src: Path, dst: Path) -> None:
        """Creates `dst` as a symbolic link that points to `src`."""
        self._calls.update('file_symlink', ttypes.FileSymlinkRequest(
            path=encoded(dst), symlink_target=encoded(src), owner=owner()))

    def readlink(self, path: Path) -> str:
        request = ttypes.FileReadlinkRequest(path=encoded(path))
        return text(self._calls.read('file_readlink', request).symlink_target)

    # --- content ---

    def read_bytes(self, path: Path, offset: int = 0, length: int | None = None) -> bytes:
        """Up to `length` bytes; None: to the end. All bytes are from one file, even if another one
        takes its name meanwhile. TooBig if they exceed this machine's memory."""
        name = encoded(path)
        wanted = READ_BYTES_MAX if length is None else min(length, READ_BYTES_MAX)
        for _ in range(_REREADS_MAX):
            data, status = self._calls.read_range(name, offset, wanted)
            if len(data) < wanted or len(data) == length:
                return data
            if status is None:
                data, status = b'', self._calls.stat(name)
            check_fits_in_memory(name, min(status.size - offset, length or status.size))
            try:
                with io.BufferedReader(VolumeFile(self._calls, name, 'r', status)) as file:
                    file.seek(offset + len(data))
                    return data + file.read(None if length is None else max(
                        min(length, status.size - offset) - len(data), 0))
            except Stale:
                continue
        raise about_path(Stale('the file was replaced again and again during the read'), name)

    def find_data(self, path: Path, offset: int = 0) -> int:
        """The first offset from `offset` on that is in no hole, or the file's size. Nodes of
        release 0.2.0 report no holes."""
        request = ttypes.FileReadRequest(path=encoded(path), offset=offset, length=0,
                                         find_data=True)
        found: int | None = self._calls.read('file_read', request).data_offset
        return offset if found is None else found

    def read_text(self, path: Path, encoding: str = 'utf-8', errors: str = 'strict') -> str:
        return self.read_bytes(path).decode(encoding, errors)

    def write_bytes(self, path: Path, data: Buffer, *, if_version: int | None = None) -> int:
        """Replaces the content, and creates the file if it is missing. Up to 512 KiB are replaced
        atomically. A larger write can stop halfway, with UnknownOutcome or an error such as
        NoSpace, but never with Stale. Returns the number of bytes, as pathlib does."""
        name, view = encoded(path), memoryview(data).cast('B')
        if len(view) > WRITE_BYTES_MAX:
            self._keyspace.check_writable()
            replace_in_pieces(self._calls.linearizable(), name, view, if_version)
        else:
            write_or_create(self._calls, name, bytes(view), replace=True, if_version=if_version)
        return len(view)

    def write_text(self, path: Path, data: str, encoding: str = 'utf-8', errors: str = 'strict', *,
                   if_version: int | None = None) -> int:
        self.write_bytes(path, data.encode(encoding, errors), if_version=if_version)
        return len(data)

    def pwrite(self, path: Path, data: Buffer, offset: int, *,
               if_version: int | None = None) -> int:
        """Atomically writes at most 512 KiB into an existing file. Returns the new version."""
        return _version(self._calls.write(encoded(path), bytes(data), offset=offset,
                                          if_version=if_version))

    def append(self, path: Path, data: Buffer, *, if_version: int | None = None) -> int:
        """Atomically appends at most 512 KiB, and creates the file if it is missing. Returns the
        new version."""
        return _version(write_or_create(self._calls, encoded(path), bytes(data), append=True,
                                        if_version=if_version))

    def open(self, path: Path, mode: str = 'r', buffering: int = -1, encoding: str | None = None,
             errors: str | None = None, newline: str | None = None) -> IO[Any]:
        """As the built-in open; text is UTF-8 by default. The file is addressed by its path, so it
        raises NotFound or Stale once it has been renamed, removed or replaced."""
        access = ''.join(sorted(mode.replace('b', '', 1).replace('t', '', 1), reverse=True))
        if access.removesuffix('+') not in ('r', 'w', 'x', 'a') or {'b', 't'} <= set(mode):
            raise InvalidArgument(f'invalid mode {mode!r}')
        if buffering == 0 and 'b' not in mode:
            raise InvalidArgument('a text file cannot be unbuffered')
        if access != 'r':
            self._keyspace.check_writable()
        file: Any = VolumeFile(self._calls, encoded(path), access, is_buffered=buffering != 0)
        if buffering != 0:
            kind: Any = io.BufferedReader if access == 'r' else io.BufferedWriter
            kind = io.BufferedRandom if '+' in access else kind
            file = kind(file, buffering if buffering > 1 else WRITE_BYTES_MAX)
        if 'b' not in mode:
            file = io.TextIOWrapper(file, encoding or 'utf-8', errors, newline, buffering == 1)
        opened: IO[Any] = file
        return opened

    # --- whole trees ---

    def import_tree(self, local_dir: Path, path: Path, *, metadata_only: bool = False,
                    on_error: OnError | None = None, on_progress: OnProgress | None = None,
                    delete: bool = False, exclude: str | bytes | Iterable[str | bytes] = (),
                    dry_run: bool = False, on_change: OnChange | None = None) -> ImportSummary:
        """Makes `path`, which is created if it is missing, a copy of a local directory. A second
        call resumes and updates. `metadata_only` stores sizes but no content, and needs a catalog
        volume. `delete`, `exclude` and `dry_run` are the options of rsync. `on_change` gets
        'create', 'update' or 'delete', and the path in the volume.

        An entry that cannot be imported is counted in `errors` and passed to `on_error` with its
        local path, or else logged. An exception of a callback stops the import."""
        self._keyspace.check_writable()
        source = os.fsencode(local_dir)
        os.scandir(source).close()
        patterns = [exclude] if isinstance(exclude, (str, bytes)) else exclude
        options = ImportOptions(delete, tuple(map(encoded, patterns)), dry_run, on_change)
        tree = TreeImport(self._calls.linearizable(), source, encoded(path),
                          on_error or _log_import_error, on_progress, options)
        if not dry_run:
            self.makedirs(path, exist_ok=True)
        return tree.run(metadata_only)

    def watch(self, path: Path = '/', cursor: str | None = None) -> DirectoryWatcher:
        """The changes below a directory: those after `cursor`, or after this call."""
        self._keyspace.check_watchable()
        return DirectoryWatcher(self._calls, encoded(path), cursor)

    # --- xattrs ---

    def get_xattr(self, path: Path, name: str, *, follow_symlinks: bool = True) -> bytes:
        """NoData when there is none."""
        request = ttypes.FileGetXattrRequest(path=encoded(path), name=encoded(name),
                                             no_follow=not follow_symlinks)
        return self._calls.read('file_get_xattr', request).value or b''

    def list_xattr(self, path: Path, *, follow_symlinks: bool = True) -> Names:
        request = ttypes.FileListXattrRequest(path=encoded(path), no_follow=not follow_symlinks)
        return [text(name) for name in self._calls.read('file_list_xattr', request).names or []]

    def set_xattr(self, path: Path, name: str, value: Text, *, create: bool = False,
                  replace: bool = False, follow_symlinks: bool = True,
                  if_version: int | None = None) -> None:
        """Names of user, trusted and security. `create`: Exists when there is one; `replace`:
        NoData when there is none. TooBig over 64 KiB; NoSpace; NotPermitted for user xattrs of what
        is neither file nor directory; ReadOnly."""
        _refuse_acl(name)
        raw = to_bytes(value, 'value')
        if len(raw) > _XATTR_BYTES_MAX:
            raise TooBig(f'the xattr value is longer than {_XATTR_BYTES_MAX} bytes')
        self._update('file_set_xattr', ttypes.FileSetXattrRequest, path, if_version,
                     name=encoded(name), value=raw, create=create, replace=replace,
                     no_follow=not follow_symlinks)

    def remove_xattr(self, path: Path, name: str, *, follow_symlinks: bool = True,
                     if_version: int | None = None) -> None:
        """NoData when there is none; ReadOnly."""
        _refuse_acl(name)
        self._update('file_remove_xattr', ttypes.FileRemoveXattrRequest, path, if_version,
                     name=encoded(name), no_follow=not follow_symlinks)

    getxattr = get_xattr
    listxattr = list_xattr
    setxattr = set_xattr
    removexattr = remove_xattr

    def _type(self, path: Path, follow_symlinks: bool) -> int:
        try:
            return stat.S_IFMT(self.stat(path, follow_symlinks=follow_symlinks).mode)
        except (NotFound, NotDirectory, TooManyLinks):
            return 0

    def _entries(self, request: Any, reply: Any) -> Iterator[DirectoryEntry]:
        yield from map(entry_of, reply.entries or [])
        while reply.cursor:
            request.cursor = reply.cursor
            reply = self._calls.read('file_list', request)
            yield from map(entry_of, reply.entries or [])

    def _mkdir(self, path: bytes, mode: int, exist_ok: bool) -> None:
        try:
            self._calls.update('file_mkdir',
                               ttypes.FileCreateRequest(path=path, mode=mode, owner=owner()))
        except Exists:
            if not exist_ok or not self.linearizable().is_dir(path):
                raise

    def _setattr(self, path: Path, follow_symlinks: bool, if_version: int | None,
                 **attributes: Any) -> int:
        return self._update('file_setattr', ttypes.FileSetattrRequest, path, if_version,
                            no_follow=not follow_symlinks, **attributes)

    def _update(self, method: str, kind: Any, path: Path, if_version: int | None,
                **fields: Any) -> int:
        request = kind(path=encoded(path), if_version=if_version, **fields)
        return _version(self._calls.update(method, request))


def _version(status: Stat | None) -> int:
    return 0 if status is None else status.version


def _log_import_error(local_path: str, error: Exception) -> None:
    logging.getLogger('metaring').warning('cannot import %a: %s', local_path, error)


def _nanos(seconds: float) -> int:
    whole, fraction = divmod(seconds, 1)
    return int(whole) * NANOS + int(fraction * NANOS)


def _refuse_acl(name: str) -> None:
    if name in _ACLS:
        raise Unsupported('this client cannot change ACLs; use kvctl fs or a mount')
