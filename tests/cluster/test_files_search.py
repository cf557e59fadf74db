# SPDX-License-Identifier: Apache-2.0
"""find and du through kvctl, Python and generated clients, compared with find(1) and du(1)."""

import errno
import itertools
import json
import os
import pathlib
import re
import signal
import socket
import subprocess
import tempfile
import time

from files_harness import FilesTest, kv
from harness import COMMAND_SECONDS, IS_ROOT, ClusterTest, main, run, started, wait_until
from lifecycle_harness import LifecycleTest
from node_harness import KVCTL

import metaring
from metaring.retry import Repeatable
from metaring.wire.files import ttypes as wire

DAY = 86_400
LARGE_VALUE = b'v' * 3000  # stored beside the inode
ODD_NAMES = (b'with space', b'new\nline', b'\xff\xfe.txt', 'café.txt'.encode(), b'[a,b]', b'-dash',
             b'back\\slash', b'*', b'.hidden', b'n' * 255)
SIZES = (0, 1, 511, 512, 513, 1024, 1025, 10_239, 1 << 20, (1 << 20) + 1, 5 << 30)
TESTS = (
    (), ('name', '*.txt'), ('name', 'caf?.txt'), ('name', '[a,b]'), ('name', '\\[a,b]'),
    ('name', '*\n*'), ('name', b'\xff*'), ('name', 'tree'), ('name', ''), ('name', '-*'),
    ('type', 'd'), ('type', 'l'), ('type', 'p,s'), ('size', '1'), ('size', '-1M'), ('size', '+1k'),
    ('size', '513c'), ('size', '+4G'), ('size', '+1', 'size', '-3k', 'type', 'f'), ('mtime', '0'),
    ('mtime', '1'), ('mtime', '+1'), ('mtime', '-2'), ('mtime', '-0.75'), ('user', 'root'),
    ('user', '4321'), ('name', '*link*', 'size', '+100c'), ('iname', 'CAFÉ.*'), ('iname', 'LINK?'),
    ('path', 'tree/a/*'), ('path', '*/in'), ('path', 'tree'), ('maxdepth', '0'), ('maxdepth', '1'),
    ('mindepth', '2'), ('mindepth', '2', 'maxdepth', '2', 'type', 'd'), ('mmin', '-60'),
    ('mmin', '+60'), ('mmin', '31'), ('mmin', '30'), ('newer', 'tree/ages/1.5'), ('group', 'root'),
    ('group', '4322'), ('empty', True), ('perm', '644'), ('perm', '-4000'), ('perm', '/111'),
    ('perm', '/0'), ('perm', '-u+x,g+x'), ('perm', 'u=rw,go=r'), ('perm', 'a=rX,u+w'),
    ('perm', '-g=u'), ('perm', '/+t'), ('perm', 'a+rwx,o-rx+t,g-w'))
# How Python takes the tests that it does not take as a list.
SINGLE = {'user': str, 'group': str, 'newer': str, 'empty': bool, 'maxdepth': int, 'mindepth': int}


def tree_for_du(top, scratch):
    """From coreutils 9.2 on, du leaves out the apparent sizes of directories. It then gets a copy
    that has a file of that size in each."""
    probe = pathlib.Path(tempfile.mkdtemp(dir=scratch))
    if int(run('du', '-b', probe).split()[0]) > 0:
        return top
    run('cp', '-a', f'{top}/.', probe)
    for directory, _, _ in os.walk(top):
        with open(probe / os.path.relpath(directory, top) / '.size', 'xb') as file:
            file.truncate(os.stat(directory).st_size)
    return probe


