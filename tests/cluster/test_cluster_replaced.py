# SPDX-License-Identifier: Apache-2.0
"""Nodes that come back under their old id with an empty data directory, or with one that was
replaced. Nothing that was acknowledged is lost."""

import contextlib
import shutil

from cluster_harness import REPLICAS, RING_SIZE, Cluster, metaring
from harness import ClusterTest, main, wait_until
from history import Workload, clients_of
from kv_wire import I32, I64, Refused
from node_harness import Kvnode
from repair_harness import copy_directory, restore_directory
from rounds import rounds

KEYS = 100


class Replaced(ClusterTest):
    def setUp(self):
        super().setUp()
        self.cluster = Cluster(self)
        self.nodes = self.cluster.nodes

    def directory_of(self, node):
        return node.directory / 'data'

    def test_each_loses_its_directory_in_turn(self):
        workload = Workload(self, clients_of(self, self.cluster))
        with self.cluster.client() as client:
            keyspace = client.keyspace('ks')
            for number in range(KEYS):
                keyspace.put(f'kept-{number}', 'x')
            for _ in rounds(1):
                for node in self.nodes:
                    node.kill()
                    shutil.rmtree(self.directory_of(node))
                    workload.goes_on()
                    node.start()
                    self.cluster.await_whole()
                    workload.goes_on()
            # All of it is on disks that were empty.
            for number in range(KEYS):
                self.assertEqual(keyspace.get(f'kept-{number}'), b'x')
        workload.judge()

    def test_what_was_replaced_is_not_believed_when_it_comes_back(self):
        node = self.nodes[1]
        with self.cluster.client() as client:
            client.keyspace_create('ks')
            self.cluster.await_whole()
            node.kill()
            former = self.directory_of(node).rename(node.directory / 'former')
            node.start()
            self.cluster.await_whole()
            client.put('ks', 'later', 'x')
        node.stop()
        self.directory_of(node).rename(node.directory / 'latter')
        former.rename(self.directory_of(node))
        # It does not know yet; the others tell it.
        node.start()
        self.assertEqual(node.process.wait(timeout=60), 70)
        node.process = None
        self.assertIn('data was replaced and is out of date', node.said())
        self.assertIn('data was replaced and is out of date', node.refuse())
        shutil.rmtree(self.directory_of(node))
        (node.directory / 'latter').rename(self.directory_of(node))
        node.start()
        self.cluster.await_whole()

    def test_what_it_had_alone_begins_empty_once_an_admin_has_given_it_up(self):
        keys = [f'key-{number}' for number in range(4 * RING_SIZE)]
        with self.cluster.client() as client:
            client.keyspace_create('single', replicas=1)
            client.keyspace_create('ks')
            for key in keys:
                client.put('single', key, 'x')
                client.put('ks', key, 'x')
            # A former replica that is not erased yet would stop the emptied slot as diverged.
            replicas = len(self.nodes) * (RING_SIZE + 1) + RING_SIZE
            wait_until(lambda: sum(self.cluster.status(each)[REPLICAS] for each in self.nodes)
                       == replicas, 'each slot of "single" has one replica')
            node = self.nodes[1]
            node.kill()
            shutil.rmtree(self.directory_of(node))
            node.start()
            self.cluster.add(node, give_up_old_directory=True)
            node.await_said('they stay unavailable until you restart')
            node.stop()
            node.start('--give-up-lost-slots')
            node.await_said('were reset to empty (--give-up-lost-slots)')
            values = {key: client.get('single', key) for key in keys}
            self.assertEqual(set(values.values()), {b'x', None})
            for key in keys:
                client.put('single', key, 'y')
            # As any other start: nothing more is given up, and what others have too is whole.
            node.stop()
            node.start()
            for key in keys:
                self.assertEqual((client.get('single', key), client.get('ks', key)), (b'y', b'x'))

    def replicas_on(self, node):
        return self.cluster.status(node)[REPLICAS]

    def create_single(self):
        with self.cluster.client() as client:
            client.keyspace_create('single', replicas=1)
            client.put('single', 'key-0', 'x')
        wait_until(lambda: sum(map(self.replicas_on, self.nodes)) == len(self.nodes) + RING_SIZE,
                   'each slot has one replica')

    def test_slots_that_move_to_it_later_are_not_given_up(self):
        self.create_single()
        self.nodes[1].kill()
        shutil.rmtree(self.directory_of(self.nodes[1]))
        self.assert_gives_up_only_its_own_slots()

    def test_slots_that_move_to_an_old_copy_later_are_not_given_up(self):
        node = self.nodes[1]
        node.stop()
        copy_directory(node)
        node.start()
        self.create_single()
        node.kill()
        restore_directory(node)
        self.assert_gives_up_only_its_own_slots()

    def assert_gives_up_only_its_own_slots(self):
        """The second node has lost its slots of "single", and is down."""
        def drains_source(node):
            with contextlib.suppress(Refused), node.connect() as connection:
                connection.call('node_update', {1: I64(3), 2: I32(0), 4: True})
                return True
            return False  # it does not lead the cluster map
        keys = [f'key-{number}' for number in range(8 * RING_SIZE)]
        first, replaced, source = self.nodes
        replicas_on = self.replicas_on
        with self.cluster.client() as client:
            replaced.start('--give-up-lost-slots')
            replaced.await_said('were reset to empty')
            for key in keys:
                client.put('single', key, 'x')
            resets, held = replaced.said().count('were reset to empty'), replicas_on(replaced)
            source.freeze()
            wait_until(lambda: any(map(drains_source, (first, replaced))), 'the map is changed')
            wait_until(lambda: replicas_on(replaced) > held, 'a slot begins to move')
            source.thaw()
            wait_until(lambda: replicas_on(source) == 1, 'the slots have moved')
            self.assertEqual(replaced.said().count('were reset to empty'), resets)
            self.assertEqual({client.get('single', key) for key in keys}, {b'x'})

    def test_lost_slots_of_a_dropped_keyspace_need_no_operator(self):
        with self.cluster.client() as client:
            client.keyspace_create('dropped', replicas=1)
            replicas = len(self.nodes) + RING_SIZE
            wait_until(lambda: sum(self.cluster.status(each)[REPLICAS] for each in self.nodes)
                       == replicas, 'each slot of "dropped" has one replica')
            client.keyspace_drop('dropped')
            node = self.nodes[1]
            node.kill()
            shutil.rmtree(self.directory_of(node))
            node.start()
            node.await_said('were reset to empty; no keyspace uses them')
            client.keyspace_create('later', replicas=1)
            for number in range(4 * RING_SIZE):
                client.put('later', f'key-{number}', 'x')

    def test_a_copy_that_runs_beside_its_node_is_noticed(self):
        node = self.nodes[1]
        node.stop()
        copy = Kvnode(self.directory / 'copy', 'copy', pki=node.pki)
        self.addCleanup(copy.kill)
        copy.name = node.name
        shutil.copytree(self.directory_of(node), self.directory_of(copy))
        copy.configure(node={'id': 2, 'start_alone': False})
        node.start()
        copy.start()
        self.nodes[0].await_said('two processes claim to be node-2')

    def test_a_keyspace_of_a_new_kind_is_made_while_a_node_is_down(self):
        self.nodes[2].kill()
        with self.cluster.client() as client:
            client.keyspace_create('new', write_ack=metaring.WriteAck.ALL_IN_SYNC)
            for number in range(2 * RING_SIZE):
                client.put('new', f'key-{number}', 'x')
            self.nodes[2].start()
            self.cluster.await_whole()
            self.nodes[0].kill()
            for number in range(2 * RING_SIZE):
                self.assertEqual(client.get('new', f'key-{number}'), b'x')


if __name__ == '__main__':
    main()
