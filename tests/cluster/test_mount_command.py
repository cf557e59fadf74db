#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
#
# mount.metaring, as mount(8) calls it, and the ways to unmount that umount(8) has. (Called by
# mount(8) itself, from fstab: test_packages.py.)
"""Mounts by mount(8)'s helper, and umount -l, -f."""

import json
import subprocess

from harness import FUSEFS, is_mountpoint, main, needs_root, run, run_unmount, started, wait_until
from mount_harness import MountTest
from test_mount_waits import is_blocked


@needs_root
class MountCommand(MountTest):
    def setUp(self):
        super().setUp()
        self.command = self.directory / 'mount.metaring'
        self.command.symlink_to(FUSEFS)
        self.kvnode.context('root')
        self.config = self.directory / 'mount.toml'
        pki = self.kvnode.pki
        self.config.write_text(f'ca = "{pki}/ca.crt"\ncert = "{pki}/root.crt"\n'
                               f'key = "{pki}/root.key"\n')
        self.path = self.directory / 'mnt'
        self.path.mkdir()
        self.source = f'{self.kvnode.address}:/vol'
        self.addCleanup(self.detach)

    def detach(self):
        while is_mountpoint(self.path):
            run('umount', '-l', self.path)

    def mount_by_helper(self, options='', status=0):
        return run(self.command, self.source, self.path, '-o',
                   f'rw,_netdev,x-systemd.automount,config={self.config}{options}', status=status)

    def daemons(self):
        """Ids of the processes behind mounts of this test."""
        listed = subprocess.run(['pgrep', '--full', f'^{self.command} '], capture_output=True,
                                text=True, check=False)
        return listed.stdout.split()

    def test_it_is_shown_as_it_was_written(self):
        self.mount_by_helper()
        shown, = json.loads(run('findmnt', '--json', self.path))['filesystems']
        self.assertEqual((shown['source'], shown['fstype']), (self.source, 'fuse.metaring'))
        for option in ('rw', 'nosuid', 'nodev', 'allow_other', 'default_permissions'):
            self.assertIn(option, shown['options'].split(','))
        self.assertIn(self.source, run('df', '--output=source', self.path))
        self.assertIn('already mounted', self.mount_by_helper(status=32))
        run_unmount('umount', self.path)
        wait_until(lambda: not self.daemons(), 'its process has ended')

    def test_what_it_does_not_know_is_refused_or_skipped(self):
        self.assertIn("unknown option 'colour'", self.mount_by_helper(',colour=red', status=32))
        self.assertIn('mount it again', self.mount_by_helper(',remount', status=32))
        self.assertFalse(is_mountpoint(self.path))
        run(self.command, self.source, self.path, '-s', '-o', f'colour=red,config={self.config}')
        self.assertTrue(is_mountpoint(self.path))

    def test_a_lazy_unmount_waits_for_its_last_user(self):
        self.mount_by_helper()
        with open(self.path / 'file', 'w', encoding='utf-8') as file:
            file.write('before')
            self.assertIn('busy', run('umount', self.path, status=32))
            run('umount', '-l', self.path)
            self.assertFalse(is_mountpoint(self.path))
            file.write(' and after')
        wait_until(lambda: not self.daemons(), 'its process has ended')
        self.mount_by_helper()
        self.assertEqual((self.path / 'file').read_text(), 'before and after')

    def test_a_forced_unmount_frees_those_who_wait(self):
        self.mount_by_helper(',hard')
        self.kvnode.freeze()
        self.addCleanup(self.kvnode.thaw)
        with started('stat', self.path / 'missing', stderr=subprocess.DEVNULL) as waits:
            wait_until(lambda: is_blocked(waits.pid), 'somebody waits')
            run('umount', '-f', self.path, status=None)
            self.assertEqual(waits.wait(timeout=60), 1)
        run('umount', '-l', self.path, status=None)
        self.assertFalse(is_mountpoint(self.path))


if __name__ == '__main__':
    main()
