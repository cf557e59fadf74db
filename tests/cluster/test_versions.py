# SPDX-License-Identifier: Apache-2.0
"""History and TTLs through kvctl, Python, libmetaring and plain Thrift, on real nodes."""

import json
import pathlib
import time

from cluster_harness import metaring
from eventual_harness import EventualTest, when_available
from harness import ClusterTest, main, run, wait_until
from kv_wire import I32, I64, Refused
from library_client import LibraryClient
from node_harness import KVCTL

FORMAT_3_BACKUP = pathlib.Path(__file__).parent / 'fixtures/format-3.backup'
HOUR = 3600
INVALID_ARGUMENT, PERMISSION_DENIED, READ_ONLY, TRIMMED = 1, 4, 16, 29
LARGE = bytes(range(256)) * 12_000  # several chunks; two of them exceed a page


def lines_of(text):
    return [json.loads(line) for line in text.splitlines()]


def shape_of(history):
    return [each.value if each.type == 'put' else each.type for each in history]


def patiently(action):
    """On a busy machine, a node may take a live replica for unreachable for a moment."""
    results = []

    def succeeds():
        try:
            results.append(action())
        except (metaring.Unavailable, metaring.UnknownOutcome):
            pass
        return results
    wait_until(succeeds, 'enough replicas answer')
    return results[0]


class Embedded(ClusterTest):
    def kvctl(self, *arguments, status=0):
        return run(KVCTL, *arguments, '-e', f'embedded:{self.directory}/store', status=status)

    def put(self, *arguments):
        return json.loads(self.kvctl('put', *arguments, '-o', 'json'))['version']

    def history(self, keyspace, key):
        return lines_of(self.kvctl('history', keyspace, key, '-o', 'json'))

    def magic_of_backup(self, keyspace):
        file = self.directory / f'{keyspace}.backup'
        file.unlink(missing_ok=True)
        self.kvctl('backup', '--keyspace', keyspace, file)
        return file.read_bytes()[:17]

    def test_history(self):
        self.kvctl('keyspace', 'create', 'ks')
        first = self.put('ks', 'k', 'one')
        second = self.put('ks', 'k', 'two')
        self.assertIn('(trimmed)', self.kvctl('get', 'ks', 'k', '--at-version', first, status=1))
        self.assertEqual(self.magic_of_backup('ks'), b'METARING BACKUP 1')
        self.assertIn('directory 1', (self.directory / 'store/FORMAT').read_text())

        self.kvctl('keyspace', 'alter', 'ks', '--keep-versions', 3, '--keep-for', '1d')
        self.assertIn('directory 2', (self.directory / 'store/FORMAT').read_text())
        self.kvctl('delete', 'ks', 'k')
        self.put('ks', 'k', 'three')
        history = self.history('ks', 'k')
        self.assertEqual([each.get('value', each['type']) for each in history],
                         ['three', 'delete', 'two'])
        self.assertEqual(self.kvctl('get', 'ks', 'k', '--at-version', second), 'two')
        self.assertIn('was deleted', self.kvctl('get', 'ks', 'k', '--at-version',
                                                history[1]['version'], status=1))
        self.assertIn('not exist yet', self.kvctl('get', 'ks', 'k', '--at-version', 10**9,
                                                  status=1))
        self.assertIn('no retained versions', self.kvctl('history', 'ks', 'none', status=1))

        self.assertEqual(self.magic_of_backup('ks'), b'METARING BACKUP 3')
        self.kvctl('restore', self.directory / 'ks.backup', '--keyspace', 'copy')
        self.assertEqual(self.history('copy', 'k'), history)
        self.kvctl('keyspace', 'drop', 'copy')
        self.kvctl('keyspace', 'create', 'copy', '--keep-versions', 3)
        self.kvctl('history', 'copy', 'k', status=1)
        self.kvctl('keyspace', 'alter', 'ks', '--keep-versions', 0)
        self.assertEqual(len(self.history('ks', 'k')), 1)
        self.assertEqual(self.magic_of_backup('ks'), b'METARING BACKUP 1')

    def test_ttl(self):
        self.kvctl('keyspace', 'create', 'ks')
        self.put('ks', 'short', 'v', '--ttl', '50ms')
        self.put('ks', 'long', 'v', '--ttl', '1h')
        self.put('ks', 'cleared', 'v', '--ttl', '50ms')
        self.put('ks', 'cleared', 'w')
        time.sleep(0.06)  # the deadline has surely passed then
        self.assertEqual(self.kvctl('scan', 'ks', '--keys-only').split(), ['cleared', 'long'])
        self.assertEqual(self.kvctl('ttl', 'ks', 'cleared'), 'none\n')
        self.assertEqual(self.magic_of_backup('ks'), b'METARING BACKUP 3')
        self.kvctl('restore', self.directory / 'ks.backup', '--keyspace', 'copy')
        before, after = (json.loads(self.kvctl('get', name, 'long', '-o', 'json'))
                         for name in ('ks', 'copy'))
        self.assertEqual(before['expires_at'], after['expires_at'])
        self.assertTrue(0 < after['ttl_ms'] < HOUR * 1000)

    def test_a_restore_keeps_a_key_that_a_volume_would_use_for_its_writers(self):
        for name, options in (('plain', ()), ('versioned', ('--keep-versions', 2))):
            self.kvctl('keyspace', 'create', name, *options)
            self.put(name, '/~/0/w', 'mine')
            self.magic_of_backup(name)
            self.kvctl('restore', self.directory / f'{name}.backup', '--keyspace', f'{name}-copy')
            self.assertEqual(self.kvctl('get', f'{name}-copy', '/~/0/w'), 'mine')

    def test_bad_input(self):
        self.kvctl('keyspace', 'create', 'ks')
        self.kvctl('volume', 'create', 'files')
        for status, said, arguments in (
                (2, 'keep-versions', ('keyspace', 'create', 'new', '--keep-for', '1h')),
                (2, '1000', ('keyspace', 'create', 'new', '--keep-versions', 1001)),
                (2, 'is required', ('keyspace', 'alter', 'ks')),
                (1, 'volumes keep no', ('keyspace', 'alter', 'files', '--keep-versions', 2)),
                (2, 'duration', ('put', 'ks', 'k', 'v', '--ttl', '0s')),
                (2, 'duration', ('put', 'ks', 'k', 'v', '--ttl', '')),
                (2, '3650d', ('put', 'ks', 'k', 'v', '--ttl', '4000d')),
                (2, 'at-version', ('get', 'ks', 'k', '--at-version', 0))):
            self.assertIn(said, self.kvctl(*arguments, status=status))
        self.kvctl('get', 'ks', 'k', status=1)

    def test_the_fixture_of_format_3_restores(self):
        self.kvctl('restore', FORMAT_3_BACKUP, '--keyspace', 'ks')
        self.assertEqual([each.get('value', each['type']) for each in self.history('ks', 'k')],
                         ['three', 'delete', 'two'])
        self.assertEqual([each['type'] for each in self.history('ks', 'brief')], ['expire', 'put'])
        self.assertEqual(self.kvctl('get', 'ks', 'k'), 'three')


