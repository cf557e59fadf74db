# SPDX-License-Identifier: Apache-2.0
"""Each incident of docs/operations.md, crossed with each kind of keyspace.

By default a sample of the incidents runs, with all kinds in one cluster. METARING_INCIDENTS=all
runs every incident like that, and METARING_INCIDENTS=mixed runs each with a few kinds.
METARING_SEED chooses the sample and those kinds."""

import os
import random
import shutil
import unittest

from harness import IS_ROOT, main, needs_root, run, wait_until
from incident_harness import IncidentTest, everything, nothing, sole_copies
from incident_kinds import KINDS
from network import Network, enter_own_network
from repair_harness import copy_directory, data_of, restore_directory
from runbooks import incidents
from test_damage import find_all
from test_full import mount_image

SEED = int(os.environ.get('METARING_SEED', '1'))
SELECTION = os.environ.get('METARING_INCIDENTS', 'sample')
SAMPLE_SIZE = 2
MIB = 1 << 20

# The runbooks that each test follows.
CROSSED = {
    'node_down': ['A node is down'],
    'healing_suspended': ['Healing is suspended'],
    'data_does_not_move': ['Data does not move'],
    'disk_lost': ['A node lost its disk', 'The only replica of a keyspace is lost',
                  'Eventual slots have lost their data'],
    'majority_down': ['A majority is down'],
    'majority_lost': ['A majority is lost permanently',
                      'Eventual slots wait for nodes that are down'],
    'old_copy': ['A data directory was copied or rolled back'],
    'diverged': ['Replicas have diverged'],
    'replicas_disagree': ['Eventual replicas disagree'],
    'damaged': ['Data on a node is damaged'],
    'disk_hangs': ['A disk is slow or hangs'],
    'quota_full': ['A disk or quota is full'],
    'partition': ['The network is partitioned or unstable'],
    'ring_outgrown': ['The cluster has outgrown its ring'],
}
# These do not depend on the kind of keyspace. test_runbooks.py names the test of each.
NOT_CROSSED = ['A replica has stopped', 'ZooKeeper is down', 'A mount hangs or is dead',
               'A mount could not store changes', 'A stuck mount blocks other mounts',
               'A volume lost records']


class Table(unittest.TestCase):
    def test_it_has_every_incident(self):
        self.assertCountEqual(incidents(), sum(CROSSED.values(), NOT_CROSSED))
        self.assertCountEqual([f'test_{name}' for name in CROSSED],
                              [name for name in vars(Incidents) if name.startswith('test_')])


