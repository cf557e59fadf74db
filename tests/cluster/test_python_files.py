# SPDX-License-Identifier: Apache-2.0
"""Python's Volume, the fsspec filesystem and the pip package, on three nodes."""

import errno
import io
import os
import pickle
import random
import shutil
import subprocess
import sys

import fsspec
from files_harness import FilesTest
from harness import ROOT, main, run

import metaring
import metaring.fsspec_filesystem
from metaring.wire.files import ttypes as files_wire

LARGE = random.Random(1).randbytes(1_200_000)
INSTALLED = """
import importlib.metadata, sys, fsspec
with fsspec.open(sys.argv[2], 'w', config=sys.argv[3]) as file:
    file.write(sys.argv[1])
import metaring
assert metaring.__file__.startswith(sys.argv[1]), metaring.__file__
assert importlib.metadata.version('metaring') == metaring.__version__
"""


class PythonFiles(FilesTest):
    def test_names_as_in_pathlib_and_os(self):
        volume = self.volume
        volume.mkdir('/a/b/c', 0o700, parents=True)
        volume.makedirs('/a/b', exist_ok=True)
        volume.touch('/a/b/\udcff')
        volume.write_text('/a/text', 'café')
        volume.symlink('b', '/a/link')
        volume.link('/a/text', '/hard')
        volume.chmod('/hard', 0o600)
        volume.chown('/hard', 5, -1)
        volume.utime('/hard', (1.5, -2))
        status = volume.stat('/a/text')
        self.assertEqual((status.mode & 0o777, status.uid, status.gid, status.nlink, status.size,
                          status.atime_ns, status.mtime_ns),
                         (0o600, 5, os.getgid(), 2, 5, 1_500_000_000, -2_000_000_000))
        self.assertEqual((volume.read_text('/hard'), volume.readlink('/a/link')), ('café', 'b'))
        self.assertEqual([check('/a/link') for check in
                          (volume.exists, volume.is_dir, volume.is_file, volume.is_symlink)],
                         [True, True, False, True])
        tree = [('/a', ['b'], ['link', 'text']), ('/a/b', ['c'], ['\udcff']), ('/a/b/c', [], [])]
        for topdown in (True, False):
            self.assertEqual([(path, directories, sorted(files)) for path, directories, files
                              in volume.walk('/a', topdown)], tree if topdown else tree[::-1])
        found = volume.stat_many(['/hard'] * 1000 + ['/missing'])
        self.assertEqual(found[:-1], [status] * 1000)
        self.assertIsInstance(found[-1], FileNotFoundError)
        volume.rename('/a/b/c', '/moved')
        volume.rmdir('/moved')
        volume.unlink('/hard')
        volume.unlink('/hard', missing_ok=True)
        self.assertEqual(volume.listdir(), ['a'])

    def test_errors_are_also_those_of_os(self):
        volume = self.volume
        volume.makedirs('/d/e')
        volume.touch('/f')
        for ours, theirs, number, call in (
                (metaring.NotFound, FileNotFoundError, errno.ENOENT, lambda: volume.list('/x')),
                (metaring.NotFound, FileNotFoundError, errno.ENOENT,
                 lambda: volume.write_bytes('/x/y', b'')),
                (metaring.Exists, FileExistsError, errno.EEXIST,
                 lambda: volume.mkdir('/f', exist_ok=True)),
                (metaring.Exists, FileExistsError, errno.EEXIST, lambda: volume.open('/f', 'x')),
                (metaring.IsDirectory, IsADirectoryError, errno.EISDIR, lambda: volume.open('/d')),
                (metaring.NotDirectory, NotADirectoryError, errno.ENOTDIR,
                 lambda: volume.makedirs('/f/x')),
                (metaring.NotEmpty, OSError, errno.ENOTEMPTY, lambda: volume.rmdir('/d'))):
            with self.subTest(error=theirs), self.assertRaises(ours) as caught:
                call()
            for error in (caught.exception, pickle.loads(pickle.dumps(caught.exception))):
                self.assertIsInstance(error, theirs)
                self.assertEqual(error.errno, number)

    def test_content_and_open_files(self):
        volume = self.volume
        self.assertEqual(volume.write_bytes('/f', LARGE), len(LARGE))
        self.assertEqual(volume.read_bytes('/f'), LARGE)
        self.assertEqual(volume.read_bytes('/f', 7, 1_100_000), LARGE[7:1_100_007])
        self.assertEqual(volume.read_bytes('/f', 7, 2**40), LARGE[7:])
        with volume.open('/f', 'r+b') as file:
            file.seek(-3, io.SEEK_END)
            self.assertEqual(file.read(), LARGE[-3:])
            file.truncate(4)
            file.seek(2)
            file.write(b'xyz')
        self.assertEqual(volume.read_bytes('/f'), LARGE[:2] + b'xyz')
        for mode in 'waa':
            with volume.open('/f', mode) as file:
                print(mode, file=file)
        with volume.open('/f') as file:
            self.assertEqual(list(file), ['w\n', 'a\n', 'a\n'])
        with volume.open('/f', 'r+b', buffering=0) as file:
            volume.chmod('/f', 0o600)
            file.write(b'same file')
            volume.write_bytes('/new', b'another file')
            volume.replace('/new', '/f')
            self.assertRaises(metaring.Stale, file.write, b'lost')
            self.assertRaises(metaring.Stale, file.read, 1)
        self.assertEqual(volume.read_bytes('/f'), b'another file')

    def test_conditional_updates(self):
        volume = self.volume
        volume.touch('/f')
        first = version = volume.stat('/f').version
        updates = (lambda when: volume.pwrite('/f', b'x', 1, if_version=when),
                   lambda when: volume.append('/f', b'y', if_version=when),
                   lambda when: volume.truncate('/f', 2, if_version=when),
                   lambda when: volume.link('/f', '/g', if_version=when),
                   lambda when: volume.rename('/g', '/h', if_version=when),
                   lambda when: volume.unlink('/h', if_version=when))
        version = volume.chmod('/f', 0o600, if_version=version)
        for update in updates:
            self.assertRaises(metaring.Stale, update, first)
            self.assertEqual(volume.stat('/f').version, version)
            version = update(version)
        self.assertEqual((volume.listdir(), volume.read_bytes('/f')), (['f'], b'\0x'))

    def test_conditional_updates_of_xattrs(self):
        volume = self.volume
        volume.touch('/f')
        first = volume.stat('/f').version
        version = volume.chmod('/f', 0o600, if_version=first)
        # These two return None in every release.
        for update in (lambda when: volume.set_xattr('/f', 'user.a', b'', if_version=when),
                       lambda when: volume.remove_xattr('/f', 'user.a', if_version=when)):
            self.assertRaises(metaring.Stale, update, first)
            self.assertEqual(volume.stat('/f').version, version)
            self.assertIsNone(update(version))
            self.assertRaises(metaring.Stale, update, version)
            version = volume.stat('/f').version
        # The node's reply does have the new version.
        service = self.stock_client(self.nodes[0])
        for call, request in ((service.file_set_xattr, files_wire.FileSetXattrRequest),
                              (service.file_remove_xattr, files_wire.FileRemoveXattrRequest)):
            version = call(request(target=self.target, path=b'/f', name=b'user.a',
                                   if_version=version)).stat.version
            self.assertEqual(volume.stat('/f').version, version)
        self.assertEqual(volume.list_xattr('/f'), [])

    def filesystem(self, **options):
        return fsspec.filesystem('metaring', client=self.client, skip_instance_cache=True,
                                 **options)

    def test_fsspec(self):
        fs, top = self.filesystem(), self.name
        fs.makedirs(f'metaring://{top}/d/e')
        fs.pipe({f'{top}/d/a.csv': b'1,2\n', f'{top}/d/e/large': LARGE, f'{top}/kept': b'k'})
        with fs.open(f'{top}/d/a.csv', 'a') as file:
            file.write('3,4\n')
        self.assertEqual(fs.cat(f'{top}/d/*.csv'), {f'{top}/d/a.csv': b'1,2\n3,4\n'})
        self.assertEqual(fs.cat_file(f'{top}/d/a.csv', -4, -1), b'3,4')
        self.assertEqual([(each['name'], each['type']) for each in fs.ls(f'{top}/d')],
                         [(f'{top}/d/a.csv', 'file'), (f'{top}/d/e', 'directory')])
        self.assertEqual(fs.du(f'{top}/d'), len(LARGE) + 8)
        with fs.open(f'{top}/d/e/large') as file:
            file.seek(5)
            self.assertEqual(file.read(), LARGE[5:])
        self.assertRaises(FileNotFoundError, fs.open, f'{top}/missing')
        self.assertRaises(metaring.InvalidArgument, fs.cp_file, f'{top}/kept', f'{top}/./kept')
        ino = fs.info(f'{top}/d/e/large')['ino']
        fs.mv(f'{top}/d/e', f'{top}/d/moved')
        self.assertEqual(fs.info(f'{top}/d/moved/large')['ino'], ino)
        fs.rm(f'{top}/d/moved/large')
        fs.copy(f'{top}/d', f'{top}/copy', recursive=True)
        fs.get(f'{top}/copy', str(self.directory / 'local'), recursive=True)
        self.assertEqual((self.directory / 'local/a.csv').read_text(), '1,2\n3,4\n')
        fs.put(str(self.directory / 'local/a.csv'), f'{top}/d/put')
        self.assertEqual(fs.size(f'{top}/d/put'), 8)
        self.volume.symlink('/', '/d/root')
        fs.rm([f'{top}/d', f'{top}/copy'], recursive=True)
        self.assertEqual(fs.find(top), [f'{top}/kept'])

    def test_fsspec_mv_removes_only_what_it_has_copied(self):
        fs, top = self.filesystem(), self.name
        self.volume.makedirs('/d')
        for name in 'ab':
            self.volume.write_text(f'/d/{name}', name)
        with self.assertRaises(FileNotFoundError):
            fs.mv(f'{top}/d/a', 'first/missing/a', recursive=True)
        self.assertEqual(self.volume.read_text('/d/a'), 'a')
        self.filesystem(auto_mkdir=True).mv(f'{top}/d/*', f'{top}/d/new', recursive=True)
        self.assertEqual(fs.find(top), [f'{top}/d/new/a', f'{top}/d/new/b'])
        fs.mv(f'{top}/d', f'first/{top}', recursive=True)
        self.assertEqual((self.volume.listdir(), fs.cat(f'first/{top}/new/b')), ([], b'b'))

    def test_the_interface_of_the_first_release(self):
        self.volume.touch('/f')
        keyspace = self.client.keyspace(self.name)
        volume = metaring.Volume(keyspace, metaring.volume_writer.VolumeWriter(keyspace))
        self.assertIsNone(volume.set_xattr('/f', 'user.a', b''))
        self.assertIsNone(volume.remove_xattr('/f', 'user.a'))
        self.assertIsInstance(volume.stat('/f'), metaring.volume_records.Stat)

    def test_fsspec_transactions(self):
        fs, path = self.filesystem(auto_mkdir=True), f'{self.name}/new/f'
        with fs.transaction:
            fs.pipe(path, b'first')
            self.assertFalse(fs.exists(path))
        with self.assertRaises(KeyError), fs.transaction:
            fs.pipe(path, b'second')
            raise KeyError
        self.assertEqual(fs.cat(f'{self.name}/new/*'), {path: b'first'})

    def test_pip_installs_from_git_and_from_a_wheel(self):
        repository, source = self.directory / 'repository', 'kvnode/client/python'
        for folder in ('thrift', source):
            shutil.copytree(ROOT / folder, repository / folder)
        for command in (['init'], ['add', '.'], ['commit', '-m', 'Add the client']):
            run('git', '-c', 'user.name=Test', '-c', 'user.email=test@example.org', *command,
                cwd=repository)
        config = self.directory / 'kvctl.toml'
        config.write_text(f'endpoints = ["{self.nodes[0].address}"]\n' + ''.join(
            f'{field} = "{path}"\n' for field, path in self.certificates().items()))
        clean = {name: value for name, value in os.environ.items() if name != 'PYTHONPATH'}
        offline = ('--no-index', '--no-build-isolation', '--no-cache-dir')
        run(sys.executable, '-m', 'pip', 'wheel', *offline, '--no-deps', '-w', self.directory,
            repository / source, env=clean)
        wheel, = self.directory.glob(f'metaring-{metaring.__version__}-py3-none-any.whl')
        for name, package in (('git', f'git+file://{repository}#subdirectory={source}'),
                              ('wheel', wheel)):
            home = self.directory / name
            run(sys.executable, '-m', 'venv', '--system-site-packages', '--without-pip', home)
            run(home / 'bin/python', '-m', 'pip', 'install', *offline, '--no-compile', package,
                env=clean)
            subprocess.run([home / 'bin/python', '-c', INSTALLED, home,
                            f'metaring://{self.name}/{name}', config], cwd='/', env=clean,
                           check=True, timeout=120)
            self.assertEqual(self.volume.read_text(name), str(home))


if __name__ == '__main__':
    main()
