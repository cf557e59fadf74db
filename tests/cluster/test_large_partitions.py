#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Network cuts around nodes that have no replica of the cluster map (root only)."""

import shutil
import time

from admin_harness import AdminTest
from cluster_harness import LEADERS
from harness import main, needs_root, wait_until
from network import Network, enter_own_network
from repair_harness import copy_directory, data_of, restore_directory


@needs_root
class LargePartitions(AdminTest):
    def cut_from_control_nodes(self, network, node):
        for control in self.nodes[:5]:
            network.cut_between(node.host, control.host)

    def wait_out(self, seconds, what):
        """For a timeout of the product whose end has no effect that could be awaited."""
        end = time.monotonic() + seconds
        wait_until(lambda: time.monotonic() > end, what)

    def test_a_slot_that_is_cut_off_from_the_map_follows_a_higher_history_limit(self):
        network = Network(self, 7)
        self.start(7, ring_size=64, network=network)
        self.create('ks')
        self.kvctl('cluster', 'wait')
        self.environment['METARING_ENDPOINTS'] = self.nodes[0].address
        for node in self.nodes[5:]:
            self.cut_from_control_nodes(network, node)
        self.kvctl('keyspace', 'alter', 'ks', '--keep-versions', 3, status=1)
        self.assertIn('some slots still follow the old ones', self.said)
        network.heal()
        self.kvctl('keyspace', 'alter', 'ks', '--keep-versions', 3)

        # With only one node cut off, every slot keeps a majority that the command reaches.
        self.kvctl('cluster', 'wait')
        self.cut_from_control_nodes(network, self.nodes[6])
        self.kvctl('keyspace', 'alter', 'ks', '--keep-versions', 5)
        keyspace = self.keyspace('ks')
        keys = [f'key-{number}' for number in range(200)]
        for value in 'abcde':
            keyspace.put_many((key, value) for key in keys)
        self.assertEqual({len(list(keyspace.history(key))) for key in keys}, {5})

    def test_an_old_copy_that_starts_cut_off_is_noticed_without_a_write(self):
        network = Network(self, 6)
        self.start(6, network=network)
        self.create('single', '--replicas', 1)
        self.kvctl('cluster', 'wait')
        self.await_removed_replicas()
        node = self.nodes[-1]  # it shares no group with another node
        node.stop()
        copy_directory(node)
        node.start()
        self.keyspace('single').put_many((f'key-{number}', 'new') for number in range(200))
        node.kill()
        restore_directory(node)
        network.isolate(node.host)
        node.start()
        wait_until(lambda: self.cluster.status(node)[LEADERS], 'it no longer waits for the others')
        self.wait_out(5, 'its first messages are lost for good')
        network.heal()
        node.await_said('older copy')

    def test_lost_slots_are_not_given_up_while_any_node_is_cut_off(self):
        network = Network(self, 18)
        self.start(18, ring_size=64, network=network)
        self.create('single', '--replicas', 1)
        self.kvctl('cluster', 'wait')
        wiped, other = self.nodes[-2:]  # neither is a control node
        wiped.kill()
        shutil.rmtree(data_of(wiped))
        network.cut_between(wiped.host, other.host)
        wiped.start('--give-up-lost-slots').await_said('may have had their only replica')
        self.wait_out(15, 'its wait of ten seconds is over')
        self.assertNotIn('were reset to empty', wiped.said())
        network.heal()
        wiped.await_said('were reset to empty')


if __name__ == '__main__':
    enter_own_network()
    main()
