#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Creating, reading, scheduling and deleting snapshots, also through faults."""

import contextlib
import errno
import fcntl
import os
import pathlib
import shutil
import subprocess
import sys
import time

from cluster_harness import metaring
from harness import main, needs_root, run, unless, wait_until
from node_harness import KVCTL
from snapshot_harness import SnapshotTest, make_tree, picture
from test_full import Filling, mount_image
from test_mount_races import at_once

# A process of its own, because starting kvctl would close a copy of the descriptor and so flush it.
BUFFERING_WRITER = '''import os, sys
os.makedirs(sys.argv[1])
os.write(os.open(sys.argv[1] + '/f', os.O_WRONLY | os.O_CREAT), b'buffered')
print(flush=True)
sys.stdin.read()'''


class Snapshots(Filling, SnapshotTest):
    def test_every_reader_sees_the_volume_as_it_was(self):
        self.start()
        top = self.mounted().path / 'top'
        make_tree(top)
        before = picture(top)
        reads = [('cat', 'vol', '/top/sub/70000'), ('readlink', 'vol', '/top/symlink'),
                 ('du', 'vol', '/top'), ('find', 'vol', '/', '--type', 'f'),
                 ('xattr', 'get', 'vol', '/top/sub', 'user.large'),
                 ('xattr', 'list', 'vol', '/top/sub'), ('stat', 'vol', '/top/fifo'),
                 ('ls', 'vol', '/top/sub')]
        answers = [sorted(self.kvctl('fs', *each).splitlines()) for each in reads]
        self.snap('one')
        shutil.rmtree(top)
        for read, answer in zip(reads, answers):
            self.assertEqual(sorted(self.kvctl('fs', *read, '--snapshot', 'one').splitlines()),
                             answer)
        old = self.mount_with('old', 'rw,snapshot=one,subdir=top')
        self.assertEqual(picture(old.path), before)
        self.assert_errno(errno.EROFS, (old.path / 'new').touch)
        with open(old.path / 'link', 'rb') as file:
            fcntl.flock(file, fcntl.LOCK_SH)
        self.assertNotIn('warn', old.said().lower())
        wait_until(lambda: self.kvctl_json('snapshot', 'list')[0]['bytes_held'] > 5_070_000,
                   'the snapshot holds the deleted content')

        self.assert_refused('has snapshots', 'volume', 'delete', 'vol')
        self.kvctl('snapshot', 'delete', 'vol', 'one')
        self.snap('one')
        wait_until(self.is_erased, 'the snapshot is erased')
        wait_until(lambda: not os.access(old.path, os.F_OK), 'the mount has noticed')
        self.assert_errno(errno.ESTALE, (old.path / 'unknown').stat)
        self.assert_errno(errno.ESTALE, os.listdir, old.path)
        old.end()

    def test_it_has_what_mounts_have_buffered(self):
        self.start()
        for name, options in (('default', ''), ('writeback', 'writeback'),
                              ('plain', 'delegation=off')):
            directory = self.mount_with(name, options).path / name / 'deep'
            with subprocess.Popen([sys.executable, '-c', BUFFERING_WRITER, directory],
                                  stdin=subprocess.PIPE, stdout=subprocess.PIPE) as writer:
                writer.stdout.readline()
                self.snap(name)
            self.assertEqual(self.kvctl('fs', 'cat', 'vol', f'/{name}/deep/f', '--snapshot', name),
                             b'buffered')

    def test_they_survive_failover_restart_and_moves(self):
        self.start()
        keyspace = self.create('ks', keys=40)
        scans = {}
        for turn, fault in enumerate([
                lambda: self.alter('ks', 1), lambda: self.alter('ks', 3), self.nodes[0].kill,
                self.nodes[0].start, lambda: self.await_voters(3)]):
            scans[f's{turn}'] = self.kvctl('scan', 'ks')
            self.snap(f's{turn}', 'ks')
            for number in range(turn, 45, 3):
                keyspace.put(f'key-{number}', f'turn {turn}')
            keyspace.delete(f'key-{30 + turn}')
            fault()
        self.kvctl('snapshot', 'delete', 'ks', 's1', 's3')
        for node in self.nodes:
            node.kill()
        for node in self.nodes:
            node.start()
        wait_until(lambda: self.is_erased('ks'), 'the snapshots are erased')
        self.assertEqual(self.names('ks'), ['s0', 's2', 's4'])
        self.await_voters(3)
        self.kvctl('cluster', 'verify')
        self.nodes[1].kill()
        self.nodes[2].kill()
        for name in ('s0', 's2', 's4'):
            self.assertEqual(self.kvctl('scan', 'ks', '--snapshot', name, '--read-mode', 'stale'),
                             scans[name])

    def test_a_schedule_deletes_only_its_own_snapshots(self):
        self.start()
        self.create('ks')
        self.snap('auto-20200101-000000', 'ks')
        self.kvctl('snapshot', 'schedule', 'ks', '--every', '1s', '--keep', 2)
        seen = set()

        def has_another():
            names = self.names('ks')
            self.assertEqual(names[0], 'auto-20200101-000000')
            self.assertLessEqual(len(names), 3)
            is_new = len(names) == 3 and names[-1] not in seen
            seen.update(names)
            return is_new
        for node in self.nodes:
            node.stop()
            has_another()
            wait_until(has_another, 'the schedule goes on')
            node.start()
        self.assertEqual(self.kvctl('snapshot', 'schedule', 'ks', '--off'), b'no schedule\n')
        kept = self.names('ks')
        self.assertEqual(len(kept), 3)
        wait_until(lambda: self.is_erased('ks'), 'an incomplete snapshot is erased')
        self.assertEqual(self.names('ks'), kept)

    def test_mistakes_are_refused(self):
        self.start(1)
        self.create('ks', keys=1)
        self.snap('one', 'ks')
        self.assert_refused('already exists', 'snapshot', 'create', 'ks', 'one')
        for name in ('', 'a b', 'a/b', 'x' * 65):
            self.assert_refused('invalid snapshot name', 'snapshot', 'create', 'ks', name, status=2)
        self.assert_refused('no snapshot ""', 'get', 'ks', 'key-0', '--snapshot', '')
        self.assert_refused('no snapshot "two"', 'snapshot', 'delete', 'ks', 'one', 'two')
        self.assert_refused('either names', 'snapshot', 'delete', 'ks', status=2)
        self.assert_refused('366 days', 'snapshot', 'schedule', 'ks', '--every', '400d',
                            '--keep', 1, status=2)
        self.kvctl('keyspace', 'create', 'lww', '--mode', 'eventual')
        self.assert_refused('eventual', 'snapshot', 'create', 'lww', 'one')
        embedded = ('-e', f'embedded:{self.directory}/store')
        self.kvctl('volume', 'create', 'v', *embedded)
        self.assert_refused('no snapshots', 'snapshot', 'create', 'v', 'one', *embedded)
        self.assert_refused('no snapshots', 'fs', 'ls', 'v', '--snapshot', 'one', *embedded)
        self.nodes[0].context('alice')
        pki = self.nodes[0].pki
        alice = ('--cert', pki / 'alice.crt', '--key', pki / 'alice.key')
        self.kvctl('grant', 'set', 'alice', 'ks', 'write')
        self.assert_refused('may not call', 'snapshot', 'delete', 'ks', 'one', *alice)
        self.assertEqual(self.kvctl('get', 'ks', 'key-0', '--snapshot', 'one', *alice), b'value-0')

    def test_the_library(self):
        self.start(1)
        self.kvctl('volume', 'create', 'vol')
        said = run(pathlib.Path(KVCTL).with_name('snapshot_driver'), *self.environment.values(),
                   'vol')
        self.assertEqual(said.split(),
                         ['one', 'before', 'read_only', 'unsupported', 'read_only', 'not_found'])
        self.assertEqual(self.kvctl_json('snapshot', 'schedule', 'vol')['keep'], 24)

    def test_a_keyspace_is_not_dropped_while_its_list_is_down(self):
        self.start()
        self.create('ks', '--replicas', 1)
        self.snap('one', 'ks')
        for node in self.nodes:
            node.stop()
            # Without --volume, kvctl first reads a key, and may never reach the node's check.
            self.assert_refused('has snapshots', 'keyspace', 'drop', 'ks', '--volume')
            node.start()

    def test_only_a_keyspace_that_never_had_any_is_dropped_while_all_its_slots_are_down(self):
        self.start()
        self.create('ks', '--replicas', 1, '--placement', 'whole')
        self.snap('one', 'ks')
        for node in self.nodes:
            self.create('plain', '--replicas', 1)
            node.stop()
            self.assert_refused('has snapshots', 'keyspace', 'drop', 'ks', '--volume')
            self.kvctl('keyspace', 'drop', 'plain', '--volume')
            node.start()
        self.kvctl('snapshot', 'delete', 'ks', 'one')
        self.kvctl('keyspace', 'drop', 'ks')

    def test_nodes_without_a_replica_of_the_map_create_a_first_snapshot(self):
        self.start(7, ring_size=8)
        self.create('first')
        self.kvctl('cluster', 'wait')
        for number, node in enumerate(self.nodes * 2):
            self.create(f'ks{number}')
            with node.connect() as connection:  # unlike kvctl, it does not retry
                connection.call('snapshot_create', {1: {1: f'ks{number}'}, 2: 'one'})
            self.assertEqual(self.names(f'ks{number}'), ['one'])

    def test_a_drop_and_a_new_snapshot_do_not_both_succeed(self):
        self.start()
        client = self.cluster.client()
        self.addCleanup(client.close)
        for number in range(15):
            name, succeeded = f'ks{number}', []
            self.create(name)
            if number % 2:  # a first snapshot changes the cluster map, and a later one does not
                client.snapshot_create(name, 'earlier')
                client.snapshot_delete(name, 'earlier')

            def attempt(call, *arguments):
                with contextlib.suppress(metaring.Error):
                    call(*arguments)
                    succeeded.append(call)
            # The delay only varies how the calls overlap. The assertion holds for any.
            at_once(lambda: attempt(client.snapshot_create, name, 'one'),
                    lambda: (time.sleep(number / 1000), attempt(client.keyspace_drop, name)))
            self.assertEqual(len(succeeded), 1)

    @needs_root
    def test_a_full_disk_keeps_them_and_can_delete_them(self):
        disk = mount_image(self, 'disk', 320 << 20)
        self.start(1, data=[disk / 'data'], commit_log={'segment_bytes': '4M'})
        keyspace = self.create('ks', '--placement', 'whole')
        value, batches = os.urandom(12_000), 60

        def change(batch, how, *arguments):
            transaction = metaring.Transaction()
            for number in range(100):
                how(transaction, f'{batch}-{number}', *arguments)
            keyspace.transact(transaction)
        for batch in range(batches):
            change(batch, metaring.Transaction.put, value)
        self.snap('one', 'ks')
        self.snap('two', 'ks')
        for batch in range(batches // 2):
            change(batch, metaring.Transaction.delete)
        self.fill_with_ballast(disk)
        fillers = iter(range(batches, 1000))
        with self.assertRaisesRegex(metaring.NoSpace, 'kvctl snapshot delete'):
            for batch in range(batches // 2, batches):
                # Each time, because trimming the log frees space in the background.
                with self.assertRaises(metaring.NoSpace):
                    for filler in fillers:
                        change(filler, metaring.Transaction.put, value)
                change(batch, metaring.Transaction.delete)
        self.kvctl('snapshot', 'delete', 'ks', 'two')
        wait_until(lambda: self.is_erased('ks'), 'the newer snapshot has handed down its records')
        keys = self.kvctl('scan', 'ks', '--snapshot', 'one', '--keys-only').split()
        self.assertEqual(len(keys), 100 * batches)
        self.assertTrue(self.kvctl('get', 'ks', '0-0', '--snapshot', 'one') == value)
        self.kvctl('snapshot', 'delete', 'ks', 'one')
        wait_until(lambda: self.is_erased('ks'), 'the snapshot is erased')
        wait_until(lambda: unless(metaring.NoSpace, lambda: keyspace.put('again', value)),
                   'the space is free')


if __name__ == '__main__':
    main()
