# SPDX-License-Identifier: Apache-2.0
"""Several writers of one file: on two mounts, and on one mount beside readers of attributes."""

import errno
import fcntl
import functools
import mmap
import os
import random
import time

from harness import IS_SANITIZED, ClusterTest, Worker, main, wait_until
from mount_harness import MountTest, patiently
from mount_cluster_harness import ThreeNodesTest
from test_mount_races import at_once

APPEND = os.O_WRONLY | os.O_APPEND | os.O_CREAT
ATOMIC_BYTES = 1020 << 10


def opened(path, flags):
    return open(os.open(path, flags, 0o644), 'r+b' if flags & os.O_RDWR else 'wb', buffering=0)


def append(path, data):
    with open(path, 'ab') as file:
        file.write(data)


def race_attributes_with_flushes(test, directory, rounds):
    """Each kind of reply with attributes races an fsync. A stale size would be seen here, and the
    next append would overwrite a line."""
    def log(number):
        home = directory / str(number)
        home.mkdir()
        path, choice, took = home / 'log', random.Random(number), [0.0]

        def link():
            os.link(path, home / 'link')
            os.unlink(home / 'link')
        asks = [lambda: [entry.stat() for entry in os.scandir(home)], lambda: os.utime(path), link,
                *[path.stat] * 5]

        def look():
            time.sleep(choice.random() * took[0])
            choice.choice(asks)()
            return path.stat().st_size

        def flush():
            began = time.monotonic()
            os.fsync(file.fileno())
            took[0] = min(time.monotonic() - began, 0.02)
        with opened(path, APPEND) as file:
            for line in range(rounds):
                file.write(b'%07d\n' % line)
                test.assertEqual(at_once(look, flush)[0], 8 * (line + 1))
        test.assertEqual(path.read_bytes(), b''.join(b'%07d\n' % line for line in range(rounds)))
    at_once(*(lambda number=number: log(number) for number in range(8)))


class Embedded(ClusterTest):
    def test_attributes_that_race_a_flush_are_current(self):
        race_attributes_with_flushes(self, self.mount().path, 300)


class OneClusterMount(MountTest):
    def test_attributes_that_race_a_flush_are_current(self):
        race_attributes_with_flushes(self, self.mounted(options='delegation=off').path, 60)
        race_attributes_with_flushes(self, self.mounted('alone', volume='alone').path, 60)

    def test_appends_that_race_the_release_of_the_last_close_do_not_fail(self):
        directory = self.mounted().path
        chance = random.Random(1)

        def log_line(name, number):
            with opened(directory / name, APPEND) as log:
                log.write(b'line\n')
            # Varies the distance between the close and the next open.
            time.sleep(chance.random() * 0.001 * (number % 4))
        names = [f'{number}.log' for number in range(12)]
        appenders = [Worker(self, name, functools.partial(log_line, name)) for name in names]
        lister = Worker(self, 'lister', lambda _: (os.listdir(directory), time.sleep(0.003)))
        for lines in range(0, 3_000 if IS_SANITIZED else 30_000, 1_000):
            wait_until(lambda: sum(each.done for each in appenders) > lines or
                       any(each.error for each in appenders), 'more lines are written')
        for worker in (lister, *appenders):
            worker.join()
        self.assertEqual([(directory / name).read_bytes() for name in names],
                         [b'line\n' * each.done for each in appenders])

    def test_buffered_appends_are_stored_once_after_a_flush_timed_out(self):
        path = self.mounted(options='op_timeout=4').path / 'log'
        with patiently(opened, path, os.O_WRONLY | os.O_CREAT) as file:
            # A handle that gets O_APPEND later always buffers.
            fcntl.fcntl(file, fcntl.F_SETFL, os.O_APPEND)
            patiently(file.write, b'first\n')
            patiently(os.fsync, file.fileno())
            patiently(file.write, b'second\n')
            self.kvnode.freeze()
            self.assertRaises(OSError, os.fsync, file.fileno())
            self.kvnode.thaw()
            patiently(os.fsync, file.fileno())
        self.assertEqual(patiently(path.read_bytes), b'first\nsecond\n')

    def test_an_append_that_fails_is_never_sent_again(self):
        path = self.mounted(options='op_timeout=4,delegation=off').path / 'log'
        with patiently(opened, path, APPEND) as file:
            self.kvnode.freeze()
            with self.assertRaises(OSError) as caught:
                file.write(b'unknown\n')
            self.assertIn(caught.exception.errno, (errno.EIO, errno.ETIMEDOUT))
            self.kvnode.thaw()
            patiently(os.fsync, file.fileno())
        self.assertIn(patiently(path.read_bytes), (b'', b'unknown\n'))


