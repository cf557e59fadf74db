# SPDX-License-Identifier: Apache-2.0
"""A removed tree no longer counts against the volume's quota."""

import json
import shutil

from files_harness import FilesTest
from harness import main


class Usage(FilesTest):
    def setUp(self) -> None:
        super().setUp()
        self.source = self.directory / 'source'
        (self.source / 'd').mkdir(parents=True)
        for number in range(10):
            (self.source / f'd/{number}').write_text('small')

    def load(self, volume: str) -> None:
        self.kvctl('fs', 'import', volume, self.source, '/', '--delete')

    def assert_empty(self) -> None:
        shown = json.loads(self.kvctl('volume', 'show', self.name, '-o', 'json'))
        self.assertEqual((shown['inodes_used'], shown['bytes_used']), (1, 0))

    def test_rm_frees_small_files(self) -> None:
        self.load(self.name)
        self.kvctl('fs', 'rm', '-r', self.name, '/d')
        self.assert_empty()

    def test_an_import_can_use_the_quota_of_what_it_deletes(self) -> None:
        self.kvctl('volume', 'create', 'tight', '--max-inodes', '12')
        self.load('tight')
        for file in list(self.source.glob('d/*')):
            file.rename(f'{file}-renamed')
        self.load('tight')

    def test_the_last_unmount_counts_what_it_frees(self) -> None:
        for options in ('', 'writeback'):
            self.load(self.name)
            mounts = [self.mounted(options, self.directory / f'{each}{options}') for each in 'ab']
            shutil.rmtree(mounts[0].path / 'd')
            for mount in mounts:
                mount.end()
            self.assert_empty()


if __name__ == '__main__':
    main()
