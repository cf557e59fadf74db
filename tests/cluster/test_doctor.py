#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""kvctl doctor and kvctl debug bundle, on three nodes of which some are well."""

import json
import os
import re
import signal
import subprocess
import tarfile

from harness import main, needs_root, run, wait_until
from node_harness import KVCTL
from test_kvctl_nodes import DevTest

# With Debian's interpreter, which has Debian's python3-zstandard.
UNPACK = ('import sys, zstandard; '
          'zstandard.ZstdDecompressor().copy_stream(sys.stdin.buffer, sys.stdout.buffer)')


class DoctorTest(DevTest):
    def setUp(self):
        super().setUp()
        self.nodes = self.up('--nodes', '3')
        self.await_well()

    def stop(self, node, number=signal.SIGKILL):
        os.kill(node['pid'], number)
        if number == signal.SIGSTOP:
            self.addCleanup(os.kill, node['pid'], signal.SIGCONT)

    def doctor(self, *config):
        """All that it says, but for mounts: other tests have theirs on this machine."""
        done = subprocess.run([KVCTL, 'doctor', *(config or self.admin), '-o', 'json'],
                              capture_output=True, check=False)
        report = json.loads(done.stdout)
        findings = report['findings']
        self.assertEqual(done.returncode, any(each['severity'] == 'problem' for each in findings))
        self.assertEqual(report['well'], done.returncode == 0)
        return report, [each for each in findings if each['check'] != 'mount']

    def await_findings(self, *checks, config=None):
        """These and no others. A node that is slow for a moment is found too."""
        findings = []

        def look():
            findings[:] = self.doctor(*(config or self.admin))[1]
            return sorted(each['check'] for each in findings) == sorted(checks)
        wait_until(look, f'only these are found: {checks}')
        return findings


class Doctor(DoctorTest):
    @needs_root
    def test_of_a_cluster_that_is_well_it_says_one_line(self):
        """Where no other test has a mount."""
        script = 'umount --all --lazy --types fuse.fusefs,fuse.metaring; exec "$@"'
        wait_until(lambda: re.fullmatch(r'healthy: 3 nodes of cluster [0-9a-f]{32}\n', run(
            'unshare', '--mount', '--propagation', 'private', 'sh', '-c', script, 'sh', KVCTL,
            'doctor', *self.admin, status=None)), 'it says that all is well')

    def test_most_nodes_are_gone(self):
        first, second, third = self.nodes
        self.stop(second)
        self.stop(third, signal.SIGSTOP)
        report, findings = self.doctor()
        self.assertEqual((report['nodes'], report['answering']), (3, 1))
        silent = [each['text'] for each in findings if each['check'] == 'answer']
        self.assertEqual(len(silent), 2)
        self.assertRegex(silent[0], r'^node-2 is unreachable: .*Connection refused')
        self.assertRegex(silent[1], r'^node-3 is unreachable: ')
        self.stop(first)
        _, findings = self.doctor()
        self.assertEqual([each['check'] for each in findings], ['endpoint'] * 3)
        self.assertIn('no cluster was found',
                      self.kvctl('doctor', *self.admin, status=1).decode())

    def test_what_a_node_warns_of_is_known(self):
        config = self.dev / 'node-1/kvnode.toml'  # whose last section is [tls]
        text = config.read_text().replace('[node]\n', '[node]\nread_mode = "read_index"\n')
        config.write_text(text + 'expiry_warning_days = 3650\n')
        os.kill(self.nodes[0]['pid'], signal.SIGHUP)
        checks = {'certificate', 'setting'}
        wait_until(lambda: {each['check'] for each in self.doctor()[1]} == checks, 'both are found')

    def test_a_keyspace_that_is_not_whole(self):
        self.kvctl('keyspace', 'create', 'ks', *self.admin)
        self.kvctl('put', 'ks', 'a', '1', *self.admin)
        backup = self.kvctl('backup', '--keyspace', 'ks', '-', *self.admin)
        with subprocess.Popen([KVCTL, 'restore', '-', '--keyspace', 'copy', *self.admin],
                              stdin=subprocess.PIPE) as restore:
            restore.stdin.write(backup[:-1])
            restore.stdin.flush()
            wait_until(lambda: b'copy' in self.kvctl('keyspace', 'list', *self.admin),
                       'it is begun')
            restore.kill()
        listed = {each['name']: each['unfinished']
                  for each in self.kvctl_json('keyspace', 'list', *self.admin)}
        self.assertEqual(listed, {'copy': True, 'ks': False})
        unfinished, = self.await_findings('unfinished')
        self.kvctl(*unfinished['command'].split()[1:], *self.admin)
        self.await_findings()

    def test_a_client_sees_less_and_is_told_so(self):
        self.await_findings()
        self.await_findings('rights', config=('--config', self.dev / 'client.toml'))

    def test_a_mount_whose_process_is_gone(self):
        mount = self.mount()
        mount.process.kill()
        mount.process.wait()
        mount.process = None
        report, _ = self.doctor()
        self.assertIn(f'umount {mount.path}', [each['command'] for each in report['findings']])
        mount.destroy()
        mount.start()


