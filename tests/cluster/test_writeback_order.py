# SPDX-License-Identifier: Apache-2.0
"""`-o writeback`: data that a file keeps under its own lease."""

import contextlib
import errno
import fcntl
import mmap
import os

from harness import main, sync_directory
from sharing_harness import KEPT
from test_mount_coherence import Sharing


@contextlib.contextmanager
def leased(path):
    """An open file with a lease of its own, which its first write under a lock brings."""
    descriptor = os.open(path, os.O_WRONLY | os.O_CREAT)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX)
        os.write(descriptor, b'first')
        yield descriptor
    finally:
        with contextlib.suppress(OSError):
            os.close(descriptor)


class KeptData(Sharing):
    def test_removals_do_not_overtake_it(self):
        """As SQLite deletes its journal after it has written the database."""
        mount = self.sharing('one', 'writeback')
        journal = mount.path / 'journal'
        with leased(mount.path / 'database') as database:
            for remove in (journal.unlink, lambda: journal.rename(mount.path / 'old')) * 5:
                journal.touch()
                os.write(database, b'page')
                remove()
                self.assertEqual(mount.metric(KEPT), 0)

    def test_a_write_without_space_fails_and_is_never_stored(self):
        mount = self.sharing('one', 'writeback,max_bytes=1M')
        current, following = mount.path / 'current', mount.path / 'next'
        current.write_bytes(b'old')
        (mount.path / 'filler').write_bytes(b'x' * (960 << 10))
        sync_directory(mount.path)
        with leased(following) as descriptor:
            # The kernel splits a write that begins inside a page.
            os.write(descriptor, b'.' * (mmap.PAGESIZE - len(b'first')))
            self.assert_errno(errno.ENOSPC, os.write, descriptor, b'y' * (120 << 10))
            self.assertEqual(mount.metric(KEPT), 0)
            sync_directory(mount.path)
            os.rename(following, current)
            os.truncate(mount.path / 'filler', 0)
            os.fsync(descriptor)
            self.assertEqual(os.fstat(descriptor).st_size, mmap.PAGESIZE)
        self.assertEqual(self.stored('current'), b'first'.ljust(mmap.PAGESIZE, b'.'))


if __name__ == '__main__':
    main()
