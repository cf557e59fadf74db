# SPDX-License-Identifier: Apache-2.0
"""A node that starts from an old copy of its data directory."""

import shutil
from concurrent.futures import ThreadPoolExecutor

from cluster_harness import DAMAGED, LEADERS, REPLICAS, Cluster, metaring
from harness import main, wait_until
from repair_harness import (KEYS, RepairTest, copy_directory, data_of, restore_directory,
                            set_aside, value_of)
from runbooks import kvctl_commands

FEW = 20


class OldCopy(RepairTest):
    def test_the_node_catches_up(self):
        self.start_cluster()
        node = self.nodes[1]
        self.put_all('old', count=FEW)
        node.freeze()  # as a snapshot of a running machine
        copy_directory(node)
        node.thaw()
        self.put_all()
        for _ in range(2):  # the same copy may be restored again
            self.await_healthy()
            node.kill()
            restore_directory(node)
            node.start()
            wait_until(lambda: self.counter(node, 'metaring_raft_rollbacks_total') == 1,
                       'the node learns that its directory is old')
            self.await_verified()
            self.put_all()
        self.assertIn('older copy', node.said())
        self.await_healthy()
        self.assert_survives_loss_of_another(node)

    def test_a_copy_from_before_the_keyspace(self):
        self.start_cluster()
        node = self.nodes[1]
        node.stop()
        copy_directory(node)
        node.start()
        self.client.keyspace_create('later', write_ack=metaring.WriteAck.ALL_IN_SYNC)
        self.cluster.classes = 2
        self.keyspace = self.client.keyspace('later')
        self.put_all()
        self.cluster.await_whole()
        node.kill()
        restore_directory(node)
        node.start()
        self.cluster.await_whole()
        self.await_verified()
        self.assert_survives_loss_of_another(node)

    def test_a_copy_from_a_cluster_of_one_node_stops(self):
        self.start_cluster(count=1)
        node = self.nodes[0]
        self.put_all('old', count=FEW)
        node.stop()
        copy_directory(node)
        node.start()
        self.add_node()
        self.add_node()
        self.kvctl('cluster', 'wait')
        self.put_all(count=FEW)
        node.kill()
        restore_directory(node)
        self.assertIn('heard from node', node.refuse(status=70))
        self.assertIn('OLD_COPY', node.refuse())
        self.assertTrue((data_of(node) / 'OLD_COPY').exists())
        shutil.rmtree(data_of(node))
        node.start()
        self.await_verified()
        self.assert_all(count=FEW)

    def test_a_lone_copy_with_a_higher_epoch_and_a_removed_node_stops(self):
        self.start_cluster(count=2)
        node = self.nodes[0]
        self.kvctl('cluster', 'remove', 2, '--force', '--yes', '--wait')
        node.stop()
        copy_directory(node)
        node.start()
        self.add_node()
        self.kvctl('cluster', 'wait')
        for each in self.nodes:
            each.kill()
        restore_directory(node)
        node.start()
        for number in range(FEW):
            self.kvctl('keyspace', 'create', f'fork-{number}')
        self.nodes[2].start()
        wait_until(lambda: node.process.poll() is not None, 'the copy exits')
        self.assertIn('OLD_COPY', node.refuse())

    def test_a_copy_that_shares_no_group_with_another_node_is_noticed(self):
        self.cluster = Cluster(self, count=6, ring_size=16)
        self.nodes = self.cluster.nodes
        node = self.nodes[-1]  # only five nodes have a replica of the cluster map
        self.kvctl('keyspace', 'create', 'ks', '--replicas', 1)
        self.kvctl('cluster', 'wait')
        self.keyspace = self.enterContext(self.cluster.client()).keyspace('ks')
        self.put_all('old')
        wait_until(lambda: sum(self.cluster.status(each)[REPLICAS] for each in self.nodes) == 21,
                   'there are 16 replicas of slots and 5 of the map')
        node.freeze()
        copy_directory(node)
        node.thaw()
        sent = self.counter(node, 'metaring_raft_messages_sent_total')

        def has_announced_writes():
            self.put_all()
            return self.counter(node, 'metaring_raft_messages_sent_total') >= sent + 6
        wait_until(has_announced_writes, 'it has told two nodes of its writes three times')
        node.kill()
        restore_directory(node)
        node.start().await_said('older copy')
        with self.cluster.client(timeout=1) as client, self.assertRaises(metaring.Error):
            for number in range(KEYS):
                self.assertEqual(client.get('ks', f'key-{number}'), value_of(number))

    def test_a_copy_whose_peers_were_all_replaced_is_noticed(self):
        self.start_cluster()
        node = self.nodes[0]
        self.copy_and_go_on([node])
        for old in (2, 3):
            self.add_node()
            self.kvctl('cluster', 'remove', old, '--yes', '--wait')
            self.nodes[old - 1].kill()
        self.put_all('new', count=FEW)
        node.kill()
        restore_directory(node)
        node.start().await_said('older copy')
        self.await_verified()
        self.assert_all('new', count=FEW)

    def test_a_copy_does_not_found_a_keyspace_again(self):
        self.start_cluster()
        current, restored, lagging = self.nodes
        self.copy_and_go_on([restored])
        lagging.stop()
        # The replica class stays unfounded while one of its founders is down.
        self.client.keyspace_create('later', write_ack=metaring.WriteAck.ALL_IN_SYNC)
        self.keyspace = self.client.keyspace('later')
        self.put_all(count=FEW)
        current.kill()
        restored.kill()
        restore_directory(restored)
        lagging.start()
        restored.start().await_said('older copy')
        lagging.stop()
        # As if it had crashed just after fetching the map.
        shutil.copy(data_of(current) / 'MAP', data_of(lagging))
        lagging.start()
        wait_until(lambda: self.cluster.status(restored)[REPLICAS] > 2 * self.cluster.ring_size,
                   'the copy creates the replicas')
        with self.assertRaises(metaring.Error):
            self.assertIsNotNone(self.keyspace.get('key-0', timeout=5), 'the key is lost')
        current.start()
        self.assert_all(count=FEW)
        self.await_verified()

    def test_a_repaired_copy_founds_new_keyspaces(self):
        self.start_cluster()
        node = self.nodes[1]
        self.copy_and_go_on([node])
        self.client.keyspace_create('sole', replicas=1)  # its lost slots keep the node damaged
        self.kvctl('cluster', 'wait')
        node.kill()
        restore_directory(node)
        node.start().await_said('older copy')
        wait_until(lambda: 0 < self.cluster.status(node)[DAMAGED]
                   == self.cluster.status(node)[REPLICAS] - self.cluster.ring_size - 1,
                   'the other replicas are repaired')
        self.nodes[2].stop()
        self.put_all(count=FEW)
        node.stop()
        node.start()
        self.client.keyspace_create('later', write_ack=metaring.WriteAck.ALL_IN_SYNC)
        self.keyspace = self.client.keyspace('later')
        self.put_all(count=FEW)
        self.assert_all(count=FEW)

    def test_no_majority_with_a_lagging_node_that_knows_better(self):
        self.start_cluster()
        current, restored, lagging = self.nodes
        restored.stop()
        copy_directory(restored)
        restored.start()
        self.put_all('old', count=FEW)
        self.await_healthy()
        lagging.freeze()
        wait_until(lambda: sum(self.cluster.status(node)[LEADERS] for node in (current, restored))
                   == self.cluster.ring_size + 1, 'the others lead every group')
        with self.cluster.client(timeout=15) as client:  # it waits a third of that for a node
            for number in range(FEW):
                client.put('ks', f'key-{number}', value_of(number))
        current.kill()
        restored.kill()
        restore_directory(restored)
        restored.start()
        lagging.thaw()
        restored.await_said('older copy')
        with self.cluster.client(timeout=3) as client:
            with self.assertRaises(metaring.Error):
                client.get('ks', 'key-0')
        current.start()
        self.assert_all(count=FEW)
        self.await_verified()

    def copy_and_go_on(self, nodes):
        """Every node has stored a mark of each of `nodes` that its copy does not reach."""
        for node in nodes:
            node.stop()
            copy_directory(node)
            node.start()
        self.await_healthy()
        self.put_all(count=FEW)
        self.await_verified()

    def test_a_sole_replica_stops_although_every_peer_has_restarted(self):
        self.start_cluster()
        self.client.keyspace_create('sole', replicas=1)
        self.kvctl('cluster', 'wait')
        self.cluster.classes = None
        self.keyspace = self.client.keyspace('sole')
        self.put_all('old', count=FEW)
        node = self.nodes[1]
        self.copy_and_go_on([node])
        for each in self.nodes:
            each.kill()
        restore_directory(node)
        for each in (self.nodes[0], self.nodes[2], node):
            each.start()
        node.await_said('older copy')
        failures = 0
        for number in range(FEW):
            try:
                self.assertEqual(self.keyspace.get(f'key-{number}', timeout=0.5), value_of(number))
            except metaring.Error:
                failures += 1
        self.assertGreater(failures, 0)
        self.kvctl('status', status=1)

    def test_a_copy_from_before_the_upgrade_returns_no_old_value(self):
        self.start_cluster(version=2)
        self.client.keyspace_create('strong', replicas=1)
        self.kvctl('keyspace', 'create', 'lww', '--mode', 'eventual', '--replicas', 1)
        self.kvctl('cluster', 'wait')
        keys = [(name, f'key-{number}') for name in ('strong', 'lww') for number in range(FEW)]
        for key in keys:
            self.client.put(*key, 'old')
        node = self.nodes[0]
        node.stop()
        copy_directory(node)
        node.start()
        wait_until(lambda: self.kvctl('cluster', 'upgrade', '--yes', status=None).returncode == 0,
                   'the cluster is upgraded')
        for key in keys:
            self.client.put(*key, 'new')
        self.await_verified()
        node.kill()
        restore_directory(node)
        node.start()
        with self.cluster.client(timeout=2) as client, ThreadPoolExecutor(len(keys)) as pool:
            reads = [pool.submit(client.get, *key) for key in keys]
        self.assertNotIn(b'old', [read.result() for read in reads if not read.exception()])
        self.assertTrue(any(read.exception() for read in reads))


