# SPDX-License-Identifier: Apache-2.0
"""Volume and fsspec with failed commits, lost replies, stale reads and concurrent writers."""

import contextlib
import gzip
import itertools
import random
import threading
from collections.abc import Callable, Iterator
from typing import Any
from unittest import mock

import fsspec
from files_harness import FilesTest
from harness import Worker, main

import metaring
import metaring.fsspec_filesystem
from metaring.volume_calls import WRITE_BYTES_MAX, VolumeCalls

LARGE = random.Random(1).randbytes(1_200_000)


class FileRaces(FilesTest):
    def setUp(self) -> None:
        super().setUp()
        self.fs = fsspec.filesystem('metaring', client=self.client, skip_instance_cache=True)
        self.f, self.g, self.h = (f'{self.name}/{name}' for name in 'fgh')

    def files(self) -> dict[str, bytes]:
        return {name: self.volume.read_bytes(name) for name in self.volume.listdir()}

    def full_volume(self) -> str:
        self.kvctl('volume', 'create', f'{self.name}-small', '--max-bytes', '64K')
        return f'{self.name}-small'

    def after(self, method: str, action: Callable[[], object], number: int = 1,
              has_stat: bool = True) -> Any:
        """Runs `action` before the reply to the request of that number arrives."""
        def call(name: str, *arguments: Any) -> Any:
            reply = real(name, *arguments)
            if name == method and next(numbers) == number:
                action()
                reply.stat = reply.stat if has_stat else None
            return reply
        real, numbers = self.client.call_file_service, itertools.count(1)
        return mock.patch.object(self.client, 'call_file_service', call)

    def replace_f(self) -> None:
        self.volume.write_bytes('new', b'other')
        self.volume.rename('new', 'f')

    # --- transactions ---

    def test_a_failed_commit_ends_the_transaction(self) -> None:
        @contextlib.contextmanager
        def without_a_block() -> Iterator[None]:
            self.fs.start_transaction()
            yield
            self.fs.end_transaction()
        for transaction in (lambda: self.fs.transaction, without_a_block):
            with self.assertRaises(IsADirectoryError), transaction():
                self.fs.pipe({self.f: b'f', self.g: b'g'})
                self.volume.mkdir('f')
            self.volume.rmdir('f')
            self.fs.pipe(self.h, b'later')
            self.assertEqual(self.files(), {'h': b'later'})

    def test_a_failed_discard_ends_the_transaction(self) -> None:
        with self.after('file_remove', mock.Mock(side_effect=TimeoutError)):
            with self.assertRaises(TimeoutError), self.fs.transaction:
                self.fs.pipe({self.f: b'f', self.g: b'g'})
                raise KeyError
        self.fs.pipe(self.h, b'later')
        self.assertEqual(self.files(), {'h': b'later'})

    def test_nothing_is_committed_unless_all_files_are_stored(self) -> None:
        with self.assertRaises(metaring.NoSpace), self.fs.transaction:
            self.fs.pipe(self.f, b'f')
            self.fs.open(f'{self.full_volume()}/f', 'wb').write(LARGE)
        self.assertEqual(self.files(), {})

    def test_a_nested_transaction_joins_the_outer_one(self) -> None:
        with self.fs.transaction:
            self.fs.pipe(self.f, b'f')
            with self.fs.transaction:
                self.fs.pipe(self.g, b'g')
            with self.assertRaises(KeyError), self.fs.transaction:
                self.fs.pipe(self.h, b'h')
                raise KeyError
            self.assertFalse(self.fs.exists(self.g))
        self.assertEqual(self.files(), {'f': b'f', 'g': b'g'})

    def test_a_copy_does_not_wait_for_the_commit(self) -> None:
        self.fs.pipe(self.f, LARGE)
        self.volume.symlink('target', 'link')
        sources = [self.f, f'{self.name}/link']
        with self.assertRaises(KeyError), self.fs.transaction:
            self.fs.copy(sources, [self.g, self.h])
            self.fs.rm(sources)
            raise KeyError
        self.assertTrue(self.fs.cat(self.g) == LARGE)
        self.assertEqual(self.volume.readlink('h'), 'target')

    def test_a_compressed_file_has_the_class_of_its_compressor(self) -> None:
        with self.fs.open(self.f, 'wb', compression='gzip') as file:
            self.assertIsInstance(file, gzip.GzipFile)

    def test_a_wrapper_of_the_caller_can_be_closed_after_the_commit(self) -> None:
        for compression, text in itertools.product((None, 'gzip'), ('short', LARGE.hex())):
            with self.subTest(compression=compression, size=len(text)):
                opened = fsspec.core.OpenFile(self.fs, self.f, 'w', compression)
                with self.fs.transaction:
                    opened.open().writelines([text, 'end'])
                opened.close()
                self.assertTrue(self.fs.read_text(self.f, compression=compression) == text + 'end')

    def test_a_compressed_file_reports_a_full_volume(self) -> None:
        path = f'{self.full_volume()}/f'
        for mode, data in (('wb', LARGE), ('w', LARGE.hex())):
            with self.assertRaises(metaring.NoSpace):
                with self.fs.open(path, mode, compression='gzip') as file:
                    file.write(data)

    def test_a_commit_closes_text_and_compressed_files(self) -> None:
        for compression, ending in itertools.product((None, 'gzip', 'bz2', 'xz', 'zip'),
                                                     ('writable', 'close', 'detach')):
            with self.subTest(compression=compression, ending=ending):
                with self.fs.transaction:
                    file = self.fs.open(self.f, 'w', compression=compression)
                    file.write(ending)
                    getattr(file, ending)()
                self.assertEqual(self.fs.read_text(self.f, compression=compression), ending)

    # --- writes ---

    def write_large(self) -> None:
        self.volume.touch('f')
        self.volume.write_bytes('f', LARGE, if_version=self.volume.stat('f').version)

    def test_a_conditional_write_adopts_no_other_version(self) -> None:
        for number, has_stat, action in itertools.product((1, 2), (True, False), (
                self.replace_f, lambda: self.volume.pwrite('f', b'other', 0))):
            with self.subTest(number=number, has_stat=has_stat):
                with self.after('file_write', action, number, has_stat):
                    self.assertRaises(metaring.UnknownOutcome, self.write_large)
                self.assertLessEqual(self.fs.size(self.f), number * WRITE_BYTES_MAX)

    def test_a_large_write_survives_a_lost_reply_or_an_access_time(self) -> None:
        self.volume.touch('f')
        for number, write in itertools.product((1, 2, 3), (
                self.write_large, lambda: self.volume.write_bytes('f', LARGE))):
            for action, has_stat in ((lambda: None, False), (lambda: self.volume.utime('f'), True)):
                with self.after('file_write', action, number, has_stat):
                    write()
                self.assertTrue(self.volume.read_bytes('f') == LARGE)

    def test_only_the_first_piece_can_be_refused(self) -> None:
        self.volume.write_bytes('f', b'old')
        version = self.volume.stat('f').version
        self.volume.chmod('f', 0o600)
        self.assertRaises(metaring.Stale, self.volume.write_bytes, 'f', LARGE, if_version=version)
        self.assertEqual(self.files(), {'f': b'old'})
        with self.after('file_write', mock.Mock(side_effect=metaring.Unavailable('down')), 2):
            self.assertRaises(metaring.UnknownOutcome, self.write_large)

    def test_an_unconditional_write_adopts_no_other_file(self) -> None:
        self.volume.touch('f')
        with self.after('file_write', self.replace_f, has_stat=False):
            self.assertRaises(metaring.UnknownOutcome, self.volume.write_bytes, 'f', LARGE)
        self.assertEqual(self.files(), {'f': b'other'})

    def test_open_adopts_no_other_content(self) -> None:
        with self.subTest('x'), self.after('file_create', self.replace_f, has_stat=False):
            self.assertRaises(metaring.UnknownOutcome, self.volume.open, 'f', 'x')
        with self.after('file_write', self.replace_f, has_stat=False):
            with self.volume.open('f', 'w') as file:
                file.write('my')
        self.assertEqual(self.files(), {'f': b'my'})

    def test_a_buffer_is_not_appended_twice(self) -> None:
        for mode in ('a', 'a+'):
            file = self.volume.open(mode, mode)
            file.write('once')
            with self.after('file_write', mock.Mock(side_effect=metaring.UnknownOutcome('lost'))):
                self.assertRaises(metaring.UnknownOutcome, file.flush)
            self.assertRaises(metaring.UnknownOutcome, file.close)
            self.assertEqual(self.volume.read_text(mode), 'once')

    def test_a_refused_append_is_repeated_only_if_nothing_was_stored(self) -> None:
        file = self.volume.open('f', 'ab', buffering=2 * len(LARGE))
        file.write(LARGE)
        with mock.patch.object(VolumeCalls, 'write', side_effect=metaring.Busy('busy')):
            self.assertRaises(metaring.Busy, file.flush)
        with self.after('file_write', mock.Mock(side_effect=metaring.NoSpace('full')), 2):
            self.assertRaises(metaring.NoSpace, file.flush)
        self.assertRaises(metaring.NoSpace, file.close)
        self.assertTrue(LARGE.startswith(self.volume.read_bytes('f')))

    # --- reads ---

    def test_no_update_depends_on_a_stale_read(self) -> None:
        def commit() -> None:
            with fs.transaction:
                fs.copy(self.f, self.g)
                fs.pipe_file(self.h, b'h', mode='create')
                self.assertFalse(self.volume.exists('h'))
            self.assertEqual([self.volume.read_bytes(name) for name in 'gh'], [b'f', b'h'])

        def stale_reads(action: Callable[[], object]) -> set[str]:
            with mock.patch.object(client, 'call_file_service',
                                   wraps=client.call_file_service) as spy:
                action()
            return {each.args[0] for each in spy.call_args_list
                    if each.args[1].target.read_mode == metaring.ReadMode.STALE}
        client = self.enterContext(metaring.Client(self.cluster.endpoints, read_mode='stale',
                                                   **self.certificates()))
        fs = fsspec.filesystem('metaring', client=client, skip_instance_cache=True)
        volume, mapper = client.volume(self.name), fs.get_mapper(self.name)
        local = self.directory / 'local'
        local.mkdir()
        (local / 'f').write_text('local')
        self.fs.pipe({self.f: b'f', self.g: b'g'})
        self.volume.symlink('target', 'link')
        for name, update in {
                'commit': commit,
                'create': lambda: volume.append('link', b'x'),
                'write_bytes': lambda: volume.write_bytes('target', LARGE),
                'open': lambda: volume.open('f', 'r+').close(),
                'makedirs': lambda: volume.makedirs('a/b', exist_ok=True),
                'import_tree': lambda: volume.import_tree(local, 'a', delete=True),
                'copy': lambda: fs.copy(f'{self.name}/a', f'{self.name}/b', recursive=True),
                'put': lambda: fs.put(str(local), f'{self.name}/c', recursive=True),
                'mv': lambda: fs.mv(f'{self.name}/b', f'first/{self.name}', recursive=True),
                'rmtree': lambda: volume.rmtree('a'),
                'rm': lambda: fs.rm(f'{self.name}/c*', recursive=True),
                'mapper': lambda: fs.get_mapper(f'{self.name}/m', check=True, create=True),
                'setdefault': lambda: mapper.setdefault('f', b''),
                'pop': lambda: mapper.pop('f'),
                'popitem': mapper.popitem,
                'clear': mapper.clear}.items():
            with self.subTest(name):
                self.assertEqual(stale_reads(update), set())
        self.assertEqual(self.files(), {})
        for read in (volume.listdir, lambda: fs.ls(self.name, detail=False)):
            self.assertEqual(stale_reads(read), {'file_list'})

    def test_an_open_file_is_not_cut_to_an_older_size(self) -> None:
        for old, new in ((b'9', b'1000'), (b'1000', b'9'), (bytes(600_000), LARGE), (LARGE, b'9')):
            self.fs.pipe(self.f, old)
            with self.subTest(size=len(old)), self.fs.open(self.f) as file:
                self.fs.pipe(self.f, new)
                self.assertTrue(file.read() in (old, new))

    def test_one_call_reads_one_version_of_a_small_file(self) -> None:
        local = self.directory / 'local'
        for name, read in {
                'read_text': lambda: self.fs.read_text(self.f).encode(),
                'get': lambda: self.fs.get_file(self.f, local) or local.read_bytes(),
                'copy': lambda: self.fs.cp_file(self.f, self.g) or self.fs.cat(self.g),
                'tail': lambda: self.fs.tail(self.f),
                'cat_file': lambda: self.fs.cat_file(self.f, -10)}.items():
            with self.subTest(name):
                for method, number in itertools.product(('file_stat', 'file_read'), (1, 2, 3)):
                    self.fs.pipe(self.f, b'9')
                    with self.after(method, lambda: self.fs.pipe(self.f, b'1000'), number):
                        self.assertIn(read(), (b'9', b'1000'))

    def test_a_small_file_under_constant_replacement_is_read_whole(self) -> None:
        values = [b'9', b'1000', b'22']
        self.volume.write_bytes('f', values[0])
        writer = Worker(self, 'writer', lambda n: self.volume.write_bytes('f', values[n % 3]))
        for _ in range(300):
            self.assertIn(self.volume.read_bytes('f'), values)
        writer.join()

    def test_a_log_under_constant_appends_is_readable(self) -> None:
        def append() -> None:
            while not done.is_set():
                self.volume.append('f', b'line\n')
        self.volume.append('f', b'line\n')
        done, writer = threading.Event(), threading.Thread(target=append)
        writer.start()
        self.addCleanup(writer.join)
        self.addCleanup(done.set)
        for _ in range(100):
            for text in (self.volume.read_text('f'), self.fs.read_text(self.f)):
                self.assertEqual(set(text.splitlines(keepends=True)), {'line\n'})


if __name__ == '__main__':
    main()
