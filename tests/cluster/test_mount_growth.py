# SPDX-License-Identifier: Apache-2.0
"""Another mount changes a file's size, and calls that use the kernel's cached size must see it."""

import contextlib
import ctypes
import errno
import fcntl
import mmap
import os

from harness import Worker, main, wait_until
from test_mount_coherence import APPEND, Sharing, opened, read_at_start, warm

PAGE = mmap.PAGESIZE
MAPPED_BYTES = 4 << 20
# Within the last page, to its end, from a page boundary, and by many pages.
GROWTHS = (10, PAGE - 110, 1, 70_000)

LIBC = ctypes.CDLL(None, use_errno=True)
LIBC.mmap.restype = ctypes.c_void_p
LIBC.mmap.argtypes = (ctypes.c_void_p, ctypes.c_size_t, *[ctypes.c_int] * 3, ctypes.c_long)
LIBC.munmap.argtypes = (ctypes.c_void_p, ctypes.c_size_t)


class Reader(contextlib.ExitStack):
    """An open file, mapped with space to grow as LMDB does. No method asks for the file's size."""

    def __init__(self, path, flags=os.O_RDONLY):
        super().__init__()
        self.descriptor = self._closed_later(os.open(path, flags))
        self._scratch = self._closed_later(os.memfd_create('scratch'))
        self._copies = path.parent.parent
        protection = mmap.PROT_READ | (mmap.PROT_WRITE if flags == os.O_RDWR else 0)
        self.address = LIBC.mmap(None, MAPPED_BYTES, protection, mmap.MAP_SHARED,
                                 self.descriptor, 0)
        assert self.address != ctypes.c_void_p(-1).value, os.strerror(ctypes.get_errno())
        self.callback(LIBC.munmap, self.address, MAPPED_BYTES)

    def _closed_later(self, descriptor):
        self.callback(os.close, descriptor)
        return descriptor

    def sendfile(self, offset, length):
        os.lseek(self._scratch, 0, os.SEEK_SET)
        return os.pread(self._scratch, os.sendfile(self._scratch, self.descriptor, offset, length),
                        0)

    def copy_file_range(self, offset, length):
        with open(self._copies / 'copy', 'w+b', 0) as copy:
            os.copy_file_range(self.descriptor, copy.fileno(), length, offset, 0)
            return copy.read()

    def mapping(self, offset, length):
        """The kernel copies the bytes, so the result is short where a load would get SIGBUS."""
        pages = (ctypes.c_char * length).from_address(self.address + offset)
        try:
            return os.pread(self._scratch, os.pwrite(self._scratch, pages, 0), 0)
        except OSError as error:
            if error.errno != errno.EFAULT:
                raise
            return b''


CALLS = (Reader.sendfile, Reader.copy_file_range, Reader.mapping)


def summary(data):
    return f'{len(data)} bytes, {data.count(0)} of them NUL'


