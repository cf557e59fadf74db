# SPDX-License-Identifier: Apache-2.0
"""The command metaring-zookeeper(8): registers this machine's node in ZooKeeper, and keeps `file:`
node lists current for kvnode, fusefs and kvctl. It never gives up on ZooKeeper."""

import argparse
import functools
import http.client
import logging
import re
import signal
import sys
import time
from collections.abc import Callable, Sequence

from .client import VERSION
from .errors import Error, InvalidArgument, NotFound, Unavailable
from .node_list import parse_endpoint
from .user_input import read_text_file
from .zookeeper import DEFAULT_PATH, POLL_SECONDS, Registry, check_path, is_address
from .zookeeper_file import NodeListFile
from .zookeeper_session import SESSION_SECONDS, Session, as_error

_PROGRAM = 'metaring-zookeeper'
_LINGER_SECONDS = 60.0
_READY_EVERY_SECONDS = 1
_READY_WITHIN_SECONDS = 3
_EXIT_USAGE = 2

_log = logging.getLogger('metaring.zookeeper')


def _address(text: str) -> str:
    if not is_address(text):
        raise argparse.ArgumentTypeError(f'{text!r} is not HOST:PORT (IPv6 goes in brackets)')
    return text


def _node_address(text: str) -> str:
    if parse_endpoint(_address(text)).host in ('0.0.0.0', '::'):
        raise argparse.ArgumentTypeError(f'other machines cannot connect to {text}; give the '
                                         'address that the node advertises')
    return text


def _seconds(low: int, text: str) -> float:
    if not re.fullmatch(r'[0-9]{1,5}(\.[0-9]+)?', text) or not low <= float(text) <= 86_400:
        raise argparse.ArgumentTypeError(f'{text!r} is not a number of seconds from {low} to 86400')
    return float(text)


def _parse(arguments: Sequence[str] | None) -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog=_PROGRAM, allow_abbrev=False,
        description='Register a Metaring node in ZooKeeper, and keep lists of the nodes current.')
    add = parser.add_argument
    add('--version', action='version', version=f'{_PROGRAM} {VERSION}')
    add('--servers', required=True, metavar='HOST:PORT[,...]', help='the ZooKeeper servers')
    add('--path', default=DEFAULT_PATH, help=f"the cluster's znode [{DEFAULT_PATH}]")
    add('--client-address', type=_node_address, metavar='HOST:PORT',
        help="register this address of the node's listener for clients")
    add('--peer-address', type=_node_address, metavar='HOST:PORT',
        help="register this address of the node's listener for other nodes")
    add('--ready-at', type=_address, metavar='HOST:PORT',
        help='register the client address only while /readyz at this listen.http succeeds')
    add('--clients-file', metavar='FILE', help='list the client addresses here, for clients')
    add('--peers-file', metavar='FILE', help='list the peer addresses here, for node.seeds')
    add('--linger', type=functools.partial(_seconds, 0), default=_LINGER_SECONDS, metavar='SECONDS',
        help=f'keep an address in the files after it has left ZooKeeper [{_LINGER_SECONDS:.0f}]')
    add('--session-timeout', type=functools.partial(_seconds, 1), default=SESSION_SECONDS,
        metavar='SECONDS', help=f'the ZooKeeper session timeout [{SESSION_SECONDS:.0f}]')
    add('--credentials-file', metavar='FILE',
        help="USER:PASSWORD for ZooKeeper's digest scheme; only this user can then register")
    options = parser.parse_args(arguments)
    if not (options.client_address or options.peer_address or options.clients_file
            or options.peers_file):
        parser.error('nothing to do: give an address to register or a file to write')
    if options.ready_at and not options.client_address:
        parser.error('--ready-at needs --client-address')
    return options


def _read_credentials(path: str) -> str:
    text = read_text_file(path, 1 << 20).decode(errors='replace').strip()
    if not re.fullmatch(r'[!-9;-~]{1,255}:[ -~]{1,255}', text):
        raise InvalidArgument(f'{path}: expected one line of ASCII, USER:PASSWORD')
    return text


