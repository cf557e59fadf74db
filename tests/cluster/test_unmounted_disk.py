# SPDX-License-Identifier: Apache-2.0
"""Nodes that start on an empty directory although their old one is intact, as after a disk was not
mounted. The cluster must not give up a directory that it still needs."""

import shutil

from harness import main, wait_until
from lifecycle_harness import LifecycleTest


class UnmountedDisk(LifecycleTest):
    def kill(self, *numbers):
        for number in numbers:
            self.node(number).kill()
        wait_until(lambda: all(f'node={number} from=suspect to=dead' in node.said()
                               for number in numbers for node in self.running()),
                   'the others have noticed')

    def start_empty(self, number):
        node = self.node(number)
        (node.directory / 'data').rename(node.directory / 'disk')
        node.start()

    def mount(self, number):
        node = self.node(number)
        node.kill()
        shutil.rmtree(node.directory / 'data', ignore_errors=True)
        (node.directory / 'disk').rename(node.directory / 'data')
        node.start()

    def await_refusal(self, number, reason):
        def is_logged():
            return any(f'cannot readmit node {number} ' in line and reason in line
                       for node in self.running() for line in node.said().splitlines())
        wait_until(is_logged, f'node {number} is not readmitted')

    def add(self, number, *arguments, status=0):
        return self.kvctl('cluster', 'add', self.node(number).node_address, *arguments,
                          at=[self.node(1)], status=status)

    def test_a_repeated_setup_script_does_not_confirm_the_loss(self):
        self.start_cluster(3, ring_size=8)
        self.fill(40, replicas=1)
        self.kvctl('cluster', 'wait')
        self.node(2).kill()
        self.start_empty(2)
        peers = ','.join(self.node(number).node_address for number in (1, 2, 3))
        for refusal in (self.add(2, status=1),
                        self.kvctl('cluster', 'init', '--nodes', peers, at=[self.node(1)],
                                   status=1)):
            self.assertIn('has only one replica', refusal)
            self.assertIn('--give-up-old-directory', refusal)
        self.mount(2)
        self.assert_nothing_lost()

        self.node(2).kill()
        self.start_empty(2)
        added = self.kvctl_json('cluster', 'add', '--give-up-old-directory',
                                self.node(2).node_address)
        self.assertEqual((added['new'], added['readmitted']), (False, True))

    def test_a_disk_that_is_mounted_under_a_waiting_node_stays_unchanged(self):
        self.start_cluster(3, ring_size=8)
        self.fill(40, replicas=1)
        self.kvctl('cluster', 'wait')
        for node in self.running():
            node.kill()
        self.start_empty(2)
        data = self.node(2).directory / 'data'
        (self.node(2).directory / 'disk').rename(data)
        before = (data / 'MAP').read_bytes()
        self.assertIn('restart the node',
                      self.kvctl('cluster', 'init', at=[self.node(2)], status=1))
        self.assertEqual((data / 'MAP').read_bytes(), before)
        self.node(2).kill()
        for number in 1, 2, 3:
            self.node(number).start()
        self.assert_nothing_lost()

    def test_the_only_replicas_return_with_the_disk(self):
        self.start_cluster(3, ring_size=8)
        self.fill(40, replicas=1)
        self.kvctl('cluster', 'wait')
        self.node(2).kill()
        self.start_empty(2)
        self.await_refusal(2, 'has only one replica')
        self.assertIn('if its disk is only not mounted',
                      ' '.join(self.kvctl('doctor', status=1).split()))
        self.mount(2)
        self.assert_nothing_lost()

    def test_replicas_that_were_never_filled_do_not_count(self):
        self.start_cluster(3, ring_size=8)
        self.fill(40, replicas=1)
        self.kvctl('cluster', 'wait')
        self.node(2).kill()
        self.start_empty(2)
        self.await_refusal(2, 'has only one replica')
        self.kvctl('keyspace', 'alter', 'ks', '--replicas', 3, at=[self.node(1)])
        self.await_refusal(2, 'is moving')
        self.mount(2)
        self.kvctl('cluster', 'wait', '--all-nodes')
        self.assert_nothing_lost()

    def test_two_of_three_replicas_wait_for_an_operator(self):
        self.start_cluster(5, ring_size=8)
        self.fill(40)
        self.kvctl('cluster', 'wait')
        self.kill(4, 5)
        self.start_empty(4)
        self.start_empty(5)
        self.await_refusal(4, 'node 5 is down')
        self.await_refusal(5, 'node 4 is down')
        self.assertIn('node 5 is down', self.add(4, status=1))
        self.assertIn('refuses its old data directory', self.add(4, '--give-up-old-directory'))
        self.assertIn(' already', self.add(4))
        self.await_refusal(5, 'node 4 is still receiving data')
        self.mount(5)
        self.kvctl('cluster', 'wait', '--all-nodes')
        self.assert_nothing_lost()

    def test_a_node_that_has_just_failed_is_no_replica(self):
        self.start_cluster(5, ring_size=8)
        self.fill(40)
        self.kvctl('cluster', 'wait')
        for number in 4, 5:
            self.node(number).kill()
        for number in 4, 5:
            self.start_empty(number)
        self.assertIn('node 5 is down', self.add(4, self.node(5).node_address, status=1))
        self.mount(4)
        self.mount(5)
        self.assert_nothing_lost()

    def test_a_disk_that_is_mounted_under_a_waiting_node_is_not_given_up(self):
        self.start_cluster(3, ring_size=8)
        self.fill(40, replicas=1)
        self.kvctl('cluster', 'wait')
        node = self.node(2)
        node.kill()
        self.start_empty(2)
        (node.directory / 'disk').rename(node.directory / 'data')
        self.assertIn('restart the node', self.add(2, '--give-up-old-directory', status=1))
        node.kill()
        node.start()
        self.assert_nothing_lost()

    def test_a_keyspace_at_level_one_needs_the_old_directory(self):
        self.start_cluster(3, ring_size=8)
        self.kvctl('keyspace', 'create', 'quick', '--mode', 'eventual', '--consistency', 'one')
        self.kvctl('cluster', 'wait')
        self.node(3).kill()
        self.start_empty(3)
        self.await_refusal(3, 'is written at level one')

    def test_a_founder_of_a_new_keyspace_is_readmitted(self):
        self.start_cluster(3, ring_size=8)
        self.kvctl('cluster', 'wait')
        self.node(3).kill()
        self.fill(40)
        self.start_empty(3)
        self.cluster.await_whole()
        self.assert_nothing_lost()

    def test_a_node_is_readmitted_once_the_others_are_back(self):
        self.start_cluster(5, ring_size=8)
        self.fill(40)
        self.kvctl('cluster', 'wait')
        self.kill(4, 5)
        self.start_empty(4)
        self.await_refusal(4, 'node 5 is down')
        self.node(5).start()
        self.kvctl('cluster', 'wait', '--all-nodes')
        self.assert_nothing_lost()


if __name__ == '__main__':
    main()
