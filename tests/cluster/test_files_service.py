# SPDX-License-Identifier: Apache-2.0
"""The Thrift service Files through generated clients, on three nodes."""

import concurrent.futures
import errno
import itertools
import json
import os
import stat

from files_harness import FilesTest, kv
from harness import ROOT, main, run, wait_until

import metaring
from metaring.wire.files import constants
from metaring.wire.files import ttypes as wire

PERL_EXAMPLE = ROOT / 'kvnode/client/examples/stock_client.pl'
WRITERS_KEY = b'/~/0/w'


class Service(FilesTest):
    def setUp(self):
        super().setUp()
        self.clients = [self.stock_client(node) for node in self.nodes]
        self.turns = itertools.cycle(self.clients)

    def call(self, method, path=None, client=None, **fields):
        """Each call goes to the next node."""
        kind = {'mkdir': 'create'}.get(method, method).title().replace('_', '')
        request = getattr(wire, f'File{kind}Request')(**{'target': self.target, **fields})
        if path is not None:
            request.path = path
        return getattr(client or next(self.turns), f'file_{method}')(request)

    def refused(self, number, method, path=None, **fields):
        with self.assertRaises(kv.KvError) as caught:
            self.call(method, path, **fields)
        self.assertEqual(caught.exception.error_number, number, caught.exception)
        return caught.exception

    def test_every_operation_through_any_node(self):
        self.call('mkdir', b'/d', mode=0o777, umask=0o027, owner=wire.FileOwner(7, 8))
        made = self.call('create', b'/d/f').stat
        self.assertEqual(self.call('stat', b'd/f').stat, made)
        directory = self.call('stat', b'/d').stat
        self.assertEqual((directory.mode, directory.uid, directory.gid, directory.size),
                         (stat.S_IFDIR | 0o750, 7, 8, 1))
        self.call('write', b'/d/f', data=b'old content')
        self.call('write', b'/d/f', data=b'hello', replace=True)
        self.call('write', b'/d/f', data=b'!', append=True)
        written = self.call('write', b'/d/f', data=b'far', offset=70_000).stat
        read = self.call('read', b'/d/f')
        self.assertEqual((read.data, read.stat), (b'hello!'.ljust(70_000, b'\0') + b'far', written))
        self.assertEqual(self.call('read', b'/d/f', offset=1, length=3).data, b'ell')
        changed = self.call('setattr', b'/d/f', mode=0o600, size=5, mtime=wire.FileTime(-3, 4)).stat
        self.assertEqual((changed.mode, changed.size, changed.mtime_seconds, changed.mtime_nanos),
                         (stat.S_IFREG | 0o600, 5, -3, 4))
        self.call('symlink', b'/s', symlink_target=b'd/f')
        self.assertEqual(self.call('readlink', b'/s').symlink_target, b'd/f')
        self.call('set_xattr', b'/s', name=b'user.a', value=b'1')
        self.assertEqual(self.call('link', b'/d/f', new_path=b'/hard').stat.nlink, 2)
        self.assertEqual(self.call('get_xattr', b'/hard', name=b'user.a').value, b'1')
        self.assertEqual(self.call('list_xattr', b'/d/f').names, [b'user.a'])
        self.call('remove_xattr', b'/hard', name=b'user.a')
        self.call('rename', b'/d', new_path=b'/e')
        results = self.call('stat_many', paths=[b'/e/f', b'/d/f', b'/s', b'/hard/x'],
                            no_follow=True).results
        self.assertEqual([each.error and each.error.error_number for each in results],
                         [None, errno.ENOENT, None, errno.ENOTDIR])
        self.assertEqual(results[0].stat.ino, made.ino)
        listed, cursor = {}, None
        for _ in range(3):
            page = self.call('list', b'/', limit=1, attributes=True, cursor=cursor)
            listed.update({each.name: each.stat for each in page.entries})
            cursor = page.cursor
        self.assertIsNone(cursor)
        self.assertEqual(listed, {name: self.call('stat', name, no_follow=True).stat
                                  for name in (b'e', b's', b'hard')})
        for path in (b'/e/f', b'/e', b'/s', b'/hard'):
            self.call('remove', path)
        self.assertEqual(self.call('list').entries, [])

        def usage():
            shown = json.loads(self.kvctl('volume', 'show', self.name, '-o', 'json'))
            return shown['inodes_used'], shown['bytes_used']
        wait_until(lambda: usage() == (1, 0), 'the space is free')
        wait_until(lambda: self.client.get(self.name, WRITERS_KEY) is None,
                   'the idle nodes have deregistered as writers')

    def test_errors_have_an_errno_and_limits_are_named(self):
        self.call('mkdir', b'/d')
        self.call('create', b'/d/f')
        self.call('symlink', b'/loop', symlink_target=b'loop')
        for number, method, path, fields in (
                (errno.ENOENT, 'stat', b'/d/missing', {}),
                (errno.ENOENT, 'stat', b'/', {'target': kv.Target(keyspace='missing')}),
                (errno.ELOOP, 'stat', b'/loop', {}),
                (errno.ENAMETOOLONG, 'mkdir', b'd/' * 2048 + b'x', {}),
                (errno.ENAMETOOLONG, 'create', b'n' * 256, {}),
                (errno.EINVAL, 'create', b'a\0b', {}),
                (errno.EEXIST, 'mkdir', b'/d', {}),
                (errno.EEXIST, 'rename', b'/loop', {'new_path': b'/d/f', 'no_replace': True}),
                (errno.EINVAL, 'rename', b'/d', {'new_path': b'/d/below'}),
                (errno.EISDIR, 'read', b'/d', {}),
                (errno.EISDIR, 'write', b'/d', {}),
                (errno.EISDIR, 'remove', b'/d', {'directory': False}),
                (errno.ENOTDIR, 'remove', b'/d/f', {'directory': True}),
                (errno.ENOTDIR, 'list', b'/d/f', {}),
                (errno.ENOTEMPTY, 'remove', b'/d', {}),
                (errno.EPERM, 'link', b'/d', {'new_path': b'/e'}),
                (errno.ENODATA, 'get_xattr', b'/d', {'name': b'user.a'}),
                (errno.E2BIG, 'set_xattr', b'/d', {'name': b'user.a', 'value': bytes(65_537)}),
                (errno.EFBIG, 'write', b'/d/f', {'offset': 2**63 - 1, 'data': b'x'}),
                (errno.EINVAL, 'write', b'/d/f', {'append': True, 'replace': True}),
                (errno.EINVAL, 'read', b'/d/f', {'offset': -1}),
                (errno.EINVAL, 'readlink', b'/d/f', {}),
                (errno.EINVAL, 'setattr', b'/d/f', {'mode': 0o10000}),
                (errno.EINVAL, 'setattr', b'/d/f', {'mtime': wire.FileTime(0, 10**9)}),
                (errno.EINVAL, 'list', b'/d', {'cursor': b'nonsense'}),
                (errno.EINVAL, 'create', b'/x', {'request_id': kv.RequestId(0, 1)}),
                (errno.EOPNOTSUPP, 'stat', b'/', {'target': kv.Target(self.name, checkpoint=1)})):
            with self.subTest(method=method, path=path[:20], fields=list(fields)):
                self.refused(number, method, path, **fields)
        for limit, method, make in (
                (constants.FILE_WRITE_BYTES_MAX, 'write',
                 lambda count: {'path': b'/d/f', 'offset': 1, 'data': bytes(count)}),
                (constants.FILE_READ_BYTES_MAX, 'read',
                 lambda count: {'path': b'/d/f', 'length': count}),
                (constants.FILE_LIST_ENTRIES_MAX, 'list', lambda count: {'limit': count}),
                (constants.FILE_STAT_PATHS_MAX, 'stat_many',
                 lambda count: {'paths': [b'/d/f'] * count}),
                (constants.FILE_STAT_PATH_BYTES_MAX, 'stat_many',
                 lambda count: {'paths': [b'/' * count]})):
            self.call(method, **make(limit))
            self.assertIn(str(limit), self.refused(errno.EINVAL, method, **make(limit + 1)).message)

    def test_grants_apply(self):
        self.call('create', b'/f')
        alice = self.stock_client(self.nodes[1], 'alice')
        self.refused(errno.EACCES, 'stat', b'/f', client=alice)
        self.client.grant_set('alice', self.name, metaring.Access.READ)
        self.call('stat', b'/f', client=alice)
        self.refused(errno.EACCES, 'remove', b'/f', client=alice)
        self.client.grant_set('alice', self.name, metaring.Access.WRITE)
        self.call('remove', b'/f', client=alice)

    def test_a_repeated_update_is_applied_once_wherever_its_path_leads_now(self):
        self.call('mkdir', b'/a')
        self.call('create', b'/a/log')
        append = {'data': b'once', 'append': True, 'request_id': kv.RequestId(77, 1)}
        self.assertEqual(self.call('write', b'/a/log', **append).stat.size, 4)
        self.assertIsNone(self.call('write', b'/a/log', **append).stat)
        for number in range(3):  # new top-level directories get slots of their own
            self.call('rename', b'/a', new_path=b'/old%d' % number)
            self.call('write', b'/a/log', **append)
            self.call('mkdir', b'/a')
            self.call('create', b'/a/log')
            self.call('write', b'/a/log', **append)
            self.assertEqual(self.call('read', b'/a/log').data, b'')
        self.assertEqual(self.call('read', b'/old0/log').data, b'once')
        remove = {'request_id': kv.RequestId(77, 2)}
        self.refused(errno.ENOENT, 'remove', b'/late', **remove)
        self.call('create', b'/late')
        self.refused(errno.EAGAIN, 'remove', b'/late', **remove)
        self.call('stat', b'/late')

    def test_racing_copies_of_requests_and_conditions(self):
        self.call('create', b'/log')
        self.call('create', b'/counter')

        def work(client):
            for number in range(1, 9):
                for owner in (81, 82):
                    self.call('write', b'/log', client=client, data=b'%d:%d,' % (owner, number),
                              append=True, request_id=kv.RequestId(owner, number))
            done = 0
            while done < 5:
                read = self.call('read', b'/counter', client=client)
                try:
                    self.call('write', b'/counter', client=client, replace=True,
                              data=b'%d' % (int(read.data or 0) + 1),
                              if_version=read.stat.version if read.stat else 0)
                    done += 1
                except kv.KvError as error:
                    self.assertEqual(error.error_number, errno.ESTALE, error)
        with concurrent.futures.ThreadPoolExecutor(3) as pool:
            list(pool.map(work, self.clients))
        self.assertEqual(self.call('read', b'/log').data,
                         b''.join(b'81:%d,82:%d,' % (n, n) for n in range(1, 9)))
        self.assertEqual(self.call('read', b'/counter').data, b'15')

    def test_a_mount_and_the_service_see_each_others_changes(self):
        mount = self.mounted()
        for number in range(3):
            path, content = mount.path / f'f{number}', b'content %d' % number
            self.assertFalse(path.exists())
            self.volume.write_bytes(path.name, content)
            self.assertEqual(path.read_bytes(), content)
            self.volume.set_xattr(path.name, 'user.a', b'1')
            self.assertEqual(os.getxattr(path, 'user.a'), b'1')
            path.write_bytes(b'from the mount')
            self.assertEqual(self.volume.read_bytes(path.name), b'from the mount')
            with path.open('rb') as file:
                self.volume.unlink(path.name)
                self.assertNotIn(path.name, os.listdir(mount.path))
                self.assertEqual(file.read(), b'from the mount')
        mount.end()

    def test_the_perl_example(self):
        self.client.keyspace_create('perl')
        self.volume.write_bytes('/notes', b'hello')
        run('thrift', '-r', '--gen', 'perl', '-out', self.directory, ROOT / 'thrift/files.thrift')
        files = self.certificates()
        for node in self.nodes:
            command = ('perl', '-I', self.directory, PERL_EXAMPLE, *node.address.rsplit(':', 1),
                       files['ca'], files['cert'], files['key'], 'perl', self.name)
            self.assertEqual(run(*command, '/notes').splitlines(), [
                'user/ada = ADA', 'user/bob = BOB', 'user/eve = EVE',
                '/notes: mode 100644, 5 bytes', 'user.seen-by = perl'])
        self.assertIn('(errno 2)', run(*command, '/missing', status=None))

    def test_z_appends_survive_dead_nodes_and_deadlines_end_requests(self):
        """The last test: it leaves the cluster without a majority."""
        lines = [b'%d\n' % number for number in range(30)]
        client = metaring.Client(self.nodes[0].address, timeout=120, **self.certificates())
        self.addCleanup(client.close)
        volume = client.volume(self.name)  # its only seed is the node that dies
        volume.touch('/log')
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            for number, line in enumerate(lines):
                append = pool.submit(volume.append, '/log', line)
                if number == 5:
                    self.nodes[0].kill()
                append.result()
        self.assertEqual(self.volume.read_bytes('/log'), b''.join(lines))
        self.nodes[1].kill()
        with self.assertRaises(kv.KvError) as caught:
            self.call('mkdir', b'/d', client=self.clients[2],
                      target=kv.Target(self.name, deadline_ms=300))
        self.assertIn(caught.exception.error_number, (errno.ETIMEDOUT, errno.EIO))


