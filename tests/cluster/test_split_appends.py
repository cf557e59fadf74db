#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Appends through the page cache stay whole, whatever happens between their two requests."""

import concurrent.futures
import contextlib
import ctypes
import errno
import fcntl
import mmap
import multiprocessing
import os
import signal
import threading

from handover_harness import upgrade
from harness import main, wait_until
from quota_harness import MIB, QuotaTest

PAGE = mmap.PAGESIZE
# How long the disturbance gets. The mount waits five times as long for a second part.
GAP_SECONDS = 1


@contextlib.contextmanager
def cached_appender(path, flags=0):
    descriptor = os.open(path, os.O_RDWR | os.O_CREAT | flags)
    try:
        fcntl.fcntl(descriptor, fcntl.F_SETFL, os.O_APPEND)
        yield descriptor
    finally:
        os.close(descriptor)


def write_vector(descriptor, data):
    return os.writev(descriptor, [data[:100], data[100:]])


def append_to(path, data):
    with open(path, 'ab', 0) as file:
        file.write(data)


def append_while_remapping(root, records):
    """Each mmap holds the process's mmap lock until the mount has stored the page it replaces."""
    map_fixed = 0x10
    libc = ctypes.CDLL(None)
    libc.mmap.restype = ctypes.c_void_p
    libc.mmap.argtypes = [ctypes.c_void_p, ctypes.c_size_t, *[ctypes.c_int] * 3, ctypes.c_long]

    def append():
        with cached_appender(root / 'log') as log:
            os.write(log, b'<')
            for _ in range(records):
                write_vector(log, b'a' * PAGE)
    appender = threading.Thread(target=append)
    with open(root / 'mapped', 'w+b') as file:
        file.truncate(PAGE)
        appender.start()
        address = None
        while appender.is_alive():
            address = libc.mmap(address, PAGE, mmap.PROT_READ | mmap.PROT_WRITE,
                                mmap.MAP_SHARED | (map_fixed if address else 0), file.fileno(), 0)
            ctypes.memset(address, 1, 1)


class SplitAppends(QuotaTest):
    def setUp(self):
        super().setUp()
        self.other = self.mount_with('other').path
        self.threads = self.enterContext(concurrent.futures.ThreadPoolExecutor())

    def assert_whole(self, root, name, disturb, flags=0, write=os.write):
        """The second part's bytes are in a page of a stopped mount, so the kernel waits for it."""
        self.volume.write_bytes(f'{name}.source', b'a' * 2 * PAGE)
        source = self.mount_with(f'{name}-source')
        with open(source.path / f'{name}.source', 'rb') as file, \
                mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_COPY) as pages, \
                memoryview(pages) as record, cached_appender(root / name, flags) as log:
            pages.madvise(mmap.MADV_RANDOM)
            pages[0] = pages[0]
            os.write(log, b'<')
            os.kill(source.process.pid, signal.SIGSTOP)
            try:
                written = self.threads.submit(lambda: write(log, record[1:]))
                wait_until(lambda: os.fstat(log).st_size == PAGE, 'the first part has arrived')
                disturbed = self.threads.submit(disturb, log)
                concurrent.futures.wait([disturbed], GAP_SECONDS)
                self.assertFalse(written.done())
            finally:
                os.kill(source.process.pid, signal.SIGCONT)
            self.assertEqual(written.result(), 2 * PAGE - 1)
            disturbed.result()
        wait_until(lambda: self.volume.stat(name).size == 2 * PAGE + 1, 'all is stored')
        self.assertIn(self.volume.read_bytes(name).index(b'b'), (1, 2 * PAGE))

    def test_another_mount_appends_between_the_parts(self):
        for root in self.root, self.buffered:
            with self.subTest(root.name):
                name = root.name
                self.assert_whole(root, name, lambda _: append_to(self.other / name, b'b'))

    def test_another_thread_closes_the_file_between_the_parts(self):
        def close_and_append(log):
            os.close(os.dup(log))
            append_to(self.other / 'log', b'b')
        self.assert_whole(self.mount_with('plain', 'delegation=off').path, 'log', close_and_append)

    def test_a_synchronous_append_is_not_stored_in_parts(self):
        for name, write in ('write', os.write), ('writev', write_vector):
            with self.subTest(name):
                self.assert_whole(self.root, name, lambda _: append_to(self.other / name, b'b'),
                                  os.O_DSYNC, write)

    def test_a_synchronous_append_that_a_full_volume_refuses_is_not_stored_later(self):
        root = self.mount_with('small', 'max_bytes=200K', volume='small').path
        (root / 'filler').write_bytes(b'x' * 150_000)
        written = 0
        with cached_appender(root / 'log', os.O_DSYNC) as log:
            with self.assertRaises(OSError) as refused:
                while written < MIB:
                    written += os.write(log, b'a' * 9001)
            self.assertEqual(refused.exception.errno, errno.ENOSPC)
            (root / 'filler').unlink()
        self.assertEqual(self.client.volume('small').stat('log').size, written)

    def test_a_writev_does_not_deadlock_with_a_thread_that_replaces_a_mapping(self):
        mount, records = self.mount_with('single', 'threads=1'), 300
        program = multiprocessing.get_context('spawn').Process(
            target=append_while_remapping, args=(mount.path, records))
        program.start()
        try:
            wait_until(lambda: program.exitcode is not None, 'the program has ended')
        finally:
            if program.is_alive():
                mount.process.kill()  # only that frees the program
            program.join()
        self.assertEqual(self.volume.read_bytes('log'), b'<' + b'a' * PAGE * records)

    def test_an_upgrade_of_the_mount_does_not_separate_the_parts(self):
        size, done = PAGE, threading.Event()
        self.volume.write_bytes('log', b'<')

        def append(root, letter):
            with cached_appender(root / 'log') as log:
                while not done.is_set():
                    self.assertEqual(os.write(log, letter * size), size)
        appenders = [self.threads.submit(append, self.root, b'a'),
                     self.threads.submit(append, self.other, b'b')]
        try:
            for _ in range(4):
                upgrade(self.mounts[0])
        finally:
            done.set()
        for appender in appenders:
            appender.result()
        content = self.volume.read_bytes('log')[1:]
        self.assertEqual({content[at:at + size] for at in range(0, len(content), size)},
                         {b'a' * size, b'b' * size})


if __name__ == '__main__':
    main()
