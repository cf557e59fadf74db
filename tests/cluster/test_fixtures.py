# SPDX-License-Identifier: Apache-2.0
"""The strong records and the files that each release stored are intact (fixtures/README.md).
test_fixture_features.py checks what release 0.2.0 added."""

from fixture_harness import Fixture
from fixture_reads import UNFLUSHED, VOLUME, tree_of
from harness import ClusterTest, main, run
from node_harness import KVCTL
from tree import differences
from upgrade_harness import kvctl_json, newest_cluster_version, records_of

KEYSPACES = ('plain', 'packed')


class RecordsAndFiles(Fixture):
    def assert_records(self, target, expected):
        self.assert_fields(kvctl_json('keyspace', 'list', *target), expected['keyspaces'])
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

    def test_three_nodes(self):
        expected = self.expected['cluster']
        nodes = self.start_nodes()
        self.assertEqual(expected['cluster_version'], self.version)
        self.assertEqual(nodes.status()['cluster_version'], self.version)
        self.assertEqual(nodes.map_formats(), [self.version] * 3)
        self.assert_records(nodes.target, expected)
        self.assert_fields(kvctl_json('grant', 'list', *nodes.target), expected['grants'])
        if self.version >= 2:
            self.assert_fields(kvctl_json('cluster', 'set', *nodes.target), expected['policy'])

        nodes.kvctl('cluster', 'upgrade', '--yes')
        self.assertEqual(nodes.status()['cluster_version'], newest_cluster_version())
        nodes[0].kill()  # the other two must have every record, too
        self.assert_records(nodes.target, expected)
        mount = self.cluster_mount(VOLUME)
        self.assert_tree(mount, expected['tree'])
        mount.check()


class Version1(RecordsAndFiles, ClusterTest):
    version = 1


class Version2(RecordsAndFiles, ClusterTest):
    version = 2


class Version3(RecordsAndFiles, ClusterTest):
    version = 3

    def assert_unflushed(self, data):
        super().assert_unflushed(data)
        self.assertTrue(any((data / 'values').iterdir()))

    def test_snapshots(self):
        target = self.start_nodes().target
        for name in 'flushed', 'logged':
            self.assertEqual(records_of([*target, '--snapshot', name], 'plain'),
                             self.expected['cluster']['snapshots'][name])
        self.assertEqual(kvctl_json('snapshot', 'schedule', 'packed', *target)[0]['keep'], 900)

    def test_a_drop_stays_pending_until_the_third_node_returns(self):
        nodes = self.prepare_nodes()
        for node in nodes.all[:2]:
            node.start()
        self.await_new_addresses()
        create = 'keyspace', 'create', 'dropped', '--mode', 'eventual'
        self.assertIn('not free yet', nodes.kvctl(*create, status=1))
        nodes[2].start()
        self.await_new_addresses()
        nodes.kvctl(*create)
        self.assertEqual(records_of(nodes.target, 'dropped'), {})


if __name__ == '__main__':
    main()
