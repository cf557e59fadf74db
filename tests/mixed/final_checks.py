# SPDX-License-Identifier: Apache-2.0
"""The end of a run: stop the clients, read everything back, verify, and stop every daemon.

A check that fails is a finding, and the remaining checks still run.
"""

import contextlib
import pathlib
import re
from collections.abc import Iterator

from board import Board, Stage
from client import Client
from client_process import ClientProcess
from conductor import HARNESS_FAILURES, Conductor, headline, tail
from eventual_clients import LWW, SIBLINGS
from harness import COMMAND_SECONDS, READY_SECONDS
from rig import Rig, logs_in

_SANITIZER_REPORT = re.compile(r'^SUMMARY: \w+Sanitizer: .*|^\S+ runtime error: .*')


@contextlib.contextmanager
def _checking(board: Board, kind: str, what: str) -> Iterator[None]:
    try:
        yield
    except HARNESS_FAILURES as error:
        board.report(kind, board.phase().name, f'{what}: {headline(error)}', tail(str(error)))


def read_back(rig: Rig, board: Board, conductor: Conductor, clients: list[Client],
              processes: list[ClientProcess]) -> None:
    board.say('stopping the clients')
    board.shared.stage = Stage.STOP
    conductor.wait_for(lambda: all(each.progress.stopped for each in clients), READY_SECONDS)
    for client in clients:
        if not client.progress.stopped:
            board.report(client.kind, board.phase().name, 'a call does not return', client.name)
    unmount(rig, board)
    board.say('reading everything back')
    with _checking(board, 'mount', 'reading back failed'):
        rig.mount(rig.addresses.fresh_mount)
        board.shared.stage = Stage.READ_BACK
        if not conductor.wait_for(lambda: all(each.has_ended() for each in processes),
                                  COMMAND_SECONDS):
            raise AssertionError('it did not end in time')
        conductor.check_daemons()
        if not conductor.has_lost_mount and not all(each.has_succeeded() for each in processes):
            raise AssertionError('a client process has died')


def unmount(rig: Rig, board: Board) -> None:
    for mount in rig.mounts:
        if mount.process:
            with _checking(board, 'mount', 'unmounting failed'):
                mount.end()
            mount.destroy()
            if mount.rescue_entries():
                board.report('mount', board.phase().name, 'acknowledged changes were not stored',
                             mount.rescue('list', status=None))


def verify(rig: Rig, board: Board) -> None:
    board.say('checking the volume and the replicas')
    volume = rig.mounts[0]
    volume.endpoints = rig.addresses.endpoints()
    with _checking(board, 'cluster', 'the volume is not clean'):
        volume.check()
    with _checking(board, 'cluster', 'the replicas are not equal'):
        rig.kvctl('cluster', 'verify')
    for keyspace in LWW, SIBLINGS:
        with _checking(board, 'cluster', 'an eventual keyspace cannot be repaired'):
            rig.kvctl('repair', keyspace)


def stop_nodes(rig: Rig, board: Board) -> None:
    for node in rig.members:
        if node.process:
            with _checking(board, 'node', 'stopping failed'):
                node.stop()


def report_sanitizers(directory: pathlib.Path, board: Board) -> None:
    """A daemon that was killed on purpose has no exit status that would show a report."""
    for name, path in logs_in(directory).items():
        with open(path, encoding='utf-8', errors='replace') as log:
            for report in dict.fromkeys(line for line in log if _SANITIZER_REPORT.match(line)):
                board.report(name.partition('-')[0], board.phase().name,
                             f'sanitizer report: {report}', f'in the log of {name}')
