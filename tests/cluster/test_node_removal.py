# SPDX-License-Identifier: Apache-2.0
"""kvctl cluster remove, replace and set-node, on real nodes under a running client."""

import time

from cluster_harness import RING_SIZE
from harness import READY_SECONDS, main, wait_until
from kv_wire import I32
from lifecycle_harness import LifecycleTest

SLOT_REPLICAS = 3 * RING_SIZE
MEBIBYTE = 1 << 20
LEADS_MAP = 12  # a field of NodeStatusReply


class Removal(LifecycleTest):
    def test_a_live_node_is_drained_and_stops(self):
        self.start_cluster(4)
        self.fill()
        self.await_replicas(SLOT_REPLICAS + 4)
        plan = self.kvctl_json('cluster', 'remove', 1, '--dry-run')['plan']
        self.assertEqual(plan['copies'], self.replicas_of(self.node(1)) - 1)
        self.assertIn('pass --yes', self.kvctl('cluster', 'remove', 1, status=2))
        self.assertEqual(self.states()[1], 'up')

        writer = self.start_writer()
        said = self.kvctl('cluster', 'remove', 1, '--yes', '--wait', at=[self.node(1)])
        self.assertIn(f'{plan["copies"]} of {SLOT_REPLICAS} slot replicas will be copied', said)
        self.assertIn('Node 1 is removed', said)
        self.assertEqual(self.node(1).process.wait(READY_SECONDS), 0)
        writer.goes_on()
        writer.join()
        self.await_replicas(SLOT_REPLICAS + 3)
        self.assertIn('node 1 was removed from the cluster', self.node(1).refuse())
        self.assertIn('Node 1 is removed', self.kvctl('cluster', 'remove', 1, '--yes', '--wait'))
        self.assertIn('has been removed', self.kvctl('cluster', 'remove', 1, '--cancel', status=1))
        self.node(2).kill()
        self.assert_nothing_lost()

    def test_a_dead_node_is_replaced_and_refused_when_it_returns(self):
        self.start_cluster(3)
        self.fill()
        self.await_replicas(SLOT_REPLICAS + 3)
        self.node(3).kill()
        refusal = self.kvctl('cluster', 'remove', 3, '--yes', status=1)
        self.assertIn('keyspace "ks" has 3 replicas, but only 2 nodes would be left', refusal)
        self.assertIn('does not exist', self.kvctl('cluster', 'remove', 9, '--yes', status=1))

        self.kvctl('cluster', 'replace', 3, self.start_new_node().node_address, '--yes', '--wait')
        self.await_replicas(SLOT_REPLICAS + 3)
        self.assertEqual(self.states(), {1: 'up', 2: 'up', 4: 'up'})
        self.node(3).start()
        self.assertEqual(self.node(3).process.wait(READY_SECONDS), 0)
        self.assertIn('node 3 was removed from the cluster', self.node(3).said())
        self.node(1).kill()
        self.assert_nothing_lost()

    def test_groups_that_hold_no_keyspace_do_not_keep_a_dead_node(self):
        self.start_cluster(4)
        self.fill(replicas=2)
        self.kvctl('keyspace', 'alter', 'ks', '--replicas', 3)
        self.client.keyspace_create('dropped', replicas=1)
        self.kvctl('cluster', 'wait')
        self.client.keyspace_drop('dropped')
        self.node(4).kill()
        self.kvctl('cluster', 'remove', 4, '--yes', '--wait')
        self.await_replicas(SLOT_REPLICAS + 3)
        self.assert_nothing_lost()
        self.fill(name='again', replicas=1)
        self.await_replicas(SLOT_REPLICAS + RING_SIZE + 3)
        self.assert_nothing_lost()

    def test_a_half_joined_node_is_removed(self):
        self.start_cluster(3)
        self.fill(80, 64 << 10)
        self.kvctl('cluster', 'set', 'move-rate', '1M')
        newcomer = self.start_new_node()
        self.kvctl('cluster', 'add', newcomer.node_address)
        newcomer.kill()
        self.await_state(4, 'joining')
        self.kvctl('cluster', 'remove', 4, '--yes', '--wait')
        self.await_replicas(SLOT_REPLICAS + 3)
        self.kvctl('status')
        self.assert_nothing_lost()

    def test_a_removal_can_be_cancelled_and_survives_restarts(self):
        self.start_cluster(4)
        self.fill()
        self.await_replicas(SLOT_REPLICAS + 4)
        before = self.replicas_of(self.node(4))
        self.node(3).kill()  # it cannot take its share, so the removal cannot finish
        self.kvctl('cluster', 'remove', 4, '--yes')
        self.assertRegex(self.kvctl('status', status=1), r'4 node-4 .* leaving')
        self.kvctl('cluster', 'remove', 4, '--cancel')
        self.node(3).start()
        self.await_replicas(SLOT_REPLICAS + 4)
        self.assertEqual((self.states()[4], self.replicas_of(self.node(4))), ('up', before))

        self.kvctl('cluster', 'remove', 4, '--yes')
        for node in self.cluster.nodes:
            node.kill()
        for node in self.cluster.nodes:
            node.start()
        self.await_state(4, None)
        self.node(4).kill()
        self.await_replicas(SLOT_REPLICAS + 3)
        self.assert_nothing_lost()

    def test_a_forced_removal_shrinks_to_one_node(self):
        self.start_cluster(2)
        self.fill(replicas=2)
        said = self.kvctl('cluster', 'remove', 1, '--yes', '--wait', '--force')
        self.assertIn('keyspace "ks" will have only 1 of its 2 replicas', said)
        self.node(1).kill()
        self.assertIn('no node would be left',
                      self.kvctl('cluster', 'remove', 2, '--yes', '--force', status=1))
        self.assert_nothing_lost()

    def test_weight_and_rack_change(self):
        self.start_cluster(4)
        self.fill(replicas=1)
        writer = self.start_writer()
        self.kvctl('cluster', 'set-node', 2, '--weight', 0, '--rack', 'b', '--yes', '--wait')
        wait_until(lambda: self.replicas_of(self.node(2)) == 1, 'node 2 holds only the map')
        writer.join()
        self.kvctl('cluster', 'add', self.node(2).node_address)  # changes nothing
        second = self.kvctl_json('status')['nodes'][1]
        self.assertEqual((second['weight'], second['rack'], second['state']), (0, 'b', 'up'))
        self.kvctl('cluster', 'set-node', 2, '--yes', status=2)
        self.assertIn('rack', self.kvctl('cluster', 'set-node', 2, '--rack', 'r' * 65, status=2))
        self.assert_nothing_lost()

    def test_data_moves_no_faster_than_the_limit(self):
        self.start_cluster(1)
        self.fill(96, 64 << 10, replicas=2)  # 6 MiB
        self.kvctl('cluster', 'set', 'move-rate', '1M')
        newcomer = self.start_new_node()
        began = time.monotonic()
        self.kvctl('cluster', 'add', newcomer.node_address)
        self.kvctl('cluster', 'wait')
        self.assertGreater(time.monotonic() - began, 4.5)
        moved = self.kvctl('stats', at=[self.node(1)]).split('metaring_cluster_moved_bytes_total')
        self.assertGreaterEqual(int(moved[1].split()[0]), 6 * MEBIBYTE)

    def test_a_nearly_full_node_gets_no_replicas(self):
        self.start_cluster(3)
        self.fill()
        self.kvctl('cluster', 'set', 'heal-after', 'off')
        newcomer = self.start_new_node(store={'quota_bytes': 64 * MEBIBYTE,
                                              'reserve_bytes': 64 * MEBIBYTE - 1})
        leader = next(node for node in self.running()[:3] if self.cluster.status(node)[LEADS_MAP])
        with leader.connect() as client:
            client.call('node_add', {1: newcomer.node_address, 2: I32(0)})  # with weight 0
        wait_until(lambda: self.kvctl_json('status')['nodes'][3]['nearly_full'], 'it is full')
        self.assertIn('node-4 is nearly full',
                      self.kvctl('cluster', 'set-node', 4, '--weight', 100, '--yes'))
        wait_until(lambda: self.kvctl_json('status')['moving'] > 0, 'groups wait to move')
        self.put('after', b'full')
        for number in (1, 2, 3):
            self.assertEqual(self.replicas_of(self.node(number)), RING_SIZE + 1)


if __name__ == '__main__':
    main()
