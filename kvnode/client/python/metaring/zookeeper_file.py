# SPDX-License-Identifier: Apache-2.0
"""Keeps a `file:` node list in step with the addresses that ZooKeeper lists.

A stale address costs a client one failed connection, but a missing one can strand it. So an address
is added at once and dropped late: after an outage, the nodes register again one by one.
"""

import contextlib
import os
import pathlib
import socket
import tempfile
import zlib

from .errors import InvalidArgument, Io
from .node_list import read_nodes
from .user_input import read_text_file
from .zookeeper import ADDRESSES_MAX, is_address

_BYTES_MAX = 4 << 20
_HEADER = '# Written by metaring-zookeeper(8). Changes are overwritten.\n'


class NodeListFile:
    """One caller. Times are monotonic seconds."""

    def __init__(self, path: str | os.PathLike[str], linger: float) -> None:
        """An address stays for `linger` seconds after it has left ZooKeeper. InvalidArgument if
        `path` is something other than a node list, which would be overwritten."""
        self.path = pathlib.Path(os.path.realpath(path))
        self._linger = linger
        self._listed = self._read()
        self._missing_since: dict[str, float] = {}
        self._content: tuple[list[str], bytes] = [], b''  # the last list, and its text
        # Clients try the first address first, so each machine has its own order.
        self._seed = zlib.crc32(socket.gethostname().encode(errors='replace'))

    def update(self, registered: tuple[str, ...], now: float) -> bool:
        """True if the file was written. Without any registered address nothing changes. Io."""
        if not registered:
            self.pause()
            return False
        missing = set(self._listed).difference(registered)
        self._missing_since = {each: self._missing_since.get(each, now) for each in missing}
        lingering = sorted(each for each in missing
                           if now - self._missing_since[each] < self._linger)
        self._listed = [*registered, *lingering][:ADDRESSES_MAX]
        if self._content[0] != self._listed:
            live = sorted(registered, key=lambda each: zlib.crc32(each.encode(), self._seed))
            lines = [*live, *self._listed[len(live):]]
            self._content = self._listed, (_HEADER + '\n'.join(lines) + '\n').encode()
        with contextlib.suppress(OSError):
            if self.path.read_bytes() == self._content[1]:
                return False
        self._write(self._content[1])
        return True

    def pause(self) -> None:
        """ZooKeeper has no usable answer. Missing addresses start their time anew afterwards."""
        self._missing_since = {}

    def __len__(self) -> int:
        return len(self._listed)

    def _read(self) -> list[str]:
        if not os.path.isdir(self.path.parent):
            raise InvalidArgument(f'cannot write {self.path}: its directory does not exist')
        if not os.path.exists(self.path):
            return []
        try:
            if not self.path.is_file():
                raise InvalidArgument('it is not a regular file')
            lines = read_text_file(self.path, _BYTES_MAX).splitlines()
            if not any(line.partition(b'#')[0].strip() for line in lines):
                return []
            return [each for each in map(str, read_nodes([self.path])) if is_address(each)]
        except InvalidArgument as error:
            raise InvalidArgument(f'refusing to overwrite {self.path}, which is not a node list: '
                                  f'{error.message}') from None

    def _write(self, content: bytes) -> None:
        """Readers see the old list or the new one, also after a crash."""
        name = None
        try:
            descriptor, name = tempfile.mkstemp(prefix=f'.{self.path.name}.', dir=self.path.parent)
            with open(descriptor, 'wb') as file:
                file.write(content)
                file.flush()
                os.fchmod(descriptor, 0o644)
                os.fsync(descriptor)
            os.replace(name, self.path)
        except OSError as error:
            if name is not None:
                with contextlib.suppress(OSError):
                    os.unlink(name)
            raise Io(f'cannot write {self.path}: {error.strerror}') from None
