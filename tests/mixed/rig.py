# SPDX-License-Identifier: Apache-2.0
"""The daemons of a run: nodes on their own hosts and disks, and the mounts of one volume."""

import contextlib
import os
import pathlib
import shutil
from collections.abc import Callable
from typing import Any

from cluster_harness import Cluster, metaring
from harness import run
from loop_disk import LoopDisk
from mount_harness import ClusterMount
from network import Host, Network
from node_harness import KVCTL, Kvnode

VOLUME = 'vol'
REPLICAS = 3
# A small reserve and small log segments let a full disk take effect after a few megabytes.
_NODE_OPTIONS = {'store': {'reserve_bytes': '8M'}, 'commit_log': {'segment_bytes': '4M'}}


class Addresses:
    """How to reach the cluster. The endpoints are in a file, so forked processes see changes."""

    def __init__(self, directory: pathlib.Path) -> None:
        self.fresh_mount = directory / 'mount-fresh'  # exists only for the final read
        self._file = directory / 'endpoints'
        pki = directory / 'node-1/pki'
        self._identity = {'ca': f'{pki}/ca.crt', 'cert': f'{pki}/root.crt',
                          'key': f'{pki}/root.key'}

    def publish(self, nodes: list[Kvnode]) -> None:
        new = self._file.with_suffix('.new')
        new.write_text(','.join(node.address for node in nodes))
        new.replace(self._file)

    def endpoints(self) -> str:
        return self._file.read_text()

    def client(self, **options: Any) -> metaring.Client:
        return metaring.Client(self.endpoints(), **{'timeout': 60, **self._identity, **options})

    def kvctl_options(self) -> list[str]:
        return ['-e', self.endpoints(),
                *(f'--{flag}={path}' for flag, path in self._identity.items())]


class Rig:
    """`cleanup` removes everything. The cluster harnesses take a Rig in place of a test case."""

    def __init__(self, directory: pathlib.Path, cleanup: contextlib.ExitStack) -> None:
        self.directory = directory
        self.addresses = Addresses(directory)
        self.mounts: list[ClusterMount] = []
        self._cleanup = cleanup
        self.network = Network(self, 0)
        self._disks: list[LoopDisk] = []  # of all nodes that ever existed, by id - 1
        self._data: list[pathlib.Path] = []
        for _ in range(REPLICAS):
            self._add_machine()
        self._cluster = Cluster(self, REPLICAS, self.network, self._data, **_NODE_OPTIONS)
        self.members: list[Kvnode] = list(self._cluster.nodes)
        self.members[0].context('root')
        self.addresses.publish(self.members)

    def addCleanup(self, function: Callable[..., Any], *arguments: Any, **options: Any) -> None:
        self._cleanup.callback(function, *arguments, **options)

    def failed(self) -> bool:
        """False, so that the harnesses print no logs. `keep_logs` saves them instead."""
        return False

    def id_of(self, node: Kvnode) -> int:
        return self._cluster.nodes.index(node) + 1

    def disk_of(self, node: Kvnode) -> LoopDisk:
        return self._disks[self.id_of(node) - 1]

    def create_node(self) -> Kvnode:
        """A member with the next id. It is not started or added to the cluster yet."""
        nodes = self._cluster.nodes
        name = f'node-{len(nodes) + 1}'
        node = Kvnode(self.directory / name, name, nodes[0].pki, self._add_machine())
        self.addCleanup(node.kill)
        nodes.append(node)
        self._cluster.configure(len(nodes) - 1, **node.own_ports())
        return node

    def set_members(self, members: list[Kvnode]) -> None:
        self.members = members
        self.addresses.publish(members)

    def mount(self, path: pathlib.Path, options: str = '') -> ClusterMount:
        mount = ClusterMount(self.members[0], path, VOLUME, options=options,
                             endpoints=self.addresses.endpoints())
        self.mounts.append(mount)
        self.addCleanup(mount.destroy)
        return mount.start()

    def kvctl(self, *arguments: object, status: int | None = 0) -> str:
        """Raises AssertionError if it exits with another status."""
        return run(KVCTL, *arguments, *self.addresses.kvctl_options(), status=status)

    def _add_machine(self) -> Host:
        number = len(self._disks) + 1
        disk = LoopDisk(self.directory / f'disk-{number}')
        self.addCleanup(disk.destroy)
        disk.format()
        self._disks.append(disk)
        self._data.append(disk.path / 'data')
        host = Host(number)
        self.addCleanup(host.close)
        self.network.hosts.append(host)
        return host


def logs_in(directory: pathlib.Path) -> dict[str, pathlib.Path]:
    """The log of each daemon, by the daemon's name."""
    return {**{log.parent.name: log for log in sorted(directory.glob('node-*/kvnode.log'))},
            **{log.name.partition('.')[0]: log for log in sorted(directory.glob('mount-*.log'))}}


def keep_logs(directory: pathlib.Path) -> None:
    kept = os.environ.get('METARING_KEEP_DIR')
    if kept:
        os.makedirs(kept, exist_ok=True)
        for name, log in logs_in(directory).items():
            shutil.copyfile(log, f'{kept}/{name}.log')
