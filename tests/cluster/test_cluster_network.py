# SPDX-License-Identifier: Apache-2.0
"""Three kvnodes on hosts of their own, with the network between them cut, lossy and slow, under a
workload that is recorded and judged (root only). Clients reach all nodes all the time, also those
that nobody else reaches: that is where something old could be read."""

import functools
import threading

from cluster_harness import Cluster, metaring
from harness import ClusterTest, main, needs_root
from history import Workload, clients_of
from network import Network, enter_own_network
from rounds import rounds
from test_mount_races import at_once


@needs_root
class NetworkFaults(ClusterTest):
    def setUp(self):
        super().setUp()
        self.network = Network(self, 3)
        self.cluster = Cluster(self, network=self.network)
        self.workload = Workload(self, clients_of(self, self.cluster))

    def heal(self):
        self.network.heal()
        self.workload.goes_on()

    def check(self):
        self.cluster.await_whole()
        self.workload.goes_on()
        self.workload.judge()

    def test_leaders_are_cut_off(self):
        for _ in rounds(2, share=1 / 3):
            self.network.isolate(self.cluster.leaders()[0].host)
            self.workload.goes_on()
            self.heal()
        self.check()

    def test_one_direction_is_cut(self):
        for _ in rounds(1, share=1 / 3):
            leader = self.cluster.leaders()[0].host
            others = [host for host in self.network.hosts if host is not leader]
            for other in others:
                self.network.cut_one_way(leader, other)
            self.workload.goes_on()
            self.heal()
            for other in others:
                self.network.cut_one_way(other, leader)
            self.workload.goes_on()
            self.heal()
            # Two that do not hear each other, and one that hears both.
            self.network.cut_one_way(leader, others[0])
            self.network.cut_one_way(others[0], leader)
            self.workload.goes_on()
            self.heal()
        self.check()

    def test_packets_are_lost_and_late(self):
        for _ in rounds(1, share=1 / 3):
            self.network.lose(percent=10)
            self.workload.goes_on()
            self.network.heal()
            self.network.slow_down(20, jitter=30)
            self.workload.goes_on()
            self.network.lose(percent=3)
            self.workload.goes_on()
            self.network.speed_up()
            self.heal()
        self.check()


@needs_root
class DistantNodes(ClusterTest):
    def setUp(self):
        super().setUp()
        self.network = Network(self, 3)
        self.client = self.enterContext(Cluster(self, network=self.network).client(timeout=60))
        self.client.keyspace_create('bank')
        self.bank = self.client.keyspace('bank')

    def test_a_checkpoint_that_is_renewed_does_not_make_snapshots_fail(self):
        done = threading.Event()

        def repeat(function, *arguments):
            while not done.is_set():
                function(*arguments)

        def create():
            try:
                self.client.snapshot_create('bank', 'now')
            finally:
                done.set()

        with self.bank.checkpoint() as backup:
            self.network.slow_down(30, jitter=2)
            at_once(create, functools.partial(repeat, backup.renew),
                    *(functools.partial(repeat, self.bank.put, str(key), 'x') for key in range(8)))
        self.assertEqual([each.name for each in self.client.snapshot_list('bank')], ['now'])

    def test_transactions_that_lock_in_opposite_orders_all_finish(self):
        keys = [f'account/{number}' for number in range(4)]

        def write(first):
            transaction = metaring.Transaction()
            for key in keys[first:] + keys[:first]:
                transaction.put(key, str(first))
            self.assertTrue(self.bank.transact(transaction))

        def keep_writing(first):
            while waiting:
                try:
                    write(first)
                finally:
                    waiting.discard(first)

        write(0)
        waiting = set(range(len(keys)))
        self.network.slow_down(80, jitter=2)
        at_once(*(functools.partial(keep_writing, first) for first in range(len(keys))))
        self.assertEqual(len({self.bank.get(key) for key in keys}), 1)


if __name__ == '__main__':
    enter_own_network()
    main()
