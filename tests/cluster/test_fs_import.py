# SPDX-License-Identifier: Apache-2.0
"""`kvctl fs import`, Python's import_tree and file_import, and catalog volumes."""

import errno
import json
import mmap
import os
import shutil
import signal
import stat
import subprocess
import sys
import types

from cluster_harness import Cluster
from files_harness import FilesTest, kv
from harness import IS_ROOT, main, run, started, wait_until
from mount_harness import ClusterMount
from node_harness import KVCTL
from tree import differences, make_rich_tree, picture

import metaring
from metaring import volume_records
from metaring.wire.files import ttypes as wire

STAGING = '.metaring-import-'
# Root then obeys file permissions.
WITHOUT_OVERRIDE = ['setpriv', '--bounding-set=-dac_override,-dac_read_search'] if IS_ROOT else []


class ImportTest(FilesTest):
    def setUp(self):
        super().setUp()
        self.source = self.directory / 'source'
        self.source.mkdir()

    def use_volume(self, *options):
        self.name += 'b'
        self.kvctl('volume', 'create', self.name, *options)
        self.volume = self.client.volume(self.name)

    def command(self, *options):
        files = [f'--{flag}={path}' for flag, path in self.certificates().items()]
        return [KVCTL, 'fs', 'import', self.name, self.source, '/in/copy', '-o', 'json', *options,
                *files, '-e', self.cluster.endpoints]

    def by_kvctl(self, *options, status=0, prefix=()):
        self.said = run(*prefix, *self.command(*options), status=status, errors='replace')
        [line] = [each for each in self.said.splitlines() if each.startswith('{')]
        return types.SimpleNamespace(**json.loads(line))

    def by_python(self):
        return self.volume.import_tree(self.source, '/in/copy')

    def usage(self):
        shown = json.loads(self.kvctl('volume', 'show', self.name, '-o', 'json'))
        return shown['inodes_used'], shown['bytes_used']

    def check(self):
        ClusterMount(self.nodes[0], self.directory / 'unused', volume=self.name,
                     endpoints=self.cluster.endpoints).check()

    # --- with content ---

    def copies_and_updates(self, load):
        source = make_rich_tree(self.source)
        (source / 'empty').mkdir()
        os.link(source / 'deep/size-1000000', source / 'large link')
        mount = self.mounted()
        self.assertEqual(os.listdir(mount.path), [])
        copy = mount.path / 'in/copy'
        self.assertEqual(load().errors, 0)
        expected = picture(source)
        self.assertEqual(differences(expected, picture(copy)), [])
        self.assertEqual(copy.stat().st_mtime_ns, source.stat().st_mtime_ns)
        self.assertLess((copy / 'deep/holes').stat().st_blocks * 512, 200_000)
        again = load()
        self.assertEqual((again.created, again.updated, again.unchanged, again.bytes),
                         (0, 0, len(expected) + 1, 0))

        for name in ('size-4096', 'size-1000000'):
            os.setxattr(copy / 'deep' / name, 'user.tag', b'kept')
        for name in ('size-4096', 'size-65537', 'size-1000000', 'size-100'):
            with open(source / 'deep' / name, 'ab') as file:
                file.write(b'more')
        os.truncate(source / 'deep/holes', 10)
        run('setfacl', '-b', source / 'deep/size-1')
        (source / '-dash').unlink()
        (source / '-dash').mkdir()
        (source / '-dash/inside').write_text('was a file')
        (source / 'deep/to-directory').unlink()
        (source / 'deep/to-directory').mkdir()
        (source / 'deep/to-directory/inside').write_text('must not follow the old link')
        (source / 'empty').rmdir()
        (source / 'empty').symlink_to('was a directory')
        (source / 'third name').unlink()
        shutil.copy2(source / 'deep/size-100', source / 'third name')
        (source / 'space in name').unlink()
        self.assertEqual(load().errors, 0)
        found = picture(copy)
        self.assertEqual(found.pop('space in name'), expected['space in name'])
        for name in ('deep/size-4096', 'deep/size-1000000', 'large link'):
            self.assertEqual(found[name]['xattrs'].pop('user.tag'), b'kept')
        self.assertEqual(differences(picture(source), found), [])

    def test_kvctl_copies_and_updates_under_a_live_mount(self):
        self.copies_and_updates(self.by_kvctl)

    def test_python_copies_and_updates_under_a_live_mount(self):
        self.copies_and_updates(self.by_python)

    def test_what_cannot_be_imported_is_reported_and_the_rest_is_imported(self):
        for name in ('closed', 'conflict'):
            (self.source / name).mkdir()
        for name in ('good', 'secret\n', 'closed/file'):
            (self.source / name).write_text('text')
        self.volume.makedirs('/in/copy/good/only in the volume')
        (self.source / 'conflict/file').write_text('text')
        for name in ('closed', 'secret\n'):
            (self.source / name).chmod(0)
            self.addCleanup((self.source / name).chmod, 0o700)
        self.assertEqual(self.by_kvctl(status=1, prefix=WITHOUT_OVERRIDE).errors, 3)
        for text in ('closed: cannot open the directory', 'secret\\x0a: cannot open the file',
                     'good: the volume has a directory of this name that is not empty'):
            self.assertIn(text, self.said)
        self.assertEqual(sorted(self.volume.listdir('/in/copy')), ['closed', 'conflict', 'good'])
        self.assertEqual(self.volume.read_text('/in/copy/conflict/file'), 'text')
        self.assertIn('create --catalog', run(*self.command('--metadata-only'), status=1))
        with self.assertRaisesRegex(metaring.Unsupported, '--catalog'):
            self.volume.import_tree(self.source, '/python', metadata_only=True)
        self.assertIn('No such file', self.kvctl('fs', 'import', self.name, self.source / 'none',
                                                 '/none', status=1))
        self.assertFalse(self.volume.exists('/none'))

    def test_a_killed_import_leaves_no_partial_file_and_resumes(self):
        for number in range(1200):
            (self.source / f'empty-{number}').touch()
        # Many short ranges take many transactions.
        with open(self.source / 'large', 'wb') as file:
            for number in range(100):
                file.seek(number << 17)
                file.write(b'%d' % number)

        def staging_files():
            names = self.volume.listdir('/in/copy') if self.volume.exists('/in/copy') else []
            return [name for name in names if name.startswith(STAGING)]
        with started(*self.command(), stdout=subprocess.DEVNULL) as process:
            wait_until(lambda: staging_files() or process.poll() is not None, 'it is under way')
        content = (self.source / 'large').read_bytes()
        if self.volume.exists('/in/copy/large'):
            self.assertEqual(self.volume.read_bytes('/in/copy/large'), content)
        self.by_kvctl()
        self.assertEqual(staging_files(), [])
        self.assertEqual(self.volume.read_bytes('/in/copy/large'), content)
        self.assertEqual(self.volume.stat('/in/copy').size, 1201)
        self.check()

    def test_a_quota_stops_the_import_at_the_limit(self):
        self.use_volume('--max-inodes', 1100)
        for number in range(2500):
            (self.source / str(number)).touch()
        self.assertIn('max_inodes', run(*self.command(), status=1))
        self.assertEqual(self.usage(), (1100, 0))
        self.check()

    def test_an_embedded_volume_can_be_imported_into(self):
        source = make_rich_tree(self.source)
        mount = self.unmounted()
        mount.start().end()
        run(KVCTL, 'fs', 'import', 'default', source, '/', '-e', mount.source)
        self.assertEqual(differences(picture(source), picture(mount.start().path)), [])

    def test_a_generated_client_needs_a_write_grant(self):
        entry = wire.FileImportEntry(path=b'f', stat=wire.FileStat(mode=stat.S_IFREG, size=2),
                                     content=wire.FileImportContent.DATA, data=b'hi')
        request = wire.FileImportRequest(self.target, b'/', [entry, wire.FileImportEntry(b'..')])
        alice = self.stock_client(self.nodes[1], 'alice')
        self.client.grant_set('alice', self.name, metaring.Access.READ)
        with self.assertRaises(kv.KvError) as caught:
            alice.file_import(request)
        self.assertEqual(caught.exception.error_number, errno.EACCES)
        good, bad = self.stock_client(self.nodes[2]).file_import(request).results
        self.assertEqual((good.outcome, bad.error.error_number),
                         (wire.FileImportOutcome.CREATED, errno.EINVAL))
        self.assertEqual(self.volume.read_bytes('/f'), b'hi')

    # --- without content ---

    def catalogue(self):
        self.use_volume('--catalog')
        (self.source / 'small').write_text('ten bytes.')
        with open(self.source / 'huge', 'wb') as file:
            file.truncate(1 << 36)
        (self.source / 'empty').touch()
        self.assertEqual(self.by_kvctl('--metadata-only').bytes, 0)
        self.assertEqual(self.usage(), (6, 0))

    def assert_unreadable(self, path, size):
        self.assertEqual(path.stat().st_size, size)
        with open(path, 'r+b', buffering=0) as file, open(path.with_name('to'), 'wb') as to:
            descriptor = file.fileno()
            for call, *arguments in ((os.pread, 4, 0), (os.pread, 4, size - 1),
                                     (os.pwrite, b'x', 0), (os.pwrite, b'x', size),
                                     (os.ftruncate, size + 1), (os.ftruncate, 1),
                                     (os.posix_fallocate, 0, size + 1),
                                     (os.copy_file_range, to.fileno(), 4)):
                with self.subTest(call=call.__name__, arguments=arguments):
                    self.assert_errno(errno.ENODATA, call, descriptor, *arguments)
            for whence in (os.SEEK_DATA, os.SEEK_HOLE):
                self.assert_errno(errno.EIO, os.lseek, descriptor, 0, whence)
        with open(path, 'ab', buffering=0) as file:
            self.assert_errno(errno.ENODATA, file.write, b'x')
        run(sys.executable, '-c', 'import mmap, sys; file = open(sys.argv[1]); '
            f'mmap.mmap(file.fileno(), 1, prot={mmap.PROT_READ})[0]', path, status=-signal.SIGBUS)
        run('cp', path, self.directory / 'out', status=1)
        self.assertEqual(path.stat().st_size, size)

    def test_a_catalogued_file_cannot_be_read_through_a_mount(self):
        self.catalogue()
        copy = self.mounted().path / 'in/copy'
        self.assert_unreadable(copy / 'small', 10)
        self.assert_unreadable(copy / 'huge', 1 << 36)
        self.assertNotEqual(subprocess.run(['tar', '-cSf', '-', '-C', copy, 'small'],
                                           capture_output=True, check=False).returncode, 0)
        self.assertEqual((copy / 'empty').read_bytes(), b'')
        os.setxattr(copy / 'small', 'user.tag', b'kept')
        (copy / 'huge').chmod(0o600)
        os.link(copy / 'huge', copy / 'link')
        (copy / 'huge').rename(copy / '../moved')
        self.assert_unreadable(copy / '../moved', 1 << 36)
        (copy / 'link').write_text('replaced')
        self.assertEqual((copy / '../moved').read_text(), 'replaced')
        (self.source / 'small').write_text('now longer.')
        self.volume.import_tree(self.source, '/in/copy', metadata_only=True)
        self.assert_unreadable(copy / 'small', 11)
        (copy / 'huge').unlink()
        (self.source / 'huge').unlink()
        self.by_kvctl()
        self.assertEqual((copy / 'small').read_text(), 'now longer.')
        self.assertEqual(os.getxattr(copy / 'small', 'user.tag'), b'kept')

    def test_a_second_catalogue_run_keeps_what_a_write_back_mount_has_written(self):
        self.catalogue()
        copy = self.mounted('writeback').path / 'in/copy'
        self.assert_unreadable(copy / 'small', 10)
        names = ('small', 'empty', 'directory', 'link')
        for name in names:
            with open(copy / name, 'w') as file:
                file.write('only copy')
                file.flush()
                os.fsync(file.fileno())
        (self.source / 'directory').mkdir()
        os.link(self.source / 'empty', self.source / 'link')
        self.assertEqual(self.by_kvctl('--metadata-only', status=1).errors, len(names))
        self.assertIn('small: the volume has a different file of this name', self.said)
        summary = self.volume.import_tree(self.source, '/in/copy', metadata_only=True,
                                          on_error=lambda path, error: None)
        self.assertEqual(summary.errors, len(names))
        for name in names:
            self.assertEqual((copy / name).read_text(), 'only copy')

    def test_a_catalogued_file_cannot_be_read_by_path_or_from_a_copy(self):
        self.catalogue()
        path, backup = '/in/copy/small', self.directory / 'backup'
        self.kvctl('volume', 'copy', self.name, 'copied')
        self.kvctl('backup', '--volume', self.name, backup)
        self.kvctl('restore', backup, '--volume', 'restored')
        for name in (self.name, 'copied', 'restored'):
            volume = self.client.volume(name)
            self.assertTrue(volume.stat(path).content_absent)
            self.assert_errno(errno.ENODATA, volume.read_bytes, path)
            with volume.open(path, 'rb') as file:
                self.assert_errno(errno.ENODATA, file.read)
            self.assert_errno(errno.ENODATA, volume.append, path, b'x')
            self.assertIn('without its content', self.kvctl('fs', 'cat', name, path, status=1))
            with self.assertRaises(metaring.FormatMismatch):
                volume_records.volume_facts(self.client.get(name, b'/~/0/v'))
        self.check()

    def test_a_cluster_that_can_roll_back_refuses_a_catalog(self):
        old = Cluster(self, count=1, version=1)
        node = old.nodes[0]
        node.context('root')
        target = ['-e', old.endpoints, '--ca', node.pki / 'ca.crt', '--cert', node.pki / 'root.crt',
                  '--key', node.pki / 'root.key']
        self.assertIn('kvctl cluster upgrade',
                      run(KVCTL, 'volume', 'create', 'vol', '--catalog', *target, status=1))
        run(KVCTL, 'volume', 'create', 'vol', *target)
        run(KVCTL, 'fs', 'import', 'vol', self.source, '/copy', *target)
        self.assertIn('kvctl cluster upgrade',
                      run(KVCTL, 'fs', 'watch', 'vol', '/', *target, status=1))


if __name__ == '__main__':
    main()
