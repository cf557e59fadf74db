# SPDX-License-Identifier: Apache-2.0
"""Every way to end a mount ends it cleanly, and the next mount has everything."""

import contextlib
import os
import pathlib
import signal
import subprocess

from harness import (FUSEFS, IS_ROOT, READY_SECONDS, ClusterTest, is_mountpoint, main, needs_root,
                     run, run_unmount, started, wait_until)
from lock_harness import Locker
from loss_harness import ATTEMPTS, LossTest
from test_writeback import files_of, fill

# Arguments: a directory of helpers, and those of umount. Runs in a mount namespace of its own.
UMOUNT_WITH_HELPER = """set -e
mount --bind "$1" /sbin
[[ ! -v HIDE_UTAB ]] || mount -t tmpfs none /run/mount
echo ready
read -r _
exec umount "${@:2}"
"""


def by_signal(number):
    return lambda mount: mount.process.send_signal(number)


class Unmount(ClusterTest):
    def ends_by(self, how):
        mount = self.mount()
        for number in range(200):
            (mount.path / f'f{number}').write_text(str(number))
        with open(mount.path / 'not synced', 'w', encoding='utf-8') as file:
            file.write('closed, not synced')
        os.setxattr(mount.path / 'f1', 'user.a', b'1')
        mount.end(how)
        self.assertEqual(list(mount.path.iterdir()), [])
        mount.check()
        mount.start()
        self.assertEqual(len(os.listdir(mount.path)), 201)
        self.assertEqual((mount.path / 'f199').read_text(), '199')
        self.assertEqual((mount.path / 'not synced').read_text(), 'closed, not synced')
        self.assertEqual(os.getxattr(mount.path / 'f1', 'user.a'), b'1')

    def test_sigterm(self):
        self.ends_by(by_signal(signal.SIGTERM))

    def test_sigint(self):
        self.ends_by(by_signal(signal.SIGINT))

    def test_sighup(self):
        self.ends_by(by_signal(signal.SIGHUP))

    def test_fusermount(self):
        self.ends_by(lambda mount: run_unmount('fusermount3', '-u', mount.path))

    @needs_root
    def test_umount(self):
        self.ends_by(lambda mount: run_unmount('umount', mount.path))

    def test_remount_at_once_ten_times(self):
        mount = self.mount()
        for number in range(10):
            (mount.path / str(number)).touch()
            mount.remount()
        self.assertEqual(len(os.listdir(mount.path)), 10)

    # umount returns before the process has stored what it had and ended.
    def test_check_right_after_an_unmount_waits_for_its_end(self):
        def unmount_and_check(mount):
            run_unmount('fusermount3', '-u', mount.path)
            self.assertIn('is clean', run(FUSEFS, 'check', mount.source))

        mount = self.mount()
        for number in range(5):
            for name in range(200):
                (mount.path / f'{number}-{name}').write_text('x' * name)
            mount.end(unmount_and_check)
            mount.start()

    def test_busy_mount_is_not_unmounted(self):
        mount = self.mount()
        with open(mount.path / 'open', 'w', encoding='utf-8') as file:
            run('fusermount3', '-u', mount.path, status=1)
            file.write('still here')
        self.assertEqual((mount.path / 'open').read_text(), 'still here')

    def test_signal_while_a_file_is_open_keeps_its_content(self):
        mount = self.mount()
        writer = subprocess.Popen(['sh', '-c', f'exec 3>"{mount.path}/open"; echo content >&3; '
                                   'echo ready; read line'], stdin=subprocess.PIPE,
                                  stdout=subprocess.PIPE)
        self.addCleanup(writer.communicate)
        self.assertEqual(writer.stdout.readline(), b'ready\n')
        mount.process.send_signal(signal.SIGTERM)
        self.assertEqual(mount.process.wait(timeout=120), 0)
        mount.destroy()
        mount.check()
        mount.start()
        self.assertEqual((mount.path / 'open').read_text(), 'content\n')

    def test_signal_while_a_file_is_mapped_keeps_its_changed_pages(self):
        mount = self.mount()
        (mount.path / 'mapped').write_bytes(bytes(1 << 20))
        writer = Locker(self, mount.path / 'mapped')
        self.assertIsNone(writer.do('import mmap; pages = mmap.mmap(fd, 0); '
                                    'pages[:] = b"x" * len(pages)'))
        mount.end(by_signal(signal.SIGTERM))
        writer.kill()
        self.assertEqual((mount.start().path / 'mapped').read_bytes().count(b'x'), 1 << 20)


