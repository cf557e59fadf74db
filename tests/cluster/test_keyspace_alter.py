# SPDX-License-Identifier: Apache-2.0
"""kvctl keyspace alter on real nodes, with clients and a mount at work and nodes that die."""

import os

from admin_harness import GROUP, AdminTest, balances_after
from harness import Worker, main, wait_until
from history import KEYSPACE, Workload

DEDICATED = 256  # the first id of a dedicated class
CLASSES = 8  # field of ClusterMapReply


class Alter(AdminTest):
    def copies(self, class_id):
        return sum(each[GROUP] >> 16 == class_id
                   for node in self.nodes if node.process for each in self.reports(node))

    def await_copies(self, class_id, per_slot):
        wait_until(lambda: self.copies(class_id) == per_slot * self.cluster.ring_size,
                   f'class {class_id} has {per_slot} replicas per slot')

    def rising_versions(self, name):
        keyspace = self.keyspace(name)
        versions = {}

        def put(number):
            key = f'version-{number % 32}'
            version = keyspace.put(key, str(number))
            self.assertGreater(version, versions.get(key, 0))
            versions[key] = version
        return Worker(self, 'versions', put)

    def test_clients_see_one_history_while_replicas_come_and_go(self):
        self.start()
        keyspace = self.create(KEYSPACE, '--replicas', 1, keys=50)
        self.create('neighbour', '--replicas', 1, keys=50)
        clients = [self.cluster.client(read_mode=mode) for mode in ('lease', 'read_index')]
        for client in clients:
            self.addCleanup(client.close)
        load = Workload(self, clients, workers=3)
        workers, moves = self.transfers(KEYSPACE)
        workers += [self.rising_versions(KEYSPACE), self.rising_versions('neighbour')]
        with keyspace.checkpoint() as before:
            keyspace.put('key-0', 'changed')
            for replicas in (3, 2, 3):
                self.assertIn('16 of 16 slots', self.alter(KEYSPACE, replicas))
                self.await_copies(DEDICATED, replicas)
                load.goes_on(5)
            self.assertEqual(before.get('key-0'), b'value-0')
            self.assertEqual(len(list(before.scan('key-'))), 50)
        keyspace.put('key-0', 'value-0')
        for worker in workers:
            worker.goes_on()
            worker.join()
        load.judge()
        self.assertEqual(self.balances(KEYSPACE), balances_after(moves))
        self.assertEqual(self.copies(1), self.cluster.ring_size)
        self.assert_keys('neighbour', 50)
        self.kvctl('cluster', 'verify')
        # A client that opened the keyspace with one replica finds the other two.
        self.nodes[0].kill()
        self.assertEqual(len(list(keyspace.scan('key-'))), 50)
        self.assert_keys(KEYSPACE, 50)

    def test_a_volume_in_use(self):
        self.start()
        mount = self.mounted()

        def write(number):
            directory = mount.path / f'd{number}'
            directory.mkdir()
            with open(directory / 'new', 'wb') as file:
                file.write(b'%d' % number * 3000)
                os.fsync(file.fileno())
            (directory / 'new').rename(mount.path / f'f{number}')
        writer = Worker(self, 'mount', write)
        for replicas in (1, 3):
            writer.goes_on()
            self.alter('vol', replicas)
            self.await_copies(DEDICATED, replicas)
        self.nodes[1].kill()
        writer.goes_on()
        writer.join()
        mount.remount()
        for number in range(writer.done):
            self.assertEqual((mount.path / f'f{number}').read_bytes(), b'%d' % number * 3000)

    def test_nodes_die_during_the_change(self):
        self.start(4)
        self.create('bank', keys=50)
        workers, moves = self.transfers('bank')
        self.nodes[3].kill()  # it misses the split
        self.kvctl('keyspace', 'alter', 'bank', '--replicas', 4)
        for node in self.nodes[:3]:
            node.kill()
        for node in self.nodes:
            node.start()
        self.assertIn('replicas is 4 already', self.alter('bank', 4))
        for worker in workers:
            worker.goes_on()
            worker.join()
        self.assertEqual(self.balances('bank'), balances_after(moves))
        self.assert_keys('bank', 50)
        self.await_copies(DEDICATED, 4)
        self.kvctl('cluster', 'verify')
        self.await_status()

    def test_bad_input_and_dropping(self):
        self.start()
        self.create('ks', keys=20)
        self.create('other', keys=20)
        for replicas in ('0', '10', 'many'):
            self.kvctl('keyspace', 'alter', 'ks', '--replicas', replicas, status=2)
        self.kvctl('keyspace', 'alter', 'none', '--replicas', 1, status=1)
        self.assertIn('none', self.said)
        self.kvctl('keyspace', 'alter', 'ks', '--replicas', 5, '--wait')
        self.assertIn('room for 3 replicas', self.said)
        self.assertEqual(
            self.kvctl_json('keyspace', 'alter', 'ks', '--replicas', 3, '--wait')['replicas'], 3)
        # Released clients reject a map that lists two classes with the same properties.
        with self.nodes[0].connect() as client:
            self.assertEqual(len(client.call('cluster_map', {})[CLASSES]), 1)
        self.kvctl('keyspace', 'drop', 'ks')
        self.await_copies(DEDICATED, 0)
        self.assertEqual(list(self.create('ks').scan()), [])
        self.assert_keys('other', 20)
        self.await_status()


class Recreated(AdminTest):
    def test_a_running_client_follows_each_new_placement_and_mode(self):
        self.start(ring_size=8)
        running = self.keyspace('ks')
        records = {f'dir/{number}'.encode(): b'value' for number in range(30)}
        eventual = ('--mode', 'eventual')
        for options in (('--placement', 'whole'), (), ('--placement', 'parent'), (),
                        ('--placement', 'parent', *eventual), eventual, ('--placement', 'whole')):
            self.kvctl('keyspace', 'create', 'ks', *options)
            for node in self.nodes:
                wait_until(lambda: self.kvctl('scan', 'ks', '-e', node.address, status=None) == b''
                           and not self.said, 'the node serves it')
            self.keyspace('ks').put_many(records)
            scanned = running.scan('dir/', one_place=True)
            self.assertEqual({item.key: item.value for item in scanned},
                             records, options)
            self.assertEqual(running.multi_get(list(records)), list(records.values()), options)
            self.kvctl('keyspace', 'drop', 'ks')


if __name__ == '__main__':
    main()