class Diverged(RepairTest):
    def diverge(self, truncate=False, meanwhile=lambda: None, **keyspace):
        """Node 1 has the writes "first"; nodes 2 and 3 went on without them and have "second"."""
        self.start_cluster(keyspace=keyspace)
        current, restored, lagging = self.nodes
        self.put_all('old', count=FEW)
        self.await_healthy()
        for node in self.nodes:
            node.kill()
        copy_directory(restored)
        current.start()
        restored.start()
        self.put_all('first', count=FEW)
        current.stop()
        restored.kill()
        restore_directory(restored)
        restored.start()
        lagging.start()
        self.put_all('second', count=FEW)
        self.put_all('second', count=FEW)  # the longer history
        if truncate:  # the others no longer have the entries to compare
            for _ in range(8):
                self.keyspace.put('large', bytes(range(256)) * 1024)
            for node in (restored, lagging):
                with node.connect() as client:
                    client.call('store_compact', {1: True})
                    wait_until(lambda: not client.call('store_compact', {}).get(1), 'it is done')
        meanwhile()
        current.start()
        wait_until(lambda: 'diverged' in self.findings(), 'doctor reports the divergence')
        self.kvctl('status', status=1)

    def assert_stopped(self):
        with self.cluster.client(timeout=2) as client:
            with self.assertRaises(metaring.Error):
                client.get('ks', 'key-0')

    def saved(self, node):
        return ''.join(path.read_text() for path in set_aside(node))

    def test_the_operator_keeps_the_minority(self):
        self.diverge(placement=metaring.Placement.WHOLE)
        self.assertIn('diverged', self.kvctl('cluster', 'verify', status=1).stdout)
        self.assert_stopped()
        for node in self.nodes[1:]:  # a restart does not make the majority right
            node.stop()
        for node in self.nodes[1:]:
            node.start()
        self.assert_stopped()
        self.kvctl('cluster', 'resolve', '--keep', 1, '--dry-run')
        self.assertIn('--yes', self.kvctl('cluster', 'resolve', '--keep', 1, status=2).stderr)
        self.assertEqual([set_aside(node) for node in self.nodes], [[], [], []])
        self.kvctl('cluster', 'resolve', '--keep', 1, '--yes')
        self.assert_all('first', count=FEW)
        self.await_verified()
        self.await_healthy()
        for node in self.nodes[1:]:
            self.assertIn(value_of(0, 'second').hex(), self.saved(node))
        self.nodes[0].kill()
        self.assert_all('first', count=FEW)

    def test_the_runbook_keeps_the_minority(self):
        self.diverge(placement=metaring.Placement.WHOLE)
        for command in kvctl_commands('Replicas have diverged'):
            self.kvctl(*command, status=None if '--yes' not in command else 0)
        self.assert_all('first', count=FEW)
        self.await_verified()

    def test_a_snapshot_does_not_replace_the_minority(self):
        self.diverge(truncate=True, placement=metaring.Placement.WHOLE)

        def is_resolved():  # the groups stop one after the other
            self.kvctl('cluster', 'resolve', '--keep', 1, '--yes', status=None)
            return value_of(0, 'second').hex() in self.saved(self.nodes[1])
        wait_until(is_resolved, 'the copy of node 1 is kept')
        self.assert_all('first', count=FEW)

    def test_a_copy_is_kept_although_its_slot_has_moved(self):
        def move_away():
            self.add_node()
            self.kvctl('cluster', 'set-node', 1, '--weight', 0, '--yes')
            wait_until(lambda: self.report('cluster', 'verify', status=None)['equal'] >= 4,
                       'nodes 2, 3 and 4 hold every slot')

        def stopped():
            return [group for group in self.report('cluster', 'resolve')['groups']
                    if 'ks' in group['keyspaces'] and len(group['copies']) == 4]
        self.diverge(meanwhile=move_away, placement=metaring.Placement.WHOLE)
        wait_until(stopped, 'the old copy and the three members have stopped')
        self.kvctl('cluster', 'resolve', '--group', stopped()[0]['group'], '--keep', 1, '--yes')
        self.assert_all('first', count=FEW)
        self.assertIn(value_of(0, 'second').hex(), self.saved(self.nodes[3]))

    def test_the_operator_keeps_the_majority(self):
        self.diverge()
        self.kvctl('cluster', 'verify', status=1)
        self.kvctl('cluster', 'resolve', '--keep', 3, '--yes')
        self.await_verified()
        self.assert_all('second', count=FEW)
        self.assertIn(value_of(0, 'first').hex(), self.saved(self.nodes[0]))


if __name__ == '__main__':
    main()
