#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""-o restart, and mounting over a dead mount."""

import contextlib
import errno
import os
import pathlib
import re
import signal
import unittest

from handover_harness import HandoverTest, crash, status_of, upgrade
from harness import (FUSEFS, READY_SECONDS, Mount, Worker, is_mountpoint, main, run,
                     sync_directory, wait_until)
from lock_harness import Locker

KERNEL = tuple(map(int, re.findall(r'\d+', os.uname().release)[:2]))


class MountRestart(HandoverTest):
    def test_paths_work_again_and_old_descriptors_fail(self):
        def body(mount, top):
            for name in 'open', 'closed':
                (top / name).write_text('stored')
            user = Locker(self, top / 'open')
            self.assertIsNone(user.do(
                'os.chdir(os.path.dirname(path)); open("closed").read(); os.read(fd, 9)'))
            sync_directory(top)
            crash(mount)
            self.assertEqual(user.ask('open("closed").read(), open("open").read(), os.getcwd()'),
                             ['stored', 'stored', str(top)])
            (top / 'open').write_text('newer')
            sync_directory(top)
            for replace in (lambda _: None), upgrade, crash:
                replace(mount)
                self.assertEqual((top / 'open').read_text(), 'newer')
                for call in 'os.pread(fd, 3, 0)', 'os.write(fd, b"x")', 'os.fsync(fd)':
                    self.assertIn(user.do(call), ('ESTALE', 'EIO'), call)
            self.assertEqual(user.do('os.close(fd)'), 'ESTALE')
            user.kill()
        self.for_each_kind(body, 'restart', ['cluster', 'embedded,writeback'])

    def test_lost_changes_are_reported_and_not_shown(self):
        def body(mount, top):
            (top / 'file').write_text('old')
            (top / 'quiet').mkdir()
            sync_directory(top)
            pid = status_of(mount)['pid']
            with open(top / 'file', 'r+') as file:
                file.write('new')
            (top / 'created').write_text('lost')

            def content():
                return {path.name: path.read_text() for path in top.iterdir() if path.is_file()}
            written = content()
            crash(mount, pid)
            shown = content()
            self.assertEqual((top / 'created').exists(), 'created' in shown)
            sync_directory(top / 'quiet')
            if shown['file'] != written['file']:  # unless this test was slower than the flush
                self.assertRegex(mount.said(), rf'these inodes:.* {(top / "file").stat().st_ino}\b')
                self.assertRaises(OSError, (top / 'file').rename, top / 'published')
                self.assertRaises(OSError, sync_directory, top)
                self.assertRaises(OSError, sync_directory, mount.path)
            mount.destroy()
            mount.start()
            self.assertEqual(content(), shown)
        self.for_each_kind(body, 'restart', ['cluster,writeback', 'embedded,writeback'])

    def test_a_file_whose_replacement_was_lost_reports_that(self):
        def body(mount, top):
            files = [top / name for name in ('replaced', 'removed', 'moved')]
            for path in files:
                path.write_text('old')
            sync_directory(top)
            pid = status_of(mount)['pid']
            files[1].unlink()
            files[2].rename(top / 'backup')
            for path in top / 'new', *files[1:]:
                path.write_text('new')
            (top / 'new').rename(files[0])
            crash(mount, pid)
            for path in files:
                if path.exists() and path.read_text() != 'new':  # unless the flush was faster
                    run('sync', path, status=1)
            mount.destroy()
            mount.start()
        self.for_each_kind(body, 'restart', ['cluster,writeback', 'embedded,writeback'])

    def test_a_second_crash_hides_no_loss(self):
        def body(mount, top):
            (top / 'above/cwd').mkdir(parents=True)
            files = [top / 'above/cwd/file', top / 'first']
            for path in files:
                path.write_text('old')
            user = Locker(self, top / 'above/cwd', 'os.O_PATH')
            self.assertIsNone(user.do('os.chdir(path)'))
            sync_directory(top)
            for name in files[1], 'file':
                pid = status_of(mount)['pid']
                self.assertIsNone(user.do(f'put("{name}", "new")'))
                crash(mount, pid)
                with contextlib.suppress(OSError):
                    sync_directory(mount.path)
                sync_directory(mount.path)
            for path, reports in zip(files, (top / 'above', top / 'first')):
                if path.read_text() != 'new':  # unless this test was slower than the flush
                    self.assertRaises(AssertionError, run, 'sync', reports)
            user.kill()
            mount.destroy()
            mount.start()
        self.for_each_kind(body, 'restart', ['cluster,writeback', 'embedded,writeback'])

    def test_a_directory_whose_removal_was_lost_works_again(self):
        def body(mount, top):
            pid = status_of(mount)['pid']
            for name in 'removed', 'replaced', 'empty':
                (top / name).mkdir()
            users = [Locker(self, top / name, 'os.O_PATH') for name in ('removed', 'replaced')]
            sync_directory(top)
            (top / 'removed').rmdir()
            (top / 'empty').rename(top / 'replaced')
            crash(mount, pid)
            directories = list(top.iterdir())
            inside = [Locker(self, directory, 'os.O_PATH') for directory in directories]
            for replace in (lambda _: None), upgrade, crash:
                replace(mount)
                for directory, user in zip(directories, inside):
                    (directory / 'new').write_text('x')
                    self.assertIsNone(user.do('os.fchdir(fd); put("new", "y")'))
                    self.assertEqual(os.listdir(directory), ['new'])
            users += inside
            for user in users:
                user.kill()
            mount.destroy()  # its status reports the loss
            mount.start()
        self.for_each_kind(body, 'restart', ['cluster,writeback', 'embedded,writeback'])

    def test_the_directory_of_the_mount_command_may_be_removed(self):
        start = self.directory / f'{self.name}.start'
        start.mkdir()
        mount = self.unstarted('embedded', f'restart,log_file={start}/../{self.name}.log')
        mount.program = f'{start}/../{mount.program.name}'
        mount.start()
        start.rmdir()
        upgrade(mount)
        mount.end()

    def test_upgrades_leave_no_descriptors_in_the_supervisor(self):
        log = self.directory / f'{self.name}.log'
        mount = self.unstarted('embedded', f'restart,log_file={log}').start()
        for _ in range(3):
            upgrade(mount)
        descriptors = pathlib.Path(f'/proc/{mount.process.pid}/fd').iterdir()
        self.assertLessEqual([os.path.realpath(each) for each in descriptors].count(str(log)), 1)
        mount.end()

    def test_a_process_that_lost_its_lock_changes_nothing(self):
        def body(mount, top):
            holder, former = Locker(self, top / 'lock'), Locker(self, top / 'other')
            self.assertIsNone(holder.do('flock(fd, LOCK_EX)'))
            self.assertIsNone(former.do('flock(fd, LOCK_EX); flock(fd, LOCK_UN)'))
            self.assertIsNone(former.do('lockf(fd, LOCK_EX); open(path).close()'))
            crash(mount)
            change = 'put(path + ".data", "x")'
            heir = Locker(self, top / 'lock')
            self.assertIsNone(heir.do(f'flock(fd, LOCK_EX); {change}'))
            heir.kill()
            self.assertEqual(holder.do(change), 'EIO')
            self.assertIsNone(former.do(change))
            self.assertEqual(holder.do('os.close(fd)'), 'ESTALE')
            wait_until(lambda: holder.do(change) is None, 'the process may write again')
            holder.kill()
            former.kill()
        self.for_each_kind(body, 'restart', ['cluster', 'embedded'])

    def test_a_descriptor_from_before_the_crash_gets_no_lock(self):
        """It belongs to another inode of the kernel, so its lock would exclude nobody."""
        def body(mount, top):
            old = Locker(self, top / 'lock')
            crash(mount)
            new = Locker(self, top / 'lock')
            for call in 'flock(fd, LOCK_EX | LOCK_NB)', 'lockf(fd, LOCK_EX | LOCK_NB)':
                self.assertIsNone(new.do(call))
                self.assertEqual(old.do(call), 'ESTALE')
            old.kill()
            new.kill()
        self.for_each_kind(body, 'restart', ['cluster', 'cluster,locks=local', 'embedded'])

    def test_local_locks_exclude_wait_and_survive_an_upgrade(self):
        def body(mount, top):
            for lock in 'flock', 'lockf':
                first, second = Locker(self, top / 'lock'), Locker(self, top / 'lock')
                self.assertIsNone(first.do(f'{lock}(fd, LOCK_SH)'))
                self.assertIsNone(second.do(f'{lock}(fd, LOCK_SH); {lock}(fd, LOCK_UN)'))
                self.assertEqual(second.do(f'{lock}(fd, LOCK_EX | LOCK_NB)'), 'EAGAIN')
                second.begin(f'{lock}(fd, LOCK_EX)')
                upgrade(mount)
                self.assertIsNone(first.do('os.close(fd); fd = os.open(path, os.O_RDWR)'))
                self.assertIsNone(second.answer())
                upgrade(mount)
                self.assertEqual(first.do(f'{lock}(fd, LOCK_SH | LOCK_NB)'), 'EAGAIN')
                second.kill()
                self.assertIsNone(first.do(f'{lock}(fd, LOCK_EX)'))
                first.kill()
        self.for_each_kind(body, 'restart', ['cluster,locks=local', 'embedded,writeback'])

    def test_other_mounts_do_not_wait_for_the_lease(self):
        mount = self.mounted(options='restart,lease=600')
        holder, waiter, remote = self.locker(mount), self.locker(mount), self.locker(self.one)
        self.assertIsNone(holder.do('flock(fd, LOCK_EX); os.write(fd, b"x"); os.write(fd, b"y")'))
        waiter.begin('flock(fd, LOCK_EX)')
        self.await_waiting(1)
        upgrade(mount)
        self.assertIsNone(holder.do('os.write(fd, b"x"); os.write(fd, b"y")'))
        crash(mount)
        self.assertEqual(waiter.answer(), 'ECONNABORTED')
        self.assertIsNone(remote.do('flock(fd, LOCK_EX | LOCK_NB); put(path, "mine")'))
        mount.end(lambda _: mount.process.terminate())

    def test_a_restart_that_waits_for_the_cluster_says_so_and_can_be_stopped(self):
        mount = self.mounted(options='restart,op_timeout=600')
        for node in self.nodes:
            self.pause(node)
        os.kill(status_of(mount)['pid'], signal.SIGKILL)
        wait_until(lambda: 'programs wait' in run(FUSEFS, 'status', mount.path, status=1),
                   'status names the cause')
        mount.process.terminate()
        self.assertEqual(mount.process.wait(READY_SECONDS), 1)
        self.assertFalse(is_mountpoint(mount.path))

    def test_calls_of_a_soft_mount_time_out_while_a_restart_waits_for_the_cluster(self):
        mount = self.mounted(options='restart,op_timeout=1,lease=2')
        (mount.path / 'file').write_text('kept')
        user = Locker(self, mount.path / 'file')
        self.assertIsNone(user.do('flock(fd, LOCK_EX)'))
        pid = status_of(mount)['pid']
        with contextlib.ExitStack() as paused:
            for node in self.nodes:
                self.pause(node)
                paused.callback(node.process.send_signal, signal.SIGCONT)
            os.kill(pid, signal.SIGKILL)
            wait_until(lambda: 'programs wait' in run(FUSEFS, 'status', mount.path, status=1),
                       'the new daemon waits')
            self.assertEqual(user.do('os.stat(path + ".missing")'), 'EIO')
            self.assertEqual(user.do('os.close(fd)'), 'EIO')
            self.assertEqual(user.do('os.stat(path + ".missing")'), 'EIO')
        wait_until(lambda: 'served again' in mount.said(), 'the mount is served')
        # The daemon has learnt that the file with the lost lock is closed.
        wait_until(lambda: user.do('os.mkdir(path + ".new")') is None, 'the process may write')
        self.assertEqual((mount.path / 'file').read_text(), 'kept')

    def test_a_brief_fault_during_a_restart_does_not_end_the_mount(self):
        mount = self.unstarted('embedded', 'restart').start()
        (mount.path / 'file').write_text('kept')
        pid = status_of(mount)['pid']
        mount.data.rename(self.directory / 'away')
        os.kill(pid, signal.SIGKILL)
        wait_until(lambda: mount.said().count('programs wait') >= 5, 'the daemon retries')
        (self.directory / 'away').rename(mount.data)
        self.assertEqual((mount.path / 'file').read_text(), 'kept')
        self.assertEqual(status_of(mount)['crashes'], 1)
        mount.end()

    def test_repeated_crashes_end_the_mount_and_the_next_removes_it(self):
        mount = self.unstarted('embedded', 'restart').start()
        (mount.path / 'file').write_text('kept')
        for _ in range(4):
            crash(mount)
        os.kill(status_of(mount)['pid'], signal.SIGKILL)
        self.assertEqual(mount.process.wait(READY_SECONDS), 1)
        with self.assertRaises(OSError) as dead:
            os.statvfs(mount.path)
        self.assertEqual(dead.exception.errno, errno.ENOTCONN)
        run(FUSEFS, '-o', 'config=/missing.toml', '127.0.0.1:1/home', mount.path, status=1)
        self.assertRaises(OSError, (mount.path / 'below').touch)
        self.assertIn('removed the dead mount', mount.start_over_dead().said())
        self.assertEqual((mount.path / 'file').read_text(), 'kept')
        mount.end()

    @unittest.skipIf(os.geteuid() != 0 or KERNEL < (6, 5), 'needs root and MOVE_MOUNT_BENEATH')
    def test_the_directory_below_a_dead_mount_stays_covered_while_it_is_replaced(self):
        mount = self.unstarted('embedded', 'norestart').start()

        def write(_):
            with contextlib.suppress(OSError):
                (mount.path / 'file').touch()
        writer = Worker(self, 'writer', write)
        for _ in range(3):
            mount.process.kill()
            mount.process.wait()
            mount.start_over_dead()
        writer.join()
        mount.end()
        self.assertEqual(os.listdir(mount.path), [])

    @unittest.skipIf(os.geteuid() != 0, 'needs root')
    def test_only_one_of_two_commands_replaces_a_dead_mount(self):
        self.race_for_a_mountpoint(signal.SIGKILL)

    def test_only_one_of_two_commands_mounts_on_a_free_directory(self):
        self.race_for_a_mountpoint(signal.SIGTERM)

    def race_for_a_mountpoint(self, end_of_the_previous):
        path = self.directory / 'contested'
        mounts = [Mount(self.directory / name, path) for name in ('first', 'second')]
        for mount in mounts:
            self.addCleanup(mount.destroy)
        survivor = mounts[0].start()
        for _ in range(10):
            survivor.process.send_signal(end_of_the_previous)
            survivor.process.wait()
            for mount in mounts:
                mount.log.write_text('')
                mount._spawn()
            wait_until(lambda: all('mounted on' in mount.said() for mount in mounts), 'both tried')
            loser, survivor = sorted(mounts, key=lambda mount: 'is mounted on' in mount.said())
            self.assertIn('already mounted', loser.said())
            self.assertNotEqual(loser.process.wait(READY_SECONDS), 0)


if __name__ == '__main__':
    main()
