# SPDX-License-Identifier: Apache-2.0
"""An embedded volume loses records. What survives is kept, and no file reads invented bytes."""

import errno
import os
import random
import shutil
import subprocess

from harness import ClusterTest, main, run
from node_harness import KVCTL
from test_damaged_keys import change_key

BLOCK = 16384
CONTENT = random.Random(1).randbytes(3 * BLOCK + 100)
FILES = {'small': b'little', 'big': CONTENT, 'sparse': CONTENT + bytes(5 * BLOCK)}


def base32(number: int) -> str:
    return base32(number // 32) + '0123456789abcdefghijklmnopqrstuv'[number % 32] if number else ''


class Salvage(ClusterTest):
    def setUp(self) -> None:
        super().setUp()
        self.volume = self.mount(f'block_size={BLOCK}')
        self.home = self.volume.path / 'home'
        self.home.mkdir()
        for name, content in FILES.items():
            (self.home / name).write_bytes(content.rstrip(b'\0'))
            os.truncate(self.home / name, len(content))
        self.inos = {path.name: path.stat().st_ino for path in [self.home, *self.home.iterdir()]}
        self.volume.end()

    def kvctl(self, *arguments: str, status: int = 0) -> str:
        return run(KVCTL, *arguments, '-e', self.volume.source, status=status)

    def lose(self, name: str, start: str = '') -> None:
        """Deletes records of a file, or with '~' of the volume; see fusefs/meta/keys.h."""
        place = name if name == '~' else base32(self.inos[name])
        keys = self.kvctl('scan', 'default', f'/{place}/0/{start}', '--keys-only').split()
        self.assertTrue(keys)
        for key in keys:
            self.kvctl('delete', 'default', key)

    def salvage(self, status: int = 0) -> str:
        return run(KVCTL, 'salvage', self.volume.data, '--yes', status=status)

    def take_found(self, name: str, kind: str) -> bytes:
        path = self.volume.path / f'lost+found.{self.inos[name]}.{kind}'
        self.assertEqual(path.stat().st_mode & 0o7777, 0o600)
        content = path.read_bytes()
        path.unlink()
        return content

    def assert_intact(self) -> None:
        self.volume.start()
        self.assertTrue({path.name: path.read_bytes() for path in self.home.iterdir()} == FILES)
        (self.home / 'new').write_bytes(CONTENT)
        self.assertNotIn((self.home / 'new').stat().st_ino, self.inos.values())

    def test_lost_content_is_an_error_before_any_repair(self) -> None:
        self.lose('home', 'd')
        self.lose('big', 'b0000000000003')
        self.volume.start()
        self.assert_errno(errno.EIO, os.rename, self.home / 'small', self.volume.path / 'moved')
        self.assert_errno(errno.EIO, os.truncate, self.home / 'small', 2 * BLOCK)
        for name in ('small', 'big'):
            self.assert_errno(errno.EIO, (self.home / name).read_bytes)
            (self.home / name).unlink()

    def test_files_that_lost_content_lose_their_names(self) -> None:
        self.volume.start()
        os.link(self.home / 'big', self.home / 'link')
        self.volume.end()
        self.lose('home', 'd')
        for name in ('big', 'sparse'):
            self.lose(name, 'b0000000000000')
        said = self.salvage()
        self.volume.start()
        self.assertEqual(os.listdir(self.home), [])
        self.assertIn('/home/big, /home/link: ', said)
        self.assertEqual(self.take_found('small', 'damaged'), b'')
        for name in ('big', 'sparse'):
            self.assertEqual(self.take_found(name, 'damaged'), bytes(BLOCK) + FILES[name][BLOCK:])

    def test_check_names_paths(self) -> None:
        self.lose('home', 'd')
        self.lose('home', 'hn')
        self.lose('big')
        said = self.volume.check(status=4)
        for path in ('/home', '/home/small', '/home/big'):
            self.assertIn(f'{path}: ', said)

    def test_a_directory_without_a_header_keeps_its_entries(self) -> None:
        self.lose('home', 'h')
        self.volume.check('--repair', status=1)
        self.assert_intact()
        self.assertEqual(self.home.stat().st_mode & 0o7777, 0o700)

    def test_content_without_an_entry_is_kept(self) -> None:
        self.lose('home', 'e')
        self.volume.check('--repair', status=1)
        self.volume.start()
        for name, content in FILES.items():
            self.assertEqual(self.take_found(name, 'fragment'), content.rstrip(b'\0'))

    def test_the_volume_record_is_rebuilt(self) -> None:
        self.kvctl('keyspace', 'create', 'other')
        self.kvctl('put', 'other', '/1/0/h', 'no volume')
        self.lose('~')
        self.salvage()
        self.assertIn('no volume', self.kvctl('get', 'other', '/1/0/h'))
        self.assert_intact()

    def test_the_block_size_is_not_guessed(self) -> None:
        self.lose('~')
        self.lose('big')
        self.assertIn('--block-size', self.salvage(status=1))
        self.volume.check('--repair', '--rebuild', '--block-size', '4096', status=16)
        self.volume.check('--repair', '--rebuild', '--block-size', str(BLOCK), status=1)
        self.volume.start()
        self.assertEqual((self.home / 'sparse').read_bytes(), FILES['sparse'])

    def test_a_volume_that_lost_its_name_gets_another(self) -> None:
        change_key(self.volume.data, b'keyspace/default')
        change_key(self.volume.data, b'next_id')
        self.assertIn('lost-1', self.salvage())
        self.kvctl('keyspace', 'create', 'new')
        self.assertEqual(self.kvctl('scan', 'new', '/', '--keys-only'), '')
        self.volume.options = 'volume=lost-1'
        self.assert_intact()
        self.volume.end()

    def test_the_store_stays_closed_until_a_salvage_finishes(self) -> None:
        log, aside = self.volume.data / 'log', self.directory / 'log'
        log.rename(aside)
        log.touch()  # fails the salvage after it has replaced data.mdb
        self.salvage(status=1)
        log.unlink()
        aside.rename(log)
        self.assertIn('did not finish', self.kvctl('keyspace', 'list', status=1))
        self.salvage()
        self.assert_intact()


class ZeroedPage(ClusterTest):
    def test_every_file_that_keeps_its_name_is_intact(self) -> None:
        volume, chance = self.mount(), random.Random(1)
        files = {volume.path / f'd{number % 4}/f{number}':
                 chance.randbytes(chance.choice([50, 900, 30_000, 300_000]))
                 for number in range(60)}
        for path, content in files.items():
            path.parent.mkdir(exist_ok=True)
            path.write_bytes(content)
        volume.end()
        whole = volume.data.rename(self.directory / 'whole')
        raw, size = (whole / 'data.mdb').read_bytes(), os.sysconf('SC_PAGESIZE')
        survivors = []
        for start in range(2 * size, len(raw), size):
            # A leaf page of LMDB begins with its number, two bytes of padding and the flag 2.
            page = int.from_bytes(raw[start:start + 8], 'little')
            if page != start // size or raw[start + 10] != 2:
                continue
            shutil.rmtree(volume.data, ignore_errors=True)
            run('cp', '-a', whole, volume.data)
            (volume.data / 'data.mdb').write_bytes(raw[:start] + bytes(size) + raw[start + size:])
            done = subprocess.run([KVCTL, 'salvage', volume.data, '--yes'], capture_output=True,
                                  text=True, check=False)
            if 'lost its position in the log' in done.stderr:
                continue
            self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
            volume.start()
            left = [path for path in files if path.exists()]
            self.assertEqual([path for path in left if path.read_bytes() != files[path]], [])
            survivors.append(len(left))
            (volume.path / 'new').write_bytes(CONTENT)
            volume.end()
            volume.check()
        self.assertIn(min(survivors), range(1, len(files)))


if __name__ == '__main__':
    main()
