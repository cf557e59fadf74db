# SPDX-License-Identifier: Apache-2.0
"""Bits that flip in the files of one replica of three: noticed, said aloud, repaired from the
others and never passed on."""

import pathlib

from cluster_harness import Cluster
from harness import ClusterTest, main, wait_until
from test_damage import find_all, flip

KEYS = 60


def value_of(number):
    return f'value-{number:05}-'.encode() + b'v' * 300


class Damage(ClusterTest):
    def setUp(self):
        super().setUp()
        self.cluster = Cluster(self)
        self.nodes = self.cluster.nodes
        self.client = self.cluster.client()
        self.addCleanup(self.client.close)
        self.client.keyspace_create('ks')
        self.cluster.await_whole()
        self.keyspace = self.client.keyspace('ks')
        for number in range(KEYS):
            self.keyspace.put(f'key-{number}', value_of(number))

    def data(self, node):
        return node.directory / 'data'

    def assert_all_is_there(self):
        for number in range(KEYS):
            self.assertEqual(self.keyspace.get(f'key-{number}'), value_of(number))

    def assert_nobody_has_less(self):
        """Each node in turn is the one that the rest depend on."""
        self.cluster.await_whole()
        for node in self.nodes:
            node.kill()
            self.assert_all_is_there()
            node.start()
            self.cluster.await_whole()

    def test_in_the_log(self):
        node = self.nodes[1]
        node.kill()
        places = [(path, offset) for path in sorted(pathlib.Path(self.data(node), 'log').iterdir())
                  for offset in find_all(path, value_of(KEYS // 2))]
        self.assertTrue(places)
        flip(*places[0])
        node.start()
        self.assertIn('damaged record', node.said())
        self.assert_nobody_has_less()

    def test_in_the_store(self):
        node = self.nodes[1]
        node.stop()  # which flushes
        store = self.data(node) / 'data.mdb'
        # The last ones may not have been applied there yet.
        damaged = [number for number in range(KEYS) if self.damage(store, value_of(number))]
        self.assertGreater(len(damaged), KEYS // 2)
        node.start()
        self.cluster.await_whole()
        # Whoever leads what is damaged: no read brings anything else than what was written.
        wait_until(lambda: self.reads_everywhere(damaged), 'the damaged records are renewed')
        self.assertIn('rebuilding it from another replica', node.said())
        self.assert_nobody_has_less()

    def damage(self, store, value):
        places = find_all(store, value)
        for offset in places:
            flip(store, offset)
        return bool(places)

    def reads_everywhere(self, numbers):
        self.assert_all_is_there()
        with self.cluster.client(read_mode='stale') as client:
            keyspace = client.keyspace('ks')
            return all(keyspace.get(f'key-{number}') == value_of(number) for number in numbers)


if __name__ == '__main__':
    main()
