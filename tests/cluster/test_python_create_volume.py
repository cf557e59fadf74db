# SPDX-License-Identifier: Apache-2.0
"""Client.create_volume writes what `kvctl volume create` writes."""

import dataclasses
import json
import time
from typing import Any
from unittest import mock

from files_harness import FilesTest
from harness import main

import metaring
from metaring.protocol import decode_record, encode_record
from metaring.wire.records import ttypes as records

# The fields that are random or hold the time.
VARYING = {b'/~/0/v': (records.VolumeRecord, 'id', 'hash_seed', 'created_seconds', 'created_nanos'),
           b'/1/0/h': (records.DirectoryRecord, 'ctime_seconds', 'ctime_nanos')}


class CreateVolume(FilesTest):
    def stored(self, name: str) -> tuple[Any, dict[bytes, bytes]]:
        values = {item.key: item.value for item in self.client.scan(name)}
        for key, (kind, *fields) in VARYING.items():
            record = decode_record(values[key], kind())
            self.assertEqual(encode_record(record), values[key])
            for field in fields:
                setattr(record, field, None)
            values[key] = encode_record(record)
        info, = (each for each in self.client.keyspace_list() if each.name == name)
        return dataclasses.replace(info, name='', id=0), values

    def test_the_result_equals_that_of_kvctl(self) -> None:
        for number, options in enumerate((
                {}, {'catalog': True}, {'block_size': 4096, 'small_limit': 0},
                {'block_size': 512 << 10, 'small_limit': 128 << 10, 'max_bytes': 2**63 - 1,
                 'max_inodes': 7})):
            with self.subTest(options):
                self.kvctl('volume', 'create', f'kvctl{number}', *(
                    f'--{name.replace("_", "-")}' + ('' if value is True else f'={value}')
                    for name, value in options.items()))
                self.client.create_volume(f'python{number}', **options)
                self.assertEqual(self.stored(f'python{number}'), self.stored(f'kvctl{number}'))

    def test_the_volume_can_be_mounted_and_checked(self) -> None:
        self.name, began = 'mounted', time.time_ns()
        volume = self.client.create_volume(self.name)
        self.assertTrue(began <= volume.stat('/').mtime_ns <= time.time_ns())
        shown = json.loads(self.kvctl('volume', 'show', self.name, '-o', 'json'))
        self.assertRegex(shown['id'], '^[0-9a-f]{32}$')
        volume.write_text('/f', 'hello')
        mount = self.mounted()
        self.assertEqual((mount.path / 'f').read_text(), 'hello')
        mount.end()
        mount.check()

    def test_a_failure_changes_nothing(self) -> None:
        self.volume.touch('/kept')
        before = self.client.keyspace_list()
        self.assertRaises(metaring.Exists, self.client.create_volume, self.name)
        for options in ({'block_size': 2048}, {'block_size': 5000}, {'block_size': 1 << 20},
                        {'block_size': '64K'}, {'small_limit': -1}, {'small_limit': 65537},
                        {'block_size': 512 << 10, 'small_limit': 131073}, {'max_bytes': 2**63},
                        {'max_inodes': -1}, {'max_bytes': 1e9}):
            with self.subTest(options), self.assertRaises(metaring.InvalidArgument):
                self.client.create_volume('refused', **options)
        self.assertEqual((self.client.keyspace_list(), self.volume.listdir()), (before, ['kept']))

    def test_a_lost_reply_does_not_drop_a_volume_that_is_in_use(self) -> None:
        def lose_reply(*arguments, **options):
            transact(*arguments, **options)
            self.kvctl('fs', 'mkdir', 'used', '/kept')
            raise metaring.UnknownOutcome('no reply')
        transact = self.client.transact
        with mock.patch.object(self.client, 'transact', lose_reply):
            self.assertRaises(metaring.UnknownOutcome, self.client.create_volume, 'used')
        self.assertEqual(self.client.volume('used').listdir(), ['kept'])


class BeforeTheUpgrade(FilesTest):
    OPTIONS = {'count': 1, 'version': 1}

    def test_a_catalog_is_refused(self) -> None:
        with self.assertRaisesRegex(metaring.Unsupported, 'cluster upgrade'):
            self.client.create_volume('catalog', catalog=True)
        self.assertNotIn('catalog', [each.name for each in self.client.keyspace_list()])


if __name__ == '__main__':
    main()
