# SPDX-License-Identifier: Apache-2.0
"""One run from set-up to the final checks: which keyspaces, mounts and clients it has."""

import collections
import contextlib
import pathlib
import time
from collections.abc import Sequence

import final_checks
import schedule
from attribute_client import AttributeClient
from board import Board
from client import Client, Setting
from client_process import ClientProcess
from conductor import Conductor
from eventual_clients import LWW, SIBLINGS, eventual_clients
from faults import BALLAST
from file_access import Access, ApiAccess
from history_client import KEEP_VERSIONS, VERSIONS, HistoryClient
from increment_client import IncrementClient
from large_file_client import LargeFileClient
from log_client import LogClient
from mount_access import MountAccess
from rig import VOLUME, Rig
from shared_client import SharedClient, SharedFiles
from snapshot_client import SnapshotClient
from snapshot_writers import SNAPSHOTTED, Files, FileWriter, Keys, KeyWriter
from strong_clients import STRONG, strong_clients
from tree_client import TreeClient
from watch_clients import KvctlWatchClient, PythonWatchClient

_MOUNTS = {'default-1': '', 'default-2': '', 'writeback-1': 'writeback', 'writeback-2': 'writeback'}


def run(directory: pathlib.Path, cleanup: contextlib.ExitStack, board: Board, seed: int,
        seconds: float, kinds: Sequence[str]) -> None:
    # Waiting for a client process comes last, because a dying process can be stuck in a mount.
    waiting = cleanup.enter_context(contextlib.ExitStack())
    rig = Rig(directory, cleanup)
    _create_keyspaces(rig)
    setting = Setting(board, rig.addresses, seed)
    groups = [_file_clients(rig, setting), _key_clients(setting), _snapshot_clients(rig, setting)]
    clients = [client for group in groups for client in group]
    processes = []
    for group in groups:
        processes.append(ClientProcess(board, group))
        waiting.callback(processes[-1].wait)
        cleanup.callback(processes[-1].kill)
    conductor = Conductor(rig, board, clients, processes)
    # The set-up shows how slow the programs are, and so how long the final checks will take.
    final_seconds = min((time.monotonic() - board.began) * (1.5 + seconds / 1800), seconds / 4)
    try:
        conductor.run(schedule.steps(seed, kinds), board.began + seconds - final_seconds)
        if not conductor.has_lost_mount:
            final_checks.read_back(rig, board, conductor, clients, processes)
        for process in processes:
            process.kill()
        final_checks.unmount(rig, board)
        final_checks.verify(rig, board)
        final_checks.stop_nodes(rig, board)
    finally:
        final_checks.report_sanitizers(directory, board)
        print(_summary(clients, conductor, kinds), flush=True)


def _create_keyspaces(rig: Rig) -> None:
    rig.kvctl('volume', 'create', VOLUME)
    with rig.addresses.client() as client:
        client.keyspace_create(STRONG)
        client.keyspace_create(VERSIONS, keep_versions=KEEP_VERSIONS)
        client.keyspace_create(BALLAST)
        client.keyspace_create(SNAPSHOTTED)
        client.keyspace_create(LWW, mode='eventual', keep_versions=KEEP_VERSIONS)
        client.keyspace_create(SIBLINGS, mode='eventual', conflict='siblings')
    rig.kvctl('cluster', 'wait')


def _file_clients(rig: Rig, setting: Setting) -> list[Client]:
    mounts = []
    for name, options in _MOUNTS.items():
        mount = rig.mount(rig.directory / f'mount-{name}', options)
        mounts.append(MountAccess(name, mount.path, mount.log, options == 'writeback'))
    accesses: list[Access] = [ApiAccess('api', rig.addresses), *mounts]
    shared = SharedFiles()
    with rig.addresses.client() as client:
        volume = client.volume(VOLUME)
        shared.create(volume)
        snapshotted = Files(volume, mounts[1::2])
        for access in accesses:
            for top in 'private', 'logs', 'attributes', 'large':
                volume.makedirs(f'/{top}/{access.name}')
    # The final check of the volume verifies their counts.
    for path in 'private', f'private/{mounts[0].name}', SNAPSHOTTED:
        rig.kvctl('quota', 'set', VOLUME, path, '--max-bytes', '10G', '--max-inodes', '1M')
    # Only one mount of each mode has logs, attributes or large files, which keeps the load low.
    return [*(TreeClient(setting, access, accesses) for access in accesses),
            *(SharedClient(setting, access, shared) for access in accesses),
            *(AttributeClient(setting, access, accesses) for access in [accesses[0], *mounts[::2]]),
            *(LargeFileClient(setting, mount, mounts) for mount in mounts[1::2]),
            *(FileWriter(setting, mount, snapshotted) for mount in mounts[1::2]),
            SnapshotClient(setting, snapshotted, every_seconds=5),
            *(LogClient(setting, mount, number, number == 0, accesses)
              for mount in mounts[::2] for number in range(4))]


def _key_clients(setting: Setting) -> list[Client]:
    return [*strong_clients(setting), *eventual_clients(setting), HistoryClient(setting),
            PythonWatchClient(setting, STRONG), PythonWatchClient(setting, VERSIONS),
            KvctlWatchClient(setting, STRONG)]


def _snapshot_clients(rig: Rig, setting: Setting) -> list[Client]:
    """Those that use no mount."""
    keys = Keys()
    return [KeyWriter(setting, keys), SnapshotClient(setting, keys, every_seconds=2),
            IncrementClient(setting, STRONG, rig.directory, every_seconds=5),
            IncrementClient(setting, VOLUME, rig.directory, every_seconds=15)]


def _summary(clients: list[Client], conductor: Conductor, kinds: Sequence[str]) -> str:
    operations: collections.Counter[str] = collections.Counter()
    for client in clients:
        operations[client.kind] += client.progress.operations
    done = ' '.join(f'{kind}={count}' for kind, count in operations.items())
    faults = ' '.join(f'{kind}={conductor.injected[kind]}' for kind in kinds) or 'none'
    errors = sum(client.progress.errors for client in clients)
    return f'RAN: operations {done}; failed operations {errors}; faults {faults}'
