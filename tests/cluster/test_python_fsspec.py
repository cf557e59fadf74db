# SPDX-License-Identifier: Apache-2.0
"""The fsspec filesystem: moves, outages, links, modes and pickling. soak_fsspec.py runs this file
on a current fsspec too."""

import contextlib
import os
import pickle
import random
from collections.abc import Callable
from typing import Any
from unittest import mock

import fsspec
from files_harness import FilesTest
from fsspec.implementations.dirfs import DirFileSystem
from harness import held_port, main, run

import metaring
import metaring.fsspec_filesystem
from metaring.volume_calls import VolumeCalls


class Fsspec(FilesTest):
    def setUp(self) -> None:
        super().setUp()
        self.fs = self.filesystem()

    def filesystem(self, **options: Any) -> Any:
        return fsspec.filesystem('metaring', skip_instance_cache=True,
                                 **{'client': self.client, **options})

    def at(self, *paths: str) -> list[str]:
        return [f'{self.name}/{path}' for path in paths]

    def create(self, *paths: str) -> None:
        """A file's content is its path. A trailing slash means a directory."""
        for path in paths:
            self.volume.makedirs('/' + os.path.dirname(path), exist_ok=True)
            if not path.endswith('/'):
                self.volume.write_text(path, path)

    def files(self) -> dict[str, str]:
        return {path.partition('/')[2]: self.fs.cat_file(path).decode()
                for path in self.fs.find(self.name)}

    def test_mv_of_two_lists_renames_each_pair(self) -> None:
        self.create('old/x', 'old/y', 'b', 'a[1]')
        inos = [self.fs.info(path)['ino'] for path in self.at('old', 'b', 'a[1]')]
        self.fs.mv(self.at('old', 'old/x', 'b', 'a[1]'), self.at('new', 'new/x', 'c', 'd'),
                   recursive=True)
        self.assertEqual(self.files(), {'new/x': 'old/x', 'new/y': 'old/y', 'c': 'b', 'd': 'a[1]'})
        self.assertEqual([self.fs.info(path)['ino'] for path in self.at('new', 'c', 'd')], inos)

    def test_mv_of_patterns(self) -> None:
        self.create('d/a', 'd/empty/', 'd/p/x', 'd/q/x', 'd/q/y', 'd/to/', 'all/to/kept')
        ino = self.volume.stat('d/a').ino
        self.fs.mv(*self.at('d/*', 'd/to'))
        self.assertEqual(sorted(self.volume.listdir('d')), ['empty', 'p', 'q', 'to'])
        self.fs.mv(*self.at('d/*/x', 'd/to'))
        self.fs.mv(*self.at('d/**', 'all'), recursive=True)
        self.assertEqual(self.files(), {
            'all/to/a': 'd/a', 'all/to/p/x': 'd/p/x', 'all/to/q/x': 'd/q/x', 'all/q/y': 'd/q/y',
            'all/to/kept': 'all/to/kept'})
        self.assertEqual((self.volume.listdir('d'), self.volume.stat('all/to/a').ino), ([], ino))

    def test_mv_refuses_before_it_moves_anything(self) -> None:
        self.create('a', 'b', 'p/x', 'q/x', 'to/')
        self.volume.symlink('to', 'to-link')
        before = self.fs.find(self.name)
        for sources, destinations in (
                (self.at('a', 'p/x', 'q/x'), self.at('to')[0]),
                (self.at('a', 'b'), self.at('to/c', 'to-link/../to-link/c')),
                (self.at('a', 'b'), self.at('b', 'a')),
                (self.at('a', 'b'), self.at('a', 'a')),
                (self.at('p', 'q/x'), self.at('q', 'c')),
                (self.at('a', 'p'), self.at('c', 'p/below')),
                (self.at('a', 'b'), self.at('c')),
                (self.at('p/x', 'q/x'), 'first')):
            with self.subTest(sources=sources, destinations=destinations):
                with self.assertRaises(metaring.InvalidArgument):
                    self.fs.mv(sources, destinations, recursive=True)
                self.assertEqual(self.fs.find(self.name), before)
        self.assertRaises(FileNotFoundError, self.fs.mv, self.at('a', 'z'), self.at('to')[0])
        self.assertEqual(self.fs.find(self.name), before)

    def test_mv_to_a_trailing_slash_needs_a_directory(self) -> None:
        self.create('a')
        self.assertRaises(FileNotFoundError, self.fs.mv, *self.at('a', 'archive/'))
        self.filesystem(auto_mkdir=True).mv(*self.at('a', 'archive/'))
        self.assertEqual(self.files(), {'archive/a': 'a'})

    def test_random_moves_lose_no_source(self) -> None:
        seed = int(os.environ.get('METARING_SEED', 1))
        draw, names = random.Random(seed), ['a', 'b', 'p', 'p/a', 'p/q', 'p/q/a', 'r', './p/../a']
        for turn in range(40):
            self.create(*(f'{turn}/{name}' for name in ('a', 'b', 'p/a', 'p/q/a')))
            sources, destinations = ([f'{self.name}/{turn}/{name}' for name in
                                      draw.choices(names, k=2)] for _ in range(2))
            wanted = {self.fs.cat_file(path) for each in sources for path in self.fs.find(each)}
            with contextlib.suppress(metaring.Error):
                self.fs.mv(sources, draw.choice([destinations, destinations[0]]), recursive=True)
            left = set(map(self.fs.cat_file, self.fs.find(f'{self.name}/{turn}')))
            self.assertLessEqual(wanted, left, (seed, sources, destinations))

    def test_mv_to_another_volume_keeps_links_and_attributes(self) -> None:
        self.create('d/sub/f', 'outside/kept')
        self.volume.symlink('/outside', 'd/link')
        for path in ('d/sub/f', 'd/sub'):
            self.volume.set_xattr(path, 'user.tag', 'red')
            self.volume.chown(path, 5, 6)
            self.volume.chmod(path, 0o700)
            self.volume.utime(path, (1, 2))
        self.fs.mv(self.at('d'), [f'first/{self.name}'], recursive=True)
        self.assertEqual(self.files(), {'outside/kept': 'outside/kept'})
        first = self.client.volume('first')
        self.assertEqual(first.readlink(f'{self.name}/link'), '/outside')
        self.assertEqual(first.read_text(f'{self.name}/sub/f'), 'd/sub/f')
        for path in (f'{self.name}/sub/f', f'{self.name}/sub'):
            status = first.stat(path)
            self.assertEqual((status.mode & 0o777, status.uid, status.gid, status.mtime_ns,
                              first.get_xattr(path, 'user.tag')), (0o700, 5, 6, 2 * 10**9, b'red'))

    def test_mv_to_another_volume_keeps_a_file_that_changed_meanwhile(self) -> None:
        def append_and_unlink(volume: metaring.Volume, path: str, **options: Any) -> None:
            self.volume.append('f', b' and more')
            unlink(volume, path, **options)
        self.create('f')
        unlink = metaring.Volume.unlink
        with mock.patch.object(metaring.Volume, 'unlink', append_and_unlink):
            self.assertRaises(metaring.Stale, self.fs.mv, f'{self.name}/f', f'first/{self.name}')
        self.assertEqual(self.files(), {'f': 'f and more'})

    def test_mv_to_another_volume_keeps_hard_links_among_the_moved_names(self) -> None:
        self.create('d/a', 'd/x', 'd/sub/')
        self.volume.symlink('nowhere', 'd/s')
        for old, new in (('a', 'd/sub/b'), ('a', 'c'), ('x', 'd/y'), ('x', 'stays'), ('s', 'd/t')):
            self.volume.link(f'd/{old}', new)
        other = self.client.create_volume(f'{self.name}-other')
        self.fs.mv(self.at('d', 'c'), other.name, recursive=True)
        inos = [other.lstat(path).ino for path in 'd/a d/sub/b c d/x d/y d/s d/t'.split()]
        self.assertEqual([inos.index(each) for each in inos], [0, 0, 0, 3, 3, 5, 5])
        self.assertEqual((other.read_text('c'), other.stat('c').nlink), ('d/a', 3))
        self.assertEqual(self.files(), {'stays': 'd/x'})

    def test_mv_to_another_volume_keeps_a_file_that_changed_between_its_names(self) -> None:
        def unlink_and_write(volume: metaring.Volume, path: str, **options: Any) -> None:
            unlink(volume, path, **options)
            self.volume.write_text('b', '!')
            self.volume.utime('b', (1, 1))
        self.create('a')
        self.volume.utime('a', (1, 1))
        self.volume.link('a', 'b')
        other, unlink = self.client.create_volume(f'{self.name}-other'), metaring.Volume.unlink
        with mock.patch.object(metaring.Volume, 'unlink', unlink_and_write):
            self.assertRaises(metaring.Stale, self.fs.mv, self.at('a', 'b'), other.name)
        self.assertEqual((self.files(), other.listdir()), ({'b': '!'}, ['a']))

    def assert_every_read_raises(self, fs: Any, error: Any) -> None:
        file, pattern, other = self.at('d/f', 'd/*', 'e')
        top, local = os.path.dirname(file), str(self.directory / 'local')
        calls: dict[str, Callable[[], object]] = {
            name: lambda name=name: getattr(fs, name)(top) for name in
            ('exists', 'lexists', 'isfile', 'isdir', 'info', 'ls', 'find', 'du', 'size', 'glob')}
        calls.update(
            walk=lambda: list(fs.walk(top)), pattern=lambda: fs.glob(pattern),
            expand_path=lambda: fs.expand_path(top, recursive=True),
            cat=lambda: fs.cat([file], on_error='omit'),
            copy=lambda: fs.copy([file], [other], on_error='ignore'),
            get=lambda: fs.get(top, local, recursive=True), mv=lambda: fs.mv(pattern, other),
            rm=lambda: fs.rm(pattern), contains=lambda: 'f' in fs.get_mapper(top),
            getitems=lambda: fs.get_mapper(top).getitems(['f'], on_error='omit'),
            cat_ranges=lambda: fs.cat_ranges([file], 0, 1), clear=fs.get_mapper(top).clear,
            keys=lambda: list(fs.get_mapper(top)))
        calls.update({f'mapper.{name}': lambda name=name: getattr(fs.get_mapper(top), name)('f')
                      for name in ('get', 'pop', '__delitem__', 'delitems', 'setdefault')})
        for name, call in calls.items():
            with self.subTest(name):
                self.assertRaises(error, call)

    def test_an_outage_is_not_a_missing_file(self) -> None:
        self.create('d/f')
        with metaring.Client(f'127.0.0.1:{held_port()}', timeout=0.05,
                             **self.certificates()) as client:
            self.assert_every_read_raises(self.filesystem(client=client),
                                          (metaring.Unavailable, metaring.DeadlineExceeded))

    def test_a_missing_grant_is_not_a_missing_file(self) -> None:
        self.create('d/f')
        with self.cluster.client(**self.certificates('stranger')) as client:
            self.assert_every_read_raises(self.filesystem(client=client), metaring.PermissionDenied)

    def test_every_mapper_raises_when_it_may_not_delete(self) -> None:
        self.create('d/f')
        self.kvctl('grant', 'set', 'reader', self.name, 'read')
        with self.cluster.client(**self.certificates('reader')) as client:
            by_url = fsspec.get_mapper(f'metaring://{self.name}/d', client=client)
            unpickled = pickle.loads(pickle.dumps(by_url))
            self.addCleanup(unpickled.fs.client.close)
            for mapper in (by_url, unpickled, by_url.fs.get_mapper(by_url.root)):
                self.assertRaises(PermissionError, mapper.__delitem__, 'f')
                self.assertRaises(PermissionError, mapper.pop, 'f')
                self.assertRaises(PermissionError, mapper.clear)
        self.assertIs(type(fsspec.get_mapper('memory://')), fsspec.FSMap)

    def wrapped_mappers(self, fs: Any) -> list[Any]:
        caches = [fsspec.filesystem(kind, fs=fs, cache_storage=str(self.directory / kind))
                  for kind in ('simplecache', 'filecache', 'blockcache')]
        return [*(cache.get_mapper(f'{self.name}/d') for cache in caches),
                DirFileSystem(self.name, fs).get_mapper('d'),
                DirFileSystem(f'{self.name}/d', fs).get_mapper('')]

    def test_wrapped_mappers_hide_no_error(self) -> None:
        self.create('outside')
        for mapper in self.wrapped_mappers(self.fs):
            self.create('d/f', 'd/sub/g')
            with mock.patch.object(VolumeCalls, 'update', side_effect=PermissionError):
                self.assertRaises(PermissionError, mapper.__delitem__, 'f')
                self.assertRaises(PermissionError, mapper.pop, 'f')
                self.assertRaises(PermissionError, mapper.clear)
            with mock.patch.object(VolumeCalls, 'read', side_effect=PermissionError):
                self.assertRaises(PermissionError, mapper.__contains__, 'f')
                self.assertRaises(PermissionError, mapper.get, 'sub/g')
            for _ in range(2):
                self.assertEqual(mapper.getitems(['f', 'absent', '*'], 'omit'), {'f': b'd/f'})
            self.assertEqual((mapper.pop('f'), 'f' in mapper), (b'd/f', False))
            mapper.clear()
            self.assertEqual(self.files(), {'outside': 'outside'})

    def test_a_failed_download_changes_no_local_file(self) -> None:
        self.create('d/f')
        kept = self.directory / 'local/kept'
        kept.parent.mkdir()
        kept.write_text('kept')
        caches = self.wrapped_mappers(self.fs)[:2]
        with mock.patch.object(VolumeCalls, 'read_range', side_effect=TimeoutError):
            for local in (str(kept), f'{kept}-new'):
                self.assertRaises(TimeoutError, self.fs.get, *self.at('d/f'), local)
            for cache in caches:
                self.assertRaises(TimeoutError, cache.get, 'f')
        self.assertEqual([cache['f'] for cache in caches], [b'd/f'] * 2)
        self.assertEqual((os.listdir(kept.parent), kept.read_text()), (['kept'], 'kept'))
        with kept.open() as opened:
            self.fs.get(*self.at('d/f'), str(kept))
            self.assertEqual(opened.read(), 'd/f')

    def test_two_lists_are_copied_whole_and_in_order(self) -> None:
        self.create('1', '2', 'd/x')
        self.fs.copy(self.at('2', '1'), self.at('3', '2'))
        self.assertEqual(self.volume.read_text('3'), '2')
        local, progress = [str(self.directory / 'local')], fsspec.Callback()
        self.fs.copy(self.at('d'), self.at('e'), recursive=True)
        self.fs.get(self.at('e'), local, recursive=True)
        self.fs.put(local, self.at('f'), True, progress)
        self.assertEqual((self.volume.read_text('f/x'), progress.value), ('d/x', 2))
        self.assertRaises(metaring.InvalidArgument, self.fs.copy, self.at('1', '2'), self.at('4'))

    def test_two_sources_are_not_copied_to_one_file(self) -> None:
        self.create('p/x', 'q/x', 'to/p/', 'to/q/')
        sources, local = self.at('p/x', 'q/x'), str(self.directory / 'local')
        self.assertRaises(metaring.InvalidArgument, self.fs.get, sources, [local, local])
        self.assertRaises(metaring.InvalidArgument, self.fs.put, [local, __file__], self.at(*'ff'))
        with contextlib.suppress(metaring.InvalidArgument):  # older versions keep p and q
            self.fs.copy(sources, *self.at('to/'))
        self.assertIn(b'p/x', self.fs.cat(self.fs.find(*self.at('to'))).values())

    def test_get_and_put_take_no_existing_name_for_a_pattern(self) -> None:
        self.create('d[1]/f', 'd1/f', 'to/')
        for name in ('d[1]', 'd1'):
            self.fs.get(*self.at(name), f'{self.directory}/{name}', recursive=True)
        self.fs.put(f'{self.directory}/d[1]/f', *self.at('file'))
        self.fs.put([f'{self.directory}/d[1]'], *self.at('to'), recursive=True)
        self.assertEqual(self.files(), {'d1/f': 'd1/f', 'd[1]/f': 'd[1]/f', 'file': 'd[1]/f',
                                        'to/d[1]/f': 'd[1]/f'})

    def test_recursive_get_and_put_skip_no_source(self) -> None:
        self.create('d/below/f')
        local = self.directory / 'd'
        self.fs.get(*self.at('d'), local, recursive=True)
        with self.assertRaises(FileNotFoundError):
            self.fs.get(self.at('d', 'missing'), f'{self.directory}/to/', recursive=True)
        with self.assertRaises(FileNotFoundError):
            self.fs.put([str(local), f'{local}/missing'], *self.at('to/'), recursive=True)
        with self.assertRaises(FileNotFoundError):
            self.fs.copy(self.at('d', 'missing'), *self.at('to/'), recursive=True, on_error='raise')

        def scandir(path, unpatched=os.scandir):  # root can read any directory
            if path.endswith('below'):
                raise PermissionError(path)
            return unpatched(path)
        with mock.patch('os.scandir', scandir), self.assertRaises(PermissionError):
            self.fs.put(str(local), *self.at('to'), recursive=True)

    def test_put_takes_a_final_slash_for_a_directory(self) -> None:
        (self.directory / 'f').write_text('text')
        self.fs.put(f'{self.directory}/f', *self.at('new/'))
        self.fs.put([f'{self.directory}/f'], *self.at('listed/'), recursive=True)
        self.assertEqual(self.files(), {'new/f': 'text', 'listed/f': 'text'})

    def test_a_refused_value_leaves_the_old_one(self) -> None:
        self.kvctl('volume', 'create', f'{self.name}-small', '--max-bytes', '64K')
        mapper = self.fs.get_mapper(f'{self.name}-small')
        mapper['key'] = b'old'
        self.assertRaises(metaring.NoSpace, mapper.__setitem__, 'key', b'x' * 200_000)
        self.assertEqual(mapper['key'], b'old')
        with self.assertRaises(metaring.NoSpace), self.fs.transaction:
            with contextlib.suppress(metaring.NoSpace):
                mapper['key'] = b'x' * 200_000
        self.assertEqual(dict(mapper), {'key': b'old'})

    def test_a_failed_buffer_is_not_written_twice(self) -> None:
        def write_and_fail(*arguments: Any, **options: Any) -> None:
            write(*arguments, **options)
            raise TimeoutError
        write, file = VolumeCalls.write, self.fs.open(*self.at('log'), 'ab', block_size=2)
        with mock.patch.object(VolumeCalls, 'write', write_and_fail):
            self.assertRaises(TimeoutError, file.write, b'once')
        self.assertRaises(TimeoutError, file.close)
        self.assertEqual(self.files(), {'log': 'once'})

    def test_a_transaction_replaces_only_content_and_only_at_its_commit(self) -> None:
        self.create('f')
        self.volume.chown('f', 5, 6)
        self.volume.chmod('f', 0o600)
        self.volume.set_xattr('f', 'user.tag', 'red')
        with self.fs.transaction:
            self.fs.touch(*self.at('f'))
            self.fs.open(*self.at('f'), 'wb').write(b'not closed')
            self.assertEqual(self.volume.read_text('f'), 'f')
        self.assertEqual(self.files(), {'f': 'not closed'})
        status, tag = self.volume.stat('f'), self.volume.get_xattr('f', 'user.tag')
        self.assertEqual((status.uid, status.gid, status.mode & 0o777, tag), (5, 6, 0o600, b'red'))

    def test_a_transaction_writes_through_a_link_and_drops_no_acl(self) -> None:
        self.create('d/f')
        self.volume.symlink('d/f', 'link')
        with self.fs.transaction:
            self.fs.pipe_file(*self.at('link'), b'new')
        self.assertEqual(self.volume.read_text('d/f'), 'new')
        run('setfacl', '-m', 'u:5:---', self.mounted().path / 'd/f')
        with self.assertRaisesRegex(metaring.Unsupported, 'ACL'), self.fs.transaction:
            self.fs.pipe_file(*self.at('d/f'), b'newer')
        self.assertEqual(self.volume.listdir('d'), ['f'])

    def test_get_and_put_copy_a_nested_link_to_a_directory_as_a_link(self) -> None:
        self.create('d/real/f')
        self.volume.symlink('real', 'd/link')
        local = self.directory / 'local'
        self.fs.get(*self.at('d'), str(local), recursive=True)
        self.fs.put(str(local), *self.at('e'), recursive=True)
        self.assertEqual((os.readlink(local / 'link'), self.volume.lstat('e/link').symlink_target),
                         ('real', 'real'))
        self.fs.get(*self.at('d/link'), f'{local}/named', recursive=True)
        self.assertEqual(((local / 'named').is_symlink(), os.listdir(local / 'named')),
                         (False, ['f']))

    def test_a_link_that_a_pattern_matches_is_not_written_through(self) -> None:
        self.create('keep/f', 't/other')
        self.volume.symlink('../keep', 't/link')
        (self.directory / 'keep').mkdir()
        (self.directory / 'keep/f').write_text('local')
        self.fs.get(*self.at('t/*'), f'{self.directory}/out/', recursive=True)
        self.assertEqual((self.directory / 'keep/f').read_text(), 'local')
        self.assertEqual((self.directory / 'out/link/f').read_text(), 'keep/f')

    def copies_of_two_trees(self):
        """For get, put and copy: a function that copies a tree to out/, and the parent of out/."""
        mounted = self.mounted().path
        (self.directory / 'get').mkdir()
        self.create('put/', 'copy/')

        def copier(method, source, target):
            return lambda tree: method([f'{source}/{tree}'], [f'{target}/out'], recursive=True)
        return ((copier(self.fs.get, self.name, self.directory / 'get'), self.directory / 'get'),
                (copier(self.fs.put, mounted, f'{self.name}/put'), mounted / 'put'),
                (copier(self.fs.copy, self.name, f'{self.name}/copy'), mounted / 'copy'))

    def test_a_second_copy_does_not_write_through_the_links_of_the_first(self) -> None:
        self.create('keep/', 'first/d/', 'second/d/link/f')
        self.volume.symlink('../../keep', 'first/d/link')
        for copy, top in self.copies_of_two_trees():
            with self.subTest(top.name):
                (top / 'keep').mkdir()
                (top / 'keep/f').write_text('kept')
                copy('first')
                self.assertRaisesRegex(metaring.InvalidArgument, 'out/d/link', copy, 'second')
                self.assertEqual((top / 'keep/f').read_text(), 'kept')

    def test_dangling_and_changed_links_are_copied(self) -> None:
        self.create('first/d/', 'second/d/', 'second/e/')
        self.volume.symlink('nowhere', 'first/d/link')
        self.volume.symlink('../e', 'second/d/link')
        for copy, top in self.copies_of_two_trees():
            with self.subTest(top.name):
                for tree, target in (('first', 'nowhere'), ('second', '../e')):
                    copy(tree)
                    self.assertEqual(os.readlink(top / 'out/d/link'), target)

    def test_a_link_is_followed_only_in_the_pair_that_names_it(self) -> None:
        self.create('run/f', 'd/', 'into/')
        self.volume.symlink('../run', 'd/link')
        self.volume.symlink('nowhere', 'dangling')
        self.fs.copy(self.at('d', 'd/link'), self.at('t', 'u'), recursive=True)
        self.assertEqual((self.volume.readlink('t/link'), self.volume.is_symlink('u'),
                          self.volume.listdir('u')), ('../run', False, ['f']))
        self.fs.copy(self.at('run/f', 'dangling'), *self.at('into/'), recursive=True)
        self.assertEqual(sorted(self.volume.listdir('into')), ['dangling', 'f'])

    def test_setitems_creates_parents(self) -> None:
        self.fs.get_mapper(self.name).setitems({'a/0': b'x', 'b/0': b'y'})
        self.assertEqual(self.files(), {'a/0': 'x', 'b/0': 'y'})

    def test_a_conditional_write_notices_an_update_between_its_pieces(self) -> None:
        def write_and_interfere(calls: VolumeCalls, path: bytes, data: bytes, **how: Any) -> Any:
            written = write(calls, path, data, **how)
            if how.get('replace'):
                write(calls, path, b'other', replace=True)
            return written
        self.create('f')
        write, content = VolumeCalls.write, os.urandom(1_200_000)
        self.volume.write_bytes('f', content, if_version=self.volume.stat('f').version)
        self.assertTrue(self.volume.read_bytes('f') == content)
        with mock.patch.object(VolumeCalls, 'write', write_and_interfere):
            self.assertRaises(metaring.UnknownOutcome, self.volume.write_bytes, 'f', content,
                              if_version=self.volume.stat('f').version)
        self.assertEqual(self.volume.read_text('f'), 'other')

    def test_an_offset_is_not_applied_to_another_file(self) -> None:
        def replace_and_read(*arguments: Any) -> bytes:
            self.volume.rename('the longer one', 'short')
            return read(*arguments)
        self.create('short', 'the longer one')
        read, pickled = metaring.Volume.read_bytes, None
        if '__reduce__' in vars(fsspec.spec.AbstractBufferedFile):
            pickled = pickle.dumps(self.fs.open(*self.at('short')))
            self.assertEqual(pickle.loads(pickled).read(), b'short')
        with mock.patch.object(metaring.Volume, 'read_bytes', replace_and_read):
            self.assertRaises(metaring.Stale, self.fs.cat_file, *self.at('short'), -3)
        if pickled:
            self.assertRaises(metaring.Stale, pickle.loads, pickled)

    def test_a_mapper_touches_only_the_keys_that_it_is_given(self) -> None:
        self.create('a', 'b', 'd/f')
        mapper = self.fs.get_mapper(self.name, check=True)
        for key in ('?', 'missing', 'd', 'a/below'):
            self.assertIsNone(mapper.get(key))
            self.assertRaises(KeyError, mapper.__delitem__, key)
            self.assertRaises(OSError, mapper.delitems, [key])
            self.assertEqual(mapper.getitems([key, 'a'], on_error='omit'), {'a': b'a'})
        self.fs.get_mapper(f'{self.name}/*').clear()
        self.assertEqual((mapper.pop('b'), list(mapper)), (b'b', ['a', 'd/f']))
        mapper.clear()
        self.assertEqual(self.volume.listdir(), [])

    def test_a_walk_raises_an_error_that_does_not_last(self) -> None:
        self.create('d/f')
        with mock.patch.object(metaring.Volume, 'list', side_effect=PermissionError):
            self.assertRaises(PermissionError, self.fs.find, self.name)

    def test_a_recursive_copy_does_not_ignore_a_missing_destination(self) -> None:
        self.create('d/f')
        for source, target in (self.at('d/f', 'missing/f'), (*self.at('d'), 'no-volume/d')):
            self.assertRaises(FileNotFoundError, self.fs.copy, source, target, recursive=True)
        self.fs.copy(self.at('absent', 'd/f'), self.at('a', 'b'), on_error='ignore')
        self.assertEqual(self.fs.cat_ranges(self.at('b', 'd/f'), 1, 3), [b'/f', b'/f'])

    def test_missing_files_are_not_errors(self) -> None:
        self.create('f')
        self.volume.symlink('loop', 'loop')
        for path in (*self.at('missing', 'f/below', 'loop/below'), 'no-volume/f'):
            with self.subTest(path):
                self.assertEqual([self.fs.exists(path), self.fs.isfile(path), self.fs.isdir(path),
                                  self.fs.find(path), self.fs.cat([path], on_error='omit')],
                                 [False, False, False, [], {}])
        self.assertEqual([self.fs.isfile(''), self.fs.isfile(self.name)], [False, False])
        missing, = self.at('missing')
        self.assertIsInstance(self.fs.cat([missing], on_error='return')[missing], FileNotFoundError)

    def test_links_to_directories_behave_as_on_the_local_filesystem(self) -> None:
        def observe(fs: Any, top: str) -> str:
            link = f'{top}/d/latest'
            fs.copy(link, f'{top}/copy', recursive=True)
            return repr([
                fs.isdir(link), fs.isfile(link), fs.info(link)['type'], fs.info(link)['islink'],
                [each['type'] for each in fs.ls(f'{top}/d', detail=True)],
                fs.ls(link, detail=False), fs.find(link), fs.find(f'{top}/d'), list(fs.walk(link)),
                fs.glob(f'{link}/*'), fs.glob(f'{top}/d/*/*'), fs.du(link),
                fs.find(f'{top}/copy'), fs.info(f'{top}/copy')['islink']]).replace(top, '')
        self.create('run/part', 'd/')
        self.volume.symlink('../run', 'd/latest')
        for name in ('run', 'd'):
            (self.directory / name).mkdir()
        (self.directory / 'run/part').write_text('run/part')
        (self.directory / 'd/latest').symlink_to('../run')
        self.assertEqual(observe(self.fs, self.name),
                         observe(fsspec.filesystem('file'), str(self.directory)))

    def test_a_recursive_copy_copies_a_nested_link_as_a_link(self) -> None:
        self.create('run/part', 'd/')
        self.volume.symlink('../run', 'd/latest')
        self.fs.copy(*self.at('d', 'copy'), recursive=True)
        self.assertEqual(self.volume.readlink('copy/latest'), '../run')

    def test_an_existing_name_is_never_a_pattern(self) -> None:
        self.create('a[1]', 'a1', 'd[1]/f', 'd1/f')
        self.fs.copy(*self.at('a[1]', 'copy'))
        self.fs.rm(self.at('a[1]', 'd[1]'), recursive=True)
        self.assertEqual(self.files(), {'a1': 'a1', 'copy': 'a[1]', 'd1/f': 'd1/f'})

    def test_a_name_that_is_an_invalid_pattern_is_copied(self) -> None:
        self.create('[z-a]')
        self.fs.copy(*self.at('[z-a]', 'copy'))
        self.assertEqual(self.volume.read_text('copy'), '[z-a]')

    def test_a_pattern_with_a_final_slash_matches_only_directories(self) -> None:
        self.create('file', 'd/f', 'e/f')
        self.fs.mv(f'{self.name}/[ef]*/', self.at('d')[0], recursive=True)
        self.assertEqual(sorted(self.files()), ['d/e/f', 'd/f', 'file'])
        self.fs.rm(f'{self.name}/*/', recursive=True)
        self.assertEqual(self.files(), {'file': 'file'})

    def test_lists_of_sources_and_targets_stay_in_pairs(self) -> None:
        self.create('a', 'b')
        local = [str(self.directory / name) for name in ('y', 'x')]
        self.fs.copy(self.at('b', 'a'), self.at('b2', 'a2'))
        self.fs.get(self.at('b', 'a'), local)
        self.fs.put(local, self.at('b3', 'a3'))
        self.assertEqual(self.files(),
                         {name + end: name for name in 'ab' for end in ('', '2', '3')})

    def test_a_link_is_not_moved_onto_its_target(self) -> None:
        self.create('d/f')
        self.volume.symlink('/d/f', 'f')
        self.assertRaises(metaring.InvalidArgument, self.fs.mv, *self.at('f', 'd'))
        self.assertEqual(self.volume.read_text('d/f'), 'd/f')

    def test_a_source_that_cannot_be_read_leaves_the_destination(self) -> None:
        self.create('kept')
        (self.directory / 'listed').write_text('elsewhere')
        catalog = self.client.create_volume(f'{self.name}-catalog', catalog=True)
        catalog.import_tree(self.directory, '/', metadata_only=True)
        self.assertRaises(metaring.NoData, self.fs.copy, f'{catalog.name}/listed', *self.at('kept'))
        self.assertEqual(self.files(), {'kept': 'kept'})

    def test_rm_and_mv_do_not_follow_links(self) -> None:
        self.create('run/part')
        for path in ('d', 'd/link', 'd/link/', 'd/*', 'd/**'):
            self.create('d/')
            self.volume.symlink('/run', 'd/old')
            self.fs.mv(*self.at('d/o*', 'd'), recursive=True)
            self.fs.mv(self.at('d/old'), self.at('d/link'), recursive=True)
            self.fs.rm(self.at(path)[0], recursive=True)
            self.assertEqual(self.files(), {'run/part': 'run/part'})

    def test_exclusive_creation(self) -> None:
        path, late = self.at('f', 'late')
        with self.fs.open(path, 'x') as file:
            file.write('first')
        self.assertRaises(FileExistsError, self.fs.open, path, 'xb')
        self.assertRaises(FileExistsError, self.fs.pipe_file, path, b'', mode='create')
        with mock.patch.object(self.fs, 'exists', return_value=False):  # it appears just then
            self.assertRaises(FileExistsError, self.fs.put_file, __file__, path, mode='create')
        self.assertRaises(FileExistsError, self.fs.open, path, 'xb', autocommit=False)
        with self.assertRaises(FileExistsError), self.fs.transaction:
            self.fs.pipe_file(late, b'second', mode='create')
            self.create('late')
        self.assertEqual(self.files(), {'f': 'first', 'late': 'late'})

    def test_tell_in_append_mode(self) -> None:
        self.create('log')
        with self.fs.open(f'{self.name}/log', 'ab') as file:
            self.assertEqual(file.tell(), 3)
            file.write(b'!')
            self.assertEqual(file.tell(), 4)
        self.assertEqual(self.files(), {'log': 'log!'})

    def test_a_filesystem_with_a_client_can_be_pickled(self) -> None:
        nodes = self.directory / 'nodes'
        nodes.write_text(self.cluster.endpoints)
        relative = {field: os.path.basename(path) for field, path in self.certificates().items()}
        for number, endpoints in enumerate((self.cluster.endpoints, f'file:{nodes}',
                                            lambda: [self.nodes[0].address])):
            with contextlib.chdir(self.nodes[0].pki):
                client = metaring.Client(endpoints, timeout=61, read_mode='read_index', **relative)
            with client:
                pickled = pickle.dumps(self.filesystem(client=client, auto_mkdir=True))
            fs = pickle.loads(pickled)
            self.addCleanup(fs.client.close)
            fs.pipe(f'{self.name}/{number}/f', b'')
            self.assertEqual((fs.client.timeout, fs.client.read_mode), (61, client.read_mode))
            self.assertIs(pickle.loads(pickled), fs, 'tasks of one worker share their connections')


if __name__ == '__main__':
    main()
