# SPDX-License-Identifier: Apache-2.0
"""`kvctl cluster recover --lost none`: all nodes run, but too many have lost data."""

import shutil

from cluster_harness import metaring
from harness import main, wait_until
from repair_harness import RepairTest, copy_directory, data_of, restore_directory, value_of

FEW = 20
RECOVER = ('cluster', 'recover', '--lost', 'none')


class InPlace(RepairTest):
    def start(self, replicas):
        self.start_cluster()
        self.cluster.classes = None
        self.client.keyspace_create('data', replicas=replicas)
        self.kvctl('cluster', 'wait')
        self.keyspace = self.client.keyspace('data')
        self.put_all('old', count=FEW)

    def copy(self, node):
        node.stop()
        copy_directory(node)
        node.start()
        self.await_healthy()

    def roll_back(self, *nodes):
        self.put_all(count=FEW)
        self.await_verified()
        for node in nodes:
            node.kill()
            restore_directory(node)
        for node in nodes:
            node.start()
            node.await_said('older copy')

    def recover(self):
        """Returns the loss that the command reports."""
        report = self.report(*RECOVER, '--yes')
        self.await_healthy()
        self.await_verified()
        return next(each['loss'] for each in report['keyspaces'] if each['name'] == 'data')

    def await_advice(self):
        wait_until(lambda: ' '.join(RECOVER) in self.kvctl('doctor', status=None).stdout,
                   'doctor names the command')

    def test_it_needs_every_node_and_a_reason(self):
        self.start(replicas=2)
        self.assertIn('nothing to recover', self.kvctl(*RECOVER, '--yes', status=1).stderr)
        self.nodes[2].kill()
        self.assertIn('does not answer', self.kvctl(*RECOVER, '--yes', status=1).stderr)

    def test_one_of_two_replicas_has_lost_its_disk(self):
        self.start(replicas=2)
        node = self.nodes[0]
        node.kill()
        shutil.rmtree(data_of(node))
        node.start()
        self.await_advice()
        self.assertEqual(self.recover(), 'none_if_in_sync')
        self.assert_all('old', count=FEW)

    def test_a_majority_of_old_copies_continues_from_the_newest(self):
        self.start(replicas=3)
        for node in self.nodes[:2]:
            self.copy(node)
        cursor = self.kvctl('watch', 'data', '--print-cursor').stdout.strip()
        self.roll_back(*self.nodes[:2])
        with self.assertRaises(metaring.Error):
            self.keyspace.put('other', 'refused', timeout=3)
        self.await_advice()
        self.assertEqual(self.recover(), 'recent_writes')
        self.assert_all(count=FEW)
        self.assertIn('trimmed', self.kvctl('watch', 'data', '--from', cursor, status=None).stderr)

    def roll_back_across_alter(self, before, after):
        self.start(replicas=before)
        self.copy(self.nodes[0])
        self.kvctl('keyspace', 'alter', 'data', '--replicas', after, '--wait')
        self.roll_back(self.nodes[0])

    def test_a_copy_from_before_replicas_were_added(self):
        self.roll_back_across_alter(1, 3)
        self.kvctl('cluster', 'resolve', '--keep', 1, '--yes')
        self.assertEqual(self.recover(), 'none')
        self.assert_all(count=FEW)

    def copy_and_grow(self, replicas):
        """The first change gives the keyspace groups of its own, which the second one enlarges."""
        self.start(replicas=3)
        self.kvctl('keyspace', 'alter', 'data', '--replicas', replicas, '--wait')
        self.copy(self.nodes[0])
        self.kvctl('keyspace', 'alter', 'data', '--replicas', 3, '--wait')

    def test_a_former_sole_replica_is_rebuilt_from_the_later_ones(self):
        self.copy_and_grow(1)
        self.roll_back(self.nodes[0])
        self.await_healthy()
        self.await_verified()
        self.assert_all(count=FEW)

    def test_one_of_a_former_pair_forms_no_majority_with_a_lagging_replica(self):
        self.copy_and_grow(2)
        old, lagging, intact = self.nodes
        self.await_verified()
        lagging.stop()
        self.put_all(count=FEW)
        old.kill()
        intact.stop()
        restore_directory(old)
        lagging.start()
        old.start()
        old.await_said('older copy')
        for number in range(FEW):
            with self.assertRaises(metaring.Error):
                self.keyspace.get(f'key-{number}', timeout=0.4)
        intact.start()
        self.await_healthy()
        self.assert_all(count=FEW)

    def test_a_copy_from_before_replicas_were_removed(self):
        self.roll_back_across_alter(3, 1)
        self.await_advice()
        self.assertEqual(self.recover(), 'recent_writes')
        for number in range(FEW):
            self.assertIn(self.keyspace.get(f'key-{number}'),
                          (value_of(number), value_of(number, 'old')))


if __name__ == '__main__':
    main()
