#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Partitions of a cluster whose idle groups sleep (root only)."""

from admin_harness import AdminTest
from harness import main, needs_root, wait_until
from network import Network, enter_own_network


@needs_root
class EighteenNodes(AdminTest):
    def test_watches_and_reports_notice_a_cut(self):
        self.network = Network(self, 18)
        self.start(18, network=self.network, ring_size=32)
        self.create('ks')
        self.kvctl('cluster', 'wait')
        self.assert_a_watch_leaves_a_deposed_leader()
        self.network.heal()
        self.network.isolate(self.nodes[4].host)

        def names_the_node_first():
            lines = self.kvctl('status', status=None).decode().splitlines()
            return 'node-5 ' in lines[2] and any('of the kind "network"' in each for each in lines)
        wait_until(names_the_node_first, 'status begins with the node that is cut off')
        self.assert_lists_skip_the_first_four_endpoints()

    def assert_lists_skip_the_first_four_endpoints(self):
        self.network.heal()
        for node in self.nodes[-4:]:
            self.network.isolate(node.host)
        self.kvctl('grant', 'set', 'late', 'ks', 'read')
        self.nodes.reverse()
        self.assertIn(b'late', self.kvctl('grant', 'list', '-e', self.cluster.endpoints).split())
        with self.cluster.client() as client:
            self.assertIn('late', [each.client for each in client.grant_list()])

    def key_away_from_control_nodes(self):
        """A key, its leader and its followers. A control node would notice the cut itself."""
        for number in range(200):
            ring = self.kvctl_json('ring', 'ks', number)
            ids = sorted((each['id'] for each in ring['replicas']), key=ring['leader'].__ne__)
            if min(ids) > 5:
                return str(number), *(self.nodes[each - 1] for each in ids)
        self.fail('every slot has a control node')

    def assert_a_watch_leaves_a_deposed_leader(self):
        key, leader, *followers = self.key_away_from_control_nodes()
        keyspace = self.keyspace('ks')
        with keyspace.watch(key) as watcher:
            self.assertEqual(watcher.poll(1), [])
            for follower in followers:
                self.network.cut_one_way(leader.host, follower.host)
                self.network.cut_one_way(follower.host, leader.host)
            with followers[0].connect() as client:
                client.put('ks', key, 'value')
            # The leader's next heartbeat could be half a minute away.
            self.assertEqual([event.value for event in watcher.poll(10)], [b'value'])


if __name__ == '__main__':
    enter_own_network()
    main()
