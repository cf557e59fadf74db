# SPDX-License-Identifier: Apache-2.0
"""Permissions hold when another mount changes what a name refers to; set-group-ID is cleared."""

import errno
import os
import pathlib

from harness import ClusterTest, main, needs_root, run
from mount_harness import MountTest
from test_users import GROUP, NOBODY, OTHER, as_user

# The kernel keeps what it has seen of a name, so every race is lost for certain.
CACHING = 'allow_other,entry_timeout=600,negative_timeout=600'


def owned(path, uid, mode, make=pathlib.Path.touch):
    make(path)
    os.chown(path, uid, GROUP)
    path.chmod(mode)


@needs_root
class ReplacedNames(MountTest):
    def setUp(self):
        super().setUp()
        self.theirs = self.mounted('theirs').path
        self.theirs.chmod(0o1777)
        self.mine = self.mounted('mine', options=CACHING + ',attr_timeout=600').path

    def does(self, function, *arguments, **options):
        return as_user(NOBODY, lambda: function(*arguments), **options)

    def lose_create(self, name, uid, mode, flags):
        """The errno of an open(O_CREAT) whose lookup found nothing."""
        self.assertFalse((self.mine / name).exists())
        owned(self.theirs / name, uid, mode, lambda path: path.write_text('content'))
        return self.does(os.open, self.mine / name, os.O_CREAT | flags)

    def test_a_create_that_loses_a_race_is_checked_like_an_open(self):
        self.theirs.chmod(0o777)
        self.mine.chmod(0o777)
        for number, (uid, mode, flags, expected) in enumerate((
                (0, 0o600, os.O_RDONLY, errno.EACCES),
                (0, 0o644, os.O_WRONLY | os.O_TRUNC, errno.EACCES),
                (0, 0o644, os.O_RDONLY | os.O_TRUNC, errno.EACCES),
                (NOBODY, 0o400, os.O_RDWR, errno.EACCES),
                (0, 0o666, os.O_RDWR | os.O_EXCL, errno.EEXIST),
                (0, 0o666, os.O_RDWR, 0),
                (NOBODY, 0o600, os.O_RDWR, 0))):
            with self.subTest(number):
                self.assertEqual(self.lose_create(f'f{number}', uid, mode, flags), expected)
                self.assertEqual((self.theirs / f'f{number}').read_text(), 'content')

    def test_a_create_that_loses_a_race_truncates(self):
        self.theirs.chmod(0o777)
        self.mine.chmod(0o777)
        for uid in (0, NOBODY):
            self.assertEqual(self.lose_create(f'f{uid}', uid, 0o666, os.O_WRONLY | os.O_TRUNC), 0)
            self.assertEqual((self.theirs / f'f{uid}').read_text(), '')

    def replace_mine_by_roots(self, name, make, mode):
        owned(self.theirs / name, NOBODY, mode, make)
        (self.mine / name).stat()
        os.rename(self.theirs / name, self.theirs / f'{name}.old')
        owned(self.theirs / name, 0, mode, make)
        return self.mine / name

    def test_the_sticky_bit_protects_a_replaced_entry(self):
        touch, mkdir = pathlib.Path.touch, pathlib.Path.mkdir
        owned(self.mine / 'own', NOBODY, 0o644)
        for name, make, action in (
                ('unlink', touch, os.unlink),
                ('rmdir', mkdir, os.rmdir),
                ('source', touch, lambda path: os.rename(path, self.mine / 'elsewhere')),
                ('target', touch, lambda path: os.rename(self.mine / 'own', path))):
            with self.subTest(name):
                path = self.replace_mine_by_roots(name, make, 0o777)
                self.assertEqual(self.does(action, path), errno.EPERM)
                self.assertIn(name, os.listdir(self.theirs))

    def test_a_replaced_directory_needs_write_permission_to_move(self):
        for name in ('from', 'to'):
            owned(self.theirs / name, 0, 0o777, pathlib.Path.mkdir)
        path = self.replace_mine_by_roots('from/d', pathlib.Path.mkdir, 0o775)
        self.assertEqual(self.does(os.rename, path, self.mine / 'to/d'), errno.EACCES)
        self.assertEqual(self.does(os.rename, path, self.mine / 'to/d', groups=[GROUP]), 0)

    def test_a_capability_overrides_the_sticky_bit(self):
        owned(self.mine / 'f', OTHER, 0o644)
        run('setpriv', f'--reuid={NOBODY}', '--inh-caps=+fowner', '--ambient-caps=+fowner',
            'unlink', self.mine / 'f')
        self.assertEqual(os.listdir(self.theirs), [])