class TwoMounts(ThreeNodesTest):
    def setUp(self):
        super().setUp()
        self.a, self.b = self.one.path / 'f', self.two.path / 'f'

    def assert_content(self, expected):
        for path in (self.a, self.b):
            self.assertEqual(path.read_bytes(), expected)

    def test_appends_in_turns_keep_their_order(self):
        lines = [b'%d\n' % number for number in range(40)]
        with opened(self.a, APPEND) as idle:
            for number, line in enumerate(lines[:-1]):
                append((self.a, self.b)[number % 2], line)
                self.assertGreater(self.a.stat().st_size, 0)
            idle.write(lines[-1])
        self.assert_content(b''.join(lines))
        with self.subTest('a truncation elsewhere'), opened(self.a, APPEND) as logger:
            logger.write(b'old line\n' * 10_000)
            os.fsync(logger.fileno())
            os.truncate(self.b, 0)
            logger.write(b'new line\n')
        self.assert_content(b'new line\n')

    def test_concurrent_appends_are_whole_and_stored_once(self):
        def lines_of(who):
            sizes = [ATOMIC_BYTES - 100] + [10, 1500, 5000] * 8
            return [b'%d %d %s\n' % (who, number, b'x' * size) for number, size in enumerate(sizes)]

        def log(who, path, flags):
            with opened(path, flags) as file:
                for line in lines_of(who):
                    self.assertEqual(file.write(line), len(line))
        at_once(*(lambda who=who: log(who, (self.a, self.b)[who % 2], APPEND) for who in range(4)))
        stored = self.a.read_bytes().splitlines(keepends=True)
        self.assertEqual(len(stored), 4 * len(lines_of(0)))
        for who in range(4):
            self.assertTrue([line for line in stored if line.startswith(b'%d ' % who)]
                            == lines_of(who), f'lines of writer {who}')

    def test_append_handles_with_a_page_cache_lose_nothing(self):
        lines = [b'%04d' % number * 300 + b'\n' for number in range(20)]
        with (opened(self.a, os.O_WRONLY | os.O_CREAT) as first,
              opened(self.b, os.O_RDWR) as second):
            for number, line in enumerate(lines):
                file = (first, second)[number % 2]
                fcntl.fcntl(file, fcntl.F_SETFL, os.O_APPEND)
                file.write(line)
        self.assertEqual(sorted(self.a.read_bytes().splitlines(keepends=True)), lines)

    def test_append_handles_can_be_mapped_and_followed(self):
        self.a.write_bytes(b'head\n')
        with opened(self.a, os.O_RDWR | os.O_APPEND) as file, open(self.a, 'rb', 0) as follower:
            self.assertEqual(follower.read(), b'head\n')
            with mmap.mmap(file.fileno(), 5) as mapping:
                mapping[:4] = b'HEAD'
                mapping.flush()
            for line in (b'one\n', b'two\n'):
                file.write(line)
                self.assertEqual(follower.read(), line)
        self.assert_content(b'HEAD\none\ntwo\n')

    def test_writes_to_different_records_all_stay(self):
        for size in (4000, 200_000):
            records = [b'%099d\n' % number for number in range(size // 100)]
            self.a.write_bytes(b'.' * size)
            with opened(self.a, os.O_WRONLY) as first, opened(self.b, os.O_WRONLY) as second:
                for number, record in enumerate(records):
                    os.pwrite((first, second)[number % 2].fileno(), record, number * 100)
                at_once(first.close, second.close)
            self.assert_content(b''.join(records))

    def test_truncations_reach_what_another_mount_wrote(self):
        with opened(self.a, os.O_RDWR | os.O_CREAT) as idle:
            for truncate, left in ((lambda: idle.truncate(2), b'th'),
                                   (lambda: idle.truncate(0), b''),
                                   (lambda: open(self.a, 'wb').close(), b''),
                                   (lambda: os.close(os.open(self.a, os.O_TRUNC)), b'')):
                self.b.write_bytes(b'theirs')
                truncate()
                os.fsync(idle.fileno())
                self.assert_content(left)
            self.b.write_bytes(b'theirs')
            wait_until(lambda: os.pread(idle.fileno(), 10, 0) == b'theirs', 'the writer reads it')


if __name__ == '__main__':
    main()
