# SPDX-License-Identifier: Apache-2.0
"""Nodes that share a `node.cluster_id` can create separate clusters with that ID. Such clusters
must not be joined: they would acknowledge different histories as one."""

import concurrent.futures
import shutil

from harness import ClusterTest, main, wait_until
from kv_wire import I32, I64, UNAVAILABLE, Connection, Refused
from node_harness import Kvnode

CLUSTER_ID = '0123456789abcdef' * 2
SAME_ID = 'separate cluster with the same ID'
FORMAT_MISMATCH = 27
DIRECTORY = 10  # of IdentifyReply
EPOCH = 2  # of ClusterMapReply


class PresetClusterId(ClusterTest):
    def setUp(self):
        super().setUp()
        self.nodes = []

    def start_node(self, number):
        pki = self.nodes[0].pki if self.nodes else None
        node = Kvnode(self.directory / f'node-{number}', f'node-{number}', pki=pki)
        self.addCleanup(node.kill)
        self.nodes.append(node)
        node.configure(node={'id': number, 'start_alone': False, 'cluster_id': CLUSTER_ID})
        return node.start()

    def call(self, node, method, request):
        with node.connect() as client:
            return client.call(method, request)

    def init(self, node):
        self.call(node, 'cluster_init', {1: I32(4)})

    def add(self, member, node):
        """The refusal, or None."""
        refusals = []

        def is_answered():
            try:
                self.call(member, 'node_add', {1: node.node_address})
            except Refused as refusal:
                if refusal.code == UNAVAILABLE:
                    return False
                refusals.append(refusal)
            return True
        wait_until(is_answered, 'the map has a leader')
        return next(iter(refusals), None)

    def assert_separate(self, member, node):
        refusal = self.add(member, node)
        self.assertIsNotNone(refusal)
        self.assertEqual(refusal.code, FORMAT_MISMATCH)
        self.assertIn(SAME_ID, refusal.message)

    def call_as_peer(self, node, method, request):
        with Connection(node.node_address, node.context(node.name)) as peer:
            return peer.call(method, request)

    def directory_of(self, node):
        return self.call_as_peer(node, 'identify', {4: I64(9)})[DIRECTORY]

    def found(self, node):
        """Returns the map of the new cluster, after one change."""
        self.init(node)
        self.assertIsNone(self.add(node, node))  # waits for a leader
        self.call(node, 'keyspace_create', {1: {1: 'data'}})
        return self.call(node, 'cluster_map', {})

    def test_a_node_of_a_separate_cluster_is_not_added(self):
        first, second = self.start_node(1), self.start_node(2)
        self.init(first)
        self.init(second)
        self.assert_separate(first, second)
        self.assert_separate(second, first)

        data, founded = second.directory / 'data', second.directory / 'founded'
        second.stop()
        data.rename(founded)
        second.start()
        for _ in range(2):
            self.assertIsNone(self.add(first, second))

        # The map now has its ID and name, but with another directory.
        third = self.start_node(3)
        self.assertIsNone(self.add(first, third))
        second.stop()
        data.rename(second.directory / 'added')
        founded.rename(data)
        self.assert_separate(first, second.start())

    def test_only_one_of_two_clusters_adds_a_waiting_node(self):
        *founders, waiting = (self.start_node(number) for number in (1, 2, 3))
        for founder in founders:
            self.init(founder)
        for founder in founders:
            self.assertIsNone(self.add(founder, founder))  # waits for a leader
        with concurrent.futures.ThreadPoolExecutor(2) as threads:
            refusals = list(threads.map(lambda founder: self.add(founder, waiting), founders))
        self.assertEqual(refusals.count(None), 1)
        winner = founders.pop(refusals.index(None))
        self.assert_separate(founders[0], waiting)
        self.assertIsNone(self.add(winner, waiting))

    def test_a_member_refuses_the_map_of_another_founder_with_its_id_and_name(self):
        node = self.start_node(1)
        foreign = self.found(node)
        node.stop()
        shutil.rmtree(node.directory / 'data')
        own = self.found(node.start())
        for lead in (-1, 0, 1):
            with self.subTest(lead=lead):
                epoch = {EPOCH: I64(own[EPOCH] + lead)}
                self.call_as_peer(node, 'adopt', {1: I64(1), 2: own | epoch})
                with self.assertRaisesRegex(Refused, SAME_ID):
                    self.call_as_peer(node, 'adopt', {1: I64(1), 2: foreign | epoch})

    def test_a_founder_is_not_the_node_that_another_cluster_met_while_it_waited(self):
        node = self.start_node(1)
        announced = self.directory_of(node)
        self.init(node)
        self.assertNotEqual(self.directory_of(node), announced)

    def test_a_node_that_is_stopped_while_init_waits_creates_no_cluster(self):
        node = self.start_node(1)
        with concurrent.futures.ThreadPoolExecutor(1) as thread:
            init = thread.submit(self.init, node)
            node.await_said('before creating cluster')
            node.stop()
            self.assertIsNotNone(init.exception())
        self.assertFalse((node.directory / 'data/NODE').exists())


if __name__ == '__main__':
    main()
