# SPDX-License-Identifier: Apache-2.0
"""Every original node is replaced while tar writes to a mount, and what is in flight survives."""

import random
import shutil

from cluster_harness import RING_SIZE
from handover_harness import crash, upgrade
from harness import READY_SECONDS, Worker, main, run
from lifecycle_harness import LifecycleTest
from mount_harness import ClusterMount
from tree import differences, picture

from metaring import Transaction  # cluster_harness has set the path


class Replacement(LifecycleTest):
    def replace(self, number):
        self.kvctl('cluster', 'replace', number, self.start_new_node().node_address,
                   '--yes', '--wait')
        self.assertEqual(self.node(number).process.wait(READY_SECONDS), 0)

    def make_archive(self):
        source, chance = self.directory / 'source', random.Random(1)
        for number in range(60):
            path = source / f'directory-{number % 6}' / f'file-{number}'
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(chance.randbytes(chance.choice((0, 100, 5_000, 70_000))))
        (source / 'link').symlink_to('directory-0/file-0')
        run('tar', 'cf', self.directory / 'tree.tar', '-C', self.directory, 'source')
        return picture(source, times=False)

    def test_all_three_nodes_are_replaced_under_tar(self):
        self.start_cluster(3)
        expected = self.make_archive()
        mount = ClusterMount(self.node(1), self.directory / 'mnt', endpoints=self.cluster.endpoints,
                             options='restart')
        self.addCleanup(mount.destroy)
        mount.start()

        def assert_same(name):
            found = picture(mount.path / name / 'source', times=False)
            self.assertFalse(differences(expected, found))

        def extract(number):
            (mount.path / str(number)).mkdir()
            run('tar', 'xf', self.directory / 'tree.tar', '-C', mount.path / str(number))
            assert_same(str(number))
            if number > 1:
                shutil.rmtree(mount.path / str(number - 1))
        tar = Worker(self, 'tar', extract)
        for number in (1, 2, 3):
            self.replace(number)
        tar.goes_on()
        tar.join()
        self.await_replicas(3 * (RING_SIZE + 1))
        self.assertEqual(self.states(), {4: 'up', 5: 'up', 6: 'up'})

        # The source of the mount names only removed nodes, and one is now another cluster.
        first = self.node(1)
        shutil.rmtree(first.directory / 'data')
        first.start()
        self.kvctl('cluster', 'init', at=[first])
        for replace_daemon in (crash, upgrade, crash):
            replace_daemon(mount)
            assert_same('0')
        first.stop()

        mount.end()
        mount.endpoints = ','.join(node.address for node in self.running())
        mount.start()
        assert_same('0')
        assert_same(str(tar.done - 1))
        mount.end()
        mount.check()

    def test_checkpoints_and_transactions_survive_the_move_of_their_only_replica(self):
        self.start_cluster(1)
        self.fill(40, replicas=1)
        frozen = dict(self.written)
        counters = [f'counter-{number}' for number in range(4)]

        def count(_):
            transaction = Transaction()
            for key in counters:
                transaction.add(key, 1)
            self.keyspace.transact(transaction)
        with self.keyspace.checkpoint() as checkpoint:
            self.put('key-0', b'changed')
            counter = Worker(self, 'counter', count)
            self.replace(1)
            counter.goes_on()
            counter.join()
            self.assertEqual({item.key: item.value for item in checkpoint.scan()}, frozen)
        self.assertEqual([int.from_bytes(self.keyspace.get(key), 'little') for key in counters],
                         [counter.done] * len(counters))


if __name__ == '__main__':
    main()
