# SPDX-License-Identifier: Apache-2.0
#
# The stuck mounts here have a lease of an hour, so a call that returns has not waited for them.
"""What a stuck mount must not cost the other mounts of its volume."""

import os
import socket

from harness import main
from lock_harness import Locker, LockTest

TAKE = 'flock(fd, LOCK_EX)'
DIRECTORIES = 64  # enough for one in every slot


class Stalls(LockTest):
    def evict(self, mount):
        self.kvctl('volume', 'evict', 'vol', f'{socket.gethostname()}:{mount.path}')

    def test_a_mount_that_waits_for_a_stuck_one_keeps_its_locks(self):
        stuck = self.mounted('-stuck', options='lease=3600')
        healthy = self.mounted('-healthy', options='lease=8')
        (healthy.path / 'shared').mkdir()
        holder, waiter = self.locker(healthy), self.locker(self.two)
        self.assertIsNone(holder.do(TAKE))
        waiter.begin(TAKE)
        unlinked = Locker(self, healthy.path / 'shared/unlinked')
        self.assertIsNone(unlinked.do('os.unlink(path)'))
        self.assertEqual(os.listdir(stuck.path / 'shared'), [])
        self.pause(stuck)
        # A renewal adds the file's claim, and a later one drops it. Both write to the directory.
        self.assertFalse(waiter.has_answered(3))
        unlinked.kill()
        self.assertFalse(waiter.has_answered(11))
        self.evict(stuck)
        self.assertIsNone(holder.do('os.pwrite(fd, b"kept", 0); flock(fd, LOCK_UN)'))
        self.assertIsNone(waiter.answer())
        self.assertEqual(waiter.ask('os.pread(fd, 9, 0).decode()'), 'kept')
        self.resume(stuck)
        holder.kill()
        for mount in (stuck, healthy):
            mount.end()

    def test_a_stuck_mount_can_be_evicted_after_leaders_have_changed(self):
        stuck = self.mounted(options='lease=3600')
        for number in range(DIRECTORIES):
            (stuck.path / f'd{number}').mkdir()
            self.assertFalse((stuck.path / f'd{number}/missing').exists())
        self.pause(stuck)
        for node in self.nodes:
            node.kill()
        for node in self.nodes:
            node.start()
        self.cluster.await_whole()
        self.assertIn(str(stuck.path), self.kvctl('volume', 'show', 'vol'))
        self.evict(stuck)
        (self.one.path / 'd0/file').write_text('written')
        self.resume(stuck)
        stuck.end()

    def test_a_mount_without_leases_reads_what_the_last_holder_wrote(self):
        mounts = [self.mounted(str(number), options='delegation=off,attr_timeout=3600')
                  for number in range(2)]
        lockers = [self.locker(mount) for mount in mounts]
        text = ''
        for number in range(6):
            locker = lockers[number % 2]
            self.assertIsNone(locker.do(TAKE))
            self.assertEqual(locker.ask('os.fstat(fd).st_size'), len(text))
            self.assertEqual(locker.ask('os.pread(fd, 99, 0).decode()'), text)
            text = str(number) * (number + 1)
            self.assertIsNone(locker.do(f'os.pwrite(fd, b"{text}", 0); flock(fd, LOCK_UN)'))
        for locker, mount in zip(lockers, mounts):
            locker.kill()
            mount.end()


if __name__ == '__main__':
    main()
