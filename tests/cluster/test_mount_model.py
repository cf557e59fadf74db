# SPDX-License-Identifier: Apache-2.0
"""Random operations on three mounts in turn. Each result must equal that of a local directory.

METARING_SEED selects the first round. Each round has its own directory, because nodes stop granting
leases on one that is recalled again and again.
"""

import errno
import os
import random
import stat

from harness import main
from mount_harness import MountTest
from rounds import rounds
from sharing_harness import RECALLED, SharingMount

FIRST_SEED = int(os.environ.get('METARING_SEED', 1))
STEPS = 80
DIRECTORIES = ('a', 'b', 'a/a', 'a/b', 'b/a')
FILES = ('f', 'g', 'a/f', 'a/g', 'b/f', 'a/a/f', 'a/b/f', 'b/a/f')
OPEN_FLAGS = (os.O_RDONLY, os.O_RDWR, os.O_RDWR, os.O_RDWR | os.O_CREAT, os.O_WRONLY | os.O_APPEND,
              os.O_WRONLY | os.O_CREAT | os.O_TRUNC, os.O_RDWR | os.O_CREAT | os.O_EXCL)
SIZES = (0, 1, 10, 100, 4000, 4096, 5000, 70_000)
READ_BYTES = 1 << 20


def outcome(action, *arguments):
    try:
        return action(*arguments)
    except OSError as error:
        return errno.errorcode[error.errno]


def attributes(target):
    found = os.stat(target)
    if stat.S_ISDIR(found.st_mode):
        return oct(found.st_mode)  # size and link count differ between filesystems
    return oct(found.st_mode), found.st_size, found.st_nlink


def content(path):
    with open(path, 'rb') as file:
        return file.read()


def listing(target):
    return sorted(os.listdir(target))


def supports_xattrs(directory):
    return outcome(os.setxattr, directory, 'user.probe', b'') is None


