#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Backups and restores that hang, overlap, or are given the wrong input."""

import os
import subprocess

from admin_harness import AdminTest
from harness import main, needs, run, wait_until
from kv_wire import I32, Refused
from node_harness import KVCTL

MAGIC_BYTES, FRAME_BYTES = 18, 13
STALE = 17  # of ErrorCode


def head_of(backup):
    size = int.from_bytes(backup[MAGIC_BYTES + 1:MAGIC_BYTES + 5], 'little')
    return backup[:MAGIC_BYTES + FRAME_BYTES + size]


class BackupFaults(AdminTest):
    def setUp(self):
        super().setUp()
        self.start(1)
        self.file = self.directory / 'backup'

    def content(self, name):
        return {item.key.decode(): item.value for item in self.keyspace(name).scan()}

    def begin(self, *command, **streams):
        process = self.enterContext(subprocess.Popen(
            [KVCTL, *command], env={**os.environ, **self.environment}, **streams))
        self.addCleanup(process.kill)
        return process

    def backup(self, *options):
        self.kvctl('keyspace', 'create', 'ks', '--placement', 'whole', *options)
        for key in 'abz':
            self.kvctl('put', 'ks', key, 'old')
        self.kvctl('backup', '--keyspace', 'ks', self.file)
        return self.file.read_bytes()

    def hanging_restore(self, name):
        restore = self.begin('restore', '-', '--keyspace', name, stdin=subprocess.PIPE, bufsize=0)
        restore.stdin.write(head_of(self.file.read_bytes()))
        wait_until(lambda: name.encode() in self.kvctl('keyspace', 'list'), 'the target exists')
        return restore

    def test_a_restore_that_hung_leaves_a_completed_keyspace_alone(self):
        whole = self.backup()
        for name, rest in ('cut', b''), ('continued', whole[len(head_of(whole)):]):
            with self.subTest(name):
                first = self.hanging_restore(name)
                self.kvctl('restore', self.file, '--keyspace', name, '--resume')
                self.kvctl('put', name, 'a', 'new')
                first.communicate(rest)
                self.assertEqual(self.content(name), {'a': b'new', 'b': b'old', 'z': b'old'})
                self.assertEqual(first.returncode, 1)

    def test_the_node_drops_and_finishes_only_the_keyspace_that_is_meant(self):
        self.backup()
        self.hanging_restore('copy')
        complete = I32(1)  # the id of the first keyspace
        for method, name in ('drop', 'ks'), ('drop', 'copy'), ('finish', 'copy'):
            with self.nodes[0].connect() as client, self.assertRaises(Refused) as refused:
                client.call(f'keyspace_{method}', {1: name, 141: complete})
            self.assertEqual(refused.exception.code, STALE)

    def test_a_key_that_a_client_wrote_hides_no_other_from_a_resumed_restore(self):
        self.backup()
        self.hanging_restore('copy').kill()
        self.kvctl('put', 'copy', 'z', 'new')
        self.kvctl('restore', self.file, '--keyspace', 'copy', '--resume')
        self.assertEqual(self.content('copy'), {'a': b'old', 'b': b'old', 'z': b'new'})

    def test_a_restore_keeps_what_a_client_has_put_meanwhile(self):
        whole = self.backup()
        restore = self.hanging_restore('copy')
        for key in 'az':
            self.kvctl('put', 'copy', key, 'new')
        restore.communicate(whole[len(head_of(whole)):])
        self.assertEqual(restore.returncode, 0)
        self.assertEqual(self.content('copy'), {'a': b'new', 'b': b'old', 'z': b'new'})

    def check_lww_restore_yields(self, *options):
        whole = self.backup('--mode', 'eventual', *options)
        for name in 'continued', 'resumed':
            with self.subTest(name):
                restore = self.hanging_restore(name)
                self.kvctl('put', name, 'a', 'new')
                self.keyspace(name).delete('z')
                if name == 'continued':
                    restore.communicate(whole[len(head_of(whole)):])
                    self.assertEqual(restore.returncode, 0)
                else:
                    restore.kill()
                    self.kvctl('restore', self.file, '--keyspace', name, '--resume')
                self.assertEqual(self.content(name), {'a': b'new', 'b': b'old'})

    def test_an_lww_restore_undoes_no_put_or_delete_of_a_client(self):
        self.check_lww_restore_yields()

    def test_an_lww_restore_with_history_undoes_no_put_or_delete_of_a_client(self):
        self.check_lww_restore_yields('--keep-versions', '3')

    def test_a_restore_from_a_pipe_says_that_it_has_dropped_its_target(self):
        self.kvctl('restore', '-', '--keyspace', 'copy', given=self.backup()[:-1], status=1)
        self.assertIn('"copy" was dropped, with anything that clients wrote', self.said)

    def test_a_damaged_file_creates_no_keyspace_that_clients_could_write_to(self):
        self.file.write_bytes(self.backup()[:-1])
        self.kvctl('restore', self.file, '--keyspace', 'copy', status=1)
        self.assertIn('the backup is', self.said)
        self.kvctl('keyspace', 'create', 'next')
        with self.cluster.client() as client:
            ids = {each.name: each.id for each in client.keyspace_list()}
        self.assertEqual(ids, {'ks': 1, 'next': 2})  # ids are never reused

    def test_joined_backups_are_refused_and_padding_is_not(self):
        whole = self.backup()
        self.file.write_bytes(whole + bytes(512))
        self.kvctl('backup', 'verify', self.file)
        self.file.write_bytes(whole * 2)
        for command in ('backup', 'verify'), ('restore', '--keyspace', 'copy'):
            self.kvctl(*command, self.file, status=1)
            self.assertIn(f'a second backup begins at byte {len(whole)}', self.said)

    def test_a_restore_ends_although_its_pipe_stays_open(self):
        whole = self.backup()
        restore = self.hanging_restore('copy')
        restore.stdin.write(whole[len(head_of(whole)):])
        self.assertEqual(restore.wait(timeout=120), 0)

    def test_an_lww_key_that_is_overwritten_between_two_pages_is_saved(self):
        self.kvctl('keyspace', 'create', 'ks', '--mode', 'eventual', '--placement', 'whole',
                   '--keep-versions', 1)
        keyspace = self.keyspace('ks')
        for key in 'ab':
            keyspace.put(key, os.urandom(3 << 20))
        backup = self.begin('backup', '--keyspace', 'ks', '-', stdout=subprocess.PIPE)
        begun = backup.stdout.read(100_000)
        for value in 'new', 'newer':
            keyspace.put('b', value)
        self.file.write_bytes(begun + backup.stdout.read())
        self.kvctl('restore', self.file, '--keyspace', 'copy')
        self.assertEqual(list(self.content('copy')), ['a', 'b'])

    def test_an_eventual_backup_is_not_resumed_on_another_cluster(self):
        self.file.write_bytes(head_of(self.backup('--mode', 'eventual')))
        directory, self.directory = self.directory, self.directory / 'other'
        self.directory.mkdir()
        self.start(1)
        self.directory = directory
        self.kvctl('keyspace', 'create', 'ks', '--placement', 'whole', '--mode', 'eventual')
        self.kvctl('backup', '--keyspace', 'ks', self.file, '--resume', status=1)
        self.assertIn('another cluster', self.said)

    def test_increments_bring_no_mounts_into_a_volume_that_had_a_ttl(self):
        self.kvctl('volume', 'create', 'vol')
        self.kvctl('put', 'vol', 'hold', '', '--ttl', '1h')  # as a quota's hold has
        self.kvctl('delete', 'vol', 'hold')
        self.kvctl('snapshot', 'create', 'vol', 'one')
        (self.mounted().path / 'file').write_text('new')
        self.kvctl('snapshot', 'create', 'vol', 'two')
        increment = self.directory / 'increment'
        self.kvctl('backup', '--volume', 'vol', '--snapshot', 'one', self.file)
        self.kvctl('backup', '--volume', 'vol', '--snapshot', 'two', '--since', 'one', increment)
        self.assertEqual(self.file.read_bytes()[:MAGIC_BYTES], b'METARING BACKUP 3\n')
        self.kvctl('restore', self.file, increment, '--volume', 'copy')
        self.assertEqual(self.kvctl_json('volume', 'show', 'copy')['mounts'], [])
        self.assertEqual(self.kvctl('fs', 'cat', 'copy', '/file'), b'new')

    @needs('strace')
    def test_success_means_that_the_file_and_its_name_are_durable(self):
        def traced(*options, inject=(), status=0):
            return run('env', *(f'{name}={value}' for name, value in self.environment.items()),
                       'LSAN_OPTIONS=detect_leaks=0', 'strace', '-fy', '-e', 'fsync,fdatasync',
                       *inject, KVCTL, 'backup', '--keyspace', 'ks', self.file, *options,
                       status=status)
        self.kvctl('keyspace', 'create', 'ks')
        for said in traced(), traced('--resume'):
            self.assertIn(f'<{self.file}>', said)
            self.assertIn(f'<{self.directory}>', said)
        self.file.unlink()
        traced(inject=('-e', 'inject=fsync,fdatasync:error=EIO'), status=1)
        traced('--resume', status=1)


if __name__ == '__main__':
    main()
