# SPDX-License-Identifier: Apache-2.0
"""A way to reach the files of the volume, and its implementation with the Files API.

Paths are relative to the root of the volume. A failed call raises Failed, whose outcome is that of
the whole change.
"""

import contextlib
import stat
import threading
from typing import NamedTuple

from client import calling
from cluster_harness import metaring
from rig import VOLUME, Addresses
from tree_model import Change, Tree


class Attributes(NamedTuple):
    mode: int  # the permission bits
    uid: int
    gid: int
    mtime_ns: int


class Access:
    """Thread-safe."""

    def __init__(self, kind: str, name: str) -> None:
        self.kind = kind
        self.name = name

    def apply(self, change: Change) -> None:
        """An append creates a missing file."""
        raise NotImplementedError

    def read(self, path: str) -> bytes | None:
        """None if the file does not exist."""
        raise NotImplementedError

    def entries(self, path: str) -> dict[str, bool] | None:
        """For each name, whether it is a directory. None if the directory does not exist."""
        raise NotImplementedError

    def copy_in(self, path: str, data: bytes, attributes: Attributes) -> None:
        """Writes a file and then sets its attributes, as `cp -p` does."""
        raise NotImplementedError

    def attributes(self, path: str) -> Attributes:
        raise NotImplementedError

    def sync(self, directory: str) -> None:
        """Makes all earlier changes durable."""

    def set_timeout(self, seconds: float) -> None:
        """For the following calls. A mount keeps its op_timeout."""

    def logged_loss(self, seconds: float) -> str:
        """The first loss of locks or of changes that a mount has logged in the last seconds."""
        return ''

    def read_tree(self, path: str) -> Tree:
        entries = self.entries(path)
        tree: Tree = {} if entries is None else {path: None}
        for name, is_directory in (entries or {}).items():
            if is_directory:
                tree.update(self.read_tree(f'{path}/{name}'))
            else:
                content = self.read(f'{path}/{name}')
                tree[f'{path}/{name}'] = b'listed, but missing' if content is None else content
        return tree


class ApiAccess(Access):
    """Every change is one request, so it is atomic. A file is therefore created empty."""

    def __init__(self, name: str, addresses: Addresses) -> None:
        super().__init__('files-api', name)
        self._addresses = addresses
        self._local = threading.local()  # a client for each thread, since it holds the timeout

    def set_timeout(self, seconds: float) -> None:
        self._client().timeout = seconds

    def apply(self, change: Change) -> None:
        volume, path = self._client().volume(VOLUME), f'/{change.path}'
        calls = {'mkdir': lambda: volume.mkdir(path),
                 'rmdir': lambda: volume.rmdir(path),
                 'create': lambda: volume.touch(path, exist_ok=False),
                 'write': lambda: volume.pwrite(path, change.data, change.offset),
                 'append': lambda: volume.append(path, change.data),
                 'truncate': lambda: volume.truncate(path, change.offset),
                 'rename': lambda: volume.rename(path, f'/{change.target}'),
                 'unlink': lambda: volume.unlink(path)}
        with calling(change.kind):
            calls[change.kind]()

    def read(self, path: str) -> bytes | None:
        with calling('read'), contextlib.suppress(FileNotFoundError):
            return self._client().volume(VOLUME).read_bytes(f'/{path}')
        return None

    def entries(self, path: str) -> dict[str, bool] | None:
        with calling('list'), contextlib.suppress(FileNotFoundError):
            return {entry.name: entry.type == stat.S_IFDIR
                    for entry in self._client().volume(VOLUME).list(f'/{path}')}
        return None

    def copy_in(self, path: str, data: bytes, attributes: Attributes) -> None:
        volume, path = self._client().volume(VOLUME), f'/{path}'
        with calling('copy'):
            volume.write_bytes(path, data)
            volume.utime(path, ns=(0, attributes.mtime_ns))
            volume.chown(path, attributes.uid, attributes.gid)
            volume.chmod(path, attributes.mode)

    def attributes(self, path: str) -> Attributes:
        with calling('stat'):
            found = self._client().volume(VOLUME).stat(f'/{path}')
        return Attributes(stat.S_IMODE(found.mode), found.uid, found.gid, found.mtime_ns)

    def _client(self) -> metaring.Client:
        if not hasattr(self._local, 'client'):
            self._local.client = self._addresses.client()
        return self._local.client
