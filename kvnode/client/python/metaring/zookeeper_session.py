# SPDX-License-Identifier: Apache-2.0
"""A ZooKeeper session that outlasts outages, for an owner that polls it.

Answers are cached until a ZooKeeper watch reports a change, so polling causes no traffic. A client
that stays disconnected is replaced by a new one: kazoo gives up when no host name resolves, and a
ZooKeeper that has lost its data refuses its former clients for ever.
"""

import contextlib
import logging
import math
import threading
import time
from collections.abc import Iterator
from typing import Any

from .errors import Error, InvalidArgument, PermissionDenied, Unavailable, Unsupported

try:
    from kazoo import exceptions, security
    from kazoo.client import KazooClient
    from kazoo.handlers.threading import KazooTimeoutError
except ImportError:
    KazooClient = None

SESSION_SECONDS = 10.0
_RECONNECT = {'max_tries': -1, 'delay': 0.1, 'max_delay': 2}

# Kazoo warns of every failed connection attempt. Owners report an outage once.
_kazoo_log = logging.getLogger('metaring.zookeeper.kazoo')
_kazoo_log.setLevel(logging.CRITICAL)


def as_error(error: Exception, action: str) -> Error:
    """For loops that must outlast any failure, such as a shortage of descriptors or threads."""
    if isinstance(error, Error):
        return error
    return Unavailable(f'cannot {action}: {type(error).__name__}: {error}'.removesuffix(': '))


class Session:
    """One caller. `poll`, `children` and `set_registered` raise Unavailable while ZooKeeper does
    not answer, and PermissionDenied if it refuses."""

    def __init__(self, hosts: str, seconds: float = SESSION_SECONDS,
                 credentials: str | None = None, **kazoo_options: Any) -> None:
        """`seconds` is the session timeout. With `credentials`, 'USER:PASSWORD', everybody can
        read the znodes that this session creates, and only that user can change them.
        Kazoo's option `timeout` is another name for `seconds`."""
        if KazooClient is None:
            raise Unsupported('ZooKeeper discovery needs kazoo: install python3-kazoo')
        seconds = kazoo_options.pop('timeout', seconds)
        if not isinstance(seconds, (int, float)) or not 0 < seconds < math.inf:
            raise InvalidArgument(f'invalid ZooKeeper session timeout {seconds!r:.200}: expected a '
                                  'positive number of seconds')
        self._hosts = hosts
        self._seconds = seconds
        self._options = {'connection_retry': _RECONNECT, 'logger': _kazoo_log, **kazoo_options}
        if credentials is not None:
            self._options['auth_data'] = [('digest', credentials)]
            self._options['default_acl'] = security.CREATOR_ALL_ACL + security.READ_ACL_UNSAFE
        try:
            KazooClient(hosts, timeout=seconds, **self._options)  # only checks its arguments
        except ValueError:
            raise InvalidArgument(f'invalid ZooKeeper servers {hosts!r:.200}: expected '
                                  'HOST:PORT[,HOST:PORT...]') from None
        self._client: Any = None
        self._connected_at = 0.0  # or when the client was created
        self._changed = threading.Event()  # set by kazoo's threads
        self._children: dict[str, tuple[str, ...]] = {}
        self._registered: dict[str, bool] = {}

    def poll(self) -> None:
        """Connects if need be, and drops cached answers that are out of date."""
        now = time.monotonic()
        if self._client is not None and self._client.connected:
            self._connected_at = now
        elif self._client is None or now > self._connected_at + 2 * self._seconds:
            self._connect()
        if not self._client.connected:
            raise Unavailable(f'cannot connect to ZooKeeper at {self._hosts}')
        if self._changed.is_set():
            self._changed.clear()
            self._children.clear()
            self._registered.clear()

    def children(self, path: str) -> tuple[str, ...]:
        """The names below `path`; none if it does not exist."""
        if path not in self._children:
            with self._errors('read', path):
                names = ()
                if self._wait(self._client.exists_async(path, self._note_change)):
                    names = self._wait(self._client.get_children_async(path, self._note_change))
            self._children[path] = tuple(names)
        return self._children[path]

    def set_registered(self, path: str, wanted: bool) -> None:
        """Creates or deletes an ephemeral znode. One that belongs to another session, such as that
        of a killed predecessor, is left alone and replaced when it expires."""
        if self._registered.get(path) == wanted:
            return
        with self._errors('register', path), contextlib.suppress(exceptions.NodeExistsError):
            found = self._wait(self._client.exists_async(path, self._note_change))
            if wanted and not found:
                self._wait(self._client.create_async(path, ephemeral=True, makepath=True))
            elif found and not wanted and found.ephemeralOwner in (self._client.client_id or ()):
                self._wait(self._client.delete_async(path))
        self._registered[path] = wanted

    def close(self) -> None:
        """Ends the session, which removes its ephemeral znodes."""
        client, self._client = self._client, None
        if client is not None:
            # A client that failed to start raises from stop, after it has stopped its threads.
            with contextlib.suppress(Exception):
                client.stop()
            with contextlib.suppress(Exception):
                client.close()

    def _connect(self) -> None:
        self.close()
        self._changed.set()
        try:
            self._client = KazooClient(self._hosts, timeout=self._seconds, **self._options)
            self._client.add_listener(self._note_change)
            self._connected_at = time.monotonic()
            self._client.start_async().wait(min(self._seconds, 2))
        except Exception as error:
            self.close()
            raise as_error(error, f'connect to ZooKeeper at {self._hosts}') from None

    def _note_change(self, _event: object) -> None:
        self._changed.set()

    def _wait(self, result: Any) -> Any:
        return result.get(timeout=self._seconds)

    @contextlib.contextmanager
    def _errors(self, action: str, path: str) -> Iterator[None]:
        try:
            yield
        except (exceptions.NoAuthError, exceptions.AuthFailedError):
            raise PermissionDenied(f'cannot {action} {path}: ZooKeeper denies access; check the '
                                   'credentials and the ACL') from None
        except (exceptions.KazooException, KazooTimeoutError) as error:
            raise Unavailable(f'cannot {action} {path} in ZooKeeper at {self._hosts}: '
                              f'{type(error).__name__}') from None
