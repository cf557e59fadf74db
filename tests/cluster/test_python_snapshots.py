# SPDX-License-Identifier: Apache-2.0
"""Snapshots through the Python client, fsspec and a generated client."""

import datetime
import multiprocessing
import os
import pickle
import time
from collections.abc import Callable
from typing import Any
from unittest import mock

import fsspec
from files_harness import FilesTest
from harness import main, wait_until

import metaring
import metaring.fsspec_filesystem
from metaring.wire.files.ttypes import FileReadRequest, FileWriteRequest
from metaring.wire.kv import ttypes as kv
from metaring.wire.snapshot import Snapshots, ttypes

Calls = list[Callable[[], object]]
KEYS = {b'key-%d' % number: b'old' for number in range(40)}


def key_reads(keys: metaring.Keyspace) -> Calls:
    return [lambda: keys.get('key-0'), lambda: keys.get('new'), lambda: keys.get_record('key-1'),
            lambda: keys.ttl('key-1'), lambda: keys.multi_get([*KEYS, 'new']),
            lambda: list(keys.scan(page_size=15))]


def file_reads(volume: metaring.Volume) -> Calls:
    def read_opened() -> object:
        with volume.open('/d/f') as file:
            return file.read()

    return [read_opened, lambda: volume.stat('/'), lambda: volume.lstat('/d/link'),
            lambda: volume.stat_many(['/d', '/d/f']), lambda: volume.exists('/new'),
            lambda: volume.is_file('/d/f'), lambda: list(volume.list('/d', attributes=True)),
            lambda: list(volume.walk()), lambda: volume.readlink('/d/link'),
            lambda: volume.read_bytes('/d/large'), lambda: volume.list_xattr('/d/f'),
            lambda: volume.get_xattr('/d/f', 'user.a'), lambda: list(volume.du()),
            lambda: list(volume.find(attributes=True)), lambda: list(volume.find(xattr='user.a'))]


def fsspec_reads(fs: Any, top: str) -> Calls:
    return [lambda: fs.cat([f'{top}/d/f'], on_error='omit'), lambda: fs.exists(f'{top}/new'),
            lambda: fs.isfile(f'{top}/d/f'), lambda: fs.isdir(f'{top}/d'), lambda: fs.du(top),
            lambda: fs.glob(f'{top}/d/*'), lambda: list(fs.walk(top)), lambda: fs.ls(top),
            lambda: fs.head(f'{top}/d/f'), lambda: fs.get_mapper(top).get('d/f')]


def results(calls: Calls) -> list[object]:
    return [call() for call in calls]


