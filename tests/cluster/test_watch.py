# SPDX-License-Identifier: Apache-2.0
"""Watches on three nodes: kvctl, Python, libmetaring and a client that Thrift generated."""

import concurrent.futures
import itertools
import json
import os
import signal
import subprocess

from harness import COMMAND_SECONDS, Worker, main, run, wait_until
from library_client import LibraryClient
from node_harness import KVCTL
from shared_cluster import SharedClusterTest, metaring
from watch_harness import KvctlWatch, replayed

from metaring.wire.kv import ttypes as kv
from metaring.wire.watch import Watches, ttypes

NAMES = (f'watched-{number}' for number in itertools.count())
LIST_BYTES = 64 << 10


def take(watcher, count):
    events = []
    wait_until(lambda: events.extend(watcher.poll(1)) or len(events) >= count, f'{count} events')
    return events


class WatchTest(SharedClusterTest):
    OPTIONS = {'store': {'watch_bytes_max': LIST_BYTES}}

    def setUp(self):
        self.ks = self.create()
        self.at = ['-e', self.cluster.endpoints]
        for option, path in self.files().items():
            self.at += [f'--{option}', path]

    def create(self, **options):
        name = next(NAMES)
        self.admin.keyspace_create(name, **options)
        return self.admin.keyspace(name)

    def kvctl(self, *arguments, status=0):
        return run(KVCTL, 'watch', *arguments, *self.at, status=status)

    def generated(self, node, name='root'):
        return Watches.Client(self.stock(node, name)._iprot)

    def code_of(self, client, **fields):
        with self.assertRaises(kv.KvError) as caught:
            client.watch(ttypes.WatchRequest(target=kv.Target(keyspace=self.ks.name), **fields))
        return caught.exception.code


