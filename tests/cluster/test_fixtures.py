# SPDX-License-Identifier: Apache-2.0
"""What each release stored opens with every record intact (fixtures/README.md)."""

import json
import shutil
import socket
import tarfile

from harness import ROOT, ClusterTest, main, run, wait_until
from mount_harness import ClusterMount
from node_harness import KVCTL
from tree import differences
from upgrade_harness import (MAP_NODES, NODE_ADDRESS, NODE_PEER_ADDRESS, Nodes, kvctl_json,
                             records_of)
from write_fixture import KEYSPACES, UNFLUSHED, VOLUME, eventual_records, tree_of


def subset(actual, expected):
    """`actual` without the JSON fields that were added after `expected` was written."""
    if isinstance(expected, dict) and isinstance(actual, dict):
        return {key: subset(actual.get(key), value) for key, value in expected.items()}
    if isinstance(expected, list) and isinstance(actual, list) and len(actual) == len(expected):
        return [subset(*pair) for pair in zip(actual, expected)]
    return actual


class Fixture:
    """The tests of one fixture, for a test case."""

    version = 0

    def setUp(self):
        super().setUp()
        self.fixture = self.directory / 'fixture'
        with tarfile.open(ROOT / f'tests/cluster/fixtures/version-{self.version}.tar.xz') as tar:
            tar.extractall(self.fixture)
        self.expected = json.loads((self.fixture / 'expected.json').read_text())

    def assert_unflushed(self, data):
        self.assertNotIn(UNFLUSHED.encode(), (data / 'data.mdb').read_bytes())
        self.assertTrue(any(UNFLUSHED.encode() in segment.read_bytes()
                            for segment in data.glob('log/*.log')))

    def assert_records(self, target, expected):
        keyspaces = kvctl_json('keyspace', 'list', *target)
        self.assertEqual(subset(keyspaces, expected['keyspaces']), expected['keyspaces'])
        for name in (*KEYSPACES, VOLUME):
            self.assertGreater(len(expected['records'][name]), 20)
            self.assertEqual(records_of(target, name), expected['records'][name], name)

    def assert_tree(self, mount, expected):
        seen = tree_of(mount.start().path)
        self.assertEqual(differences(seen, expected), [])
        self.assertEqual((mount.path / 'phase-2/small').read_text(), UNFLUSHED)
        (mount.path / 'phase-2/new').write_text('it is writable')
        mount.end()

    def test_embedded_store(self):
        data = self.fixture / 'embedded'
        self.assert_unflushed(data)
        self.assert_records(['-e', f'embedded:{data}'], self.expected['embedded'])
        mount = self.unmounted(f'volume={VOLUME}', data=data)
        self.assert_tree(mount, self.expected['embedded']['tree'])
        mount.check('-o', f'volume={VOLUME}')

    def test_backups(self):
        data = self.directory / 'restored'
        target = ['-e', f'embedded:{data}']
        expected = self.expected['cluster']
        for name in KEYSPACES:
            run(KVCTL, 'restore', '--keyspace', name, self.fixture / f'{name}.backup', *target)
            # A restore gives records new versions.
            self.assertEqual({key: value for key, (value, _) in records_of(target, name).items()},
                             {key: value for key, (value, _) in expected['records'][name].items()})
        run(KVCTL, 'restore', '--volume', VOLUME, self.fixture / f'{VOLUME}.backup', *target)
        self.assert_tree(self.unmounted(f'volume={VOLUME}', data=data), expected['tree'])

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

    def start_nodes(self):
        """With new certificates and on new ports, where they find each other as seeds."""
        for address in self.expected['cluster']['addresses']:
            self.hold(address)
        nodes = Nodes(self.directory, self.addCleanup)
        for at, node in enumerate(nodes.all):
            self.assert_unflushed(self.fixture / node.name)
            shutil.move(self.fixture / node.name, node.directory / 'data')
            nodes.configure(at, seeds=[ports['nodes'] for ports in nodes.ports])
        nodes.start()
        wanted = {(node.address, node.node_address) for node in nodes.all}

        def have_moved():
            maps = nodes.ask_all('cluster_map')
            return maps and all(wanted == {(node[NODE_ADDRESS].decode(),
                                            node[NODE_PEER_ADDRESS].decode())
                                           for node in each[MAP_NODES]} for each in maps)
        wait_until(have_moved, 'the map has the new addresses')
        nodes.await_settled()
        return nodes

    def test_three_nodes(self):
        expected = self.expected['cluster']
        nodes = self.start_nodes()
        self.assertEqual(expected['cluster_version'], self.version)
        self.assertEqual(nodes.status()['cluster_version'], self.version)
        self.assertEqual(nodes.map_formats(), [self.version] * 3)
        self.assert_records(nodes.target, expected)
        grants = kvctl_json('grant', 'list', *nodes.target)
        self.assertEqual(subset(grants, expected['grants']), expected['grants'])
        if self.version >= 2:
            policy = kvctl_json('cluster', 'set', *nodes.target)
            self.assertEqual(subset(policy, expected['policy']), expected['policy'])
            self.assertEqual(len(expected['eventual']['siblings']), 6)
            self.assertEqual(eventual_records(nodes.target), expected['eventual'])

        nodes.kvctl('cluster', 'upgrade', '--yes')
        nodes[0].kill()  # the other two must have every record, too
        self.assert_records(nodes.target, expected)
        mount = ClusterMount(nodes[1], self.directory / 'mount', VOLUME, endpoints=nodes.endpoints)
        self.addCleanup(mount.destroy)
        self.assert_tree(mount, expected['tree'])
        mount.check()


class Version1(Fixture, ClusterTest):
    version = 1


class Version2(Fixture, ClusterTest):
    version = 2


if __name__ == '__main__':
    main()
