# SPDX-License-Identifier: Apache-2.0
"""Writes that an outage delays: acknowledged ones are kept, but none replaces a newer change.

No test starts a process while it has files open on a paused mount. The process would close them.
"""

import contextlib
import os
import subprocess
import sys
import time

from cluster_harness import Cluster
from harness import ClusterTest, main, started, sync_directory, wait_until
from lock_harness import Locker
from loss_harness import ATTEMPTS, LossTest, assert_no_loss
from mount_harness import patiently
from sharing_harness import SharingMount
from test_mount_coherence import APPEND, SHORT_LEASE, Sharing, opened, read_at_start
from test_writeback import files_of, fill

WRITER = """
import os, sys
file = os.open(sys.argv[1], os.O_WRONLY | os.O_CREAT)
os.write(file, b'stored')
os.fsync(file)
os.write(file, b', buffered')
print('buffered')
input()
os.fsync(file)
"""


class Outage(Sharing):
    def setUp(self):
        super().setUp()
        self.files = []

    def tearDown(self):
        for mount in self.mounts:
            mount.resume()
        for file in self.files:
            with contextlib.suppress(OSError):
                file.close()
        super().tearDown()

    def open(self, path, flags):
        self.files.append(patiently(opened, path, flags))
        return self.files[-1]

    def test_a_write_that_timed_out_is_not_stored_later(self):
        one, two = self.sharing('one', 'op_timeout=1,' + SHORT_LEASE), self.sharing('two')
        kinds = {'plain': os.O_WRONLY, 'synced': os.O_WRONLY | os.O_SYNC, 'appended': APPEND}
        for name in kinds:
            (two.path / name).write_bytes(b'before')
        # The first write to an existing file is written through.
        files = [self.open(one.path / name, flags) for name, flags in kinds.items()]
        self.kvnode.freeze()
        for file in files:
            self.assertRaises(OSError, file.write, b'failed')
        one.pause()
        self.kvnode.thaw()
        for name in kinds:
            with opened(two.path / name, os.O_WRONLY | os.O_TRUNC) as file:
                file.write(b'theirs')
        written = [os.stat(two.path / name).st_mtime_ns for name in kinds]
        one.resume()
        for file in files:
            patiently(os.fsync, file.fileno())
        self.assertEqual([(two.path / name).read_bytes() for name in kinds], [b'theirs'] * 3)
        self.assertEqual([os.stat(two.path / name).st_mtime_ns for name in kinds], written)

    def test_reads_after_a_write_that_timed_out_return_what_is_stored(self):
        for name, options in (('leased', SHORT_LEASE), ('plain', 'delegation=off')):
            with self.subTest(name):
                path = self.sharing(name, f'op_timeout=1,{options}').path / name
                patiently(path.write_bytes, b'a' * 10_000)
                file = self.open(path, os.O_RDWR)
                self.assertEqual(patiently(read_at_start, file), b'a' * 10_000)
                self.kvnode.freeze()
                self.assertRaises(OSError, file.write, b'X' * 9000)
                self.kvnode.kill()  # so that the write is never stored
                self.kvnode.start()
                self.assertEqual(patiently(read_at_start, file), b'a' * 10_000)
                self.assertEqual(self.stored(name), b'a' * 10_000)

    def lose_leases(self, mount, names):
        """Pauses the mount until its buffered writes have lost their leases. On a busy machine
        they may be flushed before the pause."""
        for attempt in range(10):
            files = {}
            for name in names:
                flags = APPEND if name == 'appended' else os.O_WRONLY
                files[name] = self.open(mount.path / f'{name}-{attempt}', flags | os.O_CREAT)
                files[name].name = f'{name}-{attempt}'
                files[name].write(b'stored')
                os.fsync(files[name].fileno())
            for file in files.values():
                file.write(b', buffered')
            mount.pause()
            if all(self.stored(file.name) == b'stored' for file in files.values()):
                return files
            mount.resume()
        raise AssertionError('the mount never buffered its writes')

    def test_late_writes_are_stored_beside_another_mount(self):
        one = self.sharing('one', SHORT_LEASE)
        # Paused, so that it does not end the session of the first.
        self.sharing('two', 'delegation=off,lease=300').pause()
        files = self.lose_leases(one, ('written', 'appended'))
        one.resume()
        for file in files.values():
            file.close()
            self.assertEqual(self.stored(file.name), b'stored, buffered')
        self.assertEqual(one.metric('metaring_mount_late_flushes_total'), len(files))
        assert_no_loss(self, one)

    def test_buffered_writes_outlast_a_node_that_is_down_for_longer_than_the_lease(self):
        one, _ = self.sharing('one', 'lease=8'), self.sharing('two')
        with started(sys.executable, '-uc', WRITER, one.path / 'file',
                     stdin=subprocess.PIPE, stdout=subprocess.PIPE) as writer:
            self.assertEqual(writer.stdout.readline(), b'buffered\n')
            self.kvnode.kill()
            deadline = time.monotonic() + 9
            wait_until(lambda: time.monotonic() > deadline, 'the lease has run out')
            self.kvnode.start()
            writer.communicate(b'\n')
            self.assertEqual(writer.returncode, 0)
        self.assertEqual(self.stored('file'), b'stored, buffered')


def open_log(test, path):
    """A process whose log has one line that is stored."""
    logger = Locker(test, path, 'os.O_WRONLY | os.O_CREAT | os.O_APPEND')
    test.assertIsNone(logger.do('os.write(fd, b"stored,"); os.fsync(fd)'))
    return logger