class Watching(WatchTest):
    def test_kvctl_prints_each_change_once_and_resumes_after_any_line(self):
        self.ks.put('a/before', '0')
        watch = KvctlWatch(self, self.ks.name, 'a/', '--previous', *self.at)
        first = self.ks.put('a/1', 'one')
        self.ks.put('b/other', 'x')
        self.ks.put('a/1', b'\xff')
        self.ks.delete('a/missing')
        self.ks.delete('a/1')
        events = watch.await_events(3)
        self.assertEqual([(each['type'], each['key']) for each in events],
                         [('put', 'a/1'), ('put', 'a/1'), ('delete', 'a/1')])
        self.assertEqual((events[0]['version'], events[0]['value']), (first, 'one'))
        self.assertEqual((events[1]['value_hex'], events[1]['previous_value']), ('ff', 'one'))

        many = metaring.Transaction()
        for number in range(40):
            many.put(f'a/many-{number}', 'v')
        self.ks.transact(many)
        events = watch.await_events(43)
        for at in (0, 2, 3, 4, 20, 41):
            lines = self.kvctl(self.ks.name, 'a/', '--from', events[at]['cursor'],
                               '--count', 42 - at).splitlines()
            self.assertCountEqual([line.split('\t')[:3] for line in lines],
                                  [[each['type'], each['key'], str(each['version'])]
                                   for each in events[at + 1:]])

    def test_a_scan_hands_over_to_a_watch(self):
        writer = Worker(self, 'writer', lambda number: self.ks.put(f'k{number % 30}', str(number)))
        writer.goes_on()
        cursor = self.kvctl(self.ks.name, '--print-cursor').strip()
        copy = {item.key: item.value for item in self.ks.scan(page_size=3)}
        writer.goes_on()
        writer.join()
        watcher = self.ks.watch(cursor=cursor)
        wanted = {item.key: item.value for item in self.ks.scan()}
        wait_until(lambda: copy.update({each.key: each.value for each in watcher.poll(1)})
                   or copy == wanted, 'the copy is exact')

    def test_python_gets_large_compressed_and_expired_values(self):
        ks = self.create(compression=metaring.Compression.ZSTD, placement=metaring.Placement.WHOLE)
        values = [b'x' * 100_000, os.urandom(20_000), os.urandom(2 << 20), b'']
        with ks.watch(previous_values=True) as watcher:
            for number, value in enumerate(values):
                version = ks.put(str(number), value)
                event = next(watcher)
                self.assertEqual((event.version, event.value), (version, value))
                self.assertEqual(watcher.cursor, event.cursor)
            ks.put('0', 'short', ttl=0.05)
            self.assertEqual([(each.type, each.previous_value) for each in take(watcher, 2)],
                             [('put', values[0]), ('expire', b'short')])
        self.assertEqual(list(watcher), [])

    def test_libmetaring_resumes_event_by_event(self):
        config = self.directory / 'client.toml'
        settings = {'endpoints': [node.address for node in self.nodes], **self.files()}
        config.write_text(''.join(f'{name} = {json.dumps(value)}\n'
                                  for name, value in settings.items()))
        library = LibraryClient(config)
        self.addCleanup(library.close)

        def watch(cursor, count):
            return library.call('watch', keyspace=self.ks.name, key='a', cursor=cursor, count=count)
        _, cursor = watch('', 0)
        self.ks.transact(metaring.Transaction().put('a1', 'x').put('b', 'y').put('a2', 'z'))
        self.ks.delete('a1')
        seen = []
        for _ in range(3):
            events, cursor = watch(cursor, 1)
            seen += events
        self.assertCountEqual(seen, [[1, 'a1', 'x'], [1, 'a2', 'z'], [2, 'a1', None]])
        self.assertRaises(metaring.Trimmed, watch, self.create().watch().cursor, 1)

    def test_a_generated_client_follows_the_whole_keyspace_through_any_node(self):
        clients = [self.generated(node) for node in self.nodes]
        request = ttypes.WatchRequest(target=kv.Target(keyspace=self.ks.name), limit=7)
        request.cursor = clients[0].watch(request).cursor
        versions = {b'%d' % number: self.ks.put(str(number), 'v') for number in range(50)}
        seen = []
        for client in itertools.cycle(clients):
            reply = client.watch(request)
            self.assertLessEqual(len(reply.events), 7)
            seen += [(each.key, each.version) for each in reply.events]
            request.cursor = reply.cursor
            if len(seen) >= len(versions):
                break
        self.assertCountEqual(seen, versions.items())
        request.wait_ms = 0
        self.assertEqual(clients[1].watch(request).events, [])

    def test_waiting_watchers_take_nothing_from_their_client(self):
        client = self.client()
        watchers = [client.watch(self.ks.name) for _ in range(20)]  # it has 16 connections
        with concurrent.futures.ThreadPoolExecutor(len(watchers)) as pool:
            waiting = [pool.submit(take, each, 1) for each in watchers]
            version = client.put(self.ks.name, 'k', 'v')
            self.assertEqual({each.result()[0].version for each in waiting}, {version})

    def test_a_stopped_watcher_holds_up_no_writer_and_learns_that_it_fell_behind(self):
        watch = KvctlWatch(self, self.ks.name, *self.at)
        watch.process.send_signal(signal.SIGSTOP)
        for _ in range(40):
            self.ks.put('k', 'x' * (LIST_BYTES // 16))
        watch.process.send_signal(signal.SIGCONT)
        status, said = watch.error()
        self.assertEqual(status, 1)
        self.assertRegex(said, r'too old.*\(trimmed\)')
        replayed(watch.events)

    def test_changes_of_other_keys_do_not_age_a_cursor(self):
        self.ks.put('k', 'x' * (LIST_BYTES // 16))
        watch = KvctlWatch(self, self.ks.name, 'rare', *self.at)
        for _ in range(6):
            lines = len(watch.lines)
            for _ in range(2):  # with the previous values, a quarter of the list
                self.ks.put('k', 'x' * (LIST_BYTES // 16))
            watch.wait(lambda: len(watch.lines) > lines, 'the cursor has advanced')
        self.ks.put('rare', 'v')
        self.assertEqual(watch.await_events(1)[0]['key'], 'rare')

    def test_a_cursor_belongs_to_one_keyspace(self):
        watch = KvctlWatch(self, self.ks.name, *self.at)
        cursor = watch.lines[0]['cursor']
        self.assertRaises(metaring.Trimmed, self.create().watch, cursor=cursor)
        self.admin.keyspace_drop(self.ks.name)
        self.assertRegex(watch.error()[1], 'not_found')
        self.admin.keyspace_create(self.ks.name)
        self.assertRegex(self.kvctl(self.ks.name, '--from', cursor, status=1),
                         r'created again.*\(trimmed\)')

    def test_bad_requests_are_refused(self):
        cursor = self.ks.watch().cursor
        client = self.generated(self.nodes[0])
        for fields in ({'cursor': cursor[:-1]}, {'limit': 0}, {'wait_ms': 60_001},
                       {'filter': ttypes.WatchFilter(prefixes=[b'a'] * 17)},
                       {'filter': ttypes.WatchFilter(prefixes=[b'a' * 4097])}):
            self.assertEqual(self.code_of(client, **fields), kv.ErrorCode.INVALID_ARGUMENT)
        for text in ('nonsense', ''):
            self.assertIn('cursor', self.kvctl(self.ks.name, '--from', text, status=2))
        eventual = self.create(mode='eventual')
        self.assertIn('need a strong keyspace', self.kvctl(eventual.name, status=1))
        self.assertRaises(metaring.Unsupported, eventual.watch)
        self.assertRaises(metaring.NotFound, self.admin.watch, 'missing')

    def test_it_needs_a_read_grant_for_as_long_as_it_runs(self):
        self.assertEqual(self.code_of(self.generated(self.nodes[0], 'alice')),
                         kv.ErrorCode.PERMISSION_DENIED)
        self.admin.grant_set('alice', self.ks.name, metaring.Access.READ)
        as_alice = [each for option, path in self.files('alice').items()
                    for each in (f'--{option}', path)]
        watch = KvctlWatch(self, self.ks.name, '-e', self.cluster.endpoints, *as_alice)
        self.ks.put('allowed', 'v')
        watch.await_events(1)
        self.admin.grant_set('alice', self.ks.name, None)
        self.ks.put('secret', 'v')
        self.assertIn('permission_denied', watch.error()[1])
        self.assertEqual([each['key'] for each in watch.events], ['allowed'])

    def test_kvctl_ends_when_its_reader_does(self):
        with subprocess.Popen([KVCTL, 'watch', self.ks.name, '--progress', *self.at],
                              stdout=subprocess.PIPE) as process:
            self.addCleanup(process.kill)
            process.stdout.readline()
            process.stdout.close()
            self.assertEqual(process.wait(COMMAND_SECONDS), 0)


if __name__ == '__main__':
    main()
