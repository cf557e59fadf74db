# SPDX-License-Identifier: Apache-2.0
"""The kernel repeats a call once after ESTALE, and can end that retry without telling the mount.

The thread's next open must still find a replaced file's successor.
"""

import contextlib
import errno
import os

from harness import main
from test_mount_coherence import Sharing, errno_of

CACHED = 'delegation=off,entry_timeout=600,attr_timeout=600'


class EndedRetries(Sharing):
    def setUp(self):
        super().setUp()
        self.here = self.sharing('one', CACHED).path
        self.there = self.sharing('two', 'delegation=off').path
        (self.here / 'log').write_text('old ')

    def replace_log(self):
        (self.there / 'next').write_text('new ')
        os.rename(self.there / 'next', self.there / 'log')

    def assert_appends_to_the_new_log(self):
        with open(self.here / 'log', 'a', encoding='ascii') as log:
            log.write('line')
        self.assertEqual((self.there / 'log').read_text(), 'new line')

    def test_after_an_open_that_finds_a_directory(self):
        (self.here / 'changed').touch()
        (self.here / 'changed').stat()
        (self.there / 'changed').unlink()
        (self.there / 'changed').mkdir()
        (self.here / 'log').stat()
        self.replace_log()
        self.assertEqual(errno_of(os.open, self.here / 'changed', os.O_WRONLY), errno.EISDIR)
        self.assert_appends_to_the_new_log()

    def test_after_such_an_open_of_a_hard_link_to_the_same_file(self):
        os.link(self.here / 'log', self.here / 'changed')
        for name in ('changed', 'log'):
            (self.here / name).stat()
        (self.there / 'changed').unlink()
        (self.there / 'changed').mkdir()
        self.replace_log()
        self.assertEqual(errno_of(os.open, self.here / 'changed', os.O_WRONLY), errno.EISDIR)
        self.assert_appends_to_the_new_log()

    def test_after_the_rename_of_a_moved_directory_onto_a_file(self):
        (self.here / 'old/moved').mkdir(parents=True)
        (self.here / 'new').mkdir()
        (self.here / 'new/file').touch()
        os.rename(self.there / 'old/moved', self.there / 'new/moved')
        (self.here / 'log').stat()
        self.replace_log()
        self.assertIn(errno_of(os.rename, self.here / 'new/moved', self.here / 'new/file'),
                      (errno.ENOTDIR, errno.ESTALE))
        self.assert_appends_to_the_new_log()

    @contextlib.contextmanager
    def link_to_a_descriptor(self, directory):
        """A symbolic link whose retry looks something up, but reaches the old log again."""
        descriptor = os.open(directory / 'log', os.O_PATH)
        try:
            (directory / 'link').symlink_to(f'/proc/self/fd/{descriptor}')
            yield directory / 'link'
        finally:
            os.close(descriptor)

    def test_after_a_retry_that_reaches_the_old_file(self):
        # The open descriptor keeps the replaced file.
        with self.link_to_a_descriptor(self.here) as link, open(self.there / 'log', 'rb'):
            self.replace_log()
            self.assertEqual(link.read_text(), 'old ')
            self.assert_appends_to_the_new_log()

    def test_with_leases_a_retry_opens_whichever_file_it_reaches(self):
        leased = self.sharing('three').path
        with self.link_to_a_descriptor(leased) as link, open(self.there / 'log', 'rb'):
            self.replace_log()
            self.assertEqual(link.read_text(), 'old ')


if __name__ == '__main__':
    main()