class Paused(LossTest):
    def change(self, directory):
        for name in ('edited', 'replaced', 'removed'):
            (directory / name).write_bytes(b'before')
        editor, logger = self.holder(directory / 'edited'), open_log(self, directory / 'log')
        self.holders.append(logger)
        self.assertIsNone(editor.do('os.pwrite(fd, b"B", 0); os.fsync(fd)'))
        self.assertIsNone(editor.do('os.pwrite(fd, b"E", 1)'))
        self.assertIsNone(logger.do('os.write(fd, b"buffered,")'))
        expected = {f'new{number}': b'%d' % number * 3000 * number for number in range(10)}
        for name, content in expected.items():
            (directory / name).write_bytes(content)
        (directory / 'next').write_bytes(b'after')
        (directory / 'next').rename(directory / 'replaced')
        (directory / 'removed').unlink()
        self.assertIsNone(editor.do('os.pwrite(fd, b"F", 2)'))
        return editor, logger, expected | fill(directory, directories=2, files=2)

    def test_it_keeps_everything_while_another_mount_uses_the_directory(self):
        one, two = self.victim(f'hard,{SHORT_LEASE}'), self.sharing('two')
        mine, (editor, logger, expected) = self.pause_after(
            one, self.change, lambda name: self.stored(f'{name}/edited') != b'BEFore')
        theirs = two.path / mine.name
        files_of(theirs)
        (theirs / 'theirs').write_bytes(b'theirs')
        (theirs / 'their directory').mkdir()
        one.resume()
        self.assertIsNone(logger.do('os.write(fd, b"later"); os.fsync(fd); os.close(fd)'))
        self.assertIsNone(editor.do('os.fsync(fd); os.close(fd)'))
        sync_directory(one.path)
        expected |= {'edited': b'BEFore', 'replaced': b'after', 'theirs': b'theirs',
                     'log': b'stored,buffered,later'}
        self.assertEqual(files_of(theirs), expected)
        self.assertEqual(files_of(mine), expected)
        assert_no_loss(self, one)

    def test_its_appends_meet_those_of_another_mount(self):
        def change(directory):
            self.holders.append(open_log(self, directory / 'log'))
            self.assertIsNone(self.holders[-1].do('os.write(fd, b"buffered,")'))
            return self.holders[-1]
        one, two = self.victim(SHORT_LEASE), self.sharing('two')
        mine, logger = self.pause_after(one, change,
                                        lambda name: self.stored(f'{name}/log') == b'stored,')
        with opened(two.path / mine.name / 'log', APPEND) as log:
            log.write(b'theirs,')
        one.resume()
        self.assert_appended(one, logger, f'{mine.name}/log')

    def assert_appended(self, mount, logger, name):
        self.assertIsNone(logger.do('os.fsync(fd)'))
        self.assertEqual(self.stored(name), b'stored,theirs,buffered,')
        assert_no_loss(self, mount)


class PausedWriteback(Paused):
    mode = 'writeback'

    def assert_appended(self, mount, logger, name):
        """The buffer has given its line an offset already, so the appends conflict."""
        self.assertEqual(logger.do('os.fsync(fd)'), 'EIO')
        self.recover(mount, mount.path)
        self.assertEqual([self.stored(each) for each in (name, f'{name}.rescued')],
                         [b'stored,theirs,', b'stored,buffered,'])


class StalledNodes(ClusterTest):
    def stall_with_unflushed_lines(self, cluster, loggers):
        """Returns the number of lines."""
        for count in range(1, ATTEMPTS + 1):
            for logger in loggers.values():
                self.assertIsNone(logger.do('os.write(fd, b"line,")'))
            for node in cluster.nodes:
                node.freeze()
            if all(mount.has_unflushed() for mount in loggers):
                return count
            for node in cluster.nodes:
                node.thaw()
        raise AssertionError('the mounts never buffered their lines')

    def test_mounts_of_both_modes_keep_everything_beside_an_idle_one(self):
        cluster = Cluster(self)
        idle, *writers = (SharingMount(self, cluster.nodes[0], name, f'{SHORT_LEASE},{options}',
                                       endpoints=cluster.endpoints).start()
                          for name, options in (('idle', 'soft'), ('default', 'hard'),
                                                ('buffering', 'hard,writeback')))
        cluster.await_whole()
        loggers, expected = {}, {}
        for mount in writers:
            (mount.path / mount.path.name).mkdir()
            loggers[mount] = open_log(self, mount.path / mount.path.name / 'log')
        for mount in writers:
            expected[mount] = fill(mount.path / mount.path.name, directories=2, files=5)
        for node in cluster.nodes:
            self.addCleanup(node.thaw)
        count = self.stall_with_unflushed_lines(cluster, loggers)
        deadline = time.monotonic() + 7
        wait_until(lambda: time.monotonic() > deadline, 'the leases have run out')
        for logger in loggers.values():
            logger.begin('os.write(fd, b"last"); os.fsync(fd); os.close(fd)')
        for node in cluster.nodes:
            node.thaw()
        for mount, logger in loggers.items():
            self.assertIsNone(logger.answer())
            self.assertEqual(files_of(idle.path / mount.path.name),
                             expected[mount] | {'log': b'stored,' + b'line,' * count + b'last'})
            assert_no_loss(self, mount)


if __name__ == '__main__':
    main()
