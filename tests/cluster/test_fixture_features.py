# SPDX-License-Identifier: Apache-2.0
"""What releases from 0.2.0 on stored besides strong records and files is intact, and what their
clients saved is still accepted (fixtures/README.md)."""

import errno
import fcntl
import json
import subprocess
import time

from fixture_harness import Fixture
from fixture_reads import (CATALOG, LOCKED, catalog_of, comparable, history_of, metric_of,
                           metric_sum, search_results, seconds_of, values_of, watched)
from harness import COMMAND_SECONDS, ClusterTest, main, run, started, wait_until
from kv_wire import I32
from node_harness import KVCTL
from upgrade_harness import kvctl_json

LEVEL_ONE = {100: I32(1)}
ANTI_ENTROPY_NEVER_MS = 86_400_000


def is_due(entry):
    """The tests hold on any date, so each deadline is compared with the clock."""
    return bool(entry.get('expires_at')) and seconds_of(entry['expires_at']) < time.time()


def without_versions(records):
    return {key: record['values'] for key, record in records.items()}


def own_versions(node, keyspace):
    """By key in hex. At level one, a node that has every slot answers from its own copy."""
    versions, request = {}, {1: {1: keyspace, **LEVEL_ONE}}
    with node.connect() as connection:
        while True:
            page = connection.call('scan', request)
            versions.update({item.get(1, b'').hex(): item[2][3] for item in page.get(1, [])})
            if 2 not in page:
                return versions
            request[5] = page[2]


