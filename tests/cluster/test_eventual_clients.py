#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Eventual keyspaces through Python, libmetaring and kvctl, on three real nodes."""

import concurrent.futures
import itertools
import json
import pathlib
import random
import time
import unittest.mock

from admin_harness import AdminTest
from cluster_harness import metaring
from harness import FUSEFS, main, run, wait_until
from library_client import LibraryClient, joined
from metaring.eventual import EventualCall
from metaring.eventual_writes import EventualWrites
from metaring.wire.kv import ttypes
from mount_harness import ClusterMount
from reply_trap import ReplyTrap

LANGUAGES = ('python', 'c++')
FORMAT_2_BACKUP = pathlib.Path(__file__).parent / 'fixtures/format-2.backup'
UNMET = 'consistency level '
ADVICE = 'need a strong keyspace'


class Patient:
    """A client or keyspace that repeats a call whose level was not met. That happens just after a
    node has returned, and when a busy machine makes a live node look unreachable."""

    def __init__(self, target):
        self._target = target

    def keyspace(self, *arguments, **options):
        return Patient(self._target.keyspace(*arguments, **options))

    def __getattr__(self, name):
        def call(*arguments, **options):
            results = []

            def succeeds():
                try:
                    result = getattr(self._target, name)(*arguments, **options)
                    results.append(list(result) if name == 'scan' else result)
                except (metaring.Unavailable, metaring.UnknownOutcome) as error:
                    if UNMET not in error.message:
                        raise
                return results
            wait_until(succeeds, 'enough replicas answer')
            return results[0]
        return call


def pairs(items):
    return [(item.key, item.value) for item in items]


class ClientsTest(AdminTest):
    def setUp(self):
        super().setUp()
        self.start()
        self._configs, self._repeats = itertools.count(), itertools.count()
        self.admin = self.client('python')
        self.admin.keyspace_create('strong')
        self.cluster.await_whole()

    def client(self, language, endpoints=None, name='root', patient=True, **options):
        pki = self.nodes[0].pki
        self.nodes[0].context(name)
        config = self.directory / f'client-{next(self._configs)}.toml'
        config.write_text(
            f'endpoints = {json.dumps(endpoints or [node.address for node in self.nodes])}\n'
            f'ca = "{pki}/ca.crt"\ncert = "{pki}/{name}.crt"\nkey = "{pki}/{name}.key"\n')
        client = (metaring.Client(config=config, **options) if language == 'python'
                  else LibraryClient(config, **options))
        self.addCleanup(client.close)
        return Patient(client) if patient else client

    def kvctl(self, *command, status=0, **options):
        """As patient as the clients."""
        while True:
            try:
                output = super().kvctl(*command, status=status, **options)
                if status is None or not self.said.startswith(f'kvctl: {UNMET}'):
                    return output
            except AssertionError:
                if UNMET not in self.said:
                    raise
            self.assertLess(next(self._repeats), 1000, self.said)
            if command[0] in ('backup', 'restore') and '--resume' not in command:
                command += ('--resume',)

    def eventual(self, name, **options):
        """Creates it, and waits until every node serves it."""
        self.admin.keyspace_create(name, mode='eventual', **options)
        self.await_served(name)
        return self.admin.keyspace(name)

    def await_served(self, name):
        for node in self.nodes:
            def is_served(address=node.address):
                self.kvctl('scan', name, '--keys-only', '--consistency', 'all', '-e', address,
                           status=None)
                return not self.said
            wait_until(is_served, f'{name} is served')

    def check_all(self, *checks):
        for check, language in itertools.product(checks, LANGUAGES):
            with self.subTest(check=check.__name__, language=language):
                check(language)