class EmbeddedCommand(ClusterTest):
    def test_it_returns_when_all_is_stored(self):
        for mode in ('', 'writeback'):
            with self.subTest(mode):
                mount = self.mount(mode, name=mode or 'default')
                expected = fill(mount.path)
                self.assertEqual(run_unmount(FUSEFS, 'unmount', mount.path), '')
                self.assertFalse(is_mountpoint(mount.path))
                mount.kill()
                self.assertEqual(files_of(mount.start().path), expected)

    def unmount_dead(self, mount, *options, status):
        mount.process.kill()
        mount.process.wait()
        said = run_unmount(FUSEFS, 'unmount', *options, mount.path, status=status)
        self.assertEqual('may be lost' in said, status != 0, said)
        self.assertFalse(is_mountpoint(mount.path))
        mount.start()

    def test_a_dead_mount_is_removed(self):
        self.unmount_dead(self.mount(), status=0 if IS_ROOT else 32)

    def test_a_dead_writeback_mount_is_removed_with_an_error(self):
        mount = self.mount('writeback')
        self.unmount_dead(mount, status=32)
        self.unmount_dead(mount, '--lazy', status=32 if IS_ROOT else 0)

    def test_a_daemon_that_starts_without_standard_descriptors_keeps_its_store(self):
        mount = self.mount()
        mount.end()
        second = self.directory / 'second'
        second.mkdir()
        self.addCleanup(run, 'fusermount3', '-uz', second, status=None)
        self.addCleanup(run, 'fusermount3', '-uz', mount.path, status=None)
        content = os.urandom(40 << 20)  # more than a segment of the log
        for closed in ('<&-', '>&-', '<&- >&- 2>&-'):
            run('sh', '-c', f'exec "$@" {closed}', 'sh', FUSEFS, '-o',
                f'writeback,rescue_dir={mount.rescue_directory}', mount.source, mount.path)
            self.assertIn('in use by process', run(FUSEFS, mount.source, second, status=1))
            (mount.path / closed).write_bytes(content)
            run_unmount(FUSEFS, 'unmount', mount.path)
            self.assertTrue((mount.start().path / closed).read_bytes() == content, closed)
            mount.end()

    def test_a_message_on_a_closed_standard_error_keeps_the_exit_status(self):
        run('sh', '-c', 'exec "$@" 2>&-', 'sh', FUSEFS, 'unmount', self.directory, status=32)

    @needs_root
    def test_it_works_on_a_machine_with_hundreds_of_mounts(self):
        crowd = self.directory / 'crowd'
        crowd.mkdir()
        script = 'for _ in $(seq 256); do mount -t tmpfs none "$1"; done; echo ready; read -r _'
        with started('unshare', '--mount', 'sh', '-c', script, 'sh', crowd, stdin=subprocess.PIPE,
                     stdout=subprocess.PIPE) as shell, shell.stdin, shell.stdout:
            self.assertEqual(shell.stdout.readline(), b'ready\n')
            mount = self.mount()
        self.assertGreater(os.minor(mount.path.stat().st_dev), 255)
        mount.end(lambda _: run_unmount(FUSEFS, 'unmount', mount.path))

    def test_a_directory_that_is_no_mountpoint_is_an_error(self):
        self.assertIn('no volume is mounted', run(FUSEFS, 'unmount', self.directory, status=32))


