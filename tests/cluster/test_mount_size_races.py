# SPDX-License-Identifier: Apache-2.0
"""A file's size and holes while it has unflushed writes, dirty mapped pages or other users."""

import contextlib
import errno
import itertools
import mmap
import os
import shutil
import subprocess
import sys
import tarfile

from harness import READY_SECONDS, ClusterTest, Worker, main, run, started
from lock_harness import Locker
from rounds import rounds
from test_mount_coherence import Sharing
from test_mount_writers import APPEND, opened

# Stores into a mapped header and asks for the size, until the file has grown to argv[2] bytes.
MAPPER = '''
import mmap, os, sys
descriptor = os.open(sys.argv[1], os.O_RDWR)
with mmap.mmap(descriptor, 4) as header:
    print(flush=True)
    while os.fstat(descriptor).st_size < int(sys.argv[2]):
        header[:] = b'HEAD'
    header[:] = b'DONE'
'''


class OpenWithTruncate(ClusterTest):
    def test_it_leaves_no_hole_before_concurrent_appends(self):
        path = self.mount().path / 'log'
        with opened(path, APPEND) as file:
            logger = Worker(self, 'logger', lambda _: file.write(b'line\n'))
            try:
                for _ in range(100):
                    os.fsync(file.fileno())
                    open(path, 'wb').close()
                    logger.goes_on()
                    self.assertNotIn(b'\0', path.read_bytes()[:100])
            finally:
                logger.join()

    def test_it_leaves_a_running_program_whole(self):
        program = shutil.copy(shutil.which('sleep'), self.mount().path)
        size = os.stat(program).st_size
        with started(program, '600'):
            self.assert_errno(errno.ETXTBSY, os.open, program, os.O_RDONLY | os.O_TRUNC)
        with open(program, 'rb') as file:
            self.assertEqual(len(file.read()), size)


class MappedFile(Sharing):
    """`a` maps the file. It is appended to through `b`, on the same mount or on another."""

    MODE = ''

    def test_a_dirty_last_page_and_appends_on_the_same_mount(self):
        one = self.sharing('one', self.MODE)
        self.run_cases(one, one, self.appends_are_kept, self.stored_zeros_are_kept)

    def test_a_dirty_last_page_and_appends_on_another_mount(self):
        self.run_cases(self.sharing('one', self.MODE), self.sharing('two', self.MODE),
                       self.appends_are_kept, self.stored_zeros_are_kept)

    @contextlib.contextmanager
    def dirtied(self, path, final_size):
        """Another process keeps the first page dirty until the file has that size."""
        with (started(sys.executable, '-S', '-c', MAPPER, path, final_size,
                      stdout=subprocess.PIPE) as mapper, mapper.stdout):
            mapper.stdout.readline()
            yield
            self.assertEqual(mapper.wait(READY_SECONDS), 0)

    def appends_are_kept(self, a, b):
        for number in rounds(4, share=1 / 8):
            # The longer lines fill the page and go beyond it.
            lines = [b'%0*d\n' % (4 + number % 2 * 70, line) for line in range(60)]
            expected, name = b'DONE' + b''.join(lines), str(number)
            (a / name).write_bytes(b'head')
            with opened(b / name, APPEND) as file, self.dirtied(a / name, len(expected)):
                for line in lines:
                    file.write(line)
            for directory in (a, b):
                self.assertEqual((directory / name).read_bytes(), expected)

    def stored_zeros_are_kept(self, a, b):
        """They stand where the kernel had zeros beyond the end of the file."""
        for number in rounds(2, share=1 / 8):
            name, count = str(number), 20
            (a / name).write_bytes(b'head')
            with opened(b / name, APPEND) as file, opened(a / name, os.O_RDWR) as mapped:
                with (self.dirtied(a / name, 4 + 8 * count) if number % 2
                      else contextlib.nullcontext()):
                    for _ in range(count):
                        self.append_and_clear(file, mapped)
            for directory in (a, b):
                self.assertEqual((directory / name).read_bytes(),
                                 b'DONE' + b'kept\0\0\0\0' * count)

    def append_and_clear(self, file, mapped):
        with mmap.mmap(mapped.fileno(), 4) as header:
            header[:] = b'DONE'
            file.write(b'keptgone')
            with mmap.mmap(mapped.fileno(), 0) as whole:
                self.assertEqual(whole[-8:], b'keptgone')
                whole[-4:] = bytes(4)
                whole.flush()


