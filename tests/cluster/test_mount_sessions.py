# SPDX-License-Identifier: Apache-2.0
#
# What others do to files that are open in a mount, and what becomes of a mount that is silent. The
# leases are long where nothing may be lost, and short for whoever is killed or frozen.
"""Two mounts of one volume, and files that are open in one of them."""

import contextlib
import json
import os
import re
import signal
import subprocess
import sys

from harness import main, run, started, sync_directory, wait_until
from mount_harness import MountTest
from node_harness import KVCTL, NodeTest

# Opens files, and when it is told to, writes to each and says what came of it.
HOLDER = '''
import errno, os, sys
files = [os.open(path, os.O_RDWR) for path in sys.argv[1:]]
print('open', flush=True)
sys.stdin.readline()
for file in files:
    try:
        os.write(file, b'after, ')
        os.fsync(file)
        print('stored')
    except OSError as error:
        print(errno.errorcode[error.errno])
'''
LIVING = 'lease=10'
SILENT = 'lease=1'


class SessionTest(MountTest):
    def setUp(self):
        NodeTest.setUp(self)
        self.kvnode = self.node()
        self.kvnode.configure(node={'ring_size': 16})
        self.kvnode.start()

    def kvctl(self, *arguments):
        pki = self.kvnode.pki
        return run(KVCTL, *arguments, '-e', self.kvnode.address, '--ca', pki / 'ca.crt', '--cert',
                   pki / 'root.crt', '--key', pki / 'root.key')

    def volume(self):
        return json.loads(self.kvctl('volume', 'show', 'vol', '-o', 'json'))

    def await_inodes(self, count):
        wait_until(lambda: self.volume()['inodes_used'] == count, f'{count} inodes are in use')

    def await_mounts(self, count):
        wait_until(lambda: len(self.volume()['mounts']) == count, f'{count} mounts are known')

    def let_renew(self, mount):
        """Returns when all mounts have seen what was removed until now: a file that nobody has open
        and that is removed here is gone."""
        def files():
            return re.search(r'(\d+) files', mount.check(status=None)).group(1)
        before = files()
        (mount.path / 'probe').touch()
        (mount.path / 'probe').unlink()
        wait_until(lambda: files() == before, 'the probe is gone')

    @staticmethod
    def kill(mount, descriptors):
        """With files open, whose closing then fails."""
        mount.kill()
        for descriptor in descriptors:
            with contextlib.suppress(OSError):
                os.close(descriptor)


class OpenFiles(SessionTest):
    def test_what_another_mount_removes_or_replaces_lives_while_it_is_open(self):
        one, two = self.mounted('one', options=LIVING), self.mounted('two', options=LIVING)
        self.assertEqual(sorted(os.path.basename(mount['mountpoint'])
                                for mount in self.volume()['mounts']), ['one', 'two'])
        large = os.urandom(300_000)
        (one.path / 'removed').write_bytes(large)
        (one.path / 'replaced').write_text('former')
        with open(two.path / 'removed', 'r+b', buffering=0) as removed, \
                open(two.path / 'replaced', 'r+b', buffering=0) as replaced:
            os.unlink(one.path / 'removed')
            (one.path / 'new').write_text('newer')
            os.rename(one.path / 'new', one.path / 'replaced')
            self.assertEqual(removed.read(), large)
            removed.write(b'appended')
            os.fsync(removed)
            self.let_renew(one)
            self.assertEqual(os.pread(removed.fileno(), 9, len(large)), b'appended')
            self.assertEqual(os.fstat(removed.fileno()).st_nlink, 0)
            self.assertEqual(replaced.read(), b'former')
            self.assertEqual(os.pwrite(replaced.fileno(), b'FORMER', 0), 6)
            os.fsync(replaced)
        self.assertEqual((two.path / 'replaced').read_text(), 'newer')
        self.assertEqual(os.listdir(two.path), ['replaced'])
        self.await_inodes(2)

    def test_what_is_written_arrives_where_another_mount_has_moved_the_file(self):
        one, two = self.mounted('one', options=LIVING), self.mounted('two', options=LIVING)
        for name in ('here', 'there'):
            (one.path / name).mkdir()
        (one.path / 'here' / 'f').write_text('begin')
        with open(two.path / 'here' / 'f', 'ab', buffering=0) as file:
            os.rename(one.path / 'here' / 'f', one.path / 'here' / 'g')
            file.write(b', moved')
            os.fsync(file)
            self.assertEqual((one.path / 'here' / 'g').read_text(), 'begin, moved')
            os.rename(one.path / 'here' / 'g', one.path / 'there' / 'h')
            self.let_renew(one)
            file.write(b', moved again')
        self.assertEqual((one.path / 'there' / 'h').read_text(), 'begin, moved, moved again')

    def test_a_read_only_mount_follows_and_keeps_its_open_files(self):
        one = self.mounted('one', options=LIVING)
        reader = self.mounted('reader', options=f'ro,{LIVING}')
        self.await_mounts(2)
        (one.path / 'there').mkdir()
        contents = {name: os.urandom(300_000) for name in ('moved', 'removed')}
        for name, content in contents.items():
            (one.path / name).write_bytes(content)
        with open(reader.path / 'moved', 'rb', 0) as moved, \
                open(reader.path / 'removed', 'rb', 0) as removed:
            os.rename(one.path / 'moved', one.path / 'there' / 'moved')
            os.unlink(one.path / 'removed')
            self.let_renew(one)
            self.assertEqual({'moved': moved.read(), 'removed': removed.read()}, contents)
        self.await_inodes(3)

    def test_alone_a_mount_gives_space_back_soon(self):
        mount = self.mounted(options=LIVING)
        (mount.path / 'f').write_bytes(bytes(200_000))
        used = os.statvfs(mount.path).f_files - os.statvfs(mount.path).f_ffree
        (mount.path / 'f').unlink()
        now = os.statvfs(mount.path)
        self.assertEqual(now.f_files - now.f_ffree, used - 1)
        wait_until(lambda: self.volume()['bytes_used'] == 0, 'its space is back')