class Command(LossTest):
    """`fusefs unmount` of a cluster volume. The daemon is killed as soon as the command returns."""

    def setUp(self):
        super().setUp()
        self.one = self.victim()

    def write_tree(self, top):
        return fill(top, directories=2, files=10)

    def write_and_keep_open(self, top):
        expected = self.write_tree(top)
        writer = self.holder(top / 'open')
        self.assertIsNone(writer.do('os.write(fd, b"stored"); os.fsync(fd)'))
        self.assertIsNone(writer.do('os.write(fd, b", buffered")'))
        return expected | {'open': b'stored, buffered'}

    def assert_stored(self, expected):
        self.assertFalse(is_mountpoint(self.one.path))
        self.one.kill()
        self.evict(self.one, status=None)  # saves the wait for its lease
        self.assertEqual(files_of(self.sharing('two').path), expected)

    def test_it_returns_when_all_is_stored(self):
        expected = self.write_tree(self.one.path)
        self.assertEqual(run_unmount(FUSEFS, 'unmount', self.one.path), '')
        self.assert_stored(expected)

    def test_a_lazy_one_stores_open_files(self):
        expected = self.write_and_keep_open(self.one.path)
        self.assertEqual(run(FUSEFS, 'unmount', '--lazy', self.one.path), '')
        self.assert_stored(expected)

    def test_a_lazy_one_stores_changed_pages_of_mappings(self):
        self.assertIsNone(self.holder(self.one.path / 'mapped').do(
            'os.write(fd, b"old"); os.fsync(fd); import mmap; pages = mmap.mmap(fd, 0); '
            'pages[:] = b"new"'))
        self.assertEqual(run(FUSEFS, 'unmount', '--lazy', self.one.path), '')
        self.assert_stored({'mapped': b'new'})

    def lose_a_write_to_an_open_file(self, options=''):
        def write(directory):
            writer = self.holder(directory / 'open')
            self.assertIsNone(writer.do('os.fsync(fd); os.write(fd, b"x" * (2 << 20))'))

        self.one.end()
        self.one = self.victim(f'lease=2{options}')
        self.pause_after(self.one, write, lambda name: len(self.stored(f'{name}/open')) < 2 << 20)
        self.evict(self.one)
        self.one.resume()
        wait_until(lambda: self.one.rescued() + self.one.rescued('lost') > 0, 'the write is lost')

    def test_a_lazy_one_says_where_earlier_changes_are_saved(self):
        self.lose_a_write_to_an_open_file()
        self.assertIn(f'saved in {self.one.rescue_directory}',
                      run(FUSEFS, 'unmount', '--lazy', self.one.path))
        self.one.kill()

    def test_a_lazy_one_fails_if_earlier_changes_are_lost(self):
        self.lose_a_write_to_an_open_file(',rescue_size=1M')
        self.assertIn('neither stored nor saved',
                      run(FUSEFS, 'unmount', '--lazy', self.one.path, status=32))
        self.one.kill()

    def test_a_signal_reports_earlier_losses_of_open_files_too(self):
        self.lose_a_write_to_an_open_file()
        self.one.process.send_signal(signal.SIGTERM)
        self.assertEqual(self.one.process.wait(READY_SECONDS), 1)
        self.one.kill()

    @needs_root
    def test_it_stores_all_although_a_bind_mount_is_left(self):
        bound = self.directory / 'bound'
        bound.mkdir()
        run('mount', '--bind', self.one.path, bound)
        self.addCleanup(run, 'umount', '--internal-only', '--lazy', bound)
        expected = self.write_and_keep_open(bound)
        self.assertEqual(run_unmount(FUSEFS, 'unmount', self.one.path), '')
        self.assertIsNone(self.one.process.poll())
        self.assert_stored(expected)

    def test_a_busy_mount_stays_and_can_be_unmounted_later(self):
        expected = self.write_and_keep_open(self.one.path)
        self.assertIn('busy', run(FUSEFS, 'unmount', self.one.path, status=32 if IS_ROOT else 1))
        self.assertIsNone(self.holders[0].do('os.write(fd, b", later"); os.close(fd)'))
        run_unmount(FUSEFS, 'unmount', self.one.path)
        self.assert_stored(expected | {'open': b'stored, buffered, later'})

    @contextlib.contextmanager
    def waiting_for_the_node(self):
        """Yields a command that has detached the mount, and the files that it has to store."""
        expected = self.write_and_keep_open(self.one.path)
        for _ in range(ATTEMPTS):
            self.kvnode.freeze()
            if self.one.has_unflushed():
                break
            self.kvnode.thaw()
            self.assertIsNone(self.holders[0].do('os.pwrite(fd, b"stored", 0)'))
        try:
            with started(FUSEFS, 'unmount', '--lazy', self.one.path, text=True,
                         stderr=subprocess.PIPE) as command, command.stderr:
                wait_until(lambda: not is_mountpoint(self.one.path), 'the mount is detached')
                self.assertRaises(subprocess.TimeoutExpired, command.wait, 0.5)
                yield command, expected
        finally:
            self.kvnode.thaw()

    def test_it_waits_for_a_stalled_node(self):
        with self.waiting_for_the_node() as (command, expected):
            self.kvnode.thaw()
            self.assertEqual(command.wait(READY_SECONDS), 0)
        self.assert_stored(expected)

    def test_it_fails_if_the_daemon_dies_first(self):
        with self.waiting_for_the_node() as (command, _):
            self.one.kill()
            self.assertEqual(command.wait(READY_SECONDS), 32)
            self.assertIn('ended before it had stored', command.stderr.read())
        self.evict(self.one)

    def umount_with_helper(self, *options, **variables):
        helpers = self.directory / 'sbin'
        helpers.mkdir()
        for subtype in ('fusefs', 'metaring'):
            helper = helpers / f'umount.fuse.{subtype}'
            helper.write_text(f'#!/bin/bash\n: > "{self.directory}/helper ran"\n'
                              f'exec -a "$0" "{os.path.abspath(FUSEFS)}" "$@"\n')
            helper.chmod(0o755)
        with started('unshare', '--mount', 'bash', '-c', UMOUNT_WITH_HELPER, 'bash', helpers,
                     *options, self.one.path, stdin=subprocess.PIPE,
                     stdout=subprocess.PIPE, env=os.environ | variables) as shell:
            self.assertEqual(shell.stdout.readline(), b'ready\n')
            # Leaves the last copy to the namespace.
            run_unmount('umount', '--internal-only', '--no-mtab', self.one.path)
            expected = self.write_tree(pathlib.Path(f'/proc/{shell.pid}/root{self.one.path}'))
            shell.communicate(b'\n', READY_SECONDS)
            self.assertEqual(shell.returncode, 0)
        self.assertTrue((self.directory / 'helper ran').exists())
        self.assert_stored(expected)

    @needs_root
    def test_plain_umount_runs_it_as_its_helper(self):
        self.umount_with_helper()

    @needs_root
    def test_so_it_does_without_a_utab_entry_as_for_another_user_s_mount(self):
        self.umount_with_helper(HIDE_UTAB='')

    @needs_root
    def test_a_forced_one_saves_what_a_stalled_node_cannot_store(self):
        self.one.end()
        self.one = self.victim('hard,op_timeout=1')
        writer = self.holder(self.one.path / 'open')
        self.assertIsNone(writer.do('os.write(fd, b"stored"); os.fsync(fd)'))
        for _ in range(ATTEMPTS):
            self.assertIsNone(writer.do('os.pwrite(fd, b", buffered", 6)'))
            self.kvnode.freeze()
            if self.one.has_unflushed():
                break
            self.kvnode.thaw()
        said = run(FUSEFS, 'unmount', '--force', '--lazy', self.one.path)
        self.assertFalse(is_mountpoint(self.one.path))
        self.one.kill()
        (entry,) = self.one.rescue_entries()
        self.assertIn(f'saved in {self.one.rescue_directory}', said)
        self.assertIn('open: ', self.one.rescue('list', entry))

    @needs_root
    def test_umount_as_systemd_calls_it_runs_it_as_its_helper(self):
        self.umount_with_helper('--no-canonicalize')


