# SPDX-License-Identifier: Apache-2.0
"""What one client changes, the other mounts see as soon as the call returns.

METARING_PREVIOUS_FUSEFS names the fusefs of the previous release. Without it, a mount with
delegation=off stands in for one: it takes no leases either.
"""

import errno
import functools
import mmap
import os
import shlex
import shutil
from concurrent.futures import ThreadPoolExecutor

from cluster_harness import Cluster
from harness import FUSEFS, IS_ROOT, ClusterTest, Worker, main, needs_default_mode, run, wait_until
from lock_harness import Locker
from mount_harness import MountTest
from node_harness import KVCTL
from sharing_harness import FENCED, READS, SharingMount
from test_mount_races import at_once

import metaring  # cluster_harness has put it on the path

APPEND = os.O_WRONLY | os.O_APPEND
SHORT_LEASE = 'lease=4'


def opened(path, flags):
    return open(os.open(path, flags, 0o644), 'rb' if flags == os.O_RDONLY else 'wb', buffering=0)


def read_at_start(file):
    return os.pread(file.fileno(), 1 << 20, 0)


def errno_of(function, *arguments):
    try:
        function(*arguments)
    except OSError as error:
        return error.errno
    return None


def warm(*paths):
    """Fills the caches of the daemon and of the kernel."""
    for _ in range(3):
        for path in paths:
            if path.is_file():
                path.read_bytes()
            os.listdir(path.parent)


class Sharing(MountTest):
    """Cases share one node and two mounts. Each gets a new directory, `a` and `b` on the mounts."""

    def sharing(self, name, options='', **arguments):
        return SharingMount(self, self.kvnode, name, options, **arguments).start()

    def confined(self, name, options, prefix):
        """A mount whose daemon is started by the command `prefix`."""
        if not IS_ROOT:
            self.skipTest('confining the daemon needs root')
        mount = SharingMount(self, self.kvnode, name, options)
        mount.program = self.directory / 'confined-fusefs'
        mount.program.write_text(f'#!/bin/sh\nexec {prefix} {shlex.quote(str(FUSEFS))} "$@"\n')
        mount.program.chmod(0o755)
        # LeakSanitizer needs ptrace and the /proc of its own namespace.
        mount.environment = {'LSAN_OPTIONS': 'detect_leaks=0'}
        return mount.start()

    def kvctl(self, *arguments, **options):
        pki = self.kvnode.pki
        return run(KVCTL, *arguments, '-e', self.kvnode.address, f'--ca={pki}/ca.crt',
                   f'--cert={pki}/root.crt', f'--key={pki}/root.key', **options)

    def client(self):
        pki = self.kvnode.pki
        return metaring.Client(self.kvnode.address, ca=f'{pki}/ca.crt', cert=f'{pki}/root.crt',
                               key=f'{pki}/root.key')

    def stored(self, name):
        """Starts no process, which would close its copies of a paused mount's descriptors."""
        with self.client() as client:
            return client.volume('vol').read_bytes(name)

    def run_cases(self, one, two, *cases):
        for case in cases:
            with self.subTest(case.__name__):
                (one.path / case.__name__).mkdir()
                case(one.path / case.__name__, two.path / case.__name__)


