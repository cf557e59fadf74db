#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The name of a dropped keyspace is not reused while cut-off nodes can serve it (root only)."""

from admin_harness import AdminTest
from harness import main, needs_root, wait_until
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


if __name__ == '__main__':
    enter_own_network()
    main()