def make_tree(top):
    for name in ('tree/odd', 'tree/sizes', 'tree/ages', 'tree/a/b/c/empty', 'tree/links/in', 'out'):
        (top / name).mkdir(parents=True)
    tree = top / 'tree'
    for name in ODD_NAMES:
        (tree / 'odd' / os.fsdecode(name)).write_bytes(name)
    (tree / os.fsdecode(b'dir \xfd\n')).mkdir()
    for size in SIZES:
        with open(tree / f'sizes/{size}', 'wb') as sparse:
            sparse.truncate(size)
    for days in (-1.5, 0.5, 1.5, 2.5, 400.5):
        (tree / f'ages/{days}').touch()
        os.utime(tree / f'ages/{days}', (0, time.time() - days * DAY))
    (tree / 'ages/recent').touch()
    # The names of a file are in one directory, so that du's order cannot affect any sum.
    (tree / 'links/in/link1').write_bytes(b'x' * 7000)
    for name in ('tree/links/in/link2', 'tree/links/in/link3', 'out/link4'):
        os.link(tree / 'links/in/link1', top / name)
    (tree / 'links/once').write_bytes(b'x' * 300)
    os.link(tree / 'links/once', top / 'out/gone')
    (top / 'out/gone').unlink()
    (tree / 'to-a').symlink_to('a')
    (tree / 'dangling').symlink_to('nowhere')
    os.mkfifo(tree / 'fifo')
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(str(tree / 's'))
    for name, value in (('a', b'red'), ('sizes/1', b'red'), ('sizes/512', b''),
                        ('a/b', LARGE_VALUE), ('sizes/513', b'a=b'), ('sizes/0', LARGE_VALUE),
                        ('links/in/link1', LARGE_VALUE)):
        os.setxattr(tree / name, 'user.tag', value)
    if IS_ROOT:
        for name in ('a/b', 'sizes/1', 'links/in/link2', 'dangling'):
            os.lchown(tree / name, 4321, 4322 if '/' in name else 0)
    for name, mode in (('sizes/511', 0o4711), ('sizes/1024', 0o1752), ('a/b/c', 0o700)):
        (tree / name).chmod(mode)


def records(*command, end=b'\0', **options):
    """The sorted records that a command prints."""
    printed = subprocess.run(command, stdout=subprocess.PIPE, check=True, timeout=COMMAND_SECONDS,
                             env={**os.environ, 'LC_ALL': 'C.UTF-8'}, **options).stdout
    return sorted(printed.split(end)[:-1])


def options_of(test, dashes):
    return [word for name, value in zip(test[::2], test[1::2]) for word in (dashes + name, value)
            if word is not True]


def unescaped(text):
    return re.sub(rb'\\x(..)', lambda match: bytes.fromhex(match[1].decode()), text.encode())


def fill(volume, directories=8, files=4):
    """Top-level directories, which are in different slots. Returns all paths."""
    paths = ['/']
    for number in range(directories):
        volume.mkdir(f'/d{number}')
        paths += [f'/d{number}'] + [f'/d{number}/f{file}' for file in range(files)]
        for path in paths[-files:]:
            volume.touch(path)
    return sorted(path.encode() for path in paths)


