# SPDX-License-Identifier: Apache-2.0
#
# A busy machine may flush a change before the test stops the mount, so `pause_after` checks and
# tries again. Files are held open by other processes (lock_harness.py).
"""Mounts that are stopped while they have unflushed changes, in either mode."""

import errno
import socket

from harness import sync_directory
from lock_harness import Locker
from sharing_harness import FENCED
from test_mount_coherence import Sharing

ATTEMPTS = 10


def assert_no_loss(test, mount):
    test.assertEqual((mount.metric(FENCED), mount.rescued(), mount.rescued('lost')), (0, 0, 0))
    test.assertEqual(mount.rescue_entries(), [])


class LossTest(Sharing):
    mode = ''  # or 'writeback'

    def setUp(self):
        super().setUp()
        self.holders = []

    def tearDown(self):
        if self.kvnode.process:
            self.kvnode.thaw()
        for mount in self.mounts:
            mount.resume()
        self.end_holders()
        super().tearDown()

    def victim(self, options=''):
        return self.sharing('one', ','.join(filter(None, [self.mode, options])))

    def holder(self, path, *flags):
        """A process that has the file open as `fd`."""
        self.holders.append(Locker(self, path, *flags))
        return self.holders[-1]

    def end_holders(self):
        while self.holders:
            self.holders.pop().kill()

    def evict(self, mount, **options):
        return self.kvctl('volume', 'evict', 'vol', f'{socket.gethostname()}:{mount.path}',
                          **options)

    def pause_after(self, mount, change, is_unflushed):
        """Calls `change` with a new directory, pauses the mount, and calls `is_unflushed` with the
        directory's name. Returns the directory and the result of `change`."""
        for attempt in range(ATTEMPTS):
            directory = mount.path / f'attempt{attempt}'
            directory.mkdir()
            result = change(directory)
            mount.pause()
            if is_unflushed(directory.name):
                return directory, result
            mount.resume()
            self.end_holders()
        raise AssertionError('the mount never buffered the change')

    def consume_loss(self, mount):
        if self.mode == 'writeback':
            self.assert_errno(errno.EIO, sync_directory, mount.path)

    def recover(self, mount, tree):
        """Recovers and deletes every entry. The log must have named each."""
        entries = mount.rescue_entries()
        self.assertTrue(entries, 'nothing was rescued')
        for entry in entries:
            self.assertIn(f'they are saved in {mount.rescue_directory / entry}', mount.said())
            mount.rescue('recover', entry, tree)
            mount.rescue('delete', entry)
        self.assertEqual(mount.rescue_entries(), [])
