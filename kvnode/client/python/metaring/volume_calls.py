# SPDX-License-Identifier: Apache-2.0
"""The requests of thrift/files.thrift for one volume. The node applies every filesystem rule."""

import copy
import os
from typing import Any

from .admin import ReadMode
from .errors import Error, InvalidArgument
from .keyspace import Keyspace
from .retry import Repeatable
from .volume_errors import about_path
from .volume_stat import Stat, stat_of
from .wire.files import constants, ttypes

Path = str | bytes | os.PathLike[str]
READ_BYTES_MAX: int = constants.FILE_READ_BYTES_MAX
WRITE_BYTES_MAX: int = constants.FILE_WRITE_BYTES_MAX


def encoded(name: Path) -> bytes:
    """A path or a name as it is sent."""
    given = os.fspath(name)
    try:
        return given.encode('utf-8', 'surrogateescape') if isinstance(given, str) else given
    except UnicodeEncodeError as error:
        raise InvalidArgument(f'{given[:200]!a} cannot be encoded: {error.reason}') from None


def owner() -> Any:
    return ttypes.FileOwner(uid=os.getuid(), gid=os.getgid())


class _LinearizableCaller:
    """A client, but with the read mode of the nodes, which is never stale."""

    read_mode = None

    def __init__(self, caller: object) -> None:
        self._caller = caller

    def __getattr__(self, name: str) -> Any:
        return getattr(self._caller, name)


class VolumeCalls:
    """Thread-safe."""

    def __init__(self, keyspace: Keyspace) -> None:
        self._keyspace = keyspace
        self.name = keyspace.name

    def linearizable(self) -> 'VolumeCalls':
        """For the reads that an update depends on."""
        if self._keyspace._caller.read_mode != ReadMode.STALE:
            return self
        keyspace: Any = copy.copy(self._keyspace)
        keyspace._caller = _LinearizableCaller(keyspace._caller)
        return VolumeCalls(keyspace)

    def read(self, method: str, request: Any) -> Any:
        """The reply to a request that changes nothing."""
        return self._call(method, request, Repeatable.ALWAYS)

    def update(self, method: str, request: Any) -> Stat | None:
        """Applies an update at most once. Returns the object as the update left it, if known."""
        reply = self._call(method, request, Repeatable.UNDER_ONE_ID)
        return None if reply.stat is None else stat_of(reply.stat)

    def stat(self, path: bytes, follow_symlinks: bool = True) -> Stat:
        request = ttypes.FileStatRequest(path=path, no_follow=None if follow_symlinks else True)
        return stat_of(self.read('file_stat', request).stat or ttypes.FileStat())

    def create(self, path: bytes, mode: int = 0o644) -> Stat | None:
        return self.update('file_create',
                           ttypes.FileCreateRequest(path=path, mode=mode, owner=owner()))

    def write(self, path: bytes, data: bytes, **how: Any) -> Stat | None:
        return self.update('file_write', ttypes.FileWriteRequest(path=path, data=data, **how))

    def read_range(self, path: bytes, offset: int, length: int) -> tuple[bytes, Stat | None]:
        reply = self.read('file_read',
                          ttypes.FileReadRequest(path=path, offset=offset, length=length))
        return reply.data or b'', None if reply.stat is None else stat_of(reply.stat)

    def _call(self, method: str, request: Any, repeatable: Repeatable) -> Any:
        try:
            return self._keyspace.call_file_service(method, request, repeatable)
        except Error as error:
            # Without an errno the error is not the file service's answer.
            if error.errno is None or not hasattr(request, 'path'):
                raise
            raise about_path(error, request.path) from None