class OnThreeNodes(FilesTest):
    def command(self, *arguments):
        files = [f'--{flag}={path}' for flag, path in self.certificates().items()]
        return [KVCTL, 'fs', arguments[0], *files, '-e', self.cluster.endpoints, self.name,
                *arguments[1:]]

    def found(self, *arguments):
        return records(*self.command('find', *arguments, '--print0'))

    def test_results_agree_with_find_and_du(self):
        top = self.mounted().path
        make_tree(top)
        self.compare_find(top)
        self.compare_attributes(top)
        self.compare_xattrs()
        self.compare_du(top)

    def compare_find(self, top):
        for test in TESTS:
            if 'mmin' in test:
                os.utime(top / 'tree/ages/recent', (0, time.time() - 30 * 60 - 1))
            with self.subTest(test=test):
                expected = records('find', 'tree', *options_of(test, '-'), '-print0', cwd=top)
                self.assertEqual(self.found('tree', *options_of(test, '--')), expected)
                tests = {name: [value for each, value in zip(test[::2], test[1::2]) if each == name]
                         for name in test[::2]}
                tests |= {name: SINGLE[name](*tests[name]) for name in tests if name in SINGLE}
                tests['wholename'] = tests.pop('path', None)
                self.assertEqual(sorted(os.fsencode(match.path) for match in
                                        self.volume.find('tree', **tests)), expected)
        for path in ('.', 'tree/a/', 'tree/to-a', 'tree/to-a/', 'tree/a/b/..', 'tree/sizes/1'):
            self.assertEqual(self.found(path), records('find', path, '-print0', cwd=top))
        self.assertEqual(records(*self.command('find', 'tree'), end=b'\n'),
                         records('find', 'tree', cwd=top, end=b'\n'))

    def compare_attributes(self, top):
        expected = records('find', 'tree', '-printf', r'%p %i %s %n\0', cwd=top)
        lines = records(*self.command('find', 'tree', '-o', 'json'), end=b'\n')
        self.assertEqual(
            sorted(b'%s %d %d %d' % (unescaped(each['path']), each['ino'], each['size'],
                                     each['nlink']) for each in map(json.loads, lines)), expected)
        # Not directories: the mount may still be storing their access times.
        matches = list(self.volume.find('tree', type='f', attributes=True))
        self.assertIn('tree/links/in/link2', dict(matches))
        for path, status in matches:
            direct = self.volume.lstat(path)
            self.assertEqual((status, status.version), (direct, direct.version))

    def compare_xattrs(self):
        large = [b'/tree/a/b', b'/tree/links/in/link1', b'/tree/links/in/link2',
                 b'/tree/links/in/link3', b'/tree/sizes/0']
        for value, expected in ((b'red', [b'/tree/a', b'/tree/sizes/1']), (b'blue', []),
                                (b'', [b'/tree/sizes/512']), (b'a=b', [b'/tree/sizes/513']),
                                (LARGE_VALUE, large)):
            self.assertEqual(self.found('/tree', '--xattr', b'user.tag=' + value), expected)
            matches = self.volume.find('/tree', xattr={'user.tag': value})
            self.assertEqual(sorted(match.path.encode() for match in matches), expected)
        self.assertEqual(len(self.found('/tree', '--xattr', 'user.tag')), 9)
        self.assertEqual(len(list(self.volume.find('/tree', xattr='user.tag', type='d'))), 2)
        self.assertEqual(self.found('/out/link4', '--xattr', 'user.tag'), [b'/out/link4'])
        self.assertEqual(self.found('/tree', '--xattr', 'user.other'), [])

    def compare_du(self, top):
        top = tree_for_du(top, self.directory)
        for arguments in (['tree'], ['-b', 'tree/'], ['-h', 'tree'], ['-b', '-d', '1', 'tree'],
                          ['-sb', '.'], ['-b', 'tree/links/once'], ['-b', 'tree/to-a'],
                          *(['-h', f'tree/sizes/{size}'] for size in SIZES[5:])):
            with self.subTest(arguments=arguments):
                self.assertEqual(records(*self.command('du', '-0', *arguments)),
                                 records('du', '--apparent-size', '-0', *arguments, cwd=top))
        self.assertEqual(
            sorted(b'%d\t%s' % (size, os.fsencode(path)) for path, size in self.volume.du('tree')),
            records('du', '-b0', 'tree', cwd=top))
        total, = self.volume.du('/', max_depth=0)
        self.assertEqual(total.size, int(run('du', '-sb', top).split()[0]))
        self.assertEqual(json.loads(run(*self.command('du', '-s', '-o', 'json'))),
                         {'path': '/', 'bytes': total.size})

    def test_a_search_sees_what_a_mount_has_not_flushed(self):
        top = self.mounted().path
        with open(top / 'growing', 'wb', buffering=0) as file:
            file.write(b'x' * 100)
            self.assertEqual([match.path for match in self.volume.find(size='100c')], ['/growing'])
            file.write(b'x' * 50)
            self.assertEqual(list(self.volume.du()), [('/', 151)])

    def test_a_search_sees_the_new_directories_of_a_write_back_mount(self):
        top = self.mounted('writeback').path
        for number, start in enumerate(('/', '/t1', '/t2/a/b')):
            (top / f't{number}/a/b').mkdir(parents=True)
            (top / f't{number}/a/b/file').write_bytes(b'x' * 100)
            self.assertEqual([match.path for match in self.volume.find(start, size='100c')],
                             [f'/t{number}/a/b/file'])

    def test_a_generated_client_continues_on_any_node_after_one_is_killed(self):
        expected = fill(self.volume)
        clients = [self.stock_client(node) for node in self.nodes]
        request = wire.FileFindRequest(self.target, limit=3)
        found = []
        for number in itertools.count():
            if number == 3:
                self.nodes[0].kill()
                self.addCleanup(self.cluster.await_whole)
                self.addCleanup(self.nodes[0].start)
                del clients[0]
            reply = clients[number % len(clients)].file_find(request)
            found += [match.path for match in reply.matches]
            request.cursor = reply.cursor
            if reply.cursor is None:
                break
        self.assertEqual(sorted(found), expected)
        self.assertEqual(self.found('/'), expected)
        usage = clients[0].file_du(wire.FileDuRequest(self.target, b'/d0'))
        self.assertEqual([(each.path, each.bytes) for each in usage.directories], [(b'/d0', 4)])

    def test_searching_needs_a_read_grant(self):
        alice = self.stock_client(self.nodes[1], 'alice')
        for method, request in ((alice.file_find, wire.FileFindRequest(self.target)),
                                (alice.file_du, wire.FileDuRequest(self.target)),
                                (alice.file_scan, wire.FileScanRequest(self.target))):
            with self.assertRaises(kv.KvError) as caught:
                method(request)
            self.assertEqual(caught.exception.error_number, errno.EACCES)
        self.client.grant_set('alice', self.name, metaring.Access.READ)
        matches = []

        def finds():
            try:
                matches.extend(alice.file_find(wire.FileFindRequest(self.target)).matches)
            except kv.KvError as error:
                self.assertEqual(error.error_number, errno.EACCES)
            return matches
        wait_until(finds, 'the node has the grant')
        self.assertEqual(matches, [wire.FileMatch(b'/')])

    def test_mistakes_are_explained(self):
        self.volume.touch('/file')
        for arguments, status, text in (
                (['find', '/missing'], 1, 'no such file'),
                (['du', '/file/below'], 1, '(not_directory)'),
                (['find', '/', '--size', '1K'], 2, 'invalid size "1K"'),
                (['find', '/', '--user', 'no such user'], 2, 'no such user'),
                (['find', '/', '--xattr', 'tag'], 2, 'must start with user.'),
                (['find', '/', '--print0', '-o', 'json'], 2, 'exclude each other')):
            self.assertIn(text, run(*self.command(*arguments), status=status))
        self.assertRaises(FileNotFoundError, self.volume.find, '/missing')
        self.assertRaises(NotADirectoryError, self.volume.du, '/file/')
        for wrong in ({'type': 'x'}, {'mtime': 'é'}, {'user': -1}, {'user': 'no such user'}):
            self.assertRaises(metaring.InvalidArgument, self.volume.find, **wrong)
        self.assertRaises(metaring.InvalidArgument, self.volume.du, max_depth=-1)

    def test_a_failed_output_stops_the_search(self):
        reading, writing = os.pipe()
        os.close(reading)
        with open(writing, 'wb') as closed, \
                started(*self.command('find', '/', '--name', 'none'), stdout=closed) as process:
            self.assertEqual(process.wait(COMMAND_SECONDS), 128 + signal.SIGPIPE)
        with open('/dev/full', 'wb') as full, \
                started(*self.command('du'), stdout=full, stderr=subprocess.PIPE) as process:
            self.assertIn(b'No space left', process.communicate(timeout=COMMAND_SECONDS)[1])
            self.assertEqual(process.returncode, 1)


