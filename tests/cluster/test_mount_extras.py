# SPDX-License-Identifier: Apache-2.0
"""Mounts of a subdirectory, O_TMPFILE, file handles, overlayfs, and copies under a lost lock."""

import contextlib
import ctypes
import errno
import json
import os
import shutil
import stat
import subprocess

from harness import (FUSEFS, ClusterTest, is_mountpoint, main, needs_root, run, run_unmount,
                     wait_until)
from lock_harness import Locker, LockTest

LIBC = ctypes.CDLL(None, use_errno=True)
AT_FDCWD = -100
AT_SYMLINK_FOLLOW = 0x400


def checked(result):
    if result < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return result


def give_name(descriptor, path):
    checked(LIBC.linkat(AT_FDCWD, f'/proc/self/fd/{descriptor}'.encode(), AT_FDCWD, bytes(path),
                        AT_SYMLINK_FOLLOW))


def unnamed(directory, flags=0):
    return open(os.open(directory, os.O_TMPFILE | os.O_RDWR | flags, 0o640), 'r+b', buffering=0)


def handle_of(path):
    handle = ctypes.create_string_buffer((128).to_bytes(4, 'little'), 8 + 128)
    checked(LIBC.name_to_handle_at(AT_FDCWD, bytes(path), handle, ctypes.byref(ctypes.c_int()), 0))
    return handle


def path_by_handle(mount, handle):
    """Opens it, and returns its inode number and the path that the kernel has found for it."""
    root = os.open(mount.path, os.O_RDONLY)
    try:
        opened = checked(LIBC.open_by_handle_at(root, handle, os.O_RDONLY))
    finally:
        os.close(root)
    try:
        return os.fstat(opened).st_ino, os.readlink(f'/proc/self/fd/{opened}')
    finally:
        os.close(opened)


class Embedded(ClusterTest):
    def test_an_unnamed_file_goes_with_its_last_close(self):
        mount = self.mount('max_inodes=10')
        free = os.statvfs(mount.path).f_ffree
        with unnamed(mount.path, os.O_EXCL) as file:
            file.write(b'scratch')
            self.assertEqual(os.pread(file.fileno(), 100, 0), b'scratch')
            self.assertEqual((os.listdir(mount.path), os.fstat(file.fileno()).st_nlink), ([], 0))
            self.assertEqual(os.statvfs(mount.path).f_ffree, free - 1)
            self.assert_errno(errno.ENOENT, give_name, file.fileno(), mount.path / 'f')
        wait_until(lambda: os.statvfs(mount.path).f_ffree == free, 'its inode is free')

    def test_a_linked_file_survives_a_crash_with_its_content(self):
        mount = self.mount('max_inodes=10')
        free = os.statvfs(mount.path).f_ffree
        files = {'small': b'small', 'large': os.urandom(200_000), None: b'never named'}
        opened = {name: unnamed(mount.path) for name in files}
        for name, file in opened.items():
            file.write(files[name])
            os.setxattr(file.fileno(), 'user.large', b'x' * 5000)
            os.fsync(file)
            if name:
                give_name(file.fileno(), mount.path / name)
        mount.kill()
        for file in opened.values():
            self.assertRaises(OSError, file.close)
        mount.start()
        for name in ('small', 'large'):
            self.assertEqual((mount.path / name).read_bytes(), files[name])
            self.assertEqual((mount.path / name).stat().st_nlink, 1)
            self.assertEqual(os.getxattr(mount.path / name, 'user.large'), b'x' * 5000)
        self.assertEqual(os.statvfs(mount.path).f_ffree, free - 2)

    @needs_root
    def test_handles_of_directories_and_linked_files_survive_a_remount(self):
        mount = self.mount()
        (mount.path / 'top/a/b').mkdir(parents=True)
        mount.remount('subdir=top')
        for name in ('single', 'linked'):
            (mount.path / name).touch()
        os.link(mount.path / 'linked', mount.path / 'second')
        handles = {name: handle_of(mount.path / name) for name in ('a/b', 'single', 'linked')}
        inodes = {name: (mount.path / name).stat().st_ino for name in handles}
        for options, root in (('subdir=top', mount.path), ('', mount.path / 'top')):
            mount.remount(options)
            self.assert_errno(errno.ESTALE, path_by_handle, mount, handles['single'])
            self.assertEqual(path_by_handle(mount, handles['a/b']),
                             (inodes['a/b'], str(root / 'a/b')))
            self.assertEqual(path_by_handle(mount, handles['linked'])[0], inodes['linked'])
            (root / 'single').stat()
            self.assertEqual(path_by_handle(mount, handles['single'])[0], inodes['single'])


