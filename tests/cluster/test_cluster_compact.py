# SPDX-License-Identifier: Apache-2.0
"""`kvctl cluster compact`, and how status and doctor show a disk that hangs."""

import os
import threading

from harness import Worker, main, needs_root, run, wait_until
from repair_harness import RepairTest, data_of
from test_full import mount_image

MIB = 1 << 20
BULK = 48


def disk_bytes(node):
    return sum(path.stat().st_blocks * 512 for path in data_of(node).rglob('*'))


class Compact(RepairTest):
    def setUp(self):
        super().setUp()
        # At this version large values are in data.mdb, and only a compaction frees their space.
        self.start_cluster(version=2, store={'reserve_bytes': '4M'})
        self.put_all(count=50)
        self.bulk = os.urandom(MIB)
        for number in range(BULK):
            self.keyspace.put(f'bulk-{number}', self.bulk)

    def test_the_space_of_deleted_data_comes_back_under_load(self):
        for number in range(BULK):
            self.keyspace.delete(f'bulk-{number}')
        self.assertGreater(min(map(disk_bytes, self.nodes)), 1.8 * BULK * MIB)
        writer = Worker(self, 'writer', lambda number: self.keyspace.put(f'new-{number}', 'x'))
        report = self.report('cluster', 'compact')
        writer.end()
        self.assertIsNone(writer.error)
        self.assertEqual([node['id'] for node in report['nodes']], [1, 2, 3])
        for node, shown in zip(self.nodes, report['nodes']):
            self.assertLess(disk_bytes(node), 22 * MIB)
            self.assertLess(shown['bytes_after'], shown['bytes_before'] / 4)
        for node in self.nodes:
            node.kill()
        for node in self.nodes:
            node.start()
        self.assert_all(count=50)
        self.await_verified()
        self.assertEqual(self.report('cluster', 'verify')['records'], 50 + writer.done)

    def test_a_node_that_is_killed_meanwhile_loses_nothing(self):
        node = self.nodes[0]
        ended = []
        command = threading.Thread(
            target=lambda: ended.append(self.kvctl('cluster', 'compact', status=None)))
        command.start()
        copy = data_of(node) / 'data.new'
        wait_until(lambda: copy.exists() or ended, 'the copy is being written')
        node.kill()
        command.join()
        refused = self.kvctl('cluster', 'compact', status=1)
        self.assertIn('compaction stopped: node 1', refused.stderr)
        self.kvctl('cluster', 'compact', '--node', 9, status=2)
        node.start()
        self.assertFalse(copy.exists())
        self.await_verified()
        self.assertEqual(self.keyspace.get(f'bulk-{BULK - 1}'), self.bulk)


@needs_root
class HungDisk(RepairTest):
    def test_status_and_doctor_name_it_although_nobody_writes(self):
        """A disk hangs while the filesystem that has its image is frozen."""
        below = mount_image(self, 'below', 640 * MIB)
        disk = mount_image(self, 'below/disk', 320 * MIB)
        self.start_cluster(data=[disk / 'data', self.directory / '2', self.directory / '3'])
        run('fsfreeze', '--freeze', below)
        try:
            wait_until(lambda: 'disk' in self.findings(), 'doctor reports the disk')
            shown = self.kvctl('status', status=1).stdout
        finally:
            run('fsfreeze', '--unfreeze', below)
        self.assertRegex(shown, r'node-1 .* disk_hung')
        self.assertIn('the disk of node-1 has completed no write', shown)
        self.await_healthy()


if __name__ == '__main__':
    main()
