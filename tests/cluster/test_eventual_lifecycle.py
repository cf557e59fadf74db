# SPDX-License-Identifier: Apache-2.0
"""Eventual keyspaces while nodes join, leave, die and lose their disks. The cases that wait for
the failure detector or for a purge run only in the soak test."""

import shutil
import subprocess
import unittest

from eventual_harness import ALL, ONE, QUORUM, EventualTest, records
from harness import Worker, main, needs, wait_until
from rounds import SOAK_SECONDS

slow = unittest.skipUnless(SOAK_SECONDS, 'part of the soak tests')


class Lifecycle(EventualTest):
    def fill(self, keyspace, *options, level=QUORUM):
        self.create(keyspace, *options)
        written = records(keyspace, 40)
        self.write(1, keyspace, written, level)
        return written

    def test_data_follows_a_join_a_removal_and_a_new_factor(self):
        self.start()
        single = self.fill('single', '--replicas', '1')
        paths = self.fill('paths')

        def write_and_read(number):
            key, value = f'live/{number % 20}'.encode(), str(number).encode()
            self.write(1, 'paths', {key: value})
            paths[key] = value
            self.assertEqual(self.read(2, 'paths')[key], value)
        writer = Worker(self, 'writer', write_and_read)
        self.kvctl('cluster', 'add', self.start_new_node().node_address)
        self.kvctl('cluster', 'remove', '3', '--yes', '--wait')
        writer.join()
        self.node(3).kill()
        self.assertEqual(self.read(4, 'single'), single)
        self.await_agreement(4, 'paths', paths)
        self.assertEqual(self.read(4, 'paths', ONE), paths)

        self.kvctl('keyspace', 'alter', 'single', '--replicas', '3', '--wait')
        self.kvctl('keyspace', 'alter', 'paths', '--replicas', '1', '--wait')
        self.assertEqual(self.read(2, 'paths'), paths)
        wait_until(lambda: sum(self.metric(number, 'records') for number in (1, 2, 4))
                   == 3 * len(single) + len(paths), 'surplus replicas are erased')
        self.node(1).kill()
        self.node(2).kill()
        self.assertEqual(self.read(4, 'single', ONE), single)

    def keep_reading(self, paths, level):
        keyspace = self.enterContext(self.cluster.client()).keyspace('paths', consistency=level)
        keys = list(paths)

        def read(number):
            key = keys[number % len(keys)]
            self.assertEqual(keyspace.get(key), paths[key])
        return Worker(self, 'reader', read)

    def delay_fsync(self, node):
        tracer = self.enterContext(subprocess.Popen(
            ['strace', '-fp', str(node.process.pid), '-o', '/dev/null', '-e', 'fsync', '-e',
             'inject=fsync:delay_enter=700ms:when=1'], stderr=subprocess.PIPE))
        self.addCleanup(tracer.terminate)
        if b'attached' not in (said := tracer.stderr.readline()):
            self.skipTest(f'cannot trace a node: {said}')
        return tracer

    @needs('strace')
    def test_a_peer_that_learns_late_of_a_replaced_disk_does_not_count_as_down(self):
        self.start()
        paths = self.fill('paths', level=ALL)
        self.node(3).stop()
        shutil.rmtree(self.node(3).directory / 'data')
        tracer = self.delay_fsync(self.node(2))
        reader = self.keep_reading(paths, 'quorum')
        self.node(3).start()
        self.await_agreement(3, 'paths', paths)
        tracer.terminate()
        reader.join()

    @needs('strace')
    def test_a_new_node_does_not_count_as_down(self):
        self.start()
        paths = self.fill('paths', level=ALL)
        node = self.start_new_node()
        # A slow disk prolongs the time in which only the others know that it is a member.
        tracer = self.delay_fsync(node)
        reader = self.keep_reading(paths, 'all')
        self.kvctl('cluster', 'add', node.node_address)
        tracer.terminate()
        self.kvctl('cluster', 'wait')
        reader.join()

    def test_lost_and_damaged_files_are_refilled(self):
        self.start()
        paths = self.fill('paths', level=ALL)

        def break_file(path):
            with open(path, 'r+b') as file:
                file.write(b'\xff' * 16384)
        for number, damage in ((1, lambda data: shutil.rmtree(data / 'eventual')),
                               (2, lambda data: break_file(data / 'eventual/data.mdb')),
                               (3, shutil.rmtree)):
            self.node(number).stop()
            damage(self.node(number).directory / 'data')
            self.node(number).start()
            self.assertEqual(self.read(number, 'paths'), paths)
            self.await_agreement(number, 'paths', paths)
            wait_until(lambda: self.metric(number, 'moving_slots') == 0, 'every slot is refilled')
        self.assertTrue(list((self.node(2).directory / 'data/damaged').glob('eventual-*')))
        self.node(1).kill()
        self.node(2).kill()
        self.assertEqual(self.read(3, 'paths', ONE), paths)

    def test_an_old_copy_of_a_directory_brings_no_deleted_data_back(self):
        self.start(store={'tombstone_age_ms': 0})
        kept = self.fill('paths', level=ALL)
        doomed = records('doomed', 10)
        self.write(1, 'paths', doomed, ALL)
        data, copy = self.node(3).directory / 'data', self.node(3).directory / 'copy'
        self.node(3).stop()
        shutil.copytree(data / 'eventual', copy)
        self.node(3).start()
        self.write(1, 'paths', dict.fromkeys(doomed), ALL)
        wait_until(lambda: not any(self.metric(number, 'tombstones') for number in (1, 2, 3))
                   and self.metric(1, 'tombstones_purged_total') >= len(doomed),
                   'the tombstones are purged')
        self.node(3).stop()
        shutil.rmtree(data / 'eventual')
        copy.rename(data / 'eventual')
        self.node(3).start()
        wait_until(lambda: list(data.glob('damaged/eventual-*')), 'the copy is set aside')
        self.await_agreement(1, 'paths', [*kept, *doomed])
        self.assertEqual(self.read(1, 'paths', ALL), kept)

    def test_recovery_reports_the_loss_and_restores_the_quorum(self):
        self.start()
        self.fill('single', '--replicas', '1')
        paths = self.fill('paths', level=ALL)
        self.node(2).kill()
        self.node(3).kill()
        report = self.kvctl_json('cluster', 'recover', '--lost', '2,3', '--yes')
        self.assertEqual({each['name']: each['loss'] for each in report['keyspaces']},
                         {'single': 'everything', 'paths': 'recent_writes'})
        self.kvctl('cluster', 'wait')
        self.assertEqual(self.read(1, 'paths', ALL), paths)
        again = records('again', 20)
        self.write(1, 'single', again)
        self.assertLessEqual(again.items(), self.read(1, 'single').items())

    @slow
    def test_a_node_that_was_out_brings_its_only_copies_and_no_deleted_data(self):
        self.start(4, store={'tombstone_age_ms': 0})
        paths = self.fill('paths', level=ALL)
        for number in (1, 2, 3):
            self.node(number).kill()
        only = {key: value for key, value in records('only', 20).items()
                if 4 in self.copies(4, 'paths', key)}
        self.write(4, 'paths', only, ONE)
        self.node(4).kill()
        for number in (1, 2, 3):
            self.node(number).start()
        self.kvctl('cluster', 'set', 'heal-after', '5s')
        self.await_state(4, 'out')
        self.kvctl('cluster', 'wait')
        self.assertEqual(self.read(1, 'paths', ALL), paths)
        self.write(1, 'paths', dict.fromkeys(paths), ALL)

        self.node(4).start()
        self.await_state(4, 'up')
        self.kvctl('cluster', 'wait')
        self.await_agreement(1, 'paths', [*only, *paths])
        self.assertEqual(self.read(1, 'paths', ALL), only)
        for number in (1, 2, 3, 4):
            wait_until(lambda: self.metric(number, 'tombstones') == 0, 'tombstones are purged')
        self.repair('paths')
        self.assertEqual(self.read(4, 'paths', ALL), only)

    @slow
    def test_a_dead_node_is_replaced_but_not_while_it_has_the_only_copy(self):
        self.start()
        paths = self.fill('paths')
        single = self.fill('single', '--replicas', '1')
        self.node(3).kill()
        self.kvctl('cluster', 'replace', '3', self.start_new_node().node_address, '--yes')
        wait_until(lambda: any(node.get('seen_as', {}).get('dead') == 3
                               for node in self.kvctl_json('status')['nodes']), 'node 3 is dead')
        self.assertEqual(self.states()[3], 'leaving')
        self.node(3).start()
        self.await_state(3, None)
        self.assertEqual(self.read(4, 'single'), single)

        self.kvctl('keyspace', 'drop', 'single')
        self.node(2).kill()
        self.kvctl('cluster', 'replace', '2', self.start_new_node().node_address, '--yes', '--wait')
        self.assertEqual(self.read(5, 'paths', ALL), paths)


if __name__ == '__main__':
    main()
