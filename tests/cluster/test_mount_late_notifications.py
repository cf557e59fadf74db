# SPDX-License-Identifier: Apache-2.0
"""A mount's notifications reach the kernel late. Calls then wait or fail, and none is wrong."""

import contextlib
import errno
import pathlib
import signal

from harness import FUSEFS, READY_SECONDS, main, run, wait_until
from loss_harness import LossTest
from sharing_harness import LOOKUPS, RECALLED, SharingMount
from test_mount_coherence import SHORT_LEASE

LIBRARY = pathlib.Path(FUSEFS).with_name('held_notifications.so')
SHORT_TIMEOUT = 'op_timeout=5'
TIMED_OUT = errno.errorcode[errno.ETIMEDOUT]
READ = 'os.pread(fd, 99, 0).decode()'
SEEK = 'os.lseek(fd, 0, os.SEEK_END)'
# Longer than a recall waits for pages that a request has locked.
HELD_SECONDS = 3


class LateNotifications(LossTest):
    def victim(self, options='', without=''):
        """`without`: the capabilities that its daemon lacks, as setpriv(1) names them."""
        self.hold = self.directory / 'hold'
        self.overtake = self.directory / 'overtake'
        mount = SharingMount(self, self.kvnode, 'one', ','.join(filter(None, [self.mode, options])))
        mount.environment = {'LD_PRELOAD': str(LIBRARY),
                             'METARING_HOLD_NOTIFICATIONS': str(self.hold),
                             'METARING_OVERTAKE_REPLIES': str(self.overtake)}
        if without:
            mount.program = self.directory / 'restricted'
            mount.program.write_text(
                f'#!/bin/sh\nexec setpriv --bounding-set={without} {FUSEFS} "$@"\n')
            mount.program.chmod(0o755)
        mount.start()
        self.assertIn(LIBRARY.name, pathlib.Path(f'/proc/{mount.process.pid}/maps').read_text())
        return mount

    @contextlib.contextmanager
    def notifications_held(self):
        self.hold.touch()
        try:
            yield
        finally:
            self.hold.unlink()

    def cached_file(self, options):
        """Returns the file's path on another mount, and a reader that has cached it."""
        two = self.sharing('two')
        (two.path / 'file').write_text('old')
        reader = self.holder(self.victim(options).path / 'file', 'os.O_RDONLY')
        for _ in range(3):
            self.assertEqual(reader.ask(READ), 'old')
        return two.path / 'file', reader

    def assert_reads_in_the_end(self, reader, expression, expected):
        wait_until(lambda: reader.ask(expression) != TIMED_OUT, 'the call does not time out')
        self.assertEqual(reader.ask(expression), expected)

    def test_a_write_returns_after_the_pages_of_a_mapping_are_dropped(self):
        path, reader = self.cached_file('attr_timeout=0,entry_timeout=0')
        mapped = 'pages[:].decode()'
        self.assertIsNone(reader.do('import mmap; pages = mmap.mmap(fd, 0, prot=mmap.PROT_READ)'))
        self.assertEqual(reader.ask(mapped), 'old')
        writer = self.holder(path)
        with self.notifications_held():
            writer.begin('os.pwrite(fd, b"new", 0)')
            if writer.has_answered(HELD_SECONDS):
                self.assertEqual(reader.ask(mapped), 'new')
        self.assertIsNone(writer.answer())
        self.assertEqual(reader.ask(mapped), 'new')

    def test_a_chmod_returns_after_cached_attributes_have_expired(self):
        path, reader = self.cached_file(f'attr_timeout={HELD_SECONDS},entry_timeout=0')
        mode = 'os.fstat(fd).st_mode & 0o777'
        self.assertNotEqual(reader.ask(mode), 0o604)
        with self.notifications_held():
            path.chmod(0o604)
            self.assertEqual(reader.ask(mode), 0o604)

    def test_a_rename_returns_after_cached_names_have_expired(self):
        two = self.sharing('two')
        (two.path / 'old').mkdir()
        two.remount(two.options)  # or its delayed changes would recall the other's lease
        one = self.victim('entry_timeout=600,negative_timeout=600')

        def names():
            return [name for name in ('old', 'new') if (one.path / name).exists()]
        self.assertEqual(names(), ['old'])
        first_lookups = one.metric(LOOKUPS)  # a new mount's first timeouts are short
        wait_until(lambda: names() == ['old'] and one.metric(LOOKUPS) > first_lookups,
                   'the kernel looks the names up again')
        self.assertEqual(names(), ['old'])
        with self.notifications_held():
            (two.path / 'old').rename(two.path / 'new')
            self.assertEqual(names(), ['new'])

    def after_growth(self, expression, options=''):
        path, reader = self.cached_file(f'{SHORT_TIMEOUT},{options}'.rstrip(','))
        with self.notifications_held():
            with open(path, 'a', encoding='ascii') as file:
                file.write('er')
            self.assertEqual(reader.ask(expression), TIMED_OUT)
        self.assert_reads_in_the_end(reader, expression, 'older')

    def test_a_read_fails_while_the_kernel_has_the_old_size(self):
        self.after_growth(READ)

    def test_an_open_without_leases_fails_while_the_kernel_has_old_attributes(self):
        if self.mode:
            self.skipTest('write-back mode needs leases')
        self.after_growth('open(path).read()', 'delegation=off')

    def test_a_read_does_not_miss_an_append_of_the_same_mount(self):
        _, reader = self.cached_file(SHORT_TIMEOUT)
        appender = self.holder(reader.ask('path'), 'os.O_WRONLY | os.O_APPEND')
        with self.notifications_held():
            self.assertIsNone(appender.do('os.write(fd, b"er")'))
            self.assertIn(reader.ask(READ), ('older', TIMED_OUT))
        self.assert_reads_in_the_end(reader, READ, 'older')

    def seeks_after_truncations(self, options='', without='', is_unlinked=False):
        path = self.sharing('two').path / 'directory/file'
        path.parent.mkdir()
        path.write_bytes(b'x' * 10_000)
        truncator = self.holder(path)
        seeker = self.holder(self.victim(options, without).path / 'directory/file')
        self.assertEqual(seeker.ask(SEEK), 10_000)
        if is_unlinked:
            self.assertIsNone(seeker.do('os.unlink(path)'))
        for size in (9000, 4096, 100, 0):
            self.assertIsNone(truncator.do(f'os.ftruncate(fd, {size}); os.fsync(fd)'))
            self.overtake.touch()
            self.assertEqual(seeker.ask(SEEK), size)
            self.overtake.unlink()

    def test_lseek_has_the_shorter_size_although_replies_are_overtaken(self):
        self.seeks_after_truncations()

    def test_so_it_has_for_an_unlinked_file_if_the_daemon_cannot_inspect_the_caller(self):
        self.seeks_after_truncations(without='-sys_ptrace', is_unlinked=True)

    def test_so_it_has_without_leases(self):
        if self.mode:
            self.skipTest('write-back mode needs leases')
        self.seeks_after_truncations('delegation=off,attr_timeout=0')

    def test_sigterm_ends_a_hard_mount_whose_read_waits_for_a_notification(self):
        path, reader = self.cached_file('hard,op_timeout=1')
        one = self.mounts[-1]
        with self.notifications_held():
            with open(path, 'a', encoding='ascii') as file:
                file.write('er')
            reader.begin(READ)
            self.assertFalse(reader.has_answered(1))
            one.process.terminate()
            self.assertIsNotNone(reader.answer())
        self.assertEqual(one.process.wait(READY_SECONDS), 0)
        self.end_holders()
        one.destroy()

    def test_sigkill_ends_a_mount_whose_invalidation_waits_for_an_unread_request(self):
        size = 4 << 20
        path = self.sharing('two').path / 'file'
        path.write_bytes(b'x' * size)
        one = self.victim('hard')
        readers = [self.holder(one.path / 'file', 'os.O_RDONLY') for _ in range(2)]
        for reader in readers:
            self.assertEqual(reader.ask('os.pread(fd, 1, 0).decode()'), 'x')
        writer = self.holder(path)

        def lock_a_page(reader, offset):
            # Unlike a read, this sends no request for attributes first.
            reader.begin(f'os.posix_fadvise(fd, {offset}, 1, os.POSIX_FADV_WILLNEED)')
            self.assertIsNone(reader.answer())
        with self.notifications_held():
            writer.begin(f'os.pwrite(fd, b"y" * {size}, 0); os.fsync(fd)')
            wait_until(lambda: one.metric(RECALLED) > 0, 'the lease is recalled')
            self.kvnode.freeze()
            lock_a_page(readers[0], size // 2)
        wait_until(lambda: 'D' in one.thread_states(), 'the invalidation waits for that page')
        one.process.send_signal(signal.SIGSTOP)
        wait_until(lambda: one.thread_states() == {'D', 'T'}, 'the other threads have stopped')
        lock_a_page(readers[1], size - 1)
        one.process.kill()
        try:
            one.process.wait(READY_SECONDS)
            self.assertEqual(readers[1].ask(f'os.pread(fd, 1, {size - 1})'), 'ENOTCONN')
        finally:
            run('umount', '--internal-only', '--force', '--lazy', one.path)
        self.kvnode.thaw()
        self.assertIsNone(writer.answer())
        self.end_holders()
        one.destroy()

    def test_a_dirty_page_of_a_lost_lock_is_not_stored(self):
        one, two = self.victim(SHORT_LEASE), self.sharing('two')
        holder = self.holder(one.path / 'file')
        self.assertIsNone(holder.do('os.write(fd, b"none"); os.fsync(fd); flock(fd, LOCK_EX); '
                                    'import mmap; pages = mmap.mmap(fd, 0); pages[:] = b"mine"'))
        one.pause()
        self.assertIsNone(self.holder(two.path / 'file').do(
            'flock(fd, LOCK_EX); os.pwrite(fd, b"THEM", 0); flock(fd, LOCK_UN)'))
        with self.notifications_held():
            one.resume()
            self.assertEqual(holder.do('flock(fd, LOCK_UN)'), 'EIO')
            holder.do('pages.flush()')
        self.end_holders()
        self.assertIsNone(self.holder(two.path / 'file').do('flock(fd, LOCK_EX)'))
        self.assertEqual(self.stored('file'), b'THEM')
        self.consume_loss(one)


class LateNotificationsWriteBack(LateNotifications):
    mode = 'writeback'


if __name__ == '__main__':
    main()
