# SPDX-License-Identifier: Apache-2.0
"""Lookups and renames of a directory that another mount has moved."""

import contextlib
import errno
import itertools
import os

from harness import main, run
from lock_harness import Locker
from test_mount_coherence import Sharing, errno_of, warm

# Without it, as in user-mode-linux, a mount cannot tell the lookups of a rename from others.
SHOWS_SYSCALLS = os.path.exists('/proc/self/syscall')


class MovedDirectories(Sharing):
    def test_renames_of_a_moved_directory(self):
        for mode in ('', 'writeback'):
            one, two = (self.sharing(name + mode, mode, volume='vol' + mode)
                        for name in ('one', 'two'))
            with self.subTest(mode=mode):
                self.run_cases(one, two, self.moved_directory_is_renamed,
                               self.rename_keeps_valid_entries)

    def test_a_moved_directory_is_found_while_an_unrelated_rename_waits(self):
        one, two, slow = (self.sharing(name) for name in ('one', 'two', 'slow'))
        for path in ('top/old/moved', 'top/old/listed', 'top/new', 'from', 'to'):
            (two.path / path).mkdir(parents=True)
        for path in ('top/old/moved/f', 'top/old/listed/f', 'from/f'):
            (two.path / path).write_bytes(b'content')
        warm(one.path / 'top/old/moved/f', one.path / 'top/old/listed/f', slow.path / 'from/f')
        renamer = Locker(self, one.path, 'os.O_RDONLY')
        os.rename(two.path / 'top/old/moved', two.path / 'top/moved')
        os.rename(two.path / 'top/old/listed', two.path / 'top/new/listed')
        slow.pause()
        try:
            renamer.begin('os.rename(path + "/from/f", path + "/to/f")')
            renamer.has_answered(1)  # it holds the kernel's rename lock until `slow` answers
            self.assertEqual(os.listdir(one.path / 'top/moved'), ['f'])
            self.assertEqual(os.listdir(one.path / 'top/new'), ['listed'])
            self.assertEqual(run('ls', one.path / 'top/new/listed'), 'f\n')
        finally:
            slow.resume()
            answer = renamer.answer()
            renamer.kill()
        self.assertIsNone(answer)

    def moved_directory_is_renamed(self, a, b):
        """Inside a rename, the kernel cannot move its entry of a directory to a new parent. The
        mount drops the old entry, which is impossible only while a process holds it."""
        for is_open, (target, error) in itertools.product(
                (False, True), (('a', errno.ENOTEMPTY), ('c/d', None), ('b/a', None))):
            name = f'{is_open}-{target[0]}'
            here, there = a / name, b / name
            for path in ('a', 'b/a', 'c'):
                (here / path).mkdir(parents=True)
            (here / 'b/a/f').write_bytes(b'content')
            warm(there / 'b/a/f', there / 'a/f', there / 'c/f')
            with self.subTest(name), contextlib.ExitStack() as stack:
                if is_open:
                    stack.callback(os.close, os.open(there / 'b/a', os.O_DIRECTORY))
                os.rename(here / 'b/a', here / 'a/b')
                found = errno_of(os.rename, there / 'a/b', there / target)
                if (is_open or not SHOWS_SYSCALLS) and found == errno.ESTALE:
                    os.stat(there / 'a/b')
                    found = errno_of(os.rename, there / 'a/b', there / target)
                self.assertEqual(found, error)
                for top in (here, there):
                    self.assertEqual(list(top.glob('*/*/f')),
                                     [top / ('a/b' if error else target) / 'f'])

    def rename_keeps_valid_entries(self, a, b):
        """Dropping the entry of a directory breaks getcwd and detaches the mounts below it."""
        def check(name, descriptor):
            (a / name / 'old/sibling').touch()  # its recall is queued after any drop
            # The kernel appends " (deleted)" to the path of a dropped entry.
            self.assertEqual(os.readlink(f'/proc/self/fd/{descriptor}'), str(b / name / 'old/d'))

        def hold(name):
            descriptor = os.open(b / name / 'old/d', os.O_DIRECTORY)
            stack.callback(os.close, descriptor)
            return descriptor

        for name, path in itertools.product(('back', 'listed', 'reused'), ('old/d', 'new')):
            (a / name / path).mkdir(parents=True)
        with self.subTest('moved back'), contextlib.ExitStack() as stack:
            moved = hold('back')
            os.rename(a / 'back/old/d', a / 'back/old/e')
            os.rename(b / 'back/old/e', b / 'back/old/d')
            check('back', moved)
        with self.subTest('listed and moved back'), contextlib.ExitStack() as stack:
            moved = hold('listed')
            os.rename(a / 'listed/old/d', a / 'listed/new/d')
            os.listdir(b / 'listed/new')
            (a / 'listed/new/sibling').touch()  # so that the rename looks the name up
            os.rename(b / 'listed/new/d', b / 'listed/old/d')
            check('listed', moved)
        with self.subTest('the old name is reused'), contextlib.ExitStack() as stack:
            hold('reused')
            os.rename(a / 'reused/old/d', a / 'reused/new/d')
            (a / 'reused/old/d').mkdir()
            successor = hold('reused')
            os.rename(b / 'reused/new/d', b / 'reused/new/e')
            check('reused', successor)


if __name__ == '__main__':
    main()
