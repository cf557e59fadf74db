#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
#
# What `cmake --install` puts below a prefix, used from there: the programs, the IDL, the sample,
# and the Python package by Debian's interpreter. (The C++ library: test_library.py.) Also the
# order in which systemd stops the packaged units.
"""The installed programs and packages."""

import json
import os
import pathlib
import re
import shutil
import subprocess
import tempfile
import unittest

import unit_directives
from harness import ROOT, ClusterTest, main, needs, run

BUILD = pathlib.Path(os.environ.get('METARING_BUILD', ROOT / 'build/release'))
PYTHON = '/usr/bin/python3'
SCRIPT = """
import importlib.metadata, sys, metaring
assert metaring.__file__.startswith(sys.argv[1]), metaring.__file__
assert importlib.metadata.version('metaring') == sys.argv[3]
with metaring.Client(config=sys.argv[2]) as client:
    client.put('ks', 'colour', 'red')
    print(client.get('ks', 'colour').decode())
"""


class Installed(ClusterTest):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.prefix = pathlib.Path(tempfile.mkdtemp(prefix='metaring-prefix-'))
        cls.addClassCleanup(shutil.rmtree, cls.prefix)
        run('cmake', '--install', BUILD, '--prefix', cls.prefix)

    def test_the_programs_are_there_and_say_their_version(self):
        version = (BUILD / 'CMakeCache.txt').read_text().partition(
            'CMAKE_PROJECT_VERSION:STATIC=')[2].partition('\n')[0]
        programs = sorted(path.name for path in (self.prefix / 'bin').iterdir())
        self.assertEqual(programs, ['fusefs', 'kvctl', 'kvnode', 'metaring-zookeeper'])
        packages, = self.prefix.rglob('dist-packages')
        environment = {**os.environ, 'PYTHONPATH': str(packages), 'PYTHONDONTWRITEBYTECODE': '1'}
        for program in programs:
            self.assertIn(version, run(self.prefix / 'bin' / program, '--version', env=environment))

    def test_every_manual_page_is_there(self):
        pages = sorted(path.name for path in (ROOT / 'man').glob('*.[1-8]'))
        self.assertEqual(sorted(path.name for path in (self.prefix / 'share/man').glob('*/*')),
                         pages)
        self.assertIn('mount a Metaring volume', run(
            'man', '-M', self.prefix / 'share/man', '8', 'fusefs'))

    def test_the_manual_is_where_the_pages_say(self):
        manual = self.prefix / 'share/doc/metaring'
        pages = {path.name for path in (ROOT / 'docs').glob('*.md')} - {'README.md'}
        self.assertEqual({path.name for path in manual.glob('*.md')}, pages)
        named = {name for page in (ROOT / 'man').glob('*.[1-8]')
                 for name in re.findall(r'[\w-]+\.md\b', page.read_text())}
        self.assertEqual(named, pages)

    def test_mount_and_umount_find_fusefs_by_the_name_of_the_type(self):
        helpers = sorted(path.name for path in (self.prefix / 'sbin').iterdir())
        self.assertEqual(helpers, ['mount.metaring', 'umount.fuse.fusefs', 'umount.fuse.metaring'])
        packaged = (ROOT / 'packaging/debian/metaring-fuse.install').read_text().splitlines()
        for name in helpers:
            self.assertEqual((self.prefix / 'sbin' / name).resolve(),
                             (self.prefix / 'bin/fusefs').resolve())
            self.assertIn(f'usr/sbin/{name} sbin', packaged)
        for name in helpers[1:]:
            self.assertIn('fusefs unmount', run(self.prefix / 'sbin' / name, '--help'))

    def test_the_sample_is_the_one_that_the_program_prints(self):
        sample, = self.prefix.rglob('kvnode.toml')
        self.assertIn('share/doc', str(sample))
        self.assertEqual(sample.read_text(), run(self.prefix / 'bin/kvnode', '--sample-config'))

    def test_the_idl_compiles_where_it_lies(self):
        idl = self.prefix / 'share/metaring/thrift'
        self.assertEqual(sorted(path.name for path in idl.iterdir()),
                         ['files.thrift', 'history.thrift', 'kv.thrift', 'lease.thrift',
                          'node.thrift', 'records.thrift', 'snapshot.thrift', 'watch.thrift'])
        for file in idl.iterdir():
            run('thrift', '--gen', 'py', '-out', self.directory, file)

    def test_the_python_package_talks_to_the_installed_node(self):
        kvctl = self.prefix / 'bin/kvctl'
        cluster = self.directory / 'dev'
        self.addCleanup(run, kvctl, 'dev', 'down', '--dir', cluster)
        run(kvctl, 'dev', 'up', '--dir', cluster)
        config = cluster / 'kvctl.toml'
        run(kvctl, '--config', config, 'keyspace', 'create', 'ks')
        status = json.loads(run(kvctl, '--config', config, 'status', '-o', 'json'))
        version = status['asked']['software'].split()[1]
        packages, = self.prefix.rglob('dist-packages')
        said = subprocess.run([PYTHON, '-B', '-c', SCRIPT, packages, config, version],
                              env={**os.environ, 'PYTHONPATH': str(packages)},
                              capture_output=True, text=True, timeout=60, check=False)
        self.assertEqual((said.returncode, said.stdout), (0, 'red\n'), said.stderr)
        self.assertEqual(run(kvctl, '--config', config, 'get', 'ks', 'colour').strip(), 'red')

    def test_nothing_else_is_installed(self):
        tops = sorted({path.relative_to(self.prefix).parts[0] for path in self.prefix.iterdir()})
        self.assertEqual(tops, ['bin', 'include', 'lib', 'sbin', 'share'])
        stray = [path for path in self.prefix.rglob('*')
                 if path.name in ('__pycache__', 'README.md') or path.suffix == '.pyc']
        self.assertEqual(stray, [])