class BeforeTheUpgrade(FilesTest):
    OPTIONS = {'version': 1}

    def test_volumes_work_and_stale_reads_need_no_majority(self):
        self.volume.makedirs('/a/b')
        self.volume.write_bytes('/a/b/f', b'content')
        self.volume.set_xattr('/a/b/f', 'user.a', b'1')
        for node in self.nodes:
            request = wire.FileStatRequest(self.target, b'/a/b/f')
            self.assertEqual(self.stock_client(node).file_stat(request).stat.size, 7)
        client = self.cluster.client(read_mode='stale')
        self.addCleanup(client.close)
        stale = client.volume(self.name)
        stale.set_xattr('/a/b/f', 'user.a', b'2')
        survivor = self.stock_client(self.nodes[2])
        target = kv.Target(self.name, deadline_ms=2000, read_mode=kv.ReadMode.STALE)
        request = wire.FileGetXattrRequest(target, b'/a/b/f', name=b'user.a')

        def has_the_update():
            for other in self.nodes[:2]:
                other.freeze()
            try:
                return survivor.file_get_xattr(request).value == b'2'
            except kv.KvError:
                return False
            finally:
                for other in self.nodes[:2]:
                    other.thaw()
        wait_until(has_the_update, 'the last node has the update')
        for node in self.nodes[:2]:
            node.kill()
        self.assertEqual(stale.get_xattr('/a/b/f', 'user.a'), b'2')
        self.assertEqual([(each.name, each.stat.size)
                          for each in stale.list('/a/b', attributes=True)], [('f', 7)])


if __name__ == '__main__':
    main()
