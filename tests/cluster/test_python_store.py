# SPDX-License-Identifier: Apache-2.0
"""The Python client on three nodes: DistributedKVStore, health and bulk writes."""

import concurrent.futures
import ipaddress
import json
import os

from harness import main, run, wait_until
from library_client import LibraryClient
from node_harness import KVCTL
from shared_cluster import TIMEOUT_SECONDS, SharedClusterTest, metaring


class Store(SharedClusterTest):
    def store(self, name='root', host='127.0.0.1', **options):
        port = int(self.nodes[0].address.rpartition(':')[2])
        store = metaring.DistributedKVStore(
            1, lambda: [host], port=port,
            **{'timeout': TIMEOUT_SECONDS, **self.files(name), **options})
        self.addCleanup(store.close)
        return store

    def kvctl_health(self, *arguments, status=0):
        options = [word for name, file in self.files('stranger').items()
                   for word in (f'--{name}', file)]
        return run(KVCTL, 'health', '--endpoints', self.nodes[0].address, *options, *arguments,
                   status=status)

    def library(self):
        config = self.directory / 'kvctl.toml'
        config.write_text(f'endpoints = ["{self.nodes[0].address}"]\n' + ''.join(
            f'{field} = "{path}"\n' for field, path in self.files('stranger').items()))
        library = LibraryClient(config)
        self.addCleanup(library.close)
        return library

    def test_the_simplest_program(self):
        store = self.store()
        self.assertIsNone(store.get('key'))
        store.put('key', 'välue')
        self.assertEqual(store.get('key'), 'välue'.encode())
        text = self.store(host=ipaddress.ip_address('127.0.0.1'), encoding='utf-8', mode='strong')
        self.assertEqual(text.get('key'), 'välue')
        self.store(encoding='latin-1').put_many({'other': 'ä'})
        self.assertEqual(store.get('other'), b'\xe4')
        self.assertRaises(UnicodeDecodeError, text.get, 'other')
        self.assertIs(store.delete('key'), True)
        self.assertIsNone(text.get('key'))
        wait_until(lambda: store.health_check() is True, 'the store is healthy')
        with self.assertRaisesRegex(metaring.InvalidArgument, 'is strong, not eventual'):
            self.store(mode='eventual').get('key')
        for wrong in ({'mode': 'quick'}, {'encoding': 'hex'}, {'encoding': 'none'}):
            self.assertRaises(metaring.InvalidArgument, self.store, **wrong)

    def test_programs_that_start_together_share_the_keyspace(self):
        stores = [self.store(keyspace='together') for _ in range(4)]
        with concurrent.futures.ThreadPoolExecutor(4) as threads:
            list(threads.map(lambda at: stores[at].put(f'k{at}', 'v'), range(4)))
        self.assertEqual(len(list(self.admin.scan('together'))), 4)

    def test_the_error_gives_the_commands_if_the_certificate_may_not_create(self):
        store = self.store('app', keyspace='jobs')
        with self.assertRaisesRegex(metaring.PermissionDenied, '`kvctl keyspace create jobs`.*'
                                    '`kvctl grant set app jobs write`'):
            store.put('k', 'v')
        self.admin.grant_set('app', 'jobs', metaring.Access.WRITE)
        with self.assertRaisesRegex(metaring.NotFound, '`kvctl keyspace create jobs`'):
            store.put('k', 'v')
        self.admin.grant_set('app', 'jobs', metaring.Access.ADMIN)
        store.put('k', 'v')
        self.assertEqual(self.admin.get('jobs', 'k'), b'v')

    def test_health_is_false_without_a_majority(self):
        client, store = self.client(self.nodes[0].address, 'stranger'), self.store(timeout=2)
        self.kill(self.nodes[1])
        wait_until(client.health_check, 'two nodes serve all data')
        wait_until(lambda: self.kvctl_health('--cluster', status=None).startswith('ok: '),
                   'kvctl sees that too')
        library = self.library()
        wait_until(lambda: library.call('check_cluster') == [True, True], 'libmetaring sees that')
        self.kill(self.nodes[2])
        wait_until(lambda: store.health_check() is False, 'the store is unhealthy')
        wait_until(lambda: not client.health_check(timeout=4), 'the data is unavailable')
        with concurrent.futures.ThreadPoolExecutor(1) as threads:  # each takes five seconds
            checked = threads.submit(library.call, 'check_cluster')
            report = json.loads(self.kvctl_health('--cluster', '-o', 'json', status=1))
        self.assertEqual(checked.result(), [False, False])
        self.assertEqual((report['health'], report['readable'], report['writable']),
                         ('ok', False, False))
        self.assertIn('slots', report['data_message'])
        self.assertTrue(client.health_check(check_data=False))
        self.assertEqual(self.kvctl_health().splitlines()[0], 'ok')

    def test_bulk_writes(self):
        self.admin.keyspace_create('bulk', compression=metaring.Compression.ZSTD)
        keyspace = self.client(read_cache_bytes=1 << 20, read_cache_ttl=3600).keyspace('bulk')
        items = {b'%04d' % number: b'%d' % number for number in range(1500)}
        items.update({b'': b'', b'large': os.urandom(1 << 20), b'packed': b'a' * 5000})
        self.assertIsNone(keyspace.get('0007'))
        self.assertEqual(keyspace.put_many(iter(items.items())), len(items))
        self.assertEqual(keyspace.get('0007'), b'7')
        self.assertEqual({item.key: item.value for item in keyspace.scan()}, items)
        self.assertEqual(keyspace.put_many(('twice', str(number)) for number in range(5)), 5)
        self.assertEqual(keyspace.get('twice'), b'4')
        self.assertEqual(keyspace.delete_many(['0007', 'none', 'twice', 'twice']), 2)
        self.assertIsNone(keyspace.get('0007'))
        self.assertEqual(keyspace.put_many([]), 0)
        for wrong in (['ab'], [('k', 5)], [(b'k' * ((1 << 20) + 1), 'v')]):
            self.assertRaises(metaring.InvalidArgument, keyspace.put_many, wrong)
        self.assertRaises(metaring.NotFound, self.admin.put_many, 'none', {'k': 'v'})
        self.assertRaises(metaring.PermissionDenied, self.client(name='stranger').put_many, 'bulk',
                          {'k': 'v'})

    def test_bulk_writes_outlast_a_stopped_node(self):
        def items():
            for number in range(1200):
                if number == 1100:  # the first batch is stored
                    self.freeze(self.cluster.leaders()[0])
                yield b'stopped/%04d' % number, b'v'
        client = self.client()
        self.assertEqual(client.put_many('ks', items()), 1200)
        self.assertEqual(len(list(client.scan('ks', 'stopped/'))), 1200)


if __name__ == '__main__':
    main()
