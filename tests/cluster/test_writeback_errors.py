# SPDX-License-Identifier: Apache-2.0
"""With -o writeback, a full disk fails the call that needs space, and a loss fails barriers."""

import errno
import fcntl
import os
import shutil
import socket

from cluster_harness import Cluster
from harness import ClusterTest, main, needs_root, sync_directory, wait_until
from loss_harness import LossTest, assert_no_loss
from sharing_harness import LOST, SharingMount
from test_full import IMAGE_BYTES, Filling, mount_image
from test_mount_coherence import SHORT_LEASE, Sharing
from test_writeback import files_of

CONTENT = bytes(range(256)) * 1000


class Overfilling(Filling):
    def after_kill(self, mount):
        pass

    def write_file(self, path):
        """As mv does it, without a barrier. False: a call has reported the full disk."""
        try:
            path.write_bytes(CONTENT)
            return True
        except OSError as error:
            self.assertEqual(error.errno, errno.ENOSPC)
            return False

    def write_until_full(self, *directories):
        """Takes turns. Returns the names of the acknowledged files of each directory."""
        written = {directory: [] for directory in directories}
        unfilled = list(directories)
        for name in map(str, range(IMAGE_BYTES // len(CONTENT))):
            unfilled = [each for each in unfilled if self.write_file(each / name)]
            if not unfilled:
                return written
            for directory in unfilled:
                written[directory].append(name)
        raise AssertionError('the disk is never full')

    def assert_written(self, directory, names):
        self.assertGreater(len(names), 0)
        self.assertEqual([name for name in names if (directory / name).read_bytes() != CONTENT], [])

    def overfill(self, mount, disk):
        kept, removed = mount.path / 'kept', mount.path / 'removed'
        for directory in (kept, removed):
            directory.mkdir()
            self.assertTrue(self.write_file(directory / 'first'))
        ballast = self.fill_with_ballast(disk)
        written = self.write_until_full(kept, removed)
        sync_directory(mount.path)
        self.assert_written(removed, ['first', *written[removed]])
        shutil.rmtree(removed)
        ballast.unlink()
        self.write_again(mount)
        self.assertEqual(mount.rescue_entries(), [])
        mount.kill()
        self.after_kill(mount)
        mount.start()
        self.assert_written(kept, ['first', *written[kept]])
        self.assertFalse(removed.exists())


@needs_root
class FullEmbedded(Overfilling, ClusterTest):
    def test_a_full_disk_fails_the_call_and_loses_nothing(self):
        disk = mount_image(self)
        self.overfill(self.mount('writeback', data=disk / 'data'), disk)


class FullNodes(Overfilling, ClusterTest):
    def test_mounts_of_both_modes_fail_the_call_and_lose_nothing(self):
        cluster = Cluster(self, store={'quota_bytes': '24M', 'reserve_bytes': '4M'})
        mounts = [SharingMount(self, cluster.nodes[0], name, options,
                               endpoints=cluster.endpoints).start()
                  for name, options in (('one', 'writeback'), ('two', 'writeback'), ('three', ''))]
        cluster.await_whole()
        homes = [mount.path / mount.path.name for mount in mounts]
        for home in homes:
            home.mkdir()
        written = self.write_until_full(*homes)
        for mount, other, home in zip(mounts, mounts[1:] + mounts, homes):
            sync_directory(mount.path)
            self.assert_written(other.path / home.name, written[home])
        for home in homes:
            shutil.rmtree(home)
        for mount in mounts:
            self.write_again(mount)
            assert_no_loss(self, mount)


class OnNode(Overfilling, Sharing):
    def after_kill(self, mount):
        """Saves the wait for its lease."""
        self.kvctl('volume', 'evict', 'vol', f'{socket.gethostname()}:{mount.path}')

    @needs_root
    def test_a_full_disk_fails_the_call_and_loses_nothing(self):
        self.kvnode.stop()
        disk = mount_image(self)
        self.kvnode.configure(node={'data_directory': str(disk / 'data')},
                              listen={'clients': self.kvnode.address,
                                      'nodes': self.kvnode.node_address})
        self.kvnode.start()
        self.addCleanup(self.kvnode.kill)  # before the disk goes
        self.overfill(self.mounted(options='writeback'), disk)


class Conflicts(LossTest):
    mode = 'writeback'

    def test_a_loss_fails_the_file_and_the_directories_above_it_once(self):
        def change(top):
            (top / 'middle/deep').mkdir(parents=True)
            (top / 'other').mkdir()
            (top / 'middle/deep/current').write_bytes(b'old')
            (top / 'middle/deep/next').touch()
            sync_directory(top)
            (top / 'middle/deep/next').write_bytes(b'new')
            (top / 'middle/deep/kept').mkdir()
        one, two = self.victim(SHORT_LEASE), self.sharing('two')
        top, _ = self.pause_after(one, change,
                                  lambda name: self.stored(f'{name}/middle/deep/next') == b'')
        mine, theirs = top / 'middle/deep', two.path / top.name / 'middle/deep'
        (theirs / 'next').write_bytes(b'theirs')
        one.resume()
        # These neither report the loss nor hide it from others.
        sync_directory(top / 'other')
        (top / 'other').rmdir()
        self.assertGreater(one.metric(LOST), 0)
        self.assertEqual(one.metric('metaring_mount_writeback_halted'), 0)
        for directory in (one.path, top / 'middle', top, mine):
            self.assert_errno(errno.EIO, sync_directory, directory)
            sync_directory(directory)
        self.assert_errno(errno.EIO, os.rename, mine / 'next', mine / 'current')
        os.rename(mine / 'next', mine / 'moved')
        for directory in (mine, theirs):
            self.assertEqual(sorted(os.listdir(directory)), ['current', 'kept', 'moved'])
            self.assertEqual([(directory / name).read_bytes() for name in ('current', 'moved')],
                             [b'old', b'theirs'])

    def test_a_closed_file_whose_name_another_mount_took_is_rescued(self):
        def change(top):
            sync_directory(top)
            (top / 'name').write_bytes(CONTENT)
            (top / 'other').write_bytes(b'other')
        one, two = self.victim(SHORT_LEASE), self.sharing('two')
        mine, _ = self.pause_after(one, change, lambda name: not os.listdir(two.path / name))
        (two.path / mine.name / 'name').write_bytes(b'theirs')
        one.resume()
        self.assert_errno(errno.EIO, sync_directory, mine)
        self.recover(one, one.path)
        self.assertEqual(files_of(two.path / mine.name),
                         {'name': b'theirs', 'name.rescued': CONTENT, 'other': b'other'})
        wait_until(lambda: (mine / 'name').read_bytes() == b'theirs', 'the lost file is gone')

    def test_a_directory_whose_removal_is_lost_works_again(self):
        def change(top):
            (top / 'directory').mkdir()
            sync_directory(top)
            self.holder(top / 'directory', 'os.O_PATH')
            (top / 'directory').rmdir()
        one, two = self.victim(SHORT_LEASE), self.sharing('two')
        mine, _ = self.pause_after(one, change, lambda name: os.listdir(two.path / name))
        (two.path / mine.name / 'directory/theirs').touch()
        one.resume()
        self.assert_errno(errno.EIO, sync_directory, mine)
        wait_until((mine / 'directory').exists, 'the directory is back')
        (mine / 'directory/mine').touch()
        self.assertEqual(sorted(os.listdir(mine / 'directory')), ['mine', 'theirs'])
        self.recover(one, one.path)

    def test_a_replacement_by_rename_that_meets_another_is_rescued(self):
        def save(top, content):
            (top / f'{content}.tmp').write_text(content)
            (top / f'{content}.tmp').rename(top / 'name')

        def change(top):
            save(top, 'before')
            sync_directory(top)
            save(top, 'mine')
        one, two = self.victim(SHORT_LEASE), self.sharing('two')
        mine, _ = self.pause_after(one, change,
                                   lambda name: self.stored(f'{name}/name') == b'before')
        save(two.path / mine.name, 'theirs')
        one.resume()
        self.assert_errno(errno.EIO, sync_directory, mine)
        self.recover(one, one.path)
        self.assertEqual([self.stored(f'{mine.name}/{name}') for name in ('name', 'name.rescued')],
                         [b'theirs', b'mine'])

    def test_a_sparse_rewrite_is_recovered_and_the_file_is_usable_again(self):
        def change(top):
            (top / 'file').write_bytes(b'o' * 200_000)
            sync_directory(top)
            (top / 'file').write_bytes(b'new')
            os.truncate(top / 'file', 200_000)
        one, two = self.victim(SHORT_LEASE), self.sharing('two')
        mine, _ = self.pause_after(one, change,
                                   lambda name: self.stored(f'{name}/file') == b'o' * 200_000)
        (two.path / mine.name / 'file').chmod(0o600)
        one.resume()
        self.assert_errno(errno.EIO, sync_directory, mine)
        self.recover(one, one.path)
        self.assertEqual(self.stored(f'{mine.name}/file.rescued'), b'new'.ljust(200_000, b'\0'))

        with open(mine / 'file', 'r+b', buffering=0) as file:
            fcntl.flock(file, fcntl.LOCK_EX)
            file.write(b'again')
            fcntl.flock(file, fcntl.LOCK_UN)
            self.assert_errno(errno.EIO, os.fsync, file.fileno())  # reports the earlier loss, once
            os.fsync(file.fileno())
        self.assertEqual(self.stored(f'{mine.name}/file')[:6], b'againo')


if __name__ == '__main__':
    main()
