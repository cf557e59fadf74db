# SPDX-License-Identifier: Apache-2.0
"""Value files on real nodes: large values are written once, freed, repaired and safe in a crash."""

import os
import pathlib
import random
import sys

from harness import ROOT, Worker, main, needs_root, run, wait_until
from repair_harness import RepairTest, data_of
from test_damage import find_all, flip

sys.path.insert(0, str(ROOT / 'tests/mixed'))
from loop_disk import LoopDisk  # noqa: E402

MIB = 1 << 20
# Whole values and chunked ones.
SIZES = (20_000, 64 << 10, 300_000, 500_000, 3 * MIB)


def value_of(number):
    return random.Random(number).randbytes(SIZES[number % len(SIZES)])


def value_files(node):
    return sorted((data_of(node) / 'values').glob('*'))


def allocated_bytes(path):
    return int(run('du', '-sB1', path, status=None).split()[0])


def written_bytes(node):
    lines = pathlib.Path(f'/proc/{node.process.pid}/io').read_text().splitlines()
    return next(int(line.split()[1]) for line in lines if line.startswith('wchar:'))


class ValueFileTest(RepairTest):
    def put(self, numbers):
        for number in numbers:
            self.keyspace.put(f'large-{number}', value_of(number))
        return sum(SIZES[number % len(SIZES)] for number in numbers)

    def assert_values(self, numbers):
        for number in numbers:
            self.assertTrue(self.keyspace.get(f'large-{number}') == value_of(number), number)

    def await_in_files(self, node, size):
        wait_until(lambda: self.counter(node, 'metaring_store_value_bytes') > 0.9 * size,
                   'the values are in value files')

    def restart(self):
        for node in self.nodes:
            node.kill()
        for node in self.nodes:
            node.start()
        self.await_healthy()


class OnThreeNodes(ValueFileTest):
    def test_values_are_written_once_and_their_space_returns(self):
        self.start_cluster(store={'reserve_bytes': '4M'})
        self.put(range(15))
        before = [written_bytes(node) for node in self.nodes]
        size = self.put(range(15, 150))
        for node, earlier in zip(self.nodes, before):
            self.await_in_files(node, size)
            self.assertLess(written_bytes(node) - earlier, 1.3 * size)
        for number in range(150):
            if number % 11 != 0:
                self.keyspace.delete(f'large-{number}')
        for node in self.nodes:
            wait_until(lambda: allocated_bytes(data_of(node) / 'values') < 0.15 * size,
                       'the space is free')
            self.assertLess(allocated_bytes(data_of(node) / 'log'), 0.35 * size)
        self.kvctl('cluster', 'compact')
        self.restart()
        self.assert_values(range(0, 150, 11))
        self.await_verified()

    def test_a_damaged_and_a_lost_file_are_repaired(self):
        self.start_cluster()
        size = self.put(range(30))
        node = self.nodes[1]
        self.await_in_files(node, size)
        self.put_all(count=20)
        self.kvctl('cluster', 'compact')  # the log no longer has the first values
        node.stop()
        files = [path for path in value_files(node) if path.stat().st_nlink == 1]
        damaged = next(path for path in files if find_all(path, value_of(7)[5000:5100]))
        flip(damaged, find_all(damaged, value_of(7)[5000:5100])[0])
        next(path for path in reversed(files) if path != damaged).unlink()
        node.start()
        self.assert_values(range(30))
        self.await_verified()
        self.assertIn('rebuilding it from another replica', node.said())
        self.nodes[0].kill()
        self.assert_values(range(30))

    def test_files_that_are_deleted_under_a_running_node_are_repaired(self):
        self.start_cluster()
        node = self.nodes[1]
        self.await_in_files(node, self.put(range(10)))
        self.await_verified()  # the node has opened them all
        for path in value_files(node):
            path.unlink()
        self.await_verified()
        self.assertIn('rebuilding it from another replica', node.said())
        self.restart()
        self.nodes[0].kill()
        self.assert_values(range(10))

    def test_a_replica_that_came_by_snapshot_frees_its_space_too(self):
        self.start_cluster()
        node = self.nodes[2]
        size = self.put(range(40))
        self.kvctl('cluster', 'compact')
        node.kill()
        run('rm', '-r', data_of(node))
        node.start()
        self.await_healthy()
        self.await_in_files(node, size)
        for number in range(40):
            self.keyspace.delete(f'large-{number}')
        wait_until(lambda: not value_files(node), 'the value files are gone')

    def test_there_are_none_before_the_cluster_is_upgraded(self):
        self.start_cluster(version=2)
        self.put(range(20))
        self.nodes[0].stop()
        self.assertFalse((data_of(self.nodes[0]) / 'values').exists())
        self.nodes[0].start()
        self.await_healthy()
        self.kvctl('cluster', 'upgrade', '--yes')
        self.await_in_files(self.nodes[0], self.put(range(20, 60)) / 2)
        self.restart()
        self.assert_values(range(60))


@needs_root
class OnItsOwnDisk(ValueFileTest):
    def setUp(self):
        super().setUp()
        self.disk = LoopDisk(self.directory / 'disk')
        self.disk.format()
        self.addCleanup(self.disk.destroy)
        self.start_cluster(count=1, data=[self.disk.path / 'data'], store={'reserve_bytes': '4M'})

    def test_power_loss_while_values_are_replaced_and_reclaimed(self):
        keys, chance, stored = 12, random.Random(33), {}

        def replace(_):
            key = chance.randrange(keys)
            number = chance.randrange(1 << 30)
            stored.setdefault(key, [None]).append(number)
            self.keyspace.put(f'key-{key}', value_of(number), timeout=2)
            stored[key] = [number]

        for writes in (25, 70, 40, 55):
            writer = Worker(self, 'writer', replace)
            wait_until(lambda: writer.done >= writes, 'values are replaced')
            if writes == 70:
                self.kvctl('cluster', 'compact')  # trims the log, so that holes are punched
            self.disk.cut_power()
            self.nodes[0].kill()
            writer.end()
            self.disk.unmount()
            self.disk.mount()
            self.nodes[0].start()
            for key, numbers in stored.items():
                allowed = [None if number is None else value_of(number) for number in numbers]
                self.assertTrue(self.keyspace.get(f'key-{key}') in allowed, key)

    def test_a_checkpoint_keeps_deleted_values_without_copying_them(self):
        numbers = [number for number in range(300) if SIZES[number % len(SIZES)] < MIB]
        self.await_in_files(self.nodes[0], self.put(numbers))
        with self.keyspace.checkpoint() as held:
            before = written_bytes(self.nodes[0])
            self.keyspace.delete_many([f'large-{number}' for number in numbers])
            self.kvctl('cluster', 'compact')
            self.assertLess(written_bytes(self.nodes[0]) - before, 25 * MIB)
            for number in numbers:
                self.assertTrue(held.get(f'large-{number}') == value_of(number))
        wait_until(lambda: not value_files(self.nodes[0]), 'the value files are gone')

    def test_deleting_frees_space_on_a_full_disk(self):
        size = self.put(range(100))
        self.await_in_files(self.nodes[0], size)
        self.disk.fill()
        for number in range(100):
            if number % 11 != 0:
                self.keyspace.delete(f'large-{number}')
        wait_until(lambda: os.statvfs(self.disk.path).f_bavail * 4096 > size / 2,
                   'the space is free')
        self.put(range(100, 110))
        self.restart()
        self.assert_values([*range(0, 100, 11), *range(100, 110)])


if __name__ == '__main__':
    main()