class Round:
    """One seed. A handle is a pair of descriptors: one on a mount, one in the local directory."""

    def __init__(self, test, roots, local, seed):
        self.test, self.roots, self.local, self.seed = test, roots, local, seed
        self.random = random.Random(seed)
        self.handles, self.directory_handles, self.history = [], [], []
        self.has_xattrs = supports_xattrs(local)
        self.turn = 0

    def compare(self, what, mounted, local):
        self.history.append(what)
        if mounted != local:
            self.test.fail(f'seed {self.seed}: {str(mounted)[:200]} on the mount, '
                           f'{str(local)[:200]} locally, after:\n' + '\n'.join(self.history[-40:]))

    def by_path(self, action, paths, *arguments, mount=None):
        mount = self.turn if mount is None else mount
        self.compare(f'mount {mount}: {action.__name__} {paths} {str(arguments)[:40]}',
                     *(outcome(action, *(root / path for path in paths), *arguments)
                       for root in (self.roots[mount], self.local)))

    def by_handle(self, handle, action, *arguments):
        name, *descriptors = handle
        self.compare(f'{name}: {action.__name__} {str(arguments)[:40]}',
                     *(outcome(action, descriptor, *arguments) for descriptor in descriptors))

    def open(self, handles, path, flags):
        pair = [outcome(os.open, root / path, flags, 0o644)
                for root in (self.roots[self.turn], self.local)]
        name = f'mount {self.turn} handle {len(self.history)} of {path} ({flags:o})'
        if all(isinstance(each, int) for each in pair):
            handles.append((name, *pair))
            self.history.append(f'open {name}')
        else:
            self.compare(f'open {name}', *pair)

    def close(self, handles, handle):
        handles.remove(handle)
        self.by_handle(handle, os.close)

    def change_by_path(self):
        choose = self.random.choice
        file, directory = choose(FILES), choose(DIRECTORIES)
        actions = [
            (os.rename, [file, choose(FILES)]), (os.rename, [file, choose(FILES)]),
            (os.rename, [directory, choose(DIRECTORIES)]),
            (os.rename, [directory, choose(DIRECTORIES)]),
            (os.link, [file, choose(FILES)]), (os.unlink, [file]),
            (os.mkdir, [directory]), (os.rmdir, [directory]),
            (os.chmod, [file], 0o600 | self.random.randrange(0o100)),
            (os.chmod, [directory], 0o700 | self.random.randrange(0o100)),
            (os.truncate, [file], choose(SIZES)),
            # A change of content must also be seen when it leaves the same mtime.
            (os.utime, [file], (1000, 1000)),
        ]
        if self.has_xattrs:
            actions.append((os.setxattr, [choose((file, directory))], 'user.x', self.data(8)))
        action, paths, *arguments = choose(actions)
        renames_directory = action is os.rename and paths[0] in DIRECTORIES
        self.by_path(self.rename_directory if renames_directory else action, paths, *arguments)
        if action in (os.rename, os.unlink, os.rmdir):
            self.use_outdated_name(paths[0])

    def rename_directory(self, source, target):
        """A rename cannot look up a directory that another mount has moved, while open files on
        this mount hold its old entry (__d_unalias in fs/dcache.c). Any other call can."""
        try:
            os.rename(source, target)
        except OSError as error:
            holders = [name for name, *_ in self.handles + self.directory_handles
                       if name.startswith(f'mount {self.turn} ')]
            if error.errno != errno.ESTALE or not holders:
                raise
            for path in (source, target):
                outcome(os.stat, path)
            os.rename(source, target)

    def use_outdated_name(self, path):
        if path in DIRECTORIES:
            path += '/f'
        other = (self.turn + self.random.choice((1, 2))) % len(self.roots)
        action, *arguments = self.random.choice(
            [(os.chmod, 0o640), (os.truncate, 7), (attributes,), (content,)])
        self.by_path(action, [path], *arguments, mount=other)

    def change_by_handle(self, handle):
        size = self.random.choice(SIZES)
        kind = self.random.randrange(8)
        if kind < 5:
            self.by_handle(handle, os.pwrite, self.data(size or 3), self.random.choice(SIZES))
        elif kind == 5:
            self.by_handle(handle, os.ftruncate, size)
        elif kind == 6:
            self.by_handle(handle, os.fchmod, 0o600 | self.random.randrange(0o100))
        else:
            self.close(self.handles, handle)

    def data(self, size):
        return self.random.randbytes(size)

    def look_by_path(self, mount=None):
        file, directory = self.random.choice(FILES), self.random.choice(('.',) + DIRECTORIES)
        self.by_path(attributes, [file], mount=mount)
        self.by_path(content, [self.random.choice(FILES)], mount=mount)
        self.by_path(listing, [directory], mount=mount)
        self.by_path(attributes, [self.random.choice(DIRECTORIES)], mount=mount)
        if self.has_xattrs:
            self.by_path(os.getxattr, [self.random.choice((file, self.random.choice(DIRECTORIES)))],
                         'user.x', mount=mount)

    def look_by_handle(self):
        if self.handles:
            handle = self.random.choice(self.handles)
            looks = [(os.pread, READ_BYTES, 0), (os.pread, 8, 0), (attributes,)]
            if self.has_xattrs:
                looks.append((os.getxattr, 'user.x'))
            self.by_handle(handle, *self.random.choice(looks))
        if self.directory_handles:
            self.by_handle(self.random.choice(self.directory_handles), listing)

    def step(self):
        self.turn = (self.turn + 1) % len(self.roots)
        kind = self.random.randrange(20)
        if kind < 4 or not self.handles:
            self.open(self.handles, self.random.choice(FILES), self.random.choice(OPEN_FLAGS))
        elif kind == 4:
            self.open(self.directory_handles, self.random.choice(DIRECTORIES), os.O_DIRECTORY)
        elif kind < 12:
            self.change_by_handle(self.random.choice(self.handles))
        else:
            self.change_by_path()
        self.look_by_handle()
        self.look_by_path(self.random.randrange(len(self.roots)))

    def look_at_everything(self):
        for mount in range(len(self.roots)):
            for path in FILES:
                self.by_path(content, [path], mount=mount)
                self.by_path(attributes, [path], mount=mount)

    def run(self):
        try:
            for path in DIRECTORIES[:3]:
                self.by_path(os.mkdir, [path])
            for path in FILES[:6]:
                self.open(self.handles, path, os.O_RDWR | os.O_CREAT)
                self.by_handle(self.handles[-1], os.write, self.data(self.random.choice(SIZES)))
                self.close(self.handles, self.handles[-1])
            self.look_at_everything()  # fills the caches
            for _ in range(STEPS):
                self.step()
            self.look_at_everything()
        finally:
            for _, *descriptors in self.handles + self.directory_handles:
                for descriptor in descriptors:
                    outcome(os.close, descriptor)


class Model(MountTest):
    def test_three_mounts_behave_like_one_local_directory(self):
        mounts = [SharingMount(self, self.kvnode, name).start() for name in ('one', 'two', 'three')]
        for number in rounds(5):
            seed = FIRST_SEED + number
            name = f'round-{seed}'
            for parent in (mounts[0].path, self.directory):
                (parent / name).mkdir()
            Round(self, [mount.path / name for mount in mounts], self.directory / name, seed).run()
        for mount in mounts:
            self.assertGreater(mount.metric(RECALLED), 0, 'the mount never cached anything')


if __name__ == '__main__':
    main()