class Features(Fixture):
    def assert_history_and_ttls(self, target, expected, names, prefix=''):
        """The keyspaces `prefix` + name must equal the keyspaces `names` of the fixture."""
        for name in names:
            records = expected['values'][name]
            self.assertEqual(values_of(target, prefix + name),
                             {key: record for key, record in records.items() if not is_due(record)})
            histories = expected['history'].get(name, {})
            for key, versions in history_of(target, prefix + name, histories).items():
                if is_due(histories[key][0]):
                    self.assertEqual(versions.pop(0)['type'], 'expire')
                self.assert_fields(versions, histories[key])
            if histories:
                oldest = histories['trimmed'][-1]
                read = [KVCTL, 'get', prefix + name, 'trimmed', *target, '--at-version']
                # Under emulation, stderr has a warning about the address space.
                value = subprocess.check_output(map(str, [*read, oldest['version']]), text=True)
                self.assertEqual(value, oldest['value'])
                self.assertIn('(trimmed)', run(*read, oldest['version'] - 1, status=1))

    def assert_catalog(self, target, expected, mount):
        found = catalog_of(target, CATALOG)
        self.assertEqual(found.keys(), expected.keys())
        self.assert_fields(found, expected)
        self.assertEqual(sum(bool(file.get('content_absent')) for file in found.values()), 4)
        self.assertEqual((mount.start().path / 'note').read_text(), 'an ordinary file')
        self.assertEqual((mount.path / 'tape-3/nested/file').stat().st_size, 1000 ** 3)
        self.assert_errno(errno.ENODATA, (mount.path / 'tape-1/nested/file').read_bytes)
        mount.end()

    def test_the_fixture_has_something_to_compare(self):
        cluster = self.expected['cluster']
        for expected in (self.expected['embedded'], cluster):
            for name in ('history', 'ttl'):
                self.assertEqual({bytes.fromhex(key) for key, record
                                  in expected['values'][name].items() if record['expires_at']},
                                 {b'due', b'long'})
            for histories in expected['history'].values():
                self.assertEqual([[each['type'] for each in histories[key]]
                                  for key in ('trimmed', 'deleted', 'recreated')],
                                 [['put'] * 4, ['delete', 'put', 'put'], ['put', 'delete', 'put']])
        self.assertEqual([len(cluster['eventual'][name]) for name in ('lww', 'siblings')], [6, 7])
        self.assertEqual(len(cluster['eventual']['siblings'][b'contested'.hex()]['values']), 3)
        self.assertEqual([len(cluster['watches'][name]['events']) for name in ('keys', 'files')],
                         [25, 5])
        self.assertEqual((sum(cluster['hints']), len(cluster['locks'])), (6, 3))
        self.assertGreater(cluster['lease_sessions'], 0)

    def test_embedded_store(self):
        data, expected = self.fixture / 'embedded', self.expected['embedded']
        self.assertIn('metaring directory 2\n', (data / 'FORMAT').read_text())
        target = ['-e', f'embedded:{data}']
        self.assert_history_and_ttls(target, expected, ('history', 'ttl'))
        self.assert_catalog(target, expected['catalog'],
                            self.unmounted(f'volume={CATALOG}', data=data))

    def restore(self, kind, name, backup_format, target, prefix=''):
        backup = self.fixture / f'{name}.backup'
        self.assertTrue(backup.read_bytes().startswith(b'METARING BACKUP %d\n' % backup_format))
        run(KVCTL, 'backup', 'verify', backup)
        run(KVCTL, 'restore', f'--{kind}', prefix + name, backup, *target)

    def test_backups_restore_to_an_embedded_store(self):
        data, expected = self.directory / 'restored', self.expected['cluster']
        target = ['-e', f'embedded:{data}']
        for name in ('history', 'ttl'):
            self.restore('keyspace', name, 3, target)
        self.assert_history_and_ttls(target, expected, ('history', 'ttl'))
        self.restore('volume', CATALOG, 1, target)
        # A restore gives records new versions.
        files = {path: {name: value for name, value in file.items() if name != 'version'}
                 for path, file in expected['catalog'].items()}
        self.assert_catalog(target, files, self.unmounted(f'volume={CATALOG}', data=data))

    def assert_backups_restore_to_the_cluster(self, expected):
        target = self.nodes.target
        for name, records in expected['eventual_before_hints'].items():
            self.restore('keyspace', name, 2, target, 'restored-')
            self.assertEqual(without_versions(values_of(target, f'restored-{name}')),
                             without_versions(records))
        names = ('history', 'ttl', 'lww-history')
        for name in names:
            self.restore('keyspace', name, 3, target, 'restored-')
        self.assert_history_and_ttls(target, expected, names, 'restored-')
        self.restore('volume', LOCKED, 1, target, 'restored-')
        self.assertEqual(self.locks(f'restored-{LOCKED}'), [])
        self.assertEqual(self.nodes.kvctl('fs', 'cat', f'restored-{LOCKED}', '/cached/leased'),
                         'stored')

    def assert_watches_resume(self, watches):
        """From the first cursor and from that of each event, up to a change that is made now."""
        self.nodes.kvctl('put', 'watched', 'new', 'value')
        self.nodes.kvctl('fs', 'create', 'watched-files', '/dir/new')
        for watch in watches.values():
            events = watch['events']
            for done, cursor in enumerate([watch['cursor'], *(each['cursor'] for each in events)]):
                seen = watched(self.nodes.target, watch['command'], cursor, len(events) - done + 1)
                old = [event for event in seen if 'new' not in (event.get('key'),
                                                                event.get('name'))]
                self.assert_fields(comparable(old), comparable(events[done:]))

    def assert_searches_resume(self, searches):
        for method in ('file_find', 'file_du'):
            self.assertCountEqual(search_results(self.nodes[0], method, searches[method]['cursor']),
                                  searches[method]['results'])

    def assert_context_replaces_what_it_saw(self, context):
        self.nodes.kvctl('put', 'siblings', 'contested', 'merged', '--context', context)
        read, = kvctl_json('get', 'siblings', 'contested', *self.nodes.target)
        self.assertEqual(sorted(read['values']), ['merged', 'unseen'])

    def locks(self, volume):
        return json.loads(self.nodes.kvctl('volume', 'locks', volume, '-o', 'json'))

    def assert_dead_mount_keeps_its_locks_and_leases(self, expected):
        nodes = self.nodes
        self.assert_fields(self.locks(LOCKED), expected['locks'])
        wait_until(lambda: metric_sum(nodes, 'lease_sessions') == expected['lease_sessions'],
                   'the leaders have loaded the lease sessions')
        waits = metric_sum(nodes, 'lease_waits_total')
        with started(KVCTL, 'fs', 'rm', LOCKED, '/cached/leased', *nodes.target,
                     stdin=subprocess.DEVNULL) as removal:
            # A new leader delays any write once. Only a lease makes the retries wait as well.
            wait_until(lambda: metric_sum(nodes, 'lease_waits_total') >= waits + 3
                       or removal.poll() is not None, 'the removal waits for the lease')
            self.assertIsNone(removal.poll())
            nodes.kvctl('volume', 'evict', LOCKED, expected['locks'][0]['session'])
            self.assertEqual(removal.wait(COMMAND_SECONDS), 0)
        self.assertEqual(self.locks(LOCKED), [])
        mount = self.cluster_mount(LOCKED).start()
        with open(mount.path / 'whole', 'rb') as file:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        mount.end()
        mount.check()

    def test_three_nodes(self):
        expected = self.expected['cluster']
        nodes = self.start_nodes()
        self.assert_history_and_ttls(nodes.target, expected, ('history', 'ttl', 'lww-history'))
        nodes.kvctl('cluster', 'upgrade', '--yes')
        self.assert_dead_mount_keeps_its_locks_and_leases(expected)
        self.assert_history_and_ttls(nodes.target, expected, ('history', 'ttl', 'lww-history'))
        self.assert_watches_resume(expected['watches'])
        self.assert_searches_resume(expected['searches'])
        self.assert_catalog(nodes.target, expected['catalog'], self.cluster_mount(CATALOG))
        self.assert_context_replaces_what_it_saw(expected['context'])
        self.assert_backups_restore_to_the_cluster(expected)

    def assert_own_copy(self, node, keyspaces):
        for name, records in keyspaces.items():
            self.assertEqual(own_versions(node, name),
                             {key: record['version'] for key, record in records.items()})

    def read_in_session(self, keyspace, status=0):
        token = self.directory / 'token'
        token.write_text(self.expected['cluster']['tokens'][keyspace])
        return self.nodes.kvctl('get', keyspace, 'hinted', '--consistency', 'one',
                                '--session', token, status=status)

    def test_eventual_data_hints_and_session_tokens(self):
        expected = self.expected['cluster']
        nodes = self.prepare_nodes(store={'anti_entropy_interval_ms': ANTI_ENTROPY_NEVER_MS})
        # Node 3 was down during the last writes. The tokens know that it is behind.
        nodes[2].start()
        self.assert_own_copy(nodes[2], expected['eventual_before_hints'])
        for name in ('lww', 'siblings'):
            self.assertIn('session', self.read_in_session(name, status=1))
        nodes[2].kill()

        for node in nodes.all[:2]:
            node.start()
            self.assert_own_copy(node, expected['eventual'])
        self.assertEqual([metric_of(node, 'eventual_hints') for node in nodes.all[:2]],
                         expected['hints'])

        nodes[2].start()
        self.await_new_addresses()
        # The hints of the two deletes are dropped instead if the nodes, which compare their slots
        # once at startup, purge those tombstones first.
        wait_until(lambda: metric_sum(nodes, 'eventual_hints') == 0
                   and metric_sum(nodes, 'eventual_hints_delivered_total') >= 4,
                   'the hints are delivered')
        self.assert_own_copy(nodes[2], expected['eventual'])
        wait_until(lambda: not nodes.status()['problems'], 'the cluster is healthy')
        for name in ('lww', 'siblings'):
            self.assertEqual(values_of(nodes.target, name), expected['eventual'][name])
            self.assertEqual(self.read_in_session(name), 'written in a session')


class Version2(Features, ClusterTest):
    version = 2


class Version3(Features, ClusterTest):
    version = 3


if __name__ == '__main__':
    main()
