# SPDX-License-Identifier: Apache-2.0
"""Files that are open on a read-only mount while another mount renames or removes them."""

import errno
import os
import re
import shutil
import subprocess

from harness import READY_SECONDS, main, started, sync_directory, wait_until
from test_mount_coherence import SHORT_LEASE, Sharing, opened, read_at_start

CONTENT = b'line\n' * 100_000


def read_uncached(file):
    os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
    return read_at_start(file)


class OpenFiles(Sharing):
    def setUp(self):
        super().setUp()
        self.writer = self.sharing('writer', SHORT_LEASE)

    def await_files(self, count):
        """Removed files count until they are erased."""
        wait_until(lambda: re.search(rf'\b{count} files?\b', self.writer.check(status=None)),
                   f'{count} files are left')

    def await_sweep(self, count):
        """Returns when whatever was removed before, and is open nowhere, has been erased."""
        (self.writer.path / 'probe').touch()
        (self.writer.path / 'probe').unlink()
        sync_directory(self.writer.path)
        self.await_files(count)

    def test_they_stay_readable_and_a_program_keeps_running(self):
        here, there = self.writer.path, self.sharing('reader', f'ro,{SHORT_LEASE}').path
        (here / 'old').mkdir()
        for name in ('log', 'removed'):
            (here / name).write_bytes(CONTENT)
        shutil.copy(shutil.which('bash'), here / 'bash')
        with (opened(there / 'log', os.O_RDONLY) as log,
              opened(there / 'removed', os.O_RDONLY) as removed,
              started(there / 'bash', '--norc', stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                      text=True) as shell):
            print('echo ready', file=shell.stdin, flush=True)
            self.assertEqual(shell.stdout.readline(), 'ready\n')
            (here / 'log').rename(here / 'log.1')
            (here / 'log.1').rename(here / 'old/log.2')
            (here / 'removed').unlink()
            (here / 'next').write_bytes(b'the next release')
            (here / 'next').rename(here / 'bash')
            self.await_sweep(4)

            with open(here / 'old/log.2', 'ab') as file:
                file.write(b'more')
            self.assertTrue(read_uncached(log) == CONTENT + b'more')
            self.assertTrue(read_uncached(removed) == CONTENT)
            self.assertEqual([os.fstat(each.fileno()).st_nlink for each in (log, removed)], [1, 0])
            self.assertEqual((there / 'bash').read_bytes(), b'the next release')
            with opened(f'/proc/{shell.pid}/exe', os.O_RDONLY) as program:
                self.assertEqual(read_uncached(program)[:4], b'\x7fELF')
            said, _ = shell.communicate('printf "%x\\n" $((6 * 7))', READY_SECONDS)
            self.assertEqual((said, shell.returncode), ('2a\n', 0))
        self.await_files(2)

    def test_with_a_read_grant_a_removed_file_fails_with_estale(self):
        """Such a mount cannot store a session, so no other client knows its open files."""
        self.kvctl('grant', 'set', 'guest', 'vol', 'read')
        here, there = self.writer.path, self.sharing('reader', 'ro', client='guest').path
        (here / 'f').write_bytes(CONTENT)
        with opened(there / 'f', os.O_RDONLY) as file:
            self.assertEqual(file.read(5), b'line\n')
            (here / 'next').write_bytes(b'other' * 100_000)
            (here / 'next').rename(here / 'f')
            self.await_sweep(1)
            self.assert_errno(errno.ESTALE, read_uncached, file)
            self.assertTrue((there / 'f').read_bytes() == b'other' * 100_000)
        self.assert_errno(errno.EROFS, (there / 'new').touch)


if __name__ == '__main__':
    main()
