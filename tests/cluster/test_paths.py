# SPDX-License-Identifier: Apache-2.0
"""Calls by path give the results and errnos of the system calls, however the path is spelled."""

import errno
import itertools
import os
import pathlib
import random
import stat

from files_harness import FilesTest
from harness import main

import metaring
from metaring.wire.files import ttypes as wire

SEED = int(os.environ.get('METARING_SEED', '1'))
CALLS = 1200  # for each of the trees
TREES = 3  # and more, until every errno has occurred
NAMES = ('a', 'b', 'c')


def summary(mode, nlink, size):
    return mode, nlink, None if stat.S_ISDIR(mode) else size


class Local:
    """The methods of Volume that the test calls, on a local directory."""

    stat, lstat, listdir, readlink = os.stat, os.lstat, os.listdir, os.readlink
    mkdir, unlink, rmdir, rename, symlink = os.mkdir, os.unlink, os.rmdir, os.rename, os.symlink
    chmod, truncate, open = os.chmod, os.truncate, open

    @staticmethod
    def link(old, new):
        os.link(old, new, follow_symlinks=False)


def opened(mode):
    def call(side, path, _):
        with side.open(path, mode) as file:
            return file.read() if mode == 'rb' else file.write(b'text')
    return call


def status(method):
    def call(side, path, _):
        found = getattr(side, method)(path)
        if side is Local:
            return summary(found.st_mode, found.st_nlink, found.st_size)
        return summary(found.mode, found.nlink, found.size)
    return call


def change(method, *arguments):
    def call(side, path, _):
        getattr(side, method)(path, *arguments)
    return call


def between(method):
    def call(side, path, other):
        getattr(side, method)(path, other)
    return call


OPERATIONS = {
    'stat': status('stat'), 'lstat': status('lstat'), 'read': opened('rb'), 'create': opened('xb'),
    'write': opened('wb'), 'append': opened('ab'), 'mkdir': change('mkdir', 0o755),
    'unlink': change('unlink'), 'rmdir': change('rmdir'), 'chmod': change('chmod', 0o750),
    'truncate': change('truncate', 2), 'rename': between('rename'), 'link': between('link'),
    'symlink': between('symlink'), 'listdir': lambda side, path, _: sorted(side.listdir(path)),
    'readlink': lambda side, path, _: side.readlink(path)}


def any_path(rng):
    if rng.random() < 0.02:
        return rng.choice(['', 'n' * 256, 'n' * 256 + '/a'])
    names = rng.choices([*NAMES, '.', '..'], [5, 5, 5, 1, 1], k=rng.choice([1, 1, 1, 2, 2, 3]))
    return rng.choice(['/', '/', '/', '//']).join(names) + rng.choice(['', '', '', '/', '//', '/.'])


def outcome(operation, side, *paths):
    try:
        return operation(side, *paths)
    except (OSError, metaring.Error) as error:
        return errno.errorcode[error.errno] if isinstance(error, OSError) else repr(error)