class Sizes(Sharing):
    MODE = ''

    def run_on_two_mounts(self, *cases):
        self.run_cases(self.sharing('one', self.MODE), self.sharing('two', self.MODE), *cases)

    def test_growth_is_seen(self):
        self.run_on_two_mounts(self.after_open, self.under_a_lock, self.without_any_request,
                               self.after_the_header_that_names_it)

    def test_nothing_is_read_beyond_a_new_end(self):
        self.run_on_two_mounts(self.shrinks_beside_readers, self.old_bytes_do_not_return)

    def assert_bytes(self, found, expected):
        if found != expected:
            self.fail(f'read {summary(found)}; expected {summary(expected)}')

    def for_each_call(self, a, b, check):
        """Each gets a directory, because nodes stop leasing one that is recalled repeatedly."""
        for call in CALLS:
            with self.subTest(f'{a.name} {call.__name__}'):
                here, there = (top / call.__name__ for top in (a, b))
                here.mkdir()
                (here / 'f').write_bytes(b'0' * 100)
                warm(there / 'f')
                check(call, here / 'f', there / 'f')

    @staticmethod
    def grow(writer, growths=GROWTHS):
        """Appends, and yields the file's content each time."""
        content = b'0' * 100
        for number, length in enumerate(growths):
            content += b'%d' % (number + 1) * length
            writer.write(content[-length:])
            yield content

    def after_open(self, a, b):
        def check(call, written, read):
            with opened(written, APPEND) as writer, contextlib.ExitStack() as others:
                for number, content in enumerate(self.grow(writer, GROWTHS * 2)):
                    with Reader(read) as reader:
                        self.assert_bytes(call(reader, 0, len(content)), content)
                    if number == len(GROWTHS) - 1:
                        others.enter_context(opened(read, os.O_RDONLY))
        self.for_each_call(a, b, check)

    def under_a_lock(self, a, b):
        def check(call, written, read):
            with opened(written, APPEND) as writer, Reader(read) as reader:
                self.assert_bytes(call(reader, 0, 100), b'0' * 100)
                for number, content in enumerate(self.grow(writer, GROWTHS * 2)):
                    lock = fcntl.flock if number < len(GROWTHS) else fcntl.lockf
                    lock(reader.descriptor, fcntl.LOCK_SH)
                    self.assert_bytes(call(reader, 0, len(content)), content)
                    lock(reader.descriptor, fcntl.LOCK_UN)
        self.for_each_call(a, b, check)

    def without_any_request(self, a, b):
        """Beyond its cached size the kernel asks nothing, so the mount must act on the recall."""
        def check(call, written, read):
            with Reader(read) as reader:
                self.assert_bytes(call(reader, 0, 100), b'0' * 100)
                with opened(written, APPEND) as writer:
                    writer.write(b'1' * 3 * PAGE)
                wait_until(lambda: call(reader, 2 * PAGE, PAGE), 'the growth is seen')
                self.assert_bytes(call(reader, 0, 100 + 3 * PAGE), b'0' * 100 + b'1' * 3 * PAGE)
        self.for_each_call(a, b, check)

    def after_the_header_that_names_it(self, a, b):
        """A database appends a page and then names it in the header, while a reader follows."""
        last = 60

        def page(number):
            return b'%08d' % number * (PAGE // 8)

        def check(call, written, read):
            with opened(written, os.O_WRONLY) as file, Reader(read) as reader:
                def follow():
                    named = int(reader.mapping(0, 8))
                    if named:
                        self.assert_bytes(call(reader, named * PAGE, PAGE), page(named))
                    return named
                follow()
                follower = Worker(self, 'follower', lambda _: follow())
                try:
                    for number in range(1, last + 1):
                        os.pwrite(file.fileno(), page(number), number * PAGE)
                        os.pwrite(file.fileno(), b'%08d' % number, 0)
                finally:
                    follower.join()
                wait_until(lambda: follow() == last, 'the last header is seen')
        self.for_each_call(a, b, check)

    def shrinks_beside_readers(self, a, b):
        """Every read is checked that began after the truncation and ended before the next write."""
        for name, flags, size in (('inside', os.O_RDONLY, 1000), ('boundary', os.O_RDONLY, PAGE),
                                  ('empty', os.O_RDONLY, 0), ('writable', os.O_RDWR, 5000)):
            (a / name).mkdir()
            with (self.subTest(name), opened(a / name / 'f', os.O_WRONLY | os.O_CREAT) as writer,
                  open(os.open(b / name / 'f', flags), 'rb', 0) as reader):
                self.assertEqual(self.wrong_reads(writer, reader, size, 60), [])

    def wrong_reads(self, writer, reader, size, count):
        wrong, settled = [], None

        def read(_=None):
            before = settled
            data = read_at_start(reader)
            if before and before is settled and data != before[0]:
                wrong.append(summary(data))

        def read_start_and_size(_):
            os.pread(reader.fileno(), 100, 0)
            os.fstat(reader.fileno())
        others = [Worker(self, 'reader', task) for task in (read, read_start_and_size)]
        try:
            for number in range(count):
                content = bytes([1 + number % 255]) * 9000
                settled = None
                os.pwrite(writer.fileno(), content, 0)
                settled = [content]
                read()
                settled = None
                writer.truncate(size)
                settled = [content[:size]]
                read()
        finally:
            for other in others:
                other.end()
        for other in others:
            other.join()
        return wrong

    def old_bytes_do_not_return(self, a, b):
        """The file is shortened and extended again before the reader looks."""
        def check(call, written, read):
            with opened(written, os.O_WRONLY) as writer, Reader(read) as reader:
                for size in (3 * PAGE, 10, PAGE, 0):
                    os.pwrite(writer.fileno(), b'x' * 3 * PAGE, 0)
                    writer.truncate(size)
                    writer.truncate(3 * PAGE)
                    fcntl.flock(reader.descriptor, fcntl.LOCK_SH)
                    self.assert_bytes(call(reader, 0, 3 * PAGE),
                                      (b'x' * size).ljust(3 * PAGE, b'\0'))
                    fcntl.flock(reader.descriptor, fcntl.LOCK_UN)
                writer.truncate(10)
                fcntl.flock(reader.descriptor, fcntl.LOCK_SH)
                self.assert_bytes(call(reader, PAGE, PAGE), b'')
        self.for_each_call(a, b, check)


class SizesInWriteBackMode(Sizes):
    MODE = 'writeback'


if __name__ == '__main__':
    main()