class _Readiness:
    """Whether the node serves clients."""

    def __init__(self, address: str) -> None:
        self._endpoint = parse_endpoint(address)
        self._next_at = 0.0
        self._ready = False

    def check(self) -> None:
        """Unavailable if it does not."""
        if time.monotonic() >= self._next_at:
            self._ready = self._ask()
            self._next_at = time.monotonic() + _READY_EVERY_SECONDS
        if not self._ready:
            raise Unavailable(f'the client address is not registered, because http://'
                              f'{self._endpoint}/readyz does not report a ready node')

    def _ask(self) -> bool:
        connection = http.client.HTTPConnection(*self._endpoint, timeout=_READY_WITHIN_SECONDS)
        try:
            connection.request('GET', '/readyz')
            return connection.getresponse().status == http.client.OK
        except (OSError, http.client.HTTPException):
            return False
        finally:
            connection.close()


class _Job:
    """Work that is repeated for ever. A failure is logged when it begins, and so is its end."""

    def __init__(self, action: str, success: str, work: Callable[[], None]) -> None:
        self._action = action
        self._success = success
        self._work = work
        self._logged = ''

    def run(self) -> bool:
        try:
            self._work()
            level, outcome = logging.INFO, self._success
        except Exception as error:
            level, outcome = logging.WARNING, as_error(error, self._action).message
        if outcome != self._logged:
            _log.log(level, '%s', outcome)
            self._logged = outcome
        return level == logging.INFO


class _Agent:
    def __init__(self, options: argparse.Namespace) -> None:
        path = check_path(options.path)
        credentials = options.credentials_file and _read_credentials(options.credentials_file)
        self._session = Session(options.servers, options.session_timeout, credentials or None)
        self._connect = _Job('connect to ZooKeeper',
                             f'connected to ZooKeeper at {options.servers}', self._session.poll)
        self._jobs: list[_Job] = []
        self._files: list[NodeListFile] = []
        self._stopping = False
        # A node that has lost its data is not ready, and the others must find it to take it back.
        self._add_registration(f'{path}/peers', options.peer_address, None)
        self._add_registration(f'{path}/clients', options.client_address, options.ready_at)
        self._add_file(f'{path}/clients', options.clients_file, options.linger)
        self._add_file(f'{path}/peers', options.peers_file, options.linger)

    def run(self) -> None:
        while not self._stopping:
            if self._connect.run():
                for job in self._jobs:
                    job.run()
            else:
                for file in self._files:
                    file.pause()
            time.sleep(POLL_SECONDS)
        self._session.close()

    def stop(self, *_: object) -> None:
        self._stopping = True

    def _add_registration(self, parent: str, address: str | None, ready_at: str | None) -> None:
        if address is None:
            return
        znode = f'{parent}/{address}'
        readiness = _Readiness(ready_at) if ready_at else None

        def register() -> None:
            try:
                if readiness is not None:
                    readiness.check()
            except Unavailable:
                self._session.set_registered(znode, False)
                raise
            self._session.set_registered(znode, True)
        self._jobs.append(_Job(f'register {znode}', f'registered {znode}', register))

    def _add_file(self, parent: str, name: str | None, linger: float) -> None:
        if name is None:
            return
        file = NodeListFile(name, linger)
        if any(other.path == file.path for other in self._files):
            raise InvalidArgument('--clients-file and --peers-file must be different files')
        registry = Registry(self._session, parent)

        def update() -> None:
            addresses = registry.read()
            if file.update(addresses, time.monotonic()):
                _log.info('wrote %d addresses to %s', len(file), file.path)
            if not addresses:
                raise NotFound(f'no node is registered at {parent}; {file.path} stays as it is')
        self._files.append(file)
        self._jobs.append(_Job(f'follow {parent}', f'following {parent}', update))


def main(arguments: Sequence[str] | None = None) -> int:
    options = _parse(arguments)
    logging.basicConfig(format='%(levelname)s: %(message)s', level=logging.INFO)
    try:
        agent = _Agent(options)
    except Error as error:
        print(f'{_PROGRAM}: {error.message}', file=sys.stderr)
        return _EXIT_USAGE
    signal.signal(signal.SIGTERM, agent.stop)
    signal.signal(signal.SIGINT, agent.stop)
    agent.run()
    return 0
