# SPDX-License-Identifier: Apache-2.0
"""Upgrades three nodes of the previous release one by one, under a mount and a Python client of
that release. Builds the release from git, unless METARING_PREVIOUS_BUILD names its build directory
(with bin/ and python/)."""

import functools
import importlib
import os
import pathlib
import shutil
import subprocess
import sys

from harness import ROOT, ClusterTest, Worker, main, run, wait_until
from mount_harness import ClusterMount
from node_harness import KVCTL, KVNODE
from upgrade_harness import Nodes

PREVIOUS_RELEASE = '30762f6'
TIMEOUT_SECONDS = 120


@functools.cache
def previous_build():
    if 'METARING_PREVIOUS_BUILD' in os.environ:
        return pathlib.Path(os.environ['METARING_PREVIOUS_BUILD'])
    builds = pathlib.Path(os.environ.get('METARING_BUILD', ROOT / 'build'))
    source = builds / f'release-{PREVIOUS_RELEASE}'
    if not source.exists():
        unpacked = source.with_suffix('.new')
        unpacked.mkdir(parents=True, exist_ok=True)
        archive = subprocess.run(['git', '-C', ROOT, 'archive', PREVIOUS_RELEASE], check=True,
                                 stdout=subprocess.PIPE).stdout
        subprocess.run(['tar', '-x', '-C', unpacked], input=archive, check=True)
        unpacked.rename(source)
    subprocess.run(['cmake', '--preset', 'release'], cwd=source, check=True)
    subprocess.run(['cmake', '--build', '--preset', 'release', '--target', 'kvnode', 'kvctl',
                    'fusefs', 'python_client'], cwd=source, check=True)
    return source / 'build/release'


def previous(program):
    return previous_build() / 'bin' / program


def previous_python_client():
    sys.path.insert(0, str(previous_build() / 'python'))
    metaring = importlib.import_module('metaring')
    assert pathlib.Path(metaring.__file__).is_relative_to(previous_build())
    return metaring


def content_of(number):
    return f'{number} '.encode() * (1 + number % 7 * 3000)