class Cluster(LockTest):
    def refusal(self, source, options=''):
        return run(FUSEFS, '-f', '-o', f'{self.one.identity},{options}'.rstrip(','),
                   f'{self.cluster.endpoints}/{source}', self.directory, status=1)

    def test_a_subdirectory_is_the_root_of_its_mount(self):
        whole = self.one.path / 'projects/a b'
        (whole / 'inner').mkdir(parents=True)
        (whole / 'file').write_text('seen')
        part = self.mounted(volume='vol/projects/a b/')
        self.assertCountEqual(os.listdir(part.path), ['file', 'inner'])
        self.assertEqual(part.path.stat().st_ino, whole.stat().st_ino)
        self.assertTrue((part.path / 'inner/../..').samefile(self.directory))
        os.rename(part.path / 'file', part.path / 'inner/file')
        os.rename(part.path / 'inner/file', part.path / 'back')
        os.link(part.path / 'back', part.path / 'link')
        part.path.chmod(0o750)
        self.assertEqual((self.two.path / 'projects/a b').stat().st_mode & 0o777, 0o750)
        self.assertEqual((self.two.path / 'projects/a b/link').read_text(), 'seen')
        holder = Locker(self, part.path / 'back')
        self.assertIsNone(holder.do('flock(fd, LOCK_EX)'))
        self.assertEqual(Locker(self, whole / 'link').do('flock(fd, LOCK_EX | LOCK_NB)'), 'EAGAIN')
        holder.kill()
        # The mount follows its directory, and sees what others do there.
        moved = whole.rename(self.one.path / 'moved')
        moved.chmod(0o700)
        (moved / 'back').unlink()
        wait_until(lambda: part.path.stat().st_mode & 0o777 == 0o700, 'the mode is seen')
        wait_until(lambda: not (part.path / 'back').exists(), 'the name is gone')
        (part.path / 'new').write_text('new')
        self.assertEqual((moved / 'new').read_text(), 'new')
        part.end()

    def test_a_subdirectory_must_exist(self):
        (self.one.path / 'plain').touch()
        self.assertIn('kvctl fs mkdir', self.refusal('vol/missing'))
        self.assertIn('not a directory', self.refusal('vol/plain'))
        self.assertIn('only one', self.refusal('vol/a', 'subdir=b'))
        self.assertIn('does not exist', self.refusal('other/a'))
        self.assertNotIn('other', self.kvctl('volume', 'list'))

    @needs_root
    def test_fstab_names_a_subdirectory(self):
        (self.one.path / 'home/ann').mkdir(parents=True)
        (self.one.path / 'home/ann/file').write_text('hers')
        command, path = self.directory / 'mount.metaring', self.directory / 'fstab'
        command.symlink_to(FUSEFS)
        path.mkdir()
        source = f'{self.cluster.endpoints}:/vol/home/ann'
        self.addCleanup(lambda: is_mountpoint(path) and run('umount', '-l', path))
        run(command, source, path, '-o', f'ro,_netdev,{self.one.identity}')
        self.assertEqual((path / 'file').read_text(), 'hers')
        self.assertEqual(run('findmnt', '-no', 'SOURCE', path).strip(), source)
        run_unmount('umount', path)
        wait_until(lambda: subprocess.run(['pgrep', '--full', f'^{command} '], check=False,
                                          stdout=subprocess.DEVNULL).returncode, 'it has ended')

    def test_an_unnamed_file_outlives_sweeps_and_gets_a_name(self):
        mount = self.mounted(volume='scratch', options='lease=4')
        (mount.path / 'd').mkdir()

        def await_sweep(inodes):
            (mount.path / 'probe').touch()
            (mount.path / 'probe').unlink()
            wait_until(lambda: json.loads(self.kvctl('volume', 'show', 'scratch', '-o', 'json'))
                       ['inodes_used'] == inodes and f'{inodes - 2} files' in mount.check(),
                       'the probe is gone')
        with unnamed(mount.path) as file:
            file.write(b'kept')
            await_sweep(3)
            self.assertEqual(os.listdir(mount.path), ['d'])
            give_name(file.fileno(), mount.path / 'd/named')
            self.assertEqual(self.kvctl('fs', 'cat', 'scratch', '/d/named'), 'kept')
            os.unlink(mount.path / 'd/named')
            await_sweep(3)
            file.write(b' open')
            os.fsync(file)
            self.assertEqual(os.pread(file.fileno(), 20, 0), b'kept open')
        await_sweep(2)
        mount.end()

    def test_a_lost_lock_fences_copy_file_range(self):
        for mode in ('', 'writeback'):
            with self.subTest(mode=mode):
                self.copy_after_eviction(self.mounted(mode, options=mode))

    def copy_after_eviction(self, mount):
        path = self.two.path / self.name
        files = {'': 'locked', '.source': 'LATE', '.target': 'target'}
        for suffix, text in files.items():
            path.with_suffix(suffix).write_text(text)
        holder = self.locker(mount)
        self.assertIsNone(holder.do('flock(fd, LOCK_EX); source = os.open(path + ".source", 0); '
                                    'target = os.open(path + ".target", os.O_WRONLY)'))
        self.pause(mount)
        self.kvctl('volume', 'evict', 'vol', self.locks()[0]['session'])
        self.resume(mount)
        self.assertEqual(holder.do('os.copy_file_range(source, fd, 4, 0, 0); os.fsync(fd)'), 'EIO')
        for pair in ('source, fd', 'source, target', 'fd, target'):
            self.assertEqual(holder.do(f'os.copy_file_range({pair}, 4, 0, 0)'), 'EIO', pair)
        holder.kill()
        mount.end()
        self.assertEqual({suffix: path.with_suffix(suffix).read_text() for suffix in files}, files)

    @needs_root
    def test_a_volume_is_the_upper_layer_of_an_overlay(self):
        lower = self.directory / 'lower'
        (lower / 'tree').mkdir(parents=True)
        for name in ('changed', 'deleted', 'moved', 'replaced', 'replacing', 'tree/f'):
            (lower / name).write_text(name)
        with self.overlay(lower, self.directory / 'probe', may_skip=True):
            pass
        for mode in ('', 'writeback'):
            with self.subTest(mode=mode):
                mount, name = self.mounted(mode, options=mode), f'layer-{mode}'
                with self.overlay(lower, mount.path / name) as merged:
                    self.change_lower_files(merged)
                for gone in ('deleted', 'moved', 'replacing'):
                    whiteout = (self.two.path / name / 'upper' / gone).lstat()
                    self.assertEqual((stat.S_IFMT(whiteout.st_mode), whiteout.st_rdev),
                                     (stat.S_IFCHR, 0), gone)
                mount.end()
                with self.overlay(lower, self.two.path / name) as merged:
                    self.assertEqual({str(path.relative_to(merged)): path.read_text()
                                      for path in merged.rglob('*') if not path.is_dir()},
                                     {'changed': 'changed again', 'replaced': 'replacing',
                                      'tree/arrived': 'moved'})

    @contextlib.contextmanager
    def overlay(self, lower, layer, may_skip=False):
        merged = self.directory / 'merged'
        for path in (merged, layer / 'upper', layer / 'work'):
            path.mkdir(parents=True, exist_ok=True)
        said = run('mount', '-t', 'overlay', 'overlay', merged, '-o',
                   f'lowerdir={lower},upperdir={layer}/upper,workdir={layer}/work', status=None)
        if may_skip and not is_mountpoint(merged):
            self.skipTest(f'overlayfs does not work on a local directory here: {said}')
        self.assertTrue(is_mountpoint(merged), said)
        try:
            yield merged
        finally:
            wait_until(lambda: not run('umount', merged, status=None), 'the overlay is unmounted')

    @staticmethod
    def change_lower_files(merged):
        with open(merged / 'changed', 'a', encoding='ascii') as file:
            file.write(' again')
        (merged / 'deleted').unlink()
        shutil.rmtree(merged / 'tree')
        (merged / 'tree').mkdir()
        (merged / 'moved').rename(merged / 'tree/arrived')
        (merged / 'replacing').rename(merged / 'replaced')


if __name__ == '__main__':
    main()
