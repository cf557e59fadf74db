# SPDX-License-Identifier: Apache-2.0
"""Shared mappings on a mount that uses locks, when it loses them or the cluster is unreachable."""

import errno
import os

from harness import main, sync_directory, wait_until
from loss_harness import LossTest, assert_no_loss

MAP = 'import mmap; fd = os.open(path, os.O_RDWR); pages = mmap.mmap(fd, 0)'


class MappedLosses(LossTest):
    def locked_and_mapped(self, mapping=MAP):
        """Returns two mounts, and a process on the first that holds `lock` and maps `data`."""
        one, two = self.victim(), self.sharing('two')
        (two.path / 'data').write_bytes(b'none')
        holder = self.holder(one.path / 'lock')
        self.assertIsNone(holder.do(
            f'lock_fd = fd; flock(lock_fd, LOCK_EX); path = "{one.path}/data"; {mapping}'))
        return one, two, holder

    def take_over(self, one, two, before_resume=lambda: None):
        one.pause()
        self.evict(one)
        self.assertIsNone(self.holder(two.path / 'lock').do(
            f'flock(fd, LOCK_EX); data = os.open("{two.path}/data", os.O_WRONLY); '
            'os.write(data, b"THEM"); os.close(data); flock(fd, LOCK_UN)'))
        before_resume()
        one.resume()

    @staticmethod
    def await_loss(mount):
        wait_until(lambda: 'are lost, because' in mount.said(), 'the mount notices the loss')

    def assert_only_rescued(self, one):
        self.end_holders()
        wait_until(lambda: one.rescued() > 0 or self.stored('data') != b'THEM', 'the page is sent')
        self.assertEqual(self.stored('data'), b'THEM')
        self.consume_loss(one)
        self.recover(one, one.path)
        sync_directory(one.path)
        self.assertEqual(self.stored('data.rescued'), b'mine')

    def test_a_page_that_a_lost_lock_file_protected_is_rescued(self):
        one, two, holder = self.locked_and_mapped()
        self.assertIsNone(holder.do('pages[:] = b"mine"'))
        self.take_over(one, two)
        self.assertEqual(holder.do('os.fsync(fd)'), 'EIO')
        self.assertEqual(holder.do('os.pread(fd, 4, 0)'), 'EIO')
        self.assert_only_rescued(one)

    def release_first(self, release):
        """The release waits for the paused mount, so nothing else reveals the loss before it."""
        one, two, holder = self.locked_and_mapped()
        self.assertIsNone(holder.do('pages[:] = b"mine"'))
        self.take_over(one, two, lambda: holder.begin(release))
        holder.answer()
        self.assertEqual(holder.do('os.fsync(fd)'), 'EIO')
        self.assert_only_rescued(one)

    def test_an_unlock_that_reveals_the_loss_fences_other_files(self):
        self.release_first('flock(lock_fd, LOCK_UN)')

    def test_a_close_that_reveals_the_loss_fences_other_files(self):
        self.release_first('os.close(lock_fd)')

    def change_after_the_loss(self, one, holder, change):
        self.await_loss(one)
        self.assertIsNone(holder.do(change))
        self.assertEqual(holder.do('flock(lock_fd, LOCK_UN)'), 'EIO')
        self.assert_only_rescued(one)

    def test_a_page_that_is_changed_after_the_loss_is_rescued(self):
        one, two, holder = self.locked_and_mapped()
        self.take_over(one, two)
        self.change_after_the_loss(one, holder, 'pages[:] = b"mine"')

    def test_a_file_that_is_mapped_after_the_loss_is_rescued(self):
        one, two, holder = self.locked_and_mapped('pass')
        self.take_over(one, two)
        self.change_after_the_loss(one, holder, f'{MAP}; pages[:] = b"mine"')

    def test_a_clean_mapping_works_after_the_lock_is_taken_again(self):
        one, two, holder = self.locked_and_mapped()
        self.take_over(one, two)
        self.await_loss(one)
        other = self.holder(one.path / 'other')
        self.assertIsNone(other.do(
            f'os.write(fd, b"none"); {MAP}; pages[:] = b"fine"; pages.flush()'))
        self.assertEqual(holder.do('flock(lock_fd, LOCK_UN)'), 'EIO')
        self.assertIsNone(holder.do('flock(lock_fd, LOCK_EX); pages[:] = b"next"; pages.flush()'))
        self.assertEqual((self.stored('data'), self.stored('other')), (b'next', b'fine'))
        assert_no_loss(self, one)

    def test_an_outage_keeps_the_pages_although_another_file_is_locked(self):
        one = self.victim('lease=2,op_timeout=2')
        locker, writer = self.holder(one.path / 'lock'), self.holder(one.path / 'data')
        self.assertIsNone(locker.do('flock(fd, LOCK_SH)'))
        self.assertIsNone(writer.do(
            f'os.write(fd, b"none"); os.fsync(fd); {MAP}; pages[:] = b"mine"'))
        self.kvnode.freeze()
        self.assertIn(locker.do('os.write(fd, b"x"); os.fsync(fd)'), ('EIO', 'ETIMEDOUT'))
        self.assertIsNone(writer.do('pages[:] = b"kept"'))
        self.assertIn(writer.do('pages.flush()'), ('EIO', 'ETIMEDOUT'))
        self.kvnode.thaw()
        wait_until(lambda: writer.do('os.fsync(fd)') != 'ETIMEDOUT', 'the mount reaches the node')
        self.assertEqual(self.stored('data'), b'kept')
        assert_no_loss(self, one)


class MappedLossesWriteback(MappedLosses):
    mode = 'writeback'

    def test_the_directories_of_all_links_report_the_loss(self):
        one, two, holder = self.locked_and_mapped()
        for name in 'first', 'second':
            (one.path / name).mkdir()
            os.link(one.path / 'data', one.path / name / 'link')
        sync_directory(one.path)
        self.assertIsNone(holder.do('pages[:] = b"mine"'))
        self.take_over(one, two)
        self.assertEqual(holder.do('os.fsync(fd)'), 'EIO')
        self.end_holders()
        for name in 'first', 'second', '.':
            self.assert_errno(errno.EIO, sync_directory, one.path / name)


class Downgrade(LossTest):
    def test_it_fails_if_the_changes_cannot_be_stored(self):
        one = self.victim('max_bytes=1M')
        holder = self.holder(one.path / 'file')
        self.assertIsNone(holder.do('lock(fd, F_WRLCK)'))
        self.assertIsNone(holder.do('for _ in range(4): os.write(fd, bytes(range(250)) * 2000)'))
        self.assertEqual(holder.do('lock(fd, F_RDLCK)'), 'ENOSPC')
        self.assertGreater(one.rescued(), 0)


if __name__ == '__main__':
    main()
