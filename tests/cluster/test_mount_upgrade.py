#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""fusefs upgrade, status and trace."""

import contextlib
import json
import mmap
import os
import pathlib
import shutil
import signal
import sqlite3
import subprocess
import sys
import unittest

from handover_harness import HandoverTest, status_of, upgrade
from harness import FUSEFS, IS_ROOT, Worker, main, run, started, wait_until
from lock_harness import Locker

# Says that it is prepared, and takes the state.
FAILS_LATE = f'''#!{sys.executable}
import os, socket, struct, time
channel = socket.socket(fileno=3)
socket.recv_fds(channel, 16, 9)
socket.send_fds(channel, [struct.pack('QQ', 5, 0)], [os.memfd_create('')])
socket.recv_fds(channel, 16, 9)
'''


def refusal(*words, **options):
    done = subprocess.run(words, capture_output=True, text=True, check=False, **options)
    assert done.returncode == 1, done
    return done.stderr


def install(mount, script):
    mount.program.unlink()
    mount.program.write_text(script)
    mount.program.chmod(0o755)


class MountUpgrade(HandoverTest):
    @contextlib.contextmanager
    def in_use(self, top):
        """Everything that a program can hold must work afterwards."""
        user, waiter = Locker(self, top / 'file'), Locker(self, top / 'file')
        self.assertIsNone(user.do(
            'import mmap; os.chdir(os.path.dirname(path)); os.write(fd, b"a" * 9000); '
            'flock(fd, LOCK_EX); pages = mmap.mmap(fd, 0); pages[:3] = b"map"; '
            'gone = os.open("gone", os.O_RDWR | os.O_CREAT); os.unlink("gone"); '
            'os.write(gone, b"g" * 70000); new = os.open(".", os.O_RDWR | os.O_TMPFILE); '
            'os.write(new, b"new"); os.mkdir("dir"); dir = os.open("dir", 0); os.rmdir("dir"); '
            'log = os.open("log", os.O_WRONLY | os.O_APPEND | os.O_CREAT); os.write(log, b"1")'))
        waiter.begin('flock(fd, LOCK_EX)')
        yield
        self.assertFalse(waiter.has_answered())
        self.assertEqual(user.do(
            'os.posix_fadvise(gone, 0, 0, os.POSIX_FADV_DONTNEED); os.write(gone, b"!"); '
            'os.fsync(gone); pages[3:6] = b"ped"; pages.flush(); os.write(log, b"2"); '
            'os.link(f"/proc/self/fd/{new}", "new", src_dir_fd=dir); flock(fd, LOCK_UN); '
            'result = os.pread(gone, 9, 69998).decode(), os.fstat(dir).st_nlink, os.getcwd()'),
            ['gg!', 0, str(top)])
        self.assertIsNone(waiter.answer())
        self.assertEqual(user.do('flock(fd, LOCK_EX | LOCK_NB)'), 'EAGAIN')
        user.kill()
        waiter.kill()
        self.assertEqual({path.name: path.read_bytes()[:7] for path in top.iterdir()},
                         {'file': b'mappeda', 'log': b'12', 'new': b'new'})

    def test_what_programs_hold_survives(self):
        def body(mount, top):
            with self.in_use(top):
                upgrade(mount)
                upgrade(mount)
        self.for_each_kind(body)

    def test_no_call_fails_under_load(self):
        def body(mount, top):
            other = self.one.path / top.name if 'cluster' in top.name else top

            def files(number):
                data = str(number).encode() * 3000
                (top / 'new').write_bytes(data)
                (top / 'new').rename(top / 'file')
                self.assertEqual((other / 'file').read_bytes(), data)

            def count(root, statement='update t set n = n + 1'):
                with contextlib.closing(sqlite3.connect(root / 'db', 60, 0, None)) as base:
                    return base.execute(statement).fetchall()
            count(top, 'create table t as select 0 as n')
            workers = [Worker(self, 'files', files), Worker(self, 'here', lambda _: count(top)),
                       Worker(self, 'there', lambda _: count(other))]
            for _ in range(3):
                upgrade(mount)
                workers[0].goes_on()
            for worker in workers:
                worker.join()
            self.assertEqual(count(top, 'select n from t'), [(workers[1].done + workers[2].done,)])
        self.for_each_kind(body, 'restart', ['cluster', 'cluster,writeback', 'embedded'])

    def test_other_mounts_see_the_same_locks_and_queue(self):
        mount = self.mounted(options='lease=3')
        holder, first, signalled = (self.locker(mount) for _ in range(3))
        second = self.locker(self.one)
        self.assertIsNone(holder.do('lock(fd, F_WRLCK, 5, 5)'))
        for count, waiter in enumerate([first, second, signalled], 1):
            waiter.begin('lock(fd, F_WRLCK, command=F_SETLKW)')
            self.await_waiting(count)
        before = self.locks()
        upgrade(mount)
        self.assertFalse(second.has_answered(4))
        self.assertEqual(self.locks(), before)
        signalled.process.send_signal(signal.SIGUSR1)
        self.assertEqual(signalled.answer(), 'EINTR')
        holder.kill()
        self.assertIsNone(first.answer())
        first.kill()
        self.assertIsNone(second.answer())

    def test_caches_stay_coherent_and_the_source_stays_the_same(self):
        there = self.one.path / self.name
        there.mkdir()
        for name in 'mapped', 'closed', 'removed':
            (there / name).write_text('old')
        mount = self.mounted(volume=f'vol/{self.name}', options='attr_timeout=3,entry_timeout=3')
        with (open(mount.path / 'mapped') as file,
              mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as pages):
            there = there.rename(there.with_suffix('.moved'))
            self.assertEqual({pages[:], *(p.read_bytes() for p in mount.path.iterdir())}, {b'old'})
            upgrade(mount)
            (there / 'removed').unlink()
            self.assertFalse((mount.path / 'removed').exists())
            for name in 'closed', 'mapped':
                with open(there / name, 'r+') as changed:
                    changed.write('new')
            self.assertEqual((mount.path / 'closed').read_text(), 'new')
            wait_until(lambda: pages[:] == b'new', 'the mapping shows the change')
        mount.end(lambda _: mount.process.terminate())

    def test_the_old_daemon_goes_on_if_the_new_program_fails(self):
        def body(mount, top):
            scripts = {'#!/bin/sh\nexit 3': 'exited with status 3', '': 'format error',
                       '#!/bin/sh\nexec sleep 60': 'timed out', FAILS_LATE: 'exited with status 0'}
            if 'cluster' in top.name:
                scripts[FAILS_LATE + 'time.sleep(60)'] = 'did not take over in time'
            with self.in_use(top):
                for script, reason in scripts.items():
                    install(mount, script)
                    timeout = '1' if reason == 'timed out' else '30'
                    self.assertIn(reason,
                                  refusal(FUSEFS, 'upgrade', '--timeout', timeout, mount.path))
                self.assertEqual(status_of(mount)['pid'], mount.process.pid)
                shutil.copy(FUSEFS, mount.program)
                upgrade(mount)
            if IS_ROOT:
                wait_until(lambda: mount.program.samefile(f'/proc/{mount.process.pid}/exe'),
                           'the first process runs the new program')
        self.for_each_kind(body, 'lease=6', ['cluster,writeback', 'embedded'])

    def test_it_fails_while_changes_cannot_be_stored(self):
        mount = self.unstarted('embedded', 'max_bytes=100K').start()
        (mount.path / 'ballast').write_bytes(bytes(90_000))
        writer = self.locker(mount)
        self.assertIsNone(writer.do('os.write(fd, b"x" * 50000)'))
        self.assertGreaterEqual(status_of(mount)['buffered_bytes'], 50_000)
        self.assertIn('cannot store', refusal(FUSEFS, 'upgrade', mount.path))
        (mount.path / 'ballast').unlink()
        upgrade(mount)
        self.assertIsNone(writer.do('os.close(fd)'))
        mount.data.rename(self.directory / 'moved')
        self.assertIn('cannot take over', refusal(FUSEFS, 'upgrade', mount.path))
        (self.directory / 'moved').rename(mount.data)
        self.assertEqual((mount.remount().path / self.name).read_bytes(), b'x' * 50_000)

    def test_the_command_says_what_became_of_the_daemons(self):
        mount = self.unstarted('embedded', 'restart').start()
        daemon = status_of(mount)['pid']
        os.kill(daemon, signal.SIGSTOP)
        self.assertIn('does not answer',
                      refusal(FUSEFS, 'upgrade', '--timeout', '1', mount.path, timeout=50))
        os.kill(daemon, signal.SIGCONT)
        exits_early = FAILS_LATE.replace(
            'socket.send_fds', 'channel.shutdown(socket.SHUT_RD); socket.send_fds')
        for script, outcome in ((exits_early, 'goes on: the new program .* exited with status 0'),
                                ('#!/bin/sh\nkill -9 $PPID', 'restarted as after a crash'),
                                ('#!/bin/sh\nkill $PPID; exec sleep 60', 'abandoned, because')):
            install(mount, script)
            self.assertRegex(refusal(FUSEFS, 'upgrade', mount.path), outcome)
        mount.end(lambda _: None)

    @unittest.skipUnless(IS_ROOT, 'needs another user')
    def test_other_users_may_not_ask(self):
        self.directory.chmod(0o711)
        with open(FUSEFS, 'rb') as program:
            for command in 'upgrade', 'status', 'trace':
                self.assertIn('only root', refusal(f'/proc/self/fd/{program.fileno()}', command,
                                                   self.one.path, user=65534,
                                                   pass_fds=[program.fileno()]))
        ask = ('import socket; s = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET); '
               f's.connect("\\0metaring-admin/{self.one.path.stat().st_dev}"); '
               's.send(b"S"); assert s.recv(9)')
        self.assertRegex(refusal(sys.executable, '-c', ask, user=65534), 'Reset|Pipe|Assertion')

    def test_trace(self):
        mount = self.unstarted('embedded').start()
        pipes = {'stdout': subprocess.PIPE, 'stderr': subprocess.PIPE, 'text': True}
        with (started(FUSEFS, 'trace', '-o', 'json', mount.path, **pipes) as objects,
              started(FUSEFS, 'trace', mount.path, **pipes) as table):
            for trace in objects, table:
                self.assertIn('tracing', trace.stderr.readline())
            run('mkdir', '-p', mount.path / 'a/b\n\x1b')
            self.assertRaises(OSError, (mount.path / 'a').rmdir)
            self.assertIn('ENOENT', next(line for line in table.stdout if 'LOOKUP' in line
                                         and line.endswith(' /a\n')))
            row = next(line for line in table.stdout if 'MKDIR' in line and '/b' in line)
            self.assertRegex(row, r' mkdir +\S+ +MKDIR +OK +[\d.]+ ms  /a/b\\x0a\\x1b\n')
            line = json.loads(next(line for line in objects.stdout if 'RMDIR' in line))
            self.assertEqual([line[key] for key in ('pid', 'uid', 'path', 'result', 'process')],
                             [os.getpid(), os.geteuid(), '/a', 'ENOTEMPTY',
                              pathlib.Path('/proc/self/comm').read_text().strip()])
            for _ in range(6000):  # nobody reads
                os.statvfs(mount.path)
            self.assertTrue(any('dropped' in line for line in table.stdout))
            mount.end()
            table.communicate()
            self.assertEqual(table.returncode, 0)


if __name__ == '__main__':
    main()