class MappedFileInWriteBackMode(MappedFile):
    MODE = 'writeback'


class SparseCopies(Sharing):
    """Programs that skip holes copy a file whose writer has not flushed it."""

    MODE = ''
    SIZE = 1 << 20
    WRITERS = {
        'buffered': 'os.pwrite(fd, b"r" * 1000, at)',
        'mapped': 'pages[at:at + 1000] = b"r" * 1000',
    }

    def setUp(self):
        super().setUp()
        self.one = self.sharing('one', self.MODE)

    def test_on_the_same_mount(self):
        self.check_copies(self.one.path, self.one.path, self.WRITERS)

    def test_on_another_mount(self):
        """Other mounts see the stores to a mapping only after msync."""
        self.check_copies(self.one.path, self.sharing('two', self.MODE).path, ['buffered'])

    def test_on_an_embedded_volume(self):
        embedded = self.mount(self.MODE)
        self.check_copies(embedded.path, embedded.path, self.WRITERS)
        embedded.end()
        self.mounts.remove(embedded)
        embedded.check()

    def check_copies(self, written, read, kinds):
        # Not in this process: each program that it starts would close, and so flush, the file.
        writer = Locker(self, written / 'first')
        for kind, copy, has_block in itertools.product(
                kinds, (self.by_seeking, self.by_cp, self.by_tar), (False, True)):
            name = f'{kind}-{copy.__name__}-{has_block}'
            with self.subTest(name):
                expected = self.write(writer, written / name, kind, has_block)
                found = copy(read / name)
                self.assertEqual(found.count(b'r'), expected.count(b'r'))
                self.assertTrue(found == expected)
        writer.kill()

    def write(self, writer, path, kind, has_block):
        """Returns the content. `has_block`: the file is not one hole in the store."""
        content = bytearray(self.SIZE)
        statements = [f'import mmap; fd = os.open("{path}", os.O_RDWR | os.O_CREAT)',
                      f'os.ftruncate(fd, {self.SIZE})']
        if has_block:
            statements.append('os.pwrite(fd, b"stored", 500_000)')
            content[500_000:500_006] = b'stored'
        statements.append('os.fsync(fd)')
        if kind == 'mapped':
            statements.append('pages = mmap.mmap(fd, 0)')
        for offset in (0, 300_000, self.SIZE - 1000):
            statements.append(f'at = {offset}; {self.WRITERS[kind]}')
            content[offset:offset + 1000] = b'r' * 1000
        self.assertIsNone(writer.do('; '.join(statements)))
        return content

    def by_seeking(self, path):
        content, end = bytearray(self.SIZE), 0
        with open(path, 'rb', 0) as file:
            while end < self.SIZE:
                try:
                    begin = file.seek(end, os.SEEK_DATA)
                except OSError as error:
                    self.assertEqual(error.errno, errno.ENXIO)
                    break
                end = file.seek(begin, os.SEEK_HOLE)
                self.assertGreater(end, begin)
                content[begin:end] = os.pread(file.fileno(), end - begin, begin)
        return content

    def by_cp(self, path):
        run('cp', path, f'{path}.copy')
        return path.with_name(f'{path.name}.copy').read_bytes()

    def by_tar(self, path):
        # Status 1: the flush of mapped pages has changed the file's times while it was read.
        archive = self.directory / 'archive.tar'
        said = run('tar', '--sparse', '-C', path.parent, '-cf', archive, path.name, status=None)
        self.assertRegex(said, '^$|file changed as we read it')
        with tarfile.open(archive) as files:
            return files.extractfile(path.name).read()


class SparseCopiesInWriteBackMode(SparseCopies):
    MODE = 'writeback'


if __name__ == '__main__':
    main()