@needs('systemd-analyze')
class Units(unittest.TestCase):
    """What systemd makes of the units and of the manual's fstab line, without starting them."""
    MOUNTS = ('shared.mount', 'metaring-fuse@a.service')
    NODES = ('metaring-node.service', 'metaring-node@a.service')

    @classmethod
    def setUpClass(cls):
        units = pathlib.Path(tempfile.mkdtemp(prefix='metaring-units-'))
        cls.addClassCleanup(shutil.rmtree, units)
        for unit in (ROOT / 'packaging/systemd').glob('metaring*'):
            (units / unit.name).write_text(
                re.sub(r'^(Exec\w+=)/\S+', r'\1/bin/true', unit.read_text(), flags=re.M))
        line = run('bash', '-c', unit_directives.fstab_command())
        (units / 'fstab').write_text(f'{line}tmpfs /var/lib tmpfs defaults 0 0\n')
        run('/lib/systemd/system-generators/systemd-fstab-generator', units, units, units,
            env={'SYSTEMD_FSTAB': str(units / 'fstab')})
        wanted = ('multi-user.target', 'remote-fs.target', *cls.MOUNTS, *cls.NODES)
        (units / 'all.target').write_text(f'[Unit]\nWants={" ".join(wanted)}\n')
        cls.said = run('systemd-analyze', 'verify', '--man=no', 'all.target', *wanted[1:],
                       'remote-fs-pre.target', cwd=units,
                       env={**os.environ, 'SYSTEMD_UNIT_PATH': f'{units}:',
                            'SYSTEMD_LOG_LEVEL': 'debug'})

    def listed(self, unit, dependency):
        said = self.said.replace('→ Unit ', '-> Unit ')  # as newer versions print it
        dump = said.partition(f'-> Unit {unit}:\n')[2].partition('-> Unit ')[0]
        return set(re.findall(rf'^\s+{dependency}: (\S+)', dump, re.M))

    def test_they_form_no_cycle(self):
        self.assertNotIn('ordering cycle', self.said)

    def test_mounts_stop_before_every_local_node(self):
        for mount in self.MOUNTS:
            self.assertIn('remote-fs-pre.target', self.listed(mount, 'After'), mount)
        for node in self.NODES:
            self.assertIn('remote-fs-pre.target', self.listed(node, 'Before'), node)
            # A target that is not active orders nothing.
            self.assertIn('remote-fs-pre.target', self.listed(node, 'Wants'), node)

    def test_mounts_stop_after_their_users_and_before_the_network_and_the_rescue_directory(self):
        for mount in self.MOUNTS:
            self.assertIn('remote-fs.target', self.listed(mount, 'Before'), mount)
            self.assertLessEqual({'network-online.target', 'var-lib.mount'},
                                 self.listed(mount, 'After'), mount)


if __name__ == '__main__':
    main()
