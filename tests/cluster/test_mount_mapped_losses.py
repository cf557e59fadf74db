# SPDX-License-Identifier: Apache-2.0
"""Shared mappings on a mount that uses locks, when it loses them or the cluster is unreachable."""

import errno

from harness import main, sync_directory, wait_until
from loss_harness import LossTest, assert_no_loss

MAP = 'import mmap; fd = os.open(path, os.O_RDWR); pages = mmap.mmap(fd, 0)'
CHANGE = 'pages[:] = b"mine"'
MAP_AND_CHANGE = f'{MAP}; {CHANGE}'
LOST = 'are lost, because'


class MappedLosses(LossTest):
    def take_over(self, prepare):
        """A process on `one` locks the file `lock` and runs `prepare`, with `path` naming the file
        `data`. Then `two` takes the lock and writes `data`. Returns that process; `one` is paused.
        """
        self.one, two = self.victim(), self.sharing('two')

        def change(directory):
            sync_directory(self.one.path)
            (two.path / directory.name / 'data').write_bytes(b'none')
            (two.path / directory.name / 'lock').touch()
            holder = self.holder(directory / 'lock')
            self.assertIsNone(holder.do(
                f'lock_fd = fd; flock(lock_fd, LOCK_EX); path = "{directory}/data"; {prepare}'))
            return holder

        def is_unflushed(name):
            self.evict(self.one)
            return self.stored(f'{name}/data') == b'none'

        self.top, holder = self.pause_after(self.one, change, is_unflushed)
        self.data = f'{self.top.name}/data'
        self.assertIsNone(self.holder(two.path / self.top.name / 'lock').do(
            f'flock(fd, LOCK_EX); data = os.open("{two.path / self.data}", os.O_WRONLY); '
            'os.write(data, b"THEM"); os.close(data); flock(fd, LOCK_UN)'))
        return holder

    def resume_until_the_loss_is_known(self):
        losses = self.one.said().count(LOST)
        self.one.resume()
        wait_until(lambda: self.one.said().count(LOST) > losses, 'the mount notices the loss')

    def assert_only_rescued(self):
        one = self.one
        self.end_holders()
        wait_until(lambda: one.rescued() > 0 or self.stored(self.data) != b'THEM',
                   'the page is sent')
        self.assertEqual(self.stored(self.data), b'THEM')
        self.consume_loss(one)
        self.recover(one, one.path)
        sync_directory(one.path)
        self.assertEqual(self.stored(f'{self.data}.rescued'), b'mine')

    def test_a_page_that_a_lost_lock_file_protected_is_rescued(self):
        holder = self.take_over(MAP_AND_CHANGE)
        self.one.resume()
        self.assertEqual(holder.do('os.fsync(fd)'), 'EIO')
        self.assertEqual(holder.do('os.pread(fd, 4, 0)'), 'EIO')
        self.assert_only_rescued()

    def release_first(self, release):
        """The release waits for the paused mount, so nothing else reveals the loss before it."""
        holder = self.take_over(MAP_AND_CHANGE)
        holder.begin(release)
        self.one.resume()
        holder.answer()
        self.assertEqual(holder.do('os.fsync(fd)'), 'EIO')
        self.assert_only_rescued()

    def test_an_unlock_that_reveals_the_loss_fences_other_files(self):
        self.release_first('flock(lock_fd, LOCK_UN)')

    def test_a_close_that_reveals_the_loss_fences_other_files(self):
        self.release_first('os.close(lock_fd)')

    def change_after_the_loss(self, prepare, change):
        holder = self.take_over(prepare)
        self.resume_until_the_loss_is_known()
        self.assertIsNone(holder.do(change))
        self.assertEqual(holder.do('flock(lock_fd, LOCK_UN)'), 'EIO')
        self.assert_only_rescued()

    def test_a_page_that_is_changed_after_the_loss_is_rescued(self):
        self.change_after_the_loss(MAP, CHANGE)

    def test_a_file_that_is_mapped_after_the_loss_is_rescued(self):
        self.change_after_the_loss('pass', MAP_AND_CHANGE)

    def test_a_file_can_be_mapped_again_after_it_was_closed(self):
        holder = self.take_over(MAP)
        self.resume_until_the_loss_is_known()
        (self.one.path / 'other').write_bytes(b'none')
        other = self.holder(self.one.path / 'other')
        self.assertIsNone(other.do(f'{MAP_AND_CHANGE}; pages.flush()'))
        self.assertEqual(holder.do('flock(lock_fd, LOCK_UN)'), 'EIO')
        self.assertIsNone(holder.do('pages.close(); os.close(fd); flock(lock_fd, LOCK_EX)'))
        self.assertIsNone(holder.do(f'{MAP}; pages[:] = b"next"; pages.flush()'))
        self.assertEqual((self.stored(self.data), self.stored('other')), (b'next', b'mine'))
        assert_no_loss(self, self.one)

    def test_an_outage_keeps_the_pages_although_another_file_is_locked(self):
        one = self.victim('lease=2,op_timeout=2')
        locker, writer = self.holder(one.path / 'lock'), self.holder(one.path / 'data')
        self.assertIsNone(locker.do('flock(fd, LOCK_SH)'))
        self.assertIsNone(writer.do(f'os.write(fd, b"none"); os.fsync(fd); {MAP_AND_CHANGE}'))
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
        holder = self.take_over(
            'tops = [path + "1", path + "2"]; [os.mkdir(top) for top in tops]; '
            '[os.link(path, top + "/link") for top in tops]; '
            f'os.fsync(os.open(os.path.dirname(path), os.O_RDONLY)); {MAP_AND_CHANGE}')
        self.one.resume()
        self.assertEqual(holder.do('os.fsync(fd)'), 'EIO')
        self.end_holders()
        for directory in self.top / 'data1', self.top / 'data2', self.one.path:
            self.assert_errno(errno.EIO, sync_directory, directory)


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
