#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The kernel copies a write into its pages first. No byte of a refused one may stay there."""

import errno
import mmap
import os

from harness import main, run, sync_directory
from node_harness import KVCTL
from quota_harness import MIB, QuotaTest

PAGE = mmap.PAGESIZE
OLD = b'a' * (2 * PAGE + 100)


class RefusedWrites(QuotaTest):
    def directories(self):
        """Of each kind of mount, a directory in which OLD is the most that a file can hold."""
        embedded = self.mount(name='embedded')
        (embedded.path / 'top').mkdir()
        embedded.end()
        run(KVCTL, '-e', embedded.source, 'quota', 'set', 'default', 'top', '--max-bytes', len(OLD))
        self.limit('top', '--max-bytes', len(OLD))
        roots = self.root, self.buffered, self.mount_with('plain', 'delegation=off').path
        return [root / 'top' for root in (*roots, embedded.start().path)]

    def cached_file(self, directory):
        descriptor = os.open(directory / 'file', os.O_RDWR | os.O_CREAT)
        os.write(descriptor, OLD)
        os.fsync(descriptor)
        self.assertEqual(os.pread(descriptor, MIB, 0), OLD)
        return descriptor

    def remove(self, directory, descriptor):
        os.close(descriptor)
        (directory / 'file').unlink()
        sync_directory(directory)

    def refuse(self, descriptor, offset, end):
        self.assert_errno(errno.EDQUOT, os.pwrite, descriptor, b'X' * (end - offset), offset)

    def test_reads_return_the_old_bytes(self):
        spans = [(0, 50 * PAGE), (10, 50 * PAGE + 10), (PAGE, 3 * PAGE + 10),
                 (2 * PAGE + 50, 3 * PAGE - 10), (2 * PAGE + 50, 3 * PAGE)]
        for directory in self.directories():
            for span in spans:
                descriptor = self.cached_file(directory)
                with self.subTest(directory=directory, span=span):
                    self.refuse(descriptor, *span)
                    self.assertEqual(os.pread(descriptor, MIB, 0), OLD)
                    self.assertEqual((directory / 'file').read_bytes(), OLD)
                self.remove(directory, descriptor)

    def test_a_mapping_does_not_store_the_refused_bytes(self):
        for directory in self.directories():
            descriptor = self.cached_file(directory)
            with self.subTest(directory=directory), mmap.mmap(descriptor, 0) as mapping:
                self.assertEqual(mapping[:], OLD)
                self.refuse(descriptor, 0, 50 * PAGE)
                mapping[0] = ord('b')
                mapping.flush()
                os.posix_fadvise(descriptor, 0, 0, os.POSIX_FADV_DONTNEED)
                self.assertEqual(os.pread(descriptor, MIB, 0), b'b' + OLD[1:])
            self.remove(directory, descriptor)

    def test_a_write_across_the_maximum_size_leaves_nothing(self):
        last_page = (128 << 40) - PAGE
        with open(self.top / 'file', 'w+b', buffering=0) as file:
            os.pwrite(file.fileno(), b'a' * PAGE, last_page)
            self.assertEqual(os.pread(file.fileno(), MIB, last_page), b'a' * PAGE)
            self.assert_errno(errno.EFBIG, os.pwrite, file.fileno(), b'X' * 2 * PAGE, last_page)
            self.assertEqual(os.pread(file.fileno(), MIB, last_page), b'a' * PAGE)


if __name__ == '__main__':
    main()
