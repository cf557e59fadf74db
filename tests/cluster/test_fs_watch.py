# SPDX-License-Identifier: Apache-2.0
"""`kvctl fs watch`, and directory watches in Python, C++ and Thrift, on three nodes."""

import errno
import json
import os
import pathlib
import shutil
import signal
import subprocess

from files_harness import FilesTest, kv
from harness import COMMAND_SECONDS, Worker, main, run, started, wait_until
from mount_harness import ClusterMount
from node_harness import KVCTL

import metaring
from metaring.wire.files import ttypes as wire

VOLUME_DRIVER = pathlib.Path(KVCTL).with_name('volume_driver')


def take(watcher, count):
    events = []
    wait_until(lambda: events.extend(watcher.poll(0.2)) or len(events) >= count,
               f'{count} events have arrived')
    return events


def brief(event):
    return ' '.join(filter(None, (event.type, event.old_path, event.path, *event.changed)))


class WatchTest(FilesTest):
    def setUp(self):
        super().setUp()
        for path in ('/w/a', '/w/b', '/out'):
            self.volume.makedirs(path)

    def command(self, *options):
        files = [f'--{flag}={path}' for flag, path in self.certificates().items()]
        return [KVCTL, 'fs', 'watch', self.name, '/w', *options, *files,
                '-e', self.cluster.endpoints]

    def by_kvctl(self, cursor, count):
        said = run(*self.command('-o', 'json', '--from', cursor, '--count', count))
        return [json.loads(line) for line in said.splitlines() if line.startswith('{')]

    def test_each_kind_of_change_through_a_mount(self):
        top = self.mounted().path
        watcher = self.volume.watch('/w')

        def expect(*lines):
            events = take(watcher, len(lines))
            self.assertEqual([brief(each) for each in events], list(lines))
            return events[-1]
        (top / 'out/f').write_text('outside')
        ino = (top / 'out/f').stat().st_ino
        (top / 'out/f').rename(top / 'w/a/f')
        event = expect('rename /out/f /w/a/f')
        self.assertEqual((event.ino, event.parent, event.name, event.old_parent, event.old_name),
                         (ino, (top / 'w/a').stat().st_ino, 'f', (top / 'out').stat().st_ino, 'f'))
        os.setxattr(top / 'w/a/f', 'user.tag', b'x' * 2000)
        expect('change /w/a/f xattrs')
        self.volume.append('/w/a/f', b'x' * 100_000)
        expect('change /w/a/f content mtime')
        (top / 'w/b/\udcff\n').symlink_to('target')
        expect('create /w/b/\udcff\n')
        (top / 'w/a/f').rename(top / 'w/b/\udcff\n')
        expect('remove /w/b/\udcff\n', 'rename /w/a/f /w/b/\udcff\n')
        os.link(top / 'w/b/\udcff\n', top / 'out/link')
        (top / 'out/link').chmod(0o600)
        self.assertEqual(expect('change /w/b/\udcff\n mode').ino, ino)
        (top / 'w/b').rename(top / 'out/b')
        expect('rename /w/b /out/b')
        (top / 'out/b/unseen').mkdir()
        (top / 'out/link').chmod(0o640)
        (top / 'w').rename(top / 'renamed')
        expect('rename /w /renamed')
        (top / 'renamed/a').rmdir()
        expect('remove /renamed/a')
        (top / 'renamed').rmdir()
        expect('remove /renamed')
        with self.assertRaisesRegex(metaring.NotFound, 'was removed'):
            watcher.poll(0)

    def test_a_removed_tree_is_reported_later_from_any_cursor(self):
        source = self.directory / 'source'
        paths = []
        for number in range(6):
            (source / f'd{number}/deep').mkdir(parents=True)
            (source / f'd{number}/deep/f').touch()
            paths += [f'/w/a/d{number}{rest}' for rest in ('', '/deep', '/deep/f')]
        self.volume.import_tree(source, '/w/a')
        cursor = run(*self.command('--print-cursor')).strip()
        shutil.rmtree(self.mounted().path / 'w/a')
        events = self.by_kvctl(cursor, len(paths) + 1)
        removed = [each['path'] for each in events if each['type'] == 'remove']
        self.assertCountEqual(removed, paths + ['/w/a'])
        for path in paths:
            self.assertLess(removed.index(path), removed.index(os.path.dirname(path)))
        rest = take(self.volume.watch('/w', events[6]['cursor']), len(events) - 7)
        self.assertCountEqual([each.path for each in rest], removed[7:])

    def test_a_watch_that_lags_behind_a_move_misses_nothing(self):
        names = [f'a/{number}/deep/f' for number in range(8)]
        for name in names:
            self.volume.makedirs(f'/w/{os.path.dirname(name)}')
        top = self.mounted().path
        self.volume.touch('/out/linked')
        os.link(top / 'out/linked', top / 'w/a/0/link')
        cursor = self.volume.watch('/w').cursor
        self.volume.chmod('/out/linked', 0o600)
        for name in names:
            self.volume.touch(f'/w/{name}')
        self.volume.rename('/w/a', '/out/a')
        expected = ['/out/a', '/out/a/0/link'] + [f'/out/{name}' for name in names]
        paths = []
        for _ in expected:
            [event] = self.by_kvctl(cursor, 1)
            paths.append(event['path'])
            cursor = event['cursor']
        self.assertCountEqual(paths, expected)
        for name in names:
            self.volume.chmod(f'/out/{name}', 0o600)
        self.volume.touch('/w/last')
        events = take(self.volume.watch('/w', cursor), 1)
        self.assertEqual([brief(each) for each in events], ['create /w/last'])

    def test_a_mount_that_writes_back_gives_the_same_tree(self):
        mount = self.mounted('writeback')
        watcher = self.volume.watch('/w')
        for number in range(20):
            directory = mount.path / f'w/a/{number}'
            directory.mkdir()
            (directory / 'new').write_text('text')
            (directory / 'new').rename(directory / 'f')
            if number % 2:
                (directory / 'f').rename(mount.path / 'w/b/last')
                directory.rmdir()
        mount.end()
        expected = {(self.volume.stat(top).ino, each.name): each.ino
                    for top, _, _ in self.volume.walk('/w') if top != '/w'
                    for each in self.volume.list(top)}
        names = {}

        def replay():
            for event in watcher.poll(0.2):
                if event.type == 'rename':
                    self.assertEqual(names.pop((event.old_parent, event.old_name)), event.ino)
                if event.type == 'remove':
                    self.assertEqual(names.pop((event.parent, event.name)), event.ino)
                elif event.type != 'change':
                    self.assertNotIn((event.parent, event.name), names)
                    names[event.parent, event.name] = event.ino
            return names == expected
        wait_until(replay, 'the events have rebuilt the tree')

    def test_kvctl_prints_lines_until_it_is_stopped(self):
        with started(*self.command(), stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                     text=True) as process, process.stdout, process.stderr:
            self.assertIn('watching /w', process.stderr.readline())
            self.volume.mkdir('/w/a/new\nline')
            self.assertEqual(process.stdout.readline(), 'create /w/a/new\\x0aline\n')
            process.send_signal(signal.SIGTERM)
            self.assertEqual(process.wait(COMMAND_SECONDS), 128 + signal.SIGTERM)
            cursor = process.stderr.read().split()[-1]
        self.volume.chmod('/w/b', 0o700)
        [event] = self.by_kvctl(cursor, 1)
        self.assertEqual((event['type'], event['path'], event['changed'], event['file_type']),
                         ('change', '/w/b', ['mode'], 'directory'))
        self.assertIn('not the cursor', run(*self.command('--from', 'nonsense'), status=2))
        self.assertIn('another directory',
                      self.kvctl('fs', 'watch', self.name, '/out', '--from', cursor, status=2))
        self.assertIn('trimmed', self.kvctl('fs', 'watch', 'first', '/w', '--from', cursor,
                                            status=1))

    def test_a_generated_client_needs_a_read_grant(self):
        request = wire.FileWatchRequest(self.target, b'/w')
        with self.assertRaises(kv.KvError) as caught:
            self.stock_client(self.nodes[1], 'alice').file_watch(request)
        self.assertEqual(caught.exception.error_number, errno.EACCES)
        self.client.grant_set('bob', self.name, metaring.Access.READ)
        bob = self.stock_client(self.nodes[2], 'bob')

        def starts():
            try:
                request.cursor = bob.file_watch(request).cursor
            except kv.KvError as error:
                self.assertEqual(error.error_number, errno.EACCES)
            return request.cursor
        wait_until(starts, 'the node has the grant')
        for name in 'xy':
            self.volume.mkdir(f'/w/{name}')
        request.wait_ms, request.limit, paths = 500, 1, []
        while len(paths) < 2:
            reply = bob.file_watch(request)
            self.assertLessEqual(len(reply.events), 1)
            paths += [each.path for each in reply.events]
            request.cursor = reply.cursor
        self.assertEqual(paths, [b'/w/x', b'/w/y'])

    def test_the_library_imports_and_watches(self):
        (self.directory / 'source/d').mkdir(parents=True)
        (self.directory / 'source/d/f').write_text('text')
        options = {'endpoints': self.cluster.endpoints.split(','), **self.certificates()}
        config = self.directory / 'client.toml'
        config.write_text(''.join(f'{key} = {json.dumps(each)}\n' for key, each in options.items()))
        said = run(VOLUME_DRIVER, config, self.name, self.directory / 'source')
        self.assertEqual(said.split(), ['/copy', '/copy/d', '/copy/d/f'])
        self.assertEqual(self.volume.read_text('/copy/d/f'), 'text')

    def test_with_a_killed_node_no_rename_is_missed_or_repeated(self):
        places = ['/w/a', '/out', '/w/b', '/w']
        self.volume.touch('/w/a/0')
        watcher = self.volume.watch('/w')

        def path_of(number):
            return f'{places[number % len(places)]}/{number}'
        mover = Worker(self, 'the mover', lambda n: self.volume.rename(path_of(n), path_of(n + 1)))
        events = take(watcher, 5)
        node = self.cluster.leaders()[0]
        node.kill()
        try:
            mover.goes_on()
            events += take(watcher, 1)
            mover.join()
            events += take(watcher, mover.done - len(events))
        finally:
            node.start()
        self.assertEqual([brief(each) for each in events],
                         [f'rename {path_of(n)} {path_of(n + 1)}' for n in range(mover.done)])
        self.cluster.await_whole()
        ClusterMount(self.nodes[0], self.directory / 'unused', volume=self.name,
                     endpoints=self.cluster.endpoints).check()


if __name__ == '__main__':
    main()
