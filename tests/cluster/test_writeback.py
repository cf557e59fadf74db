# SPDX-License-Identifier: Apache-2.0
"""`-o writeback`: what is buffered, which calls are barriers, and what other clients see."""

import fcntl
import os
import shutil
import signal

from cluster_harness import Cluster
from harness import FUSEFS, ClusterTest, Worker, main, run, wait_until
from sharing_harness import DIRTY, LOST, SharingMount
from test_mount_coherence import Sharing
from test_mount_races import at_once

BUFFERED = 'metaring_mount_writeback_changes_total{path="buffered"}'
BATCHES = 'metaring_mount_writeback_batches_total{outcome="committed"}'
FSYNCS = 'metaring_mount_operations_total{operation="fsyncdir",outcome="done"}'


def fill(top, directories=4, files=25):
    """Creates a tree, and returns its files with their content."""
    expected = {}
    for number in range(directories * files):
        path = top / f'd{number % directories}' / 'sub' / f'f{number}'
        path.parent.mkdir(parents=True, exist_ok=True)
        expected[str(path.relative_to(top))] = b'%d,' % number * (3000 if number % 10 == 0 else 9)
        path.write_bytes(expected[str(path.relative_to(top))])
    return expected


def files_of(top):
    return {str(path.relative_to(top)): path.read_bytes()
            for path in top.rglob('*') if path.is_file()}


class Writeback(Sharing):
    def test_other_clients_see_buffered_changes_at_once(self):
        one, two = self.sharing('one', 'writeback'), self.sharing('two', 'writeback')
        self.run_cases(one, two, self.a_new_tree, self.a_new_directory_changes_hands,
                       self.kvctl_reads, self.renames_in_both_directions)
        for mount in (one, two):
            self.assertGreater(mount.metric(BUFFERED), 0)
            self.assertEqual(mount.metric(LOST), 0)

    def a_new_tree(self, a, b):
        expected = fill(a)
        self.assertEqual(files_of(b), expected)
        shutil.rmtree(a / 'd0')
        self.assertEqual(sorted(os.listdir(b)), ['d1', 'd2', 'd3'])

    def a_new_directory_changes_hands(self, a, b):
        """The kernel caches a new directory although the mount has no lease on it."""
        for number in range(5):
            mine, theirs = a / f'{number}' / 'deep', b / f'{number}' / 'deep'
            mine.mkdir(parents=True)
            (mine / 'kept').write_bytes(b'one')
            (mine / 'gone').write_bytes(b'')
            self.assertEqual((mine / 'kept').read_bytes(), b'one')
            self.assertTrue((mine / 'gone').exists())
            (theirs / 'kept').write_bytes(b'two!')
            (theirs / 'gone').unlink()
            self.assertEqual((mine / 'kept').read_bytes(), b'two!')
            self.assertFalse((mine / 'gone').exists())

    def kvctl_reads(self, a, _):
        (a / 'x' / 'y').mkdir(parents=True)
        (a / 'x' / 'y' / 'f').write_text('text')
        self.assertEqual(self.kvctl('fs', 'cat', 'vol', f'/{a.name}/x/y/f'), 'text')

    def renames_in_both_directions(self, a, b):
        """Each mount holds the lease that the other one needs."""
        def move(top, source, target):
            for number in range(25):
                (top / source / f'{source}{number}').write_text(source)
                (top / source / f'{source}{number}').rename(top / target / f'{source}{number}')
        (a / 'left').mkdir()
        (a / 'right').mkdir()
        at_once(lambda: move(a, 'left', 'right'), lambda: move(b, 'right', 'left'))
        for top in (a, b):
            self.assertEqual(files_of(top / 'left'), {f'right{n}': b'right' for n in range(25)})
            self.assertEqual(files_of(top / 'right'), {f'left{n}': b'left' for n in range(25)})

    def test_barriers(self):
        mount = self.sharing('one', 'writeback,noatime')

        def fsync_file(path):
            with open(path, 'wb') as file:
                os.fsync(file.fileno())

        def write_with(flags):
            def write(path):
                with open(os.open(path, os.O_WRONLY | os.O_CREAT | flags), 'wb', 0) as file:
                    file.write(b'x')
            return write

        def unlock(path):
            with open(path, 'wb') as file:
                fcntl.flock(file, fcntl.LOCK_EX)
                path.with_suffix('.other').write_bytes(b'')
                fcntl.flock(file, fcntl.LOCK_UN)

        barriers = [fsync_file, lambda path: run('sync', path.parent), write_with(os.O_SYNC),
                    write_with(os.O_DSYNC | os.O_APPEND), unlock]
        for number, barrier in enumerate(barriers):
            with self.subTest(number):
                committed, buffered = mount.metric(BATCHES), mount.metric(BUFFERED)
                (mount.path / f'{number}').mkdir()
                was_buffered = mount.metric(BUFFERED) > buffered
                barrier(mount.path / f'{number}' / 'f')
                self.assertTrue(mount.metric(BATCHES) > committed or not was_buffered)

        (mount.path / 'by age').mkdir()
        wait_until(lambda: mount.metric(DIRTY) == 0, 'an idle mount flushes')

        fsyncs = mount.metric(FSYNCS)
        run('sync', '--file-system', mount.path)
        self.assertEqual(mount.metric(FSYNCS), fsyncs, 'syncfs(2) does not reach the daemon')
        run('sync', mount.path)
        self.assertEqual(mount.metric(FSYNCS), fsyncs + 1)

        buffered, committed = mount.metric(BUFFERED), mount.metric(BATCHES)
        expected = fill(mount.path / 'tree')
        self.assertGreater(mount.metric(BUFFERED) - buffered, mount.metric(BATCHES) - committed)
        mount.end(lambda _: mount.process.send_signal(signal.SIGTERM))
        self.assertEqual(files_of(self.sharing('two').path / 'tree'), expected)

    def test_a_quota_fails_the_operation(self):
        mount = self.sharing('one', 'writeback,max_inodes=11')
        with self.assertRaisesRegex(OSError, 'No space'):
            for number in range(20):
                (mount.path / f'{number}').touch()
        run('sync', mount.path)
        self.assertEqual(len(os.listdir(mount.path)), 10)
        self.assertEqual(mount.metric(LOST), 0)

    def test_an_embedded_volume(self):
        mount = self.mount('writeback,writeback_size=1M')
        expected = fill(mount.path)
        expected['large'] = os.urandom(3 << 20)
        (mount.path / 'large').write_bytes(expected['large'])
        self.assertEqual(files_of(mount.remount('').path), expected)
        mount.end()
        mount.check()
        self.mounts.remove(mount)

    def test_options(self):
        mount = self.sharing('one', 'writeback,delegation=off')
        self.assertIn('writeback has no effect', mount.said())
        for options, message in (('writeback_size=8M', 'only with writeback'),
                                 ('writeback,writeback_size=1K', '1M to 4G')):
            source = f'embedded:{self.directory}/store'
            refused = run(FUSEFS, '-o', options, source, self.directory, status=1)
            self.assertIn(message, refused)