class WritebackCommand(Command):
    mode = 'writeback'


class SignalWhileMapped(LossTest):
    def test_a_program_that_never_stops_syncing_does_not_keep_the_mount(self):
        one = self.victim(f'hard,op_timeout={2 * READY_SECONDS}')
        writer = self.holder(one.path / 'mapped')
        synced = one.path.parent / 'synced'
        synced.touch()
        self.assertIsNone(writer.do('os.ftruncate(fd, 9); import mmap; pages = mmap.mmap(fd, 0)'))
        writer.begin('for i in range(10**9): pages[:] = b"%09d" % i; pages.flush(); '
                     f'os.truncate("{synced}", i)')
        wait_until(lambda: synced.stat().st_size > 0, 'the program syncs')
        one.process.send_signal(signal.SIGTERM)
        self.assertEqual(one.process.wait(READY_SECONDS), 0)
        self.end_holders()
        one.kill()
        stored = int((self.sharing('two').path / 'mapped').read_bytes())
        self.assertGreaterEqual(stored, synced.stat().st_size)

    def ends_over_its_quota(self, options=''):
        """Returns the mount, which has got SIGTERM while 4 MiB of its pages were changed."""
        one = self.victim(f'max_bytes=1M{options}')
        self.assertIsNone(self.holder(one.path / 'mapped').do(
            'os.ftruncate(fd, 4 << 20); os.fsync(fd); import mmap; pages = mmap.mmap(fd, 0); '
            'pages[:] = b"x" * len(pages)'))
        one.process.send_signal(signal.SIGTERM)
        status = one.process.wait(READY_SECONDS)
        self.end_holders()
        one.kill()
        self.assertEqual(status, 1)
        return one

    def test_it_fails_if_pages_are_only_saved(self):
        one = self.ends_over_its_quota()
        self.assertTrue(one.rescue_entries())
        self.assertIn('see `fusefs rescue`', one.said().splitlines()[-1])

    def test_it_fails_if_pages_are_lost(self):
        one = self.ends_over_its_quota(',rescue_size=1M')
        self.assertIn('neither stored nor saved', one.said().splitlines()[-1])


