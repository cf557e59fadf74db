# SPDX-License-Identifier: Apache-2.0
"""The open files of the fsspec filesystem.

fsspec reads up to the size that a file had when it was opened, which would cut newer content. So a
file that can be replaced atomically is read at once, and a larger one gets its size again at the
first read.
"""

import contextlib
import errno
import functools
import io
import os
from collections.abc import Iterator
from typing import Any

from fsspec.caching import caches
from fsspec.compression import compr
from fsspec.spec import AbstractBufferedFile

from .errors import Error, Exists, InvalidArgument, Stale, Unsupported
from .fsspec_move import temporary_beside
from .volume import Volume
from .volume_calls import READ_BYTES_MAX, WRITE_BYTES_MAX, encoded
from .volume_errors import about_path
from .volume_file import behind_links


class MetaringFile(AbstractBufferedFile):  # type: ignore[misc]
    """One caller. In a transaction it writes a temporary file, which the commit renames."""

    size: int
    cache: Any
    buffer: io.BytesIO

    def __init__(self, fs: Any, path: str, mode: str, block_size: int | None,
                 autocommit: bool, ino: int | None = None, **options: Any) -> None:
        """`ino` is set when fsspec unpickles a file, which it opens with the same options."""
        view = fs if mode == 'rb' else fs.linearizable()
        self._volume, self._final = view.locate(path)
        self._inside = self._final
        if mode not in ('rb', 'wb', 'xb', 'ab') or (mode == 'ab' and not autocommit):
            raise InvalidArgument(f'mode {mode!r} is not supported here; use Volume.open')
        self._is_exclusive = mode == 'xb'
        if mode != 'rb':
            fs.prepare_parent(path)
            if not autocommit:
                if self._is_exclusive and view.lexists(path):
                    error = Exists('file exists')
                    error.errno = errno.EEXIST
                    raise about_path(error, encoded(self._final))
                self._final = behind_links(self._volume.lstat, self._final)
                self._inside = temporary_beside(self._final)
        self._file: Any = self._volume.open(self._inside, mode, buffering=0)
        self._write_error: BaseException | None = None
        self._wrappers: list[Any] = []  # that the commit closes, the outermost last
        self._content: bytes | None = None  # of a small file that is open for reading
        if ino not in (None, self._file.ino):
            raise about_path(Stale('the file was replaced after it was opened'),
                             encoded(self._final))
        if self._inside != self._final:
            with self._discarding_on_error():
                self._inherit_attributes()
        finds_size = mode == 'rb' and (ino is not None or options.get('size') is None)
        if finds_size:
            self._content = self._read_if_small()
            options['size'] = None if self._content is None else len(self._content)
        # Older versions of fsspec do not know 'xb'.
        super().__init__(fs, path, mode.replace('x', 'w'), block_size, autocommit,
                         ino=self._file.ino, **options)
        self.loc = self._file.tell()
        self._unread_cache = self.cache if finds_size and self._content is None else None
        self._new_cache = functools.partial(caches[options.get('cache_type', 'readahead')],
                                            **options.get('cache_options') or {})

    def wrapped(self, compression: str | None, text_options: dict[str, Any] | None) -> Any:
        """Internal: the object that the caller of `open` writes to."""
        layers: list[Any] = [self]
        if compression is not None:
            layers.append(_CompressedWriter(compr[compression](self, mode=self.mode[0]), self))
        if text_options is not None:
            layers.append(io.TextIOWrapper(layers[-1], **text_options))
        if not self.autocommit:  # otherwise the cycle would delay the close of a dropped file
            self._wrappers = layers[1:]
        return layers[-1]

    def _inherit_attributes(self) -> None:
        volume = self._volume
        if not volume.is_file(self._final):
            return
        old = volume.stat(self._final)
        volume.chown(self._inside, old.uid, old.gid)
        volume.chmod(self._inside, old.mode & 0o777)
        for name in volume.list_xattr(self._final):
            if name.startswith('user.'):
                volume.set_xattr(self._inside, name, volume.get_xattr(self._final, name))
        if _acl_of(volume, self._final) != _acl_of(volume, self._inside):
            raise Unsupported(f'a transaction cannot keep the ACL of {self._final!r}; write the '
                              'file outside one')

    def _read_if_small(self) -> bytes | None:
        status = self._file.status
        if not status.is_file() or status.content_absent or status.size > WRITE_BYTES_MAX:
            return None
        content: bytes = self._file.read(READ_BYTES_MAX)
        self._file.seek(0)
        return content if len(content) < READ_BYTES_MAX else None

    def read(self, length: int | None = -1) -> Any:
        # `blockcache::` installs a cache of its own, which must stay.
        if self._unread_cache is not None and self._unread_cache is self.cache:
            size = self._file.seek(0, os.SEEK_END)
            if size > self.size:
                self.size = size
                self.cache = self._new_cache(self.blocksize, self._fetch_range, size)
            self._unread_cache = None
        return super().read(length)

    def _fetch_range(self, start: int, end: int) -> bytes:
        if self._content is not None:
            return self._content[start:end]
        self._file.seek(start)
        pieces = []
        for offset in range(start, end, READ_BYTES_MAX):
            pieces.append(self._file.read(min(end - offset, READ_BYTES_MAX)))
            if len(pieces[-1]) < READ_BYTES_MAX:
                break
        return b''.join(pieces)

    def _upload_chunk(self, final: bool = False) -> bool:
        """fsspec offers a failed buffer again, although a part of it may have been written."""
        if self._write_error:
            raise self._write_error
        try:
            self._file.write(self.buffer.getvalue())
        except BaseException as error:
            self._write_error = error
            raise
        return True

    def close(self) -> None:
        self._content = self._unread_cache = None
        super().close()

    def finish(self) -> None:
        """Internal: raises unless all that was written is stored. A plain file stays open, because
        a wrapper that the caller has made may still hold data."""
        with contextlib.ExitStack() as stack:
            for layer in filter(_is_open, self._wrappers):
                stack.callback(layer.close)
            self._wrappers = []
        if not self.closed and self.buffer.tell():
            self._upload_chunk()
            self.buffer = io.BytesIO()
        if self._write_error:
            raise self._write_error

    def commit(self) -> None:
        if self._inside == self._final:
            return
        with self._discarding_on_error():
            self.finish()
            self._volume.rename(self._inside, self._final, no_replace=self._is_exclusive)
        self._inside = self._final
        self._file.follow_rename(encoded(self._final))

    def discard(self) -> None:
        if self._inside == self._final:
            return
        self._write_error = self._write_error or InvalidArgument('the file was discarded')
        with contextlib.suppress(Exception, type(self._write_error)), contextlib.closing(self):
            self.finish()
        self._volume.unlink(self._inside, missing_ok=True)

    @contextlib.contextmanager
    def _discarding_on_error(self) -> Iterator[None]:
        try:
            yield
        except BaseException:
            with contextlib.suppress(Error):
                self.discard()
            raise


