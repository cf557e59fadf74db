# SPDX-License-Identifier: Apache-2.0
"""Work that the clients of a release do throughout a rolling upgrade.

A load creates its keyspaces with the release's kvctl. A thread then calls `step(number)` with 0, 1,
2 and so on, and any error fails the test. At the end, `verify(steps)` checks the stored result."""

import fcntl
import json
import os
import subprocess

from harness import started, wait_until
from mount_harness import ClusterMount
from upgrade_harness import kvctl_json

TIMEOUT_SECONDS = 120


class OldClients:
    """The programs of a release, connected to a cluster until the test ends."""

    def __init__(self, test, release, nodes):
        self.test, self.release, self.nodes = test, release, nodes
        self.metaring = release.python_client()
        pki = nodes[0].pki
        self.client = self.metaring.Client(nodes.endpoints, ca=str(pki / 'ca.crt'),
                                           cert=str(pki / 'root.crt'), key=str(pki / 'root.key'),
                                           timeout=TIMEOUT_SECONDS)
        test.addCleanup(self.client.close)

    def kvctl(self, *arguments, status=0):
        return self.nodes.kvctl(*arguments, status=status, program=self.release.program('kvctl'))

    def mount(self, name, volume, *options):
        mount = self._unmounted(name, volume, options)
        mount.program = self.release.program('fusefs')
        return mount.start()

    def current_mount(self, name, volume):
        """A mount with the current program."""
        return self._unmounted(name, volume, ()).start()

    def _unmounted(self, name, volume, options):
        mount = ClusterMount(self.nodes[0], self.test.directory / name, volume,
                             options=','.join([f'op_timeout={TIMEOUT_SECONDS}', *options]),
                             endpoints=self.nodes.endpoints)
        self.test.addCleanup(mount.destroy)
        self.test.mounts.append(mount)  # its log is printed if the test fails
        return mount


class Load:
    cluster_version = 1  # the lowest at which it works

    def __init__(self, old):
        self.old, self.test, self.client = old, old.test, old.client

    def scan(self, keyspace, *options):
        """The records as the current kvctl reads them."""
        return kvctl_json('scan', keyspace, *options, *self.old.nodes.target)


class Transactions(Load):
    def __init__(self, old):
        super().__init__(old)
        old.kvctl('keyspace', 'create', 'ks')

    def step(self, number):
        writes = self.old.metaring.Transaction().put(f'key-{number}', str(number)).add('count', 1)
        self.test.assertTrue(self.client.transact('ks', writes).succeeded)
        self.test.assertEqual(self.client.get('ks', f'key-{number}'), str(number).encode())

    def verify(self, steps):
        self.test.assertEqual(int.from_bytes(self.client.get('ks', 'count'), 'little'), steps)
        self.test.assertEqual({item.key: item.value for item in self.client.scan('ks', 'key-')},
                              {f'key-{n}'.encode(): str(n).encode() for n in range(steps)})


def content_of(number):
    return f'{number} '.encode() * (1 + number % 7 * 3000)


class Files(Load):
    """A mount in the default mode writes each file, and renames it into place."""

    def __init__(self, old):
        super().__init__(old)
        old.kvctl('volume', 'create', 'vol')
        self.mount = old.mount('old', 'vol')

    def step(self, number):
        temporary = self.mount.path / 'temporary'
        with open(temporary, 'wb') as file:
            file.write(content_of(number))
            file.flush()
            os.fsync(file.fileno())
        temporary.rename(self.mount.path / f'file-{number}')

    def verify(self, steps):
        self.mount.end()
        mount = self.old.current_mount('new', 'vol')
        self.test.assertEqual(len(os.listdir(mount.path)), steps)
        for number in range(steps):
            self.test.assertEqual((mount.path / f'file-{number}').read_bytes(), content_of(number))
        mount.end()
        mount.check()


class SharedVolume(Load):
    """A write-back mount and a default one see each other's files, and share a file lock."""

    cluster_version = 2

    def __init__(self, old):
        super().__init__(old)
        old.kvctl('volume', 'create', 'shared')
        self.mounts = [old.mount('writeback', 'shared', 'writeback'),
                       old.mount('default', 'shared')]
        (self.mounts[0].path / 'counter').write_text('0')

    def step(self, number):
        buffering, direct = (mount.path for mount in self.mounts)
        # Nothing is synced. The other mount's read must recall the lease, which flushes the file.
        (buffering / f'dir-{number}').mkdir()
        (buffering / f'dir-{number}/file').write_bytes(content_of(number))
        self.test.assertEqual((direct / f'dir-{number}/file').read_bytes(), content_of(number))
        holder, other = (buffering, direct) if number % 2 else (direct, buffering)
        with open(holder / 'counter', 'r+b', 0) as file, open(other / 'counter', 'rb') as rival:
            fcntl.flock(file, fcntl.LOCK_EX)
            self.test.assertRaises(BlockingIOError, fcntl.flock, rival,
                                   fcntl.LOCK_SH | fcntl.LOCK_NB)
            self.test.assertEqual(int(file.read()), number)
            os.pwrite(file.fileno(), str(number + 1).encode(), 0)
            fcntl.flock(file, fcntl.LOCK_UN)

    def verify(self, steps):
        mount = self.old.current_mount('current', 'shared')
        self.test.assertEqual(int((mount.path / 'counter').read_text()), steps)
        self.test.assertEqual(len(os.listdir(mount.path)), steps + 1)
        for number in range(steps):
            self.test.assertEqual((mount.path / f'dir-{number}/file').read_bytes(),
                                  content_of(number))
        for each in (*self.mounts, mount):
            each.end()
        mount.check()


