# SPDX-License-Identifier: Apache-2.0
"""Upgrades three nodes of a release one by one and rolls them back, while clients of that release
keep working. releases.py says where the release's programs come from.

usage: soak_rolling_upgrade.py RELEASE [unittest arguments]

The exit status is 77 if the release's commit is missing."""

import shutil
import sys

from harness import ClusterTest, Worker, main, run, wait_until
from node_harness import KVNODE
from releases import RELEASES, MissingCommit
from upgrade_harness import Nodes, newest_cluster_version
from upgrade_loads import LOADS, Files, OldClients

SKIPPED = 77


class RollingUpgrade(ClusterTest):
    release = None  # from the command line

    def setUp(self):
        super().setUp()
        self.old_version, self.new_version = self.release.cluster_version, newest_cluster_version()
        self.old_kvnode = self.release.program('kvnode')

    def tearDown(self):
        if self.failed() and hasattr(self, 'nodes'):
            self.nodes.print_logs()
        super().tearDown()

    def start_release(self):
        """Its nodes, and its clients with every load that it supports."""
        self.nodes = Nodes(self.directory, self.addCleanup)
        for node in self.nodes.all:
            node.program = [self.old_kvnode]
        self.nodes.init(program=self.release.program('kvctl'))
        self.old = OldClients(self, self.release, self.nodes)
        self.loads = {kind: kind(self.old) for kind in LOADS
                      if kind.cluster_version <= self.old_version}
        self.workers = {kind: Worker(self, kind.__name__, load.step)
                        for kind, load in self.loads.items()}
        self.clients_go_on()

    def clients_go_on(self):
        for worker in self.workers.values():
            worker.goes_on()

    def restart(self, at, program, kill=False):
        node = self.nodes[at]
        node.kill() if kill else node.stop()
        self.clients_go_on()
        node.program = [program]
        node.start()
        wait_until(lambda: not self.nodes.status()['problems'], 'the cluster is healthy')
        self.clients_go_on()

    def assert_supported_versions(self, *versions):
        status = self.nodes.status()
        self.assertEqual(tuple(node['cluster_version_max'] for node in status['nodes']), versions)
        self.assertEqual(status['cluster_version'], self.old_version)

    def assert_new_features_are_refused(self):
        if self.old_version == 1:
            for command in (['set', 'heal-after', '1h'], ['remove', '3', '--yes']):
                self.assertIn('`kvctl cluster upgrade`',
                              self.nodes.kvctl('cluster', *command, status=1))

    def assert_members_can_be_added_again(self):
        """Scripts repeat `cluster add`, also while the nodes run different releases."""
        for node in self.nodes.all:
            self.nodes.kvctl('cluster', 'add', node.node_address)
        self.assertEqual(len(self.nodes.status()['nodes']), len(self.nodes.all))

    def assert_nothing_lost(self):
        for worker in self.workers.values():
            worker.join()
        print(', '.join(f'{worker.name}: {worker.done} steps' for worker in self.workers.values()),
              flush=True)
        for kind, load in self.loads.items():
            load.verify(self.workers[kind].done)

    def write_with_new_nodes(self):
        """Returns the names of the keyspaces. The release must be able to read each of them."""
        kinds = {'by-new-nodes': ['--write-ack', 'all_in_sync']}
        if self.old_version >= 2:
            kinds['new-history'] = ['--keep-versions', 2]
            kinds['new-eventual'] = ['--mode', 'eventual']
        for name, options in kinds.items():
            self.nodes.kvctl('keyspace', 'create', name, *options)
            self.nodes.kvctl('put', name, 'key', 'value')
        return list(kinds)

    def assert_old_nodes_are_refused(self):
        self.nodes[0].stop()
        self.nodes[0].program = [self.old_kvnode]
        self.assertIn(f'has format {self.new_version}', self.nodes[0].refuse())
        self.nodes[0].program = [KVNODE]
        self.nodes[0].start()
        self.restart(0, KVNODE, kill=True)

        newcomer = self.nodes.append()
        newcomer.program = [self.old_kvnode]
        newcomer.start()
        self.assertIn(f'node-4 supports cluster versions up to {self.old_version}',
                      self.nodes.kvctl('cluster', 'add', newcomer.node_address, status=1))
        newcomer.stop()

    def test_upgrade_roll_back_and_upgrade_again(self):
        old, new = self.old_version, self.new_version
        self.start_release()
        self.assert_new_features_are_refused()
        self.restart(0, KVNODE)
        self.restart(1, KVNODE, kill=True)
        self.assert_new_features_are_refused()
        self.assert_supported_versions(new, new, old)
        self.assert_members_can_be_added_again()
        if new > old:
            self.assertIn(f'node 3 supports only version {old}',
                          self.nodes.kvctl('cluster', 'upgrade', '--yes', status=1))
        self.restart(2, KVNODE)
        written = self.write_with_new_nodes()

        for at in range(3):
            self.restart(at, self.old_kvnode, kill=at != 1)
        self.assert_supported_versions(old, old, old)
        for keyspace in written:
            self.assertEqual(self.old.client.get(keyspace, 'key'), b'value')

        for at in range(3):
            self.restart(at, KVNODE)
        self.nodes.kvctl('cluster', 'upgrade', '--yes')
        self.assertEqual(self.nodes.map_formats(), [new] * 3)
        self.clients_go_on()
        self.old.kvctl('keyspace', 'list')
        if new > old:
            self.assert_old_nodes_are_refused()
        self.assert_nothing_lost()

    def assert_catalog_is_refused(self, mountpoint):
        self.assertIn('format_mismatch', self.old.kvctl('fs', 'cat', 'catalog', '/f', status=1))
        with self.assertRaises(self.old.metaring.FormatMismatch):
            self.old.client.volume('catalog').stat('/f')
        self.assertIn('features', run(
            self.release.program('fusefs'), '-f', '-o', self.loads[Files].mount.identity,
            f'{self.nodes.endpoints}/catalog', mountpoint, status=None))

    def assert_catalog_is_readable(self):
        self.assertTrue(self.old.client.volume('catalog').stat('/f').content_absent)
        mount = self.old.mount('catalog', 'catalog')
        self.assertEqual((mount.path / 'f').stat().st_size, len('content'))
        mount.end()

    def test_released_clients_meet_a_catalog_a_watch_and_an_import(self):
        self.start_release()
        for at in range(3):
            self.restart(at, KVNODE)
        self.nodes.kvctl('cluster', 'upgrade', '--yes')
        source = self.directory / 'source'
        source.mkdir()
        (source / 'f').write_text('content')
        self.nodes.kvctl('volume', 'create', 'catalog', '--catalog')
        self.nodes.kvctl('fs', 'import', 'catalog', source, '/', '--metadata-only')
        if self.old_version == 1:
            self.assert_catalog_is_refused(source)
        else:
            self.assert_catalog_is_readable()

        # Any six events of the mount's loop include a rename.
        self.assertRegex(self.nodes.kvctl('fs', 'watch', 'vol', '/', '--count', 6),
                         r'rename /temporary -> /file-\d+')
        self.nodes.kvctl('fs', 'import', 'vol', source, '/')
        imported = self.loads[Files].mount.path / 'f'
        wait_until(imported.exists, 'the released mount sees the import')
        self.assertEqual(imported.read_text(), 'content')
        imported.unlink()
        self.assert_nothing_lost()

    def test_a_node_that_missed_the_upgrade_is_refused_until_it_is_upgraded(self):
        old, new = self.old_version, self.new_version
        if new == old:
            self.skipTest(f'release {self.release.name} supports the newest cluster version')
        self.start_release()
        self.restart(0, KVNODE)
        self.restart(1, KVNODE)
        late = self.nodes[2]
        late.freeze()  # its connections stay open
        self.nodes.kvctl('cluster', 'upgrade', '--yes', '--without', 3)
        late.thaw()
        reason = f'supports cluster versions up to {old}'
        late.await_said(f'node 3 {reason}')
        wait_until(lambda: f'node 3 {reason}' in self.nodes.kvctl('status', status=None),
                   'status gives the reason')
        self.clients_go_on()
        self.assertEqual(self.nodes.map_formats(), [new, new, old])

        late.stop()  # with an empty directory it is not taken back either
        shutil.move(late.directory / 'data', late.directory / 'kept')
        late.start()
        wait_until(lambda: any(f'it {reason}' in node.said() for node in self.nodes.all),
                   'it is refused')
        late.stop()
        shutil.move(late.directory / 'kept', late.directory / 'data')

        late.start()
        self.restart(2, KVNODE)
        self.assertEqual(self.nodes.map_formats(), [new] * 3)
        self.assert_nothing_lost()


if __name__ == '__main__':
    if len(sys.argv) < 2 or sys.argv[1] not in RELEASES:
        sys.exit(f'{__doc__}\nReleases: {", ".join(RELEASES)}')
    RollingUpgrade.release = RELEASES[sys.argv.pop(1)]
    try:
        RollingUpgrade.release.provide()
    except MissingCommit as missing:
        print(f'skipped: {missing}')
        sys.exit(SKIPPED)
    main()
