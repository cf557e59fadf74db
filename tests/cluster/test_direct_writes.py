#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""After a failed direct write, the kernel truncates the file to a size that may be old."""

import ctypes
import errno
import mmap
import os
import unittest

from harness import main, sync_directory
from sharing_harness import OWN_PIDS
from test_mount_coherence import APPEND, Sharing, opened
from test_mount_generic import AIO_CALLS, write_asynchronously

PAGE = mmap.PAGESIZE
DIRECT = os.O_WRONLY | os.O_DIRECT
MINE, THEIRS = b'a' * PAGE, b'b' * PAGE
TOO_MUCH = b'X' * 64 * PAGE


class DirectWrites(Sharing):
    def setUp(self):
        super().setUp()
        self.theirs = self.sharing('theirs').path / 'top/file'
        self.theirs.parent.mkdir()
        self.kvctl('quota', 'set', 'vol', 'top', '--max-bytes', 16 * PAGE)

    def inspecting_mounts(self):
        return [self.sharing(name, options) for name, options in
                (('default', ''), ('buffered', 'writeback'), ('plain', 'delegation=off'))]

    def blind_mount(self):
        return self.confined('blind', '', OWN_PIDS)

    def outdated(self, mount, flags):
        """An open file that another mount has extended since this kernel learned its size."""
        self.theirs.write_bytes(MINE)
        file = opened(mount.path / 'top/file', flags)
        with opened(self.theirs, APPEND) as other:
            other.write(THEIRS)
        return file

    def assert_keeps_the_append(self, mounts, flags, write):
        for mount in mounts:
            with self.subTest(mount.path.name):
                with self.outdated(mount, flags) as file:
                    write(file.fileno())
                sync_directory(mount.path)
                self.assertEqual(self.stored('top/file'), MINE + THEIRS)

    def test_a_refused_write_keeps_what_others_have_appended(self):
        self.assert_keeps_the_append(
            [*self.inspecting_mounts(), self.blind_mount()], DIRECT,
            lambda fd: self.assert_errno(errno.EDQUOT, os.pwrite, fd, TOO_MUCH, 3 * PAGE))

    @unittest.skipUnless(AIO_CALLS, 'the numbers of the system calls are not known')
    def test_a_refused_asynchronous_append_does_too(self):
        self.assert_keeps_the_append(
            [*self.inspecting_mounts(), self.blind_mount()], APPEND | os.O_DIRECT,
            lambda fd: self.assertEqual(write_asynchronously(fd, TOO_MUCH), -errno.EDQUOT))

    def test_a_write_from_a_bad_address_does_too(self):
        def write(fd):
            pwrite = ctypes.CDLL(None, use_errno=True).pwrite
            self.assertEqual(pwrite(fd, None, ctypes.c_size_t(PAGE), ctypes.c_long(3 * PAGE)), -1)
            self.assertEqual(ctypes.get_errno(), errno.EFAULT)
        self.assert_keeps_the_append(self.inspecting_mounts(), DIRECT, write)

    def test_a_program_can_truncate_after_a_refused_write(self):
        for mount in [*self.inspecting_mounts(), self.blind_mount()]:
            for flags, size in ((DIRECT, 10), (DIRECT, PAGE), (APPEND, 10), (APPEND, PAGE)):
                self.theirs.write_bytes(MINE)
                with (self.subTest(mount.path.name, flags=flags, size=size),
                      opened(mount.path / 'top/file', flags) as file):
                    self.assert_errno(errno.EDQUOT, file.write, TOO_MUCH)
                    file.truncate(size)
                    os.fsync(file.fileno())
                    self.assertEqual(self.stored('top/file'), MINE[:size])

    def test_a_truncation_to_the_old_size_fails_once_only_if_the_caller_is_hidden(self):
        for mount, is_hidden in ((self.sharing('default'), False), (self.blind_mount(), True)):
            with self.subTest(is_hidden=is_hidden), self.outdated(mount, APPEND) as file:
                self.assert_errno(errno.EDQUOT, file.write, TOO_MUCH)
                if is_hidden:
                    self.assert_errno(errno.EAGAIN, file.truncate, PAGE)
                    self.assertEqual(self.stored('top/file'), MINE + THEIRS)
                file.truncate(PAGE)
                self.assertEqual(self.stored('top/file'), MINE)


if __name__ == '__main__':
    main()