class Eventual(Load):
    """Puts and deletes in an lww keyspace, in a session, and siblings that are then resolved."""

    cluster_version = 2

    def __init__(self, old):
        super().__init__(old)
        for conflict in ('lww', 'siblings'):
            old.kvctl('keyspace', 'create', conflict, '--mode', 'eventual', '--conflict', conflict)
        self.lww = self.client.keyspace('lww', session=old.metaring.Session())
        self.siblings = self.client.keyspace('siblings')

    def put_sibling(self, key, value, context=None):
        """If its coordinator stops during the call, only a read can tell (docs/consistency.md)."""
        try:
            self.siblings.put(key, value, context=context)
        except self.old.metaring.UnknownOutcome as error:
            self.test.assertIn('cannot be repeated safely', error.message)
            if value.encode() not in self.siblings.get_siblings(key).values:
                self.siblings.put(key, value, context=context)

    def step(self, number):
        key = f'key-{number}'
        self.lww.put(key, str(number))
        self.test.assertEqual(self.lww.get(key, consistency='one'), str(number).encode())
        if number % 2:
            self.lww.delete(key)
        self.put_sibling(key, 'red')
        self.put_sibling(key, 'blue')
        values, context = self.siblings.get_siblings(key)
        self.test.assertEqual(sorted(values), [b'blue', b'red'])
        self.put_sibling(key, 'merged', context)

    def verify(self, steps):
        self.test.assertEqual(
            {item['key']: item['value'] for item in self.scan('lww', '--consistency', 'all')},
            {f'key-{number}': str(number) for number in range(0, steps, 2)})
        merged = {item['key'] for item in self.scan('siblings', '--consistency', 'all')
                  if 'merged' in item['values']}
        self.test.assertEqual(merged, {f'key-{number}' for number in range(steps)})


class History(Load):
    """Each key gets a value, then one with a TTL. That of every second key ends at once."""

    cluster_version = 2

    def __init__(self, old):
        super().__init__(old)
        old.kvctl('keyspace', 'create', 'history', '--keep-versions', 3)
        self.keyspace = self.client.keyspace('history')

    def step(self, number):
        key = f'key-{number}'
        first = self.keyspace.put(key, 'first')
        self.keyspace.put(key, 'second', ttl=0.01 if number % 2 else 86_400)
        self.test.assertEqual(self.keyspace.get(key, at_version=first), b'first')
        if number % 2:
            wait_until(lambda: self.keyspace.get(key) is None, f'{key} expires')

    def verify(self, steps):
        self.test.assertEqual({item['key'] for item in self.scan('history') if item['ttl_ms']},
                              {f'key-{number}' for number in range(0, steps, 2)})
        for number in range(steps):
            self.test.assertEqual(
                [each.value or each.type for each in self.keyspace.history(f'key-{number}')],
                ['expire'] * (number % 2) + [b'second', b'first'])


class Watches(Load):
    """Python watchers of a keyspace and of a directory, and `kvctl watch`, get each change once."""

    cluster_version = 2

    def __init__(self, old):
        super().__init__(old)
        old.kvctl('keyspace', 'create', 'watched')
        old.kvctl('volume', 'create', 'watched-files')
        self.volume = self.client.volume('watched-files')
        self.keys, self.files = self.client.watch('watched'), self.volume.watch('/')
        self.output = self.test.directory / 'watch.json'
        with open(self.output, 'wb') as output:
            self.kvctl = self.test.enterContext(started(
                old.release.program('kvctl'), 'watch', 'watched', '--from', self.keys.cursor,
                '-o', 'json', *old.nodes.target, stdin=subprocess.DEVNULL, stdout=output))

    def step(self, number):
        version = self.client.put('watched', f'key-{number}', 'value')
        self.test.assertEqual(
            [(event.key, event.version) for event in self.keys.poll(TIMEOUT_SECONDS)],
            [(f'key-{number}'.encode(), version)])
        self.volume.mkdir(f'/dir-{number}')
        self.test.assertEqual(
            [(event.type, event.path) for event in self.files.poll(TIMEOUT_SECONDS)],
            [('create', f'/dir-{number}')])

    def verify(self, steps):
        wait_until(lambda: self.output.read_text().count('\n') >= steps
                   or self.kvctl.poll() is not None, 'kvctl watch has printed every event')
        self.test.assertIsNone(self.kvctl.poll())
        self.test.assertEqual(
            sorted(json.loads(line)['key'] for line in self.output.read_text().splitlines()),
            sorted(f'key-{number}' for number in range(steps)))


LOADS = (Transactions, Files, SharedVolume, Eventual, History, Watches)
