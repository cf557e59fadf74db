# SPDX-License-Identifier: Apache-2.0
"""The commands of `kvctl fs`, typed as users of coreutils type them."""

import json
import os
import subprocess
import urllib.request

from files_harness import FilesTest
from harness import COMMAND_SECONDS, held_port, main, run, wait_until
from node_harness import KVCTL

import metaring

MARCH = 1_772_323_200  # 2026-03-01T00:00:00Z


class Commands(FilesTest):
    def fs(self, command, *arguments, **options):
        return self.kvctl('fs', *command.split(), self.name, *arguments, **options)

    def paths(self):
        return sorted(match.path for match in self.volume.find(mindepth=1))

    def start(self, command, *arguments):
        files = [f'--{flag}={path}' for flag, path in self.certificates().items()]
        return self.enterContext(subprocess.Popen(
            [KVCTL, 'fs', command, self.name, *arguments, *files, '-e', self.cluster.endpoints],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE))

    def test_write_does_not_continue_in_a_file_that_took_the_name(self):
        self.volume.touch('/file')
        self.volume.write_text('/other', 'intact')
        writer = self.start('write', '/file')
        writer.stdin.write(b'a' * (600 << 10))
        wait_until(lambda: self.volume.stat('/file').size, 'the first piece is written')
        self.volume.rename('/other', '/file')
        self.assertIn(b'has replaced', writer.communicate(timeout=COMMAND_SECONDS)[1])
        self.assertEqual((writer.returncode, self.volume.read_text('/file')), (1, 'intact'))

    def test_cat_of_a_range_does_not_continue_in_a_file_that_took_the_name(self):
        for name in (b'a', b'b'):
            self.volume.write_bytes(name, name * (3 << 20))
        reader = self.start('cat', '/a', '--offset=1')
        reader.stdout.read(1)
        self.volume.rename('/b', '/a')
        printed = reader.communicate(timeout=COMMAND_SECONDS)[0]
        self.assertEqual((reader.returncode, printed.count(b'b')), (1, 0))

    def test_cat_of_a_range_does_not_continue_in_new_content(self):
        self.volume.write_bytes('/a', b'a' * (3 << 20))
        reader = self.start('cat', '/a', '--offset=1')
        reader.stdout.read(1)
        self.volume.write_bytes('/a', b'b' * (3 << 20))
        printed = reader.communicate(timeout=COMMAND_SECONDS)[0]
        self.assertEqual((reader.returncode, printed.count(b'b')), (1, 0))

    def test_a_conditional_write_says_when_it_has_written_a_part(self):
        self.volume.touch('/file')
        writer = self.start('write', '/file', f'--if-version={self.volume.stat("/file").version}')
        writer.stdin.write(b'a' * (600 << 10))
        wait_until(lambda: self.volume.stat('/file').size, 'the first piece is written')
        self.volume.chmod('/file', 0o600)
        self.assertIn(b'only a part', writer.communicate(timeout=COMMAND_SECONDS)[1])

    def test_updates_work_in_read_mode_stale(self):
        (self.directory / 'line').write_text('line')
        stale = '--read-mode=stale'
        self.fs('import', self.directory, '/d', stale)
        self.fs('write', '/d/line', '--append', '--file', self.directory / 'line', stale)
        self.fs('mv', '/d/line', '/moved', stale)
        self.fs('rm', '-r', '/d', stale)
        self.assertEqual((self.paths(), self.volume.read_text('/moved')), (['/moved'], 'lineline'))

    def test_a_listing_does_not_omit_a_damaged_entry(self):
        self.volume.touch('/victim')
        records = self.client.keyspace(self.name)
        key, = (each.key for each in records.scan('/') if each.key.endswith(b'victim'))
        records.put(key, b'\xff\xff')
        self.assertRaisesRegex(metaring.Corrupt, 'victim', self.volume.listdir)
        self.assertIn('"victim" is damaged', self.fs('ls', status=1))

    def test_mv_needs_a_directory_before_a_slash(self):
        self.volume.touch('/file')
        self.assertIn('"/file" to "/archive/": ', self.fs('mv', '/file', '/archive/', status=1))
        self.assertEqual(self.paths(), ['/file'])

    def test_mv_moves_into_a_directory(self):
        for path in ('/into', '/folder', '/other', '/empty'):
            self.volume.mkdir(path)
        for path in ('/one', '/two'):
            self.volume.touch(path)
        self.fs('mv', '/one', '/into', '--no-replace', status=1)
        self.fs('mv', '/one', '/into')
        self.fs('mv', '/two', '/into/')
        self.assertIn('with a slash', self.fs('mv', '/folder', '/into', status=1))
        self.fs('mv', '/folder/', '/into/')
        self.fs('mv', '/into/one', '/into/folder')
        self.fs('mv', '/into/folder/one', '/into')
        self.fs('mv', '/other', '/empty')
        self.fs('mv', '/empty', '/renamed/')
        self.assertEqual(self.paths(),
                         ['/into', '/into/folder', '/into/one', '/into/two', '/renamed'])

    def test_mv_does_not_replace_a_file_by_a_link_to_it(self):
        self.volume.mkdir('/folder')
        self.volume.write_text('/folder/file', 'kept')
        self.volume.symlink('/folder/file', '/file')
        for target in ('/folder', '/folder/', '/folder/file'):
            self.assertIn('its own target', self.fs('mv', '/file', target, status=2))
        self.assertEqual(self.volume.read_text('/folder/file'), 'kept')

    def test_mkdir_p_and_rm_r(self):
        self.fs('mkdir', '/a/b/c', status=1)
        for _ in range(2):
            self.fs('mkdir', '-p', '/a//b/../b/c/', '--mode', '700')
        self.assertEqual([self.volume.stat(path).mode & 0o777 for path in ('/a/b', '/a/b/c')],
                         [0o755, 0o700])
        self.volume.mkdir('/kept')
        self.volume.touch('/kept/file')
        for link in ('/link', '/a/b/link'):
            self.volume.symlink('/kept', link)
        self.fs('mkdir', '-p', '/kept/file', status=1)
        before = self.paths()
        for path in ('/', '', '/a/.', '/a/b/..', '/link/', '/missing'):
            self.fs('rm', '-r', path, status=2 if path in ('/', '/a/.') else 1)
        self.assertEqual(self.paths(), before)
        for path in ('/a/', '/link'):
            self.fs('rm', '-r', path)
        self.assertEqual(self.paths(), ['/kept', '/kept/file'])

    def test_an_empty_path_is_not_the_root(self):
        for command, *arguments in (('setattr', '', '--mode', '700'), ('ls', ''), ('find', ''),
                                    ('du', ''), ('watch', '', '--print-cursor'),
                                    ('import', self.directory, ''), ('mkdir', '-p', '')):
            self.assertIn('the path is empty', self.fs(command, *arguments, status=1))
        self.assertEqual((self.volume.stat('/').mode & 0o777, self.paths()), (0o755, []))

    def test_errors_name_the_path(self):
        for command, *arguments in (('stat',), ('ls',), ('cat',), ('rm',), ('mkdir',), ('find',),
                                    ('du',), ('watch',), ('xattr list',), ('link', '/new')):
            self.assertIn('"/no\\x0a/such"', self.fs(command, '/no\n/such', *arguments, status=1))

    def test_setattr_takes_decimal_numbers_units_and_names(self):
        self.volume.touch('/file')
        self.fs('setattr', '/file', '--uid', '01000', '--gid', '0089', '--size', '1K')
        found = self.volume.stat('/file')
        self.assertEqual((found.uid, found.gid, found.size), (1000, 89, 1024))
        self.fs('setattr', '/file', '--user', 'root', '--group', 'root', '--size', '010')
        found = self.volume.stat('/file')
        self.assertEqual((found.uid, found.gid, found.size), (0, 0, 10))
        self.assertIn('no such user', self.fs('setattr', '/file', '--user', 'no one', status=2))
        self.fs('setattr', '/file', '--user', '4294967295', status=2)

    def test_setattr_takes_dates(self):
        self.volume.touch('/file')
        zone = {'env': os.environ | {'TZ': 'EST5'}}
        for text, seconds in (('2026-03-01', 18_000), ('2026-03-01 00:01', 18_060),
                              ('2026-03-01T00:00:02.5Z', 2.5), ('2026-03-01 01:30:00 +0130', 0),
                              ('2026-02-28T23:00-01:00', 0), (f'@{MARCH}', 0),
                              (f'{MARCH}.25', 0.25)):
            self.fs('setattr', '/file', '--mtime', text, **zone)
            self.assertEqual(self.volume.stat('/file').mtime_ns - MARCH * 10**9, seconds * 10**9)
        for text in ('2026-02-30', '2026-03-01T24:00', '2026-3-1', '2026-03-01 noon', 'x', '@'):
            self.assertIn('must be', self.fs('setattr', '/file', '--mtime', text, status=2))

    def test_write_creates_the_target_of_a_dangling_link(self):
        self.volume.mkdir('/folder')
        self.volume.symlink('target', '/folder/link')
        self.fs('write', '/folder/link', '--file', __file__)
        self.assertEqual(self.volume.stat('/folder/target').size, os.stat(__file__).st_size)

    def test_json_has_utf8_as_it_is_and_escapes_other_bytes(self):
        self.volume.symlink('Zürich', 'Zürich\\\n'.encode() + b'\xfc')
        listed = json.loads(self.fs('ls', '-o', 'json'))
        self.assertEqual((listed['name'], listed['target']), (r'Zürich\x5c\x0a\xfc', 'Zürich'))
        found = json.loads(self.fs('find', '--type', 'l', '-o', 'json'))
        self.assertEqual(found['path'], '/' + listed['name'])

    def test_options_of_the_store_may_come_before_the_command(self):
        files = [word for flag, path in self.certificates().items() for word in (f'--{flag}', path)]
        said = run(KVCTL, f'-e{self.cluster.endpoints}', *files, 'fs', '--output=json', 'stat',
                   self.name, '/')
        self.assertEqual(json.loads(said)['ino'], 1)
        self.assertIn('unknown command', run(KVCTL, '-o', 'json', 'sattus', status=2))

    def test_metrics_are_utf8_although_a_label_is_latin1(self):
        # Not the mount point, which other tests would find in /proc/mounts.
        port, rescue = held_port(), self.directory / os.fsdecode(b'Z\xfcrich')
        self.mounted(f'metrics=127.0.0.1:{port},rescue_dir={rescue}')
        with urllib.request.urlopen(f'http://127.0.0.1:{port}/metrics',
                                    timeout=COMMAND_SECONDS) as page:
            self.assertIn(r'Z\\xfcrich', page.read().decode())


if __name__ == '__main__':
    main()