class OnNodes(EventualTest):
    def connect(self, **options):
        client = self.cluster.client(**options)
        self.addCleanup(client.close)
        return client

    def test_history_that_was_turned_off_does_not_come_back(self):
        self.start_cluster(1)
        client = self.connect()
        client.keyspace_create('ks', keep_versions=10, placement=metaring.Placement.WHOLE)
        many = metaring.Transaction()
        for number in range(8000):
            many.put(str(number), '')
        client.transact('ks', many.put('zz', 'secret'))
        client.delete('ks', 'zz')
        for versions in 0, 10:
            client.keyspace_set_history('ks', versions)
        self.assertEqual(shape_of(client.history('ks', 'zz')), [])

    def test_a_cluster_at_version_1_refuses_both(self):
        self.start_cluster(1, version=1)
        client = self.connect()
        client.keyspace_create('ks')
        for refused in (lambda: client.put('ks', 'k', 'v', ttl=5),
                        lambda: client.transact('ks', metaring.Transaction().put('k', 'v', ttl=5)),
                        lambda: client.history('ks', 'k'),
                        lambda: client.keyspace_set_history('ks', 2),
                        lambda: client.keyspace_create('new', keep_versions=2)):
            self.assertRaisesRegex(metaring.Unsupported, 'kvctl cluster upgrade', refused)
        for arguments in (('put', 'ks', 'k', 'v', '--ttl', '5s'),
                          ('keyspace', 'create', 'new', '--keep-versions', 2)):
            self.assertIn('kvctl cluster upgrade', self.kvctl(*arguments, status=1))
        self.assertIsNone(client.get('ks', 'k'))
        self.kvctl('cluster', 'upgrade', '--yes')
        client.put('ks', 'k', 'v', ttl=HOUR)

    def test_history_and_ttls(self):
        """One cluster for all parts, because starting it takes most of the time."""
        self.start(3)
        self.client = self.connect(read_cache_bytes=1 << 20, read_cache_ttl=HOUR)
        self.client.keyspace_create('ks', keep_versions=4, compression=metaring.Compression.ZSTD)
        self.ks = self.client.keyspace('ks')
        self.create('lww', '--keep-versions', 10)  # with room for writes that are retried
        self.lww = self.client.keyspace('lww', consistency='all')
        for part in (self.check_writes, self.check_expiry, self.check_plain_thrift,
                     self.check_forwarded_copy, self.check_volume,
                     self.check_library, self.check_lww, self.check_backups,
                     self.check_failover_and_moves):
            part()

    def check_writes(self):
        first = self.ks.put('k', 'one')
        second = self.ks.put('k', 'two' * 1000)
        self.ks.delete('k')
        keys = [f'key-{number}' for number in range(20)]
        self.ks.put_many(dict.fromkeys(keys, 'bulk'))
        across = metaring.Transaction()
        for key in ('k', *keys):
            across.put(key, 'across')
        self.assertTrue(self.ks.transact(across))
        self.ks.delete_many(keys)
        self.ks.put('k', 'last')
        self.assertEqual(shape_of(self.ks.history('k')),
                         [b'last', b'across', 'delete', b'two' * 1000])
        for key in keys:
            self.assertEqual(shape_of(self.ks.history(key)), ['delete', b'across', b'bulk'])
        self.assertEqual(self.ks.get('k', at_version=second), b'two' * 1000)
        self.assertRaises(metaring.Trimmed, self.ks.get, 'k', at_version=first)

        self.client.keyspace_create('large', keep_versions=3)
        for prefix in (b'1', b'2', b'3'):
            self.client.put('large', 'k', prefix + LARGE)
        self.assertEqual(shape_of(self.client.history('large', 'k')),
                         [prefix + LARGE for prefix in (b'3', b'2', b'1')])

    def has_expired_unread(self, key):
        """A stale read neither logs an expiry nor hides a missing one from the history."""
        with self.cluster.client(read_mode='stale') as stale:
            return [each.type for each in stale.history('ks', key)][:1] == ['expire']

    def check_expiry(self):
        self.ks.put('long', 'v', ttl=HOUR)
        self.assertTrue(0 < self.ks.ttl('long') <= HOUR)
        self.ks.put('cleared', 'v', ttl=HOUR)
        self.ks.put('cleared', 'w')
        self.assertIsNone(self.ks.ttl('cleared'))
        self.ks.put('unread', 'v', ttl=0.05)
        wait_until(lambda: self.has_expired_unread('unread'), 'the leader logs the expiry')

        absent = metaring.Transaction().require_absent('k0').require_absent('brief')
        for number in range(1, 8):
            absent.require_absent(f'k{number}')
        for is_gone in (lambda: self.ks.get('brief') is None,
                        lambda: self.ks.multi_get(['k', 'brief'])[1] is None,
                        lambda: not list(self.ks.scan('brief')),
                        lambda: not self.ks.delete('brief'),
                        lambda: self.ks.transact(absent)):
            self.ks.transact(metaring.Transaction().put('brief', 'v', ttl=0.001))
            time.sleep(0.002)  # the deadline has surely passed then
            self.assertTrue(is_gone())
        self.assertEqual(shape_of(self.ks.history('brief', limit=2)), ['expire', b'v'])
        self.client.keyspace_create('parent', placement=metaring.Placement.PARENT)
        self.client.put('parent', 'd/brief', 'v', ttl=0.001)
        time.sleep(0.002)
        self.assertTrue(self.client.transact('parent',
                                             metaring.Transaction().require_range_empty('d/')))
        self.ks.put('cached', 'v', ttl=0.3)
        wait_until(lambda: self.ks.get('cached') is None, 'the read cache does not keep the key')

    def check_plain_thrift(self):
        """Two of the three nodes have to forward."""
        ks = {1: 'ks'}
        for node in self.running():
            with node.connect() as raw:
                put = {1: ks, 2: 'raw', 3: node.name, 6: I64(HOUR * 1000)}
                version = when_available(lambda: raw.call('put_expiring', put))[1]
                newest = when_available(lambda: raw.call('history', {1: ks, 2: 'raw'}))[1][0]
                self.assertEqual((newest[3], newest[5]), (version, node.name.encode()))
                self.assert_refused(TRIMMED, raw, 'history', {1: ks, 2: 'k', 3: I64(1)})
                self.assert_refused(INVALID_ARGUMENT, raw, 'put_expiring', {1: ks, 2: 'raw'})
                self.assert_refused(READ_ONLY, raw, 'history_import',
                                    {1: ks, 2: [{1: 'k', 2: I32(1), 3: I64(5)}]})
        with self.node(1).connect('alice') as alice:
            self.assert_refused(PERMISSION_DENIED, alice, 'history', {1: ks, 2: 'k'})
            self.client.grant_set('alice', 'ks', metaring.Access.READ)
            wait_until(lambda: self.is_served(alice, 'history', {1: ks, 2: 'k'}), 'alice may read')
            self.assert_refused(PERMISSION_DENIED, alice, 'put_expiring', {1: ks, 6: I64(5)})

    def check_forwarded_copy(self):
        """Each node exports and imports a key whose slot only one of them leads."""
        def call(node, method, request):
            with node.connect() as raw:
                return when_available(lambda: raw.call(method, request))
        self.client.keyspace_create('source', keep_versions=9)
        call(self.node(1), 'keyspace_create', {1: {1: 'target', 10: I64(1), 200: I32(9)}})
        for node in self.running():
            self.client.put('source', 'k', node.name)
            pages = [call(node, 'history_export', {1: {1: 'source'}, 2: I32(slot)})
                     for slot in range(self.cluster.ring_size)]
            newest = next(page[1][0] for page in pages if page.get(1))
            version = {1: 'k', 2: I32(1), 3: I64(newest[3]), 4: I64(newest[4]), 5: newest[5]}
            call(node, 'history_import', {1: {1: 'target'}, 2: [version]})
        call(self.node(1), 'keyspace_finish', {1: 'target'})
        self.assertEqual(self.client.history('target', 'k'), self.client.history('source', 'k'))

    def check_volume(self):
        self.kvctl('volume', 'create', 'files')
        self.assertRaisesRegex(metaring.Unsupported, 'volumes keep no history',
                               self.client.keyspace_set_history, 'files', 2)

    @staticmethod
    def is_served(connection, method, request):
        try:
            return connection.call(method, request)
        except Refused:
            return False

    def assert_refused(self, code, connection, method, request):
        with self.assertRaises(Refused) as caught:
            when_available(lambda: connection.call(method, request))
        self.assertEqual(caught.exception.code, code, caught.exception)

    def check_library(self):
        config, pki = self.directory / 'kvctl.toml', self.node(1).pki
        config.write_text(f'endpoints = ["{self.node(1).address}"]\nca = "{pki}/ca.crt"\n'
                          f'cert = "{pki}/root.crt"\nkey = "{pki}/root.key"\n')
        library = LibraryClient(config, cache=True)
        self.addCleanup(library.close)
        self.client.keyspace_create('library')
        library.call('set_history', keyspace='library', versions=2)
        wait_until(lambda: self.all_nodes_keep('library', 2), 'every node has the setting')

        def call(op, **request):
            return library.call(op, keyspace='library', key='k', **request)
        first, second = call('put', value='1'), call('put', value='2')
        self.assertIsNone(call('get_ttl'))
        third = call('put_ttl', value='3', ttl_ms=HOUR * 1000)
        self.assertEqual(call('history'), [[1, third, '3'], [1, second, '2']])
        self.assertEqual(call('history', at_version=second), '2')
        self.assertRaises(metaring.Trimmed, call, 'history', at_version=first)
        self.assertTrue(0 < call('get_ttl') <= HOUR * 1000)
        self.assertRaises(metaring.InvalidArgument, call, 'commit_ttl', value='4', ttl_ms=0)
        call('commit_ttl', value='4', ttl_ms=300)
        wait_until(lambda: call('get') is None, 'the key expires')

    def all_nodes_keep(self, keyspace, versions):
        def kept_at(node):
            with node.connect() as raw:
                listed = when_available(lambda: raw.call('keyspace_list', {}))[1]
            return next((each.get(200) for each in listed if each[1] == keyspace.encode()), None)
        return all(kept_at(node) == versions for node in self.running())

    def check_lww(self):
        first = patiently(lambda: self.lww.put('k', 'one'))
        second = patiently(lambda: self.lww.put('k', 'two'))
        self.assertEqual(patiently(lambda: self.lww.get('k', at_version=first)), b'one')
        patiently(lambda: self.lww.delete('k'))
        self.assertEqual(shape_of(patiently(lambda: self.lww.history('k')))[0], 'delete')
        self.assertEqual(patiently(lambda: self.lww.get('k', at_version=second)), b'two')
        for _ in range(10):
            patiently(lambda: self.lww.put('k', 'more'))
        with self.assertRaises(metaring.Trimmed):
            patiently(lambda: self.lww.get('k', at_version=second))
        self.assertIn('need a strong', self.kvctl('put', 'lww', 'k', 'v', '--ttl', '1s', status=1))
        self.assertRaises(metaring.Unsupported, self.lww.put, 'k', 'v', ttl=1)
        self.assertIn('siblings cannot keep history', self.kvctl(
            'keyspace', 'create', 'siblings', '--mode', 'eventual', '--conflict', 'siblings',
            '--keep-versions', 2, status=2))

    def complete(self, *arguments):
        """A backup or restore, resumed if an lww replica seems unreachable for a moment."""
        said = [self.kvctl(*arguments, status=None)]

        def is_done():
            if '--resume' not in said[-1]:
                return True
            said.append(self.kvctl(*arguments, '--resume', status=None))
            return False
        wait_until(is_done, f'the {arguments[0]} is complete')
        self.assertRegex(said[-1], r'records (saved|restored)')

    def check_backups(self):
        for name, keys in (('ks', ('k', 'key-3', 'long', 'unread')), ('lww', ('k',)),
                           ('large', ('k',))):
            file = self.directory / f'{name}.backup'
            self.complete('backup', '--keyspace', name, file)
            self.complete('restore', file, '--keyspace', f'{name}-copy')
            for key in keys:
                self.assertEqual(patiently(lambda: self.client.history(f'{name}-copy', key)),
                                 patiently(lambda: self.client.history(name, key)))
        copy = self.client.keyspace('ks-copy')
        self.assertTrue(0 < copy.ttl('long') < HOUR)
        self.assertGreater(copy.put('k', 'later'), self.ks.history('k')[0].version)

        self.client.keyspace_create('ttl')
        self.client.put('ttl', 'k', 'v', ttl=HOUR)
        self.kvctl('backup', '--keyspace', 'ttl', self.directory / 'ttl.backup')
        self.kvctl('restore', self.directory / 'ttl.backup', '--keyspace', 'ttl-copy')
        self.assertTrue(0 < self.client.keyspace('ttl-copy').ttl('k') < HOUR)

    def replicas_are_equal(self):
        return ' 0 damaged, 0 diverged, 0 not compared' in self.kvctl('cluster', 'verify',
                                                                      status=None)

    def check_failover_and_moves(self):
        keys = ('k', 'key-3', 'long', 'raw')
        before = [self.ks.history(key) for key in keys]
        timed = [f'timed-{number}' for number in range(8)]
        self.kvctl('keyspace', 'alter', 'ks', '--replicas', 4)
        for key in timed:
            self.ks.put(key, 'v', ttl=1)
        self.node(3).kill()
        self.kvctl('cluster', 'replace', 3, self.start_new_node().node_address, '--yes', '--wait')
        self.kvctl('cluster', 'wait')
        self.assertEqual([self.ks.history(key) for key in keys], before)
        self.assertTrue(0 < self.ks.ttl('long') < HOUR)
        for key in timed:
            wait_until(lambda: self.has_expired_unread(key), f'{key} expires')
        wait_until(self.replicas_are_equal, 'the replicas are verified')


if __name__ == '__main__':
    main()
