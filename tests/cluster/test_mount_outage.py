# SPDX-License-Identifier: Apache-2.0
"""Writes that an outage delays: acknowledged ones are kept, but none replaces a newer change.

No test starts a process while a mount is paused, since it would close inherited descriptors.
"""

import contextlib
import errno
import os
import socket
import subprocess
import sys
import time

from harness import main, started, wait_until
from mount_harness import patiently
from node_harness import KVCTL
from test_mount_coherence import APPEND, SHORT_LEASE, Sharing, opened

WRITER = """
import os, sys
file = os.open(sys.argv[1], os.O_WRONLY | os.O_CREAT)
os.write(file, b'stored')
os.fsync(file)
os.write(file, b', buffered')
print('buffered')
input()
os.fsync(file)
"""


class Outage(Sharing):
    def setUp(self):
        super().setUp()
        self.files = []

    def tearDown(self):
        for mount in self.mounts:
            mount.resume()
        for file in self.files:
            with contextlib.suppress(OSError):
                file.close()
        super().tearDown()

    def open(self, path, flags):
        self.files.append(patiently(opened, path, flags))
        return self.files[-1]

    def test_a_write_that_timed_out_is_not_stored_later(self):
        one, two = self.sharing('one', 'op_timeout=1,' + SHORT_LEASE), self.sharing('two')
        kinds = {'plain': os.O_WRONLY, 'synced': os.O_WRONLY | os.O_SYNC, 'appended': APPEND}
        for name in kinds:
            (two.path / name).write_bytes(b'before')
        # The first write to an existing file is written through.
        files = [self.open(one.path / name, flags) for name, flags in kinds.items()]
        self.kvnode.freeze()
        for file in files:
            self.assertRaises(OSError, file.write, b'failed')
        one.pause()
        self.kvnode.thaw()
        for name in kinds:
            with opened(two.path / name, os.O_WRONLY | os.O_TRUNC) as file:
                file.write(b'theirs')
        written = [os.stat(two.path / name).st_mtime_ns for name in kinds]
        one.resume()
        for file in files:
            patiently(os.fsync, file.fileno())
        self.assertEqual([(two.path / name).read_bytes() for name in kinds], [b'theirs'] * 3)
        self.assertEqual([os.stat(two.path / name).st_mtime_ns for name in kinds], written)

    def lose_leases(self, mount, names):
        """Pauses the mount until its buffered writes have lost their leases. On a busy machine
        they may be flushed before the pause."""
        for attempt in range(10):
            files = {}
            for name in names:
                flags = APPEND if name == 'appended' else os.O_WRONLY
                files[name] = self.open(mount.path / f'{name}-{attempt}', flags | os.O_CREAT)
                files[name].name = f'{name}-{attempt}'
                files[name].write(b'stored')
                os.fsync(files[name].fileno())
            for file in files.values():
                file.write(b', buffered')
            mount.pause()
            if all(self.stored(file.name) == b'stored' for file in files.values()):
                return files
            mount.resume()
        raise AssertionError('the mount never buffered its writes')

    def test_late_writes_do_not_land_beside_another_mount(self):
        one = self.sharing('one', SHORT_LEASE)
        # Paused, so that it does not end the session of the first.
        self.sharing('two', 'delegation=off,lease=300').pause()
        files = self.lose_leases(one, ('written', 'appended'))
        one.resume()
        for file in files.values():
            self.assert_errno(errno.EIO, file.close)
            self.assertEqual(self.stored(file.name), b'stored')

    def test_buffered_writes_outlast_a_node_that_is_down_for_longer_than_the_lease(self):
        one, _ = self.sharing('one', 'lease=8'), self.sharing('two')
        with started(sys.executable, '-uc', WRITER, one.path / 'file',
                     stdin=subprocess.PIPE, stdout=subprocess.PIPE) as writer:
            self.assertEqual(writer.stdout.readline(), b'buffered\n')
            self.kvnode.kill()
            deadline = time.monotonic() + 9
            wait_until(lambda: time.monotonic() > deadline, 'the lease has run out')
            self.kvnode.start()
            writer.communicate(b'\n')
            self.assertEqual(writer.returncode, 0)
        self.assertEqual(self.stored('file'), b'stored, buffered')

    def test_an_evicted_mount_stores_nothing(self):
        one, pki = self.sharing('one', SHORT_LEASE), self.kvnode.pki
        with started('sh', '-c', 'read -r _ && exec "$@"', 'sh', KVCTL, 'volume', 'evict', 'vol',
                     f'{socket.gethostname()}:{one.path}', '-e', self.kvnode.address,
                     f'--ca={pki}/ca.crt', f'--cert={pki}/root.crt', f'--key={pki}/root.key',
                     stdin=subprocess.PIPE) as evict:
            file = self.lose_leases(one, ('written',))['written']
            evict.communicate(b'\n')
            self.assertEqual(evict.returncode, 0)
        one.resume()
        self.assert_errno(errno.EIO, file.close)
        self.assertEqual(self.stored(file.name), b'stored')


if __name__ == '__main__':
    main()