class TwoMounts(Sharing):
    def test_changes_are_seen_at_once(self):
        self.run_cases(
            self.sharing('one'), self.sharing('two'), self.idle_writer_hides_nothing,
            self.open_reader_follows, self.same_size_and_mtime, self.attributes_and_xattrs,
            self.buffered_writes_follow_their_file, self.names, self.renamed_ancestor,
            self.removed_while_open, self.replaced_file_is_never_missing, self.mapping_is_refreshed,
            self.creates_in_one_directory, self.reads_beside_other_threads,
            self.growth_beside_other_threads, self.seeks_to_the_current_end,
            self.own_writes_beside_readers)

    def test_names_that_another_mount_has_replaced(self):
        for mode in ('', 'writeback'):
            one, two = (self.sharing(name + mode, mode, volume='vol' + mode)
                        for name in ('one', 'two'))
            with self.subTest(mode=mode):
                self.run_cases(one, two, self.replaced_symlink_is_never_missing)

    def test_long_timeouts_stay_within_the_lease(self):
        options = 'attr_timeout=600,entry_timeout=600,negative_timeout=600'
        self.run_cases(self.sharing('one', options), self.sharing('two', options), self.names,
                       self.renamed_ancestor, self.attributes_and_xattrs)

    def test_a_read_only_mount_sees_changes(self):
        self.run_cases(self.sharing('one'), self.sharing('two', 'ro'), self.open_reader_follows,
                       self.same_size_and_mtime)

    def idle_writer_hides_nothing(self, a, b):
        (a / 'f').write_bytes(b'one\n')
        with opened(a / 'f', APPEND) as idle:
            warm(a / 'f')
            with opened(b / 'f', APPEND) as other:
                other.write(b'two\n')
                self.assertEqual((a / 'f').read_bytes(), b'one\ntwo\n')
                idle.write(b'three\n')
                self.assertEqual((b / 'f').read_bytes(), b'one\ntwo\nthree\n')

    def open_reader_follows(self, a, b):
        with opened(a / 'log', APPEND | os.O_CREAT) as writer, open(b / 'log', 'rb', 0) as tail:
            for number in range(20):
                self.assertEqual(tail.read(100), b'')
                writer.write(b'line %d\n' % number)
                self.assertEqual(tail.read(100), b'line %d\n' % number)

    def same_size_and_mtime(self, a, b):
        (a / 'status').write_bytes(b'running')
        os.utime(a / 'status', (5, 5))
        with opened(b / 'status', os.O_RDONLY) as monitor:
            for text in (b'stopped', b'started', b'crashed', b'running'):
                warm(b / 'status')
                read_at_start(monitor)
                with opened(a / 'status', os.O_WRONLY) as writer:
                    writer.write(text)
                os.utime(a / 'status', (5, 5))
                self.assertEqual(read_at_start(monitor), text)

    def reads_beside_other_threads(self, a, b):
        (a / 'f').write_bytes(b'0' * 8192)
        with open(a / 'f', 'r+b', 0) as here, open(b / 'f', 'r+b', 0) as there:
            for _ in range(3):
                os.pwrite(there.fileno(), b'0', 0)
                os.pread(here.fileno(), 8, 5000)
            for use in (lambda _: os.fstat(here.fileno()), lambda _: read_at_start(here),
                        lambda _: os.pwrite(here.fileno(), b'x', 0)):
                other = Worker(self, 'other thread', use)
                for number in range(60):
                    os.pwrite(there.fileno(), b'%08d' % number, 5000)
                    self.assertEqual(os.pread(here.fileno(), 8, 5000), b'%08d' % number)
                other.join()

    def growth_beside_other_threads(self, a, b):
        """The kernel discards a reply with the new size if another thread's request ends first."""
        (a / 'f').write_bytes(b'0' * 4000)
        with open(a / 'f', 'r+b', 0) as here, opened(b / 'f', APPEND) as there:
            expected = b''
            for use in (lambda _: os.fstat(here.fileno()), lambda _: read_at_start(here),
                        lambda _: os.pwrite(here.fileno(), b'x', 0)):
                others = [Worker(self, 'other thread', use) for _ in range(2)]
                try:
                    for number in range(25):
                        there.write(b'%08d' % number)
                        expected += b'%08d' % number
                        self.assertEqual(os.pread(here.fileno(), 4096, 4000), expected)
                finally:
                    for other in others:
                        other.join()

    def seeks_to_the_current_end(self, a, b):
        """The mount revalidates a newly opened file in the background, which races with lseek."""
        for name in map(str, range(40)):
            with open(a / name, 'w+b', 0) as here, open(b / name, 'r+b', 0) as there:
                for size in (0, 50, 9000, 100, 4097, 1, 0):
                    os.pwrite(here.fileno(), b'x' * 100, 0)
                    there.truncate(size)
                    self.assertEqual(here.seek(0, os.SEEK_END), size)
                    self.assertEqual(read_at_start(here), (b'x' * 100).ljust(size, b'\0')[:size])

    def own_writes_beside_readers(self, a, _):
        """A read can fill a page with the old bytes while a write to it is on its way."""
        (a / 'f').write_bytes(b'0' * 8192)
        with open(a / 'f', 'r+b', 0) as file:
            def write_and_read(offset, number):
                os.pwrite(file.fileno(), b'%08d' % number, offset)
                self.assertEqual(os.pread(file.fileno(), 8, offset), b'%08d' % number)
            workers = [Worker(self, 'writer', functools.partial(write_and_read, offset))
                       for offset in (0, 100, 5000)]
            workers.append(Worker(self, 'reader', lambda _: read_at_start(file)))
            wait_until(lambda: workers[0].done > 500 or any(each.error for each in workers),
                       'the writers have finished')
            for worker in workers:
                worker.end()
            for worker in workers:
                worker.join()

    def attributes_and_xattrs(self, a, b):
        with opened(a / 'f', os.O_WRONLY | os.O_CREAT) as writer, open(b / 'f', 'rb') as reader:
            for change, is_seen in (
                    (lambda: os.fchmod(writer.fileno(), 0o604),
                     lambda target: os.stat(target).st_mode & 0o777 == 0o604),
                    (lambda: writer.truncate(9000), lambda target: os.stat(target).st_size == 9000),
                    (lambda: os.truncate(a / 'f', 3), lambda target: os.stat(target).st_size == 3),
                    (lambda: os.setxattr(a / 'f', 'user.x', b''),
                     lambda target: os.listxattr(target) == ['user.x'])):
                warm(b / 'f')
                self.assertFalse(is_seen(reader.fileno()))
                change()
                self.assertTrue(is_seen(reader.fileno()))
                self.assertTrue(is_seen(b / 'f'))

    def buffered_writes_follow_their_file(self, a, b):
        (a / 'sub').mkdir()
        with opened(a / 'f', os.O_WRONLY | os.O_CREAT) as writer:
            writer.write(b'1')
            os.rename(a / 'f', a / 'sub/g')
            writer.write(b'2')
            with opened(b / 'sub/g', os.O_RDONLY) as reader:
                self.assertEqual(read_at_start(reader), b'12')
                expected = b'12'
                for move in (lambda: os.rename(b / 'sub/g', b / 'h'), lambda: os.unlink(a / 'h')):
                    move()
                    writer.write(b'x')
                    expected += b'x'
                    self.assertEqual(read_at_start(reader), expected)

    def names(self, a, b):
        (a / 'old').write_bytes(b'content')
        warm(b / 'old', b / 'new')
        os.rename(a / 'old', a / 'new')
        self.assert_errno(errno.ENOENT, os.chmod, b / 'old', 0o600)
        self.assert_errno(errno.ENOENT, os.truncate, b / 'old', 0)
        self.assertEqual((b / 'new').read_bytes(), b'content')
        self.assertEqual(os.listdir(b), ['new'])
        os.unlink(a / 'new')
        self.assertFalse((b / 'new').exists())
        self.assertEqual(os.listdir(b), [])

    def renamed_ancestor(self, a, b):
        (a / 'top/low').mkdir(parents=True)
        (a / 'top/low/f').write_bytes(b'first')
        warm(b / 'top/low/f')
        # A recall of the parent must not take a process's working directory away.
        self.assertEqual(run('sh', '-ec', 'touch "$0"; /bin/pwd -P', a / 'sibling', cwd=b / 'top'),
                         f'{b}/top\n')
        warm(b / 'top/low/f')
        os.rename(a / 'top', a / 'moved')
        (a / 'top/low').mkdir(parents=True)
        (a / 'top/low/f').write_bytes(b'second')
        os.truncate(b / 'top/low/f', 3)
        self.assertEqual([(a / top / 'low/f').read_bytes() for top in ('top', 'moved')],
                         [b'sec', b'first'])

    def removed_while_open(self, a, b):
        (a / 'd').mkdir()
        (a / 'd/f').write_bytes(b'content')
        directory = os.open(b / 'd', os.O_DIRECTORY)
        try:
            with opened(b / 'd/f', os.O_RDONLY) as reader:
                shutil.rmtree(a / 'd')
                self.assertEqual([os.stat(each).st_nlink for each in (reader.fileno(), directory)],
                                 [0, 0])
                self.assertEqual(read_at_start(reader), b'content')
        finally:
            os.close(directory)

    def replaced_file_is_never_missing(self, a, b):
        def read(_):
            data = (b / 'current').read_bytes()
            self.assertEqual(data, data[:8] * 300 or 'not empty')
        (a / 'current').write_bytes(b'0' * 2400)
        reader = Worker(self, 'reader', read)
        for number in range(100):
            (a / 'next').write_bytes(b'%08d' % number * 300)
            os.replace(a / 'next', a / 'current')
        reader.goes_on()
        reader.join()

    def replaced_symlink_is_never_missing(self, a, b):
        for release in ('r0', 'r1'):
            (a / release).mkdir()
            (a / release / 'page').write_text(release)
        (a / 'current').symlink_to('r0')
        readers = [Worker(self, 'reader', lambda _, read=read: self.assertIn(read(), ('r0', 'r1')))
                   for read in ((b / 'current/page').read_text, lambda: os.readlink(b / 'current'))]
        try:
            for number in range(150):
                (a / 'next').symlink_to(f'r{number % 2}')
                os.replace(a / 'next', a / 'current')
                if number % 10 < 2:
                    self.assertEqual((b / 'current/page').read_text(), f'r{number % 2}')
        finally:
            for reader in readers:
                reader.end()
        for reader in readers:
            reader.join()

    def mapping_is_refreshed(self, a, b):
        (a / 'f').write_bytes(b'before')
        with open(b / 'f', 'rb') as file, mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as pages:
            self.assertEqual(pages[:], b'before')
            with opened(a / 'f', os.O_WRONLY) as writer:
                writer.write(b'behind')
            os.fstat(file.fileno())
            self.assertEqual(pages[:], b'behind')

    def creates_in_one_directory(self, a, b):
        """Each mount holds the directory's lock in its kernel while it waits for the other."""
        (a / 'seed').touch()
        warm(a / 'seed', b / 'seed')

        def create(directory, prefix):
            for number in range(30):
                (directory / f'{prefix}{number}').write_bytes(b'x')
        at_once(lambda: create(a, 'a'), lambda: create(b, 'b'))
        self.assertEqual([len(os.listdir(each)) for each in (a, b)], [61, 61])


