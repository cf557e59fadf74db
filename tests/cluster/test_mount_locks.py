# SPDX-License-Identifier: Apache-2.0
"""flock, fcntl and OFD locks between the mounts of a volume, also when mounts and nodes fail."""

import errno
import fcntl
import os
import signal
import sqlite3
import subprocess
import sys
import unittest
from concurrent.futures import ThreadPoolExecutor

from harness import (MOUNT_OPTIONS, READY_SECONDS, Worker, main, needs, run, sync_directory,
                     wait_until)
from lifecycle_harness import LifecycleTest
from lock_harness import Locker, LockTest
from mount_harness import ClusterMount
from rounds import SOAK_SECONDS, rounds
from runbooks import kvctl_commands

TRY = 'flock(fd, LOCK_EX | LOCK_NB)'
TAKE = 'flock(fd, LOCK_EX)'
GIT = ['git', '-c', 'user.name=n', '-c', 'user.email=e@x']

# Adds one to the number in a file, under a lock and without fsync, through one descriptor.
COUNT = '''
import fcntl, os, sys
fd = os.open(sys.argv[1], os.O_RDWR)
lock = getattr(fcntl, sys.argv[2])
for _ in range(10):
    lock(fd, fcntl.LOCK_EX)
    os.pwrite(fd, b'%d' % (int(os.pread(fd, 20, 0)) + 1), 0)
    lock(fd, fcntl.LOCK_UN)
'''


