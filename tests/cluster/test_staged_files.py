# SPDX-License-Identifier: Apache-2.0
"""Large files whose blocks are staged, on a node that loses power or is nearly full."""

import os
import random
import sys

from harness import ROOT, Worker, main, needs_root, run, wait_until
from mount_harness import ClusterMount
from repair_harness import RepairTest

sys.path.insert(0, str(ROOT / 'tests/mixed'))
from loop_disk import LoopDisk  # noqa: E402

MIB = 1 << 20
FILES = 3


def content_of(number):
    return random.Random(number).randbytes(8 * MIB + number)


def write(mount, number):
    # In another process, because a child of this one would wait to close the file in an outage.
    source = mount.path.with_name('source')
    source.write_bytes(content_of(number))
    run('dd', f'if={source}', f'of={mount.path}/{number % FILES}', 'bs=1M', 'conv=fsync')


@needs_root
class DefaultMode(RepairTest):
    OPTIONS = 'hard'

    def setUp(self):
        super().setUp()
        self.disk = LoopDisk(self.directory / 'disk')
        self.disk.format()
        self.addCleanup(self.disk.destroy)
        self.start_cluster(count=1, data=[self.disk.path / 'data'])
        self.mount = ClusterMount(self.nodes[0], self.directory / 'mount', options=self.OPTIONS)
        self.addCleanup(self.mount.destroy)
        self.mount.start()

    def stage_requests(self, outcome):
        name = f'metaring_requests_total{{method="stage",outcome="{outcome}"}}'
        with self.nodes[0].connect() as client:
            return client.call('stats', {})[1].get(name.encode(), 0)

    def assert_stored(self, numbers):
        self.mount.end()
        self.mount.check()
        self.mount.start()
        for number in numbers:
            stored = (self.mount.path / str(number % FILES)).read_bytes()
            self.assertTrue(stored == content_of(number), number)

    def test_power_loss_while_blocks_are_staged(self):
        writer = Worker(self, 'writer', lambda number: write(self.mount, number))
        self.addCleanup(self.mount.destroy)  # ends a write that waits for the node
        wait_until(lambda: writer.error or self.stage_requests('done') > 0, 'blocks are staged')
        self.disk.cut_power()
        self.nodes[0].kill()
        self.disk.unmount()
        self.disk.mount()
        self.nodes[0].start()
        writer.join()
        self.assert_stored(range(writer.done)[-FILES:])

    def test_a_nearly_full_node_refuses_staging_but_takes_the_file(self):
        spare = self.disk.path / 'spare'
        with open(spare, 'wb') as file:
            os.posix_fallocate(file.fileno(), 0, 60 * MIB)
        self.disk.fill()
        spare.unlink()
        write(self.mount, 0)
        self.assertEqual(self.stage_requests('done'), 0)
        self.assert_stored([0])


class WritebackMode(DefaultMode):
    OPTIONS = 'hard,writeback'


if __name__ == '__main__':
    main()