class Silence(SessionTest):
    def test_a_killed_mount_s_leftovers_are_swept(self):
        one, two = self.mounted('one', options=SILENT), self.mounted('two', options=LIVING)
        (two.path / 'removed here').write_bytes(bytes(5000))
        (two.path / 'removed there').write_bytes(bytes(5000))
        descriptors = [os.open(one.path / name, os.O_RDWR)
                       for name in ('removed here', 'removed there')]
        os.unlink(one.path / 'removed here')
        os.unlink(two.path / 'removed there')
        sync_directory(one.path)
        (two.path / 'closed').write_bytes(bytes(5000))
        os.unlink(one.path / 'closed')
        sync_directory(one.path)
        self.kill(one, descriptors)
        self.await_mounts(1)
        # It could be paused, so its open files stay until it is evicted.
        wait_until(lambda: self.volume()['inodes_used'] in (2, 3), 'the closed file is swept')
        self.kvctl('volume', 'evict', 'vol', self.volume()['expired_mounts'][0]['session'])
        self.await_inodes(1)
        self.assertEqual(self.volume()['bytes_used'], 0)
        self.assertIn('vol is clean', two.check())

    def test_a_restored_volume_has_no_mounts(self):
        self.mounted()
        self.kvctl('backup', self.directory / 'backup', '--keyspace', 'vol')
        self.kvctl('restore', self.directory / 'backup', '--keyspace', 'copy')
        shown = json.loads(self.kvctl('volume', 'show', 'copy', '-o', 'json'))
        self.assertEqual(shown['mounts'], [])

    def test_the_next_mount_sweeps_when_there_is_no_other(self):
        mount = self.mounted(options=SILENT)
        descriptor = os.open(mount.path / 'f', os.O_CREAT | os.O_RDWR)
        os.write(descriptor, bytes(5000))
        os.fsync(descriptor)
        os.unlink(mount.path / 'f')
        sync_directory(mount.path)
        self.kill(mount, [descriptor])
        mount.start()
        self.await_inodes(1)
        self.await_mounts(1)

    def test_a_mount_that_was_frozen_past_its_lease_goes_on(self):
        one, two = self.mounted('one', options=LIVING), self.mounted('two', options=SILENT)
        files = [two.path / name for name in ('removed', 'kept')]
        for file in files:
            file.write_text('before')
        sync_directory(two.path)
        # Not in this process: each program that it starts would close its copies of them first.
        with started(sys.executable, '-c', HOLDER, *files, stdin=subprocess.PIPE,
                     stdout=subprocess.PIPE, text=True) as holder:
            self.assertEqual(holder.stdout.readline(), 'open\n')
            two.process.send_signal(signal.SIGSTOP)
            try:
                os.unlink(one.path / 'removed')
                self.await_mounts(1)
                self.await_inodes(2)
            finally:
                two.process.send_signal(signal.SIGCONT)
            self.await_mounts(2)
            wait_until(lambda: '"removed" is open here' in two.said(), 'it says what is lost')
            answers, _ = holder.communicate('go on\n')
            self.assertEqual(answers.split(), ['ESTALE', 'stored'])
        self.assertEqual((one.path / 'kept').read_text(), 'after, ')
        (two.path / 'new').write_text('new')
        self.assertEqual((one.path / 'new').read_text(), 'new')


if __name__ == '__main__':
    main()