def through(flags, action):
    return lambda path: action(os.open(path, flags))


@needs_root
class SetGroupId(MountTest):
    def test_only_members_of_the_group_keep_it(self):
        mount = self.mounted(options='allow_other')
        changes = {
            'write': through(os.O_WRONLY, lambda fd: os.write(fd, b'x')),
            'append': through(os.O_WRONLY | os.O_APPEND, lambda fd: os.write(fd, b'x')),
            'truncate': lambda path: os.truncate(path, 1),
            'ftruncate': through(os.O_WRONLY, lambda fd: os.ftruncate(fd, 100)),
            'o_trunc': through(os.O_WRONLY | os.O_TRUNC, os.close),
            'fallocate': through(os.O_WRONLY, lambda fd: os.posix_fallocate(fd, 0, 100)),
            'copy': through(os.O_RDWR, lambda fd: os.copy_file_range(fd, fd, 2, 0, 4)),
            'chown': lambda path: os.chown(path, -1, NOBODY),
        }
        expected = {}
        for name, change in changes.items():
            for groups, mode in (([], 0o666), ([GROUP], 0o2666)):
                path = mount.path / f'{name}-{mode:o}'
                owned(path, NOBODY, 0o6666, lambda new: new.write_text('content'))
                self.assertEqual(as_user(NOBODY, lambda: change(path), groups=groups), 0)
                expected[path] = oct(mode)
        self.assertEqual({path: oct(path.stat().st_mode & 0o7777) for path in expected}, expected)
        mount.remount()
        self.assertEqual({path: oct(path.stat().st_mode & 0o7777) for path in expected}, expected)

    def test_fallocate_clears_bits_that_another_mount_has_just_set(self):
        mine = self.mounted('mine', options='allow_other,delegation=off').path / 'file'
        theirs = self.mounted('theirs').path / 'file'
        owned(theirs, NOBODY, 0o777)
        with open(mine, 'wb') as file:
            theirs.chmod(0o6777)
            self.assertEqual(as_user(NOBODY, lambda: os.posix_fallocate(file.fileno(), 0, 100)), 0)
        self.assertEqual(oct(theirs.stat().st_mode & 0o7777), oct(0o777))


@needs_root
class PartlyStoredWrite(ClusterTest):
    def test_it_keeps_no_mode_bit_that_was_taken_away(self):
        def overflow(descriptor, mode):
            if mode:
                os.fchmod(descriptor, mode)
            written = os.write(descriptor, b'x' * (8 << 20))
            os.fsync(descriptor)
            os.write(descriptor, b'x' * ((8 << 20) - written))  # the rest of a short write
        for name, owner, before, mode, after in (('setuid', 0, 0o4777, None, 0o777),
                                                 ('private', NOBODY, 0o644, 0o600, 0o600)):
            with self.subTest(name):
                mount = self.mount('allow_other,max_bytes=5M', name=name)
                path = mount.path / 'f'
                owned(path, owner, before)
                write = through(os.O_WRONLY, lambda fd: overflow(fd, mode))
                self.assertEqual(as_user(NOBODY, lambda: write(path)), errno.ENOSPC)
                mount.kill()
                mount.start()
                self.assertGreater(path.stat().st_size, 0)
                self.assertEqual(oct(path.stat().st_mode & 0o7777), oct(after))


if __name__ == '__main__':
    main()