class SignalDuringOutage(LossTest):
    # More than the mount buffers while it runs.
    BYTES = 40 << 20
    STEP = 4096

    def saves_mapped_pages(self, before='pass', after='None'):
        one = self.victim('hard,op_timeout=1')
        writer = self.holder(one.path / 'mapped')
        progress = one.path.parent / 'progress'
        progress.touch()
        self.assertIsNone(writer.do(
            f'os.ftruncate(fd, {self.BYTES}); os.fsync(fd); {before}; import mmap; '
            'pages = mmap.mmap(fd, 0); pages[:]'))
        self.kvnode.freeze()
        writer.begin(
            f'[(pages.write(b"x" * {self.STEP}), os.truncate("{progress}", pages.tell())) '
            f'for _ in range({self.BYTES // self.STEP})]; {after}')
        # The kernel may stop the writer early, at a limit that depends on the machine's memory.
        wait_until(lambda: progress.stat().st_size > 16 * self.STEP, 'pages are changed')
        writer.has_answered(2)
        written = progress.stat().st_size
        one.process.send_signal(signal.SIGTERM)
        self.assertNotEqual(one.process.wait(READY_SECONDS), 0)
        self.end_holders()
        one.kill()
        self.kvnode.thaw()
        self.assertNotIn('neither stored nor saved', one.said())
        self.assertLess(one.said().count('they are saved in'), 5, 'not one entry for each page')
        self.evict(one, status=None)
        two = self.sharing('two')
        self.recover(one, two.path)
        rescued = (two.path / 'mapped.rescued').read_bytes()
        self.assertEqual(rescued[:written].count(b'x'), written)

    def test_all_changed_pages_are_saved(self):
        self.saves_mapped_pages()

    def test_so_they_are_under_a_lock_and_behind_a_stuck_msync(self):
        self.saves_mapped_pages('flock(fd, LOCK_EX)', after='pages.flush()')


class WritebackSignalDuringOutage(SignalDuringOutage):
    mode = 'writeback'


if __name__ == '__main__':
    main()
