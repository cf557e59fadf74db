#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""kvctl quota, with mounts in both modes and the file service."""

import contextlib
import errno
import fcntl
import functools
import itertools
import mmap
import os
import pathlib
import random
import shutil
import signal
import tempfile
from unittest import mock

from cluster_harness import metaring
from harness import FUSEFS, Mount, Worker, main, run, sync_directory, wait_until
from metaring.fsspec_filesystem import MetaringFileSystem
from node_harness import KVCTL
from quota_harness import MIB, QuotaTest, allowing, usage_of
from snapshot_harness import picture
from test_mount_races import at_once


class DirectoryQuotas(QuotaTest):
    def test_limits_nest_and_apply_to_every_client(self):
        (self.top / 'sub/old').write_bytes(b'x' * 1000)
        self.assertEqual(self.limit('top', '--max-bytes', '1M'), {
            'path': '/top', 'bytes_used': 1000, 'max_bytes': MIB, 'inodes_used': 3,
            'max_inodes': 0, 'complete': True})
        self.limit('top/sub', '--max-inodes', 2, '--max-bytes', '1G')
        (self.top / 'rest').write_bytes(b'x' * (MIB - 1000))
        for root in self.root, self.buffered:
            self.assert_errno(errno.EDQUOT, (root / 'top/sub/new').mkdir)
            with open(root / 'top/sub/old', 'r+b', 0) as file:
                self.assert_errno(errno.EDQUOT, os.pwrite, file.fileno(), b'x', 1000)
                self.assert_errno(errno.EDQUOT, os.posix_fallocate, file.fileno(), 0, MIB)
                file.write(b'overwritten')
            (root / 'outside').write_bytes(b'x' * 2 * MIB)
            self.assert_errno(errno.EDQUOT, (root / 'outside').rename, root / 'top/in')
        with self.assertRaises(metaring.NoSpace) as refused:
            self.volume.touch('/top/sub/new')
        self.assertEqual(refused.exception.errno, errno.EDQUOT)
        self.assertRaises(FileExistsError, self.volume.mkdir, '/top/sub/old')
        space = os.statvfs(self.mount_with('inside', volume='vol/top/sub').path)
        self.assertEqual((space.f_blocks * space.f_frsize, space.f_bavail, space.f_files),
                         (MIB, 0, 2))

        (self.top / 'rest').unlink()
        (self.top / 'again').write_bytes(b'x' * (MIB - 1000))
        self.assertEqual(self.limit('top/sub', '--max-inodes', 3)['max_bytes'], 1 << 30)
        (self.top / 'sub/new').mkdir()
        self.assert_exact('top', 'top/sub')
        self.kvctl('quota', 'remove', 'vol', 'top')
        (self.root / 'outside').rename(self.top / 'in')
        (self.top / 'sub').rename(self.root / 'moved')
        self.assertEqual([each['path'] for each in self.kvctl_json('quota', 'list', 'vol')],
                         ['/moved'])
        shutil.rmtree(self.root / 'moved')
        self.assertEqual(self.kvctl_json('quota', 'list', 'vol'), [])
        self.assert_refused('no quota', 'quota', 'remove', 'vol', 'top')
        self.assert_refused('not a directory', 'quota', 'set', 'vol', 'top/in')
        self.assert_exact()

    def test_links_and_open_files(self):
        top = self.top
        self.limit('top')
        (top / 'a').write_bytes(b'x' * 5000)
        os.link(top / 'a', top / 'sub/b')
        self.assertEqual(self.used(), (3, 5000))
        for action, source in (os.link, 'a'), (os.rename, 'a'), (os.rename, 'sub'):
            self.assert_errno(errno.EXDEV, action, top / source, self.root / 'out')
        (top / 'a').unlink()
        with open(top / 'sub/b', 'ab', 0) as file:
            shutil.rmtree(top / 'sub')
            self.assertEqual(self.used(), (2, 5000))
            file.write(b'x' * 100)
            wait_until(lambda: self.used() == (2, 5100), 'the unlinked file has grown')
        (top / 'c').write_bytes(b'x' * 70)
        with open(top / 'c', 'rb'):
            self.volume.remove('/top/c')
            wait_until(lambda: self.used() == (2, 70), 'only the open file counts')
            self.assert_exact()

    def test_a_quota_that_is_gone_releases_files_that_once_had_a_name_in_it(self):
        outside = self.root / 'outside'
        outside.write_bytes(b'x' * 5000)
        for name in 'removed', 'deleted':
            (self.top / name).mkdir()
            os.link(outside, self.top / name / 'link')
        with open(self.root / 'open', 'wb'):
            os.link(self.root / 'open', self.top / 'removed/open')
            for name in 'removed', 'deleted':
                self.limit(f'top/{name}', '--max-bytes', 6000)
                (self.top / name / 'link').unlink()
            for directory in self.root, self.top / 'removed':
                (directory / 'open').unlink()
            self.kvctl('quota', 'remove', 'vol', 'top/removed')
            (self.top / 'deleted').rmdir()
            self.limit('top/removed', '--max-bytes', 6000)
            self.assert_exact('top/removed')
        os.link(outside, self.root / 'second')
        self.mounts[0].check()

    def test_a_quota_that_is_set_again_applies_at_once(self):
        self.limit('top', '--max-inodes', 100)
        (self.top / 'first').write_bytes(b'x')
        self.kvctl('quota', 'remove', 'vol', 'top')
        self.limit('top', '--max-bytes', 1000)
        self.assert_errno(errno.EDQUOT, (self.top / 'second').write_bytes, b'x' * 5000)

    def test_a_new_quota_applies_to_files_that_are_open(self):
        def write(file):
            for _ in range(100):
                file.write(b'x' * 4096)

        def append(file):
            fcntl.fcntl(file, fcntl.F_SETFL, os.O_APPEND)
            write(file)

        def touch_and_write(file):
            os.utime(file.fileno())
            write(file)

        def change_pages(file):
            with mmap.mmap(file.fileno(), 0) as pages:
                pages[:] = b'x' * len(pages)
                pages.flush()
        roots = self.root, self.buffered, self.mount_with('plain', 'delegation=off').path
        cases = {}
        changes = write, append, touch_and_write, change_pages
        for root, change in itertools.product(roots, changes):
            path = f'top/{root.name}-{change.__name__}'
            (root / path).mkdir()
            file = open(root / path / 'file', 'w+b', 0)
            file.write(b'x')
            file.truncate(400_000 if change is change_pages else 1)
            os.fsync(file.fileno())
            self.limit(path, '--max-bytes', 100_000)
            cases[path] = change, file
        for path, (change, file) in cases.items():
            with self.subTest(path):
                with allowing(errno.EDQUOT), file:
                    with self.assertRaises(OSError) as refused:
                        change(file)
                self.assertEqual(refused.exception.errno, errno.EDQUOT)
                self.assertLess(self.kvctl_json('quota', 'get', 'vol', path)['bytes_used'], 105_000)

    def test_an_open_file_that_is_renamed_into_a_quota_obeys_it(self):
        embedded = Mount(self.directory / 'store', self.directory / 'embedded')
        self.addCleanup(embedded.destroy)
        (embedded.start().path / 'top').mkdir()
        embedded.end()
        run(KVCTL, '-e', embedded.source, 'quota', 'set', 'default', 'top', '--max-bytes', '100K')
        self.limit('top', '--max-bytes', '100K')
        plain = self.mount_with('plain', 'delegation=off').path
        for root in embedded.start().path, plain, self.root, self.buffered:
            with self.subTest(root.name), open(root / 'file', 'wb', 0) as file:
                file.write(b'x' * 200_000)
                with self.assertRaises(OSError) as too_large:
                    (root / 'file').rename(root / 'top/file')
                file.truncate(1)
                (root / 'file').rename(root / 'top/file')
                with self.assertRaises(OSError) as refused:
                    os.pwrite(file.fileno(), b'x' * 200_000, 0)
                self.assertEqual({too_large.exception.errno, refused.exception.errno},
                                 {errno.EDQUOT})
        embedded.end()

    def test_a_ninth_quota_above_the_others_is_not_left_incomplete(self):
        (self.top / ('d/' * 8)).mkdir(parents=True)
        for depth in range(1, 9):
            self.limit('top' + '/d' * depth, '--max-inodes', 100)
        self.assertRaisesRegex(AssertionError, 'at most 8', self.limit, 'top', '--max-inodes', 100)
        self.mounts[0].check()

    def test_writers_together_stay_within_five_percent(self):
        def fill(write, directory, writer, size):
            with allowing(errno.EDQUOT):
                for number in range(3000):
                    write(f'{directory}/{writer}/{number}', b'x' * size)
        writes = [lambda path, data: (self.root / path).write_bytes(data),
                  lambda path, data: (self.buffered / path).write_bytes(data),
                  self.volume.write_bytes] * 2
        for size, most in (0, 1500), (9000, 8 * MIB), (300_000, 20 * MIB):
            for writer in range(len(writes)):
                (self.root / f'{size}/{writer}').mkdir(parents=True)
            self.limit(size, '--max-bytes' if size else '--max-inodes', most)
            at_once(*(functools.partial(fill, write, size, writer, size)
                      for writer, write in enumerate(writes)))
            self.assertAlmostEqual(usage_of(self.root / str(size))[size > 0] / most, 1, delta=0.05)
            self.assert_exact(str(size))

    def test_changes_that_take_more_space_than_they_write_stay_within_the_limit(self):
        def preallocated(fd):
            os.ftruncate(fd, 4 * MIB)
            run('fallocate', '--keep-size', '-o', '4M', '-l', '4M', f'/proc/{os.getpid()}/fd/{fd}')
            for block in range(1, 65):
                os.pwrite(fd, b'x', block * 65536 - 1)

        def extended(fd):
            os.write(fd, b'header')
            os.ftruncate(fd, MIB)

        def scattered(fd):
            os.write(fd, b'header')
            os.pwrite(fd, b'x', 50_000)
        for root in self.root, self.buffered:
            for change in preallocated, extended, scattered:
                directory = pathlib.Path(tempfile.mkdtemp(dir=root))
                sync_directory(directory)
                self.limit(directory.name, '--max-bytes', 11 * MIB // 2)
                with self.subTest(change.__name__), contextlib.ExitStack() as stack:
                    files = [stack.enter_context(open(directory / str(number), 'wb'))
                             for number in range(150)]
                    with allowing(errno.EDQUOT):
                        for file in files:
                            change(file.fileno())
                    stack.close()
                    sync_directory(directory)
                    blocks = sum(path.stat().st_blocks for path in directory.iterdir())
                    self.assertLess(blocks * 512, 5.5 * MIB * 1.05)

    def test_a_full_quota_refuses_every_extension_at_once(self):
        (self.top / 'file').write_bytes(b'a' * 3000)
        self.limit('top', '--max-bytes', 3000)
        with open(self.top / 'file', 'r+b', buffering=0) as file:
            file.truncate(4000)  # small content is not padded
            self.assert_errno(errno.EDQUOT, file.truncate, MIB)
            file.write(b'new')
            fcntl.fcntl(file, fcntl.F_SETFL, os.O_APPEND)
            self.assert_errno(errno.EDQUOT, file.write, b'x' * 5000)
            os.fsync(file.fileno())
        self.assertEqual(self.volume.read_bytes('top/file'), b'new' + b'a' * 2997 + bytes(1000))

    def test_counts_are_exact_after_changes_during_set_and_a_crash(self):
        directories = ['top', 'top/sub', 'top/other', 'out']
        for directory in directories:
            (self.root / directory).mkdir(exist_ok=True)

        def change(root, chance, _):
            a, b = (root / chance.choice(directories) / str(chance.randrange(8)) for _ in 'ab')
            with allowing(errno.ENOENT, errno.EXDEV, errno.ESTALE):
                chance.choice([lambda: a.write_bytes(b'x' * chance.randrange(9000)),
                               lambda: a.rename(b), a.touch, a.unlink])()
        workers = [Worker(self, root.name, functools.partial(change, root, random.Random(seed)))
                   for seed, root in enumerate([self.root, self.buffered])]
        for command, path in [('set', 'top/sub'), ('set', 'top'), ('remove', 'top/sub')] * 3:
            self.kvctl('quota', command, 'vol', path)
            self.assert_exact()
        for worker in workers:
            worker.join()
        doomed = self.mount_with('doomed')
        for number in range(20):
            (doomed.path / f'top/last-{number}').write_text('stored')
        doomed.destroy()
        self.assert_exact('top')

    def test_freed_space_returns_at_once(self):
        self.limit('top', '--max-bytes', '4M')
        for root in [self.root, self.buffered] * 2:
            with tempfile.TemporaryFile(dir=root / 'top') as file:
                file.write(b'x' * 3 * MIB)
            self.used()  # the kernel releases a file in the background
        doomed = self.mount_with('doomed')
        (self.top / 'large').write_bytes(b'x' * 3 * MIB)
        (doomed.path / 'top/large').unlink()
        doomed.destroy()
        (self.top / 'sub/next').write_bytes(b'x' * 3 * MIB)
        self.assert_exact('top')

    def test_refused_pages_do_not_block_other_directories(self):
        self.limit('top', '--max-bytes', '10K')
        (self.buffered / 'other').mkdir()
        with allowing(errno.EDQUOT, errno.EIO), open(self.buffered / 'top/mapped', 'w+b') as file:
            file.truncate(100_000)
            with mmap.mmap(file.fileno(), 0) as pages:
                pages.write(b'x' * 100_000)
                self.assertRaises(OSError, pages.flush)
        sync_directory(self.buffered / 'other')
        self.assert_errno(errno.EDQUOT, sync_directory, self.buffered / 'top')

    def test_a_paused_mount_stores_its_changes_under_the_new_quota(self):
        top = self.buffered / 'paused'
        top.mkdir()
        (top / 'old').write_text('short')
        sync_directory(top)
        (top / 'old').write_bytes(b'x' * 7000)
        (top / 'a/b').mkdir(parents=True)
        top.chmod(0o700)
        self.buffering.process.send_signal(signal.SIGSTOP)
        try:
            self.limit('paused', '--max-inodes', 4)
        finally:
            self.buffering.process.send_signal(signal.SIGCONT)
        self.assertEqual(self.used('paused'), (4, 7000))
        self.assert_errno(errno.EDQUOT, (top / 'a/b/c').touch)
        self.assert_exact('paused')

    def test_a_replayed_removal_deletes_the_new_quota(self):
        gone = self.buffered / 'gone'
        gone.mkdir()
        (gone / 'file').touch()
        (gone / 'file').unlink()
        sync_directory(self.buffered)
        gone.rmdir()
        self.buffering.process.send_signal(signal.SIGSTOP)
        try:
            if (self.root / 'gone').exists():  # unless the mount was faster
                self.limit('gone', '--max-inodes', 4)
        finally:
            self.buffering.process.send_signal(signal.SIGCONT)
        sync_directory(self.buffered)
        self.mounts[0].check()

    def test_files_that_were_unlinked_before_the_quota(self):
        with (tempfile.TemporaryFile(buffering=0, dir=self.top) as one,
              tempfile.TemporaryFile(buffering=0, dir=self.buffered / 'top/sub') as other):
            (self.top / 'closed').write_bytes(b'x' * MIB)
            (self.top / 'closed').unlink()
            for file in one, other:
                file.write(b'x' * 1000)
            self.limit('top', '--max-bytes', '1M')
            wait_until(lambda: self.used() == (4, 2000), 'the open files count')
            for file in one, other:
                self.assert_errno(errno.EDQUOT, lambda: [file.write(b'x' * 65536)
                                                         for _ in range(17)])
        self.assert_exact('top')

    def test_copies_and_moves_across_quotas(self):
        (self.top / 'sub/a').write_text('linked')
        for name in 'top/sub/b', 'outside':
            os.link(self.top / 'sub/a', self.root / name)
        self.limit('top')
        self.snap('one')
        before = picture(self.root)
        shutil.copytree(self.top, self.directory / 'local/top')
        os.link(self.directory / 'local/top/sub/a', self.directory / 'local/imported')
        shutil.rmtree(self.top / 'sub')
        (self.root / 'outside').unlink()
        self.kvctl('snapshot', 'restore', 'vol', 'one', '/', '--overwrite')
        self.assertEqual(picture(self.root), before)
        self.assert_exact('top')

        (self.root / 'outside').unlink()
        before = picture(self.top / 'sub')
        MetaringFileSystem(client=self.client).mv('vol/top/sub', 'vol/moved', recursive=True)
        self.assertEqual(picture(self.root / 'moved'), before)
        self.kvctl('fs', 'import', 'vol', self.directory / 'local', '/')
        self.assertTrue((self.root / 'imported').samefile(self.top / 'sub/a'))
        self.assert_exact('top')

    def test_fsspec_moves_a_file_that_is_read_meanwhile_but_not_one_that_is_written(self):
        self.limit('top')
        rename = metaring.Volume.rename

        def move_during(use):
            def use_and_rename(volume, old, new):
                if '.fsspec-' in old:
                    version = self.volume.stat('file').version
                    use()
                    wait_until(lambda: self.volume.stat('file').version != version, 'it is stored')
                rename(volume, old, new)
            self.volume.write_text('file', 'old')
            self.volume.link('file', use.__name__)  # so that it cannot be renamed
            with mock.patch.object(metaring.Volume, 'rename', use_and_rename):
                MetaringFileSystem(client=self.client).mv('vol/file', 'vol/top/file')
        move_during((self.root / 'file').read_text)
        self.assertFalse(self.volume.exists('file'))
        with self.assertRaises(metaring.Stale):
            move_during(lambda: self.volume.write_text('file', 'new'))
        self.assertEqual(self.volume.read_text('file'), 'new')

    def test_fsspec_does_not_read_holes(self):
        self.limit('top', '--max-bytes', '1M')
        middle, size = 1 << 39, 1 << 40
        with open(self.root / 'a', 'wb') as file:
            file.seek(middle)
            file.write(b'middle')
            file.truncate(size)
        os.link(self.root / 'a', self.root / 'b')
        self.assertEqual([self.volume.find_data('a', at) for at in (0, middle + 1, middle + MIB)],
                         [middle, middle + 1, size])
        MetaringFileSystem(client=self.client).mv(['vol/a', 'vol/b'], ['vol/top/a', 'vol/top/b'])
        self.assertEqual(self.volume.read_bytes('top/b', middle - 1, 8), b'\0middle\0')
        self.assertEqual(self.volume.stat('top/a').size, size)

    def test_an_upgrade_names_the_file_whose_mapped_pages_do_not_fit(self):
        self.limit('top', '--max-bytes', '1M')
        with open(self.top / 'mapped', 'w+b') as file:
            file.truncate(4 * MIB)
            with mmap.mmap(file.fileno(), 0) as pages:
                pages[:] = b'x' * len(pages)
                self.assert_errno(errno.EDQUOT, pages.flush)
                inode = os.fstat(file.fileno()).st_ino
                with self.assertRaisesRegex(AssertionError, f'inode {inode}'):
                    run(FUSEFS, 'upgrade', self.root)
                self.limit('top', '--max-bytes', '8M')
                run(FUSEFS, 'upgrade', self.root)
        self.assertTrue(self.volume.read_bytes('top/mapped') == b'x' * 4 * MIB)

    def test_fsspec_copies_holes_and_links_and_drops_no_acl(self):
        move = MetaringFileSystem(client=self.client).mv
        self.limit('top', '--max-bytes', '1M')
        self.limit('top/sub')
        source = self.root / 'source'
        source.mkdir()
        with open(source / 'a', 'wb') as file:
            file.seek(3 * MIB)
            file.write(b'middle')
            file.truncate(5 * MIB)
        content = (source / 'a').read_bytes()
        os.link(source / 'a', source / 'b')
        run('setfacl', '-m', 'u:12:---', source)
        with self.assertRaisesRegex(metaring.Unsupported, 'source.*ACL'):
            move('vol/source', 'vol/top/new', recursive=True)
        with self.assertRaisesRegex(metaring.Unsupported, 'top/sub.*quota would be lost'):
            move('vol/top/sub', 'vol/unlimited', recursive=True)
        self.assertEqual(self.volume.listdir('top'), ['sub'])
        move(['vol/source/a', 'vol/source/b'], ['vol/top/a', 'vol/top/sub/b'])
        for name in 'top/a', 'top/sub/b':
            self.assertTrue(self.volume.read_bytes(name) == content)

        self.volume.mkdir('tree')
        self.volume.mkdir('tree/deep')
        self.volume.write_bytes('tree/deep/large', b'x' * MIB)
        self.volume.link('tree/deep/large', 'kept')
        with self.assertRaisesRegex(metaring.NoSpace, 'deep/large'):
            move('vol/tree', 'vol/top/tree', recursive=True)
        self.limit('top', '--max-bytes', '2M')
        move('vol/tree/*', 'vol/top/tree/', recursive=True)
        self.assertEqual(self.volume.stat('top/tree/deep/large').size, MIB)

    def test_a_restored_quota_is_kept_and_repaired(self):
        self.kvctl('restore', pathlib.Path(__file__).with_name('fixtures') / 'quotas.backup',
                   '--volume', 'old')
        expected = [{'path': '/a', 'bytes_used': 6, 'max_bytes': 100, 'inodes_used': 3,
                     'max_inodes': 3, 'complete': True}]
        self.assertEqual(self.kvctl_json('quota', 'list', 'old'), expected)
        old = self.mount_with('old', volume='old')
        self.assert_errno(errno.EDQUOT, (old.path / 'a/b/new').touch)
        keys = self.keyspace('old')
        for item in list(keys.scan('/~/0/u')):
            keys.delete(item.key)
        old.check(status=4)
        old.check('--repair', status=1)
        self.assertEqual(self.kvctl_json('quota', 'list', 'old'), expected)


if __name__ == '__main__':
    main()
