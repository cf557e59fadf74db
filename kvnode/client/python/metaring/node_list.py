# SPDX-License-Identifier: Apache-2.0
"""Where nodes are found, as every configuration spells it
(kvnode/client/discovery/node_list.h), in entries:

    HOST[:PORT]  a node; or several, when the name HOST has several addresses
    file:PATH    those that the file lists, HOST[:PORT] on each line; '#' begins a comment

What they stand for changes with name servers and files, so it is looked up again when nodes fail.
"""

import functools
import ipaddress
import pathlib
import re
import socket
from collections.abc import Iterable
from typing import NamedTuple

from .errors import InvalidArgument
from .user_input import read_text_file, resolve_path

ENDPOINTS_MAX = 16_384
DEFAULT_PORT = 7400
_FILE_ENTRY = 'file:'
_LIST_BYTES_MAX = 4 << 20
_HOST_BYTES_MAX = 255
_NAMES_LOOKED_UP_MAX = 64
_HOST = re.compile(r'''(?:(?![][/,;"'])[!-~])+''')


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
    """'HOST[:PORT]', an IPv6 address in brackets; or (host, port). InvalidArgument."""
    host, port = _split(given.strip()) if isinstance(given, str) else given
    if not isinstance(port, int) or not 0 < port < 65_536:
        raise _bad_address(given, 'the port must be a number from 1 to 65535')
    good_host = isinstance(host, str) and len(host) <= _HOST_BYTES_MAX and _HOST.fullmatch(host)
    if not good_host or (':' not in host and any(len(label) > 63 for label in host.split('.'))):
        raise _bad_address(given, 'the host must be a DNS name or an IP address')
    return Endpoint(host, port)


def _bad_address(given: object, why: str) -> InvalidArgument:
    return InvalidArgument(f'invalid address {given!r:.130}: {why}')


def _split(text: str) -> tuple[str, int]:
    if ':' in text and not text.endswith(']'):
        host, _, digits = text.rpartition(':')
        port = int(digits) if digits.isascii() and digits.isdigit() and len(digits) <= 5 else 0
    elif not text or text.isdigit() or text[0] in '.~-':
        # Without a port, a path or a port alone must not pass for a host name.
        raise _bad_address(text, 'expected HOST or HOST:PORT')
    else:
        host, port = text, DEFAULT_PORT
    if host.startswith('[') and host.endswith(']'):
        return host[1:-1], port
    if ':' in host:
        raise _bad_address(text, 'expected HOST:PORT, with an IPv6 address in brackets')
    return host, port


def _check_count(count: int) -> None:
    if count == 0:
        raise InvalidArgument('the list of endpoints is empty')
    if count > ENDPOINTS_MAX:
        raise InvalidArgument(f'more than the limit of {ENDPOINTS_MAX} endpoints')


def parse_endpoints(given: str | Iterable[str | tuple[str, int]]) -> tuple[Endpoint, ...]:
    """A list of endpoints, or 'HOST:PORT,HOST:PORT'. 1 to ENDPOINTS_MAX; InvalidArgument."""
    parts = given.split(',') if isinstance(given, str) else given
    endpoints = tuple(dict.fromkeys(parse_endpoint(part) for part in parts))
    _check_count(len(endpoints))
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
    entries: list[Entry] = []
    for part in given.split(',') if isinstance(given, str) else given:
        if not isinstance(part, str):
            entries.append(parse_endpoint(part))
        elif part.strip() == _FILE_ENTRY:
            raise InvalidArgument("'file:' must be followed by a path")
        elif part.strip().startswith(_FILE_ENTRY):
            entries.append(resolve_path(part.strip().removeprefix(_FILE_ENTRY), folder).absolute())
        elif ',' in part:
            entries += parse_entries(part, folder)
        else:
            entries.append(parse_endpoint(part))
    _check_count(len(entries))
    return tuple(dict.fromkeys(entries))


def read_nodes(entries: Iterable[Entry]) -> tuple[Endpoint, ...]:
    """With what files have now, names as they are. InvalidArgument, NotFound."""
    nodes: list[Endpoint] = []
    for entry in entries:
        if isinstance(entry, pathlib.Path):
            nodes += _parse_file(entry, read_text_file(entry, _LIST_BYTES_MAX))
        else:
            nodes.append(entry)
        _check_count(len(nodes))
    return tuple(dict.fromkeys(nodes))


@functools.lru_cache(maxsize=4)  # a list is read again after every failed attempt
def _parse_file(file: pathlib.Path, content: bytes) -> tuple[Endpoint, ...]:
    nodes: list[Endpoint] = []
    for number, line in enumerate(content.splitlines(), 1):
        entry = line.partition(b'#')[0].decode(errors='replace').strip()
        try:
            for part in entry.split(',') if entry else ():
                nodes.append(parse_endpoint(part))
                _check_count(len(nodes))
        except InvalidArgument as error:
            raise InvalidArgument(f'{file}:{number}: {error.message}') from None
    if not nodes:
        raise InvalidArgument(f'{file}: the file lists no nodes')
    return tuple(nodes)


def find_nodes(entries: Iterable[Entry]) -> tuple[Endpoint, ...]:
    """Each address of a name that has several, too. It waits for name servers. Only the first 64
    names are looked up: in a longer list, each further name stands for one node."""
    found: list[Endpoint] = []
    names = 0
    for node in read_nodes(entries):
        if names < _NAMES_LOOKED_UP_MAX and not _is_numeric(node.host):
            names += 1
            found += _nodes_of(node)
        else:
            found.append(node)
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


@functools.lru_cache(maxsize=ENDPOINTS_MAX)
def _is_numeric(host: str) -> bool:
    try:
        ipaddress.ip_address(host)
    except ValueError:
        return False
    return True
