# SPDX-License-Identifier: Apache-2.0
#
# The stuck mounts here have a lease of an hour, so a call that returns has not waited for them.
"""What a stuck mount must not cost the other mounts of its volume."""

import itertools
import json
import os
import socket

from harness import main
from lock_harness import Locker, LockTest
from test_mount_slots import base32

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

    def ring_of(self, directory):
        key = f'/{base32(directory.stat().st_ino)}/0/h'
        return json.loads(self.kvctl('ring', 'vol', key, '-o', 'json'))

    def test_a_mount_that_dies_with_a_leader_delays_only_its_own_directories(self):
        used = self.one.path / 'tree/used'
        used.mkdir(parents=True)
        slot = self.ring_of(used)['slot']
        for number in itertools.count():
            (used.parent / str(number)).mkdir()
            if self.ring_of(used.parent / str(number))['slot'] == slot:
                break
        dead = self.mounted(options='lease=3600')
        writer = Locker(self, dead.path / 'tree/used/open')
        self.assertIsNone(writer.do('os.write(fd, b"buffered")'))
        leader = None
        while leader is None:
            leader = self.ring_of(used.parent / str(number)).get('leader')
        dead.kill()
        self.kill(self.nodes[leader - 1])
        writer.kill()

        free = self.two.path / f'tree/{number}'
        (free / 'sub').mkdir()
        (free / 'sub/draft').write_text('written')
        (free / 'sub/draft').rename(free / 'final')
        self.assertEqual((self.one.path / f'tree/{number}/final').read_text(), 'written')
        self.evict(dead)
        (used / 'open').write_text('taken over')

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
