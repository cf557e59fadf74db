#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A read-only mount with read_mode=stale, which needs no majority."""

import errno
import os
import random
import subprocess
from concurrent.futures import ThreadPoolExecutor

from admin_harness import AdminTest
from harness import FUSEFS, main, run, wait_until
from kv_wire import I32
from mount_harness import ClusterMount

FILES = {f'd{number % 4}/f{number}': random.Random(number).randbytes(number * 20_000)
         for number in range(8)}


class StaleMount(AdminTest):
    def stale(self, name):
        mount = ClusterMount(self.nodes[0], self.directory / name, options='ro,read_mode=stale',
                             endpoints=self.cluster.endpoints)
        self.addCleanup(mount.destroy)
        return mount.start()

    def assert_readable(self, mount):
        found = {str(path.relative_to(mount.path)): path.read_bytes()
                 for path in mount.path.rglob('f*')}
        self.assertEqual(found, FILES)
        self.assertEqual(os.getxattr(mount.path / 'd1/f1', 'user.tag'), b'red')
        self.assertGreater(os.statvfs(mount.path).f_files, 0)
        self.assert_errno(errno.EROFS, (mount.path / 'new').touch)

    def records_at(self, node):
        """What the node's own replicas hold."""
        request = {1: {1: 'vol', 4: I32(3)}, 4: I32(10_000), 6: True}
        with node.connect() as client:
            return client.call('scan', request)[1]

    def test_one_surviving_replica_serves_the_volume(self):
        self.start()
        writer = self.mounted()
        for name, content in FILES.items():
            (writer.path / name).parent.mkdir(exist_ok=True)
            (writer.path / name).write_bytes(content)
        os.setxattr(writer.path / 'd1/f1', 'user.tag', b'red')
        writer.end()
        self.assertIn('add -o ro', run(FUSEFS, '-o', f'{writer.options},read_mode=stale',
                                       writer.source, writer.path, status=1))
        self.assertIn('cannot use read_mode stale', writer.check('-o', 'read_mode=stale',
                                                                 status=None))
        self.cluster.await_whole()
        wait_until(lambda: self.records_at(self.nodes[0]) == self.records_at(self.nodes[1])
                   == self.records_at(self.nodes[2]), 'every replica has applied everything')

        before = self.stale('before')
        self.nodes[0].kill()
        self.nodes[1].kill()
        self.assert_readable(before)
        self.assert_readable(self.stale('after'))

        self.nodes[2].stop()
        self.nodes[2].start()
        restarted = self.stale('restarted')
        self.assert_readable(restarted)
        restarted.end()

    def test_a_hole_that_the_replica_cannot_prove_needs_its_leader(self):
        self.start()
        writer = self.mounted()
        content = b'data'.ljust(2 << 20, b'\0')
        for name, last_write in (('grown', 0), ('cut', 3 << 20)):
            with open(writer.path / name, 'wb', buffering=0) as file:
                file.write(b'data')
                os.pwrite(file.fileno(), b'd', last_write)
                os.fsync(file.fileno())
                file.truncate(len(content))
        writer.end()
        self.cluster.await_whole()
        wait_until(lambda: self.records_at(self.nodes[0]) == self.records_at(self.nodes[1])
                   == self.records_at(self.nodes[2]), 'every replica has applied everything')
        self.assertTrue((self.stale('healthy').path / 'cut').read_bytes() == content)

        self.nodes[0].kill()
        self.nodes[1].kill()
        alone = self.stale('alone')
        self.assertTrue((alone.path / 'grown').read_bytes() == content)
        self.assert_errno(errno.EIO, (alone.path / 'cut').read_bytes)

    def test_tar_sparse_archives_a_file_whole_or_fails(self):
        self.start()
        writer = self.mounted()
        size = 4 << 20
        layouts = {'leading': [size - 1], 'cut': [0, 2 * size], 'emptied': [2 * size],
                   'enclosed': [0, size - 1], 'island': [size // 2], 'grown': [0]}
        for name, offsets in layouts.items():
            with open(writer.path / name, 'wb', buffering=0) as file:
                for offset in offsets:
                    os.pwrite(file.fileno(), b'x', offset)
                os.fsync(file.fileno())
                file.truncate(size)
        contents = {name: (writer.path / name).read_bytes() for name in layouts}
        writer.end()
        self.cluster.await_whole()
        wait_until(lambda: self.records_at(self.nodes[0]) == self.records_at(self.nodes[1])
                   == self.records_at(self.nodes[2]), 'every replica has applied everything')
        self.nodes[0].kill()
        self.nodes[1].kill()
        alone = self.stale('alone')

        def archive(name):
            return subprocess.run(['tar', '-cSf', '-', '-C', alone.path, name],
                                  capture_output=True, check=False, timeout=300)

        with ThreadPoolExecutor(len(layouts)) as pool:
            runs = dict(zip(layouts, pool.map(archive, layouts)))
        for name, done in runs.items():
            with self.subTest(name):
                if name in ('enclosed', 'grown'):
                    self.assertEqual(done.returncode, 0)
                    self.assertLess(len(done.stdout), size // 8)
                if done.returncode == 0:
                    unpacked = subprocess.check_output(['tar', '-xOf', '-'], input=done.stdout)
                    self.assertTrue(unpacked == contents[name])
                else:
                    self.assertIn(b'Input/output error', done.stderr)


if __name__ == '__main__':
    main()