class Locks(LockTest):
    def test_flock_excludes_until_the_last_close(self):
        first, second = self.locker(self.one), self.locker(self.two)
        self.assertIsNone(first.do('flock(fd, LOCK_SH)'))
        self.assertIsNone(second.do('flock(fd, LOCK_SH | LOCK_NB)'))
        # A refused conversion gives up the shared lock, as in the kernel.
        self.assertEqual(second.do(TRY), 'EAGAIN')
        self.assertIsNone(first.do(TRY))
        self.assertIsNone(first.do('copy = os.dup(fd); os.close(fd)'))
        self.assertEqual(second.do('flock(fd, LOCK_SH | LOCK_NB)'), 'EAGAIN')
        self.assertIsNone(second.do('lock(fd, F_WRLCK)'))
        self.assertIsNone(first.do('os.close(copy)'))
        self.assertIsNone(second.do(TAKE))

    def test_ranges_split_and_end_with_any_close(self):
        first, second = self.locker(self.one), self.locker(self.two)
        self.assertIsNone(first.do('lock(fd, F_WRLCK, 10, 0); lock(fd, F_UNLCK, 20, 5)'))
        self.assertIsNone(first.do('lock(fd, F_RDLCK, 10, 5)'))
        self.assertEqual(second.ask('holder(fd, F_RDLCK, 0, 22)'), [fcntl.F_WRLCK, 15, 5, 0])
        self.assertEqual(second.ask('holder(fd, F_WRLCK, 2**40, 1)'), [fcntl.F_WRLCK, 25, 0, 0])
        self.assertIsNone(second.ask('holder(fd, F_RDLCK, 0, 15)'))
        self.assertIsNone(second.do('lock(fd, F_WRLCK, 20, 5)'))
        self.assertEqual(second.do('lock(fd, F_WRLCK, 14, 1)'), 'EAGAIN')
        self.assertEqual([(lock['pid'], lock['mode'], lock['start'], lock['end'])
                          for lock in self.locks() if lock['mountpoint'] == str(self.one.path)],
                         [(first.pid, 'shared', 10, 14), (first.pid, 'exclusive', 15, 19),
                          (first.pid, 'exclusive', 25, None)])
        self.assertRegex(self.kvctl('volume', 'locks', 'vol'),
                         rf'held +fcntl exclusive 25-EOF +\d+ +{first.pid} .*/one +/{self.name}\n')
        self.assertIsNone(first.do('os.close(os.open(path, os.O_RDONLY))'))
        self.assertIsNone(second.do('lock(fd, F_WRLCK)'))

    def test_an_ofd_lock_follows_its_file_and_description(self):
        first, second = self.locker(self.one), self.locker(self.two)
        self.assertIsNone(first.do('lock(fd, F_WRLCK, command=F_OFD_SETLK)'))
        self.assertIsNone(first.do('os.close(os.open(path, os.O_RDONLY))'))
        self.assertIsNone(first.do('os.rename(path, path + ".moved")'))
        self.assertEqual(second.do('lock(fd, F_RDLCK, command=F_OFD_SETLK)'), 'EAGAIN')
        self.assertIsNone(first.do('os.close(fd)'))
        self.assertIsNone(second.do('lock(fd, F_RDLCK, command=F_OFD_SETLKW)'))

    def test_the_next_holder_reads_what_the_last_one_wrote(self):
        for kind in ('flock', 'lockf'):
            name = f'{self.name}.{kind}'
            (self.one.path / name).write_text('0')
            count = [sys.executable, '-S', '-c', COUNT]
            counters = [subprocess.Popen([*count, mount.path / name, kind])
                        for mount in (self.one, self.two, self.one, self.two)]
            for counter in counters:
                self.addCleanup(counter.kill)
            self.assertEqual([counter.wait(READY_SECONDS) for counter in counters], [0] * 4)
            self.assertEqual((self.two.path / name).read_text(), '40')

    def test_waiters_hold_no_thread_and_are_served_in_order(self):
        narrow = self.mounted(options='threads=1')
        holder = self.locker(self.one)
        self.assertIsNone(holder.do(TAKE))
        waiters = [self.locker(mount) for mount in (narrow, self.two, narrow)]
        for count, waiter in enumerate(waiters, 1):
            waiter.begin(TAKE)
            self.await_waiting(count)
        self.assertIn(self.name, os.listdir(narrow.path))
        self.assertIsNone(holder.do('flock(fd, LOCK_UN)'))
        self.assertEqual(holder.do(TRY), 'EAGAIN')
        for waiter in waiters:
            self.assertIsNone(waiter.answer())
            waiter.kill()
        narrow.end()

    def test_signals_interrupt_a_waiter_or_restart_it(self):
        holder = self.locker(self.one)
        self.assertIsNone(holder.do('lock(fd, F_WRLCK)'))
        caught, killed, restarted = (self.locker(self.two) for _ in range(3))
        for waiter in (caught, killed, restarted):
            waiter.begin('lock(fd, F_WRLCK, command=F_SETLKW)')
        self.await_waiting(3)
        restarted.process.send_signal(signal.SIGUSR2)
        caught.process.send_signal(signal.SIGUSR1)
        self.assertEqual(caught.answer(), 'EINTR')
        killed.kill()
        self.await_waiting(1)
        holder.kill()
        self.assertIsNone(restarted.answer())

    def test_a_wait_outlasts_op_timeout_but_not_the_mount(self):
        brief = self.mounted(options='op_timeout=4')
        holder, waiter = self.locker(self.one), self.locker(brief)
        self.assertIsNone(holder.do(TAKE))
        waiter.begin(TAKE)
        self.assertFalse(waiter.has_answered(4.5))
        self.assertIsNone(holder.do('flock(fd, LOCK_UN)'))
        self.assertIsNone(waiter.answer())
        self.assertIsNone(holder.do('lock(fd, F_WRLCK)'))
        waiter.begin('lock(fd, F_WRLCK, command=F_SETLKW)')
        self.await_waiting(1)
        brief.end(lambda mount: mount.process.terminate())
        self.assertEqual(waiter.answer(), 'EIO')
        self.assertEqual([lock['pid'] for lock in self.locks()], [holder.pid])

    def test_two_upgrades_are_a_deadlock(self):
        first, second = self.locker(self.one), self.locker(self.two)
        for locker in (first, second):
            self.assertIsNone(locker.do('lock(fd, F_RDLCK)'))
        first.begin('lock(fd, F_WRLCK, command=F_SETLKW)')
        self.await_waiting(1)
        self.assertEqual(second.do('lock(fd, F_WRLCK, command=F_SETLKW)'), 'EDEADLK')
        second.kill()
        self.assertIsNone(first.answer())

    def test_read_only_mounts_lock_as_far_as_their_grant_allows(self):
        writer = self.locker(self.one)
        self.kvctl('grant', 'set', 'guest', 'vol', 'read')
        mounts = [self.mounted(name, client=name, options='ro') for name in ('root', 'guest')]
        reader, guest = (self.locker(mount, 'os.O_RDONLY') for mount in mounts)
        self.assertIsNone(reader.do('lock(fd, F_RDLCK)'))
        self.assertEqual(writer.do('lock(fd, F_WRLCK)'), 'EAGAIN')
        self.assertIsNone(reader.do('lock(fd, F_UNLCK)'))
        self.assertIsNone(writer.do('lock(fd, F_WRLCK, 0, 1)'))
        self.assertEqual(guest.do('lock(fd, F_RDLCK)'), 'EAGAIN')
        self.assertIsNone(guest.do('lock(fd, F_RDLCK, 1, 1)'))
        self.assertEqual(guest.do(TRY), 'ENOLCK')
        self.assertIn('no write grant', mounts[1].said())
        for locker, mount in zip((reader, guest), mounts):
            locker.kill()
            mount.end()
        self.assertNotIn(self.name, self.kvctl('volume', 'show', 'vol'))

    def test_a_repair_keeps_locks_and_a_copy_has_none(self):
        self.assertIsNone(self.locker(self.one).do(TAKE))
        self.one.check('--repair')
        self.assertEqual(self.locker(self.two).do(TRY), 'EAGAIN')
        self.kvctl('volume', 'copy', 'vol', 'copy')
        self.kvctl('backup', '--volume', 'vol', self.directory / 'backup')
        self.kvctl('restore', self.directory / 'backup', '--volume', 'restored')
        self.assertEqual([len(self.locks(name)) for name in ('vol', 'copy', 'restored')], [1, 0, 0])
        copy = self.mounted(volume='copy')
        locker = self.locker(copy)
        self.assertIsNone(locker.do(TRY))
        locker.kill()
        copy.end()

    # --- mounts that fail ---

    def test_a_killed_mount_keeps_its_locks_for_one_lease(self):
        doomed = self.mounted(options='lease=3')
        holder, waiter = self.locker(doomed), self.locker(self.two)
        self.assertIsNone(holder.do(TAKE))
        doomed.kill()
        self.assertIsNone(waiter.do(TAKE))

    def hold_with_unflushed_writes(self, mount):
        """A process that has written to its locked file `fd` and to another file, `data`."""
        for name in (self.name, self.name + '.data'):
            (mount.path / name).write_text('old')
        holder = self.locker(mount)
        self.assertIsNone(holder.do(f'{TAKE}; data = os.open(path + ".data", os.O_RDWR)'))
        self.assertIsNone(holder.do('os.pwrite(fd, b"LATE", 0); os.pwrite(data, b"LATE", 0)'))
        return holder

    def assert_fenced(self, mount, holder, successor):
        """`successor` has the lock of `holder`, whose mount is paused."""
        unstored = [name for name in (self.name, self.name + '.data')
                    if (self.one.path / name).read_text() != 'LATE']
        self.assertIsNone(successor.do('put(path + ".data", "new"); put(path, "new")'))
        self.resume(mount)
        self.assertEqual(holder.do('os.pwrite(fd, b"LATE", 0); os.fsync(fd)'), 'EIO')
        for statement in ('os.pwrite(fd, b"LATE", 0)', 'os.ftruncate(fd, 0)', TRY,
                          'os.pwrite(data, b"LATE", 0)', 'os.unlink(path + ".data")'):
            self.assertEqual(holder.do(statement), 'EIO', statement)
        self.assertNotEqual(holder.ask('os.system("rm 2>/dev/null " + path + ".data")'), 0)
        wait_until(lambda: holder.do('os.pread(fd, 1, 0)') == 'EIO', 'its reads fail')
        # Other programs go on, and the file is usable again once it is closed.
        (mount.path / f'{self.name}.other').write_text('unrelated')
        holder.kill()
        successor.kill()
        again = self.locker(mount)
        self.assertIsNone(again.do(TAKE))
        again.kill()
        for name in unstored:
            wait_until(lambda name=name: any(f'{name}: bytes' in mount.rescue('list', entry)
                                             for entry in mount.rescue_entries()),
                       f'the write to {name} is rescued')
        # A write just after the pause can be lost too. The root reports that, or else the unmount.
        if 'writeback' in MOUNT_OPTIONS and mount.rescue_entries():
            self.assertRaisesRegex(OSError, os.strerror(errno.EIO), sync_directory, mount.path)
        mount.end()
        for name in (self.name, self.name + '.data'):
            self.assertEqual((self.one.path / name).read_text(), 'new')

    def test_a_paused_mount_is_fenced(self):
        paused = self.mounted(options='lease=4')
        successor = self.locker(self.two)
        holder = self.hold_with_unflushed_writes(paused)
        self.pause(paused)
        self.assertIsNone(successor.do(TAKE))
        self.assert_fenced(paused, holder, successor)

    def test_the_runbook_evicts_a_stuck_mount(self):
        stuck = self.mounted(options='lease=3600')
        successor = self.locker(self.two)
        holder = self.hold_with_unflushed_writes(stuck)
        self.pause(stuck)
        successor.begin(TAKE)
        self.await_waiting(1)
        held = self.locks()[0]
        self.assertIn('has no mount', self.kvctl('volume', 'evict', 'vol', 'a:/b', status=1))
        names = {'home': 'vol', 'node-c:/shared': f'{held["host"]}:{held["mountpoint"]}'}
        said = [self.kvctl(*(names.get(word, word) for word in command))
                for command in kvctl_commands('A stuck mount blocks other mounts')]
        self.assertIn(f'(session {held["session"]}); locks released: 1', said[-1])
        self.assertIsNone(successor.answer())
        self.assert_fenced(stuck, holder, successor)

    # --- nodes that fail ---

    def kill_nodes_in_turn(self, writers, pushers):
        nodes = self.cluster.leaders()
        for number in rounds(len(nodes) if SOAK_SECONDS else 1):
            node = nodes[number % len(nodes)]
            node.kill()
            try:
                writers.goes_on()
                # A round of pushes is long. The first one spans the kill.
                if SOAK_SECONDS:
                    pushers.goes_on()
            finally:
                node.start()
            self.cluster.await_whole()
        writers.join()
        pushers.join()
        self.assertGreater(pushers.done, 0)

    def race(self, task):
        """Runs it on both mounts at once, in rounds: SQLite and git poll, and could starve."""
        def one_round(number):
            with ThreadPoolExecutor() as pool:
                list(pool.map(task, (self.one, self.two), (number, number)))
        return Worker(self, task.__name__, one_round)

    def insert_row(self, mount, number):
        database = sqlite3.connect(mount.path / 'app.db', timeout=READY_SECONDS,
                                   isolation_level=None)
        try:
            database.execute('begin immediate')
            database.execute('insert into log values(?, ?, randomblob(1500))',
                             (mount.path.name, number))
            database.execute('update total set count = count + 1')
            database.execute('commit')
        finally:
            database.close()

    def push_commit(self, mount, number):
        git = [*GIT, '-C', self.directory / f'clone-{mount.path.name}']
        origin = mount.path / 'origin.git'
        name = f'{mount.path.name}-{number}'
        (git[-1] / name).write_text(name)
        run(*git, 'add', '.')
        run(*git, 'commit', '-q', '-m', name)

        def is_pushed():
            run(*git, 'pull', '-q', '--rebase', origin, 'main')
            said = run(*git, 'push', '-q', origin, 'HEAD:main', status=None)
            self.assertRegex(said, '^$|fetch first|non-fast-forward|cannot lock ref')
            return not said
        wait_until(is_pushed, f'{name} is pushed')

    def make_repositories(self):
        origin = self.one.path / 'origin.git'
        run('git', 'init', '-q', '--bare', '--template=', '-b', 'main', origin)
        for name in ('one', 'two'):
            run('git', 'init', '-q', '-b', 'main', self.directory / f'clone-{name}')
        git = [*GIT, '-C', self.directory / 'clone-one']
        run(*git, 'commit', '-q', '--allow-empty', '-m', 'first')
        run(*git, 'push', '-q', origin, 'main')
        run('git', '-C', self.directory / 'clone-two', 'pull', '-q', origin, 'main')

    @needs('git')
    def test_sqlite_git_and_locks_outlive_node_kills(self):
        holder, waiter = self.locker(self.one), self.locker(self.two)
        self.assertIsNone(holder.do(TAKE))
        waiter.begin(TAKE)
        run(sys.executable, '-c', 'import sqlite3, sys; sqlite3.connect(sys.argv[1]).executescript('
            '"create table log(writer, number, padding); create table total(count);'
            'insert into total values(0); vacuum")', self.one.path / 'app.db')
        self.make_repositories()
        mounts = (self.one, self.two)
        writers, pushers = self.race(self.insert_row), self.race(self.push_commit)
        self.kill_nodes_in_turn(writers, pushers)

        self.assertFalse(waiter.has_answered())
        self.assertIsNone(holder.do('os.pwrite(fd, b"kept", 0); flock(fd, LOCK_UN)'))
        self.assertIsNone(waiter.answer())
        self.assertEqual(waiter.ask('os.pread(fd, 9, 0).decode()'), 'kept')
        rows = [(name, number) for name in ('one', 'two') for number in range(writers.done)]
        commits = [f'{name}-{number}' for name in ('one', 'two') for number in range(pushers.done)]
        for mount in mounts:
            database = sqlite3.connect(mount.path / 'app.db')
            self.addCleanup(database.close)
            self.assertEqual(database.execute('pragma integrity_check').fetchall(), [('ok',)])
            self.assertCountEqual(database.execute('select writer, number from log'), rows)
            self.assertEqual(database.execute('select count from total').fetchall(), [(len(rows),)])
            git = ['git', '-C', mount.path / 'origin.git']
            run(*git, 'fsck', '--strict', '--no-dangling')
            self.assertCountEqual(run(*git, 'log', '--format=%s').split(), ['first', *commits])


@unittest.skipUnless(SOAK_SECONDS, 'only in the soak test')
class SlotMoves(LifecycleTest):
    def test_a_lock_stays_while_every_slot_moves_to_another_node(self):
        self.start_cluster(1)
        lockers = []
        for name in ('one', 'two'):
            mount = ClusterMount(self.node(1), self.directory / name)
            self.addCleanup(mount.destroy)
            lockers.append(Locker(self, mount.start().path / 'file'))
        holder, waiter = lockers
        self.assertIsNone(holder.do(TAKE))
        waiter.begin(TAKE)
        self.kvctl('cluster', 'replace', 1, self.start_new_node().node_address, '--yes', '--wait')
        self.node(1).kill()
        self.assertIsNone(holder.do('os.pwrite(fd, b"kept", 0); os.fsync(fd)'))
        self.assertFalse(waiter.has_answered())
        self.assertIsNone(holder.do('flock(fd, LOCK_UN)'))
        self.assertIsNone(waiter.answer())
        self.assertEqual(waiter.ask('os.pread(fd, 9, 0).decode()'), 'kept')


if __name__ == '__main__':
    main()
