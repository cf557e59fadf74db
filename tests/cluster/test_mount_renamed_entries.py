# SPDX-License-Identifier: Apache-2.0
"""The kernel moves a cached entry with its timeout. Another mount's change must still expire it.

Each round uses new directories, because a directory that was just recalled caches no entries.
"""

import concurrent.futures
import os
import time
import unittest

from harness import main, wait_until
from mount_harness import MountTest
from rounds import rounds
from sharing_harness import LOOKUPS, RECALLED, SharingMount
from test_mount_moves import SHOWS_SYSCALLS


class RenamedEntries(MountTest):
    def setUp(self):
        super().setUp()
        self.one, self.two = (SharingMount(self, self.kvnode, name).start()
                              for name in ('one', 'two'))

    def cached_file(self, directory):
        (self.one.path / directory).mkdir()
        path = self.one.path / directory / 'f'
        path.write_text('content')
        self.assertEqual(path.read_text(), 'content')
        return path

    def await_cached(self, directory):
        """Waits until an entry stays cached for 0.2 seconds. Timeouts grow after a recall."""
        def is_cached():
            (directory / 'probe').stat()
            before = self.one.metric(LOOKUPS)
            time.sleep(0.2)  # the interval that the entry must outlast
            (directory / 'probe').stat()
            return self.one.metric(LOOKUPS) == before
        (directory / 'probe').touch()
        wait_until(is_cached, 'the kernel caches the entries')

    def assert_sees_rename(self, name):
        os.rename(self.two.path / name, self.two.path / f'{name}.moved')
        self.assertRaises(FileNotFoundError, (self.one.path / name).read_text)

    def test_an_entry_that_outlasts_the_lease_of_its_new_directory(self):
        for number in rounds(30, share=0.35):
            (self.two.path / f'to-{number}').mkdir()
            name = f'to-{number}/f'
            os.rename(self.cached_file(f'from-{number}'), self.one.path / name)
            self.assert_sees_rename(name)

    def test_an_entry_that_is_renamed_while_its_lease_is_recalled(self):
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            for number in rounds(6, share=0.35):
                directory = f'directory-{number}'
                path = self.cached_file(directory)
                recalled = self.one.metric(RECALLED)
                change = pool.submit(os.mkdir, self.two.path / directory / 'other')
                while self.one.metric(RECALLED) == recalled and not change.done():
                    pass  # the recall takes only milliseconds, so wait_until would miss it
                os.rename(path, path.with_name('g'))
                change.result()
                self.assert_sees_rename(f'{directory}/g')

    @unittest.skipUnless(SHOWS_SYSCALLS, 'the mount cannot recognise the lookups of a rename')
    def test_a_rename_gets_no_estale_after_the_kernel_has_used_its_retry(self):
        """The kernel repeats the rename of a directory that has a new parent. The mount also
        wants a retry, because another mount's buffered write denies it a lease on the target."""
        for number in rounds(3, share=0.3):
            here, there = (mount.path / str(number) for mount in (self.one, self.two))
            (here / 'old/moved').mkdir(parents=True)
            (here / 'new').mkdir()
            os.rename(there / 'old/moved', there / 'new/moved')
            self.await_cached(here / 'new')
            with open(there / 'old/log', 'wb', buffering=0) as log:
                log.write(b'buffered')
                os.rename(here / 'new/moved', here / 'old/back')
            self.assertEqual(sorted(os.listdir(there / 'old')), ['back', 'log'])


if __name__ == '__main__':
    main()