class Healthy(ClientsTest):
    def test_libraries(self):
        self.eventual('lww', compression=metaring.Compression.ZSTD)
        self.client('c++').call('create', keyspace='sib')
        self.await_served('sib')
        self.check_all(self.check_records, self.check_siblings, self.check_refusals,
                       self.check_cache)
        self.check_session_ahead_of_all_replicas()
        self.check_session_that_advances_during_a_read()
        self.check_recreated_keyspace()
        self.check_scans_of_recreated_keyspaces()

    def check_records(self, language):
        keyspace = self.client(language).keyspace('lww')
        records = {f'{language}/{number:02}': str(number) for number in range(30)}
        records[f'{language}/empty'] = ''
        records[f'{language}/large'] = 'compressible ' * 100_000
        records[f'{language}/k'.ljust(1 << 20, 'k')] = 'long key'
        versions = [keyspace.put(key, value, consistency=level) for (key, value), level
                    in zip(records.items(), itertools.cycle(('one', 'quorum', 'all', None)))]
        self.assertEqual(versions, sorted(set(versions)))
        keyspace.put('', language)
        self.assertEqual(keyspace.get(''), language.encode())
        self.assertTrue(keyspace.delete(f'{language}/02', consistency='all'))
        del records[f'{language}/02']
        expected = sorted((key.encode(), value.encode()) for key, value in records.items())
        self.assertEqual(pairs(keyspace.scan(f'{language}/', page_size=1, consistency='all')),
                         expected)
        self.assertEqual(keyspace.multi_get([*records, f'{language}/02'], consistency='all'),
                         [value.encode() for value in records.values()] + [None])
        self.assertIsNone(keyspace.get(f'{language}/02', consistency='one'))

    def check_siblings(self, language):
        client = self.client(language)
        keyspace, key = client.keyspace('sib'), f'{language}/tags'
        self.assertEqual(keyspace.get_siblings(key).values, [])
        for value in ('red', 'blue', 'blue'):
            keyspace.put(key, value)
        values, context = keyspace.get_siblings(key)
        self.assertEqual(values, [b'blue', b'red'])
        with self.assertRaisesRegex(metaring.Conflict, '2 concurrent values'):
            keyspace.get(key)
        merging = client.keyspace('sib', merge=joined)
        self.assertEqual(merging.get(key), b'blue+red')
        self.assertEqual(merging.multi_get([key, 'none']), [b'blue+red', None])
        self.assertEqual(pairs(merging.scan(language)), [(key.encode(), b'blue+red')])
        keyspace.put(key, 'unseen')
        keyspace.put(key, 'purple', context=context)
        self.assertEqual(merging.get(key), b'purple+unseen')
        keyspace.delete(key, context=context)
        self.assertFalse(keyspace.delete(key, context=b''))
        self.assertEqual(merging.get(key), b'purple+unseen')
        with self.assertRaisesRegex(metaring.InvalidArgument, 'context'):
            keyspace.put('another key', 'x', context=context)
        self.assertTrue(keyspace.delete(key))
        self.assertIsNone(keyspace.get(key))
        # An earlier delete may have missed its level, so a repeated one must write too.
        deleted = self.versions_of('sib', key)
        self.assertFalse(keyspace.delete(key))
        self.assertNotEqual(self.versions_of('sib', key), deleted)

    def versions_of(self, keyspace, key):
        session = metaring.Session()
        self.admin.keyspace(keyspace, session=session).get(key)
        return session.token()

    def check_session_ahead_of_all_replicas(self):
        session = metaring.Session()
        stamp = self.admin.keyspace('lww', session=session).put('ahead', 'old')
        ahead = metaring.Session(session.token().replace(f'{stamp:x}', f'{stamp + 1:x}'))
        self.assertRaises(metaring.Unavailable, self.admin.keyspace('lww', session=ahead).get,
                          'ahead')

    def check_session_that_advances_during_a_read(self):
        session = metaring.Session()
        keyspace = self.admin.keyspace('lww', session=session)
        keyspace.put('overlapped', 'old')
        read_at = EventualCall._read_at

        def read_and_write(*arguments):
            answers = read_at(*arguments)
            keyspace.put('overlapped', 'new')
            return answers
        with unittest.mock.patch.object(EventualCall, '_read_at', read_and_write):
            self.assertEqual(keyspace.get('overlapped', consistency='all'), b'old')
        self.assertEqual(keyspace.get('overlapped'), b'new')

    def check_refusals(self, language):
        client = self.client(language)
        with self.assertRaisesRegex(metaring.Unsupported, ADVICE):
            client.keyspace('lww').transact(metaring.Transaction().put('k', 'v'))
        with self.assertRaisesRegex(metaring.InvalidArgument, 'only to an eventual keyspace'):
            client.keyspace('strong').put('k', 'v', consistency='one')
        with self.assertRaisesRegex(metaring.InvalidArgument, 'takes no context'):
            client.keyspace('lww').put('k', 'v', context=b'x')
        with self.assertRaisesRegex(metaring.InvalidArgument, 'limit'):
            client.keyspace('lww').put('k' * (2 << 20), 'v')
        self.admin.grant_set('reader', 'lww', metaring.Access.READ)
        reader = self.client(language, name='reader').keyspace('lww')

        def may_read():
            try:
                return reader.get('missing') is None
            except (metaring.PermissionDenied, metaring.NotFound):
                return False
        wait_until(may_read, 'the grant has arrived')
        with self.assertRaises(metaring.PermissionDenied):
            reader.put('k', 'v')

    def check_cache(self, language):
        options = {'cache': True} if language == 'c++' else {'read_cache_bytes': 1 << 20,
                                                             'read_cache_ttl': 3600}
        cached = self.client(language, **options).keyspace('lww')
        cached.put('cached', 'own', consistency='all')
        self.assertEqual(cached.get('cached', consistency='one'), b'own')
        self.admin.put('lww', 'cached', 'other', consistency='all')
        self.assertEqual(cached.get('cached', consistency='one'), b'own')
        self.assertEqual(cached.get('cached'), b'other')
        cached.put('cached', 'again', consistency='all')
        self.assertEqual(cached.get('cached', consistency='one'), b'again')
        self.assertEqual(cached.get('cached'), b'again')

    def check_scans_of_recreated_keyspaces(self):
        def whole(name):
            self.admin.keyspace_create(name, placement=metaring.Placement.WHOLE)
        client = self.client('python', patient=False)
        for name, create in (('a', self.admin.keyspace_create), ('b', whole), ('c', self.eventual)):
            create(name)
            self.admin.put_many(name, {'x': 'old', 'y': 'old'})
            scan = client.scan(name, page_size=1)
            next(scan)
            self.admin.keyspace_drop(name)
            create(name)
            with self.subTest(name):
                self.assertRaises(metaring.Stale, list, scan)

    def check_recreated_keyspace(self):
        keyspace = self.admin.keyspace('lww')
        self.assertEqual(keyspace.get('cached'), b'again')
        self.admin.keyspace_drop('lww')
        self.admin.keyspace_create('lww')
        for node in self.nodes:
            wait_until(lambda: b'"strong"' in self.kvctl('keyspace', 'show', 'lww', '-o', 'json',
                                                         '-e', node.address, status=None),
                       'the node has the new keyspace')
        self.assertIsNone(keyspace.get('cached'))

    def test_kvctl(self):
        self.eventual('lww')
        self.eventual('sib', conflict='siblings', consistency='all', replicas=3)
        for check in (self.check_kvctl_siblings, self.check_kvctl_refusals, self.check_backup,
                      self.check_format_2):
            with self.subTest(check=check.__name__):
                check()

    def check_kvctl_siblings(self):
        self.kvctl('put', 'sib', 'k', 'one\nline')
        self.assertEqual(self.kvctl('get', 'sib', 'k'), b'one\nline')
        self.kvctl('put', 'sib', 'k', 'two', '--consistency', 'quorum')
        self.assertEqual(self.kvctl('get', 'sib', 'k', '--consistency', 'quorum', status=1),
                         b'two\none\\x0aline\n')
        said, shown = self.said, self.kvctl_json('get', 'sib', 'k')
        self.assertEqual((shown['value'], shown['values']), ('two', ['two', 'one\nline']))
        self.assertIn(f'--context {shown["context"]}', said)
        self.assertEqual(self.kvctl('scan', 'sib'), b'k\ttwo\tone\\x0aline\n')
        self.kvctl('put', 'sib', 'k', 'x', '--context', 'nonsense', status=2)
        self.kvctl('put', 'sib', 'k', 'both', '--context', shown['context'])
        self.kvctl('delete', 'sib', 'k', '--context', '', status=1)
        self.assertEqual(self.kvctl('get', 'sib', 'k'), b'both')
        self.kvctl('delete', 'sib', 'k')
        self.kvctl('get', 'sib', 'k', status=1)
        report = self.kvctl_json('bench', 'kv', 'lww', '--consistency', 'quorum', '--keys', 20,
                                 '--operations', 40)
        self.assertEqual([result['ops'] for result in report['results']], [40, 40])

    def check_kvctl_refusals(self):
        for command in (('txn', 'lww'), ('fs', 'ls', 'lww', '/')):
            self.kvctl(*command, given=b'{"then": [{"put": ["k", "v"]}]}', status=1)
            self.assertIn(ADVICE, self.said)
        mount = ClusterMount(self.nodes[0], self.directory, volume='lww')
        (self.directory / 'mnt').mkdir()
        self.assertIn(ADVICE, run(FUSEFS, '-o', mount.options, mount.source,
                                  self.directory / 'mnt', status=1))
        self.assertEqual(self.kvctl_json('volume', 'list'), [])
        self.kvctl('put', 'strong', 'k', 'v', '--consistency', 'one', status=2)
        self.assertIn('only to an eventual keyspace', self.said)
        notes = self.directory / 'notes'
        notes.write_text('not a token\n')
        self.kvctl('put', 'lww', 'k', 'v', '--session', notes, status=2)
        self.assertEqual(notes.read_text(), 'not a token\n')
        self.assertEqual(self.kvctl('scan', 'lww'), b'')

    def contents(self, name):
        self.await_served(name)
        keyspace = self.admin.keyspace(name, consistency='all')
        return {item.key: keyspace.get_siblings(item.key).values
                for item in keyspace.scan(keys_only=True)}

    def check_backup(self):
        keyspace, noise = self.admin.keyspace('sib'), random.Random(1)
        expected = {b'': [b''], b'\xff\xff': [b'last'], b'many': [b'c', b'b', b'a'],
                    **{b'%d' % number: [noise.randbytes(100)] for number in range(50)}}
        for key, values in expected.items():
            for value in reversed(values):
                keyspace.put(key, value)
        file = self.directory / 'sib.backup'
        self.kvctl('backup', '--keyspace', 'sib', file)
        self.assertIn('not one instant', self.said)
        file.write_bytes(file.read_bytes()[:file.stat().st_size // 2])
        self.kvctl('backup', '--keyspace', 'sib', '--resume', file)
        verified = self.kvctl_json('backup', 'verify', file)
        self.assertEqual((verified['records'], verified['one_instant']), (len(expected), False))
        self.kvctl('restore', '--keyspace', 'copy', '-', given=file.read_bytes())
        self.assertEqual(self.contents('copy'), expected)
        self.kvctl('restore', '--keyspace', 'x', file, '-e', f'embedded:{self.directory}/store',
                   status=1)
        self.assertIn('cannot hold an eventual keyspace', self.said)
        self.kvctl('backup', '--keyspace', 'strong', self.directory / 'strong.backup')
        self.assertTrue((self.directory / 'strong.backup').read_bytes()
                        .startswith(b'METARING BACKUP 1\n'))

    def check_format_2(self):
        self.kvctl('restore', '--keyspace', 'fixture', FORMAT_2_BACKUP)
        self.assertEqual(self.contents('fixture'), {
            b'': [b'empty key'], b'compressed': [b'z' * 2000], b'tags': [b'y' * 2000, b'red']})
        info, = (each for each in self.admin.keyspace_list() if each.name == 'fixture')
        self.assertEqual((info.mode.name, info.conflict.name, info.consistency.name, info.replicas),
                         ('EVENTUAL', 'SIBLINGS', 'ONE', 3))


class Faults(ClientsTest):
    def key_at(self, name, number, prefix):
        """A key whose first replica is that node."""
        reply = self.admin.call('cluster_map', metaring.wire.kv.ttypes.ClusterMapRequest(),
                                metaring.retry.Repeatable.ALWAYS, None)
        ring = metaring.ring.Ring(reply)
        return next(key for key in (f'{prefix}{each}' for each in itertools.count())
                    if ring.replicas_of(ring.slot_of(ring.keyspaces[name], key.encode()), 1)
                    == [number])

    def test_retries_never_overwrite_a_later_write(self):
        self.eventual('lww')
        self.check_all(self.check_lost_reply)
        self.check_frozen_coordinator()

    def check_lost_reply(self, language):
        trap = ReplyTrap(self, self.nodes[0].address)
        keyspace = self.client(language, [trap.address]).keyspace('lww')
        key = self.key_at('lww', 1, language)
        keyspace.put(key, 'first')
        keyspace.multi_get([key, 'so that it has the map'])
        trap.drops_replies = True
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            retried = pool.submit(keyspace.put, key, 'retried')
            wait_until(lambda: self.admin.get('lww', key) == b'retried', 'the write is applied')
            self.admin.put('lww', key, 'later')
            trap.close()
            retried.result()
        self.assertEqual(self.admin.get('lww', key, consistency='all'), b'later')

    def check_frozen_coordinator(self):
        keyspaces = {self.key_at('lww', 1, f'frozen-{language}'):
                     self.client(language).keyspace('lww') for language in LANGUAGES}
        readers = [self.client(language).keyspace('lww') for language in LANGUAGES]
        for key, keyspace in [*keyspaces.items(), *zip(keyspaces, readers)]:
            keyspace.multi_get([key, 'so that it has the map'])
            keyspace.put(key, 'first', consistency='all')
        self.nodes[0].freeze()
        for key, reader in zip(keyspaces, readers):
            self.assertEqual(reader.get(key, consistency='one'), b'first')
        with concurrent.futures.ThreadPoolExecutor(2) as pool:
            list(pool.map(lambda key: keyspaces[key].put(key, 'delayed'), keyspaces))
        for key in keyspaces:
            self.admin.put('lww', key, 'later')
        self.assertEqual(self.kvctl('get', 'lww', key, '--consistency', 'quorum'), b'later')
        self.nodes[0].thaw()
        self.cluster.await_whole()
        for key in keyspaces:
            self.assertEqual(self.admin.get('lww', key, consistency='all'), b'later')

    def test_a_first_write_passes_a_frozen_node(self):
        self.eventual('sib', conflict='siblings')
        key = self.key_at('sib', 1, 'first')
        client = self.client('python')
        for _ in range(2):  # it gets the map, and has not looked the keyspace up
            client.get('strong', key)
        self.nodes[0].freeze()
        client.put('sib', key, 'once')
        self.nodes[0].thaw()
        siblings = self.admin.keyspace('sib').get_siblings(key, consistency='all')
        self.assertEqual(list(siblings.values), [b'once'])

    def test_merged_siblings_beyond_the_limits_are_never_dropped(self):
        self.eventual('sib', conflict='siblings', consistency='one')
        large, many = {'a': 'a' * (8 << 20) + 'a', 'b': 'b' * (8 << 20)}, []
        self.nodes[2].kill()
        for side, alive, dead in ('a', 0, 1), ('b', 1, 0):
            self.nodes[dead].kill()
            if side == 'b':
                self.nodes[alive].start()
            keyspace = self.client('python', timeout=120).keyspace('sib')
            keyspace.put('large', large[side])
            for number in range(33):
                many.append(f'{side}{number}'.encode())
                keyspace.put('many', many[-1])
        self.nodes[0].start()
        self.nodes[2].start()
        for key in 'large', 'many':
            wait_until(lambda: self.all_replicas_agree('sib', key), 'they agree')
        self.cluster.await_whole()
        self.check_all(self.check_withheld)
        file, patient = self.directory / 'sib.backup', self.directory / 'patient.toml'
        # Under ThreadSanitizer, each pass over 16 MiB takes a node over a second.
        patient.write_text('deadline_ms = 120000\n')
        self.environment.update(METARING_CONFIG=str(patient))
        for command in ('get', 'sib', 'large'), ('scan', 'sib'):
            self.kvctl(*command, status=1)
            self.assertIn('2 concurrent values, which exceed 16 MiB', self.said)
        self.assertIn("key 'large'", self.said)
        self.assertEqual(len(self.kvctl('get', 'sib', 'large', '--partial')), len(large['a']))

        self.kvctl('backup', '--keyspace', 'sib', file)
        self.assertTrue(self.client('c++').keyspace('sib').delete('large'))
        self.assertIsNone(self.admin.get('sib', 'large', consistency='all'))
        self.kvctl('restore', '--keyspace', 'copy', file)
        self.await_served('copy')
        copy = self.admin.keyspace('copy', consistency='all')
        restored = []
        for _ in large:
            values, context = copy.get_siblings('large', partial=True)
            restored += values
            copy.delete('large', context=context)
        self.assertTrue(sorted(restored) == [value.encode() for value in large.values()])
        self.assertCountEqual(self.admin.keyspace('copy', consistency='all')
                              .get_siblings('many').values, many)

    def all_replicas_agree(self, name, key):
        """The field `agree` covers only the replicas that have answered."""
        said = self.kvctl('ring', name, key, '-o', 'json', status=None).replace(b' ', b'')
        return b'"agree":true' in said and b'"answers":false' not in said

    def check_withheld(self, language):
        keyspace = self.client(language).keyspace('sib', merge=joined)
        for read in (lambda: keyspace.get('large'), lambda: keyspace.get_siblings('large'),
                     lambda: keyspace.multi_get(['large']), lambda: keyspace.scan('large')):
            with self.assertRaisesRegex(metaring.TooBig, '2 concurrent values'):
                read()
        values, _ = keyspace.get_siblings('large', partial=True)
        self.assertEqual([value[:1] for value in values], [b'a'])

    def test_a_single_survivor_and_sessions(self):
        self.eventual('lww')
        self.eventual('sib', conflict='siblings')
        for name, key in itertools.product(('lww', 'sib'), (*LANGUAGES, 'kvctl', 'deleted')):
            self.admin.put(name, key, 'old', consistency='all')
        self.nodes[0].kill()
        self.check_all(self.check_one_node_down)
        self.nodes[1].kill()
        self.check_all(self.check_unmet_level)
        tokens = self.write_in_sessions()
        self.nodes[2].kill()
        self.nodes[0].start()
        for language, token in zip(reversed(LANGUAGES), tokens):
            self.check_behind(language, token)
        self.kvctl('get', 'lww', 'kvctl', '--consistency', 'one', '--session', 'token', status=1,
                   cwd=self.directory)
        self.assertIn('this session has seen', self.said)
        self.nodes[2].start()
        for language, token in zip(reversed(LANGUAGES), tokens):
            self.check_caught_up(language, token)

    def test_a_session_does_not_miss_a_write_whose_only_node_is_out(self):
        self.eventual('lww', replicas=2)
        self.eventual('sib', replicas=2, conflict='siblings')
        keys = [self.key_at(name, 3, 'key') for name in ('lww', 'sib')]
        self.admin.put('sib', keys[1], 'old', consistency='all')
        session, *keyspaces = self.in_session('python')
        for node in self.nodes[:2]:
            node.kill()
        for keyspace, key in zip(keyspaces, keys):
            keyspace.put(key, 'new')
        self.nodes[2].kill()
        for node in self.nodes[:2]:
            node.start()
        self.cluster.start_node(self)
        self.kvctl('cluster', 'add', self.nodes[-1].node_address)
        self.kvctl('cluster', 'set', 'heal-after', '5s')
        self.assertIsNone(self.admin.get('lww', keys[0], consistency='all'))
        self.assertEqual(self.admin.get('sib', keys[1], consistency='all'), b'old')
        for language in LANGUAGES:
            for keyspace, key in zip(self.in_session(language, session.token())[1:], keys):
                with self.assertRaisesRegex(metaring.Unavailable, 'this session has seen'):
                    keyspace.get(key)
        self.nodes[2].start()
        wait_until(lambda: self.admin.get('lww', keys[0], consistency='all'), 'the key is back')
        self.assertEqual(keyspaces[0].get(keys[0]), b'new')

    def check_one_node_down(self, language):
        keyspace = self.client(language).keyspace('lww')
        keys = [f'quorum/{number}' for number in range(10)]
        for key in keys:
            keyspace.put(key, language)
        self.assertEqual(keyspace.multi_get(keys), [language.encode()] * 10)
        self.assertEqual(len(pairs(keyspace.scan('quorum/'))), 10)

    def check_unmet_level(self, language):
        keyspace = self.client(language, patient=False).keyspace('lww')
        errors = []

        def is_refused():
            with self.assertRaises((metaring.Unavailable, metaring.UnknownOutcome)) as caught:
                keyspace.put('refused', 'x')
            errors.append(caught.exception)
            return isinstance(caught.exception, metaring.Unavailable)
        wait_until(is_refused, 'the survivor knows that it is alone')
        self.assertIn('needs 2 replicas, but 1 is alive; nothing was written', errors[-1].message)
        for read in (lambda: keyspace.get('k'), lambda: pairs(keyspace.scan())):
            with self.assertRaisesRegex(metaring.Unavailable, '1 is alive; restore'):
                read()
        self.assertEqual(len(pairs(keyspace.scan('quorum/', consistency='one'))), 10)

    def in_session(self, language, token=None, **options):
        client = self.client(language, **options)
        session = metaring.Session() if language == 'python' else client
        if token:
            session.merge(token)
        return session, *(client.keyspace(name, consistency='one', session=session, merge=joined)
                          for name in ('lww', 'sib'))

    def write_in_sessions(self):
        tokens = []
        for language in LANGUAGES:
            session, lww, sib = self.in_session(language)
            lww.put(language, 'new')
            sib.put(language, 'new')
            lww.delete('deleted')
            tokens.append((language, session.token()))
        self.kvctl('put', 'lww', 'kvctl', 'new', '--consistency', 'one', '--session', 'token',
                   cwd=self.directory)
        return tokens

    def check_behind(self, language, written):
        key, token = written
        plain = self.client(language).keyspace('lww', consistency='one')
        self.assertEqual(plain.get(key), b'old')
        _, lww, sib = self.in_session(language, token, patient=False)
        self.assertEqual(lww.get('kvctl'), b'old')
        for read in (lambda: lww.get(key), lambda: sib.get(key), lambda: lww.get('deleted'),
                     lambda: lww.multi_get(['kvctl', key]), lambda: pairs(lww.scan())):
            with self.assertRaisesRegex(metaring.Unavailable, 'this session has seen'):
                read()

    def check_caught_up(self, language, written):
        key, token = written
        _, lww, sib = self.in_session(language, token)
        self.assertEqual(lww.multi_get([key, 'deleted']), [b'new', None])
        self.assertEqual(sib.get(key), b'new+old')


class Tokens(unittest.TestCase):
    def test_a_merged_sibling_does_not_stand_for_one_that_the_other_token_dropped(self):
        for first, second in itertools.permutations(('1.0.1.7-3c-2-3c', '1.32.1')):
            session = metaring.Session(first)
            session.merge(second)
            self.assertEqual(session.token(), '1.3c.1')


class RefusedBounds(unittest.TestCase):
    def test_a_refusal_at_the_deadline_is_a_timeout(self):
        for refusal in metaring.Conflict, metaring.InvalidArgument:
            nodes = unittest.mock.Mock()
            nodes.call.side_effect = [ttypes.HelloReply(stamp=1), refusal('bad bounds')]
            request = ttypes.PutRequest(target=ttypes.Target(keyspace='lww'), key=b'key',
                                        order=ttypes.WriteOrder())
            with self.assertRaisesRegex(metaring.DeadlineExceeded, 'bad bounds'):
                EventualWrites(nodes).write('put', request, None, 0, deadline=time.monotonic())


if __name__ == '__main__':
    main()