class RollingUpgrade(ClusterTest):
    def setUp(self):
        super().setUp()
        self.nodes = Nodes(self.directory, self.addCleanup)
        self.nodes.kvctl_program = previous('kvctl')
        for node in self.nodes.all:
            node.program = [previous('kvnode')]
        self.nodes.init()
        self.nodes.kvctl('keyspace', 'create', 'ks')
        self.nodes.kvctl('volume', 'create', 'vol')
        self.nodes.kvctl_program = KVCTL
        self.workers = []

    def mounted(self, name, program=None):
        mount = ClusterMount(self.nodes[0], self.directory / name, endpoints=self.nodes.endpoints,
                             options=f'op_timeout={TIMEOUT_SECONDS}')
        mount.program = program or mount.program
        self.addCleanup(mount.destroy)
        return mount.start()

    def start_old_clients(self):
        metaring = previous_python_client()
        pki = self.nodes[0].pki
        self.client = metaring.Client(self.nodes.endpoints, ca=str(pki / 'ca.crt'),
                                      cert=str(pki / 'root.crt'), key=str(pki / 'root.key'),
                                      timeout=TIMEOUT_SECONDS)
        self.addCleanup(self.client.close)
        self.old_mount = self.mounted('old', previous('fusefs'))

        def write_records(number):
            transaction = metaring.Transaction().put(f'key-{number}', str(number)).add('count', 1)
            self.assertTrue(self.client.transact('ks', transaction).succeeded)
            self.assertEqual(self.client.get('ks', f'key-{number}'), str(number).encode())

        def write_files(number):
            temporary = self.old_mount.path / 'temporary'
            with open(temporary, 'wb') as file:
                file.write(content_of(number))
                file.flush()
                os.fsync(file.fileno())
            temporary.rename(self.old_mount.path / f'file-{number}')

        self.workers = [Worker(self, 'the Python client', write_records),
                        Worker(self, 'the mount', write_files)]

    def clients_go_on(self):
        for worker in self.workers:
            worker.goes_on()

    def restart(self, at, program, kill=False):
        node = self.nodes[at]
        node.kill() if kill else node.stop()
        self.clients_go_on()
        node.program = [program]
        node.start()
        wait_until(lambda: not self.nodes.status()['problems'], 'the cluster is healthy')
        self.clients_go_on()

    def supported_versions(self):
        return [node['cluster_version_max'] for node in self.nodes.status()['nodes']]

    def assert_new_features_are_refused(self):
        for command in (['set', 'heal-after', '1h'], ['remove', '3', '--yes']):
            self.assertIn('`kvctl cluster upgrade`',
                          self.nodes.kvctl('cluster', *command, status=1))

    def assert_nothing_lost(self):
        for worker in self.workers:
            worker.join()
        records, files = (worker.done for worker in self.workers)
        print(f'{records} transactions, {files} files', flush=True)
        self.assertEqual(int.from_bytes(self.client.get('ks', 'count'), 'little'), records)
        self.assertEqual({item.key: item.value for item in self.client.scan('ks', 'key-')},
                         {f'key-{n}'.encode(): str(n).encode() for n in range(records)})
        self.old_mount.end()
        mount = self.mounted('new')
        self.assertEqual(len(os.listdir(mount.path)), files)
        for number in range(files):
            self.assertEqual((mount.path / f'file-{number}').read_bytes(), content_of(number))
        mount.end()
        mount.check()

    def test_upgrade_roll_back_and_upgrade_again(self):
        self.start_old_clients()
        self.assert_new_features_are_refused()
        self.restart(0, KVNODE)
        self.restart(1, KVNODE, kill=True)
        self.assert_new_features_are_refused()
        self.assertEqual(self.supported_versions(), [2, 2, 1])
        self.assertIn('node 3 supports only version 1',
                      self.nodes.kvctl('cluster', 'upgrade', '--yes', status=1))
        self.restart(2, KVNODE)
        self.nodes.kvctl('keyspace', 'create', 'by-new-nodes', '--write-ack', 'all_in_sync')
        self.nodes.kvctl('put', 'by-new-nodes', 'key', 'value')

        for at in range(3):
            self.restart(at, previous('kvnode'), kill=at != 1)
        self.assertEqual(self.supported_versions(), [1, 1, 1])
        self.assertEqual(self.client.get('by-new-nodes', 'key'), b'value')

        for at in range(3):
            self.restart(at, KVNODE)
        self.nodes.kvctl('cluster', 'upgrade', '--yes')
        self.assertEqual(self.nodes.map_formats(), [2, 2, 2])
        self.clients_go_on()
        run(previous('kvctl'), 'keyspace', 'list', *self.nodes.target)

        self.nodes[0].stop()
        self.nodes[0].program = [previous('kvnode')]
        self.assertIn('has format 2', self.nodes[0].refuse())
        self.nodes[0].program = [KVNODE]
        self.nodes[0].start()
        self.restart(0, KVNODE, kill=True)

        newcomer = self.nodes.append()
        newcomer.program = [previous('kvnode')]
        newcomer.start()
        self.assertIn('node-4 supports cluster versions up to 1',
                      self.nodes.kvctl('cluster', 'add', newcomer.node_address, status=1))
        newcomer.stop()
        self.assert_nothing_lost()

    def test_released_clients_refuse_a_catalog_and_are_seen_by_a_watch(self):
        self.start_old_clients()
        for at in range(3):
            self.restart(at, KVNODE)
        self.nodes.kvctl('cluster', 'upgrade', '--yes')
        source = self.directory / 'source'
        source.mkdir()
        (source / 'f').write_text('content')
        self.nodes.kvctl('volume', 'create', 'catalog', '--catalog')
        self.nodes.kvctl('fs', 'import', 'catalog', source, '/', '--metadata-only')
        self.assertIn('format_mismatch', run(previous('kvctl'), 'fs', 'cat', 'catalog', '/f',
                                             *self.nodes.target, status=1))
        with self.assertRaises(previous_python_client().FormatMismatch):
            self.client.volume('catalog').stat('/f')
        self.assertIn('features', run(previous('fusefs'), '-f', '-o', self.old_mount.identity,
                                      f'{self.nodes.endpoints}/catalog', source, status=None))

        # Any six events of the mount's loop include a rename.
        self.assertRegex(self.nodes.kvctl('fs', 'watch', 'vol', '/', '--count', 6),
                         r'rename /temporary -> /file-\d+')
        self.nodes.kvctl('fs', 'import', 'vol', source, '/')
        wait_until((self.old_mount.path / 'f').exists, 'the released mount sees the import')
        self.assertEqual((self.old_mount.path / 'f').read_text(), 'content')
        (self.old_mount.path / 'f').unlink()
        self.assert_nothing_lost()

    def test_a_node_that_missed_the_upgrade_is_refused_until_it_is_upgraded(self):
        self.start_old_clients()
        self.restart(0, KVNODE)
        self.restart(1, KVNODE)
        late = self.nodes[2]
        late.freeze()  # its connections stay open
        self.nodes.kvctl('cluster', 'upgrade', '--yes', '--without', 3)
        late.thaw()
        late.await_said('node 3 supports cluster versions up to 1')
        wait_until(lambda: 'node 3 supports cluster versions up to 1' in self.nodes.kvctl(
            'status', status=None), 'status gives the reason')
        self.clients_go_on()
        self.assertEqual(self.nodes.map_formats(), [2, 2, 1])

        late.stop()  # with an empty directory it is not taken back either
        shutil.move(late.directory / 'data', late.directory / 'kept')
        late.start()
        wait_until(lambda: any('it supports cluster versions up to 1' in node.said()
                               for node in self.nodes.all), 'it is refused')
        late.stop()
        shutil.move(late.directory / 'kept', late.directory / 'data')

        late.start()
        self.restart(2, KVNODE)
        self.assertEqual(self.nodes.map_formats(), [2, 2, 2])
        self.assert_nothing_lost()


if __name__ == '__main__':
    main()