class PythonSnapshots(FilesTest):
    def setUp(self) -> None:
        super().setUp()
        self.volume.mkdir('/d')
        self.volume.write_text('/d/f', 'old')
        self.volume.write_bytes('/d/large', os.urandom(200_000))
        self.volume.set_xattr('/d/f', 'user.a', 'old')
        self.volume.symlink('f', '/d/link')

    def other_client(self, **options: Any) -> metaring.Client:
        return self.enterContext(metaring.Client(**self.client.connection_options() | options))

    def filesystem(self, **options: Any) -> Any:
        return fsspec.filesystem('metaring', client=self.client, **options)

    def create_keys(self, client: metaring.Client) -> tuple[metaring.Keyspace, metaring.Keyspace]:
        """A keyspace and its snapshot."""
        live = client.keyspace(client.keyspace_create(f'{self.name}-keys').name)
        live.put_many(KEYS)
        client.snapshot_create(live.name, 's')
        return live, client.keyspace(live.name, snapshot='s')

    def snapshot(self) -> metaring.Volume:
        self.client.snapshot_create(self.name, 's')
        return self.client.volume(self.name, snapshot='s')

    def delete(self, keyspace: str) -> None:
        """Returns when every replica has dropped the snapshot."""
        self.client.snapshot_delete(keyspace, 's')
        stock = Snapshots.Client(self.stock_client(self.nodes[0])._iprot)
        request = ttypes.SnapshotListRequest(kv.Target(keyspace))
        wait_until(lambda: not stock.snapshot_list(request).deleting, 'the snapshot is erased')
        # Followers serve a snapshot until they have applied that. This waits for all of them.
        self.kvctl('cluster', 'verify')

    def assert_all_raise(self, error: type[Exception], calls: Calls) -> None:
        for number, call in enumerate(calls):
            with self.subTest(call=number):
                self.assertRaises(error, call)

    def test_create_list_and_delete(self) -> None:
        client, name = self.client, self.name
        first, second = (client.snapshot_create(name, each) for each in 'ba')
        self.assertAlmostEqual(first.created, time.time(), delta=60)
        self.assertEqual(client.snapshot_list(name), [first, second])
        self.assertRaises(metaring.Exists, client.snapshot_create, name, 'a')
        self.volume.write_bytes('/d/large', os.urandom(200_000))
        self.assertGreater(client.snapshot_list(name, with_usage=True)[1].bytes_held, 50_000)
        client.snapshot_delete(name, 'b')
        self.assertEqual(client.snapshot_list(name), [second])
        self.assertRaises(metaring.NotFound, client.snapshot_delete, name, 'b')
        self.assertRaises(metaring.NotFound, client.volume, name, snapshot='b')

    def test_schedule(self) -> None:
        client, name = self.client, self.name
        for every, keep in (0, 1), (0.5, 1), (1, 0), (1, None), (None, 1), (1, '2'), (1, 1 << 32):
            self.assertRaises(metaring.InvalidArgument, client.snapshot_schedule, name, every, keep)
        client.snapshot_schedule(name, datetime.timedelta(seconds=1), keep=2)
        schedule = client.snapshot_get_schedule(name)
        self.assertEqual((schedule.every, schedule.keep), (1, 2))
        wait_until(lambda: client.snapshot_list(name), 'the schedule has run')
        client.snapshot_schedule(name, None)
        self.assertIsNone(client.snapshot_get_schedule(name))
        self.assertTrue(client.snapshot_list(name)[0].scheduled)

    def test_a_change_without_a_reply_has_an_unknown_outcome(self) -> None:
        with mock.patch.object(self.client, 'call', side_effect=metaring.Unavailable('no reply')):
            self.assertRaises(metaring.UnknownOutcome, self.client.snapshot_create, self.name, 's')

    def test_an_invalid_name_or_id_never_means_live(self) -> None:
        for name in '', b'', 0, False, 'a\n', 'a' * 65:
            self.assert_all_raise(metaring.InvalidArgument, [
                lambda: self.client.keyspace(self.name, snapshot=name),
                lambda: self.client.volume(self.name, snapshot=name),
                lambda: self.filesystem(snapshot=name),
                lambda: self.client.snapshot_delete(self.name, name)])
        reply = ttypes.SnapshotListReply([ttypes.Snapshot(name='s')])
        with mock.patch.object(self.client, 'call', return_value=reply):
            self.assertRaises(metaring.Corrupt, self.client.volume, self.name, snapshot='s')

    def test_keys_stay_as_they_were_despite_the_read_cache(self) -> None:
        live, old = self.create_keys(self.other_client(read_cache_bytes=1 << 20, read_cache_ttl=60))
        before = results(key_reads(live))
        live.put_many({'key-0': 'new', 'new': 'new'})
        live.delete('key-1')
        for _ in range(2):
            self.assertEqual(live.get('key-0'), b'new')
            self.assertEqual(results(key_reads(old)), before)

    def test_files_stay_as_they_were_also_in_a_forked_child(self) -> None:
        before = results(file_reads(self.volume) + fsspec_reads(self.filesystem(), self.name))
        old = self.snapshot()
        reads = file_reads(old) + fsspec_reads(self.filesystem(snapshot='s'), self.name)
        self.volume.rmtree('/d')
        self.volume.touch('/new')
        self.assertEqual(results(reads), before)
        self.assertRaises(FileNotFoundError, old.stat, '/new')
        child = multiprocessing.get_context('fork').Process(
            target=lambda: self.assertEqual(results(reads), before))
        child.start()
        child.join()
        self.assertEqual(child.exitcode, 0)

    def test_writes_watches_and_history_are_refused(self) -> None:
        live, keys = self.create_keys(self.client)
        files, fs, path = self.snapshot(), self.filesystem(snapshot='s'), f'{self.name}/d/f'
        before = results(key_reads(live) + file_reads(self.volume))
        self.assert_all_raise(metaring.ReadOnly, [
            lambda: keys.put('new', ''), lambda: keys.put('new', '', ttl=60),
            lambda: keys.delete('key-0'), lambda: keys.put_many({'new': ''}),
            lambda: keys.delete_many(KEYS),
            lambda: keys.transact(metaring.Transaction().put('new', '')),
            lambda: files.write_text('/new', ''), lambda: files.open('/d/f', 'r+'),
            lambda: files.rmtree('/d'), lambda: files.chmod('/d', 0),
            lambda: files.import_tree(self.directory, '/d', delete=True),
            lambda: fs.pipe(path, b''), lambda: fs.rm(path), lambda: fs.mv(path, f'{path}2'),
            lambda: fs.copy(path, f'{path}2'), lambda: fs.put(__file__, path)])
        self.assert_all_raise(metaring.Unsupported, [
            keys.watch, keys.checkpoint, files.watch, lambda: files.watch(cursor='c'),
            lambda: keys.history('key-0'), lambda: keys.get('key-0', at_version=1)])
        self.assertEqual(results(key_reads(live) + file_reads(self.volume)), before)

    def test_reads_stay_trimmed_whatever_takes_the_name(self) -> None:
        client, name = self.client, self.name
        reads = file_reads(self.snapshot()) + fsspec_reads(self.filesystem(snapshot='s'), name)
        results(reads)
        keys = client.keyspace(name, snapshot='s')
        reads += key_reads(keys)
        self.delete(name)
        self.assert_all_raise(metaring.Trimmed,
                              reads + fsspec_reads(self.filesystem(snapshot='s'), name))
        client.keyspace_drop(name)
        self.assert_all_raise(metaring.Trimmed, reads)
        client.keyspace_create(name, mode='eventual')
        client.put(name, 'key-0', 'live')
        self.assert_all_raise(metaring.Trimmed, reads)
        self.assertRaises(metaring.ReadOnly, keys.put, 'key-0', '')
        self.assertRaises(metaring.InvalidArgument, keys.get, 'key-0', consistency='one')
        self.assertRaises(metaring.Unsupported, self.snapshot)
        client.keyspace_drop(name)
        client.create_volume(name)
        self.snapshot()
        self.assert_all_raise(metaring.Trimmed, reads)

    def test_pickles_keep_their_snapshot_and_new_filesystems_look_again(self) -> None:
        path = f'{self.name}/d/f'
        self.snapshot()
        self.volume.write_text('/d/f', 'new')
        ways, pickles = ({'client': self.client}, self.client.connection_options()), []
        for options in ways:
            opened = fsspec.open(f'metaring://{path}', snapshot='s', **options)
            with pickle.loads(pickle.dumps(opened)) as file:
                self.assertEqual(file.read(), b'old')
                self.addCleanup(file.fs.client.close)
            self.assertEqual(opened.fs.cat(path), b'old')
            pickles.append(pickle.dumps(opened.fs))
        self.assertEqual(self.filesystem().cat(path), b'new')
        self.delete(self.name)
        self.snapshot()
        for options, pickled in zip(ways, pickles):
            self.assertRaises(metaring.Trimmed, pickle.loads(pickled).cat, path)
            with fsspec.open(f'metaring://{path}', snapshot='s', **options) as file:
                self.assertEqual(file.read(), b'new')

    def test_generated_client_at_every_node(self) -> None:
        create = ttypes.SnapshotCreateRequest(self.target, 's', token=7)
        for node in self.nodes:
            files = self.stock_client(node)
            snapshots = Snapshots.Client(files._iprot)
            created = snapshots.snapshot_create(create).snapshot
            self.volume.write_text('/d/f', 'new')
            listed = snapshots.snapshot_list(ttypes.SnapshotListRequest(self.target))
            self.assertEqual(listed.snapshots, [created])
            old = kv.Target(self.name, checkpoint=created.checkpoint)
            read = FileReadRequest(target=old, path=b'/d/f', length=9)
            self.assertEqual(files.file_read(read).data, b'old')
            with self.assertRaises(kv.KvError) as refused:
                files.file_write(FileWriteRequest(target=old, path=b'/d/f', data=b'x'))
            self.assertEqual(refused.exception.code, kv.ErrorCode.READ_ONLY)
        snapshots.snapshot_delete(ttypes.SnapshotDeleteRequest(self.target, created.checkpoint))
        self.assertEqual(self.client.snapshot_list(self.name), [])


if __name__ == '__main__':
    main()