class OtherClients(Sharing):
    def test_changes_without_a_mount(self):
        mount, pki = self.sharing('one'), self.kvnode.pki
        identity = {'ca': f'{pki}/ca.crt', 'cert': f'{pki}/root.crt', 'key': f'{pki}/root.key'}
        warm(mount.path / 'd')
        self.kvctl('fs', 'mkdir', 'vol', '/d')
        with metaring.Client(self.kvnode.address, **identity) as client:
            # Not through kvctl: starting a process closes the descriptor, which flushes.
            with opened(mount.path / 'd/f', os.O_WRONLY | os.O_CREAT) as writer:
                writer.write(b'buffered')
                self.assertEqual(client.volume('vol').read_bytes('d/f'), b'buffered')
            for value in (b'red', b'blue'):
                warm(mount.path / 'd/f')
                client.volume('vol').set_xattr('d/f', 'user.colour', value)
                self.assertEqual(os.getxattr(mount.path / 'd/f', 'user.colour'), value)
        warm(mount.path / 'd/f')
        self.kvctl('fs', 'rm', 'vol', '/d/f')
        self.assertFalse((mount.path / 'd/f').exists())

    def test_a_mount_without_leases(self):
        previous = os.environ.get('METARING_PREVIOUS_FUSEFS')
        old = SharingMount(self, self.kvnode, 'old', 'attr_timeout=0,entry_timeout=0' +
                           ('' if previous else ',delegation=off'))
        old.program = previous or old.program
        old.start()
        (old.path / 'f').write_bytes(b'old')
        warm(old.path / 'f', old.path / 'g')
        new = self.sharing('new')
        warm(new.path / 'f')
        (old.path / 'f').write_bytes(b'changed')
        self.assertEqual((new.path / 'f').read_bytes(), b'changed')
        with opened(new.path / 'g', os.O_WRONLY | os.O_CREAT) as writer:
            writer.write(b'buffered')
            self.assertEqual((old.path / 'g').read_bytes(), b'buffered')


