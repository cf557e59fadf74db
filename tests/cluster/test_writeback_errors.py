# SPDX-License-Identifier: Apache-2.0
"""With -o writeback, a barrier fails if changes before it were not stored."""

import contextlib
import errno
import os
import socket

from harness import ClusterTest, main, needs_root, sync_directory, wait_until
from test_full import IMAGE_BYTES, Filling, mount_image
from test_mount_coherence import SHORT_LEASE, Sharing

CONTENT = bytes(range(256)) * 1000
FILES = 8  # between two barriers


class Overfilling(Filling):
    def after_kill(self, mount):
        pass

    def write_group(self, directory):
        """False: a call or the barrier has reported the full disk."""
        errors = []
        try:
            directory.mkdir()
            for number in range(FILES):
                (directory / str(number)).write_bytes(CONTENT)
        except OSError as error:
            errors.append(error.errno)
        try:
            sync_directory(directory.parent)
        except OSError as error:
            errors.append(error.errno)
        # A descriptor that was open when its batch failed gives EIO.
        self.assertIn(errors, ([], [errno.ENOSPC], [errno.ENOSPC] * 2, [errno.EIO, errno.ENOSPC]))
        return not errors

    def overfill(self, mount, disk):
        self.assertTrue(self.write_group(mount.path / '0'))
        ballast = self.fill_with_ballast(disk)
        stored = 1
        while self.write_group(mount.path / str(stored)):
            stored += 1
            self.assertLess(stored * FILES * len(CONTENT), IMAGE_BYTES, 'the disk is never full')
        ballast.unlink()
        names = (f'again-{number}' for number in range(1 << 30))
        wait_until(lambda: self.write_group(mount.path / next(names)), 'writes work again')
        mount.kill()
        self.after_kill(mount)
        mount.start()
        for group in range(stored):
            for number in range(FILES):
                self.assertEqual((mount.path / f'{group}/{number}').read_bytes(), CONTENT)


@needs_root
class FullEmbedded(Overfilling, ClusterTest):
    def test_a_full_disk_fails_the_barrier(self):
        disk = mount_image(self)
        self.overfill(self.mount('writeback', data=disk / 'data'), disk)


class OnNode(Overfilling, Sharing):
    def after_kill(self, mount):
        """Saves the wait for its lease."""
        self.kvctl('volume', 'evict', 'vol', f'{socket.gethostname()}:{mount.path}')

    @needs_root
    def test_a_full_disk_fails_the_barrier(self):
        self.kvnode.stop()
        disk = mount_image(self)
        self.kvnode.configure(node={'data_directory': str(disk / 'data')},
                              listen={'clients': self.kvnode.address,
                                      'nodes': self.kvnode.node_address})
        self.kvnode.start()
        self.addCleanup(self.kvnode.kill)  # before the disk goes
        self.overfill(self.mounted(options='writeback'), disk)

    def pause_with_buffered_content(self, one, two):
        """Returns a directory in which `one` has stored the file `next`, but lost its content. On a
        busy machine that may be flushed before the pause."""
        for attempt in range(10):
            directory = one.path / f'd{attempt}'
            directory.mkdir()
            (directory / 'current').write_bytes(b'old')
            (directory / 'next').touch()
            sync_directory(directory)
            (directory / 'next').write_bytes(b'new')
            (directory / 'lost').mkdir()
            one.pause()
            if (two.path / directory.name / 'next').read_bytes() == b'':
                return directory
            one.resume()
            wait_until(lambda: self.can_sync(one.path), 'the mount has recovered')
        raise AssertionError('the mount never buffered a change')

    def can_sync(self, directory):
        with contextlib.suppress(OSError):
            sync_directory(directory)
            return True
        return False

    def test_a_lost_lease_fails_the_barrier(self):
        one, two = self.sharing('one', 'writeback,' + SHORT_LEASE), self.sharing('two')
        mine = self.pause_with_buffered_content(one, two)
        theirs = two.path / mine.name
        (theirs / 'theirs').mkdir()
        one.resume()
        # Nothing may build on the lost changes, also after another program has seen the error.
        self.assert_errno(errno.EIO, os.rename, mine / 'next', mine / 'current')
        self.assert_errno(errno.EIO, sync_directory, one.path)
        self.assert_errno(errno.EIO, os.rename, mine / 'next', mine / 'current')
        self.assert_errno(errno.EIO, sync_directory, mine)
        (mine / 'later').mkdir()
        sync_directory(mine)
        for directory in (mine, theirs):
            self.assertEqual(sorted(os.listdir(directory)), ['current', 'later', 'next', 'theirs'])
            self.assertFalse((directory / 'lost').exists())
            self.assertEqual([(directory / name).read_bytes() for name in ('current', 'next')],
                             [b'old', b''])


if __name__ == '__main__':
    main()
