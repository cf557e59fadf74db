# SPDX-License-Identifier: Apache-2.0
"""Dead nodes' replicas are rebuilt without an operator, unless a brake holds."""

from cluster_harness import RING_SIZE
from harness import main, wait_until
from lifecycle_harness import LifecycleTest

SLOT_REPLICAS = 3 * RING_SIZE


class Healing(LifecycleTest):
    def start_healing_cluster(self, count):
        self.start_cluster(count)
        self.fill()
        self.await_replicas(SLOT_REPLICAS + count)
        self.kvctl('cluster', 'set', 'heal-after', '5s')

    def await_warning(self, words):
        wait_until(lambda: any(words in node.said() for node in self.running()),
                   f'the leader of the map says "{words}"')

    def test_five_nodes_survive_three_deaths_in_a_row(self):
        self.start_healing_cluster(5)
        writer = self.start_writer()
        for number, left in ((1, 4), (2, 3)):
            self.node(number).kill()
            self.await_state(number, 'out')
            self.await_replicas(SLOT_REPLICAS + left)
        self.node(3).kill()
        self.await_warning('too few nodes are left')
        writer.goes_on()
        writer.join()
        self.assert_nothing_lost()
        self.client.keyspace_create('the-map-still-works')
        self.assertEqual(self.states(), {1: 'out', 2: 'out', 3: 'up', 4: 'up', 5: 'up'})

    def test_maintenance_suspends_healing_and_a_node_that_returns_is_taken_back(self):
        self.start_healing_cluster(4)
        before = self.replicas_of(self.node(4))
        self.assertIn('maintenance  on', self.kvctl('cluster', 'maintenance', 'on'))
        self.node(4).kill()
        self.await_warning('healing is suspended for maintenance')
        self.assertEqual(self.states()[4], 'up')

        self.kvctl('cluster', 'maintenance', '--for', '1s')
        self.await_state(4, 'out')
        self.assertFalse(self.kvctl_json('cluster', 'maintenance')['maintenance'])
        self.await_replicas(SLOT_REPLICAS + 3)
        self.put('written', b'while it was out')
        self.node(4).start()
        self.await_state(4, 'up')
        self.await_replicas(SLOT_REPLICAS + 4)
        self.assertEqual(self.replicas_of(self.node(4)), before)
        self.node(1).kill()
        self.assert_nothing_lost()

    def test_nothing_moves_when_more_than_a_third_vanish(self):
        self.start_healing_cluster(5)
        self.node(4).kill()
        self.node(5).kill()
        self.await_warning('more than a third of the nodes are down')
        self.assertEqual(set(self.states().values()), {'up'})

    def test_settings_are_checked(self):
        self.start_cluster(1)
        self.assertEqual(self.kvctl('cluster', 'set').split(),
                         ['heal-after', '10m', 'move-rate', '64M', 'maintenance', 'off'])
        for wrong in (('heal-after', '10'), ('heal-after', '1s'), ('heal-after',),
                      ('move-rate', '1K'), ('move-rate', 'fast'), ('colour', 'red')):
            self.kvctl('cluster', 'set', *wrong, status=2)
        self.assertIn('heal-after   1h30m', self.kvctl('cluster', 'set', 'heal-after', '90m'))
        self.assertIn('move-rate    off', self.kvctl('cluster', 'set', 'move-rate', 'off'))
        self.node(1).kill()
        self.node(1).start()
        self.assertEqual(self.kvctl_json('cluster', 'set')['heal_after_ms'], 5_400_000)


if __name__ == '__main__':
    main()