class Caching(Sharing):
    def test_a_repeated_grep_reads_nothing_beside_a_writer(self):
        # The reader stores no access times, which it would do in the background.
        one, two = self.sharing('one', 'noatime'), self.sharing('two')
        for number in range(40):
            path = one.path / f'tree/{number % 3}/{number % 2}/{number}'
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(f'needle {number}\n' * (1 + number % 7 * 200))
        (two.path / 'other').mkdir()
        one.remount()
        writer = Worker(self, 'writer', lambda n: (two.path / f'other/{n % 20}').write_text('x'))

        def reads_of_grep():
            before = one.metric(READS)
            self.assertEqual(len(run('grep', '-rl', 'needle', one.path / 'tree').split()), 40)
            return one.metric(READS) - before
        self.assertGreater(reads_of_grep(), 40)
        # The first requests to a slot bring no lease, and the kernel may evict pages.
        wait_until(lambda: reads_of_grep() == 0, 'grep reads nothing from the node')
        writer.join()


class FailedMounts(Sharing):
    @needs_default_mode
    def test_a_paused_mount_is_fenced(self):
        one, two = self.sharing('one', SHORT_LEASE), self.sharing('two')
        (one.path / 'd').mkdir()
        (one.path / 'd/read').write_bytes(b'before')
        (two.path / 'unrelated').mkdir()
        reader = opened(one.path / 'd/read', os.O_RDONLY)
        self.addCleanup(reader.close)
        warm(one.path / 'd/read')
        writer = self.pause_with_buffered_write(one, 'd/written')
        (two.path / 'unrelated/f').write_bytes(b'x')
        (two.path / 'd/read').write_bytes(b'behind')
        (two.path / writer.name).write_bytes(b'theirs')
        with ThreadPoolExecutor() as pool:
            waiting = pool.submit(os.fsync, writer.fileno())
            one.resume()
            self.assert_errno(errno.EIO, waiting.result)
        self.assertEqual(read_at_start(reader), b'behind')
        reader.close()
        self.assert_errno(errno.EIO, os.fsync, writer.fileno())
        self.assert_errno(errno.EIO, writer.write, b'more')
        self.assert_errno(errno.EIO, writer.close)
        self.assertGreater(one.metric(FENCED), 0)
        for mount in (one, two):
            wait_until(lambda mount=mount: (mount.path / writer.name).read_bytes() == b'theirs',
                       'the discarded write is gone')
        (one.path / writer.name).write_bytes(b'works again')
        self.assertEqual((two.path / writer.name).read_bytes(), b'works again')

    def pause_with_buffered_write(self, one, prefix, flags=os.O_WRONLY):
        """Returns when the lease has expired. On a busy machine the write may be flushed before
        the mount is paused."""
        for attempt in range(10):
            name = f'{prefix}-{attempt}'
            writer = opened(one.path / name, flags | os.O_CREAT)
            writer.name = name
            writer.write(b'late write')
            one.pause()
            if self.stored(name) == b'':
                return writer
            one.resume()
            writer.close()
        raise AssertionError('the mount never buffered a write')

    @needs_default_mode
    def test_a_mount_keeps_uncontested_writes_through_an_outage(self):
        one = self.sharing('one', SHORT_LEASE)
        self.sharing('idle')
        for prefix, flags in (('written', os.O_WRONLY), ('appended', APPEND)):
            with self.pause_with_buffered_write(one, prefix, flags) as writer:
                one.resume()
                writer.write(b' and more')
            self.assertEqual(self.stored(writer.name), b'late write and more')
        self.assertEqual(one.metric(FENCED), 0)

        writer = self.pause_with_buffered_write(one, 'changed')
        with self.client() as client:
            client.volume('vol').append(writer.name, b'theirs')
        one.resume()
        self.assert_errno(errno.EIO, writer.close)
        self.assertEqual(self.stored(writer.name), b'theirs')

    def test_a_write_that_found_no_space_is_never_stored(self):
        one, two = self.sharing('one', 'max_bytes=1M'), self.sharing('two')
        (one.path / 'filler').write_bytes(b'x' * (1 << 20))
        flags = os.O_CREAT | os.O_DSYNC
        with (opened(one.path / 'written', os.O_WRONLY | flags) as writer,
              opened(one.path / 'appended', APPEND | flags) as appender):
            for file in (writer, appender):
                self.assert_errno(errno.ENOSPC, file.write, b'x' * (100 << 10))
            os.truncate(one.path / 'filler', 0)
            for file in (writer, appender):
                file.write(b'fits')
        for name in ('written', 'appended'):
            self.assertEqual((two.path / name).read_bytes(), b'fits')

    @needs_default_mode
    def test_writes_that_found_no_space_never_replace_newer_ones(self):
        one, two = self.sharing('one', 'max_bytes=1M'), self.sharing('two')
        size = 200 << 10
        (one.path / 'filler').write_bytes(b'x' * (900 << 10))
        # The first write takes the lease again if it was idle. Without it nothing is buffered.
        writes = {'buffered': f'os.write(fd, b"x"); os.pwrite(fd, b"x" * {size}, 0); os.fsync(fd)',
                  'mapped': f'import mmap; os.ftruncate(fd, {size}); pages = mmap.mmap(fd, 0); '
                            f'pages[:] = b"x" * {size}; pages.flush()'}
        writers = {(kind, fate): Locker(self, one.path / f'{kind}-{fate}')
                   for kind in writes for fate in ('kept', 'changed')}
        for kind, write in writes.items():
            for fate in ('kept', 'changed'):
                self.assertEqual(writers[kind, fate].do(write), 'ENOSPC')
            (two.path / f'{kind}-changed').write_bytes(b'theirs')
        os.truncate(one.path / 'filler', 0)
        for kind in writes:
            self.assertIsNone(writers[kind, 'kept'].do('os.fsync(fd)'))
            self.assertEqual(writers[kind, 'changed'].do('os.fsync(fd)'), 'EIO')
        for writer in writers.values():
            writer.kill()
        for kind in writes:
            self.assertEqual((two.path / f'{kind}-kept').read_bytes().count(b'x'), size, kind)
            self.assertEqual((two.path / f'{kind}-changed').read_bytes(), b'theirs')

    def test_a_killed_mount_blocks_others_only_until_its_lease_expires(self):
        one, two = self.sharing('one', SHORT_LEASE), self.sharing('two')
        descriptor = os.open(one.path / 'f', os.O_WRONLY | os.O_CREAT)
        os.write(descriptor, b'synced')
        os.fsync(descriptor)
        warm(one.path / 'f')
        one.process.kill()
        one.process.wait()
        self.assertRaises(OSError, os.close, descriptor)
        one.kill()
        with opened(two.path / 'f', APPEND) as file:
            file.write(b' and more')
        self.assertEqual((two.path / 'f').read_bytes(), b'synced and more')


