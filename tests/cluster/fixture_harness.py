# SPDX-License-Identifier: Apache-2.0
"""Unpacks the fixture of a release, and starts its three nodes with the current kvnode."""

import json
import shutil
import socket
import tarfile

from fixture_reads import UNFLUSHED
from harness import ROOT, wait_until
from mount_harness import ClusterMount
from upgrade_harness import MAP_NODES, NODE_ADDRESS, NODE_PEER_ADDRESS, Nodes


def subset(actual, expected):
    """`actual` without the JSON fields that were added after `expected` was written."""
    if isinstance(expected, dict) and isinstance(actual, dict):
        return {key: subset(actual.get(key), value) for key, value in expected.items()}
    if isinstance(expected, list) and isinstance(actual, list) and len(actual) == len(expected):
        return [subset(*pair) for pair in zip(actual, expected)]
    return actual


class Fixture:
    """Mix it into a ClusterTest, and set `version` to the cluster version of the fixture."""

    version = 0
    maxDiff = None

    def setUp(self):
        super().setUp()
        self.fixture = self.directory / 'fixture'
        with tarfile.open(ROOT / f'tests/cluster/fixtures/version-{self.version}.tar.xz') as tar:
            tar.extractall(self.fixture)
        self.expected = json.loads((self.fixture / 'expected.json').read_text())
        self.nodes = None

    def tearDown(self):
        if self.failed() and self.nodes:
            self.nodes.print_logs()
        super().tearDown()

    def assert_fields(self, actual, expected):
        """Equal, except for JSON fields that a later release has added."""
        self.assertEqual(subset(actual, expected), expected)

    def assert_unflushed(self, data):
        self.assertNotIn(UNFLUSHED.encode(), (data / 'data.mdb').read_bytes())
        self.assertTrue(any(UNFLUSHED.encode() in segment.read_bytes()
                            for segment in data.glob('log/*.log')))

    def hold(self, address):
        """Nodes first look for each other at their old addresses. Nothing may answer there."""
        host, _, port = address.rpartition(':')
        holder = socket.socket()
        self.addCleanup(holder.close)
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            holder.bind((host, int(port)))
        except OSError as error:
            self.skipTest(f'another program listens on {address}: {error}')

    def prepare_nodes(self, **options):
        """With new certificates and on new ports, where they find each other as seeds."""
        for address in self.expected['cluster']['addresses']:
            self.hold(address)
        self.nodes = nodes = Nodes(self.directory, self.addCleanup, **options)
        for at, node in enumerate(nodes.all):
            self.assert_unflushed(self.fixture / node.name)
            shutil.move(self.fixture / node.name, node.directory / 'data')
            nodes.configure(at, seeds=[ports['nodes'] for ports in nodes.ports])
        return nodes

    def await_new_addresses(self):
        """Until each running node has the addresses of all running nodes in its map."""
        wanted = {(node.address, node.node_address) for node in self.nodes.all if node.process}

        def have_moved():
            maps = self.nodes.ask_all('cluster_map')
            return maps and all(wanted <= {(node[NODE_ADDRESS].decode(),
                                            node[NODE_PEER_ADDRESS].decode())
                                           for node in each[MAP_NODES]}
                                and len(each[MAP_NODES]) == 3 for each in maps)
        wait_until(have_moved, 'the map has the new addresses')

    def start_nodes(self):
        self.prepare_nodes().start()
        self.await_new_addresses()
        self.nodes.await_settled()
        return self.nodes

    def cluster_mount(self, volume):
        """It is not mounted yet."""
        mount = ClusterMount(self.nodes[1], self.directory / volume, volume,
                             endpoints=self.nodes.endpoints)
        self.addCleanup(mount.destroy)
        return mount
