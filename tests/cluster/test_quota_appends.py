#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Directory quotas and appends through the page cache, which the kernel can split in two."""

import contextlib
import errno
import fcntl
import functools
import itertools
import os
import signal

from cluster_harness import metaring
from harness import main, sync_directory, wait_until
from quota_harness import MIB, QuotaTest, allowing, usage_of
from test_mount_races import at_once


def write_first_part(log, count):
    """The mount cannot see the size of a pwritev, so it expects more after the end of a page."""
    return os.pwritev(log.fileno(), [b'x' * count], -1)


class QuotaAppends(QuotaTest):
    def size_in_new_snapshot(self, path, prefix=''):
        """Without kvctl: a child process closes its copies of open files, which flushes them."""
        name = prefix + path.replace('/', '-')
        self.client.snapshot_create('vol', name)
        return self.client.volume('vol', snapshot=name).stat(path).size

    def assert_cached_appends_stay_whole(self, records, outside_bytes):
        (self.top / 'log').touch()
        size = 3001

        def append(root, letter):
            with open(root / 'top/log', 'r+b', buffering=0) as log, \
                    open(root / letter, 'wb', buffering=0) as outside:
                fcntl.fcntl(log, fcntl.F_SETFL, os.O_APPEND)
                for _ in range(records):
                    os.pwrite(outside.fileno(), b'x' * outside_bytes, 0)
                    self.assertEqual(log.write(letter.encode() * size), size)
        other = self.mount_with('other').path
        at_once(lambda: append(self.root, 'a'), lambda: append(other, 'b'))
        content = self.volume.read_bytes('top/log')
        self.assertEqual(len(content), 2 * records * size)
        torn = [at for at in range(0, len(content), size) if len(set(content[at:at + size])) > 1]
        self.assertEqual(torn, [])

    def test_cached_appends_stay_whole_beside_buffered_data_of_other_files(self):
        self.limit('top', '--max-bytes', '1M')
        self.assert_cached_appends_stay_whole(records=100, outside_bytes=MIB)

    def test_cached_appends_stay_whole_under_a_small_quota(self):
        self.limit('top', '--max-bytes', '200K')
        self.assert_cached_appends_stay_whole(records=33, outside_bytes=0)

    def test_cached_appends_of_several_mounts_stay_within_five_percent(self):
        roots = self.root, self.buffered, self.mount_with('other').path
        for size in 4096, 2048, 150_001:
            (self.top / str(size)).mkdir()
            self.limit(f'top/{size}', '--max-bytes', MIB // 2)
            written = 0
            with self.subTest(size), contextlib.ExitStack() as stack:
                files = [stack.enter_context(open(root / f'top/{size}' / root.name, 'wb', 0))
                         for root in roots]
                for file in files:
                    fcntl.fcntl(file, fcntl.F_SETFL, os.O_APPEND)
                    with allowing(errno.EDQUOT):
                        while written < 2 * MIB:
                            written += file.write(b'x' * size)
                stack.close()
                self.assertLess(written, MIB // 2 * 1.05)
                self.assertGreater(written, MIB // 2 - size - 1)
                self.assertEqual(usage_of(self.top / str(size))[1], written)

    def test_a_small_quota_is_exceeded_by_less_than_a_page_of_cached_appends(self):
        self.limit('top', '--max-bytes', 20_000)
        with contextlib.ExitStack() as stack:
            logs = [stack.enter_context(open(self.top / name, 'wb', 0)) for name in 'abcd']
            for log in logs:
                fcntl.fcntl(log, fcntl.F_SETFL, os.O_APPEND)
                log.write(b'x')
            for log in logs[:3]:
                write_first_part(log, 4095)
            with self.assertRaises(metaring.NoSpace):
                self.volume.write_bytes('top/rest', b'x' * (20_000 - 2 * 4096))
            self.volume.write_bytes('top/rest', b'x' * 7000)
            with self.assertRaises(OSError) as refused:
                write_first_part(logs[3], 4095)
            self.assertEqual(refused.exception.errno, errno.EDQUOT)
        self.assertEqual([self.volume.stat(f'top/{name}').size for name in 'abcd'],
                         [4096, 4096, 4096, 1])

    def test_buffered_first_parts_of_several_mounts_count_against_a_small_quota(self):
        self.limit('top', '--max-bytes', 10_000)
        roots = self.root, self.buffered, self.mount_with('plain', 'delegation=off').path
        with contextlib.ExitStack() as stack:
            logs = [stack.enter_context(open(root / 'top' / root.name, 'wb', 0)) for root in roots]
            for log in logs:
                fcntl.fcntl(log, fcntl.F_SETFL, os.O_APPEND)
                log.write(b'x')
            for log in logs[:2]:
                write_first_part(log, 4095)
            self.assert_errno(errno.EDQUOT, write_first_part, logs[2], 4095)
            with self.assertRaises(metaring.NoSpace):
                self.volume.write_bytes('top/rest', b'x' * 3000)
            self.assertEqual(logs[1].write(b'x' * 1000), 1000)
        sync_directory(self.buffered)
        self.volume.write_bytes('top/rest', b'x' * (10_000 - 2 * 4096 - 1001))
        self.assert_exact('top')

    def test_a_restored_volume_holds_no_space_for_a_buffered_append(self):
        self.limit('top', '--max-bytes', 10_000)
        plain = self.mount_with('plain', 'delegation=off').path
        with open(plain / 'top/log', 'wb', 0) as log:
            fcntl.fcntl(log, fcntl.F_SETFL, os.O_APPEND)
            log.write(b'x')
            write_first_part(log, 4095)
            self.client.snapshot_create('vol', 'held')
        self.kvctl('backup', '--volume', 'vol', '--snapshot', 'held', self.directory / 'backup')
        self.kvctl('restore', self.directory / 'backup', '--volume', 'copy')
        copy = self.client.volume('copy')
        copy.write_bytes('top/rest', b'x' * (10_000 - copy.stat('top/log').size))
        self.assertRaises(metaring.NoSpace, copy.write_bytes, 'top/more', b'x' * 1000)

    def test_cached_appends_of_many_threads_stay_within_a_small_quota(self):
        def append(log):
            with allowing(errno.EDQUOT):
                log.write(b'x' * 4500)
        kinds = ('dense', 1, 10_000), ('holes', MIB + 61_441, 99_000)
        for root, (kind, size, limit) in itertools.product((self.root, self.buffered), kinds):
            top = root / 'top' / f'{root.name}-{kind}'
            top.mkdir()
            with self.subTest(top.name), contextlib.ExitStack() as stack:
                logs = [stack.enter_context(open(top / str(n), 'wb', 0)) for n in range(12)]
                for log in logs:
                    log.truncate(size)
                    os.fsync(log.fileno())
                    fcntl.fcntl(log, fcntl.F_SETFL, os.O_APPEND)
                self.limit(top.relative_to(root), '--max-bytes', limit)
                at_once(*[functools.partial(append, log) for log in logs])
                stack.close()
                used = self.used(top.relative_to(root))[1]
                self.assertGreater(used, limit // 2)
                self.assertLess(used, limit * 1.05)

    def test_an_outage_does_not_let_a_cached_append_pass_the_quota(self):
        self.limit('top', '--max-bytes', '500K')
        root = self.mount_with('impatient', 'op_timeout=2').path
        with open(root / 'top/log', 'wb', 0) as file:
            fcntl.fcntl(file, fcntl.F_SETFL, os.O_APPEND)
            written = file.write(b'x' * 3000) + write_first_part(file, 1096)
            with contextlib.ExitStack() as outage:
                for node in self.nodes:
                    node.process.send_signal(signal.SIGSTOP)
                    outage.callback(node.process.send_signal, signal.SIGCONT)
                self.assertRaises(OSError, file.write, b'x' * 800_000)
            wait_until(lambda: self.volume.stat('top/log').size == written, 'the rest is stored')

    def test_a_cached_append_of_whole_pages_is_seen_by_snapshots_and_renames(self):
        self.limit('top', '--max-bytes', 10_000)
        plain = self.mount_with('plain', 'delegation=off').path
        for root in plain, self.root, self.buffered:
            with self.subTest(root.name), open(root / root.name, 'wb', 0) as log:
                fcntl.fcntl(log, fcntl.F_SETFL, os.O_APPEND)
                log.write(b'x' * 65536)
                self.assertRaises(metaring.NoSpace, self.volume.rename, root.name, 'top/log')
                log.write(b'x' * 8192)
                self.assertEqual(self.size_in_new_snapshot(root.name), 65536 + 8192)

    def test_a_cached_append_that_just_fills_a_page_is_seen_at_once(self):
        self.limit('top', '--max-bytes', 50_000)
        plain = self.mount_with('plain', 'delegation=off').path
        for root, folder in itertools.product((plain, self.root, self.buffered), ('', 'top/')):
            path = folder + root.name
            with self.subTest(path), open(root / path, 'wb', 0) as log:
                fcntl.fcntl(log, fcntl.F_SETFL, os.O_APPEND)
                log.write(b'x' * 96)
                log.write(b'x' * 4000)
                self.assertEqual(self.size_in_new_snapshot(path), 4096)
                log.write(b'x' * 96)
                os.pwrite(log.fileno(), b'x' * 4000, 0)
                self.assertEqual(self.volume.stat(path).size, 8192)
                log.write(b'x' * 96)
                os.writev(log.fileno(), [b'x' * 3000, b'x' * 1000])
                self.assertEqual(self.size_in_new_snapshot(path, 'later'), 12288)

    def test_a_cached_append_that_a_quota_cuts_short_is_seen_at_once(self):
        self.limit('top', '--max-bytes', 30_000)
        for root in self.mount_with('plain', 'delegation=off').path, self.root, self.buffered:
            with self.subTest(root.name), open(root / 'top' / root.name, 'wb', 0) as log:
                fcntl.fcntl(log, fcntl.F_SETFL, os.O_APPEND)
                written = log.write(b'x' * 5000)
                # The kernel sends it whole if it has cached the last page.
                with allowing(errno.EDQUOT):
                    written += log.write(b'x' * 40_000)
                self.assertEqual(self.size_in_new_snapshot(f'top/{root.name}'), written)

    def test_a_hold_ends_although_its_file_has_left_the_quota(self):
        self.limit('top', '--max-bytes', 10_000)
        with open(self.mount_with('plain', 'delegation=off').path / 'top/log', 'wb', 0) as log:
            fcntl.fcntl(log, fcntl.F_SETFL, os.O_APPEND)
            log.write(b'x')
            write_first_part(log, 4095)
            self.volume.rename('top/log', 'log')
        self.volume.write_bytes('top/rest', b'x' * 9999)
        self.assertEqual(self.volume.stat('log').size, 4096)


if __name__ == '__main__':
    main()
