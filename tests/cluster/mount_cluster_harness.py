# SPDX-License-Identifier: Apache-2.0
"""Mounts of a volume of three nodes, for tests."""

from cluster_harness import Cluster
from harness import ClusterTest
from mount_harness import ClusterMount
from network import Network


class ThreeNodesTest(ClusterTest):
    """Two mounts, `one` and `two`, of one volume; at its end it is checked, live and afterwards."""

    options = 'locks=local'
    on_hosts = False  # the nodes are on those of `network`

    def setUp(self):
        super().setUp()
        self.network = Network(self, 3) if self.on_hosts else None
        self.cluster = Cluster(self, network=self.network)
        self.nodes = self.cluster.nodes
        # The first makes the volume.
        self.one, self.two = (self.mounted(name) for name in ('one', 'two'))
        self.cluster.await_whole()

    def mounted(self, name, endpoints=None):
        mount = ClusterMount(self.nodes[0], self.directory / name, options=self.options,
                             endpoints=endpoints or self.cluster.endpoints)
        self.mounts.append(mount)
        self.addCleanup(mount.destroy)
        return mount.start()
