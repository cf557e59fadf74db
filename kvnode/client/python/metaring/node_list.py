# SPDX-License-Identifier: Apache-2.0
"""Where nodes are found, as every configuration spells it
(kvnode/client/discovery/node_list.h), in entries:

    HOST:PORT    a node; or several, when the name HOST has several addresses
    file:PATH    those that the file lists, an entry HOST:PORT a line; '#' begins a comment

What they stand for changes with name servers and files, so it is looked up again when nodes fail.
"""

import pathlib
import socket
from collections.abc import Iterable
from typing import NamedTuple

from .errors import InvalidArgument, NotFound

ENDPOINTS_MAX = 64
_FILE_ENTRY = 'file:'
_LIST_BYTES_MAX = 1 << 20


class Endpoint(NamedTuple):
    """Where a node listens. `host` is a name or a numeric address, without brackets."""

    host: str
    port: int

    @property
    def certificate_name(self) -> str:
        """That its certificate must be good for."""
        return self.host

    def __str__(self) -> str:
        return f'[{self.host}]:{self.port}' if ':' in self.host else f'{self.host}:{self.port}'


def parse_endpoint(given: str | tuple[str, int]) -> Endpoint:
    """'HOST:PORT', an IPv6 address in brackets; or (host, port). InvalidArgument."""
    host, port = _split(given) if isinstance(given, str) else given
    good_host = isinstance(host, str) and host and all(
        ' ' < c < '\x7f' and c not in '[]/,' for c in host)
    if good_host and ':' not in host:
        good_host = all(len(label) <= 63 for label in host.split('.'))
    if not good_host or not isinstance(port, int) or not 0 < port < 65_536:
        raise InvalidArgument(f'{given!r} is not HOST:PORT (an IPv6 address in brackets)')
    return Endpoint(host, port)


def _split(text: str) -> tuple[str, int]:
    host, _, digits = text.rpartition(':')
    port = int(digits) if digits.isascii() and digits.isdigit() and len(digits) <= 5 else 0
    if host.startswith('[') and host.endswith(']'):
        return host[1:-1], port
    return ('' if ':' in host else host), port


def parse_endpoints(given: str | Iterable[str | tuple[str, int]]) -> tuple[Endpoint, ...]:
    """A list of endpoints, or 'HOST:PORT,HOST:PORT'. 1 to ENDPOINTS_MAX; InvalidArgument."""
    parts = given.split(',') if isinstance(given, str) else given
    endpoints = tuple(dict.fromkeys(parse_endpoint(part) for part in parts))
    if not 1 <= len(endpoints) <= ENDPOINTS_MAX:
        raise InvalidArgument(f'endpoints are 1 to {ENDPOINTS_MAX}, not {len(endpoints)}')
    return endpoints


class AddressOfName(Endpoint):
    """One of several addresses of a name, which the certificate must be good for."""

    name: str

    @property
    def certificate_name(self) -> str:
        return self.name


Entry = Endpoint | pathlib.Path


def parse_entries(given: str | Iterable[str | tuple[str, int]],
                  folder: pathlib.Path = pathlib.Path()) -> tuple[Entry, ...]:
    """A list of entries, or 'ENTRY,ENTRY'; paths are relative to `folder`. InvalidArgument."""
    parts = given.split(',') if isinstance(given, str) else given
    entries: list[Entry] = []
    for part in parts:
        if not isinstance(part, str) or not part.startswith(_FILE_ENTRY):
            entries.append(parse_endpoint(part))
        elif path := part.removeprefix(_FILE_ENTRY):
            entries.append((folder / path).absolute())
        else:
            raise InvalidArgument(f'{part!r} is not file:PATH')
    if not 1 <= len(entries) <= ENDPOINTS_MAX:
        raise InvalidArgument(f'endpoints are 1 to {ENDPOINTS_MAX}, not {len(entries)}')
    return tuple(dict.fromkeys(entries))


def read_nodes(entries: Iterable[Entry]) -> tuple[Endpoint, ...]:
    """With what files have now, names as they are. InvalidArgument, NotFound."""
    nodes: list[Endpoint] = []
    for entry in entries:
        nodes += _read_file(entry) if isinstance(entry, pathlib.Path) else [entry]
    return tuple(dict.fromkeys(nodes))[:ENDPOINTS_MAX]


def _read_file(file: pathlib.Path) -> list[Endpoint]:
    nodes = []
    try:
        with file.open(encoding='utf-8', errors='replace') as lines:
            text = lines.read(_LIST_BYTES_MAX)
    except OSError as error:
        raise NotFound(f'{file}: cannot be read: {error.strerror}') from None
    for number, line in enumerate(text.split('\n'), 1):
        entry = line.partition('#')[0].strip()
        if not entry:
            continue
        try:
            nodes.append(parse_endpoint(entry))
        except InvalidArgument as error:
            raise InvalidArgument(f'{file}:{number}: {error.message}') from None
    if not nodes:
        raise InvalidArgument(f'{file}: it lists no node')
    return nodes


def find_nodes(entries: Iterable[Entry]) -> tuple[Endpoint, ...]:
    """Each address of a name that has several, too. It waits for name servers."""
    found: list[Endpoint] = []
    for node in read_nodes(entries):
        found += _nodes_of(node)
    return tuple(dict.fromkeys(found))[:ENDPOINTS_MAX]


def _nodes_of(node: Endpoint) -> list[Endpoint]:
    try:
        answers = socket.getaddrinfo(*node, type=socket.SOCK_STREAM)
    except (OSError, UnicodeError):
        return [node]  # connecting tells why
    addresses = dict.fromkeys((family, str(address[0])) for family, _, _, _, address in answers)
    families = [family for family, _ in addresses]
    # A node often has one of each family.
    if all(families.count(family) == 1 for family in families):
        return [node]
    nodes: list[Endpoint] = []
    for _, address in addresses:
        one = AddressOfName(address, node.port)
        one.name = node.host
        nodes.append(one)
    return nodes


def may_change(entries: Iterable[Entry]) -> bool:
    """Whether they may stand for other nodes later."""
    return any(isinstance(entry, pathlib.Path) or not _is_numeric(entry.host) for entry in entries)


def _is_numeric(host: str) -> bool:
    try:
        socket.getaddrinfo(host, None, flags=socket.AI_NUMERICHOST)
    except (OSError, UnicodeError):
        return False
    return True
