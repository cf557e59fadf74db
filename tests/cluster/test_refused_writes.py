#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The kernel copies a write into its pages first. No byte of a refused one may stay there."""

import ctypes
import errno
import mmap
import os

from harness import main, run, sync_directory, wait_until
from node_harness import KVCTL
from quota_harness import MIB, QuotaTest, allowing

PAGE = mmap.PAGESIZE
OLD = b'a' * (2 * PAGE + 100)
ZERO_RANGE = 0x10  # FALLOC_FL_ZERO_RANGE


class RefusedWrites(QuotaTest):
    def directories(self, bytes_max=len(OLD)):
        """Of each kind of mount, a directory with that quota."""
        embedded = self.mount(name='embedded')
        (embedded.path / 'top').mkdir()
        embedded.end()
        run(KVCTL, '-e', embedded.source, 'quota', 'set', 'default', 'top',
            '--max-bytes', bytes_max)
        self.limit('top', '--max-bytes', bytes_max)
        roots = self.root, self.buffered, self.mount_with('plain', 'delegation=off').path
        return [root / 'top' for root in (*roots, embedded.start().path)]

    def cached_file(self, directory):
        descriptor = os.open(directory / 'file', os.O_RDWR | os.O_CREAT)

        def write():
            with allowing(errno.EDQUOT):
                return os.pwrite(descriptor, OLD, 0) == len(OLD)
            return False
        # The kernel reports the last close of the previous file in the background.
        wait_until(write, 'the previous file has freed its quota')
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

    def test_a_short_direct_write_leaves_only_what_it_wrote(self):
        for directory in self.directories(MIB + MIB // 2):
            descriptor = os.open(directory / 'file', os.O_RDWR | os.O_CREAT | os.O_DIRECT)
            os.ftruncate(descriptor, 4 * MIB)
            with self.subTest(directory=directory), mmap.mmap(descriptor, 0) as mapping:
                # The kernel repeats the refused part through its pages.
                with allowing(errno.EDQUOT):
                    self.assertLess(os.pwrite(descriptor, b'X' * 4 * MIB, 0), 2 * MIB)
                # An embedded volume gets the parts in parallel, and may store any one of them.
                self.assertTrue(mapping[:] == os.pread(descriptor, 4 * MIB, 0))
            self.remove(directory, descriptor)

    def test_a_range_that_is_zeroed_only_in_part_reads_as_zeros(self):
        fallocate = ctypes.CDLL(None, use_errno=True).fallocate
        for directory in self.directories(256 * MIB):
            descriptor = self.cached_file(directory)
            with self.subTest(directory=directory):
                # It takes several transactions, and only the first fits.
                result = fallocate(descriptor, ZERO_RANGE, ctypes.c_long(0), ctypes.c_long(1 << 30))
                self.assertEqual((result, ctypes.get_errno()), (-1, errno.EDQUOT))
                self.assertEqual(os.pread(descriptor, len(OLD), 0), bytes(len(OLD)))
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