class Clusters(ClusterTest):
    def mounted(self, cluster):
        return SharingMount(self, cluster.nodes[0], 'one', 'writeback',
                            endpoints=cluster.endpoints).start()

    def test_batches_survive_the_loss_of_their_leaders(self):
        cluster = Cluster(self)
        mount = self.mounted(cluster)
        cluster.await_whole()
        expected = {}

        def unpack(number):
            files = fill(mount.path / f'{number}', directories=2, files=5)
            expected.update({f'{number}/{name}': content for name, content in files.items()})
            os.link(mount.path / f'{number}/d0/sub/f0', mount.path / f'{number}/link')
            expected[f'{number}/link'] = files['d0/sub/f0']
            run('sync', mount.path)
        worker = Worker(self, 'unpacking', unpack)
        for node in cluster.nodes[:2]:
            worker.goes_on()
            node.kill()
            worker.goes_on()
            node.start()
            cluster.await_whole()
        worker.join()
        self.assertEqual(mount.metric(LOST), 0)
        self.assertEqual(files_of(mount.remount().path), expected)

    def test_cluster_version_1_runs_in_the_default_mode(self):
        mount = self.mounted(Cluster(self, count=1, version=1))
        self.assertIn('writeback has no effect', mount.said())
        (mount.path / 'f').write_bytes(b'durable')
        mount.kill()
        self.assertEqual((mount.start().path / 'f').read_bytes(), b'durable')


if __name__ == '__main__':
    main()