class WhileTheClusterChanges(LifecycleTest):
    def test_at_version_1_kvctl_searches_by_itself_and_a_cursor_survives_slot_moves(self):
        self.start_cluster(3, version=1)
        self.kvctl('volume', 'create', 'vol')
        client = self.cluster.client()
        self.addCleanup(client.close)
        volume = client.volume('vol')
        expected = fill(volume)
        self.assertEqual(sorted(self.kvctl('fs', 'find', 'vol', '/').encode().split()), expected)
        self.assertRaisesRegex(metaring.Unsupported, 'kvctl cluster upgrade', volume.find)
        self.kvctl('cluster', 'upgrade', '--yes')
        request = wire.FileFindRequest(limit=12)
        found = []
        while request.cursor or not found:
            reply = client.keyspace('vol').call_file_service('file_find', request,
                                                             Repeatable.ALWAYS)
            if not found:
                self.cluster.add(self.start_new_node())
                self.kvctl('cluster', 'remove', 1, '--yes', '--wait')
                self.node(1).process.wait(COMMAND_SECONDS)
            found += [match.path for match in reply.matches]
            request.cursor = reply.cursor
        self.assertEqual(sorted(found), expected)

    def test_at_version_2_only_kvctl_has_the_newer_tests(self):
        self.start_cluster(3, version=2)
        self.kvctl('volume', 'create', 'vol')
        client = self.cluster.client()
        self.addCleanup(client.close)
        volume = client.volume('vol')
        fill(volume, directories=1)
        self.assertEqual(self.kvctl('fs', 'find', 'vol', '--maxdepth', 1).split(), ['/', '/d0'])
        self.assertRaisesRegex(metaring.Unsupported, 'cluster upgrade', volume.find, maxdepth=1)


class Embedded(ClusterTest):
    def test_results_agree_with_find_and_du(self):
        mount = self.mount()
        make_tree(mount.path)
        expected = [records('find', 'tree', '-size', '+1', '-print0', cwd=mount.path),
                    records('du', '-b0', 'tree', cwd=tree_for_du(mount.path, self.directory))]
        mount.end()
        where = ['-e', mount.source, 'default', 'tree']
        self.assertEqual([records(KVCTL, 'fs', 'find', *where, '--size', '+1', '-0'),
                          records(KVCTL, 'fs', 'du', *where, '-b0')], expected)


if __name__ == '__main__':
    main()