class AgainstTheKernel(FilesTest):
    def compare_calls(self, rng, top):
        """`top` is relative both to the volume's root and to the working directory."""
        inside = pathlib.Path(top).resolve()
        for _ in range(CALLS):
            name = rng.choice(sorted(OPERATIONS))
            paths = [path and f'{top}/{path}' for path in (any_path(rng), any_path(rng))]
            parts = [path.split('/') for path in paths if path]
            prefixes = ['/'.join(each[:end + 1]) for each in parts for end in range(len(each))]
            if not all(pathlib.Path(os.path.realpath(each)).is_relative_to(inside)
                       for each in prefixes):
                continue
            if name == 'symlink':
                paths[0] = paths[0].removeprefix(f'{top}/')
            expected = outcome(OPERATIONS[name], Local, *paths)
            found = outcome(OPERATIONS[name], self.volume, *paths)
            # A file with a final slash, below its target: older kernels report the slash.
            if (name, found, expected) == ('rename', 'ENOTEMPTY', 'ENOTDIR'):
                self.assertFalse(stat.S_ISDIR(os.lstat(paths[0].rstrip('/')).st_mode))
                continue
            self.assertEqual(found, expected, f'{name}{tuple(paths)} with METARING_SEED={SEED}')
            yield name, expected

    def test_generated_calls_agree(self):
        self.addCleanup(os.umask, os.umask(0o022))
        self.addCleanup(os.chdir, os.getcwd())
        os.chdir(self.directory)
        rng = random.Random(SEED)
        seen = set()
        wanted = {'ENOENT', 'EEXIST', 'ENOTDIR', 'EISDIR', 'EINVAL', 'EBUSY', 'EPERM', 'ENOTEMPTY',
                  'ENAMETOOLONG'}
        for number in range(10 * TREES):
            if number >= TREES and wanted <= seen:
                break
            top = f'tree{number}'
            for side in (Local, self.volume):
                side.mkdir(top, 0o755)
            seen |= {result for _, result in self.compare_calls(rng, top)
                     if isinstance(result, str)}
            local = [os.path.join(folder, name) for folder, *names in os.walk(top)
                     for name in itertools.chain(*names)]
            self.assertCountEqual([match.path for match in self.volume.find(top)], [top, *local])
        self.assertLessEqual(wanted, seen)

    def test_errors_of_a_rename_come_in_the_kernels_order(self):
        self.volume.touch('/file')
        for source, expected in (('/missing', 'ENOENT'), ('/file/', 'ENAMETOOLONG')):
            found = outcome(OPERATIONS['rename'], self.volume, source, 'n' * 256)
            self.assertEqual(found, expected)

    def test_the_root_cannot_be_created_moved_or_removed(self):
        self.volume.touch('/file')
        for name, paths, expected in (
                ('mkdir', ('/', ''), 'EEXIST'), ('unlink', ('/', ''), 'EISDIR'),
                ('rmdir', ('//', ''), 'EBUSY'), ('rename', ('/', '/new'), 'EBUSY'),
                ('rename', ('/file', '/'), 'EBUSY'), ('write', ('/', ''), 'EISDIR')):
            self.assertEqual(outcome(OPERATIONS[name], self.volume, *paths), expected, name)

    def test_an_absent_path_is_the_root_and_an_empty_one_is_an_error(self):
        client = self.stock_client(self.nodes[0])
        self.assertEqual(client.file_stat(wire.FileStatRequest(self.target)).stat.ino, 1)
        self.assertEqual(client.file_find(wire.FileFindRequest(self.target)).matches[0].path, b'/')
        for call in (self.volume.find, self.volume.du, self.volume.watch, self.volume.rmtree,
                     lambda path: self.volume.import_tree(self.directory, path)):
            self.assertRaises(FileNotFoundError, call, '')

    def test_rmtree_follows_no_link(self):
        self.volume.makedirs('/tree/deep/deeper')
        self.volume.makedirs('/kept')
        self.volume.touch('/kept/file')
        for name in ('/tree/link', '/link'):
            self.volume.symlink('/kept', name)
        for name in ('/tree/one', '/tree/two', '/tree/deep/three'):
            self.volume.link('/kept/file', name)
        for path in ('/link', '/link/', '/kept/file', '/', '/kept/.', '/tree/deep/..'):
            self.assertRaises(OSError, self.volume.rmtree, path)
        self.volume.rmtree('/tree/')
        self.volume.rmtree('/tree', missing_ok=True)
        self.assertCountEqual([match.path for match in self.volume.find()],
                              ['/', '/kept', '/kept/file', '/link'])

    def test_a_read_that_cannot_fit_into_memory_fails_at_once(self):
        self.volume.touch('/sparse')
        self.volume.truncate('/sparse', 1 << 46)
        self.assertRaises(metaring.TooBig, self.volume.read_bytes, '/sparse')
        with self.volume.open('/sparse', 'rb') as file:
            self.assertRaises(metaring.TooBig, file.read)
        self.assertEqual(len(self.volume.read_bytes('/sparse', 1 << 45, 3 << 20)), 3 << 20)


if __name__ == '__main__':
    main()
