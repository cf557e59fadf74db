# SPDX-License-Identifier: Apache-2.0
"""Several mounts share the quota of one volume."""

import errno
import functools
import itertools
import os

from harness import main, sync_directory, wait_until
from mount_harness import MountTest
from node_harness import NodeTest
from test_mount_races import at_once
from test_mount_writers import opened

MIB = 1 << 20
EXCESS_MAX = 0.05


def fill(directory, write_bytes, writes_per_file, files_max):
    """Writes files until ENOSPC. Returns the size of each that was closed without an error."""
    acknowledged = {}
    for number in range(files_max):
        path = directory / str(number)
        try:
            with open(path, 'ab' if number % 2 else 'wb', 0) as file:
                size = sum(file.write(b'x' * write_bytes) for _ in range(writes_per_file))
        except OSError as error:
            if error.errno != errno.ENOSPC:
                raise
            break
        acknowledged[f'{directory.name}/{number}'] = size
    return acknowledged


class QuotaTest(MountTest):
    def setUp(self):
        """With several slots, usage reaches the volume's counters only after a delay."""
        NodeTest.setUp(self)
        self.kvnode = self.node()
        self.kvnode.configure(node={'ring_size': 16})
        self.kvnode.start()


class SharedQuota(QuotaTest):
    MODE = ''

    def three_directories(self, quota):
        """One on each of three mounts."""
        paths = [self.mounted(name, options=f'{quota},{self.MODE}'.rstrip(',')).path / name
                 for name in ('one', 'two', 'three')]
        for path in paths:
            path.mkdir()
        return paths

    def fill_at_once(self, quota, *arguments):
        """Returns the size of each stored file."""
        filled = at_once(*(functools.partial(fill, directory, *arguments)
                           for directory in self.three_directories(quota)))
        for mount in self.mounts[1:]:
            mount.end()
        root = self.mounts[0].remount().path
        stored = {str(path.relative_to(root)): path.stat().st_size for path in root.glob('*/*')}
        for acknowledged in filled:
            self.assertEqual({name: stored.get(name) for name in acknowledged}, acknowledged)
        # Deleting works on a full volume.
        (root / next(iter(stored))).unlink()
        return stored

    def assert_near(self, used, limit, step=0):
        """Each mount may have been refused a `step` that did not fit."""
        self.assertLessEqual(used, limit * (1 + EXCESS_MAX))
        self.assertGreaterEqual(used, limit * (1 - EXCESS_MAX) - step)

    def test_small_writes_stop_at_max_bytes(self):
        stored = self.fill_at_once('max_bytes=2M', 3000, 5, 200)
        self.assert_near(sum(stored.values()), 2 * MIB)

    def test_large_writes_stop_at_max_bytes(self):
        stored = self.fill_at_once('max_bytes=12M', MIB, 2, 10)
        self.assert_near(sum(stored.values()), 12 * MIB, MIB)

    def test_creates_stop_at_max_inodes(self):
        stored = self.fill_at_once('max_inodes=250', 0, 0, 300)
        self.assert_near(len(stored) + 4, 250)

    def test_nothing_fails_below_half_of_the_quota(self):
        """Every change is beyond its mount's allowance, so all of them compete for the counters."""
        def work(directory, worker):
            for number, size in enumerate((MIB, 100, 70_000, 0, 5000) + (10,) * 5):
                path = directory / f'{worker}-{number}'
                path.with_suffix('.new').write_bytes(b'x' * size)
                path.with_suffix('.new').rename(path)
                with open(path, 'ab') as file:
                    file.write(b'more')
                self.assertEqual(path.stat().st_size, size + 4)
                if number % 3 == 2:
                    path.unlink()
            sync_directory(directory)
        directories = self.three_directories('max_bytes=32M,max_inodes=250')
        at_once(*(functools.partial(work, *each)
                  for each in itertools.product(directories, range(4))))


class SharedQuotaInWriteBackMode(SharedQuota):
    MODE = 'writeback'


class ChangedQuota(QuotaTest):
    def test_running_mounts_follow_it(self):
        writers = [self.mounted(name, options=options)
                   for name, options in (('default', ''), ('writeback', 'writeback'))]
        everyone = [*writers, self.mounted('ro', options='ro')]
        for mount in writers:
            (mount.path / mount.path.name).mkdir()
            (mount.path / mount.path.name / 'before').write_bytes(b'x' * MIB)

        def change(name, bytes_max, inodes_max):
            def shows_it(mount):
                space = os.statvfs(mount.path)
                return (space.f_blocks * space.f_frsize, space.f_files) == (bytes_max, inodes_max)
            self.mounted(name, options=f'max_bytes={bytes_max},max_inodes={inodes_max}').end()
            wait_until(lambda: all(map(shows_it, everyone)), 'statfs shows the quota')

        change('lower', 2 * MIB, 5)
        for mount in writers:
            directory = mount.path / mount.path.name
            self.assertEqual(os.statvfs(mount.path).f_bavail, 0)
            self.assert_errno(errno.ENOSPC, (directory / 'new').mkdir)
            # The default mode may leave the error to close.
            flags = os.O_RDWR | (os.O_DSYNC if mount is writers[0] else 0)
            with opened(directory / 'before', flags) as file:
                self.assert_errno(errno.ENOSPC, os.pwrite, file.fileno(), b'x' * 1000, MIB)

        change('higher', 8 * MIB, 100)
        for mount in writers:
            directory = mount.path / mount.path.name
            (directory / 'new').write_bytes(b'x' * MIB)
            self.assertEqual((directory / 'before').stat().st_size, MIB)


if __name__ == '__main__':
    main()