class Bundle(DoctorTest):
    def unpacked(self, file):
        """Name to content."""
        with tarfile.open(file) as archive:
            return {member.name.removeprefix('metaring-debug/'): archive.extractfile(member).read()
                    for member in archive.getmembers()}

    def planted(self):
        """Secrets where they could be picked up; each of them as bytes."""
        self.kvctl('keyspace', 'create', 'payroll-2026', *self.admin)
        self.kvctl('put', 'payroll-2026', 'planted-key', 'planted-value', *self.admin)
        self.kvctl('cert', 'create-client', 'mallory', '--dir', self.dev / 'pki')
        self.kvctl('grant', 'set', 'mallory', 'payroll-2026', 'read', *self.admin)
        mallory = ('--cert', self.dev / 'pki/mallory.crt', '--key', self.dev / 'pki/mallory.key')
        self.kvctl('put', 'payroll-2026', 'planted-key', 'x', *self.admin, *mallory, status=1)
        log = self.dev / 'node-1/kvnode.log'
        with open(log, 'a', encoding='utf-8') as lines:
            lines.write((self.dev / 'pki/ca.key').read_text())
            lines.write('2026-01-31T23:59:59.123+00:00 info test: password=planted-word '
                        '"planted words" /srv/planted/path\n')
        secrets = [b'payroll-2026', b'planted', b'mallory', b'PRIVATE KEY']
        for key in (self.dev / 'pki').glob('*.key'):
            secrets += key.read_bytes().splitlines()[1:-1]
        self.assertGreater(len(secrets), 12)
        return log, secrets

    def test_it_has_what_is_needed_and_no_secret(self):
        log, secrets = self.planted()
        self.stop(self.nodes[2])
        out = self.directory / 'bundle.tar'
        said = self.kvctl('debug', 'bundle', out, '--log', log, '--node-config',
                          log.with_name('kvnode.toml'), *self.admin).decode()
        self.assertIn('MANIFEST.txt', said)
        self.assertEqual(out.stat().st_mode & 0o777, 0o600)
        files = self.unpacked(out)
        for name in ('MANIFEST.txt', 'doctor.txt', 'doctor.json', 'versions.json', 'client.json',
                     'map.json', 'status.json', 'stats.json', 'settings.json', 'settings.txt',
                     'logs/1.txt'):
            self.assertIn(name, files)
            self.assertTrue(name == 'MANIFEST.txt' or name.encode() in files['MANIFEST.txt'])
        self.assertIn(b'node-3 is unreachable', files['doctor.txt'])
        self.assertIn(b'metaring_requests_total', files['stats.json'])
        self.assertIn(b'server: ready', files['logs/1.txt'])
        self.assertIn(b'[listen]\nclients = "127.0.0.1:', files['settings.txt'])
        self.assertIn(b'key = ...', files['settings.txt'])
        settings = json.loads(files['settings.json'])
        self.assertEqual(set(settings), {'node-1', 'node-2'})  # those that answer
        for node in settings.values():
            self.assertEqual(node['settings']['limits.writes_max'], '4096')
            self.assertEqual(node['settings']['tls.key'], '...')
        everything = out.read_bytes()
        for secret in secrets:
            self.assertNotIn(secret, everything)

        self.kvctl('debug', 'bundle', out, *self.admin, status=1)
        self.assertIn('File exists', self.said)
        self.kvctl('debug', 'bundle', self.directory / 'bundle.zip', *self.admin, status=2)

    def test_packed(self):
        out = self.directory / 'bundle.tar.zst'
        report = self.kvctl_json('debug', 'bundle', out, *self.admin)
        self.assertEqual(report['bytes'], out.stat().st_size)
        plain = self.directory / 'plain.tar'
        with open(out, 'rb') as packed, open(plain, 'wb') as unpacked:
            subprocess.run(['/usr/bin/python3', '-c', UNPACK], stdin=packed, stdout=unpacked,
                           check=True)
        self.assertEqual(set(self.unpacked(plain)), {'MANIFEST.txt', *report['files']})


if __name__ == '__main__':
    main()
