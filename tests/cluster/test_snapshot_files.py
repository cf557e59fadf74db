#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""kvctl snapshot diff and restore, and incremental backups."""

import os
import pathlib
import shlex
import shutil
import signal
import subprocess

from harness import commands, main
from node_harness import KVCTL
from snapshot_harness import SnapshotTest, make_tree, picture


def overwrite_unnoticed(path):
    """Keeps the size and the mtime."""
    info = path.stat()
    with open(path, 'r+b') as file:
        file.write(b'changed')
    os.utime(path, ns=(info.st_atime_ns, info.st_mtime_ns))


class SnapshotFiles(SnapshotTest):
    def setUp(self):
        super().setUp()
        self.start()
        self.root = self.mounted().path
        self.top = self.root / 'top'
        make_tree(self.top)
        self.before = picture(self.top)
        self.snap('one')

    def restore(self, *arguments, **options):
        return self.kvctl_json('snapshot', 'restore', 'vol', 'one', *arguments, **options)

    def backup(self, name, *options, volume='vol'):
        file = self.directory / f'{volume}-{name}.backup'
        self.kvctl('backup', '--volume', volume, '--snapshot', name, *options, file)
        return file

    def test_diff(self):
        top = self.top
        (top / 'sub').rename(self.root / 'moved')
        (self.root / 'moved/empty').rmdir()
        overwrite_unnoticed(self.root / 'moved/70000')
        overwrite_unnoticed(top / 'link')
        (top / 'large-link').unlink()
        (top / 'fifo').unlink()
        (top / 'fifo').mkdir()
        (top / 'fifo/new').touch()
        (top / 'sparse').rename(top / 'fifo/sparse')
        os.setxattr(self.root / 'moved', 'user.large', b'y' * 5000)
        self.snap('two')
        self.assertEqual(self.kvctl('snapshot', 'diff', 'vol', 'two', 'two'), b'')
        self.assertEqual(
            self.kvctl('snapshot', 'diff', 'vol', 'one', 'two').decode().splitlines(),
            ['renamed\t/top/sub\t/moved', 'changed\t/moved', 'changed\t/moved/100',
             'changed\t/moved/70000', 'removed\t/top/fifo', 'created\t/top/fifo',
             'created\t/top/fifo/new', 'renamed\t/top/sparse\t/top/fifo/sparse',
             'removed\t/top/large-link', 'changed\t/top/link', 'removed\t/top/sub/empty'])

    def test_a_deleted_tree_comes_back_whole(self):
        shutil.rmtree(self.top)
        self.assert_refused('directory does not exist', 'snapshot', 'restore', 'vol', 'one',
                            '/top/sub')
        self.assertEqual(self.restore('/top')['restored'], len(self.before))
        self.assertEqual(picture(self.top), self.before)
        self.assertLess((self.top / 'sparse').stat().st_blocks, 1000)
        self.assertEqual(self.restore('/top')['restored'], 0)
        self.restore('/', '--to', '/copy')
        self.assertEqual(picture(self.root / 'copy/top'), self.before)
        self.assertEqual(sorted(os.listdir(self.root)), ['copy', 'top'])

    def test_only_overwrite_replaces_files(self):
        top = self.top
        overwrite_unnoticed(top / 'sub/70000')
        (top / 'link').unlink()
        (top / 'sub/empty').rmdir()
        (top / 'sub/empty').symlink_to('/')
        os.setxattr(top / 'sub', 'user.later', b'')
        changed = picture(top)
        self.assertEqual(sorted(self.restore('/top', status=1)['kept']),
                         ['/top/sub/', '/top/sub/70000', '/top/sub/empty'])
        self.assertEqual(picture(top), changed)
        self.restore('/top', '--keep-existing')
        self.assertTrue((top / 'sub/70000').read_bytes().startswith(b'changed'))
        self.assertTrue((top / 'link').samefile(top / 'sub/100'))
        (top / 'link').unlink()
        shutil.copy2(top / 'sub/100', top / 'link')
        self.restore('/top', '--overwrite')
        self.assertEqual(picture(top), self.before)
        (top / 'fifo').unlink()
        (top / 'fifo/precious').mkdir(parents=True)
        self.assertEqual(self.restore('/', '--overwrite', status=1)['kept'], ['/top/fifo'])
        self.assertTrue((top / 'fifo/precious').is_dir())

    def test_an_interrupted_restore_leaves_nothing(self):
        for number in range(500):
            (self.top / str(number)).mkdir()
        self.snap('two')
        command = [KVCTL, 'snapshot', 'restore', 'vol', 'two', '/top', '--to', '/copy']
        with subprocess.Popen(command, env=os.environ | self.environment) as restore:
            while os.listdir(self.root) == ['top'] and restore.poll() is None:
                pass
            restore.terminate()
        self.assertIn((restore.returncode, sorted(os.listdir(self.root))),
                      [(128 + signal.SIGTERM, ['top']), (0, ['copy', 'top'])])

    def test_an_increment_keeps_ttls(self):
        keyspace = self.create('ks', keys=2)
        self.snap('one', 'ks')
        keyspace.put('key-0', 'small', ttl=3600)
        keyspace.put('large', bytes(1 << 20), ttl=3600)
        self.snap('two', 'ks')
        full, rest = self.directory / 'full', self.directory / 'rest'
        self.kvctl('backup', '--keyspace', 'ks', '--snapshot', 'one', full)
        self.kvctl('backup', '--keyspace', 'ks', '--snapshot', 'two', '--since', 'one', rest)
        self.kvctl('restore', full, rest, '--keyspace', 'copy')
        self.assertTrue(self.kvctl('scan', 'copy') == self.kvctl('scan', 'ks'))
        self.assertEqual([self.kvctl('ttl', 'copy', key) == b'none\n'
                          for key in ('key-0', 'key-1', 'large')], [False, True, False])

    def test_the_runbook(self):
        self.kvctl('volume', 'create', 'home')
        self.kvctl('fs', 'mkdir', '-p', 'home', '/projects/site')
        self.kvctl('fs', 'write', 'home', '/projects/site/index.html', given=b'hello')
        self.snap('auto-20261230-090000', 'home')
        self.kvctl('fs', 'rm', '-r', 'home', '/projects/site')
        for block in commands('Somebody deleted a directory', 'docs/snapshots.md'):
            for line in filter(None, block.splitlines()):
                self.kvctl(*shlex.split(line)[1:])
        self.assertEqual(self.kvctl('fs', 'cat', 'home', '/projects/site/index.html'), b'hello')

    def test_a_chain_of_increments_equals_its_last_snapshot(self):
        overwrite_unnoticed(self.top / 'sub/5000000')
        (self.top / 'sub/70000').unlink()
        self.snap('two')
        self.alter('vol', 2)
        (self.top / 'sub').rename(self.top / 'moved')
        (self.top / 'new').write_bytes(os.urandom(17 << 20))
        last = picture(self.root)
        self.snap('three')
        shutil.rmtree(self.top)
        full, second = self.backup('one'), self.backup('two', '--since', 'one')
        third = self.backup('three', '--since', 'two')
        self.assertLess(second.stat().st_size, 100_000)
        self.kvctl('volume', 'create', 'other')
        self.snap('one', 'other')
        self.snap('two', 'other')
        foreign = self.backup('two', '--since', 'one', volume='other')
        for text, *chain in [('is an increment', second), ('right after', full, third, second),
                             ('is missing', full, third), ('another volume', full, foreign),
                             ('a full backup', full, full), ('right after', full, second, second)]:
            self.assert_refused(text, 'restore', *chain, '--volume', 'copy', status=2)
        os.truncate(third, third.stat().st_size - 100_000)
        self.assert_refused('not complete', 'restore', full, second, third, '--volume', 'copy')
        self.assertNotIn(b'copy', self.kvctl('keyspace', 'list'))
        self.assert_refused('another --snapshot', 'backup', '--volume', 'vol', '--resume', third,
                            status=2)
        self.backup('three', '--since', 'two', '--resume')
        self.kvctl('restore', full, second, third, '--volume', 'copy')
        copy = self.mount_with('copy', volume='copy')
        self.assertEqual(picture(copy.path), last)
        copy.check()


class IncrementFixture(SnapshotTest):
    def test_format_4_is_restored(self):
        fixtures = pathlib.Path(__file__).with_name('fixtures')
        store = ('-e', f'embedded:{self.directory}/store')
        self.kvctl('restore', fixtures / 'format-4-base.backup', fixtures / 'format-4.backup',
                   '--keyspace', 'ks', *store)
        self.assertEqual(self.kvctl('scan', 'ks', *store), b'added\tnew\nchanged\tnew\nsame\told\n')


if __name__ == '__main__':
    main()
