# SPDX-License-Identifier: Apache-2.0
"""`-o writeback`: data that a file keeps under its own lease, and who is told of a loss."""

import contextlib
import errno
import fcntl
import os

from harness import main, sync_directory, wait_until
from test_mount_coherence import SHORT_LEASE, Sharing
from test_writeback import DIRTY, LOST

KEPT = 'metaring_mount_dirty_bytes'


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

    def test_without_space_it_fails_renames_and_barriers(self):
        mount = self.sharing('one', 'writeback,max_bytes=1M')
        current, following = mount.path / 'current', mount.path / 'next'
        current.write_bytes(b'old')
        (mount.path / 'filler').write_bytes(b'x' * (960 << 10))
        sync_directory(mount.path)
        with leased(following) as descriptor:
            # The write is accepted, or else is refused and stays pending.
            with contextlib.suppress(OSError):
                os.write(descriptor, b'y' * (120 << 10))
            self.assert_errno(errno.ENOSPC, sync_directory, mount.path)
            self.assert_errno(errno.ENOSPC, os.rename, following, current)
            self.assert_errno(errno.ENOSPC, os.link, following, mount.path / 'link')
            self.assertEqual(current.read_bytes(), b'old')
        following.unlink()
        wait_until(lambda: mount.metric(KEPT) == 0, 'the data is dropped with its file')
        sync_directory(mount.path)


class Losses(Sharing):
    def test_another_fsync_does_not_hide_a_loss_from_the_directories_above(self):
        one = self.sharing('one', 'writeback,' + SHORT_LEASE)
        for attempt in range(10):  # a busy machine may flush before the pause
            top = one.path / f'top{attempt}'
            (top / 'middle' / 'deep').mkdir(parents=True)
            (top / 'middle' / 'deep' / 'f').touch()
            (top / 'other').mkdir()
            with contextlib.suppress(OSError):
                sync_directory(top)
            lost = one.metric(LOST)
            (top / 'middle' / 'deep' / 'f').write_bytes(b'lost')
            one.pause()
            is_lost = self.stored(f'{top.name}/middle/deep/f') == b''
            one.resume()
            wait_until(lambda: one.metric(DIRTY) == 0, 'the batch is committed or discarded')
            is_lost = is_lost and one.metric(LOST) > lost
            if is_lost:
                break
            for directory in (one.path, top):
                with contextlib.suppress(OSError):
                    sync_directory(directory)
        self.assertTrue(is_lost, 'the mount never buffered a change')
        for _ in range(2):  # the halt outlasts this fsync
            self.assert_errno(errno.EIO, sync_directory, top / 'other')
            self.assert_errno(errno.EIO, os.rmdir, top / 'other')
        for directory in (one.path, top / 'middle', top):
            self.assert_errno(errno.EIO, sync_directory, directory)
            sync_directory(directory)


if __name__ == '__main__':
    main()