class Clusters(ClusterTest):
    def two_mounts(self, cluster):
        return [SharingMount(self, cluster.nodes[0], name, endpoints=cluster.endpoints).start()
                for name in ('one', 'two')]

    def test_leases_outlive_the_nodes_that_granted_them(self):
        cluster = Cluster(self)
        one, two = self.two_mounts(cluster)
        cluster.await_whole()
        for number, node in enumerate(cluster.nodes):
            cached, buffered = f'{number}/cached', f'{number}/sub/buffered'
            (one.path / buffered).parent.mkdir(parents=True)
            (one.path / cached).write_bytes(b'before')
            warm(two.path / cached)
            with opened(one.path / buffered, os.O_WRONLY | os.O_CREAT) as writer:
                writer.write(b'buffered')
                node.kill()
                self.assertEqual((two.path / buffered).read_bytes(), b'buffered')
            (one.path / cached).write_bytes(b'behind')
            self.assertEqual((two.path / cached).read_bytes(), b'behind')
            node.start()
            cluster.await_whole()

    def test_cluster_version_1_has_close_to_open_consistency(self):
        one, two = self.two_mounts(Cluster(self, count=1, version=1))
        self.assertIn('running without leases', one.said())
        for text in (b'first', b'other', b'a longer one'):
            (one.path / 'f').write_bytes(text)
            self.assertEqual((two.path / 'f').read_bytes(), text)


if __name__ == '__main__':
    main()
