# SPDX-License-Identifier: Apache-2.0
"""Finds the nodes of a cluster through ZooKeeper. Needs kazoo (python3-kazoo).

    from metaring import Client, zookeeper
    client = Client(lambda: zookeeper.get_node_list('zk-1:2181,zk-2:2181'))

metaring-zookeeper(8) registers each node as two empty, ephemeral znodes:

    PATH/clients/HOST:PORT    its address for clients
    PATH/peers/HOST:PORT      its address for other nodes

ZooKeeper supplies addresses only. Certificates and the cluster map decide who is a member.
"""

import ipaddress
import logging
import re
import threading
from typing import Any

from . import fork
from .errors import Error, InvalidArgument, NotFound, Unavailable
from .zookeeper_session import Session, as_error

__all__ = ['NodeWatcher', 'get_node_list']

DEFAULT_PATH = '/metaring'
# Below the clients' limit, so that the list can be combined with other endpoints.
ADDRESSES_MAX = 10_000
POLL_SECONDS = 0.25
_HOST_BYTES_MAX = 253
_LABEL = r'[A-Za-z0-9_][A-Za-z0-9_-]{0,62}'
_ADDRESS = re.compile(rf'(?:(?P<name>{_LABEL}(?:\.{_LABEL})*\.?)|\[(?P<ipv6>[0-9A-Fa-f:.]+)\])'
                      r':(?P<port>[1-9][0-9]{0,4})')

_log = logging.getLogger('metaring.zookeeper')


def is_address(text: str) -> bool:
    """Whether `text` is exactly one HOST:PORT, and can mean nothing else in a list of endpoints."""
    match = _ADDRESS.fullmatch(text)
    if match is None or int(match['port']) > 65_535:
        return False
    if match['name']:
        return len(match['name']) <= _HOST_BYTES_MAX and match['name'] != 'file'
    try:
        ipaddress.IPv6Address(match['ipv6'])
    except ValueError:
        return False
    return True


def check_path(path: str) -> str:
    """The znode of a cluster, without a trailing slash. InvalidArgument."""
    if not re.fullmatch(r'(/(?!\.\.?(/|\Z))[A-Za-z0-9_.-]+)+/?', path):
        raise InvalidArgument(f'invalid ZooKeeper path {path!r:.200}: expected a path such as '
                              f'{DEFAULT_PATH}, made of letters, digits, "_", "." and "-"')
    return path.rstrip('/')


class Registry:
    """The addresses below one znode. Anybody may have written the names there. One caller."""

    def __init__(self, session: Session, path: str) -> None:
        self._session = session
        self._path = path
        self._names: tuple[str, ...] = ()
        self._addresses: tuple[str, ...] = ()
        self._ignored = 0

    def read(self) -> tuple[str, ...]:
        """Sorted, without invalid names, and at most ADDRESSES_MAX. Raises as Session does."""
        names = self._session.children(self._path)
        if names != self._names:
            self._names = names
            self._addresses = tuple(sorted(filter(is_address, names))[:ADDRESSES_MAX])
            self._report(set(names).difference(self._addresses))
        return self._addresses

    def _report(self, ignored: set[str]) -> None:
        if ignored and len(ignored) != self._ignored:
            _log.warning('ignoring %d entries of %s that are not HOST:PORT or exceed the limit of '
                         '%d, such as %.100a', len(ignored), self._path, ADDRESSES_MAX,
                         min(ignored))
        self._ignored = len(ignored)


class NodeWatcher:
    """Follows the registered nodes on a thread of its own. Thread-safe, usable after fork, and a
    context manager. Pass its `get_node_list` to Client or DistributedKVStore."""

    def __init__(self, hosts: str, path: str = DEFAULT_PATH, **kazoo_options: Any) -> None:
        """`hosts` is 'HOST:PORT,HOST:PORT'. Further options, such as those for TLS, go to
        KazooClient; `timeout` is the session timeout in seconds. InvalidArgument; Unsupported if
        kazoo is not installed."""
        self._hosts = hosts
        self._path = f'{check_path(path)}/clients'
        self._options = kazoo_options
        self._addresses: tuple[str, ...] = ()  # the last answer that was not empty
        self._failure: Error = Unavailable(f'ZooKeeper at {hosts} did not answer in time')
        self._closed = False
        self.reset_after_fork()
        fork.register(self)
        self._start()

    def reset_after_fork(self) -> None:
        self._lock = threading.Lock()
        self._thread: threading.Thread | None = None
        self._found = threading.Event()
        self._stop = threading.Event()

    def get_node_list(self, timeout: float = 10) -> list[str]:
        """The client addresses of the nodes, as 'HOST:PORT'. Once any were found it never waits or
        fails: while ZooKeeper is down or lists no node, the result is the last list. Until then it
        waits for `timeout` seconds and raises Unavailable, NotFound or PermissionDenied."""
        fork.check()
        self._start()
        if not self._addresses and not self._found.wait(timeout):
            raise type(self._failure)(self._failure.message)
        return list(self._addresses)

    def close(self) -> None:
        """Ends the session. The last list stays available."""
        fork.check()
        with self._lock:
            self._closed = True
        self._stop.set()
        if self._thread is not None:
            self._thread.join()

    def __enter__(self) -> 'NodeWatcher':
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _start(self) -> None:
        with self._lock:
            if self._thread is None and not self._closed:
                session = Session(self._hosts, **self._options)
                thread = threading.Thread(target=self._follow, args=(session,),
                                          name='metaring-zookeeper', daemon=True)
                try:
                    thread.start()
                    self._thread = thread
                except RuntimeError as error:  # the next get_node_list tries again
                    self._failure = as_error(error, 'start a thread')

    def _follow(self, session: Session) -> None:
        registry = Registry(session, self._path)
        failing = False
        while not self._stop.is_set():
            try:
                session.poll()
                self._take(registry.read())
                failing = False
            except Exception as raised:
                error = as_error(raised, f'follow {self._path} in ZooKeeper')
                if self._addresses and not failing:
                    _log.warning('%s; keeping the last list of nodes', error.message)
                self._failure, failing = error, True
            self._stop.wait(POLL_SECONDS)
        session.close()

    def _take(self, addresses: tuple[str, ...]) -> None:
        if not addresses:
            raise NotFound(f'no node is registered at {self._path} in ZooKeeper at {self._hosts}; '
                           'run metaring-zookeeper on the nodes')
        self._addresses = addresses
        self._found.set()


_watchers: dict[tuple[str, str], NodeWatcher] = {}


def get_node_list(hosts: str, path: str = DEFAULT_PATH, timeout: float = 10) -> list[str]:
    """NodeWatcher.get_node_list of a watcher that all calls with these `hosts` and `path` share.
    It lasts as long as the process."""
    watcher = _watchers.get((hosts, path))
    if watcher is None:
        created = NodeWatcher(hosts, path)
        watcher = _watchers.setdefault((hosts, path), created)
        if watcher is not created:
            created.close()
    return watcher.get_node_list(timeout)