def _is_open(file: Any) -> bool:
    try:
        return not file.closed
    except ValueError:  # a text file after `detach`
        return False


def _acl_of(volume: Volume, path: str) -> bytes | None:
    name = 'system.posix_acl_access'
    return volume.get_xattr(path, name) if name in volume.list_xattr(path) else None


class _CompressedWriter(io.BufferedIOBase):
    """One caller. A compressor that also closes its file, and so reports that file's errors."""

    def __init__(self, compressor: Any, file: MetaringFile) -> None:
        self._compressor = compressor
        self._file = file

    def __getattr__(self, name: str) -> Any:
        return getattr(self._compressor, name)

    @property  # type: ignore[misc]
    def __class__(self) -> type:
        """For `isinstance`."""
        return type(self._compressor)

    @property
    def closed(self) -> bool:
        return bool(self._file.closed)

    def writable(self) -> bool:
        return True

    def seekable(self) -> bool:
        return bool(self._compressor.seekable())

    def seek(self, offset: int, whence: int = os.SEEK_SET) -> int:
        return int(self._compressor.seek(offset, whence))

    def tell(self) -> int:
        return int(self._compressor.tell())

    def write(self, data: Any) -> int:
        return int(self._compressor.write(data))

    def flush(self, *arguments: Any, **options: Any) -> None:
        self._compressor.flush(*arguments, **options)

    def close(self) -> None:
        if not self.closed:
            with self._file:
                self._compressor.close()
