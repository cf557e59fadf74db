# SPDX-License-Identifier: Apache-2.0
"""A volume with a directory for quotas, a mount in each mode and a client of the file service."""

import contextlib

from cluster_harness import metaring
from harness import sync_directory, wait_until
from snapshot_harness import SnapshotTest

MIB = 1 << 20


def usage_of(top):
    """Inodes and bytes of a tree without sparse files."""
    sizes = {path.stat().st_ino: path.stat().st_size if path.is_file() else 0
             for path in [top, *top.rglob('*')]}
    return len(sizes), sum(sizes.values())


@contextlib.contextmanager
def allowing(*numbers):
    try:
        yield
    except (OSError, metaring.Error) as error:
        if error.errno not in numbers:
            raise


class QuotaTest(SnapshotTest):
    def setUp(self):
        super().setUp()
        self.start()
        self.root = self.mounted().path
        self.buffering = self.mount_with('buffered', 'writeback')
        self.buffered = self.buffering.path
        self.top = self.root / 'top'
        (self.top / 'sub').mkdir(parents=True)
        self.client = self.cluster.client()
        self.addCleanup(self.client.close)
        self.volume = self.client.volume('vol')

    def limit(self, path, *options):
        return self.kvctl_json('quota', 'set', 'vol', path, *options)

    def used(self, path='top'):
        sync_directory(self.buffered)
        quota = self.kvctl_json('quota', 'get', 'vol', path)
        return quota['inodes_used'], quota['bytes_used']

    def assert_exact(self, *paths):
        for path in paths:
            wait_until(lambda: self.used(path) == usage_of(self.root / path), f'{path} is counted')
        self.mounts[0].check()