class Incidents(IncidentTest):
    def setUp(self):
        super().setUp()
        self.kinds = KINDS
        if SELECTION == 'mixed':
            self.kinds = random.Random(f'{SEED} {self.id()}').sample(KINDS, 3)
            print(f'seed {SEED}:', *(kind.name for kind in self.kinds), flush=True)

    def test_node_down(self):
        self.begin(self.kinds)
        self.nodes[2].kill()
        self.check_during(sole_copies)
        self.nodes[2].start()
        self.check_after()

    def test_healing_suspended(self):
        self.begin(self.kinds, count=4)
        self.kvctl('cluster', 'maintenance', 'on')
        self.kvctl('cluster', 'set', 'heal-after', '5s')
        self.nodes[3].kill()
        self.await_said('healing is suspended', 'status')
        self.check_during(sole_copies)
        self.kvctl('cluster', 'maintenance', 'off')
        wait_until(lambda: self.report('status', status=None)['nodes'][3]['out'], 'it is out')
        self.check_during(sole_copies, is_reported=False)
        self.nodes[3].start()
        self.check_after()

    def test_data_does_not_move(self):
        self.begin(self.kinds, count=4)
        self.nodes[2].kill()
        self.kvctl('cluster', 'remove', 4, '--yes', '--force')
        self.check_during(sole_copies)
        self.nodes[2].start()
        self.await_success('cluster', 'wait')
        self.nodes[3].kill()
        self.check_after()

    def test_disk_lost(self):
        self.begin(self.kinds)
        node = self.nodes[1]
        node.kill()
        shutil.rmtree(data_of(node))
        node.start()
        if self.those(sole_copies):
            self.cluster.add(node, give_up_old_directory=True)
        self.check_during(sole_copies, is_reported=bool(self.those(sole_copies)))
        if self.those(sole_copies):
            node.stop()
            node.start('--give-up-lost-slots')
            self.await_success('health', '--cluster')
            self.restore(sole_copies)
        self.check_after()

    def test_majority_down(self):
        self.begin(self.kinds)
        for node in self.nodes[1:]:
            node.kill()
        self.check_during(everything)
        self.nodes[1].start()
        self.check_during(sole_copies)
        self.nodes[2].start()
        self.check_after()

    def test_majority_lost(self):
        self.begin(self.kinds)
        for node in self.nodes[1:]:
            node.kill()
        self.check_during(everything)
        self.follow('A majority is lost permanently')
        self.read_all(lambda kind: not sole_copies(kind))
        self.restore(sole_copies)
        self.add_node()
        self.add_node()
        self.await_success('cluster', 'wait')
        self.check_after()

    def test_old_copy(self):
        self.begin(self.kinds)
        node = self.nodes[1]
        node.freeze()
        copy_directory(node)
        node.thaw()
        self.write_all('newer')
        self.settle()
        node.kill()
        restore_directory(node)
        node.start()
        self.unreadable(self.subjects)
        node.await_said('older copy')
        self.check_during(sole_copies, is_reported=bool(self.those(sole_copies)))
        self.accept_loss(node)
        self.check_after()

    def accept_loss(self, node):
        """Continues with what is left of the slots that only this node had."""
        if self.those(lambda kind: sole_copies(kind) and not kind.is_eventual):
            self.kvctl('cluster', 'resolve', '--keep', self.nodes.index(node) + 1, '--yes')
        if self.those(lambda kind: sole_copies(kind) and kind.is_eventual):
            node.stop()
            node.start('--give-up-lost-slots')
        self.await_success('health', '--cluster')
        self.restore(sole_copies)

    def keep_sole_copies(self, number):
        groups = [group['group'] for group in self.report('cluster', 'resolve')['groups']
                  if group['state'] == 'incomplete']
        self.assertTrue(groups)
        for group in groups:
            self.kvctl('cluster', 'resolve', '--group', group, '--keep', number, '--yes')

    def test_diverged(self):
        def forks(kind):
            return not kind.is_eventual and not sole_copies(kind)
        self.begin(self.kinds)
        current, restored, lagging = self.nodes
        for node in self.nodes:
            node.kill()
        copy_directory(restored)
        current.start()
        restored.start()
        self.write_all('forgotten', forks)
        wait_until(lambda: self.counter(current, 'metaring_raft_messages_received_total') > 10,
                   'node 1 has heard from node 2')
        current.stop()
        restored.kill()
        restore_directory(restored)
        restored.start()
        lagging.start()
        for subject in self.those(forks):
            subject.allowed = dict(subject.backed_up)
        self.write_all('kept', forks)
        current.start()
        restored.await_said('older copy')
        if self.those(lambda kind: sole_copies(kind) and not kind.is_eventual):
            self.keep_sole_copies(2)
        if self.those(forks):
            wait_until(lambda: 'diverged' in self.findings(), 'doctor reports the divergence')
            self.check_during(forks)
            self.kvctl('cluster', 'verify', status=1)
            self.kvctl('cluster', 'resolve', '--keep', 3, '--yes')
        self.check_after()

    def test_replicas_disagree(self):
        self.begin(self.kinds, store={'hint_bytes_max': 0})
        self.nodes[2].kill()
        self.check_during(sole_copies)
        self.nodes[2].start()
        self.settle()
        for subject in self.those(lambda kind: kind.is_eventual):
            self.assertEqual(self.report('repair', subject.kind.name)['records'], 0)
        self.check_after()

    def test_damaged(self):
        self.begin(self.kinds)
        node = self.nodes[1]
        node.stop()
        for path in data_of(node).rglob('data.mdb'):
            with open(path, 'r+b') as file:
                for offset in find_all(path, b' backed-up>'):
                    file.seek(offset)
                    file.write(b'?')
        node.start()
        self.kvctl('cluster', 'verify', status=None)
        self.check_during(sole_copies, is_reported=False)
        self.restore(sole_copies)
        self.check_after()

    @needs_root
    def test_disk_hangs(self):
        """A disk hangs while the filesystem that has its image is frozen."""
        below = mount_image(self, 'below', 1024 * MIB)
        disk = mount_image(self, 'below/disk', 640 * MIB)
        self.begin(self.kinds, data=[self.directory / '1', self.directory / '2', disk / 'data'])
        run('fsfreeze', '--freeze', below)
        try:
            self.check_during(sole_copies)
        finally:
            run('fsfreeze', '--unfreeze', below)
        self.check_after()

    def test_quota_full(self):
        self.begin(self.kinds)
        self.restart_all(quota_bytes=64 * MIB, reserve_bytes=64 * MIB - 1)
        self.read_all()
        self.check_during(everything)
        for subject in self.subjects:
            self.back_up(subject)
            subject.access.write('key-0', None)
            subject.allowed['key-0'] = {None}
        self.read_all()
        self.restart_all(quota_bytes=1024 * MIB)
        self.check_after()

    def restart_all(self, **store):
        self.cluster.options['store'] = {'overlay_age_ms': 100, **store}
        for number, node in enumerate(self.nodes):
            node.stop()
            self.cluster.configure(number, clients=node.address, nodes=node.node_address)
            node.start()

    @needs_root
    def test_partition(self):
        network = Network(self, 3)
        self.begin(self.kinds, network=network)
        network.unplug(network.hosts[2])
        self.check_during(sole_copies)
        network.heal()
        network.isolate(network.hosts[2])
        self.unreadable(self.subjects)
        self.write_all('isolated', lambda kind: not sole_copies(kind))
        network.heal()
        self.check_after()

    def test_ring_outgrown(self):
        self.begin(self.kinds)
        self.assertIn('ring', self.findings('warning'))
        self.check_during(nothing, is_reported=False)
        self.restore(everything)
        self.check_after()


def load_tests(loader, tests, _pattern):
    if SELECTION != 'sample':
        return tests
    names = random.Random(SEED).sample(sorted(CROSSED), SAMPLE_SIZE)
    return unittest.TestSuite([loader.loadTestsFromTestCase(Table),
                               *(Incidents(f'test_{name}') for name in names)])


if __name__ == '__main__':
    enter_own_network()
    if IS_ROOT:
        run('ip', 'link', 'set', 'lo', 'up')
    main()
