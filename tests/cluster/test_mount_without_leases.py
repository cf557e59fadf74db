# SPDX-License-Identifier: Apache-2.0
"""On a mount without leases, a path leads to the file that has it now."""

import contextlib
import fcntl
import os
import shutil

from harness import main
from test_mount_coherence import Sharing

CACHED = 'delegation=off,entry_timeout=600,attr_timeout=600'


@contextlib.contextmanager
def locked(path):
    with open(path, 'ab') as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        yield


class ReplacedFiles(Sharing):
    """The names of files are current whatever `entry_timeout` is."""

    def setUp(self):
        super().setUp()
        self.here = self.sharing('one', CACHED).path
        self.there = self.sharing('two', CACHED).path
        (self.here / 'log').write_text('old ')

    def replace_log(self):
        (self.there / 'next').write_text('new ')
        os.rename(self.there / 'next', self.there / 'log')

    def assert_appends_to_the_new_log(self, name='log'):
        with open(self.here / name, 'a', encoding='ascii') as log:
            log.write('line')
        self.assertEqual((self.there / 'log').read_text(), 'new line')

    def test_a_file_that_is_open_here(self):
        with open(self.here / 'log', 'rb') as old:
            self.replace_log()
            self.assert_appends_to_the_new_log()
            self.assertEqual(old.read(), b'old ')

    def test_a_file_that_has_another_link(self):
        os.link(self.here / 'log', self.here / 'backup')
        self.replace_log()
        self.assert_appends_to_the_new_log()
        self.assertEqual((self.there / 'backup').read_text(), 'old ')

    def test_a_rotated_file_whose_new_name_was_looked_up(self):
        os.rename(self.there / 'log', self.there / 'log.1')
        self.replace_log()
        (self.here / 'log.1').stat()
        self.assert_appends_to_the_new_log()
        self.assertEqual((self.there / 'log.1').read_text(), 'old ')

    def test_a_file_whose_name_came_from_a_listing(self):
        (self.there / 'listed').mkdir()
        self.here /= 'listed'
        self.there /= 'listed'
        (self.there / 'log').write_text('old ')
        os.link(self.there / 'log', self.there / 'backup')
        self.assertCountEqual(os.listdir(self.here), ['backup', 'log'])
        self.replace_log()
        self.assert_appends_to_the_new_log()

    def test_a_symbolic_link(self):
        (self.here / 'previous').write_text('kept')
        (self.here / 'current').symlink_to('previous')
        self.replace_log()
        (self.there / 'next').symlink_to('log')
        os.rename(self.there / 'next', self.there / 'current')
        self.assert_appends_to_the_new_log('current')
        self.assertEqual((self.there / 'previous').read_text(), 'kept')

    def test_a_truncation_by_path(self):
        with open(self.here / 'log', 'rb') as old:
            self.replace_log()
            os.truncate(self.here / 'log', 1)
            self.assertEqual((self.there / 'log').read_text(), 'n')
            self.assertEqual(old.read(), b'old ')

    def test_a_counter_that_is_replaced_under_a_lock_loses_no_update(self):
        (self.here / 'counter').write_text('0')
        with contextlib.ExitStack() as held:
            for root in (self.here, self.there) * 10:
                with locked(root / 'lock'):
                    count = int((root / 'counter').read_text())
                    (root / 'next').write_text(str(count + 1))
                    os.rename(root / 'next', root / 'counter')
                    held.enter_context(open(root / 'counter', 'rb'))
        self.assertEqual((self.there / 'counter').read_text(), '20')

    def test_a_read_only_mount(self):
        reader = self.sharing('three', f'ro,{CACHED}').path
        with open(reader / 'log', 'rb'):
            self.replace_log()
            self.assertEqual((reader / 'log').read_text(), 'new ')


class ReplacedDirectories(Sharing):
    """By default, the names of directories are current too."""

    def setUp(self):
        super().setUp()
        self.here = self.sharing('one', 'delegation=off').path
        self.there = self.sharing('two', 'delegation=off').path
        (self.there / 'build').mkdir()
        (self.there / 'build/log').write_text('old ')
        self.assertEqual((self.here / 'build/log').read_text(), 'old ')

    def assert_appends_to_a_new_directory(self):
        (self.there / 'build').mkdir()
        (self.there / 'build/log').write_text('new ')
        with open(self.here / 'build/log', 'a', encoding='ascii') as log:
            log.write('line')
        self.assertEqual((self.there / 'build/log').read_text(), 'new line')

    def test_a_removed_directory(self):
        shutil.rmtree(self.there / 'build')
        self.assert_appends_to_a_new_directory()

    def test_a_renamed_directory(self):
        os.rename(self.there / 'build', self.there / 'previous')
        self.assert_appends_to_a_new_directory()
        self.assertEqual((self.there / 'previous/log').read_text(), 'old ')

    def test_a_directory_whose_name_now_belongs_to_a_file(self):
        os.rename(self.there / 'build', self.there / 'previous')
        (self.there / 'build').touch()
        (self.here / 'build').chmod(0o604)
        self.assertEqual((self.there / 'build').stat().st_mode & 0o777, 0o604)


if __name__ == '__main__':
    main()
