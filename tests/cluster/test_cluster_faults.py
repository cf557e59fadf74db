# SPDX-License-Identifier: Apache-2.0
"""Three real kvnodes as one store, under a workload that is recorded and judged, while they are
killed and stopped: what was acknowledged stays, what is read is never old, and work goes on."""

from cluster_harness import LEADERS, RING_SIZE, Cluster, metaring
from harness import ClusterTest, main, wait_until
from history import Workload, clients_of
from kv_wire import I32, UNAVAILABLE, Refused
from rounds import rounds

STALE = 3  # ReadMode


class Faults(ClusterTest):
    def setUp(self):
        super().setUp()
        self.cluster = Cluster(self)
        self.nodes = self.cluster.nodes
        self.workload = Workload(self, clients_of(self, self.cluster))

    def check(self):
        """At the end: all are back, nothing is missing, and what was seen fits together."""
        self.cluster.await_whole()
        self.workload.goes_on()
        self.workload.judge()

    def test_killed_in_turn_and_at_once(self):
        for _ in rounds(1, share=1 / 2):
            for node in self.nodes:
                node.kill()
                self.workload.goes_on()
                node.start()
                self.cluster.await_whole()
            for node in self.nodes:
                node.kill()
            for node in self.nodes:
                node.start()
            self.workload.goes_on()
        self.check()

    def test_leaders_that_stood_still_serve_nothing_old(self):
        for _ in rounds(2, share=1 / 2):
            leader = self.cluster.leaders()[0]
            leader.freeze()
            self.workload.goes_on()
            leader.thaw()
            self.workload.goes_on()
        self.check()

    def test_without_a_majority_nothing_is_done_and_then_it_goes_on(self):
        with self.cluster.client() as client:
            client.put('ks', 'before', 'x')
            self.cluster.await_whole()
            for node in self.nodes[1:]:
                node.freeze()
            keys = [f'lost-{number}' for number in range(RING_SIZE // 4)]
            for key in keys:
                with self.assertRaises((metaring.Unavailable, metaring.UnknownOutcome,
                                        metaring.DeadlineExceeded)):
                    client.put('ks', key, 'x', timeout=2)
            # What is here can be read by who wants it, however old it may be.
            with self.nodes[0].connect() as one:
                record = one.call('get', {1: {1: 'ks', 4: I32(STALE)}, 2: 'before'})
                self.assertEqual(record[1][1], b'x')
            for node in self.nodes[1:]:
                node.thaw()
        self.workload.goes_on()
        self.check()

    def test_who_is_left_alone_says_unavailable(self):
        """The node itself, so before the deadline; and what it has refused is not done."""
        keys = [f'refused-{number}' for number in range(RING_SIZE)]
        for node in self.nodes[1:]:
            node.kill()
        wait_until(lambda: self.cluster.status(self.nodes[0])[LEADERS] == 0, 'it leads nothing')
        with self.nodes[0].connect() as one:
            one.call('hello', {})  # so that it does not forward, and retry until the deadline
            for key in keys:
                for method, more in (('put', {3: 'x'}), ('get', {})):
                    with self.assertRaises(Refused) as raised:
                        one.call(method, {1: {1: 'ks'}, 2: key, **more})
                    self.assertEqual(raised.exception.code, UNAVAILABLE)
        for node in self.nodes[1:]:
            node.start()
        self.check()
        with self.cluster.client() as client:
            self.assertEqual([client.get('ks', key) for key in keys], [None] * len(keys))

    def test_any_node_may_die_once_a_keyspace_is_made(self):
        with self.cluster.client() as client:
            # The first one of its class, so that its groups are made for it.
            self.cluster.classes = 2
            client.keyspace_create('new', write_ack=metaring.WriteAck.ALL_IN_SYNC)
            founder = self.cluster.leaders()[0]
            founder.kill()
            for number in range(4 * RING_SIZE):
                client.put('new', f'key-{number}', 'x')
            founder.start()
        self.check()

    def test_a_node_that_was_away_catches_up(self):
        with self.cluster.client() as client:
            keyspace = client.keyspace('ks')
            self.nodes[2].kill()
            for number in range(200):
                keyspace.put(f'missed-{number}', 'x' * 1000)
            self.nodes[2].start()
            self.cluster.await_whole()
            self.nodes[0].kill()
            for number in range(0, 200, 20):
                self.assertEqual(len(keyspace.get(f'missed-{number}')), 1000)
            self.nodes[0].start()
        self.check()


if __name__ == '__main__':
    main()
