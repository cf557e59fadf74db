# SPDX-License-Identifier: Apache-2.0
"""The kernel moves a cached entry with its timeout. Another mount's change must still expire it.

Each round uses new directories, because a directory that was just recalled caches no entries.
"""

import concurrent.futures
import os

from harness import main
from mount_harness import MountTest
from rounds import rounds
from sharing_harness import RECALLED, SharingMount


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

    def assert_sees_rename(self, name):
        os.rename(self.two.path / name, self.two.path / f'{name}.moved')
        self.assertRaises(FileNotFoundError, (self.one.path / name).read_text)

    def test_an_entry_that_outlasts_the_lease_of_its_new_directory(self):
        for number in rounds(30, share=0.5):
            (self.two.path / f'to-{number}').mkdir()
            name = f'to-{number}/f'
            os.rename(self.cached_file(f'from-{number}'), self.one.path / name)
            self.assert_sees_rename(name)

    def test_an_entry_that_is_renamed_while_its_lease_is_recalled(self):
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            for number in rounds(6, share=0.5):
                directory = f'directory-{number}'
                path = self.cached_file(directory)
                recalled = self.one.metric(RECALLED)
                change = pool.submit(os.mkdir, self.two.path / directory / 'other')
                while self.one.metric(RECALLED) == recalled and not change.done():
                    pass  # the recall takes only milliseconds, so wait_until would miss it
                os.rename(path, path.with_name('g'))
                change.result()
                self.assert_sees_rename(f'{directory}/g')


if __name__ == '__main__':
    main()
