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
        self.create('loose', '--mode', 'eventual', '--consistency', 'one', keys=20)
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

    def test_a_minority_reserves_no_name(self):
        self.create('strong')
        self.create('quorum', '--mode', 'eventual')
        self.isolate_the_last_node()
        for name in 'strong', 'quorum':
            self.kvctl('keyspace', 'drop', name, '--volume')
            self.kvctl('keyspace', 'create', name)


if __name__ == '__main__':
    enter_own_network()
    main()
