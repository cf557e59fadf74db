# SPDX-License-Identifier: Apache-2.0
"""Changes of a file's size that race its other users on the same mount."""

import errno
import os
import shutil
import subprocess
import sys

from harness import ClusterTest, Worker, main, started
from mount_harness import MountTest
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


class MappedFile(MountTest):
    def test_a_dirty_last_page_does_not_erase_appends(self):
        directory = self.mounted().path
        lines = [b'%04d\n' % number for number in range(100)]
        expected = b'DONE' + b''.join(lines)
        for number in range(8):
            path = directory / str(number)
            path.write_bytes(b'head')
            with (opened(path, APPEND) as file,
                  started(sys.executable, '-c', MAPPER, path, len(expected),
                          stdout=subprocess.PIPE) as mapper, mapper.stdout):
                mapper.stdout.readline()
                for line in lines:
                    file.write(line)
                self.assertEqual(mapper.wait(), 0)
            self.assertEqual(path.read_bytes(), expected)


if __name__ == '__main__':
    main()
