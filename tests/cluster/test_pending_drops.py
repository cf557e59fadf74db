#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Keyspaces that change while a node is cut off (root only).

The name of a dropped keyspace is not reused while such nodes can serve it, and their old cluster
map misleads no client.
"""

from admin_harness import AdminTest
from cluster_harness import metaring
from harness import main, needs_root, wait_until
from kv_wire import UNAVAILABLE, Refused
from network import Network, enter_own_network


@needs_root
class PendingDrops(AdminTest):
    def setUp(self):
        super().setUp()
        self.network = Network(self, 3)
        self.start(network=self.network)

    def isolate_the_last_node(self):
        self.kvctl('cluster', 'wait')
        self.network.isolate(self.nodes[2].host)
        self.environment['METARING_ENDPOINTS'] = ','.join(node.address for node in self.nodes[:2])

    def can_create(self, name):
        self.kvctl('keyspace', 'create', name, status=None)
        return name.encode() in self.kvctl('keyspace', 'list').split()

    def test_a_name_is_reserved_until_the_node_returns(self):
        self.create('single', '--replicas', 1, keys=20)
        self.create('loose', '--mode', 'eventual', keys=20)
        self.isolate_the_last_node()
        for name in 'single', 'loose':
            self.kvctl('keyspace', 'drop', name, '--volume')
            self.assertFalse(self.can_create(name))
        for node in self.nodes[:2]:
            node.kill()
            node.start()
        self.kvctl('keyspace', 'create', 'single', status=1)
        self.assertRegex(self.said, 'not free yet.*`kvctl cluster remove 3`')
        self.network.heal()
        for name in 'single', 'loose':
            wait_until(lambda: self.can_create(name), 'the node has heard of the drop')
            self.assertEqual(list(self.keyspace(name).scan()), [])

    def assert_removed_only_after_a_stop(self, *options):
        self.create('ks', *options, keys=20)
        self.isolate_the_last_node()
        self.kvctl('keyspace', 'drop', 'ks', '--volume')
        self.assertFalse(self.can_create('ks'))
        remove = 'cluster', 'remove', 3, '--yes', '--force', '--wait'
        self.kvctl(*remove, status=1)
        self.assertIn('node 3 is running but cut off', self.said)
        self.nodes[2].kill()
        self.kvctl(*remove)
        self.assertTrue(self.can_create('ks'))

    def test_a_node_that_serves_an_eventual_keyspace_is_not_removed(self):
        self.assert_removed_only_after_a_stop('--mode', 'eventual')

    def test_a_node_that_serves_a_dropped_strong_keyspace_is_not_removed(self):
        self.assert_removed_only_after_a_stop('--replicas', 1)

    def test_a_node_that_was_cut_off_just_now_is_not_removed(self):
        self.create('ks', '--mode', 'eventual')
        self.isolate_the_last_node()
        self.kvctl('cluster', 'remove', 3, '--yes', '--force', status=1)
        self.assertIn('node 3 is running but cut off', self.said)

    def test_a_repeated_removal_reports_a_node_that_is_cut_off(self):
        self.create('ks', '--mode', 'eventual')
        self.isolate_the_last_node()
        self.nodes[2].kill()
        self.kvctl('cluster', 'remove', 3, '--yes', '--force')
        self.nodes[2].start()
        self.kvctl('cluster', 'remove', 3, '--yes', '--force', status=1)
        self.assertIn('node 3 is running but cut off', self.said)

    def test_a_minority_reserves_no_name_and_misleads_no_new_client(self):
        self.create('ks', keys=1)
        self.isolate_the_last_node()
        self.kvctl('keyspace', 'drop', 'ks', '--volume')
        for name in 'ks', 'new':
            self.kvctl('keyspace', 'create', name)
        self.kvctl('grant', 'set', 'app', 'new', 'read')
        self.kvctl('put', 'ks', 'key-0', 'new')
        self.nodes.reverse()
        self.environment['METARING_ENDPOINTS'] = self.cluster.endpoints
        self.assertEqual(self.kvctl('get', 'ks', 'key-0').strip(), b'new')
        for kind in 'keyspace', 'grant':
            self.assertIn(b'new', self.kvctl(kind, 'list').split())
        self.assertEqual(self.keyspace('ks').multi_get(['key-0', 'other']), [b'new', None])
        with self.cluster.client() as client:
            self.assertEqual([each.name for each in client.keyspace_list()], ['ks', 'new'])

    def only_the_last_node(self):
        """A Python client with that endpoint, which kvctl also uses from now on."""
        self.environment['METARING_ENDPOINTS'] = self.nodes[2].address
        files = {name: self.environment[f'METARING_{name.upper()}']
                 for name in ('ca', 'cert', 'key')}
        return self.enterContext(metaring.Client(self.nodes[2].address, **files))

    def test_a_client_whose_only_endpoint_is_cut_off_finds_the_current_keyspaces(self):
        self.create('ks', keys=1)
        self.isolate_the_last_node()
        self.kvctl('keyspace', 'drop', 'ks', '--volume')
        self.kvctl('keyspace', 'create', 'ks')
        self.kvctl('keyspace', 'create', 'loose', '--mode', 'eventual')
        for name in 'ks', 'loose':
            self.kvctl('put', name, 'key', 'new')
        client = self.only_the_last_node()
        with self.subTest('kvctl'):
            self.assertEqual(self.kvctl('get', 'ks', 'key').strip(), b'new')
        self.assertEqual(client.keyspace('loose').get('key', consistency='quorum'), b'new')
        self.assertEqual(self.only_the_last_node().get('ks', 'key'), b'new')
        self.assertEqual(len(self.only_the_last_node().keyspace_list()), 2)

    def test_a_higher_history_limit_of_an_eventual_keyspace_needs_every_node(self):
        self.create('loose', '--mode', 'eventual', '--keep-versions', 3)
        self.isolate_the_last_node()
        self.kvctl('keyspace', 'alter', 'loose', '--keep-versions', 2)
        higher = 'keyspace', 'alter', 'loose', '--keep-versions', 6
        for _ in range(2):
            self.kvctl(*higher, status=1)
            self.assertIn('node 3 does not have them', self.said)
        self.network.heal()
        self.await_status()
        self.kvctl(*higher)

    def test_a_backup_through_a_node_that_is_cut_off_has_the_history(self):
        self.create('ks')
        self.isolate_the_last_node()
        self.kvctl('keyspace', 'alter', 'ks', '--keep-versions', 3)
        for value in 'one', 'two':
            self.kvctl('put', 'ks', 'key', value)
        file = self.directory / 'backup'
        self.kvctl('backup', '--keyspace', 'ks', file, '-e', self.nodes[2].address)
        self.kvctl('restore', file, '--keyspace', 'copy')
        self.network.heal()
        self.assertEqual([each.value for each in self.keyspace('copy').history('key')],
                         [b'two', b'one'])

    def test_a_backup_without_a_majority_warns_of_old_settings(self):
        self.create('loose', '--mode', 'eventual', keys=1)
        self.kvctl('backup', '--keyspace', 'loose', self.directory / 'first')
        self.assertNotIn('warning', self.said)
        for node in self.nodes[:2]:
            node.kill()
        hasty = self.directory / 'hasty.toml'
        hasty.write_text('deadline_ms = 9000\n')
        self.environment['METARING_CONFIG'] = str(hasty)
        self.kvctl('backup', '--keyspace', 'loose', '--consistency', 'one', self.directory / 'next')
        self.assertIn('warning: cannot confirm the settings of "loose"', self.said)

    def test_a_node_with_an_old_map_does_not_say_that_a_keyspace_is_gone(self):
        self.create('ks')
        self.kvctl('volume', 'create', 'vol')
        self.kvctl('cluster', 'wait')
        behind = self.nodes[2]
        # It still reaches the others' client ports, to which it forwards requests.
        for node in self.nodes:
            port = node.node_address.rpartition(':')[2]
            self.network.close_port(node.host, port, None if node is behind else [behind.host])
        self.environment['METARING_ENDPOINTS'] = ','.join(node.address for node in self.nodes[:2])
        for kind, name in ('keyspace', 'ks'), ('volume', 'vol'):
            self.kvctl('keyspace', 'drop', name, '--volume')
            self.kvctl(kind, 'create', name)
        for method, request in (('get', {1: {1: 'ks'}, 2: 'key'}),
                                ('put', {1: {1: 'ks'}, 2: 'key', 3: 'value'}),
                                ('scan', {1: {1: 'ks'}}),
                                ('file_stat', {1: {1: 'vol'}, 2: '/'})):
            with self.subTest(method), behind.connect() as client:
                with self.assertRaises(Refused) as refused:
                    client.call(method, request)
                self.assertEqual(refused.exception.code, UNAVAILABLE)
                self.assertIn('outdated keyspace', str(refused.exception))
        self.network.heal()
        wait_until(lambda: not self.kvctl_json('status', status=None)['problems'], 'it is back')
        with behind.connect() as client:
            client.put('ks', 'key', 'value')


if __name__ == '__main__':
    enter_own_network()
    main()
