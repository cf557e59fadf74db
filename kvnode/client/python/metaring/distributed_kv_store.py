# SPDX-License-Identifier: Apache-2.0
"""DistributedKVStore: put, get and delete on whichever nodes a function names."""

import codecs
import ipaddress
import os
import shlex
import time
from collections.abc import Callable, Iterable, Mapping
from typing import Any, TypeVar

from .admin import Mode, parse_choice
from .any_keyspace import Keyspace, Level
from .client import Client
from .errors import (Error, Exists, InvalidArgument, NotFound, PermissionDenied, Unavailable,
                     UnknownOutcome)
from .node_list import DEFAULT_PORT
from .node_set import Node, NodeSource
from .transaction import Text

KEYSPACE_DEFAULT = 'default'
_HEALTH_SECONDS_MAX = 10.0
_UNUSED_KEY = b'\xff\xff\xff\xffprobe'
# How long it may take until every node knows a keyspace that another client has just created.
_SPREAD_SECONDS = 5.0

Result = TypeVar('Result')


class DistributedKVStore:
    """Thread-safe, and a context manager.

    `node_id` names this program in the nodes' logs. `get_node_list_func` returns the nodes as IP
    addresses, 'HOST[:PORT]' or (host, port); `port` is for those that name none. It is asked now,
    and again whenever a node fails, so nodes may come and go. When it fails itself, later, the
    nodes that it named last are used.

    The first operation creates `keyspace` if it does not exist and the certificate allows it.
    `mode` ('strong' or 'eventual') is the mode that it is created with, and that an existing
    keyspace must have. None accepts any, and creates a strong one.

    Certificates are given as `ca`, `cert` and `key`, or in a kvctl.toml: `config`, else the one
    that METARING_CONFIG names, else the user's; endpoints in it are not used. Other options are
    those of Client, such as `consistency`, the default level in an eventual keyspace.

    Keys and values are bytes or str. `get` returns bytes, or a str if there is an `encoding`. A
    str value is stored in that encoding, else in UTF-8; a str key always in UTF-8.
    """

    def __init__(self, node_id: object, get_node_list_func: NodeSource, *,
                 keyspace: str = KEYSPACE_DEFAULT, config: str | os.PathLike[str] | None = None,
                 mode: Mode | str | None = None, encoding: str | None = None,
                 port: int = DEFAULT_PORT, **options: Any) -> None:
        self.node_id = node_id
        self._mode = parse_choice(Mode, 'mode', mode)
        self._encoding = _checked_encoding(encoding)
        self._client = Client(_with_port(get_node_list_func, port), config=config,
                              name=str(node_id), **options)
        self._keyspace: Keyspace = self._client.keyspace(keyspace)
        self._ready = False  # an operation has found the keyspace

    def __enter__(self) -> 'DistributedKVStore':
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        self._client.close()

    def put(self, key: Text, value: Text, *, consistency: Level = None) -> None:
        self._use(lambda: self._keyspace.put(key, self._encoded(value), consistency=consistency))

    def put_many(self, items: Mapping[Any, Text] | Iterable[tuple[Text, Text]]) -> None:
        """As Keyspace.put_many."""
        if not self._ready:
            self._use(self._check_readable)
        pairs = items.items() if isinstance(items, Mapping) else items
        self._keyspace.put_many((key, self._encoded(value)) for key, value in pairs)

    def get(self, key: Text, *, consistency: Level = None) -> Any:
        """bytes, or str with an encoding; None for a missing key. UnicodeDecodeError for a value
        that is not in the encoding."""
        value = self._use(lambda: self._keyspace.get(key, consistency=consistency))
        return value if value is None or self._encoding is None else value.decode(self._encoding)

    def delete(self, key: Text, *, consistency: Level = None) -> bool:
        """Whether there was such a key."""
        return self._use(lambda: self._keyspace.delete(key, consistency=consistency))

    def health_check(self) -> bool:
        """Whether a node answers and the cluster's data can be read and written. Takes ten seconds
        at most, and raises no metaring.Error. Client.health_check gives the reason."""
        try:
            timeout = min(self._client.timeout, _HEALTH_SECONDS_MAX)
            return bool(self._client.health_check(timeout=timeout))
        except Error:
            return False

    def _encoded(self, value: Text) -> Text:
        return value.encode(self._encoding) if self._encoding and isinstance(value, str) else value

    def _check_readable(self) -> None:
        self._keyspace.get(_UNUSED_KEY)

    def _use(self, operation: Callable[[], Result]) -> Result:
        if self._ready:
            return operation()
        self._ensure_keyspace()
        give_up = time.monotonic() + _SPREAD_SECONDS
        while True:
            try:
                result = operation()
            except NotFound:
                if time.monotonic() > give_up:
                    raise
                time.sleep(0.05)
            else:
                self._ready = True
                return result

    def _ensure_keyspace(self) -> None:
        if self._is_listed():
            return
        name = self._keyspace.name
        try:
            self._client.keyspace_create(name, mode=self._mode)
        except Exists:
            self._is_listed()  # another client was first, perhaps with another mode
        except UnknownOutcome as error:
            if not self._is_listed():
                raise Unavailable(f'cannot create keyspace {name!r}: {error.message}') from error
        except PermissionDenied:
            self._explain_denial()

    def _is_listed(self) -> bool:
        """InvalidArgument if the keyspace has another mode than the wanted one."""
        for info in self._client.keyspace_list(accept_unconfirmed=True):
            if info.name != self._keyspace.name:
                continue
            if self._mode is not None and info.mode is not self._mode:
                raise InvalidArgument(
                    f'keyspace {info.name!r} is {info.mode.name.lower()}, not '
                    f'{self._mode.name.lower()}; a mode cannot change, so use another keyspace')
            return True
        return False

    def _explain_denial(self) -> None:
        """Raises the error that a read gets, with the commands that fix it."""
        name = shlex.quote(self._keyspace.name)
        create = f'kvctl keyspace create {name}'
        if self._mode is Mode.EVENTUAL:
            create += ' --mode eventual'
        try:
            self._check_readable()
        except NotFound:
            raise NotFound(f'keyspace {self._keyspace.name!r} does not exist, and this certificate '
                           f'may not create it; ask an admin to run `{create}`') from None
        except PermissionDenied:
            client = shlex.quote(self._client.certificate_name() or 'CLIENT')
            raise PermissionDenied(
                f'this certificate has no grant for keyspace {self._keyspace.name!r}; ask an admin '
                f'to run `{create}` if it does not exist, and '
                f'`kvctl grant set {client} {name} write`') from None


def _checked_encoding(encoding: str | None) -> str | None:
    if encoding is None:
        return None
    try:
        ''.encode(encoding)  # refuses codecs that are not for text
        return codecs.lookup(encoding).name
    except (LookupError, TypeError, ValueError):
        raise InvalidArgument(f'encoding {encoding!r} is not a known text encoding') from None


def _with_port(source: NodeSource, port: int) -> NodeSource:
    def add_port(node: Any) -> Any:
        if isinstance(node, (ipaddress.IPv4Address, ipaddress.IPv6Address)):
            return str(node), port
        if not isinstance(node, str):
            return node
        try:
            return str(ipaddress.ip_address(node.strip())), port
        except ValueError:
            has_port = ':' in node and not node.rstrip().endswith(']')
            return node if has_port or port == DEFAULT_PORT else f'{node.strip()}:{port}'

    def get_nodes() -> Iterable[Node]:
        nodes = source()
        return [add_port(node) for node in (nodes.split(',') if isinstance(nodes, str) else nodes)]

    return get_nodes if callable(source) else source
